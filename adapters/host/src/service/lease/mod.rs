//! The lease table as a service: its queries, their answers, and errors for clients.

#[doc(hidden)]
pub mod page;

use super::Service;
use crate::disk::folder::StateLimits;
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Index};
use quorate::lease::custody::{self, TooManyClients};
use quorate::lease::{self, Compacted, Config, Custody, Event, Name, Table, Token};
use quorate::limits::Limits;
use quorate::rules::RulesNumber;
use quorate::time::Span;
use serde::{Deserialize, Serialize};

/// The empty table of a new group. All nodes must begin with the same configuration, or they would answer
/// differently. A lease may last up to a day, for leases that people renew.
#[must_use]
pub fn table() -> Table {
    table_within(StateLimits::default())
}

/// Like [`table`], with the limit of leases that the nodes have in their [settings](crate::config::settings::Settings::state).
#[must_use]
pub fn table_within(limits: StateLimits) -> Table {
    let config = Config { most: Span::secs(24 * 3_600), ..Config::default() };
    Table::new(config, limits.and(Limits::default()))
}

/// A query of the lease table.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Query {
    /// The leases of all scopes with this prefix.
    List {
        /// The prefix. Empty for all scopes.
        prefix: String,
    },
    /// The lease of one scope.
    One {
        /// The scope.
        scope: Name,
    },
    /// The changes of leases after a log entry.
    Watch {
        /// The log index of that entry.
        after: Index,
    },
}

/// The answer to a [`Query`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Answer {
    /// To [`Query::List`]: the leases, by scope.
    Leases(Vec<Lease>),
    /// To [`Query::One`]: the lease, if the scope has one.
    Lease(Option<Lease>),
    /// To [`Query::Watch`]: the changes, oldest first.
    Events(Vec<Event>),
    /// To [`Query::Watch`]: the table no longer remembers all of them.
    Forgotten(Compacted),
}

/// A lease. One that has run out stays in the table until its guard time has passed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Lease {
    /// The resource that is leased.
    pub scope: Name,
    /// The client that holds the lease.
    pub holder: Name,
    /// The fencing token of the grant.
    pub token: Token,
    /// How long the lease lasts from each renewal.
    pub duration: Span,
    /// When it runs out, in the [group's time](crate::wire::diagnostics::TIME). That can be far from the wall clocks.
    pub expires_at: Stamp,
}

impl Lease {
    pub(crate) fn new(scope: Name, lease: &lease::Lease) -> Self {
        let lease::Lease { holder, token, duration, expires_at, .. } = *lease;
        Self { scope, holder, token, duration, expires_at }
    }
}

/// The empty table of a new group that tolerates lying members. Its leases can migrate: `holders` says for which holder
/// each client speaks, until the group has listed its clients.
///
/// # Errors
/// [`TooManyClients`].
pub fn custody(
    holders: impl IntoIterator<Item = (ClientId, Name)>,
) -> Result<Custody, TooManyClients> {
    let table = Config { most: Span::secs(24 * 3_600), ..Config::default() };
    let config =
        holders.into_iter().try_fold(custody::Config::new(table), |config, (client, holder)| {
            config.with_holder(client, holder)
        })?;
    Ok(Custody::with_rules(config, Limits::default(), RulesNumber::FIRST))
}

impl Service for Custody {
    type Query = Query;
    type Answer = Answer;

    const KIND: &'static str = "leases that migrate";

    fn frozen(&self) -> Option<Self> {
        Some(self.clone())
    }

    fn answer(&self, query: &Query) -> Answer {
        self.table().answer(query)
    }

    fn answer_page(&self, query: &Query) -> Option<Answer> {
        self.table().answer_page(query)
    }

    fn is_too_long(&self, query: &Query) -> bool {
        self.table().is_too_long(query)
    }

    fn duplicate(&self) -> Option<Self> {
        Some(self.clone())
    }

    fn list_client(client: ClientId, holder: Option<Name>) -> Option<custody::Command> {
        Some(custody::Command::List { client, holder })
    }

    fn figures(&self) -> Vec<(&'static str, u64)> {
        self.table().figures()
    }
}

impl Service for Table {
    type Query = Query;
    type Answer = Answer;

