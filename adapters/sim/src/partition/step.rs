//! One step of a member: its host gives one of the two machines an input, encodes the outputs, and performs them.

use super::coverage::{Limit, Mark};
use super::group::{DegradedGroup, Flight};
use super::member::{Process, Tenure};
use super::oracle::{Request, Taker};
use super::traced::Traced;
use crate::replica::Record;
use crate::swarm::hash::fold;
use crate::swarm::oracle::{Verdict, Violation, ensure};
use quorate::codec::{Codec, decode_all};
use quorate::crdt::{Actor, Delta};
use quorate::data::{Command, Data, Place, Response, Text};
use quorate::group::Mergeable;
use quorate::group::degraded::{Happened, Input, Output, Present};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Index};
use quorate::raft::{Receipt, Snapshot};
use quorate::reconcile::Message;
use quorate::replica::{self, Outcome};
use quorate::{Machine, Refused};
use std::rc::Rc;

/// What travels between members.
#[derive(Debug)]
pub(super) enum Packet {
    Raft(replica::Packet<Command>),
    /// A message of [`quorate::group::Degraded`].
    Changes(Vec<u8>),
}

/// A write that is under way.
#[derive(Clone, Debug)]
pub(super) enum Task {
    Log {
        receipt: Receipt,
        record: Record<Command>,
        replaces: bool,
    },
    Snapshot(Snapshot, Vec<u8>),
    /// Replaces the records of [`quorate::group::Degraded`].
    Document {
        number: u64,
        bytes: Vec<u8>,
    },
    /// Removes them, when this entry was applied.
    Forget(Index),
    Change {
        number: u64,
        bytes: Vec<u8>,
    },
}

/// What a step makes the member do.
#[derive(Debug)]
pub(super) enum Effect {
    Disk(Task),
    Send(usize, Rc<Packet>),
    /// Answers a client's request.
    Answer(Request, Taker, Response),
    /// Submits a merge command.
    Merge(Command),
}

pub(super) fn bytes_of(value: &impl Codec) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.encode(&mut bytes).expect("a vector takes any number of bytes");
    bytes
}

impl DegradedGroup {
    pub(super) fn tick(&mut self, at: usize) -> Verdict {
        let Some(process) = &self.all[at].process else { return Ok(()) };
        if process.replica.deadline().is_some_and(|it| it.as_micros() <= self.world.now) {
            self.step_replica(at, replica::Input::Tick, None).map(drop)
        } else {
            self.step_degraded(at, Happened::Nothing).map(drop)
        }
    }

    /// A member's next write is done.
    pub(super) fn write(&mut self, at: usize, kind: usize) -> Verdict {
        let member = &mut self.all[at];
        let Some((_, task)) = member.pending[kind].pop_front() else { return Ok(()) };
        member.disk.store(task.clone());
        match task {
            Task::Log { receipt, .. } => {
                self.step_replica(at, replica::Input::Persisted(receipt), None).map(drop)
            }
            Task::Snapshot(snapshot, _) => {
                self.step_replica(at, replica::Input::Stored(snapshot), None).map(drop)
            }
            Task::Forget(_) => Ok(()),
            Task::Document { number, .. } | Task::Change { number, .. } => {
                self.step_degraded(at, Happened::Stored(number)).map(drop)
            }
        }
    }

    pub(super) fn deliver(&mut self, Flight { from, to, since, packet }: &Flight) -> Verdict {
        // As in a host, a slot belongs to the next incarnation once the entry is in the log, not once it is committed.
        let is_replaced = matches!(self.all[*from].tenure, Tenure::Joins(_));
        if is_replaced || *since != (self.all[*from].since, self.all[*to].since) {
            return Ok(());
        }
        match &**packet {
            Packet::Raft(packet) => self.step_replica(*to, packet.input(), None).map(drop),
            Packet::Changes(bytes) => {
                let Ok(message) = decode_all::<Message<Place, Text>>(bytes) else {
                    let what = format!("n{to} cannot decode a message of n{from}");
                    return Err(Violation { oracle: "P5", what });
                };
                self.world.log(|| format!("n{to} receives from n{from}: {message:?}"));
                let happened = Happened::Message { from: self.all[*from].slot, message: &message };
                self.step_degraded(*to, happened)?.ok();
                let leads =
                    self.all[*to].process.as_ref().is_some_and(|it| it.replica.raft().leads());
                if let Message::Part(part) = &message {
                    if self.repeats_changes(*to, &part.delta) {
                        self.oracle.marks.reach(Limit::Forgotten);
                    }
                    if leads && !part.is_last {
                        self.interrupt(*to, *from);
                    }
                }
                Ok(())
            }
        }
    }

