//! Shared signatures between four members and clients with one key, without sockets.

use quorate::client::broadcast::{Kind, Outcome};
use quorate::codec::{Malformed, NoRoom, Sink};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Digest, EntryId, Members, Slot};
use quorate::lease::custody::{Command, Custody};
use quorate::lease::{self, Name};
use quorate::pbft::{Message, Phase};
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate::{Position, StateMachine};
use quorate_host::client::signed::{Call, Caller};
use quorate_host::group::council::{Answered, Asked, Packet};
use quorate_host::service::Service;
use quorate_host::service::lease::{Query, custody};
use quorate_host::signing::{MOST_COMMAND, Request, Verifier};
use quorate_kit::Plan;
use quorate_kit::drivers::{Council, Flight, carrying, client_keys};
use std::sync::Arc;
use std::time::Duration;

const NEWEST: u8 = RulesNumber::NEWEST.number();

const RULES: Digest = Digest::new(*b"quorate: which rules do you know");
const EMPTY_PATH: [u8; 10] = *b"\0\0\xffshared\xff";
const LONGEST_PATH: usize = 266;

fn acquire(scope: usize) -> Vec<u8> {
    let scope = Name::new(&format!("s{scope}")).unwrap();
    let holder = Name::new("ann").unwrap();
    let it = Command::Lease(lease::Command::Acquire { scope, holder, duration: Span::secs(600) });
    Asked::<_, ()>::Command(it).to_bytes().unwrap()
}

/// A council with the clients 1 to 4, whose primary leads without end. No member runs yet.
fn planned() -> Council<Custody> {
    let key = client_keys().public();
    let plan = Plan::of(quorate_kit::Kind::Council)
        .with(|group| group.id(9).primary_turn(Duration::ZERO))
        .with(move |group| (1..=4).fold(group, |group, id| group.client(id, key)));
    Council::new(plan, || custody([]).unwrap())
}

/// A council whose member 1 has the rules that share signatures.
fn raised(loses: fn(u8, u8, &Packet) -> bool) -> Council<Custody> {
    let mut council = planned();
    council.has_invalid_packets = true;
    council.lose(loses);
    council.start_all();
    for _ in 0..1_000 {
        if rules(&council)[1] < 6 {
            council.pass(Span::millis(10));
        }
    }
    assert_eq!(rules(&council)[1], NEWEST, "setup");
    council
}

/// The rules number of each member that runs.
fn rules(council: &Council<Custody>) -> Vec<u8> {
    council.members().map(|it| it.council().state().rules_number().unwrap().number()).collect()
}

/// How many packets have carried a client's request with a shared signature.
fn shared(council: &Council<Custody>) -> usize {
    let is_shared = |flight: &&Flight| match &*flight.packet {
        Packet::Request(it) if flight.from == flight.to => {
            it.command.ends_with(&EMPTY_PATH[2..]) && !it.command.ends_with(&EMPTY_PATH)
        }
        _ => false,
    };
    council.sent.iter().filter(is_shared).count()
}

fn describe(council: &Council<Custody>) -> String {
    format!("rules {:?}, {} shared requests sent\n{council:?}", rules(council), shared(council))
}

/// Four client IDs with one key, as the tokio sender makes them.
fn callers(council: &Council<Custody>) -> Vec<Caller> {
    let first = council.caller(0, Span::secs(60), 1);
    (1..=4).map(|id| first.another(ClientId::new(id)).signing_together()).collect()
}

/// A client sends a request to a member through the network, which may lose it.
fn send(council: &mut Council<Custody>, to: Slot, request: &Request) {
    let to = to.number();
    council.flights.push_back(Flight { from: to, to, packet: Arc::new(carrying(request)) });
}

/// Each caller asks one thing, and all sign together. Returns whether each got an answer.
fn call(
    council: &mut Council<Custody>,
    callers: &mut [Caller],
    kind: Kind,
    asked: &[Vec<u8>],
) -> Vec<bool> {
    call_hearing(Members::first(4), council, callers, kind, asked)
}

