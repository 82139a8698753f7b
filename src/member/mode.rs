//! What differs between the kinds of members, and what each kind may use in a step.

use super::backup::{BackUp, Origin};
use super::buffers::{Buffers, Encoding, Spare};
use super::encoded::{Command, Encoded};
use super::frames::Fragment;
use super::journal::{Journal, Written};
use super::records::{Kind, Records};
use super::requests::{Caller, MemberList, NeedEnd, Reply};
use super::waiting::Waiting;
use super::{Config, ConfigError, Keys, Output, RecoverError, State, Status, Stop};
use crate::bounded::List;
use crate::codec::Malformed;
use crate::event::Event;
use crate::id::{EntryId, Incarnation, NodeId, Slot};
use crate::limits::MOST;
use crate::machine::Refused;
use crate::replica::{self, Replica};
use crate::rng::Rng;
use crate::rules::RulesNumber;
use crate::rules::agreement::HeldBy;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

/// The protocols of a member: [`Raft`](super::Raft), [`Hybrid`](super::Hybrid), or one of them in [`Merging`](super::Merging). A program
/// links only those that it names. No other type can have this trait.
#[expect(private_bounds, reason = "this seals the trait")]
pub trait Mode: Drive<<Self as Mode>::State, <Self as Mode>::Keys> {
    /// The replicated state.
    type State: State;
    /// The member's keys.
    type Keys: Keys;
}

pub(super) type CommandOf<M> = <<M as Mode>::State as StateMachine>::Command;
pub(super) type ResponseOf<M> = <<M as Mode>::State as StateMachine>::Response;

/// The formats of the files: up to rules 7, and from rules 8 on.
pub(super) const FIRST_FORMAT: u8 = 1;
pub(super) const FORMAT: u8 = 2;
/// The bit of [`Drive::NUMBER`] that says that members merge.
pub(super) const MERGES: u8 = 0x80;

/// A message about changes without a quorum, with its sender.
pub(super) type ForMerging<'a> = Option<(Slot, &'a [u8])>;

/// How a member drives its protocols. No method with a context but [`image`](Self::image) is called before the journal is open.
pub(super) trait Drive<S: State, K>: Sized + BackUp<K> {
    /// Names the modes in frames and files.
    const NUMBER: u8;

    /// A digest of the inline capacities on which the replicated state or the messages depend.
    const CAPACITIES: u64;

    /// The most bytes that a snapshot has for each member.
    const MEMBER_IN_SNAPSHOT: usize;

    /// The small parts whose making can fail.
    type Seed;

    /// A message that has come in fragments.
    type Message: core::ops::Deref<Target = [u8]>;

    fn prepare(
        now: Now,
        own: &Own,
        keys: Option<K>,
        records: Records<'_>,
    ) -> Result<Self::Seed, RecoverError>;

    /// A member that has read no log yet. This and the constructors that it calls are always inlined, cannot fail, and borrow nothing
    /// that they make. So the optimiser writes the fields straight to their place, and no empty buffer passes through the stack.
    fn assemble(own: &Own, seed: Self::Seed, state: Encoded<S>) -> Self;

