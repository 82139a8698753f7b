//! `sim run`: the last line, and the exit codes.

use crate::program::quorate;

#[test]
fn the_last_line_of_seeds_without_a_violation_says_so() {
    for machine in ["raft", "replica"] {
        let run = format!("sim run --machine {machine} --seeds 0..3 --events 500");
        let (first, again) = (quorate(&run).done(), quorate(&format!("{run} --jobs 1")).done());
        let last = |text: &str| text.lines().last().unwrap_or_default().to_owned();
        assert!(last(&first).starts_with("sim: ok seeds=3 events="), "{first}");
        assert_eq!(last(&first), last(&again), "the number of jobs changes nothing");
        assert!(first.contains("marks "), "{first}");
    }
}

#[test]
fn whole_nodes_of_each_kind_run_alike_in_two_processes() {
    let last = |run: &str| quorate(run).done().lines().last().unwrap_or_default().to_owned();
    let all = last("sim run --machine node --seeds 0..5");
    assert!(all.ends_with(" raft=1 hybrid=1 council=1 cluster=1 hybrid-cluster=1"), "{all}");
    assert_eq!(all, last("sim run --machine node --seeds 0..5 --jobs 1"));
    let one = last("sim run --machine node --kind cluster --seeds 0..1");
    assert!(one.ends_with(" raft=0 hybrid=0 council=0 cluster=1 hybrid-cluster=0"), "{one}");
}

#[test]
fn a_lifetime_needs_a_kind_whose_nodes_can_be_replaced() {
    let run = "sim run --machine node --lifetime --replacements 3 --seeds 0..1 --kind";
    let report = quorate(&format!("{run} raft")).done();
    assert!(report.contains("nodes that were replaced by one with another id"), "{report}");
    assert!(quorate(&format!("{run} council")).failed(2).contains("fixed members"));
}

#[test]
fn story_prints_the_events_of_a_seed() {
    let story = quorate("sim run --seeds 4..5 --events 300 --story").done();
    assert!(story.contains(" writes ballot t1 for n"), "{story}");
    assert!(story.contains("would you vote?"), "{story}");
}

#[test]
fn an_option_without_effect_on_the_machine_is_refused() {
    for (flags, named) in [
        ("--machine pbft --amnesia", "--amnesia"),
        ("--machine council --network wan", "--network"),
        ("--machine pbft --events 5", "--events"),
        ("--liars 2", "--liars"),
        ("--kind raft", "--kind"),
        ("--lifetime", "--lifetime"),
        ("--machine group --faults all", "--faults"),
    ] {
        let line = quorate(&format!("sim run --seeds 0..1 {flags}")).failed(2);
        assert!(line.starts_with(&format!("{named} cannot be used with ")), "{line}");
    }
}

#[test]
fn a_family_of_faults_is_switched_on_by_its_name() {
    let run = "sim run --machine member --seeds 0..1 --story";
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().display();
    let usual = quorate(run).done();
    let ran = quorate(&format!("{run} --faults slow-links --out {out}"));
    assert!(ran.code != Some(2) && ran.out != usual, "{ran:?}");

    let ran = quorate(&format!("{run} --faults clocks"));
    assert!(ran.code == Some(2) && ran.err.contains("changes, slow-links"), "{ran:?}");
}

#[test]
fn an_invalid_range_of_seeds_is_wrong_usage() {
    for seeds in ["5", "5..5", "a..b", "9..3"] {
        let ran = quorate(&format!("sim run --seeds {seeds}"));
        assert_eq!(ran.code, Some(2), "{ran:?}");
        assert!(ran.err.contains("write FIRST..END"), "{ran:?}");
    }
}
