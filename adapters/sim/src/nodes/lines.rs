//! The connections of the operator, and of the clients that have no [office](super::offices). They carry the same frames as those of the shipped clients.

use super::coverage::ServerMark;
use super::deployment::{Deployment, self_name};
use super::tcp::{End, Owner};
use crate::swarm::oracle::{Verdict, Violation};
use quorate::id::GroupId;
use quorate_host::client::hybrid_cluster::Endpoint;
use quorate_host::signing::Hello;
use quorate_host::sorted::SortedMap;
use quorate_host::wire::frame::{self, HEAD, Kind};
use quorate_host::wire::introduction::FirstFrame;
use quorate_host::wire::protocol::{Ask, Request, Welcome};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr};

/// The machine of the clients.
pub(super) const OFFICE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 255, 255, 255));
/// How long a signed client waits for the nonce before it connects anew, in microseconds.
const PATIENCE: u64 = 2_000_000;
/// The window of a slow reader in bytes, and how many requests it sends. Their replies do not fit.
const SLOW: (usize, u64) = (256, 40);
/// How many connections of others a process can hold, and how many strangers come at once.
pub(super) const FILES: usize = 32;

/// Whose connection it is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Who {
    Signer(usize),
    /// The client that accepts answers without a quorum.
    Counter,
    /// The clients of an application that sign nothing.
    Guest,
    Operator,
    /// The operator, who asks a node who it is.
    Inquirer,
    /// The operator of a cluster.
    Directory,
    /// The operator's [terminal](super::console): on the port for clients, and on the signed port of a hybrid cluster.
    Console,
    Clerk,
    /// A client that reads nothing. On a port with signatures it also sends nothing.
    SlowReader,
    /// One of a crowd that connects and says nothing.
    Stranger(usize),
}

impl Who {
    const fn signs(self) -> bool {
        matches!(self, Self::Signer(_) | Self::Clerk)
    }

    const fn reads(self) -> bool {
        !matches!(self, Self::SlowReader | Self::Stranger(_))
    }
}

pub(super) struct Line {
    who: Who,
    /// The place of the node.
    at: usize,
    group: GroupId,
    opened: u64,
    /// Whether the node's first frame has arrived, and whether a client that signs has answered it.
    is_greeted: bool,
    has_signed: bool,
    /// The node as the client of a hybrid cluster knows it.
    pub(super) endpoint: Option<Endpoint>,
    unsent: Vec<u8>,
    unread: Vec<u8>,
}

/// The lines, by the numbers of their connections.
pub(super) type Lines = SortedMap<u64, Line>;

/// A frame from a node.
pub(super) struct Heard {
    /// The place of the node.
    pub(super) at: usize,
    pub(super) endpoint: Option<Endpoint>,
    pub(super) kind: Kind,
    line: u64,
    frame: Vec<u8>,
    group: GroupId,
}

impl Heard {
    pub(super) fn value<T: DeserializeOwned>(&self) -> Result<T, Violation> {
        frame::value_of(&self.frame, self.kind, self.group).map_err(|it| garbled(self.at, &it))
    }
}

fn garbled(at: usize, error: &frame::Error) -> Violation {
    let what = format!("{} sent a frame that is not understood: {error}", self_name(at));
    Violation { oracle: "N5", what }
}

fn encoded(kind: Kind, group: GroupId, value: &impl Serialize) -> Vec<u8> {
    frame::encode(kind, group, value).expect("the frames of clients are short")
}

