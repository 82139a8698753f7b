//! More commands than a group can take, and clients that repeat theirs.

use super::shop::{Command, Shop};
use quorate::__private::sandbox::{Link, MeteredKeys, Processor, Sandbox, SandboxKeys, User};
use quorate::Machine;
use quorate::id::ClientId;
use quorate::member::client::{Input, Outcome, Output, Request};
use quorate::member::{self, Client, Hybrid, Keys};
use quorate::rules::Policy;
use quorate::time::Span;

type Group = Sandbox<Hybrid<Shop, MeteredKeys>>;

/// A signature takes 0.6 ms, and its check 1 ms.
const SLOW: Processor = Processor {
    step: Span::micros(40),
    signature: Span::micros(600),
    check: Span::millis(1),
    queue: 1_000,
    ..Processor::IDEAL
};

fn group_with(clients: u64, timeout: Span, seed: u64) -> Group {
    group_from(Group::config(4).with_election_timeout(timeout), clients, seed)
}

fn group_from(config: member::Config, clients: u64, seed: u64) -> Group {
    let ids = || (2_001..).take(clients as usize);
    let keys = |id| MeteredKeys::of(id).unwrap();
    let config = ids().fold(config, |it, id| it.with_client(ClientId::new(id), keys(id).public()));
    let mut group = Group::new(&config, Shop::default(), seed).unwrap();
    assert_eq!(group.ask(0, &Request::Critical(Command::Stock(0))), Ok(Outcome::Done(0)));
    group.run(Span::secs(2));
    let client = |id| Client::new(&config, id)?.with_keys(ClientId::new(id), keys(id));
    group.users = ids().map(|id| User::new(client(id).unwrap())).collect();
    group
}

#[derive(Default, Debug)]
struct Tally {
    done: u64,
    refused: u64,
    unknown: u64,
}

impl Tally {
    fn collect(&mut self, group: &mut Group) {
        for outcome in group.users.iter_mut().filter_map(|it| it.outcome.take()) {
            match outcome {
                Outcome::Done(_) => self.done += 1,
                Outcome::Refused(_) => self.refused += 1,
                _ => self.unknown += 1,
            }
        }
    }
}

/// All clients send this request at once.
fn flood(group: &mut Group, request: &Request<Command>) -> Tally {
    for user in 0..group.users.len() {
        group.step_user(user, Input::Ask(request)).unwrap();
    }
    while group.users.iter().any(|it| it.outcome.is_none()) {
        group.run(Span::millis(100));
    }
    let mut tally = Tally::default();
    tally.collect(group);
    println!("{tally:?}");
    tally
}

/// Each of these commands nearly fills a frame.
#[test]
fn a_hundred_long_critical_commands_are_answered_or_refused() {
    for round_trip in [80, 300] {
        let group = &mut group_with(100, Span::secs(1), 1);
        group.client_link.latency = Span::millis(round_trip / 4);
        group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(round_trip / 4));
        // The second time, the clients know their numbers.
        for _ in 0..2 {
            let tally = flood(group, &Request::Critical(Command::Unlike("x".repeat(600))));
            assert!(tally.unknown == 0 && tally.done >= 4, "{tally:?}");
        }
    }
}

#[test]
fn a_thousand_critical_clients_get_answers() {
    let group = &mut group_with(1_024, Span::millis(150), 1);
    group.hosts.iter_mut().for_each(|it| it.processor = SLOW);
    let tally = flood(group, &Request::Critical(Command::Stock(1)));
    assert!(tally.unknown == 0 && tally.done >= 512, "{tally:?}");
    assert!(group.members().all(|it| it.state().figures()[0] <= tally.done));
}

/// Begins so many requests a second, each at the next client that is free.
fn offer(group: &mut Group, request: &Request<Command>, rate: u64, seconds: u64) -> Tally {
    let mut tally = Tally::default();
    let mut turns = (0..group.users.len()).cycle();
    for step in 0..seconds * 200 {
        for _ in step * rate / 200..(step + 1) * rate / 200 {
            let mut next = turns.by_ref().take(group.users.len());
            let Some(user) = next.find(|it| group.users[*it].client.deadline().is_none()) else {
                break;
            };
            group.step_user(user, Input::Ask(request)).unwrap();
        }
        group.run(Span::millis(5));
        tally.collect(group);
    }
    tally
}

