//! The requests of clients: their batches, numbers, keys and answers.

use super::{acquire, acquire_each, lease_of, leases, list, reached, started, vote_for};
use quorate::client::broadcast;
use quorate::id::{ClientId, Index, Slot};
use quorate::lease::{Command, Response, Table};
use quorate::pbft::{Message, Phase};
use quorate::time::Span;
use quorate_host::client::signed::{Call, Caller};
use quorate_host::config::council::{Client, Config};
use quorate_host::group::council::{Answered, Asked, Packet, check};
use quorate_host::service::lease::{Answer, Query};
use quorate_host::signing::{Reply, Request, payload_digest};
use quorate_kit::drivers::{CLIENT, Council, carrying};
use quorate_kit::keys;
use std::sync::Arc;

const GIVE_UP: Span = Span::secs(20);

/// The members know the new key from their next start on.
fn change_the_key_of_the_client(council: &mut Council<Table>) {
    council.client = keys(100);
    let key = council.client.public().to_string();
    council.configs.iter_mut().for_each(|it| it.clients[0].key.clone_from(&key));
}

#[test]
fn while_positions_are_under_way_as_many_requests_wait_as_these_contain() {
    let mut council = super::upgraded();
    let clients = |config: &Config| -> Vec<_> {
        (1..=6).map(|id| Client { id, ..config.clients[0].clone() }).collect()
    };
    council.configs.iter_mut().for_each(|config| config.clients = clients(config));
    council.restart_all();
    council.settle();
    let asked = lease_of(1).to_bytes().unwrap();
    let mut proposed = Vec::new();
    for client in 1..=6 {
        let request = council.sign(ClientId::new(client), 1, &asked);
        // The votes of the others are not delivered yet.
        council.deliver(0, 0, &carrying(&request));
        let pbft = council.pbft(0);
        assert_eq!(pbft.primary(), Slot::new(0));
        proposed.push(pbft.proposed().number());
    }
    assert_eq!(proposed, [1, 2, 2, 3, 3, 3]);
    council.settle();
    assert_eq!(council.replies.len(), 4 * 6);
    let pbft = council.pbft(0);
    assert_eq!(pbft.committed().number(), 4);
}

// Replies may be long, and every member that has seen a request could cause them again and again.
#[test]
fn a_repeated_request_is_answered_only_if_its_client_sends_it() {
    let mut council = started();
    let read = council.request(&Asked::Read(list()));
    council.submit(&read);
    council.pass(Span::secs(1));
    let stale = council.request(&Asked::StaleRead(list()));
    for request in [read, stale] {
        council.replies.clear();
        council.deliver(2, 1, &carrying(&request));
        assert_eq!(council.replies.len(), 0);
        council.deliver(1, 1, &carrying(&request));
        assert_eq!(council.replies.len(), 1, "the client itself sends it");
    }
}

#[test]
fn a_repeated_request_costs_no_second_signature_and_no_second_check() {
    let mut council = started();
    let question = council.sign(CLIENT, 0, &[]);
    let stale = council.request(&Asked::StaleRead(list()));
    let command = council.request(&lease_of(1));
    for request in [command, question, stale] {
        council.submit(&request);
        council.pass(Span::secs(1));
        let costs = |it: &Council<Table>| it.member(1).costs();
        let before = costs(&council);
        council.replies.clear();
        (0..10).for_each(|_| council.deliver(1, 1, &carrying(&request)));
        assert_eq!(council.replies.len(), 10);
        assert_eq!(costs(&council), before);
    }
}

// Stale reads are not ordered, so only this quota keeps one client from using all of a member's time.
#[test]
fn a_client_has_a_quota_for_stale_reads() {
    let mut council = started();
    acquire_each(&mut council, 1..=20);
    let request = council.request(&Asked::StaleRead(list()));
    let answers = |council: &mut Council<Table>| {
        council.replies.clear();
        (0..400).for_each(|_| council.deliver(1, 1, &carrying(&request)));
        council.replies.len()
    };
    let first = answers(&mut council);
    assert!((10..390).contains(&first), "{first}");
    assert_eq!(answers(&mut council), 0);
    council.pass(Span::secs(1));
    assert_eq!(answers(&mut council), first);
}

// A restarted member executes the last decided requests again, even if their clients have other keys now.
#[test]
fn a_group_continues_after_the_keys_of_its_clients_have_changed() {
    let mut council = started();
    acquire_each(&mut council, 1..=5);
    council.kill_all();
    change_the_key_of_the_client(&mut council);
    council.start_all();
    assert!(matches!(acquire(&mut council, 6), Response::Granted { .. }));
    assert_eq!(leases(&mut council), 6);
}

