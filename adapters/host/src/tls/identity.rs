//! The files of an identity. Replaced files are noticed, and the end of a node's certificate is announced.
//!
//! A node verifies its own certificate as its peers do. An invalid certificate never replaces a valid one.
//!
//! `quorate check` exits with 2 if others would refuse the certificate: for its dates, its authority, its names or its key usages. A node starts
//! with such a certificate, warns, and waits for a better one. A node does not start if it cannot read the files, or if the key does not
//! belong to the certificate. For a member that `quorate council serve` runs, give `check` the same `--identity`.
//!
//! | mode of a file with a private key | TLS | votes and critical commands |
//! |---|---|---|
//! | 0600 or 0400 | accepted | accepted |
//! | its group has access, such as 0640 or 0660 in a Kubernetes pod with `fsGroup` | a warning | a warning |
//! | all users have access, such as 0644 | a warning | refused |
//!
//! `quorate keys` keeps the owner, group and mode of a file that it renews, unless all users had access.

use super::file::warn_if_shared;
use super::loaded::{Loaded, Texts};
use super::{Expiry, Guest};
use crate::logging::{Level, Line, tell};
use quorate::id::{GroupId, NodeId};
use rustls::{ClientConfig, ServerConfig};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant};

/// How often the files are read, at most.
const LOOK: Duration = Duration::from_secs(1);
/// After what time a certificate that is far from its end is checked again. A check takes milliseconds, and only a step of the wall clock
/// can change its result.
const RECHECK: Duration = Duration::from_secs(60);
/// How often the log repeats a warning whose cause lasts.
const REPEAT: Duration = Duration::from_secs(24 * 3_600);

/// The identities of the nodes of this process: one for each node.
static WATCHED: Mutex<Vec<Weak<Files>>> = Mutex::new(Vec::new());

/// Why an identity cannot be used, in one line: the file, what is wrong, and what to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Error(String);

impl Error {
    pub(super) fn of(file: &Path, what: impl fmt::Display) -> Self {
        Self(format!("{}: {what}", file.display()))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for Error {}

/// A certificate with its private key, and the authority whose certificates are accepted. Clones are the same identity.
///
/// If the files are replaced, new connections use the new ones. So certificates can be renewed while everything runs. Files
/// that others would refuse never replace those that they accept.
///
/// ```no_run
/// use quorate_host::tls::Identity;
///
/// let from_files = Identity::load("keys/node-1.pem".as_ref(), None)?;
/// let from_secrets = Identity::from_pem(std::env::var("NODE_PEM")?, std::env::var("AUTHORITY_PEM")?)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Identity {
    files: Arc<Files>,
    allows_plain: bool,
}

/// The node that a certificate must name. A member of a council has no number.
type Node = (GroupId, Option<NodeId>);

struct Files {
    identity: PathBuf,
    authority: PathBuf,
    /// Whether the paths only name texts that a program has given.
    is_in_memory: bool,
    /// Empty for a client.
    node: OnceLock<Node>,
    loaded: Mutex<Arc<Loaded>>,
    /// Held while the files are read. Other connections go on with what is loaded.
    looking: Mutex<Looking>,
}

struct Looking {
    at: Instant,
    refusal: Warning,
}

/// A warning that is logged when it changes, and again each day.
#[derive(Default)]
struct Warning(Option<(String, Instant)>);

impl Warning {
    fn set(&mut self, line: Option<String>) {
        let is_told =
            |(told, at): &(String, Instant)| Some(told) == line.as_ref() && at.elapsed() < REPEAT;
        if !self.0.as_ref().is_some_and(is_told) {
            self.0 = line.map(|line| (line, Instant::now()));
            self.0.iter().for_each(|(line, _)| tell(format_args!("{line}")));
        }
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identity({})", self.files.identity.display())
    }
}

impl PartialEq for Identity {
    fn eq(&self, other: &Self) -> bool {
        let paths = |it: &Self| [it.files.identity.clone(), it.files.authority.clone()];
        let texts = |it: &Self| it.files.is_in_memory.then(|| it.files.loaded().digests);
        paths(self) == paths(other)
            && texts(self) == texts(other)
            && self.allows_plain == other.allows_plain
    }
}

impl Eq for Identity {}

impl Identity {
    /// Reads an identity from a PEM file with a certificate and its private key, in any order. The certificate of the authority
    /// is in another file; by default in `authority.pem` beside the first one. Each file has at most 1 MiB. Logs a warning if
    /// others than the owner may read the key.
    ///
    /// # Errors
    /// [`Error`].
    pub fn load(identity: &Path, authority: Option<&Path>) -> Result<Self, Error> {
        let beside = || identity.with_file_name("authority.pem");
        let authority = authority.map_or_else(beside, Path::to_owned);
        let loaded = Texts::read(identity, &authority)?.load()?;
        warn_if_shared(identity);
        Ok(Self::new((identity, &authority), loaded, false))
    }

