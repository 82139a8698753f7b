//! Counting votes in PBFT: which members count, for which statement, and how often. Members have no weights.

use super::support::*;
use quorate::codec::{NoRoom, Sink};
use quorate::id::GroupId;
use quorate::limits::MOST;
use quorate::pbft::{ConfigError, Scope, Statement, Tolerance};

/// The smallest quorum of `n` members: any two share more members than can be faulty.
fn quorum(n: u8) -> u8 {
    let faulty = (n - 1) / 3;
    (1..=n).find(|q| 2 * q > n + faulty).expect("all of them")
}

// sawtooth-pbft `state.rs` and 0xPolygon `consensus_pbft.go`: a quorum was 2f+1 for any group size.
// BFT-SMaRt: the quorum was one too small, and each use had to compare with `>`.
#[test]
fn a_value_is_prepared_and_committed_by_exactly_a_quorum_for_every_group_size() {
    for n in (3..=13).take_while(|n| usize::from(*n) <= MOST.members) {
        let mut c = Alone::new(n, 1);
        let value = c.value(1);
        // The proposal and this member's own vote are the first two.
        c.votes([0], Phase::Prepare, 0, 1, value);
        for (voters, from) in (2..quorum(n)).zip(2..) {
            assert_eq!(c.voted().len(), 1, "{n}: prepared by {voters}");
            c.votes([from], Phase::Prepare, 0, 1, value);
        }
        assert_eq!(c.voted().len(), 2, "{n}: a quorum is enough");
        for (voters, from) in (1..quorum(n)).zip([0].into_iter().chain(2..)) {
            assert_eq!(c.decided(), [], "{n}: decided by {voters}");
            c.votes([from], Phase::Commit, 0, 1, value);
        }
        assert_eq!(c.decided(), [(1, value)], "{n}: a quorum is enough");
    }
}

// sawtooth-pbft, 0xPolygon/pbft-consensus: three of five members counted as a quorum.
#[test]
fn in_a_group_of_five_three_members_commit_nothing() {
    let mut c = group(5);
    c.crash(Slot::new(0), 0);
    c.part(&[1, 2], &[3, 4]);
    for (side, number) in [([1, 2], 1), ([3, 4], 2)] {
        let value = value(&c, number);
        for phase in [Phase::Prepare, Phase::Commit] {
            c.lie(0, members(side), vote(phase, 0, 1, value));
        }
    }
    c.settle();
    let decided = |slot: u8| c.machine(slot).machine.committed();
    assert!((1..5).all(|slot| decided(slot) == Index::ZERO), "{}", c.story());
}

// bcos-pbft `isValidNewViewMsg`; informalsystems/tendermint-rs#282; GHSA-6jrf-4jv4-r9mw.
#[test]
fn a_repeated_vote_counts_once() {
    let mut c = Alone::new(4, 1);
    let value = c.value(1);
    c.votes([0; 5], Phase::Prepare, 0, 1, value);
    assert_eq!(c.voted().len(), 1, "two of four members have voted");
    c.votes([2], Phase::Prepare, 0, 1, value);
    c.votes([2; 5], Phase::Commit, 0, 1, value);
    assert_eq!(c.decided(), [], "two commit votes of four members");
    c.votes([3], Phase::Commit, 0, 1, value);
    assert_eq!(c.decided(), [(1, value)]);
}

// bcos-pbft `isValidNewViewMsg`: repeated view-change messages of one member counted as a quorum.
#[test]
fn a_new_view_needs_view_changes_of_different_members() {
    let mut c = Alone::new(4, 0);
    let begin = |c: &mut Alone, from: [u8; 3]| {
        let changes = from.map(|it| (Slot::new(it), change(1, [])));
        let new_view = NewView { view: View::new(1), changes: &changes };
        c.step(Input::NewView(Verified::attest(Slot::new(1), new_view)))
            .expect("the message is accepted");
    };
    for repeated in [[1, 1, 1], [1, 2, 2], [1, 1, 3]] {
        begin(&mut c, repeated);
        assert_eq!((c.machine.view(), c.ignored()), (View::ZERO, Some(Ignored::Malformed)));
    }
    begin(&mut c, [1, 2, 3]);
    assert_eq!(c.machine.view(), View::new(1));
}