// A member has missed requests whose signatures are invalid by the keys that it knows now. The others need
// its vote.
#[test]
fn a_member_accepts_a_missed_request_of_a_removed_client_if_others_vouch_for_it() {
    let mut council = started();
    council.kill(3);
    acquire_each(&mut council, 1..=5);
    (0..3).for_each(|slot| council.kill(slot));
    change_the_key_of_the_client(&mut council);
    for slot in [0, 1, 3] {
        council.start(slot);
    }
    assert!(matches!(acquire(&mut council, 6), Response::Granted { .. }));
    assert_eq!(leases(&mut council), 6);
}

// Replies may be long, and forwarding a copy of a request costs a member next to nothing.
#[test]
fn a_request_that_is_forwarded_repeatedly_is_answered_once() {
    let mut council = started();
    let packet = carrying(&council.request(&lease_of(1)));
    let member = council.member(2);
    let packets = (0..9).filter_map(|_| member.sift(Slot::new(3), packet.clone())).collect();
    let copies: Vec<_> = check(&member.verifier(), packets).map(Result::unwrap).collect();
    assert_eq!(copies.len(), 9);
    for copy in copies {
        council.step(2, |member, now, effects| member.hear(now, Slot::new(3), copy, effects));
        council.pass(Span::secs(2));
    }
    assert_eq!(council.replies.iter().filter(|it| it.from == Slot::new(2)).count(), 1);
}

fn token(answer: Option<&Option<Answered<Response, Answer>>>) -> u64 {
    match answer {
        Some(Some(Answered::Done(Response::Granted { token, .. }))) => token.index().number(),
        it => panic!("{it:?}"),
    }
}

// Their clocks gave both programs the same number. The second one must not take the first one's answer for its
// own.
#[test]
fn two_requests_with_one_number_both_take_effect_and_have_their_own_answers() {
    let mut council = started();
    let mut callers = [council.caller(1_000, GIVE_UP, 1), council.caller(1_000, GIVE_UP, 2)];
    let answers = council.call(&mut callers, &[lease_of(1), lease_of(2)]);
    assert_ne!(token(answers.first()), token(answers.get(1)));
    assert_eq!(council.call(&mut callers[..1], &[lease_of(1)]).len(), 1);
    council.sequence = 1_000_000;
    assert_eq!(leases(&mut council), 2);
}

// Each of them sends a request as soon as it has its answer.
#[test]
fn programs_that_share_a_key_are_all_served() {
    let mut council = started();
    let mut callers: Vec<_> = (1..=3).map(|it| council.caller(it, GIVE_UP, it)).collect();
    for round in 0..10 {
        let asked: Vec<_> = (0..3).map(|it| lease_of(10 * round + it)).collect();
        let mut tokens: Vec<_> =
            council.call(&mut callers, &asked).iter().map(Some).map(token).collect();
        tokens.sort_unstable();
        tokens.dedup();
        assert_eq!(tokens.len(), 3, "round {round}");
    }
    for answer in council.call(&mut callers, &[list(), list(), list()].map(Asked::Read)) {
        let Some(Answered::Read(Answer::Leases(leases))) = answer else { panic!("{answer:?}") };
        assert_eq!(leases.len(), 30);
    }
}

#[test]
fn a_client_whose_clock_was_ahead_is_served_when_the_clock_is_right() {
    let mut council = started();
    let year = 1 << 45;
    for (first, scope) in [(year, 1), (5, 2)] {
        let answers =
            council.call(&mut [council.caller(first, GIVE_UP, scope)], &[lease_of(scope)]);
        token(answers.first());
    }
    // The members may have restarted since, and know only the last number.
    for scope in 1..=8 {
        council.call(&mut [council.caller(5, GIVE_UP, scope)], &[lease_of(10 + scope)]);
    }
    council.restart_all();
    token(council.call(&mut [council.caller(5, GIVE_UP, 9)], &[lease_of(3)]).first());
}

// The numbers end. A liar that could push a client there would lock it out for ever.
#[test]
fn a_lying_member_cannot_use_up_the_numbers_of_a_client() {
    let council = started();
    let mut caller = council.caller(5, GIVE_UP, 1);
    let now = council.now();
    let mut out = Vec::new();
    let asked = lease_of(1).to_bytes().unwrap();
    assert!(caller.ask(now, broadcast::Kind::Command, &asked, &mut out));
    let Some(Call::Send(_, question)) = out.pop() else { panic!("it asks for its number") };
    for (slot, last) in [(3, u64::MAX), (1, 70), (2, 70)] {
        let mut answer = postcard::to_stdvec(&(last, false)).unwrap();
        answer.extend_from_slice(council.member(1).verifier().name_of(&question).bytes());
        let at = council.member(1).council().at();
        let reply = council.signer(slot).reply(CLIENT, 0, at, &answer, true).unwrap();
        caller.hear::<Table>(now, reply, &mut out);
    }
    let Some(Call::Send(_, request)) = out.pop() else { panic!("it sends its request") };
    assert_eq!(request.sequence, 71);
}

