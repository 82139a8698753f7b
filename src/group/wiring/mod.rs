//! What passes between a [`Group`] and the member of its council, and between the groups of two members.
//!
//! A host steps both machines, and asks [`Wiring`] after each step what the other one must hear.

mod gathering;
#[cfg(feature = "alloc")]
mod memory;
mod states;

#[cfg(feature = "alloc")]
pub use memory::{shorten_log, shrink_log};
pub use states::{Place, StateChunk};

use super::{
    Charter, Command, Decree, Fetch, Group, HashFunction, HeldBack, Input, Mode, client_of,
};
use crate::council::member::{CouncilMember, SignedRequest};
use crate::council::{Request, Work};
use crate::id::{ClientId, Index, Members, Slot};
use crate::limits::{BOARD_CHUNK, IS_INLINE, LONGEST_SNAPSHOT, MOST, by_backend};
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span};
use crate::transfer::{Copies, Streams};
use gathering::Closings;

/// The least time between two words about the time in one epoch, unless a member is heard for the first time in it.
const BETWEEN_WORDS: Span = Span::millis(100);

/// For how many copies of a state a member has room. A board whose states are short needs no race between its sources.
const COPIES: usize =
    by_backend(MOST.members, if LONGEST_SNAPSHOT <= BOARD_CHUNK { 1 } else { MOST.members - 1 });

/// The state machine of a council that contains a charter.
pub trait Governing<C, H>: StateMachine<Command = Decree<C>> {
    /// The charter.
    fn charter(&self) -> &Charter<C, H>;
}

/// What a member remembers between its two machines, for as long as one council lasts.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Wiring {
    me: Slot,
    others: Members,
    /// The last position of the council that the group knows, and the liars that it knows.
    followed: Option<Index>,
    accused: Members,
    /// The states that other members fetch.
    pub streams: Streams,
    /// The one that this member fetches.
    pub copies: Copies<LONGEST_SNAPSHOT, COPIES>,
    /// When it next tells the others that it lags. The origin while it does not.
    tells_of_lag_at: Instant,
    closings: Closings,
    /// Until when this primary waits for more requests, by the council's clock.
    pub gathers_until: Option<Instant>,
    /// The members that were heard since the last word about the time, the epoch of that word, and when the next one is due.
    told: (Members, u32, Instant),
}

impl Wiring {
    /// For this member of a council.
    #[must_use]
    #[inline(always)]
    pub fn new(me: Slot, others: Members) -> Self {
        Self {
            me,
            others,
            followed: None,
            accused: Members::NONE,
            streams: Streams::NONE,
            copies: Copies::default(),
            tells_of_lag_at: Instant::ORIGIN,
            closings: Closings::new(others),
            gathers_until: None,
            told: Default::default(),
        }
    }

    /// If the council has executed more: the clients whose reports have come too late. The host drops their requests, and then gives the
    /// group the charter.
    pub fn follow<C: Command, H: HashFunction, R: Governing<C, H>, P: Clone, Q: SignedRequest>(
        &mut self,
        member: &CouncilMember<R, P, Q>,
    ) -> Option<impl Iterator<Item = ClientId> + use<C, H, R, P, Q>> {
        let (executed, charter) = (member.council().executed(), member.council().state().charter());
        let is_late = |client| {
            member.waiting_request(client).is_some_and(|it| charter.is_outdated(client, it))
        };
        let late = self.others.with(self.me).iter().filter(|it| is_late(client_of(*it)));
        (self.followed.replace(executed) != Some(executed))
            .then(|| late.collect::<Members>().iter().map(client_of))
    }

