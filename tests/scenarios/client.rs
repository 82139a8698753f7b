//! The client's half of a session: each request has any number of attempts and exactly one outcome.

use crate::replica::support::{Group, led_group};
use quorate::client::{Client, Config, Input, Kind, Outcome, Output, Reply, What};
use quorate::id::{ClientId, Index, Slot};
use quorate::replica::{self, Body, Request};
use quorate::rng::Rng;
use quorate::time::{Instant, Now, Span};
use quorate::{Machine, Refused};
use quorate_sim::raft::step_vec;
use quorate_sim::replica::Ask;
use std::collections::{BTreeMap, BTreeSet};

const ATTEMPT: Span = Span::millis(100);
const GIVE_UP: Span = Span::secs(2);
const BACKOFF: Span = Span::millis(10);

fn config(nodes: u8) -> Config {
    let client = ClientId::new(7);
    Config { client, nodes, seed: 1, attempt: ATTEMPT, give_up: GIVE_UP, backoff: BACKOFF }
}

/// A client and its current time.
struct Harness {
    client: Client<&'static str, u64>,
    now: Instant,
}

impl Harness {
    fn of(nodes: u8) -> Self {
        Self::with_config(config(nodes))
    }

    fn with_config(config: Config) -> Self {
        Self { client: Client::new(config).unwrap(), now: Instant::ORIGIN }
    }

    /// A client with an open session that has sent its first command to node 0 in attempt 2.
    fn with_session(nodes: u8) -> (Self, ClientId) {
        let mut harness = Self::of(nodes);
        harness.command("first");
        let (0, 2, What::Command { client, sequence: 1 }) =
            sent(harness.reply(0, 1, Reply::Opened))
        else {
            panic!("a session is opened first");
        };
        (harness, client)
    }

    fn step(&mut self, input: Input<'_, &'static str, u64>) -> Option<Output<u64>> {
        let now = Now { mono: self.now, wall: None };
        let said = step_vec(&mut self.client, now, input).unwrap();
        assert!(said.len() <= 1);
        said.into_iter().next()
    }

    fn command(&mut self, work: &'static str) -> Option<Output<u64>> {
        self.step(Input::Ask { work: &work, kind: Kind::Command })
    }

    fn query(&mut self, work: &'static str) -> Option<Output<u64>> {
        self.step(Input::Ask { work: &work, kind: Kind::Query })
    }

    fn reply(&mut self, node: u8, attempt: u64, reply: Reply<u64>) -> Option<Output<u64>> {
        self.step(Input::Reply { node, attempt, reply })
    }

    /// Lets time pass up to the client's deadline, and ticks it.
    fn ring(&mut self) -> Option<Output<u64>> {
        self.now = self.now.max(self.client.deadline().expect("a request is under way"));
        self.step(Input::Tick)
    }

    /// Lets time pass without any reply, until the request has an outcome.
    fn give_up(&mut self) -> Outcome<u64> {
        for _ in 0..1_000 {
            if let Some(Output::Done(outcome)) = self.ring() {
                return outcome;
            }
        }
        panic!("it never gives up");
    }
}

fn sent(said: Option<Output<u64>>) -> (u8, u64, What) {
    match said {
        Some(Output::Send { node, attempt, what }) => (node, attempt, what),
        other => panic!("nothing was sent: {other:?}"),
    }
}

fn over(outcome: Outcome<u64>) -> Option<Output<u64>> {
    Some(Output::Done(outcome))
}

#[test]
fn commands_of_one_session_have_different_sequence_numbers() {
    let (mut harness, client) = Harness::with_session(1);
    assert_eq!(harness.client.work(), Some(&"first"));
    assert_eq!(harness.reply(0, 2, Reply::Done(5)), over(Outcome::Done(5)));
    assert_eq!((harness.client.work(), harness.client.deadline()), (None, None));
    let second = What::Command { client, sequence: 2 };
    assert_eq!(sent(harness.command("second")), (0, 3, second));
}

