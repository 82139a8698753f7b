//! A random search for faults of whole servers, one of which lies. Nodes crash, hang and are cut off, while the operator creates groups,
//! and adds and removes nodes. Any of its commands may be interrupted. `SEEDS` and `FIRST_SEED` choose the runs.
//!
//! No lease may have two holders. No correct node may stop, be accused, or have another directory than the others. Without a liar no
//! change may be lost. After the faults, the operator's last command and a critical command in each group must succeed.

use super::liar::Signers;
use super::rig::{
    ANN, BOB, Command, OPERATOR, Response, Rig, Wires, acquire, baton, group, holder,
};
use crate::harness::files::Both;
use crate::harness::{Computer, End};
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::lease::{self, Name, Token, custody};
use quorate::rng::Rng;
use quorate::time::{Instant, Now, Span};
use quorate::{data, replica};
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::client::hybrid_cluster::{Client, Ticket, Transport};
use quorate_host::client::session::Failure;
use quorate_host::group::hybrid_cluster::directory::{DIRECTORY, Directory};
use quorate_host::group::hybrid_cluster::wire::FromNode;
use quorate_host::service::Service as _;
use quorate_host::service::data::{Answer, Query};
use quorate_host::service::either::Extended;
use quorate_host::wire::degraded::accepting;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request};
use quorate_sim::__private::few_or_all;
use std::collections::{BTreeMap, BTreeSet};

const GROUPS: u64 = 3;
const LEASE: Span = Span::millis(1_500);
/// For how long there are faults, and how long a step may take afterwards.
const STORM: u64 = 6_000;
const CALM: Span = Span::secs(120);

/// What the operator wants.
#[derive(Clone, Copy, Debug)]
enum Wish {
    Create(u64),
    Add(u8),
    Remove(u8),
}

/// A time in which a client believes that it holds the lease of a group.
#[derive(Debug)]
struct Hold {
    group: GroupId,
    client: u8,
    token: Token,
    time: std::ops::Range<Instant>,
}

struct Holder {
    key: u8,
    client: Client<Both>,
    wires: Wires,
    /// The requests under way, each with its group and the time at which it was sent.
    sent: BTreeMap<Ticket, (GroupId, Instant)>,
}

struct Search {
    rig: Rig,
    rng: Rng,
    liars: BTreeSet<u8>,
    signers: Signers,
    running: BTreeSet<u8>,
    down: BTreeMap<u8, Computer>,
    holders: Vec<Holder>,
    holds: Vec<Hold>,
    /// The connections of changes that need no quorum, and how many changes of each group were sent and were acknowledged.
    changers: Vec<(GroupId, End)>,
    changes: BTreeMap<GroupId, (i64, i64)>,
    /// Whether a node has kept changes of a replica that it has lost. Only its operator merges these.
    has_leftovers: bool,
    directories: BTreeMap<u64, Directory>,
    /// Until when there are faults, in milliseconds.
    calm_at: u64,
    steps: Vec<String>,
}

struct Line<'a>(&'a mut Search, Wires);

impl Transport<Both> for Line<'_> {
    fn now(&self) -> Now {
        self.0.rig.world.now()
    }

    fn exchange(&mut self, client: &mut Client<Both>, until: Instant) {
        while !self.0.pump(&mut self.1, client) && self.now().mono < until {
            self.0.pass();
        }
    }
}

fn counter() -> Name {
    Name::new("visits").unwrap()
}

impl Search {
    fn new(seed: u64, liars: usize) -> Self {
        let mut rng = Rng::new(seed);
        let founders = 4 + rng.below(2) as u8;
        let mut rig = Rig::empty(founders, 4 + rng.below(u64::from(founders) - 3) as u8);
        let first = 1 + rng.below(u64::from(founders) + 1 - liars.max(1) as u64) as u8;
        let holders = [ANN, BOB].map(|key| Holder {
            key,
            client: rig.client(key, 1),
            wires: Wires::default(),
            sent: BTreeMap::new(),
        });
        let (signers, running, down, holds, changers, changes, directories) = Default::default();
        let (liars, holders) = (BTreeSet::from_iter((first..).take(liars)), holders.into());
        let steps =
            vec![format!("{founders} founders, {} replicas, liars {liars:?}", rig.replicas)];
        let has_leftovers = false;
        Self {
            rig,
            rng,
            liars,
            signers,
            running,
            down,
            holders,
            holds,
            changers,
            changes,
            has_leftovers,
            directories,
            calm_at: 0,
            steps,
        }
    }

