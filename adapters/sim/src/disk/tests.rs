//! Tests of what a simulated disk keeps and loses.

use super::*;

/// A file with one synced byte and 2000 unsynced ones.
fn disk() -> (SimDisk, SimFile) {
    let disk = SimDisk::new();
    let file = disk.create("file", 1).unwrap();
    disk.sync(&file).unwrap();
    disk.sync_folder().unwrap();
    disk.write_at(&file, 1, &[7; 2000]).unwrap();
    (disk, file)
}

fn after_crash(seed: u64) -> Vec<u8> {
    let (disk, _) = disk();
    disk.crash(&mut Rng::new(seed));
    disk.durable("file").unwrap()
}

#[test]
fn a_crash_keeps_any_part_of_what_was_not_synced() {
    let crashes: Vec<Vec<u8>> = (0..200).map(after_crash).collect();
    let written = [&[0][..], &[7; 2000]].concat();
    assert!(crashes.contains(&vec![0]), "all lost");
    assert!(crashes.contains(&written), "all kept");
    let torn = |crash: &&Vec<u8>| crash.len() > 1 && **crash != written;
    let (holes, cut): (Vec<_>, Vec<_>) =
        crashes.iter().filter(torn).partition(|crash| crash[1..].contains(&0));
    assert!(holes.len() > 20 && cut.len() > 20, "{} and {}", holes.len(), cut.len());
    assert!(crashes.iter().all(|crash| crash[0] == 0), "a synced byte was lost");
}

#[test]
fn a_seed_always_gives_the_same_crash() {
    assert!((0..50).all(|seed| after_crash(seed) == after_crash(seed)));
}

#[test]
fn later_writes_may_survive_earlier_ones() {
    let lost_first = |seed| {
        let (disk, file) = disk();
        disk.write_at(&file, 2001, &[8]).unwrap();
        disk.crash(&mut Rng::new(seed));
        let durable = disk.durable("file").unwrap();
        durable.last() == Some(&8) && !durable.contains(&7)
    };
    assert!((0..50).any(lost_first));
}

#[test]
fn names_are_durable_only_after_a_sync_of_the_folder() {
    let survives = |seed| {
        let (disk, _) = disk();
        disk.rename("file", "other").unwrap();
        assert_eq!(disk.list().unwrap(), ["other"]);
        disk.crash(&mut Rng::new(seed));
        disk.list().unwrap() == ["other"]
    };
    let survived = (0..50).filter(|seed| survives(*seed)).count();
    assert!(survived > 5 && survived < 45, "{survived}");
    let (disk, _) = disk();
    disk.rename("file", "other").unwrap();
    disk.sync_folder().unwrap();
    disk.crash_losing_all();
    assert_eq!(disk.list().unwrap(), ["other"]);
}

#[test]
fn writes_of_a_failed_sync_stay_visible_but_are_lost_in_a_crash() {
    let (disk, file) = disk();
    disk.fail_sync_at(0);
    assert!(disk.sync(&file).is_err());
    disk.sync(&file).unwrap();
    assert_eq!(disk.length(&file).unwrap(), 2001);
    disk.crash(&mut Rng::new(1));
    assert_eq!(disk.durable("file").unwrap(), [0]);
}

#[test]
fn a_full_disk_writes_as_much_as_fits() {
    let (disk, file) = disk();
    disk.set_room(Some(3));
    let full = disk.write_at(&file, 0, &[9; 5]);
    assert!(matches!(full, Err(Error::Full { .. })));
    let mut bytes = [0; 4];
    disk.read_at(&file, 0, &mut bytes).unwrap();
    assert_eq!(bytes, [9, 9, 9, 7]);
}

#[test]
fn a_file_opened_before_a_crash_is_invalid() {
    let (disk, file) = disk();
    disk.crash_losing_all();
    assert!(disk.length(&file).is_err() && disk.write_at(&file, 0, b"late").is_err());
    assert!(disk.sync(&file).is_err());
}

#[test]
fn without_power_every_operation_fails() {
    let (disk, file) = disk();
    disk.lose_power_at(0);
    assert!(disk.write_at(&file, 0, b"dying").is_err());
    for _ in 0..2 {
        assert!(disk.write_at(&file, 0, b"dead!").is_err() && disk.create("new", 0).is_err());
        assert!(disk.sync(&file).is_err() && disk.sync_folder().is_err());
        assert!(disk.remove("file").is_err() && disk.rename("file", "x").is_err());
    }
    disk.restore_power();
    let mut bytes = [0; 5];
    disk.read_at(&file, 0, &mut bytes).unwrap();
    assert_eq!(&bytes, b"dying");
    assert_eq!(disk.list().unwrap(), ["file"]);
}
