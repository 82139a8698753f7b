//! The log of a node: an operator learns from it alone what happened to the group.

use crate::groups::{on_each_runtime, raft};
use quorate::id::GroupId;
use quorate_host::wire::diagnostics;
use quorate_kit::processes::Group;
use quorate_kit::{PATIENCE, Runtime, await_some};
use quorate_std::ask::answer;

on_each_runtime!(the_log_of_one_node_tells_of_a_killed_leader_and_its_return);

/// The part of a line after its time and level, and the program's name.
fn text_of(line: &str) -> &str {
    let (time, rest) = line.split_once(' ').unwrap_or_default();
    let is_time = time.len() == "2026-12-21T03:10:28.123Z".len() && time.ends_with('Z');
    let (level, text) = rest.split_once(" quorate: ").unwrap_or_default();
    assert!(is_time && ["INFO", "WARN", "ERROR"].contains(&level), "{line}");
    text
}

fn the_log_of_one_node_tells_of_a_killed_leader_and_its_return(runtime: Runtime) {
    let mut group = raft(3).on(runtime).start();
    let figure = |group: &Group, node: u8, name: &str| {
        let number = diagnostics::FIGURES;
        let figures = answer(&group.address(node), GroupId::new(1), PATIENCE, number).ok()??;
        let mut lines = figures.lines().filter_map(|line| line.split_once(' '));
        lines.find(|it| it.0 == name).and_then(|it| it.1.parse::<u64>().ok())
    };
    // An acknowledgement travels on the connection that will be lost. Only a leader has this figure, and the leader may change.
    let (killed, reader) = await_some("an acknowledgement", || {
        let leader = group.leader();
        let reader = leader % 3 + 1;
        (figure(&group, leader, &format!("lag_node_{reader}"))? == 0).then_some((leader, reader))
    });
    group.kill(killed);
    // A busy machine may have caused earlier elections, so only the lines since the last one of this leader count. The node may win
    // another election after its return, so the first line is chosen while the node is dead.
    let leads = format!(": node {killed} leads in term ");
    let address = group.address(killed);
    let lost = format!("the connection to node {killed} at {address} is lost: ");
    let since = await_some(&lost, || {
        let log = group.log(reader);
        let lines: Vec<_> = log.lines().collect();
        let since = lines.iter().rposition(|line| line.contains(&leads))?;
        lines[since..].iter().any(|line| line.contains(&lost)).then_some(since)
    });
    let find = |group: &Group, what: &[String]| {
        await_some(&what.join(" … "), || {
            let log = group.log(reader);
            let whole = log.rsplit_once('\n')?.0;
            let mut lines = whole.lines().map(text_of).skip(since);
            lines.find(|line| what.iter().all(|it| line.contains(it))).map(str::to_owned)
        })
    };

    let before = find(&group, &[format!(": node {killed}, the leader of term ")]);
    assert!(before.contains(", is silent for "), "{before}");
    let silent = format!("; node {killed} was silent for ");
    let after = find(&group, &[" leads in term ".to_owned(), silent]);
    let term = |line: &str, front: &str| -> u64 {
        let (_, rest) = line.split_once(front).expect(front);
        let digits = rest.split(|it: char| !it.is_ascii_digit()).next();
        digits.and_then(|it| it.parse().ok()).expect("a term")
    };
    assert!(term(&after, " leads in term ") > term(&before, "the leader of term "));
    let successor = term(&after, &format!("node {reader}: node "));
    assert!(successor != u64::from(killed) && (1..=3).contains(&successor), "{after}");

    let (changes, leases) =
        (figure(&group, reader, "leader_changes"), figure(&group, reader, "leases"));
    assert!(changes >= Some(2) && leases == Some(0), "{changes:?} {leases:?}");

    group.start(killed);
    find(&group, &[format!("the connection to node {killed} at {address} is back after ")]);
}