/// etcd#4691: a lost proposal could not be sent again, because a retry could not be told from a new proposal.
#[test]
fn a_retry_keeps_the_sequence_number_of_its_command() {
    let (mut harness, client) = Harness::with_session(3);
    let first = What::Command { client, sequence: 1 };
    assert_eq!(sent(harness.ring()), (1, 3, first), "no answer");
    assert_eq!(sent(harness.step(Input::Unreachable { node: 1 })), (2, 4, first), "no connection");
    assert_eq!(harness.reply(2, 4, Reply::Unknown), None, "all nodes have failed: a pause");
    assert_eq!(sent(harness.ring()).2, first);
}

/// raft-rs#280: users had to handle dropped proposals themselves.
#[test]
fn a_dropped_proposal_is_retried_by_the_client_and_not_reported_to_the_user() {
    let (mut harness, _) = Harness::with_session(3);
    let told = [Reply::NotLeader { leader: Some(1) }, Reply::NotLeader { leader: None }];
    assert_eq!(sent(harness.reply(0, 2, told[0])).0, 1, "the leader, at once");
    assert_eq!(
        sent(harness.reply(1, 3, told[1])).0,
        2,
        "the next in turn that has not just failed"
    );
    assert_eq!(harness.reply(2, 4, Reply::Busy), None);
    assert_eq!(sent(harness.ring()).0, 2, "the same again, later");
    assert_eq!(harness.reply(2, 5, Reply::Done(5)), over(Outcome::Done(5)));
}

/// openraft#1761: a waiting client was found by its position in a list whose entries had been replaced.
#[test]
fn a_reply_to_an_older_request_is_ignored() {
    let (mut harness, _) = Harness::with_session(1);
    assert_eq!(harness.give_up(), Outcome::Unknown);
    let (_, attempt, _) = sent(harness.command("second"));
    for reply in [Reply::Done(5), Reply::Rejected, Reply::NoSession, Reply::Superseded] {
        let before = harness.client.clone();
        assert_eq!(harness.reply(0, 2, reply), None);
        assert_eq!(harness.client, before);
    }
    assert_eq!(harness.reply(0, attempt, Reply::Done(6)), over(Outcome::Done(6)));
    assert_eq!(harness.reply(0, attempt, Reply::Done(6)), None, "one outcome only");
}

/// dgraph#9626: clients were told that a dropped proposal had succeeded.
#[test]
fn an_unknown_result_is_reported_neither_as_success_nor_as_failure() {
    let (mut harness, _) = Harness::with_session(1);
    assert_eq!(harness.reply(0, 2, Reply::Unknown), None);
    assert_eq!(sent(harness.ring()).1, 3);
    assert_eq!(harness.reply(0, 3, Reply::Rejected), over(Outcome::Unknown));
}

#[test]
fn a_command_is_not_taken_only_if_every_attempt_was_refused() {
    for is_silent_once in [false, true] {
        let (mut harness, _) = Harness::with_session(1);
        let mut attempt = 2;
        if is_silent_once {
            assert_eq!(harness.ring(), None);
            attempt = sent(harness.ring()).1;
        }
        let outcome = loop {
            assert_eq!(harness.reply(0, attempt, Reply::Busy), None);
            match harness.ring() {
                Some(Output::Done(outcome)) => break outcome,
                said => attempt = sent(said).1,
            }
        };
        let expected = if is_silent_once { Outcome::Unknown } else { Outcome::NotTaken };
        assert_eq!(outcome, expected);
    }
}

#[test]
fn a_command_that_was_never_sent_because_no_session_opened_is_not_taken() {
    let mut harness = Harness::of(3);
    assert!(matches!(sent(harness.command("first")), (0, 1, What::Open { .. })));
    assert_eq!(harness.give_up(), Outcome::NotTaken);
}

#[test]
fn a_leader_hint_is_ignored_if_the_node_is_unknown_or_has_denied_to_lead() {
    for leader in [Some(0), Some(3), Some(9)] {
        let (mut harness, _) = Harness::with_session(3);
        assert_eq!(sent(harness.reply(0, 2, Reply::NotLeader { leader })).0, 1);
    }
}

