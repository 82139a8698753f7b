//! A computer with its member. It keeps the duties of a host, and does nothing else.

use super::conditions::PAGE;
use super::keys::Meter;
use super::{Backlog, Clock, Disk, Link, Note, Processor, Route, Sandbox, SandboxKeys, Work};
use crate::codec::Codec;
use crate::event::{Event, Ignored};
use crate::id::NodeId;
use crate::machine::{Machine, Outbox, Refused};
use crate::member::client::Refusal;
use crate::member::frames::Head;
use crate::member::mode::CommandOf;
use crate::member::{Bytes, Input, Member, Mode, Output, Receipt, RecoverError, Start, Status};
use crate::time::{Instant, Span};
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// The longest time of a sync on a disk that is in order.
pub(super) const SYNC_TIME: Span = Span::millis(3);

/// A computer. Several may claim one node: together they are a liar.
pub struct Host<M> {
    /// Its node.
    pub node: NodeId,
    /// `None` while it is down.
    pub member: Option<Member<M>>,
    /// Its files.
    pub disk: Disk,
    /// The longest time of a sync.
    pub sync_time: Span,
    /// Whether its disk confirms no sync.
    pub hangs: bool,
    /// It reaches the hosts with which it shares a bit.
    pub sides: u8,
    /// Its link to the network.
    pub link: Link,
    /// Its clocks.
    pub clock: Clock,
    /// Its processor.
    pub processor: Processor,
    /// The [release](Sandbox::select_release) of its state machine.
    pub release: u32,
    /// When its process is killed.
    pub fuse: Option<Fuse>,
    /// What changes its outputs, if it lies.
    pub liar: Option<Box<dyn Tamper>>,
    /// The outputs that were neither bytes nor events.
    pub told: Vec<Output>,
    /// Each reason for which its members have ignored a node.
    pub unheeded: Vec<Ignored>,
    /// The most signatures that one step has checked.
    pub most_checks: u64,
    /// The signatures that its steps have made.
    pub signatures: u64,
    /// The signatures that they have checked.
    pub checks: u64,
    /// The bytes that other hosts have sent to it, whether they have arrived or not.
    pub sent_to: u64,
    pub(super) sending: Backlog,
    pub(super) receiving: Backlog,
    sync: Option<Sync>,
    /// When the processor is free again, and the datagrams that wait for that.
    busy_until: Instant,
    waiting: VecDeque<(Route, Bytes)>,
    meter: Meter,
    /// All bytes that it has appended.
    written: u64,
}

/// When a process is killed in the middle of a step.
#[derive(Clone, Copy, Debug)]
pub enum Fuse {
    /// After so many outputs.
    After(u8),
    /// So many outputs after it erases a file that has grown too long.
    Erasing(u8),
}

/// Stands between a member and its host, and makes a liar of them.
pub trait Tamper {
    /// What the liar does at this input, before its member does anything.
    fn hear(&mut self, input: Input<'_>) -> Vec<Output>;
    /// What it does in the place of this output.
    fn replace(&mut self, output: Output) -> Vec<Output>;
}

#[derive(Clone, Copy)]
struct Sync {
    ends: Instant,
    receipt: Receipt,
}

/// An output, with the signatures that its step had made and checked by then.
struct Made {
    output: Output,
    work: Work,
}

/// An outbox of any size, which a `Vec` is not without the feature `alloc`.
pub(super) struct Each<F>(pub(super) F);

impl<O, F: FnMut(O)> Outbox<O> for Each<F> {
    fn is_empty(&self) -> bool {
        true
    }
    fn room(&self) -> usize {
        usize::MAX
    }
    fn push(&mut self, output: O) {
        self.0(output);
    }
}

/// The same for a host that copies what it needs.
struct Borrowing<F>(F);

impl<F: FnMut(Output)> Outbox<Output> for Borrowing<F> {
    fn is_empty(&self) -> bool {
        true
    }
    fn room(&self) -> usize {
        usize::MAX
    }
    fn push(&mut self, output: Output) {
        self.0(output);
    }
    fn perform(&mut self, output: &Output) -> bool {
        self.0(output.clone());
        true
    }
}

impl<M: Mode> Host<M> {
    pub(super) fn new(node: NodeId, disk: Disk) -> Self {
        Self {
            node,
            member: None,
            disk,
            sync_time: SYNC_TIME,
            hangs: false,
            sides: 1,
            link: Link::IDEAL,
            clock: Clock::TRUE,
            processor: Processor::IDEAL,
            release: u32::MAX,
            fuse: None,
            liar: None,
            told: Vec::new(),
            unheeded: Vec::new(),
            most_checks: 0,
            signatures: 0,
            checks: 0,
            sending: Backlog::default(),
            receiving: Backlog::default(),
            sync: None,
            busy_until: Instant::ORIGIN,
            waiting: VecDeque::new(),
            meter: Meter::default(),
            sent_to: 0,
            written: 0,
        }
    }

    /// Kills its process. The page cache stays.
    pub fn kill(&mut self) {
        self.member = None;
        self.sync = None;
        self.waiting.clear();
    }

