#![allow(clippy::arithmetic_side_effects, reason = "a test that overflows has failed")]

use super::*;
use crate::bounded::List;
use crate::codec::decode_all;
use crate::id::{EntryId, Term};
use crate::lease::Response as Answer;
use crate::lease::holder::{self, Input, Output};
use crate::lease::{Change, Command as Order, Holder, Token};
use crate::limits::BOARD;
use crate::machine::Machine;
use crate::rng::Rng;
use crate::time::Now;
use std::vec::Vec;

const ANNS: ClientId = ClientId::new(1);
const BOBS: ClientId = ClientId::new(2);
const CATS: ClientId = ClientId::new(3);
const STRANGER: ClientId = ClientId::new(4);
const NAMES: [&str; 3] = ["ann", "bob", "cat"];
const DURATION: Span = Span::secs(10);
const GUARD: u64 = 500;

type Bytes = List<u8, 4_096>;

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn token(index: u64) -> Token {
    Token::new(Index::new(index))
}

fn at_millis(millis: u64) -> Stamp {
    Stamp::at_millis(millis)
}

fn config() -> Config {
    let clients = [ANNS, BOBS, CATS].into_iter().zip(NAMES);
    clients.fold(Config::new(lease::Config::default()), |config, (client, holder)| {
        config.with_holder(client, name(holder)).unwrap()
    })
}

fn encoded(value: &impl Codec) -> Bytes {
    let mut bytes = Bytes::new();
    value.encode(&mut bytes).unwrap();
    bytes
}

fn snapshot(custody: &Custody) -> Bytes {
    let mut bytes = Bytes::new();
    custody.snapshot(&mut bytes).unwrap();
    bytes
}

fn migrate(scope: &str, to: &str) -> Command {
    Command::Migrate { scope: name(scope), to: name(to), duration: DURATION }
}

/// A table, and the index of its last entry.
#[derive(Clone)]
struct Log {
    custody: Custody,
    index: u64,
}

impl Log {
    fn new() -> Self {
        Self { custody: Custody::with_rules(config(), BOARD, RulesNumber::FIRST), index: 0 }
    }

    /// A table in which Ann acquired the door in the first entry, at 1 s.
    fn with_ann() -> Self {
        let mut log = Self::new();
        let granted = log.acquire(1_000, "door", "ann");
        assert!(matches!(granted, Answer::Granted { .. }), "{granted:?}");
        log
    }

    fn next(&mut self, term: Term, stamp: Stamp) -> Position {
        self.index += 1;
        Position { entry: EntryId::new(term, Index::new(self.index)), stamp }
    }

    /// Applies a command that PBFT has ordered.
    fn certified(&mut self, millis: u64, client: ClientId, command: Command) -> Response {
        let at = self.next(Term::of_epoch(1), at_millis(millis));
        self.custody.apply_for(client, at, &command)
    }

    /// Applies a command for the lease table that Raft has ordered, from an unknown client.
    fn lease(&mut self, millis: u64, command: Order) -> Answer {
        let at = self.next(Term::new(1), at_millis(millis));
        match self.custody.apply_for(STRANGER, at, &Command::Lease(command)) {
            Response::Lease(answer) => answer,
            other => panic!("{other:?}"),
        }
    }

    fn acquire(&mut self, millis: u64, scope: &str, holder: &str) -> Answer {
        let (scope, holder) = (name(scope), name(holder));
        self.lease(millis, Order::Acquire { scope, holder, duration: DURATION })
    }

    fn renew(&mut self, millis: u64, scope: &str, index: u64) -> Answer {
        self.lease(millis, Order::Renew { scope: name(scope), token: token(index) })
    }

    fn release(&mut self, millis: u64, scope: &str, index: u64) -> Answer {
        self.lease(millis, Order::Release { scope: name(scope), token: token(index) })
    }

