//! The founders of a Raft group. A disk needs one step, and a message arrives in the next one.

use super::node::GROUP;
use super::{Node, raft_config};
use crate::Plan;
use quorate::id::Slot;
use quorate::time::Span;
use quorate_host::config::Config;
use quorate_host::group::raft::driver::Event;
use quorate_host::service::Service;
use quorate_host::wire::frame::{self, Kind};
use tempfile::TempDir;

/// The time that one step takes.
pub const STEP: Span = Span::millis(10);

pub struct Raft<S: Service> {
    pub nodes: Vec<Node<S>>,
    /// The node whose messages are lost in both directions.
    pub cut_off: Option<usize>,
    _folder: TempDir,
}

impl<S: Service> Raft<S> {
    /// `open` opens each founder, in the order of their slots.
    pub fn start(plan: &Plan, mut open: impl FnMut(&Config) -> Node<S>) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let config = |id: u8| raft_config(plan, id, &folder.path().join(id.to_string()));
        let nodes = (1..=plan.founders).map(|id| open(&config(id))).collect();
        Self { nodes, cut_off: None, _folder: folder }
    }

    /// The clocks of all nodes advance. No node takes a step.
    pub fn wait(&mut self, span: Span) {
        self.nodes.iter_mut().for_each(|node| node.wait(span));
    }

    pub fn deliver(&mut self, from: usize, to: usize, mut frame: &[u8]) {
        let from = Slot::new(u8::try_from(from).unwrap());
        let message = frame::read(&mut frame, &mut Vec::new(), Kind::Member, GROUP);
        self.nodes[to].take(vec![Event::Member(from, message.expect("a message is a frame"))]);
    }

    pub fn pass(&mut self, steps: u32) {
        for _ in 0..steps {
            self.wait(STEP);
            (0..self.nodes.len()).for_each(|at| self.step(at));
        }
    }

    fn step(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let sent = std::mem::take(&mut node.effects.sent);
        let mut events = node.write();
        events.push(Event::Tick);
        node.take(events);
        for (to, frame) in sent {
            if ![Some(at), Some(to.position())].contains(&self.cut_off) {
                self.deliver(at, to.position(), &frame);
            }
        }
    }

    /// Lets a second pass, and more if no node leads then.
    pub fn leader(&mut self) -> usize {
        for _ in 0..1_000 {
            self.pass(100);
            let leads = |node: &Node<S>| node.driver.replica().raft().leads();
            if let Some(leader) = self.nodes.iter().position(leads) {
                return leader;
            }
        }
        panic!("no node leads");
    }
}
