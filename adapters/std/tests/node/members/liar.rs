//! A member that lies to the others.

use super::changes::GROUP;
use quorate::id::Members;
use quorate::lease::{Command, Table};
use quorate::pbft::{Message, Phase, Value, Vote};
use quorate::raft;
use quorate::replica::Body;
use quorate_host::clock::Clock;
use quorate_host::config::hybrid::Config;
use quorate_host::group::council;
use quorate_host::group::hybrid::Packet;
use quorate_host::service::lease::table;
use quorate_host::signing::{Keys, Signer, payload_digest};
use quorate_host::start::hybrid::open;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::MemberMessage;
use quorate_std::hybrid::PacketRewriter;

/// The member lies once in so many packets.
const SOMETIMES: u32 = 5;

/// Gives the first receiver of a packet what the member would send, and the others something else: as leader of Raft
/// no-op entries in place of commands, and as member of the council a vote for another value.
pub(crate) fn rewriter(config: &Config) -> PacketRewriter<Command> {
    // The member signs for the present council, which the data folder knows.
    let council = open::<Table>(config, table(), Clock::default().now()).unwrap().config.council;
    let keys = Keys::load_or_create(&council.data.join("key")).unwrap();
    let roll = council.roll().unwrap();
    let signer = Signer::new(keys, &roll, council.scope(&roll), council.me).unwrap();
    let mut sent = 0_u32;
    Box::new(move |to, packet| {
        sent += 1;
        let lie = match &packet {
            _ if !sent.is_multiple_of(SOMETIMES) || to.len() < 2 => None,
            Packet::Log(frame) => without_commands(frame).map(Packet::Log),
            Packet::Council(packet) => other_vote(packet, &signer).map(Packet::Council),
            _ => None,
        };
        let Some(lie) = lie else { return vec![(to, packet)] };
        let first: Members = to.iter().take(1).collect();
        vec![(first, packet), (to.minus(first), lie)]
    })
}

/// The same message of a leader, with no-op entries, which it calls committed.
fn without_commands(frame: &[u8]) -> Option<Vec<u8>> {
    let mut message = MemberMessage::<Command>::of_frame(frame, GROUP).unwrap();
    let raft::Message::Append { prev, count, commit, .. } = &mut message.header.message else {
        return None;
    };
    if message.entries.is_empty() {
        return None;
    }
    *commit = prev.index.plus(u64::from(*count));
    message.entries.iter_mut().for_each(|it| it.body = Body::Barrier);
    Some(frame::encode(Kind::Member, GROUP, &message).unwrap())
}

/// A vote of the same member for an empty list of requests at the same position.
fn other_vote(packet: &council::Packet, signer: &Signer) -> Option<council::Packet> {
    let council::Packet::Message(signed, payload) = packet else { return None };
    let Message::Vote(vote) = signed.what else { return None };
    if vote.phase != Phase::Prepare {
        return None;
    }
    let value = Value { digest: payload_digest(&[]), ..vote.value };
    let signed = signer.message(Message::Vote(Vote { value, ..vote }));
    Some(council::Packet::Message(*signed, payload.as_ref().map(|_| Vec::new())))
}
