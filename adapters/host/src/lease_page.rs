//! A part of the list of leases, chosen by the node, so that a reply stays small however many leases there are.
//!
//! [`Query`] has no variant for this, so a page travels as a [`Query::List`] whose prefix is longer than any name. A node that
//! knows pages answers an empty one with `Answer::Lease(None)`. So an empty list comes from a node that does not know them.

use crate::lease::{Answer, Lease, Query};
use quorate::lease::{Name, Table};

/// Begins the prefix of a page. The limit, `after` and the prefix follow as JSON.
const MARK: &str = "a page of the leases, and the beginning of no name: ";
const _: () = assert!(MARK.len() > Name::LONGEST);

/// The query for the first `limit` leases whose scopes begin with `prefix` and come after the scope `after`.
#[must_use]
pub fn query(prefix: &str, after: Option<Name>, limit: usize) -> Query {
    Query::List { prefix: format!("{MARK}{}", serde_json::json!([limit, after, prefix])) }
}

/// The leases in the answer to such a query. `None` if the node does not know pages.
#[must_use]
pub fn leases_in(answer: Answer) -> Option<Vec<Lease>> {
    match answer {
        Answer::Leases(leases) if !leases.is_empty() => Some(leases),
        Answer::Lease(None) => Some(Vec::new()),
        _ => None,
    }
}

/// The answer to a query, if that asks for a page.
pub(crate) fn answer(table: &Table, query: &Query) -> Option<Answer> {
    let Query::List { prefix } = query else { return None };
    let (limit, after, prefix): (usize, Option<Name>, String) =
        serde_json::from_str(prefix.strip_prefix(MARK)?).ok()?;
    let page = table.list(&prefix, after.as_ref()).take(limit);
    let page: Vec<_> = page.map(|(scope, lease)| Lease::new(*scope, lease)).collect();
    Some(if page.is_empty() { Answer::Lease(None) } else { Answer::Leases(page) })
}
