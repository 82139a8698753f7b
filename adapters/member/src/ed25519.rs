//! The keys of a hybrid group: Ed25519 and BLAKE3.

use crate::error::context;
use ed25519_zebra::{Signature, SigningKey, VerificationKey, VerificationKeyBytes, batch};
use quorate::member::{Keys, PublicKey};
use rand_core::{Infallible, TryCryptoRng, TryRng, utils};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use zeroize::Zeroizing;

/// So many valid signatures are remembered on each thread. A member signs up to 32 answers at once, and a client checks each of those.
const REMEMBERED: usize = 64;

#[derive(PartialEq)]
struct Signed {
    hash: [u8; 32],
    key: PublicKey,
    proof: [u8; 64],
}

thread_local! {
    static VALID: RefCell<VecDeque<Signed>> = const { RefCell::new(VecDeque::new()) };
}

/// An error about a key file, with what to do.
fn advised(path: &Path, error: &io::Error, advice: &str) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}; {advice}", path.display()))
}

/// The private key of a member or a client. Signatures follow the rules of ZIP 215, so all members agree on which are valid.
///
/// ```
/// # use quorate_member::{Ed25519, quorate::{id::NodeId, member::{Keys, Node}}};
/// # let folder = tempfile::tempdir()?;
/// # let path = folder.path().join("node.key");
/// let keys = Ed25519::create(&path)?; // Once. Later: `Ed25519::load`.
/// let founder = Node::new(NodeId::new(1)).with_key(keys.public());
/// # assert_eq!(Ed25519::load(&path)?.public(), keys.public());
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Clone)]
pub struct Ed25519(SigningKey);

impl Ed25519 {
    /// The key of these 32 secret random bytes.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from(*seed))
    }

    /// Makes a new key, and writes its seed into a new file that only its owner can read, as 64 hexadecimal digits.
    ///
    /// # Errors
    /// If the file exists, if its folder does not, or if it cannot be written.
    pub fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        let path = path.as_ref();
        let mut seed = Zeroizing::new([0; 32]);
        getrandom::fill(&mut *seed).map_err(|it| io::Error::other(it.to_string()))?;
        let mut options = File::options();
        options.write(true).create_new(true);
        #[cfg(unix)]
        std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
        let write = || {
            let mut file = options.open(path)?;
            seed.iter().try_for_each(|it| write!(file, "{it:02x}"))?;
            file.write_all(b"\n")?;
            file.sync_all()?;
            let absolute = std::path::absolute(path)?;
            let folder = absolute.parent().filter(|_| cfg!(unix));
            folder.map_or(Ok(()), |it| File::open(it)?.sync_all())
        };
        write().map_err(|it| match it.kind() {
            io::ErrorKind::AlreadyExists => {
                advised(path, &it, "read that key with `Ed25519::load`")
            }
            io::ErrorKind::NotFound => advised(path, &it, "create its folder first"),
            _ => context(path.display(), &it),
        })?;
        Ok(Self::from_seed(&seed))
    }

    /// Reads such a file.
    ///
    /// # Errors
    /// If it cannot be read, or has something else.
    pub fn load(path: impl AsRef<Path>) -> io::Result<Self> {
        let path = path.as_ref();
        let bytes = fs::read(path).map_err(|it| match it.kind() {
            io::ErrorKind::NotFound => advised(
                path,
                &it,
                "check the path; only a new node or client makes a key with `Ed25519::create`",
            ),
            _ => context(path.display(), &it),
        })?;
        let bytes = Zeroizing::new(bytes);
        let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).trim_ascii();
        if text.len() != 64 || !text.iter().all(u8::is_ascii_hexdigit) {
            let why = "a key file has 64 hexadecimal digits in ASCII; give the one that `Ed25519::create` has written";
            return Err(context(path.display(), &io::Error::new(io::ErrorKind::InvalidData, why)));
        }
        let value = |digit: &u8| char::from(*digit).to_digit(16).unwrap_or(0).to_le_bytes()[0];
        let mut seed = Zeroizing::new([0; 32]);
        for (byte, digits) in seed.iter_mut().zip(text.chunks(2)) {
            *byte = digits.iter().fold(0, |high, it| high << 4 | value(it));
        }
        Ok(Self::from_seed(&seed))
    }
}

impl Keys for Ed25519 {
    type Proof = [u8; 64];
    type Hasher = blake3::Hasher;

    const VERIFIES_TOGETHER: bool = true;

    fn update(hasher: &mut blake3::Hasher, bytes: &[u8]) {
        hasher.update(bytes);
    }

    fn finish(hasher: blake3::Hasher) -> [u8; 32] {
        hasher.finalize().into()
    }

    fn public(&self) -> PublicKey {
        VerificationKeyBytes::from(&self.0).into()
    }

    fn sign(&self, hash: &[u8; 32]) -> [u8; 64] {
        self.0.sign(hash).into()
    }

    fn verify(&self, key: &PublicKey, hash: &[u8; 32], proof: &[u8; 64]) -> bool {
        let signed = Signed { hash: *hash, key: *key, proof: *proof };
        VALID.with_borrow_mut(|valid| {
            if valid.contains(&signed) {
                return true;
            }
            let key = VerificationKey::try_from(*key);
            let is_valid = key.and_then(|it| it.verify(&Signature::from(*proof), hash)).is_ok();
            if is_valid {
                valid.truncate(REMEMBERED - 1);
                valid.push_front(signed);
            }
            is_valid
        })
    }

    fn verify_all<'a>(
        &self,
        all: impl Iterator<Item = (&'a PublicKey, &'a [u8; 32], &'a [u8; 64])>,
    ) -> bool {
        let mut together = batch::Verifier::new();
        for (key, hash, proof) in all {
            together.queue((VerificationKeyBytes::from(*key), Signature::from(*proof), hash));
        }
        Factors::draw().is_some_and(|it| together.verify(it).is_ok())
    }
}

impl std::fmt::Debug for Ed25519 {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ed25519").field("public", &self.public()).finish_non_exhaustive()
    }
}

/// The random factors of a batch. Anybody who could predict them could make invalid signatures that cancel each other.
struct Factors(blake3::OutputReader);

impl Factors {
    fn draw() -> Option<Self> {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed).ok()?;
        Some(Self(blake3::Hasher::new_keyed(&seed).finalize_xof()))
    }
}

impl TryRng for Factors {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        utils::next_word_via_fill(self)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        utils::next_word_via_fill(self)
    }

    fn try_fill_bytes(&mut self, to: &mut [u8]) -> Result<(), Infallible> {
        self.0.fill(to);
        Ok(())
    }
}

impl TryCryptoRng for Factors {}
