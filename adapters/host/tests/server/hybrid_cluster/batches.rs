//! The critical commands that wait at one client share a request.

use super::plan;
use quorate::codec::Codec;
use quorate::data;
use quorate::lease::{Custody, Name};
use quorate::limits::Limits;
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::{Client, Outcome};
use quorate_host::client::session::Failure;
use quorate_host::service::Service;
use quorate_host::service::either::Extended;
use quorate_kit::keys;
use quorate_kit::simulated::hybrid_cluster::{Command, WITHIN, acquire};
use quorate_kit::simulated::programs::Both;
use quorate_kit::simulated::{ANN, BOB, GROUP, Wires, World};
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
fn running(limits: fn(Limits) -> Limits) -> World {
    let mut world = World::new(plan(4, 4));
    world.limits = limits;
    world.start_founders();
    world.operate(1, |it| it.create(GROUP, GROUP)).unwrap();
    world
}

/// A program with Ann's key.
struct Program<S = Both> {
    client: Client<S>,
    wires: Wires,
}

impl<S: Service<Command: Codec>> Program<S> {
    /// It has learned that the group takes batches.
    fn new(world: &mut World) -> Self {
        let client = Client::new(&world.file_of(1), None, keys(ANN), world.millis()).unwrap();
        let mut it = Self { client, wires: Wires::default() };
        for _ in 0..20 {
            (0..3).for_each(|_| it.occupy(world));
            let places = Vec::from_iter(it.outcomes(world, 3).into_iter().map(|it| it.unwrap().at));
            if places[1] == places[2] {
                return it;
            }
            world.pass(500);
        }
        panic!("it sends no batches")
    }

    fn ask(&mut self, world: &World, command: Command, within: Span) {
        let it = SignedRequest::critical::<Both>(command).unwrap();
        self.client.ask(world.now(), GROUP, (it.kind, it.asked), within);
    }

    /// Asks for something else, so that the next commands wait.
    fn occupy(&mut self, world: &World) {
        self.ask(world, acquire(ANN, WITHIN), WITHIN);
        self.client.tick(world.now());
    }

    /// Sends these commands in one request, which no node has read yet.
    fn send(&mut self, world: &mut World, commands: Vec<(Command, Span)>) {
        self.occupy(world);
        commands.into_iter().for_each(|(it, within)| self.ask(world, it, within));
        assert!(matches!(self.outcomes(world, 1)[..], [Ok(_)]));
    }

    /// The group applies so many increments. The connections break before its replies are read.
    fn miss_replies(&mut self, world: &mut World, increments: usize) {
        self.send(world, vec![(increment(), WITHIN); increments]);
        world.pass(100);
        self.wires = Wires::default();
    }

    fn outcomes(&mut self, world: &mut World, wanted: usize) -> Vec<Outcome> {
        let (mut all, until) = (Vec::new(), world.now().mono.after(WITHIN.times(2)));
        while all.len() < wanted {
            assert!(world.now().mono < until, "a request has no outcome");
            world.pass(2);
            self.client.tick(world.now());
            self.wires.pump(world, &mut self.client);
            all.extend(self.client.take_ended().into_values());
        }
        all
    }

    fn counts(&mut self, world: &mut World, wanted: usize) -> Vec<Result<i64, Failure>> {
        self.outcomes(world, wanted).into_iter().map(count).collect()
    }
}

#[test]
fn more_commands_than_a_batch_holds_get_their_own_responses_in_few_epochs() {
    let world = &mut running(|it| it);
    let mut ann = <Program>::new(world);
    let before = world.figure_in(1, 1, "epochs_opened");
    (0..130).for_each(|_| ann.ask(world, increment(), WITHIN));
    assert_eq!(ann.counts(world, 130), counts(1..=130));
    assert_eq!(world.figure_in(1, 1, "epochs_opened") - before, 3);
}

#[test]
fn commands_that_are_asked_together_take_one_epoch() {
    let world = &mut running(|it| it);
    let mut ann = <Program>::new(world);
    let before = world.figure_in(1, 1, "epochs_opened");
    (0..5).for_each(|_| ann.ask(world, increment(), WITHIN));
    assert_eq!(ann.client.deadline(), Some(world.now().mono));
    ann.wires.pump(world, &mut ann.client);
    world.pass(100);
    assert_eq!(world.figure_in(1, 1, "epochs_opened") - before, 1);
    assert_eq!(ann.counts(world, 5), counts(1..=5));
    assert_eq!(world.figure_in(1, 1, "epochs_opened") - before, 1);
}

#[test]
fn a_batch_whose_replies_were_lost_is_answered_after_a_restart_of_all_nodes() {
    let world = &mut running(|it| it);
    let mut ann = <Program>::new(world);
    ann.miss_replies(world, 3);
    world.restart_each(1..=4);
    assert_eq!(ann.counts(world, 3), counts(1..=3));
}

#[test]
fn a_batch_whose_replies_were_lost_is_answered_by_the_next_council() {
    let world = &mut running(|it| it);
    let mut ann = <Program>::new(world);
    ann.miss_replies(world, 3);
    assert_eq!((world.add_node(5), world.remove_node(2)), (Ok(0), Ok(1)));
    assert_eq!(ann.counts(world, 3), counts(1..=3));
}

#[test]
fn a_command_whose_timeout_passes_leaves_the_rest_of_its_batch_their_responses() {
    let (world, short) = (&mut running(|it| it), Span::millis(500));
    let mut ann = <Program>::new(world);
    ann.send(world, [short, WITHIN, WITHIN].map(|it| (increment(), it)).into());
    world.pass(600);
    assert_eq!(
        ann.counts(world, 3),
        [Err(Failure::Unknown { within: short.into() }), Ok(2), Ok(3)]
    );
}

/// The program knows only the responses of leases, as if the nodes had a newer version of its service.
#[test]
fn a_command_whose_response_the_client_cannot_decode_is_not_said_to_have_had_no_effect() {
    for size in [1, 2] {
        let world = &mut running(|it| it);
        let mut older = Program::<Custody>::new(world);
        older.send(world, vec![(increment(), Span::secs(2)); size]);
        let Extended::First(any) = acquire(ANN, WITHIN) else { panic!() };
        let read = SignedRequest::critical::<Custody>(any).unwrap().read;
        let outcome = older.outcomes(world, size).remove(0).and_then(read);
        let next = Extended::Second(data::Response::Count(size as i64 + 1));
        assert_eq!(world.critical(BOB, GROUP, increment()), Ok(next));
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
        let world = &mut running(|it| it);
        let [mut one, mut other] = [(); 2].map(|()| <Program>::new(world));
        one.miss_replies(world, 1);
        for _ in 0..3 {
            other.send(world, vec![(increment(), WITHIN); size]);
            assert!(other.counts(world, size).iter().all(Result::is_ok));
        }
        assert_eq!(one.counts(world, 1), [Ok(1)], "after batches of {size}");
    }
}

/// Nodes 3 and 4 still have all responses.
#[test]
fn members_that_began_from_a_snapshot_do_not_cost_a_batch_its_responses() {
    for size in [1, 3] {
        let world = &mut running(|it| Limits { runs: 32, ..it });
        let mut ann = <Program>::new(world);
        ann.miss_replies(world, size);
        (0..12).for_each(|_| assert!(!world.acquires(BOB, 1)));
        for id in [1, 2] {
            world.restart(id);
            world.pass(2_000);
        }
        assert_eq!(ann.counts(world, size), counts(1..=size as i64));
    }
}
