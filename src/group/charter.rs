//! The charter: the state machine that PBFT replicates beside the log. It decides when an epoch of the log ends,
//! from which entry the next one continues, and which critical commands stand at its beginning.

mod backup;
mod closing;
mod leader;
mod members;
mod newcomers;
mod pause;
mod queue;
mod requests;

pub(super) use leader::Appointment;
use newcomers::Unlisted;
pub use newcomers::{Newcomer, PENDING};
pub(super) use pause::Pause;
pub(super) use requests::NAMED;
pub use requests::{Answer, BATCHED, Decree, Notes, Report};

use super::clients::Clients;
use super::digests::LongBlocks;
use super::opening::{
    COMMANDS, Checkpoint, Critical, OPERATOR, Opening, decode_list, encode_list, is_client,
    member_listing_as, member_of,
};
use super::point::HashFunction;
use super::seats::Seats;
use crate::bounded::{List, Map};
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::{ClientId, Members, Slot};
use crate::limits::{Limits, MOST, REQUESTS};
use crate::quorum;
use crate::rules::{RAISER, RulesNumber};
use crate::state_machine::{Position, StateMachine};
use core::fmt::Debug;
use core::hash::Hash;
use core::marker::PhantomData;

/// How many uncommitted proposals a member can report (W). A leader accepts commands only while fewer than half as
/// many are uncommitted. The other places are for the no-op entries of leaders that failed (C6).
/// Members with a short log use an eighth of it instead.
pub const WINDOW: usize = crate::limits::REPORTED;

/// What can be critical: a command that can be written down.
pub trait Command: Codec + Clone + Eq + Hash + Debug + 'static {}
impl<C: Codec + Clone + Eq + Hash + Debug + 'static> Command for C {}

/// The state that PBFT replicates for a group.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Charter<C, H> {
    members: Members,
    /// How often the members have changed, and the members of the next epoch if they are to change.
    generation: u32,
    change: Option<Members>,
    /// The members of the epoch before.
    former: Members,
    /// The most critical commands in one opening, and their most bytes.
    most: usize,
    most_bytes: u32,
    /// From rules 8 on: the most bytes of an opening's commands, while `most_bytes` bounds each of them. Each member makes the entries of
    /// an opening itself, and one that lags fetches them in several messages.
    pub(crate) opening_bytes: u32,
    /// After how many seats those of former members are given again.
    pub(crate) most_seats: usize,
    /// Whether a successor takes its predecessor's slot if there is no other. The host must then end a council whose slots stay the same.
    pub(crate) replaces_in_place: bool,
    newcomers: List<Newcomer, PENDING>,
    unlisted: Unlisted,
    long_blocks: LongBlocks,
    opening: Opening<C>,
    /// The newest certified state, and the one before it.
    checkpoints: [Checkpoint; 2],
    /// The critical commands that wait.
    queue: List<Critical<C>, REQUESTS>,
    backlog: queue::Backlog,
    /// How many of them the next opening may contain in any case: those that were accepted while the epoch was open and no member had
    /// reported. A report counts only if its member knew of them (C16). So the timestamp of a command is not before its client has
    /// sent it, and a lease that it grants does not run out early.
    due: usize,
    /// The request that has closed the epoch, if one has.
    cause: Option<(ClientId, u64)>,
    /// With rules 7: the requests whose commands directly follow those of that one in the queue, each with the queue's length after it.
    followers: List<((ClientId, u64), u32), NAMED>,
    /// With rules 7: no command of a client has a higher number.
    last_number: u64,
    /// The members that wish the epoch to end.
    wishes: Members,
    /// What the members have reported for this epoch. Only a member's first report counts.
    reports: Map<Slot, Report, { MOST.members }>,
    rules: RulesNumber,
    /// The version of the application.
    version: u32,
    /// The command that raises the rules number of the replicas, while the queue has no room for it.
    raise: Option<C>,
    clients: Clients,
    /// The number of the last command of client zero, with rules 3.
    own_sequence: u64,
    /// The members whose report is idle, and the last epoch with which the group has returned to civil time.
    idle: Members,
    returned_in: u32,
    seats: Seats,
    /// The notes of those reports that have some.
    notes: Map<Slot, Notes, { MOST.members }>,
    pause: Pause,
    appointment: Option<Appointment>,
    hash: PhantomData<fn() -> H>,
}

