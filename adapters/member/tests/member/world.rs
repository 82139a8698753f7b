//! A state, a group, and ways to wait that do not depend on the speed of the machine.

use crate::ports;
use quorate::Position;
use quorate::id::{GroupId, NodeId};
use quorate::member::{Config, Node, Raft};
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate_member::{
    Application, Builder, Client, Error, Files, Handle, Pending, Runtime, Serde, Tcp,
};
use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::mpsc;
use std::task::{Context, Poll, Waker};
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const PATIENCE: Duration = Duration::from_secs(120);

/// `apply` panics at this command.
pub(crate) const POISON: u32 = u32::MAX;

/// All commands so far. The response is their number.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct List(pub(crate) Vec<u32>);

impl Application for List {
    type Command = u32;
    type Response = usize;

    fn apply(&mut self, _: Position, command: &u32) -> usize {
        assert_ne!(*command, POISON, "the test asks for this panic");
        self.0.push(*command);
        self.0.len()
    }

    fn answer_query(&self, _: &u32) -> Option<usize> {
        Some(self.0.len())
    }
}

pub(crate) type State = Serde<List>;
pub(crate) type Member = Handle<Raft<State>>;

pub(crate) fn add(member: &Member, command: u32) -> usize {
    member.propose(Serde(command)).wait().unwrap().0
}

pub(crate) fn list(member: &Member) -> Vec<u32> {
    member.read(|it| it.0.0.clone()).wait().unwrap()
}

pub(crate) fn tokio_with_threads() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap()
}

/// Runs a test on one kind of runtime.
type Runner = fn(fn(Runtime));

pub(crate) const RUNTIMES: [Runner; 3] = [on_threads, on_tokio, on_one_thread_of_tokio];

fn on_threads(test: fn(Runtime)) {
    test(Runtime::threads());
}

fn on_tokio(test: fn(Runtime)) {
    let tokio = tokio_with_threads();
    test(Runtime::tokio(tokio.handle().clone()));
}

fn on_one_thread_of_tokio(test: fn(Runtime)) {
    let tokio = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let runtime = Runtime::tokio(tokio.handle().clone());
    tokio.block_on(tokio.spawn_blocking(move || test(runtime))).unwrap();
}

/// Runs a test on all runtimes at once. It fails if a call has no result.
pub(crate) fn on_each_runtime(test: fn(Runtime)) {
    let all = RUNTIMES.map(|run| thread::spawn(move || run(test)));
    until("the end of the test", || all.iter().all(|it| it.is_finished()));
    let have_passed = all.map(|it| it.join().is_ok());
    assert_eq!(have_passed, [true; 3], "on threads, on tokio, and on one thread of tokio");
}

#[track_caller]
pub(crate) fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < PATIENCE, "waited in vain for {what}");
        thread::sleep(Duration::from_millis(10));
    }
}

#[track_caller]
pub(crate) fn until_warned(member: &Member, text: &str) {
    until(text, || member.status().wait().unwrap().warnings.iter().any(|it| it.contains(text)));
}

#[track_caller]
pub(crate) fn fails_with<T: Debug, E: Display + Debug>(result: Result<T, E>, text: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(text), "`{error}` lacks `{text}`");
}

pub(crate) fn result_now<T>(call: &mut Pending<T>) -> Option<Result<T, Error>> {
    match Pin::new(call).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}

/// Holds the member's loop until the result is dropped.
pub(crate) fn hold(member: &Member) -> mpsc::Sender<()> {
    let (release, released) = mpsc::channel();
    let (enter, entered) = mpsc::channel();
    drop(member.inspect(move |_| {
        enter.send(()).unwrap();
        let _ = released.recv();
    }));
    entered.recv().unwrap();
    release
}

pub(crate) fn config(group: u64, founders: u64) -> Config {
    let founders = (1..=founders).map(NodeId::new).map(Node::new);
    let config = Config::new(GroupId::new(group), founders).for_streams();
    config.with_election_timeout(Span::millis(200))
}

pub(crate) struct Group {
    pub(crate) config: Config,
    /// Those of the founders, and of one more node.
    pub(crate) addresses: Vec<(NodeId, String)>,
    pub(crate) members: BTreeMap<u64, Member>,
    pub(crate) runtime: Runtime,
    folder: TempDir,
}

impl Group {
    /// No member runs yet.
    pub(crate) fn planned(runtime: Runtime, founders: u64) -> Self {
        Self {
            config: config(1, founders),
            addresses: ports::addresses(founders + 1),
            members: BTreeMap::new(),
            runtime,
            folder: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn running(runtime: Runtime, founders: u64) -> Self {
        let mut group = Self::planned(runtime, founders);
        (1..=founders).for_each(|id| group.found(id));
        group.settle();
        group
    }

    /// Waits for the newest rules, which a group takes only while all its members run.
    pub(crate) fn settle(&self) {
        for member in self.members.values() {
            let rules = || member.inspect(|it| it.rules_number()).wait().unwrap();
            until("the newest rules", || rules() == RulesNumber::NEWEST);
        }
    }

    pub(crate) fn builder(&self, id: u64) -> Builder<Raft<State>> {
        Builder::raft(&self.config, NodeId::new(id), State::default()).on(self.runtime.clone())
    }

    pub(crate) fn path(&self, id: u64) -> PathBuf {
        self.folder.path().join(id.to_string())
    }

    pub(crate) fn files(&self, id: u64) -> Files {
        Files::open(self.path(id)).unwrap()
    }

    pub(crate) fn address(&self, id: u64) -> &str {
        &self.addresses[id as usize - 1].1
    }

    pub(crate) fn tcp(&self) -> Tcp {
        Tcp::new(self.addresses.clone())
    }

    pub(crate) fn client(&self) -> Client<State> {
        Client::builder(&self.config).on(self.runtime.clone()).connect(self.tcp()).unwrap()
    }

    pub(crate) fn found(&mut self, id: u64) {
        self.members.insert(id, self.builder(id).found(self.files(id), self.tcp()).unwrap());
    }

    pub(crate) fn join(&mut self, id: u64) {
        self.members.insert(id, self.builder(id).join(self.files(id), self.tcp()).unwrap());
    }

    pub(crate) fn open(&mut self, id: u64) {
        self.members.insert(id, self.builder(id).open(self.files(id), self.tcp()).unwrap());
    }

    pub(crate) fn stop(&mut self, id: u64) {
        self.members.remove(&id).unwrap().shutdown().wait().unwrap();
    }

    pub(crate) fn at(&self, id: u64) -> &Member {
        &self.members[&id]
    }

    pub(crate) fn voters(&self, id: u64) -> Vec<u64> {
        let mut all = self.at(id).status().wait().unwrap().voters;
        all.sort_unstable();
        all.into_iter().map(NodeId::number).collect()
    }

    pub(crate) fn end_of(&self, id: u64) -> Error {
        self.at(id).stopped().wait().unwrap_err()
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        self.members.values().for_each(|it| drop(it.shutdown()));
    }
}