    /// Like [`load`](Self::load), with the content of the two files. Such an identity stays as it is, so start the node again
    /// to renew its certificate.
    ///
    /// # Errors
    /// [`Error`].
    pub fn from_pem(
        identity: impl AsRef<[u8]>,
        authority: impl AsRef<[u8]>,
    ) -> Result<Self, Error> {
        let names = (Path::new("the text of the identity"), Path::new("the text of the authority"));
        let loaded = Texts::given(names, identity.as_ref(), authority.as_ref()).load()?;
        Ok(Self::new(names, loaded, true))
    }

    fn new((identity, authority): (&Path, &Path), loaded: Loaded, is_in_memory: bool) -> Self {
        let files = Files {
            identity: identity.to_owned(),
            authority: authority.to_owned(),
            is_in_memory,
            node: OnceLock::new(),
            loaded: Mutex::new(Arc::new(loaded)),
            looking: Mutex::new(Looking { at: Instant::now(), refusal: Warning::default() }),
        };
        Self { files: Arc::new(files), allows_plain: false }
    }

    /// The same, for a group whose members get TLS one after the other: connections without it are accepted too, and used to
    /// reach a member that has none yet.
    #[must_use]
    pub fn allowing_plain(self) -> Self {
        Self { allows_plain: true, ..self }
    }

    /// Whether others may connect without TLS, and be reached without it.
    #[must_use]
    pub const fn allows_plain(&self) -> bool {
        self.allows_plain
    }

    /// Checks that members and clients would accept this as the identity of a node: its dates, its authority, its key usages
    /// and its names. A member of a council has no `node`.
    ///
    /// # Errors
    /// [`Error`].
    pub fn check_as_node(&self, group: GroupId, node: Option<NodeId>) -> Result<(), Error> {
        self.files.check(&self.settings(), Some((group, node)))
    }

    /// When the certificate in use ends.
    #[must_use]
    pub fn expiry(&self) -> Option<Expiry> {
        self.settings().expiry.clone()
    }

    /// Makes this the identity of a node that starts. Until the identity is dropped, a thread reads its files each second, also
    /// if no connection is opened. The log says when the certificate ends, and warns while that is near or
    /// [`check_as_node`](Self::check_as_node) fails. Only the first call counts.
    pub fn watch(&self, group: GroupId, node: Option<NodeId>) {
        if self.files.node.set((group, node)).is_err() {
            return;
        }
        let files = Arc::downgrade(&self.files);
        let mut watched = lock(&WATCHED);
        watched.retain(|it| it.strong_count() > 0);
        watched.push(Weak::clone(&files));
        drop(watched);
        let mut warning = Warning::default();
        let mut passed = None;
        warning.set(self.files.warning(&mut passed));
        self.files.log_expiry();
        let watching = thread::Builder::new().name("certificate".to_owned()).spawn(move || {
            loop {
                thread::sleep(LOOK);
                let Some(files) = files.upgrade() else { return };
                files.look();
                warning.set(files.warning(&mut passed));
            }
        });
        if let Err(error) = watching {
            tell(format_args!(
                "the log will not warn of the certificate's end: no thread ({error})"
            ));
        }
    }

