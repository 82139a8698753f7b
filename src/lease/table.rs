//! The replicated lease table: who holds which scope, and until when.

use super::deadlines::Deadlines;
use super::events::Events;
use super::{Change, Command, Compacted, Event, Name, Response, Token};
use crate::bounded::Pages;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::id::Index;
use crate::limits::{LEASES, Limits};
use crate::state_machine::{Position, StateMachine};
use crate::time::Span;

/// The configuration of a lease table. All members of a group must use the same, or their replicas
/// would give different answers.
///
/// All spans are used in whole milliseconds: `guard` is rounded up, the others down.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// The guard time: how long after a lease has expired its scope can be granted again. It does
    /// not apply after a release. Together with the holders' margin it must be at least twice the
    /// clock's `max_offset` and a millisecond: see [the safety argument](super). Default 500 ms.
    pub guard: Span,
    /// The grace period: a live lease gets at least this much time when a new leader begins, so
    /// that its holder can find the new leader and renew. Default 3 s.
    pub grace: Span,
    /// The most by which grace periods may extend a lease beyond its duration, whatever the number
    /// of leader changes, until its holder renews it. Default 10 s.
    pub max_grace: Span,
    /// The shortest duration of a lease, at least a millisecond. Default 100 ms.
    pub least: Span,
    /// The longest duration of a lease, at least `least`. Default one hour.
    pub most: Span,
    /// The most expired leases that one [`Command::Expire`] removes, at least one. Default 64.
    pub sweep: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            guard: Span::millis(500),
            grace: Span::secs(3),
            max_grace: Span::secs(10),
            least: Span::millis(100),
            most: Span::secs(3_600),
            sweep: 64,
        }
    }
}

impl Config {
    /// The same configuration in whole milliseconds, with invalid values raised to the least valid
    /// ones.
    const fn normalized(self) -> Self {
        const fn down(span: Span) -> Span {
            Span::millis(span.as_millis())
        }
        const fn longer(span: Span, other: Span) -> Span {
            if span.as_micros() > other.as_micros() { span } else { other }
        }
        let least = longer(down(self.least), Span::millis(1));
        Self {
            guard: down(self.guard.plus(Span::micros(999))),
            grace: down(self.grace),
            max_grace: down(self.max_grace),
            least,
            most: longer(down(self.most), least),
            sweep: if self.sweep == 0 { 1 } else { self.sweep },
        }
    }
}

/// The lease of a scope.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Lease {
    /// The holder.
    pub holder: Name,
    /// The token of the grant.
    pub token: Token,
    /// When it was granted.
    pub granted_at: Stamp,
    /// When it was last renewed, or granted if it never was.
    pub renewed_at: Stamp,
    /// When it expires: `duration` after `renewed_at`, or later because of a grace period.
    pub expires_at: Stamp,
    /// The duration from each renewal, in whole milliseconds. It does not change after the grant.
    pub duration: Span,
}

impl Lease {
    /// Whether the lease is held at `now`, in the table's time. At `expires_at` it no longer is.
    #[must_use]
    pub fn is_live(&self, now: Stamp) -> bool {
        now < self.expires_at
    }

    /// Whether the lease is valid in a snapshot with the time `now` and the last change at
    /// `newest`.
    fn is_possible(&self, now: Stamp, newest: Index) -> bool {
        self.token > Token::ZERO
            && self.token.index() <= newest
            && self.granted_at <= self.renewed_at
            && self.renewed_at <= now
            && self.duration > Span::ZERO
            && self.duration == Span::millis(self.duration.as_millis())
            && self.expires_at >= self.renewed_at.after(self.duration)
    }
}

/// The lease table, a [`StateMachine`].
///
/// Its change events are only for watchers on this member. Snapshots do not include them, so
/// members that have restored a snapshot have fewer events. Compare replicas by their snapshots,
/// not with `==`.
///
/// ```
/// # use quorate::lease::{Command, Name, Table};
/// # use quorate::{Position, StateMachine, hlc::Stamp, id::{EntryId, Index, Term}, limits::BOARD, time::Span};
/// # let at = Position { entry: EntryId::new(Term::new(1), Index::new(1)), stamp: Stamp::at_millis(1_000) };
/// let mut table = Table::new(Default::default(), BOARD);
/// let (scope, holder) = (Name::new("door")?, Name::new("ann")?);
/// table.apply(at, &Command::Acquire { scope, holder, duration: Span::secs(10) });
/// assert_eq!(table.lease(&scope).map(|it| it.holder), Some(holder));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Table {
    config: Config,
    /// The limit that was configured, and the present one.
    configured: usize,
    room: usize,
    now: Stamp,
    leases: Pages<Name, Lease, LEASES>,
    deadlines: Deadlines,
    events: Events,
}

