//! What a node decides about connections, on any runtime: which peers it accepts, and what the answer of a
//! member means to the node that connects.

use super::connections::ConnectionTable;
use super::old_hello::OldHello;
use crate::clock::{Clock, random};
use crate::config::Config;
use crate::disk::{self, RealDisk, origin};
use crate::group::raft::record::rivals::Rivals;
use crate::group::raft::record::{Ends, GroupRecord, NoLink, Peer, Received};
use crate::logging::{Line, tell};
use crate::service::Service;
use crate::storage::group_file;
use crate::storage::records::Record;
use crate::wire::address_book::Book;
use crate::wire::introduction::{Answer, FirstFrame};
use crate::wire::protocol::{Hello, Welcome};
use quorate::id::{EntryId, GroupId, Index, NodeId, Term};
use quorate::limits::Limits;
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::replica::Replica;
use quorate::time::Instant;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

/// The most replies that wait for a client that does not read them. One more, and the client is disconnected.
pub const REPLIES: usize = 4_096;
/// How long both sides wait for the first frame, and a node for a client to take a reply.
pub const HANDSHAKE: Duration = Duration::from_secs(5);
/// How long a client may be idle before it is disconnected: its machine may have lost power.
pub const IDLE: Duration = Duration::from_secs(600);
/// The pause after the operating system failed to accept a connection, for example because too many files are
/// open; and between two attempts to connect to a member.
pub const PAUSE: Duration = Duration::from_millis(50);

/// The address book, shared between the event loop, which updates it, and the connections.
#[derive(Clone, Debug)]
pub struct SharedBook {
    book: Arc<RwLock<Book>>,
    /// Locked after the book.
    record: Arc<Mutex<Surrounded>>,
    clock: Clock,
}

/// The record of the group, and where its file and its lines go.
#[derive(Debug)]
struct Surrounded {
    record: GroupRecord,
    host: Option<Box<dyn Surroundings>>,
    /// The data folder, if it is a copy.
    copy: Option<PathBuf>,
}

/// The locked record. What it wants written and logged is done before the lock is free again.
pub(super) struct Locked<'a>(MutexGuard<'a, Surrounded>);

impl Deref for Locked<'_> {
    type Target = GroupRecord;

    fn deref(&self) -> &GroupRecord {
        &self.0.record
    }
}

impl DerefMut for Locked<'_> {
    fn deref_mut(&mut self) -> &mut GroupRecord {
        &mut self.0.record
    }
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        let Surrounded { record, host, copy } = &mut *self.0;
        for change in record.to_write.drain(..) {
            match change {
                Record::Group(bytes) | Record::Progress(bytes) | Record::Last(bytes) => {
                    host.iter().for_each(|it| it.write(&bytes))
                }
                Record::CopyAccepted => copy.iter().for_each(|it| origin::accept(it)),
                _ => {}
            }
        }
        for line in record.to_log.drain(..) {
            host.as_ref().map_or_else(|| line.log(), |host| host.put(&line));
        }
    }
}

impl SharedBook {
    fn new(book: Book, record: GroupRecord, host: Option<Box<dyn Surroundings>>) -> Self {
        let record = Arc::new(Mutex::new(Surrounded { record, host, copy: None }));
        let it = Self { book: Arc::new(RwLock::new(book)), record, clock: Clock::default() };
        drop(it.record());
        it
    }

    /// The book.
    pub fn read(&self) -> RwLockReadGuard<'_, Book> {
        self.book.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn replace(&self, book: &Book) {
        self.book.write().unwrap_or_else(PoisonError::into_inner).clone_from(book);
        self.record().keep_moves_of(book);
    }

    pub(super) fn now(&self) -> Instant {
        self.clock.now().mono
    }

