//! View changes in PBFT. There are no reads without ordering at this level.

use super::support::*;

/// Delivers the view-change messages of these members for a view.
fn leave(c: &mut Alone, from: impl IntoIterator<Item = u8>, view: u64) {
    for from in from {
        let change = change(view, []);
        let _ = c.step(Input::ViewChange {
            change: Verified::attest(Slot::new(from), &change),
            is_here: true,
        });
    }
}

/// Delivers a new-view message without any prepared value.
fn new_view(c: &mut Alone, view: u64) {
    new_view_by(c, view, [1, 2, 3]);
}

/// Delivers a new-view message with the view changes of these members.
fn new_view_by(c: &mut Alone, view: u64, leavers: [u8; 3]) {
    let changes = leavers.map(|it| (Slot::new(it), change(view, [])));
    let from = c.machine.primary_of(View::new(view));
    let new_view = NewView { view: View::new(view), changes: &changes };
    let _ = c.step(Input::NewView(Verified::attest(from, new_view)));
}

fn view(c: &Alone) -> u64 {
    c.machine.view().number()
}

// raijin#18: old view changes moved a member from view 5 back to view 1.
#[test]
fn late_view_changes_do_not_move_a_member_to_an_earlier_view() {
    let mut c = Alone::new(4, 0);
    leave(&mut c, [3], 2);
    leave(&mut c, [1, 2], 5);
    assert_eq!(view(&c), 5);
    c.pass(Span::millis(200));
    let tells = |it: &Output| match it {
        Output::Send { message: Message::Status(it), .. } if it.view == View::new(5) => {
            Some(it.changes)
        }
        _ => None,
    };
    let told = c.outputs.iter().find_map(tells);
    assert_eq!(told, Some(members([0, 1, 2])), "the members that have left for this view");
    leave(&mut c, [1, 2, 3], 2);
    new_view(&mut c, 3);
    assert_eq!((view(&c), c.machine.is_active()), (5, false));
    new_view(&mut c, 5);
    leave(&mut c, [1, 2, 3], 4);
    new_view(&mut c, 4);
    new_view_by(&mut c, 4, [0, 2, 3]);
    assert_eq!((view(&c), c.machine.is_active()), (5, true));
    assert_eq!(
        c.evidence(),
        [],
        "new-view messages of different views do not contradict each other"
    );
}

// FISCO-BCOS#2211, #2312: a single view change for view 2^60 moved all members there, or overflowed.
#[test]
fn one_view_change_for_a_distant_view_moves_no_member() {
    let mut c = Alone::new(4, 0);
    leave(&mut c, [3], u64::MAX);
    assert_eq!(view(&c), 0, "one member may be faulty");
    leave(&mut c, [1], 1);
    assert_eq!(view(&c), 1, "the lowest view that a correct member has left for");
    assert_eq!(c.machine.primary_of(View::new(u64::MAX)), Slot::new(3));

    let mut c = Alone::new(4, 0);
    for (from, next) in [(3, 5), (3, 3), (1, 4)] {
        leave(&mut c, [from], next);
    }
    assert_eq!(view(&c), 4, "an older view change does not replace a newer one");

    let mut c = Alone::new(7, 0);
    leave(&mut c, [5, 6], 1 << 60);
    leave(&mut c, [1], 7);
    assert_eq!(view(&c), 7, "two of seven members may be faulty");
}

/// Ticks the member at each deadline. A later tick would count as a pause, which restarts the timers.
fn assert_time_passes(c: &mut Alone) {
    for _ in 0..300 {
        c.busy_for(c.machine.deadline().unwrap().since(c.now()));
        c.step(Input::Tick).unwrap();
        assert!(c.machine.deadline().is_none_or(|at| at > c.now()), "a timer stays expired");
    }
    assert!(!c.events.iter().any(|it| matches!(it, Event::Overslept { .. })));
}

