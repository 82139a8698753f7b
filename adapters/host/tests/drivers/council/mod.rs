//! Four members of a group with PBFT alone, at the level of packets.

mod clients;
mod clocks;
mod long_states;
mod lost_disks;
mod payloads;
mod sharing;
mod states;
mod views;

use quorate::client::broadcast;
use quorate::hlc::Stamp;
use quorate::id::{Index, Members, View};
use quorate::lease::{Command, Name, Response, Table};
use quorate::pbft::{Message, Phase, Value, Vote};
use quorate::time::{Now, Span};
use quorate::{Machine as _, Position};
use quorate_host::group::council::{Answered, Asked};
use quorate_host::service::lease::{Answer, Query, table};
use quorate_host::signing::{Reply, Request, payload_digest};
use quorate_kit::drivers::{CLIENT, Council};
use quorate_kit::{Kind, Plan};
use serde::de::DeserializeOwned;

/// A checkpoint follows after every four positions.
pub(crate) fn plan() -> Plan {
    Plan::of(Kind::Council).with(|group| group.id(9).window(16))
}

fn started() -> Council<Table> {
    start(Council::new(plan(), table))
}

/// For tests that make votes by hand, with timestamps from the wall clock.
fn upgraded() -> Council<Table> {
    start(Council::new(plan(), table).with_older_folders())
}

fn start(mut council: Council<Table>) -> Council<Table> {
    council.start_all();
    // The members ask each other whether they have taken part before.
    council.settle();
    council
}

fn lease_of(scope: u64) -> Asked<Command, Query> {
    Asked::Command(Command::Acquire {
        scope: Name::new(&format!("scope-{scope}")).unwrap(),
        holder: Name::new("holder").unwrap(),
        duration: Span::secs(600),
    })
}

fn list() -> Query {
    Query::List { prefix: String::new() }
}

/// The answer that two members give alike to the command with this number.
fn agreed<R: DeserializeOwned>(sequence: u64, replies: &[Reply]) -> Option<Answered<R, Answer>> {
    let mut client = broadcast::Client::<(), Vec<u8>>::new(broadcast::Config {
        members: Members::first(4),
        first: sequence - 1,
        resend: Span::secs(1),
        give_up: Span::secs(60),
    });
    let mut out = Vec::new();
    let input = broadcast::Input::Ask { work: (), kind: broadcast::Kind::Command };
    client.step(Now::mono(1), input, &mut out).unwrap();
    for reply in replies {
        out.clear();
        let at = Position { entry: reply.entry, stamp: reply.stamp };
        let answer = broadcast::Answer { at, answer: reply.result.to_vec() };
        let input = broadcast::Input::Reply { from: reply.from, sequence: reply.sequence, answer };
        client.step(Now::mono(1), input, &mut out).unwrap();
        if let Some(broadcast::Output::Done(broadcast::Outcome::Done(it))) = out.first() {
            return Some(postcard::from_bytes(&it.answer).unwrap());
        }
    }
    None
}

/// Sends a request to all members once, and waits up to ten seconds for the answer.
fn ask(
    council: &mut Council<Table>,
    asked: &Asked<Command, Query>,
) -> Option<Answered<Response, Answer>> {
    let request = council.request(asked);
    council.replies.clear();
    council.submit(&request);
    (0..100).find_map(|_| {
        council.pass(Span::millis(100));
        agreed(request.sequence, &council.replies)
    })
}

fn acquire(council: &mut Council<Table>, scope: u64) -> Response {
    match ask(council, &lease_of(scope)) {
        Some(Answered::Done(response)) => response,
        other => panic!("{scope}: {other:?}\n{council:?}"),
    }
}

fn acquire_each(council: &mut Council<Table>, scopes: impl Iterator<Item = u64>) {
    for scope in scopes {
        acquire(council, scope);
    }
}

fn leases(council: &mut Council<Table>) -> usize {
    match ask(council, &Asked::Read(list())) {
        Some(Answered::Read(Answer::Leases(leases))) => leases.len(),
        other => panic!("{other:?}\n{council:?}"),
    }
}

fn view_of(council: &Council<Table>, slot: u8) -> u64 {
    council.pbft(slot).view().number()
}

/// The stable checkpoint of a member, and the last position that it has executed.
fn reached(council: &Council<Table>, slot: u8) -> (Index, Index) {
    (council.pbft(slot).stable().checkpoint.index, council.member(slot).council().executed())
}

/// A payload with `count` requests of about a thousand bytes each.
fn payload_of(council: &Council<Table>, count: usize) -> Vec<u8> {
    let asked = Asked::<Command, _>::Read(Query::List { prefix: "x".repeat(1_000) });
    let bytes = asked.to_bytes().unwrap();
    let request = council.sign(CLIENT, 1, &bytes);
    Request::write_all(&vec![request; count]).unwrap()
}

fn vote_for(payload: &[u8], index: u64, phase: Phase) -> Message {
    let stamp = Stamp::at_millis(1_790_000_001_000);
    let value = Value { digest: payload_digest(payload), stamp };
    Message::Vote(Vote { phase, view: View::ZERO, index: Index::new(index), value })
}

#[test]
fn commands_are_executed_and_can_be_read() {
    let mut council = started();
    for scope in 1..=3 {
        assert!(matches!(acquire(&mut council, scope), Response::Granted { .. }), "{scope}");
    }
    assert_eq!(leases(&mut council), 3);
    assert_eq!(council.accusations, 0);
}

// In a Byzantine group no member orders the removal of expired leases. Without this rule the table would fill
// up.
#[test]
fn expired_leases_are_removed_before_the_next_request() {
    let mut council = started();
    let Asked::Command(Command::Acquire { scope, holder, .. }) = lease_of(1) else { panic!() };
    let duration = Span::secs(1);
    let short = Asked::Command(Command::Acquire { scope, holder, duration });
    assert!(matches!(ask(&mut council, &short), Some(Answered::Done(Response::Granted { .. }))));
    assert_eq!(leases(&mut council), 1);
    council.pass(Span::secs(10));
    assert_eq!(leases(&mut council), 0);
}
