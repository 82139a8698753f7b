//! The member: the PBFT machine, and the signatures, payloads and states that its host keeps for it.

mod detection;
mod executed;
mod health;
mod input;
mod joining;
mod output;
mod overflow;
mod quota;
mod rules;
mod seen;
mod sifting;
mod states;
mod step;

pub(crate) use detection::detector;
pub(crate) use executed::Executed;
pub(super) use joining::QUESTION;
pub(super) use rules::RULES;
pub(crate) use seen::Seen;
pub(super) use states::Part;

use super::wire::Packet;
use crate::group::agreement::Agreement;
use crate::observer::{Durations, EventLog};
use crate::service::Service;
use crate::service::rules::Policy;
use crate::signing::{Accusation, Reply, Request, Signed, SignedStable, Signer, Vault, Verifier};
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::council::{Done, Task};
use crate::storage::records::Outbox;
use joining::Joining;
use quorate::Event;
use quorate::council::{Council, Input};
use quorate::id::{ClientId, Digest, Index, Members, Slot};
use quorate::machine::Machine;
use quorate::membership::Detector;
use quorate::pbft::{self, Checkpoint, Message};
use quorate::time::{Instant, Now};
use quota::{Quota, Served};
use states::Fetch;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};
use step::Out;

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

/// A member of a Byzantine group, without IO.
pub struct Member<S: Service> {
    council: Council<S>,
    detector: Detector,
    me: Slot,
    signer: Arc<Signer>,
    verifier: Arc<Verifier>,
    vault: Vault,
    /// The payloads by digest, each with the highest position at which it was proposed.
    payloads: SortedMap<Digest, (Index, Vec<u8>)>,
    /// How many payloads were written to the log since its last full image.
    logged: usize,
    /// The newest waiting request of each client, with the digest by which the machine knows it.
    requests: SortedMap<ClientId, (Digest, Request)>,
    /// Which request was executed under each number of a client.
    executed: Executed,
    /// The requests of the position that was executed in the current step.
    current: Vec<Request>,
    /// The names of those among them whose replies may share a signature.
    sharing: SortedSet<Digest>,
    /// The last reply to each client.
    replies: SortedMap<ClientId, Arc<Reply>>,
    /// The states from the last but one stable checkpoint on, durable or being written, for members that lack
    /// one. Also older ones that were just sent to a member.
    states: SortedMap<Index, (Checkpoint, Vec<u8>)>,
    /// The payloads that the machine has asked for since the last step.
    wanted: Vec<Digest>,
    /// The payloads that this member does not have and requests from others.
    missing: SortedSet<Digest>,
    /// When they were last requested.
    asked_at: Instant,
    /// Set while more packets are about to be handled. The primary proposes after the last one.
    hears_more: bool,
    /// Set if it proposes only when its host says so.
    pub(crate) gathers: bool,
    /// Whether its host sends a reply with this result. The others get no signature.
    pub(crate) is_sent: fn(ClientId, &[u8]) -> bool,
    /// Whether the request with this number can have no effect any more, so that no member orders it.
    pub(crate) is_outdated: fn(&S, ClientId, u64) -> bool,
    /// The digest of the backup with which this council began, if it did.
    pub(crate) origin: Option<Digest>,
    /// What each member was sent lately because it had asked for it.
    served: SortedMap<Slot, Served>,
    /// How much each client was sent lately in reply to stale reads.
    stale: SortedMap<ClientId, Quota>,
    /// The newest vote of each other member. This field and the next two have locks only because [`sift`](Self::sift) takes `&self`.
    votes: Mutex<SortedMap<Slot, Signed<Message>>>,
    seen: Mutex<Seen>,
    records: Mutex<Outbox>,
    /// Set until a member whose log was empty takes part.
    joining: Option<Joining<S>>,
    has_lost_disk: bool,
    /// The state that is being fetched in parts.
    fetch: Option<Fetch>,
    /// The members that have sent a wrong state, or one too slowly.
    slow: Members,
    /// The members that were proved to lie before this start.
    convicted: Members,
    agreement: Agreement,
    counters: EventLog,
    /// How often it has sent a vote to one member that may have lacked it.
    resent: u64,
    overflow: overflow::Overflow<S>,
    health: health::Health,
    /// Tells its store whether states and images may be [appended](crate::storage::council).
    pub(crate) appends: Arc<AtomicBool>,
    /// How long writes take.
    syncs: Arc<Durations>,
}

impl<S: Service> std::fmt::Debug for Member<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Member({:?}, view {})", self.me, self.council.pbft().view())
    }
}

