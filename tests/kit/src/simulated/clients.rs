//! A process with clients: runs a client machine over the pipes of a world, and polls the futures of its requests.

use super::{Elsewhere, End, World, pipe};
use quorate_host::__private::client::{ClientMachine, Port};
use quorate_sim::__private::ClientLoop;
use std::cell::RefCell;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

/// How many milliseconds a test waits for an outcome.
const PATIENCE: u64 = 120_000;

/// The outcome of a future. If this is dropped, so is the future.
pub struct Task<T>(Rc<RefCell<Option<T>>>);

impl<T> Task<T> {
    pub fn has_ended(&self) -> bool {
        self.0.borrow().is_some()
    }
}

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

struct Running {
    future: Pin<Box<dyn Future<Output = ()>>>,
    woken: Arc<Woken>,
    task: Weak<dyn std::any::Any>,
}

impl Running {
    /// Returns whether it goes on.
    fn poll(&mut self) -> bool {
        let waker = Waker::from(Arc::clone(&self.woken));
        self.task.strong_count() > 0
            && (!self.woken.0.swap(false, Ordering::Relaxed)
                || self.future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending())
    }
}

/// As in a runtime, a future is polled only when it is woken, and the machine takes a step only when it has a reason.
pub struct Clients {
    client_loop: ClientLoop<End>,
    running: Vec<Running>,
    /// Says for the port of each new connection to which port it leads, or what else becomes of it.
    pub route: Box<dyn FnMut(u16) -> Result<u16, Elsewhere>>,
    /// How many connections nodes have accepted.
    pub accepted: usize,
    /// The other ends of connections that the test answers, or that hang.
    pub dialed: Vec<End>,
}

impl Clients {
    /// No two processes of one world may have the same seed.
    pub fn new(world: &World, seed: u64) -> Self {
        let machine = ClientMachine::simulated(seed, |it| it.parse().ok());
        Self {
            client_loop: ClientLoop::new(machine, world.now()),
            running: Vec::new(),
            route: Box::new(Ok),
            accepted: 0,
            dialed: Vec::new(),
        }
    }

    pub fn port(&self) -> Port {
        self.client_loop.port()
    }

    /// Whether all handles are dropped, and all their requests have ended.
    pub fn is_empty(&self) -> bool {
        self.client_loop.machine.is_empty()
    }

    /// How many connections are open.
    pub fn sockets(&self) -> usize {
        self.client_loop.streams.len()
    }

    /// How often the open connections were written to.
    pub fn writes(&self) -> usize {
        self.client_loop.streams.values().map(|it| it.1.writes).sum()
    }

    /// The future is first polled when the clients [settle](Self::settle).
    pub fn spawn<T: 'static>(&mut self, future: impl Future<Output = T> + 'static) -> Task<T> {
        let outcome = Rc::new(RefCell::new(None));
        let task = Rc::downgrade(&outcome);
        let place = Weak::clone(&task);
        let future = Box::pin(async move {
            let ended = future.await;
            place.upgrade().expect("the task is not dropped").replace(Some(ended));
        });
        self.running.push(Running { future, woken: Arc::new(Woken(true.into())), task });
        Task(outcome)
    }

    /// Lets time pass until the task has ended.
    #[track_caller]
    pub fn finish<T>(&mut self, world: &mut World, task: &Task<T>) -> T {
        let until = world.millis() + PATIENCE;
        self.settle(world);
        while !task.has_ended() {
            assert!(world.millis() < until, "a request has no outcome");
            self.pass(world, 1);
        }
        task.0.take().expect("it has ended")
    }

    #[track_caller]
    pub fn run<T: 'static>(
        &mut self,
        world: &mut World,
        future: impl Future<Output = T> + 'static,
    ) -> T {
        let task = self.spawn(future);
        self.finish(world, &task)
    }

    pub fn pass(&mut self, world: &mut World, millis: u64) {
        for _ in 0..millis {
            world.pass(1);
            self.settle(world);
        }
    }

    /// Runs the clients and the nodes until nothing is left to do at this time.
    pub fn settle(&mut self, world: &mut World) {
        self.client_loop.set_time(world.now());
        for _ in 0..20_000 {
            self.running.retain_mut(Running::poll);
            self.exchange();
            if self.client_loop.deadline().is_none_or(|at| at > world.now().mono) {
                return;
            }
            self.step(world);
            self.exchange();
            world.settle();
        }
        panic!("a client spins at {} ms", world.millis());
    }

    fn exchange(&mut self) {
        self.client_loop.exchange(|stream, end, inputs| _ = stream.exchange(end, inputs));
    }

    fn step(&mut self, world: &mut World) {
        let mut outcomes = Vec::new();
        self.client_loop.step(|id, address: SocketAddr| {
            let reached = (self.route)(address.port())
                .and_then(|it| world.try_connect(it).ok_or(world.elsewhere));
            self.accepted += usize::from(reached.is_ok());
            match reached {
                Err(Elsewhere::Hangs) => {}
                Err(Elsewhere::Refuses) => outcomes.push((id, Err(ErrorKind::ConnectionRefused))),
                Err(Elsewhere::Answers) | Ok(_) => outcomes.push((id, Ok(address))),
            }
            reached.unwrap_or_else(|how| {
                let (near, far) = pipe::pipe();
                self.dialed.extend((how != Elsewhere::Refuses).then_some(far));
                near
            })
        });
        for (id, outcome) in outcomes {
            self.client_loop.connected(id, outcome.map_err(Into::into));
        }
    }
}
