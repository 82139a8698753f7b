//! The loop around a [`ClientMachine`], for seeds and for the scripted tests of the host.
//!
//! Its owner has the clock and the network, whose sockets have the type `E`. It polls the futures of the requests after each step.

use super::platform::locked;
use quorate::time::{Instant, Now};
use quorate_host::__private::client::{Call, ClientMachine, Port, Runner};
use quorate_host::server::{ConnectionId, Input, Output};
use quorate_host::sorted::SortedMap;
use quorate_host::stream::Stream;
use quorate_host::tls::Identity;
use std::io;
use std::mem;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

/// What the handles share with the loop.
struct Shared {
    now: Mutex<Now>,
    calls: Mutex<Vec<Call>>,
}

impl Runner for Shared {
    fn now(&self) -> Now {
        *locked(&self.now)
    }

    fn identity(&self) -> Option<&Identity> {
        None
    }

    fn submit(&self, call: Call) {
        locked(&self.calls).push(call);
    }
}

/// A client machine with its streams.
pub struct ClientLoop<E> {
    pub machine: ClientMachine,
    pub streams: SortedMap<ConnectionId, (Stream, E)>,
    shared: Arc<Shared>,
    inputs: Vec<Input>,
}

impl<E> ClientLoop<E> {
    #[must_use]
    pub fn new(machine: ClientMachine, now: Now) -> Self {
        let shared = Arc::new(Shared { now: Mutex::new(now), calls: Mutex::default() });
        Self { machine, streams: SortedMap::new(), shared, inputs: Vec::new() }
    }

    #[must_use]
    pub fn port(&self) -> Port {
        Port::new(self.shared.clone())
    }

    /// Sets the time for the handles, and for the next step.
    pub fn set_time(&self, now: Now) {
        *locked(&self.shared.now) = now;
    }

    /// When the machine needs its next step.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let has_work = !self.inputs.is_empty() || !locked(&self.shared.calls).is_empty();
        has_work.then(|| self.shared.now().mono).or_else(|| self.machine.deadline())
    }

    /// An attempt to connect has ended.
    pub fn connected(&mut self, id: ConnectionId, local: io::Result<SocketAddr>) {
        if let Some((stream, _)) = self.streams.get_mut(&id) {
            stream.connected(local, &mut self.inputs);
        }
    }

    /// Lets each stream read and write, and drops those that are over.
    pub fn exchange(&mut self, mut serve: impl FnMut(&mut Stream, &mut E, &mut Vec<Input>)) {
        self.streams.retain(|_, (stream, socket)| {
            serve(stream, socket, &mut self.inputs);
            !stream.is_over()
        });
    }

    /// Gives the machine all inputs and calls. `dial` begins to connect.
    ///
    /// # Panics
    /// If the machine wants the operating system to look a name up.
    pub fn step(&mut self, mut dial: impl FnMut(ConnectionId, SocketAddr) -> E) {
        let mut calls = mem::take(&mut *locked(&self.shared.calls));
        let mut outputs = Vec::new();
        self.machine.step(self.shared.now(), &mut self.inputs, &mut calls, &mut outputs);
        for output in outputs {
            match output {
                Output::Order(id, order) => {
                    if let Some((stream, _)) = self.streams.get_mut(&id) {
                        stream.obey(order);
                    }
                }
                Output::Connect(wanted) => {
                    let address = wanted.address();
                    let stream = Stream::dialed(*wanted);
                    let socket = dial(stream.id(), address);
                    self.streams.insert(stream.id(), (stream, socket));
                }
                other => panic!("a simulated client cannot do {other:?}"),
            }
        }
    }
}
