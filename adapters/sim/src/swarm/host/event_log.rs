//! The event log of a run.

use super::group::{Content, SimulatedGroup, member_machine};
use super::hosted::Hosted;
use crate::raft::{Packet as Shown, Record};
use crate::swarm::action::PacketId;
use crate::swarm::oracle::Glance;
use crate::trace::{Moment, What as Shape};
use quorate::id::Term;
use quorate::raft::Message;
use quorate::replica::{Header, Output};

/// The lane of faults that concern the whole group. No member or client has it, and a diagram draws
/// such a fault across all lanes.
pub(crate) const ALL_LANES: u8 = u8::MAX;

impl<H: Hosted> SimulatedGroup<H> {
    /// Adds a line to the event log, if one is wanted.
    pub fn tell(&mut self, lane: u8, what: Shape, words: impl FnOnce() -> String) {
        if let Some(trace) = &mut self.trace {
            let (at, lane) = (self.now, usize::from(lane));
            trace.moments.push(Moment { at, lane, what, words: words() });
        }
    }

    /// The name of a lane: `n` for members, `c` for clients.
    pub(crate) fn lane(&self, lane: u8) -> String {
        match usize::from(lane).checked_sub(self.members.len()) {
            Some(client) => format!("c{client}"),
            None => format!("n{lane}"),
        }
    }

    pub(crate) fn fault(&mut self, lane: u8, words: &str) {
        self.tell(lane, Shape::Fault, || words.to_owned());
    }

    pub(crate) fn tell_outputs(&mut self, slot: u8, before: Glance, outputs: &[Output]) {
        let after = Glance::at(member_machine(&self.members, usize::from(slot)));
        for output in outputs {
            match output {
                Output::Persist { write, .. } => {
                    let record = Record(vec![*write]);
                    self.tell(slot, Shape::Written, || format!("writes {record}"));
                }
                Output::Store { snapshot } => {
                    self.tell(slot, Shape::Written, || {
                        format!("stores snapshot {}", snapshot.boundary)
                    });
                }
                Output::Send { .. } => {}
                told => self.tell(slot, Shape::Note, || format!("outputs {told:?}")),
            }
        }
        if after.commit() > before.commit() {
            let commit = after.commit().number();
            self.tell(slot, Shape::Committed(commit), || format!("commit index is {commit}"));
        }
    }
}

pub(crate) const fn name(id: PacketId) -> u64 {
    id.origin << 20 | (id.place as u64) << 8 | id.to as u64
}

pub(crate) fn shown<E>(content: &Content<E>) -> String {
    match content {
        Content::Member(
            Header {
                message: Message::Conflict { term: Term::ZERO, hint, round, .. }, early, ..
            },
            ..,
        ) => {
            let question = if *early { ", and yours?" } else { "" };
            format!("my time is {round} µs after {hint}{question}")
        }
        Content::Member(header, entries, _) => {
            let early = if header.early { " (too early)" } else { "" };
            format!("{}{early} [{}]", Shown(header.message), entries.len())
        }
        Content::Request(attempt, what, work) => format!("attempt {attempt}: {what:?} {work:?}"),
        Content::Reply(attempt, reply) => format!("to attempt {attempt}: {reply:?}"),
    }
}
