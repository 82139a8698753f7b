//! PBFT, Practical Byzantine Fault Tolerance, with view changes (Castro and Liskov, OSDI 1999; the
//! version with signatures).
//!
//! It orders values among `n` members of which at most `f = floor((n-1)/3)` are faulty, and may
//! break the protocol in any way. In each view one member, the primary, proposes; the others are
//! backups. A quorum has `floor((n+f)/2) + 1` members, so any two quorums share a correct one (see
//! [`quorum`](crate::quorum)).
//!
//! The state machine has neither payloads nor keys. It orders 32-byte digests; the host stores the
//! payloads, and signs and verifies messages.
//!
//! **State**: the view; the [`Stable`] checkpoint; a window of positions above it, each with its
//! proposal, the votes of this view, and the newest prepared certificate; the positions up to which
//! this member has voted, prepared and committed; the newest view-change message and checkpoint of
//! each member; the waiting client requests; how many writes are durable.
//!
//! **Inputs** ([`Input`]): among others, messages whose signatures the host has verified.
//!
//! **Outputs** ([`Output`]): among others, messages for the host to sign and send.
//!
//! **Rules**
//!
//! - The primary's `Prepare` vote is its proposal (the paper's pre-prepare). So each member has one
//!   vote for each position and phase. See `ordering::on_vote`.
//! - A member votes in order of positions. It votes only for a payload that it has stored and a
//!   stamp that its clock allows. See `ordering::vote`, `stamps`.
//! - A value is prepared when a quorum has sent `Prepare` votes for it in one view. See
//!   `ordering::prepare`.
//! - A value is committed when a quorum has sent `Commit` votes for it in one view. See
//!   `ordering::commit`.
//! - A message is sent only when the write that it depends on is durable. After a restart a member
//!   sends the same messages again. See `ordering`, [`durability`].
//! - A checkpoint is stable when a quorum has signed the same state. See
//!   `checkpoint::count_checkpoints`.
//! - A member leaves a view when a request or the new view itself takes too long, when the host
//!   suspects the primary, when the primary contradicts itself or has led for its full turn, or
//!   when `f + 1` members want a later view. See `view_change`.
//! - Each member computes with [`select`] how a view starts, from the view-change messages of a
//!   quorum. See `new_view`, `view_change::on_new_view`.
//! - The primary begins a view only with certificates whose payloads are available. See
//!   `view_change::new_view_quorum`.
//! - Two contradicting messages of one member are reported as evidence against it. See
//!   [`Evidence`].
//! - Members send their status after each change, and the others retransmit what they lack. An idle
//!   group is silent. See `status`, `pace` and `copies`.
//!
//! **Bounds**: with `n` members and a window of `W` positions, a member stores the votes of each
//! member at each position, and one view-change message (with at most `W` certificates) and one
//! checkpoint of each member. So its memory is `O(n · W)`, whatever other members send.
//!
//! # What the host must do
//!
//! | duty | otherwise |
//! |---|---|
//! | Sign each [`Statement`] in its [`Scope`]. Verify every signature before [`Verified::attest`], also in certificates. | One liar speaks for a quorum. |
//! | Write in order, and sync before [`Input::Persisted`]. Replay every write after a restart, with a new [`Config::boot`]. | The member contradicts itself, as one of the `f` liars. |
//! | Never start a member from an erased or older disk. | The same. |
//! | Store the signatures that a write names. | The member cannot prove its view-change message. |
//! | Store the new-view message, and give it again after a restart. | Unless a peer sends it, the member leaves the view after a timeout. |
//! | Check and sync a payload before saying that it is here. Fetch and serve payloads and states. | Committed values cannot be executed. |
//! | Give [`Input::Checkpointed`] after every interval. | The window fills, and ordering stops. |
//! | Give [`Input::Request`] and [`Input::Executed`], and tick at the [deadline](crate::Machine::deadline). | A silent primary stays, or a correct one is replaced. |
//!
//! `examples/view_change.rs` replaces a silent primary.
//!
//! # Reasons
//!
//! - A quorum is `floor((n + f) / 2) + 1`, with `f = floor((n - 1) / 3)`. It is not `2f + 1`: with five members, two quorums of that
//!   size can share the lying member alone. Signers are a set, so no member counts twice.
//! - The primary's vote is its proposal. The paper has two statements; with one, two contradicting votes are always a proof.
//! - A view-change message does not change once its view was left. It follows from what was on disk before, and is the same to the
//!   last bit after a restart: two different ones would be a contradiction.
//! - A view begins with one quorum of view-change messages. A member's status names them. A member that began with others answers
//!   with the primary's signed message, and the primary is accused.
//! - A primary counts a view-change message only if it holds the payloads that the message claims, or if `f + 1` members claim them.
//!   A liar could otherwise claim a value whose payload no correct member has.
//! - Evidence of a lie is the two strings of bytes that the liar has signed, not the messages. So a third party needs the public keys
//!   and no code of this library, and the format does not change with the messages.
//! - A member without a clock votes for a new timestamp only after `f + 1` others did. One of them is correct.
//! - One primary leads for a limited time, so a primary that is just fast enough to avoid a view change slows the group for its
//!   turn only.
//! - A member sends votes again only to one that stands still (`src/pbft/status.rs`). Under load, copies of queued votes would add to the load.
//!
//! **Rejected designs**
//!
//! - *Ed25519 without the cofactor, as most libraries check it.* Batch and single verification can then disagree about signatures
//!   made for that purpose (Chalkias, Garillot and Nikolaenko, *Taming the Many EdDSAs*, 2020). The rules of ZIP 215 exclude that.
//! - *Unordered reads from a quorum.* They can stop ordered operations (Berger, Reiser and Bessani, 2021). A read takes a place in the
//!   order, or is marked as stale.
//! - *A fast path, or execution before the decision.* Zyzzyva's and FaB's lost safety or progress in a view change (Abraham et al.,
//!   *Revisiting Fast Practical Byzantine Fault Tolerance*, 2017).
//! - *Keeping messages of later views.* Bounding them for each sender takes more code than sending them again when asked.

