//! The outputs of a machine, and to which line each connection belongs.

use super::lines::LineId;
use super::names::Numeric;
use crate::server::io::{Bytes, Lane, Told};
use crate::server::{ConnectionId, Dial, Job, Order, Output};
use crate::sorted::SortedMap;
use crate::tls::Identity;
use crate::tls::rustls::pki_types::ServerName;
use crate::wire::frame::{self, Kind};
use quorate::id::GroupId;
use serde::Serialize;
use std::net::SocketAddr;

pub(super) struct Wires {
    identity: Option<Identity>,
    pub(super) numeric: Numeric,
    pub(super) outputs: Vec<Output>,
    /// The line that gets the next connections.
    pub(super) dialing: LineId,
    owners: SortedMap<ConnectionId, LineId>,
    last: ConnectionId,
}

impl Wires {
    pub(super) const fn new(identity: Option<Identity>, numeric: Numeric) -> Self {
        Self {
            identity,
            numeric,
            outputs: Vec::new(),
            dialing: LineId::FIRST,
            owners: SortedMap::new(),
            last: ConnectionId::first(None),
        }
    }

    pub(super) const fn identity(&self) -> Option<&Identity> {
        self.identity.as_ref()
    }

    /// `None` once the connection is aborted.
    pub(super) fn owner(&self, connection: ConnectionId) -> Option<LineId> {
        self.owners.get(&connection).copied()
    }

    pub(super) fn connect(
        &mut self,
        address: SocketAddr,
        tls: Option<(Identity, ServerName<'static>)>,
    ) -> ConnectionId {
        let connection = self.last.advance();
        self.owners.insert(connection, self.dialing);
        self.outputs.push(Output::Connect(Box::new(Dial { connection, address, tls })));
        connection
    }

    pub(super) fn abort(&mut self, connection: ConnectionId) {
        self.owners.remove(&connection);
        self.tell(connection, Told::Abort);
    }

    pub(super) fn tell(&mut self, connection: ConnectionId, told: Told) {
        self.outputs.push(Output::Order(connection, Order(told)));
    }

    pub(super) fn send(&mut self, connection: ConnectionId, frames: Vec<u8>) {
        self.tell(connection, Told::Send(Bytes::Own(frames), Lane::Request));
    }

    pub(super) fn send_hello(
        &mut self,
        connection: ConnectionId,
        group: GroupId,
        hello: &impl Serialize,
    ) {
        // A hello is short, and always has an encoding.
        self.send(connection, frame::encode(Kind::Hello, group, hello).unwrap_or_default());
    }

    pub(super) fn run(&mut self, job: Job) {
        self.outputs.push(Output::Run(job));
    }
}
