//! The core's [`CouncilMember`] with our keys, packets and records.

mod application;
mod clock;
mod effects;
mod health;
mod input;
mod joining;
mod replies;
mod rules;
mod seen;

pub(super) use joining::QUESTION;
pub(super) use rules::RULES;
pub(crate) use seen::Seen;

use super::wire::{MOST_PAYLOAD, Packet};
use crate::group::agreement::Agreement;
use crate::group::comparison::Comparison;
use crate::logging::Line;
use crate::observer::Durations;
use crate::service::Service;
use crate::service::rules::Policy;
use crate::service::sealed::SEALED;
use crate::signing::{Accusation, Reply, Request, Signature, Signer, Vault, Verifier};
use crate::storage::council::{Done, Task};
use crate::storage::records::Outbox;
use effects::{ABOUT_EACH, Surroundings};
use joining::Newcomer;
use quorate::__private::council::{CouncilMember, Sizes};
use quorate::council::{Council, Input};
use quorate::id::{ClientId, Digest, Members, Slot};
use quorate::time::{Instant, Now};
use quorate::{Event, pbft};
use std::sync::{Arc, Mutex, PoisonError};

pub(crate) const SIZES: Sizes = Sizes {
    payload: MOST_PAYLOAD,
    part: 2 * MOST_PAYLOAD,
    whole: crate::wire::frame::MOST - ABOUT_EACH,
};

/// What the runtime must do. Tasks for the disk must keep their order. Everything else may be done in any
/// order.
#[derive(Debug)]
pub enum Effect {
    /// Send to each of these members. The packet may be lost.
    Send(Members, Arc<Packet>),
    /// Send to a client, if it is connected.
    Reply(Arc<Reply>),
    /// Pass to [`Store::perform`](crate::storage::council::Store::perform).
    Disk(Task),
    /// Report that a member lies, with the proof.
    Accuse(Box<Accusation>),
    /// Log a change that matters to the operators of the group.
    Told(pbft::Output),
    /// An event inside the machine, for metrics and debugging.
    Event(Event),
}

/// What [`Member::sift`] changes. It has a lock only because that released function takes `&self`.
struct Sifted<T>(Mutex<T>);

impl<T> Sifted<T> {
    const fn new(value: T) -> Self {
        Self(Mutex::new(value))
    }

    fn get(&self) -> std::sync::MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A member of a Byzantine group, without IO.
pub struct Member<S: Service> {
    pub(crate) core: CouncilMember<S, Signature, Request>,
    pub(crate) host: Surroundings<S>,
    me: Slot,
    /// The digest of the backup with which this council began, if it did.
    pub(crate) origin: Option<Digest>,
    records: Sifted<Outbox>,
    /// Set until a member whose log was empty takes part.
    joining: Option<Newcomer<S>>,
    has_lost_disk: bool,
    /// The members that were proved to lie before this start.
    convicted: Members,
    agreement: Agreement,
    pub(crate) comparison: Comparison,
    mismatches: Vec<Line>,
    dropped: application::Dropped,
    health: health::Health,
    wall: clock::Comparison,
    /// How long writes take.
    syncs: Arc<Durations>,
}

impl<S: Service> std::fmt::Debug for Member<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Member({:?}, view {})", self.me, self.core.council().pbft().view())
    }
}

impl<S: Service> Member<S> {
    pub(crate) fn new(
        core: CouncilMember<S, Signature, Request>,
        (signer, verifier): (Signer, Verifier),
        is_log_empty: bool,
        syncs: Arc<Durations>,
    ) -> Self {
        verifier.follow_rules(core.council().state().rules_number());
        let me = core.council().pbft().config().me;
        Self {
            host: Surroundings::new(signer, verifier, core.others()),
            core,
            me,
            origin: None,
            records: Sifted::new(Outbox::default()),
            joining: is_log_empty.then(Newcomer::new),
            has_lost_disk: false,
            convicted: Members::NONE,
            agreement: Agreement::new(me, Policy::default()).of_version(S::program_version(SEALED)),
            comparison: Comparison::default(),
            mismatches: Vec::new(),
            dropped: application::Dropped::default(),
            health: health::Health::default(),
            wall: clock::Comparison::default(),
            syncs,
        }
    }

    /// Also counts these members as proved to lie.
    pub(crate) fn with_convicted(self, convicted: Members) -> Self {
        Self { convicted, ..self }
    }

    /// The same member, which puts its records there.
    pub(crate) fn with_records(self, records: Outbox) -> Self {
        Self { records: Sifted::new(records), ..self }
    }