    fn note(&mut self, step: String) {
        self.steps.push(format!("{} ms: {step}", self.rig.world.millis()));
    }

    fn start(&mut self, id: u8, computer: Computer) {
        let one_in = [2, 8, 40][self.rng.below(3) as usize];
        let liar = self.liars.contains(&id).then(|| self.signers.liar(id, one_in, self.rng.draw()));
        self.rig.start_as(id, computer, liar);
        self.running.insert(id);
    }

    fn pump(&mut self, wires: &mut Wires, client: &mut Client<Both>) -> bool {
        let mut forge = |id, group, it: FromNode| {
            if self.liars.contains(&id) { self.signers.forge(id, group, it) } else { it }
        };
        wires.pump(&mut self.rig.world, client, &mut forge)
    }

    fn any_node(&mut self) -> Option<u8> {
        self.running.iter().nth(self.rng.below(self.running.len().max(1) as u64) as usize).copied()
    }

    /// Lets a few milliseconds pass, with whatever happens in them.
    fn pass(&mut self) {
        self.rig.world.pass(4);
        let is_stormy = self.rig.world.millis() < self.calm_at;
        if is_stormy && self.rng.below(120) == 0 {
            self.fault();
        } else if !is_stormy {
            self.heal();
        }
        if is_stormy && self.rng.below(60) == 0 {
            self.change();
        }
        let mut holders = std::mem::take(&mut self.holders);
        for it in &mut holders {
            if is_stormy && it.sent.len() < 2 && self.rng.below(100) == 0 {
                self.ask(it);
            }
            self.pump(&mut it.wires, &mut it.client);
            it.client.tick(self.rig.world.now());
            self.take_answers(it);
        }
        self.holders = holders;
        self.check_nodes();
    }

    fn fault(&mut self) {
        let Some(id) = self.any_node() else { return self.heal() };
        match self.rng.below(8) {
            0 | 1 => {
                self.check_log(id);
                self.running.remove(&id);
                self.down.insert(id, self.rig.world.crash(id));
                self.note(format!("crash {id}"));
            }
            2 => {
                let others =
                    Vec::from_iter((1..=6).filter(|it| *it != id && self.rng.below(4) > 0));
                self.note(format!("cut {id} from {others:?}"));
                self.rig.world.cut(id, others);
            }
            3 => {
                self.rig.world.suspended = Some(id);
                self.note(format!("suspend {id}"));
            }
            4 => {
                self.rig.world[id].holds = |it| it.contains("/log/");
                self.note(format!("the disk of {id} hangs"));
            }
            _ => {
                self.heal();
                self.note("heal".to_owned());
            }
        }
    }

    fn heal(&mut self) {
        (self.rig.world.cuts, self.rig.world.suspended) = Default::default();
        self.running.iter().for_each(|id| self.rig.world[*id].release());
        std::mem::take(&mut self.down)
            .into_iter()
            .for_each(|(id, computer)| self.start(id, computer));
    }

    /// Sends a change that needs no quorum to any node.
    fn change(&mut self) {
        let (group, port) = (
            group(1 + self.rng.below(GROUPS)),
            self.any_node().map_or(0, |id| 7_000 + u16::from(id)),
        );
        let Some(end) = self.rig.world.try_connect(port) else { return };
        let (client, command) = (
            ClientId::new(1_000 + self.rng.below(1 << 30)),
            Command::Second(data::Command::Add { name: counter(), amount: 1 }),
        );
        end.send(Kind::Hello, group, &Hello::Client);
        for (number, request) in [
            (1, replica::Request::Open { client }),
            (accepting(2), replica::Request::Command { client, sequence: 1, command }),
        ] {
            end.send(Kind::Request, group, &Request { number, ask: Ask::<_, ()>::Submit(request) });
        }
        self.changes.entry(group).or_default().0 += 1;
        self.changers.push((group, end));
    }

