//! The loop of a member.

use super::disk::Disk;
use super::errands::{Errands, Finish, Task};
use super::followers::{Followers, Subscription};
use super::proposals::Proposals;
use super::{Command, Response, SendMode};
use crate::calls::{Call, Callee};
use crate::host::Host;
use crate::pending::Reply;
use crate::{Error, Event, Peer};
use quorate::member::{Input, Member, NotFounded, Output, Receipt, Snapshot, Status};
use quorate::time::{Instant, Now, Span};
use quorate::{Machine, Outbox, Refused};
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::{io, thread};

/// A change of the members waits so many times as long as other calls, because a successor must start and catch up.
const PATIENCE_OF_CHANGES: u64 = 30;

/// What the handles and the member's other threads give the loop.
pub(super) enum Message<M: SendMode> {
    Propose(Command<M>, Reply<Response<M>>),
    Inspect(Finish<M>),
    Errand(Task, Finish<M>),
    Follow(Subscription<M::State>),
    Synced(io::Result<Receipt>),
    Encoded(Snapshot),
}

impl<M: SendMode> Call for Message<M> {
    fn fail(self, why: Error) {
        match self {
            Self::Propose(_, reply) => reply.send(Err(why)),
            Self::Inspect(finish) | Self::Errand(_, finish) => finish(Err(why)),
            Self::Follow(subscription) => subscription.end(why),
            Self::Synced(_) | Self::Encoded(_) => {}
        }
    }
}

pub(super) struct Driver<M: SendMode> {
    pub(super) member: Member<M>,
    pub(super) host: Host,
    pub(super) disk: Disk,
    pub(super) proposals: Proposals<M>,
    pub(super) errands: Errands<M>,
    pub(super) followers: Followers<M::State>,
    pub(super) patience: Span,
    /// Whether the user has asked for the founding, and no act is under way or has succeeded.
    pub(super) must_found: bool,
    pub(super) failure: Option<Error>,
    pub(super) callee: Callee<Message<M>>,
}

impl<M: SendMode> Driver<M> {
    pub(super) async fn run(mut self) {
        let why = loop {
            let turn = catch_unwind(AssertUnwindSafe(|| self.turn()));
            if let Err(why) = turn.unwrap_or(Err(Error::Panicked)) {
                break why;
            }
            self.host.flush();
            let deadline = self.deadline();
            self.host.wait(&self.callee.calls, deadline).await;
        };
        self.host.flush();
        if !matches!(why, Error::ShutDown) {
            self.host.inbox.report(&Event::Ended(&why));
        }
        self.proposals.end(&why);
        self.errands.end(&self.member, self.host.inbox.node(), &why);
        self.followers.end(&why);
        self.disk.stop().await;
        self.host.stop().await;
        self.callee.report_end(why.clone());
        self.show_last_state(&why).await;
    }

    fn deadline(&self) -> Option<Instant> {
        let all = [self.member.deadline(), self.proposals.deadline(), self.errands.deadline()];
        all.into_iter().flatten().min()
    }

    /// Takes all that has come. Commands go before the end of a sync, so that they share the next one.
    fn turn(&mut self) -> Result<(), Error> {
        let is_last = self.callee.calls.is_closed();
        for arrival in self.host.arrivals() {
            let now = self.host.clock.now();
            arrival.taken.send(Ok(()));
            for bytes in arrival.frames.iter() {
                self.feed(
                    now,
                    match arrival.from {
                        Peer::Node(from) => Input::Frame { from, bytes },
                        Peer::Client(from) => Input::Request { from, bytes },
                    },
                );
            }
        }
        let messages = self.callee.calls.take_all();
        let now = self.host.clock.now();
        let mut synced = None;
        for message in messages {
            synced = self.take(now, message).or(synced);
        }
        if let Some(why) = self.why_ended().or(is_last.then_some(Error::ShutDown)) {
            return Err(why);
        }
        self.proposals.begin(&mut self.member, now);
        if let Some(receipt) = synced {
            self.feed(now, Input::Synced(receipt));
            self.proposals.begin(&mut self.member, now);
        }
        while let Some(input) = self.errands.begin_next() {
            self.step(now, input).unwrap_or_else(|why| self.errands.refuse(why));
        }
        if self.member.deadline().is_some_and(|it| it <= now.mono) {
            self.feed(now, Input::Tick);
        }
        // The tick may have ended an act, and a founder without one has no deadline.
        if std::mem::take(&mut self.must_found) {
            self.feed(now, Input::Found);
        }
        self.errands.end_turn(&self.member, now.mono);
        self.why_ended().map_or(Ok(()), Err)?;
        self.followers.pass_states(&self.member);
        Ok(())
    }

