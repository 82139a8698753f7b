//! Runs of the simulators, as `quorate sim run` starts them.

use quorate_sim::__private::{few_or_all, is_thorough};
use quorate_sim::swarm::run::{Machine, Plan, run};
use std::collections::BTreeSet;

const PLAN: Plan = Plan {
    machine: Machine::Raft,
    events: 3_000,
    amnesia: false,
    calm: false,
    network: None,
    is_told: false,
};

#[test]
fn some_seeds_of_each_machine_violate_no_guarantee() {
    for machine in [Machine::Raft, Machine::Replica] {
        for seed in 0..few_or_all(5, 40) {
            let report = run(seed, &Plan { machine, ..PLAN });
            assert_eq!(report.violation, None, "seed {seed} of {machine:?}: {}", report.options);
        }
    }
}

#[test]
fn a_seed_always_gives_the_same_run() {
    for machine in [Machine::Raft, Machine::Replica] {
        let plan = Plan { machine, ..PLAN };
        let [first, second, other] = [5, 5, 6].map(|seed| run(seed, &plan));
        assert_eq!((first.hash, first.span), (second.hash, second.span));
        assert_eq!(first.counts.events, second.counts.events);
        assert_ne!(first.hash, other.hash);
    }
}

#[test]
fn recording_a_trace_does_not_change_the_run() {
    let told = run(5, &Plan { is_told: true, ..PLAN });
    assert_eq!(told.hash, run(5, &PLAN).hash);
    assert!((1..=told.actions.len()).contains(&told.faulty));
    assert!(told.trace.is_some_and(|trace| trace.moments.len() > 100));
}

/// The negative control: Raft does not tolerate members that lose their disks, so the oracles must
/// find violations. Otherwise runs without violations would prove nothing.
#[test]
fn detects_violations_by_members_that_lose_their_disks() {
    let plan = Plan { amnesia: true, ..PLAN };
    let broken: Vec<_> = (0..40).filter_map(|seed| run(seed, &plan).violation).collect();
    let names: BTreeSet<_> = broken.iter().map(|violation| violation.oracle).collect();
    // The first violation differs with every change of the code, but there are always several
    // kinds.
    assert!(broken.len() >= 5 && names.len() >= 3, "{names:?}: {broken:#?}");
}

mod nodes {
    use super::{few_or_all, is_thorough};
    use quorate_sim::nodes::marks::{Mark, Marks, ServerMark};
    use quorate_sim::nodes::{Kind, run, run_kind};

    /// Runs seeds of a kind until they have met all these situations. The `first` ones save time, until a change gives them other runs.
    fn meets(kind: Kind, first: &[u64], wanted: &[Mark], of_servers: &[ServerMark]) {
        let (mut marks, mut missing) = (Marks::default(), Vec::new());
        for seed in first.iter().copied().chain(0..1_000).take(few_or_all(1, usize::MAX)) {
            let report = run_kind(seed, kind, false);
            assert_eq!(report.violation, None, "seed {seed} of {kind}");
            marks.add(&report.marks);
            assert_eq!(report.marks.count(Mark::Healed), 1);
            let wanted = wanted.iter().filter(|it| marks.count(**it) == 0);
            let of_servers = of_servers.iter().filter(|it| marks.count_of(**it) == 0);
            missing = wanted.map(|it| format!("{it:?}")).collect();
            missing.extend(of_servers.map(|it| format!("{it:?}")));
            println!("after seed {seed}, no run has met {missing:?}");
            if missing.is_empty() {
                break;
            }
        }
        assert!(missing.is_empty() || !is_thorough(), "no run of {kind} meets {missing:?}");
    }

    #[test]
    fn raft_nodes_meet_every_fault_and_violate_no_guarantee() {
        use {Mark::*, ServerMark::*};
        let of_data = [Emptied, RolledBack, Copied, Refused, Replaced];
        let of_addresses = [Moved, TookAddress, FoundElsewhere, Misconfigured, ClockOff];
        let usual = [Killed, LostPower, Parted, Granted, ClocksForward];
        let of_processes = [StoppedInOrder, StartInterrupted, Frozen, Absent, Outage, Fetched];
        let of_disks = [JobHung, DiskFailed, CopyKeptOut, NoticedCopy, CopyAccepted, ChangedAlone];
        let of_network = [Reset, TimedOut, Blocked, SlowReaderDropped, StrangerDropped];
        let of_restores = [Restored, GaveWay, Forked];
        let of_servers = [&of_processes[..], &of_disks, &of_network, &of_restores].concat();
        meets(
            Kind::Raft,
            &[0, 2, 1, 4, 5, 77, 265],
            &[of_data, of_addresses, usual].concat(),
            &of_servers,
        );
    }

    #[test]
    fn hybrid_nodes_meet_a_liar_and_violate_no_guarantee() {
        use {Mark::*, ServerMark::*};
        let of_servers = [Signed, Lied, ChangedAlone, NoticedCopy, JobHung];
        meets(Kind::Hybrid, &[2, 8], &[LostPower, Parted, Granted], &of_servers);
    }

    #[test]
    fn council_members_meet_a_liar_and_violate_no_guarantee() {
        use {Mark::*, ServerMark::*};
        let of_servers = [Signed, Lied, Convicted, NoticedCopy, JobHung, DiskFailed];
        meets(Kind::Council, &[], &[LostPower, Parted], &of_servers);
    }