/// The same, but the replies of other members than `heard` are lost.
fn call_hearing(
    heard: Members,
    council: &mut Council<Custody>,
    callers: &mut [Caller],
    kind: Kind,
    asked: &[Vec<u8>],
) -> Vec<bool> {
    let mut calls = Vec::new();
    let mut ended = vec![None; asked.len()];
    for (place, asked) in asked.iter().enumerate() {
        let mut out = Vec::new();
        assert!(callers[place].ask(council.now(), kind, asked, &mut out));
        calls.extend(out.into_iter().map(|it| (place, it)));
    }
    loop {
        Caller::sign_all(callers, |place, call| calls.push((place, call)));
        for (place, call) in calls.drain(..) {
            match call {
                Call::Send(to, request) => to.iter().for_each(|to| send(council, to, &request)),
                Call::Done(it) => ended[place] = Some(matches!(it, Outcome::Done(_))),
                other => panic!("{other:?}"),
            }
        }
        if ended.iter().all(Option::is_some) {
            return ended.into_iter().flatten().collect();
        }
        council.pass(Span::millis(10));
        let now = council.now();
        let mut replies = std::mem::take(&mut council.replies);
        replies.retain(|it| heard.contains(it.from));
        Caller::hear_all::<Custody>(callers, now, replies, |place, call| calls.push((place, call)));
        for (place, caller) in callers.iter_mut().enumerate() {
            let mut out = Vec::new();
            caller.tick(now, &mut out);
            calls.extend(out.into_iter().map(|it| (place, it)));
        }
    }
}

/// The primary, member 0, lets only member 1 commit. It answers pings.
fn withheld(from: u8, to: u8, packet: &Packet) -> bool {
    from == 0
        && to >= 2
        && match packet {
            // It asks them which rules they know, but sends them no answer and no decree.
            Packet::Payload(RULES, bytes) => !bytes.starts_with(b"rules number\0"),
            Packet::Request(_) => true,
            Packet::Message(it, _) => {
                matches!(it.what, Message::Vote(vote) if to == 3 || vote.phase == Phase::Commit)
            }
            _ => false,
        }
}

// If one of two is a liar, only one correct member may have executed the raise.
#[test]
fn a_client_shares_signatures_only_after_three_members_have_accepted_them() {
    for (heard, shares) in [(2, false), (3, true)] {
        let mut council = raised(|_, _, _| false);
        let mut callers = callers(&council);
        for round in 0..3 {
            let asked = [acquire(2 * round), acquire(2 * round + 1)];
            let ended = call_hearing(
                Members::first(heard),
                &mut council,
                &mut callers,
                Kind::Command,
                &asked,
            );
            assert_eq!(ended, [true, true], "{heard}");
        }
        assert_eq!(shared(&council) > 0, shares, "{heard}");
    }
}

#[test]
fn a_lying_primary_that_splits_the_raise_is_replaced() {
    // For a moment, the network also loses requests to members 2 and 3.
    let mut council = raised(|from, to, it| {
        withheld(from, to, it)
            || (to >= 2 && matches!(it, Packet::Request(r) if !r.command.is_empty()))
    });
    let mut callers = callers(&council);
    assert_eq!(rules(&council), [NEWEST, NEWEST, 1, 1], "setup");
    // From now on nothing between correct parties is lost. The primary ignores all requests.
    council.lose(|from, to, it| {
        withheld(from, to, it)
            || (to == 0 && matches!(it, Packet::Request(r) if !r.command.is_empty()))
    });
    council.pass(Span::millis(200));
    for round in 1..=3 {
        let ended = call(
            &mut council,
            &mut callers,
            Kind::Command,
            &[acquire(2 * round), acquire(2 * round + 1)],
        );
        if ended == [true, true] {
            return;
        }
    }
    panic!("no answer in three minutes: {}", describe(&council));
}

#[test]
fn two_restarted_members_answer_stale_reads() {
    let mut council = raised(|_, _, _| false);
    let mut callers = callers(&council);
    assert_eq!(call(&mut council, &mut callers, Kind::Command, &[acquire(0)]), [true], "setup");
    council.kill_all();
    (0..2).for_each(|slot| council.start(slot));
    let read = Asked::<(), _>::StaleRead(Query::List { prefix: String::new() }).to_bytes().unwrap();
    let ended = call(&mut council, &mut callers[1..], Kind::StaleRead, &[read.clone(), read]);
    assert_eq!(ended, [true, true], "{}", describe(&council));
}