    /// Returns the receipt of a sync that has ended.
    fn take(&mut self, now: Now, message: Message<M>) -> Option<Receipt> {
        let until = now.mono.after(self.patience);
        match message {
            Message::Propose(command, reply) => self.proposals.add(command, reply, until),
            Message::Inspect(finish) => finish(Ok(&self.member)),
            Message::Errand(task @ Task::Change { .. }, finish) => {
                let until = now.mono.after(self.patience.times(PATIENCE_OF_CHANGES));
                self.errands.add(task, finish, until);
            }
            Message::Errand(task, finish) => self.errands.add(task, finish, until),
            Message::Follow(subscription) => self.followers.add(subscription),
            Message::Synced(Ok(receipt)) => return Some(receipt),
            Message::Synced(Err(error)) => self.failure = Some(Error::storage(error)),
            // The member refuses only a snapshot of another start.
            Message::Encoded(snapshot) => _ = self.member.adopt(snapshot),
        }
        None
    }

    fn why_ended(&self) -> Option<Error> {
        self.failure.clone().or(match self.member.status() {
            Status::Left => Some(Error::Left),
            Status::Stopped(why) => Some(Error::Stopped(why)),
            _ => None,
        })
    }

    /// For inputs that only a member refuses that has ended. Its status shows that.
    fn feed(&mut self, now: Now, input: Input<'_>) {
        let _ = self.step(now, input);
    }

    fn step(&mut self, now: Now, input: Input<'_>) -> Result<(), Refused> {
        let mut out = Effects { host: &mut self.host, disk: &mut self.disk, others: Vec::new() };
        self.member.step(now, input, &mut out)?;
        for output in out.others {
            match output {
                Output::Outcomes => self.proposals.conclude(&self.member),
                Output::Applied => self.followers.pass_commands(&self.member),
                Output::Restored => self.followers.note_restore(),
                _ if self.errands.follow(&self.member, &output) => {}
                _ => self.report(&output),
            }
        }
        if let Some(frozen) = self.member.freeze() {
            let calls = Arc::clone(&self.callee.calls);
            let encode = move || calls.push(Message::Encoded(frozen.encode()));
            if let Err(error) =
                thread::Builder::new().name("quorate-encode".to_owned()).spawn(encode)
            {
                self.failure = Some(Error::thread(error));
            }
        }
        Ok(())
    }

    fn report(&mut self, output: &Output) {
        self.host.inbox.report(&Event::Member(output));
        match *output {
            // Each founder acts, so another one may have founded the group.
            Output::Founded(Ok(()) | Err(NotFounded::Exists)) => {}
            Output::Founded(Err(_)) if self.member.status() == Status::Running => {}
            Output::Founded(Err(NotFounded::Silent(_) | NotFounded::Restarted(_))) => {
                self.must_found = true
            }
            Output::Founded(Err(why)) => self.failure = Some(Error::NotFounded(why)),
            _ => {}
        }
    }

    /// A member that has ended can still be inspected, for example for its orphans. A panic may have left it half changed.
    async fn show_last_state(&mut self, why: &Error) {
        let is_whole = !matches!(why, Error::Panicked);
        loop {
            let is_last = self.callee.calls.is_closed();
            for message in self.callee.calls.take_all() {
                match message {
                    Message::Inspect(finish) if is_whole => finish(Ok(&self.member)),
                    other => other.fail(why.clone()),
                }
            }
            if is_last {
                return;
            }
            let calls = &self.callee.calls;
            poll_fn(|cx| calls.poll_filled(cx)).await;
        }
    }
}

/// Copies the bytes of one step to where they go, so the member keeps its buffers.
struct Effects<'a> {
    host: &'a mut Host,
    disk: &'a mut Disk,
    others: Vec<Output>,
}

impl Outbox<Output> for Effects<'_> {
    fn is_empty(&self) -> bool {
        self.others.is_empty()
    }

    fn room(&self) -> usize {
        usize::MAX
    }

    fn push(&mut self, output: Output) {
        if !self.perform(&output) {
            self.others.push(output);
        }
    }

    fn perform(&mut self, output: &Output) -> bool {
        match output {
            Output::Send { to, bytes } => self.host.send(Peer::Node(*to), bytes),
            Output::Answer { to, bytes } => self.host.send(Peer::Client(*to), bytes),
            Output::Append { file, bytes } => self.disk.append(*file, bytes),
            Output::Erase { file } => self.disk.erase(*file),
            Output::Sync(receipt) => self.disk.sync(*receipt),
            _ => return false,
        }
        true
    }
}