#[test]
fn two_nodes_that_name_each_other_as_leader_do_not_cause_a_busy_loop() {
    let mut harness = Harness::of(4);
    let (mut node, mut attempt, _) = sent(harness.query("who?"));
    let mut at_once = 0;
    while node < 3 {
        let leader = Some(if node == 1 { 2 } else { 1 });
        (node, attempt, _) = match harness.reply(node, attempt, Reply::NotLeader { leader }) {
            None => {
                at_once = 0;
                sent(harness.ring())
            }
            said => sent(said),
        };
        at_once += 1;
        assert!(at_once <= 4, "at most one attempt per node without a pause");
    }
    assert_eq!(harness.reply(3, attempt, Reply::Done(5)), over(Outcome::Done(5)));
}

#[test]
fn the_backoff_doubles_up_to_a_limit_with_jitter() {
    let mut harness = Harness::with_config(Config { give_up: Span::secs(60), ..config(1) });
    let mut attempt = sent(harness.query("busy?")).1;
    for doublings in [0, 1, 2, 3, 4, 5, 5, 5] {
        let least = BACKOFF.times(1 << doublings);
        let before = harness.now;
        assert_eq!(harness.reply(0, attempt, Reply::Busy), None);
        attempt = sent(harness.ring()).1;
        let pause = harness.now.since(before);
        assert!(least < pause && pause < least.times(2), "{pause:?} after {doublings}");
    }
}

/// The session was evicted, so the group no longer knows whether the command took effect.
#[test]
fn a_command_that_may_have_taken_effect_is_not_sent_in_a_new_session() {
    let (mut harness, _) = Harness::with_session(2);
    let (node, attempt, _) = sent(harness.ring());
    assert_eq!(harness.reply(node, attempt, Reply::NoSession), over(Outcome::Unknown));
    assert!(matches!(sent(harness.command("second")).2, What::Open { .. }));
}

#[test]
fn a_command_that_had_no_effect_is_sent_again_in_a_new_session() {
    let (mut harness, lost) = Harness::with_session(2);
    let (node, attempt, what) = sent(harness.reply(0, 2, Reply::NoSession));
    assert!(matches!(what, What::Open { client } if client != lost));
    let (_, attempt, what) = sent(harness.reply(node, attempt, Reply::Opened));
    assert!(matches!(what, What::Command { client, sequence: 1 } if client != lost));
    assert_eq!(harness.reply(0, 2, Reply::Done(4)), None, "a reply in the evicted session");
    assert_eq!(harness.reply(node, attempt, Reply::Done(5)), over(Outcome::Done(5)));
}

/// If a name were reused, a late copy of the first attempt could open an evicted session again, and a late
/// copy of a command could then take effect twice.
#[test]
fn each_attempt_to_open_a_session_uses_another_name_and_the_first_success_counts() {
    let mut harness = Harness::of(2);
    let names = [harness.command("first"), harness.ring()].map(|said| match sent(said).2 {
        What::Open { client } => client,
        what => panic!("{what:?}"),
    });
    assert_ne!(names[0], names[1]);
    let (node, _, what) = sent(harness.reply(0, 1, Reply::Opened));
    assert_eq!((node, what), (0, What::Command { client: names[0], sequence: 1 }));
}

#[test]
fn a_late_success_counts_and_a_late_refusal_does_not() {
    let (mut harness, _) = Harness::with_session(2);
    assert_eq!(sent(harness.ring()).0, 1);
    for reply in [Reply::Busy, Reply::NotLeader { leader: Some(1) }, Reply::Rejected] {
        assert_eq!(harness.reply(0, 2, reply), None);
    }
    assert_eq!(harness.reply(0, 2, Reply::Done(5)), over(Outcome::Done(5)));
    assert_eq!(sent(harness.query("sum?")).0, 0, "the node that replied last is asked first");
}

/// Another client has drawn the same random session name.
#[test]
fn a_client_leaves_a_session_that_another_client_uses() {
    let (mut harness, client) = Harness::with_session(1);
    assert_eq!(harness.reply(0, 2, Reply::Superseded), over(Outcome::Unknown));
    let (_, _, what) = sent(harness.command("second"));
    assert!(matches!(what, What::Open { client: other } if other != client));
}

