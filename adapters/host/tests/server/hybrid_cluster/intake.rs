//! A node has normal requests for more groups than begin in one turn.

use super::{plan, start_lying};
use quorate_host::server::Liar;
use quorate_host::service::data::{Answer, Query};
use quorate_host::service::either::Extended;
use quorate_host::service::lease;
use quorate_host::sorted::SortedMap;
use quorate_host::wire::diagnostics::{self, named_in};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::simulated::hybrid_cluster::{baton, group};
use quorate_kit::simulated::peers::open_and;
use quorate_kit::simulated::{ANN, BOB, End, World};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const AT_ONCE: u64 = 64;
const GROUPS: u64 = 72;

type Body = ReplyBody<(), Extended<lease::Answer, Answer>>;

/// Idle groups on four nodes, and a client of node 1.
struct Crowd {
    world: World,
    groups: u64,
    client: End,
    /// Node 1 sends nothing in the groups from 1 to this number.
    muted: Arc<AtomicU64>,
}

impl Crowd {
    fn new(groups: u64) -> Self {
        let mut world = World::new(plan(4, 4));
        let muted = Arc::new(AtomicU64::new(0));
        let last = Arc::clone(&muted);
        let mut liar: Option<Liar> = Some(Box::new(move |config, to, bytes| {
            let is_lost = (1..=last.load(Ordering::Relaxed)).contains(&config.node.group.id);
            Vec::from_iter((!is_lost).then(|| (to, bytes.to_vec())))
        }));
        (1..=4).for_each(|id| start_lying(&mut world, id, liar.take()));
        world
            .operate(1, |it| it.create(group(1), group(groups)).and_then(|_| it.await_all()))
            .unwrap();
        world.pass(3_000);
        Self { client: world.client(1), world, groups, muted }
    }

    /// Each group gets a read, and the first ones get no answer from other nodes.
    fn stalled(groups: u64) -> Self {
        let it = Self::new(groups);
        it.muted.store(AT_ONCE, Ordering::Relaxed);
        it.read(1..=groups);
        it
    }

    /// Lets node 1 take turns until the first groups have begun.
    fn begin(&mut self) {
        while self.awake() == 0 {
            self.world.jump(1);
            self.world.turn(1);
        }
        assert!(self.awake() <= AT_ONCE, "{}", self.awake());
    }

    /// Each request has the number of its group.
    fn read(&self, groups: RangeInclusive<u64>) {
        for number in groups {
            let query = Extended::<lease::Query, _>::Second(Query::One { name: baton() });
            let request = Request::<(), _> { number, ask: Ask::Query(query) };
            self.client.send(Kind::Request, group(number), &request);
        }
    }

    fn replies_in(&mut self, millis: u64) -> SortedMap<u64, Body> {
        self.world.pass(millis);
        let mut all = SortedMap::new();
        while let Some(it) = self.client.frame() {
            let Reply { number, body } = postcard::from_bytes(&it[frame::HEAD..]).unwrap();
            assert!(all.insert(number, body).is_none(), "request {number} has two replies");
        }
        all
    }

    fn answers_in(&mut self, millis: u64) -> u64 {
        self.replies_in(millis).values().filter(|it| matches!(it, Body::Answer(_))).count() as u64
    }

    fn awake(&self) -> u64 {
        let all = (1..=self.groups).filter_map(|it| self.world[1].server.raft_in(group(it)));
        all.filter(|it| !it.is_quiesced()).count() as u64
    }
}

#[test]
fn groups_for_which_a_turn_has_no_room_stay_quiesced_and_are_answered_later() {
    let mut it = Crowd::new(GROUPS);
    it.read(1..=GROUPS);
    it.begin();
    assert_eq!(it.answers_in(20), GROUPS);
    assert_eq!((it.replies_in(6_000).len(), it.awake()), (0, 0));
}

#[test]
fn groups_that_wait_for_answers_keep_no_other_from_beginning() {
    let mut it = Crowd::stalled(GROUPS);
    let early = it.replies_in(20);
    assert!((AT_ONCE + 1..=GROUPS).all(|it| matches!(early.get(&it), Some(Body::Answer(_)))));
    // A stalled read ends when its member asks for votes, which eight do at a time.
    assert_eq!(early.len() + it.replies_in(2_600).len(), GROUPS as usize);
}

#[test]
fn a_node_that_stops_answers_the_requests_that_wait() {
    let mut it = Crowd::stalled(GROUPS);
    it.begin();
    it.world.stop(1);
    assert_eq!(it.replies_in(3_000).len(), GROUPS as usize);
    assert_eq!(it.world[1].stopped, Some(Ok(())));
}

#[test]
fn the_requests_of_removed_groups_are_answered() {
    let mut it = Crowd::stalled(GROUPS);
    it.begin();
    it.world.operate(1, |it| it.remove(group(1), group(GROUPS - 1))).unwrap();
    let all = it.replies_in(10);
    assert_eq!(all.len(), GROUPS as usize);
    assert!(matches!(all[&GROUPS], Body::Answer(_)));
}

/// The answers to such questions are texts in `Busy` too.
#[test]
fn a_refusal_is_not_taken_for_the_answer_to_a_question() {
    let mut it = Crowd::stalled(GROUPS);
    (0..1_024).for_each(|_| it.read(GROUPS..=GROUPS));
    it.client.put(&diagnostics::request(group(GROUPS)).unwrap());
    it.world.pass(5);
    let mut refused = 0;
    let mut answers = Vec::new();
    while let Some(frame) = it.client.frame() {
        match postcard::from_bytes::<Reply<(), ()>>(&frame[frame::HEAD..]).unwrap() {
            Reply { number: GROUPS, body: ReplyBody::Busy(_) } => refused += 1,
            Reply { number: ..=GROUPS, .. } => {}
            Reply { body, .. } => answers.push(body),
        }
    }
    assert_eq!((refused, answers.len()), (1, 1));
    assert_eq!(named_in(answers.remove(0)), None);
    assert_eq!(it.world.figure_in(1, GROUPS, "council_view"), 0);
}

#[test]
fn a_follower_that_has_redirected_a_client_in_a_crowd_wakes_within_a_sweep() {
    const GROUPS: u64 = 140;
    let mut it = Crowd::new(GROUPS);
    for number in 1..=GROUPS {
        it.client.put(&open_and(group(number), 1, ())[0]);
    }
    let (mut unwoken, mut at_first) = (Vec::from_iter(1..=GROUPS), 0);
    for step in 0..5_010 {
        let world = &mut it.world;
        world.jump(1);
        world.turn(1);
        unwoken.retain(|it| world[1].server.raft_in(group(*it)).unwrap().is_quiesced());
        world.settle();
        at_first = if step == 20 { unwoken.len() } else { at_first };
    }
    assert!(at_first > 64 && unwoken.is_empty(), "{at_first}, then {unwoken:?}");
    assert_eq!(it.client.count(), GROUPS as usize);
}

#[test]
fn a_step_of_the_clocks_reaches_more_groups_than_one_sweep_has() {
    let world = &mut Crowd::new(130).world;
    assert!(world.acquires(ANN, 1) && world.acquires(ANN, 130));
    world.pass(2_000);
    world.set_forward += crate::clock_steps::TWO_HOURS;
    world.pass(200);
    world.restart_each(1..=4);
    world.pass(5_000);
    assert!(!world.acquires(BOB, 1) && !world.acquires(BOB, 130));
}
