//! A client with many requests under way.

use super::*;
use quorate::__private::sandbox::{Disk, Route};
use quorate::id::{ClientId, NodeId};
use quorate::limits::Limit;
use quorate::member::client::pool::{Input, Output};
use quorate::member::client::{Pool, Refusal};
use quorate::member::{Config, ConfigError, Keys, NoKeys};
use quorate::{Machine, Refused};
use std::collections::BTreeMap;

/// The pool's place in routes. The sandbox has no client there.
const PLACE: usize = 99;
const ADD: Command = Command::Stock(1);

/// A group, and a pool that sends to it.
struct World<M: Mode, K> {
    group: Sandbox<M>,
    pool: Pool<Shop, K>,
    asked: u64,
    outcomes: BTreeMap<u64, Outcome<u64>>,
    sent: usize,
}

impl<M: ShopMode, K: Keys> World<M, K> {
    fn new(group: Sandbox<M>, pool: Pool<Shop, K>) -> Self {
        Self { group, pool, asked: 0, outcomes: BTreeMap::new(), sent: 0 }
    }

    fn step(&mut self, input: Input<'_, Command>) -> Result<(), Refused> {
        let now = self.group.now;
        for output in self.pool.step_vec(now, input)? {
            match output {
                Output::Send { to, bytes } => {
                    self.sent += 1;
                    self.group.send(
                        Route::Request(PLACE, to.number() as usize - 1),
                        &bytes,
                        now.mono,
                    );
                }
                Output::Done { number, outcome } => {
                    assert_eq!(self.outcomes.insert(number, outcome), None, "{number} ends twice");
                }
                other => panic!("{other:?}"),
            }
        }
        assert!(self.pool.deadline().is_none_or(|it| it > now.mono));
        assert_eq!(self.pool.deadline().is_some(), self.pool.under_way() > 0);
        Ok(())
    }

    /// Begins a request, and returns its number.
    fn ask(&mut self, request: &Request<Command>) -> Result<u64, Refused> {
        let number = self.asked;
        self.step(Input::Ask { number, request })?;
        self.asked += 1;
        Ok(number)
    }

    fn advance(&mut self) {
        let end = self.pool.deadline().expect("a request is under way");
        self.group.next_moment(end);
        loop {
            let now = self.group.now.mono;
            let first = self.group.flights.first_entry().filter(|it| it.key().0 < now);
            if let Some(flight) = first
                && let Route::Answer(from, PLACE) = flight.get().0
            {
                let bytes = &flight.remove().1;
                self.step(Input::Answer { from: self.group.node_at(from), bytes }).unwrap();
            } else if !self.group.take_turn() {
                break;
            }
        }
        if self.pool.deadline().is_some_and(|it| it <= self.group.now.mono) {
            self.step(Input::Tick).unwrap();
        }
    }

    /// Begins a request as soon as there is room for it.
    fn send(&mut self, request: &Request<Command>) -> u64 {
        while !self.pool.has_room_for(request) {
            self.advance();
        }
        self.ask(request).unwrap()
    }

    /// Waits for all outcomes, and takes them in the order of their requests.
    fn finish(&mut self) -> Vec<Outcome<u64>> {
        while self.pool.under_way() > 0 {
            self.advance();
        }
        std::mem::take(&mut self.outcomes).into_values().collect()
    }

    /// The responses to so many requests, from the lowest.
    #[track_caller]
    fn responses(&mut self, request: &Request<Command>, count: usize) -> Vec<u64> {
        (0..count).for_each(|_| _ = self.send(request));
        let mut all = Vec::from_iter(self.finish().into_iter().map(response));
        all.sort_unstable();
        all
    }
}

#[track_caller]
fn response(outcome: Outcome<u64>) -> u64 {
    let Outcome::Done(it) = outcome else { panic!("{outcome:?}") };
    it
}

