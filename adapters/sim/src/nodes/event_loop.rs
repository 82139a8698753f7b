//! The event loop around a [`Server`], for seeds and for the scripted tests of the host. It checks what a server promises to each runtime.
//!
//! Its owner has the network, whose sockets have the type `E`, and chooses when bytes move and when jobs run.

use quorate::time::Now;
use quorate_host::group::Stopped;
use quorate_host::server::{ConnectionId, Input, Listener, Output, Server};
use quorate_host::sorted::{SortedMap, SortedSet};
use quorate_host::stream::Stream;
use std::net::SocketAddr;

/// A server with its streams.
pub struct EventLoop<E> {
    pub server: Server,
    listeners: Vec<Listener>,
    pub streams: SortedMap<ConnectionId, (Stream, E)>,
    /// The streams that have something to do.
    pub ready: SortedSet<ConnectionId>,
    /// The connections for which an order has come while they did not exist.
    missed: SortedSet<ConnectionId>,
    pub inputs: Vec<Input>,
    pub log: Vec<String>,
    pub stopped: Option<Result<(), Stopped>>,
}

impl<E> EventLoop<E> {
    #[must_use]
    pub fn new((server, listeners): (Server, Vec<Listener>)) -> Self {
        let (streams, ready, missed, inputs, log) = Default::default();
        Self { server, listeners, streams, ready, missed, inputs, log, stopped: None }
    }

    /// How many lines of the log contain this.
    #[must_use]
    pub fn said(&self, part: &str) -> usize {
        self.log.iter().filter(|it| it.contains(part)).count()
    }

    /// Accepts a connection, if the server listens at such an address.
    pub fn accept(
        &mut self,
        is_at: impl Fn(&str) -> bool,
        remote: SocketAddr,
        socket: E,
    ) -> Option<ConnectionId> {
        let listener = self.listeners.iter_mut().find(|it| is_at(it.address()))?;
        let stream = Stream::accepted(listener, remote, &mut self.inputs);
        let id = stream.id();
        self.streams.insert(id, (stream, socket));
        Some(id)
    }

    /// Adds a connection that the server has asked for.
    ///
    /// # Errors
    /// The promise that the server has broken.
    pub fn dialed(&mut self, stream: Stream, socket: E) -> Result<(), &'static str> {
        let id = stream.id();
        self.streams.insert(id, (stream, socket));
        if self.missed.contains(&id) {
            Err("an order has overtaken its connection")
        } else {
            Ok(())
        }
    }

    /// Lets each stream that is ready read and write, and drops those that are over. `serve` returns whether one stays ready.
    pub fn exchange(
        &mut self,
        mut serve: impl FnMut(&mut Stream, &mut E, &mut Vec<Input>) -> bool,
    ) {
        for id in std::mem::take(&mut self.ready) {
            let Some((stream, socket)) = self.streams.get_mut(&id) else { continue };
            let has_more = serve(stream, socket, &mut self.inputs);
            if stream.is_over() {
                self.streams.remove(&id);
            } else if has_more {
                self.ready.insert(id);
            }
        }
    }

    /// Gives the server all inputs. Pass each output to [`perform`](Self::perform).
    pub fn step(&mut self, now: Now) -> Vec<Output> {
        let mut outputs = Vec::new();
        self.server.step(now, self.inputs.drain(..), &mut outputs);
        outputs
    }

    /// Does what the server says, or returns it if it concerns the owner.
    ///
    /// # Errors
    /// The promise that the server has broken.
    pub fn perform(&mut self, output: Output) -> Result<Option<Output>, &'static str> {
        match output {
            _ if self.stopped.is_some() => return Err("the server goes on after its end"),
            Output::Order(id, order) => match self.streams.get_mut(&id) {
                Some((stream, _)) => {
                    stream.obey(order);
                    self.ready.insert(id);
                }
                None => drop(self.missed.insert(id)),
            },
            Output::Stopped(how) => self.stopped = Some(how),
            Output::Log(ref line) => {
                self.log.push(line.text.clone());
                return Ok(Some(output));
            }
            other => return Ok(Some(other)),
        }
        Ok(None)
    }
}
