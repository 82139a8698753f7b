//! One running server, in the event loop of the simulator.

use super::{Computer, End};
use quorate_host::server::{ConnectionId, Input, Listener, Server};
use quorate_sim::__private::EventLoop;
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

pub struct Node {
    pub event_loop: EventLoop<End>,
    pub computer: Computer,
    /// The node to which each connection leads that this one has opened.
    pub(super) targets: BTreeMap<ConnectionId, u8>,
    /// Says by what a job has [touched](super::State::touched) whether its result is held back.
    pub holds: fn(&str) -> bool,
    pub held: Vec<Input>,
    /// How often the server has said that the listeners go on.
    pub accepts: usize,
    /// By how many milliseconds its civil clock is ahead of the others.
    pub clock_ahead: u64,
}

impl Deref for Node {
    type Target = EventLoop<End>;

    fn deref(&self) -> &Self::Target {
        &self.event_loop
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.event_loop
    }
}

impl Node {
    pub(super) fn new(opened: (Server, Vec<Listener>), computer: Computer) -> Self {
        Self {
            event_loop: EventLoop::new(opened),
            computer,
            targets: BTreeMap::new(),
            holds: |_| false,
            held: Vec::new(),
            accepts: 0,
            clock_ahead: 0,
        }
    }

    /// Passes on the results that were held back, and holds no more.
    pub fn release(&mut self) {
        self.holds = |_| false;
        self.event_loop.inputs.append(&mut self.held);
    }

    pub fn sockets(&self) -> usize {
        self.streams.len()
    }

    /// Why the node has stopped by itself.
    #[track_caller]
    pub fn failure(&self) -> String {
        self.stopped.clone().expect("it has stopped").unwrap_err().0
    }

    /// Returns whether anything has moved.
    pub(super) fn exchange(&mut self) -> bool {
        let mut has_moved = false;
        let EventLoop { streams, ready, .. } = &mut self.event_loop;
        ready.extend(
            streams.iter().filter(|(_, it)| !it.1.is_idle || !it.1.is_calm()).map(|it| *it.0),
        );
        self.event_loop.exchange(|stream, end, inputs| {
            let before = (end.moved, inputs.len());
            let has_more = stream.exchange(end, inputs);
            has_moved |= has_more || end.moved != before.0;
            end.is_idle = (end.moved, inputs.len()) == before && end.is_calm();
            has_more
        });
        has_moved
    }
}