    /// Where the member puts its records.
    pub(crate) fn records(&mut self) -> &mut Outbox {
        self.records.0.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// Remembers these messages as proofs that their members have taken part.
    pub(crate) fn with_seen(self, seen: Vec<Seen>) -> Self {
        *self.host.witness.get() = seen.into_iter().map(Seen::into_scoped).collect();
        self
    }

    /// The other members that are proved to lie.
    #[must_use]
    pub fn accused(&self) -> Members {
        self.convicted.and(self.core.council().pbft().accused())
    }

    /// The counters of the machine's events, by name.
    pub(super) fn counters(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.host.counters.figures()
    }

    /// What its work has cost so far, by name.
    #[doc(hidden)]
    #[must_use]
    pub fn costs(&self) -> [(&'static str, u64); 3] {
        [
            ("signatures_made", self.host.signer.made()),
            ("signatures_checked", self.host.verifier.checks().made),
            ("votes_resent", self.host.resent),
        ]
    }

    pub(super) fn syncs(&self) -> &Durations {
        &self.syncs
    }

    /// Starts the member: takes the first step, and continues what was under way before a restart. If the log is
    /// empty, the member first asks the others whether it has taken part before.
    pub fn wake(&mut self, now: Now, effects: &mut Vec<Effect>) {
        self.core.watch(now, &mut self.host.with(effects));
        if self.joining.is_some() {
            self.ask_to_join(now, effects);
        } else {
            self.begin(now, effects);
        }
    }

    fn begin(&mut self, now: Now, effects: &mut Vec<Effect>) {
        // The log must not be empty when the member has voted.
        effects.push(Effect::Disk(Task::write(None, &[self.host.keys_entry()])));
        self.core.begin(now, &mut self.host.with(effects));
    }

    /// Whether the log is empty although this member has voted before. The member has stopped. Its disk was lost
    /// or exchanged, and it must not take part with its old key.
    #[must_use]
    pub const fn has_lost_disk(&self) -> bool {
        self.has_lost_disk
    }

    /// Whether the log is empty and the member waits for the answers of the others.
    #[must_use]
    pub const fn is_joining(&self) -> bool {
        self.joining.is_some()
    }

    /// The machine.
    #[must_use]
    pub const fn council(&self) -> &Council<S> {
        self.core.council()
    }

    /// The stored signatures.
    #[must_use]
    pub const fn vault(&self) -> &Vault {
        self.core.vault()
    }

    /// How many payloads and how many states are held. At most [`most_held`](Self::most_held).
    #[must_use]
    pub fn held(&self) -> [usize; 2] {
        self.core.held()
    }

    /// The most payloads and the most states that are held, whatever others send.
    #[must_use]
    pub fn most_held(&self) -> [usize; 2] {
        self.core.most_held()
    }

    /// The verifier of this member, for use on any thread.
    #[must_use]
    pub fn verifier(&self) -> Arc<Verifier> {
        Arc::clone(&self.host.verifier)
    }

    /// Frees the memory that only a member with work needs.
    pub(crate) fn shrink(&mut self) {
        self.core.shrink();
        self.host.verifier.forget_signatures();
    }

    /// Lets the member leave its signatures to its node, if the others accept that.
    pub(crate) fn defer_signing(&mut self) {
        let verifier = &self.host.verifier;
        self.host.key.defers = verifier.takes_paths() && verifier.takes_shared();
    }

    /// The signer of this member.
    #[must_use]
    pub fn signer(&self) -> Arc<Signer> {
        Arc::clone(&self.host.signer)
    }

    /// When to call [`tick`](Self::tick).
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        if let Some(joining) = &self.joining {
            return Some(joining.rule.deadline()).filter(|_| !self.has_lost_disk);
        }
        // A machine that has stopped has no deadline.
        self.agreement.deadline().into_iter().chain([self.core.deadline()?]).min()
    }

    /// Handles the passing of time.
    pub fn tick(&mut self, now: Now, effects: &mut Vec<Effect>) {
        if self.joining.is_some() {
            if self.deadline().is_some_and(|at| now.mono >= at) {
                self.ask_to_join(now, effects);
            }
            return self.join(now, effects);
        }
        self.core.tick(now, &mut self.host.with(effects));
        self.follow_rules(now, effects);
    }

    /// Reports to the machine what has become durable.
    pub fn done(&mut self, now: Now, done: Done, effects: &mut Vec<Effect>) {
        let input = match done {
            Done::Persisted(receipt) => Input::Persisted(receipt),
            Done::Stored(checkpoint) => Input::Stored(checkpoint),
        };
        self.core.feed(now, input, &mut self.host.with(effects));
    }

    /// Reports to the machine that the disk has failed. It stops for good.
    pub fn disk_failed(&mut self, now: Now, effects: &mut Vec<Effect>) {
        self.core.feed(now, Input::PersistFailed, &mut self.host.with(effects));
    }

    /// Drops the request of a client, because it is outdated or the client's key has changed.
    pub(crate) fn drop_request(&mut self, now: Now, client: ClientId, effects: &mut Vec<Effect>) {
        self.core.drop_request(now, client, &mut self.host.with(effects));
    }

    /// Proposes what it has gathered.
    pub(crate) fn release(&mut self, now: Now, effects: &mut Vec<Effect>) {
        if self.joining.is_none() {
            self.core.release(now, &mut self.host.with(effects));
        }
    }
}

/// Replaces each packet that a member sends by any number of others: makes a faulty member for demonstrations and tests.
pub type PacketRewriter =
    Box<dyn FnMut(Members, Arc<Packet>) -> Vec<(Members, Arc<Packet>)> + Send>;
