//! A client of the release with a present member, and a present client with a member of the release.

use crate::data::from_hex;
use crate::keys::Key;
use crate::layout::little_endian;
use crate::modes::Mode;
use crate::old_client::{Signed, add, applied, ask, command, done, exchange, open, words};
use crate::old_client::{leader, with_ticket};
use crate::settings::{BOB, BOBS_KEY, FOUNDERS, config, fingerprint, founded};
use crate::shop::{Command, Response, Shop};
use crate::world::{OPERATORS_KEY, World};
use quorate::Machine;
use quorate::group::Answer;
use quorate::id::{ClientId, NodeId};
use quorate::member::client::{Input, Outcome, Output, Refusal, Request};
use quorate::member::{Client, Keys};
use quorate::time::Now;

const OPERATOR: ClientId = ClientId::new(1 << 32 | 256);
/// The command `Chatter`, and bytes that are no command.
const CHATTER: [u8; 1] = [5];
const INVALID: [u8; 1] = [0xee];

pub fn normal_requests(mode: Mode) -> World {
    let mut group = founded(mode);
    let world = &mut group;
    assert_eq!(command(world, 7, 1, &add(1)), [4], "NoSession");
    assert_eq!(open(world, 7), [1], "Opened");
    assert_eq!(command(world, 7, 1, &add(2)), done(2));
    assert_eq!(command(world, 7, 2, &add(3)), done(5));
    assert_eq!(command(world, 7, 2, &add(3)), done(5));
    assert_eq!(command(world, 7, 1, &add(2)), [3], "Superseded");
    assert_eq!(command(world, 7, 3, &CHATTER), [2, 1], "TooLong");
    assert_eq!(command(world, 7, 4, &INVALID), [2, 0, 0], "Applied without a response");
    assert_eq!(command(world, 7, 5, &[0; 65]), [7], "Rejected");

    // Ann acquires the door for a second, and gets a token, the duration and the end.
    let acquire = from_hex("01000004646f6f7203616e6e40420f0000000000");
    let granted = command(world, 7, 6, &acquire);
    let lease = *world
        .member(leader(world).unwrap())
        .state()
        .leases
        .table()
        .list("", None)
        .next()
        .unwrap()
        .1;
    assert_eq!(granted[..6], [2, 0, 1, 1, 0, 0]);
    assert_eq!(granted[6..22], words(&[lease.token.index().number(), 1_000_000]));
    assert_eq!(little_endian(&granted[22..]) >> 16, lease.expires_at.millis());

    world.settle(&FOUNDERS);
    let leader = leader(world).unwrap();
    let follower = leader % 4 + 1;
    let redirected = with_ticket(world, follower, 1, &words(&[8]));
    assert_eq!(redirected, [vec![5, 1], words(&[leader])].concat(), "NotLeader");
    assert_eq!(ask(world, leader, &[vec![1], words(&[0, 0, 8])].concat()), [8], "Unknown");
    assert_eq!(exchange(world, leader, [words(&[0, 1, 1]), vec![0]].concat()), [9], "Foreign");

    world.host(follower).side = 1;
    if mode.merges() {
        world.run_until("the degraded mode", |it| it.member(follower).is_degraded());
        assert_eq!(ask(world, follower, &[0]).last(), Some(&1), "is_degraded");
        assert_eq!(with_ticket(world, follower, 3, &[2, 0]), done(5), "a visit");
        assert_eq!(with_ticket(world, follower, 3, &add(1)), [6], "Busy");
    } else {
        assert_eq!(with_ticket(world, follower, 3, &[2, 0]), [7], "Rejected");
    }
    group
}

pub fn signed_requests(mode: Mode) -> World {
    let mut group = founded(mode);
    let world = &mut group;
    let bobs = |attempt, sequence, command| Signed {
        client: BOB,
        key: BOBS_KEY,
        sequence,
        attempt: [0xb0b, attempt],
        command,
    };
    let last = |number| [vec![4], words(&[number])].concat();
    let amount = add(2);
    bobs(1, 0, None).expect(world, &FOUNDERS, &last(0));
    bobs(2, 1, Some(&amount)).expect(world, &FOUNDERS, &applied(2));
    bobs(3, 1, Some(&CHATTER)).expect(world, &FOUNDERS, &[3]);
    bobs(4, 2, Some(&CHATTER)).expect(world, &FOUNDERS, &[1]);
    bobs(5, 3, Some(&INVALID)).expect(world, &FOUNDERS, &[0, 0]);
    bobs(6, 0, None).expect(world, &FOUNDERS, &last(3));
    let strangers = Signed { key: Key(200), ..bobs(7, 0, None) };
    assert_eq!(exchange(world, 1, strangers.bytes(mode)), [7], "Rejected");

    let mut operate = |sequence, change: &[u8], answer| {
        let request = Signed {
            client: OPERATOR,
            key: OPERATORS_KEY,
            sequence,
            attempt: [0x09, sequence],
            command: Some(change),
        };
        request.expect(world, &FOUNDERS, &[2, answer]);
    };
    let addition = |node: u8| [vec![0], words(&[node.into()]), Key(node).public().into()].concat();
    operate(1, &INVALID, 4);
    operate(2, &[vec![1], words(&[4])].concat(), 5);
    operate(3, &addition(0), 7);
    operate(4, &addition(5), 1);
    world.start(&[5]);
    world.settle(&[1, 2, 3, 4, 5]);
    group
}