    /// Applies the command that is due, as a leader does.
    fn apply_due(&mut self, millis: u64) {
        let (due, command) = self.custody.due().expect("a command is due");
        assert!(due <= at_millis(millis), "the command is due later, at {}", due.millis());
        let at = self.next(Term::new(1), at_millis(millis));
        self.custody.apply(at, &command);
    }

    fn holder(&self, scope: &str) -> Option<(&str, u64)> {
        let lease = self.custody.table().lease(&name(scope))?;
        Some((lease.holder.as_str(), lease.token.index().number()))
    }

    fn unclaimed(&self) -> Vec<&str> {
        self.custody.unclaimed().map(|(scope, _)| scope.as_str()).collect()
    }
}

fn migrated(index: u64, granted_at: u64) -> Response {
    let expires_at = at_millis(granted_at).after(DURATION);
    Response::Migrated { token: token(index), duration: DURATION, expires_at }
}

fn granted(index: u64, granted_at: u64) -> Answer {
    let expires_at = at_millis(granted_at).after(DURATION);
    Answer::Granted { token: token(index), duration: DURATION, expires_at }
}

fn held(holder: &str, index: u64, granted_at: u64) -> Answer {
    let expires_at = at_millis(granted_at).after(DURATION);
    Answer::Held { holder: name(holder), token: token(index), expires_at }
}

#[test]
fn a_client_of_the_holder_moves_the_lease_at_once() {
    let mut log = Log::with_ann();
    assert_eq!(log.certified(2_000, ANNS, migrate("door", "bob")), migrated(2, 2_000));
    assert_eq!(log.holder("door"), Some(("bob", 2)));
    assert_eq!(log.renew(2_001, "door", 1), Answer::NotHeld);
    assert_eq!(log.acquire(2_002, "door", "ann"), held("bob", 2, 2_000));
}

#[test]
fn a_migration_that_pbft_has_not_ordered_has_no_effect() {
    let mut log = Log::with_ann();
    let at = log.next(Term::new(1), at_millis(2_000));
    let response = log.custody.apply_for(ANNS, at, &migrate("door", "bob"));
    assert_eq!(response, Response::NotCertified);
    assert_eq!(log.renew(3_000, "door", 1), granted(1, 3_000));
}

#[test]
fn a_client_that_speaks_for_no_holder_cannot_migrate() {
    let mut log = Log::with_ann();
    assert_eq!(log.certified(2_000, STRANGER, migrate("door", "bob")), Response::NotListed);
    assert_eq!(log.certified(2_000, STRANGER, migrate("free", "bob")), Response::NotListed);
    let at = log.next(Term::of_epoch(1), at_millis(2_000));
    assert_eq!(log.custody.apply(at, &migrate("door", "bob")), Response::NotListed);
    assert_eq!((log.holder("free"), log.holder("door")), (None, Some(("ann", 1))));
    assert_eq!(log.renew(3_000, "door", 1), granted(1, 3_000));
}

#[test]
fn another_client_waits_until_the_lease_has_run_out() {
    let mut log = Log::with_ann();
    let free_at = at_millis(11_000 + GUARD);
    assert_eq!(log.certified(2_000, BOBS, migrate("door", "bob")), Response::Waiting { free_at });
    let migration = Migration { scope: name("door"), to: name("bob"), duration: DURATION, free_at };
    assert!(log.custody.waiting().eq([migration]));

    assert_eq!(log.renew(3_000, "door", 1), Answer::NotHeld);
    for holder in NAMES {
        assert_eq!(log.acquire(10_999, "door", holder), held("ann", 1, 1_000));
    }
    for holder in NAMES {
        assert_eq!(log.acquire(11_000, "door", holder), Answer::Expired { free_at });
    }
    assert_eq!(log.lease(free_at.millis() - 1, Order::Expire), Answer::Swept { count: 0 });
    assert_eq!(log.custody.due().map(|(at, _)| at), Some(free_at));
    log.apply_due(free_at.millis());
    assert_eq!(log.holder("door"), Some(("bob", log.index)));
    assert_eq!((log.custody.waiting().count(), log.unclaimed()), (0, Vec::from(["door"])));
}

