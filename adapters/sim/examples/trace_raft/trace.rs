//! The trace of one run: its events, and the messages that they name by number.

use crate::tla;
use quorate::id::{Members, Slot};
use std::collections::BTreeMap;
use std::fmt::Display;

/// After this many events, the network loses the messages that no later event needs. That keeps the
/// states of the specification small.
const LOSE_EVERY: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Trace {
    events: Vec<String>,
    /// For each message: its number, and the place of the last event that needs it.
    messages: BTreeMap<String, (usize, usize)>,
    /// The number of reads so far.
    reads: u64,
    /// The number of each follower's read, by the member, its boot number and its own number.
    follower_reads: BTreeMap<(Slot, u64, u64), u64>,
}

impl Trace {
    /// Adds an event.
    pub(crate) fn event(
        &mut self,
        action: &str,
        member: Slot,
        message: Option<String>,
        arguments: &[&dyn Display],
    ) {
        let message = message.map_or(0, |message| self.needs(message));
        let arguments: String = arguments.iter().map(|it| format!(",{it}")).collect();
        self.events.push(format!("<<\"{action}\",{},{message}{arguments}>>", tla::member(member)));
    }

    /// Notes that the next event sends or receives a message. Returns the message's number.
    pub(crate) fn needs(&mut self, message: String) -> usize {
        let new = (self.messages.len() + 1, 0);
        let (number, last) = self.messages.entry(message).or_insert(new);
        *last = self.events.len();
        *number
    }

    /// Numbers a read as the specification does.
    pub(crate) fn begin_read(&mut self, member: Slot, boot: u64, number: u64) -> u64 {
        self.reads += 1;
        self.follower_reads.insert((member, boot, number), self.reads);
        self.reads
    }

    /// The read that a message names. Zero, which no action explains, if it never began.
    pub(crate) fn read(&self, member: Slot, boot: u64, number: u64) -> u64 {
        self.follower_reads.get(&(member, boot, number)).copied().unwrap_or(0)
    }

    /// The run as a record of TLA+, with one event or message in a line.
    pub(crate) fn finish(self, seed: u64, founders: Members) -> String {
        let mut messages: Vec<_> = self.messages.into_iter().collect();
        messages.sort_by_key(|(_, (number, _))| *number);
        let mut events = Vec::new();
        for (part, these) in self.events.chunks(LOSE_EVERY).enumerate() {
            let done = messages.iter().filter(|(_, (_, last))| last / LOSE_EVERY == part);
            events.extend_from_slice(these);
            events.push(format!("<<\"Lose\",0,0,{{{}}}>>", tla::list(done.map(|(_, it)| it.0))));
        }
        let messages: Vec<_> = messages.into_iter().map(|(message, _)| message).collect();
        format!(
            "[seed |-> {seed}, founders |-> {}, messages |-> <<\n{}\n>>, events |-> <<\n{}\n>>]",
            tla::members(founders),
            messages.join(",\n"),
            events.join(",\n"),
        )
    }
}
