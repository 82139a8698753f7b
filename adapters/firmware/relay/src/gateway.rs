//! Makes each board a member beside an ordinary node. The node connects to an address of this program, which introduces the board
//! and translates between the node's frames and those of the serial line.
//!
//! What a member must remember about the others, such as their incarnations, is in a [`ServerContext`]. It is
//! kept in a file for each board. So a board that comes back with an empty flash is refused.

#![allow(deprecated, reason = "a board has no server, so the gateway does its handshakes with `ServerContext`")]

use crate::line::Answer;
use crate::translation::{Asked, Command, Outcome, answer_of, message_of};
use quorate_host::wire::address_book::{self, Book, Page};
use quorate_host::config::Config;
use quorate_host::connections::{Peer, Visit};
use quorate_host::service::either::Extended;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::{self, FirstFrame, OldHello};
use quorate_host::wire::protocol::{Ask, MemberMessage, Reply, ReplyBody, Welcome};
use quorate_host::group::raft::record::{Ends, NoLink, Gone};
use quorate_host::server::{FirstAnswer, HANDSHAKE, PAUSE, ServerContext, Surroundings};
use quorate::id::{EntryId, GroupId, Incarnation, Index, Members, NodeId, Slot, Term};
use quorate::limits::BOARD;
use quorate::membership::roster::MemberId;
use quorate::replica::{Header, Request};
use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::io::{BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

const GROUP: GroupId = GroupId::new(1);
/// How long a client or a board waits for an answer.
const PATIENCE: Duration = Duration::from_secs(2);
/// How long a board with a log waits for the members that have not accepted it yet.
const ALONE: Duration = Duration::from_secs(1);

/// What happens at the addresses of the boards.
pub enum Event {
    /// A member that is a node has sent a message.
    Message(Slot, MemberMessage<Command>),
    /// The node has accepted the board.
    Accepted,
    /// A member has refused the board. `is_over` if the board must stop, because it has forgotten what it promised.
    Refused { why: String, is_over: bool },
    /// A client has sent a request, and waits for the answer.
    Request(Request<Command>, Sender<Outcome>),
    /// The node has answered an attempt of the board's client.
    Answered(u64, Answer),
}

/// Takes what happens to a board: its slot, and the number of its run.
type Events = Sender<(usize, u64, crate::relay::Event)>;

fn put(events: &Events, board: usize, run: u64, event: Event) -> bool {
    events.send((board, run, crate::relay::Event::Node(event))).is_ok()
}

/// A board that runs, as the node sees it.
struct Guest {
    run: u64,
    context: ServerContext,
    /// Frames for the node.
    link: SyncSender<Vec<u8>>,
    /// The members that have accepted it.
    accepted: BTreeSet<usize>,
    is_new: bool,
    began: Instant,
}

/// The address of a board.
struct Port {
    config: Config,
    address: SocketAddr,
    guest: Arc<Mutex<Option<Guest>>>,
}

pub struct Gateway {
    folder: PathBuf,
    node: usize,
    addresses: Vec<String>,
    ports: Vec<Port>,
    events: Events,
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn node_of(slot: usize) -> NodeId {
    NodeId::new(slot as u64 + 1)
}

/// The configuration file of a member. All members list the same founders.
fn file_of(slot: usize, addresses: &[String]) -> String {
    let mut file =
        format!("[node]\nid = {}\nlisten = \"{}\"\ndata = \"data\"\n", slot + 1, addresses[slot]);
    for (slot, address) in addresses.iter().enumerate() {
        file += &format!("\n[[member]]\nid = {}\naddress = \"{address}\"\n", slot + 1);
    }
    // The boards have room for so many.
    let (sessions, leases) = (BOARD.sessions, BOARD.leases);
    file + &format!(
        "\n[consensus_group]\nelection_timeout_ms = 500\nsessions = {sessions}\nleases = {leases}\n"
    )
}

impl Gateway {
    /// Opens an address for each board, and writes the configuration file of the node, whose slot is the one after them.
    pub fn open(folder: &Path, boards: usize, events: Events) -> Result<Self, String> {
        let failed = |error: std::io::Error| error.to_string();
        let listeners = (0..=boards).map(|_| TcpListener::bind("127.0.0.1:0"));
        let mut listeners = listeners.collect::<Result<Vec<_>, _>>().map_err(failed)?;
        let addresses = listeners.iter().map(TcpListener::local_addr);
        let sockets = addresses.collect::<Result<Vec<_>, _>>().map_err(failed)?;
        let addresses: Vec<String> = sockets.iter().map(SocketAddr::to_string).collect();
        // The node opens the last one itself.
        listeners.truncate(boards);
        std::fs::write(folder.join("node.toml"), file_of(boards, &addresses)).map_err(failed)?;
        let mut ports = Vec::new();
        for (slot, listener) in listeners.into_iter().enumerate() {
            let config = Config::parse("the file of a board", &file_of(slot, &addresses), folder);
            let config = config.map_err(|error| error.to_string())?;
            let (guest, events) = (Arc::default(), events.clone());
            let listening = Arc::clone(&guest);
            thread::spawn(move || listen(&listener, slot, &listening, &events));
            ports.push(Port { config, address: sockets[slot], guest });
        }
        Ok(Self { folder: folder.to_path_buf(), node: boards, addresses, ports, events })
    }

    /// The address of the node.
    pub fn node(&self) -> &str {
        &self.addresses[self.node]
    }

    /// A board has started. It introduces itself to all members, and they to it.
    pub fn switch_on(
        &self,
        slot: usize,
        run: u64,
        incarnation: Incarnation,
        boot: u64,
        stored: (Term, EntryId),
    ) {
        let port = &self.ports[slot];
        let address = address_book::address_of(port.address);
        let me = MemberId { node: node_of(slot), incarnation };
        let entry = |(slot, address): (usize, &String)| {
            let (node, address) = (node_of(slot), address.clone());
            let entry =
                address_book::Entry { node, incarnation: None, since: Index::ZERO, address, leaves: false };
            (Slot::new(slot as u8), entry)
        };
        let members = self.addresses.iter().enumerate().map(entry).collect();
        let page =
            Page { as_of: Index::ZERO, belong: Members::first(self.addresses.len()), members };
        let book =
            Book::new((me, Slot::new(slot as u8), Index::ZERO), address, Default::default(), page);
        let numbers = [random(), random()];
        let kept = Box::new(Kept(self.folder.join(format!("gateway-{slot}"))));
        let context =
            ServerContext::of_device(kept, numbers, &port.config, &BOARD, book, boot, stored);
        let (link, frames) = sync_channel(256);
        if let Some(ends) = self.ends(&context, self.node) {
            let (context, events) = (context.clone(), self.events.clone());
            thread::spawn(move || {
                connect(&context, &ends, &frames, |event| put(&events, slot, run, event))
            });
        }
        let (accepted, is_new) = (BTreeSet::new(), stored.1 == EntryId::ZERO);
        *lock(&port.guest) =
            Some(Guest { run, context, link, accepted, is_new, began: Instant::now() });
        for other in (0..self.node).filter(|other| *other != slot) {
            self.introduce(slot, other);
            self.introduce(other, slot);
        }
    }

    /// A board has lost its power, and its connections break.
    pub fn switch_off(&self, slot: usize) {
        if let Some(guest) = lock(&self.ports[slot].guest).take() {
            guest.context.door.close();
        }
    }

    fn ends(&self, context: &ServerContext, to: usize) -> Option<Ends> {
        let hello = context.book.read().hello(Slot::new(to as u8))?;
        Some(Ends { group: GROUP, hello, to: node_of(to), address: self.addresses[to].clone() })
    }

    /// Introduces one board to another, as two nodes do when they connect.
    fn introduce(&self, from: usize, to: usize) {
        let context = |slot: usize| {
            lock(&self.ports[slot].guest).as_ref().map(|it| (it.run, it.context.clone()))
        };
        let (Some((run, context)), Some((_, other))) = (context(from), context(to)) else { return };
        let Some(ends) = self.ends(&context, to) else { return };
        let frame = context.first_frame(&ends, None, OldHello::default());
        let FirstAnswer::Answer(answer) = other.receive_first(0, &frame).answer else { return };
        match context.answered(&ends, &answer) {
            Ok(()) => self.accept(from, to),
            Err(why) => {
                Event::of(why).map(|event| put(&self.events, from, run, event));
            }
        }
    }

    /// Records that a member has accepted a board.
    pub fn accept(&self, board: usize, by: usize) {
        if let Some(guest) = lock(&self.ports[board].guest).as_mut() {
            guest.accepted.insert(by);
        }
    }

    /// Whether a board may take part in the group. One with an empty flash has promised nothing yet, and waits until all others
    /// have accepted it: they may remember another flash.
    pub fn may_take_part(&self, board: usize) -> bool {
        lock(&self.ports[board].guest).as_ref().is_some_and(|guest| {
            let is_accepted = guest.accepted.len() == self.node
                || (!guest.is_new && guest.began.elapsed() >= ALONE);
            is_accepted && guest.context.outdated().is_none()
        })
    }

    /// Sends the node a message of a board.
    pub fn send(&self, board: usize, header: Header, rest: &[u8]) {
        let Some(message) = message_of(header, rest) else { return };
        let frame = frame::encode(Kind::Member, GROUP, &message);
        if let (Ok(frame), Some(guest)) = (frame, lock(&self.ports[board].guest).as_ref()) {
            let _ = guest.link.try_send(frame);
        }
    }

    /// Asks the node on behalf of a board's client. The answer is an event.
    pub fn ask(&self, board: usize, run: u64, attempt: u64, work: Request<Command>) {
        let (address, events) = (self.node().to_owned(), self.events.clone());
        thread::spawn(move || {
            // Without an answer the client tries again.
            if let Some(answer) = ask(&address, work).and_then(answer_of) {
                put(&events, board, run, Event::Answered(attempt, answer));
            }
        });
    }

    /// The answer for a client that has asked a board.
    pub fn outcome_of(&self, answer: Answer) -> Outcome {
        match answer {
            Answer::Opened {} => ReplyBody::Opened,
            Answer::Done { response } => ReplyBody::Done(Extended::First(response)),
            Answer::Superseded {} => ReplyBody::Superseded,
            Answer::NoSession {} => ReplyBody::NoSession,
            Answer::NotLeader { leader } => {
                let slot = leader.map(Slot::position);
                let known =
                    slot.and_then(|slot| Some((node_of(slot), self.addresses.get(slot)?.clone())));
                ReplyBody::NotLeader { leader: known }
            }
            Answer::Busy {} => ReplyBody::Busy("the board is busy; try again".to_owned()),
            Answer::Rejected {} => ReplyBody::Rejected("the request is invalid".to_owned()),
            Answer::Unknown {} => ReplyBody::Unknown,
        }
    }
}

impl Event {
    /// Why there is no connection between a board and a member. None if the member just does not answer.
    fn of(why: NoLink) -> Option<Self> {
        match why {
            NoLink::Silent => None,
            NoLink::Misfit(why) => Some(Self::Refused { why, is_over: false }),
            NoLink::Over(Gone::Left) => {
                Some(Self::Refused { why: "it has left the group".to_owned(), is_over: true })
            }
            NoLink::Over(Gone::Outlived(_)) => {
                let why = "the group remembers a later run of it".to_owned();
                Some(Self::Refused { why, is_over: true })
            }
        }
    }
}

/// A number that differs from start to start.
fn random() -> u64 {
    RandomState::new().build_hasher().finish()
}

/// The file in which a board's context keeps what it knows of the group.
#[derive(Debug)]
struct Kept(PathBuf);

impl Surroundings for Kept {
    fn read(&self) -> Option<Vec<u8>> {
        std::fs::read(&self.0).ok()
    }
    fn write(&self, bytes: &[u8]) {
        let next = self.0.with_extension("next");
        // If that fails, the next start of the board knows less, which does no harm.
        let _ = std::fs::write(&next, bytes).and_then(|()| std::fs::rename(&next, &self.0));
    }
    fn log(&self, line: &str) {
        eprintln!("{line}");
    }
}

/// Accepts connections to a board, as long as it runs.
fn listen(listener: &TcpListener, slot: usize, guest: &Mutex<Option<Guest>>, events: &Events) {
    static NUMBER: AtomicU64 = AtomicU64::new(1);
    for stream in listener.incoming().filter_map(Result::ok) {
        let guest = lock(guest).as_ref().map(|guest| (guest.run, guest.context.clone()));
        let Some((run, context)) = guest else { continue };
        let (number, events) = (NUMBER.fetch_add(1, Ordering::Relaxed), events.clone());
        thread::spawn(move || {
            let closing = stream.try_clone();
            let end = || -> quorate_host::connections::End {
                Box::new(move |_| drop(closing.as_ref().map(|it| it.shutdown(Shutdown::Both))))
            };
            if context.door.enter(number, end) {
                let visit = Visit { door: Arc::clone(&context.door), number };
                // The peer connects again.
                let _ = serve(&stream, &context, &visit, |event| put(&events, slot, run, event));
            }
        });
    }
}

fn serve(
    mut stream: &TcpStream,
    context: &ServerContext,
    visit: &Visit,
    put: impl Fn(Event) -> bool,
) -> Result<(), frame::Error> {
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(HANDSHAKE))?;
    let (mut reader, mut buffer) = (BufReader::new(stream), Vec::new());
    let first: FirstFrame = frame::read(&mut reader, &mut buffer, Kind::Hello, GROUP)?;
    let received = context.receive_first(visit.number, &first);
    stream.write_all(&frame::encode(Kind::Hello, GROUP, &received.answer)?)?;
    stream.set_read_timeout(None)?;
    match received.peer {
        Peer::Stranger => Ok(()),
        Peer::Member(from, _) => loop {
            let message = frame::read(&mut reader, &mut buffer, Kind::Member, GROUP)?;
            if !put(Event::Message(from, message)) {
                return Ok(());
            }
        },
        Peer::Client => loop {
            let request: Asked = frame::read(&mut reader, &mut buffer, Kind::Request, GROUP)?;
            let Asked { number, ask } = request;
            let (reply, replied) = channel();
            let body = match ask {
                Ask::Submit(work) => {
                    put(Event::Request(work, reply));
                    replied.recv_timeout(PATIENCE).unwrap_or(ReplyBody::Unknown)
                }
                // Other members answer queries.
                _ => ReplyBody::NotLeader { leader: None },
            };
            stream.write_all(&frame::encode(Kind::Reply, GROUP, &Reply { number, body })?)?;
        },
    }
}

/// Connects a board to the node, introduces it, and sends its frames, until the board is switched off.
fn connect(
    context: &ServerContext,
    ends: &Ends,
    frames: &Receiver<Vec<u8>>,
    put: impl Fn(Event) -> bool,
) {
    while !context.door.is_closed() {
        let greeted = greet(context, ends);
        match greeted {
            Ok(mut stream) => {
                put(Event::Accepted);
                frames.try_iter().for_each(drop);
                while let Ok(frame) = frames.recv() {
                    if stream.write_all(&frame).is_err() {
                        break;
                    }
                }
            }
            Err(why) => {
                Event::of(why).map(&put);
            }
        }
        thread::sleep(PAUSE);
    }
}

fn greet(context: &ServerContext, ends: &Ends) -> Result<TcpStream, NoLink> {
    let exchange = || -> Result<(TcpStream, introduction::Answer), frame::Error> {
        let mut stream = TcpStream::connect(&ends.address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(HANDSHAKE))?;
        let first = context.first_frame(ends, stream.local_addr().ok(), OldHello::default());
        stream.write_all(&frame::encode(Kind::Hello, GROUP, &first)?)?;
        let answer = frame::read(&mut stream, &mut Vec::new(), Kind::Hello, GROUP)?;
        Ok((stream, answer))
    };
    let (stream, answer) = exchange().map_err(|_| NoLink::Silent)?;
    context.answered(ends, &answer).map(|()| stream)
}

/// Sends the node a request as a client, and returns the reply.
fn ask(address: &str, work: Request<Command>) -> Option<Outcome> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(PATIENCE)).ok()?;
    stream.write_all(&frame::encode(Kind::Hello, GROUP, &FirstFrame::Client).ok()?).ok()?;
    let mut buffer = Vec::new();
    let _: Welcome = frame::read(&mut stream, &mut buffer, Kind::Hello, GROUP).ok()?;
    let request = Asked { number: 1, ask: Ask::Submit(work) };
    stream.write_all(&frame::encode(Kind::Request, GROUP, &request).ok()?).ok()?;
    let reply = frame::read(&mut stream, &mut buffer, Kind::Reply, GROUP);
    reply.ok().map(|Reply { body, .. }| body)
}
