//! The loop around a server.
//!
//! Waking a thread costs more than a usual step. So a thread that has finished a job steps the server itself if no other does, and
//! keeps the next job. The loop's own thread steps it for sockets and deadlines.

use crate::sockets::Sockets;
use crate::workers::{Workers, lock};
use mio::{Events, Poll, Token, Waker};
use quorate::time::Instant;
use quorate_host::clock::{Clock, Yielding};
use quorate_host::group::Stopped;
use quorate_host::server::{Input, Job, Listener, Output, Server};
use quorate_host::start::StartError;
use rustix::event::{PollFd, PollFlags};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, TryLockError, Weak};
use std::time::Duration;

/// No listener and no connection has this token.
const WAKER: Token = Token(3);
/// A thread keeps a job only if it has no more sockets to write first.
const FEW: usize = 4;

/// What the threads of a node share.
pub(crate) struct EventLoop {
    /// `None` once the node has ended.
    running: Mutex<Option<Running>>,
    /// A thread that cannot step the server leaves its input here. The thread that steps the server checks this after each step.
    mailbox: Mutex<Option<Vec<Input>>>,
    waker: Waker,
    workers: Arc<Workers<Job>>,
    yielding: Yielding,
    clock: Clock,
}

struct Running {
    server: Server,
    sockets: Sockets,
    inputs: Vec<Input>,
    outputs: Vec<Output>,
    /// When the loop's own thread wakes up by itself.
    alarm: Option<Instant>,
    ended: Option<Result<(), Stopped>>,
}

impl Running {
    /// When to step the server next, if no socket becomes ready.
    fn deadline(&self) -> Option<Instant> {
        let has_work = self.ended.is_some() || !self.inputs.is_empty() || self.sockets.has_work();
        if has_work { Some(Instant::ORIGIN) } else { self.server.deadline() }
    }
}

pub(crate) fn panicked() -> Stopped {
    Stopped("the node has panicked".to_owned())
}

impl EventLoop {
    /// Listens for a server. Also returns what [`run`](Self::run) needs, and the address of the first listener.
    pub(crate) fn new(
        server: Server,
        listeners: Vec<Listener>,
        clock: Clock,
    ) -> Result<(Arc<Self>, Poll, SocketAddr), StartError> {
        let poll = Poll::new().map_err(StartError::Threads)?;
        let waker = Waker::new(poll.registry(), WAKER).map_err(StartError::Threads)?;
        let registry = poll.registry().try_clone().map_err(StartError::Threads)?;
        let (sockets, address) = Sockets::listen(registry, listeners)?;
        let running = Running {
            server,
            sockets,
            inputs: Vec::new(),
            outputs: Vec::new(),
            alarm: None,
            ended: None,
        };
        let it = Arc::new_cyclic(|it: &Weak<Self>| {
            let it = it.clone();
            let workers = Workers::new(
                usize::MAX,
                Duration::MAX,
                Box::new(move |mut job: Job| {
                    if job.may_grow()
                        && let Some(it) = it.upgrade()
                    {
                        it.extend(&mut job);
                    }
                    let result = job.run();
                    it.upgrade()?.bring(result)
                }),
            );
            Self {
                running: Mutex::new(Some(running)),
                mailbox: Mutex::new(Some(Vec::new())),
                waker,
                workers,
                yielding: Yielding::default(),
                clock,
            }
        });
        it.workers.start().map_err(StartError::Threads)?;
        Ok((it, poll, address))
    }

    /// Passes the server an input, from a thread that must not step it. Returns `false` once the node has ended.
    pub(crate) fn post(&self, input: Input) -> bool {
        self.put(input) && self.waker.wake().is_ok()
    }

    fn put(&self, input: Input) -> bool {
        lock(&self.mailbox).as_mut().map(|it| it.push(input)).is_some()
    }

    fn has_mail(&self) -> bool {
        lock(&self.mailbox).as_ref().is_some_and(|it| !it.is_empty())
    }

    /// Lets a job take the writes that have come up since it was output, unless another thread steps the server.
    fn extend(&self, job: &mut Job) {
        self.yielding.let_others_run(&self.clock);
        let Ok(mut guard) = self.running.try_lock() else { return };
        guard.iter_mut().for_each(|it| it.server.extend(job));
        drop(guard);
        if self.has_mail() {
            let _ = self.waker.wake();
        }
    }