impl<C: Command, H: HashFunction> Charter<C, H> {
    /// The charter of a new group. `limits` must be those of the replicas, and the same for all members: an opening has
    /// at most as many entries and bytes as one message. A new group begins with [`RulesNumber::NEWEST`], and each member
    /// always restarts with the number that the group began with. The state of the replicas must not begin with a higher one.
    #[must_use]
    pub fn with_rules(members: Members, limits: &Limits, rules: RulesNumber) -> Self {
        let limits = limits.within();
        Self {
            members,
            generation: 0,
            change: None,
            former: members,
            most: (limits.batch.saturating_sub(1) / 2).clamp(1, COMMANDS),
            most_bytes: limits.batch_bytes,
            opening_bytes: limits.batch_bytes,
            most_seats: MOST.members,
            replaces_in_place: false,
            newcomers: List::new(),
            unlisted: Unlisted::NONE,
            long_blocks: LongBlocks::NONE,
            opening: Opening::first(),
            checkpoints: [Checkpoint::FIRST; 2],
            queue: List::new(),
            backlog: queue::Backlog::NONE,
            due: 0,
            cause: None,
            followers: List::new(),
            last_number: 0,
            wishes: Members::NONE,
            reports: Map::new(),
            rules,
            version: 1,
            raise: None,
            clients: Clients::default(),
            own_sequence: 0,
            idle: Members::NONE,
            returned_in: 0,
            seats: Seats::new(),
            notes: Map::new(),
            pause: Pause::NONE,
            appointment: None,
            hash: PhantomData,
        }
    }

    /// The charter of a new group, with rules 1.
    #[deprecated(
        note = "begins with rules 1, so that old logs replay as they did; use `with_rules`"
    )]
    #[doc(hidden)]
    #[must_use]
    pub fn new(members: Members, limits: &Limits) -> Self {
        Self::with_rules(members, limits, RulesNumber::FIRST)
    }

    /// The members of the present epoch.
    #[must_use]
    pub const fn members(&self) -> Members {
        self.members
    }

    /// The members of the epoch before.
    #[must_use]
    pub const fn former(&self) -> Members {
        self.former
    }

    /// How often the members have changed. Each time a new council begins, with this number as its
    /// [`Config::epoch`](crate::council::Config::epoch).
    #[must_use]
    pub const fn generation(&self) -> u32 {
        self.generation
    }

    /// How the present epoch began.
    #[must_use]
    pub const fn opening(&self) -> &Opening<C> {
        &self.opening
    }

    /// The newest certified state, and the one before it.
    #[must_use]
    pub const fn checkpoints(&self) -> &[Checkpoint; 2] {
        &self.checkpoints
    }

    /// The clients. None are listed before rules 3.
    #[must_use]
    pub const fn clients(&self) -> &Clients {
        &self.clients
    }

    /// The nodes that are or were members, and those of a change that is under way. Empty until the first [`Decree::Seat`] or
    /// [`Decree::Expect`].
    #[must_use]
    pub const fn seats(&self) -> &Seats {
        &self.seats
    }

    pub(super) const fn appointment(&self) -> Option<Appointment> {
        self.appointment
    }

    pub(super) const fn long_blocks(&self) -> LongBlocks {
        self.long_blocks
    }

    pub(super) const fn pause(&self) -> Pause {
        self.pause
    }

    /// The member that leads first in this epoch, without an election. There is none below rules 7, or if the members have just changed.
    #[must_use]
    pub fn leader(&self) -> Option<Slot> {
        self.appointment.map(|it| it.leader)
    }

    /// What stands for the request with this number in [`Input::Request`](super::Input::Request) and in reports: with rules 7 its
    /// [name](Decree::named) if it has one, and otherwise the number.
    #[must_use]
    pub fn name_of(&self, sequence: u64, decree: &Decree<C>) -> u64 {
        match decree {
            Decree::Named { name, .. } if self.rules >= RulesNumber::SEVENTH => *name,
            _ => sequence,
        }
    }

    /// Whether this is the number of a member's wish or report for an epoch that has ended. With rules 7 a host may
    /// [drop](crate::council::Council::drop_request) such a request if all hosts of the group do, which saves it a position.
    #[must_use]
    pub fn is_outdated(&self, client: ClientId, sequence: u64) -> bool {
        self.rules >= RulesNumber::SEVENTH
            && member_of(client).is_some()
            && sequence < super::decree::wish_number(self.opening.epoch)
    }

    /// The members that have reported for this epoch.
    #[must_use]
    pub fn reported(&self) -> Members {
        self.reports.iter().map(|(slot, _)| *slot).collect()
    }

    /// The members that wish this epoch to end.
    #[must_use]
    pub const fn wishes(&self) -> Members {
        self.wishes
    }

    /// The critical commands that wait for the next opening.
    #[must_use]
    pub fn queue(&self) -> &[Critical<C>] {
        &self.queue
    }

    /// Whether the epoch should end: a critical command or a change of the members waits, the time stands still, or at least one
    /// correct member wishes it or has left it.
    #[must_use]
    pub fn is_closing(&self) -> bool {
        !self.queue.is_empty()
            || self.change.is_some()
            || self.pause.is_stopped
            || self.wishes.and(self.reported()).len() >= self.weak()
    }

    /// Whether the next opening is full, so that waiting would make no larger batch.
    pub(super) fn is_crowded(&self) -> bool {
        self.queue.len() >= self.most.max(2)
    }

    /// The smallest number of members of which one is correct.
    const fn weak(&self) -> usize {
        quorum::liars(self.members.len()).saturating_add(1)
    }

    /// Whether no member can have fixed its time for a command that is accepted now.
    fn is_open(&self) -> bool {
        !self.is_closing() && self.reports.is_empty()
    }
}

