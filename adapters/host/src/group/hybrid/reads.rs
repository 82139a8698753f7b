//! Reads that `f + 1` members sign: each answers from the state at its last opening, which no liar can change.
//!
//! A client names the earliest epoch that it accepts. With epoch 0 the read takes one round trip. For the newest state, the client first
//! asks the council in which epoch the group is (`Asked::Read`), and names the next one. The members then end the present epoch.

use crate::group::council::{self, Answered, Asked, Understood};
use crate::service::Service;
use crate::service::canonical::Canonical;
use crate::service::queries::checked;
use crate::service::vitals::guarded;
use crate::signing::LogHash;
use crate::sorted::SortedMap;
use crate::wire::frame;
use quorate::codec::Codec;
use quorate::group::{CertifiedState, Group};
use quorate::id::ClientId;
use quorate::state_machine::Position;
use quorate::time::{Instant, Span};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// How long a read waits after its client has last sent it.
const WAITS: Span = Span::secs(10);
/// The most bytes of an answer. The rest of a frame is for the signature and what it covers.
const LONGEST: usize = frame::MOST - 1_024;

/// With this bit in its earliest epoch, a read has no query. It is answered once the group has certified a state for a backup.
const FOR_BACKUP: u32 = 1 << 31;

/// An answer from the state at the beginning of an epoch.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Certified<A> {
    /// The epoch.
    pub epoch: u32,
    /// The last entry of its opening. The answer shows all commands up to there, and no later one.
    pub at: Position,
    /// The answer.
    pub answer: A,
}

impl<A: DeserializeOwned> Certified<A> {
    /// The bytes of a read that accepts this epoch or a later one. Send them as
    /// [`Kind::StaleRead`](quorate::client::broadcast::Kind::StaleRead). `None` if the query cannot be encoded.
    #[must_use]
    pub fn request<Q: Serialize>(query: &Q, earliest: u32) -> Option<Vec<u8>> {
        Asked::<(), _>::StaleRead((council::OF_THE_LOG, earliest, query)).to_bytes()
    }

    /// Decodes what the members have answered. `None` if the answer was too long for a frame, or is of another type.
    #[must_use]
    pub fn of(at: Position, answer: &[u8]) -> Option<Self> {
        let Answered::<_, ()>::Done((epoch, answer)) = Answered::from_bytes(answer)? else {
            return None;
        };
        Option::map(answer, |answer| Self { epoch, at, answer })
    }
}

impl Certified<()> {
    /// The bytes of a read that lets the group certify its state of this epoch or a later one, and is answered then.
    #[must_use]
    pub fn request_for_backup(earliest: u32) -> Option<Vec<u8>> {
        Self::request(&(), earliest | FOR_BACKUP)
    }

    /// Why the members have sent no answer, if the client would have misread it.
    pub(crate) fn misreading(answer: &[u8]) -> Option<&str> {
        match postcard::from_bytes::<Answered<(u32, Option<()>, &str), ()>>(answer) {
            Ok(Answered::Done((_, None, why))) => Some(why),
            _ => None,
        }
    }
}

struct Read<S: Service<Command: Codec>> {
    request: Box<Understood<super::Rules<S>>>,
    /// `None` for a backup.
    query: Option<S::Query>,
    earliest: u32,
    until: Instant,
}

/// The reads that wait at a member: the last of each client.
pub(super) struct Reads<S: Service<Command: Codec>> {
    waiting: SortedMap<ClientId, Read<S>>,
    /// Made for the first read that the replica's own state cannot answer.
    second: Option<CertifiedState<S>>,
    /// The last epoch that this member has wished to end.
    wished: Option<u32>,
    /// The last epoch of which it has asked the group for a certified state.
    certifies: u32,
}

impl<S: Service<Command: Codec>> Reads<S> {
    pub(super) const fn new() -> Self {
        Self { waiting: SortedMap::new(), second: None, wished: None, certifies: 0 }
    }

    /// Whether [`serve`](Self::serve) has nothing to do.
    pub(super) const fn is_idle(&self) -> bool {
        self.waiting.is_empty() && self.second.is_none()
    }