#[test]
fn no_timer_stays_expired_in_the_last_view() {
    for (me, is_entered) in [(0, false), (0, true), (3, true)] {
        for (requests, turn) in [(0, None), (3, None), (3, Some(Span::secs(10)))] {
            let mut c = Alone::of(Config { me: Slot::new(me), turn, ..Setup::of(4).config });
            leave(&mut c, (0..4).filter(|it| *it != me), u64::MAX);
            if is_entered && me != 3 {
                new_view(&mut c, u64::MAX);
                let value = c.value(7);
                c.votes([3, 1, 2], Phase::Prepare, u64::MAX, 1, value);
                c.votes([3, 1, 2], Phase::Commit, u64::MAX, 1, value);
                assert_eq!(c.decided().len(), 1);
            }
            assert_eq!((view(&c), c.machine.is_active()), (u64::MAX, is_entered));
            for number in 0..requests {
                c.step(Input::Request(payload(number))).unwrap();
                c.busy_for(Span::millis(1));
            }
            assert_time_passes(&mut c);
            c.step(Input::Suspect(Slot::new(3))).unwrap();
            assert_time_passes(&mut c);
            let mut c = c.restarted(c.written.len());
            c.step(Input::Request(payload(9))).unwrap();
            assert_time_passes(&mut c);
        }
    }
}

// narwhal#3, asonnino/hotstuff: votes and timeouts for arbitrary rounds used unbounded memory.
#[test]
fn only_the_newest_view_change_of_a_member_is_stored() {
    let mut once = Alone::new(4, 0);
    let mut often = once.clone();
    (1..=1_000).for_each(|view| leave(&mut often, [3], view));
    leave(&mut once, [3], 1_000);
    assert_eq!(once.machine, often.machine);
}

// malachite `bounded_queue.rs`: messages of later heights were kept, unbounded and unverified.
#[test]
fn votes_of_later_views_are_not_stored() {
    let mut c = Alone::new(4, 0);
    leave(&mut c, [3], 7);
    let before = c.machine.clone();
    for later in 1..1_000 {
        let value = c.value(later);
        c.votes([1, 2, 3], Phase::Prepare, later, 1, value);
        c.votes([1, 2, 3], Phase::Commit, later, 1, value);
    }
    assert_eq!(c.machine, before);
}

// bcos-pbft FIB-133: a proposal of a later view was accepted in the current one.
#[test]
fn a_proposal_of_a_later_view_is_not_accepted_in_this_one() {
    let mut c = Alone::new(4, 2);
    let value = c.value(1);
    c.votes([1], Phase::Prepare, 1, 1, value);
    c.votes([1], Phase::Prepare, 0, 1, value);
    assert_eq!(c.voted(), [], "member 1 is the primary of view 1, not of view 0");
    new_view(&mut c, 1);
    c.votes([0], Phase::Prepare, 1, 1, value);
    assert_eq!(c.voted(), [], "member 0 is no longer the primary");
}

// concord-bft PR#1399, PR#2709; fabric PR#1111: only f members had the stable checkpoint, and the members
// derived different new views.
#[test]
fn a_new_view_begins_at_a_stable_checkpoint_that_only_one_member_has() {
    let mut c = Alone::new(4, 0);
    let (below, above) = (c.value(1), c.value(2));
    let mut knows = change(1, [prepared(0, 10, above, [0, 1, 2])]);
    knows.stable = stable(8, 1, [0, 1, 2]);
    let lags = change(1, [prepared(0, 3, below, [0, 1, 2])]);
    let changes = [(1, lags.clone()), (2, knows), (3, lags)].map(|(it, of)| (Slot::new(it), of));
    let new_view = NewView { view: View::new(1), changes: &changes };
    let _ = c.step(Input::NewView(Verified::attest(Slot::new(1), new_view)));
    assert_eq!(c.machine.stable(), stable(8, 1, [0, 1, 2]));
    assert!(
        c.outputs.iter().any(|it| matches!(it, Output::Fetch(_))),
        "it lacks the state of the checkpoint"
    );
    let _ = c.step(Input::Available(above.digest));
    let votes: Vec<_> = c.voted().iter().map(|it| (it.index.number(), it.value)).collect();
    assert_eq!(votes, [(9, Value::NULL), (10, above)]);
}

