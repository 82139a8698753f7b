//! `quorate status`: the role, term and log positions of each member.

mod leading;
mod others;
pub(crate) mod rules;
mod terminal;
mod top;

pub(crate) use top::top;

use crate::arguments::Group;
use crate::output::{Waiting, plain, show, show_json, table};
use crate::threads::at_once;
use crate::verdict::{Failure, Verdict};
use leading::{Claim, Leading};
use others::Others;
use quorate::id::GroupId;
use quorate_host::__private::{CENSUS, Census};
use quorate_host::wire::diagnostics;
use quorate_host::wire::protocol::Status;
use quorate_std::client::Failure as NoStatus;
use rules::Rules;
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How long the command waits for the leader of a hybrid group's next epoch, and the pause between two questions.
const NEXT_EPOCH: (Duration, Duration) = (Duration::from_secs(2), Duration::from_millis(20));

/// One node's row: its status, or why there is none; and what keeps the node from working, if it says so.
struct Row {
    address: String,
    /// The member that has this address, if the address was not given.
    member: Option<u64>,
    status: Result<Status, NoStatus>,
    trouble: Option<String>,
    /// The epoch of its group, if that tolerates lying members.
    epoch: Option<String>,
    /// What the council of that group does.
    council: Option<String>,
    /// What the node does without a quorum, if it has none.
    degraded: Option<String>,
    /// The keys of its file that have no effect.
    unused: Vec<String>,
    /// The identity of its group. `None` if it has none yet, or its program does not know it.
    identity: Option<String>,
    /// What the node counts, by name. Empty if its program does not say.
    figures: BTreeMap<String, u64>,
    /// How the groups of its cluster stand.
    census: Option<Census>,
}

/// Shows the nodes that were given, and then the other members.
pub(crate) fn run(group: &Group, json: bool) -> Verdict {
    let waiting = Waiting::show("asking the nodes");
    let mut rows = ask_all(group, &mut Others::default());
    await_next_epoch(group, &mut rows);
    drop(waiting);
    if json {
        rows.iter().try_for_each(show_row)?;
    } else {
        let table = table(&HEAD, &rows.iter().map(cells).collect::<Vec<_>>());
        table.iter().chain(&remarks(&rows)).try_for_each(|line| show(line))?;
    }
    let rows = deciding(&rows);
    if rows.iter().any(|row| row.status.is_ok()) {
        let leading = leading(rows);
        return match leading {
            Leading::None => Err(Failure::NoLeader),
            Leading::One { .. } | Leading::Elsewhere { .. } => Ok(()),
            Leading::Fault { advice, .. } => {
                Err(Failure::Refused(format!("fault: {leading}; {advice}")))
            }
        };
    }
    let refused = rows.iter().find_map(|row| match &row.status {
        Err(NoStatus::Refused(why)) => Some(why),
        _ => None,
    });
    let has_hung_up =
        |row: &Row| row.status.as_ref().is_err_and(|it| reason(it).contains("--identity"));
    let advice = if rows.iter().all(has_hung_up) {
        "check --identity and --group"
    } else {
        "check that they run, and their addresses"
    };
    Err(match refused {
        Some(why) => Failure::Refused(format!("{why}; check --nodes and --group")),
        None => Failure::NoAnswer(format!(
            "0 of {} nodes answer within {:?}; {advice}",
            rows.len(),
            group.timeout
        )),
    })
}

/// Asks the members of a hybrid group again while none leads, because a healthy group has no leader between two epochs.
fn await_next_epoch(group: &Group, rows: &mut [Row]) {
    let (began, patience) = (Instant::now(), NEXT_EPOCH.0.min(group.timeout));
    let is_hybrid = |row: &Row| row.epoch.is_some();
    while deciding(rows).iter().any(is_hybrid)
        && leading(deciding(rows)) == Leading::None
        && began.elapsed() < patience
    {
        std::thread::sleep(NEXT_EPOCH.1);
        let stale: Vec<_> = rows.iter_mut().filter(|row| is_hybrid(row)).collect();
        let nodes: Vec<_> = stale.iter().map(|row| row.address.clone()).collect();
        for (row, fresh) in stale.into_iter().zip(ask(group, &nodes)) {
            *row = Row { member: row.member, ..fresh };
        }
    }
}

/// The rows that decide the exit code: those that were given, so a script can test one node. If they have no replica, all decide.
fn deciding(rows: &[Row]) -> &[Row] {
    let has_no_replica = |row: &Row| row.status.as_ref().is_ok_and(|it| it.role == "none");
    if given(rows).iter().all(has_no_replica) { rows } else { given(rows) }
}

/// The rows of the nodes that were given. They come first.
fn given(rows: &[Row]) -> &[Row] {
    rows.split_at(rows.partition_point(|row| row.member.is_none())).0
}