/// What a member has read from its disk, beside the machine.
pub(crate) struct Recovered {
    pub(crate) vault: Vault,
    pub(crate) payloads: SortedMap<Digest, (Index, Vec<u8>)>,
    pub(crate) states: SortedMap<Index, (Checkpoint, Vec<u8>)>,
    pub(crate) executed: Executed,
    pub(crate) is_log_empty: bool,
    pub(crate) syncs: Arc<Durations>,
}

impl<S: Service> Member<S> {
    pub(crate) fn new(
        council: Council<S>,
        detector: Detector,
        signer: Arc<Signer>,
        verifier: Arc<Verifier>,
        recovered: Recovered,
    ) -> Self {
        let Recovered { vault, payloads, states, mut executed, is_log_empty, syncs } = recovered;
        executed.follow(council.clients());
        verifier.follow_rules(council.state().rules_number());
        Self {
            me: council.pbft().config().me,
            agreement: Agreement::new(council.pbft().config().me, Policy::default()),
            council,
            detector,
            signer,
            verifier,
            vault,
            logged: payloads.len(),
            payloads,
            requests: SortedMap::new(),
            executed,
            current: Vec::new(),
            sharing: SortedSet::new(),
            replies: SortedMap::new(),
            states,
            wanted: Vec::new(),
            missing: SortedSet::new(),
            asked_at: Instant::ORIGIN,
            hears_more: false,
            gathers: false,
            is_sent: |_, _| true,
            is_outdated: |_, _, _| false,
            origin: None,
            served: SortedMap::new(),
            stale: SortedMap::new(),
            votes: Mutex::default(),
            seen: Mutex::default(),
            records: Mutex::default(),
            joining: is_log_empty.then(Joining::new),
            has_lost_disk: false,
            fetch: None,
            slow: Members::NONE,
            convicted: Members::NONE,
            counters: EventLog::default(),
            resent: 0,
            overflow: overflow::Overflow::new(),
            health: health::Health::default(),
            appends: Arc::default(),
            syncs,
        }
    }

    /// Also counts these members as proved to lie.
    pub(crate) fn with_convicted(self, convicted: Members) -> Self {
        Self { convicted, ..self }
    }

    /// The same member, which puts its records there.
    pub(crate) fn with_records(self, records: Outbox) -> Self {
        Self { records: Mutex::new(records), ..self }
    }

