//! A lease table whose leases can migrate from one holder to another.
//!
//! [`Custody`] wraps a [`Table`] for a group that tolerates lying members. Raft orders the commands of the
//! table. PBFT orders a [`Command::Migrate`], so the client that requests it is authenticated by its
//! signature. [`Command::List`] says for which holder this client speaks, and until then [`Config::holders`].
//!
//! - If the client speaks for the present holder, the lease passes to the new holder at once. **The old
//!   holder must have stopped using the lease before the client signs the request.** For this the host gives
//!   [`Input::Release`](super::holder::Input::Release) to the [`Holder`](super::Holder), and sends the
//!   migration instead of a release. The holder must have no acquisition in progress, and must not acquire
//!   the scope again before it has the answer to the migration.
//! - If another listed client requests it, the present holder keeps the lease until it has run out, but
//!   cannot renew it any more. The lease then passes to the new holder without another request. If the old
//!   holder releases the lease earlier, it passes at that moment.
//!
//! Either way the new holder gets a new token, and the lease is *unclaimed*: it may not be used yet. To claim
//! it, the new holder acquires the scope, with the ordinary `Acquire` of its [`Holder`](super::Holder). The
//! answer is [`Granted`](lease::Response::Granted), with the token of the migration and the full duration from
//! that moment. The duration is the one that the migration requested; the one in the `Acquire` is ignored.
//! Only one `Acquire` claims the lease, so only one of several processes with the same name gets it. Watchers
//! of the table see the claim as a renewal. An unclaimed lease expires like any other. Until it is claimed, its
//! token can neither renew nor release it.
//!
//! A migration by the holder should name the token that it gives up: [`Command::MigrateHeld`]. A request can be ordered long after
//! its client has stopped waiting, and a [`Command::Migrate`] then takes whatever lease the holder has.
//!
//! # What a critical command promises
//!
//! With [rules](crate::rules) 2, a migration and each critical grant, claim or renewal set a time: the end of the lease, and the guard
//! time. Before it, a release gets [`Held`](lease::Response::Held) unless it is critical and comes from the holder: from a client that
//! speaks for it, or from the only client that has obtained the promise. So a lying leader cannot take the lease back. It can still
//! answer a normal renewal that it never logs, so the promise is for holders that count from the answers to critical commands.
//!
//! A lying leader can also forge a claim. So the new holder's first critical `Acquire` claims the lease even after a normal one.
//! Processes that share a name must therefore all claim in the same way. A critical claim or renewal gets `Held` if its client speaks
//! for another holder. A client that speaks for none must take its token from a critical answer, since a renewal names no holder.
//!
//! # Why two holders still never overlap
//!
//! [The argument for a plain table](super#why-two-holders-never-overlap) has three steps. They still apply to
//! every lease that an `Acquire` or a renewal was granted. A migration adds these:
//!
//! 4. A lease that a migration granted is used only after it was claimed. The entry that claims it starts the
//!    full duration anew, after the new holder had sent its request. So it counts as the grant of step 1, and
//!    steps 1 to 3 apply to the new holder.
//! 5. If a client of the present holder requests the migration, the old holder stopped using the lease before
//!    the client signed. The migration is applied after that, and the claim after the migration. No lying
//!    leader can forge the request, because it takes effect only if PBFT has ordered it.
//! 6. If another client requests it, the lease passes when the table could have granted the scope to anyone:
//!    after the expiry and the guard time, as in step 2, or after a release. That renewals are refused before
//!    can only make the old holder stop earlier.
//! 7. With rules 3 the guard time is twice the configured one. A lying leader can use up the first half with a timestamp that is
//!    ahead. The second half covers one step of the civil clocks that is too small for the members to notice: at most `2m`.
//!
//! Two more cases are not covered. First, a lying leader can forge the release of a lease that has no promise.
//! Second, a [`Council`](crate::council::Council) that runs this state machine by itself may give an
//! `Acquire` or a renewal a stamp that is behind by the timeout of [`pbft::Config`](crate::pbft::Config). The holders'
//! margin must then be longer by as much. In a [`Group`](crate::group::Group) the stamps are the group's own time.
//! To be safe in all cases, let the resource check the token with a [`Fence`](super::Fence).
//!
//! # Example
//!
//! ```
//! use quorate::hlc::Stamp;
//! use quorate::id::{ClientId, EntryId, Index, Term};
//! use quorate::lease::custody::{Command, Config, Response};
//! use quorate::lease::{self, Custody, Name};
//! use quorate::limits::BOARD;
//! use quorate::rules::RulesNumber;
//! use quorate::time::Span;
//! use quorate::{Position, StateMachine};
//!
//! let (scope, ann, bob) = (Name::new("door")?, Name::new("ann")?, Name::new("bob")?);
//! let (anns_client, duration) = (ClientId::new(7), Span::secs(10));
//! let config = Config::new(lease::Config::default()).with_holder(anns_client, ann)?;
//! let mut custody = Custody::with_rules(config, BOARD, RulesNumber::NEWEST);
//! let at = |term, index| Position {
//!     entry: EntryId::new(term, Index::new(index)),
//!     stamp: Stamp::at_millis(1_000 * index),
//! };
//! let (raft, pbft) = (Term::new(1), Term::of_epoch(1));
//!
//! let acquire = |holder| Command::Lease(lease::Command::Acquire { scope, holder, duration });
//! custody.apply_for(anns_client, at(raft, 1), &acquire(ann));
//!
//! // Ann has stopped using the lease, and passes it to Bob.
//! let migrate = Command::Migrate { scope, to: bob, duration };
//! let migrated = custody.apply_for(anns_client, at(pbft, 2), &migrate);
//! let Response::Migrated { token, .. } = migrated else { panic!("Ann held the lease") };
//!
//! // Bob claims it.
//! let claimed = custody.apply_for(ClientId::new(8), at(pbft, 3), &acquire(bob));
//! assert!(matches!(
//!     claimed,
//!     Response::Lease(lease::Response::Granted { token: same, .. }) if same == token
//! ));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod command;
mod config;
mod holders;
mod migration;
mod promise;
#[cfg(test)]
mod tests;
#[cfg(feature = "serde")]
mod wire;

