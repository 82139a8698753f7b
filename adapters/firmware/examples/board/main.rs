//! A board that is a member of a group. Its only connection is a serial line, which carries the frames of
//! [`line`](quorate_firmware::line).
#![no_std]
#![no_main]

mod motor;

use cortex_m_rt::{entry, exception};
use motor::{Attempt, Motor};
use quorate::bounded::List;
use quorate::codec::Codec;
use quorate::id::{ClientId, EntryId, Incarnation, Index, Members, Slot, Term};
use quorate::lease::{self, Command, Name, Table};
use quorate::limits::{Limits, MOST};
use quorate::replica::{Config, Entry, Header, Input, Outcome, Output, Request};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine, Refused, hlc, raft};
use quorate_firmware::chip::{self, Clock};
use quorate_firmware::flash::Flash;
use quorate_firmware::line::{self, Answer, LONGEST, Message, Receiver};
use quorate_firmware::{Member, console, say, stack};

/// The most members of the group, and room for what one step of a replica may then output.
const MEMBERS: usize = 4;
const ROOM: usize = 40;
type Outputs = List<Output, ROOM>;

/// How often a board that has started asks for the time.
const ASKS: Span = Span::millis(200);

/// A request that is in the log and not applied yet.
struct Waiter {
    index: Index,
    from: Slot,
    attempt: u64,
    client: ClientId,
    sequence: u64,
}

struct Board {
    me: Slot,
    member: &'static mut Member,
    outputs: &'static mut Outputs,
    flash: quorate_flash::Flash<Flash>,
    clock: Clock,
    /// Set once the board knows the time, and takes part in the group.
    motor: Option<Motor>,
    waiting: List<Waiter, 8>,
    /// Answers of this member to the board's own client.
    own: List<(u64, Answer), 4>,
    /// The term and the last entry with which the board has started.
    stored: (Term, EntryId),
    asks_at: Instant,
    snapshots: u32,
}

/// All members of a group must have the same lease table. This is the one of `quorate serve`.
fn table(limits: Limits) -> Table {
    Table::new(lease::Config { most: Span::secs(24 * 3_600), ..lease::Config::default() }, limits)
}

fn config(me: Slot, members: usize, boot: u64) -> Config {
    let raft = raft::Config::lan(me, Members::first(members), boot);
    let raft = raft::Config {
        election_timeout: Span::millis(500),
        heartbeat: Span::millis(100),
        limits: Limits { members: MEMBERS, ..MOST },
        ..raft
    };
    Config { raft, clock: hlc::Config::default(), roster: Default::default() }
}

/// Sends a message, and then the bytes that `more` adds.
#[inline(never)]
fn send(
    message: &Message,
    more: impl FnOnce(&mut List<u8, LONGEST>) -> Result<(), quorate::codec::NoRoom>,
) {
    let mut bytes = List::<u8, LONGEST>::new();
    if message.encode(&mut bytes).and_then(|()| more(&mut bytes)).is_ok() {
        line::send(&bytes, chip::send);
    }
}

impl Board {
    /// Continues from the flash. Not inlined, so that the stack of the main loop does not hold what only the start needs.
    #[inline(never)]
    fn start(place: &'static mut Option<Member>, outputs: &'static mut Outputs) -> Self {
        let [me, members] = console::jumpers();
        let device: Flash = Flash::open().expect("the flash can be opened");
        let flash = quorate_flash::Flash::open(device, ..);
        let mut flash = flash.expect("the flash is whole");
        let config = config(Slot::new(me), usize::from(members), flash.boot());
        let limits = config.raft.limits;
        let member = Member::new_in(place, config, table(limits)).expect("a good configuration");
        assert!(member.max_outputs() <= ROOM, "there is no room for {}", member.max_outputs());
        flash.resume(member).expect("the log is whole");
        let stored = (member.raft().term(), member.raft().log().last());
        Self {
            me: Slot::new(me),
            member,
            outputs,
            flash,
            clock: Clock::default(),
            motor: None,
            waiting: List::new(),
            own: List::new(),
            stored,
            asks_at: Instant::ORIGIN,
            snapshots: 0,
        }
    }

    fn now(&mut self) -> Now {
        let mono = self.clock.now();
        self.clock.wall().map_or(Now { mono, wall: None }, |wall| Now::both(mono, wall))
    }

