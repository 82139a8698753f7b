//! Power cuts at every moment: after each of them a replica continues with everything that was confirmed.

mod content;
mod group;
mod members;
mod model;
mod nor;
mod wear;

use group::Group;
use quorate::rng::Rng;
use quorate_flash::{Error, Flash};

/// Lets a member without peers execute commands.
fn run<const WORD: usize, const SECTOR: usize>(group: &mut Group<WORD, SECTOR>, commands: u32) {
    while group.is_on(0) && !group.has_leader() {
        group.pass(10, false);
    }
    for _ in 0..commands {
        group.pass(100, true);
    }
    group.check_states();
}

#[test]
fn everything_confirmed_is_there_after_a_power_cut_at_any_step() {
    let whole = {
        let mut group = Group::<16, 1_024>::new(1, 8, 1);
        group.start(0, None);
        run(&mut group, 30);
        assert!(group.boards[0].device.erases().iter().all(|count| *count > 0));
        group.boards[0].device.steps()
    };
    for cut in 0..whole {
        let mut group = Group::<16, 1_024>::new(1, 8, cut);
        group.start(0, Some(cut));
        run(&mut group, 30);
        assert!(!group.is_on(0));
        // During the recovery, or soon after it, the power fails again.
        group.start(0, Some(cut % 60));
        run(&mut group, 10);
        group.start(0, None);
        run(&mut group, 2);
        group.start(0, None);
        run(&mut group, 0);
        assert!(group.has_leader());
    }
    println!("{whole} power cuts");
}

/// The last record counts the starts, so the boot number falls if that record is dropped.
#[test]
fn reads_that_fail_for_a_while_do_not_pass_for_a_torn_word() {
    let mut group = Group::<16, 1_024>::new(1, 8, 1);
    group.start(0, None);
    run(&mut group, 3);
    group.start(0, None);
    let device = group.boards[0].device.copy();
    let open = |failing| {
        device.fail_reads(failing);
        Flash::open(device.clone(), ..).map(|flash| flash.boot())
    };
    assert_eq!(open(0..0), Ok(3));
    for first in 1..=device.reads() {
        for count in [1, 2, 3, 6, u64::from(u32::MAX)] {
            let opened = open(first..first + count);
            assert!(
                matches!(opened, Ok(3) | Err(Error::Device(_))),
                "{first}, {count}: {opened:?}"
            );
        }
        assert_eq!(open(first..first + 1), Ok(3));
    }
}

#[test]
fn a_word_that_is_worn_out_costs_erases_and_loses_nothing() {
    let run_with = |worn: Option<usize>| {
        let mut group = Group::<4, 2_048>::new(1, 8, 1);
        worn.iter().for_each(|offset| group.boards[0].device.wear_out(*offset));
        for _ in 0..5 {
            group.start(0, None);
            run(&mut group, 100);
        }
        group.boards[0].device.erases().iter().sum::<u32>()
    };
    assert!(run_with(Some(5_003)) > run_with(None));
}

/// The members of a group lose their power at random, at times all of them. Then they go on.
fn cut_at_random<const WORD: usize, const SECTOR: usize>(
    members: usize,
    sectors: usize,
    seed: u64,
) -> Sum {
    let mut rng = Rng::new(seed);
    let mut group = Group::<WORD, SECTOR>::new(members, sectors, seed);
    for _ in 0..1_000 {
        for nth in 0..members {
            if !group.is_on(nth) && rng.below(20) == 0 {
                let most = 2 << rng.below(15);
                group.start(nth, Some(rng.below(most)));
            }
        }
        group.pass(5 + rng.below(20), rng.below(2) == 0);
    }
    (0..members).for_each(|nth| group.start(nth, None));
    let before = group.committed.len();
    (0..200).for_each(|_| group.pass(10, true));
    group.check_states();
    assert!(group.committed.len() > before + 20, "the group does not go on");
    let mut sum = Sum::default();
    for board in &group.boards {
        // If there is an odd number of sectors, the last one is not used.
        let erases = &board.device.erases()[..sectors / 2 * 2];
        let (least, most) = (erases.iter().min().unwrap(), erases.iter().max().unwrap());
        // Each power cut may interrupt an erase, which is then repeated.
        assert!(most - least <= board.starts, "uneven wear: {erases:?}");
        let model = board.model.as_ref().unwrap();
        sum.starts += board.starts;
        sum.replaced += model.replaced;
        sum.stored += model.stored;
        sum.received += model.received;
    }
    sum
}

/// What happened in a run.
#[derive(Default, Debug)]
struct Sum {
    starts: u32,
    replaced: usize,
    stored: usize,
    received: usize,
}

#[test]
fn a_group_forgets_nothing_while_its_members_lose_their_power() {
    let mut all = Sum::default();
    for seed in 0..3 {
        for sum in [
            cut_at_random::<4, 4_096>(3, 4, seed),
            cut_at_random::<1, 512>(3, 24, seed),
            cut_at_random::<32, 16_384>(3, 2, seed),
            cut_at_random::<8, 2_048>(1, 7, seed),
        ] {
            all.starts += sum.starts;
            all.replaced += sum.replaced;
            all.stored += sum.stored;
            all.received += sum.received;
        }
    }
    println!("{all:?}");
    assert!(all.starts > 300 && all.replaced > 20 && all.stored > 1_000 && all.received > 20);
}
