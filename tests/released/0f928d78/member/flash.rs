//! The flash that `quorate-flash` of the release has written opens whole: a member's files, and a replica's log and snapshots.

use crate::boards::Boards;
use crate::data::{record, recorded};
use crate::disk::Chip;
use crate::modes::Mode;
use crate::nor::{Cells, Nor};
use crate::shop::{Command, Shop};
use crate::world::World;
use quorate::id::{ClientId, Incarnation, Members, Slot};
use quorate::limits::{BOARD, Limits};
use quorate::member::RecoverError;
use quorate::replica::{self, Input, Outcome, Replica, Request};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine, hlc, raft};
use quorate_flash::{Error, Flash};

/// Each member is alone in its group, so no other one can make up for what it misreads.
const MEMBERS: [Boards; 3] = [
    Boards { name: "member-word-1", mode: Mode::Raft, nodes: &[1], chip: Chip::<1, 512>::with },
    Boards { name: "member-word-4", mode: Mode::Raft, nodes: &[1], chip: Chip::<4, 4_096>::with },
    Boards { name: "member-word-32", mode: Mode::Raft, nodes: &[1], chip: Chip::<32, 1_024>::with },
];

const REGION: usize = 32 << 10;
const CLIENT: ClientId = ClientId::new(7);
const INCARNATION: Incarnation = Incarnation::new(0x1f2e);
/// The number of the last command in a replica's image.
const LAST: u64 = 152;

pub fn write_down() {
    MEMBERS.iter().for_each(Boards::write_down);
    Board::<4, 4_096>::write_down();
    Board::<32, 1_024>::write_down();
}

#[test]
fn the_files_of_a_member_open_with_each_size_of_word() {
    MEMBERS.iter().for_each(Boards::assert_opens);
}

#[test]
fn a_spoiled_byte_in_the_files_of_a_member_is_refused() {
    for boards in MEMBERS {
        let cells = boards.recorded().1.remove(0);
        // The recording has started twice, so the second area has the file.
        cells.0.borrow_mut()[crate::boards::REGION / 2 + 200] ^= 1;
        let [first, second] = (boards.chip)(cells).open();
        let world = World::new(boards.mode, boards.config(), 0);
        let member = boards.mode.recover(world.now(), &world.config, 1, 1, [&first, &second]);
        assert_eq!(member.err(), Some(RecoverError::Damaged), "{}", boards.name);
    }
}

/// A replica that is alone in its group.
struct Board<const WORD: usize, const SECTOR: usize> {
    flash: Flash<Nor<WORD, SECTOR>>,
    replica: Replica<Shop>,
    millis: u64,
}

impl<const WORD: usize, const SECTOR: usize> Board<WORD, SECTOR> {
    fn file() -> String {
        format!("flash/replica-word-{WORD}.txt")
    }

    /// Starts the replica, and runs until it has applied its whole log.
    fn start(cells: &Cells, millis: u64) -> Self {
        let mut flash = Flash::open(Nor(cells.clone()), ..).unwrap();
        let limits = Limits { entries: 16, runs: 6, sessions: 2, snapshot: 768, ..BOARD };
        let lan = raft::Config::lan(Slot::new(0), Members::first(1), flash.boot());
        let raft = raft::Config { limits, ..lan };
        let config =
            replica::Config { raft, clock: hlc::Config::default(), roster: Default::default() };
        let mut replica = Replica::new(config, Shop::new()).unwrap();
        flash.resume(&mut replica).unwrap();
        let mut board = Self { flash, replica, millis };
        (0..200).for_each(|_| board.step(Input::Tick));
        assert!(board.replica.raft().leads());
        board
    }

    fn step(&mut self, input: Input<'_, Command>) {
        self.millis += 10;
        let wall = Wall::from_micros((1_790_000_000_000 + self.millis) * 1_000);
        let now = Now::both(Instant::from_micros(self.millis * 1_000), wall);
        let outputs = self.replica.step_vec(now, input).unwrap();
        self.flash.perform(&outputs, &self.replica).unwrap();
        while let Some(done) = self.flash.done() {
            self.step(done);
        }
    }

    fn submit(&mut self, sequence: u64, command: Command) {
        let request = Request::Command { client: CLIENT, sequence, command };
        self.step(Input::Submit { requests: &[request] });
    }

    fn describe(&self) -> String {
        let Outcome::Done(last) = self.replica.outcome(CLIENT, LAST) else { panic!("no session") };
        format!("{}, last answer {last:?}", self.replica.state().describe())
    }

    /// Writes an image in which the log has changed its area, and has each kind of record.
    fn write_down() {
        let cells = Cells::erased(REGION);
        let mut board = Self::start(&cells, 0);
        board.flash.record_incarnation(INCARNATION, &board.replica).unwrap();
        board.step(Input::Submit { requests: &[Request::Open { client: CLIENT }] });
        board.submit(1, Command::acquire("door", "ann", Span::secs(3_600)));
        (2..LAST).for_each(|it| board.submit(it, Command::Add(it)));
        let mut board = Self::start(&cells, board.millis);
        board.submit(LAST, Command::Visit(0));
        assert_eq!(board.flash.erases(), 1);
        assert_ne!(cells.0.borrow()[0], 0xff, "the log must have moved to the first area");
        record(&Self::file(), &format!("{}\n{}", board.describe(), cells.image("1")));
    }

    fn assert_opens() {
        let text = recorded(&Self::file());
        let cells = Cells::of_image(&text, "1", REGION);
        let mut board = Self::start(&cells, 600_000);
        assert_eq!(board.describe(), text.lines().next().unwrap());
        assert_eq!(board.flash.boot(), 3);
        assert_eq!(board.flash.incarnation(), INCARNATION);
        assert!(board.flash.erases() >= 1);
        let sum = board.replica.state().sum;
        (1..=100).for_each(|it| board.submit(LAST + it, Command::Add(1)));
        assert_eq!(Self::start(&cells, board.millis).replica.state().sum, sum + 100);
    }

    fn assert_refuses_a_spoiled_byte() {
        let cells = Cells::of_image(&recorded(&Self::file()), "1", REGION);
        cells.0.borrow_mut()[70] ^= 1;
        let opened = Flash::open(Nor::<WORD, SECTOR>(cells), ..);
        assert!(matches!(opened, Err(Error::Damaged { .. })));
    }
}

#[test]
fn the_log_of_a_replica_opens_with_each_size_of_word() {
    Board::<4, 4_096>::assert_opens();
    Board::<32, 1_024>::assert_opens();
}

#[test]
fn a_spoiled_byte_in_the_log_of_a_replica_is_refused() {
    Board::<4, 4_096>::assert_refuses_a_spoiled_byte();
    Board::<32, 1_024>::assert_refuses_a_spoiled_byte();
}