    /// The true time of the member's deadline.
    fn deadline(&self) -> Option<Instant> {
        Some(self.clock.when(self.member.as_ref()?.deadline()?))
    }

    /// When it has something to do.
    pub(super) fn due(&self) -> Option<Instant> {
        let sync = self.sync.filter(|_| !self.hangs).map(|it| it.ends);
        let waiting = self.waiting.front().map(|_| Instant::ORIGIN);
        let first = [sync, waiting, self.deadline()].into_iter().flatten().min()?;
        Some(first.max(self.busy_until))
    }

    /// Burns the fuse down by one output, and says whether the process is killed before that output.
    fn dies_before(&mut self, output: &Output, was_running: bool) -> bool {
        self.fuse = match (self.fuse, output) {
            (Some(Fuse::After(0)), _) => return true,
            (Some(Fuse::After(left)), _) => Some(Fuse::After(left.saturating_sub(1))),
            (Some(Fuse::Erasing(left)), Output::Erase { .. }) if was_running => {
                Some(Fuse::After(left))
            }
            (other, _) => other,
        };
        false
    }

    /// Adds what this output writes to the work of its step.
    fn count_writes(&mut self, output: &Output, work: &mut Work) {
        let pages = self.written / PAGE;
        match output {
            Output::Erase { .. } => work.pages = work.pages.saturating_add(1),
            Output::Append { bytes, .. } => {
                self.written = self.written.saturating_add(bytes.len() as u64);
                work.bytes = work.bytes.saturating_add(bytes.len() as u64);
                work.pages = work.pages.saturating_add((self.written / PAGE).saturating_sub(pages));
            }
            _ => {}
        }
    }
}

/// What an observer learns of an output.
fn notes_of<M: Mode>(
    member: &Member<M>,
    output: &Output,
    was_running: bool,
) -> Vec<Note<M::State>> {
    if *output != Output::Outcomes {
        return Vec::from_iter(note_of(member, output, was_running));
    }
    let outcomes = member.outcomes();
    outcomes
        .map(|(number, it)| Note::Concluded(number, it.clone(), member.state().clone()))
        .collect()
}

fn note_of<M: Mode>(
    member: &Member<M>,
    output: &Output,
    was_running: bool,
) -> Option<Note<M::State>> {
    match output {
        Output::Readable(number) => Some(Note::Read(*number, member.state().clone())),
        Output::Restored => Some(Note::Reported(None, member.state().clone())),
        Output::Applied => {
            let commands = member.applied_commands().map(|it| it.1.clone()).collect();
            Some(Note::Reported(Some(commands), member.state().clone()))
        }
        Output::Send { bytes, .. } => {
            Head::decode(&mut &**bytes).ok()?.fragment.map(|_| Note::Fragment)
        }
        Output::Erase { .. } if was_running => Some(Note::Image),
        Output::Erase { .. } | Output::Append { .. } | Output::Sync(_) | Output::Answer { .. } => {
            None
        }
        other => Some(Note::Output(other.clone())),
    }
}

#[expect(clippy::missing_errors_doc, reason = "they pass on those of members")]
impl<M: Mode<Keys: SandboxKeys>> Sandbox<M> {
    /// Starts another computer, and returns its place.
    pub fn add_host(&mut self, node: NodeId, disk: Disk) -> Result<usize, RecoverError> {
        let at = self.hosts.len();
        self.hosts.push(Host::new(node, disk));
        self.start(at).map(|()| at)
    }

    /// Kills a host's process if it runs, and starts it from its files.
    pub fn start(&mut self, at: usize) -> Result<(), RecoverError> {
        let Some(host) = self.hosts.get_mut(at) else { return Ok(()) };
        host.kill();
        let [first, second] = host.disk.read();
        let start = Start {
            config: self.config.clone(),
            node: host.node,
            state: self.state.clone(),
            random: self.rng.draw(),
            keys: M::Keys::of(host.node.number()).map(|it| it.metered(&host.meter)),
        };
        (self.select_release)(host.release);
        host.member = Some(Member::recover(host.clock.show(self.now), start, [&first, &second])?);
        host.busy_until = self.now.mono.after(host.processor.time_for(host.meter.take()));
        Ok(())
    }

    /// Cuts a host's power.
    pub fn crash(&mut self, at: usize) {
        let Some(host) = self.hosts.get_mut(at) else { return };
        host.kill();
        host.disk.lose_power(&mut self.rng);
    }

    /// A datagram has reached a host. One that is down or has stopped drops it.
    pub(super) fn receive(&mut self, at: usize, route: Route, bytes: Bytes) {
        let Some(host) = self.hosts.get_mut(at).filter(|it| it.member.is_some()) else { return };
        if host.busy_until <= self.now.mono && host.waiting.is_empty() {
            self.take_datagram(route, &bytes);
        } else if host.waiting.len() < host.processor.queue {
            host.waiting.push_back((route, bytes));
        }
    }