#[test]
fn a_reply_that_does_not_fit_the_request_is_ignored() {
    let (mut opening, mut asking) = (Harness::of(2), Harness::of(2));
    opening.command("first");
    asking.query("sum?");
    let command = [(0, 1, Reply::Done(5)), (0, 1, Reply::Superseded), (0, 2, Reply::Opened)];
    let query = [(0, 1, Reply::Opened), (0, 1, Reply::NoSession), (2, 1, Reply::Done(5))];
    for (harness, answers) in [(&mut opening, command), (&mut asking, query)] {
        for (node, attempt, reply) in answers {
            let before = harness.client.clone();
            assert_eq!(harness.reply(node, attempt, reply), None);
            assert_eq!(harness.client, before, "{reply:?}");
        }
    }
}

#[test]
fn a_query_needs_no_session_and_never_has_an_unknown_outcome() {
    let mut harness = Harness::of(2);
    assert_eq!(sent(harness.query("sum?")), (0, 1, What::Query));
    assert_eq!(sent(harness.step(Input::Unreachable { node: 0 })), (1, 2, What::Query));
    assert_eq!(harness.reply(1, 2, Reply::Unknown), None);
    assert_eq!(harness.give_up(), Outcome::NotTaken);
}

#[test]
fn a_tick_that_comes_an_hour_late_ends_the_request_once() {
    let (mut harness, _) = Harness::with_session(3);
    harness.now = harness.now.after(Span::secs(3600));
    assert_eq!(harness.step(Input::Tick), over(Outcome::Unknown));
    assert_eq!((harness.step(Input::Tick), harness.client.deadline()), (None, None));
    assert_eq!(harness.reply(0, 2, Reply::Done(5)), None);
}

#[test]
fn an_early_tick_shortens_neither_an_attempt_nor_a_pause() {
    let (mut harness, _) = Harness::with_session(1);
    let asked = harness.client.clone();
    assert_eq!((harness.step(Input::Tick), &harness.client), (None, &asked));
    assert_eq!(harness.reply(0, 2, Reply::Busy), None);
    let paused = harness.client.clone();
    assert_eq!((harness.step(Input::Tick), &harness.client), (None, &paused));
}

#[test]
fn a_lost_connection_without_a_waiting_request_changes_nothing() {
    let (mut harness, _) = Harness::with_session(3);
    let asked = harness.client.clone();
    assert_eq!((harness.step(Input::Unreachable { node: 1 }), &harness.client), (None, &asked));
    assert_eq!(harness.reply(0, 2, Reply::Busy), None);
    let paused = harness.client.clone();
    assert_eq!((harness.step(Input::Unreachable { node: 0 }), &harness.client), (None, &paused));
}

#[test]
fn a_reply_that_arrives_after_the_client_was_suspended_is_accepted() {
    let (mut harness, _) = Harness::with_session(3);
    harness.now = harness.now.after(Span::secs(3600));
    assert_eq!(harness.reply(0, 2, Reply::Done(5)), over(Outcome::Done(5)));
}

#[test]
fn an_invalid_input_is_refused_and_changes_nothing() {
    let (mut harness, _) = Harness::with_session(3);
    let before = harness.client.clone();
    let second = Input::Ask { work: &"second", kind: Kind::Query };
    for input in [second, Input::Nodes { count: 2 }, Input::Nodes { count: 33 }] {
        assert!(step_vec(&mut harness.client, Now::mono(9), input).is_err());
        assert_eq!(harness.client, before);
    }
    for nodes in [0, 33] {
        assert!(Client::<(), ()>::new(config(nodes)).is_err());
    }
}

#[test]
fn a_host_may_repeat_the_number_of_nodes_and_have_up_to_32() {
    let mut harness = Harness::of(31);
    for count in [31, 32, 32] {
        assert_eq!(harness.step(Input::Nodes { count }), None);
    }
    assert!(Client::<(), ()>::new(config(32)).is_ok());
}