    /// Where the member puts its records.
    pub(crate) fn records(&mut self) -> &mut Outbox {
        self.records.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// Remembers these messages as proofs that their members have taken part.
    pub(crate) fn with_seen(self, seen: Seen) -> Self {
        Self { seen: Mutex::new(seen), ..self }
    }

    /// The other members that are proved to lie.
    #[must_use]
    pub fn accused(&self) -> Members {
        self.convicted.and(self.council.pbft().accused())
    }

    /// The counters of the machine's events, by name.
    pub(super) fn counters(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.counters.figures()
    }

    /// What its work has cost so far, by name.
    pub(crate) fn costs(&self) -> [(&'static str, u64); 3] {
        [
            ("signatures_made", self.signer.made()),
            ("signatures_checked", self.verifier.checks().made),
            ("votes_resent", self.resent),
        ]
    }

    pub(super) fn syncs(&self) -> &Durations {
        &self.syncs
    }

    /// Starts the member: takes the first step, and continues what was under way before a restart. If the log is
    /// empty, the member first asks the others whether it has taken part before.
    pub fn wake(&mut self, now: Now, effects: &mut Vec<Effect>) {
        self.watch(now, effects);
        if self.joining.is_some() {
            self.ask_to_join(now, effects);
        } else {
            self.begin(now, effects);
        }
    }

    fn begin(&mut self, now: Now, effects: &mut Vec<Effect>) {
        self.write_keys(effects);
        self.sign_view_change();
        self.feed(now, Input::Tick, effects);
        if let Some(new_view) = self.vault.new_view().cloned() {
            self.feed(now, Input::NewView(new_view.verified()), effects);
        }
        if let Some((checkpoint, _)) = self.states.last_key_value().map(|it| it.1) {
            let checkpoint = *checkpoint;
            self.feed(now, Input::Stored(checkpoint), effects);
        }
        // Only now: the new-view message says which payloads are still needed.
        self.make_room(effects);
    }

    /// Whether the log is empty although this member has voted before. The member has stopped. Its disk was lost
    /// or exchanged, and it must not take part with its old key.
    #[must_use]
    pub const fn has_lost_disk(&self) -> bool {
        self.has_lost_disk
    }

    /// The last state of a council that [has ended](Council::has_ended), with its proof.
    #[must_use]
    pub(crate) fn last_state(&self) -> Option<(&SignedStable, &[u8])> {
        let is_last =
            |it: &(&SignedStable, _)| it.0.stable.checkpoint.index == self.council.executed();
        self.stable_state().filter(|it| self.council.has_ended() && is_last(it))
    }

    /// The state at the stable checkpoint, with its proof.
    pub(crate) fn stable_state(&self) -> Option<(&SignedStable, &[u8])> {
        let stable = self.vault.stable()?;
        let (checkpoint, bytes) = self.states.get(&stable.stable.checkpoint.index)?;
        (*checkpoint == stable.stable.checkpoint).then_some((stable, bytes))
    }

    /// Whether the log is empty and the member waits for the answers of the others.
    #[must_use]
    pub const fn is_joining(&self) -> bool {
        self.joining.is_some()
    }

    /// The machine.
    #[must_use]
    pub const fn council(&self) -> &Council<S> {
        &self.council
    }

    /// The stored signatures.
    #[must_use]
    pub const fn vault(&self) -> &Vault {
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

    /// The verifier of this member, for use on any thread.
    #[must_use]
    pub fn verifier(&self) -> Arc<Verifier> {
        Arc::clone(&self.verifier)
    }

    /// The signer of this member.
    #[must_use]
    pub fn signer(&self) -> Arc<Signer> {
        Arc::clone(&self.signer)
    }

    /// When to call [`tick`](Self::tick).
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        if let Some(joining) = &self.joining {
            let pause = self.council.pbft().config().resend;
            return Some(joining.asked_at().after(pause)).filter(|_| !self.has_lost_disk);
        }
        // A machine that has stopped has no deadline.
        let council = self.council.deadline()?;
        self.detector.deadline().into_iter().chain(self.agreement.deadline()).chain([council]).min()
    }

    /// Handles the passing of time.
    pub fn tick(&mut self, now: Now, effects: &mut Vec<Effect>) {
        if self.joining.is_some() {
            if self.deadline().is_some_and(|at| now.mono >= at) {
                self.ask_to_join(now, effects);
            }
            return self.join(now, effects);
        }
        self.feed(now, Input::Tick, effects);
        self.check_primary(now, effects);
        self.follow_rules(now, effects);
        let config = self.council.pbft().config();
        let (pause, timeout) = (config.resend, config.timeout);
        // A member that has not asked for this long no longer lacks anything.
        self.served.retain(|_, it| now.mono < it.last().after(timeout));
        if now.mono >= self.asked_at.after(pause) {
            self.request_missing(now, effects);
        }
    }

    /// Reports to the machine what has become durable.
    pub fn done(&mut self, now: Now, done: Done, effects: &mut Vec<Effect>) {
        let input = match done {
            Done::Persisted(receipt) => Input::Persisted(receipt),
            Done::Stored(checkpoint) => Input::Stored(checkpoint),
        };
        self.feed(now, input, effects);
    }

    /// Reports to the machine that the disk has failed. It stops for good.
    pub fn disk_failed(&mut self, now: Now, effects: &mut Vec<Effect>) {
        self.feed(now, Input::PersistFailed, effects);
    }

    /// The number of a client's request, if one waits.
    pub(crate) fn waiting_request(&self, client: ClientId) -> Option<u64> {
        self.requests
            .get(&client)
            .filter(|it| self.council.is_waiting(it.0))
            .map(|it| it.1.sequence)
    }

    /// Drops the request of a client, because it is outdated or the client's key has changed.
    pub(crate) fn drop_request(&mut self, now: Now, client: ClientId, effects: &mut Vec<Effect>) {
        self.requests.remove(&client);
        self.overflow.remove(client);
        let mut out = Out::default();
        // Only a machine that has stopped refuses this.
        let _ = self.council.drop_request(now, client, &mut out.collect());
        self.take_events(&mut out, effects);
        self.perform_all(now, out.outputs, effects);
    }
}

/// How many windows of payloads are held before any are removed. Beside those that the machine works on,
/// there are payloads that were voted for in earlier views, and members may still claim them.
const WINDOWS: usize = 4;

/// Replaces each packet that a member sends by any number of others: makes a faulty member for demonstrations and tests.
pub type PacketRewriter =
    Box<dyn FnMut(Members, Arc<Packet>) -> Vec<(Members, Arc<Packet>)> + Send>;
