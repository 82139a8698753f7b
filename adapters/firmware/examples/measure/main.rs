//! A replica with leases on an emulated board with 64 KB of RAM. It fills its log until it has stored snapshots, is reset,
//! and continues from its flash in the same `static`. The deepest stack is measured on the way.
#![no_std]
#![no_main]

mod flash;

use flash::Flash;
use quorate::Machine as _;
use quorate::bounded::List;
use quorate::hlc;
use quorate::id::{ClientId, Members, Slot};
use quorate::lease::{Command, Name, Table};
use quorate::limits::BOARD;
use quorate::raft;
use quorate::replica::{Config, Input, Output, Request};
use quorate::time::{Instant, Now, Span, Wall};
use quorate_firmware::{Member, console, say, stack};

type Outputs = List<Output, 112>;

/// The most bytes of stack that each may need. `docs/performance.md` names them.
const TO_START: usize = 8_192;
const TO_RESUME: usize = 5_120;
const FOR_A_STEP: usize = 7_168;

/// How many commands are sent, so that the log is compacted several times.
const COMMANDS: u64 = 200;

fn config(boot: u64) -> Config {
    let raft = raft::Config::lan(Slot::new(0), Members::first(1), boot);
    let raft = raft::Config { limits: BOARD, ..raft };
    Config { raft, clock: hlc::Config::default(), roster: Default::default() }
}

fn name(text: &str) -> Name {
    Name::new(text).expect("a short name")
}

/// The member with what surrounds it.
struct Board<'a> {
    member: &'a mut Member,
    flash: &'a mut Flash,
    outputs: &'a mut Outputs,
    micros: u64,
    deepest: usize,
}

impl Board<'_> {
    /// Takes a step and performs its outputs. The flash is done at once.
    fn step(&mut self, input: Input<'_, Command>) {
        let wall = Wall::from_micros(1_790_000_000_000_000 + self.micros);
        let now = Now::both(Instant::from_micros(self.micros), wall);
        let (member, outputs) = (&mut *self.member, &mut *self.outputs);
        let (taken, used) = stack::used_by(|| member.step(now, input, outputs));
        taken.expect("the input is accepted");
        self.deepest = self.deepest.max(used);
        let mut done = None;
        for output in self.outputs.iter() {
            match output {
                Output::Persist { receipt, write } => {
                    self.flash.write(write, self.member);
                    done = Some(Input::Persisted(*receipt));
                }
                Output::Store { snapshot } => {
                    self.flash.store(*snapshot, self.member.bytes_of(snapshot));
                    done = Some(Input::Stored(*snapshot));
                }
                _ => {}
            }
        }
        self.outputs.truncate(0);
        if let Some(done) = done {
            self.step(done);
        }
    }

    fn pass(&mut self, micros: u64) {
        self.micros += micros;
        self.step(Input::Tick);
    }

    fn lead(&mut self) {
        while !self.member.raft().leads() {
            self.pass(10_000);
        }
    }

    fn send(&mut self, sequence: u64, command: Command) {
        let client = ClientId::new(1);
        let command = Request::Command { client, sequence, command };
        self.step(Input::Submit { requests: &[Request::Open { client }, command] });
    }
}

#[cortex_m_rt::entry]
fn main() -> ! {
    // In an entry function, these are references.
    static mut MEMBER: Option<Member> = None;
    static mut FLASH: Flash = Flash::new();
    static mut OUTPUTS: Outputs = List::new();

    let table = || Table::new(Default::default(), BOARD);
    let (started, to_start) = stack::used_by(|| Member::new_in(MEMBER, config(1), table()));
    let member = started.expect("a good configuration");
    let mut board = Board { member, flash: FLASH, outputs: OUTPUTS, micros: 0, deepest: 0 };
    board.lead();
    let (door, ann) = (name("door"), name("ann"));
    board.send(1, Command::Acquire { scope: door, holder: ann, duration: Span::secs(3_600) });
    for sequence in 2..COMMANDS {
        board.pass(100_000);
        let scope = name(["a", "b", "c", "d", "e", "f"][sequence as usize % 6]);
        board.send(sequence, Command::Acquire { scope, holder: ann, duration: Span::secs(1) });
    }
    let (micros, deepest) = (board.micros, board.deepest);
    let held = *MEMBER.as_ref().and_then(|it| it.state().lease(&door)).expect("the door is held");
    assert!(FLASH.stored > 2, "the log was compacted {} times", FLASH.stored);

    // A reset: only the flash remains.
    *MEMBER = None;
    let member = Member::new_in(MEMBER, config(2), table()).expect("a good configuration");
    let (resumed, to_resume) = stack::used_by(|| FLASH.resume(member));
    resumed.expect("the flash is whole");
    let mut board = Board { member, flash: FLASH, outputs: OUTPUTS, micros, deepest };
    board.lead();
    board.send(COMMANDS, Command::Release { scope: name("a"), token: held.token });
    let lease = board.member.state().lease(&door);
    assert_eq!(lease, Some(&held), "the lease is held as before");

    say!("bytes of RAM for the replica        {:>6}", size_of::<Option<Member>>());
    say!("bytes of flash for its first state  {:>6}", stack::flash_of_statics());
    say!("bytes of stack to start it          {to_start:>6}");
    say!("bytes of stack to resume it         {to_resume:>6}");
    say!("bytes of stack for a step           {:>6}", board.deepest);
    assert!(stack::flash_of_statics() == 0, "an empty static takes flash");
    assert!(to_start <= TO_START && to_resume <= TO_RESUME && board.deepest <= FOR_A_STEP);
    console::exit(true)
}
