//! The network of the boards, and what it sees.

use crate::board::Board;
use crate::gateway::{self, Gateway};
use crate::line::Message;
use crate::translation::{Outcome, divide};
use crate::watch::Motor;
use quorate_host::service::either::Extended;
use quorate_host::wire::protocol::ReplyBody;
use quorate::id::{EntryId, Incarnation, Index, Members, Slot, Term};
use quorate::raft;
use quorate::replica::{Header, Request};
use quorate::rng::Rng;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant, SystemTime};

pub const BOARDS: usize = 3;
/// The slot of the node.
pub const NODE: usize = BOARDS;
/// The slot that stands for clients that have connected to the address of a board. No member has it.
const CLIENTS: Slot = Slot::new(31);
/// One frame of so many is lost, and one is damaged.
const LOST: u64 = 50;
const DAMAGED: u64 = 100;
/// How often the boards are told the time.
const TIME: Duration = Duration::from_secs(1);

/// Something that happens to a board.
pub enum Event {
    /// A message has arrived on its line, with the bytes that follow it.
    Message(Message, Vec<u8>),
    /// It has printed a line.
    Said(String),
    /// The node, or a client, has sent it something.
    Node(gateway::Event),
}

/// How a board has started.
#[derive(Clone, Copy)]
pub struct Start {
    pub incarnation: Incarnation,
    pub boot: u64,
    pub last: EntryId,
}

/// What a board says about itself at the end.
pub struct Figures {
    pub ram: u32,
    pub flash: u32,
    pub stack: u32,
    pub snapshots: u32,
    pub damaged: u32,
    pub overrun: u32,
}

pub struct Relay {
    /// The programs of the boards and of the node.
    programs: [PathBuf; 2],
    folder: PathBuf,
    gateway: Gateway,
    node: Option<Child>,
    pub boards: [Option<Board>; BOARDS],
    /// The number of the present run of each board, how it has started, and whether it takes part in the group.
    runs: [u64; BOARDS],
    pub started: [Option<Start>; BOARDS],
    takes_part: [bool; BOARDS],
    /// Why other members do not accept a board.
    pub refused: [Option<String>; BOARDS],
    events: Receiver<(usize, u64, Event)>,
    sender: Sender<(usize, u64, Event)>,
    rng: Rng,
    time_at: Instant,
    /// The newest term with a leader, and the leader.
    leader: Option<(Term, usize)>,
    /// The last entry that a leader has sent.
    pub last: Index,
    /// Clients that wait for the answer to an attempt.
    clients: BTreeMap<u64, Sender<Outcome>>,
    attempts: u64,
    pub motor: Motor,
    pub figures: [Option<Figures>; BOARDS],
}

impl Relay {
    pub fn new(programs: [PathBuf; 2], folder: PathBuf) -> Result<Self, String> {
        let (sender, events) = channel();
        let gateway = Gateway::open(&folder, BOARDS, sender.clone())?;
        Ok(Self {
            programs,
            folder,
            gateway,
            node: None,
            boards: [const { None }; BOARDS],
            runs: [0; BOARDS],
            started: [None; BOARDS],
            takes_part: [false; BOARDS],
            refused: [const { None }; BOARDS],
            events,
            sender,
            rng: Rng::new(1),
            time_at: Instant::now(),
            leader: None,
            last: Index::ZERO,
            clients: BTreeMap::new(),
            attempts: 0,
            motor: Motor::default(),
            figures: [const { None }; BOARDS],
        })
    }

    /// Starts the node as any user would.
    pub fn start_node(&mut self) -> Result<(), String> {
        let log = File::options().create(true).append(true).open(self.folder.join("node.log"));
        let log = log.map_err(|error| error.to_string())?;
        let node = Command::new(&self.programs[1])
            .args(["serve", "--config"])
            .arg(self.folder.join("node.toml"))
            .stdin(Stdio::null())
            .stderr(log)
            .spawn();
        let failed = |error| format!("{} does not start: {error}", self.programs[1].display());
        self.node = Some(node.map_err(failed)?);
        Ok(())
    }

    /// Kills the node. It keeps only its disk.
    pub fn kill_node(&mut self) {
        if let Some(mut node) = self.node.take() {
            let _ = node.kill();
            let _ = node.wait();
        }
    }

    /// A command of an operator, who knows only the address of the node.
    pub fn operator(&self, arguments: &str) -> Command {
        let mut command = Command::new(&self.programs[1]);
        command.args(arguments.split(' ')).args(["--nodes", self.gateway.node()]);
        command
    }

