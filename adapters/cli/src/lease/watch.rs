//! `quorate lease watch`.

use super::{LeaseClient, unexpected_answer};
use crate::output::{plain, show, show_json, tell};
use crate::verdict::Verdict;
use quorate::id::Index;
use quorate::lease::{Change, Event, Name, Token};
use quorate_host::lease::{Answer, Query};
use serde::Serialize;
use std::thread;
use std::time::Duration;

/// How often a watch polls the group for new events.
const POLL: Duration = Duration::from_millis(100);
/// The same with signed answers: each poll ends an epoch.
const SIGNED_POLL: Duration = Duration::from_secs(1);

/// Polls the group for new events. So a watch goes on when the leader changes.
pub(super) fn watch(
    client: &mut LeaseClient,
    after: Index,
    for_events: Option<u64>,
    json: bool,
) -> Verdict {
    let (mut last, mut left) = (after, for_events);
    while left != Some(0) {
        match client.query(Query::Watch { after: last })? {
            Answer::Events(events) => {
                for event in events {
                    if left == Some(0) {
                        break;
                    }
                    show_event(&event, json)?;
                    last = event.index;
                    left = left.map(|left| left.saturating_sub(1));
                }
            }
            Answer::Forgotten(compacted) => {
                last = compacted.floor;
                if json {
                    show_json(&GapObject { event: "forgotten", up_to: last })?;
                }
                tell(&format!("{compacted}; the watch continues from there"));
            }
            Answer::Leases(_) | Answer::Lease(_) => return Err(unexpected_answer()),
        }
        if left != Some(0) {
            thread::sleep(if matches!(client, LeaseClient::Hybrid(..)) {
                SIGNED_POLL
            } else {
                POLL
            });
        }
    }
    Ok(())
}

/// An event, as `--json` prints it.
#[derive(Serialize)]
struct EventObject {
    index: Index,
    event: &'static str,
    scope: Name,
    holder: Name,
    token: Token,
}

/// A gap in a watch, as `--json` prints it: the group has dropped the events up to `up_to`. A reader that
/// mirrors the table must list it again.
#[derive(Serialize)]
struct GapObject {
    event: &'static str,
    up_to: Index,
}

fn show_event(event: &Event, json: bool) -> Verdict {
    let what = match event.change {
        Change::Granted => "granted",
        Change::Renewed => "renewed",
        Change::Released => "released",
        Change::Expired => "expired",
    };
    let Event { index, scope, token, holder, .. } = *event;
    if json {
        return show_json(&EventObject { index, event: what, scope, holder, token });
    }
    let (scope, holder) = (plain(scope.as_str()), plain(holder.as_str()));
    show(&format!("{index}  {what}  {scope}  {holder}  token {token}"))
}