    /// Whether a part goes back to the first change of the log, which its receiver has. Only those of a whole document do.
    fn repeats_changes(&self, to: usize, part: &Delta<Place, Text>) -> bool {
        let seen = self.all[to].process.as_ref().map(|it| it.shown().document().seen());
        seen.is_some_and(|it| it.of(Actor::LOG) > Stamp::ZERO)
            && part.events().iter().any(|it| (it.0, it.1) == (Actor::LOG, Stamp::ZERO))
    }

    fn send(&mut self, from: usize, to: usize, packet: Rc<Packet>) {
        if let Packet::Changes(bytes) = &*packet {
            self.oracle.sent(bytes.len());
        }
        if !self.world.loses(from, to) {
            let since = (self.all[from].since, self.all[to].since);
            self.world.send(false, 0, Flight { from, to, since, packet });
        }
    }

    /// Gives the replica an input, performs its outputs, and tells [`quorate::group::Degraded`] that it has taken a step.
    pub(super) fn step_replica(
        &mut self,
        at: usize,
        input: replica::Input<'_, Command>,
        asked: Option<Request>,
    ) -> Result<Result<(), Refused>, Violation> {
        let now = self.time_of(at);
        let Some(process) = &mut self.all[at].process else { return Ok(Err(Refused::Stopped)) };
        let mut out = Vec::new();
        let result = process.replica.step(now, input, &mut out);
        self.world.hash = fold(self.world.hash, &(at, now.mono, &out));
        ensure(process.replica.raft().stopped().is_none(), "P2", || format!("n{at} has stopped"))?;
        if result.is_err() {
            return Ok(result);
        }
        self.read_journal(at, None)?;
        let effects = self.encode(at, &out, asked)?;
        self.perform(at, effects)?;
        self.step_degraded(at, Happened::Nothing)?.ok();
        Ok(result)
    }

    /// Tells the oracle what a member has applied in its last step: entries of the log, or this request without a quorum.
    fn read_journal(&mut self, at: usize, alone: Option<Request>) -> Verdict {
        for made in self.first.take_journal() {
            let process = self.all[at].process.as_ref().filter(|_| !made.at.is_aside());
            let request = process.and_then(|it| it.request_at(made.at.entry.index));
            self.world.log(|| format!("n{at} applies {request:?} {made:?}"));
            let member = &self.all[at];
            if let Some(request) = request {
                let has_copy = |it: &Process| it.degraded.state().is_some();
                if matches!(made.command, Command::RaiseRules { .. })
                    && made.is_old
                    && self.all.iter().filter_map(|it| it.process.as_ref()).any(has_copy)
                {
                    self.oracle.marks.reach(Limit::Raised);
                }
                self.oracle.made(request, Taker::Log, &made, made.at.stamp.millis())?;
            } else if let Some(request) = alone {
                if matches!(made.command, Command::Write { .. })
                    && member.clocks.ahead.abs() > 1_000_000
                {
                    self.oracle.marks.reach(Limit::WrongClock);
                }
                let time = self.time_of(at).wall.map_or(0, |it| it.as_millis());
                self.oracle.made(request, Taker::Alone { at, boot: member.boot }, &made, time)?;
            }
        }
        Ok(())
    }

    fn encode(
        &mut self,
        at: usize,
        outputs: &[replica::Output],
        mut asked: Option<Request>,
    ) -> Result<Vec<Effect>, Violation> {
        let mut effects = Vec::new();
        let Some(process) = &mut self.all[at].process else { return Ok(effects) };
        let replica = &process.replica;
        for output in outputs {
            match *output {
                replica::Output::Persist { receipt, write } => {
                    let (record, replaces) = Record::of(replica, write);
                    effects.push(Effect::Disk(Task::Log { receipt, record, replaces }));
                }
                replica::Output::Send { to, header } => {
                    let packet = Rc::new(Packet::Raft(replica.packet(&header)));
                    let to = to.iter().map(|to| Effect::Send(to.position(), Rc::clone(&packet)));
                    effects.extend(to);
                }
                replica::Output::Store { snapshot } => {
                    let bytes = replica.bytes_of(&snapshot).to_vec();
                    effects.push(Effect::Disk(Task::Snapshot(snapshot, bytes)));
                }
                replica::Output::Submitted { first, count } => {
                    if let Some(request) = asked.take() {
                        let last = first.index.plus(u64::from(count) - 1);
                        process.submitted.push_back((last, request));
                    }
                }
                replica::Output::Applied { index } => {
                    self.oracle.applied(at, index, &replica.state().data)?;
                    while process.submitted.front().is_some_and(|it| it.0 <= index) {
                        let Some((_, request)) = process.submitted.pop_front() else {
                            break;
                        };
                        if let Outcome::Done(response) = replica.outcome(request.0, request.1) {
                            effects.push(Effect::Answer(request, Taker::Log, *response));
                        }
                    }
                }
                replica::Output::Following { .. } => process.submitted.clear(),
                replica::Output::Leading => self.oracle.marks.hit(Mark::Elected),
                _ => {}
            }
        }
        Ok(effects)
    }