impl<C: Command, H: HashFunction> StateMachine for Charter<C, H> {
    type Command = Decree<C>;
    type Response = Answer;

    /// The time of an opening comes from the reports.
    const IGNORES_TIME: bool = true;

    /// Only authenticated clients can change the charter.
    fn apply(&mut self, _: Position, _: &Decree<C>) -> Answer {
        Answer::NotAllowed
    }

    fn apply_for(&mut self, client: ClientId, at: Position, decree: &Decree<C>) -> Answer {
        let member = member_of(client).filter(|it| self.members.contains(*it));
        let lister = member_listing_as(client).filter(|it| self.members.contains(*it));
        let is_locked_out = self.clients.get(client).is_some_and(|it| it.key.is_none());
        let (was_open, rules_before) = (self.is_open(), self.rules);
        let answer = match (decree, member) {
            (Decree::Critical(_) | Decree::Batch(_) | Decree::Named { .. }, None)
                if is_client(client) && !is_locked_out =>
            {
                match decree.critical_commands() {
                    _ if self.is_overloaded() => Answer::Full,
                    [command] if !decree.is_batch() => self.queue_critical(client, at, command),
                    commands => self.queue_batch(client, at, commands),
                }
            }
            (Decree::Wish { epoch }, Some(member)) => self.take_wish(member, *epoch),
            (Decree::Report(report), Some(member)) => self.take_report(member, report),
            (Decree::AnnotatedReport { report, notes }, Some(member))
                if self.rules >= RulesNumber::SEVENTH =>
            {
                self.take_annotated_report(member, report, *notes, &[])
            }
            (Decree::ReportForRequests { report, notes, further }, Some(member))
                if self.rules >= RulesNumber::SEVENTH =>
            {
                self.take_annotated_report(member, report, *notes, further)
            }
            (Decree::ReportWithNewcomers { report, notes, places }, Some(member))
                if self.rules >= RulesNumber::EIGHTH =>
            {
                let answer = self.take_annotated_report(member, report, *notes, &[]);
                self.witness(member, report.epoch, *places);
                answer
            }
            (Decree::IdleReport(report), Some(member)) if self.rules >= RulesNumber::THIRD => {
                self.take_idle_report(member, report)
            }
            (Decree::EarlyReport { request, report }, Some(member))
                if self.cause == Some(*request) =>
            {
                self.take_report(member, report)
            }
            (Decree::EarlyReport { report, .. }, Some(member)) => {
                self.take_wish(member, report.epoch)
            }
            (Decree::Change { members }, None) if client == OPERATOR => self.change_slots(*members),
            (Decree::Seat { generation, members, seats }, None)
                if client == OPERATOR && self.rules >= RulesNumber::FOURTH =>
            {
                self.seat(*generation, *members, seats)
            }
            (Decree::Expect { seats, replaces }, None)
                if client == OPERATOR && self.rules >= RulesNumber::EIGHTH =>
            {
                let mut founders = seats.clone();
                founders.pop().map_or(Answer::Taken, |it| self.expect(&founders, it, *replaces))
            }
            (Decree::Dismiss { node }, None)
                if client == OPERATOR && self.rules >= RulesNumber::EIGHTH =>
            {
                self.dismiss(*node)
            }
            (Decree::List(it), None) if client == OPERATOR && it.client != ClientId::ZERO => {
                let refusal = self.check_listings(core::slice::from_ref(it)).err();
                refusal.unwrap_or_else(|| self.list(at, it, true))
            }
            (Decree::Offer(offer), None) => {
                lister.map_or(Answer::NotAllowed, |member| self.take_offer(member, at, offer))
            }
            (Decree::RaiseRules { to, command }, None) if client == RAISER => {
                self.raise(at, (*to, 1), command.as_ref())
            }
            (Decree::RaiseVersion { to, version, command }, None)
                if client == RAISER && *to >= RulesNumber::SEVENTH =>
            {
                self.raise(at, (*to, *version), command.as_ref())
            }
            _ => Answer::NotAllowed,
        };
        let may_have_numbers =
            matches!(answer, Answer::Accepted | Answer::AcceptedBatch) || self.rules > rules_before;
        if may_have_numbers && self.rules >= RulesNumber::SEVENTH {
            self.last_number = at.entry.index.number();
        }
        if was_open {
            self.due = self.queue.len();
        }
        if self.is_closing() && self.reports.len() >= quorum::correct(self.members.len()) {
            self.open(at);
        }
        answer
    }

