//! The member's part in the [agreement](crate::rules::agreement) on an edition. It signs its decrees, and submits those of `f + 1` members
//! as one request.

use super::Hybrid;
use super::council::Subject;
use super::keyring::Keyring;
use super::messages::Topic;
use crate::bounded::Map;
use crate::codec::{Codec, Malformed, decode_all};
use crate::council::{Request, Work};
use crate::event::{Event, Ignored};
use crate::group::{Decree, OPERATOR};
use crate::id::{Digest, Members, Slot};
use crate::limits::MOST;
use crate::member::buffers::bytes_of;
use crate::member::ceiling;
use crate::member::encoded::{Command, Encoded};
use crate::member::keys::hash;
use crate::member::mode::Context;
use crate::member::requests::{Attempt, DECREE, SignedDecree, Unfit};
use crate::member::{Keys, State};
use crate::quorum;
use crate::replica::{self, Body, Entry};
use crate::rules::RAISER;
use crate::rules::agreement::{Edition, Group, Message, Numbers, Raise};

/// A message of the agreement follows a request for the payload with this digest. A program with rules 7 has no such payload, and ignores the rest.
pub(super) const UPGRADE: Digest = Digest::new(*b"quorate: which rules do you know");

/// What a request of the [`RAISER`] has in the place of a decree.
struct Agreed<P> {
    to: Numbers,
    proofs: Map<Slot, P, { MOST.members }>,
}

crate::impl_codec!(struct Agreed<P> { to, proofs });

impl<K: Keys> Keyring<K> {
    /// What a member signs to decree this edition.
    fn name_of_raise(&self, to: Edition) -> Digest {
        hash::<K>("raise:", encoding!(self.scope.configuration, Numbers::from(to)))
    }

    fn has_decreed(&self, member: Slot, to: Edition, proof: &K::Proof) -> bool {
        let name = self.name_of_raise(to);
        self.key_at(member).is_some_and(|key| self.keys.verify(&key, name.bytes(), proof))
    }

    /// Whether so many members have decreed the raise in a request that one of them is correct.
    #[inline(never)]
    pub(super) fn is_agreed(&self, request: &SignedDecree<K::Proof>) -> bool {
        let needed = quorum::liars(self.bounds.members.len()).saturating_add(1);
        raise_in(request).is_some_and(|Raise { to, proofs }| {
            proofs.len() == needed && proofs.iter().all(|it| self.has_decreed(*it.0, to, it.1))
        })
    }
}

/// The raise in a request of the [`RAISER`]. No signature covers its number, so that must follow from the edition.
fn raise_in<P: Codec>(request: &SignedDecree<P>) -> Option<Raise<P>> {
    let Agreed { to, proofs } = decode_all(&request.decree).ok()?;
    let to = to.known().filter(|it| it.sequence() == request.sequence)?;
    Some(Raise { to, proofs })
}

/// What such a request asks of the charter.
#[inline(never)]
pub(super) fn decree_of_raiser<P: Codec>(request: &SignedDecree<P>) -> Option<Decree<Command>> {
    let to = raise_in(request)?.to;
    let command = Some(Command::Raise(to.into()));
    Some(Decree::RaiseVersion { to: to.rules, version: to.version, command })
}

/// Why this member must not help to order a request.
pub(super) fn objection<S: State>(
    state: &Encoded<S>,
    request: &Request<Decree<Command>>,
) -> Option<Unfit> {
    match &request.work {
        // A liar may have kept the decree of a member that has returned to this program since.
        Work::Command(Decree::RaiseVersion { version, .. }) => {
            (*version > S::newest_version().max(1)).then_some(Unfit::TooNew)
        }
        Work::Command(decree) if request.client != OPERATOR => {
            // Clients expect that invalid bytes are ordered, use their number, and have no effect.
            let mut all =
                decree.critical_commands().iter().filter_map(|it| objection_to(state, it));
            all.find(|why| *why == Unfit::TooNew)
        }
        _ => None,
    }
}

fn objection_to<S: State>(state: &Encoded<S>, command: &Command) -> Option<Unfit> {
    let Command::Whole(bytes) = command else { return None };
    state.admit(bytes).err()
}

/// Whether this member may acknowledge an entry of a leader.
pub(super) fn admits_entry<S: State>(state: &Encoded<S>, entry: &Entry<Command>) -> bool {
    match &entry.body {
        Body::Due(command) | Body::Request(replica::Request::Command { command, .. }) => {
            !state.skips_nothing() || objection_to(state, command).is_none()
        }
        _ => true,
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    fn send_upgrade(&self, to: Members, message: &Message<K::Proof>, cx: &mut Context<'_>) {
        let topic = Topic::Council(self.host.ring.generation(), Subject::NeedPayload(UPGRADE));
        self.constitution().send(to, topic, encoding!(message), cx);
    }

    #[inline(never)]
    pub(super) fn hear_upgrade(
        &mut self,
        from: Slot,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let message = decode_all(bytes)?;
        let is_valid = |to, proof: &K::Proof| self.host.ring.has_decreed(from, to, proof);
        if let Some(answer) = self.agreement.hear(cx.now.mono, from, message, &is_valid) {
            self.send_upgrade(Members::only(from), &answer, cx);
        }
        Ok(())
    }

    /// Asks and decrees when that is due. Returns the request to submit, once enough members have decreed.
    #[inline(never)]
    pub(super) fn follow_agreement(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Option<SignedDecree<K::Proof>> {
        let ring = &self.host.ring;
        let members = ring.bounds.members;
        let group = Group {
            edition: self.group.replica().state().edition(),
            members,
            voters: members,
            quorum: quorum::correct(members.len()),
            round: cx.own.config.timeout,
        };
        let sign = |to| ring.keys.sign(ring.name_of_raise(to).bytes());
        let settled = ceiling::settle(&mut self.agreement, self.group.replica_mut(), |it| {
            it.settle(cx.now.mono, group, &sign)
        });
        cx.report_rules(settled.risen);
        settled.messages.iter().for_each(|it| self.send_upgrade(members, it, cx));

        let needed = quorum::liars(members.len()).saturating_add(1);
        let Raise { to, proofs } = self.agreement.take_raise(needed)?;
        let proof = proofs.first()?.1.clone();
        let agreed = Agreed { to: to.into(), proofs };
        let Some(decree) = bytes_of(DECREE, encoding!(agreed)) else {
            cx.event(Event::Unheeded { from: cx.own.node, why: Ignored::NoRoom });
            return None;
        };
        let sequence = to.sequence();
        let request = SignedDecree { client: RAISER, sequence, salt: Attempt::NONE, decree, proof };
        self.council.is_open((RAISER, sequence)).then_some(request)
    }
}