fn keyless<M: ShopMode>(requests: usize) -> World<M, NoKeys> {
    let mut group = Sandbox::<M>::new(&Sandbox::<M>::config(3), Shop::default(), 1).unwrap();
    assert_eq!(stock(&mut group, 0), Outcome::Done(0));
    let pool = Pool::new(&group.config, requests, 1).unwrap();
    World::new(group, pool)
}

fn keys(count: u64) -> impl Iterator<Item = (ClientId, TestKeys)> {
    (2_001..).take(count as usize).map(|id| (ClientId::new(id), TestKeys::of(id).unwrap()))
}

fn hybrid(config: Config, requests: usize, ids: u64) -> World<Full, TestKeys> {
    let config = keys(ids).fold(config, |it, (id, key)| it.with_client(id, key.public()));
    let mut group = started(&config, 1);
    assert_eq!(stock(&mut group, 0), Outcome::Done(0));
    World::new(group, Pool::new(&config, requests, 1).unwrap().with_keys(keys(ids)).unwrap())
}

#[test]
fn each_command_takes_effect_once_although_datagrams_are_lost_and_the_leader_crashes() {
    let mut world = keyless::<Plain>(300);
    world.group.faults = LOSSY;
    for nth in 1..=2_000 {
        world.send(&Request::Normal(ADD));
        if nth == 1_000 {
            let at = leader(&world.group);
            world.group.crash(at);
        }
    }
    let mut all = Vec::from_iter(world.finish().into_iter().map(response));
    all.sort_unstable();
    assert_eq!(all, Vec::from_iter(1..=2_000));
    assert_reaches(&mut world.group, 2, [2_000, 0, 0]);
}

#[test]
fn commands_and_queries_of_all_kinds_are_under_way_together() {
    let mut world = hybrid(Sandbox::<Full>::config(4), 40, 8);
    world.group.faults = LOSSY;
    let show = Command::Stock(0);
    let requests = [
        Request::Normal(ADD),
        Request::Critical(ADD),
        Request::Anyway(ADD),
        Request::Query(show.clone()),
        Request::StaleQuery(show.clone()),
        Request::CertifiedQuery(show),
    ];
    let mut shown_before = Vec::new();
    for request in requests.iter().cycle().take(600) {
        world.send(request);
        let is_linearizable = |it: &(&u64, _)| it.0 % 6 < 4;
        let shown = world.outcomes.iter().filter(is_linearizable).map(|it| response(*it.1));
        shown_before.push(shown.max().unwrap_or(0));
    }
    let all = Vec::from_iter(world.finish().into_iter().map(response));
    let mut of_commands = Vec::from_iter(all.chunks(6).flat_map(|it| &it[..3]).copied());
    of_commands.sort_unstable();
    assert_eq!(of_commands, Vec::from_iter(1..=300));
    for query in (3..600).step_by(6) {
        assert!((shown_before[query]..=300).contains(&all[query]), "{query}");
    }
}

#[test]
fn changes_without_a_quorum_are_each_applied_and_merged() {
    let mut world = keyless::<Merging<Plain>>(20);
    (0..3).for_each(|at| world.group.hosts[at].sides = 1 << at);
    assert!(world.group.run_until(Span::secs(60), |it| it.members().all(Member::is_degraded)));
    (0..60).for_each(|nth| _ = world.send(&Request::Anyway(Command::Like(nth.to_string()))));
    assert_eq!(world.finish(), [Outcome::Unmerged(0); 60]);
    world.group.hosts.iter_mut().for_each(|it| it.sides = 1);
    assert_reaches(&mut world.group, 3, [0, 0, 60]);
}

