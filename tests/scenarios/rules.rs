//! The rules number of the library's state machines, and their snapshots.

use quorate::StateMachine;
use quorate::bounded::List;
use quorate::codec::{Malformed, decode_all};
use quorate::data::Data;
use quorate::group::{Answer, Charter, Decree, HashFunction};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Digest, EntryId, Index, Members, Term};
use quorate::lease::custody::{Config, Custody};
use quorate::limits::{BOARD, REQUESTS};
use quorate::rules::{RAISER, RulesNumber};

const FIRST: RulesNumber = RulesNumber::FIRST;
const NEWEST: RulesNumber = RulesNumber::NEWEST;

/// No test here compares digests.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct NoHash;

impl quorate::codec::Sink for NoHash {
    fn put(&mut self, _: &[u8]) -> Result<(), quorate::codec::NoRoom> {
        Ok(())
    }
}

impl HashFunction for NoHash {
    type Hasher = Self;

    fn finish(_: Self) -> Digest {
        Digest::NULL
    }
}

fn at(index: u64) -> quorate::Position {
    let entry = EntryId::new(Term::of_epoch(1), Index::new(index));
    quorate::Position { entry, stamp: Stamp::at_millis(index) }
}

fn snapshot(state: &impl StateMachine) -> Vec<u8> {
    let mut bytes = List::<u8, { 1 << 16 }>::new();
    state.snapshot(&mut bytes).unwrap();
    bytes.to_vec()
}

fn charter(rules: RulesNumber) -> Charter<u64, NoHash> {
    Charter::with_rules(Members::first(4), &BOARD, rules)
}

/// The number only rises, and a snapshot alone says which number a restored state has.
fn keeps_its_number<S: StateMachine>(with_rules: impl Fn(RulesNumber) -> S) {
    let mut state = with_rules(FIRST);
    let first = snapshot(&state);
    for (index, to) in [(1, NEWEST), (2, FIRST)] {
        let raise = S::raise_rules(to).unwrap();
        assert_eq!(S::rules_raised_by(&raise), Some(to));
        state.apply_for(RAISER, at(index), &raise);
        assert_eq!(state.rules_number(), Some(NEWEST));
    }
    let raised = snapshot(&state);
    for (begun, bytes, restored) in [(NEWEST, &first, FIRST), (FIRST, &raised, NEWEST)] {
        let mut other = with_rules(begun);
        other.restore(bytes).unwrap();
        assert_eq!((other.rules_number(), &snapshot(&other)), (Some(restored), bytes));
    }

    // A program must refuse the snapshot of newer rules, and no second encoding of rules 1 exists.
    let newest = snapshot(&with_rules(NEWEST));
    let place = newest.iter().rposition(|it| *it == NEWEST.number()).unwrap();
    for number in [0, 1, NEWEST.number() + 1] {
        let (mut bytes, mut other) = (newest.clone(), with_rules(FIRST));
        bytes[place] = number;
        assert_eq!(other.restore(&bytes), Err(Malformed), "{number}");
        assert_eq!(snapshot(&other), first);
    }
}

#[test]
fn each_state_machine_keeps_its_number() {
    keeps_its_number(Data::with_rules);
    keeps_its_number(|rules| Custody::with_rules(Config::default(), BOARD, rules));
    keeps_its_number(charter);
}

#[test]
#[allow(deprecated, reason = "programs replay their logs from these")]
fn the_released_constructors_have_rules_1() {
    let numbers = [
        Data::new().rules_number(),
        Data::default().rules_number(),
        Custody::new(Config::default(), BOARD).rules_number(),
        Charter::<u64, NoHash>::new(Members::first(4), &BOARD).rules_number(),
    ];
    assert_eq!(numbers, [Some(FIRST); 4]);
}

#[test]
fn a_command_that_raises_to_unknown_rules_cannot_be_decoded() {
    let decode = |number| decode_all::<quorate::data::Command>(&[7, number]).ok();
    assert_eq!(decode(NEWEST.number()), Data::raise_rules(NEWEST));
    assert_eq!(decode(NEWEST.number() + 1), None);
}