pub use command::{Command, Response};
pub use config::{Config, TooManyClients};
pub use migration::Migration;

use super::{Lease, Name, Table};
use crate::bounded::Map;
use crate::codec::{Codec, Malformed, NoRoom, Sink, take};
use crate::hlc::Stamp;
use crate::id::{ClientId, Index};
use crate::lease;
use crate::limits::{Limits, MOST};
use crate::rules::RulesNumber;
use crate::state_machine::{Position, StateMachine};
use crate::time::Span;
use holders::Holders;
use migration::Progress;
use promise::Promise;

/// A lease table whose leases can migrate, a [`StateMachine`]. See [the module](self).
///
/// Compare replicas by their snapshots, not with `==`: see [`Table`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Custody {
    holders: Holders,
    table: Table,
    // By scope. There are never more than leases, so there is always room.
    migrations: Map<Name, Progress, { MOST.leases }>,
    promises: Map<Name, Promise, { MOST.leases }>,
    rules: RulesNumber,
    /// The guard time that was configured.
    guard: Span,
}

/// Begins a snapshot that has a rules number, which follows with the promises. With rules 1 the count of the migrations stands there. The number
/// cannot end the snapshot, because the table reads to its end.
const NUMBERED: [u8; 4] = [0xff; 4];

impl Custody {
    /// Creates an empty table. It uses the same limits as [`Table::new`], but holds no more leases than
    /// [`MOST`], because each can migrate. A new log begins with [`RulesNumber::NEWEST`], and is always replayed with the
    /// number that it began with.
    #[must_use]
    pub fn with_rules(config: Config, limits: Limits, rules: RulesNumber) -> Self {
        let Config { table, holders } = config;
        let limits = Limits { leases: limits.leases.min(MOST.leases), ..limits };
        let mut custody = Self {
            holders: Holders::new(holders),
            table: Table::new(table, limits),
            migrations: Map::new(),
            promises: Map::new(),
            rules,
            guard: table.guard,
        };
        custody.set_rules_number(rules);
        custody
    }

