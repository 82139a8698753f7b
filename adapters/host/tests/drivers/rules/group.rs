//! The rules number in a [`Group`] with a lying leader, at the level of its machines.

use super::{NEW, RAISE, acquire, stamp_at, too_new};
use quorate::group::{self, Charter, Decree, Fetch, Group, Input, Output, Segment, client_of};
use quorate::id::{ClientId, EntryId, Index, Members, Slot, Term};
use quorate::lease::custody::{Command, Custody};
use quorate::limits::Limits;
use quorate::replica::{self, Body, Entry, Header, Replica};
use quorate::rules::{RAISER, RulesNumber};
use quorate::time::Now;
use quorate::{Machine, Position, StateMachine, raft};
use quorate_host::group::hybrid::Rules;
use quorate_host::service::lease::custody;
use quorate_host::signing::LogHash;
use quorate_kit::drivers::{self, CLIENT};

fn at_millis(millis: u64) -> Now {
    drivers::at(millis * 1_000)
}

enum Sent {
    Raft(Header, Vec<Entry<Command>>),
    Fetch(Fetch),
    Segment(Segment, Vec<Entry<Command>>),
}

/// Four members of a [`Group`]. Their council is one charter that executes each decree at once.
struct Hybrid {
    groups: Vec<Group<Custody, LogHash>>,
    charter: Charter<Command, LogHash>,
    position: u64,
    decrees: Vec<(ClientId, Decree<Command>)>,
    flights: Vec<(u8, u8, Sent)>,
    /// May change a packet, and says whether it arrives.
    passes: fn(u8, u8, &mut Sent) -> bool,
    millis: u64,
    /// The members that have written a log with a raise.
    logged: Members,
}

impl Hybrid {
    /// The member that member 0 asks first for the entries of epoch 1.
    const LIAR: u8 = 2;

    fn new() -> Self {
        let members = Members::first(4);
        let group = |slot| {
            let raft = raft::Config::lan(Slot::new(slot), members, 1);
            let config =
                replica::Config { raft, clock: Default::default(), roster: Default::default() };
            Group::new(Replica::new(config, custody([]).unwrap()).unwrap()).unwrap()
        };
        let mut it = Self {
            groups: (0..4).map(group).collect(),
            charter: Charter::with_rules(members, &Limits::default(), RulesNumber::FIRST),
            position: 0,
            decrees: Vec::new(),
            flights: Vec::new(),
            passes: |_, _, _| true,
            millis: 0,
            logged: Members::NONE,
        };
        it.tell_charter();
        it.pass(1_000);
        it
    }

    /// Member 0 lacks entries, and hears no leader.
    fn with_member_behind() -> Self {
        let mut it = Self::new();
        it.passes = |_, to, it| to != 0 || !matches!(it, Sent::Raft(..));
        it.pass(1_000);
        it.submit(acquire(1));
        it
    }

    fn submit(&mut self, command: Command) {
        let leader = (1..4).chain([0]).find(|it| self.replica(*it).raft().leads()).unwrap();
        let command = replica::Request::Command { client: CLIENT, sequence: self.millis, command };
        let requests = &[replica::Request::Open { client: CLIENT }, command];
        self.step(leader, Input::Replica(replica::Input::Submit { requests }));
        self.pass(100);
    }

    fn replica(&self, at: u8) -> &Replica<Custody> {
        self.groups[usize::from(at)].replica()
    }

    fn rules(&self) -> [u8; 4] {
        [0, 1, 2, 3].map(|at| self.replica(at).state().rules_number().unwrap().number())
    }

    fn order(&mut self, client: ClientId, decree: &Decree<Command>) -> group::Answer {
        self.position += 1;
        let entry = EntryId::new(Term::new(1), Index::new(self.position));
        let at = Position { entry, stamp: stamp_at(self.millis) };
        let answer = self.charter.apply_for(client, at, decree);
        self.tell_charter();
        answer
    }

