//! The task that steps a server.

use crate::client::blocking::JOBS;
use crate::connection::Connection;
use quorate_host::clock::Clock;
use quorate_host::disk::transient::PAUSE;
use quorate_host::group::Stopped;
use quorate_host::server::{ConnectionId, Input, Listener, Order, Output, Server};
use quorate_host::stream::Stream;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::pin;
use std::task::{Context, Poll};
use tokio::net::{TcpListener, TcpStream};
use tokio::select;
use tokio::sync::mpsc::{self, Receiver, Sender, UnboundedReceiver, UnboundedSender};
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinSet, yield_now};
use tokio::time::{self, sleep_until};

/// How many batches of inputs wait for the server, of clients and of members. Further connections wait with theirs.
const BATCHES: [usize; 2] = [512, 64];
/// The most connections that are accepted before the server decides about them.
const NEWCOMERS: usize = 16;

type Channel<T> = (Sender<T>, Receiver<T>);

pub(crate) struct EventLoop {
    server: Server,
    clock: Clock,
    listeners: Vec<(Listener, TcpListener)>,
    may_accept: bool,
    orders: BTreeMap<ConnectionId, UnboundedSender<Order>>,
    /// Dropping them closes the connections.
    tasks: JoinSet<ConnectionId>,
    from_streams: [Channel<Vec<Input>>; 2],
    /// The results of jobs, and the inputs of the node's owner.
    mailbox: (UnboundedSender<Input>, UnboundedReceiver<Input>),
    inputs: Vec<Input>,
    /// Each job that runs has a receiver.
    jobs: watch::Sender<()>,
}

impl EventLoop {
    pub(crate) fn new(
        server: Server,
        listeners: Vec<(Listener, TcpListener)>,
        clock: Clock,
    ) -> Self {
        let (orders, tasks, inputs, jobs) = Default::default();
        let (from_streams, mailbox) = (BATCHES.map(mpsc::channel), mpsc::unbounded_channel());
        Self {
            server,
            clock,
            listeners,
            may_accept: true,
            orders,
            tasks,
            from_streams,
            mailbox,
            inputs,
            jobs,
        }
    }

    /// Takes inputs for the server.
    pub(crate) fn mailbox(&self) -> UnboundedSender<Input> {
        self.mailbox.0.clone()
    }

    /// Runs until the node has stopped or is killed. Then its sockets are closed, and its data folder is free.
    pub(crate) async fn run(mut self, killed: oneshot::Receiver<()>) -> Result<(), Stopped> {
        let ended = select! { biased; Ok(()) = killed => None, it = self.serve() => Some(it) };
        self.tasks.shutdown().await;
        if ended.is_none() {
            self.jobs.closed().await;
        }
        self.jobs = watch::Sender::default(); // A job that hangs must not hold up `drop`.
        ended.unwrap_or(Ok(()))
    }

    async fn serve(&mut self) -> Result<(), Stopped> {
        let (mut outputs, mut alarm) = (Vec::new(), pin!(sleep_until(time::Instant::now())));
        loop {
            self.server.step(self.clock.now(), self.inputs.drain(..), &mut outputs);
            if let Some(ended) = outputs.drain(..).find_map(|it| self.perform(it)) {
                return ended;
            }
            let deadline = self.server.deadline().map(|at| time::Instant::from(self.clock.at(at)));
            let is_due = deadline.is_some_and(|at| at <= time::Instant::now());
            // An alarm that rings too early costs a step. Setting it anew for each step would cost more.
            if let Some(at) = deadline.filter(|at| alarm.is_elapsed() || *at < alarm.deadline()) {
                alarm.as_mut().reset(at);
            }
            if is_due {
                // The connections pass on the heartbeats that have arrived during a long step.
                yield_now().await;
            }
            poll_fn(|context| {
                self.collect(context);
                let has_work = is_due || !self.inputs.is_empty();
                if has_work || deadline.is_some() && alarm.as_mut().poll(context).is_ready() {
                    Poll::Ready(())
                } else {
                    Poll::Pending
                }
            })
            .await;
        }
    }

    /// Takes the inputs that wait.
    fn collect(&mut self, context: &mut Context<'_>) {
        let _ = self.mailbox.1.poll_recv_many(context, &mut self.inputs, usize::MAX);
        let mut batches = Vec::new();
        for (_, waiting) in self.from_streams.iter_mut().rev() {
            let _ = waiting.poll_recv_many(context, &mut batches, usize::MAX);
        }
        self.inputs.extend(batches.into_iter().flatten());
        while let Poll::Ready(Some(ended)) = self.tasks.poll_join_next(context) {
            ended.iter().for_each(|id| drop(self.orders.remove(id)));
        }
        for place in (0..self.listeners.len()).cycle().take(NEWCOMERS) {
            let Some((listener, socket)) =
                self.listeners.get_mut(place).filter(|_| self.may_accept)
            else {
                return;
            };
            match socket.poll_accept(context) {
                Poll::Ready(Ok((tcp, remote))) => {
                    let stream = Stream::accepted(listener, remote, &mut self.inputs);
                    self.spawn(stream, Ok(tcp));
                }
                Poll::Ready(Err(error)) => {
                    self.may_accept = false;
                    self.inputs.push(Input::not_accepted(error));
                }
                Poll::Pending if place + 1 == self.listeners.len() => return,
                Poll::Pending => {}
            }
        }
    }

    /// Returns how the node has stopped, if it has.
    fn perform(&mut self, output: Output) -> Option<Result<(), Stopped>> {
        match output {
            // A connection that has ended needs none.
            Output::Order(id, order) => drop(self.orders.get(&id).map(|it| it.send(order))),
            Output::Run(job) => {
                let (mailbox, runs) = (self.mailbox(), self.jobs.subscribe());
                JOBS.run(move || drop((mailbox.send(job.run()), runs)));
            }
            Output::Connect(dial) => {
                let address = dial.address();
                self.spawn(Stream::dialed(*dial), Err(address));
            }
            Output::Accept => self.may_accept = true,
            Output::Log(line) => line.log(),
            Output::Stopped(how) => return Some(how),
            _ => {}
        }
        None
    }

    fn spawn(&mut self, stream: Stream, tcp: Result<TcpStream, SocketAddr>) {
        let ((sender, orders), server) =
            (mpsc::unbounded_channel(), self.from_streams.each_ref().map(|it| it.0.clone()));
        self.orders.insert(stream.id(), sender);
        self.tasks.spawn(Connection { stream, orders, inputs: Vec::new(), server }.serve(tcp));
    }
}

/// A runtime that shuts down waits for the jobs, as for its own blocking tasks. Then the data folder is free.
impl Drop for EventLoop {
    fn drop(&mut self) {
        while !self.jobs.is_closed() && !std::thread::panicking() {
            std::thread::sleep(PAUSE);
        }
    }
}
