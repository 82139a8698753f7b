//! Whole members on [`Files`]. A member is alone in its group, so no other one can make up for what its flash loses.

use crate::nor::{Device, Fault};
use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::id::{GroupId, NodeId};
use quorate::limits::{BOARD, Limits};
use quorate::member::client::{self, Outcome, Request};
use quorate::member::{Client, Config, Input, Member, Node, Output, Raft, RecoverError, Start};
use quorate::{Machine, Outbox, Position, StateMachine, time::Now};
use quorate_flash::{Error, Files, Flash};

const ME: NodeId = NodeId::new(1);

#[derive(Clone)]
struct Sum(u64);

impl StateMachine for Sum {
    type Command = u64;
    type Response = u64;

    fn apply(&mut self, _: Position, amount: &u64) -> u64 {
        self.0 += amount;
        self.0
    }
    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)
    }
    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        decode_all(bytes).map(|it| self.0 = it)
    }
}

/// Without the feature `alloc`, a vector is no outbox.
struct All<O>(Vec<O>);

impl<O> Outbox<O> for All<O> {
    fn is_empty(&self) -> bool {
        true
    }
    fn room(&self) -> usize {
        usize::MAX
    }
    fn push(&mut self, output: O) {
        self.0.push(output);
    }
}

#[derive(PartialEq, Debug)]
enum Failure {
    Flash(Error<Fault>),
    Member(RecoverError),
}

const OFF: Result<(), Failure> = Err(Failure::Flash(Error::Device(Fault::Off)));

struct Board<const WORD: usize, const SECTOR: usize> {
    device: Device<WORD, SECTOR>,
    micros: u64,
    /// The last sum that was answered, and the commands without an answer since then.
    confirmed: u64,
    open: u64,
}

impl<const WORD: usize, const SECTOR: usize> Board<WORD, SECTOR> {
    fn new(bytes: usize, seed: u64) -> Self {
        Self { device: Device::new(bytes / SECTOR, seed), micros: 0, confirmed: 0, open: 0 }
    }

    /// Starts a member, adds 1 so many times, and checks each sum.
    fn run(&mut self, commands: u32, cut: Option<u64>) -> Result<(), Failure> {
        self.device.switch_on(cut);
        let limits = Limits { entries: 16, sessions: 2, ..BOARD }.within();
        let config = Config::new(GroupId::new(1), [Node::new(ME)]).with_limits(limits);
        let mut files = Files::open(self.device.clone(), ..).map_err(Failure::Flash)?;
        let (mapped, mut buffer) = (self.device.mapped(), vec![0; 64 << 10]);
        let contents = match &mapped {
            Some(region) => files.contents(region),
            None => files.read(&mut buffer),
        };
        let (start, now) = (Start::new(&config, ME, Sum(0), self.micros), Now::mono(self.micros));
        let mut member = Member::<Raft<_>>::recover(now, start, contents.map_err(Failure::Flash)?)
            .map_err(Failure::Member)?;
        let mut client = Client::<Sum>::new(&config, self.micros).unwrap();
        let (mut sent, mut left, end) = (All(vec![]), commands, self.micros + 60_000_000);
        while left > 0 {
            self.micros += if member.leader().is_some() { 1_000 } else { 50_000 };
            assert!(self.micros < end, "the member does not answer");
            let (now, mut outputs) = (Now::mono(self.micros), All(vec![]));
            if let Some(synced) = files.done() {
                member.step(now, synced, &mut outputs).unwrap();
            }
            match sent.0.pop() {
                Some(client::Output::Send { ref bytes, .. }) => {
                    member.step(now, Input::Request { from: 0, bytes }, &mut outputs).unwrap();
                }
                Some(client::Output::Done(Outcome::Done(sum))) => {
                    let possible = self.confirmed + 1..=self.confirmed + self.open;
                    assert!(possible.contains(&sum), "{sum} is not in {possible:?}");
                    (self.confirmed, self.open, left) = (sum, 0, left - 1);
                }
                Some(other) => panic!("{other:?}"),
                None if client.deadline().is_none() && member.leader().is_some() => {
                    client.step(now, client::Input::Ask(&Request::Normal(1)), &mut sent).unwrap();
                    self.open += 1;
                }
                None => {
                    client.step(now, client::Input::Tick, &mut sent).unwrap();
                    member.step(now, Input::Tick, &mut outputs).unwrap();
                }
            }
            for output in &outputs.0 {
                if let Err(error) = files.perform(output) {
                    assert_eq!(files.perform(&Output::Erase { file: 0 }), Err(Error::NotReady));
                    // An answer that is on its way counts too.
                    if let Some(client::Output::Done(Outcome::Done(sum))) = sent.0.pop() {
                        (self.confirmed, self.open) = (sum, 0);
                    }
                    return Err(Failure::Flash(error));
                }
                if let Output::Answer { bytes, .. } = output {
                    client.step(now, client::Input::Answer { from: ME, bytes }, &mut sent).unwrap();
                }
            }
        }
        Ok(())
    }