    fn tell_charter(&mut self) {
        let charter = self.charter.clone();
        (0..4).for_each(|at| self.step(at, Input::Charter(&charter)));
    }

    fn pass(&mut self, millis: u64) {
        for _ in 0..millis {
            self.millis += 1;
            for (from, to, mut sent) in std::mem::take(&mut self.flights) {
                if (self.passes)(from, to, &mut sent) {
                    self.deliver(from, to, &sent);
                }
            }
            for at in 0..4 {
                let deadline = self.groups[usize::from(at)].deadline();
                if deadline.is_some_and(|it| it <= at_millis(self.millis).mono) {
                    self.step(at, Input::Tick);
                }
            }
            for (client, decree) in std::mem::take(&mut self.decrees) {
                self.order(client, &decree);
            }
        }
    }

    fn deliver(&mut self, from: u8, to: u8, sent: &Sent) {
        let from = Slot::new(from);
        let input = match *sent {
            Sent::Raft(header, ref entries) => {
                Input::Replica(replica::Input::Message { from, header, entries, chunk: &[] })
            }
            Sent::Fetch(request) => Input::Fetch { from, request },
            Sent::Segment(segment, ref entries) => Input::Segment { from, segment, entries },
        };
        self.step(to, input);
    }

    fn step(&mut self, at: u8, input: Input<'_, Command, LogHash>) {
        let group = &mut self.groups[usize::from(at)];
        let mut out = Vec::new();
        // What a member refuses shows in its log.
        let _ = group.step(at_millis(self.millis), input, &mut out);
        let replica = group.replica();
        let mut receipts = Vec::new();
        let mut send = |to: Slot, sent| self.flights.push((at, to.number(), sent));
        for output in out {
            match output {
                Output::Replica(replica::Output::Persist { receipt, .. }) => receipts.push(receipt),
                Output::Replica(replica::Output::Send { to, header }) => {
                    let entries = || replica.entries_of(&header).cloned().collect();
                    to.iter().for_each(|to| send(to, Sent::Raft(header, entries())));
                }
                Output::Decree { sequence } => {
                    self.decrees.push((client_of(Slot::new(at)), group.decree(sequence)));
                }
                Output::Fetch { to, request } => send(to, Sent::Fetch(request)),
                Output::Segment { to, segment } => {
                    send(to, Sent::Segment(segment, group.entries_of(&segment).cloned().collect()));
                }
                _ => {}
            }
        }
        let is_raise = |it: &Entry<Command>| match it.body {
            Body::Due(command) | Body::Request(replica::Request::Command { command, .. }) => {
                command == RAISE
            }
            _ => false,
        };
        let mut log = replica.entries(Index::new(1), replica.raft().log().last().index);
        if !receipts.is_empty() && log.any(is_raise) {
            self.logged = self.logged.with(Slot::new(at));
        }
        drop(log);
        for receipt in receipts {
            self.step(at, Input::Replica(replica::Input::Persisted(receipt)));
        }
    }

    /// The liar sends an append of a new term to member 0, which says that it has `count` entries after `prev`. Returns whether
    /// the log has grown.
    fn append(&mut self, prev: EntryId, count: u32, bodies: Vec<Body<Command>>) -> bool {
        let raft = self.replica(0).raft();
        let term = raft.term().next().unwrap();
        let last = raft.log().last();
        let commit = prev.index.plus(count.into());
        let message = raft::Message::Append { term, prev, entries: term, count, commit, round: 0 };
        let entry = |(body, nth)| Entry { stamp: stamp_at(self.millis + 1).plus(nth), body };
        let entries = bodies.into_iter().zip(0..).map(entry).collect();
        let header = Header { message, early: false, bare: false };
        self.deliver(Self::LIAR, 0, &Sent::Raft(header, entries));
        self.replica(0).raft().log().last().index > last.index
    }
}