/// Below rules 8 each of these commands takes an epoch, and the charter refuses none.
#[test]
fn a_group_with_rules_7_invites_no_more_long_commands_than_it_serves_in_time() {
    let config = Group::config(4).with_election_timeout(Span::secs(1)).with_upgrades(Policy::Keep);
    let group = &mut group_from(config, 100, 1);
    group.client_link.latency = Span::millis(20);
    group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(20));
    let tally = offer(group, &Request::Critical(Command::Unlike("x".repeat(600))), 10, 80);
    assert!(tally.unknown == 0 && tally.done >= 200, "{tally:?}");
}

/// The clients give up sooner than the members forget them. So the offers of room go to requests that have ended.
#[test]
fn impatient_clients_are_served_again_after_a_stall() {
    let request = &Request::Critical(Command::Stock(1));
    let group = &mut group_with(100, Span::secs(1), 1);
    for user in &mut group.users {
        user.client = user.client.clone().with_timeout(Span::secs(4));
    }
    offer(group, request, 40, 3);
    group.hosts.iter_mut().for_each(|it| it.sync_time = Span::secs(12));
    offer(group, request, 40, 12);
    group.hosts.iter_mut().for_each(|it| it.sync_time = Span::millis(1));
    offer(group, request, 40, 15);
    let tally = offer(group, request, 40, 3);
    assert!(tally.refused == 0 && tally.done >= 100, "{tally:?}");
}

/// The peak is the most that any number of clients gets, if each waits for its answer.
fn assert_keeps_its_peak(request: &Request<Command>, processor: Processor, link: Link) {
    let prepared = |clients| {
        let mut group = group_with(clients, Span::millis(150), 1);
        group.hosts.iter_mut().for_each(|it| it.processor = processor);
        group.hosts.iter_mut().for_each(|it| it.link = link);
        group
    };
    let rate_of = |clients| {
        let group = &mut prepared(clients);
        offer(group, request, 100_000, 1);
        offer(group, request, 100_000, 4).done / 4
    };
    let rates = [8, 32, 64, 128].map(rate_of);
    let peak = rates.into_iter().max().unwrap();
    let group = &mut prepared(1_024);
    let first = offer(group, request, 5 * peak, 6);
    let later = offer(group, request, 5 * peak, 6);
    println!("{rates:?} a second, and {} at five times that: {first:?}, {later:?}", later.done / 6);
    assert!(later.done / 6 >= peak * 8 / 10);
    assert_eq!(first.unknown + later.unknown, 0);
}

const NARROW: Link = Link { latency: Span::micros(250), rate: Some(250_000), queue: 256_000 };

#[test]
fn slow_processors_keep_their_peak_of_critical_commands_at_five_times_the_load() {
    assert_keeps_its_peak(&Request::Critical(Command::Stock(1)), SLOW, Link::IDEAL);
}

#[test]
fn narrow_links_keep_their_peak_of_critical_commands_at_five_times_the_load() {
    assert_keeps_its_peak(&Request::Critical(Command::Stock(1)), Processor::IDEAL, NARROW);
}

#[test]
fn slow_processors_keep_their_peak_of_normal_commands_at_five_times_the_load() {
    let processor = Processor { step: Span::micros(200), byte: Span::micros(10), ..SLOW };
    assert_keeps_its_peak(&Request::Normal(Command::Stock(1)), processor, Link::IDEAL);
}

#[test]
fn narrow_links_keep_their_peak_of_normal_commands_at_five_times_the_load() {
    let request = Request::Normal(Command::Unlike("x".repeat(64)));
    assert_keeps_its_peak(&request, Processor::IDEAL, NARROW);
}

