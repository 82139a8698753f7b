//! A single PBFT member under test. The test plays the other members and the disk.

use super::support::*;
use quorate_sim::raft::Outputs;

/// One PBFT member. The test sends it the messages of the other members and decides which writes are durable.
#[derive(Clone)]
pub(crate) struct Alone {
    pub(crate) machine: Pbft,
    pub(crate) outputs: Vec<Output>,
    pub(crate) events: Vec<Event>,
    /// Every write that the member has requested, durable or not.
    pub(crate) written: Vec<Write>,
    /// Whether each write is durable at once.
    pub(crate) disk_is_fast: bool,
    /// Whether the member knows the wall-clock time.
    pub(crate) has_clock: bool,
    now: Instant,
}

/// The wall-clock time at which the test begins, in milliseconds.
pub(crate) const TODAY: u64 = 1_790_000_000_000;

impl Alone {
    /// A member of a group of `count` members that starts for the first time.
    pub(crate) fn new(count: u8, me: u8) -> Self {
        let config = Setup::of(count).config;
        Self::of(Config { me: Slot::new(me), ..config })
    }

    pub(crate) fn of(config: Config) -> Self {
        Self {
            machine: Pbft::new(config).expect("a sound configuration"),
            outputs: Vec::new(),
            events: Vec::new(),
            written: Vec::new(),
            disk_is_fast: true,
            has_clock: true,
            now: Instant::from_micros(1_000),
        }
    }

    /// The same member after a restart, with only its first `durable` writes on disk.
    pub(crate) fn restarted(&self, durable: usize) -> Self {
        let config = self.machine.config().clone();
        let mut next =
            Self { now: self.now, ..Self::of(Config { boot: config.boot + 1, ..config }) };
        self.written[..durable].iter().for_each(|write| next.machine.replay(write));
        next.written = self.written[..durable].to_vec();
        next
    }

    pub(crate) fn now(&self) -> Instant {
        self.now
    }

    pub(crate) fn step(&mut self, input: Input<'_>) -> Result<(), Refused> {
        let wall = Wall::from_micros(TODAY * 1_000 + self.now.as_micros());
        let mut out = Outputs::with_room(self.machine.max_outputs());
        let now = Now { mono: self.now, wall: Some(wall).filter(|_| self.has_clock) };
        self.machine.step(now, input, &mut out)?;
        self.events.append(&mut out.events);
        let mut newest = None;
        for output in &out.outputs {
            if let Output::Persist { receipt, write } = output {
                self.written.push(*write);
                newest = Some(*receipt);
            }
        }
        self.outputs.append(&mut out.outputs);
        match newest.filter(|_| self.disk_is_fast) {
            Some(receipt) => self.step(Input::Persisted(receipt)),
            None => Ok(()),
        }
    }

    /// Delivers a message. If the message names a payload, the member has that payload.
    pub(crate) fn receive(&mut self, from: u8, message: Message) {
        let message = Verified::attest(Slot::new(from), message);
        let _ = self.step(Input::Message { message, is_here: true });
    }

    /// Delivers a vote from each of these members.
    pub(crate) fn votes(
        &mut self,
        from: impl IntoIterator<Item = u8>,
        phase: Phase,
        view: u64,
        index: u64,
        value: Value,
    ) {
        let (view, index) = (View::new(view), Index::new(index));
        for from in from {
            self.receive(from, Message::Vote(Vote { phase, view, index, value }));
        }
    }

    /// Confirms all writes as durable.
    pub(crate) fn persisted(&mut self) {
        let receipt = self.outputs.iter().rev().find_map(|it| match it {
            Output::Persist { receipt, .. } => Some(*receipt),
            _ => None,
        });
        if let Some(receipt) = receipt {
            let _ = self.step(Input::Persisted(receipt));
        }
    }

    /// Lets time pass, and ticks the member at each of its deadlines.
    pub(crate) fn pass(&mut self, span: Span) {
        let end = self.now.after(span);
        while let Some(at) = self.machine.deadline().filter(|at| *at <= end) {
            self.now = self.now.max(at);
            let _ = self.step(Input::Tick);
        }
        self.now = end;
    }

    /// Lets time pass while the member is busy and gets no tick, then passes it the new time.
    pub(crate) fn busy_for(&mut self, span: Span) {
        self.now = self.now.after(span);
        let _ = self.step(Input::Executed(&[]));
    }

    /// The votes that the member has sent, in order.
    pub(crate) fn voted(&self) -> Vec<Vote> {
        let vote = |it: &Output| match it {
            Output::Send { message: Message::Vote(vote), .. } => Some(*vote),
            _ => None,
        };
        self.outputs.iter().filter_map(vote).collect()
    }

    /// The indexes and values that the member has committed, in order.
    pub(crate) fn decided(&self) -> Vec<(u64, Value)> {
        let decided = |it: &Output| match it {
            Output::Committed { index, value } => Some((index.number(), *value)),
            _ => None,
        };
        self.outputs.iter().filter_map(decided).collect()
    }

    /// Why the member most recently ignored a message.
    pub(crate) fn ignored(&self) -> Option<Ignored> {
        self.events.iter().rev().find_map(|it| match it {
            Event::Ignored { why, .. } => Some(*why),
            _ => None,
        })
    }

    /// The evidence with which the member has accused others.
    pub(crate) fn evidence(&self) -> Vec<Evidence> {
        let evidence = |it: &Output| match it {
            Output::Accuse(evidence) => Some(*evidence),
            _ => None,
        };
        self.outputs.iter().filter_map(evidence).collect()
    }

    /// The value with this payload number, with a timestamp of the member's current time.
    pub(crate) fn value(&self, number: u64) -> Value {
        let millis = TODAY + self.now.as_micros() / 1_000;
        Value { digest: payload(number), stamp: Stamp::at_millis(millis).plus(number) }
    }
}