#[test]
fn nobody_but_the_new_holder_can_acquire_a_scope_that_has_run_out() {
    let mut log = Log::with_ann();
    log.certified(2_000, BOBS, migrate("door", "bob"));
    let free_at = 11_000 + GUARD;
    // The leader has not proposed the command that is due.
    let mut other = log.clone();
    assert_eq!(other.acquire(free_at, "door", "cat"), held("bob", 3, free_at));
    assert_eq!(other.acquire(free_at + 1, "door", "bob"), granted(3, free_at + 1));
    assert_eq!(log.acquire(free_at, "door", "bob"), granted(3, free_at));
    assert_eq!(log.acquire(free_at, "door", "bob"), held("bob", 3, free_at), "it is claimed");
}

#[test]
fn a_release_ends_the_wait() {
    let mut log = Log::with_ann();
    log.certified(2_000, BOBS, migrate("door", "bob"));
    assert_eq!(log.release(3_000, "door", 7), Answer::NotHeld);
    assert_eq!(log.holder("door"), Some(("ann", 1)));
    assert_eq!(log.release(3_000, "door", 1), Answer::Released);
    assert_eq!(log.holder("door"), Some(("bob", 4)));
    assert_eq!(log.acquire(4_000, "door", "bob"), granted(4, 4_000));
}

#[test]
fn a_migrated_lease_is_claimed_once_and_then_lasts_its_full_duration() {
    let mut log = Log::with_ann();
    log.certified(2_000, ANNS, migrate("door", "bob"));
    assert_eq!(log.renew(3_000, "door", 2), Answer::NotHeld, "it is not claimed");
    assert_eq!(log.release(3_000, "door", 2), Answer::NotHeld, "it is not claimed");
    let claim =
        Order::Acquire { scope: name("door"), holder: name("bob"), duration: Span::secs(3_000) };
    assert_eq!(log.lease(5_000, claim), granted(2, 5_000), "with the duration of the migration");
    assert!(log.unclaimed().is_empty());
    assert_eq!(log.lease(5_001, claim), held("bob", 2, 5_000), "for another process of that name");
    assert_eq!(log.renew(6_000, "door", 2), granted(2, 6_000));
    assert_eq!(log.release(7_000, "door", 2), Answer::Released);
    assert_eq!(log.holder("door"), None);
}

#[test]
fn an_unclaimed_lease_expires_like_any_other() {
    let mut log = Log::with_ann();
    log.certified(2_000, ANNS, migrate("door", "bob"));
    let free_at = 12_000 + GUARD;
    let expired = Answer::Expired { free_at: at_millis(free_at) };
    assert_eq!(log.acquire(12_000, "door", "bob"), expired, "too late to claim it");
    assert_eq!(log.unclaimed(), ["door"]);
    let mut other = log.clone();
    assert_eq!(log.acquire(free_at, "door", "cat"), granted(4, free_at));
    assert_eq!(log.renew(free_at, "door", 4), granted(4, free_at));
    other.apply_due(free_at);
    assert_eq!((other.holder("door"), other.unclaimed()), (None, Vec::new()));
    assert_eq!(other.custody.due(), None);
}

#[test]
fn a_repeated_migration_changes_nothing() {
    let mut log = Log::with_ann();
    let waiting = log.certified(2_000, BOBS, migrate("door", "bob"));
    let before = log.custody.clone();
    assert_eq!(log.certified(2_000, CATS, migrate("door", "bob")), waiting);
    assert_eq!(log.custody, before);
    // Ann agrees, so the lease need not run out.
    assert_eq!(log.certified(3_000, ANNS, migrate("door", "bob")), migrated(4, 3_000));
    for client in [ANNS, BOBS, CATS] {
        let before = log.custody.clone();
        assert_eq!(log.certified(3_000, client, migrate("door", "bob")), migrated(4, 3_000));
        assert_eq!(log.custody, before);
    }
    log.acquire(4_000, "door", "bob");
    assert_eq!(log.certified(5_000, ANNS, migrate("door", "bob")), migrated(4, 4_000));
    assert_eq!(log.renew(6_000, "door", 4), granted(4, 6_000));
}

