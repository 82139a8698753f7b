//! The port of a council. The member that accepts a connection sends a nonce, and the peer signs it. Then a member sends packets, and
//! a client sends requests and gets their replies.

use crate::client::links::SHARERS;
use crate::config::council::Config;
use crate::group::council::{Packet, Permit};
use crate::server::Io;
use crate::server::connections::{OF_ONE_CLIENT, Peer};
use crate::server::io::{Bytes, ConnectionId, Lane, Told};
use crate::server::verification::{OneCouncil, Verification};
use crate::service::Service;
use crate::signing::{Hello, Reply, Request, Speaker, Verifier};
use crate::sorted::{SortedMap, SortedSet};
use crate::tls::Identity;
use crate::wire::frame::{self, Frames, Kind};
use quorate::id::{ClientId, GroupId, Members, Slot};
use quorate::time::{Instant, Span};
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// How often a peer that is refused is reported. Anybody can claim to be a member.
pub(in crate::server) const REPORTED: Span = Span::secs(60);

/// The key of the hash that makes the nonces.
pub(in crate::server) struct Nonces([u8; 32]);

impl Nonces {
    /// `secret` must be random.
    pub(in crate::server) fn new(secret: [u64; 4]) -> Self {
        Self(*blake3::hash(secret.map(u64::to_le_bytes).as_flattened()).as_bytes())
    }

    /// No other connection of any run has this nonce, so a hello cannot be replayed.
    pub(in crate::server) fn of(&self, id: ConnectionId) -> u64 {
        let hash = blake3::keyed_hash(&self.0, &id.number().to_le_bytes());
        hash.as_bytes().first_chunk().map_or(0, |it| u64::from_le_bytes(*it))
    }
}

/// Who is connected to the port, and what they have sent.
pub(in crate::server) struct Signed<S: Service> {
    me: Slot,
    others: Members,
    group: GroupId,
    identity: Option<Identity>,
    verifier: Arc<Verifier>,
    nonces: Nonces,
    /// For each member and client of the file: from when on the log may say again that it was refused.
    report_at: SortedMap<Speaker, Instant>,
    /// The connections on which each client gets replies, and the clients on each connection.
    connections: SortedSet<(ClientId, ConnectionId)>,
    sharers: SortedMap<ConnectionId, Vec<ClientId>>,
    /// The packets of this step, with their lengths.
    arrived: Vec<((ConnectionId, Speaker), Packet, usize)>,
    pub(in crate::server) verification: Verification<OneCouncil<S>>,
    /// For the log. They call members by their slots.
    pub(in crate::server) lines: Vec<String>,
}

impl<S: Service> Signed<S> {
    /// `secret` must be random.
    pub(in crate::server) fn new(
        config: &Config,
        identity: Option<Identity>,
        verifier: Arc<Verifier>,
        secret: [u64; 4],
    ) -> Self {
        let others = config.machine(0).members.without(config.me);
        let clients = config.clients.iter().map(|it| Speaker::Client(ClientId::new(it.id)));
        let listed = others.iter().map(Speaker::Member).chain(clients);
        Self {
            me: config.me,
            others,
            group: config.group,
            identity,
            verification: Verification::new(
                OneCouncil::new(Arc::clone(&verifier)),
                config.group,
                config.members.len(),
            ),
            verifier,
            nonces: Nonces::new(secret),
            report_at: listed.map(|it| (it, Instant::ORIGIN)).collect(),
            connections: SortedSet::new(),
            sharers: SortedMap::new(),
            arrived: Vec::new(),
            lines: Vec::new(),
        }
    }

    /// What the peer's certificate allows. With TLS it needs one of the group.
    fn permit(&self, io: &Io, id: ConnectionId) -> Option<Permit> {
        Permit::of(io.connections.guest(id), self.identity.as_ref(), self.group)
    }

    /// Sends the nonce on a new connection.
    pub(in crate::server) fn opened(&self, io: &mut Io, id: ConnectionId) {
        match self.permit(io, id) {
            Some(_) => io.answer(id, self.group, &self.nonces.of(id)),
            None => io.close(id),
        }
    }

    /// Takes the frames of a connection. `sort` takes what a member sends, and returns it if it is for the council. An invalid frame,
    /// or a request that the peer may not send, ends the connection.
    pub(in crate::server) fn receive<P: DeserializeOwned>(
        &mut self,
        io: &mut Io,
        (id, peer): (ConnectionId, Peer),
        frames: &Frames,
        mut sort: impl FnMut(Slot, P) -> Option<Packet>,
    ) {
        let read = frames.iter().try_for_each(|(_, body)| {
            let (from, packet) = match peer {
                Peer::Signed(from @ Speaker::Member(slot), _) => {
                    (from, sort(slot, frame::decode(body).ok()?))
                }
                Peer::Signed(Speaker::Client(proved), permit) => {
                    let request: Box<Request> = frame::decode(body).ok()?;
                    self.allow(io, (id, proved, permit), &request)?;
                    (Speaker::Client(request.client), Some(Packet::Request(request)))
                }
                _ => return self.identify(io, id, &frame::decode(body).ok()?),
            };
            self.arrived.extend(packet.map(|it| ((id, from), it, body.len())));
            Some(())
        });
        if read.is_none() {
            io.close(id);
        }
    }