mod checkpoint;
mod config;
mod copies;
pub mod durability;
mod encoding;
pub mod evidence;
mod input;
mod message;
mod new_view;
mod ordering;
mod output;
#[cfg(feature = "alloc")]
mod owned;
mod pace;
mod payloads;
mod requests;
mod stamps;
pub mod statement;
mod status;
mod step;
mod view_change;
mod votes;
mod window;

pub use config::{Config, ConfigError, Tolerance};
pub use durability::{Receipt, Write};
pub use evidence::Evidence;
pub use input::Input;
pub use message::{
    Checkpoint, Claims, Message, NewView, Phase, Prepared, Stable, Status, Value, Verified,
    ViewChange, Vote, is_quorum,
};
pub use new_view::{Beginning, select};
pub use output::Output;
#[cfg(feature = "alloc")]
pub use owned::OwnedInput;
pub(crate) use stamps::{Known, MOST_STAMPS, Reach};
pub use statement::{CLIENT, Scope, Statement};

use crate::bounded::List;
use crate::event::{Event, Stopped};
use crate::hlc::Stamp;
use crate::id::{Index, Members, Slot, View};
use crate::limits::MOST;
use crate::machine::Outbox;
use crate::time::{Instant, Span, Wall};
use durability::Disk;
use pace::Pace;
use requests::Requests;
use status::Heard;
use window::Window;

/// Whether the present view has begun for this member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum ViewState {
    /// This member has left all earlier views and waits for the new-view message.
    Changing,
    /// The view has begun.
    Active,
    /// The view had begun before a restart. This member waits one timeout for its new-view message.
    Restored,
}

/// What this member has already sent or reported, so that it does so only once.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Announced {
    /// The positions up to which the `Prepare` and the `Commit` votes of this view were sent.
    voted: Index,
    prepared: Index,
    /// Whether the view-change or new-view message of this view was sent.
    view: bool,
    /// The last position whose payload was requested.
    payload_requested: Index,
    /// The last position whose stamp was reported as too early.
    stamp_rejected: Index,
    /// The positions of the last checkpoint sent, and of the last one reported as diverged.
    checkpoint: Index,
    diverged: Index,
    /// The members reported as faulty.
    accused: Members,
}