    /// What tells the group of these liars, if it does not know them.
    pub fn accuse<C, H>(&mut self, accused: Members) -> Option<Input<'static, C, H>> {
        (core::mem::replace(&mut self.accused, accused) != accused)
            .then_some(Input::Accused(accused))
    }

    /// What the group must hear before the council gets this request, whose signature is valid.
    pub fn announce<C: Command, H: HashFunction, R: Governing<C, H>, P: Clone, Q: SignedRequest>(
        member: &CouncilMember<R, P, Q>,
        request: &Request<Decree<C>>,
    ) -> Option<Input<'static, C, H>> {
        let Request { client, sequence, work: Work::Command(ref decree) } = *request else {
            return None;
        };
        let ends_epoch = !decree.critical_commands().is_empty()
            && member.is_open((client, sequence))
            && R::command_version(decree) <= member.council().state().group_version();
        ends_epoch.then(|| Input::Request {
            client,
            sequence: member.council().state().charter().name_of(sequence, decree),
        })
    }

    /// The council has heard a member.
    pub const fn hear(&mut self, from: Slot) {
        self.closings.hear(Members::only(from).shared(self.others));
    }

    /// Neither machine has news for the other.
    /// Returns what to tell which members, once in each election timeout for which this one has been behind.
    #[must_use]
    pub fn settle<S: StateMachine<Command: Command>, H: HashFunction>(
        &mut self,
        now: Instant,
        group: &Group<S, H>,
    ) -> Option<(Members, Fetch)> {
        let mode = group.mode();
        self.closings.watch(now, mode);
        if mode != Mode::Behind {
            self.copies.want(None);
            self.tells_of_lag_at = Instant::ORIGIN;
            return None;
        }
        // The state of a board is short, so the others need keep no entries for it.
        if IS_INLINE || now < self.tells_of_lag_at {
            return None;
        }
        let former =
            core::mem::replace(&mut self.tells_of_lag_at, now.after(group.election_timeout()));
        (former != Instant::ORIGIN).then_some((self.others, Fetch::LAGGING))
    }

    /// Whom to tell that the group's time is [held back](Group::held_back). Call this for each packet that is no such word, so an idle
    /// group stays silent. All members that may have an older program are told, because followers hear only their leader.
    pub fn tell_held_back<S: StateMachine<Command: Command>, H: HashFunction>(
        &mut self,
        now: Now,
        group: &Group<S, H>,
        from: Slot,
    ) -> Option<(Members, HeldBack)> {
        let word = S::MEASURES_TIME.then(|| group.held_back(now))??;
        let older = self.others.minus(group.older.newer());
        let (heard, epoch, next_at) = self.told;
        let from = older.shared(Members::only(from));
        if epoch != group.opening().epoch || now.mono >= next_at {
            self.told = (from, group.opening().epoch, now.mono.after(BETWEEN_WORDS));
            return Some((older, word)).filter(|it| !it.0.is_empty());
        }
        self.told.0 = heard.and(from);
        Some((from.minus(heard), word)).filter(|it| !it.0.is_empty())
    }
}

/// Call this before a tick that the host has held back. Raft would take the delay for a suspension, and only restart its election timer.
pub fn excuse_delay<S: StateMachine, H>(group: &mut super::Group<S, H>, now: crate::time::Now) {
    group.replica.excuse_delay(now);
}

/// Replaces the election timeout of a running member. A group has no read lease, so its safety depends on no timeout.
pub fn set_election_timeout<S: StateMachine, H>(
    group: &mut Group<S, H>,
    now: Instant,
    timeout: Span,
) {
    group.replica.set_election_timeout(now, timeout);
}

pub use crate::raft::skipping::Skipping;

/// Lets the entries after `before`, which a member has just sent or received, stand in for a heartbeat if they can.
pub fn count_as_heartbeat<S: StateMachine, H>(
    group: &mut Group<S, H>,
    now: Instant,
    before: crate::id::Index,
    skipping: &mut Skipping,
) {
    group.replica.count_as_heartbeat(now, before, skipping);
}

/// The followers that have not answered a leader's newest heartbeat.
#[must_use]
pub fn late_followers(raft: &crate::raft::Raft) -> Members {
    raft.late_followers()
}

/// How many further acknowledgements a leader that defers its commits needs before it can do anything. Zero if any input may matter.
#[must_use]
pub fn missing_acknowledgements(raft: &crate::raft::Raft) -> usize {
    raft.missing_acknowledgements()
}

/// The followers without which a leader has quiesced, and that have not shown since that they hold its log.
#[must_use]
pub const fn left_behind(raft: &crate::raft::Raft) -> Members {
    raft.left_behind()
}

/// Whether a member knows no leader, or one that has been silent for too long.
#[inline]
#[must_use]
pub fn lacks_leader(raft: &crate::raft::Raft, now: crate::time::Instant) -> bool {
    raft.leader().is_none() || raft.leader_expires_at().is_some_and(|at| now >= at)
}