#[test]
fn a_distant_client_is_served_and_learns_to_wait() {
    for round_trip in [320, 1_000] {
        let group = &mut group_with(1, Span::millis(150), 1);
        group.client_link.latency = Span::millis(round_trip / 2);
        for class in [Request::Normal, Request::Critical] {
            for _ in 0..4 {
                assert_eq!(group.ask(0, &class(Command::Stock(0))), Ok(Outcome::Done(0)));
            }
            group.step_user(0, Input::Ask(&class(Command::Stock(0)))).unwrap();
            let mut unanswered = group.users[0].client.clone();
            let mut later = group.now;
            later.mono = later.mono.after(Span::millis(round_trip));
            let sent = unanswered.step_vec(later, Input::Tick).unwrap();
            // One message may ask for the members.
            assert!(sent.len() <= 1 && unanswered.deadline() > Some(later.mono), "{sent:?}");
            group.run(Span::secs(2));
        }
    }
}

const NOTHING: Request<Command> = Request::Normal(Command::Stock(0));

/// The bounds are a tenth above what a client with fixed timers needs, from the crash of the leader or the primary to the next answer.
#[test]
fn a_client_finds_the_next_leader_soon() {
    for (request, allowed) in [(NOTHING, 360), (Request::Critical(Command::Stock(0)), 670)] {
        let time = |seed| {
            let group = &mut group_with(1, Span::millis(150), seed);
            (0..5).for_each(|_| _ = group.ask(0, &request));
            group.run(Span::millis(200));
            let first = group.members().next().unwrap();
            let node = if request == NOTHING { first.leader() } else { first.primary() };
            group.crash(node.unwrap().number() as usize - 1);
            let began = group.now.mono;
            assert_eq!(group.ask(0, &request), Ok(Outcome::Done(0)));
            group.now.mono.since(began).as_millis()
        };
        let mean = (1..=20).map(time).sum::<u64>() / 20;
        println!("{request:?}: {mean} ms");
        assert!(mean <= allowed);
    }
}

/// More clients ask at once than the leader takes into its log, and the leader crashes before it answers.
#[test]
fn a_crowd_finds_the_next_leader_soon() {
    let time = |seed| {
        let group = &mut group_with(300, Span::millis(150), seed);
        for user in 0..group.users.len() {
            assert_eq!(group.ask(user, &NOTHING), Ok(Outcome::Done(0)));
        }
        let leader = group.members().next().unwrap().leader().unwrap();
        group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(5));
        for user in 0..group.users.len() {
            group.step_user(user, Input::Ask(&NOTHING)).unwrap();
        }
        group.run(Span::millis(15));
        group.crash(usize::try_from(leader.number()).unwrap() - 1);
        let began = group.now.mono;
        let is_done = |it: &User<_>| it.outcome == Some(Outcome::Done(0));
        assert!(group.run_until(Span::secs(10), |it| it.users.iter().all(is_done)));
        group.now.mono.since(began).as_millis()
    };
    let times = [1, 2, 3].map(time);
    assert!(times.iter().all(|it| *it <= 1_200), "{times:?} ms");
}

/// Lets a client take a step. Returns what it sends to the first member.
fn sent_to_first(group: &mut Group, input: Input<'_, Command>) -> member::Bytes {
    let outputs = group.users[0].client.clone().step_vec(group.now, input.clone()).unwrap();
    group.step_user(0, input).unwrap();
    let Some(Output::Send { bytes, .. }) = outputs.into_iter().next() else { panic!() };
    bytes
}

#[test]
fn a_repeated_request_costs_no_second_signature_and_no_second_check() {
    let group = &mut group_with(1, Span::millis(150), 1);
    // The question for the last number, and then a command.
    for _ in 0..2 {
        let bytes = &sent_to_first(group, Input::Ask(&Request::Critical(Command::Stock(1))));
        let mut repetitions = 0;
        while group.users[0].outcome.is_none() || repetitions < 100 {
            // The answer may be a new one by now.
            group.step(0, member::Input::Request { from: 0, bytes }).unwrap();
            let work = |it: &Group| [it.hosts[0].signatures, it.hosts[0].checks];
            let before = work(group);
            group.step(0, member::Input::Request { from: 0, bytes }).unwrap();
            assert_eq!(work(group), before);
            group.run(Span::millis(1));
            repetitions += 1;
        }
        group.users[0].outcome = None;
    }
}