/// A member of a PBFT group.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Pbft {
    config: Config,
    now: Instant,
    wall: Option<Wall>,
    reach: Option<Reach>,
    /// Whether the state measures time by the stamps. See `stamps`.
    measures_time: bool,
    /// Whether it never looks at them.
    ignores_time: bool,
    view: View,
    view_state: ViewState,
    /// The number of the write that left for or entered the present view.
    view_write: u64,
    /// The last position whose value the new-view message determines, or the stable checkpoint's
    /// position if that is later.
    opened: Index,
    /// The members whose view-change messages are in the new-view message of the present view.
    begun_by: Members,
    stable: Stable,
    window: Window,
    /// The last position that this member proposed as primary.
    proposed: Index,
    voted: Index,
    prepared: Index,
    committed: Index,
    /// The highest stamp that the new-view message determines or that this member voted for in this
    /// view.
    stamped: Stamp,
    /// Each member's newest view-change message.
    view_changes: List<(Slot, ViewChange), { MOST.members }>,
    /// The members whose newest view-change message names only payloads that are available.
    supplied: Members,
    /// Each member's newest checkpoint above the stable one.
    checkpoints: List<(Slot, Checkpoint), { MOST.members }>,
    /// A stable checkpoint that this member has not reached yet.
    stable_ahead: Option<Stable>,
    requests: Requests,
    /// The number of views in a row without progress. Each doubles the timeout. A commit lowers the number.
    failed_views: u8,
    /// The time by which the present view must have begun. Set once a quorum has left all earlier
    /// views, and after a restart.
    new_view_due: Option<Instant>,
    /// When the turn of the present primary ends. Set with the first value that it gets committed.
    turn_ends: Option<Instant>,
    pace: Pace,
    /// When this member's status last changed, or it last voted.
    advanced_at: Instant,
    /// Whether it sends a probe before it retransmits. See `copies`.
    asks_first: bool,
    /// The last status of each other member.
    heard: List<Heard, { MOST.members }>,
    /// The position of the newest state that the host has.
    stored: Index,
    disk: Disk,
    announced: Announced,
    stopped: Option<Stopped>,
}

pub(crate) fn primary_among(members: Members, view: View) -> Option<Slot> {
    let turn = view.number().checked_rem(members.len() as u64)?;
    members.iter().nth(usize::try_from(turn).ok()?)
}

impl Pbft {
    /// Creates a member at the start of its group. After a restart, first restore its state: call
    /// [`replay`](Pbft::replay) with each stored record, in the order of writing, before the first
    /// step. Then give the stored new-view message as [`Input::NewView`]. A member that gets
    /// it neither from its host nor from another member leaves the view after one timeout.
    ///
    /// # Errors
    /// [`ConfigError`] if the configuration is invalid.
    pub fn new(config: Config) -> Result<Self, ConfigError> {
        config.check()?;
        Ok(Self::checked(config))
    }

    #[cfg_attr(not(feature = "alloc"), inline(always))]
    pub(crate) fn checked(config: Config) -> Self {
        let low = config.floor.index;
        Self {
            now: Instant::ORIGIN,
            wall: None,
            reach: None,
            measures_time: false,
            ignores_time: false,
            view: View::ZERO,
            view_state: ViewState::Active,
            view_write: 0,
            opened: low,
            begun_by: Members::NONE,
            stable: Stable { checkpoint: config.floor, signers: Members::NONE },
            window: Window::new(low, config.slots),
            proposed: low,
            voted: low,
            prepared: low,
            committed: low,
            stamped: config.floor.stamp,
            view_changes: List::new(),
            supplied: Members::NONE,
            checkpoints: List::new(),
            stable_ahead: None,
            requests: Requests::new(),
            failed_views: 0,
            new_view_due: None,
            turn_ends: None,
            pace: Pace::new(&config),
            advanced_at: Instant::ORIGIN,
            asks_first: false,
            heard: List::new(),
            stored: low,
            disk: Disk::new(config.boot),
            announced: Announced {
                voted: low,
                prepared: low,
                view: true,
                payload_requested: low,
                stamp_rejected: low,
                checkpoint: low,
                diverged: low,
                accused: Members::NONE,
            },
            stopped: None,
            config,
        }
    }

    /// The view that this member is in or wants to enter.
    #[must_use]
    pub const fn view(&self) -> View {
        self.view
    }