#[test]
fn a_leader_is_asked_as_soon_as_the_host_has_added_its_address() {
    let mut harness = Harness::of(1);
    sent(harness.query("sum?"));
    assert_eq!(harness.step(Input::Nodes { count: 2 }), None);
    assert_eq!(sent(harness.reply(0, 1, Reply::NotLeader { leader: Some(1) })).0, 1);
}

/// Plays the host of a node: submits an attempt to the replica and returns the reply, or None if the node is
/// down.
fn serve(group: &mut Group, node: u8, what: What) -> Option<Reply<u64>> {
    group.nodes[usize::from(node)].machine.as_ref()?;
    let (request, client, sequence) = match what {
        What::Open { client } => (Request::Open { client }, client, 0),
        What::Command { client, sequence } => {
            (Request::Command { client, sequence, command: 5 }, client, sequence)
        }
        What::Query => return Some(Reply::Rejected),
    };
    match group.ask(node, Ask::Submit(vec![request])) {
        Err(Refused::NotLeader { leader }) => {
            return Some(Reply::NotLeader { leader: leader.map(Slot::number) });
        }
        refused => refused.expect("a leader with room"),
    }
    group.settle();
    Some(match group.machine(node).outcome(client, sequence) {
        replica::Outcome::Opened => Reply::Opened,
        replica::Outcome::Done(sum) => Reply::Done(*sum),
        replica::Outcome::Superseded => Reply::Superseded,
        replica::Outcome::NoSession => Reply::NoSession,
    })
}

/// redisraft#13: an RPUSH was executed forever, because each node that forwarded it treated it as a new
/// command.
#[test]
fn a_command_takes_effect_once_if_its_leader_dies_between_commit_and_reply() {
    let (mut group, _) = led_group(3);
    let mut client: Client<&str, u64> = Client::new(config(3)).unwrap();
    let mut input = Input::Ask { work: &"add 5", kind: Kind::Command };
    let (mut killed, mut steps) = (None, 0);
    let outcome = loop {
        steps += 1;
        assert!(steps < 1_000, "a busy loop:\n{}", group.story());
        let said = step_vec(&mut client, group.now(), input).unwrap();
        input = match said.first() {
            Some(&Output::Send { node, attempt, what }) => match serve(&mut group, node, what) {
                None => Input::Unreachable { node },
                Some(Reply::Done(5)) if killed.is_none() => {
                    killed = Some(node);
                    group.crash(Slot::new(node), 0);
                    Input::Unreachable { node }
                }
                Some(reply) => Input::Reply { node, attempt, reply },
            },
            Some(Output::Done(outcome)) => break *outcome,
            None => {
                group.pass(client.deadline().expect("it goes on").since(group.now().mono));
                Input::Tick
            }
        };
    };
    assert_eq!(outcome, Outcome::Done(5), "{}", group.story());
    group.start(Slot::new(killed.expect("the first leader was killed")));
    group.pass(Span::secs(1));
    for node in 0..3 {
        let is_copy = |body: &Body<u64>| matches!(body, Body::Request(Request::Command { .. }));
        let machine = group.machine(node);
        let entries = machine.entries(Index::new(1), machine.applied().entry.index);
        assert_eq!(entries.filter(|entry| is_copy(&entry.body)).count(), 2);
        let state = machine.state();
        assert_eq!((state.applied, state.sum), (1, 5), "twice in the log, once in the state");
    }
}

/// A model of a group as its clients see it: three nodes, one shared state, and a leader that changes. The
/// group keeps two sessions and evicts the oldest.
#[derive(Default)]
struct Model {
    leader: u8,
    sessions: Vec<(ClientId, u64, u64)>,
    /// How often each piece of work has taken effect.
    effects: BTreeMap<u64, u64>,
    /// Entries of deposed leaders. Each may or may not be committed later.
    undecided: Vec<(What, u64)>,
}