// BFT-SMaRt#51: the timeout never grew. fabric PR#971: it grew without limit.
#[test]
fn the_timeout_doubles_with_each_failed_view_until_a_value_is_committed() {
    let mut c = Alone::new(4, 3);
    let mut waits = Vec::new();
    // This member is not the primary of any of these views.
    for view in [1, 2, 4, 5, 6, 8, 9, 10, 12] {
        leave(&mut c, [0, 1, 2], view);
        let mut waited = Span::ZERO;
        while c.machine.view() == View::new(view) {
            c.pass(Span::millis(500));
            waited = waited.plus(Span::millis(500));
        }
        waits.push(waited.as_millis() / 1_000);
    }
    assert_eq!(waits, [1, 2, 4, 8, 16, 32, 64, 64, 64]);

    leave(&mut c, [0, 1, 2], 14);
    let changes = [0, 1, 2].map(|it| (Slot::new(it), change(14, [])));
    let new_view = NewView { view: View::new(14), changes: &changes };
    let _ = c.step(Input::NewView(Verified::attest(Slot::new(2), new_view)));
    let _ = c.step(Input::Request(payload(9)));
    c.pass(Span::secs(100));
    assert_eq!(
        (view(&c), c.machine.is_active()),
        (14, true),
        "beginning a view does not reset the timeout"
    );
    let value = c.value(1);
    for phase in [Phase::Prepare, Phase::Commit] {
        c.votes([0, 1, 2], phase, 14, 1, value);
    }
    assert_eq!(c.decided().len(), 1);
    c.pass(Span::secs(3));
    assert_eq!(view(&c), 14, "the network may be as slow as the request has waited");
    let _ = c.step(Input::Executed(&[payload(9)]));
    let _ = c.step(Input::Request(payload(10)));
    let value = c.value(2);
    for phase in [Phase::Prepare, Phase::Commit] {
        c.votes([0, 1, 2], phase, 14, 2, value);
    }
    c.pass(Span::secs(3));
    assert_eq!(
        (view(&c), c.machine.is_active()),
        (15, false),
        "a value that is committed at once resets the timeout"
    );
}

// Castro and Liskov, section 4.5.2: a view that begins but executes nothing must double the timeout as well.
// Otherwise a group on a slow network changes views forever.
#[test]
fn a_view_that_begins_but_commits_nothing_doubles_the_timeout() {
    let mut c = Alone::new(4, 0);
    let _ = c.step(Input::Request(payload(1)));
    let mut waits = Vec::new();
    for next in [2, 3, 5] {
        new_view(&mut c, next);
        let mut waited = 0;
        while c.machine.is_active() {
            c.pass(Span::millis(500));
            waited += 500;
        }
        waits.push(waited / 1_000);
    }
    assert_eq!(waits, [2, 4, 8], "twice the wait: the request is forwarded first");
}

// If a detector is less patient than the network is slow, the members could replace one primary after another
// forever.
#[test]
fn after_f_plus_1_suspected_primaries_only_the_timeout_ends_a_view() {
    let mut c = Alone::new(4, 3);
    let _ = c.step(Input::Request(payload(1)));
    let doubted = [0, 1, 2].map(|next| {
        new_view(&mut c, next);
        let _ = c.step(Input::Suspect(c.machine.primary()));
        view(&c)
    });
    assert_eq!(doubted, [1, 2, 2]);
    c.pass(Span::secs(8));
    assert_eq!(view(&c), 3);
    // After a value is committed, a suspicion counts again.
    new_view(&mut c, 4);
    let value = c.value(1);
    c.votes([0, 1, 2], Phase::Commit, 4, 1, value);
    let _ = c.step(Input::Suspect(c.machine.primary()));
    assert_eq!(view(&c), 5);
}

// Prime: a faulty primary can try to make the timeout grow. So only a member's own timeouts double it.
#[test]
fn a_member_that_follows_others_to_a_view_does_not_double_its_timeout() {
    let mut c = Alone::new(4, 0);
    (1..=20).filter(|it| it % 4 != 0).for_each(|view| leave(&mut c, [1, 2], view));
    leave(&mut c, [1, 2, 3], 21);
    assert_eq!(view(&c), 21);
    c.pass(Span::millis(1_500));
    assert_eq!(view(&c), 22);
}