    /// Lets the replica take a step, and then one for each write, because the flash is written at once.
    fn step(&mut self, input: Input<'_, Command>) -> Result<(), Refused> {
        self.take(input)?;
        while let Some(done) = self.flash.done() {
            self.take(done)?;
        }
        Ok(())
    }

    fn take(&mut self, input: Input<'_, Command>) -> Result<(), Refused> {
        let now = self.now();
        self.member.step(now, input, self.outputs)?;
        match self.flash.perform(self.outputs, self.member) {
            Ok(()) => self.perform(),
            Err(why) => panic!("{why}"),
        }
        Ok(())
    }

    /// Performs the outputs of a step. Not inlined, so that the stack of the next step does not hold its buffers.
    #[inline(never)]
    fn perform(&mut self) {
        for at in 0..self.outputs.len() {
            let Some(output) = self.outputs.get(at).copied() else { break };
            match output {
                Output::Store { .. } => self.snapshots += 1,
                Output::Send { to, header } => {
                    let member = &*self.member;
                    send(&Message::Member { from: self.me, to, header }, |bytes| {
                        member.entries_of(&header).try_for_each(|entry| entry.encode(bytes))?;
                        u8::encode_each(member.chunk_of(&header), bytes)
                    });
                }
                Output::Submitted { first, .. } => {
                    let newest = self.waiting.last_mut().filter(|it| it.index == Index::ZERO);
                    newest.into_iter().for_each(|it| it.index = first.index);
                }
                Output::Applied { index } => self.answer_up_to(index),
                Output::Following { .. } => {
                    while let Some(waiter) = self.waiting.pop() {
                        self.answer(waiter.from, waiter.attempt, Answer::Unknown {});
                    }
                }
                _ => {}
            }
        }
        self.outputs.truncate(0);
    }

    /// Answers the clients whose entries are applied.
    fn answer_up_to(&mut self, applied: Index) {
        while let Some(waiter) =
            self.waiting.first().filter(|it| it.index <= applied && it.index > Index::ZERO)
        {
            let answer = match self.member.outcome(waiter.client, waiter.sequence) {
                Outcome::Opened => Answer::Opened {},
                Outcome::Done(response) => Answer::Done { response: *response },
                Outcome::Superseded => Answer::Superseded {},
                Outcome::NoSession => Answer::NoSession {},
            };
            let (from, attempt) = (waiter.from, waiter.attempt);
            self.waiting.drop_front(1);
            self.answer(from, attempt, answer);
        }
    }

    fn answer(&mut self, to: Slot, attempt: u64, answer: Answer) {
        if to == self.me {
            // Without room the client asks again.
            let _ = self.own.push((attempt, answer));
        } else {
            send(&Message::Reply { from: self.me, to, attempt, answer }, |_| Ok(()));
        }
    }

    /// Serves a client's request.
    fn serve(
        &mut self,
        from: Slot,
        attempt: u64,
        client: ClientId,
        sequence: u64,
        command: Option<Command>,
    ) {
        let request = match command {
            None => Request::Open { client },
            Some(command) => Request::Command { client, sequence, command },
        };
        let waiter = Waiter { index: Index::ZERO, from, attempt, client, sequence };
        let submitted = match self.waiting.push(waiter) {
            Ok(()) => self.step(Input::Submit { requests: &[request] }),
            Err(_) => return self.answer(from, attempt, Answer::Busy {}),
        };
        if let Err(refused) = submitted {
            self.waiting.pop();
            let answer = match refused {
                Refused::NotLeader { leader } => Answer::NotLeader { leader },
                Refused::Meaningless => Answer::Rejected {},
                Refused::Stopped => Answer::Unknown {},
                _ => Answer::Busy {},
            };
            self.answer(from, attempt, answer);
        }
    }

    /// Sends an attempt of the board's own client, which may be meant for this member.
    fn attempt(&mut self, attempt: Attempt) {
        let Attempt { to, number, client, sequence, command } = attempt;
        if to == self.me {
            return self.serve(to, number, client, sequence, command);
        }
        let (from, attempt) = (self.me, number);
        send(&Message::Request { from, to, attempt, client, sequence, command }, |_| Ok(()));
    }