impl Deployment {
    /// Opens a connection to a node, unless there is one. Returns its number.
    pub(super) fn line(&mut self, who: Who, at: usize, group: GroupId) -> u64 {
        if let Some((&number, line)) = self.lines.iter().find(|it| (it.1.who, it.1.at) == (who, at))
        {
            let until = line.opened + PATIENCE * self.settings.stretch;
            if line.is_greeted || !who.signs() || self.world.now < until {
                return number;
            }
            self.hang_up(number);
        }
        let (address, kind) = (self.nodes[at].address, self.settings.kind);
        let is_signed = match who {
            Who::Signer(_) | Who::Clerk => true,
            Who::Stranger(nth) => nth % 2 == 0,
            _ => kind == super::Kind::Council,
        };
        let to = if is_signed { kind.signed_port(address) } else { address };
        let is_near = self.settings.has_near_clients
            || matches!(who, Who::Counter | Who::Guest | Who::Console);
        let window = if who == Who::SlowReader { SLOW.0 } else { self.settings.window };
        let ends = (if is_near { to.ip() } else { OFFICE }, to);
        let number = self.dial(Owner::Line, ends, Some(at), window).connection;
        let first = if who == Who::Inquirer { FirstFrame::Inquiry } else { FirstFrame::Client };
        let is_silent = is_signed || matches!(who, Who::Stranger(_));
        let unsent = if is_silent { Vec::new() } else { encoded(Kind::Hello, group, &first) };
        let (opened, unread) = (self.world.now, Vec::new());
        let (is_greeted, has_signed, endpoint) = Default::default();
        let line =
            Line { who, at, group, opened, is_greeted, has_signed, endpoint, unsent, unread };
        self.lines.insert(number, line);
        number
    }

    /// Sends a request to a node.
    pub(super) fn ask(&mut self, who: Who, at: usize, group: GroupId, request: &impl Serialize) {
        self.ask_with(who, at, group, encoded(Kind::Request, group, request));
    }

    /// Sends the frame of a request to a node.
    pub(super) fn ask_with(&mut self, who: Who, at: usize, group: GroupId, frame: Vec<u8>) {
        let number = self.line(who, at, group);
        self.lines.entry(number).and_modify(|it| it.unsent.extend(frame));
        // The next packet tells of a failure.
        let _ = self.write_line(number);
    }

    fn write_line(&mut self, number: u64) -> io::Result<()> {
        let may_write = |it: &&mut Line| it.has_signed || !it.who.signs();
        let Some(line) = self.lines.get_mut(&number).filter(may_write) else { return Ok(()) };
        let mut unsent = std::mem::take(&mut line.unsent);
        let written = self.with_socket(End::dialing(number), |socket| {
            while !unsent.is_empty() {
                let count = socket.write(&unsent)?;
                unsent.drain(..count);
            }
            Ok(())
        });
        self.lines.entry(number).and_modify(|it| it.unsent = unsent);
        let is_failure = |it: &io::Error| it.kind() != ErrorKind::WouldBlock;
        written.and_then(Result::err).filter(is_failure).map_or(Ok(()), Err)
    }

    fn hang_up(&mut self, number: u64) {
        self.lines.remove(&number);
        self.close(End::dialing(number), false);
    }

    /// Closes all connections of one client.
    pub(super) fn hang_up_all(&mut self, who: Who) {
        let own = self.lines.iter().filter(|it| it.1.who == who).map(|it| *it.0);
        Vec::from_iter(own).into_iter().for_each(|it| self.hang_up(it));
    }

    /// Closes all connections to the machine at this place.
    pub(super) fn hang_up_at(&mut self, at: usize) {
        let own = self.lines.iter().filter(|it| it.1.at == at).map(|it| *it.0);
        Vec::from_iter(own).into_iter().for_each(|it| self.hang_up(it));
    }

    /// Answers the nonce of a node. The requests that have waited follow.
    pub(super) fn greet(&mut self, nonce: &Heard, hello: &Hello) {
        let Some(line) = self.lines.get_mut(&nonce.line) else { return };
        line.unsent.splice(..0, encoded(Kind::Hello, nonce.group, hello));
        line.has_signed = true;
        // The next packet tells of a failure.
        let _ = self.write_line(nonce.line);
    }

