//! The critical commands that wait at one client share a request.

use super::rig::BOB;
use super::rig::{ANN, Command, Rig, WITHIN, Wires};
use crate::harness::computer::keys;
use crate::harness::files::Both;
use crate::harness::{Computer, GROUP};
use quorate::codec::Codec;
use quorate::data;
use quorate::lease::Custody;
use quorate::lease::Name;
use quorate::limits::Limits;
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::{Client, Outcome};
use quorate_host::client::session::Failure;
use quorate_host::service::Service;
use quorate_host::service::either::Extended;
use std::ops::RangeInclusive;

pub(super) fn increment() -> Command {
    Extended::Second(data::Command::Add { name: Name::new("count").unwrap(), amount: 1 })
}

fn count(outcome: Outcome) -> Result<i64, Failure> {
    match outcome.and_then(SignedRequest::critical::<Both>(increment()).unwrap().read)? {
        Extended::Second(data::Response::Count(it)) => Ok(it),
        other => panic!("{other:?}"),
    }
}

fn counts(all: RangeInclusive<i64>) -> Vec<Result<i64, Failure>> {
    all.map(Ok).collect()
}

/// One group on four nodes.
fn running(limits: fn(Limits) -> Limits) -> Rig {
    let mut rig = Rig::empty(4, 4);
    for id in 1..=4 {
        let computer = Computer::new(id);
        computer.state().limits = limits;
        rig.start(id, computer);
    }
    rig.operate(1, |it| it.create(GROUP, GROUP)).unwrap();
    rig
}

/// A program with Ann's key.
struct Program<S = Both> {
    client: Client<S>,
    wires: Wires,
}

impl<S: Service<Command: Codec>> Program<S> {
    /// It has learned that the group takes batches.
    fn new(rig: &mut Rig) -> Self {
        let client = Client::new(&rig.config(1), None, keys(ANN), rig.world.millis()).unwrap();
        let mut it = Self { client, wires: Wires::default() };
        for _ in 0..20 {
            (0..3).for_each(|_| it.occupy(rig));
            let places = Vec::from_iter(it.outcomes(rig, 3).into_iter().map(|it| it.unwrap().at));
            if places[1] == places[2] {
                return it;
            }
            rig.world.pass(500);
        }
        panic!("it sends no batches")
    }

    fn ask(&mut self, rig: &Rig, command: Command, within: Span) {
        let it = SignedRequest::critical::<Both>(command).unwrap();
        self.client.ask(rig.world.now(), GROUP, (it.kind, it.asked), within);
    }

    /// Asks for something else, so that the next commands wait.
    fn occupy(&mut self, rig: &Rig) {
        self.ask(rig, super::acquire(ANN, WITHIN), WITHIN);
        self.client.tick(rig.world.now());
    }

    /// Sends these commands in one request, which no node has read yet.
    fn send(&mut self, rig: &mut Rig, commands: Vec<(Command, Span)>) {
        self.occupy(rig);
        commands.into_iter().for_each(|(it, within)| self.ask(rig, it, within));
        assert!(matches!(self.outcomes(rig, 1)[..], [Ok(_)]));
    }

    /// The group applies so many increments. The connections break before its replies are read.
    fn miss_replies(&mut self, rig: &mut Rig, increments: usize) {
        self.send(rig, vec![(increment(), WITHIN); increments]);
        rig.world.pass(100);
        self.wires = Wires::default();
    }

    fn outcomes(&mut self, rig: &mut Rig, wanted: usize) -> Vec<Outcome> {
        let (mut all, until) = (Vec::new(), rig.world.now().mono.after(WITHIN.times(2)));
        while all.len() < wanted {
            assert!(rig.world.now().mono < until, "a request has no outcome");
            rig.world.pass(2);
            self.client.tick(rig.world.now());
            self.wires.pump(&mut rig.world, &mut self.client);
            all.extend(self.client.take_ended().into_values());
        }
        all
    }

    fn counts(&mut self, rig: &mut Rig, wanted: usize) -> Vec<Result<i64, Failure>> {
        self.outcomes(rig, wanted).into_iter().map(count).collect()
    }
}

#[test]
fn more_commands_than_a_batch_holds_get_their_own_responses_in_few_epochs() {
    let rig = &mut running(|it| it);
    let mut ann = <Program>::new(rig);
    let before = rig.figure(1, 1, "epochs_opened");
    (0..130).for_each(|_| ann.ask(rig, increment(), WITHIN));
    assert_eq!(ann.counts(rig, 130), counts(1..=130));
    assert_eq!(rig.figure(1, 1, "epochs_opened") - before, 3);
}