// Checkpoint messages are counted by sender, too.
#[test]
fn a_repeated_checkpoint_message_counts_once() {
    let mut c = Alone::new(4, 0);
    for from in [1, 1, 1, 2, 2] {
        c.receive(from, Message::Checkpoint(checkpoint(8, 1)));
    }
    c.pass(Span::secs(1));
    assert_eq!(c.machine.stable().checkpoint.index, Index::ZERO);
}

// GHSA-6jrf-4jv4-r9mw; BFT-SMaRt PR#121: messages of senders outside the group were counted.
#[test]
fn votes_and_signatures_of_nodes_outside_the_group_do_not_count() {
    let mut c = Alone::new(4, 1);
    let value = c.value(1);
    c.votes([0], Phase::Prepare, 0, 1, value);
    c.votes([4, 5, 9], Phase::Prepare, 0, 1, value);
    assert_eq!((c.voted().len(), c.ignored()), (1, Some(Ignored::Stranger)));
    c.votes([2, 3], Phase::Prepare, 0, 1, value);
    c.votes([2, 4, 5, 9], Phase::Commit, 0, 1, value);
    assert_eq!(c.decided(), []);

    let all = Members::first(4);
    let initial = Setup::of(4).config.floor;
    let sound = |signers| change(1, [prepared(0, 1, value, signers)]).is_sound(all, &initial, 16);
    assert!(sound([0, 1, 2]) && !sound([0, 1, 9]) && !sound([7, 8, 9]));
    assert!(stable(8, 1, [0, 1, 2]).is_sound(all, &initial));
    assert!(!stable(8, 1, [0, 1, 9]).is_sound(all, &initial));
    assert!(
        !stable(0, 1, [0, 1, 2]).is_sound(all, &initial),
        "the initial checkpoint needs no certificate"
    );
    let twice = [0, 0].map(|view| prepared(view, 1, value, [0, 1, 2]));
    assert!(!change(1, twice).is_sound(all, &initial, 16), "two certificates for one position");
    let strangers = [0, 1, 9].map(|it| (Slot::new(it), change(1, [])));
    let new_view = NewView { view: View::new(1), changes: &strangers };
    assert!(!new_view.is_sound(all, &initial, 16));
}

// bft-smart#62: replies were counted without checking that they were equal.
#[test]
fn votes_for_different_values_do_not_add_up() {
    let mut c = Alone::new(7, 1);
    let value = |number| Value { digest: payload(number), ..Alone::new(7, 1).value(1) };
    c.votes([0], Phase::Prepare, 0, 1, value(1));
    for from in 2..7 {
        c.votes([from], Phase::Prepare, 0, 1, value(u64::from(from)));
        c.votes([from], Phase::Commit, 0, 1, value(u64::from(from)));
        c.receive(from, Message::Checkpoint(checkpoint(8, from)));
    }
    assert_eq!((c.voted().len(), c.decided().len()), (1, 0));
    assert_eq!(c.machine.stable().checkpoint.index, Index::ZERO);
}

// The same payload with another timestamp is another value.
#[test]
fn votes_for_one_payload_with_different_timestamps_do_not_add_up() {
    let mut c = Alone::new(4, 1);
    let value = c.value(1);
    let later = Value { stamp: value.stamp.plus(1), ..value };
    c.votes([0], Phase::Prepare, 0, 1, value);
    c.votes([2, 3], Phase::Prepare, 0, 1, later);
    c.votes([0], Phase::Commit, 0, 1, value);
    c.votes([2, 3], Phase::Commit, 0, 1, later);
    assert_eq!((c.voted().len(), c.decided().len()), (1, 0));
}