    /// Takes a client's read, unless its query cannot be decoded.
    pub(super) fn push(&mut self, now: Instant, request: Box<Understood<super::Rules<S>>>) {
        let asked = postcard::take_from_bytes::<Asked<(), ([u8; 8], u32)>>(&request.signed.command);
        let Ok((Asked::StaleRead((_, earliest)), rest)) = asked else { return };
        if let Ok(query) = (earliest < FOR_BACKUP).then(|| postcard::from_bytes(rest)).transpose() {
            let read =
                Read { request, query, earliest: earliest & !FOR_BACKUP, until: now.after(WAITS) };
            // The group may have given up, because its state was too large.
            self.certifies = if read.query.is_none() { 0 } else { self.certifies };
            self.waiting.insert(read.request.signed.client, read);
        }
    }

    /// The epoch of which the member should now ask for a certified state, if the group is in this one.
    pub(super) fn take_wanted_epoch(&mut self, epoch: u32) -> Option<u32> {
        let for_backups =
            self.waiting.values().filter(|it| it.query.is_none()).map(|it| it.earliest);
        let wanted = for_backups
            .filter(|it| *it <= epoch.saturating_add(1))
            .max()
            .filter(|it| *it > self.certifies)?;
        self.certifies = wanted;
        Some(wanted)
    }

    /// Answers the reads that can be answered. Returns whether the member should now wish the epoch to end.
    pub(super) fn serve(
        &mut self,
        now: Instant,
        group: &Group<S, LogHash>,
        mut reply: impl FnMut(&Understood<super::Rules<S>>, Position, &dyn Fn() -> Vec<u8>),
    ) -> bool {
        let (epoch, end) = (group.opening().epoch, group.opening().end);
        let is_needed = self.waiting.values().any(|it| it.query.is_some() && it.earliest <= epoch);
        if is_needed && self.second.is_none() && group.certified_state().is_none() {
            self.second = group.replica().state().duplicate().map(CertifiedState::new);
        }
        let state =
            self.second.as_mut().and_then(|it| it.follow(group)).or(group.certified_state());
        self.waiting.retain(|_, read| {
            let certified = group.checkpoint().at;
            if read.query.is_none() && read.earliest <= certified.entry.term.epoch() {
                let at = Position { entry: certified.entry, stamp: certified.stamp };
                reply(&read.request, at, &|| encode(at.entry.term.epoch(), Some(&())));
                return false;
            }
            let Some((state, query)) = state
                .filter(|it| read.earliest <= epoch && !it.has_failed())
                .zip(read.query.as_ref())
            else {
                return now < read.until;
            };
            let at = Position { entry: end.entry, stamp: end.stamp };
            reply(&read.request, at, &|| match guarded(|| checked::<S>(state.answer(query))) {
                Ok(Ok(answer)) => encode(epoch, Some(&Canonical(answer))),
                Ok(Err(why)) => encode_misreading(epoch, &why),
                Err(_) => encode::<()>(epoch, None),
            });
            false
        });
        // Without a second state, only the moment at which an epoch begins has a certified one.
        let needs_opening = |it: &Read<S>| {
            it.earliest == epoch.saturating_add(1)
                || (it.earliest <= epoch && self.second.is_none())
        };
        self.waiting.values().filter(|it| it.query.is_some()).any(needs_opening)
            && self.wished.replace(epoch) != Some(epoch)
    }
}

/// The reason follows a missing answer. Earlier clients ignore it.
fn encode_misreading(epoch: u32, why: &str) -> Vec<u8> {
    postcard::to_stdvec(&Answered::<_, ()>::Done((epoch, None::<()>, why))).unwrap_or_default()
}

fn encode<A: Serialize>(epoch: u32, answer: Option<&A>) -> Vec<u8> {
    let bytes =
        |answer: Option<&A>| postcard::to_stdvec(&Answered::<_, ()>::Done((epoch, answer))).ok();
    bytes(answer).filter(|it| it.len() <= LONGEST).or_else(|| bytes(None)).unwrap_or_default()
}