    fn take_datagram(&mut self, route: Route, bytes: &[u8]) {
        let _ = match route {
            Route::Frame(from, to) => {
                self.step(to, Input::Frame { from: self.node_at(from), bytes })
            }
            Route::Request(from, to) => self.step(to, Input::Request { from: from as u64, bytes }),
            Route::Answer(..) => Ok(()),
        };
    }

    /// Lets a host do one thing that is due.
    pub(super) fn work(&mut self, at: usize) {
        let now = self.now.mono;
        let Some(host) = self.hosts.get_mut(at).filter(|it| it.busy_until <= now) else { return };
        let hangs = host.hangs;
        if let Some(sync) = host.sync.take_if(|it| it.ends <= now && !hangs) {
            host.disk.end_sync();
            let _ = self.step(at, Input::Synced(sync.receipt));
        } else if let Some((route, bytes)) = host.waiting.pop_front() {
            self.take_datagram(route, &bytes);
        } else if host.deadline().is_some_and(|it| it <= now) {
            let _ = self.step(at, Input::Tick);
        }
    }

    /// Gives a member a proposal. Its outcome will be among the [notes](Self::notes).
    pub fn propose(&mut self, at: usize, command: &CommandOf<M>) -> Result<u64, Refusal> {
        let host = self.hosts.get_mut(at).ok_or(Refusal::Unavailable)?;
        let member = host.member.as_mut().ok_or(Refusal::Unavailable)?;
        (self.select_release)(host.release);
        member.take_proposal(host.clock.show(self.now), command)
    }

    /// Steps a member, and performs its outputs. Every other host only borrows them.
    pub fn step(&mut self, at: usize, input: Input<'_>) -> Result<(), Refused> {
        let host = self.hosts.get_mut(at).ok_or(Refused::Stopped)?;
        let member = host.member.as_mut().ok_or(Refused::Stopped)?;
        let was_running = member.status() == Status::Running;
        let now = host.clock.show(self.now);
        let mut outputs = Vec::new();
        host.meter
            .set(Work { frames: matches!(input, Input::Frame { .. }).into(), ..Work::default() });
        (self.select_release)(host.release);
        let mut keep = |output| outputs.push(Made { output, work: host.meter.get() });
        if at.is_multiple_of(2) {
            member.step(now, input, &mut Each(&mut keep))?;
        } else {
            member.step(now, input, &mut Borrowing(&mut keep))?;
        }
        let work = host.meter.take();
        host.most_checks = host.most_checks.max(work.checks);
        host.signatures = host.signatures.saturating_add(work.signatures);
        host.checks = host.checks.saturating_add(work.checks);

        if let Some(notes) = &mut self.notes {
            let is_due = member.deadline().is_some_and(|it| it <= now.mono);
            let step = if input == Input::Tick { Note::Ticked { is_due } } else { Note::Stepped };
            let others = outputs.iter().flat_map(|it| notes_of(member, &it.output, was_running));
            notes.extend([step].into_iter().chain(others).map(|it| (at, it)));
        }
        if let Some(liar) = &mut host.liar {
            let mut lies = liar.hear(input);
            lies.extend(outputs.into_iter().flat_map(|it| liar.replace(it.output)));
            outputs = lies.into_iter().map(|output| Made { output, work }).collect();
        }
        self.perform(at, outputs, work, was_running);
        Ok(())
    }

    /// Performs each output when the processor has come to it.
    fn perform(&mut self, at: usize, outputs: Vec<Made>, all: Work, was_running: bool) {
        let Some(host) = self.hosts.get(at) else { return };
        let began = host.busy_until.max(self.now.mono);
        let processor = host.processor;
        let mut writes = Work::default();
        let time_of = |work: Work, writes: Work| {
            began.after(processor.time_for(Work {
                bytes: writes.bytes,
                pages: writes.pages,
                ..work
            }))
        };
        for Made { output, work } in outputs {
            let Some(host) = self.hosts.get_mut(at) else { return };
            if host.dies_before(&output, was_running) {
                return host.kill();
            }
            host.count_writes(&output, &mut writes);
            let time = time_of(work, writes);
            match output {
                Output::Send { to, bytes } => {
                    let sides = host.sides;
                    self.send_to_node(to, sides, &bytes, time, |to| Route::Frame(at, to));
                }
                Output::Answer { to, bytes } => {
                    self.send(Route::Answer(at, to.try_into().unwrap_or(usize::MAX)), &bytes, time);
                }
                Output::Erase { file } => host.disk.write(file, None),
                Output::Append { file, bytes } => host.disk.write(file, Some(bytes)),
                Output::Sync(receipt) => {
                    host.disk.begin_sync();
                    let takes = Span::micros(self.rng.below(host.sync_time.as_micros()));
                    host.sync = Some(Sync { ends: time.after(takes), receipt });
                }
                Output::Event(Event::Unheeded { why, .. }) if !host.unheeded.contains(&why) => {
                    host.unheeded.push(why);
                }
                Output::Event(_) | Output::Outcomes | Output::Applied => {}
                other => host.told.push(other),
            }
        }
        if let Some(host) = self.hosts.get_mut(at) {
            host.busy_until = time_of(all, writes);
        }
    }
}