// informalsystems/tendermint-rs#637, #652; BFT-SMaRt PR#121: votes of other rounds were counted.
#[test]
fn a_vote_counts_only_in_its_phase_view_and_position() {
    let mut c = Alone::new(4, 1);
    let value = c.value(1);
    c.votes([0], Phase::Prepare, 0, 1, value);
    c.votes([2, 3], Phase::Commit, 0, 1, value);
    assert_eq!(c.voted().len(), 1, "a commit vote is not a prepare vote");
    c.votes([2, 3], Phase::Prepare, 1, 1, value);
    c.votes([2, 3], Phase::Prepare, 0, 2, value);
    assert_eq!(c.voted().len(), 1, "votes of another view or position");
    c.votes([0], Phase::Commit, 1, 1, value);
    c.votes([0], Phase::Commit, 0, 2, value);
    assert_eq!(c.decided(), []);
    c.votes([0], Phase::Commit, 0, 1, value);
    assert_eq!(c.decided(), [(1, value)]);
}

// A prepared certificate names the view of its votes. It is invalid if that view is not older than the new
// view.
#[test]
fn a_prepared_certificate_must_be_from_an_earlier_view_and_within_the_window() {
    let (all, initial) = (Members::first(4), Setup::of(4).config.floor);
    let value = Alone::new(4, 0).value(1);
    for (view, is_sound) in [(0, true), (2, true), (3, false), (u64::MAX, false)] {
        let change = change(3, [prepared(view, 1, value, [0, 1, 2])]);
        assert_eq!(change.is_sound(all, &initial, 16), is_sound, "{view}");
    }
    for (index, is_sound) in [(7, false), (8, false), (9, true), (24, true), (25, false)] {
        let claims = [prepared(0, index, value, [0, 1, 2])];
        let change = ViewChange { stable: stable(8, 1, [0, 1, 2]), ..change(3, claims) };
        assert_eq!(change.is_sound(all, &initial, 16), is_sound, "{index}");
    }
}

// If the primary's proposal and its own vote counted as two, a value would be prepared with one member too
// few.
#[test]
fn the_primarys_proposal_is_its_only_prepare_vote() {
    let mut c = Alone::new(4, 0);
    let value = c.value(1);
    c.step(Input::Propose(value)).expect("it leads");
    assert_eq!(c.voted().len(), 1, "the proposal is its only vote");
    c.votes([2], Phase::Prepare, 0, 1, value);
    assert_eq!(c.voted().len(), 1, "two of four members");
    c.votes([3], Phase::Prepare, 0, 1, value);
    assert_eq!(c.voted().len(), 2);
}

// Without this, members with different configurations could combine their signatures into one certificate.
#[test]
fn a_signature_is_valid_for_one_statement_group_and_configuration_only() {
    struct Bytes(Vec<u8>);
    impl Sink for Bytes {
        fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
            self.0.extend_from_slice(bytes);
            Ok(())
        }
    }
    let signed = |statement: Statement<'_>, scope: Scope, from: u8| {
        let mut bytes = Bytes(Vec::new());
        statement.signed_bytes(&scope, Slot::new(from), &mut bytes).expect("there is room");
        bytes.0
    };
    let scope =
        Scope { group: GroupId::new(1), configuration: Digest::new([1; 32]), epoch: 1, attempt: 1 };
    let value = Alone::new(4, 0).value(1);
    let vote = |phase, view, index, value| {
        let (view, index) = (View::new(view), Index::new(index));
        Statement::Vote(Vote { phase, view, index, value })
    };
    let this = vote(Phase::Prepare, 1, 1, value);
    let later = Value { stamp: value.stamp.plus(1), ..value };
    let other = Value { digest: payload(2), ..value };
    let forms = [
        signed(this, scope, 1),
        signed(this, Scope { group: GroupId::new(2), ..scope }, 1),
        signed(this, Scope { configuration: Digest::new([2; 32]), ..scope }, 1),
        signed(this, Scope { epoch: 2, ..scope }, 1),
        signed(this, Scope { attempt: 2, ..scope }, 1),
        signed(this, scope, 2),
        signed(vote(Phase::Commit, 1, 1, value), scope, 1),
        signed(vote(Phase::Prepare, 2, 1, value), scope, 1),
        signed(vote(Phase::Prepare, 1, 2, value), scope, 1),
        signed(vote(Phase::Prepare, 1, 1, later), scope, 1),
        signed(vote(Phase::Prepare, 1, 1, other), scope, 1),
        signed(Statement::Checkpoint(checkpoint(1, 1)), scope, 1),
    ];
    for (at, form) in forms.iter().enumerate() {
        assert!(!forms[..at].contains(form), "{at}");
    }
}

