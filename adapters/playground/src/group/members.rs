//! Steps a member, and performs its outputs on a disk in memory.

use super::guarantees::Broken;
use super::{Asked, Content, Group, LEASES, LIMITS, MEMBERS, News, OFFSET, STRANGER, name};
use quorate::client::Reply;
use quorate::id::{Index, Members, Slot};
use quorate::lease::{Command, Table};
use quorate::raft::{self, Message, Receipt, Snapshot, Write};
use quorate::replica::{self, Body, Entry, Input, Outcome, Output, Packet, Replica, Request};
use quorate::{Event, Machine, Outbox, Refused, hlc};

/// How long a write takes, and how much longer a slow link or a slow member takes.
const WRITE: u64 = 2_000;

/// A write on its way to the disk.
pub(super) enum Job {
    Log { receipt: Receipt, writes: Vec<(Write, Vec<Entry<Command>>)>, replaces: bool },
    Snapshot(Snapshot, Vec<u8>),
}

/// Collects the outputs and the events of a step.
struct Outputs {
    most: usize,
    outputs: Vec<Output>,
    events: Vec<Event>,
}

impl Outbox<Output> for Outputs {
    fn is_empty(&self) -> bool {
        self.outputs.is_empty()
    }
    fn room(&self) -> usize {
        self.most - self.outputs.len()
    }
    fn push(&mut self, output: Output) {
        self.outputs.push(output);
    }
    fn event(&mut self, event: Event) {
        self.events.push(event);
    }
}

impl Group {
    /// Starts a member from its disk.
    pub(super) fn start(&mut self, slot: usize) {
        let member = &mut self.members[slot];
        member.starts += 1;
        let raft = raft::Config {
            limits: LIMITS,
            ..raft::Config::lan(Slot::new(slot as u8), Members::first(MEMBERS), member.starts)
        };
        let raft = raft::Config { seed: raft.seed ^ self.rng.draw(), ..raft };
        let clock = hlc::Config { max_offset: OFFSET, reserve: None };
        let config = replica::Config { raft, clock, roster: Default::default() };
        let snapshot = member.snapshot.as_ref().map(|(name, bytes)| (*name, &bytes[..]));
        let mut machine = Replica::recover(config, Table::new(LEASES, LIMITS), snapshot).ok();
        if let Some(machine) = &mut machine {
            for (write, entries) in &member.log {
                let _ = machine.replay(write, entries);
            }
        }
        member.machine = machine;
    }

    /// Gives a member one input, and carries out its outputs.
    pub(super) fn step(
        &mut self,
        slot: usize,
        input: Input<'_, Command>,
        mut asked: Option<Asked>,
    ) -> Result<(), Refused> {
        let now = self.time();
        let Some(machine) = &mut self.members[slot].machine else { return Ok(()) };
        let most = machine.max_outputs();
        let mut out = Outputs { most, outputs: Vec::new(), events: Vec::new() };
        machine.step(now, input, &mut out)?;
        out.events.into_iter().for_each(|event| self.note(slot, event));
        for output in out.outputs {
            self.perform(slot, output, &mut asked);
        }
        Ok(())
    }

