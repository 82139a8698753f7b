//! A new group from a backup, or from the files of a survivor.

use crate::world::*;
use quorate::member::Status;
use quorate_member::Error;

fn restore(group: &Group, id: u64, backup: &[u8]) -> Result<Member, Error> {
    group.builder(id).restore(backup.to_vec(), &config(1, 3), 0, group.files(id), group.tcp())
}

fn successor(former: &Group) -> Group {
    let mut group = Group::planned(former.runtime.clone(), 2);
    group.config = config(2, 2);
    group
}

#[test]
fn a_backup_has_what_was_answered_and_begins_a_group() {
    on_each_runtime(|runtime| {
        let former = Group::running(runtime, 3);
        add(former.at(1), 7);
        let [backup, second] = [former.at(2).backup(), former.at(2).backup()];
        let backup = backup.wait().unwrap();
        second.wait().unwrap();

        let mut group = successor(&former);
        assert!(matches!(restore(&group, 1, &backup[..backup.len() - 1]), Err(Error::Start(_))));
        assert!(matches!(restore(&group, 1, &[]), Err(Error::Start(_))));
        group.members.insert(1, restore(&group, 1, &backup).unwrap());
        until("its files", || group.at(1).status().wait().unwrap().status == Status::Waiting);
        group.stop(1);
        assert!(matches!(restore(&group, 1, &backup), Err(Error::NotEmpty)));
        group.open(1);
        group.members.insert(2, restore(&group, 2, &backup).unwrap());
        add(group.at(2), 8);
        assert_eq!(list(group.at(1)), [7, 8]);
    });
}

#[test]
fn the_files_of_a_survivor_begin_a_group() {
    on_each_runtime(|runtime| {
        let mut former = Group::running(runtime, 3);
        former.stop(1);
        add(former.at(3), 7);
        add(former.at(3), 8);
        former.stop(2);
        former.stop(3);
        assert!(matches!(former.builder(4).salvage(former.files(4)), Err(Error::Empty)));
        let backup = former.builder(3).salvage(former.files(3)).unwrap();

        let mut group = successor(&former);
        for id in 1..=2 {
            group.members.insert(id, restore(&group, id, &backup).unwrap());
        }
        assert_eq!(list(group.at(1)), [7, 8]);
    });
}

#[test]
fn a_founder_without_the_backup_founds_nothing() {
    on_each_runtime(|runtime| {
        let former = Group::running(runtime, 3);
        let backup = former.at(1).backup().wait().unwrap();
        let mut group = successor(&former);
        group.members.insert(1, restore(&group, 1, &backup).unwrap());
        group.found(2);
        let mut ends = Vec::from_iter(group.members.values().map(|it| it.stopped()));
        until("the end of a founder", || {
            ends.iter_mut().any(|it| matches!(result_now(it), Some(Err(Error::NotFounded(_)))))
        });
    });
}