/// What follows the table: a line for everything that a node says beside it, and the verdict if any node answers.
fn remarks(rows: &[Row]) -> Vec<String> {
    let mut lines: Vec<_> = rows.iter().filter_map(epoch).collect();
    lines.extend(rows.iter().filter_map(council));
    lines.extend(rows.iter().filter_map(degraded));
    lines.extend(rows.iter().filter_map(trouble));
    lines.extend(unused(rows));
    lines.extend(
        Census::merge(rows.iter().flat_map(|it| &it.census)).iter().flat_map(Census::complaints),
    );
    let has_replica =
        given(rows).iter().any(|row| !row.status.as_ref().is_ok_and(|it| it.role == "none"));
    if has_replica && leading(given(rows)) == Leading::None && leading(rows) != Leading::None {
        lines.push("none of the nodes that you gave knows a leader".to_owned());
    }
    let (count, all) = (rows.iter().filter(|row| row.status.is_ok()).count(), rows.len());
    if count > 0 {
        let data = usage(rows, "data_bytes", "data_limit_bytes");
        let data = data.map_or_else(String::new, |data| format!("; data {data} bytes"));
        let leases = usage(rows, "leases", "leases_limit");
        let leases = leases.map_or_else(String::new, |leases| format!("; leases {leases}"));
        let rules = rules::summary(rows.iter().map(|row| Rules::of(&row.figures)), "node");
        // A group with `sessions` or `leases` never changes its rules, and its nodes do not name them.
        let has_rules = rows.iter().any(|row| row.figures.contains_key("rules"));
        let rules = if has_rules { format!("; {rules}") } else { String::new() };
        lines
            .push(format!("{count} of {all} nodes answer; {}{data}{leases}{rules}", leading(rows)));
    }
    lines
}

fn leading(rows: &[Row]) -> Leading {
    let known = |row: &Row| {
        let status = row.status.as_ref().ok()?;
        Some((status.term, status.leader?))
    };
    Leading::among(rows.iter().filter_map(claim).collect(), rows.iter().filter_map(known).max())
}

/// Asks the nodes that were given, and then the other members.
fn ask_all(group: &Group, others: &mut Others) -> Vec<Row> {
    let mut rows = ask(group, &group.nodes);
    others.learn(group, &rows);
    rows.extend(others.ask(group, &rows));
    rows
}

/// Asks nodes at the same time, so that several dead ones cost the timeout only once.
fn ask(group: &Group, nodes: &[String]) -> Vec<Row> {
    let (number, asker) = (GroupId::new(group.number), group.asker());
    let ask = |address: &String| {
        let status = asker.status(address, number, group.timeout);
        let said = |what| {
            let said = status.is_ok().then(|| asker.answer(address, number, group.timeout, what));
            said.and_then(Result::ok).flatten()
        };
        let (trouble, epoch) = (said(diagnostics::NUMBER), said(diagnostics::EPOCH));
        // Only a node of such a group knows the question.
        let council = epoch.as_ref().and_then(|_| said(diagnostics::COUNCIL));
        let degraded = said(diagnostics::DEGRADED);
        let unused = said(diagnostics::UNUSED).unwrap_or_default().lines().map(plain).collect();
        let figures =
            said(diagnostics::FIGURES).map(|text| read_figures(&text)).unwrap_or_default();
        let described = status.as_ref().ok().and_then(|_| {
            asker.description(address, number, group.timeout).filter(|it| it.is_founded)
        });
        let identity = described.and_then(|it| it.identity).map(|it| format!("{it:016x}"));
        // A cluster may lack the group that was asked for.
        let runs = matches!(status, Ok(_) | Err(NoStatus::Refused(_)));
        let census = runs.then(|| asker.answer(address, number, group.timeout, CENSUS));
        Row {
            census: census.and_then(|it| Census::read(&it.ok()??)),
            address: address.clone(),
            member: None,
            status,
            trouble,
            epoch,
            council,
            degraded,
            unused,
            identity,
            figures,
        }
    };
    let rows = at_once(nodes.len(), |at| ask(&nodes[at]));
    rows.into_iter().zip(nodes).map(|(row, address)| row.unwrap_or_else(|| ask(address))).collect()
}

/// The claim of a node that says that it leads.
fn claim(row: &Row) -> Option<Claim> {
    let status = row.status.as_ref().ok().filter(|status| status.role == "leader")?;
    let (address, identity) = (row.address.clone(), row.identity.clone());
    Some(Claim { term: status.term, node: status.node, address, identity })
}

/// Reads the answer of a node: a name and a number on each line.
fn read_figures(text: &str) -> BTreeMap<String, u64> {
    let figure = |line: &str| {
        let (name, number) = line.split_once(' ')?;
        Some((plain(name), number.trim().parse().ok()?))
    };
    text.lines().filter_map(figure).collect()
}

/// How much the group holds and may hold, by the figures with these names, as the node knows it that has applied most.
fn usage(rows: &[Row], used: &str, limit: &str) -> Option<String> {
    let applied = |row: &&Row| row.status.as_ref().map_or(0, |status| status.applied);
    // The figures of a whole node of a cluster are those of no single group.
    let figures = &rows
        .iter()
        .filter(|row| row.figures.contains_key(used) && !row.figures.contains_key("groups"))
        .max_by_key(applied)?
        .figures;
    Some(format!("{} of {}", figures.get(used)?, figures.get(limit)?))
}