    /// The settings for connections that this side accepts, for members and clients. Each must show a certificate.
    #[must_use]
    pub fn server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.settings().server)
    }

    /// The settings for connections that also clients without a certificate may open.
    #[must_use]
    pub fn open_server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.settings().open_server)
    }

    /// The settings for connections that this side opens.
    #[must_use]
    pub fn client(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.settings().client)
    }

    /// Who this side is for the other end of a connection.
    pub(crate) fn as_guest(&self) -> Arc<Guest> {
        Arc::clone(&self.settings().shown)
    }

    /// Whether a connection begins with TLS, by its first three bytes. The first frame of a member or a client differs in the
    /// third: that would be a part of a length that no first frame has.
    #[must_use]
    pub fn is_tls(first: [u8; 3]) -> bool {
        first[0] == 0x16 && first[1] == 3 && first[2] != 0
    }

    fn settings(&self) -> Arc<Loaded> {
        self.files.look();
        self.files.loaded()
    }
}

/// When the first certificate of a node of this process ends. `None` if no node has one.
#[must_use]
pub fn earliest_expiry() -> Option<Expiry> {
    let watched = lock(&WATCHED);
    let ends = watched.iter().filter_map(|files| files.upgrade()?.loaded().expiry.clone());
    ends.min_by_key(Expiry::timestamp)
}

impl Files {
    fn loaded(&self) -> Arc<Loaded> {
        Arc::clone(&lock(&self.loaded))
    }

    /// Reads the files again. What was refused is tried again too: a mode or a clock may have been corrected since.
    fn look(&self) {
        let Ok(mut looking) = self.looking.try_lock() else { return };
        if !self.is_in_memory && looking.at.elapsed() >= LOOK {
            looking.at = Instant::now();
            let refused = self.replace().err();
            let line = |error| format!("the former certificate stays in use: {error}");
            looking.refusal.set(refused.map(line));
        }
    }

    fn replace(&self) -> Result<(), Error> {
        let (former, texts) = (self.loaded(), Texts::read(&self.identity, &self.authority)?);
        if texts.digests() == former.digests {
            return Ok(());
        }
        let (new, node) = (texts.load()?, self.node.get().copied());
        // A certificate that others accept gives way only to another such one.
        if self.check(&former, node).is_ok() {
            self.check(&new, node)?;
        }
        *lock(&self.loaded) = Arc::new(new);
        let file = self.identity.display();
        let line = format!("the certificate was replaced by the new one in {file}");
        Line::new(Level::Info, line).log();
        self.log_expiry();
        warn_if_shared(&self.identity);
        Ok(())
    }

    fn check(&self, loaded: &Loaded, node: Option<Node>) -> Result<(), Error> {
        let checked = match node {
            Some((group, node)) => loaded.chain.check_as_node(group, node),
            None => loaded.chain.check_as_client(),
        };
        checked.map_err(|what| {
            let authority = self.authority.display();
            let advice = format_args!(
                "replace it by one that the authority in {authority} has signed (`quorate keys`)"
            );
            Error::of(&self.identity, format_args!("the certificate {what}; {advice}"))
        })
    }

    /// An end that is near is a [`warning`](Self::warning) instead.
    fn log_expiry(&self) {
        if let Some(expiry) = self.loaded().expiry.as_ref().filter(|it| !it.is_near()) {
            Line::new(Level::Info, expiry.to_string()).log();
        }
    }

    /// What the operator should know about the certificate in use.
    fn warning(&self, passed: &mut Option<Passed>) -> Option<String> {
        let loaded = self.loaded();
        let near_end = loaded.expiry.as_ref().filter(|it| it.is_near());
        let holds = |it: &Passed| Arc::ptr_eq(&it.loaded, &loaded) && it.at.elapsed() < RECHECK;
        if near_end.is_none() && passed.as_ref().is_some_and(holds) {
            return None;
        }
        if let Err(error) = self.check(&loaded, self.node.get().copied()) {
            return Some(format!("members and clients will refuse this node: {error}"));
        }
        *passed = Some(Passed { loaded: Arc::clone(&loaded), at: Instant::now() });
        near_end.map(Expiry::to_string)
    }
}

/// A certificate that has passed its check.
struct Passed {
    loaded: Arc<Loaded>,
    at: Instant,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
