//! A [`Council`] with the signatures, payloads and states that it knows only by name.
//!
//! This is the typed layer: the [`Host`] has the keys, and chooses the bytes of packets and records. It asks whether the member
//! [wants](CouncilMember::wants) a packet, checks the signatures, and calls the method for that kind of packet. A member whose log is empty
//! [begins](CouncilMember::begin) only when [`Joining`] allows that.
//!
//! - A host reports a silent primary to the machine as an expired timer, up to `f + 1` times in a row. After that the detector is
//!   probably wrong, and only time counts.
//! - Members execute a request only if its number is higher than all that its client has used. An answer names its request, so an old
//!   answer cannot pass for a new one. Members keep the short answers to a key's last 64 requests in memory, so programs can share a key.
//! - `Council` executes one position in each step, so that the host can read the state at exactly that position. Before the first
//!   later request, all members apply what is due by time, such as leases that ran out.

#[cfg(feature = "alloc")]
mod chunks;
mod detection;
mod executed;
mod host;
mod input;
mod joining;
mod output;
mod overflow;
mod payloads;
mod probes;
mod quota;
mod recovery;
mod requests;
mod states;
mod step;

pub(crate) use detection::detector;
pub use executed::LastRequest;
pub use host::{
    CheckedRequest, Decoded, Host, Packet, Payload, PayloadBytes, Record, SignedRequest, Sizes,
};
pub(crate) use joining::Questions;
pub use joining::{Joining, Scoped, Witness};
pub use quota::Quota;
pub use recovery::ReplayError;
pub use states::Part;

use super::{Council, Input};
use crate::bounded::{List, Map};
use crate::certificates::{Checked, Signed, SignedStable, Vault};
use crate::id::{ClientId, Digest, Index, Members, Slot};
use crate::limits::{COUNCIL_STATE, IS_INLINE, MOST, REQUESTS, inline};
use crate::machine::Machine;
use crate::membership::{Detector, detector};
use crate::pace::Retry;
use crate::pbft::{Checkpoint, Message};
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};
use executed::Executed;
use overflow::Overflow;
use quota::Served;

/// How many windows of payloads are held before any are removed. Beside those that the machine works on,
/// there are payloads that were voted for in earlier views, and members may still claim them.
const WINDOWS: usize = 4;

/// For how many timeouts a member waits for the word of another one about a state.
const PATIENCE: u64 = 4;

/// The window of a council that governs a Raft log. Without an allocator, a member has room for no larger one.
pub const SHORT_WINDOW: u32 = 4;
const PAYLOADS: usize = inline((MOST.members + 2) * SHORT_WINDOW as usize + 1);
/// The stable state and those of the window. Without an allocator a state travels as one message, so an older one needs no place of its own.
const STATES: usize = inline(SHORT_WINDOW as usize + 1);
/// A client has one request, and a council has at most as many clients as sessions.
const SIGNED: usize =
    if IS_INLINE && MOST.sessions < 2 * REQUESTS { MOST.sessions } else { 2 * REQUESTS };

pub(crate) type StateBytes = List<u8, COUNCIL_STATE>;

/// A member of a council, whose proofs are `P` and whose signed requests are `Q`.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct CouncilMember<S: StateMachine, P, Q> {
    council: Council<S>,
    detector: Detector,
    /// The members that were not heard since their last ping.
    pinged: Members,
    sizes: Sizes,
    vault: Vault<P>,
    /// The payloads by digest, each with the highest position at which it was proposed.
    payloads: Map<Digest, (Index, PayloadBytes), PAYLOADS>,
    /// How many payloads were written to the log since its last full image.
    logged: usize,
    /// How many that image has. After a restart they count as `logged`.
    imaged: usize,
    /// The newest waiting request of each client, with the digest by which the machine knows it.
    requests: Map<ClientId, (Digest, Q), SIGNED>,
    overflow: Overflow<S::Command, Q>,
    executed: Executed,
    /// The states from the last but one stable checkpoint on, durable or being written, for members that lack
    /// one. Also older ones that were just sent to a member.
    states: Map<Index, (Checkpoint, StateBytes), STATES>,
    /// The payloads that the machine has asked for since the last step.
    wanted: List<Digest, PAYLOADS>,
    /// The payloads that this member requests from others, and when it does so again.
    missing: Map<Digest, (), PAYLOADS>,
    asking: Retry,
    /// When to look after the primary and the state that is fetched, if this member waits for either.
    looks_at: Option<Instant>,
    /// This member's last status. A repetition has the same signature.
    status: Option<Checked<Signed<Message, P>>>,
    /// While this is set, a primary proposes only in [`release`](Self::release).
    pub gathers: bool,
    /// What each member was sent lately because it had asked for it.
    served: Map<Slot, Served, { MOST.members }>,
    #[cfg(feature = "alloc")]
    transfers: chunks::Transfers,
}

impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    /// A member around a new machine. After a restart, replay its records and [resume](Self::resume) it.
    ///
    /// # Errors
    /// If the council's timeout is too short for a failure detector.
    pub fn new(council: Council<S>, sizes: Sizes) -> Result<Self, detector::ConfigError> {
        let config = council.pbft().config().clone();
        let mut member = Self::around(council, &config, detector(&config)?, sizes);
        member.give_shares();
        Ok(member)
    }

    pub(crate) fn give_shares(&mut self) {
        self.vault.give_shares(self.council.pbft().config().members);
    }

    /// For a member that is made in its place. [`give_shares`](Self::give_shares) completes it there.
    #[inline(always)]
    pub(crate) fn around(
        council: Council<S>,
        config: &crate::pbft::Config,
        detector: detector::Config,
        sizes: Sizes,
    ) -> Self {
        Self {
            detector: Detector::checked(detector),
            pinged: Members::NONE,
            vault: Vault::without_shares(config),
            council,
            sizes,
            payloads: Map::new(),
            logged: 0,
            imaged: 0,
            requests: Map::new(),
            overflow: Overflow::new(),
            executed: Executed::default(),
            states: Map::new(),
            wanted: List::new(),
            missing: Map::new(),
            asking: Retry::between(config.resend, config.timeout.divided(2)),
            looks_at: None,
            status: None,
            gathers: false,
            served: Map::new(),
            #[cfg(feature = "alloc")]
            transfers: chunks::Transfers::default(),
        }
    }

    /// Frees the memory that only a member with work needs.
    pub fn shrink(&mut self) {
        self.forget_requests();
        self.requests.shrink();
        self.vault.shrink();
        self.council.pool.shrink();
        self.council.pbft.shrink();
        self.council.committed.shrink();
        self.states.values_mut().for_each(|it| it.1.shrink());
    }

    /// Takes the first step, and continues what was under way before a restart.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub fn begin(&mut self, now: Now, host: &mut impl Host<S, P, Q>) {
        self.council.pbft.ask_first();
        self.sign_view_change(host.signer());
        self.feed(now, Input::Tick, host);
        if let Some(new_view) = self.vault.new_view().map(|it| it.alone()) {
            self.feed_new_view(now, &new_view, host);
        }
        let newest = self.states.values().next_back().map(|it| it.0);
        if let Some(checkpoint) = newest {
            self.feed(now, Input::Stored(checkpoint), host);
        }
        // Only now: the new-view message says which payloads are still needed.
        self.make_room(host);
    }

    /// When to call [`tick`](Self::tick). A machine that has stopped has no deadline.
    pub fn deadline(&self) -> Option<Instant> {
        let machine = self.council.deadline()?;
        let all = [self.detector.deadline(), self.payloads_due(), self.looks_at];
        Some(all.into_iter().flatten().fold(machine, Instant::min))
    }

    /// Handles the passing of time.
    pub fn tick(&mut self, now: Now, host: &mut impl Host<S, P, Q>) {
        self.feed(now, Input::Tick, host);
        self.check_primary(now, host);
        let timeout = self.council.pbft().config().timeout;
        // A member that has not asked for this long no longer lacks anything.
        self.served.retain(|_, it| now.mono < it.last().after(timeout.times(PATIENCE)));
        if self.payloads_due().is_some_and(|at| now.mono >= at) {
            self.repeat_missing(now, host);
        }
        if self.looks_at.take_if(|at| now.mono >= *at).is_some() {
            self.request_states(now, host);
        }
        self.plan_look(now);
    }

    /// The failure detector must begin to watch a primary soon, however rare the statuses have become.
    fn plan_look(&mut self, now: Now) {
        let pbft = self.council.pbft();
        if pbft.waits_for_primary() || self.council.fetching().next().is_some() {
            self.looks_at.get_or_insert(now.mono.after(pbft.config().resend));
        }
    }

    /// Makes the next tick leave the view.
    pub fn end_turn(&mut self) {
        self.council.end_turn();
    }

    /// The last state of a council that [has ended](Council::has_ended), with its proof.
    #[must_use]
    pub fn last_state(&self) -> Option<(&SignedStable<P>, &[u8])> {
        let is_last =
            |it: &(&SignedStable<P>, _)| it.0.stable.checkpoint.index == self.council.executed();
        self.stable_state().filter(|it| self.council.has_ended() && is_last(it))
    }

    /// The state at the stable checkpoint, with its proof.
    pub fn stable_state(&self) -> Option<(&SignedStable<P>, &[u8])> {
        let stable = self.vault.stable()?;
        let (checkpoint, bytes) = self.states.get(&stable.stable.checkpoint.index)?;
        (*checkpoint == stable.stable.checkpoint).then_some((stable, bytes))
    }

    /// The machine.
    #[must_use]
    pub const fn council(&self) -> &Council<S> {
        &self.council
    }

    /// The stored signatures.
    #[must_use]
    pub const fn vault(&self) -> &Vault<P> {
        &self.vault
    }

    /// How many payloads and how many states are held. At most [`most_held`](Self::most_held).
    #[must_use]
    pub fn held(&self) -> [usize; 2] {
        [self.payloads.len(), self.states.len()]
    }

    /// The most payloads and the most states that are held, whatever others send. Payloads: four windows or,
    /// if that is more, one window for each member, which may claim them, and two more. States: those of one
    /// window, one before it, and one for each member that fetches one.
    #[must_use]
    pub fn most_held(&self) -> [usize; 2] {
        let config = self.council.pbft().config();
        let (slots, interval) = (config.slots as usize, config.interval.max(1) as usize);
        let states = slots.div_ceil(interval).saturating_add(config.members.len());
        let windows = WINDOWS.max(config.members.len().saturating_add(2));
        [windows.saturating_mul(slots), states.saturating_add(1)]
    }

    const fn me(&self) -> Slot {
        self.council.pbft().config().me
    }

    /// The other members. A client's request comes under a slot that none of them has.
    pub const fn others(&self) -> Members {
        self.council.pbft().config().members.without(self.me())
    }
}
