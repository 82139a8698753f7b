//! A disk that fails, a panic, and a runtime that is dropped.

use crate::world::*;
use quorate_member::{Error, Files, Runtime, Serde, Storage};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{io, thread};

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    Append,
    Sync,
    Panic,
}

/// Files that fail once, and that take a while to close.
struct Faulty {
    files: Files,
    next: Arc<Mutex<Option<Fault>>>,
}

impl Faulty {
    fn fail_at(&self, fault: Fault) -> io::Result<()> {
        let is_due = self.next.lock().unwrap().take_if(|it| *it == fault).is_some();
        if is_due { Err(io::Error::other("the disk is on fire")) } else { Ok(()) }
    }
}

impl Storage for Faulty {
    fn read(&mut self, file: usize) -> io::Result<Vec<u8>> {
        self.files.read(file)
    }

    fn append(&mut self, file: usize, bytes: &[u8]) -> io::Result<()> {
        self.fail_at(Fault::Append)?;
        self.files.append(file, bytes)
    }

    fn erase(&mut self, file: usize) -> io::Result<()> {
        self.files.erase(file)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.fail_at(Fault::Panic).expect("the test asks for this panic");
        self.fail_at(Fault::Sync)?;
        self.files.sync()
    }
}

impl Drop for Faulty {
    fn drop(&mut self) {
        thread::sleep(Duration::from_millis(100));
    }
}

/// Founds a group of one with the command 7. The result takes the next fault.
fn found_faulty(group: &mut Group) -> Arc<Mutex<Option<Fault>>> {
    let next = Arc::default();
    let storage = Faulty { files: group.files(1), next: Arc::clone(&next) };
    group.members.insert(1, group.builder(1).found(storage, group.tcp()).unwrap());
    add(group.at(1), 7);
    next
}

#[test]
fn a_failed_write_stops_the_member_with_the_reason() {
    on_each_runtime(|runtime| {
        for fault in [Fault::Append, Fault::Sync, Fault::Panic] {
            let reason = if fault == Fault::Panic { "panicked" } else { "the disk is on fire" };
            let mut group = Group::planned(runtime.clone(), 1);
            let next = found_faulty(&mut group);
            let member = group.at(1);
            let mut follower = member.follow();
            follower.next().wait().unwrap();
            *next.lock().unwrap() = Some(fault);
            let proposals = Vec::from_iter((8..20).map(|it| member.propose(Serde(it))));
            for it in proposals {
                assert!(matches!(it.wait(), Err(Error::Unknown | Error::Storage(_))));
            }
            fails_with(member.stopped().wait(), reason);
            fails_with(member.propose(Serde(20)).wait(), reason);
            fails_with(member.read(|_| ()).wait(), reason);
            fails_with(follower.next().wait(), reason);
            until_warned(member, reason);
            fails_with(member.shutdown().wait(), reason);
            group.open(1);
            assert_eq!(list(group.at(1))[0], 7);
        }
    });
}

#[test]
#[cfg(unix)]
fn a_member_whose_folder_is_deleted_acknowledges_nothing() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 2);
        std::fs::remove_dir_all(group.path(2)).unwrap();
        let proposal = group.at(1).propose(Serde(7));
        fails_with(group.at(2).stopped().wait(), "the file was deleted");
        group.at(1).shutdown().wait().unwrap();
        assert!(proposal.wait().is_err());
    });
}

#[test]
fn a_panic_in_apply_ends_the_calls_and_frees_the_lock_and_the_port() {
    on_each_runtime(|runtime| {
        let mut group = Group::planned(runtime, 1);
        found_faulty(&mut group);
        let member = group.at(1);
        let mut follower = member.follow();
        follower.next().wait().unwrap();
        assert!(matches!(member.propose(Serde(POISON)).wait(), Err(Error::Unknown)));
        assert!(matches!(group.end_of(1), Error::Panicked));
        group.files(1);
        TcpListener::bind(group.address(1)).unwrap();
        assert!(matches!(follower.next().wait(), Err(Error::Panicked)));
        assert!(matches!(member.propose(Serde(8)).wait(), Err(Error::Panicked)));
        assert!(matches!(member.inspect(|_| ()).wait(), Err(Error::Panicked)));
    });
}

#[test]
fn a_panic_in_a_function_of_a_call_ends_the_calls_behind_it() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 1);
        let member = group.at(1);
        let held = hold(member);
        let culprit = member.inspect(|_| panic!("the test asks for this panic"));
        let mut follower = member.follow();
        let proposal = member.propose(Serde(7));
        drop(held);
        assert!(culprit.wait().is_err());
        assert!(matches!(follower.next().wait(), Err(Error::Panicked)));
        assert!(proposal.wait().is_err());
    });
}

#[test]
fn a_member_ends_with_its_tokio_runtime() {
    let tokio = tokio_with_threads();
    let mut group = Group::planned(Runtime::tokio(tokio.handle().clone()), 1);
    found_faulty(&mut group);
    let client = group.client();
    let mut follower = group.at(1).follow();
    follower.next().wait().unwrap();
    drop(tokio);
    assert!(matches!(group.at(1).propose(Serde(8)).wait(), Err(Error::ShutDown)));
    assert!(matches!(client.propose(Serde(8)).wait(), Err(Error::ShutDown)));
    assert!(matches!(follower.next().wait(), Err(Error::ShutDown)));
    group.stop(1);

    assert!(group.builder(1).open(group.files(1), group.tcp()).is_err());
    group.runtime = Runtime::threads();
    group.open(1);
    assert_eq!(list(group.at(1)), [7]);
}