    fn bytes(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.device.erases().len() * SECTOR];
        Files::open(self.device.clone(), ..).unwrap().read(&mut bytes).unwrap();
        bytes
    }
}

fn cut_at_each_step<const WORD: usize, const SECTOR: usize>(commands: u32, erases: u32) {
    let mut whole = Board::<WORD, SECTOR>::new(16 << 10, 0);
    whole.run(commands, None).unwrap();
    assert!(whole.device.erases().iter().sum::<u32>() >= erases, "{:?}", whole.device.erases());
    for cut in 0..whole.device.steps() {
        let mut board = Board::<WORD, SECTOR>::new(16 << 10, cut);
        assert_eq!(board.run(commands, Some(cut)), OFF);
        // During the next start, or soon after it, the power fails again.
        assert_eq!(board.run(commands, Some(cut % (1_504 / WORD as u64))), OFF, "{cut}");
        assert_eq!(board.run(1, None), Ok(()), "{cut}");
    }
    println!("{} power cuts, erases {:?}", whole.device.steps(), whole.device.erases());
}

#[test]
fn a_power_cut_at_any_step_loses_no_answered_command_with_the_words_and_pages_of_an_nrf52840() {
    cut_at_each_step::<4, 4_096>(30, 4);
}

/// Each file is written over the rest of an older one.
#[test]
fn a_power_cut_at_any_step_loses_no_answered_command_when_sectors_are_used_again() {
    cut_at_each_step::<32, 1_024>(100, 20);
}

#[test]
fn a_first_start_may_be_torn_in_any_way() {
    for seed in 0..100 {
        let mut board = Board::<1, 512>::new(4 << 10, seed);
        assert_eq!(board.run(1, Some(seed % 2)), OFF);
        assert_eq!(board.run(1, None), Ok(()));
    }
}

#[test]
fn a_full_region_names_a_remedy_that_works() {
    let mut board = Board::<4, 4_096>::new(8 << 10, 0);
    let full = Error::Full { given: 8 << 10 };
    assert_eq!(board.run(100, None), Err(Failure::Flash(full)));
    assert!(full.to_string().contains("restart to shorten it, and copy each half"));
    board.run(1, None).unwrap();
    let bytes = board.bytes();
    // A longer range alone would hide the second file.
    board.device = Device::new(4, 0);
    board.device.fill(0, &bytes);
    assert_eq!(board.run(1, None), Err(Failure::Flash(Error::OtherLayout { address: 4_096 })));
    board.device = Device::new(4, 0);
    board.device.fill(0, &bytes[..4_096]);
    board.device.fill(8_192, &bytes[4_096..]);
    board.run(100, None).unwrap();
}

#[test]
fn a_damaged_mark_loses_nothing_and_a_damaged_file_is_refused() {
    let mut whole = Board::<4, 4_096>::new(8 << 10, 0);
    whole.run(2, None).unwrap();
    // Damage to the last write, or to the padding before it, looks like a power cut.
    let end = whole.bytes().iter().rposition(|it| ![0, 0xff].contains(it)).unwrap();
    whole.device = Device::new(2, 0);
    (whole.confirmed, whole.micros) = (0, 0);
    whole.run(3, None).unwrap();
    for at in 0..=end {
        let mut board = Board { device: whole.device.copy(), ..whole };
        board.device.change(at, 1 << (at % 8));
        let expected = if at < 32 { Ok(()) } else { Err(Failure::Member(RecoverError::Damaged)) };
        assert_eq!(board.run(1, None), expected, "{at}");
    }
}

#[test]
fn a_worn_word_confirms_nothing() {
    let mut board = Board::<4, 4_096>::new(16 << 10, 0);
    board.device.wear_out(2_001);
    assert_eq!(board.run(30, None), Err(Failure::Flash(Error::Worn { address: 2_000 })));
    board.run(1, None).unwrap();
}

#[test]
fn other_contents_and_other_memory_are_refused() {
    let mut replicas = crate::Group::<16, 1_024>::new(1, 8, 1);
    replicas.start(0, None);
    let opened = Files::open(replicas.boards[0].device.clone(), ..);
    assert!(matches!(opened, Err(Error::OtherLayout { .. })));

    let mut board = Board::<4, 4_096>::new(8 << 10, 0);
    let foreign = board.device.copy();
    foreign.fill(5_000, b"code");
    assert_eq!(Files::open(foreign, ..).err(), Some(Error::NotErased));

    board.run(1, None).unwrap();
    assert!(Flash::open(board.device.clone(), ..).is_err());
    let mut files = Files::open(board.device.clone(), ..).unwrap();
    let wrong = Err(Error::NotTheRegion { length: 8 << 10 });
    assert_eq!(files.contents(&[0xff; 8 << 10]), wrong);
    assert_eq!(files.read(&mut [0; 8_000]), wrong);
}