    /// Checks the peer's answer to the nonce.
    fn identify(&mut self, io: &mut Io, id: ConnectionId, hello: &Hello) -> Option<()> {
        let (permit, nonce) = (self.permit(io, id)?, self.nonces.of(id));
        match (self.verifier.hello(hello, self.me, nonce).is_ok(), hello.who) {
            (true, Speaker::Client(client)) => {
                io.identify(id, Peer::Signed(hello.who, permit)).then_some(())?;
                return self.share(id, client);
            }
            (false, Speaker::Client(_)) => {}
            (_, Speaker::Member(from)) if !self.others.contains(from) => {}
            (true, Speaker::Member(_)) if permit.is_node() => {
                return io.identify(id, Peer::Signed(hello.who, permit)).then_some(());
            }
            (_, Speaker::Member(_)) if !self.is_reported(io, hello.who) => {}
            (true, Speaker::Member(from)) => self.lines.push(format!(
                "member {from} is refused: its certificate is not that of a node; give it one that `quorate keys --nodes` has made"
            )),
            (false, Speaker::Member(from)) => self.lines.push(self.explain(from, hello, nonce)),
        }
        None
    }

    /// Why the proof of a member fails.
    fn explain(&self, from: Slot, hello: &Hello, nonce: u64) -> String {
        match self.others.iter().find(|it| self.verifier.hello(hello, *it, nonce).is_ok()) {
            Some(other) => format!(
                "member {from} takes this member for member {other}; correct the address of member {other} in the file of member {from}"
            ),
            None => format!(
                "a connection in the name of member {from} has a wrong signature; if it is that member, compare the keys of all members \
                 in its file with those in this member's file"
            ),
        }
    }

    /// Whether the log is to say now that a listed peer was refused.
    fn is_reported(&mut self, io: &Io, who: Speaker) -> bool {
        let due = self.report_at.get_mut(&who).filter(|at| **at <= io.now.mono);
        due.map(|at| *at = io.now.mono.after(REPORTED)).is_some()
    }

    /// A request may use a connection that `proved` has opened if both IDs have the same key: the peer could prove either.
    fn allow(
        &mut self,
        io: &mut Io,
        (id, proved, permit): (ConnectionId, ClientId, Permit),
        request: &Request,
    ) -> Option<()> {
        let client = request.client;
        self.verifier.have_same_key(proved, client).then_some(())?;
        let Some(needed) = permit.lacks(request) else { return self.share(id, client) };
        if self.is_reported(io, Speaker::Client(client)) {
            let role = needed.word();
            self.lines.push(format!("a command of client {client} is refused: it needs a certificate with the role `{role}`"));
        }
        None
    }

    /// Directs the replies of a client to a connection, unless too many clients use it.
    fn share(&mut self, id: ConnectionId, client: ClientId) -> Option<()> {
        if !self.connections.contains(&(client, id)) {
            let sharers =
                Some(self.sharers.entry(id).or_default()).filter(|it| it.len() < SHARERS)?;
            sharers.push(client);
            self.connections.insert((client, id));
        }
        Some(())
    }

    /// Has the packets of this step checked, if `sift` returns them. Call it last: a vote needs no check if others have completed a
    /// quorum.
    pub(in crate::server) fn verify(
        &mut self,
        io: &mut Io,
        sift: impl Fn(Slot, Packet) -> Option<Packet>,
    ) {
        for id in io.connections.departed.drain(..) {
            for client in self.sharers.remove(&id).into_iter().flatten() {
                self.connections.remove(&(client, id));
            }
        }
        for (from, packet, length) in self.arrived.drain(..) {
            sift(from.1.slot(), packet)
                .into_iter()
                .for_each(|it| self.verification.offer(io, from, it, length));
        }
        self.verification.run(io);
    }

    /// Sends a reply on the newest connections of its client. A client that does not read its replies gets no more, and asks again.
    pub(in crate::server) fn reply(&self, io: &mut Io, reply: &Reply) {
        let all =
            (reply.client, ConnectionId::new(0))..=(reply.client, ConnectionId::new(u64::MAX));
        let mut frame = None;
        for (_, id) in self.connections.range(all).rev().take(OF_ONE_CLIENT) {
            let encode = || frame::encode(Kind::Reply, self.group, reply).map(Arc::<[u8]>::from);
            if !io.connections.is_full(*id)
                && let Ok(frame) = frame.get_or_insert_with(encode)
            {
                io.tell(*id, Told::Send(Bytes::Shared(Arc::clone(frame)), Lane::Signed));
            }
        }
    }
}