impl Table {
    /// Creates an empty table. It uses the limits `leases` and `lease_events`. All members of a
    /// group must have the same limit `leases`.
    #[must_use]
    pub const fn new(config: Config, limits: Limits) -> Self {
        let limits = limits.within();
        Self {
            config: config.normalized(),
            configured: limits.leases,
            room: limits.leases,
            now: Stamp::ZERO,
            leases: Pages::new(),
            deadlines: Deadlines::new(),
            events: Events::new(limits.lease_events),
        }
    }

    /// The table's time: the highest stamp of all applied entries.
    #[must_use]
    pub const fn now(&self) -> Stamp {
        self.now
    }

    /// The lease of a scope. It may have expired without being removed yet.
    #[must_use]
    pub fn lease(&self, scope: &Name) -> Option<&Lease> {
        self.leases.get(scope)
    }

    /// How many leases the table holds, those included that have expired and are not removed yet.
    #[must_use]
    pub fn len(&self) -> usize {
        self.leases.len()
    }

    /// Whether the table holds no lease.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.leases.len() == 0
    }

    /// The most leases that the table can hold.
    #[must_use]
    pub const fn limit(&self) -> usize {
        self.room
    }

    /// The leases of all scopes that begin with `prefix`, in order, starting after the scope
    /// `after`. For paging, pass the last scope of one page as `after` for the next.
    pub fn list(
        &self,
        prefix: &str,
        after: Option<&Name>,
    ) -> impl Iterator<Item = (&Name, &Lease)> {
        // A prefix that is too long for a name matches no scope.
        let first = Name::padded(prefix).ok().map(|first| after.map_or(first, |a| first.max(*a)));
        let rest = first.map(|first| self.leases.iter_from(&first)).into_iter().flatten();
        rest.skip_while(move |(scope, _)| Some(*scope) == after)
            .take_while(move |(scope, _)| scope.as_str().starts_with(prefix))
    }

    /// The changes after the entry at `from`, oldest first.
    ///
    /// Start with the result of [`changed`](Table::changed), read together with
    /// [`list`](Table::list). Then continue from the index of the last event received.
    ///
    /// # Errors
    /// [`Compacted`] if some of the changes are no longer stored. Then list the table again.
    pub fn watch(&self, from: Index) -> Result<impl Iterator<Item = &Event>, Compacted> {
        self.events.after(from)
    }

    /// The entry that last granted, renewed or ended a lease.
    #[must_use]
    pub fn changed(&self) -> Index {
        self.events.newest()
    }

    /// The most expired leases that one [`Command::Expire`] removes.
    pub(super) const fn sweep(&self) -> usize {
        self.config.sweep
    }

    /// Sets the table's time to the stamp of an entry. The time never goes back.
    pub(super) fn advance(&mut self, stamp: Stamp) {
        self.now = self.now.max(stamp);
    }

    /// The duration that a lease gets if this one is requested, or the response that refuses it.
    pub(super) fn allowed(&self, requested: Span) -> Result<Span, Response> {
        let Config { least, most, .. } = self.config;
        // The holder must not use the part of a millisecond that stamps cannot express.
        let duration = Span::millis(requested.as_millis());
        let is_allowed = duration >= least && duration <= most;
        if is_allowed { Ok(duration) } else { Err(Response::BadDuration { least, most }) }
    }

    fn acquire(&mut self, index: Index, scope: Name, holder: Name, requested: Span) -> Response {
        let duration = match self.allowed(requested) {
            Ok(duration) => duration,
            Err(refusal) => return refusal,
        };
        if let Some(lease) = self.leases.get(&scope) {
            if let Some(refusal) = self.why_taken(lease) {
                return refusal;
            }
            self.end(index, scope, Change::Expired);
        }
        self.grant(index, scope, holder, duration)
    }

    /// Why the scope of this lease cannot be granted now.
    fn why_taken(&self, lease: &Lease) -> Option<Response> {
        let Lease { holder, token, expires_at, .. } = *lease;
        let free_at = self.free_at(expires_at);
        if lease.is_live(self.now) {
            return Some(Response::Held { holder, token, expires_at });
        }
        (self.now < free_at).then_some(Response::Expired { free_at })
    }

    /// Grants a scope that has no lease, if the table has room.
    pub(super) fn grant(
        &mut self,
        index: Index,
        scope: Name,
        holder: Name,
        duration: Span,
    ) -> Response {
        if self.leases.len() >= self.room {
            return Response::Full;
        }
        let (token, now) = (Token::new(index), self.now);
        let expires_at = now.after(duration);
        let lease = Lease { holder, token, granted_at: now, renewed_at: now, expires_at, duration };
        if self.leases.insert(scope, lease).is_err() {
            return Response::Full;
        }
        self.deadlines.add(expires_at, scope);
        self.events.record(Event { index, change: Change::Granted, scope, token, holder });
        Response::Granted { token, duration, expires_at }
    }

    fn renew(&mut self, index: Index, scope: Name, token: Token) -> Response {
        let (now, guard) = (self.now, self.config.guard);
        let Some(lease) = self.leases.get_mut(&scope).filter(|lease| lease.token == token) else {
            return Response::NotHeld;
        };
        if !lease.is_live(now) {
            return Response::Expired { free_at: lease.expires_at.after(guard) };
        }
        let Lease { holder, duration, expires_at: before, .. } = *lease;
        lease.renewed_at = now;
        // The grace period ends here. So the lease may now expire earlier than before the renewal,
        // but never before the time that the holder counts from its requests.
        lease.expires_at = now.after(duration);
        let expires_at = lease.expires_at;
        self.deadlines.remove(before, scope);
        self.deadlines.add(expires_at, scope);
        self.events.record(Event { index, change: Change::Renewed, scope, token, holder });
        Response::Granted { token, duration, expires_at }
    }

    /// Releases a lease, even one that has expired: its holder thereby says that the guard time is
    /// not needed.
    fn release(&mut self, index: Index, scope: Name, token: Token) -> Response {
        if self.leases.get(&scope).is_none_or(|lease| lease.token != token) {
            return Response::NotHeld;
        }
        self.end(index, scope, Change::Released);
        Response::Released
    }

    fn expire(&mut self, index: Index) -> Response {
        let mut count = 0_u32;
        for _ in 0..self.config.sweep {
            let Some(scope) = self.next_free() else { break };
            self.end(index, scope, Change::Expired);
            count = count.saturating_add(1);
        }
        Response::Swept { count }
    }

    /// The scope whose lease expired first, if the guard time after it has passed.
    pub(super) fn next_free(&self) -> Option<Name> {
        let (expires_at, scope) = self.deadlines.earliest()?;
        (self.now >= self.free_at(expires_at)).then_some(scope)
    }

    /// Removes the lease of a scope.
    pub(super) fn end(&mut self, index: Index, scope: Name, change: Change) {
        if let Some(Lease { holder, token, expires_at, .. }) = self.leases.remove(&scope) {
            self.deadlines.remove(expires_at, scope);
            self.events.record(Event { index, change, scope, token, holder });
        }
    }

    /// When a scope can be granted again after its lease has expired.
    pub(super) fn free_at(&self, expires_at: Stamp) -> Stamp {
        expires_at.after(self.config.guard)
    }

    pub(super) const fn set_guard(&mut self, guard: Span) {
        self.config = Config { guard, ..self.config }.normalized();
    }

    fn rebuild_deadlines(&mut self) {
        self.deadlines.rebuild(self.leases.iter().map(|(scope, lease)| (lease.expires_at, *scope)));
    }

    /// Checks a snapshot, and passes each lease to `see_lease`, in order.
    pub(super) fn check(
        &self,
        mut bytes: &[u8],
        see_lease: impl FnMut(Name, Lease),
    ) -> Result<(), Malformed> {
        Self::read(&mut bytes, self.configured, see_lease).map(|_| ())
    }

    /// Checks a snapshot. Returns its time and its last change, and passes each lease to `see_lease`, in order.
    fn read(
        bytes: &mut &[u8],
        configured: usize,
        mut see_lease: impl FnMut(Name, Lease),
    ) -> Result<Head, Malformed> {
        let head = Head::read(bytes, configured)?;
        let Head { now, newest, count, .. } = head;
        let mut before = None;
        for _ in 0..count {
            let (scope, lease) = decode_lease(bytes)?;
            if before >= Some(scope) || !lease.is_possible(now, newest) {
                return Err(Malformed);
            }
            before = Some(scope);
            see_lease(scope, lease);
        }
        if bytes.is_empty() { Ok(head) } else { Err(Malformed) }
    }
}

