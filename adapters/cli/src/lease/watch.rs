//! `quorate lease watch`.

use super::LeaseClient;
use crate::output::{plain, show, show_json, tell};
use crate::verdict::{Failure, Verdict};
use quorate::id::Index;
use quorate::lease::{Change, Compacted, Event, Name, Token};
use quorate_host::client::lease::{Cursor, Following, Watched};
use quorate_host::client::session::KnownGroup;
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
    after: Cursor,
    for_events: Option<u64>,
    json: bool,
) -> Verdict {
    let (group, poll) = match client {
        LeaseClient::Raft(client) => (client.known_group().clone(), POLL),
        LeaseClient::Byzantine(_) => (KnownGroup::default(), POLL),
        LeaseClient::Hybrid(..) => (KnownGroup::default(), SIGNED_POLL),
    };
    let (mut following, mut left) = (Following::resume(after), for_events);
    while left != Some(0) {
        let answer = client.query(following.query());
        following.hear_from(answer.map_err(|it| resumable(it, following.cursor()))?, &group)?;
        while let Some(watched) = following.pop() {
            let cursor = following.cursor();
            match watched {
                Watched::Event(event) => {
                    show_event(&event, cursor, json)?;
                    left = left.map(|left| left.saturating_sub(1));
                }
                Watched::Forgotten(compacted) => show_gap(compacted, cursor, json)?,
            }
            // A reader that resumes after the last index would miss the rest of that entry.
            if left == Some(0) && !cursor.is_inside_entry() {
                return Ok(());
            }
        }
        thread::sleep(poll);
    }
    Ok(())
}

/// Adds to an error where the next watch must begin.
fn resumable(mut failure: Failure, cursor: Cursor) -> Failure {
    if let Failure::NoAnswer(line) | Failure::Refused(line) = &mut failure
        && cursor != Cursor::after(Index::ZERO)
    {
        *line = format!("{line}; continue the watch with --after {cursor}");
    }
    failure
}

/// An event, as `--json` prints it.
#[derive(Serialize)]
struct EventObject {
    index: Index,
    event: &'static str,
    scope: Name,
    holder: Name,
    token: Token,
    cursor: String,
}

/// A gap in a watch, as `--json` prints it: the group has dropped the events up to `up_to`. A reader that
/// mirrors the table must list it again.
#[derive(Serialize)]
struct GapObject {
    event: &'static str,
    up_to: Index,
    cursor: String,
}

fn show_gap(compacted: Compacted, cursor: Cursor, json: bool) -> Verdict {
    if json {
        let cursor = cursor.to_string();
        show_json(&GapObject { event: "forgotten", up_to: compacted.floor, cursor })?;
    }
    if compacted.floor == Index::ZERO {
        tell(
            "the watch was at a place that this group does not have, so the group may have been made anew; list the \
             leases again; the watch continues with the group's first change",
        );
    } else {
        tell(&format!("{compacted}; the watch continues from there"));
    }
    Ok(())
}

fn show_event(event: &Event, cursor: Cursor, json: bool) -> Verdict {
    let what = match event.change {
        Change::Granted => "granted",
        Change::Renewed => "renewed",
        Change::Released => "released",
        Change::Expired => "expired",
    };
    let Event { index, scope, token, holder, .. } = *event;
    if json {
        let cursor = cursor.to_string();
        return show_json(&EventObject { index, event: what, scope, holder, token, cursor });
    }
    let (scope, holder) = (plain(scope.as_str()), plain(holder.as_str()));
    show(&format!("{index}  {what}  {scope}  {holder}  token {token}"))
}