    #[test]
    fn cluster_nodes_lose_their_data_and_violate_no_guarantee() {
        use {Mark::*, ServerMark::*};
        let of_servers = [DirectoryChanged, TookPlace, CopyKeptOut, NoticedCopy, DiskFailed];
        meets(
            Kind::Cluster,
            &[4, 7, 1, 15],
            &[LostPower, Granted, Emptied, RolledBack],
            &of_servers,
        );
    }

    #[test]
    fn cluster_nodes_come_and_go_and_violate_no_guarantee() {
        use {Mark::*, ServerMark::*};
        // In the first seed a repeated replacement admits one data folder twice.
        meets(Kind::Cluster, &[932, 2, 5], &[Emptied, TookAddress], &[Arrived, Departed]);
    }

    /// N4 fails if a leader accepts a follower with fewer entries than it has acknowledged.
    #[test]
    fn members_refuse_a_copy_that_the_platform_has_missed() {
        let refusals = (3..200).filter(|seed| {
            let report = run_kind(*seed, Kind::Raft, false);
            assert_eq!(report.violation, None, "{seed}");
            report.marks.count_of(ServerMark::CopyKeptOut) > 0
        });
        let wanted = few_or_all(1, 3);
        assert_eq!(refusals.take(wanted).count(), wanted);
    }

    /// Needs a run in which a founder learns of a smaller identity as it becomes the first leader. This seed is not known to be one.
    #[test]
    fn followers_take_the_identity_that_their_first_leader_has_when_it_sends_entries() {
        assert_eq!(run_kind(49, Kind::Raft, false).violation, None);
    }

    #[test]
    fn a_seed_always_gives_the_same_run_with_or_without_its_story() {
        for (seed, kind) in (0..).zip(Kind::ALL) {
            let (first, second) = (run(seed, false), run(seed, true));
            assert_eq!((first.kind, first.events, first.hash), (*kind, second.events, second.hash));
        }
    }
}

mod council {
    use super::{few_or_all, is_thorough};
    use quorate_sim::byzantine::hosted::run;
    use quorate_sim::byzantine::marks::{Mark, Marks};

    #[test]
    fn some_seeds_violate_no_guarantee() {
        let mut marks = Marks::default();
        for seed in 0..few_or_all(1, 3) {
            let report = run(seed, None, false);
            assert_eq!(report.broken, None, "{seed}");
            marks.add(&report.marks);
        }
        for mark in [Mark::Crash, Mark::Lied, Mark::ViewEntered, Mark::Stable, Mark::Fetch] {
            assert!(marks.count(mark) > 0 || !is_thorough(), "{mark:?}");
        }
        assert_eq!(marks.count(Mark::Healed), few_or_all(1, 3));
    }

    #[test]
    fn a_seed_always_gives_the_same_run() {
        let [first, second] = [3, 3].map(|seed| run(seed, None, false));
        assert_eq!((first.events, first.hash), (second.events, second.hash));
    }

    /// The negative control: with too many liars, the oracles must find a violation.
    #[test]
    fn one_liar_more_than_tolerated_makes_correct_hosts_disagree() {
        let mut found = (0..20).filter_map(|seed| run(seed, Some(2), false).broken);
        assert!(found.any(|it| it.promise == "H1" || it.promise == "H2"));
    }
}

mod fuzz {
    use quorate::rng::Rng;
    use quorate_sim::fuzz::{Input, council, degraded, group, reconcile, replica};

    fn random(seed: u64, length: usize) -> Vec<u8> {
        let mut rng = Rng::new(seed);
        (0..length).map(|_| rng.draw() as u8).collect()
    }

    #[test]
    fn the_bytes_decide_a_run_and_also_its_end() {
        let first = random(1, 600);
        let second = [&first[..400], &random(2, 200)].concat();
        for run in [replica, council, group, degraded, reconcile] {
            let [one, again, other] =
                [&first, &first, &second].map(|bytes| run(Input { bytes, ..Input::default() }));
            assert_eq!((&one.violation, &other.violation), (&None, &None));
            assert!(one == again && one.hash != other.hash);
        }
    }

    /// The negative control: with too many liars, the oracles must find a violation.
    #[test]
    fn two_liars_of_four_violate_a_guarantee() {
        for run in [council, group] {
            assert!((0..40).any(|seed| {
                let input =
                    Input { bytes: &random(seed, 2_000), has_two_liars: true, with_story: false };
                run(input).violation.is_some()
            }));
        }
    }
}

mod sensing {
    use super::{few_or_all, is_thorough};
    use quorate_sim::sensing::{Network, run};

    #[test]
    fn some_seeds_violate_no_guarantee() {
        let (mut wronged, mut faults) = (0, [0; 5]);
        for seed in 0..few_or_all(2, 16) {
            let report =
                run(seed, Network::Lan).unwrap_or_else(|broken| panic!("{seed}: {broken}"));
            wronged += report.wronged;
            faults.iter_mut().zip(report.faults).for_each(|(all, of)| *all += of);
        }
        let has_met_all = wronged > 0 && faults.iter().all(|fault| *fault > 0);
        assert!(has_met_all || !is_thorough(), "{wronged} {faults:?}");
        for seed in 0..few_or_all(1, 4) {
            run(seed, Network::Wan).unwrap_or_else(|broken| panic!("{seed}: {broken}"));
        }
    }

    #[test]
    fn a_seed_always_gives_the_same_run() {
        let hash = |seed| run(seed, Network::Lan).map(|report| (report.events, report.hash));
        let [first, second, other] = [7, 7, 8].map(|seed| hash(seed).unwrap());
        assert!(first == second && first != other);
    }
}
