//! A replica gets a large document from peers that have forgotten who removed what. A message takes 5 ms, and the document about 30 parts.

use super::world::encode;
use quorate::Machine;
use quorate::codec::decode_all;
use quorate::crdt::{Actor, Delta, Document};
use quorate::hlc::Stamp;
use quorate::id::{Index, Members, Slot};
use quorate::reconcile::{Config, Input, Output, Reconciler};
use quorate::rng::Rng;
use quorate::rules::RulesNumber;
use quorate::time::Now;

type Doc = Document<u64, u64>;

const VALUES: u64 = 10_000;

/// Writes a register again.
fn rewrite(document: &Doc, place: u64) -> Delta<u64, u64> {
    let dot = document.next(Actor::new(Slot::new(1), Index::ZERO), Stamp::ZERO);
    document.write(dot, &place, document.latest(&place).map_or(0, |it| it + 1)).unwrap()
}

/// A document that remembers so many removals, and has made more.
fn full(rules: RulesNumber, history: usize) -> Doc {
    let mut document = Doc::with_rules(rules);
    document.set_history(history);
    for nth in 0..VALUES + history as u64 + 1 {
        document.join(&rewrite(&document, nth % VALUES)).unwrap();
    }
    document
}

#[derive(Default)]
struct Run {
    /// The first peer writes a random register every 5 ms.
    is_busy: bool,
    /// One message in so many is lost.
    lost: u64,
    /// When the first peer falls silent, in milliseconds.
    silent_at: Option<u64>,
}

impl Run {
    /// After how many milliseconds the empty replica 0 has all values. With rules 3 it never has only some.
    fn millis(&self, rules: RulesNumber, peers: &[Doc]) -> u64 {
        let all = Members::first(peers.len() + 1);
        let restored = peers.iter().map(|it| decode_all(&encode(it)).unwrap());
        let documents = std::iter::once(Doc::with_rules(rules)).chain(restored).zip(0..);
        let replica = |(it, slot)| Reconciler::new(Config::new(), all.without(Slot::new(slot)), it);
        let mut replicas: Vec<_> = documents.map(replica).collect();
        let (mut flights, mut rng) = (Vec::new(), Rng::new(1));
        for millis in (0..60_000).step_by(5) {
            if self.is_busy {
                let change = rewrite(replicas[1].document(), rng.below(VALUES));
                replicas[1].change(&change).unwrap();
            }
            let ticks = all.iter().map(|to| (to, None));
            for (at, message) in std::mem::take(&mut flights).into_iter().chain(ticks) {
                if at == Slot::new(1) && self.silent_at.is_some_and(|it| millis >= it) {
                    continue;
                }
                let input = match &message {
                    Some((from, message)) => Input::Message { from: *from, message },
                    None => Input::Tick,
                };
                let mut out = Vec::new();
                replicas[at.position()].step(Now::mono(millis * 1_000), input, &mut out).unwrap();
                for output in out {
                    let Output::Send { to, message } = output else { continue };
                    if self.lost == 0 || rng.below(self.lost) != 0 {
                        flights.push((to, Some((at, decode_all(&encode(&message)).unwrap()))));
                    }
                }
            }
            match replicas[0].document().len() as u64 {
                VALUES => return millis,
                0 => {}
                some => assert_eq!(rules, RulesNumber::FIRST, "{some} values"),
            }
        }
        panic!("not after a minute");
    }
}

const NEW: RulesNumber = RulesNumber::NEWEST;

#[test]
fn from_a_peer_that_goes_on_writing_and_remembers_only_eight_removals() {
    let millis = Run { is_busy: true, ..Run::default() }.millis(NEW, &[full(NEW, 8)]);
    assert!(millis < 500, "{millis} ms");
}

#[test]
fn over_a_link_that_loses_a_tenth() {
    for rules in [RulesNumber::FIRST, NEW] {
        let millis = Run { lost: 10, ..Run::default() }.millis(rules, &[full(rules, 8)]);
        assert!(millis < 5_000, "{millis} ms");
    }
}

#[test]
fn from_two_busy_peers_over_links_that_lose_a_tenth() {
    let run = Run { is_busy: true, lost: 10, ..Run::default() };
    let millis = run.millis(NEW, &[full(NEW, 1_000), full(NEW, 1_000)]);
    assert!(millis < 5_000, "{millis} ms");
}

#[test]
fn a_second_peer_continues_where_the_first_has_stopped() {
    let peers = [full(NEW, 8), full(NEW, 8)];
    let alone = Run::default().millis(NEW, &peers[..1]);
    let millis = Run { silent_at: Some(alone - 30), ..Run::default() }.millis(NEW, &peers);
    assert!(millis <= 450 && alone > 200, "{millis} ms, and {alone} ms from one peer");
}