    fn apply_request(
        &mut self,
        request: (ClientId, u64),
        at: Position,
        decree: &Decree<C>,
    ) -> Answer {
        let request = (request.0, self.name_of(request.1, decree));
        let (was_open, before) = (self.is_open(), self.queue.len());
        let answer = self.apply_for(request.0, at, decree);
        let is_accepted = matches!(answer, Answer::Accepted | Answer::AcceptedBatch);
        // An early report that gives only a number may mean another request with that number (C16).
        let is_known = matches!(decree, Decree::Named { .. }) || self.rules < RulesNumber::SEVENTH;
        if was_open && is_accepted && is_known && self.rules >= RulesNumber::SECOND {
            self.cause = Some(request);
        } else if is_accepted && is_known && self.rules >= RulesNumber::SEVENTH {
            self.note_follower(request, before);
        }
        answer
    }

    fn entries_taken_by(decree: &Decree<C>) -> u64 {
        if decree.is_batch() { BATCHED as u64 } else { 1 }
    }

    fn council(&self) -> Option<Members> {
        Some(self.members)
    }

    /// A former member may have used up the numbers of its requests (C22).
    fn has_new_owner(&self, client: ClientId) -> bool {
        let slot = member_of(client).or_else(|| member_listing_as(client));
        self.rules >= RulesNumber::SEVENTH
            && slot.is_some_and(|it| self.members.minus(self.former).contains(it))
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        Some(self.rules)
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.rules = rules;
        self.count_backlog();
    }

    /// Raises the number of the charter alone. To raise that of the replicas too, put their command into the decree.
    fn raise_rules(to: RulesNumber) -> Option<Decree<C>> {
        Some(Decree::RaiseRules { to, command: None })
    }

    fn rules_raised_by(decree: &Decree<C>) -> Option<RulesNumber> {
        match decree {
            Decree::RaiseRules { to, .. } | Decree::RaiseVersion { to, .. } => Some(*to),
            _ => None,
        }
    }

    fn group_version(&self) -> u32 {
        self.version
    }

