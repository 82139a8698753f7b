//! Finds out why nodes gave no answer: they and this client may disagree about TLS, or a step of connecting fails.

use super::ask::Asker;
use quorate::id::GroupId;
use quorate_host::__private::client::Finding;
use quorate_host::tls::Identity;

/// Connects to all these nodes at once, and says in one line how the first of them disagrees with this client about TLS. `None` if no
/// node does. For requests that got no answer, and have no error that says why: those to a Byzantine group.
#[must_use]
pub fn tls_mismatch(
    addresses: &[String],
    group: GroupId,
    identity: Option<&Identity>,
) -> Option<String> {
    findings(addresses, group, identity).into_iter().find(|it| it.is_mismatch).map(|it| it.line)
}

/// As [`tls_mismatch`]. If there is none, names each node that cannot be reached, and the step that fails.
#[must_use]
pub fn why_silent(
    addresses: &[String],
    group: GroupId,
    identity: Option<&Identity>,
) -> Option<String> {
    let all = findings(addresses, group, identity);
    let mismatch = all.iter().find(|it| it.is_mismatch).map(|it| it.line.clone());
    mismatch
        .or_else(|| all.into_iter().map(|it| it.line).reduce(|line, it| format!("{line}; {it}")))
}

fn findings(addresses: &[String], group: GroupId, identity: Option<&Identity>) -> Vec<Finding> {
    Asker::new(identity.cloned()).wait(async |it| it.findings(addresses, group).await)
}