    /// Creates an empty table with rules 1.
    #[deprecated(
        note = "begins with rules 1, so that old logs replay as they did; use `with_rules`"
    )]
    #[doc(hidden)]
    #[must_use]
    pub fn new(config: Config, limits: Limits) -> Self {
        Self::with_rules(config, limits, RulesNumber::FIRST)
    }

    /// The lease table.
    #[must_use]
    pub const fn table(&self) -> &Table {
        &self.table
    }

    fn execute(&mut self, client: Option<ClientId>, at: Position, command: &Command) -> Response {
        self.table.advance(at.stamp);
        match *command {
            Command::Lease(command) => Response::Lease(self.keep_promise(client, at, command)),
            Command::RaiseRules { to } => {
                self.set_rules_number(self.rules.max(to));
                Response::RulesRaised
            }
            Command::List { .. } if !at.is_certified() => Response::NotCertified,
            Command::List { client: listed, holder } => {
                let may = client == Some(ClientId::ZERO) && self.rules >= RulesNumber::THIRD;
                if may { self.holders.list(listed, holder) } else { Response::NotListed }
            }
            Command::Migrate { scope, to, duration } => {
                self.try_migration(client, at, (scope, None), to, duration)
            }
            Command::MigrateHeld { scope, token, to, duration } => {
                self.try_migration(client, at, (scope, Some(token)), to, duration)
            }
        }
    }

    fn speaks_for(&self, client: Option<ClientId>) -> Option<Name> {
        self.holders.of(client?)
    }

    /// Executes a command of the lease table. Scopes that do not migrate behave as in a plain table.
    fn execute_lease(&mut self, at: Position, command: lease::Command) -> lease::Response {
        use lease::Command::{Acquire, Expire, Release, Renew};
        let index = at.entry.index;
        let scope = match command {
            Acquire { scope, .. } | Renew { scope, .. } | Release { scope, .. } => scope,
            Expire => return self.expire(index),
        };
        if self.migrations.get(&scope).is_some() {
            self.end_if_free(index, scope);
        }
        match (self.migrations.get(&scope).copied(), command) {
            (Some(_), Renew { .. }) | (Some(Progress::Unclaimed), Release { .. }) => {
                lease::Response::NotHeld
            }
            (Some(Progress::Unclaimed), Acquire { holder, .. }) => {
                let is_claim = |it: &&Lease| it.holder == holder && it.is_live(self.table.now());
                let Some(lease) = self.table.lease(&scope).filter(is_claim) else {
                    return self.table.apply(at, &command);
                };
                let token = lease.token;
                self.migrations.remove(&scope);
                self.table.apply(at, &Renew { scope, token })
            }
            (Some(Progress::Waiting { to, duration }), Release { .. }) => {
                let response = self.table.apply(at, &command);
                if response == lease::Response::Released {
                    self.grant(index, scope, to, duration);
                }
                response
            }
            _ => self.table.apply(at, &command),
        }
    }

    /// Removes expired leases, and grants at most one of them to the new holder of a waiting migration. The
    /// token is the index of the entry, so one entry cannot grant two leases.
    fn expire(&mut self, index: Index) -> lease::Response {
        let mut count = 0_u32;
        for _ in 0..self.table.sweep() {
            let Some(scope) = self.table.next_free() else { break };
            count = count.saturating_add(1);
            if self.end_if_free(index, scope) {
                break;
            }
        }
        lease::Response::Swept { count }
    }
}

fn write_map<K: Codec + Ord, T: Codec, S: Sink + ?Sized, const N: usize>(
    all: &Map<K, T, N>,
    sink: &mut S,
) -> Result<(), NoRoom> {
    u32::try_from(all.len()).map_err(|_| NoRoom)?.encode(sink)?;
    all.iter().try_for_each(|(key, it)| key.encode(sink).and_then(|()| it.encode(sink)))
}

