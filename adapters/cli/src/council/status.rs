//! `quorate council status`: what each member of a Byzantine group says about itself.

use super::asking::{client_of, no_answer_from};
use super::members;
use crate::output::{Waiting, plain, show, show_json, table};
use crate::status::rules::{self, Rules};
use crate::verdict::{Failure, Verdict};
use quorate::id::Slot;
use quorate::quorum;
use quorate_host::config::council::Config;
use quorate_host::group::council::{MemberStatus, MemberSummary};
use quorate_host::wire::frame;
use quorate_std::ask::Asker;
use quorate_std::council::status;
use serde::Serialize;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

/// What a member has answered, or why it has not.
struct Row {
    slot: Slot,
    address: String,
    status: Result<MemberStatus, String>,
}

/// What the table calls the members: their slots, or in a group with Raft and PBFT the ids of their nodes.
struct Names {
    /// The id of the node at each slot. Empty for a council alone.
    ids: Vec<u64>,
}

impl Names {
    const fn noun(&self) -> &'static str {
        if self.ids.is_empty() { "member" } else { "node" }
    }

    fn id(&self, slot: u64) -> Option<u64> {
        self.ids.get(usize::try_from(slot).ok()?).copied()
    }

    fn number(&self, slot: impl Into<u64>) -> u64 {
        let slot = slot.into();
        self.id(slot).unwrap_or(slot)
    }
}

/// Asks all members at the same time.
pub(super) fn run(
    file: &Path,
    key: &Path,
    asker: &Asker,
    timeout: Duration,
    json: bool,
) -> Verdict {
    members::refuse_cluster(file, "`quorate cluster show`, or `quorate status --group N`")?;
    let (config, ids) = match quorate_host::config::hybrid::Config::load(file) {
        Ok(Some(config)) => {
            let present = members::present(&config, asker, timeout)?;
            let ids = quorate_host::__private::ids(&present);
            (present.council, ids)
        }
        _ => (Config::load(file).map_err(|error| Failure::Usage(error.to_string()))?, Vec::new()),
    };
    let names = Names { ids };
    let (keys, client) = client_of(&config, key)?;
    let waiting = Waiting::show(&format!("asking {} members", config.members.len()));
    let answers = status::ask(&config, asker.identity(), keys, client, timeout);
    drop(waiting);
    let answers = answers.map_err(|error| Failure::Refused(error.to_string()))?;
    let row = |(slot, answer): (Slot, status::Answer)| {
        let address = config.address(slot).unwrap_or_default().to_owned();
        Row { slot, address, status: answer.map_err(|error| reason(&error)) }
    };
    let rows: Vec<_> = answers.into_iter().map(row).collect();
    let view = present_view(&rows);
    if json {
        rows.iter().try_for_each(|row| show_row(row, &names))?;
    } else {
        lines(&rows, view, &names).iter().try_for_each(|line| show(line))?;
    }
    match view {
        Some(_) => Ok(()),
        None if rows.iter().any(|row| row.status.is_ok()) => Err(Failure::NoLeader),
        None => Err(no_answer_from(
            rows.iter().map(|it| &it.address),
            config.group,
            asker,
            &format!(
                "0 of {} members answer within {timeout:?}; check that they run, and that their files list this key",
                rows.len(),
            ),
        )),
    }
}

/// Why a member has no status.
fn reason(error: &frame::Error) -> String {
    match error {
        frame::Error::Closed => {
            "refuses this client; compare the keys of all members and clients in its file with those in yours".to_owned()
        }
        frame::Error::Io(error)
            if matches!(error.kind(), io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock) =>
        {
            "did not answer in time".to_owned()
        }
        other => other.to_string(),
    }
}

/// The view that has begun for a quorum of the members, with its primary.
fn present_view(rows: &[Row]) -> Option<(u64, u64)> {
    let mut views = BTreeMap::<_, usize>::new();
    let answered =
        rows.iter().filter_map(|row| row.status.as_ref().ok()).map(MemberStatus::summary);
    for it in answered.filter(|it| !it.is_joining) {
        if let Some(primary) = it.primary {
            *views.entry((it.view, primary)).or_default() += 1;
        }
    }
    views.into_iter().find(|(_, count)| *count >= quorum::byzantine(rows.len())).map(|it| it.0)
}