impl Model {
    fn apply(&mut self, what: What, work: u64) -> Reply<u64> {
        let (client, sequence) = match what {
            What::Open { client } => (client, 0),
            What::Command { client, sequence } => (client, sequence),
            What::Query => return Reply::Done(work),
        };
        let place = self.sessions.iter().position(|(other, ..)| *other == client);
        let mut session = match place {
            Some(place) => self.sessions.remove(place),
            None if sequence == 0 => (client, 0, 0),
            None => return Reply::NoSession,
        };
        let reply = match session.1.cmp(&sequence) {
            _ if sequence == 0 => Reply::Opened,
            std::cmp::Ordering::Less => {
                *self.effects.entry(work).or_default() += 1;
                session = (client, sequence, work);
                Reply::Done(work)
            }
            std::cmp::Ordering::Equal => Reply::Done(session.2),
            std::cmp::Ordering::Greater => Reply::Superseded,
        };
        self.sessions.push(session);
        if self.sessions.len() > 2 {
            self.sessions.remove(0);
        }
        reply
    }

    fn serve(&mut self, rng: &mut Rng, node: u8, what: What, work: u64) -> Reply<u64> {
        match rng.below(10) {
            _ if node != self.leader => match rng.below(3) {
                0 => Reply::NotLeader { leader: None },
                1 => Reply::NotLeader { leader: Some(rng.below(4) as u8) },
                _ => Reply::NotLeader { leader: Some(self.leader) },
            },
            0 => Reply::Busy,
            1 => {
                self.undecided.push((what, work));
                Reply::Unknown
            }
            _ if work % 8 == 7 => Reply::Rejected,
            _ => self.apply(what, work),
        }
    }
}

enum Flight {
    Attempt { user: usize, node: u8, attempt: u64, what: What, work: u64 },
    Reply { user: usize, node: u8, attempt: u64, reply: Reply<u64> },
}

/// Clients and a group, with a network that loses, delays, reorders and repeats messages.
struct World {
    rng: Rng,
    now: Instant,
    group: Model,
    clients: Vec<Client<u64, u64>>,
    flights: Vec<Flight>,
    /// The session and sequence number of the newest attempt for each piece of work.
    sent: BTreeMap<u64, (ClientId, u64)>,
    names: BTreeSet<ClientId>,
    outcomes: BTreeMap<u64, Outcome<u64>>,
    asked: u64,
}

impl World {
    fn of(seed: u64) -> Self {
        let client = |number| {
            let client = ClientId::new(number);
            Client::new(Config { client, seed: seed ^ number, ..config(3) }).unwrap()
        };
        Self {
            rng: Rng::new(seed),
            now: Instant::ORIGIN,
            group: Model::default(),
            clients: (1..=3).map(client).collect(),
            flights: Vec::new(),
            sent: BTreeMap::new(),
            names: BTreeSet::new(),
            outcomes: BTreeMap::new(),
            asked: 0,
        }
    }

    fn step(&mut self, user: usize, input: Input<'_, u64, u64>) {
        let client = &mut self.clients[user];
        let is_tick = matches!(input, Input::Tick);
        let work = match &input {
            Input::Ask { work, .. } => Some(**work),
            _ => client.work().copied(),
        };
        let now = Now { mono: self.now, wall: None };
        let said = step_vec(client, now, input).unwrap();
        assert!(!is_tick || client.deadline().is_none_or(|deadline| deadline > self.now));
        match said.first() {
            Some(&Output::Send { node, attempt, what }) => {
                let work = work.expect("something is under way");
                assert_eq!(client.work(), Some(&work));
                self.check_attempt(what, work);
                self.flights.push(Flight::Attempt { user, node, attempt, what, work });
            }
            Some(Output::Done(outcome)) => {
                let before = self.outcomes.insert(work.expect("it was under way"), *outcome);
                assert_eq!((before, client.work()), (None, None), "one outcome each");
            }
            None => assert_eq!(client.work().copied(), work),
        }
    }

    fn check_attempt(&mut self, what: What, work: u64) {
        match what {
            What::Open { client } => {
                assert!(self.names.insert(client), "a session name was reused")
            }
            What::Command { client, sequence } => {
                assert!(self.names.contains(&client));
                if let Some(before) = self.sent.insert(work, (client, sequence)) {
                    assert_eq!(before.1, sequence, "a retry changed the sequence number");
                }
                let in_session = |other: &&(ClientId, u64)| other.0 == client;
                let highest = self.sent.values().filter(in_session).map(|(_, other)| *other).max();
                assert_eq!(highest, Some(sequence), "sequence numbers must rise");
            }
            What::Query => {}
        }
    }