#[test]
fn a_refused_request_changes_nothing() {
    let mut world = hybrid(Sandbox::<Full>::config(4), 3, 2);
    let full = Refused::Full(Limit::Requests);
    let refusal = |world: &mut World<Full, TestKeys>, request| {
        let before = format!("{:?}", world.pool);
        let why = world.ask(&request).unwrap_err();
        assert!(format!("{:?}", world.pool) == before);
        why
    };
    let long = Request::Normal(Command::Like("x".repeat(1_000)));
    assert_eq!(refusal(&mut world, long), Refused::Full(Limit::BatchBytes));
    assert_eq!(refusal(&mut world, Request::Remove(NodeId::new(1))), Refused::Meaningless);
    (0..3).for_each(|_| _ = world.ask(&Request::Normal(ADD)).unwrap());
    assert_eq!(refusal(&mut world, Request::Query(Command::Stock(0))), full);
    (0..2).for_each(|_| _ = world.ask(&Request::Critical(ADD)).unwrap());
    assert_eq!(refusal(&mut world, Request::Critical(ADD)), full);
    assert_eq!(world.finish().len(), 5);
    assert_eq!(world.responses(&Request::Normal(ADD), 3), [6, 7, 8]);
    assert_eq!(keyless::<Plain>(1).ask(&Request::Critical(ADD)), Err(Refused::Meaningless));
}

#[test]
fn a_pool_has_at_most_as_many_requests_as_sessions_and_each_id_once() {
    let config = Sandbox::<Full>::config(4).with_limits(Limits { sessions: 64, ..SERVER });
    let pool = |requests| Pool::<Shop>::new(&config, requests, 1);
    let wrong = Some(ConfigError::Pool);
    assert_eq!([0, 1, 64, 65].map(|it| pool(it).err()), [wrong, None, None, wrong]);
    let error = |keys: Vec<_>| pool(1).unwrap().with_keys::<TestKeys>(keys).err();
    assert_eq!([0, 4_096, 4_097].map(|it| error(keys(it).collect())), [wrong, None, wrong]);
    assert_eq!(error(keys(2).chain(keys(1)).collect()), wrong);
    assert_eq!(error(vec![(quorate::group::OPERATOR, TestKeys::of(1).unwrap())]), wrong);
    let of_raft = Pool::<Shop>::new(&Sandbox::<Plain>::config(4), 1, 1).unwrap();
    assert_eq!(of_raft.with_keys(keys(1)).err(), Some(ConfigError::Keys));
}

#[test]
fn the_largest_pool_fills_the_sessions_of_its_group() {
    let mut world = keyless::<Plain>(SERVER.sessions);
    let count = 2 * SERVER.sessions;
    assert_eq!(world.responses(&Request::Normal(ADD), count), Vec::from_iter(1..=count as u64));
}

#[test]
fn each_request_ends_in_time_without_a_group() {
    let mut world = keyless::<Plain>(50);
    world.pool = world.pool.with_timeout(Span::secs(2));
    (0..3).for_each(|at| world.group.crash(at));
    let began = world.group.now.mono;
    (0..50).for_each(|_| _ = world.send(&Request::Normal(ADD)));
    for bytes in [&[][..], &[0; 17], &[0xff; 40]] {
        world.step(Input::Answer { from: NodeId::new(1), bytes }).unwrap();
    }
    assert_eq!(world.finish(), [Outcome::Refused(Refusal::Unavailable); 50]);
    assert!(world.group.now.mono.since(began) < Span::millis(2_001));
}

#[test]
fn a_steady_request_takes_one_datagram() {
    let mut world = keyless::<Plain>(100);
    world.responses(&Request::Normal(ADD), 100);
    world.sent = 0;
    world.responses(&Request::Normal(ADD), 1_000);
    world.responses(&Request::Query(Command::Stock(0)), 1_000);
    assert_eq!(world.sent, 2_000);
}

#[test]
fn only_one_request_waits_for_a_dead_leader() {
    let mut world = keyless::<Plain>(100);
    world.responses(&Request::Normal(ADD), 100);
    let at = leader(&world.group);
    world.group.crash(at);
    assert_eq!(world.responses(&Request::Normal(ADD), 1), [101]);
    let began = world.group.now.mono;
    assert_eq!(world.responses(&Request::Normal(ADD), 100), Vec::from_iter(102..=201));
    assert!(world.group.now.mono.since(began) < Span::millis(100));
}

