//! The loop around a client machine: one task, and one more for each connection.

use super::blocking::CALLS;
use crate::connection::Connection;
use crate::task::boxed;
use quorate::time::Now;
use quorate_host::__private::client::{AgentId, Call, ClientMachine, Port, Runner};
use quorate_host::client::session::Failure;
use quorate_host::clock::Clock;
use quorate_host::server::{ConnectionId, Input, Order, Output};
use quorate_host::stream::Stream;
use quorate_host::tls::Identity;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use tokio::runtime;
use tokio::sync::mpsc::{self, Receiver, Sender, UnboundedReceiver, UnboundedSender};
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, sleep_until};

/// How many reads from the connections may wait for the machine.
const READS: usize = 64;

/// A port whose calls go to a machine on the runtime of their caller. That machine starts with the first call there. So a handle can be
/// made outside of a runtime, and a call never waits for a runtime that no thread drives.
pub(super) fn port(identity: Option<Identity>) -> Port {
    Port::new(Arc::new(Loops::new(identity, None)))
}

/// A port whose calls all go to one machine on the present runtime. Signed clients need that, because they number their requests.
pub(super) fn port_on_this_runtime(identity: Option<&Identity>) -> Result<Port, Failure> {
    let home = runtime::Handle::try_current().map_err(|it| Failure::Refused(it.to_string()))?;
    Ok(Port::new(Arc::new(Loops::new(identity.cloned(), Some(home)))))
}

/// The loop on one runtime. Its calls need no limit here: the machine takes them at once, and has its own.
struct Started {
    runtime: runtime::Id,
    calls: UnboundedSender<Call>,
}

struct Loops {
    started: Mutex<Vec<Started>>,
    home: AssertUnwindSafe<Option<runtime::Handle>>,
    identity: AssertUnwindSafe<Option<Identity>>,
    clock: Clock,
}

impl Loops {
    fn new(identity: Option<Identity>, home: Option<runtime::Handle>) -> Self {
        Self {
            started: Mutex::default(),
            home: AssertUnwindSafe(home),
            identity: AssertUnwindSafe(identity),
            clock: Clock::default(),
        }
    }

    fn started(&self) -> MutexGuard<'_, Vec<Started>> {
        self.started.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Runner for Loops {
    fn now(&self) -> Now {
        self.clock.now()
    }

    fn identity(&self) -> Option<&Identity> {
        self.identity.as_ref()
    }

    /// If the runtime has shut down, the call is dropped.
    fn submit(&self, call: Call) {
        let runtime = self.home.clone().unwrap_or_else(runtime::Handle::current);
        let mut started = self.started();
        started.retain(|it| !it.calls.is_closed());
        if let Some(it) = started.iter().find(|it| it.runtime == runtime.id()) {
            return drop(it.calls.send(call));
        }
        let (calls, waiting) = mpsc::unbounded_channel();
        drop(calls.send(call));
        started.push(Started { runtime: runtime.id(), calls });
        drop(started);
        runtime.spawn(boxed(EventLoop::new(self.identity.clone(), self.clock, waiting).run()));
    }

    fn release(&self, agent: AgentId) {
        self.started().iter().for_each(|it| drop(it.calls.send(Call::release(agent))));
    }
}

struct EventLoop {
    machine: ClientMachine,
    clock: Clock,
    /// `None` once all handles are dropped.
    handles: Option<UnboundedReceiver<Call>>,
    orders: BTreeMap<ConnectionId, UnboundedSender<Order>>,
    tasks: JoinSet<ConnectionId>,
    to_machine: Sender<Vec<Input>>,
    from_streams: Receiver<Vec<Input>>,
    inputs: Vec<Input>,
    calls: Vec<Call>,
}

impl EventLoop {
    fn new(identity: Option<Identity>, clock: Clock, calls: UnboundedReceiver<Call>) -> Self {
        let (to_machine, from_streams) = mpsc::channel(READS);
        Self {
            machine: ClientMachine::new(identity),
            clock,
            handles: Some(calls),
            orders: BTreeMap::new(),
            tasks: JoinSet::new(),
            to_machine,
            from_streams,
            inputs: Vec::new(),
            calls: Vec::new(),
        }
    }

    /// Runs until all handles are dropped, and their requests have ended.
    ///
    /// A step takes one read, and then the callers run. So their sessions are still in the processor's cache when they send the next
    /// requests. A step for the timer takes all reads, because no request may time out while its reply waits here.
    async fn run(mut self) {
        let mut outputs = Vec::new();
        let mut alarm = pin!(sleep_until(Instant::now()));
        let mut set_for = None;
        while self.handles.is_some() || !self.machine.is_empty() {
            let deadline = self.machine.deadline();
            if let Some(at) = deadline.filter(|_| deadline != set_for || alarm.is_elapsed()) {
                alarm.as_mut().reset(self.clock.at(at).into());
                set_for = deadline;
            }
            let is_due = self.is_due();
            let mut has_rung = false;
            poll_fn(|context| {
                let has_work = self.collect(context, 1);
                has_rung = is_due || deadline.is_some() && alarm.as_mut().poll(context).is_ready();
                if has_work || has_rung { Poll::Ready(()) } else { Poll::Pending }
            })
            .await;
            if has_rung || !self.calls.is_empty() {
                // Other callers add their requests meanwhile, and the connections pass on what has arrived.
                yield_now().await;
                let reads = if has_rung || self.is_due() {
                    READS
                } else {
                    usize::from(self.inputs.is_empty())
                };
                poll_fn(|context| Poll::Ready(self.collect(context, reads))).await;
            }
            self.machine.step(self.clock.now(), &mut self.inputs, &mut self.calls, &mut outputs);
            outputs.drain(..).for_each(|it| self.perform(it));
            if !self.from_streams.is_empty() {
                yield_now().await;
            }
        }
    }

    fn is_due(&self) -> bool {
        self.machine.deadline().is_some_and(|at| at <= self.clock.mono())
    }

    /// Returns whether there is a reason for a step.
    fn collect(&mut self, context: &mut Context<'_>, most_reads: usize) -> bool {
        let mut reads = Vec::new();
        let _ = self.from_streams.poll_recv_many(context, &mut reads, most_reads);
        self.inputs.extend(reads.into_iter().flatten());
        while let Poll::Ready(Some(ended)) = self.tasks.poll_join_next(context) {
            ended.iter().for_each(|id| drop(self.orders.remove(id)));
        }
        let has_ended = |it: &mut UnboundedReceiver<Call>| {
            it.poll_recv_many(context, &mut self.calls, usize::MAX) == Poll::Ready(0)
        };
        self.handles.take_if(has_ended).is_some()
            || !self.inputs.is_empty()
            || !self.calls.is_empty()
    }

    fn perform(&mut self, output: Output) {
        match output {
            // A connection that has ended needs none.
            Output::Order(id, order) => drop(self.orders.get(&id).map(|it| it.send(order))),
            Output::Run(job) => CALLS.run(move || drop(job.run())),
            Output::Connect(dial) => {
                let address = dial.address();
                let stream = Stream::dialed(*dial);
                let (sender, orders) = mpsc::unbounded_channel();
                self.orders.insert(stream.id(), sender);
                let server = [self.to_machine.clone(), self.to_machine.clone()];
                let connection = Connection { stream, orders, inputs: Vec::new(), server };
                self.tasks.spawn(connection.serve(Err(address)));
            }
            _ => {}
        }
    }
}