// dBFT 2 (neo#792), 0xPolygon PR#82, tendermint#1047: a member that had sent its commit vote could not change
// views.
#[test]
fn a_member_that_sent_its_commit_vote_can_leave_with_its_certificate() {
    let mut c = Alone::new(4, 1);
    let value = c.value(1);
    c.votes([0, 2], Phase::Prepare, 0, 1, value);
    assert_eq!(c.voted().last().map(|it| it.phase), Some(Phase::Commit));
    leave(&mut c, [2, 3], 2);
    let own = c.machine.view_change().expect("it has left");
    assert_eq!(own.claims.iter().copied().collect::<Vec<_>>(), [prepared(0, 1, value, [0, 1, 2])]);
}

// A certificate is kept over views in which its position does not progress. Only a newer one replaces it.
#[test]
fn a_prepared_certificate_is_kept_until_there_is_a_newer_one() {
    let mut c = Alone::new(4, 0);
    let (old, new) = (c.value(1), c.value(2));
    new_view(&mut c, 1);
    c.votes([1, 2], Phase::Prepare, 1, 1, old);
    let claims = |c: &Alone| {
        let own = c.machine.view_change().expect("it has left");
        own.claims.iter().map(|it| (it.view.number(), it.value)).collect::<Vec<_>>()
    };
    leave(&mut c, [2, 3], 2);
    assert_eq!(claims(&c), [(1, old)]);
    new_view(&mut c, 2);
    leave(&mut c, [2, 3], 3);
    assert_eq!(claims(&c), [(1, old)]);
    new_view(&mut c, 3);
    c.votes([3, 2], Phase::Prepare, 3, 1, new);
    leave(&mut c, [2, 3], 4);
    assert_eq!(claims(&c), [(3, new)]);
}

// concord-bft PR#805: after a restart a member entered a view again that it had left.
#[test]
fn a_member_does_not_vote_in_a_view_that_it_left_before_a_restart() {
    let mut c = Alone::new(4, 3);
    let value = c.value(1);
    leave(&mut c, [1, 2], 1);
    let mut d = c.restarted(c.written.len());
    assert_eq!((view(&d), d.machine.is_active()), (1, false));
    d.votes([0, 1, 2], Phase::Prepare, 0, 1, value);
    d.votes([0, 1, 2], Phase::Commit, 0, 1, value);
    assert_eq!((d.voted(), d.decided()), (vec![], vec![]));
}

// The member has entered the view, but its new-view message was lost in the crash. The member must receive it
// again.
#[test]
fn after_a_restart_a_member_waits_for_the_new_view_message() {
    let mut c = Alone::new(4, 0);
    new_view(&mut c, 1);
    let mut d = c.restarted(c.written.len());
    let value = d.value(1);
    d.votes([1], Phase::Prepare, 1, 1, value);
    assert_eq!((view(&d), d.voted()), (1, vec![]));
    new_view(&mut d, 1);
    d.votes([1], Phase::Prepare, 1, 1, value);
    assert_eq!(d.voted().len(), 1);
}

// malachite#997, commonware: a member that missed the new-view message never learned of the view.
#[test]
fn any_member_can_provide_a_missed_new_view_message() {
    let mut c = group(4);
    c.part(&[3], &[0, 1, 2]);
    for slot in 1..3 {
        c.ask(slot, Ask::Request(payload(1))).expect("there is room");
        c.ask(slot, Ask::Suspect(Slot::new(0))).expect("a suspicion is accepted");
    }
    c.settle();
    assert_eq!(c.executed(2), payloads([1]), "{}", c.story());
    assert_eq!(c.machine(3).machine.view(), View::ZERO);
    // The primary of view 1 is gone, so another member must provide the message.
    c.crash(Slot::new(1), 0);
    c.heal();
    c.pass(Span::secs(1));
    let n3 = &c.machine(3).machine;
    assert_eq!((n3.view(), n3.is_active()), (View::new(1), true), "{}", c.story());
    request(&mut c, [2]);
    c.pass(Span::secs(10));
    assert_eq!(c.executed(3), payloads([1, 2]), "{}", c.story());
}