    /// The charter does not know which rules a critical command needs. Ask the state machine of the replicas too.
    fn rules_needed_by(decree: &Decree<C>) -> RulesNumber {
        match decree {
            Decree::EarlyReport { .. } => RulesNumber::SECOND,
            Decree::List(_) | Decree::Offer(_) | Decree::IdleReport(_) => RulesNumber::THIRD,
            Decree::Seat { .. } => RulesNumber::FOURTH,
            Decree::AnnotatedReport { .. }
            | Decree::Batch(_)
            | Decree::Named { is_batch: true, .. }
            | Decree::ReportForRequests { .. } => RulesNumber::SEVENTH,
            Decree::Expect { .. } | Decree::Dismiss { .. } | Decree::ReportWithNewcomers { .. } => {
                RulesNumber::EIGHTH
            }
            _ => RulesNumber::FIRST,
        }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.members.encode(sink)?;
        self.generation.encode(sink)?;
        self.change.encode(sink)?;
        self.former.encode(sink)?;
        self.opening.encode(sink)?;
        self.checkpoints.iter().try_for_each(|it| it.encode(sink))?;
        encode_list(&self.queue, sink)?;
        u32::try_from(self.due).map_err(|_| NoRoom)?.encode(sink)?;
        self.wishes.encode(sink)?;
        self.reported().encode(sink)?;
        self.reports.iter().try_for_each(|(_, report)| report.encode(sink))?;
        if self.rules > RulesNumber::FIRST {
            self.raise.encode(sink)?;
            self.cause.encode(sink)?;
        }
        if self.rules >= RulesNumber::THIRD {
            (self.own_sequence, self.idle, self.returned_in).encode(sink)?;
            self.clients.encode(sink)?;
        }
        if self.rules >= RulesNumber::FOURTH {
            encode_list(&self.seats, sink)?;
        }
        if self.rules >= RulesNumber::SEVENTH {
            (self.pause, self.appointment).encode(sink)?;
            self.reported().iter().try_for_each(|it| self.notes.get(&it).copied().encode(sink))?;
        }
        let has_part_8 = !self.newcomers.is_empty()
            || self.unlisted != Unlisted::NONE
            || self.long_blocks != LongBlocks::NONE;
        let has_version = self.version > 1 || has_part_8;
        if self.last_number > 0 || !self.followers.is_empty() || has_version {
            self.last_number.encode(sink)?;
            encode_list(&self.followers, sink)?;
        }
        if has_version {
            self.version.encode(sink)?;
        }
        if has_part_8 {
            encode_list(&self.newcomers, sink)?;
            self.unlisted.encode(sink)?;
            self.long_blocks.encode(sink)?;
        }
        self.rules.encode_at_end(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let bytes = &mut bytes;
        let members = Members::decode(bytes)?;
        let (generation, change) = (u32::decode(bytes)?, Option::decode(bytes)?);
        let former = Members::decode(bytes)?;
        let opening = Opening::decode(bytes)?;
        let checkpoints = [Checkpoint::decode(bytes)?, Checkpoint::decode(bytes)?];
        let queue: List<_, REQUESTS> = decode_list(bytes)?;
        let due = u32::decode(bytes)? as usize;
        let wishes = Members::decode(bytes)?;
        let mut reports = Map::new();
        for slot in Members::decode(bytes)?.iter() {
            reports.insert(slot, Report::decode(bytes)?).map_err(|_| Malformed)?;
        }
        let is_numbered = !bytes.is_empty();
        let (raise, cause) = if is_numbered { Codec::decode(bytes)? } else { (None, None) };
        let has_clients = bytes.len() > 1;
        let listed = if has_clients {
            Codec::decode(bytes)?
        } else {
            ((0, Members::NONE, 0), Clients::default())
        };
        let has_seats = bytes.len() > 1;
        let seats = if has_seats { decode_list(bytes)? } else { Seats::new() };
        let has_pause = bytes.len() > 1;
        let (pause, appointment) =
            if has_pause { Codec::decode(bytes)? } else { (Pause::NONE, None) };
        let mut notes = Map::new();
        for (slot, _) in reports.iter().filter(|_| has_pause) {
            if let Some(it) = Codec::decode(bytes)? {
                notes.insert(*slot, it).map_err(|_| Malformed)?;
            }
        }
        let has_numbers = bytes.len() > 1;
        let (last_number, followers) =
            if has_numbers { (u64::decode(bytes)?, decode_list(bytes)?) } else { (0, List::new()) };
        let has_version = bytes.len() > 1;
        let version = if has_version { u32::decode(bytes)? } else { 1 };
        let has_part_8 = bytes.len() > 1;
        let newcomers = if has_part_8 { decode_list(bytes)? } else { List::new() };
        let unlisted = if has_part_8 { Unlisted::decode(bytes)? } else { Unlisted::NONE };
        let long_blocks = if has_part_8 { LongBlocks::decode(bytes)? } else { LongBlocks::NONE };
        let is_part_8_empty =
            newcomers.is_empty() && unlisted == Unlisted::NONE && long_blocks == LongBlocks::NONE;
        let rules = RulesNumber::decode_at_end(bytes)?;
        if is_numbered != (rules > RulesNumber::FIRST)
            || has_clients != (rules >= RulesNumber::THIRD)
            || has_seats != (rules >= RulesNumber::FOURTH)
            || has_pause != (rules >= RulesNumber::SEVENTH)
            || has_numbers != (last_number > 0 || !followers.is_empty() || has_version)
            || has_version != (version > 1 || has_part_8)
            || has_part_8 == is_part_8_empty
            || (has_part_8 && rules < RulesNumber::EIGHTH)
            || version == 0
            || due > queue.len()
        {
            return Err(Malformed);
        }
        ((self.own_sequence, self.idle, self.returned_in), self.clients) = listed;
        (self.rules, self.version, self.raise, self.cause) = (rules, version, raise, cause);
        (self.members, self.generation, self.change) = (members, generation, change);
        (self.former, self.seats) = (former, seats);
        self.newcomers = newcomers;
        self.unlisted = unlisted;
        self.long_blocks = long_blocks;
        (self.notes, self.pause, self.appointment) = (notes, pause, appointment);
        (self.opening, self.checkpoints) = (opening, checkpoints);
        (self.queue, self.due, self.followers, self.last_number) =
            (queue, due, followers, last_number);
        self.count_backlog();
        (self.wishes, self.reports) = (wishes, reports);
        Ok(())
    }
}
