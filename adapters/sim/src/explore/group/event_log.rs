//! Describes a step.

use super::member::{Envelope, Happens, Member};
use crate::raft::Packet;
use std::fmt::Write as _;

/// Appends the lines for a step of a member and for its effects.
pub(super) fn describe(
    story: &mut String,
    step: usize,
    member: &Member,
    happens: &Happens,
    kept: Option<u8>,
) {
    let me = member.me();
    let mut line = |words: String| {
        let _ = writeln!(story, "{step:>9} n{me} {words}");
    };
    line(match happens {
        Happens::Receive(Envelope { from, header, .. }) => {
            format!("receives from n{from} {}", Packet(header.message))
        }
        Happens::Learn(charter) if charter.opening().epoch > 0 => {
            let (base, end) = (charter.opening().base.entry, charter.opening().end.entry);
            format!("learns that the next epoch continues from {base} and opens up to {end}")
        }
        Happens::Learn(_) => "learns that the epoch ends".to_owned(),
        Happens::Submit(number) => format!("receives command {number}"),
        Happens::Tick => "may ask for votes".to_owned(),
        Happens::Fetched(segment, _) => {
            format!("receives {} entries after {}", segment.count, segment.after)
        }
        Happens::Restart => "crashes and restarts".to_owned(),
    });
    let Ok(Some(taken)) = member.after(happens, kept) else { return };
    for Envelope { to, header, .. } in &taken.effects.messages {
        line(format!("→ n{to} {}", Packet(header.message)));
    }
    if taken.effects.report.is_some() {
        line(format!("reports its log up to {}", taken.member.raft().log().last()));
    }
    if let Some(kept) = kept {
        line(format!("crashes with {kept} of its writes on disk, and restarts"));
    }
}