/// What a snapshot begins with.
struct Head {
    now: Stamp,
    /// The last change.
    newest: Index,
    /// The limit of leases.
    room: usize,
    /// The number of leases.
    count: usize,
}

/// Marks the number of leases in a snapshot if the table's limit follows. A snapshot contains the limit only if that is not
/// the configured one, or if the table holds more leases than the configured limit.
const RESIZED: u32 = 1 << 31;

impl Head {
    fn read(bytes: &mut &[u8], configured: usize) -> Result<Self, Malformed> {
        let size = |number: u32| usize::try_from(number).map_err(|_| Malformed);
        let (now, newest, count) =
            (Stamp::decode(bytes)?, Index::decode(bytes)?, u32::decode(bytes)?);
        let (is_resized, count) = (count & RESIZED != 0, size(count & !RESIZED)?);
        let room = if is_resized { size(u32::decode(bytes)?)? } else { configured };
        // Each state has one encoding only.
        let is_possible = 0 < room && room <= LEASES && count <= LEASES;
        let is_plain = room == configured && count <= configured;
        if is_possible && is_resized != is_plain {
            Ok(Self { now, newest, room, count })
        } else {
            Err(Malformed)
        }
    }
}

/// Decodes a lease of a snapshot.
fn decode_lease(bytes: &mut &[u8]) -> Result<(Name, Lease), Malformed> {
    Ok((Name::decode(bytes)?, Lease::decode(bytes)?))
}

