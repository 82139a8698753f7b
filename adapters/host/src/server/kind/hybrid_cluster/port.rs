//! The signed port. A node or a client proves once who it is, and then sends for all groups.

use crate::config::hybrid_cluster::CLERK;
use crate::config::{council, hybrid_cluster};
use crate::group::council::{Packet, Permit};
use crate::group::hybrid_cluster::directory::DIRECTORY;
use crate::group::hybrid_cluster::wire::FromNode;
use crate::server::Io;
use crate::server::connections::{OF_ONE_CLIENT, Peer};
use crate::server::handshake::signed::{Nonces, REPORTED};
use crate::server::handshake::signed_links::SignedLinks;
use crate::server::io::{Bytes, ConnectionId, Lane, Told};
use crate::server::verification::{Checker, Verification};
use crate::signing::{Hello, Keys, PublicKey, Rejected, Reply, Speaker, Verdict, Verifier};
use crate::sorted::{SortedMap, SortedSet};
use crate::tls::any_node;
use quorate::group::OPERATOR;
use quorate::id::{ClientId, GroupId, Members, Slot};
use quorate::time::Instant;
use std::any::Any;
use std::sync::Arc;

/// A packet up to this length has few signatures, and most of them were checked before. It shares a batch with others, whatever it is: a
/// node does only a few jobs in each turn, and hundreds of groups may change their views or fetch their states at once.
const SHORT: usize = 4 << 10;

/// Checks and decodes the rest of a packet for one type of state.
type Check = fn(&Verifier, Packet, Verdict) -> Result<Box<dyn Any + Send>, Rejected>;

/// A packet that a member wants.
pub(super) struct Unchecked {
    pub(super) group: GroupId,
    pub(super) from: Slot,
    pub(super) verifier: Arc<Verifier>,
    pub(super) packet: Packet,
    /// Its bytes in the frame.
    pub(super) length: usize,
    pub(super) check: Check,
}

/// The same after its check.
pub(super) struct Checked {
    pub(super) group: GroupId,
    pub(super) from: Slot,
    pub(super) verifier: Arc<Verifier>,
    pub(super) is_request: bool,
    pub(super) heard: Box<dyn Any + Send>,
}

/// Checks the packets of all groups in the same batches. A peer has one quota for all of them (K4).
#[derive(Clone)]
pub(super) struct AllCouncils;

impl Checker for AllCouncils {
    type Packet = Unchecked;
    type Valid = Checked;

    const FROM_MEMBER: (usize, usize) = (32 << 20, 16_384);
    const FROM_CLIENT: (usize, usize) = (1 << 20, 4_096);

    fn is_small(it: &Unchecked) -> bool {
        it.packet.is_small() || it.length <= SHORT
    }

    fn council(&self) -> GroupId {
        DIRECTORY
    }

    fn check(&self, all: Vec<Unchecked>) -> impl Iterator<Item = Result<Checked, Rejected>> {
        let verdicts =
            Verifier::verdicts_across(all.iter().map(|it| (&*it.verifier, it.packet.single())));
        all.into_iter().zip(verdicts).map(
            |(Unchecked { group, from, verifier, packet, check, .. }, verdict)| {
                let is_request = matches!(packet, Packet::Request(_));
                check(&verifier, packet, verdict).map(|heard| Checked {
                    is_request,
                    group,
                    from,
                    verifier,
                    heard,
                })
            },
        )
    }
}

pub(super) struct Port {
    keys: Keys,
    nonces: Nonces,
    /// The other members of the directory, and the clients.
    peers: SortedMap<Speaker, PublicKey>,
    /// For each of them: from when on the log may say again that it was refused.
    report_at: SortedMap<Speaker, Instant>,
    clients: SortedSet<(ClientId, ConnectionId)>,
    pub(super) links: SignedLinks,
    pub(super) verification: Verification<AllCouncils>,
    /// For the log. They call nodes by their slots.
    pub(super) lines: Vec<String>,
}

impl Port {
    /// `secret` must be random.
    pub(super) fn new(config: &hybrid_cluster::Config, keys: Keys, secret: [u64; 4]) -> Self {
        let clients = config
            .directory
            .council
            .clients
            .iter()
            .filter(|it| hybrid_cluster::may_connect(ClientId::new(it.id)));
        Self {
            keys,
            nonces: Nonces::new(secret),
            peers: clients
                .filter_map(|it| {
                    Some((Speaker::Client(ClientId::new(it.id)), it.key.parse().ok()?))
                })
                .collect(),
            report_at: SortedMap::new(),
            clients: SortedSet::new(),
            links: SignedLinks::new(DIRECTORY, Box::new(|_, _| None)),
            verification: Verification::new(AllCouncils, DIRECTORY, 1),
            lines: Vec::new(),
        }
    }

