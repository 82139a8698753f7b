//! `status`: who leads, the exit codes, and what the nodes count.

use crate::groups::{on_each_runtime, raft};
use crate::program::{await_success, quorate};
use quorate_kit::processes::patiently;
use quorate_kit::{Runtime, await_some};
use serde_json::Value;

on_each_runtime! {
    nodes_without_a_leader_have_an_exit_code_of_their_own,
    leases_are_shown_with_their_limit,
    durations_and_the_lag_of_followers_are_shown,
}

fn nodes_without_a_leader_have_an_exit_code_of_their_own(runtime: Runtime) {
    let mut group = raft(3).on(runtime).start();
    // On a busy machine an election may be under way at any time.
    await_success("a table with a leader", || group.ask("status"));
    await_success("rows with a leader", || group.ask("status --json"));
    let leader = group.leader();
    group.kill(leader);
    group.kill(leader % 3 + 1);

    let ran = await_some("the last node to notice", || {
        let ran = group.ask("status");
        (ran.code != Some(0)).then_some(ran)
    });
    assert_eq!((ran.code, ran.err.as_str()), (Some(4), ""), "{ran:?}");
    assert!(ran.out.contains("\n1 of 3 nodes answer; none of them leads"), "{ran:?}");
    let ran = group.ask("status --json");
    assert_eq!((ran.code, ran.out.lines().count(), ran.err.as_str()), (Some(4), 3, ""), "{ran:?}");
}

fn leases_are_shown_with_their_limit(runtime: Runtime) {
    let mut group = raft(1).on(runtime).start();
    group.ask("lease acquire db --holder ann --for 10m").done();
    let row = &group.status()[0];
    let limit = row["figures"]["leases_limit"].as_u64().expect("a limit");
    assert_eq!(row["figures"]["leases"], 1, "{row}");
    let out = group.ask("status").done();
    assert!(out.contains(&format!("; leases 1 of {limit}; rules ")), "{out}");

    assert_eq!(group.ask("lease limit 1000000").done(), "done\n");
    group.restart(1);
    let shows_limit =
        || group.ask("status").out.contains("; leases 1 of 1000000; rules ").then_some(());
    await_some("the new limit after a restart", shows_limit);
    let refused = group.ask("lease limit 0");
    assert_eq!(refused.code, Some(2), "{refused:?}");
}

fn durations_and_the_lag_of_followers_are_shown(runtime: Runtime) {
    let group = raft(3).on(runtime).start();
    group.ask("lease acquire db --holder ann --for 10m").done();
    // The leader may change while the nodes are asked.
    await_some("the figures of a leader and two followers", || {
        let rows = group.status();
        let figure = |row: &Value, name: &str| row["figures"][name].as_u64();
        assert!(rows.iter().all(|row| figure(row, "sync_us_count") > Some(0)), "{rows:?}");
        assert!(rows.iter().any(|row| figure(row, "commit_us_count") > Some(0)), "{rows:?}");
        let followers =
            |row| (1..=3).filter(move |id| figure(row, &format!("lag_node_{id}")).is_some());
        let leader = rows.iter().find(|row| row["role"] == "leader")?;
        let all: Vec<u64> = rows.iter().flat_map(followers).collect();
        (all.len() == 2 && !all.contains(&leader["node"].as_u64()?)).then_some(())
    });
}

#[test]
fn two_groups_with_one_number_are_a_fault() {
    let groups = [raft(1).start(), raft(1).start()];
    let [one, other] = groups.each_ref().map(|group| group.address(1));
    for json in ["", " --json"] {
        let ran = quorate(&patiently(&format!("status{json} --nodes {one},{other}")));
        assert_eq!((ran.code, ran.err.lines().count()), (Some(1), 1), "{ran:?}");
        assert!(ran.err.contains("fault: node 1 at 127.0.0.1:"), "{ran:?}");
        assert_eq!(ran.err.starts_with("quorate: "), json.is_empty(), "{ran:?}");
        assert!(ran.err.contains(" lead two groups with one number; "), "{ran:?}");
    }
}

#[test]
fn one_address_shows_all_members_and_alone_decides_the_exit_code() {
    let mut group = raft(3).start();
    group.kill(1);
    let given = group.address(3);
    let status = |options: &str| quorate(&patiently(&format!("status --nodes {given}{options}")));
    let out = await_some("a leader", || {
        Some(status("")).filter(|it| it.code == Some(0) && it.out.contains("leads in term"))
    });
    assert!(out.out.contains(&format!("\n1     {} ", group.address(1))), "{out:?}");
    assert!(out.out.contains("\n2 of 3 nodes answer; "), "{out:?}");
    let rows = status(" --json").rows();
    assert!(rows.len() == 3 && rows[0]["node"] == 3 && rows[2]["node"] == 2, "{rows:?}");
    assert!(rows[1]["node"] == group.address(1) && rows[1]["member"] == 1, "{rows:?}");
    // A member that was given under another name has one row.
    let alias = group.address(1).replace("127.0.0.1", "localhost");
    assert_eq!(status(&format!(",{alias} --json")).out.lines().count(), 3);

    // A group of one takes the address of the dead member.
    group.write_file(1, &[1]);
    group.set(1, "node", "data", "other");
    group.start(1);
    let ran = await_some("the other group", || {
        Some(status("")).filter(|it| it.code == Some(0) && it.out.contains("of another group"))
    });
    assert!(ran.out.contains("\n2 of 3 nodes answer; "), "{ran:?}");
}