#[test]
fn only_the_raiser_raises_a_charter_and_the_command_of_the_replicas_waits_for_room() {
    let mut state = charter(FIRST);
    let raise = Decree::RaiseRules { to: NEWEST, command: Some(77) };
    for client in [ClientId::new(1), quorate::group::OPERATOR] {
        assert_eq!(state.apply_for(client, at(1), &raise), Answer::NotAllowed);
    }
    for _ in 0..REQUESTS {
        state.apply_for(ClientId::new(1), at(2), &Decree::Critical(1));
    }
    assert_eq!(state.apply_for(ClientId::new(1), at(3), &Decree::Critical(1)), Answer::Full);
    assert_eq!(state.apply_for(RAISER, at(4), &raise), Answer::Noted);
    let is_queued = |it: &Charter<_, _>| it.queue().iter().any(|it| it.command == 77);
    assert!(state.rules_number() == Some(NEWEST) && !is_queued(&state));

    let mut restored = charter(FIRST);
    restored.restore(&snapshot(&state)).unwrap();
    // A report of epoch 0 without points, time or state.
    let report: quorate::group::Report = decode_all(&[0; 18]).unwrap();
    for member in Members::first(3).iter() {
        let client = quorate::group::client_of(member);
        restored.apply_for(client, at(5), &Decree::Report(report.clone()));
    }
    assert!(restored.opening().epoch == 1 && is_queued(&restored));
}

#[test]
fn only_the_operator_lists_members_and_a_slot_keeps_its_node_and_its_key() {
    use quorate::group::{OPERATOR, Report, Seat, Seats, client_of};
    let seat = |generation, members, nodes: &[(u64, u8)]| {
        let mut seats = Seats::new();
        for (node, key) in nodes {
            seats
                .push(
                    Seat::new(quorate::id::NodeId::new(*node), [*key; 32], ["a:1", "a:2"]).unwrap(),
                )
                .unwrap();
        }
        Decree::Seat { generation, members: Members::from_bits(members), seats }
    };
    let open = |state: &mut Charter<_, _>| {
        let mut report: Report = decode_all(&[0; 18]).unwrap();
        report.epoch = state.opening().epoch;
        for member in Members::first(4).iter() {
            state.apply_for(client_of(member), at(5), &Decree::Report(report.clone()));
        }
    };
    let five = [(1, 1), (2, 2), (3, 3), (4, 4), (7, 7)];
    let (mut state, add) = (charter(NEWEST), seat(0, 0b11111, &five));
    assert_eq!(
        charter(RulesNumber::new(3).unwrap()).apply_for(OPERATOR, at(1), &add),
        Answer::NotAllowed
    );
    for client in [ClientId::new(1), client_of(quorate::id::Slot::new(0)), RAISER] {
        assert_eq!(state.apply_for(client, at(1), &add), Answer::NotAllowed);
    }
    for last in [&[][..], &[(4, 7)], &[(7, 4)]] {
        let decree = seat(0, 0b11111, &[&five[..4], last].concat());
        assert_eq!(state.apply_for(OPERATOR, at(1), &decree), Answer::Taken);
    }
    assert_eq!(state, charter(NEWEST), "a refusal changes nothing");
    assert_eq!(state.apply_for(OPERATOR, at(2), &add), Answer::Noted);
    let back = Decree::Change { members: Members::first(4) };
    assert_eq!(
        [&add, &back].map(|it| state.apply_for(OPERATOR, at(3), it)),
        [Answer::Overtaken; 2]
    );
    open(&mut state);
    assert_eq!(state.apply_for(OPERATOR, at(6), &seat(0, 0b1111, &five)), Answer::Overtaken);
    let listed = state.seats().clone();
    assert_eq!(
        state.apply_for(OPERATOR, at(7), &seat(1, 0b1111, &five.map(|it| (it.0, 9)))),
        Answer::Noted
    );
    open(&mut state);
    for again in [seat(2, 0b11111, &five), Decree::Change { members: Members::first(5) }] {
        assert_eq!(state.apply_for(OPERATOR, at(8), &again), Answer::Taken);
    }
    let mut restored = charter(FIRST);
    restored.restore(&snapshot(&state)).unwrap();
    assert_eq!((restored.seats(), restored.generation()), (&listed, 2));
}