    /// From now on the members of this council of the directory are the nodes. Returns the others.
    pub(super) fn follow(&mut self, io: &mut Io, council: &council::Config) -> Members {
        let key =
            |it: &council::Member| Some((Slot::new(it.slot), it.key.parse::<PublicKey>().ok()?));
        let (me, keys) = (council.me, self.keys.clone());
        let others: SortedMap<_, _> =
            council.members.iter().filter_map(key).filter(|it| it.0 != me).collect();
        // A slot may go to another node, and no connection may speak for that one.
        io.abort_peers(&|it| matches!(it, Peer::Signed(who @ Speaker::Member(slot), _) if self.peers.get(&who) != others.get(&slot)));
        self.peers.retain(|who, _| matches!(who, Speaker::Client(_)));
        self.peers.extend(others.iter().map(|(slot, key)| (Speaker::Member(*slot), *key)));
        let slots = others.keys().copied().collect();
        self.links.hello = Box::new(move |to, nonce| {
            Some(Hello::sign_for_node(&keys, Speaker::Member(me), others.get(&to)?, nonce))
        });
        self.links.connect(io, council, &any_node(DIRECTORY));
        self.verification.resize(council.members.len());
        slots
    }

    /// From now on these clients connect with these keys, or not at all.
    pub(super) fn follow_clients(
        &mut self,
        io: &mut Io,
        keys: impl Iterator<Item = (ClientId, Option<PublicKey>)>,
    ) {
        for (who, key) in keys.map(|it| (Speaker::Client(it.0), it.1)) {
            if self.peers.remove(&who).is_some_and(|it| Some(it) != key) {
                io.abort_peers(&|it| matches!(it, Peer::Signed(peer, _) if peer == who));
            }
            self.peers.extend(key.map(|it| (who, it)));
        }
    }

    /// Whether a node is still a member of the directory.
    pub(super) fn knows(&self, node: Slot) -> bool {
        self.peers.contains_key(&Speaker::Member(node))
    }

    /// What the peer's certificate allows in a group. A client with a role in any group may read the directory.
    pub(super) fn permit(io: &Io, id: ConnectionId, group: GroupId) -> Option<Permit> {
        Permit::in_cluster(io.connections.guest(id), group)
    }

    /// Sends the nonce on a new connection.
    pub(super) fn opened(&self, io: &mut Io, id: ConnectionId) {
        match Self::permit(io, id, DIRECTORY) {
            Some(_) => io.answer(id, DIRECTORY, &self.nonces.of(id)),
            None => io.close(id),
        }
    }

    /// Checks the peer's answer to the nonce.
    pub(super) fn identify(&mut self, io: &mut Io, id: ConnectionId, hello: &Hello) -> Option<()> {
        let (permit, key) = (Self::permit(io, id, DIRECTORY)?, self.peers.get(&hello.who)?);
        let why = match (
            hello.is_for_node(*key, &self.keys.public(), self.nonces.of(id)),
            hello.who,
        ) {
            (true, Speaker::Client(client)) => {
                io.identify(id, Peer::Signed(hello.who, permit)).then_some(())?;
                self.clients.insert((client, id));
                return Some(());
            }
            (true, Speaker::Member(_)) if permit.is_node() => {
                return io.identify(id, Peer::Signed(hello.who, permit)).then_some(());
            }
            (true, _) => {
                "its certificate is not that of a node; give it one that `quorate keys --nodes` has made"
            }
            (false, _) => {
                "its signature is wrong; compare the keys and addresses in its file with those in this node's file"
            }
        };
        self.refuse(io, hello.who, why);
        None
    }

    /// Says why a peer is refused, unless the log has said so lately.
    pub(super) fn refuse(&mut self, io: &Io, who: Speaker, why: &str) {
        if self.report_at.get(&who).is_none_or(|at| *at <= io.now.mono) {
            self.report_at.insert(who, io.now.mono.after(REPORTED));
            self.lines.push(match who {
                Speaker::Member(from) => format!("member {from} is refused: {why}"),
                Speaker::Client(OPERATOR) => format!("the operator is refused: {why}"),
                Speaker::Client(client) => format!("client {client} is refused: {why}"),
            });
        }
    }

    /// Forgets the connections that have ended.
    pub(super) fn forget(&mut self, io: &mut Io) {
        if !io.connections.departed.is_empty() {
            let departed = SortedSet::from_iter(io.connections.departed.drain(..));
            self.clients.retain(|it| !departed.contains(&it.1));
        }
    }

    /// A client that does not read gets no more, and asks again.
    pub(super) fn tell(
        io: &mut Io,
        to: impl IntoIterator<Item = ConnectionId>,
        group: GroupId,
        what: &FromNode,
    ) {
        let to = Vec::from_iter(to.into_iter().filter(|it| !io.connections.is_full(*it)));
        if let Some(frame) = to.first().and_then(|_| what.frame(group)).map(Arc::<[u8]>::from) {
            to.into_iter().for_each(|id| {
                io.tell(id, Told::Send(Bytes::Shared(Arc::clone(&frame)), Lane::Signed))
            });
        }
    }

    /// Sends a reply on the newest connections of its client.
    pub(super) fn reply(&self, io: &mut Io, group: GroupId, reply: Arc<Reply>) {
        let client = if reply.client == CLERK { OPERATOR } else { reply.client };
        let all = self
            .clients
            .range((client, ConnectionId::new(0))..=(client, ConnectionId::new(u64::MAX)));
        if all.clone().next().is_some() {
            Self::tell(
                io,
                all.rev().take(OF_ONE_CLIENT).map(|it| it.1),
                group,
                &FromNode::Reply(Box::new(Arc::unwrap_or_clone(reply))),
            );
        }
    }
}