    pub fn switch_on(&mut self, board: usize) -> Result<(), String> {
        self.runs[board] += 1;
        let folder = self.folder.join(format!("board-{board}"));
        let (members, run) = (BOARDS + 1, self.runs[board]);
        let started = Board::start(&self.programs[0], &folder, (board, members), run, &self.sender);
        let started = started.map_err(|error| format!("qemu-system-arm does not start: {error}"));
        self.boards[board] = Some(started?);
        Ok(())
    }

    /// Takes away the power of a board. It keeps only its flash.
    pub fn switch_off(&mut self, board: usize) {
        (self.boards[board], self.started[board]) = (None, None);
        (self.takes_part[board], self.refused[board]) = (false, None);
        self.gateway.switch_off(board);
        self.motor.off(board);
    }

    /// The file that is the flash of a board.
    pub fn flash_of(&self, board: usize) -> PathBuf {
        self.folder.join(format!("board-{board}/flash"))
    }

    pub fn cut(&mut self, board: usize, is_cut: bool) {
        if let Some(board) = &mut self.boards[board] {
            board.is_cut = is_cut;
        }
    }

    /// The member that leads in the newest term.
    pub fn leader(&self) -> Option<usize> {
        self.leader.map(|it| it.1)
    }

    pub fn takes_part(&self, board: usize) -> bool {
        self.takes_part[board]
    }

    /// How often a board was granted the motor.
    pub fn grants_of(&self, board: usize) -> usize {
        self.motor.grants.iter().filter(|it| **it == board).count()
    }

    /// Lets the boards run until something has happened.
    pub fn until(
        &mut self,
        what: &str,
        seconds: u64,
        has: impl Fn(&Self) -> bool,
    ) -> Result<(), String> {
        let end = Instant::now() + Duration::from_secs(seconds);
        while !has(self) {
            let now = Instant::now();
            if now >= end {
                return Err(format!("expected within {seconds} seconds: {what}"));
            }
            if now >= self.time_at {
                self.time_at = now + TIME;
                for board in 0..BOARDS {
                    if self.takes_part[board] {
                        let started =
                            self.started[board].map_or(Incarnation::ZERO, |it| it.incarnation);
                        self.tell_time(board, started);
                    }
                }
            }
            match self.events.recv_timeout(end.min(self.time_at).saturating_duration_since(now)) {
                Ok((board, run, event))
                    if run == self.runs[board] && self.boards[board].is_some() =>
                {
                    self.take(board, event)?;
                }
                Ok(_) | Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err("no board runs".to_owned()),
            }
        }
        Ok(())
    }

    fn take(&mut self, from: usize, event: Event) -> Result<(), String> {
        let slot = Slot::new(from as u8);
        match event {
            Event::Said(line) => self.hear(from, &line)?,
            Event::Node(event) => self.take_of_node(from, event)?,
            Event::Message(Message::Start { board, incarnation, boot, term, last }, _)
                if board == slot =>
            {
                if self.started[from].is_none() && incarnation > Incarnation::ZERO {
                    self.started[from] = Some(Start { incarnation, boot, last });
                    self.gateway.switch_on(from, self.runs[from], incarnation, boot, (term, last));
                }
                // A new flash is named after the time.
                self.takes_part[from] = self.gateway.may_take_part(from);
                if self.takes_part[from] || incarnation == Incarnation::ZERO {
                    self.tell_time(from, incarnation);
                }
            }
            Event::Message(message @ Message::Member { from: sender, to, .. }, rest)
                if sender == slot =>
            {
                self.pass(from, to, &message, &rest);
            }
            Event::Message(
                message @ (Message::Request { from: sender, to, .. }
                | Message::Reply { from: sender, to, .. }),
                rest,
            ) if sender == slot => self.pass(from, Members::only(to), &message, &rest),
            Event::Message(..) => return Err(format!("board {from} sends what no board should")),
        }
        Ok(())
    }

    /// Passes a message on, unless a line is cut or the message gets lost.
    fn pass(&mut self, from: usize, to: Members, message: &Message, rest: &[u8]) {
        if self.boards[from].as_ref().is_none_or(|board| board.is_cut) {
            return;
        }
        for to in to.iter() {
            match (to.position(), message) {
                (0..BOARDS, _) => self.send(to.position(), message, rest),
                _ if self.rng.below(LOST) == 0 => {}
                (NODE, Message::Member { header, .. }) => self.gateway.send(from, *header, rest),
                (NODE, Message::Request { attempt, client, sequence, command, .. }) => {
                    let (client, sequence) = (*client, *sequence);
                    let work = command.map_or(Request::Open { client }, |command| {
                        Request::Command { client, sequence, command: Extended::First(command) }
                    });
                    self.gateway.ask(from, self.runs[from], *attempt, work);
                }
                (_, Message::Reply { attempt, answer, .. }) if to == CLIENTS => {
                    if let Some(client) = self.clients.remove(attempt) {
                        let _ = client.send(self.gateway.outcome_of(*answer));
                    }
                }
                _ => {}
            }
        }
        if let Message::Member { header, .. } = message {
            self.note_leader(from, header);
        }
    }