    fn ask(&mut self, it: &mut Holder) {
        let (now, group) = (self.rig.world.now(), group(1 + self.rng.below(GROUPS)));
        if it.sent.values().any(|it| it.0 == group) {
            return;
        }
        let own = self
            .holds
            .iter()
            .rfind(|hold| (hold.group, hold.client) == (group, it.key))
            .map(|it| it.token);
        let command = match own.filter(|_| self.rng.below(2) == 0) {
            Some(token) => {
                // It stops using the lease before it signs the migration.
                let holds = self
                    .holds
                    .iter_mut()
                    .filter(|hold| (hold.group, hold.client) == (group, it.key));
                holds.for_each(|hold| hold.time.end = hold.time.end.min(now.mono));
                Extended::First(custody::Command::MigrateHeld {
                    scope: baton(),
                    token,
                    to: holder(ANN + BOB - it.key),
                    duration: LEASE,
                })
            }
            None => acquire(it.key, LEASE),
        };
        let request = SignedRequest::<Response>::critical::<Both>(command).unwrap();
        it.sent.insert(
            it.client.ask(now, group, (request.kind, request.asked), Span::secs(3)),
            (group, now.mono),
        );
    }

    fn take_answers(&mut self, it: &mut Holder) {
        for (ticket, outcome) in it.client.take_ended() {
            let (group, sent) = it.sent.remove(&ticket).expect("a request has one outcome");
            let response = outcome
                .and_then(SignedRequest::critical::<Both>(acquire(it.key, LEASE)).unwrap().read);
            let Ok(Extended::First(custody::Response::Lease(lease::Response::Granted {
                token,
                ..
            }))) = response
            else {
                continue;
            };
            let new = Hold {
                group,
                client: it.key,
                token,
                time: self.rig.world.now().mono..sent.after(LEASE),
            };
            for old in self
                .holds
                .iter()
                .filter(|old| old.group == group && old.client != it.key && !new.time.is_empty())
            {
                assert!(
                    old.time.is_empty() || (old.time.end <= new.time.start && old.token < token),
                    "two holders: {old:?} and {new:?}"
                );
            }
            self.holds.push(new);
        }
    }

    fn check_nodes(&mut self) {
        for id in self.running.difference(&self.liars) {
            let node = &self.rig.world[*id];
            assert_eq!(node.stopped, None, "node {id} has stopped");
            if let Some(own) = node.server.state_in::<Directory>(DIRECTORY) {
                assert_eq!(
                    self.directories.entry(own.version).or_insert_with(|| own.clone()),
                    own,
                    "node {id} has another directory"
                );
            }
        }
    }

    fn check_log(&mut self, id: u8) {
        let node = &self.rig.world[id];
        self.has_leftovers |= node.said("keeps changes") > 0;
        for correct in (1..=6).filter(|it| !self.liars.contains(it)) {
            assert_eq!(
                node.said(&format!("node {correct} is proved to lie")),
                0,
                "node {id} accuses node {correct}"
            );
        }
    }

    fn operate(&mut self, wish: Wish, within: Span) -> Result<(), Failure> {
        let mut client = self.rig.client(OPERATOR, if let Wish::Add(id) = wish { id } else { 1 });
        let mut line = Line(self, Wires::default());
        let mut operator = Operator::new(&mut client, &mut line, within);
        let outcome = match wish {
            Wish::Create(last) => operator.create(group(1), group(last)).map(drop),
            Wish::Add(id) => operator.add_node(NodeId::new(id.into()), &mut drop).map(drop),
            Wish::Remove(id) => operator.remove_node(NodeId::new(id.into()), &mut drop).map(drop),
        };
        self.note(format!("{wish:?}: {outcome:?}"));
        outcome
    }

    fn run(&mut self) {
        (1..=self.rig.founders).for_each(|id| self.start(id, Computer::new(id)));
        self.operate(Wish::Create(GROUPS - 1), CALM).unwrap();
        self.calm_at = self.rig.world.millis() + STORM;
        let new = self.rig.founders + 1;
        let wishes = [
            Wish::Create(GROUPS),
            Wish::Add(new),
            Wish::Remove(1 + self.rng.below(new.into()) as u8),
        ];
        let count = 1 + self.rng.below(3) as usize;
        for wish in wishes.into_iter().take(count) {
            if let Wish::Add(id) = wish {
                self.start(id, Computer::new(id));
            }
            // With little time, a command is interrupted in the middle.
            loop {
                let is_calm = self.rig.world.millis() >= self.calm_at;
                let within = if is_calm { CALM } else { Span::millis(200 + self.rng.below(3_000)) };
                let Err(failure) = self.operate(wish, within) else { break };
                assert!(!is_calm, "{wish:?} fails: {failure}");
                self.pass();
            }
        }
        while self.rig.world.millis() <= self.calm_at
            || self.holders.iter().any(|it| !it.sent.is_empty())
        {
            self.pass();
        }
        self.finish();
    }