    /// Continues from the records, in place.
    fn recover(&mut self, now: Now, own: &Own, records: Records<'_>) -> Result<(), RecoverError>;

    /// Takes a fragment, and returns the message that it completes.
    fn gather(&mut self, from: NodeId, fragment: Fragment, bytes: &[u8]) -> Option<Self::Message>;
    /// Writes the records from which [`recover`](Self::recover) makes the present state.
    fn image(&mut self, cx: &mut Context<'_>);
    fn synced(&mut self, written: &Written, cx: &mut Context<'_>);

    /// Handles a message of another node.
    fn hear<'a>(
        &mut self,
        from: (NodeId, Run),
        message: &'a [u8],
        cx: &mut Context<'_>,
    ) -> Result<ForMerging<'a>, Malformed>;
    /// Sends what the other member's `hear` returns.
    fn send_for_merging(&self, to: Slot, message: Encoding<'_>, cx: &mut Context<'_>);
    /// Sends what the other member gives to [`proposals::hear`](super::proposals::hear).
    fn send_for_proposals(&self, to: Slot, message: Encoding<'_>, cx: &mut Context<'_>);
    /// Only for settings, and for the [effects](super::effects). Inputs go through [`feed`](Self::feed).
    fn replica_mut(&mut self) -> &mut Replica<Encoded<S>>;
    fn state_mut(&mut self) -> &mut Encoded<S> {
        self.replica_mut().first_state()
    }
    /// Gives the replica requests, a read or a transfer.
    fn feed(
        &mut self,
        input: replica::Input<'_, Command>,
        cx: &mut Context<'_>,
    ) -> Result<(), Refused>;
    /// Removes a node, after its successor has come if it has one.
    fn remove(&mut self, node: NodeId, successor: Option<NodeId>) -> Result<(), Refused>;
    /// Answers a client that follows the members of a hybrid group.
    fn serve_end(&self, _: Caller, _: NeedEnd, _: &mut Context<'_>) {}
    /// Whether there is room for a client's critical command. If not, the mode answers the client.
    fn invite(&mut self, _: Caller, _: &mut Context<'_>) -> bool {
        true
    }
    /// Handles a client's signed request.
    fn take_signed(&mut self, from: Caller, _: &[u8], cx: &mut Context<'_>) {
        cx.reply(from, Reply::Rejected);
    }
    /// Handles a client's query whose answer `f + 1` members must sign.
    fn take_certified_query(&mut self, from: Caller, _: &[u8], cx: &mut Context<'_>) {
        cx.reply(from, Reply::Rejected);
    }
    /// The state with the changes that the log lacks, if there are any.
    fn unmerged(&self) -> Option<&S> {
        None
    }
    /// Handles a client's change without a quorum.
    fn take_unmerged(&mut self, from: Caller, _: &[u8], _is_repeated: bool, cx: &mut Context<'_>) {
        cx.reply(from, Reply::Rejected);
    }
    /// Ends each step: does what is due or has become possible.
    fn settle(&mut self, cx: &mut Context<'_>);
    /// The state at a checkpoint, if the host must encode one; and what the host has made of it.
    #[cfg(feature = "alloc")]
    fn freeze_checkpoint(&mut self) -> Option<super::background::FrozenCheckpoint<S>> {
        None
    }
    #[cfg(feature = "alloc")]
    fn adopt_checkpoint(&mut self, _: crate::group::EncodedCheckpoint) {}
    /// As [`Replica::recall_commit`].
    fn recall_commit(&mut self, entry: EntryId, cx: &mut Context<'_>);

    fn deadline(&self) -> Option<Instant>;
    fn status(&self) -> Status;
    fn replica(&self) -> &Replica<Encoded<S>>;
    fn node_at(&self, slot: Slot) -> Option<NodeId>;
    /// At most so many members have got their slots after the founding, if the mode can tell.
    fn successors(&self) -> Option<usize> {
        None
    }
    /// The nodes that are added, and do not vote yet.
    fn pending(&self) -> List<NodeId, { MOST.members }> {
        List::new()
    }
    /// Whether a council has decided a change of the members, and the next one has not begun here.
    fn is_between_councils(&self) -> bool {
        false
    }
    /// The members that keep the group from the edition of this program.
    fn held_by(&self) -> HeldBy;
    /// Whether the version is about to rise, as far as this member knows.
    fn expects_version(&self) -> bool;
    /// Why the member must not go on with its state.
    fn why_unusable(&self) -> Option<Stop> {
        self.replica().state().why_unusable()
    }
    /// The members for clients, if these may believe one member and the members are not the founders.
    fn member_list(&self, _: &Own) -> Option<MemberList> {
        None
    }
    /// How many requests to submit now. The others wait.
    fn room(&self) -> usize {
        usize::MAX
    }
    fn primary(&self) -> Option<Slot> {
        None
    }
    fn is_degraded(&self) -> bool {
        false
    }
    /// Whether the group seems to have members that this one cannot follow. A liar can cause that while the member knows no leader, so no protocol goes by it.
    fn is_outdated(&self) -> bool {
        false
    }
}

/// Adds capacities to [`Drive::CAPACITIES`]. With an allocator that is zero.
pub(super) const fn capacities(mut digest: u64, mut all: &[usize]) -> u64 {
    while let ([first, rest @ ..], true) = (all, crate::limits::IS_INLINE) {
        (digest, all) = ((digest ^ *first as u64).wrapping_mul(0x0100_0000_01b3), rest);
    }
    digest
}

/// One start of a node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Run {
    /// A random number of the node's files.
    pub(super) incarnation: Incarnation,
    /// How often the node has started with them, this time included.
    pub(super) starts: u64,
    /// A random number of this start.
    pub(super) number: u64,
}

crate::impl_codec!(struct Run { incarnation, starts, number });

/// What does not change while a member runs.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Own {
    pub(super) config: Config,
    pub(super) fingerprint: u64,
    /// That fingerprint with the capacities, and the number of the modes.
    pub(super) group: (u64, u8),
    pub(super) node: NodeId,
    pub(super) run: Run,
    pub(super) origin: Origin,
}

type Head = (u8, (u64, u8), NodeId, Run);

impl Own {
    pub(super) fn new(
        config: Config,
        (node, modes, capacities): (NodeId, u8, u64),
        random: u64,
        records: Records<'_>,
    ) -> Result<Self, RecoverError> {
        if config.degraded.is_some() && modes & MERGES == 0 {
            return Err(ConfigError::Unused.into());
        }
        let fingerprint = config.fingerprint();
        let (group, mut rng) = ((fingerprint ^ capacities, modes), Rng::new(random));
        let (head, origin) = records.last::<(Head, Origin)>(Kind::Head)?.unzip();
        let (incarnation, starts) = match head {
            None => (Incarnation::new(rng.draw() >> 2).next(), 1),
            Some((format, ..)) if ![FIRST_FORMAT, FORMAT].contains(&format) => {
                return Err(RecoverError::Unreadable);
            }
            Some((_, former, ..)) if former != group => return Err(RecoverError::OtherConfig),
            Some((.., owner, _)) if owner != node => return Err(RecoverError::OtherNode(owner)),
            Some((.., run)) => (run.incarnation, run.starts.saturating_add(1)),
        };
        Ok(Self {
            config,
            fingerprint,
            group,
            node,
            run: Run { incarnation, starts, number: rng.draw() ^ starts },
            origin: origin.unwrap_or_default(),
        })
    }

    pub(super) const fn head(&self, format: u8) -> Head {
        (format, self.group, self.node, self.run)
    }
}

/// One step of a member.
pub(super) struct Context<'a> {
    pub(super) now: Now,
    pub(super) own: &'a Own,
    pub(super) journal: &'a mut Journal,
    pub(super) waiting: &'a mut Waiting,
    pub(super) buffers: &'a mut Buffers,
    pub(super) out: &'a mut dyn FnMut(Output) -> Spare,
    /// Whether the step cannot be completed. Nothing leaves the member from then on, so no further seal covers the step's records.
    pub(super) has_halted: bool,
    pub(super) order: super::early::Order,
}

impl Context<'_> {
    pub(super) fn output(&mut self, output: Output) {
        self.lend(output);
    }

    /// The same for an output with bytes. Returns their room, if the host has only borrowed them.
    #[inline]
    pub(super) fn lend(&mut self, output: Output) -> Spare {
        if self.has_halted { Spare::default() } else { (self.out)(output) }
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn event(&mut self, event: Event) {
        self.output(Output::Event(event));
    }

    /// Tells the host of a rules number that has risen since the founding.
    pub(super) fn report_rules(&mut self, risen: Option<RulesNumber>) {
        if let Some(to) = risen.filter(|it| *it > super::config::FIRST_RULES) {
            self.event(Event::RulesRaised { to: to.number() });
        }
    }

    pub(super) fn is_due(&self, deadline: Option<Instant>) -> bool {
        deadline.is_some_and(|at| at <= self.now.mono)
    }
}