#[test]
fn idle_clients_of_a_pool_follow_the_replacement_of_all_raft_members() {
    let mut world = keyless::<Plain>(10);
    for old in 1..=3 {
        let group = &mut world.group;
        let at = group.add_host(NodeId::new(old + 3), Disk::default()).unwrap();
        let votes =
            |it: &Sandbox<Plain>, node| member(it, at).voters().any(|it| it.number() == node);
        assert!(group.run_until(Span::secs(60), |it| votes(it, old + 3)));
        group.step(at, quorate::member::Input::Remove(NodeId::new(old))).unwrap();
        assert!(group.run_until(Span::secs(60), |it| !votes(it, old)));
        group.run(Span::secs(2));
        assert_eq!(world.responses(&Request::Normal(ADD), 1), [old]);
    }
    let at = 3 + world.group.hosts[3..]
        .iter()
        .position(|host| host.member.as_ref().is_some_and(|it| it.leader() == Some(host.node)))
        .unwrap();
    world.group.crash(at);
    assert_eq!(world.responses(&Request::Normal(ADD), 10), Vec::from_iter(4..=13));
}

/// Replaces a founder of four by the node whose id is higher by four.
fn replace_founder(group: &mut Sandbox<Full>, nth: u64) {
    let [old, new] = [nth, nth + 4].map(NodeId::new);
    let key = TestKeys::of(nth + 4).unwrap().public();
    group.add_host(new, Disk::default()).unwrap();
    group.users[OPERATOR] = group.new_user(OPERATOR).unwrap();
    assert_eq!(group.ask(OPERATOR, &Request::Replace { old, new, key }), Ok(Outcome::Changed));
    let at = nth as usize - 1;
    assert!(group.run_until(Span::secs(60), |it| member(it, at).status() == Status::Left));
    let contacts = (nth + 1..=nth + 4).map(Sandbox::<Full>::node);
    group.config = group.config.clone().with_contacts(contacts);
    group.run(Span::secs(1));
}

#[test]
fn idle_clients_of_a_pool_follow_the_replacement_of_all_hybrid_members() {
    let mut world = hybrid(Sandbox::<Full>::config(4), 5, 5);
    world.group.run(Span::secs(5));
    for nth in 1..=4 {
        replace_founder(&mut world.group, nth);
        assert_eq!(world.responses(&Request::Critical(ADD), 1), [nth]);
    }
    assert_eq!(world.responses(&Request::Normal(ADD), 5), Vec::from_iter(5..=9));
    assert_eq!(world.responses(&Request::Critical(ADD), 5), Vec::from_iter(10..=14));
}

#[test]
fn a_pool_with_keys_follows_the_members_although_it_signs_nothing() {
    let mut world = hybrid(Sandbox::<Full>::config(4), 5, 1);
    world.group.run(Span::secs(5));
    for nth in 1..=4 {
        replace_founder(&mut world.group, nth);
        for _ in 0..5 {
            assert_eq!(world.responses(&Request::Query(Command::Stock(0)), 5), [0; 5], "{nth}");
            world.group.run(Span::secs(1));
        }
    }
    assert_eq!(world.responses(&Request::CertifiedQuery(Command::Stock(0)), 1), [0]);
}

#[test]
fn a_pool_with_a_short_timeout_leaves_a_dead_member() {
    let mut world = keyless::<Plain>(1);
    world.pool = world.pool.with_timeout(Span::millis(200));
    assert_eq!(world.responses(&Request::Normal(ADD), 1), [1]);
    let at = leader(&world.group);
    world.group.crash(at);
    world.group.run(Span::secs(2));
    world.send(&Request::Normal(ADD));
    assert_eq!(world.finish(), [Outcome::Refused(Refusal::Unavailable)]);
    assert_eq!(world.responses(&Request::Normal(ADD), 1), [2]);
}
