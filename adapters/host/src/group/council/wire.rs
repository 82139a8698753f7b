//! The packets that members of a Byzantine group exchange, and how they are checked and decoded.

use super::member::{QUESTION, RULES};
use super::{Asked, status};
use crate::service::Service;
use crate::service::sealed::SEALED;
use crate::signing::{
    Checked, Rejected, Request, Signed, SignedNewView, SignedStable, SignedViewChange, Single,
    Verdict, Verifier, payload_digest, state_digest,
};
use crate::wire::bytes;
use quorate::__private::council::Part;
use quorate::council::{self, Work};
use quorate::id::Digest;
use quorate::membership::detector::Message as Sign;
use quorate::pbft::{Checkpoint, Message};
use quorate::rules::RAISER;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The most bytes in a payload. A member holds the payloads of several windows.
pub(super) const MOST_PAYLOAD: usize = 256 << 10;

// The longest request fits into a payload.
const _: () = assert!(2 * crate::wire::frame::MOST_REQUEST < MOST_PAYLOAD);

/// A packet between members.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[allow(
    clippy::large_enum_variant,
    reason = "most are messages, whose signatures have room for a path"
)]
pub enum Packet {
    /// A vote, checkpoint or status message. A proposal comes with its payload.
    Message(Signed<Message>, #[serde(with = "bytes::optional")] Option<Vec<u8>>),
    /// A view-change message.
    ViewChange(Box<SignedViewChange>),
    /// A new-view message.
    NewView(Box<SignedNewView>),
    /// The proof of a stable checkpoint.
    Stable(SignedStable),
    /// A client's request, forwarded.
    Request(Box<Request>),
    /// Asks for the payload with this digest.
    NeedPayload(Digest),
    /// The payload with this digest.
    Payload(Digest, #[serde(with = "bytes")] Vec<u8>),
    /// Asks for the state of this checkpoint.
    NeedState(Checkpoint),
    /// The state of this checkpoint.
    State(Checkpoint, #[serde(with = "bytes")] Vec<u8>),
    /// A ping or pong of the failure detector.
    Sign(Sign),
}

impl Packet {
    /// Whether the packet has at most one signature, so that it is checked in a batch with others.
    #[must_use]
    pub const fn is_small(&self) -> bool {
        matches!(self, Self::Message(_, None) | Self::Request(_) | Self::Sign(_))
    }

    pub(crate) fn single(&self) -> Single<'_> {
        match self {
            Self::Message(signed, _) => Single::Message(signed),
            Self::Request(signed) => Single::Request(signed),
            _ => Single::Other,
        }
    }

    /// Whether the packet may be long and is useful only to a member that has asked for it.
    #[must_use]
    pub const fn is_bulk(&self) -> bool {
        matches!(self, Self::Payload(..) | Self::State(..))
    }
}

/// A client's request that was checked and decoded.
pub struct Understood<S: Service> {
    /// The digest by which the machine knows it.
    pub name: Digest,
    /// The signed request.
    pub signed: Request,
    /// The request in the form that the machine accepts.
    pub request: council::Request<S::Command>,
    /// The query, if the request is a read.
    pub query: Option<S::Query>,
}

/// A payload that was compared with its digest and decoded.
pub struct Payload<S: Service> {
    /// Its digest.
    pub digest: Digest,
    /// The encoded payload, as it is sent and stored.
    pub bytes: Vec<u8>,
    /// The requests in it.
    pub requests: Vec<Understood<S>>,
    /// Whether all signatures of clients in it are valid, by the keys that this member knows.
    pub is_signed: bool,
}

/// A packet that was checked and decoded.
#[allow(
    clippy::large_enum_variant,
    reason = "most are messages, whose signatures have room for a path"
)]
pub enum Heard<S: Service> {
    /// A vote, checkpoint or status message. A proposal comes with its payload, if that is valid.
    Message(Checked<Signed<Message>>, Option<Payload<S>>),
    /// A view-change message.
    ViewChange(Arc<Checked<SignedViewChange>>),
    /// A new-view message.
    NewView(Arc<Checked<SignedNewView>>),
    /// The proof of a stable checkpoint.
    Stable(Checked<SignedStable>),
    /// A client's request.
    Request(Box<Understood<S>>),
    /// A payload.
    Payload(Payload<S>),
    /// Asks for the payload with this digest.
    NeedPayload(Digest),
    /// Asks for the state of this checkpoint.
    NeedState(Checkpoint),
    /// The state of this checkpoint. Its digest is right.
    State(Checkpoint, Vec<u8>),
    /// A ping or pong of the failure detector.
    Sign(Sign),
}

/// Checks and decodes packets, on any thread. The machine must want them: see
/// [`Member::sift`](super::Member::sift). The signatures of messages and requests are checked in batches, and
/// everything else as the iterator gets there.
///
/// # Errors
/// [`Rejected`], for each packet separately.
pub fn check<S: Service>(
    verifier: &Verifier,
    packets: Vec<Packet>,
) -> impl Iterator<Item = Result<Heard<S>, Rejected>> {
    let verdicts = Verifier::verdicts_across(packets.iter().map(|it| (verifier, it.single())));
    packets
        .into_iter()
        .zip(verdicts)
        .map(move |(packet, verdict)| check_rest(verifier, packet, verdict))
}

