//! The loop around a client machine.
//!
//! It has no thread. One of the threads that wait for an outcome runs it for all, and hands it on when it has its own. So a lone caller wakes
//! no other thread. The client starts a thread only if a node waits for it while no caller does, as in the middle of a handshake.

use super::sockets::Sockets;
use crate::workers::lock;
use quorate::time::Now;
use quorate_host::__private::client::{AgentId, Call, ClientMachine, Port, Runner};
use quorate_host::clock::Clock;
use quorate_host::server::{Input, Job, Output};
use quorate_host::tls::Identity;
use std::io::Write as _;
use std::os::unix::net::UnixStream;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;
use std::{fmt, mem};

/// How long the loop sleeps at most while the process has no file left for its bell.
const WITHOUT_BELL: Duration = Duration::from_millis(2);

/// What the threads that use a machine share.
struct Shared {
    state: Mutex<State>,
    identity: AssertUnwindSafe<Option<Identity>>,
    clock: Clock,
    /// Whether several threads may use the machine. If not, the loop needs no bell, and so no file beside its sockets.
    is_common: bool,
}

struct State {
    /// `None` while a thread runs the loop.
    idle: Option<Box<Running>>,
    calls: Vec<Call>,
    /// The threads that wait while another one runs the loop, and some that are woken already.
    waiters: Vec<Arc<Waiter>>,
    /// Set while the thread that runs the loop sleeps. A byte wakes it.
    bell: Option<Arc<UnixStream>>,
}

struct Running {
    machine: ClientMachine,
    sockets: Sockets,
    inputs: Vec<Input>,
    calls: Vec<Call>,
    outputs: Vec<Output>,
}

/// A thread that waits for a future.
struct Waiter {
    thread: Thread,
    is_woken: AtomicBool,
}

impl Waiter {
    fn is_woken(&self) -> bool {
        self.is_woken.load(Ordering::Acquire)
    }
}

impl Wake for Waiter {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.thread.unpark();
    }
}

/// A client machine for blocking callers. Its connections end with the last handle.
#[derive(Clone)]
pub(crate) struct EventLoop(Arc<Shared>);

impl fmt::Debug for EventLoop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EventLoop")
    }
}

impl Runner for EventLoop {
    fn now(&self) -> Now {
        self.0.clock.now()
    }

    fn identity(&self) -> Option<&Identity> {
        self.0.identity.as_ref()
    }

    fn submit(&self, call: Call) {
        let mut state = lock(&self.0.state);
        state.calls.push(call);
        ring(state);
    }

    /// No caller may follow, so the dropped handle takes the step that closes its connections.
    fn release(&self, agent: AgentId) {
        let mut state = lock(&self.0.state);
        state.calls.push(Call::release(agent));
        let running = state.idle.take();
        ring(state);
        if running.is_some() {
            let mut turn = Turn { event_loop: self, running, waiter: None };
            turn.running.iter_mut().for_each(|it| self.step(it));
        }
    }
}

/// Wakes the thread that runs the loop, if it sleeps.
fn ring(mut state: MutexGuard<'_, State>) {
    let bell = state.bell.take();
    drop(state);
    // If the bell is full, it rings already.
    bell.into_iter().for_each(|it| drop((&*it).write(&[0])));
}

impl EventLoop {
    /// For one caller at a time, who talks to one node at a time or waits for all.
    pub(crate) fn own(identity: Option<Identity>) -> Self {
        Self::new(identity, false)
    }

    /// For any callers.
    pub(crate) fn common(identity: Option<Identity>) -> Self {
        Self::new(identity, true)
    }

    fn new(identity: Option<Identity>, is_common: bool) -> Self {
        let running = Running {
            machine: ClientMachine::new(identity.clone()),
            sockets: Sockets::default(),
            inputs: Vec::new(),
            calls: Vec::new(),
            outputs: Vec::new(),
        };
        let idle = Some(Box::new(running));
        let state = Mutex::new(State { idle, calls: Vec::new(), waiters: Vec::new(), bell: None });
        let identity = AssertUnwindSafe(identity);
        Self(Arc::new(Shared { state, identity, clock: Clock::default(), is_common }))
    }

    pub(crate) fn port(&self) -> Port {
        Port::new(Arc::new(self.clone()))
    }