#[test]
fn a_member_answers_normal_requests_of_the_release() {
    Mode::ALL.into_iter().for_each(|it| _ = normal_requests(it));
}

#[test]
fn a_member_answers_signed_requests_of_the_release() {
    signed_requests(Mode::Hybrid);
    signed_requests(Mode::MergingHybrid);
}

/// How a request ends if `serve` returns each member's reply to each request.
fn outcome_with<K: Keys>(
    mut client: Client<Shop, K>,
    request: Request<Command>,
    serve: impl Fn(u64, &[u8]) -> Vec<u8>,
) -> Outcome<Response> {
    let mut now = Now::mono(0);
    let mut outputs = client.step_vec(now, Input::Ask(&request)).unwrap();
    loop {
        let more = match outputs.pop() {
            Some(Output::Done(outcome)) => return outcome,
            Some(Output::Send { to, bytes }) => {
                let answer = [&bytes[8..24], &serve(to.number(), &bytes)].concat();
                client.step_vec(now, Input::Answer { from: to, bytes: &answer })
            }
            _ => {
                now.mono = client.deadline().unwrap().max(now.mono);
                client.step_vec(now, Input::Tick)
            }
        };
        outputs.extend(more.unwrap());
    }
}

/// Node 3 leads, and has this reply to `Add(9)`. If the members are degraded, each has it.
fn normal_outcome(is_degraded: bool, reply: &[u8]) -> Outcome<Response> {
    let mode = Mode::MergingRaft;
    let client = Client::new(&config(mode), 1).unwrap();
    outcome_with(client, Request::Anyway(Command::Add(9)), |node, request| {
        assert_eq!(request[..8], fingerprint(mode));
        let ticket = words(&[node, 0x71c]);
        let (tag, fields) = request[24..].split_first().unwrap();
        if *tag == 0 {
            return [vec![0], ticket, vec![is_degraded.into()]].concat();
        }
        let fields = fields.strip_prefix(&ticket[..]).unwrap();
        match tag {
            1 | 2 if node != 3 => [vec![5, 1], words(&[3])].concat(),
            1 if fields.len() == 8 => vec![1],
            2 if fields[8..] == [words(&[1]), add(9)].concat() => reply.into(),
            3 if fields == add(9) => reply.into(),
            _ => panic!("the release does not expect {request:?}"),
        }
    })
}

#[test]
fn a_client_understands_normal_answers_of_the_release() {
    let invalid = Outcome::Refused(Refusal::Invalid);
    assert_eq!(normal_outcome(false, &done(9)), Outcome::Done(Response::Number(9)));
    assert_eq!(normal_outcome(false, &[2, 1]), Outcome::ResponseTooLong);
    assert_eq!(normal_outcome(false, &[2, 0, 0]), invalid);
    assert_eq!(normal_outcome(false, &[7]), invalid);
    assert_eq!(normal_outcome(false, &[8]), Outcome::Unknown);
    assert_eq!(normal_outcome(true, &done(9)), Outcome::Unmerged(Response::Number(9)));
    assert_eq!(normal_outcome(true, &[6]), Outcome::Refused(Refusal::NoQuorum));
    let client = Client::new(&config(Mode::Raft), 1).unwrap();
    let foreign = outcome_with(client, Request::Normal(Command::Add(9)), |_, _| vec![9]);
    assert_eq!(foreign, Outcome::Refused(Refusal::OtherConfig));
}

/// The client's last number is 41. The members sign this verdict if the request has the bytes of `command`.
fn signed_outcome(request: Request<Command>, command: &[u8], verdict: &[u8]) -> Outcome<Response> {
    let mode = Mode::Hybrid;
    let id = if matches!(request, Request::Critical(_)) { BOB } else { OPERATOR };
    let client = Client::new(&config(mode), 1).unwrap().with_keys(id, BOBS_KEY).unwrap();
    outcome_with(client, request, |node, bytes| {
        let attempt = [little_endian(&bytes[8..16]), little_endian(&bytes[16..24])];
        let question = Signed { client: id, key: BOBS_KEY, sequence: 0, attempt, command: None };
        if bytes == question.bytes(mode) {
            return question.reply(mode, node, &[vec![4], words(&[41])].concat());
        }
        let expected = Signed { sequence: 42, command: Some(command), ..question };
        assert_eq!(bytes, expected.bytes(mode));
        expected.reply(mode, node, verdict)
    })
}

#[test]
fn a_client_understands_signed_answers_of_the_release() {
    let critical = |verdict| signed_outcome(Request::Critical(Command::Add(9)), &add(9), verdict);
    let sum = applied(9);
    assert_eq!(critical(&sum), Outcome::Done(Response::Number(9)));
    assert_eq!(critical(&[1]), Outcome::ResponseTooLong);

    let node = NodeId::new(5);
    let addition = [vec![0], words(&[5]), vec![5; 32]].concat();
    assert_eq!(signed_outcome(Request::Add(node, [5; 32]), &addition, &[2, 1]), Outcome::Changed);
    let removal = [vec![1], words(&[5])].concat();
    for (tag, answer) in [
        (2, Answer::Full),
        (3, Answer::TooLarge),
        (4, Answer::NotAllowed),
        (5, Answer::TooManyNew),
        (6, Answer::Overtaken),
        (7, Answer::Taken),
    ] {
        let outcome = signed_outcome(Request::Remove(node), &removal, &[2, tag]);
        assert_eq!(outcome, Outcome::Refused(Refusal::Council(answer)));
    }
}
