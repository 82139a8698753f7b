//! How a hybrid member stores and hashes its log.

use super::shop::{Command, Shop};
use super::{founded, leader, member, restart_all, stock};
use quorate::__private::sandbox::{Sandbox, TestKeys};
use quorate::member::client::{Outcome, Request};
use quorate::member::{Hybrid, Input};
use quorate::time::Span;
use std::collections::BTreeSet;

type Group = Sandbox<Hybrid<Shop, TestKeys>>;

fn propose(group: &mut Group, at: usize, counts: impl Iterator<Item = u64>) {
    for count in counts {
        group.propose(at, &Command::Stock(count)).unwrap();
    }
    group.step(at, Input::Tick).unwrap();
}

#[test]
fn a_compaction_writes_no_entry_again_and_outlasts_a_restart() {
    const MARK: u64 = 0x55aa_7700_0000;
    const ENTRY: usize = 36;
    let mut group: Group = founded(4, 1);
    let mut total = 0;
    for round in 0..4 {
        for nth in 0..45 + 5 * round {
            let first = MARK + 1_000 * round + 4 * nth;
            propose(&mut group, 0, first..first + 4);
            total += (first..first + 4).sum::<u64>();
            group.run(Span::millis(10));
        }
        assert!(group.run_until(Span::secs(20), |it| member(it, 0).state().figures()[0] == total));
        for file in group.hosts[0].disk.read() {
            // A command may be proposed again, but then its entry has another timestamp.
            let mut entries =
                file.windows(ENTRY).filter(|it| it.ends_with(&MARK.to_le_bytes()[2..]));
            let mut seen = BTreeSet::new();
            assert!(entries.all(|it| seen.insert(it)), "round {round}");
        }
        restart_all(&mut group);
        assert_eq!(stock(&mut group, 0), Outcome::Done(total));
    }
}

/// The members hash at different times, and one has hashed nothing when the epoch ends.
#[test]
fn members_agree_on_the_digest_around_the_end_of_a_block() {
    let mut group = Group::new(&Group::config(4), Shop::default(), 2).unwrap();
    assert_eq!(stock(&mut group, 0), Outcome::Done(0));
    group.run(Span::secs(2));
    let mut total = 0;
    for count in (250..260).chain([700]) {
        let first = leader(&group);
        let restarted = (first + 1) % 4;
        propose(&mut group, first, (0..count).map(|_| 1));
        group.run(Span::millis(300));
        group.crash(restarted);
        group.start(restarted).unwrap();
        total += count;
        assert_eq!(group.ask(0, &Request::Critical(Command::Stock(0))), Ok(Outcome::Done(total)));
        group.run(Span::secs(1));
        assert!(group.members().all(|it| it.applied() == member(&group, first).applied()));
    }
}