    /// Waits for a future that waits only for this machine.
    pub(crate) fn wait<T>(&self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        loop {
            let waiter =
                Arc::new(Waiter { thread: thread::current(), is_woken: AtomicBool::new(false) });
            let waker = Waker::from(Arc::clone(&waiter));
            match future.as_mut().poll(&mut Context::from_waker(&waker)) {
                Poll::Ready(output) => return output,
                Poll::Pending => self.wait_until_woken(&waiter),
            }
        }
    }

    fn wait_until_woken(&self, waiter: &Arc<Waiter>) {
        let mut queued = Some(waiter);
        while !waiter.is_woken() {
            let mut state = lock(&self.0.state);
            if let Some(running) = state.idle.take() {
                drop(state);
                return self.run(running, Some(waiter));
            }
            queued.take().into_iter().for_each(|it| state.add(Arc::clone(it)));
            drop(state);
            thread::park();
        }
    }

    /// Runs the loop until this waiter is woken, or else until no node waits for the client. Then hands it on.
    fn run(&self, running: Box<Running>, waiter: Option<&Waiter>) {
        let is_done = |it: &Running| waiter.map_or(!it.is_awaited(), Waiter::is_woken);
        let mut turn = Turn { event_loop: self, running: Some(running), waiter };
        while let Some(running) = turn.running.as_mut().filter(|it| !is_done(it)) {
            self.step(running);
        }
    }

    /// Waits until there is something to do, steps the machine, and performs its outputs.
    fn step(&self, running: &mut Running) {
        let Running { machine, sockets, inputs, calls, outputs } = running;
        let Shared { state, clock, is_common, .. } = &*self.0;
        let mut wait = machine.deadline().map_or(Duration::MAX, |at| at.since(clock.mono()).into());
        let bell = is_common.then(|| sockets.bell()).flatten();
        if *is_common && bell.is_none() {
            wait = wait.min(WITHOUT_BELL);
        }
        let mut before = lock(state);
        let may_sleep = before.calls.is_empty() && inputs.is_empty();
        before.bell = bell.filter(|_| may_sleep);
        drop(before);
        if may_sleep {
            sockets.wait(wait, inputs);
            sockets.exchange(inputs);
        } else {
            sockets.catch_up(inputs);
        }
        let mut after = lock(state);
        after.bell = None;
        mem::swap(&mut after.calls, calls);
        drop(after);
        machine.step(clock.now(), inputs, calls, outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Order(connection, order) => sockets.obey(connection, order),
                Output::Connect(dial) => sockets.dial(*dial, inputs),
                Output::Run(job) => look_up(job),
                _ => {}
            }
        }
        sockets.exchange(inputs);
    }

    /// Runs the loop while a node waits for this client, unless a caller does.
    fn finish(self) {
        let idle = lock(&self.0.state).idle.take();
        idle.into_iter().for_each(|it| self.run(it, None));
    }
}

impl State {
    fn add(&mut self, waiter: Arc<Waiter>) {
        if self.waiters.len() == self.waiters.capacity() {
            self.waiters.retain(|it| !it.is_woken());
            self.waiters.reserve(self.waiters.len());
        }
        self.waiters.push(waiter);
    }
}

impl Running {
    fn is_awaited(&self) -> bool {
        self.machine.is_awaited() || !self.inputs.is_empty()
    }
}

/// A thread's turn at the loop. It hands the loop on when it is dropped, also after a panic.
struct Turn<'a> {
    event_loop: &'a EventLoop,
    running: Option<Box<Running>>,
    waiter: Option<&'a Waiter>,
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.waiter.into_iter().for_each(|it| it.is_woken.store(true, Ordering::Release));
        let shared = &self.event_loop.0;
        let is_awaited =
            shared.is_common && self.running.as_ref().is_some_and(|it| it.is_awaited());
        let mut state = lock(&shared.state);
        state.idle = self.running.take();
        while state.waiters.pop_if(|it| it.is_woken()).is_some() {}
        // The newest waiter will probably need the loop longest.
        let next = state.waiters.last().cloned();
        drop(state);
        if let Some(next) = next {
            next.thread.unpark();
        } else if is_awaited {
            let event_loop = self.event_loop.clone();
            // If it cannot be started, the next call goes on.
            drop(
                thread::Builder::new().name("client".to_owned()).spawn(move || event_loop.finish()),
            );
        }
    }
}

/// The operating system has no timeout for a look-up, so it has a thread, if the process can start one.
fn look_up(job: Job) {
    let job = Arc::new(Mutex::new(Some(job)));
    let run = move || drop(lock(&job).take().map(Job::run));
    if thread::Builder::new().name("resolve".to_owned()).spawn(run.clone()).is_err() {
        run();
    }
}