    fn finish(&mut self) {
        let (mut client, mut line) = (self.rig.client(ANN, 1), Line(self, Wires::default()));
        for number in 1..=GROUPS {
            let request = SignedRequest::<Response>::critical::<Both>(acquire(ANN, LEASE)).unwrap();
            let ticket = client.ask(line.now(), group(number), (request.kind, request.asked), CALM);
            client
                .finish(&mut line, ticket)
                .and_then(request.read)
                .unwrap_or_else(|it| panic!("group {number}: {it}"));
        }
        Vec::from_iter(self.running.clone()).into_iter().for_each(|id| self.check_log(id));
        for (group, end) in std::mem::take(&mut self.changers) {
            let replies = std::iter::from_fn(|| end.frame()).filter_map(|it| {
                frame::value_of::<Reply<Response, ()>>(&it, Kind::Reply, group).ok()
            });
            let is_counted = |it: &Reply<_, _>| {
                matches!(it.body, ReplyBody::Done(Extended::Second(data::Response::Count(_))))
            };
            self.changes.entry(group).or_default().1 += replies.filter(is_counted).count() as i64;
        }
        // A lying leader can lose and forge normal commands.
        let until = self.rig.world.millis() + 30_000;
        while let Some(lack) = self.lack().filter(|_| self.liars.is_empty() && !self.has_leftovers)
        {
            assert!(self.rig.world.millis() < until, "{lack}");
            self.pass();
        }
    }

    /// A counter that lacks an acknowledged change, or has one too many.
    fn lack(&self) -> Option<String> {
        let mut all =
            self.running.iter().flat_map(|id| self.changes.iter().map(move |it| (id, it)));
        all.find_map(|(id, (group, (sent, acknowledged)))| {
            let state = self.rig.world[*id].server.state_in::<Both>(*group)?;
            let Extended::Second(Answer::Entry(it)) =
                state.answer(&Extended::Second(Query::One { name: counter() }))
            else {
                return None;
            };
            (!(*acknowledged..=*sent).contains(&it.count)).then(|| {
                format!(
                    "node {id} counts {} in group {group}, not {acknowledged} to {sent}",
                    it.count
                )
            })
        })
    }
}

/// Why the run of this seed fails, if it does. With `SEEDS=1` it then prints what each node has logged.
fn failure(seed: u64, liars: usize) -> Option<String> {
    let mut search = Search::new(seed, liars);
    let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| search.run())).err()?;
    for id in search.running.iter().filter(|_| std::env::var("SEEDS").is_ok_and(|it| it == "1")) {
        let node = &search.rig.world[*id];
        println!("== node {id}\n{}", node.log.join("\n"));
        for (number, it) in
            (0..=GROUPS).filter_map(|it| Some((it, node.server.raft_in(group(it))?)))
        {
            println!(
                "group {number}: {} in {:?}, last {:?}, {:?}",
                it.role(),
                it.term(),
                it.log().last(),
                it.configuration().voters()
            );
        }
    }
    Some(format!(
        "{}; after {}",
        panic.downcast_ref::<String>().map_or("a panic", |it| it),
        search.steps.join("; ")
    ))
}

#[test]
fn one_liar_and_random_faults_give_no_lease_twice_and_stop_no_group() {
    let number =
        |name, default| std::env::var(name).map_or(default, |it| it.parse::<u64>().unwrap());
    let fails = |seed: &u64| {
        let failure = failure(*seed, usize::from(!seed.is_multiple_of(4)));
        println!("seed {seed}: {}", failure.as_deref().unwrap_or("clean"));
        failure.is_some()
    };
    let first = number("FIRST_SEED", 0);
    let failed = Vec::from_iter((first..first + number("SEEDS", few_or_all(2, 8))).filter(fails));
    assert!(failed.is_empty(), "the seeds {failed:?} fail");
}

/// In these runs a correct node answers the operator's survey too late, and a liar in time.
#[test]
fn a_move_does_not_depend_on_which_nodes_answer_first() {
    assert_eq!([779, 1_281].map(|seed| failure(seed, 1)), [None, None]);
}

#[test]
fn the_search_finds_two_holders_with_one_liar_too_many() {
    assert!((0..20).any(|seed| failure(seed, 2).is_some_and(|it| it.starts_with("two holders"))));
}