    /// Whether the view has begun for this member.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.view_state == ViewState::Active
    }

    /// The members whose view-change messages are in the new-view message of the present view. It
    /// is empty in view 0, and until the view has begun. The primary must send all members the same
    /// message, so this set must be equal at all of them.
    #[must_use]
    pub const fn begun_by(&self) -> Members {
        self.begun_by
    }

    /// The primary of the present view.
    #[must_use]
    pub fn primary(&self) -> Slot {
        self.primary_of(self.view)
    }

    /// The primary of a view. The members take turns in the order of their slots.
    #[must_use]
    pub fn primary_of(&self, view: View) -> Slot {
        primary_among(self.config.members, view).unwrap_or(self.config.me)
    }

    /// Whether this member is the primary of a view that has begun.
    #[must_use]
    pub fn leads(&self) -> bool {
        self.is_active() && self.primary() == self.config.me
    }

    /// The newest stable checkpoint.
    #[must_use]
    pub const fn stable(&self) -> Stable {
        self.stable
    }

    /// The last position up to which everything is committed, as far as this member knows.
    #[must_use]
    pub const fn committed(&self) -> Index {
        self.committed
    }

    /// The last position that this member has voted for in this view.
    #[must_use]
    pub const fn voted(&self) -> Index {
        self.voted
    }

    /// The last position that this member proposed in this view, or that the new-view message
    /// determines.
    #[must_use]
    pub const fn proposed(&self) -> Index {
        self.proposed
    }

    /// The last position whose value the new-view message determines, or the stable checkpoint's
    /// position if that is later.
    #[must_use]
    pub const fn opened(&self) -> Index {
        self.opened
    }

    /// The highest stamp that the new-view message determines or that this member has voted for in
    /// this view. A new proposal must have a higher one.
    #[must_use]
    pub const fn stamped(&self) -> Stamp {
        self.stamped
    }

    /// Whether this member would accept [`Input::Propose`] with a valid value: it is the primary,
    /// the view has begun, and the window has room.
    #[must_use]
    pub fn may_propose(&self) -> bool {
        self.stopped.is_none() && self.leads() && self.proposed < self.window.high()
    }

    /// Whether a position is between the low and the high watermark.
    #[must_use]
    pub const fn is_in_window(&self, index: Index) -> bool {
        self.window.low().number() < index.number() && index.number() <= self.window.high().number()
    }

    /// The high watermark: the highest position that this member works on.
    #[must_use]
    pub const fn high(&self) -> Index {
        self.window.high()
    }

    /// The configuration.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// Why this member has stopped for good, if it has.
    #[must_use]
    pub const fn stopped(&self) -> Option<Stopped> {
        self.stopped
    }

    /// The members that this member has evidence against.
    #[must_use]
    pub const fn accused(&self) -> Members {
        self.announced.accused
    }

    /// The view-change messages that this member, as the primary, puts into the new-view message:
    /// those of the lowest slots that make a quorum. The host must sign and store the new-view
    /// message in the step that outputs [`Write::Entered`], because messages that arrive later may
    /// change this list.
    pub fn chosen(&self) -> impl Iterator<Item = &(Slot, ViewChange)> + Clone {
        let chosen = self.new_view_quorum();
        self.view_changes.iter().filter(move |it| chosen.contains(it.0) && it.1.view == self.view)
    }

    /// Lets the primary's turn be over now.
    pub(crate) fn end_turn(&mut self) {
        if self.is_active() {
            self.turn_ends = Some(self.now);
        }
    }

    /// All members but this one.
    fn others(&self) -> Members {
        self.config.members.without(self.config.me)
    }

    /// The present timeout: it doubles with each view without progress.
    fn timeout(&self) -> Span {
        self.timeout_after(self.failed_views)
    }

    fn timeout_after(&self, failed_views: u8) -> Span {
        self.config.timeout.times(1 << failed_views.min(6))
    }

    /// Outputs a record for the disk, and returns the number of the write.
    fn write<X: Outbox<Output> + ?Sized>(&mut self, write: Write, out: &mut X) -> u64 {
        let receipt = self.disk.write();
        out.push(Output::Persist { receipt, write });
        self.disk.last_written()
    }

    /// Stops for good: this member sends nothing more.
    fn stop<X: Outbox<Output> + ?Sized>(&mut self, why: Stopped, out: &mut X) {
        self.stopped = Some(why);
        out.event(Event::Stopped { why });
    }
}
