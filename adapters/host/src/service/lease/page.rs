//! A part of the list of leases, chosen by the node, so that a reply stays small however many leases there are.
//!
//! [`Query`] has no variant for this, so a page travels as a [`Query::List`] whose prefix is longer than any name. A node that
//! knows pages answers an empty one with `Answer::Lease(None)`. So an empty list comes from a node that does not know them.

use super::{Answer, Lease, Query};
use crate::wire::frame;
use postcard::ser_flavors::Size;
use quorate::lease::{Name, Table};

/// Begins the prefix of a page. The limit, `after` and the prefix follow as JSON.
const MARK: &str = "a page of the leases, and the beginning of no name: ";
const _: () = assert!(MARK.len() > Name::LONGEST);
/// The most bytes of a lease in an answer: two names with their lengths, two numbers and a timestamp.
const LEASE: usize = 2 * (1 + Name::LONGEST) + 2 * 10 + 9;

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

/// The limit, `after` and the prefix of a page, if this is the prefix of such a query.
fn page_in(prefix: &str) -> Option<(usize, Option<Name>, String)> {
    serde_json::from_str(prefix.strip_prefix(MARK)?).ok()
}

/// The answer to a query, if that asks for a page.
pub(crate) fn answer(table: &Table, query: &Query) -> Option<Answer> {
    let Query::List { prefix } = query else { return None };
    let (limit, after, prefix) = page_in(prefix)?;
    let page = table.list(&prefix, after.as_ref()).take(limit);
    let page: Vec<_> = page.map(|(scope, lease)| Lease::new(*scope, lease)).collect();
    Some(if page.is_empty() { Answer::Lease(None) } else { Answer::Leases(page) })
}

/// Whether a query asks for a list or a page that fits no frame. This reads at most as many leases as a frame has.
pub(crate) fn is_too_long(table: &Table, query: &Query) -> bool {
    let Query::List { prefix } = query else { return false };
    let (limit, after, prefix) = page_in(prefix).unwrap_or((usize::MAX, None, prefix.clone()));
    let mut bytes = 0;
    table.len().min(limit) > frame::MOST / LEASE
        && table.list(&prefix, after.as_ref()).take(limit).any(|(scope, lease)| {
            let size = postcard::serialize_with_flavor(&Lease::new(*scope, lease), Size::default());
            bytes += size.unwrap_or(0);
            bytes > frame::MOST
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::hlc::Stamp;
    use quorate::id::{EntryId, GroupId, Index, Term};
    use quorate::lease::Command;
    use quorate::time::Span;
    use quorate::{Position, StateMachine};

    #[test]
    fn only_a_list_that_fits_no_frame_is_refused_before_it_is_made() {
        let mut table = crate::service::lease::table();
        assert!(table.resize(160_000));
        for number in 1..=160_000 {
            let scope = Name::new(&format!("{number:047}")).unwrap();
            let entry = EntryId::new(Term::new(1), Index::new(number));
            let acquire = Command::Acquire { scope, holder: scope, duration: Span::secs(1) };
            table.apply(Position { entry, stamp: Stamp::at_millis(1) }, &acquire);
        }
        let list = |prefix: String| Query::List { prefix };
        assert!(is_too_long(&table, &list(String::new())));
        assert!(!is_too_long(&table, &list("0".repeat(44))));
        for (limit, fits) in [(145_000, true), (155_000, false)] {
            let page = query("", None, limit);
            let frame = frame::encode(frame::Kind::Reply, GroupId::new(1), &answer(&table, &page));
            assert_eq!((frame.is_ok(), is_too_long(&table, &page)), (fits, !fits));
        }
    }
}