const HEAD: [&str; 12] = [
    "NODE", "GROUP", "IDENTITY", "ROLE", "TERM", "LEADER", "FIRST", "LAST", "DURABLE", "COMMIT",
    "APPLIED", "LAG",
];

/// The cells of a row of the table.
fn cells(row: &Row) -> Vec<String> {
    let status = match &row.status {
        Ok(status) => status,
        Err(why) => return silent(row, why),
    };
    let leader = status.leader.map_or("-".to_owned(), |leader| leader.to_string());
    let identity = row.identity.clone().unwrap_or_else(|| "-".to_owned());
    let Status { node, group, role, term, first, last, durable, commit, applied, lag, .. } = status;
    let mut cells =
        vec![node.to_string(), group.to_string(), identity, plain(role), term.to_string(), leader];
    cells.extend([first, last, durable, commit, applied, lag].map(u64::to_string));
    cells
}

/// The cells of a node without a status.
fn silent(row: &Row, why: &NoStatus) -> Vec<String> {
    let (address, why) = (plain(&row.address), plain(&reason(why)));
    match row.member {
        Some(node) => vec![node.to_string(), format!("{address} {why}")],
        None => vec![address, why],
    }
}

/// The line about the epoch of a node whose group has epochs.
fn epoch(row: &Row) -> Option<String> {
    let (status, epoch) = (row.status.as_ref().ok()?, row.epoch.as_ref()?);
    Some(format!("node {} {}", status.node, plain(epoch)))
}

/// The line about the council of such a group, as a node's member of it knows it.
fn council(row: &Row) -> Option<String> {
    let (status, council) = (row.status.as_ref().ok()?, row.council.as_ref()?);
    Some(format!("node {}, council: {}", status.node, plain(council)))
}

/// The line about a node that has no quorum.
fn degraded(row: &Row) -> Option<String> {
    let (status, degraded) = (row.status.as_ref().ok()?, row.degraded.as_ref()?);
    Some(format!("node {} {}", status.node, plain(degraded)))
}

/// The line about the trouble of a node that has any.
fn trouble(row: &Row) -> Option<String> {
    let (status, trouble) = (row.status.as_ref().ok()?, row.trouble.as_ref()?);
    Some(format!("node {}: {}", status.node, plain(trouble)))
}

/// The lines about keys that have no effect, each once with all nodes that say it.
fn unused(rows: &[Row]) -> Vec<String> {
    let mut said = BTreeMap::<&String, Vec<String>>::new();
    for row in rows {
        let Ok(status) = &row.status else { continue };
        row.unused.iter().for_each(|it| said.entry(it).or_default().push(status.node.to_string()));
    }
    let line = |(line, nodes): (_, Vec<String>)| {
        format!("node{} {}: {line}", if nodes.len() == 1 { "" } else { "s" }, nodes.join(", "))
    };
    said.into_iter().map(line).collect()
}

/// The status of a node, as `--json` prints it.
#[derive(Serialize)]
struct StatusObject<'a> {
    #[serde(flatten)]
    status: &'a Status,
    address: &'a str,
    identity: Option<&'a str>,
    #[serde(flatten)]
    rules: Rules,
    #[serde(skip_serializing_if = "Option::is_none")]
    epoch: Option<&'a String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    council: Option<&'a String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    degraded: Option<&'a String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trouble: Option<&'a String>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    unused: &'a [String],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    sick_groups: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    figures: &'a BTreeMap<String, u64>,
}

/// The row of a node without a status, as `--json` prints it.
#[derive(Serialize)]
struct NoStatusObject<'a> {
    node: &'a str,
    /// The id of a member whose address was not given.
    #[serde(skip_serializing_if = "Option::is_none")]
    member: Option<u64>,
    error: String,
}

fn show_row(row: &Row) -> Verdict {
    match &row.status {
        Ok(status) => {
            let (trouble, epoch) = (row.trouble.as_ref(), row.epoch.as_ref());
            let (degraded, identity) = (row.degraded.as_ref(), row.identity.as_deref());
            show_json(&StatusObject {
                status,
                address: &row.address,
                identity,
                rules: Rules::of(&row.figures),
                epoch,
                council: row.council.as_ref(),
                degraded,
                trouble,
                unused: &row.unused,
                sick_groups: row.census.iter().flat_map(Census::complaints).collect(),
                figures: &row.figures,
            })
        }
        Err(why) => show_json(&NoStatusObject {
            node: &row.address,
            member: row.member,
            error: reason(why),
        }),
    }
}

/// Why this node gave no status, without the advice that concerns a whole group.
fn reason(why: &NoStatus) -> String {
    match why {
        NoStatus::NoAnswer { nodes, .. } => {
            nodes.first().map_or_else(|| why.to_string(), |(_, did)| did.clone())
        }
        _ => why.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_are_read_line_by_line() {
        let figures = read_figures("leases 12\nleases_limit 16384\nodd\nother x\n");
        assert_eq!(
            serde_json::to_string(&figures).unwrap(),
            r#"{"leases":12,"leases_limit":16384}"#
        );
    }
}
