//! Which payloads a member checks, keeps and sends.

use super::{acquire, lease_of, payload_of, started, view_of, vote_for};
use quorate::id::Index;
use quorate::lease::{Response, Table};
use quorate::pbft::{Message, Phase};
use quorate::time::Span;
use quorate_host::group::council::Packet;
use quorate_host::signing::{Request, payload_digest};
use quorate_kit::drivers::{Council, Flight};

// While nothing is decided, no checkpoint becomes stable, and only `make_room` removes payloads.
#[test]
fn payloads_that_are_proposed_but_never_decided_do_not_fill_memory_or_disk() {
    let mut council = super::upgraded();
    council.configs.iter_mut().for_each(|it| it.window = 4);
    council.lose(|from, _, packet| {
        let Packet::Message(signed, None) = packet else { return false };
        matches!(signed.what, Message::Vote(it) if it.view.number() % 4 != u64::from(from))
    });
    for view in 0..30 {
        if view % 3 == 0 {
            // A restarted member waits for the shortest timeout again.
            council.restart_all();
            let member = council.member(1);
            assert!(member.held()[0] <= member.most_held()[0], "{:?}", member.held());
        }
        // With a slow disk it receives several proposals before it votes.
        council.slow = Some(1);
        for scope in 0..4 {
            let request = council.request(&lease_of(4 * view + scope));
            council.submit(&request);
        }
        let proposed = council.flights.iter().filter_map(|it| match &*it.packet {
            Packet::Message(_, Some(payload)) if it.to == 1 => Some(payload.clone()),
            _ => None,
        });
        let proposed: Vec<_> = proposed.collect();
        council.settle();
        let in_view = council.pbft(1).is_active();
        council.slow = None;
        council.unreported.clear();
        council.restart(1);
        for payload in proposed.into_iter().filter(|_| in_view) {
            let digest = payload_digest(&payload);
            council.deliver(2, 1, &Packet::NeedPayload(digest));
            let answer = council.flights.back().map(|it| (*it.packet).clone());
            assert_eq!(answer, Some(Packet::Payload(digest, payload)), "it voted for this payload");
        }
        while view_of(&council, 1) == view {
            council.pass(Span::millis(100));
        }
    }
    assert!((10..40).contains(&council.images), "{}", council.images);
}

#[test]
fn a_payload_without_a_proposal_of_the_primary_is_not_kept() {
    let mut council = started();
    let payload = payload_of(&council, 1);
    let vote = council.signer(2).message(vote_for(&payload, 1, Phase::Prepare));
    let digest = payload_digest(&payload);
    council.settle();
    council.deliver(2, 1, &Packet::Message(*vote, Some(payload)));
    council.deliver(2, 1, &Packet::NeedPayload(digest));
    assert!(council.flights.is_empty(), "{:?}", council.flights);
}

#[test]
fn a_proposal_with_an_invalid_client_signature_is_ignored() {
    let mut council = started();
    let signed = payload_of(&council, 1);
    let mut requests: Vec<Request> = postcard::from_bytes(&signed).unwrap();
    requests[0].sequence += 1;
    let forged = Request::write_all(&requests).unwrap();
    for (payload, to) in [(forged, 1), (signed, 2)] {
        let vote = council.signer(0).message(vote_for(&payload, 1, Phase::Prepare));
        let digest = payload_digest(&payload);
        council.deliver(0, to, &Packet::Message(*vote, Some(payload)));
        assert_eq!(council.member(to).council().payload(digest).is_some(), to == 2);
    }
}

// A lying primary proposes the same payload at two positions. When the first is below a stable checkpoint,
// the payload must be kept for the second. Otherwise no member could execute it, and no later view could
// continue.
#[test]
fn a_payload_that_is_proposed_twice_is_kept_for_the_second_position() {
    let mut council = super::upgraded();
    council.kill(0);
    let signer = council.signer(0);
    for index in 1..=5 {
        let payload = payload_of(&council, if index == 5 { 1 } else { index });
        let Message::Vote(mut vote) = vote_for(&payload, index as u64, Phase::Prepare) else {
            return;
        };
        vote.value.stamp = vote.value.stamp.plus(index as u64);
        let packet = Packet::Message(
            *signer.message(Message::Vote(vote)),
            Some(payload).filter(|_| index < 5),
        );
        (1..4).for_each(|to| council.deliver(0, to, &packet));
    }
    // The last position is prepared but not decided in this view.
    council.lose(|_, _, it| {
        let Packet::Message(it, _) = it else { return false };
        matches!(it.what, Message::Vote(it) if it.phase == Phase::Commit && it.index.number() == 5)
    });
    council.settle();
    assert_eq!(
        (council.pbft(1).stable().checkpoint.index, council.pbft(1).committed()),
        (Index::new(4), Index::new(4))
    );
    council.heal();
    council.sequence = 1;
    assert!(matches!(acquire(&mut council, 1), Response::Granted { .. }));
}