fn read_map<K: Codec + Ord + Copy, T: Codec, const N: usize>(
    bytes: &mut &[u8],
) -> Result<Map<K, T, N>, Malformed> {
    let (mut all, mut before) = (Map::new(), None);
    for _ in 0..u32::decode(bytes)? {
        let (key, it) = (K::decode(bytes)?, T::decode(bytes)?);
        if before >= Some(key) {
            return Err(Malformed);
        }
        before = Some(key);
        all.insert(key, it).map_err(|_| Malformed)?;
    }
    Ok(all)
}

impl StateMachine for Custody {
    type Command = Command;
    type Response = Response;

    const MEASURES_TIME: bool = Table::MEASURES_TIME;

    /// Applies a command without a client. A migration is then refused with [`Response::NotListed`].
    fn apply(&mut self, at: Position, command: &Command) -> Response {
        self.execute(None, at, command)
    }

    fn apply_for(&mut self, client: ClientId, at: Position, command: &Command) -> Response {
        self.execute(Some(client), at, command)
    }

    /// Answers [`lease::Command::who_holds`].
    fn answer_query(&self, query: &Command) -> Option<Response> {
        let Command::Lease(query) = query else { return None };
        self.table.answer_query(query).map(Response::Lease)
    }

    fn group_begins(&mut self, at: Index) {
        self.table.group_begins(at);
    }

    fn leader_changed(&mut self, at: Position) {
        self.table.leader_changed(at);
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        self.table.due().map(|(at, command)| (at, Command::Lease(command)))
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        Some(self.rules)
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.rules = rules;
        self.table.set_guard(self.guard.times(if rules >= RulesNumber::THIRD { 2 } else { 1 }));
    }

    fn raise_rules(to: RulesNumber) -> Option<Self::Command> {
        Some(Command::RaiseRules { to })
    }

    fn rules_raised_by(command: &Self::Command) -> Option<RulesNumber> {
        if let Command::RaiseRules { to } = command { Some(*to) } else { None }
    }

    fn rules_needed_by(command: &Self::Command) -> RulesNumber {
        match command {
            Command::MigrateHeld { .. } => RulesNumber::SECOND,
            Command::List { .. } => RulesNumber::THIRD,
            _ => RulesNumber::FIRST,
        }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        if self.rules > RulesNumber::FIRST {
            sink.put(&NUMBERED)?;
            self.rules.encode(sink)?;
            write_map(&self.promises, sink)?;
        }
        if self.rules >= RulesNumber::THIRD {
            write_map(&self.holders.listed, sink)?;
        }
        write_map(&self.migrations, sink)?;
        self.table.snapshot(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let (mut rules, mut promises) = (RulesNumber::FIRST, Map::new());
        if let Some(rest) = bytes.strip_prefix(&NUMBERED) {
            bytes = rest;
            rules = RulesNumber::decode_at_end(take(&mut bytes, 1)?)?;
            promises = read_map::<_, Promise, { MOST.leases }>(&mut bytes)?;
        }
        let listed = if rules >= RulesNumber::THIRD { read_map(&mut bytes)? } else { Map::new() };
        let migrations = read_map::<_, Progress, { MOST.leases }>(&mut bytes)?;
        let mut possible = 0_usize;
        self.table.check(bytes, |scope, lease| {
            let is_possible = migrations.get(&scope).is_some_and(|it| it.is_possible(&lease));
            let is_promised = promises.get(&scope).is_some_and(|it| it.token == lease.token);
            possible =
                possible.saturating_add(is_possible.into()).saturating_add(is_promised.into());
        })?;
        if possible != migrations.len().saturating_add(promises.len()) {
            return Err(Malformed);
        }
        self.table.restore(bytes)?;
        (self.migrations, self.promises) = (migrations, promises);
        self.set_rules_number(rules);
        self.holders.listed = listed;
        Ok(())
    }
}