/// Checks that a lying leader can append an entry with a lease, and that no append with a raise in it reaches the log.
fn assert_leader_cannot_append(body: fn(Command) -> Body<Command>) {
    let open = || Body::Request(replica::Request::Open { client: CLIENT });
    // How far before the end of the log the append begins, and how many entries it claims.
    for (back, count) in [(0, 2), (0, 0), (0, 1), (1, 1), (1, 2), (2, 2), (3, 2)] {
        let mut hybrid = Hybrid::new();
        hybrid.order(CLIENT, &Decree::Critical(acquire(1)));
        hybrid.pass(500);
        let log = hybrid.replica(0).raft().log();
        let last = log.last();
        let index = Index::new(last.index.number() - back);
        let prev = EntryId::new(log.term_at(index).unwrap(), index);
        hybrid.append(prev, count, vec![open(), body(RAISE)]);
        assert_eq!((hybrid.logged, hybrid.rules()), (Members::NONE, [1; 4]), "{back} {count}");
        assert!(!hybrid.append(last, 2, vec![open(), body(too_new())]));
        assert!(back > 0 || hybrid.append(last, 2, vec![open(), body(acquire(2))]));
    }
}

#[test]
fn a_lying_leader_cannot_append_a_raise_as_a_request() {
    assert_leader_cannot_append(|command| {
        Body::Request(replica::Request::Command { client: CLIENT, sequence: 1, command })
    });
}

#[test]
fn a_lying_leader_cannot_append_a_raise_as_a_due_command() {
    assert_leader_cannot_append(Body::Due);
}

#[test]
fn a_correct_leader_takes_no_raise_from_a_client() {
    let mut hybrid = Hybrid::new();
    hybrid.submit(RAISE);
    assert_eq!((hybrid.logged, hybrid.rules()), (Members::NONE, [1; 4]));
}

#[test]
fn only_the_members_together_raise_a_group_and_one_that_is_behind_follows() {
    let mut hybrid = Hybrid::with_member_behind();
    let raise = Rules::<Custody>::raise_rules(RulesNumber::NEWEST).unwrap();
    for client in [CLIENT, client_of(Slot::new(Hybrid::LIAR)), group::OPERATOR] {
        assert_eq!(hybrid.order(client, &raise), group::Answer::NotAllowed);
    }
    hybrid.order(RAISER, &raise);
    hybrid.pass(1_000);
    assert_eq!(hybrid.rules(), [NEW; 4]);
}

// Only the last segment is compared with the opening's digest. The older program cannot read a log with the earlier ones.
#[test]
fn a_liar_that_is_asked_for_entries_gets_no_raise_into_the_log() {
    let mut hybrid = Hybrid::with_member_behind();
    hybrid.passes = |from, to, it| {
        if let (Hybrid::LIAR, Sent::Segment(_, entries)) = (from, &mut *it) {
            entries.last_mut().unwrap().body = Body::Due(RAISE);
        }
        to != 0 || !matches!(it, Sent::Raft(..))
    };
    hybrid.order(CLIENT, &Decree::Critical(acquire(2)));
    hybrid.pass(2_000);
    assert_eq!(hybrid.groups[0].mode(), group::Mode::Open, "it has fetched the entries");
    assert_eq!(hybrid.logged, Members::NONE);
}

// The liar sends the beginning of the opening with a raise in it, and then nothing. The true entries have the same term.
#[test]
fn a_liar_that_is_asked_for_an_opening_does_not_raise_one_replica() {
    let mut hybrid = Hybrid::with_member_behind();
    hybrid.passes = |from, to, it| match it {
        Sent::Segment(segment, entries) if from == Hybrid::LIAR && segment.term.epoch() == 1 => {
            entries[0].body = Body::Due(RAISE);
            entries.truncate(1);
            std::mem::replace(&mut segment.count, 1) == 3
        }
        _ => to != 0 || !matches!(it, Sent::Raft(..)),
    };
    hybrid.order(CLIENT, &Decree::Critical(acquire(2)));
    hybrid.pass(2_000);
    assert_eq!(hybrid.groups[0].mode(), group::Mode::Open, "it has fetched the entries");
    assert_eq!(hybrid.rules(), [1; 4]);
}