/// Checks and decodes a packet, after the signature of its [single](Packet::single) part.
pub(crate) fn check_rest<S: Service>(
    verifier: &Verifier,
    packet: Packet,
    verdict: Verdict,
) -> Result<Heard<S>, Rejected> {
    let heard = verdict.and_then(|message| {
        Ok(match packet {
            Packet::Message(_, payload) => {
                let message = message.ok_or(Rejected::Unsound)?;
                let payload = payload.zip(proposed_by(&message.what));
                let payload = payload.and_then(|(bytes, it)| understand(verifier, it, bytes).ok());
                Heard::Message(message, payload.filter(|it| it.is_signed))
            }
            Packet::Request(signed) => {
                let signed = *signed;
                let is_question = signed.command.is_empty() || status::is_question(&signed);
                let read =
                    if is_question { question(verifier, signed) } else { read(verifier, signed)? };
                Heard::Request(Box::new(read))
            }
            Packet::ViewChange(it) => Heard::ViewChange(Arc::new(verifier.view_change(*it, true)?)),
            Packet::NewView(it) => Heard::NewView(Arc::new(verifier.new_view(*it, true)?)),
            Packet::Stable(it) => Heard::Stable(verifier.stable(it, true)?),
            Packet::Payload(digest, bytes) if is_special(digest) => {
                Heard::Payload(Payload { digest, bytes, requests: Vec::new(), is_signed: false })
            }
            Packet::Payload(digest, bytes) => Heard::Payload(understand(verifier, digest, bytes)?),
            Packet::NeedPayload(digest) => Heard::NeedPayload(digest),
            Packet::NeedState(checkpoint) => Heard::NeedState(checkpoint),
            Packet::Sign(sign) => Heard::Sign(sign),
            Packet::State(checkpoint, bytes) => {
                if state_digest(&bytes) != checkpoint.state {
                    return Err(Rejected::Unsound);
                }
                Heard::State(checkpoint, bytes)
            }
        })
    });
    heard.inspect_err(|why| verifier.note_refused(*why))
}

/// A client asks for its last number, with an empty request, or for the status of the member. Neither is valid in a payload.
fn question<S: Service>(verifier: &Verifier, signed: Request) -> Understood<S> {
    let (client, sequence) = (signed.client, signed.sequence);
    let request = council::Request { client, sequence, work: Work::Read };
    Understood { name: verifier.name_of(&signed), signed, request, query: None }
}

/// Whether a digest names no payload: the answer to a member whose log is empty, a message about the rules number, or
/// a part of a state. The member that receives it checks it.
fn is_special(digest: Digest) -> bool {
    digest == QUESTION || digest == RULES || Part::named(digest).is_some()
}

/// Decodes a client's request whose signature was checked.
pub(super) fn read<S: Service>(
    verifier: &Verifier,
    signed: Request,
) -> Result<Understood<S>, Rejected> {
    let asked: Asked<S::Command, S::Query> =
        postcard::from_bytes(&signed.command).map_err(|_| {
            verifier.has_unread.store(true, Ordering::Relaxed);
            Rejected::Unsound
        })?;
    let name = verifier.name_of(&signed);
    let (work, query) = match asked {
        // Members with an older program could not read a payload with this request.
        Asked::Command(command)
            if signed.client != RAISER && S::rules_raised_by(&command).is_some() =>
        {
            return Err(Rejected::Unsound);
        }
        Asked::Command(command) => {
            (Work::Command(S::as_ordered(command, name, SEALED).ok_or(Rejected::Unsound)?), None)
        }
        Asked::Read(query) => (Work::Read, Some(query)),
        Asked::StaleRead(query) => (Work::Read, Some(query)),
    };
    let request = council::Request { client: signed.client, sequence: signed.sequence, work };
    Ok(Understood { name, signed, request, query })
}

/// The digest of the payload that a vote is for.
const fn proposed_by(message: &Message) -> Option<Digest> {
    match message {
        Message::Vote(vote) => Some(vote.value.digest),
        Message::Checkpoint(_) | Message::Status(_) => None,
    }
}

/// Compares a payload with its digest, decodes it, and checks the signatures of the clients in it.
pub(super) fn understand<S: Service>(
    verifier: &Verifier,
    digest: Digest,
    bytes: Vec<u8>,
) -> Result<Payload<S>, Rejected> {
    // The cheapest check comes first.
    if bytes.len() > MOST_PAYLOAD || payload_digest(&bytes) != digest {
        return Err(Rejected::Unsound);
    }
    let requests = recall(verifier, &bytes)?;
    let is_signed =
        verifier.verdicts_on(requests.iter().map(|it| &it.signed)).iter().all(Result::is_ok);
    Ok(Payload { digest, bytes, requests, is_signed })
}

/// Decodes a payload that was checked before.
pub(crate) fn recall<S: Service>(
    verifier: &Verifier,
    bytes: &[u8],
) -> Result<Vec<Understood<S>>, Rejected> {
    let signed = Request::read_all(bytes).ok_or(Rejected::Unsound)?;
    if !(1..=quorate::limits::MOST.batch).contains(&signed.len()) {
        return Err(Rejected::Unsound);
    }
    signed.into_iter().map(|it| read(verifier, it)).collect()
}

/// What a member replies to a request that it cannot execute.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Refusal {
    /// The highest number of the client's executed requests.
    pub(crate) last: u64,
    /// Whether this request was not executed and never will be.
    pub(crate) is_void: bool,
}