// BFT-SMaRt#19: a member that was cut off and had left its view blocked the group forever.
#[test]
fn a_member_alone_in_a_later_view_does_no_harm_and_is_followed_when_needed() {
    let mut c = group(4);
    c.part(&[3], &[0, 1, 2]);
    c.ask(3, Ask::Request(payload(1))).expect("there is room");
    c.pass(Span::secs(3));
    assert!(c.machine(3).machine.view() > View::ZERO);
    c.heal();
    request(&mut c, 2..=20);
    c.pass(Span::secs(2));
    for slot in 0..3 {
        assert_eq!(c.executed(slot), payloads(2..=20), "{slot}: {}", c.story());
        assert_eq!(c.machine(slot).machine.view(), View::ZERO);
    }
    assert!(c.executed(3).len() >= 16, "it has what is checkpointed: {}", c.story());
    c.crash(Slot::new(0), 0);
    request(&mut c, 21..=24);
    c.pass(Span::secs(20));
    for slot in 1..4 {
        assert_eq!(c.executed(slot).len(), 24, "{slot}: {}", c.story());
    }
}

// The primary must derive its view from exactly the view changes that it sends.
#[test]
fn a_primary_uses_the_same_view_changes_as_it_sends() {
    let mut c = Alone::new(4, 1);
    let (own, other) = (c.value(1), c.value(2));
    c.votes([0, 2], Phase::Prepare, 0, 1, own);
    c.disk_is_fast = false;
    for (from, claims) in [(0, vec![]), (2, vec![]), (3, vec![prepared(0, 2, other, [0, 2, 3])])] {
        let change = change(1, claims);
        let _ = c.step(Input::ViewChange {
            change: Verified::attest(Slot::new(from), &change),
            is_here: true,
        });
    }
    assert!(c.machine.leads());
    let told = quorate::pbft::select(c.machine.chosen().map(|it| &it.1)).expect("a quorum");
    assert_eq!(c.machine.proposed(), told.last());
    let chosen: Vec<_> = c.machine.chosen().cloned().collect();
    leave(&mut c, [0, 2, 3], 1);
    c.persisted();
    assert_eq!(c.machine.chosen().cloned().collect::<Vec<_>>(), chosen);
}

// A correct member that prepared a value has its payload. A faulty one may claim a payload that no member
// has.
#[test]
fn a_new_view_uses_only_view_changes_whose_payloads_are_available() {
    let mut c = Alone::new(4, 1);
    let value = c.value(1);
    let claim = change(1, [prepared(0, 1, value, [0, 2, 3])]);
    let tell = |c: &mut Alone, is_here| {
        let change = Verified::attest(Slot::new(0), &claim);
        let _ = c.step(Input::ViewChange { change, is_here });
    };
    tell(&mut c, false);
    assert_eq!(c.machine.unsupplied(), Members::NONE, "it has not left its view yet");
    leave(&mut c, [2], 1);
    assert_eq!((view(&c), c.machine.is_active()), (1, false), "two view changes are no quorum");
    assert_eq!(c.machine.unsupplied(), members([0]));
    assert_eq!(c.machine.claimants(value.digest), members([0]));
    assert_eq!(c.machine.claimants(payload(2)), Members::NONE);
    let mut other = c.clone();
    tell(&mut c, true);
    assert!(c.machine.leads(), "the payload has arrived");
    assert_eq!(c.machine.begun_by(), members([0, 1, 2]));
    assert_eq!(c.machine.claimants(value.digest), Members::NONE, "the value is proposed now");
    leave(&mut other, [3], 1);
    assert!(other.machine.leads());
    assert_eq!(other.machine.begun_by(), members([1, 2, 3]));
}

// autonity, tari-ootle: if a member sent two different view changes, the later one was counted.
#[test]
fn the_first_of_two_contradicting_view_changes_counts() {
    let mut c = Alone::new(4, 0);
    let value = c.value(1);
    let first = change(1, []);
    let second = change(1, [prepared(0, 1, value, [1, 2, 3])]);
    let tell = |c: &mut Alone, change: &ViewChange| {
        let _ = c.step(Input::ViewChange {
            change: Verified::attest(Slot::new(3), change),
            is_here: true,
        });
    };
    [&first, &first].iter().for_each(|it| tell(&mut c, it));
    assert_eq!(c.evidence(), [], "a repeated message is no evidence");
    [&second, &first].iter().for_each(|it| tell(&mut c, it));
    assert_eq!(c.evidence(), [Evidence::ViewChanges { by: Slot::new(3), view: View::new(1) }]);
    assert_eq!(c.machine.accused(), members([3]));
}