const HEAD: [&str; 9] =
    ["MEMBER", "VIEW", "PRIMARY", "COMMIT", "APPLIED", "STABLE", "LAG", "WAITING", "ACCUSES"];

/// Explains the table.
pub(super) const COLUMNS: &str = "\
Columns:
  VIEW, PRIMARY    the view that the member is in, and the member that proposes in it; - while it waits for a view
  COMMIT, APPLIED  the last position that the member knows to be committed, and the last that it has executed
  STABLE           the last checkpoint of which a quorum has signed the same state
  LAG              how many committed positions the member has not executed yet
  WAITING          the requests that wait to be executed
  ACCUSES          the members that it has proved Byzantine; the evidence is in its data directory";

/// The table, and what it means for the group.
fn lines(rows: &[Row], view: Option<(u64, u64)>, names: &Names) -> Vec<String> {
    let (noun, mut head) = (names.noun(), HEAD);
    if !names.ids.is_empty() {
        head[0] = "NODE";
    }
    let mut lines = table(&head, &rows.iter().map(|row| cells(row, names)).collect::<Vec<_>>());
    let answered: Vec<_> = rows.iter().filter_map(|row| row.status.as_ref().ok()).collect();
    let joining =
        rows.iter().filter(|row| row.status.as_ref().is_ok_and(|it| it.summary().is_joining));
    lines.extend(joining.map(|row| {
        format!(
            "{noun} {} has an empty log, and waits for the others before it takes part",
            names.number(row.slot.number())
        )
    }));
    let (count, all, needed) = (answered.len(), rows.len(), quorum::byzantine(rows.len()));
    if count > 0 {
        let view = view.map_or_else(
            || format!("no view has begun for {needed} of them, so the group answers nothing"),
            |(view, primary)| {
                format!("{noun} {} is the primary of view {view}", names.number(primary))
            },
        );
        let said = |it: &&MemberStatus| Rules::of(it.figures()).renumbered(|it| names.number(it));
        let rules = rules::summary(answered.iter().map(said), noun);
        lines
            .push(format!("{count} of {all} members answer; {view}{}; {rules}", leases(&answered)));
    }
    lines
}

/// How many leases the group holds and may hold, as the member knows it that has executed most.
fn leases(answered: &[&MemberStatus]) -> String {
    let having = answered.iter().filter(|it| it.figures().contains_key("leases_limit"));
    having.max_by_key(|it| it.figure("log_applied")).map_or_else(String::new, |it| {
        format!("; leases {} of {}", it.figure("leases"), it.figure("leases_limit"))
    })
}

fn cells(row: &Row, names: &Names) -> Vec<String> {
    let name = |slot: u64| names.number(slot).to_string();
    let own = name(row.slot.number().into());
    let it = match &row.status {
        Ok(status) => status.summary(),
        Err(why) => return vec![own, plain(why)],
    };
    let or_none = |text: String| if text.is_empty() { "-".to_owned() } else { text };
    let primary = it.primary.map_or_else(String::new, name);
    let accuses: Vec<_> = it.accuses.iter().copied().map(name).collect();
    let mut cells = vec![own, it.view.to_string(), or_none(primary)];
    cells.extend([it.commit, it.applied, it.stable, it.lag, it.waiting].map(|it| it.to_string()));
    cells.push(or_none(accuses.join(",")));
    cells
}

/// A member, as `--json` prints it.
#[derive(Serialize)]
struct RowObject<'a> {
    member: u8,
    /// In a group with Raft and PBFT: the id of its node. The other fields name members by their slots.
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<u64>,
    address: &'a str,
    #[serde(flatten)]
    summary: Option<MemberSummary>,
    #[serde(flatten)]
    rules: Option<Rules>,
    #[serde(skip_serializing_if = "Option::is_none")]
    figures: Option<&'a BTreeMap<String, u64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a String>,
}

fn show_row(row: &Row, names: &Names) -> Verdict {
    let status = row.status.as_ref();
    show_json(&RowObject {
        member: row.slot.number(),
        node: names.id(row.slot.number().into()),
        address: &row.address,
        summary: status.ok().map(MemberStatus::summary),
        rules: status.ok().map(|it| Rules::of(it.figures())),
        figures: status.ok().map(MemberStatus::figures),
        error: status.err(),
    })
}