// At the longest size a client adds no tail, so the user's bytes end the command.
#[test]
fn an_older_client_whose_command_ends_with_the_mark_gets_no_path() {
    let mut council = raised(|_, _, _| false);
    let mut command = acquire(0);
    command.resize(MOST_COMMAND - EMPTY_PATH.len(), 0);
    command.extend(EMPTY_PATH);
    let request = council.sign(ClientId::new(1), 1, &command);
    let config = council.config(0);
    let verifier = Verifier::new(config.roll().unwrap(), council.scope(), &config.machine(0));
    let name = verifier.name_of(&request);
    council.submit(&request);
    council.pass(Span::millis(100));
    council.replies.retain(|it| it.client == request.client);
    assert_eq!(council.replies.len(), 4, "setup");
    // The older `Caller::sift` wants nothing but the name after the answer.
    assert_eq!(council.replies.iter().filter(|it| it.result.ends_with(name.bytes())).count(), 4);
}

struct Blob;

impl StateMachine for Blob {
    type Command = ();
    type Response = ();
    fn apply(&mut self, _: Position, (): &()) {}
    fn snapshot<S: Sink + ?Sized>(&self, _: &mut S) -> Result<(), NoRoom> {
        Ok(())
    }
    fn restore(&mut self, _: &[u8]) -> Result<(), Malformed> {
        Ok(())
    }
}

impl Service for Blob {
    type Query = ();
    type Answer = Vec<u8>;
    fn answer(&self, (): &()) -> Vec<u8> {
        Vec::new()
    }
}

fn is_accepted_from_the_first_release(value: &[u8]) -> bool {
    let council = planned();
    let mut caller = callers(&council).remove(0);
    let mut out = Vec::new();
    assert!(caller.ask(
        council.now(),
        Kind::Read,
        &Asked::<(), ()>::Read(()).to_bytes().unwrap(),
        &mut out
    ));
    let Some(Call::Send(_, request)) = out.pop() else { panic!("setup") };
    let result = postcard::to_stdvec(&Answered::<(), _>::Read(value.to_vec())).unwrap();
    for slot in 0..4 {
        let signer = council.signer(slot);
        let at = Position { entry: EntryId::ZERO, stamp: Stamp::ZERO };
        let reply = signer.reply(request.client, request.sequence, at, &result, false).unwrap();
        caller.hear::<Blob>(council.now(), reply, &mut out);
    }
    out.iter().any(|it| matches!(it, Call::Done(Outcome::Done(_))))
}

#[test]
fn an_answer_of_the_first_release_may_end_with_the_mark() {
    assert!(is_accepted_from_the_first_release(b"a value"), "setup");
    assert!(is_accepted_from_the_first_release(&EMPTY_PATH));
}

#[test]
fn sharing_outlasts_long_commands_restarts_and_a_lost_primary() {
    let mut council = raised(|_, _, _| false);
    let mut callers = callers(&council);
    let mut scopes = 0..;
    let mut round = |council: &mut Council<Custody>, lengths: [usize; 4]| {
        let asked = lengths.map(|length| {
            let mut it = acquire(scopes.next().unwrap());
            it.resize(length.max(it.len()), 0);
            it
        });
        assert_eq!(
            call(council, &mut callers, Kind::Command, &asked),
            [true; 4],
            "{}",
            describe(council)
        );
    };
    round(&mut council, [0; 4]);
    let edge = MOST_COMMAND - LONGEST_PATH - 8;
    round(&mut council, [edge, edge + 1, MOST_COMMAND, 0]);
    assert!(shared(&council) > 0);
    council.restart_all();
    round(&mut council, [0; 4]);
    council.kill_all();
    (1..4).for_each(|slot| council.start(slot));
    round(&mut council, [0; 4]);
    council.start(0);
    round(&mut council, [0; 4]);
}
