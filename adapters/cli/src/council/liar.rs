//! A faulty member for demonstrations, which signs with its real key.
//!
//! At first it follows the protocol. Then it equivocates once: it sends one vote to the first member, a
//! contradictory one to the others, and both to one of these, who so has the proof. After that it sends
//! nothing. A primary equivocates with its proposal. If the machine is so busy that its view has ended
//! before, it equivocates with a vote as a backup.

use crate::verdict::Failure;
use quorate::id::{Members, Slot};
use quorate::pbft::{Message, Phase, Value, Vote};
use quorate_host::config::council::Config;
use quorate_host::group::council::{Packet, PacketRewriter};
use quorate_host::signing::{Keys, Request, Signer, payload_digest};
use std::sync::Arc;

/// What the member sends in place of each packet. It equivocates after this many correct votes.
pub(super) fn start(config: &Config, mut after: u32) -> Result<PacketRewriter, Failure> {
    let usage = |error: &dyn std::fmt::Display| Failure::Usage(error.to_string());
    let keys = Keys::load(&config.data.join("key")).map_err(|error| usage(&error))?;
    let roll = config.roll().map_err(|error| usage(&error))?;
    let scope = config.scope(&roll);
    let signer = Signer::new(keys, &roll, scope, config.me).map_err(|error| usage(&error))?;
    let mut is_silent = false;
    Ok(Box::new(move |to, packet| {
        if is_silent {
            return Vec::new();
        }
        // A packet for a single member is a retransmission. To change it would contradict nothing that the
        // others receive.
        let other = Some(&packet).filter(|_| to.len() > 1).and_then(|it| other_than(it, &signer));
        let Some(other) = other else { return vec![(to, packet)] };
        if after > 0 {
            after -= 1;
            return vec![(to, packet)];
        }
        is_silent = true;
        let other = Arc::new(other);
        let first: Members = to.iter().take(1).collect();
        let both: Members = to.iter().skip(1).take(1).collect();
        let rest: Vec<Slot> = to.iter().skip(1).collect();
        let rest: Members = rest.into_iter().collect();
        vec![(first, Arc::clone(&packet)), (rest, other), (both, packet)]
    }))
}

/// A vote that contradicts this one, for the same position. The value of a proposal is the same list of
/// requests with the first request repeated at the end.
pub(super) fn other_than(packet: &Packet, signer: &Signer) -> Option<Packet> {
    let Packet::Message(signed, payload) = packet else { return None };
    let Message::Vote(vote) = signed.what else { return None };
    if vote.phase != Phase::Prepare {
        return None;
    }
    let twice = |payload: &Vec<u8>| {
        let mut requests = Request::read_all(payload)?;
        requests.push(requests.first()?.clone());
        Request::write_all(&requests)
    };
    let payload = payload.as_ref().and_then(twice);
    let digest = payload_digest(payload.as_deref().unwrap_or_default());
    let value = Value { digest, ..vote.value };
    let signed = signer.message(Message::Vote(Vote { value, ..vote }));
    Some(Packet::Message(*signed, payload))
}