// A faulty primary may send different new-view messages to different members. These would prepare different
// values, and the view would not progress.
#[test]
fn members_that_received_different_new_view_messages_find_out_and_leave_the_view() {
    let (mut one, mut other) = (Alone::new(4, 0), Alone::new(4, 2));
    new_view_by(&mut one, 1, [1, 2, 3]);
    new_view_by(&mut one, 1, [1, 2, 3]);
    new_view_by(&mut other, 1, [0, 1, 3]);
    assert_eq!((one.evidence(), view(&one)), (vec![], 1), "a repeated message is no evidence");
    other.outputs.clear();
    other.pass(Span::secs(1));
    let status = other.outputs.iter().find_map(|it| match it {
        Output::Send { message: it @ Message::Status(_), .. } => Some(*it),
        _ => None,
    });
    one.receive(2, status.expect("it sends its status regularly"));
    let answers = |it: &Output| *it == Output::SendNewView { to: members([2]) };
    assert!(one.outputs.iter().any(answers), "{:?}", one.outputs);
    new_view_by(&mut other, 1, [1, 2, 3]);
    assert_eq!(other.evidence(), [Evidence::NewViews { by: Slot::new(1), view: View::new(1) }]);
    assert_eq!((other.machine.accused(), view(&other)), (members([1]), 2));
}

// One member has a certificate for a position that the checkpoint of another covers.
#[test]
fn certificates_up_to_the_newest_checkpoint_are_ignored_in_a_new_view() {
    let value = Alone::new(4, 1).value(1);
    let claims = [8, 9].map(|index| prepared(0, index, value, [0, 1, 2]));
    let ahead = ViewChange { stable: stable(8, 1, [0, 1, 2]), ..change(1, []) };
    let both = [change(1, claims), ahead];
    let beginning = quorate::pbft::select(both.iter()).expect("there are two");
    assert_eq!((beginning.stable, &*beginning.values), (stable(8, 1, [0, 1, 2]), &[value][..]));
}

// The primary of a new view that votes for another value than its view begins with is accused, but the view
// goes on.
#[test]
fn a_contradicting_vote_of_the_primary_alone_does_not_end_its_view() {
    let mut c = Alone::new(4, 0);
    let (value, other) = (c.value(1), c.value(2));
    let changes =
        [1, 2, 3].map(|it| (Slot::new(it), change(1, [prepared(0, 1, value, [0, 2, 3])])));
    let new_view = NewView { view: View::new(1), changes: &changes };
    let _ = c.step(Input::NewView(Verified::attest(Slot::new(1), new_view)));
    for value in [value, other] {
        c.votes([1], Phase::Prepare, 1, 1, value);
    }
    assert_eq!((c.machine.accused(), view(&c)), (members([1]), 1));
}

// concord-bft#50, tendermint-rs#637: votes of one view counted in another.
#[test]
fn votes_do_not_count_in_the_next_view() {
    let mut c = Alone::new(4, 3);
    let value = c.value(1);
    c.votes([0, 2], Phase::Prepare, 0, 1, value);
    c.votes([0], Phase::Commit, 0, 1, value);
    let changes =
        [0, 1, 2].map(|it| (Slot::new(it), change(1, [prepared(0, 1, value, [0, 2, 3])])));
    let new_view = NewView { view: View::new(1), changes: &changes };
    c.outputs.clear();
    let _ = c.step(Input::NewView(Verified::attest(Slot::new(1), new_view)));
    let _ = c.step(Input::Available(value.digest));
    let phases = |c: &Alone| c.voted().iter().map(|it| it.phase).collect::<Vec<_>>();
    assert_eq!(phases(&c), [Phase::Prepare], "it votes again, and no other member has voted yet");
    c.votes([1, 2], Phase::Prepare, 1, 1, value);
    assert_eq!(phases(&c), [Phase::Prepare, Phase::Commit]);
    c.votes([1], Phase::Commit, 1, 1, value);
    assert_eq!(c.decided(), [], "two commit votes of four members in this view");
}

