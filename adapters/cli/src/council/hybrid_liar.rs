//! A lying member of a group that tolerates lying members, for demonstrations.
//!
//! As leader of Raft it gives some members no-op entries instead of the clients' commands, under the same terms and
//! indexes. As primary of the council it equivocates, as [`liar`](super::liar) describes.

use super::liar::other_than;
use crate::serve::State;
use crate::verdict::Failure;
use quorate::StateMachine;
use quorate::id::{GroupId, Members, Slot};
use quorate::raft::Message;
use quorate::replica::Body;
use quorate_host::config::hybrid::Config;
use quorate_host::group::hybrid::{Packet, PacketRewriter};
use quorate_host::signing::{Keys, Signer};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::MemberMessage;

type Command = <State as StateMachine>::Command;

/// How often the member lies: once in so many packets of each kind.
const SOMETIMES: u32 = 5;

/// What the member sends in place of each packet, once it has sent `after` others.
pub(crate) fn start(config: &Config, after: u32) -> Result<PacketRewriter<Command>, Failure> {
    let usage = |error: &dyn std::fmt::Display| Failure::Usage(error.to_string());
    let council = &config.council;
    let keys = Keys::load(&council.data.join("key")).map_err(|error| usage(&error))?;
    let roll = council.roll().map_err(|error| usage(&error))?;
    let scope = council.scope(&roll);
    let signer = Signer::new(keys, &roll, scope, council.me).map_err(|error| usage(&error))?;
    let (group, mut sent) = (council.group, 0_u32);
    Ok(Box::new(move |to, packet| {
        sent = sent.saturating_add(1);
        if sent < after || !sent.is_multiple_of(SOMETIMES) || to.len() < 2 {
            return vec![(to, packet)];
        }
        let lie = match &packet {
            Packet::Log(frame) => emptied(group, frame).map(Packet::Log),
            Packet::Council(packet) => other_than(packet, &signer).map(Packet::Council),
            _ => None,
        };
        let Some(lie) = lie else { return vec![(to, packet)] };
        let first: Members = to.iter().take(1).collect();
        let rest: Vec<Slot> = to.iter().skip(1).collect();
        vec![(first, packet), (rest.into_iter().collect(), lie)]
    }))
}

/// The same message of a leader, with no-op entries, which it calls committed.
fn emptied(group: GroupId, frame: &[u8]) -> Option<Vec<u8>> {
    let mut message = MemberMessage::<Command>::of_frame(frame, group).ok()?;
    let Message::Append { prev, count, commit, .. } = &mut message.header.message else {
        return None;
    };
    if message.entries.is_empty() {
        return None;
    }
    *commit = prev.index.plus(u64::from(*count));
    message.entries.iter_mut().for_each(|it| it.body = Body::Barrier);
    frame::encode(Kind::Member, group, &message).ok()
}