    fn perform(&mut self, slot: usize, output: Output, asked: &mut Option<Asked>) {
        let member = &mut self.members[slot];
        let Some(machine) = &member.machine else { return };
        match output {
            Output::Persist { receipt, write } => {
                let with_entries = |write: Write| {
                    let entries = write.entries().map(|(first, last)| machine.entries(first, last));
                    (write, entries.into_iter().flatten().cloned().collect())
                };
                let replaces = matches!(write, Write::Rebase { .. });
                let writes = if replaces {
                    machine.image().map(with_entries).collect()
                } else {
                    vec![with_entries(write)]
                };
                self.write(slot, Job::Log { receipt, writes, replaces });
            }
            Output::Store { snapshot } => {
                let bytes = machine.bytes_of(&snapshot).to_vec();
                self.write(slot, Job::Snapshot(snapshot, bytes));
            }
            Output::Send { to, header } => {
                let packet = machine.packet(&header);
                for to in to.iter().map(Slot::position) {
                    let mut packet = packet.clone();
                    if self.members[slot].lies {
                        falsify(&mut packet, to);
                    }
                    self.send(slot, to, Content::Raft(packet));
                }
            }
            Output::Submitted { first, .. } => {
                member.waiting.extend(asked.take().map(|asked| (first.index, asked)));
            }
            Output::Applied { index } => {
                let is_done = |(at, _): &mut (Index, Asked)| *at <= index;
                for (_, Asked { person, attempt, session }) in
                    member.waiting.extract_if(.., is_done).collect::<Vec<_>>()
                {
                    let machine = self.members[slot].machine.as_ref();
                    let outcome = machine.map(|machine| machine.outcome(session.0, session.1));
                    let reply = match outcome {
                        Some(Outcome::Opened) => Reply::Opened,
                        Some(Outcome::Done(response)) => Reply::Done(*response),
                        Some(Outcome::Superseded) => Reply::Superseded,
                        Some(Outcome::NoSession) | None => Reply::NoSession,
                    };
                    self.send(slot, MEMBERS + person, Content::Reply { attempt, reply });
                }
                self.compare_states(slot);
            }
            Output::Following { .. } => {
                for (_, Asked { person, attempt, .. }) in std::mem::take(&mut member.waiting) {
                    let reply = Reply::Unknown;
                    self.send(slot, MEMBERS + person, Content::Reply { attempt, reply });
                }
            }
            // The clients of this page do not read, and no operator transfers leadership.
            Output::Leading
            | Output::NotTransferred { .. }
            | Output::Reading { .. }
            | Output::Readable { .. }
            | Output::Unreadable { .. } => {}
        }
    }

    fn note(&mut self, slot: usize, event: Event) {
        match event {
            Event::Canvassing { term } => self.tell(News::Canvasses, slot, term.number(), 0),
            Event::Campaigning { term } => self.tell(News::Campaigns, slot, term.number(), 0),
            Event::Elected { barrier } => {
                self.tell(News::Elected, slot, barrier.term.number(), 0);
                let known = self.leaders.iter().find(|it| it.0 == barrier.term);
                let first = known.map_or(slot, |it| it.1);
                self.leaders.push((barrier.term, slot));
                if first != slot {
                    self.broken = Some(Broken::Leaders(first, slot, barrier.term));
                }
            }
            Event::SteppedDown { term, .. } => {
                self.tell(News::SteppedDown, slot, term.number(), 0);
            }
            Event::Truncated { from } => self.tell(News::Replaced, slot, from.number(), 0),
            Event::Installed { boundary } => {
                self.tell(News::Installed, slot, boundary.index.number(), 0);
            }
            _ => {}
        }
    }

    fn write(&mut self, slot: usize, job: Job) {
        let member = &mut self.members[slot];
        let free = member.jobs.back().map_or(self.now, |(at, _)| *at);
        member.jobs.push_back((free + WRITE, job));
    }

    /// The oldest write of a member is on its disk.
    pub(super) fn written(&mut self, slot: usize) {
        let member = &mut self.members[slot];
        let Some((_, job)) = member.jobs.pop_front() else { return };
        let input = match job {
            Job::Log { receipt, writes, replaces } => {
                if replaces {
                    member.log.clear();
                }
                member.log.extend(writes);
                Input::Persisted(receipt)
            }
            Job::Snapshot(snapshot, bytes) => {
                member.snapshot = Some((snapshot, bytes));
                Input::Stored(snapshot)
            }
        };
        let _ = self.step(slot, input, None);
    }
}

/// What a lying member sends: it votes for everybody, and tells some members of another holder.
fn falsify(packet: &mut Packet<Command>, to: usize) {
    if let Message::VoteReply { granted, .. } | Message::PreVoteReply { granted, .. } =
        &mut packet.header.message
    {
        *granted = true;
    }
    for entry in packet.entries.iter_mut().filter(|_| to % 2 == 1) {
        if let Body::Request(Request::Command {
            command: Command::Acquire { holder, .. }, ..
        }) = &mut entry.body
        {
            *holder = name(STRANGER);
        }
    }
}
