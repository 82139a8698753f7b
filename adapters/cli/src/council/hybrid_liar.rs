//! A lying member of a group that tolerates lying members, for demonstrations.
//!
//! As leader of Raft it gives some members no-op entries instead of the clients' commands, under the same terms and
//! indexes. As primary of the council it equivocates, as [`liar`](super::liar) describes.

use super::liar::other_than;
use crate::council::State;
use crate::verdict::Failure;
use quorate::StateMachine;
use quorate::id::{GroupId, Members};
use quorate::raft::Message;
use quorate::replica::Body;
use quorate_host::config::hybrid::Config;
use quorate_host::group::hybrid::{Packet, PacketRewriter};
use quorate_host::server::Liar;
use quorate_host::signing::{Keys, Signer};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::MemberMessage;
use std::collections::BTreeMap;

type Command = <State as StateMachine>::Command;

/// How often the member lies: once in so many packets of each kind.
const SOMETIMES: u32 = 5;

/// What the member sends in place of each packet, once it has sent `after` others. Now and then all members get both of its votes,
/// and so have the proof.
pub(crate) fn start(config: &Config, after: u32) -> Result<PacketRewriter<Command>, Failure> {
    let (signer, mut sent) = (signer(config, keys(config)?)?, 0_u32);
    let (group, mut false_votes) = (GroupId::new(config.node.group.id), 0_u32);
    Ok(Box::new(move |to, packet| {
        sent = sent.saturating_add(1);
        if sent < after || !sent.is_multiple_of(SOMETIMES) {
            vec![(to, packet)]
        } else {
            let is_vote =
                matches!(&packet, Packet::Council(it) if other_than(it, &signer).is_some());
            false_votes = false_votes.saturating_add(is_vote.into());
            lies((group, &signer), to, packet, is_vote && false_votes.is_multiple_of(SOMETIMES))
        }
    }))
}

/// The same for a node with many groups. It sends both of its votes to all members, who so have the proof.
pub(crate) fn in_all_groups(config: &Config, after: u32) -> Result<Liar, Failure> {
    // For each council: its signer, and how many packets it has sent.
    let (keys, mut councils) = (keys(config)?, BTreeMap::new());
    Ok(Box::new(move |config, to, bytes| {
        let group = GroupId::new(config.node.group.id);
        let (signer, sent) = councils
            .entry(config.council.group)
            .or_insert_with(|| (signer(config, keys.clone()).ok(), 0_u32));
        *sent = sent.saturating_add(1);
        let packet = Packet::from_bytes(bytes).filter(|_| group != GroupId::ZERO && *sent >= after);
        let is_vote = matches!(packet, Some(Packet::Council(_)));
        match signer.as_ref().zip(packet).filter(|_| is_vote || sent.is_multiple_of(SOMETIMES)) {
            Some((signer, packet)) => lies((group, signer), to, packet, is_vote)
                .iter()
                .map(|(to, it)| (*to, it.to_bytes()))
                .collect(),
            None => vec![(to, bytes.to_vec())],
        }
    }))
}

fn keys(config: &Config) -> Result<Keys, Failure> {
    Keys::load(&config.council.data.join("key")).map_err(|error| Failure::Usage(error.to_string()))
}

fn signer(Config { council, .. }: &Config, keys: Keys) -> Result<Signer, Failure> {
    let usage = |error: &dyn std::fmt::Display| Failure::Usage(error.to_string());
    let roll = council.roll().map_err(|error| usage(&error))?;
    Signer::new(keys, &roll, council.scope(&roll), council.me).map_err(|error| usage(&error))
}

/// The truth for the first member and a lie for the others, or `both` for all.
fn lies(
    (group, signer): (GroupId, &Signer),
    to: Members,
    packet: Packet<Command>,
    both: bool,
) -> Vec<(Members, Packet<Command>)> {
    let lie = match &packet {
        _ if to.len() < 2 => None,
        Packet::Log(frame) => emptied(group, frame).map(Packet::Log),
        Packet::Council(packet) => other_than(packet, signer).map(Packet::Council),
        _ => None,
    };
    let Some(lie) = lie else { return vec![(to, packet)] };
    let first: Members = to.iter().take(1).collect();
    if both { vec![(to, packet), (to, lie)] } else { vec![(first, packet), (to.minus(first), lie)] }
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