#[test]
fn a_scope_migrates_to_one_holder_at_a_time() {
    let mut log = Log::with_ann();
    log.certified(2_000, BOBS, migrate("door", "bob"));
    let reserved =
        |free_at| Response::Reserved { to: name("bob"), free_at: at_millis(free_at + GUARD) };
    for client in [ANNS, BOBS, CATS] {
        for to in ["ann", "cat"] {
            assert_eq!(log.certified(2_000, client, migrate("door", to)), reserved(11_000));
        }
    }
    log.release(3_000, "door", 1);
    assert_eq!(log.certified(3_000, CATS, migrate("door", "cat")), reserved(13_000));
    let (mut passed, at) = (log.clone(), log.index + 1);
    assert_eq!(passed.certified(4_000, BOBS, migrate("door", "cat")), migrated(at, 4_000));
    log.acquire(4_000, "door", "bob");
    let free_at = at_millis(14_000 + GUARD);
    assert_eq!(log.certified(5_000, CATS, migrate("door", "cat")), Response::Waiting { free_at });
}

#[test]
fn a_free_scope_is_granted_at_once() {
    let mut log = Log::with_ann();
    assert_eq!(log.certified(1_000, CATS, migrate("gate", "bob")), migrated(2, 1_000));
    // The lease of the door has run out, but is not removed yet.
    let free_at = 11_000 + GUARD;
    assert_eq!(log.certified(free_at, CATS, migrate("door", "bob")), migrated(3, free_at));
    assert_eq!(log.unclaimed(), ["door", "gate"]);
}

#[test]
fn during_the_guard_time_only_the_former_holder_need_not_wait() {
    let mut log = Log::with_ann();
    let free_at = at_millis(11_000 + GUARD);
    let mut other = log.clone();
    assert_eq!(
        other.certified(11_000, CATS, migrate("door", "ann")),
        Response::Waiting { free_at }
    );
    assert_eq!(log.certified(11_000, ANNS, migrate("door", "ann")), migrated(2, 11_000));
    // The new holder has not claimed the lease, and now it is too late.
    let free_at = at_millis(21_000 + GUARD);
    assert_eq!(log.certified(21_000, CATS, migrate("door", "cat")), Response::Waiting { free_at });
}

#[test]
fn an_entry_grants_at_most_one_lease() {
    let mut log = Log::new();
    for scope in ["a", "b", "c"] {
        log.acquire(1_000, scope, "ann");
        log.certified(1_000, BOBS, migrate(scope, "bob"));
    }
    let free_at = 11_000 + GUARD;
    for _ in 0..3 {
        log.apply_due(free_at);
    }
    let tokens = ["a", "b", "c"].map(|scope| log.holder(scope));
    assert_eq!(tokens, [Some(("bob", 7)), Some(("bob", 8)), Some(("bob", 9))]);

    // This entry grants the lease to Bob, whose client would pass it on.
    let mut log = Log::with_ann();
    log.certified(2_000, CATS, migrate("door", "bob"));
    let reserved =
        Response::Reserved { to: name("bob"), free_at: at_millis(free_at + 10_000 + GUARD) };
    assert_eq!(log.certified(free_at, BOBS, migrate("door", "cat")), reserved);
    assert_eq!(log.certified(free_at, BOBS, migrate("door", "cat")), migrated(4, free_at));
}

