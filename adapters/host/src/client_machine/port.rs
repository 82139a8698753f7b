//! The way from a handle into a machine.

use super::lines::{Event, LineId};
use super::promise::{Promise, promise};
use super::{Agent, AgentId, Call, Io, Place};
use crate::tls::Identity;
use quorate::time::{Instant, Now};
use std::any::Any;
use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// The loop of a runtime around a [`ClientMachine`](super::ClientMachine).
pub trait Runner: Send + Sync + RefUnwindSafe {
    /// The time, as the machine gets it.
    fn now(&self) -> Now;
    /// The identity that the machine has.
    fn identity(&self) -> Option<&Identity>;
    /// Passes a call to the machine, without waiting.
    fn submit(&self, call: Call);
    /// Passes [`Call::release`] to each machine that may have this agent.
    fn release(&self, agent: AgentId) {
        self.submit(Call::release(agent));
    }
}

/// A runner, for the handles that share it.
#[derive(Clone)]
pub struct Port(Arc<dyn Runner>);

impl fmt::Debug for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Port")
    }
}

impl Port {
    /// The port of this runner.
    pub fn new(runner: Arc<dyn Runner>) -> Self {
        Self(runner)
    }

    /// The time.
    #[must_use]
    pub fn now(&self) -> Now {
        self.0.now()
    }

    pub(super) fn since(&self, began: Instant) -> Duration {
        self.now().mono.since(began).into()
    }

    /// The identity that the connections show.
    #[must_use]
    pub fn identity(&self) -> Option<&Identity> {
        self.0.identity()
    }

    /// Waits for so long, on the machine's timer.
    pub async fn sleep(&self, pause: Duration) {
        let (done, ended) = promise();
        let until = self.now().mono.after(pause.into());
        let _sleeper = self.start(move |io| {
            io.wake_at(until);
            Sleeper(Some(done))
        });
        ended.await;
    }

    /// The handle of an agent that does not exist yet.
    pub(super) fn reserve(&self) -> Handle {
        static LAST: AtomicU64 = AtomicU64::new(0);
        let agent = AgentId(LAST.fetch_add(1, Ordering::Relaxed));
        Handle { port: self.clone(), agent, is_used: AtomicBool::new(false) }
    }

    /// Puts an agent into the machine.
    pub(super) fn start<A: Agent>(
        &self,
        make: impl FnOnce(&mut Io) -> A + Send + 'static,
    ) -> Handle {
        let handle = self.reserve();
        handle.act(move |place, io| *place = Some(Box::new(make(io))));
        handle
    }
}

/// Keeps an agent in the machine.
#[derive(Debug)]
pub(super) struct Handle {
    pub(super) port: Port,
    agent: AgentId,
    is_used: AtomicBool,
}

impl Handle {
    pub(super) fn act(&self, act: impl FnOnce(&mut Place, &mut Io) + Send + 'static) {
        self.is_used.store(true, Ordering::Relaxed);
        self.port.0.submit(Call { agent: self.agent, act: Some(Box::new(act)) });
    }

    /// Lets the agent do something. If it has ended, `act` is dropped.
    pub(super) fn call<A: Agent>(&self, act: impl FnOnce(&mut A, &mut Io) + Send + 'static) {
        self.act(move |place, io| {
            if let Some(agent) = agent_in(place) {
                act(agent, io);
            }
        });
    }
}

pub(super) fn agent_in<A: Agent>(place: &mut Place) -> Option<&mut A> {
    let agent: &mut dyn Any = place.as_deref_mut()?;
    agent.downcast_mut()
}

impl Drop for Handle {
    fn drop(&mut self) {
        if *self.is_used.get_mut() {
            self.port.0.release(self.agent);
        }
    }
}

struct Sleeper(Option<Promise<()>>);

impl Agent for Sleeper {
    fn hear(&mut self, _: &mut Io, _: usize, _: LineId, _: Event<'_>) {}

    fn tick(&mut self, _: &mut Io) {
        self.0.take().into_iter().for_each(|it| it.keep(()));
    }
}
