//! Workers that share a key and a holder's name: each learns whether the group has granted the lease to it.

use crate::program::{Ran, command};
use crate::rules::{Kind, Nodes};
use std::{fs, thread};

/// More than the connections that a member keeps for one key.
const WORKERS: usize = 10;

/// A grant whose answer is lost would keep the lease for an hour.
fn all_workers_get_their_turn(kind: Kind) {
    let nodes = Nodes::start(kind);
    let [config, key, file] = ["0.toml", "client", "file"].map(|it| nodes.path(it));
    let work = || {
        let options = "--holder ann --for 1h --wait 2m --timeout 1m";
        let mut run = command(&format!("lease run db {options} --council {config} --key {key} --"));
        let script = "echo $QUORATE_TOKEN >>$0; sleep 0.05; echo $QUORATE_TOKEN >>$0";
        let ran = Ran::of(run.args(["sh", "-c", script, &file]));
        assert_eq!(ran.code, Some(0), "{ran:?}");
    };
    thread::scope(|scope| (0..WORKERS).for_each(|_| drop(scope.spawn(work))));
    let tokens: Vec<u64> =
        fs::read_to_string(&file).unwrap().lines().map(|it| it.parse().unwrap()).collect();
    assert!(tokens.is_sorted() && tokens.chunk_by(u64::eq).count() == WORKERS, "{tokens:?}");
}

#[test]
fn in_a_byzantine_group() {
    all_workers_get_their_turn(Kind::Council);
}

#[test]
fn in_a_group_with_both_protocols() {
    all_workers_get_their_turn(Kind::Hybrid);
}