// The answer may have been lost, and the members restart from a state without the request.
#[test]
fn after_a_restart_only_the_request_that_was_executed_is_answered() {
    let mut council = started();
    acquire_each(&mut council, 1..=3);
    let executed = council.request(&lease_of(4));
    council.submit(&executed);
    council.pass(Span::secs(1));
    assert_eq!(reached(&council, 1).0, Index::new(4), "the state is stable");
    council.sequence -= 1;
    let other = council.request(&lease_of(5));
    for (request, answers) in [(executed, 4), (other, 0)] {
        council.restart_all();
        council.replies.clear();
        council.submit(&request);
        council.pass(Span::secs(1));
        assert_eq!(council.replies.iter().filter(|it| !it.is_stale).count(), answers);
    }
}

#[test]
fn requests_that_arrive_together_share_a_position_and_a_forged_reply_counts_for_none() {
    let mut council = started();
    for slot in 0..4 {
        let key = council.client.public();
        council.configs[usize::from(slot)]
            .clients
            .extend([8, 9].map(|id| Client { id, key: key.to_string() }));
        council.restart(slot);
    }
    council.settle();
    let keys = Arc::new(council.client.clone());
    let first = Caller::start(council.config(0), keys, CLIENT, Span::secs(10)).unwrap();
    let mut callers = [7, 8, 9].map(|id| first.another(ClientId::new(id)));
    let read = Asked::<Command, _>::Read(list()).to_bytes().unwrap();
    let now = council.now();
    let mut calls = Vec::new();
    assert!(callers.iter_mut().all(|it| it.ask(now, broadcast::Kind::Read, &read, &mut calls)));
    let packet = |call| match call {
        Call::Send(_, request) => carrying(&request),
        other => panic!("{other:?}"),
    };
    council.step(0, |member, now, effects| {
        let verifier = member.verifier();
        let heard = check(&verifier, calls.into_iter().map(packet).collect());
        member.hear_all(
            now,
            heard.map(|it| (quorate::pbft::statement::CLIENT, it.unwrap())),
            effects,
        );
    });
    council.settle();
    assert_eq!(council.replies.len(), 12);
    assert_eq!(council.pbft(0).committed(), Index::new(1));

    let mut ended_by = |replies: Vec<Reply>| {
        let mut ended = Vec::new();
        Caller::hear_all::<Table>(&mut callers, now, replies, |place, call| {
            assert!(matches!(call, Call::Done(broadcast::Outcome::Done(_))), "{call:?}");
            ended.push(place);
        });
        ended.sort_unstable();
        ended
    };
    let (mut early, late): (Vec<_>, _) =
        council.replies.drain(..).partition(|it| it.from < Slot::new(2));
    early.iter_mut().find(|it| it.client == ClientId::new(8)).unwrap().signature =
        late[0].signature;
    assert_eq!(ended_by(early), [0, 2]);
    assert_eq!(ended_by(late), [1]);
}

// Two programs with one key have sent a read with the same number, one long after the other. The machine sees no difference between them.
#[test]
fn a_request_gets_no_stamp_from_the_time_of_an_earlier_one_with_its_number() {
    for (prefix, is_fetched) in [("early", false), ("late", false), ("early", true), ("late", true)]
    {
        let mut council = super::upgraded();
        let mut read = |prefix: &str| {
            council.sequence = 0;
            council.request(&Asked::Read(Query::List { prefix: prefix.to_owned() }))
        };
        let early = read("early");
        let proposed = read(prefix);
        council.deliver(1, 1, &carrying(&early));
        council.micros += 400_000;
        let payload = Request::write_all(&[proposed]).unwrap();
        let vote = council.signer(0).message(vote_for(&payload, 1, Phase::Prepare));
        council.deliver(0, 1, &Packet::Message(*vote, (!is_fetched).then(|| payload.clone())));
        if is_fetched {
            council.deliver(0, 1, &Packet::Payload(payload_digest(&payload), payload));
        }
        let has_voted = council.flights.iter().any(|flight| {
            matches!(&*flight.packet, Packet::Message(it, _) if matches!(it.what, Message::Vote(_)))
        });
        assert_eq!(has_voted, prefix == "early", "{prefix}, fetched: {is_fetched}");
    }
}
