//! What a node decides about connections, on any runtime: which peers it accepts, and what the answer of a
//! member means to the node that connects.

use super::connections::{ConnectionTable, Peer};
use crate::clock::random;
use crate::config::Config;
use crate::disk::origin;
use crate::group::raft::record::rivals::Rivals;
use crate::group::raft::record::{Ends, GroupRecord, NoLink};
use crate::service::Service;
use crate::storage::group_file::DataFolder;
use crate::wire::address_book::{Book, address_of, socket_of};
use crate::wire::introduction::{Answer, Description, FirstFrame, OldHello, Refusal, Run, stored};
use crate::wire::protocol::{Hello, Welcome};
use crate::wire::state_limits::founder_for;
use quorate::id::{EntryId, GroupId, Index, NodeId, Term};
use quorate::limits::Limits;
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::replica::Replica;
use serde::{Serialize, Serializer};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use crate::storage::group_file::Surroundings;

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
    record: Arc<Mutex<GroupRecord>>,
    /// The members that this node last reached at another address than the book has. Locked last.
    moved: Arc<Mutex<BTreeMap<NodeId, SocketAddr>>>,
}

impl SharedBook {
    fn new(book: Book, record: GroupRecord) -> Self {
        let (book, record) = (Arc::new(RwLock::new(book)), Arc::new(Mutex::new(record)));
        Self { book, record, moved: Arc::default() }
    }

    /// The book.
    pub fn read(&self) -> RwLockReadGuard<'_, Book> {
        self.book.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn replace(&self, book: &Book) {
        self.book.write().unwrap_or_else(PoisonError::into_inner).clone_from(book);
        self.moved().retain(|node, _| book.others().any(|(_, entry)| entry.node == *node));
    }

    /// The address at which this node reaches a member, if that is not the one in the book.
    pub(crate) fn moved_to(&self, node: NodeId) -> Option<String> {
        self.moved().get(&node).map(SocketAddr::to_string)
    }

    fn moved(&self) -> MutexGuard<'_, BTreeMap<NodeId, SocketAddr>> {
        self.moved.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What the node knows of its group. Do not lock the book while this is locked.
    pub(crate) fn record(&self) -> MutexGuard<'_, GroupRecord> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The answer to the first frame of a connection.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum FirstAnswer {
    /// To a hello.
    Welcome(Welcome),
    /// To an introduction or an inquiry.
    Answer(Answer),
}

impl Serialize for FirstAnswer {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Welcome(welcome) => welcome.serialize(to),
            Self::Answer(answer) => answer.serialize(to),
        }
    }
}

