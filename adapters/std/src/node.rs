//! A running node of any kind.

use crate::event_loop::{EventLoop, panicked};
use quorate_host::clock::Clock;
use quorate_host::group::council::Monitor;
use quorate_host::server::{Builder, Contact, Input, Listener, Server};
use quorate_host::service::Service;
use std::any::TypeId;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

pub use quorate_host::group::Stopped;
pub use quorate_host::start::StartError;

/// A running node.
///
/// ```
/// # use quorate_std::{Application, Builder, Node, ServerConfig, application::Hosted};
/// fn serve<A: Application>(config: ServerConfig) -> Result<(), Box<dyn std::error::Error>> {
///     let node = Node::run(Builder::<Hosted<A>>::application(config))?;
///     let group = node.group::<A>()?; // For the threads of your service.
///     Ok(node.wait()?)
/// }
/// ```
#[derive(Debug)]
pub struct Node {
    address: SocketAddr,
    stop: Stop,
    stepping: JoinHandle<Result<(), Stopped>>,
    pub(crate) contact: Contact,
    /// The type of its state.
    pub(crate) service: TypeId,
}

/// Asks a node to stop.
#[derive(Clone)]
pub struct Stop(Arc<EventLoop>);

impl fmt::Debug for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Stop")
    }
}

impl Stop {
    /// Asks the node to stop, as [`Node::stop`] does.
    pub fn stop(&self) {
        self.0.post(Input::stop());
    }
}

impl Node {
    /// Starts a node of any kind.
    ///
    /// # Errors
    /// [`StartError`]. Then no thread is running.
    pub fn run<S: Service>(builder: Builder<S>) -> Result<Self, StartError> {
        let clock = Clock::default();
        Self::serve(builder.open(clock.now())?, clock, TypeId::of::<S>())
    }

    fn serve(
        (server, listeners): (Server, Vec<Listener>),
        clock: Clock,
        service: TypeId,
    ) -> Result<Self, StartError> {
        let contact = server.contact().clone();
        let (event_loop, poll, address) = EventLoop::new(server, listeners, clock)?;
        let stop = Stop(Arc::clone(&event_loop));
        let stepping =
            thread::Builder::new().name("step".to_owned()).spawn(move || event_loop.run(poll));
        Ok(Self {
            address,
            stop,
            stepping: stepping.map_err(StartError::Threads)?,
            contact,
            service,
        })
    }

    /// The address on which the node listens. For a hybrid node it is the one for clients of normal commands.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Asks the node to stop. [`wait`](Node::wait) returns when it has stopped. A leader first hands
    /// leadership over, for which it takes four election timeouts at most.
    pub fn stop(&self) {
        self.stop.stop();
    }

    /// A handle that can stop the node while another thread is in [`wait`](Node::wait).
    #[must_use]
    pub fn stopper(&self) -> Stop {
        self.stop.clone()
    }

    /// A handle that asks a council's member for its status. No other kind of node answers it.
    #[must_use]
    pub fn monitor(&self) -> Monitor {
        let asked = Arc::clone(&self.stop.0);
        Monitor::new(move |take| asked.post(Input::status(take)))
    }

    /// Waits until the node has stopped. Then its port and its data folder are free.
    ///
    /// # Errors
    /// [`Stopped`] if the node stopped because of an error, such as a failed disk.
    pub fn wait(self) -> Result<(), Stopped> {
        self.stepping.join().unwrap_or_else(|_| Err(panicked()))
    }
}