// Three members tolerate no Byzantine member, whatever the configuration is called.
#[test]
fn groups_of_fewer_than_four_members_must_be_configured_without_tolerance() {
    for n in (1..=13).take_while(|n| usize::from(*n) <= MOST.members) {
        for tolerance in [Tolerance::Liars, Tolerance::NoLiar] {
            let config = Config { tolerance, ..Setup::of(n).config };
            let fits = (n >= 4) == (tolerance == Tolerance::Liars);
            let error = (!fits).then_some(ConfigError::Tolerance);
            assert_eq!(Pbft::new(config).err(), error, "{n} {tolerance:?}");
        }
    }
}

// All others may vote before a large proposal arrives. If the member then did not check the proposal's
// signature, it would lack the proposal until the next checkpoint.
#[test]
fn a_missing_proposal_is_checked_even_if_a_quorum_has_voted() {
    let mut c = Alone::new(7, 6);
    let value = c.value(1);
    c.votes(1..6, Phase::Prepare, 0, 1, value);
    let (view, index) = (View::ZERO, Index::new(1));
    let proposal = Message::Vote(Vote { phase: Phase::Prepare, view, index, value });
    assert!(c.machine.wants(Slot::new(0), &proposal));
    c.votes([0], Phase::Prepare, 0, 1, value);
    assert_eq!(c.voted().len(), 2, "it sends its prepare vote and its commit vote");
    assert!(!c.machine.wants(Slot::new(0), &proposal), "it has the proposal now");
}

#[test]
fn the_position_of_a_payload_is_known_while_it_is_proposed_prepared_or_committed() {
    let mut c = Alone::new(4, 1);
    let [prepared, proposed, decided] = [1, 2, 3].map(|it| c.value(it));
    let place = |c: &Alone, value: Value| c.machine.position_of(value.digest).map(Index::number);
    c.votes([0, 2], Phase::Prepare, 0, 1, prepared);
    c.votes([0], Phase::Prepare, 0, 2, proposed);
    c.votes([0, 2, 3], Phase::Commit, 0, 3, decided);
    assert_eq!([prepared, proposed, decided].map(|it| place(&c, it)), [Some(1), Some(2), Some(3)]);
    let works_on = |number| c.machine.works_on(payload(number));
    assert_eq!([1, 2, 3, 4].map(works_on), [true, true, true, false]);
    // A value that was only proposed is dropped with its view.
    c.step(Input::Suspect(Slot::new(0))).expect("a suspicion is accepted");
    assert_eq!(c.machine.view(), View::new(1));
    assert_eq!([prepared, proposed, decided].map(|it| place(&c, it)), [Some(1), None, Some(3)]);
    let has = |index: u64| c.machine.is_in_window(Index::new(index));
    assert_eq!([0, 1, 16, 17].map(has), [false, true, true, false]);
}

#[test]
fn a_member_that_has_committed_up_to_the_checkpoint_fetches_no_state() {
    let mut c = group(4);
    request(&mut c, 1..=8);
    c.settle();
    c.pass(Span::secs(2));
    assert_eq!(c.machine(2).machine.stable().checkpoint.index, Index::new(8));
    assert!(!c.story().contains("says Fetch"), "{}", c.story());
}