    /// Handles a message from the line.
    fn handle(&mut self, mut bytes: &[u8], damaged: u32) {
        let Ok(message) = Message::decode(&mut bytes) else { return };
        let takes_part = self.motor.is_some();
        match message {
            Message::Time { micros, incarnation } => {
                self.set_time(Wall::from_micros(micros), incarnation);
            }
            Message::Measure {} => {
                let (ram, flash) = (stack::ram_of_statics(), stack::flash_of_program());
                let lost = chip::lost();
                say!(
                    "figures {ram} {flash} {} {} {damaged} {lost}",
                    stack::deepest(),
                    self.snapshots
                );
            }
            Message::Member { from, header, .. } if takes_part => self.receive(from, header, bytes),
            Message::Request { from, attempt, client, sequence, command, .. } if takes_part => {
                self.serve(from, attempt, client, sequence, command);
            }
            Message::Reply { from, attempt, answer, .. } => self.hear(from, attempt, answer),
            _ => {}
        }
    }

    /// Passes a message of another member to the replica.
    fn receive(&mut self, from: Slot, header: Header, mut bytes: &[u8]) {
        let mut entries = List::<Entry<Command>, { MOST.batch }>::new();
        let mut chunk: &[u8] = &[];
        if let raft::Message::Chunk { .. } = header.message {
            chunk = bytes;
        } else {
            while !bytes.is_empty() {
                let Ok(entry) = Entry::decode(&mut bytes) else { return };
                if entries.push(entry).is_err() {
                    return;
                }
            }
        }
        // Only a member that has stopped refuses a message, and the main loop notices that.
        let _ = self.step(Input::Message { from, header, entries: &entries, chunk });
    }

    fn hear(&mut self, from: Slot, attempt: u64, answer: Answer) {
        let now = self.now();
        let next =
            self.motor.as_mut().and_then(|it| it.answered(now, from, attempt, answer.into()));
        if let Some(next) = next {
            self.attempt(next);
        }
    }

    /// Takes the time from the line, and names a new flash after it. `accepted` is the incarnation with which the group lets the
    /// board take part. A second answer for an empty flash does not name that of the flash.
    fn set_time(&mut self, wall: Wall, accepted: Incarnation) {
        self.clock.set(wall);
        if self.flash.incarnation() == Incarnation::ZERO {
            let incarnation = Incarnation::new(wall.as_micros());
            let recorded = self.flash.record_incarnation(incarnation, self.member);
            recorded.expect("the flash can be written");
            self.asks_at = Instant::ORIGIN;
        } else if self.motor.is_none() && accepted == self.flash.incarnation() {
            let names = ["board-0", "board-1", "board-2", "board-3"];
            let me = names.get(self.me.position()).copied().unwrap_or("board");
            let (me, scope) = (Name::new(me).expect("short"), Name::new("motor").expect("short"));
            let members = self.member.raft().config().voters.len() as u8;
            self.motor =
                Motor::new(me, scope, members, wall.as_micros() ^ u64::from(self.me.number())).ok();
        }
    }

    /// Does what is due.
    fn turn(&mut self) {
        let now = self.now();
        if self.motor.is_none() {
            if self.asks_at <= now.mono {
                self.asks_at = now.mono.after(ASKS);
                let (board, (term, last)) = (self.me, self.stored);
                let (incarnation, boot) = (self.flash.incarnation(), self.flash.boot());
                send(&Message::Start { board, incarnation, boot, term, last }, |_| Ok(()));
            }
            return;
        }
        if self.member.deadline().is_some_and(|at| at <= now.mono) {
            let _ = self.step(Input::Tick);
        }
        while let Some((attempt, answer)) = self.own.pop() {
            self.hear(self.me, attempt, answer);
        }
        if let Some(attempt) = self.motor.as_mut().and_then(|motor| motor.turn(now)) {
            self.attempt(attempt);
        }
    }
}

#[exception]
fn SysTick() {
    chip::tick();
}

#[exception]
unsafe fn DefaultHandler(number: i16) {
    chip::interrupt(number);
}

#[entry]
fn main() -> ! {
    // In an entry function, these are references.
    static mut MEMBER: Option<Member> = None;
    static mut OUTPUTS: Outputs = List::new();
    static mut RECEIVER: Receiver = Receiver::new();

    stack::fill();
    chip::start();
    let mut board = Board::start(MEMBER, OUTPUTS);
    loop {
        let mut is_idle = true;
        while let Some(byte) = chip::receive() {
            is_idle = false;
            let damaged = RECEIVER.damaged;
            if let Some(message) = RECEIVER.take(byte) {
                board.handle(message, damaged);
                break;
            }
        }
        board.turn();
        if let Some(why) = board.member.raft().stopped() {
            panic!("the member has stopped: {why:?}");
        }
        if is_idle {
            chip::rest();
        }
    }
}