    /// Sends a board a message over its line. One that has not started yet would receive only a part of it.
    fn send(&mut self, to: usize, message: &Message, rest: &[u8]) {
        let is_lost = self.rng.below(LOST) == 0 || self.started[to].is_none();
        let damage = (self.rng.below(DAMAGED) == 0).then(|| self.rng.draw() as usize / 2);
        if let Some(board) = self.boards[to].as_mut().filter(|board| !board.is_cut && !is_lost) {
            board.cable.send(message, rest, damage);
        }
    }

    /// Only a leader sends entries, or parts of a snapshot.
    fn note_leader(&mut self, from: usize, header: &Header) {
        if let raft::Message::Append { term, .. }
        | raft::Message::Configure { term, .. }
        | raft::Message::Chunk { term, .. } = header.message
        {
            self.leader = self.leader.max(Some((term, from)));
        }
        if let raft::Message::Append { prev, count, .. } = header.message {
            self.last = self.last.max(prev.index.plus(u64::from(count)));
        }
    }

    /// Handles what has arrived at the address of a board.
    fn take_of_node(&mut self, board: usize, event: gateway::Event) -> Result<(), String> {
        let (node, to) = (Slot::new(NODE as u8), Slot::new(board as u8));
        match event {
            gateway::Event::Message(from, message) => {
                self.note_leader(from.position(), &message.header);
                for (header, rest) in divide(&message)? {
                    let message = Message::Member { from, to: Members::only(to), header };
                    self.send(board, &message, &rest);
                }
            }
            gateway::Event::Accepted => self.gateway.accept(board, NODE),
            gateway::Event::Refused { why, is_over } => {
                if is_over {
                    self.switch_off(board);
                }
                self.refused[board] = Some(why);
            }
            gateway::Event::Answered(attempt, answer) => {
                self.send(board, &Message::Reply { from: node, to, attempt, answer }, &[]);
            }
            gateway::Event::Request(work, client) => {
                let (session, sequence, command) = match work {
                    Request::Open { client } => (client, 0, None),
                    Request::Command { client, sequence, command: Extended::First(command) } => {
                        (client, sequence, Some(command))
                    }
                    Request::Command { .. } => {
                        let why = "the boards of this group keep only leases".to_owned();
                        let _ = client.send(ReplyBody::Rejected(why));
                        return Ok(());
                    }
                };
                self.attempts += 1;
                let (from, attempt) = (CLIENTS, self.attempts);
                self.clients.insert(attempt, client);
                let message =
                    Message::Request { from, to, attempt, client: session, sequence, command };
                self.send(board, &message, &[]);
            }
        }
        Ok(())
    }

    /// Tells a board the time, and with which incarnation of its flash it may take part.
    fn tell_time(&mut self, board: usize, incarnation: Incarnation) {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        if let Some(board) = &mut self.boards[board] {
            board.cable.send(
                &Message::Time { micros: since.as_micros() as u64, incarnation },
                &[],
                None,
            );
        }
    }

    /// Takes a line that a board has printed.
    fn hear(&mut self, from: usize, line: &str) -> Result<(), String> {
        let words: Vec<&str> = line.split(' ').collect();
        let numbers: Vec<u64> = words.iter().filter_map(|word| word.parse().ok()).collect();
        match (words[0], &numbers[..]) {
            ("motor", [token, millis]) => self.motor.on(from, *token, *millis, Instant::now())?,
            ("motor", []) => self.motor.off(from),
            ("figures", numbers) => {
                let Ok(numbers) = <[u64; 6]>::try_from(numbers) else {
                    return Err(line.to_owned());
                };
                let [ram, flash, stack, snapshots, damaged, overrun] = numbers.map(|it| it as u32);
                self.figures[from] =
                    Some(Figures { ram, flash, stack, snapshots, damaged, overrun });
            }
            // The emulator says this of every board of this kind.
            ("Timer", _) => {}
            _ => return Err(format!("board {from}: {line}")),
        }
        Ok(())
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.kill_node();
    }
}
