//! A primary cannot choose the time of a state that measures it, and a slow one is not taken for a liar.

use super::*;

type Timed = Group<false, true>;

fn has_answered(group: &Timed) -> bool {
    (1..4).any(|slot| group.replies(slot, 1) > 0)
}

/// Gives a request to these members. What they send stays in the network.
fn give(group: &mut Timed, to: &[u8], request: &TestRequest) {
    for slot in to {
        group.deliver(Slot::new(*slot), *slot, &Packet::Request(request.clone())).unwrap();
    }
}

#[test]
fn a_primary_dates_a_request_back_by_the_offset_of_clocks_and_no_more() {
    for (back, is_taken) in [(250, true), (251, false), (1_200, false)] {
        let mut group = Timed::start();
        group.first_ahead = -1_000 * back;
        let sent = group.wall().as_millis();
        group.send_request(&add(1, 1, 1));
        assert_eq!(has_answered(&group), is_taken, "{back} ms");
        group.pass(Span::secs(5));
        assert_eq!(group.member(1).state().total, 1, "{back} ms");
        assert!(group.member(1).at().stamp.millis() >= sent - 250, "{back} ms");
    }
}

#[test]
fn only_a_state_that_ignores_time_takes_a_proposal_of_any_age() {
    fn is_taken<const IGNORES_TIME: bool, const MEASURES_TIME: bool>() -> bool {
        let mut group = Group::<IGNORES_TIME, MEASURES_TIME>::start();
        group.first_ahead = -60_000_000;
        group.send_request(&add(1, 1, 1));
        group.member(1).state().total == 1
    }
    assert!(is_taken::<true, false>());
    assert!(!is_taken::<false, false>() && !is_taken::<true, true>());
}

/// The charter of a hybrid group below rules 7 is such a state.
#[test]
fn a_steady_council_whose_state_ignores_time_needs_no_wall_clock() {
    let mut group = Group::<true>::start();
    let mut primary = group.members.remove(0).with_steady_clock();
    let now = Now { mono: Instant::from_micros(group.now), wall: None };
    let requests = [add(1, 1, 1)];
    let digest = digest_of(&requests);
    primary.step(now, Input::Request { digest, request: &requests[0] }, &mut Vec::new()).unwrap();
    assert_eq!(primary.to_propose().count(), 1);
    let proposal = Input::Propose { digest, requests: &requests };
    assert_eq!(primary.step(now, proposal, &mut Vec::new()), Ok(()));
}

#[test]
fn a_stamp_that_is_ahead_is_committed_when_the_clocks_reach_it() {
    let mut group = Timed::start();
    group.first_ahead = 240_000;
    group.send_request(&add(1, 1, 1));
    group.pass(Span::millis(239));
    assert!(!has_answered(&group));
    group.pass(Span::millis(1));
    assert!(has_answered(&group));
}

#[test]
fn a_slow_proposal_counts_if_one_backup_knew_its_request() {
    for (to, is_taken) in [(&[0, 1][..], true), (&[0], false)] {
        let mut group = Timed::start();
        group.disconnected = Members::only(Slot::new(3));
        give(&mut group, to, &add(1, 1, 1));
        group.now += 900_000;
        group.deliver_all();
        assert_eq!(has_answered(&group), is_taken, "{to:?}");
    }
}

#[test]
fn the_later_of_two_requests_with_one_number_counts() {
    let (mut group, request) = (Timed::start(), add(1, 1, 1));
    give(&mut group, &[0, 1, 2, 3], &request);
    group.now += 900_000;
    for slot in 1..4 {
        group.step(slot, Input::Request { digest: name(b"twin"), request: &request }).unwrap();
    }
    group.deliver_all();
    assert!(!has_answered(&group));
}

#[test]
fn on_a_slow_network_a_client_that_tells_only_the_primary_stops_no_other() {
    let mut group = Timed::start();
    // Each message takes 600 ms, and each batch has a request that no backup knows.
    for round in 1..200 {
        for slot in 0..4 {
            give(&mut group, &[slot], &add(10 + u64::from(slot), round, 0));
            give(&mut group, &[slot], &add(1, 1, 1));
            group.step(slot, Input::Tick).unwrap();
        }
        group.now += 600_000;
        for (from, to, packet) in core::mem::take(&mut group.network) {
            group.deliver(from, to.number(), &packet).unwrap();
        }
        if has_answered(&group) {
            return;
        }
    }
    panic!("no answer in two minutes");
}
