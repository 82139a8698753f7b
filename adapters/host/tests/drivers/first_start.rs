//! The first start of a restored group, which writes its first snapshot anew.

#![allow(deprecated, reason = "the types of earlier releases are tested here too")]

use crate::leases::first_of;
use quorate::Position;
use quorate::id::Index;
use quorate::time::{Instant, Now, Wall};
use quorate_host::app::{App, Replicated};
use quorate_host::disk::folder::StateLimits;
use quorate_host::service::data::Beside;
use quorate_host::storage::backup::{Backup, Error, begin_now, restore, restore_above};
use quorate_host::storage::store;
use serde::{Deserialize, Serialize, Serializer};
use std::cell::RefCell;

thread_local! {
    /// What happens whenever the state is saved.
    static MEANWHILE: RefCell<Box<dyn FnMut()>> = RefCell::new(Box::new(|| {}));
}

#[derive(Clone, Deserialize)]
struct Watched;

impl Serialize for Watched {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        MEANWHILE.with_borrow_mut(|it| it());
        to.serialize_unit()
    }
}

impl App for Watched {
    type Command = ();
    type Response = u64;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: Position, (): &()) -> u64 {
        0
    }
    fn answer(&self, (): &()) {}
}

fn state() -> Beside<Replicated<Watched>> {
    Beside::new(Replicated(Watched))
}

/// So many seconds after a time in 2026.
fn at(seconds: u64) -> Now {
    Now::both(Instant::from_micros(1), Wall::from_micros((1_790_000_000 + seconds) * 1_000_000))
}

// The other start could grant a lease, which the new snapshot would lack.
#[test]
fn no_other_start_opens_the_folder_between_the_check_and_the_new_snapshot() {
    let folder = tempfile::tempdir().unwrap();
    let lost = first_of(1, &folder.path().join("lost"));
    let (mut lost, _) = store::open(&lost, state(), at(0)).unwrap();
    lost.begin_group(Index::new(1), |_| Ok::<_, ()>(())).unwrap();
    let config = first_of(1, folder.path());
    restore(&config, &Backup::of(&lost, (1, 1)).unwrap(), state(), at(1)).unwrap();

    let (tell, told) = std::sync::mpsc::channel();
    let other = config.clone();
    MEANWHILE.set(Box::new(move || {
        let start = || store::open(&other, state(), at(2)).err().map(|it| it.to_string());
        tell.send(std::thread::scope(|it| it.spawn(start).join().unwrap())).unwrap();
    }));
    begin_now(&config, state(), at(2)).unwrap();
    let refusals: Vec<_> = told.try_iter().collect();
    MEANWHILE.set(Box::new(|| {}));
    assert!(!refusals.is_empty(), "the state was saved");
    let is_locked =
        |it: &Option<String>| it.as_ref().is_some_and(|it| it.contains("another process"));
    assert!(refusals.iter().all(is_locked), "{refusals:?}");
    let (replica, _) = store::open(&config, state(), at(2)).unwrap();
    assert_eq!(replica.raft().log().last().index.number(), at(2).wall.unwrap().as_micros());
}

#[test]
fn a_clock_behind_the_tokens_asks_for_a_floor_and_then_no_date_counts() {
    let folder = tempfile::tempdir().unwrap();
    let lost = first_of(1, &folder.path().join("lost"));
    let (mut lost, _) = store::open(&lost, state(), at(0)).unwrap();
    let reached = at(3_600).wall.unwrap().as_micros();
    lost.begin_group(Index::new(reached), |_| Ok::<_, ()>(())).unwrap();
    let backup = Backup::of(&lost, (1, 1)).unwrap();
    let config = first_of(1, folder.path());
    let asked = restore(&config, &backup, state(), at(1)).unwrap_err();
    assert!(matches!(asked, Error::Clock) && asked.to_string().contains("--tokens-above"));

    let floor = 2 * reached;
    restore_above(&config, StateLimits::default(), &backup, state(), floor).unwrap();
    let first_at = |now| {
        begin_now(&config, state(), now).unwrap();
        store::open(&config, state(), now).unwrap().0.raft().log().last().index.number()
    };
    let first = first_at(at(2));
    assert!(first > floor);
    assert_eq!(first_at(at(2_000_000_000)), first);
}