impl StateMachine for Table {
    type Command = Command;
    type Response = Response;

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, at: Position, command: &Command) -> Response {
        // All deadlines count from the table's time, which never goes back. Otherwise an entry with
        // an old stamp could grant a lease that expires in the table while its holder still uses
        // it.
        self.advance(at.stamp);
        let index = at.entry.index;
        match *command {
            Command::Acquire { scope, holder, duration } => {
                self.acquire(index, scope, holder, duration)
            }
            Command::Renew { scope, token } => self.renew(index, scope, token),
            Command::Release { scope, token } => self.release(index, scope, token),
            Command::Expire => self.expire(index),
        }
    }

    /// Answers [`Command::who_holds`].
    fn answer_query(&self, query: &Command) -> Option<Response> {
        let Command::Acquire { scope, duration: Span::ZERO, .. } = query else { return None };
        let lease = self.leases.get(scope);
        Some(lease.and_then(|it| self.why_taken(it)).unwrap_or(Response::NotHeld))
    }

    fn group_begins(&mut self, at: Index) {
        self.events.forget(at);
    }

    /// Applies the grace period. Each lease that was live at the table's last known time gets
    /// `grace` from now, but at most `max_grace` beyond its duration. Expired leases stay expired.
    fn leader_changed(&mut self, at: Position) {
        let before = self.now;
        self.now = before.max(at.stamp);
        let Config { grace, max_grace, .. } = self.config;
        let extended = self.now.after(grace);
        // Only leases that expire between `before` and `extended` can get longer. The loop visits them in the order of
        // expiry. It may visit a lease again at its later expiry, and changes nothing then.
        let mut next = self.deadlines.later_than(before);
        while let Some((expires_at, scope)) = next.filter(|(at, _)| *at < extended) {
            next = self.deadlines.after((expires_at, scope));
            let Some(lease) = self.leases.get_mut(&scope) else { continue };
            let at_most = lease.renewed_at.after(lease.duration).after(max_grace);
            lease.expires_at = expires_at.max(extended.min(at_most));
            let later = lease.expires_at;
            if later > expires_at {
                self.deadlines.remove(expires_at, scope);
                self.deadlines.add(later, scope);
            }
        }
    }

    /// Sets how many leases the table may hold, at most [`LEASES`]. If it has more, they stay, and no further one is
    /// granted until enough have ended.
    fn resize(&mut self, room: usize) -> bool {
        let is_possible = 0 < room && room <= LEASES;
        if is_possible {
            self.room = room;
        }
        is_possible
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        self.deadlines.earliest().map(|(at, _)| (self.free_at(at), Command::Expire))
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.now.encode(sink)?;
        self.changed().encode(sink)?;
        let count = u32::try_from(self.leases.len()).map_err(|_| NoRoom)?;
        if self.room == self.configured && self.leases.len() <= self.configured {
            count.encode(sink)?;
        } else {
            (count | RESIZED).encode(sink)?;
            u32::try_from(self.room).map_err(|_| NoRoom)?.encode(sink)?;
        }
        for (scope, lease) in self.leases.iter() {
            scope.encode(sink)?;
            lease.encode(sink)?;
        }
        Ok(())
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        // Decode twice: the whole snapshot must be valid before anything changes.
        Self::read(&mut &*bytes, self.configured, |_, _| {})?;
        let mut leases = bytes;
        let Head { now, newest, room, .. } = Head::read(&mut leases, self.configured)?;
        self.room = room;
        self.leases.refill(core::iter::from_fn(|| decode_lease(&mut leases).ok()));
        self.now = now;
        self.events.forget(newest);
        self.rebuild_deadlines();
        Ok(())
    }
}

crate::impl_codec!(struct Lease { holder, token, granted_at, renewed_at, expires_at, duration });