    /// What the node knows of its group. Do not lock the book while this is locked.
    pub(super) fn record(&self) -> Locked<'_> {
        Locked(self.record.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// What a node needs to serve a connection.
#[derive(Clone, Debug)]
pub struct ServerContext {
    /// The group that it serves.
    pub group: GroupId,
    /// The address book, which says which members may connect.
    pub book: SharedBook,
    /// The open connections.
    pub door: Arc<ConnectionTable>,
}

impl ServerContext {
    /// The context of a node that has no connections yet, for a host that uses [`receive`](Self::receive) and
    /// `linked`. Such a host does not notice members of other groups with the same number.
    #[must_use]
    pub fn new(group: GroupId, book: Book) -> Self {
        let record = GroupRecord::unused(book.me(), book.slot());
        Self { group, book: SharedBook::new(book, record, None), door: Arc::default() }
    }

    /// The context of a node that has no connections yet, for a host that uses
    /// [`receive_first`](Self::receive_first), [`first_frame`](Self::first_frame) and
    /// [`answered`](Self::answered). `replica` was just recovered. If the file `group` in the data folder cannot be read, the node
    /// stops in its first turn, because the file may hold a refusal.
    #[must_use]
    pub fn of_node<S: Service>(config: &Config, replica: &Replica<S>, book: Book) -> Self {
        let file = group_file::read_in(&config.node.data);
        let failure = file.as_ref().err().map(|error| format!("{error}; the node stops"));
        let host = Box::new(DataFolder { path: config.node.data.clone(), file });
        let rivals = Rivals::of(config, replica, &book);
        let context = Self::of_node_in(host, [random(), random()], config, replica, book);
        if let Some(why) = failure {
            context.book.record().stop(why);
        }
        context.book.record().look_for(rivals);
        if origin::is_copy(&config.node.data) {
            let mut record = context.book.record();
            record.doubt_folder(config.node.data.clone());
            record.0.copy = Some(config.node.data.clone());
        }
        context
    }

    /// Like [`of_node`](Self::of_node), for a node that is not a process of its own, such as a simulated one.
    /// `numbers` must be random, and others for each start of a node.
    #[must_use]
    pub fn of_node_in<S: Service>(
        host: Box<dyn Surroundings>,
        numbers: [u64; 2],
        config: &Config,
        replica: &Replica<S>,
        book: Book,
    ) -> Self {
        let raft = replica.raft();
        let (boot, since) = (raft.config().boot, raft.config().since);
        let stored = (raft.term(), raft.log().last());
        Self::of_member(host, numbers, config, &raft.config().limits, book, (since, boot), stored)
    }

    /// The context of a gateway that speaks for a founder on another device, such as a microcontroller on a serial line. Make it
    /// anew each time the device has started. `boot` says how often that has happened with its present flash, whose incarnation
    /// `book` has, `limits` are those of the device, and `stored` is its term and its last entry.
    #[must_use]
    pub fn of_device(
        host: Box<dyn Surroundings>,
        numbers: [u64; 2],
        config: &Config,
        limits: &Limits,
        book: Book,
        boot: u64,
        stored: (Term, EntryId),
    ) -> Self {
        Self::of_member(host, numbers, config, limits, book, (Index::ZERO, boot), stored)
    }

    /// Why the node or the device must not take part any more, if a member has said that its data is a copy or older than before.
    #[must_use]
    pub fn outdated(&self) -> Option<String> {
        self.book.record().outdated().map(str::to_owned)
    }

    /// `since` is the entry with which the member joined.
    fn of_member(
        host: Box<dyn Surroundings>,
        numbers: [u64; 2],
        config: &Config,
        limits: &Limits,
        book: Book,
        (since, boot): (Index, u64),
        (term, last): (Term, EntryId),
    ) -> Self {
        let record = GroupRecord::of_member(
            host.read(),
            numbers,
            (config, limits, &book),
            (since, boot),
            (term, last),
            crate::config::Source::of(config).is_some_and(|it| it.needs_all_founders()),
        );
        let group = GroupId::new(config.group.id);
        Self { group, book: SharedBook::new(book, record, Some(host)), door: Arc::default() }
    }

    /// Decides about a connection by its first frame, and registers the peer in the connection table.
    #[must_use]
    pub fn receive_first(&self, number: u64, frame: &FirstFrame) -> Received {
        let book = self.book.read();
        let enter = |peer| self.door.identify(number, peer);
        self.book.record().receive_first(&book, frame, self.door.accepts_members(), enter)
    }

    /// The first frame that this node sends to another member: an introduction, or the old hello. `local` is
    /// this end of the connection.
    #[must_use]
    pub fn first_frame(&self, ends: &Ends, local: Option<SocketAddr>, old: OldHello) -> FirstFrame {
        self.book.record().first_frame(ends, local, old.is_needed())
    }

    /// What a member's answer to that frame means.
    ///
    /// # Errors
    /// [`NoLink`], if the member refused the connection.
    pub fn answered(&self, ends: &Ends, answer: &Answer) -> Result<(), NoLink> {
        let book = self.book.read();
        self.book.record().hear(&book, ends, answer)
    }

    /// What a member's answer to the old hello means. Other than `linked`, this does not end the node because
    /// of a single peer.
    ///
    /// # Errors
    /// As [`answered`](Self::answered).
    pub fn welcomed(&self, ends: &Ends, welcome: &Welcome) -> Result<(), NoLink> {
        let book = self.book.read();
        self.book.record().hear_old(&book, ends, welcome)
    }

    /// Logs, once, that a member was reached at another address than this node's configuration file or the
    /// roster has. Clients are sent there, until the member answers on another connection.
    pub fn log_move(&self, ends: &Ends, address: SocketAddr) {
        self.book.record().note_move(ends, address);
    }

    /// Where a member said that it can be reached, when it last connected to this node or else to the leader.
    /// It may have moved since the configuration file was written.
    #[must_use]
    pub fn address_given_by(&self, node: NodeId) -> Option<SocketAddr> {
        let book = self.book.read();
        self.book.record().address_given_by(&book, node)
    }

    /// Identifies the peer that sent this hello on a connection, and registers it in the connection table. If
    /// the peer is a member, also returns the identity and address that it gave.
    ///
    /// # Errors
    /// The answer with which to refuse the peer.
    pub fn receive(
        &self,
        number: u64,
        hello: &Hello,
    ) -> Result<(Peer, Option<(MemberId, Address)>), Welcome> {
        // Keep the lock until the peer is registered. Then `ConnectionTable::close_removed` finds it if the
        // member is removed meanwhile.
        let book = self.book.read();
        let (peer, introduced) = match *hello {
            Hello::Client => (Peer::Client, None),
            Hello::Member { .. } if !self.door.accepts_members() => {
                return Err(Welcome::NotAMember);
            }
            Hello::Member { from, since, address, to, incarnation } => {
                let slot = book.identify(from, since, (to, incarnation))?;
                (Peer::Member(slot, from), Some((from, address)))
            }
        };
        let has_room = self.door.identify(number, peer);
        if has_room { Ok((peer, introduced)) } else { Err(Welcome::Full) }
    }

    /// The answer to a peer that was accepted.
    #[must_use]
    pub fn here(&self) -> Welcome {
        Welcome::Here { node: self.book.read().me().node }
    }
}

/// What a node's record needs from its host: a file, and a place for the lines that it logs.
pub trait Surroundings: Debug + Send {
    /// The content of the file, if there is one.
    fn read(&self) -> Option<Vec<u8>>;
    /// Replaces the content of the file. If that fails, the next start of the node knows less, which does no
    /// harm.
    fn write(&self, bytes: &[u8]);
    /// Logs one line.
    fn log(&self, line: &str);
    /// Logs one line with its level, term and reason.
    fn put(&self, line: &Line) {
        self.log(&line.text);
    }
}

/// The surroundings of a node that is a process: a file in its data folder, and standard error.
#[derive(Debug)]
struct DataFolder {
    path: PathBuf,
    /// The content at the start. A file that could not be read is never replaced.
    file: Result<Option<Vec<u8>>, disk::Error>,
}

impl Surroundings for DataFolder {
    fn read(&self) -> Option<Vec<u8>> {
        self.file.as_ref().ok()?.clone()
    }

    fn write(&self, bytes: &[u8]) {
        if self.file.is_ok() {
            RealDisk::open(&self.path).iter().for_each(|disk| drop(group_file::write(disk, bytes)));
        }
    }

    fn log(&self, line: &str) {
        tell(format_args!("{line}"));
    }

    fn put(&self, line: &Line) {
        line.log();
    }
}