#[test]
fn the_table_limits_migrations_too() {
    let mut log = Log::new();
    log.custody = Custody::with_rules(config(), Limits { leases: 1, ..BOARD }, RulesNumber::FIRST);
    log.acquire(1_000, "door", "ann");
    let full = Response::Lease(Answer::Full);
    assert_eq!(log.certified(2_000, ANNS, migrate("gate", "bob")), full);
    assert_eq!(log.certified(2_000, ANNS, migrate("door", "bob")), migrated(3, 2_000));
    let lease::Config { least, most, .. } = lease::Config::default();
    for duration in [Span::ZERO, Span::micros(u64::MAX)] {
        let command = Command::Migrate { scope: name("door"), to: name("cat"), duration };
        let refusal = Response::Lease(Answer::BadDuration { least, most });
        assert_eq!(log.certified(3_000, BOBS, command), refusal);
    }
    assert_eq!(log.holder("door"), Some(("bob", 3)));
}

#[test]
fn leases_have_a_grace_period_and_measure_time_as_in_a_plain_table() {
    const { assert!(Custody::MEASURES_TIME) };
    let mut log = Log::with_ann();
    log.certified(2_000, BOBS, migrate("door", "bob"));
    let at = log.next(Term::new(2), at_millis(10_000));
    log.custody.leader_changed(at);
    let free_at = Some(at_millis(13_000 + GUARD));
    assert_eq!(log.custody.waiting().next().map(|migration| migration.free_at), free_at);
    assert_eq!(log.custody.due().map(|(at, _)| at), free_at);
}

#[test]
fn a_configuration_lists_a_limited_number_of_clients() {
    let clients = (0..MOST.sessions as u64).map(ClientId::new);
    let full = clients
        .fold(Config::default(), |config, client| config.with_holder(client, name("ann")).unwrap());
    let again = full.clone().with_holder(ClientId::ZERO, name("bob")).unwrap();
    assert_eq!(again.holders.get(&ClientId::ZERO), Some(&name("bob")));
    assert_eq!(full.with_holder(ClientId::new(u64::MAX), name("ann")), Err(TooManyClients));
}

#[test]
fn a_snapshot_restores_every_state() {
    let mut log = Log::with_ann();
    let mut states = Vec::from([Log::new(), log.clone()]);
    log.certified(2_000, BOBS, migrate("door", "bob"));
    states.push(log.clone());
    log.certified(2_000, ANNS, migrate("gate", "cat"));
    states.push(log.clone());
    log.release(3_000, "door", 1);
    states.push(log.clone());
    log.acquire(4_000, "door", "bob");
    states.push(log);
    for mut log in states {
        let bytes = snapshot(&log.custody);
        let mut restored = Log::with_ann();
        restored.index = log.index;
        restored.custody.restore(&bytes).unwrap();
        assert_eq!(snapshot(&restored.custody), bytes);
        // Both continue alike.
        for millis in [5_000, 30_000, 30_000, 50_000] {
            for scope in ["door", "gate"] {
                for holder in NAMES {
                    let expected = log.acquire(millis, scope, holder);
                    assert_eq!(restored.acquire(millis, scope, holder), expected);
                }
            }
            assert_eq!(snapshot(&restored.custody), snapshot(&log.custody));
        }
        // No part of a snapshot is a snapshot.
        for length in 0..bytes.len() {
            let before = restored.custody.clone();
            assert_eq!(restored.custody.restore(&bytes[..length]), Err(Malformed), "{length}");
            assert_eq!(restored.custody, before);
        }
    }
}