    /// Gives the part of a member that works without a quorum an input, and performs its outputs.
    pub(super) fn step_degraded(
        &mut self,
        at: usize,
        happened: Happened<'_, Traced>,
    ) -> Result<Result<(), Refused>, Violation> {
        let now = self.time_of(at);
        let (me, boot) = (self.all[at].actor(), self.all[at].boot);
        let request = match happened {
            Happened::Write { client, sequence, .. } => Some((client, sequence)),
            _ => None,
        };
        let Some(process) = &mut self.all[at].process else { return Ok(Err(Refused::Stopped)) };
        let (was_on, mut out) = (process.degraded.is_degraded(), Vec::new());
        let (present, most) = (Present::of(&process.replica), process.degraded.max_outputs());
        let result = process.degraded.step(now, Input { present, happened }, &mut out);
        self.world.hash = fold(self.world.hash, &(at, now.mono, &out));
        ensure(out.len() <= most, "Q2", || format!("n{at} makes too many outputs"))?;
        let mut effects = Vec::new();
        for output in out {
            let degraded = &process.degraded;
            effects.push(match output {
                Output::StoreAll { number, document } => {
                    Effect::Disk(Task::Document { number, bytes: bytes_of(&document) })
                }
                Output::Store { number, delta } => {
                    Effect::Disk(Task::Change { number, bytes: bytes_of(&delta) })
                }
                Output::Forget => Effect::Disk(Task::Forget(process.replica.applied().entry.index)),
                Output::Answer { client, sequence } => {
                    let response = degraded.answer(client).copied();
                    let response = response.expect("the answer is there");
                    Effect::Answer((client, sequence), Taker::Alone { at, boot }, response)
                }
                Output::Send { to, message } => {
                    Effect::Send(to.position(), Rc::new(Packet::Changes(bytes_of(&message))))
                }
                Output::Merge(part) => Effect::Merge(Data::merge(part)),
                _ => continue,
            });
        }
        let is_on = process.degraded.is_degraded();
        self.read_journal(at, request)?;
        if let Some(process) = &self.all[at].process {
            self.oracle.stepped(at, me, self.world.now, process)?;
        }
        if is_on != was_on {
            self.oracle.marks.hit(if is_on { Mark::Degraded } else { Mark::Recovered });
            self.world.log(|| format!("n{at} is degraded: {is_on}"));
        }
        self.perform(at, effects)?;
        Ok(result)
    }

    pub(super) fn perform_one(&mut self, at: usize, effect: Effect) -> Verdict {
        match effect {
            Effect::Disk(task) => {
                let kind =
                    matches!(task, Task::Document { .. } | Task::Change { .. } | Task::Forget(_));
                if kind && self.world.now < self.all[at].full_until {
                    self.oracle.marks.reach(Limit::DiskFull);
                }
                self.world.begin_write(&mut self.all[at].pending[usize::from(kind)], task);
            }
            Effect::Send(to, packet) => self.send(at, to, packet),
            Effect::Answer(request, by, response) => self.answer(request, by, response)?,
            Effect::Merge(command) => {
                let Some(process) = &mut self.all[at].process else { return Ok(()) };
                process.merges += 1;
                let sequence = process.replica.raft().config().boot << 32 | process.merges;
                let client =
                    ClientId::new(1_000_000 + self.all[at].since.number() * 100 + at as u64);
                self.oracle.marks.hit(Mark::Merged);
                self.world.log(|| format!("n{at} merges {command:?}"));
                let command = replica::Request::Command { client, sequence, command };
                let requests = &[replica::Request::Open { client }, command];
                self.step_replica(at, replica::Input::Submit { requests }, None)?.ok();
            }
        }
        Ok(())
    }
}