// View 0 has no new-view message, so a status for it is answered with votes only.
#[test]
fn the_first_view_has_no_new_view_message() {
    let mut c = Alone::new(4, 1);
    let value = c.value(1);
    c.votes([0], Phase::Prepare, 0, 1, value);
    c.outputs.clear();
    let at = Index::ZERO;
    let status = Status {
        view: View::ZERO,
        is_active: true,
        changes: members([2, 3]),
        stable: at,
        committed: at,
        prepared: at,
    };
    c.receive(2, Message::Status(status));
    assert_eq!((c.voted().len(), c.outputs.len()), (1, 1), "{:?}", c.outputs);
    c.receive(3, Message::Status(Status { view: View::new(4), ..status }));
    assert_eq!(c.outputs.len(), 1, "nothing is of use in a later view: {:?}", c.outputs);
}

// One piece of evidence per member is enough. But a primary that was accused earlier must still be replaced
// when it proposes two values again.
#[test]
fn a_primary_that_was_accused_before_is_replaced_when_it_proposes_two_values() {
    let mut c = Alone::new(4, 3);
    let (value, other) = (c.value(1), c.value(2));
    for value in [value, other] {
        c.votes([1], Phase::Commit, 0, 1, value);
    }
    assert_eq!(c.machine.accused(), members([1]));
    for value in [value, other] {
        c.votes([2], Phase::Commit, 0, 1, value);
    }
    new_view(&mut c, 1);
    let proposal = |value| {
        Message::Vote(Vote {
            phase: Phase::Prepare,
            view: View::new(1),
            index: Index::new(1),
            value,
        })
    };
    c.votes([1], Phase::Prepare, 1, 1, value);
    c.votes([2], Phase::Prepare, 1, 1, value);
    assert!(c.machine.wants(Slot::new(1), &proposal(other)));
    assert!(!c.machine.wants(Slot::new(2), &proposal(other)), "member 2 is not the primary");
    c.votes([1], Phase::Prepare, 1, 1, other);
    assert_eq!(c.machine.view(), View::new(2));
}

// BFT-SMaRt#19 with one member gone for good: two members waited in a view that the third had left. They had
// no timeout any more, and waited forever.
#[test]
fn a_member_leaves_a_view_that_does_not_begin_after_another_has_left_it() {
    let mut c = group(4);
    c.crash(Slot::new(0), 0);
    request(&mut c, [1]);
    c.cut_one_way(3, 1);
    c.cut_one_way(3, 2);
    c.pass(Span::secs(5));
    let views = |c: &Group| [1, 2, 3].map(|it| c.machine(it).machine.view().number());
    assert_eq!(views(&c), [1, 1, 2], "{}", c.story());
    c.heal();
    c.pass(Span::secs(60));
    for slot in 1..4 {
        assert_eq!(c.executed(slot), payloads([1]), "{slot}: {}", c.story());
    }
}

// The host keeps the signatures of a late view change, and with them a checkpoint certificate. The machine
// must use the same certificate as the host.
#[test]
fn a_late_view_change_still_provides_its_checkpoint_certificate() {
    let mut c = Alone::new(4, 0);
    new_view(&mut c, 1);
    let late = ViewChange { stable: stable(8, 1, [1, 2, 3]), ..change(1, []) };
    let _ =
        c.step(Input::ViewChange { change: Verified::attest(Slot::new(3), &late), is_here: true });
    assert_eq!(c.ignored(), Some(Ignored::Stale));
    c.pass(Span::secs(2));
    assert_eq!((view(&c), c.machine.stable()), (1, late.stable));
}

// A busy host looks like a suspended one, because its ticks are late. If the timeout were restarted each
// time, a primary that ignores one client would stay as long as the group is busy.
#[test]
fn a_busy_host_does_not_restart_the_timeout() {
    let mut c = Alone::new(4, 1);
    c.pass(Span::ZERO);
    c.step(Input::Request(payload(1))).expect("there is room");
    let timeout = c.machine.config().timeout;
    for _ in 0..2 {
        for _ in 0..30 {
            c.busy_for(timeout.divided(10));
        }
        c.pass(Span::ZERO);
    }
    assert_eq!(c.machine.view(), View::new(1));
    assert!(!c.events.iter().any(|it| matches!(it, Event::Overslept { .. })));
}

// If the host was really suspended, the timeout begins again.
#[test]
fn a_host_that_was_suspended_restarts_the_timeout() {
    let mut c = Alone::new(4, 1);
    c.pass(Span::ZERO);
    c.step(Input::Request(payload(1))).expect("there is room");
    let timeout = c.machine.config().timeout;
    for _ in 0..4 {
        c.busy_for(timeout.times(3));
        c.pass(Span::ZERO);
    }
    assert_eq!(c.machine.view(), View::ZERO);
}