#[test]
fn an_impossible_snapshot_is_refused() {
    let mut log = Log::with_ann();
    log.renew(2_000, "door", 1);
    log.acquire(2_000, "gate", "ann");
    let restore = |migrations: &[(&str, Progress)]| {
        let mut custody = log.custody.clone();
        let mut bytes = encoded(&u32::try_from(migrations.len()).unwrap());
        for (scope, progress) in migrations {
            name(scope).encode(&mut bytes).and(progress.encode(&mut bytes)).unwrap();
        }
        log.custody.table().snapshot(&mut bytes).unwrap();
        let result = custody.restore(&bytes);
        assert!(result.is_ok() || custody == log.custody, "a refused snapshot changes nothing");
        result
    };
    let waiting = |duration| Progress::Waiting { to: name("bob"), duration };
    let sound = ("door", waiting(DURATION));
    assert_eq!(restore(&[sound, ("gate", Progress::Unclaimed)]), Ok(()));
    assert_eq!(restore(&[("gate", Progress::Unclaimed), sound]), Err(Malformed), "out of order");
    assert_eq!(restore(&[sound, sound]), Err(Malformed), "twice");
    assert_eq!(restore(&[("free", waiting(DURATION))]), Err(Malformed), "without a lease");
    assert_eq!(restore(&[("door", Progress::Unclaimed)]), Err(Malformed), "but renewed");
    for duration in [Span::ZERO, Span::micros(1_500)] {
        assert_eq!(restore(&[("door", waiting(duration))]), Err(Malformed), "{duration:?}");
    }
    let mut small =
        Custody::with_rules(config(), Limits { leases: 1, ..BOARD }, RulesNumber::FIRST);
    assert_eq!(small.restore(&snapshot(&log.custody)), Err(Malformed), "beyond the limit");
}

#[test]
fn commands_and_responses_have_one_encoding_each() {
    fn check<T: Codec + PartialEq + core::fmt::Debug>(values: &[T]) {
        for (tag, value) in (0_u8..).zip(values) {
            let bytes = encoded(value);
            assert_eq!(bytes.first(), Some(&tag));
            assert_eq!(decode_all::<T>(&bytes).as_ref(), Ok(value));
            assert_eq!(decode_all::<T>(&bytes[..bytes.len() - 1]), Err(Malformed));
        }
        let unknown = [u8::try_from(values.len()).unwrap(); 200];
        assert_eq!(T::decode(&mut unknown.as_slice()), Err(Malformed));
    }
    let raise = Command::RaiseRules { to: RulesNumber::NEWEST };
    let (scope, token, to) = (name("door"), Token::new(Index::new(3)), name("bob"));
    let held = Command::MigrateHeld { scope, token, to, duration: Span::secs(1) };
    let list = Command::List { client: ANNS, holder: Some(to) };
    check(&[Command::Lease(Order::Expire), migrate("door", "bob"), raise, held, list]);
    let free_at = at_millis(7);
    check(&[
        Response::Lease(Answer::NotHeld),
        migrated(3, 4),
        Response::Waiting { free_at },
        Response::Reserved { to: name("bob"), free_at },
        Response::NotCertified,
        Response::NotListed,
        Response::RulesRaised,
        Response::Listed,
    ]);
}

/// The most by which civil clocks are off, in milliseconds.
const OFFSET: u64 = 300;

/// A client with a holder machine. Its requests and their answers take 20 ms each.
struct Client {
    name: &'static str,
    holder: Holder,
    in_flight: Vec<(u64, holder::Request, Order)>,
    answers: Vec<(u64, Input)>,
    lost_at: Option<u64>,
    held_at: Option<u64>,
}

impl Client {
    fn new(name: &'static str) -> Self {
        let config = holder::Config::beside(Span::millis(GUARD), Span::millis(OFFSET));
        let (in_flight, answers) = (Vec::new(), Vec::new());
        let holder = Holder::new(config);
        Self { name, holder, in_flight, answers, lost_at: None, held_at: None }
    }

    fn step(&mut self, now: u64, input: Input) {
        let mut out: List<Output, 3> = List::new();
        let moment = Now::mono(now * 1_000);
        self.holder.step(moment, input, &mut out).unwrap();
        let scope = name("door");
        for output in out.iter().copied() {
            match output {
                Output::AcquireNow { request } => {
                    let holder = name(self.name);
                    let order = Order::Acquire { scope, holder, duration: DURATION };
                    self.in_flight.push((now + 20, request, order));
                }
                Output::RenewNow { token, request } => {
                    self.in_flight.push((now + 20, request, Order::Renew { scope, token }));
                }
                Output::Held { .. } => self.held_at = self.held_at.or(Some(now)),
                Output::Lost { .. } => self.lost_at = Some(now),
            }
        }
    }

