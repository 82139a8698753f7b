//! Fetches that last many turns. Member 0 fetches, and asks members 2, 3 and 1 in this order. Each answer has one entry, so the delay
//! of a source's answers sets its rate.

use super::fetching::compacted_while_down;
use super::states::{ANN, Size};
use super::world::{Packet, World};
use quorate::codec::Codec;
use quorate::group::{Fetch, Mode, Segment};
use quorate::id::{Index, Term};
use quorate::limits::SERVER;
use quorate::replica::{Body, Entry};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// A request, as its source sees it.
#[derive(Clone, Copy)]
struct Asked {
    source: usize,
    /// The milliseconds since the fetch began.
    millis: u64,
    /// How many entries after the member's commit index the request begins. `None` if it begins before that index.
    progress: Option<u64>,
}

/// What a source answers, and after how many milliseconds.
#[derive(Clone, Copy)]
enum Reply {
    Nothing,
    True(u64),
    FalsePayload(u64),
    FalseTerm(u64),
    /// The true answer, but only once another source is asked, and again for each further request to another source.
    AfterItsTurn,
}

/// Member 0 has committed some entries of the epoch, and lacks so many commands of two entries each.
fn behind_by(commands: u64) -> World<Size> {
    let mut world = World::new(SERVER, Size::default).electing();
    world.critical(ANN, 1);
    world.run(1_000);
    assert!(world.submit(2));
    world.run(200);
    world.passes = Box::new(|_, to, packet| !(to == 0 && matches!(packet, Packet::Raft(..))));
    world.run(1_000);
    for _ in 0..commands {
        assert!(world.submit(2));
        world.run(3);
    }
    world
}

/// The head of an answer with one entry.
fn segment_of_one(request: Fetch, term: Term) -> Segment {
    let mut segment = Segment::decode(&mut &[0; 64][..]).unwrap();
    segment.epoch = request.epoch;
    segment.after = request.after;
    segment.term = term;
    segment.count = 1;
    segment
}

fn answer(world: &mut World<Size>, source: usize, request: Fetch, reply: Reply) {
    let replica = world.groups[source].replica();
    let log = replica.raft().log();
    let next = request.after.index.next();
    let Some(term) = log.term_at(next) else { return };
    let mut entries: Vec<_> = replica.entries(next, next).cloned().collect();
    let mut segment = segment_of_one(request, term);
    let delay = match reply {
        Reply::True(delay) if log.contains(request.after) => delay,
        Reply::True(_) | Reply::Nothing | Reply::AfterItsTurn => return,
        Reply::FalsePayload(delay) => {
            entries[0].body = Body::Due(7);
            delay
        }
        Reply::FalseTerm(delay) => {
            segment.term = if term.is_certified() { term } else { term.next().unwrap() };
            delay
        }
    };
    world.flights.push_back((world.millis + delay, source, 0, Packet::Segment(segment, entries)));
}

/// Ends the epoch, and lets the sources reply until member 0 takes part again. Returns how many entries it has received and then given up.
/// `None` if it does not take part within so many seconds.
fn fetch(
    mut world: World<Size>,
    seconds: u64,
    mut reply: impl FnMut(Asked) -> Reply,
) -> Option<u64> {
    let requests = Rc::new(RefCell::new(Vec::new()));
    let caught = Rc::clone(&requests);
    world.passes = Box::new(move |from, to, packet| match packet {
        Packet::Fetch(request) if from == 0 && request.epoch > 0 => {
            caught.borrow_mut().push((to, *request));
            false
        }
        Packet::Raft(..) => to != 0,
        _ => true,
    });
    let commit = world.groups[0].replica().raft().commit();
    let epoch = world.groups[0].replica().raft().term().epoch();
    let mut reached = Index::ZERO;
    let mut given_up = 0;
    let mut withheld = None;
    world.critical(ANN, 3);
    for millis in 0..seconds * 1_000 {
        world.run(1);
        for (source, request) in requests.take() {
            let index = request.after.index;
            given_up += reached.above(index.max(commit));
            reached = index;
            let progress = index.number().checked_sub(commit.number());
            let reply = reply(Asked { source, millis, progress });
            answer(&mut world, source, request, reply);
            if matches!(reply, Reply::AfterItsTurn) {
                withheld = Some((source, request));
            } else if let Some((liar, request)) = withheld.filter(|it| it.0 != source) {
                answer(&mut world, liar, request, Reply::True(1));
            }
        }
        let member = &world.groups[0];
        if member.mode() == Mode::Open && member.replica().raft().term().epoch() > epoch {
            assert!(member.replica().state() == world.groups[1].replica().state());
            return Some(given_up);
        }
    }
    None
}

/// The members are compared again after 1, 4 and 16 kept turns, and the first member's turn then brings nothing.
#[test]
fn a_source_that_dies_after_its_turn_costs_no_entries() {
    let reply = |it: Asked| match it.source {
        2 if it.millis > 5_000 => Reply::Nothing,
        _ => Reply::True(20),
    };
    let given_up = fetch(behind_by(400), 120, reply);
    assert_eq!(given_up, Some(0));
}

/// Member 3 is less than half as fast as member 2, so it passes each of its turns on to the dead member.
#[test]
fn a_dead_source_after_a_slow_one_costs_no_entries() {
    let reply = |it: Asked| match it.source {
        2 => Reply::True(20),
        3 => Reply::True(60),
        _ => Reply::Nothing,
    };
    let given_up = fetch(behind_by(200), 120, reply);
    assert_eq!(given_up, Some(0));
}