    const KIND: &'static str = "leases";

    fn frozen(&self) -> Option<Self> {
        Some(self.clone())
    }

    fn answer(&self, query: &Query) -> Answer {
        match query {
            Query::List { prefix } => Answer::Leases(
                self.list(prefix, None).map(|(scope, lease)| Lease::new(*scope, lease)).collect(),
            ),
            Query::One { scope } => {
                Answer::Lease(self.lease(scope).map(|lease| Lease::new(*scope, lease)))
            }
            Query::Watch { after } => match self.watch(*after) {
                Ok(events) => Answer::Events(events.copied().collect()),
                // Members may remember different numbers of events. In a Byzantine group their answers must
                // still be equal.
                Err(_) => Answer::Forgotten(Compacted { floor: self.changed() }),
            },
        }
    }

    fn answer_page(&self, query: &Query) -> Option<Answer> {
        crate::service::lease::page::answer(self, query)
    }

    fn is_too_long(&self, query: &Query) -> bool {
        crate::service::lease::page::is_too_long(self, query)
    }

    fn figures(&self) -> Vec<(&'static str, u64)> {
        vec![("leases", self.len() as u64), ("leases_limit", self.limit() as u64)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::id::{EntryId, Term};
    use quorate::lease::Response;
    use quorate::lease::{Change, Command};
    use quorate::{Position, StateMachine};

    fn name(text: &str) -> Name {
        Name::new(text).unwrap()
    }

    fn at(index: u64) -> Position {
        let entry = EntryId::new(Term::new(1), Index::new(index));
        Position { entry, stamp: Stamp::at_millis(1_000 + index) }
    }

    /// A table with two leases under `db/` and one elsewhere, from the log entries 1 to 3.
    fn sample() -> Table {
        let mut table = table();
        for (index, scope) in (1..).zip(["db/b", "web", "db/a"]) {
            let (scope, holder) = (name(scope), name("ann"));
            let acquire = Command::Acquire { scope, holder, duration: Span::secs(10) };
            assert!(matches!(table.apply(at(index), &acquire), Response::Granted { .. }));
        }
        table
    }

    #[test]
    fn a_list_has_the_leases_with_a_prefix_in_order_of_scopes() {
        let list = |prefix: &str| match sample().answer(&Query::List { prefix: prefix.to_owned() })
        {
            Answer::Leases(leases) => {
                leases.iter().map(|l| (l.scope.to_string(), l.token.index().number())).collect()
            }
            other => panic!("{other:?}"),
        };
        let all: Vec<(String, u64)> = list("");
        assert_eq!(all.len(), 3);
        assert_eq!(list("db/"), [("db/a".to_owned(), 3), ("db/b".to_owned(), 1)]);
        assert_eq!(list(&"x".repeat(1_000)), []);
    }

    #[test]
    fn one_lease_can_be_queried_by_its_scope() {
        let Answer::Lease(Some(lease)) = sample().answer(&Query::One { scope: name("web") }) else {
            panic!("it is held");
        };
        assert_eq!((lease.holder, lease.duration), (name("ann"), Span::secs(10)));
        assert_eq!(lease.expires_at, at(2).stamp.after(Span::secs(10)));
        assert_eq!(sample().answer(&Query::One { scope: name("db") }), Answer::Lease(None));
    }

    #[test]
    fn a_watch_continues_after_the_last_event_and_reports_forgotten_ones() {
        let watch = |table: &Table, after| table.answer(&Query::Watch { after: Index::new(after) });
        let Answer::Events(events) = watch(&sample(), 1) else { panic!("all is remembered") };
        assert_eq!(events.iter().map(|e| e.index.number()).collect::<Vec<_>>(), [2, 3]);
        assert!(events.iter().all(|event| event.change == Change::Granted));
        let mut restored = table();
        let mut bytes = quorate::bounded::List::<u8, { 1 << 20 }>::new();
        sample().snapshot(&mut bytes).unwrap();
        restored.restore(&bytes).unwrap();
        assert!(matches!(watch(&restored, 1), Answer::Forgotten(_)));
        assert_eq!(watch(&restored, 3), Answer::Events(Vec::new()));
    }
}
