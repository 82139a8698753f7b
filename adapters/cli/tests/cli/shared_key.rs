//! Workers that share a key and a holder's name: each learns whether the group has granted the lease to it.

use crate::groups::four_with_rules_1;
use crate::program::command;
use crate::relay::{Way, relay};
use quorate_kit::processes::{Ran, patiently};
use quorate_kit::{Kind, await_some};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::{fs, thread};

/// Enough that one opening has the acquisitions of several.
const WORKERS: usize = 8;

/// A grant whose answer is lost would keep the lease for an hour.
#[test]
fn all_workers_get_their_turn_in_a_group_with_both_protocols() {
    let group = four_with_rules_1(Kind::Hybrid);
    let [config, key, file] = ["node1.toml", "keys/admin.key", "file"]
        .map(|it| group.files.path(it).display().to_string());
    let work = || {
        let options = patiently("--holder ann --for 1h --wait 2m");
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

/// The state of the relays between a client and the members.
#[derive(Default)]
struct Loss {
    has_begun: AtomicBool,
    answers: AtomicUsize,
    has_ended: AtomicBool,
}

impl Loss {
    /// All answers are lost from the request for the lease `door` on, until the loss has ended.
    fn passes(&self, way: Way, piece: &str) -> bool {
        self.has_begun.fetch_or(piece.contains("door"), SeqCst);
        let is_lost =
            way == Way::Answer && self.has_begun.load(SeqCst) && !self.has_ended.load(SeqCst);
        self.answers.fetch_add(is_lost.into(), SeqCst);
        !is_lost
    }
}

#[test]
fn a_lost_answer_is_repeated_after_the_request_of_another_program() {
    for kind in [Kind::Council, Kind::Hybrid] {
        let group = four_with_rules_1(kind);
        let loss = Arc::new(Loss::default());
        let mut text = group.files.read("node1.toml");
        for member in (1..=4).map(|node| group.council_address(node)) {
            let loss = Arc::clone(&loss);
            let relay = relay(member.clone(), Arc::new(move |way, piece| loss.passes(way, piece)));
            text = text.replace(&format!("\"{member}\""), &format!("\"{relay}\""));
        }
        group.files.write("relayed.toml", &text);
        let acquire = |scope: &str, file: &str| {
            group
                .decide(&format!("lease acquire {scope} --holder ann --for 1h --council {file}"))
                .done()
        };
        thread::scope(|scope| {
            scope.spawn(|| acquire("door", "relayed.toml"));
            await_some("lost answers", || (loss.answers.load(SeqCst) >= 4).then_some(()));
            acquire("gate", "node1.toml");
            loss.has_ended.store(true, SeqCst);
        });
    }
}