    /// Lets a millisecond pass. The leader's clock shows `leader`.
    fn pass(&mut self, now: u64, leader: u64, log: &mut Log) {
        for (_, request, order) in self.in_flight.extract_if(.., |(at, ..)| *at <= now) {
            let input = match (log.lease(leader, order), order) {
                (Answer::Granted { token, duration, .. }, _) => {
                    Input::Granted { request, token, duration }
                }
                (Answer::NotHeld, Order::Renew { token, .. }) => Input::NotHeld { token },
                _ => continue,
            };
            self.answers.push((now + 20, input));
        }
        let arrived: Vec<_> = self.answers.extract_if(.., |(at, _)| *at <= now).collect();
        arrived.into_iter().for_each(|(_, input)| self.step(now, input));
        self.step(now, Input::Tick);
    }
}

#[test]
fn the_old_holder_stops_before_the_new_one_begins() {
    for is_cut_off in [false, true] {
        let (mut ann, mut bob, mut log) = (Client::new("ann"), Client::new("bob"), Log::new());
        ann.step(0, Input::Acquire);
        for now in 0..30_000 {
            // The clock of the next leader is as far ahead as its followers allow.
            let leader = if now < 5_000 { now } else { now + 2 * OFFSET };
            if now == 5_000 {
                assert!(ann.held_at.is_some());
                let response = log.certified(leader, BOBS, migrate("door", "bob"));
                assert!(matches!(response, Response::Waiting { .. }));
            }
            if log.custody.due().is_some_and(|(due, _)| due <= at_millis(leader)) {
                log.apply_due(leader);
            }
            if is_cut_off && now > 5_000 {
                ann.step(now, Input::Tick);
            } else {
                ann.pass(now, leader, &mut log);
            }
            if now > 5_000 && now % 10 == 0 && bob.holder.held().is_none() {
                bob.step(now, Input::Acquire);
            }
            bob.pass(now, leader, &mut log);
            let both = ann.holder.held().is_some() && bob.holder.held().is_some();
            assert!(!both, "both hold the lease at {now} ms");
        }
        let (lost_at, held_at) = (ann.lost_at.unwrap(), bob.held_at.unwrap());
        assert!(lost_at < held_at, "{lost_at} {held_at}");
        assert_eq!(bob.lost_at, None);
    }
}

/// A process that uses a lease, until the table's time is `until`.
#[derive(Clone, Copy, Debug)]
struct User {
    scope: Name,
    holder: Name,
    token: Token,
    until: Stamp,
}

fn pick<T: Copy>(rng: &mut Rng, from: &[T]) -> T {
    from[usize::try_from(rng.below(from.len() as u64)).unwrap()]
}

