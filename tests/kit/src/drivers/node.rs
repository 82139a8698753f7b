//! The driver of one node with Raft, on a real disk.

use crate::Plan;
use quorate::id::{GroupId, NodeId, Slot};
use quorate::replica::Replica;
use quorate::time::{Now, Span, Wall};
use quorate_host::config::{Config, ServerConfig};
use quorate_host::group::raft::driver::{Core, Driver, Event, Io};
use quorate_host::observer::recording::Recorder;
use quorate_host::service::Service;
use quorate_host::storage::store::{self, OpenError, Store, Task};
use quorate_host::wire::address_book::Book;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use std::path::Path;
use std::sync::Arc;

/// The default number of a group.
pub(super) const GROUP: GroupId = GroupId::new(1);

/// The configuration of a node of a Raft group, whose data are in this folder.
pub fn raft_config(plan: &Plan, id: u8, data: &Path) -> Config {
    match super::config(plan, id, data) {
        ServerConfig::Raft(config, _) => config,
        other => panic!("no node of a Raft group: {other:?}"),
    }
}

/// A request with this number arrives from a client.
pub fn request<S: Service>(number: u64, ask: Ask<S::Command, S::Query>) -> Event<S> {
    Event::Request(1, Request { number, ask })
}

/// What a driver has put out. The compiler builds the driver again for each type of [`Io`], so all tests use this one.
pub struct Effects<S: Service> {
    tasks: Vec<Task>,
    pub sent: Vec<(Slot, Arc<[u8]>)>,
    pub replies: Vec<Reply<S::Response, S::Answer>>,
    pub warnings: Vec<String>,
}

impl<S: Service> Io for Effects<S> {
    fn send(&mut self, to: Slot, frame: &Arc<[u8]>) {
        self.sent.push((to, Arc::clone(frame)));
    }

    fn reply(&mut self, _: u64, frame: Vec<u8>) {
        let reply = frame::read(&mut &frame[..], &mut Vec::new(), Kind::Reply, GROUP);
        self.replies.push(reply.expect("a reply is a frame"));
    }

    fn disk(&mut self, task: Task) {
        self.tasks.push(task);
    }

    fn leader(&mut self, _: Option<NodeId>) {}

    fn members(&mut self, _: &Book) {}

    fn warn(&mut self, line: &str) {
        self.warnings.push(line.to_owned());
    }
}

pub struct Node<S: Service, M = Replica<S>> {
    pub driver: Driver<S, M>,
    pub store: Store,
    pub effects: Effects<S>,
    pub now: Now,
    /// The time that passes after each call of [`settle`](Self::settle).
    pub pace: Span,
}

impl<S: Service> Node<S> {
    pub fn open(config: &Config, state: S, now: Now) -> Result<Self, OpenError> {
        Self::open_recorded(config, state, now, None)
    }

    pub fn open_recorded(
        config: &Config,
        state: S,
        now: Now,
        mut recorder: Option<Recorder>,
    ) -> Result<Self, OpenError> {
        let (replica, store) = store::open_recorded(config, state, now, recorder.as_mut())?;
        let driver = Driver::new(config, replica, store.book().clone()).recorded_by(recorder);
        Ok(Self::new(driver, store, now))
    }
}

impl<S: Service, M: Core<S>> Node<S, M> {
    pub fn new(driver: Driver<S, M>, store: Store, now: Now) -> Self {
        let effects = Effects {
            tasks: Vec::new(),
            sent: Vec::new(),
            replies: Vec::new(),
            warnings: Vec::new(),
        };
        Self { driver, store, effects, now, pace: Span::ZERO }
    }

    /// Both clocks advance. The driver takes no step.
    pub fn wait(&mut self, span: Span) {
        let later = |wall: Wall| Wall::from_micros(wall.as_micros() + span.as_micros());
        self.now.mono = self.now.mono.after(span);
        self.now.wall = self.now.wall.map(later);
    }

    /// The driver takes these events in one turn. Its tasks for the disk wait.
    pub fn take(&mut self, events: Vec<Event<S>>) {
        self.driver.take(self.now, events.into_iter(), &mut self.effects);
    }

    /// Performs the tasks that wait. Returns the events that report them to the driver.
    pub fn write(&mut self) -> Vec<Event<S>> {
        let done = self.store.perform(self.effects.tasks.drain(..)).expect("the disk works");
        done.into_iter().map(Event::Disk).collect()
    }

    /// The driver takes these events, and the disk works until no task waits.
    pub fn settle(&mut self, events: Vec<Event<S>>) {
        self.take(events);
        while !self.effects.tasks.is_empty() {
            let done = self.write();
            self.take(done);
        }
        self.wait(self.pace);
    }

    /// The only founder of a group elects itself.
    pub fn elect(&mut self) {
        for _ in 0..3 {
            let deadline = self.driver.deadline().expect("it will start an election");
            self.now.mono = self.now.mono.max(deadline);
            self.settle(vec![Event::Tick]);
        }
        assert!(self.driver.replica().raft().leads());
    }

    /// The reply to a request that needs no other node.
    pub fn ask(
        &mut self,
        number: u64,
        ask: Ask<S::Command, S::Query>,
    ) -> &ReplyBody<S::Response, S::Answer> {
        let before = self.effects.replies.len();
        self.settle(vec![request(number, ask)]);
        assert_eq!(self.effects.replies.len(), before + 1, "each request has one reply");
        &self.effects.replies[before].body
    }
}