    /// Passes the server the result of a job, and steps it unless another thread does. Returns the next job for this thread.
    fn bring(&self, result: Input) -> Option<Job> {
        self.put(result);
        let mut guard = self.running.try_lock().ok()?;
        let running = guard.as_mut()?;
        let job = self.step(running, true);
        let is_early =
            running.deadline().is_some_and(|at| running.alarm.is_none_or(|alarm| at < alarm));
        drop(guard);
        if is_early || self.has_mail() {
            // Fails only if the loop has not taken very many earlier wake-ups.
            let _ = self.waker.wake();
        }
        job
    }

    /// Runs until the node has stopped. Then its sockets are closed.
    pub(crate) fn run(&self, mut poll: Poll) -> Result<(), Stopped> {
        let (mut events, mut wait) = (Events::with_capacity(1_024), Some(Duration::ZERO));
        let ended = loop {
            let mut waited = wait_for(&mut poll, &mut events, wait);
            let tried = self.running.try_lock();
            let is_late = matches!(tried, Err(TryLockError::WouldBlock));
            let mut guard = tried.unwrap_or_else(|_| lock(&self.running));
            let Some(running) = guard.as_mut() else { break Ok(()) };
            running.sockets.wake(&events, &mut running.inputs);
            if is_late {
                // The other step may have been long. Heartbeats that have arrived meanwhile must be read before a timer expires.
                waited = waited.and(wait_for(&mut poll, &mut events, Some(Duration::ZERO)));
                running.sockets.wake(&events, &mut running.inputs);
            }
            if let Err(error) = waited {
                break Err(Stopped(format!("the node cannot wait for its sockets: {error}")));
            }
            self.step(running, false);
            if let Some(ended) = running.ended.take() {
                break ended;
            }
            running.alarm = running.deadline();
            wait = running.alarm.map(|at| at.since(self.clock.mono()).into());
            drop(guard);
            wait = if self.has_mail() { Some(Duration::ZERO) } else { wait };
        };
        let rest = (lock(&self.running).take(), lock(&self.mailbox).take());
        drop(rest);
        self.workers.close();
        ended
    }

    /// Reads what is ready, steps the server, and performs its outputs. A panic ends the node.
    fn step(&self, running: &mut Running, may_keep_job: bool) -> Option<Job> {
        let Running { server, sockets, inputs, outputs, ended, .. } = running;
        if ended.is_some() {
            return None;
        }
        let stepped = catch_unwind(AssertUnwindSafe(|| {
            lock(&self.mailbox).iter_mut().for_each(|it| inputs.append(it));
            sockets.read(inputs);
            server.step(self.clock.now(), inputs.drain(..), outputs);
            let mut kept = None;
            for output in outputs.drain(..) {
                match output {
                    Output::Order(connection, order) => sockets.obey(connection, order),
                    Output::Run(job) if may_keep_job && kept.is_none() => kept = Some(job),
                    Output::Run(job) => self.workers.run(job),
                    Output::Connect(dial) => sockets.dial(*dial, inputs),
                    Output::Accept => sockets.may_accept = true,
                    Output::Log(line) => line.log(),
                    Output::Stopped(how) => *ended = Some(how),
                    _ => {}
                }
            }
            kept.take_if(|_| sockets.ordered() > FEW)
                .into_iter()
                .for_each(|job| self.workers.run(job));
            sockets.write(inputs);
            kept
        }));
        stepped.inspect_err(|_| *ended = Some(Err(panicked()))).ok().flatten()
    }
}

impl Drop for EventLoop {
    fn drop(&mut self) {
        self.workers.close();
    }
}

/// Waits until a socket is ready, or this time has passed.
fn wait_for(poll: &mut Poll, events: &mut Events, mut wait: Option<Duration>) -> io::Result<()> {
    // mio would round it up to a millisecond.
    if let Some(short) = wait.filter(|it| !it.is_zero() && it.as_millis() == 0) {
        let _ = rustix::event::poll(
            &mut [PollFd::new(poll.registry(), PollFlags::IN)],
            short.try_into().ok().as_ref(),
        );
        wait = Some(Duration::ZERO);
    }
    poll.poll(events, wait)
        .or_else(|error| if error.kind() == ErrorKind::Interrupted { Ok(()) } else { Err(error) })
}
