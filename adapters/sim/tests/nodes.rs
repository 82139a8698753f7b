//! Whole nodes: over a lifetime, with clients that read by the leader's lease, with a database, and with families of faults.

use quorate::__private::sandbox::Families;
use quorate_sim::__private::{few_or_all, run_nodes_with};
use quorate_sim::nodes::coverage::ServerMark;
use quorate_sim::nodes::{Kind, run_lifetime, run_with_database, run_with_read_lease};

/// `.ci/run` also runs whole lifetimes, through `quorate sim run`.
#[test]
fn a_lease_is_renewed_while_all_founders_of_each_kind_are_replaced() {
    for kind in Kind::REPLACEABLE {
        let report = run_lifetime(2, *kind, Some(4), false);
        assert!(report.violation.is_none(), "{kind}: {:?}", report.violation);
        let counts =
            [ServerMark::Succeeded, ServerMark::Renewed].map(|it| report.marks.count_of(it));
        assert!(counts.iter().all(|it| *it >= 4), "{kind}: {counts:?}");
    }
}

#[test]
fn each_family_reaches_its_situation_and_repeats_its_run() {
    let situations = [
        ("slow-links", "returns, and lacks"),
        ("slow-processors", "µs for a check"),
        ("hung-disks", "hangs for good"),
        ("wall-clocks", "the wall clock of"),
        ("changes", "the group has grown"),
        ("limits", "the data are at their limit"),
    ];
    for (name, line) in situations {
        let families = Families::named(name).unwrap();
        let run = |seed| run_nodes_with(families, seed, Kind::Raft, true);
        let found = (1..9).map(run).find(|it| it.story.as_ref().unwrap().contains(line));
        let first = found.unwrap_or_else(|| panic!("no run with {name} logs \"{line}\""));
        let second = run(first.seed);
        assert_eq!(first.hash, second.hash, "{name}");
        assert!(first.story == second.story, "{name}");
    }
}

#[test]
fn reads_by_lease_are_linearizable() {
    let seeds = std::env::var("SEEDS").map_or(few_or_all(2, 8), |it| it.parse().unwrap());
    for seed in 0..seeds {
        let violation = run_with_read_lease(seed, false).violation;
        assert!(violation.is_none(), "seed {seed}: {violation:?}");
    }
}

/// `SEEDS` and `FIRST_SEED` choose other seeds. With one seed it prints the event log.
#[test]
fn databases_apply_each_command_once_and_catch_up() {
    let number = |name, usual: u64| std::env::var(name).map_or(usual, |it| it.parse().unwrap());
    let (first, seeds) = (number("FIRST_SEED", 0), number("SEEDS", few_or_all(4, 48)));
    let mut seen =
        ["has received the state", "has received earlier entries", "the database has failed"]
            .map(|it| (it, 0));
    let mut failed = Vec::new();
    for seed in first..first + seeds {
        let report = run_with_database(seed, true);
        let story = report.story.unwrap();
        seen.iter_mut().for_each(|it| it.1 += story.matches(it.0).count());
        failed.extend(report.violation.map(|it| format!("seed {seed}: {it:?}")));
        if seeds == 1 {
            println!("{story}");
        }
    }
    println!("{seen:?}");
    assert!(failed.is_empty(), "{failed:#?}");
    assert!(seeds < 48 || seen.iter().all(|it| it.1 > 0), "{seen:?}");
}