// Checking a signature costs more than processing the message. So the machine tells the host which messages
// are worth a check.
#[test]
fn signatures_are_checked_only_for_messages_that_can_have_an_effect() {
    let mut c = Alone::new(4, 1);
    let (value, other) = (c.value(1), c.value(2));
    let wants = |c: &Alone, from: u8, what: What| match what {
        What::Message(message, _) => c.machine.wants(Slot::new(from), &message),
        _ => unreachable!(),
    };
    let (prepare, commit) = (Phase::Prepare, Phase::Commit);
    for (expected, from, what) in [
        (true, 0, vote(prepare, 0, 1, value)),
        (true, 2, vote(commit, 0, 16, value)),
        (false, 1, vote(prepare, 0, 1, value)),
        (false, 4, vote(prepare, 0, 1, value)),
        (false, 2, vote(prepare, 1, 1, value)),
        (false, 2, vote(prepare, 0, 0, value)),
        (false, 2, vote(prepare, 0, 17, value)),
        (false, 0, vote(prepare, 0, 1, Value::NULL)),
        (true, 2, What::Message(Message::Checkpoint(checkpoint(8, 1)), false)),
        (false, 2, What::Message(Message::Checkpoint(checkpoint(0, 1)), false)),
    ] {
        assert_eq!(wants(&c, from, what.clone()), expected, "{from}: {what:?}");
    }
    c.votes([0], prepare, 0, 1, value);
    assert!(
        wants(&c, 2, vote(prepare, 0, 1, value)),
        "two of four members have voted, including this one"
    );
    c.votes([2], prepare, 0, 1, value);
    assert!(!wants(&c, 3, vote(prepare, 0, 1, value)), "the value is prepared");
    c.votes([0], commit, 0, 1, value);
    assert!(wants(&c, 2, vote(commit, 0, 1, value)));
    c.votes([2], commit, 0, 1, value);
    assert!(!wants(&c, 3, vote(commit, 0, 1, value)), "the value is committed");
    assert!(wants(&c, 2, vote(prepare, 0, 1, other)), "a contradicting vote is evidence");
    let mut gap = Alone::new(4, 1);
    gap.votes([0], prepare, 0, 1, value);
    gap.votes([0, 2], prepare, 0, 2, other);
    assert!(
        !wants(&gap, 3, vote(prepare, 0, 2, other)),
        "prepared by a quorum, although position 1 is not"
    );
    c.votes([2], prepare, 0, 1, other);
    assert!(!wants(&c, 2, vote(commit, 0, 1, other)), "evidence is collected once");
    assert_eq!(c.machine.held(), 6, "three votes of each phase, including its own");
}

// A quorum of six members is four. This member received another proposal at position 1, so it never prepares
// that position, and cannot send its own commit vote for position 2. It must not count that vote in advance
// and then refuse the fourth vote.
#[test]
fn a_member_with_a_conflicting_proposal_needs_the_commit_votes_of_all_others() {
    let mut c = Alone::new(6, 2);
    let [theirs, mine, next] = [1, 2, 3].map(|it| c.value(it));
    c.votes([0], Phase::Prepare, 0, 1, mine);
    c.votes([0], Phase::Prepare, 0, 2, next);
    c.votes([1, 3, 4], Phase::Commit, 0, 2, next);
    let last = Vote { phase: Phase::Commit, view: View::ZERO, index: Index::new(2), value: next };
    assert!(
        !c.machine.wants(Slot::new(5), &Message::Vote(last)),
        "its own vote will complete the quorum"
    );
    c.votes([0, 1, 3, 4], Phase::Commit, 0, 1, theirs);
    assert!(c.machine.wants(Slot::new(5), &Message::Vote(last)));
    c.receive(5, Message::Vote(last));
    assert_eq!(c.decided(), [(1, theirs), (2, next)]);
}

#[test]
fn a_missing_payload_is_requested_once_per_retransmission_interval() {
    let mut c = Alone::new(4, 1);
    let value = c.value(1);
    let proposal = Vote { phase: Phase::Prepare, view: View::ZERO, index: Index::new(1), value };
    let message = Verified::attest(Slot::new(0), Message::Vote(proposal));
    let asked = |c: &Alone| c.outputs.iter().filter(|it| matches!(it, Output::Want { .. })).count();
    for _ in 0..3 {
        c.step(Input::Message { message, is_here: false }).expect("the message is accepted");
    }
    assert_eq!((asked(&c), c.voted().len()), (1, 0));
    c.pass(Span::millis(150));
    assert_eq!(asked(&c), 2);
    c.step(Input::Available(value.digest)).expect("it is here");
    assert_eq!(c.voted().len(), 1);
}
