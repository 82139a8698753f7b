//! Opens every folder that a crash may leave. The folders are computed from recordings of the log and the
//! snapshots at work. Each must open, contain what was promised, and accept more.

mod broken;
mod caller;
mod faulty;
mod snapshots;
mod workloads;

use caller::{Caller, History, Promise, check};
use quorate_sim::__private::few_or_all;
use quorate_sim::disk_states::{Enumerator, Folder, Limits, Recording, RecordingDisk};
use workloads::{Workload, afterwards};

type Honest = RecordingDisk<Promise>;

/// How many folders are visited.
struct Extent {
    limits: Limits,
    /// The limits for folders after a crash in a continued run, of which there are many.
    limits_later: Limits,
    /// How many random workloads there are.
    mixtures: u64,
    /// One in this many folders is continued after a crash, and one in this many operations is a kill.
    crashes: u64,
    kills: usize,
}

/// A workload that has ended, and a sample of the folders that a crash may have left.
struct First {
    histories: Vec<History>,
    recording: Recording<Promise>,
    left: Vec<(Folder, Promise)>,
}

/// Runs a workload, and checks every folder that a crash may leave.
fn first_life(
    enumerator: &mut Enumerator,
    extent: &Extent,
    (name, work): Workload<Honest>,
    seed: u64,
) -> First {
    let mut caller = Caller::new(seed);
    work(&mut caller).unwrap_or_else(|why| panic!("{name}, seed {seed}: {why}"));
    let (histories, recording) = (caller.histories, caller.tape.recording());
    let (mut left, mut nth) = (Vec::new(), 0);
    let visited = enumerator.visit(&recording, 0, &extent.limits, |folder, promised| {
        nth += 1;
        if nth % extent.crashes == 0 {
            left.push((folder.clone(), promised.clone()));
        }
        check(&histories, folder, promised)
    });
    visited.unwrap_or_else(|failure| panic!("{name}, seed {seed}: {failure}"));
    First { histories, recording, left }
}

/// Continues from some of the folders after a crash, and crashes again at every point.
fn after_a_crash(enumerator: &mut Enumerator, extent: &Extent, first: &First) {
    for (seed, (folder, promised)) in (0..).zip(&first.left) {
        let tape = RecordingDisk::holding(folder, promised.clone());
        let caller = Caller::after(tape, &first.histories, promised, seed);
        second_life(enumerator, extent, caller, 0);
    }
}

/// Continues after a kill at some points of a workload, and crashes at every point after that.
fn after_a_kill(enumerator: &mut Enumerator, extent: &Extent, first: &First) {
    for n in (0..=first.recording.length()).step_by(extent.kills) {
        let (tape, promised) = (first.recording.killed_at(n), first.recording.promised(n));
        let caller = Caller::after(tape, &first.histories, promised, n as u64);
        second_life(enumerator, extent, caller, n);
    }
}

fn second_life(
    enumerator: &mut Enumerator,
    extent: &Extent,
    mut caller: Caller<Honest>,
    from: usize,
) {
    afterwards(&mut caller).unwrap_or_else(|why| panic!("in the continued run: {why}"));
    let (histories, recording) = (caller.histories, caller.tape.recording());
    let visited = enumerator.visit(&recording, from, &extent.limits_later, |folder, promised| {
        check(&histories, folder, promised)
    });
    visited.unwrap_or_else(|failure| panic!("after the continued run: {failure}"));
}

/// Visits all folders, and prints how many different ones there were.
fn visit_all(extent: &Extent) -> u64 {
    let mut enumerator = Enumerator::new(1);
    let mixture = *workloads::all().last().expect("there are workloads");
    let mixtures = (1..extent.mixtures).map(|seed| (mixture, 100 + seed));
    let mut firsts = Vec::new();
    for (workload, seed) in workloads::all().into_iter().zip(1..).chain(mixtures) {
        let before = enumerator.count();
        firsts.push(first_life(&mut enumerator, extent, workload, seed));
        println!("{}, seed {seed}: {}", workload.0, enumerator.count().since(before));
    }
    let before = enumerator.count();
    for first in &firsts {
        after_a_crash(&mut enumerator, extent, first);
    }
    let crashes: usize = firsts.iter().map(|first| first.left.len()).sum();
    println!("continued after {crashes} crashes: {}", enumerator.count().since(before));
    let before = enumerator.count();
    for first in &firsts {
        after_a_kill(&mut enumerator, extent, first);
    }
    println!("continued after a kill: {}", enumerator.count().since(before));
    let before = enumerator.count();
    snapshots::visit_all(&mut enumerator, &extent.limits, extent.kills);
    println!("snapshots: {}", enumerator.count().since(before));
    println!("all: {}", enumerator.count());
    println!("disk states: ok states={}", enumerator.count().distinct);
    enumerator.count().distinct
}

const FEW: Limits =
    Limits { writes: 3, sectors: 4, cut_bytes: 24, names: 5, folders: 200, samples: 4 };

#[test]
fn every_folder_that_a_crash_may_leave_opens_with_what_was_promised() {
    let limits = few_or_all(FEW, Limits { folders: 256, ..Limits::default() });
    let kills = few_or_all(200, 20);
    let extent = Extent { limits, limits_later: FEW, mixtures: 1, crashes: 5000, kills };
    let states = visit_all(&extent);
    assert!(states >= few_or_all(2_000, 100_000), "a vacuous run: {states}");
}

#[test]
#[ignore = "minutes: run with --release -- --ignored --nocapture"]
fn every_folder_after_repeated_crashes_opens_with_what_was_promised() {
    let limits =
        Limits { writes: 5, sectors: 10, cut_bytes: 2048, names: 10, folders: 8192, samples: 64 };
    let limits_later = Limits { cut_bytes: 64, folders: 512, samples: 8, ..Limits::default() };
    let extent = Extent { limits, limits_later, mixtures: 4, crashes: 20_000, kills: 7 };
    let states = visit_all(&extent);
    assert!(states >= 400_000, "a vacuous run: {states}");
}