    fn deliver(&mut self, place: usize) {
        match self.flights.remove(place) {
            Flight::Attempt { user, node, attempt, what, work } => {
                let reply = self.group.serve(&mut self.rng, node, what, work);
                for _ in 0..1 + self.rng.below(2) {
                    self.flights.push(Flight::Reply { user, node, attempt, reply });
                }
            }
            Flight::Reply { user, node, attempt, reply } => {
                self.step(user, Input::Reply { node, attempt, reply });
            }
        }
    }

    fn ask(&mut self, user: usize, kind: Kind) {
        if self.clients[user].work().is_none() {
            self.asked += 1;
            self.step(user, Input::Ask { work: &self.asked.clone(), kind });
        }
    }

    fn shuffle(&mut self) {
        let user = self.rng.below(self.clients.len() as u64) as usize;
        let flights = self.flights.len() as u64;
        match self.rng.below(100) {
            0..50 if flights > 0 => {
                let place = self.rng.below(flights);
                self.deliver(place as usize);
            }
            50..54 if flights > 0 => {
                let place = self.rng.below(flights);
                self.flights.remove(place as usize);
            }
            54..74 => {
                let kinds = [Kind::Command, Kind::Command, Kind::Query];
                let kind = kinds[self.rng.below(3) as usize];
                self.ask(user, kind);
            }
            74..84 => {
                let deadline = self.clients[user].deadline();
                self.now = self.now.max(deadline.unwrap_or(self.now));
                self.step(user, Input::Tick);
            }
            84..87 => self.step(user, Input::Tick),
            87..90 => {
                let node = self.rng.below(4) as u8;
                self.step(user, Input::Unreachable { node });
            }
            90..94 => self.group.leader = self.rng.below(3) as u8,
            94..96 => {
                if let Some((what, work)) = self.group.undecided.pop() {
                    self.group.apply(what, work);
                }
            }
            96 => self.now = self.now.after(GIVE_UP),
            _ => self.now = self.now.after(Span::micros(self.rng.below(50_000))),
        }
    }

    fn check_outcomes(&self) {
        for (work, outcome) in &self.outcomes {
            let effects = self.group.effects.get(work).copied().unwrap_or(0);
            let is_query = !self.sent.contains_key(work);
            match outcome {
                Outcome::Done(answer) => {
                    assert_eq!(
                        (answer, effects),
                        (work, u64::from(!is_query)),
                        "it took effect once"
                    );
                }
                Outcome::NotTaken | Outcome::Rejected => assert_eq!(effects, 0, "it had no effect"),
                Outcome::Unknown => assert!(effects <= 1 && !is_query, "at most one effect"),
            }
        }
    }
}

#[test]
fn each_request_has_exactly_one_outcome_and_it_is_true() {
    let mut counts = [0; 4];
    for seed in 0..500 {
        let mut world = World::of(seed);
        for _ in 0..600 {
            world.shuffle();
            world.check_outcomes();
        }
        // Deliver what is late and commit the entries that were undecided: every reported outcome must stay
        // true.
        for _ in 0..10_000 {
            match world.flights.len().checked_sub(1) {
                Some(place) => world.deliver(place),
                None => break,
            }
        }
        assert!(world.flights.is_empty(), "a busy loop");
        while let Some((what, work)) = world.group.undecided.pop() {
            world.group.apply(what, work);
        }
        world.now = world.now.after(GIVE_UP);
        (0..3).for_each(|user| world.step(user, Input::Tick));
        world.check_outcomes();
        assert_eq!(world.outcomes.len() as u64, world.asked, "each request has an outcome");
        for outcome in world.outcomes.values() {
            counts[match outcome {
                Outcome::Done(_) => 0,
                Outcome::Rejected => 1,
                Outcome::NotTaken => 2,
                Outcome::Unknown => 3,
            }] += 1;
        }
    }
    assert!(counts.iter().all(|&count| count > 1_000), "every outcome is common: {counts:?}");
}