/// Applies a random command of a client that keeps the rules, and notes which processes use a lease.
fn any_step(rng: &mut Rng, log: &mut Log, users: &mut Vec<User>, millis: u64) {
    let (scope, holder) = (pick(rng, &["door", "gate"]), pick(rng, &NAMES));
    let place = users.iter().position(|it| it.scope == name(scope));
    match (rng.below(8), place) {
        (0..2, _) => {
            let answer = log.acquire(millis, scope, holder);
            if let Answer::Granted { token, expires_at: until, .. } = answer {
                users.push(User { scope: name(scope), holder: name(holder), token, until });
            }
        }
        (2, Some(place)) => {
            let User { scope, token, .. } = users[place];
            match log.lease(millis, Order::Renew { scope, token }) {
                Answer::Granted { expires_at, .. } => users[place].until = expires_at,
                _ => drop(users.remove(place)),
            }
        }
        (3, Some(place)) => {
            let User { scope, token, .. } = users.remove(place);
            log.lease(millis, Order::Release { scope, token });
        }
        (2..4, None) => {
            // A process knows the token of the lease, but was not granted it.
            let token = log.custody.table().lease(&name(scope)).map_or(Token::ZERO, |it| it.token);
            let scope = name(scope);
            let order =
                pick(rng, &[Order::Renew { scope, token }, Order::Release { scope, token }]);
            let is_unclaimed = log.custody.unclaimed().any(|(unclaimed, _)| *unclaimed == scope);
            let answer = log.lease(millis, order);
            assert!(!is_unclaimed || answer == Answer::NotHeld, "{answer:?}");
        }
        (4, _) => {
            let at = log.next(Term::new(1), at_millis(millis));
            log.custody.leader_changed(at);
        }
        (5, _) => drop(log.lease(millis, Order::Expire)),
        _ => {
            let (client, speaks_for) = pick(rng, &[(ANNS, "ann"), (BOBS, "bob"), (CATS, "cat")]);
            users.retain(|it| (it.scope, it.holder) != (name(scope), name(speaks_for)));
            log.certified(millis, client, migrate(scope, holder));
        }
    }
}

#[test]
fn random_commands_never_take_away_a_lease_in_use_and_tokens_rise() {
    let (mut claims, mut migrations) = (0, 0);
    for seed in 0..100 {
        let (mut rng, mut log, mut millis) = (Rng::new(seed), Log::new(), 1_000);
        let (mut users, mut newest) = (Vec::new(), Token::ZERO);
        for _ in 0..300 {
            millis += rng.below(3_000);
            let (before, unclaimed) = (log.index, log.unclaimed().len());
            any_step(&mut rng, &mut log, &mut users, millis);
            claims += usize::from(log.unclaimed().len() < unclaimed);
            migrations += usize::from(log.unclaimed().len() > unclaimed);

            let table = log.custody.table();
            users.retain(|it| table.now() < it.until);
            for it in &users {
                let lease = table.lease(&it.scope).expect("the scope has a lease");
                assert_eq!((lease.token, lease.holder), (it.token, it.holder), "seed {seed}");
                let of_scope = users.iter().filter(|other| other.scope == it.scope);
                assert_eq!(of_scope.count(), 1, "seed {seed}");
            }
            for event in table.watch(Index::new(before)).unwrap() {
                if event.change == Change::Granted {
                    assert!(event.token > newest, "seed {seed}");
                    newest = event.token;
                }
            }
            if rng.below(10) == 0 {
                let bytes = snapshot(&log.custody);
                log.custody = Custody::with_rules(config(), BOARD, RulesNumber::FIRST);
                log.custody.restore(&bytes).unwrap();
            }
        }
    }
    assert!(claims > 500 && migrations > 500, "{claims} {migrations}");
}

#[test]
fn without_migrations_it_behaves_like_a_plain_table() {
    for seed in 0..50 {
        let (mut rng, mut log, mut millis) = (Rng::new(seed), Log::new(), 1_000);
        let mut table = Table::new(lease::Config::default(), BOARD);
        for _ in 0..200 {
            millis += rng.below(3_000);
            let (scope, holder) = (name(pick(&mut rng, &["a", "b", "c"])), name("ann"));
            let token = table.lease(&scope).map_or(Token::ZERO, |lease| lease.token);
            let order = match rng.below(8) {
                0..4 => Order::Acquire { scope, holder, duration: DURATION },
                4..6 => Order::Renew { scope, token },
                6 => Order::Release { scope, token },
                _ => Order::Expire,
            };
            let answer = log.lease(millis, order);
            let entry = EntryId::new(Term::new(1), Index::new(log.index));
            let at = Position { entry, stamp: at_millis(millis) };
            assert_eq!(answer, table.apply(at, &order), "seed {seed}");
            assert_eq!(log.custody.table(), &table, "seed {seed}");
        }
    }
}
