//! The charter: the state machine that PBFT replicates beside the log. It decides when an epoch of the log ends,
//! from which entry the next one continues, and which critical commands stand at its beginning.

mod backup;
mod requests;

pub use requests::{Answer, Decree, Report};

use super::clients::{Clients, Listing, Offer};
use super::opening::{
    COMMANDS, Checkpoint, Critical, OPERATOR, Opening, decode_list, encode_list, is_client,
    is_listable, member_listing_as, member_of,
};
use super::point::{HashFunction, Point};
use super::seats::{self, Seats};
use crate::bounded::{List, Map};
use crate::codec::{Codec, Count, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::id::{ClientId, Digest, Members, Slot};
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
pub const WINDOW: usize = if MOST.entries < 8 * 256 { MOST.entries / 8 } else { 256 };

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
    opening: Opening<C>,
    /// The newest certified state, and the one before it.
    checkpoints: [Checkpoint; 2],
    /// The critical commands that wait.
    queue: List<Critical<C>, REQUESTS>,
    /// How many of them the next opening may contain: those that were accepted while the epoch was open and no member had
    /// reported. A report counts only if its member knew of them (C16). So the timestamp of a command is not before its client has
    /// sent it, and a lease that it grants does not run out early.
    due: usize,
    /// The request that has closed the epoch, if one has.
    cause: Option<(ClientId, u64)>,
    /// The members that wish the epoch to end.
    wishes: Members,
    /// What the members have reported for this epoch. Only a member's first report counts.
    reports: Map<Slot, Report, { MOST.members }>,
    rules: RulesNumber,
    /// The command that raises the rules number of the replicas, while the queue has no room for it.
    raise: Option<C>,
    clients: Clients,
    /// The number of the last command of client zero, with rules 3.
    own_sequence: u64,
    /// The members whose report is idle, and the last epoch with which the group has returned to civil time.
    idle: Members,
    returned_in: u32,
    seats: Seats,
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
            opening: Opening::first(),
            checkpoints: [Checkpoint::FIRST; 2],
            queue: List::new(),
            due: 0,
            cause: None,
            wishes: Members::NONE,
            reports: Map::new(),
            rules,
            raise: None,
            clients: Clients::default(),
            own_sequence: 0,
            idle: Members::NONE,
            returned_in: 0,
            seats: Seats::new(),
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

    /// The nodes that are or were members, and those of a change that is under way. Empty until the first [`Decree::Seat`].
    #[must_use]
    pub const fn seats(&self) -> &Seats {
        &self.seats
    }

    /// The last epoch with which the group has returned to civil time, or zero.
    pub(super) const fn returned_in(&self) -> u32 {
        self.returned_in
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

    /// Whether the epoch should end: a critical command or a change of the members waits, or at least one correct member
    /// wishes it or has left it.
    #[must_use]
    pub fn is_closing(&self) -> bool {
        !self.queue.is_empty()
            || self.change.is_some()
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

    /// The entry from which the next epoch continues: the highest that at least one correct member has. If there is
    /// none, nothing after the last opening was committed, and that opening itself must stay (C1).
    #[must_use]
    pub fn select_base(&self) -> Point {
        let end = self.opening.end;
        let support = |point: &Point| {
            self.reports.iter().filter(|(_, it)| it.same_index(point) == Some(point)).count()
        };
        let order = |point: &Point| (point.entry.term, point.entry.index);
        let all = self.reports.iter().flat_map(|(_, it)| it.points.iter());
        let mut best = (order(&end), 0, end);
        for point in all.filter(|it| order(it) >= order(&end)) {
            // Most points are below the best one, and their support need not be counted.
            if order(point) < best.0 {
                continue;
            }
            let support = support(point);
            let candidate = (order(point), support, *point);
            if support >= self.weak()
                && (candidate.0, support, point.digest) > (best.0, best.1, best.2.digest)
            {
                best = candidate;
            }
        }
        best.2
    }

    /// The time of the group: a report's, with at most as many earlier ones as there may be liars. So it is neither
    /// before nor after that of all correct members, and leases do not run out early because PBFT orders by civil
    /// time.
    fn time(&self) -> Stamp {
        let times = || self.reports.iter().map(|(_, it)| it.time);
        let liars = quorum::liars(self.members.len());
        let is_meant = |time: &Stamp| {
            times().filter(|it| it < time).count() <= liars
                && times().filter(|it| it <= time).count() > liars
        };
        times().find(is_meant).unwrap_or(Stamp::ZERO)
    }

    /// Begins the next epoch.
    fn open(&mut self, at: Position) {
        let states = || self.reports.iter().filter_map(|(_, it)| it.state);
        let is_supported =
            |state: &Digest| states().filter(|it| it == state).count() >= self.weak();
        if let Some(state) = states().find(is_supported).filter(|_| self.opening.is_checkpoint) {
            self.checkpoints = [Checkpoint { at: self.opening.end, state }, self.checkpoints[0]];
        }
        let is_checkpoint =
            self.reports.iter().filter(|(_, it)| it.is_log_long).count() >= self.weak();
        let (base, time) = (self.select_base(), self.time());
        let (mut commands, mut bytes) = (List::new(), 0_usize);
        while let Some(first) = self.queue.first().filter(|_| commands.len() < self.due) {
            bytes = bytes.saturating_add(Count::of(&first.command));
            let fits = commands.is_empty() || bytes <= self.most_bytes as usize;
            if !fits || commands.len() >= self.most {
                break;
            }
            let Some(first) = self.queue.remove(0) else { break };
            let _ = commands.push(first);
        }
        let epoch = self.opening.epoch.saturating_add(1);
        if core::mem::take(&mut self.idle) == self.reported() && commands.is_empty() {
            self.returned_in = epoch;
        }
        // A member whose file differed finds out at this checkpoint, and new members need no earlier command.
        let completes_list = self.clients.is_complete()
            && self.clients.complete_since.is_none()
            && self.queue.iter().all(|it| it.client != ClientId::ZERO);
        if completes_list {
            self.clients.complete_since = Some(epoch);
        }
        let is_checkpoint = is_checkpoint || completes_list;
        self.opening = Opening::new::<H>(epoch, base, time, commands, is_checkpoint);
        (self.wishes, self.reports, self.cause) = (Members::NONE, Map::new(), None);
        self.queue_raise(at);
        self.due = self.queue.len();
        self.former = self.members;
        if let Some(members) = self.change.take().filter(|it| *it != self.members) {
            self.members = members;
            self.clients.forget_offers();
            self.generation = self.generation.saturating_add(1);
        }
    }

    /// Lets the next epoch have other members. A quorum of them must be members already, so that the group goes on while
    /// the new ones fetch the log (C13).
    fn plan_change(&mut self, members: Members) -> Answer {
        let quorum = quorum::correct(members.len());
        let is_known = |it: Slot| it.position() < MOST.members;
        if members.len() < 4
            || members.minus(self.members).len() > members.len().saturating_sub(quorum)
            || !members.iter().all(is_known)
        {
            return Answer::TooManyNew;
        }
        // Members may have reported for a change that is taken back, so the epoch still ends (C16).
        let is_closing = self.change.is_some() && self.rules >= RulesNumber::SECOND;
        self.change = Some(members).filter(|it| *it != self.members || is_closing);
        Answer::Noted
    }

    /// Takes a change that names no nodes. Once nodes are listed, it can only remove members.
    fn change_slots(&mut self, members: Members) -> Answer {
        if self.seats.is_empty() {
            self.plan_change(members)
        } else if self.change.is_some() {
            Answer::Overtaken
        } else if members.minus(self.members).is_empty() {
            self.plan_change(members)
        } else {
            Answer::Taken
        }
    }

    /// Plans a change, and lists its nodes (C22). It cannot be taken back, so the list changes only with the generation.
    fn seat(&mut self, generation: u32, members: Members, named: &Seats) -> Answer {
        if generation != self.generation || self.change.is_some() {
            return Answer::Overtaken;
        }
        if members == self.members {
            return Answer::Noted;
        }
        let Some(seats) = seats::extended(&self.seats, named, self.members, members) else {
            return Answer::Taken;
        };
        let answer = self.plan_change(members);
        if answer == Answer::Noted {
            self.seats = seats;
        }
        answer
    }

    fn take_wish(&mut self, member: Slot, epoch: u32) -> Answer {
        if epoch == self.opening.epoch {
            self.wishes = self.wishes.with(member);
        }
        Answer::Noted
    }

    fn take_report(&mut self, member: Slot, report: &Report) -> Answer {
        let is_first = self.reports.get(&member).is_none();
        if report.epoch == self.opening.epoch && is_first && report.is_well_formed(self.rules) {
            let _ = self.reports.insert(member, report.clone());
        }
        Answer::Noted
    }

    fn take_idle_report(&mut self, member: Slot, report: &Report) -> Answer {
        let before = self.reported();
        let answer = self.take_report(member, report);
        self.idle = self.idle.and(self.reported().minus(before));
        answer
    }

    /// Whether no member can have fixed its time for a command that is accepted now.
    fn is_open(&self) -> bool {
        !self.is_closing() && self.reports.is_empty()
    }

    fn queue_critical(&mut self, client: ClientId, at: Position, command: &C) -> Answer {
        if Count::of(command) > self.most_bytes as usize {
            return Answer::TooLarge;
        }
        let mut sequence = at.entry.index.number();
        if client == ClientId::ZERO && self.rules >= RulesNumber::THIRD {
            // One position may queue several of them.
            sequence = sequence.max(self.own_sequence.saturating_add(1));
            self.own_sequence = sequence;
        }
        let critical = Critical { client, sequence, command: command.clone() };
        if self.queue.push(critical).is_ok() { Answer::Accepted } else { Answer::Full }
    }

    /// Whether the queue takes the commands of these listings. Otherwise the answer.
    fn check_listings(&self, all: &[Listing<C>]) -> Result<(), Answer> {
        let commands = || all.iter().filter_map(|it| it.command.as_ref());
        if self.rules < RulesNumber::THIRD || !all.iter().all(|it| is_listable(it.client)) {
            Err(Answer::NotAllowed)
        } else if commands().any(|it| Count::of(it) > self.most_bytes as usize) {
            Err(Answer::TooLarge)
        } else if self.raise.is_some() || self.queue.len().saturating_add(all.len()) > REQUESTS {
            Err(Answer::Full)
        } else {
            Ok(())
        }
    }

    fn list(&mut self, at: Position, it: &Listing<C>, is_from_operator: bool) -> Answer {
        if !self.clients.list(it, is_from_operator) {
            return Answer::Full;
        }
        if let Some(command) = &it.command {
            self.queue_critical(ClientId::ZERO, at, command);
        }
        Answer::Noted
    }

    /// Lists the new clients of an offer that a correct member has offered too (C20).
    fn take_offer(&mut self, member: Slot, at: Position, offer: &Offer<C>) -> Answer {
        if let Err(answer) = self.check_listings(offer) {
            return answer;
        }
        let agreed = self.clients.offer::<H, C>(member, offer, self.weak());
        for (it, is_agreed) in offer.iter().zip(agreed.iter()) {
            if *is_agreed && self.clients.get(it.client).is_none() {
                self.list(at, it, false);
            }
        }
        Answer::Noted
    }

    /// Queues the command that raises the rules number of the replicas. The members decree a number only once, so the command
    /// waits if the queue is full. It uses the session of client zero, which identifies no client.
    fn queue_raise(&mut self, at: Position) {
        if let Some(command) = self.raise.take()
            && self.queue_critical(ClientId::ZERO, at, &command) == Answer::Full
        {
            self.raise = Some(command);
        }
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
        let was_open = self.is_open();
        let answer = match (decree, member) {
            (Decree::Critical(command), None) if is_client(client) && !is_locked_out => {
                self.queue_critical(client, at, command)
            }
            (Decree::Wish { epoch }, Some(member)) => self.take_wish(member, *epoch),
            (Decree::Report(report), Some(member)) => self.take_report(member, report),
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
            (Decree::List(it), None) if client == OPERATOR && it.client != ClientId::ZERO => {
                let refusal = self.check_listings(core::slice::from_ref(it)).err();
                refusal.unwrap_or_else(|| self.list(at, it, true))
            }
            (Decree::Offer(offer), None) => {
                lister.map_or(Answer::NotAllowed, |member| self.take_offer(member, at, offer))
            }
            (Decree::RaiseRules { to, command }, None) if client == RAISER => {
                if *to > self.rules {
                    (self.rules, self.raise) = (*to, command.clone());
                    self.queue_raise(at);
                }
                Answer::Noted
            }
            _ => Answer::NotAllowed,
        };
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
        let was_open = self.is_open();
        let answer = self.apply_for(request.0, at, decree);
        if was_open && answer == Answer::Accepted && self.rules >= RulesNumber::SECOND {
            self.cause = Some(request);
        }
        answer
    }

    fn council(&self) -> Option<Members> {
        Some(self.members)
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        Some(self.rules)
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.rules = rules;
    }

    /// Raises the number of the charter alone. To raise that of the replicas too, put their command into the decree.
    fn raise_rules(to: RulesNumber) -> Option<Decree<C>> {
        Some(Decree::RaiseRules { to, command: None })
    }

    fn rules_raised_by(decree: &Decree<C>) -> Option<RulesNumber> {
        if let Decree::RaiseRules { to, .. } = decree { Some(*to) } else { None }
    }

    /// The charter does not know which rules a critical command needs. Ask the state machine of the replicas too.
    fn rules_needed_by(decree: &Decree<C>) -> RulesNumber {
        match decree {
            Decree::EarlyReport { .. } => RulesNumber::SECOND,
            Decree::List(_) | Decree::Offer(_) | Decree::IdleReport(_) => RulesNumber::THIRD,
            Decree::Seat { .. } => RulesNumber::FOURTH,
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
        let rules = RulesNumber::decode_at_end(bytes)?;
        if is_numbered != (rules > RulesNumber::FIRST)
            || has_clients != (rules >= RulesNumber::THIRD)
            || has_seats != (rules >= RulesNumber::FOURTH)
            || due > queue.len()
        {
            return Err(Malformed);
        }
        ((self.own_sequence, self.idle, self.returned_in), self.clients) = listed;
        (self.rules, self.raise, self.cause) = (rules, raise, cause);
        (self.members, self.generation, self.change) = (members, generation, change);
        (self.former, self.seats) = (former, seats);
        (self.opening, self.checkpoints) = (opening, checkpoints);
        (self.queue, self.due) = (queue, due);
        (self.wishes, self.reports) = (wishes, reports);
        Ok(())
    }
}