    /// Reads and writes on a connection that is ready.
    pub(super) fn serve_line(&mut self, number: u64) -> Verdict {
        let Some(&Line { who, at, group, .. }) = self.lines.get(&number) else { return Ok(()) };
        let mut bytes = Vec::new();
        let is_open = !who.reads() || {
            let read = self.with_socket(End::dialing(number), |it| it.read_to_end(&mut bytes));
            matches!(read, Some(Err(error)) if error.kind() == ErrorKind::WouldBlock)
        };
        self.lines.entry(number).and_modify(|it| it.unread.append(&mut bytes));
        while let Some(line) = self.lines.get_mut(&number)
            && let Some(head) = line.unread.first_chunk::<HEAD>()
        {
            let kind = if line.is_greeted { Kind::Reply } else { Kind::Hello };
            // A node with many groups that has no room answers before it knows the group.
            let is_for_none = !line.is_greeted && head.ends_with(&[0; 8]);
            let group = if is_for_none { GroupId::ZERO } else { group };
            let length = match frame::read_head(head, kind, group) {
                Ok(length) => length,
                // The number of a council changes with its members.
                Err(_) if !line.is_greeted && who.signs() && self.life.is_some() => {
                    self.hang_up(number);
                    break;
                }
                Err(error) => return Err(garbled(at, &error)),
            };
            if line.unread.len() < length {
                break;
            }
            line.is_greeted = true;
            let frame = Vec::from_iter(line.unread.drain(..length));
            let endpoint = line.endpoint.clone();
            self.hear(who, Heard { at, endpoint, kind, line: number, frame, group })?;
        }
        if self.lines.contains_key(&number) && (!is_open || self.write_line(number).is_err()) {
            self.hang_up(number);
            match who {
                Who::Operator | Who::Inquirer => self.operator.hear_nothing(),
                Who::Console => self.console.has_lost_line = true,
                _ => {}
            }
        }
        Ok(())
    }

    fn hear(&mut self, who: Who, heard: Heard) -> Verdict {
        match (who, heard.kind) {
            (Who::Signer(signer), _) => self.signer_hears(signer, &heard)?,
            (Who::Clerk, _) => self.console.inbox.push_back(heard),
            (Who::Inquirer, _) if heard.value() == Ok(Welcome::Full) => {}
            (Who::Inquirer, _) => self.inquired(heard.at, heard.value()?),
            (_, Kind::Hello) => heard.value::<Welcome>().map(drop)?,
            (Who::Console, _) => self.console.inbox.push_back(heard),
            (Who::Counter, _) => self.counted(heard.at, heard.value()?)?,
            (Who::Guest, _) => self.guest_hears(&heard)?,
            (Who::Operator, _) => self.operator.hear(heard.value()?),
            (Who::Directory, _) => self.directory_reply(heard.value()?)?,
            (Who::SlowReader | Who::Stranger(_), _) => {}
        }
        Ok(())
    }

    /// Connects a client that reads nothing.
    pub(super) fn read_slowly(&mut self, at: usize, group: GroupId) {
        self.line(Who::SlowReader, at, group);
        if self.settings.kind != super::Kind::Council {
            for number in 1..=SLOW.1 {
                self.ask(
                    Who::SlowReader,
                    at,
                    group,
                    &Request::<(), ()> { number, ask: Ask::Status },
                );
            }
        }
    }

    /// Takes all connections that a node has room for, and says nothing.
    pub(super) fn crowd(&mut self, at: usize, group: GroupId) {
        for nth in 0..FILES {
            self.line(Who::Stranger(nth), at, group);
        }
    }

    /// Removes the peers that read nothing and whose connection has ended.
    pub(super) fn watch_idlers(&mut self) {
        let idle = self.lines.iter().filter(|it| !it.1.who.reads());
        for (number, who, at) in Vec::from_iter(idle.map(|(number, it)| (*number, it.who, it.at))) {
            let Some(connection) = self.connections.get(&number) else { continue };
            let has_run = self.nodes[at].process.as_ref().is_some_and(|it| it.number < number);
            if connection.is_dismissed() && has_run {
                self.marks.note(match who {
                    Who::SlowReader => ServerMark::SlowReaderDropped,
                    _ => ServerMark::StrangerDropped,
                });
            }
            if connection.is_dismissed() || connection.has_failed() {
                self.hang_up(number);
            }
        }
    }

    /// Whether a node has not closed the connection of such a peer.
    pub(super) fn keeps_idler(&self, at: usize) -> bool {
        self.lines.values().any(|it| !it.who.reads() && it.at == at)
    }
}
