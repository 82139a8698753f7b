//! Describes a step, in the format of `crate::cluster`.

use super::member::{Envelope, Member, Move};
use crate::cluster::Subject as _;
use crate::raft::{Packet, Record};
use quorate::id::Slot;
use quorate::raft::{Output, Raft};
use std::fmt::Write as _;

/// Appends the lines for a step of a member and for its outputs.
pub(super) fn describe(
    story: &mut String,
    step: usize,
    slot: Slot,
    happens: Move,
    member: &Member,
) {
    let mut line = |words: String| {
        let _ = writeln!(story, "{step:>9} {words}");
    };
    match happens {
        Move::Hear(Envelope { from, message, .. }) => {
            line(format!("n{slot} receives from n{from} {}", Packet(message)));
        }
        Move::Ring => line(format!("n{slot} has an election timeout")),
        Move::Nudge => line(format!("n{slot} ticks early")),
        Move::Beat => line(format!("n{slot} sends a heartbeat")),
        Move::Silence => {
            line(format!("n{slot} has received no answers from a quorum for an election timeout"))
        }
        Move::Propose => line(format!("n{slot} receives a proposal")),
        Move::Admit { joint } => {
            let what = member.leaver.map_or("add a voter".to_owned(), |it| format!("remove n{it}"));
            let how = if joint { ", by a joint configuration" } else { "" };
            line(format!("n{slot} is asked to {what}{how}"));
        }
        Move::Persist(count) => line(format!("n{slot} has {count} more writes on disk")),
        Move::Restart(kept) => {
            line(format!("n{slot} crashes, with {kept} more writes on disk"));
            line(format!("n{slot} starts"));
        }
    }
    let Ok(Some((_, outputs))) = member.after(happens) else { return };
    for output in outputs {
        match output {
            Output::Persist { write, .. } => {
                line(format!("n{slot} writes {}", Record(vec![write])))
            }
            Output::Send { to, message } => {
                to.iter().for_each(|to| line(format!("n{slot} → n{to} {}", Packet(message))));
            }
            output => line(format!("n{slot} {}", Raft::in_words(&output))),
        }
    }
}