#[test]
fn a_suspected_primary_is_replaced_only_if_work_is_pending() {
    let suspect = |c: &mut Alone, slot| {
        c.step(Input::Suspect(Slot::new(slot))).expect("a suspicion is accepted");
        view(c)
    };
    let mut c = Alone::new(4, 1);
    assert_eq!(suspect(&mut c, 0), 0, "no work is pending");
    c.step(Input::Request(payload(1))).expect("there is room");
    assert_eq!(suspect(&mut c, 2), 0, "it is not the primary");
    assert_eq!(suspect(&mut c, 0), 1);
    assert_eq!(suspect(&mut c, 1), 1, "the suspected member is this one");
    let mut c = Alone::new(4, 1);
    let value = c.value(1);
    c.votes([0], Phase::Prepare, 0, 1, value);
    assert_eq!(suspect(&mut c, 0), 1, "a proposal is pending");
}

#[test]
fn a_member_that_waits_for_a_view_receives_missing_view_changes() {
    let mut c = Alone::new(4, 1);
    leave(&mut c, [2, 3], 2);
    assert_eq!((view(&c), c.machine.is_active()), (2, false));
    let mut told = |changes: Members| {
        c.pass(Span::millis(60));
        c.outputs.clear();
        let status = Status {
            view: View::new(2),
            is_active: false,
            changes,
            stable: Index::ZERO,
            committed: Index::ZERO,
            prepared: Index::ZERO,
        };
        c.receive(2, Message::Status(status));
        let to = members([2]);
        c.outputs.iter().filter(|it| **it == Output::SendViewChange { to }).count()
    };
    assert_eq!(told(members([2, 3])), 1);
    assert_eq!(told(members([1, 2, 3])), 0);
}

#[test]
fn a_member_fetches_a_state_at_once_only_if_it_is_beyond_its_window() {
    let fetches = [0, 4].map(|beyond| {
        let mut c = Alone::new(4, 3);
        let _ = c.step(Input::Stable(stable(c.machine.high().number() + beyond, 1, [0, 1, 2])));
        c.outputs.iter().any(|it| matches!(it, Output::Fetch(_)))
    });
    assert_eq!(fetches, [false, true]);
}

#[test]
fn a_member_that_follows_others_out_of_a_fruitless_view_waits_as_long_as_they_do() {
    let mut c = Alone::new(4, 0);
    leave(&mut c, [2, 3], 1);
    c.pass(Span::millis(1_999));
    assert_eq!(c.machine.view(), View::new(1));
    c.pass(Span::millis(1));
    assert_eq!(c.machine.view(), View::new(2));
}

#[test]
fn a_member_waits_for_a_late_new_view_message_while_a_correct_member_is_in_that_view() {
    let status = |view, is_active| {
        let [stable, committed, prepared] = [Index::ZERO; 3];
        let view = View::new(view);
        let changes = members([1, 2, 3]);
        Message::Status(Status { view, is_active, changes, stable, committed, prepared })
    };
    let mut c = Alone::new(4, 0);
    leave(&mut c, [2, 3], 1);
    c.receive(1, status(1, true));
    c.receive(2, status(1, true));
    c.pass(Span::secs(10));
    assert_eq!(c.machine.view(), View::new(1));
    c.receive(2, status(2, false));
    c.pass(Span::secs(2));
    assert_eq!(c.machine.view(), View::new(2), "the one that remains may lie");
}

#[test]
fn a_turn_ends_at_a_stable_checkpoint_in_its_last_quarter() {
    let views = [44_999, 45_000].map(|millis| {
        let mut c = Alone::new(4, 2);
        for index in 1..=8 {
            let value = c.value(index);
            c.votes([0, 1], Phase::Prepare, 0, index, value);
            c.votes([0, 1], Phase::Commit, 0, index, value);
        }
        c.pass(Span::millis(millis));
        c.step(Input::Stable(stable(8, 1, [0, 1, 3]))).expect("it may come");
        c.pass(Span::millis(1));
        c.machine.view().number()
    });
    assert_eq!(views, [0, 1]);
}
