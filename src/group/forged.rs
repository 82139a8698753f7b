//! Messages that only a lying member sends.
//!
//! Raft believes its leader. So before a message reaches the replica, the group drops what no correct leader can
//! send: entries under the names of critical sessions (C8), entries that claim to be ordered by PBFT or that raise
//! the rules number (C9), changes of the members, and snapshots.

use crate::id::Index;
use crate::raft::Message;
use crate::replica::{Body, Entry, Header, Request, client_behind};
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;

/// The rules number and the version of the application that all members know.
type Known = (RulesNumber, u32);

/// Whether no leader may append this request while the charter has these rules.
pub(super) fn is_reserved_request<S: StateMachine>(
    request: &Request<S::Command>,
    rules: Known,
) -> bool {
    has_critical_session(request)
        || matches!(request, Request::Command { command, .. } if is_reserved::<S>(command, rules))
}

fn is_reserved<S: StateMachine>(command: &S::Command, rules: Known) -> bool {
    S::rules_raised_by(command).is_some() || needs_more::<S>(command, rules)
}

fn needs_more<S: StateMachine>(command: &S::Command, (rules, version): Known) -> bool {
    S::rules_needed_by(command) > rules || S::command_version(command) > version
}

/// Whether a request belongs to a session for critical commands.
fn has_critical_session<C>(request: &Request<C>) -> bool {
    let (Request::Open { client } | Request::Command { client, .. }) = request;
    client_behind(*client).is_some()
}

/// Whether no correct member can have sent this. `end` is the last certified entry.
pub(super) fn is_forged<S: StateMachine>(
    header: &Header,
    entries: &[Entry<S::Command>],
    (end, rules): (Index, Known),
) -> bool {
    match header.message {
        Message::Append { term, prev, entries: of, count, .. } => {
            let is_above = count > 0 && prev.index.plus(u64::from(count)) > end;
            let is_false = |it| is_forbidden::<S>(it, rules);
            // Copies of certified entries do no harm: this member holds the real ones, and keeps them.
            term.is_certified() || (is_above && (of.is_certified() || entries.iter().any(is_false)))
        }
        Message::Configure { .. } | Message::Chunk { .. } => true,
        Message::Rest { term, .. } | Message::Campaign { term, .. } => term.is_certified(),
        _ => false,
    }
}

/// Whether a program that knows only these rules could not read the entry. A correct log has none above the rules of the charter.
pub(super) fn is_too_new<S: StateMachine>(entry: &Entry<S::Command>, rules: Known) -> bool {
    match &entry.body {
        Body::Due(command) | Body::Request(Request::Command { command, .. }) => {
            S::rules_raised_by(command) > Some(rules.0) || needs_more::<S>(command, rules)
        }
        _ => false,
    }
}

/// Whether a leader may not append this entry.
fn is_forbidden<S: StateMachine>(entry: &Entry<S::Command>, rules: Known) -> bool {
    match &entry.body {
        Body::Barrier => false,
        Body::Due(command) => is_reserved::<S>(command, rules),
        Body::Change | Body::Roster(_) => true,
        Body::Request(request) => is_reserved_request::<S>(request, rules),
    }
}