/// What to do with a connection after its first frame.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Received {
    /// The answer to send.
    pub answer: FirstAnswer,
    /// The peer. [`Peer::Stranger`] if the connection ends after the answer.
    pub peer: Peer,
    /// The identity and the address that a member gave.
    pub introduced: Option<(MemberId, Address)>,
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
    /// [`linked`]. Such a host does not notice members of other groups with the same number.
    #[must_use]
    pub fn new(group: GroupId, book: Book) -> Self {
        let record = GroupRecord::unused(book.me(), book.slot());
        Self { group, book: SharedBook::new(book, record), door: Arc::default() }
    }

    /// The context of a node that has no connections yet, for a host that uses
    /// [`receive_first`](Self::receive_first), [`first_frame`](Self::first_frame) and
    /// [`answered`](Self::answered). `replica` was just recovered.
    #[must_use]
    pub fn of_node<S: Service>(config: &Config, replica: &Replica<S>, book: Book) -> Self {
        let host = Box::new(DataFolder(config.node.data.clone()));
        let rivals = Rivals::of(config, replica, &book);
        let context = Self::of_node_in(host, [random(), random()], config, replica, book);
        context.book.record().look_for(rivals);
        if origin::is_copy(&config.node.data) {
            context.book.record().doubt_folder(config.node.data.clone());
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
        let [identity, number] = numbers;
        let mut founders: Vec<_> = config.member_ids().into_iter().map(NodeId::new).collect();
        founders.sort_unstable();
        founders.extend(founder_for(limits));
        let me = Description {
            node: book.me(),
            slot: book.slot(),
            identity: Some(identity),
            is_founded: last > EntryId::ZERO,
            founders,
            run: Run { starts: boot, number },
            last: stored(term, last),
        };
        let mut record = GroupRecord::open(host, since, me);
        record.follow(last, false);
        let group = GroupId::new(config.group.id);
        Self { group, book: SharedBook::new(book, record), door: Arc::default() }
    }

    /// Decides about a connection by its first frame, and registers the peer in the connection table.
    #[must_use]
    pub fn receive_first(&self, number: u64, frame: &FirstFrame) -> Received {
        let book = self.book.read();
        let mut record = self.book.record();
        let (hello, description) = match frame.clone() {
            FirstFrame::Inquiry | FirstFrame::Introduction(Hello::Client, _) => {
                let is_node = *frame != FirstFrame::Inquiry;
                let refusal = is_node.then(|| Refusal::OnlyAsked(record.standing(&book)));
                let answer = FirstAnswer::Answer(Answer { by: record.described(), refusal });
                return Received { answer, peer: Peer::Stranger, introduced: None };
            }
            FirstFrame::Introduction(hello, description) => (hello, Some(description)),
            FirstFrame::Member { from, since, address, to, incarnation } => {
                (Hello::Member { from, since, address, to, incarnation }, None)
            }
            FirstFrame::Client => (Hello::Client, None),
        };
        let identified = match hello {
            Hello::Client => Ok((Peer::Client, None)),
            Hello::Member { .. } if !self.door.accepts_members() => {
                Err(Refusal::Hello(Welcome::NotAMember))
            }
            Hello::Member { address, .. } => {
                let received = record.receive(&book, &hello, description.as_ref());
                received.map(|(slot, from)| (Peer::Member(slot, from), Some((from, address))))
            }
        };
        if let (Err(refusal), Some(description)) = (&identified, &description) {
            record.log_refusal(&hello, description, refusal);
        }
        let identified = identified.and_then(|(peer, introduced)| {
            let has_room = self.door.identify(number, peer);
            if has_room { Ok((peer, introduced)) } else { Err(Refusal::Hello(Welcome::Full)) }
        });
        let refusal = identified.as_ref().err().cloned();
        let answer = match (description, refusal) {
            (Some(_), refusal) => FirstAnswer::Answer(Answer { by: record.me().clone(), refusal }),
            (None, None) => FirstAnswer::Welcome(Welcome::Here { node: book.me().node }),
            (None, Some(Refusal::Hello(welcome))) => FirstAnswer::Welcome(welcome),
            (None, Some(_)) => FirstAnswer::Welcome(Welcome::NotAMember),
        };
        let (peer, introduced) = identified.unwrap_or((Peer::Stranger, None));
        Received { answer, peer, introduced }
    }

    /// The first frame that this node sends to another member: an introduction, or the old hello. `local` is
    /// this end of the connection.
    #[must_use]
    pub fn first_frame(&self, ends: &Ends, local: Option<SocketAddr>, old: OldHello) -> FirstFrame {
        let mut hello = ends.hello.clone();
        let mut record = self.book.record();
        if let (Hello::Member { address, .. }, Some(local)) = (&mut hello, local) {
            let reachable = reachable(socket_of(*address), local);
            *address = address_of(reachable);
            record.reached_others_from(*address);
        }
        if old.is_needed() {
            return FirstFrame::from(hello);
        }
        FirstFrame::Introduction(hello, record.me().clone())
    }

    /// What a member's answer to that frame means.
    ///
    /// # Errors
    /// [`NoLink`], if the member refused the connection.
    pub fn answered(&self, ends: &Ends, answer: &Answer) -> Result<(), NoLink> {
        self.forget_move(ends);
        let book = self.book.read();
        self.book.record().hear(&book, ends, answer)
    }

    /// What a member's answer to the old hello means. Other than [`linked`], this does not end the node because
    /// of a single peer.
    ///
    /// # Errors
    /// As [`answered`](Self::answered).
    pub fn welcomed(&self, ends: &Ends, welcome: &Welcome) -> Result<(), NoLink> {
        self.forget_move(ends);
        let book = self.book.read();
        self.book.record().hear_old(&book, ends, welcome)
    }

    /// A member has answered on a new connection. An inquiry is no such connection.
    fn forget_move(&self, ends: &Ends) {
        if !ends.is_inquiry() {
            self.book.moved().remove(&ends.to);
        }
    }

    /// Logs, once, that a member was reached at another address than this node's configuration file or the
    /// roster has. Clients are sent there, until the member answers on another connection.
    pub fn log_move(&self, ends: &Ends, address: SocketAddr) {
        self.book.moved().insert(ends.to, address);
        let line =
            format!("node {} is reached at {address}, no longer at {}", ends.to, ends.address);
        self.book.record().log(ends.to, line);
    }

    /// Where a member said that it can be reached, when it last connected to this node or else to the leader.
    /// It may have moved since the configuration file was written.
    #[must_use]
    pub fn address_given_by(&self, node: NodeId) -> Option<SocketAddr> {
        let book = self.book.read();
        let given = self.book.record().address(node);
        given.or_else(|| book.roster_address(node)).map(socket_of)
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

/// The address that this node gives to a member. Many machines resolve their own name to a loopback address,
/// which leads other machines to themselves. `local` is this end of a connection to the member.
fn reachable(own: SocketAddr, local: SocketAddr) -> SocketAddr {
    if own.ip().is_loopback() && !local.ip().to_canonical().is_loopback() {
        return SocketAddr::new(local.ip().to_canonical(), own.port());
    }
    own
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loopback_address_is_not_given_to_another_machine() {
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        let given = |own, local| reachable(address(own), address(local)).to_string();
        assert_eq!(given("127.0.1.1:7001", "10.0.0.5:40000"), "10.0.0.5:7001");
        assert_eq!(given("[::1]:7001", "[::ffff:10.0.0.5]:40000"), "10.0.0.5:7001");
        assert_eq!(
            given("127.0.0.1:7001", "127.0.0.1:40000"),
            "127.0.0.1:7001",
            "the same machine"
        );
        assert_eq!(given("192.0.2.1:7001", "10.0.0.5:40000"), "192.0.2.1:7001", "as configured");
    }
}