#[test]
fn commands_that_are_asked_together_take_one_epoch() {
    let rig = &mut running(|it| it);
    let mut ann = <Program>::new(rig);
    let before = rig.figure(1, 1, "epochs_opened");
    (0..5).for_each(|_| ann.ask(rig, increment(), WITHIN));
    assert_eq!(ann.client.deadline(), Some(rig.world.now().mono));
    ann.wires.pump(&mut rig.world, &mut ann.client);
    rig.world.pass(100);
    assert_eq!(rig.figure(1, 1, "epochs_opened") - before, 1);
    assert_eq!(ann.counts(rig, 5), counts(1..=5));
    assert_eq!(rig.figure(1, 1, "epochs_opened") - before, 1);
}

#[test]
fn a_batch_whose_replies_were_lost_is_answered_after_a_restart_of_all_nodes() {
    let rig = &mut running(|it| it);
    let mut ann = <Program>::new(rig);
    ann.miss_replies(rig, 3);
    (1..=4).for_each(|id| rig.restart(id));
    assert_eq!(ann.counts(rig, 3), counts(1..=3));
}

#[test]
fn a_batch_whose_replies_were_lost_is_answered_by_the_next_council() {
    let rig = &mut running(|it| it);
    let mut ann = <Program>::new(rig);
    ann.miss_replies(rig, 3);
    assert_eq!((rig.add(5), rig.remove(2)), (Ok(0), Ok(1)));
    assert_eq!(ann.counts(rig, 3), counts(1..=3));
}

#[test]
fn a_command_whose_timeout_passes_leaves_the_rest_of_its_batch_their_responses() {
    let (rig, short) = (&mut running(|it| it), Span::millis(500));
    let mut ann = <Program>::new(rig);
    ann.send(rig, [short, WITHIN, WITHIN].map(|it| (increment(), it)).into());
    rig.world.pass(600);
    assert_eq!(ann.counts(rig, 3), [Err(Failure::Unknown { within: short.into() }), Ok(2), Ok(3)]);
}

/// The program knows only the responses of leases, as if the nodes had a newer version of its service.
#[test]
fn a_command_whose_response_the_client_cannot_decode_is_not_said_to_have_had_no_effect() {
    for size in [1, 2] {
        let rig = &mut running(|it| it);
        let mut older = Program::<Custody>::new(rig);
        older.send(rig, vec![(increment(), Span::secs(2)); size]);
        let Extended::First(any) = super::acquire(ANN, WITHIN) else { panic!() };
        let read = SignedRequest::critical::<Custody>(any).unwrap().read;
        let outcome = older.outcomes(rig, size).remove(0).and_then(read);
        let next = Extended::Second(data::Response::Count(size as i64 + 1));
        assert_eq!(rig.critical(BOB, GROUP, increment()), Ok(next));
        let is_true = matches!(outcome, Err(Failure::Unknown { .. } | Failure::ResponseLost));
        assert!(is_true, "one of {size}: {outcome:?}");
    }
}

#[test]
fn a_command_for_which_members_would_drop_its_whole_batch_is_refused() {
    let raise = Extended::Second(data::Command::RaiseRules { to: RulesNumber::NEWEST });
    assert!(matches!(SignedRequest::critical::<Both>(raise), Err(Failure::Refused(_))));
}

/// The other program sends six requests. Members keep the answers to a key's last 64.
#[test]
fn a_program_that_asks_again_is_answered_after_a_few_batches_of_another_with_its_key() {
    for size in [1, 32] {
        let rig = &mut running(|it| it);
        let [mut one, mut other] = [(); 2].map(|()| <Program>::new(rig));
        one.miss_replies(rig, 1);
        for _ in 0..3 {
            other.send(rig, vec![(increment(), WITHIN); size]);
            assert!(other.counts(rig, size).iter().all(Result::is_ok));
        }
        assert_eq!(one.counts(rig, 1), [Ok(1)], "after batches of {size}");
    }
}

/// Nodes 3 and 4 still have all responses.
#[test]
fn members_that_began_from_a_snapshot_do_not_cost_a_batch_its_responses() {
    for size in [1, 3] {
        let rig = &mut running(|it| Limits { runs: 32, ..it });
        let mut ann = <Program>::new(rig);
        ann.miss_replies(rig, size);
        (0..12).for_each(|_| assert!(!rig.acquires(BOB, 1)));
        for id in [1, 2] {
            rig.restart(id);
            rig.world.pass(2_000);
        }
        assert_eq!(ann.counts(rig, size), counts(1..=size as i64));
    }
}