/// Member 3 passes each of its turns on to the liar. So only an attempt in which member 2 sends all can succeed, and that takes 500 waits.
#[test]
fn turns_grow_until_one_correct_source_can_send_everything() {
    let reply = |it: Asked| match it.source {
        2 => Reply::True(50),
        3 => Reply::True(140),
        _ => Reply::FalsePayload(1),
    };
    assert!(fetch(behind_by(750), 400, reply).is_some());
}

/// The longest wait is 600 ms. A long entry needs more on a narrow link.
#[test]
fn a_fetch_ends_although_each_answer_takes_longer_than_the_longest_wait() {
    for delay in [1_350, 3_000] {
        let given_up = fetch(behind_by(2), 120, |_| Reply::True(delay));
        assert!(given_up.is_some(), "answers take {delay} ms");
    }
}

/// No correct source can continue the liar's entries, and the liar alone would need 56 s.
#[test]
fn a_slow_liar_with_false_terms_sets_no_pace() {
    for liar in 1..4 {
        let reply =
            |it: Asked| if it.source == liar { Reply::FalseTerm(140) } else { Reply::True(5) };
        assert!(fetch(behind_by(200), 10, reply).is_some(), "member {liar} lies");
    }
}

/// The sources stand in for a log that a lying leader has filled: an attempt from the commit index gets one entry and no more. Only
/// an attempt that begins earlier replaces the leader's entries.
#[test]
fn a_member_distrusts_its_commit_index_after_five_excused_attempts() {
    let mut trusting = 0;
    let mut has_gone_back = false;
    let reply = |it: Asked| {
        has_gone_back |= it.progress.is_none();
        let is_trusting = !has_gone_back && it.progress == Some(0);
        trusting += u32::from(is_trusting);
        if has_gone_back || is_trusting { Reply::True(1) } else { Reply::Nothing }
    };
    assert!(fetch(behind_by(5), 120, reply).is_some());
    assert_eq!(trusting, 6);
}

/// The turns of three sources take 450 ms, so some of these answers come in a later turn of their own source.
#[test]
fn a_fetch_from_the_only_source_with_the_entries_ends_whatever_its_delay() {
    for delay in [149, 150, 151, 450, 500, 600, 900] {
        for other in [Reply::Nothing, Reply::FalsePayload(1), Reply::AfterItsTurn] {
            let reply = |it: Asked| [other, Reply::True(delay), Reply::Nothing][it.source - 1];
            assert!(fetch(behind_by(1), 120, reply).is_some(), "answers take {delay} ms");
        }
    }
}

/// The liar answers twice after each of its turns.
#[test]
fn late_and_repeated_answers_lengthen_only_the_turns_of_their_source() {
    for liar in 1..4 {
        let mut turns: Vec<Asked> = Vec::new();
        let reply = |it: Asked| {
            if turns.last().is_none_or(|last| last.source != it.source) {
                turns.push(it);
            }
            if it.source == liar { Reply::AfterItsTurn } else { Reply::Nothing }
        };
        assert_eq!(fetch(behind_by(1), 8, reply), None);
        for source in 1..4 {
            let own = turns.windows(2).filter(|it| it[0].source == source);
            let lengths: Vec<_> = own.map(|it| it[1].millis - it[0].millis).take(4).collect();
            let expected = if source == liar { [150, 300, 600, 1_200] } else { [150; 4] };
            assert_eq!(lengths, expected, "member {source}, while member {liar} lies");
        }
    }
}

/// Beside the liar's first turn the correct sources seem slow, so they pass on about 30 turns. They need 15 s for the other entries.
#[test]
fn a_liar_that_is_fast_once_and_then_late_does_not_stall_a_fetch() {
    let reply = |it: Asked| match it.source {
        2 if it.progress < Some(100) => Reply::True(1),
        2 => Reply::AfterItsTurn,
        _ => Reply::True(100),
    };
    assert_eq!(fetch(behind_by(100), 60, reply), Some(0));
}

/// Member 2 needs a turn of 4 s, and member 3 lacks the entries. The liar's turns must not grow faster than those of member 2.
#[test]
fn a_late_liar_does_not_stall_a_fetch_from_the_only_source_with_the_entries() {
    for faulty in [Reply::Nothing, Reply::AfterItsTurn] {
        let reply = |it: Asked| [faulty, Reply::True(20), Reply::Nothing][it.source - 1];
        assert!(fetch(behind_by(100), 60, reply).is_some());
    }
}

/// The others have only a state for member 0, and its requests for that are lost. The liar begins each third attempt with one false entry,
/// so the attempts become ever longer. A minute has 400 election timeouts.
#[test]
fn long_attempts_to_fetch_entries_do_not_keep_a_member_from_asking_for_its_state() {
    let mut world = compacted_while_down();
    let requests = Rc::new(RefCell::new(Vec::new()));
    let caught = Rc::clone(&requests);
    let requests_for_state = Rc::new(Cell::new(0));
    let counted = Rc::clone(&requests_for_state);
    world.passes = Box::new(move |from, to, packet| {
        match packet {
            _ if from != 0 || to != 2 => {}
            Packet::NeedState(_) => counted.set(counted.get() + 1),
            Packet::Fetch(request) => caught.borrow_mut().push(*request),
            _ => {}
        }
        from != 0
    });
    world.is_up[0] = true;
    world.tell_charter();
    let held = world.groups[0].replica().raft().log().last().index;
    for _ in 0..60_000 {
        world.run(1);
        for request in requests.take().into_iter().filter(|it| it.after.index <= held) {
            let entry = Entry { stamp: world.stamp(), body: Body::Due(7) };
            let segment = segment_of_one(request, request.after.term.next().unwrap());
            world.deliver(2, 0, Packet::Segment(segment, vec![entry]));
        }
    }
    assert!(requests_for_state.get() > 100, "{requests_for_state:?}");
}