// A lying primary may propose the payload again without its bytes. A member that voted for it may be the only
// one to have it.
#[test]
fn a_payload_that_is_decided_but_not_executed_is_kept_above_a_checkpoint() {
    let mut council = started();
    let mut late = Vec::new();
    let mut payloads = Vec::new();
    for scope in 1..=4 {
        let request = council.request(&lease_of(scope));
        council.submit(&request);
        while let Some(flight) = council.flights.pop_front() {
            if let Packet::Message(signed, payload) = &*flight.packet
                && flight.to == 3
            {
                payloads.extend(payload.as_ref().map(|it| payload_digest(it)));
                let is_late = match signed.what {
                    Message::Vote(it) => it.phase == Phase::Commit && it.index.number() == 1,
                    Message::Checkpoint(_) => true,
                    Message::Status(_) => false,
                };
                if is_late {
                    late.push(flight);
                    continue;
                }
            }
            council.deliver(flight.from, flight.to, &flight.packet);
        }
    }
    // First the checkpoint messages of all members but one, then the missing commit votes, then the last
    // checkpoint message.
    let is_last = |it: &Flight| {
        let Packet::Message(signed, _) = &*it.packet else { return 0 };
        match signed.what {
            Message::Checkpoint(_) if it.from == 2 => 2,
            Message::Checkpoint(_) => 0,
            _ => 1,
        }
    };
    late.sort_by_key(is_last);
    late.iter().for_each(|it| council.deliver(it.from, 3, &it.packet));
    let machine = council.member(3).council().clone();
    assert_eq!(machine.pbft().stable().checkpoint.index, Index::new(4));
    payloads.retain(|it| machine.payload(*it).is_some());
    assert_ne!(payloads.len(), 0, "{:?}", machine.executed());
    for digest in payloads {
        council.flights.clear();
        council.deliver(2, 3, &Packet::NeedPayload(digest));
        assert_eq!(council.flights.len(), 1, "it has the payload that it votes for");
    }
}

#[test]
fn payloads_that_belong_to_no_proposal_are_not_checked() {
    let mut council = started();
    let made = |council: &Council<Table>| council.member(1).verifier().checks().made;
    let before = made(&council);
    let payload = payload_of(&council, 200);
    let primary = council.signer(0);
    let other = council.signer(2);
    for index in 1..=8 {
        // With a commit vote, and with a proposal of another payload.
        let vote = other.message(vote_for(&payload, index, Phase::Commit));
        council.deliver(2, 1, &Packet::Message(*vote, Some(payload.clone())));
        let proposal = primary.message(vote_for(b"something else", index, Phase::Prepare));
        council.deliver(0, 1, &Packet::Message(*proposal, Some(payload.clone())));
        // Without a request for it.
        let unasked = Packet::Payload(payload_digest(&payload), payload.clone());
        council.deliver(2, 1, &unasked);
    }
    assert_eq!(made(&council) - before, 16, "one check for each vote");
}

#[test]
fn a_member_that_requests_payloads_without_end_is_sent_only_its_quota() {
    let mut council = started();
    let payload = payload_of(&council, 200);
    let proposal = council.signer(0).message(vote_for(&payload, 1, Phase::Prepare));
    let digest = payload_digest(&payload);
    council.settle();
    council.kill(0);
    council.deliver(0, 1, &Packet::Message(*proposal, Some(payload)));
    council.flights.clear();
    let sent_to = |council: &mut Council<Table>, from: u8| {
        let ask = Packet::NeedPayload(digest);
        (0..1_000).for_each(|_| council.deliver(from, 1, &ask));
        council.flights.drain(..).filter(|it| it.to == from).count()
    };
    assert!((1..=16).contains(&sent_to(&mut council, 2)));
    assert_eq!(sent_to(&mut council, 2), 0, "its quota is used up");
    assert!((1..=16).contains(&sent_to(&mut council, 3)), "another member has a quota of its own");
    council.micros += 100_000;
    assert!((1..=16).contains(&sent_to(&mut council, 2)), "the quota is renewed after a pause");
}
