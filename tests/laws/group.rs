//! Invariants of a Raft group under random faults: messages are lost, repeated, delayed and reordered, links
//! fail, members crash and restart, disks are fast or slow, and logs are compacted.
//!
//! All invariants are checked after every event. They are those of figure 3.2 in Ongaro's dissertation, and
//! those in the table of `quorate::raft`.

use quorate::id::{EntryId, Index, Slot, Term};
use quorate::quorum::majority::size as majority;
use quorate::raft::{Input, Message, Output, Raft, Read};
use quorate::rng::Rng;
use quorate::time::Span;
use quorate_sim::__private::few_or_all;
use quorate_sim::cluster::{Cluster, Subject};
use quorate_sim::raft::Setup;
use std::collections::BTreeMap;
use std::fmt::Debug;

/// What has been true at some time in the run, and must stay true.
#[derive(Default)]
struct History {
    leaders: BTreeMap<Term, Slot>,
    committed: BTreeMap<Index, Term>,
    /// The entry before the first entry of each term.
    origins: BTreeMap<Term, EntryId>,
    votes: BTreeMap<(Slot, Term), Slot>,
    /// Each accepted read, with the commit index at that time.
    reads: BTreeMap<(Slot, Read), Index>,
    /// For each member: its number of starts, its highest commit index, and the number of its outputs that
    /// were checked.
    seen: Vec<(u64, Index, usize)>,
    sent: usize,
}

type Verdict = Result<(), String>;

fn same<T: PartialEq + Debug>(rule: &str, was: T, is: T) -> Verdict {
    if was == is { Ok(()) } else { Err(format!("{rule}: {was:?}, then {is:?}")) }
}

fn holds(rule: &str, is_so: bool) -> Verdict {
    if is_so { Ok(()) } else { Err(rule.to_owned()) }
}

/// The state in which a member would restart if it crashed now.
fn recovered(c: &Cluster<Raft>, slot: Slot) -> Raft {
    Raft::boot(&c.setup, slot, 0, &c.nodes[slot.position()].disk)
}

impl History {
    fn check(&mut self, c: &Cluster<Raft>) -> Verdict {
        let newest = c.flights.len() - (c.sent - self.sent).min(c.flights.len());
        self.sent = c.sent;
        for flight in &c.flights[newest..] {
            self.check_promise(c, flight.from, flight.to, flight.packet.0)?;
        }
        self.seen.resize(c.nodes.len(), (0, Index::ZERO, 0));
        for slot in c.living() {
            let raft = c.machine(slot.number());
            holds("no member stops", raft.stopped().is_none())?;
            self.check_log(raft)?;
            self.check_commit(c, slot, raft)?;
            self.check_leader(slot, raft)?;
            self.check_outputs(c, slot, raft)?;
        }
        Ok(())
    }

    /// Checks that a crash at this moment would not contradict a message that was just sent.
    fn check_promise(&mut self, c: &Cluster<Raft>, me: Slot, to: Slot, said: Message) -> Verdict {
        let vote = match said {
            Message::Vote { .. } => Some(me),
            Message::VoteReply { granted: true, .. } => Some(to),
            Message::Matched { .. } | Message::Append { .. } | Message::Chunk { .. } => None,
            _ => return Ok(()),
        };
        let (term, after) = (said.term(), recovered(c, me));
        holds("a term is durable before a promise in it is sent", after.term() >= term)?;
        if let Some(vote) = vote {
            let first = *self.votes.entry((me, term)).or_insert(vote);
            same("a member votes once in a term", first, vote)?;
            let kept = after.term() > term || after.vote() == Some(vote);
            holds("a vote is durable before it is sent", kept)?;
        }
        if let (Message::Matched { matched, .. }, Some(raft)) =
            (said, &c.nodes[me.position()].machine)
        {
            let same_there = after.log().term_at(matched) == raft.log().term_at(matched);
            let kept = matched <= after.log().start().index || same_there;
            holds("only durable entries are acknowledged", kept)?;
            self.check_log(&after)?;
        }
        Ok(())
    }

    /// Log matching: all entries of a term come from one leader. So if two logs share an entry, they share
    /// all entries before it.
    fn check_log(&mut self, raft: &Raft) -> Verdict {
        let mut before = raft.log().start();
        for run in raft.log().runs() {
            holds(
                "terms never decrease along a log",
                before.term <= run.term && run.term <= raft.term(),
            )?;
            if before.term < run.term {
                let origin = *self.origins.entry(run.term).or_insert(before);
                same("logs match", origin, before)?;
            }
            before = EntryId::new(run.term, run.last);
        }
        Ok(())
    }

    fn check_commit(&mut self, c: &Cluster<Raft>, slot: Slot, raft: &Raft) -> Verdict {
        let (starts, known, _) = &mut self.seen[slot.position()];
        let has_restarted = std::mem::replace(starts, c.nodes[slot.position()].lives) != *starts;
        let log_start = raft.log().start();
        if has_restarted {
            (*known, self.seen[slot.position()].2) = (log_start.index, 0);
        }
        let known = &mut self.seen[slot.position()].1;
        holds("a commit index never decreases", *known <= raft.commit())?;
        holds("committed entries are in the log", raft.commit() <= raft.log().last().index)?;
        let mut index = (*known).max(log_start.index);
        *known = raft.commit();
        while index < raft.commit() {
            index = index.next();
            let term = raft.log().term_at(index).expect("it is in the log");
            if let Some(first) = self.committed.insert(index, term) {
                same("a committed entry never changes", first, term)?;
            } else {
                let holders = (0..c.nodes.len() as u8).map(Slot::new).filter(|&slot| {
                    let disk = recovered(c, slot);
                    index <= disk.log().start().index || disk.log().term_at(index) == Some(term)
                });
                let enough = majority(c.nodes.len()) <= holders.count();
                holds("a committed entry is durable on a quorum", enough)?;
            }
        }
        Ok(())
    }

    fn check_leader(&mut self, slot: Slot, raft: &Raft) -> Verdict {
        if !raft.leads() {
            return Ok(());
        }
        if let Some(first) = self.leaders.insert(raft.term(), slot) {
            return same("a term has at most one leader", first, slot);
        }
        let log_start = raft.log().start();
        let mut above = self.committed.range(log_start.index.next()..);
        let complete = above.all(|(&index, &term)| raft.log().term_at(index) == Some(term));
        holds("a leader has every committed entry", complete)
    }

    fn check_outputs(&mut self, c: &Cluster<Raft>, slot: Slot, raft: &Raft) -> Verdict {
        let told = &c.nodes[slot.position()].told;
        let news = &told[std::mem::replace(&mut self.seen[slot.position()].2, told.len())..];
        let newest = self.committed.last_key_value().map_or(Index::ZERO, |(index, _)| *index);
        for output in news {
            if let Output::Reading { read } = output {
                self.reads.entry((slot, *read)).or_insert(newest);
            }
        }
        for output in news {
            match *output {
                Output::Readable { read, index } => {
                    let from = Read { round: 0, number: 0, ..read };
                    let mut served = self.reads.range((slot, from)..=(slot, read));
                    holds(
                        "a read includes every entry committed before it",
                        served.all(|(_, &at)| at <= index),
                    )?;
                }
                Output::Committed { index } => {
                    let after = recovered(c, slot);
                    let kept = index <= after.log().last().index && after.term() >= raft.term();
                    holds("an entry is durable before it is reported as committed", kept)?;
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// A run is determined by its seed.
fn run(seed: u64, tell: bool) -> (Cluster<Raft>, Verdict) {
    let mut rng = Rng::new(seed);
    let count = 1 + rng.below(5) as u8;
    let mut c: Cluster<Raft> = Cluster::new(count, Setup { seed, ..Setup::of(count) });
    c.disorder = Some(Rng::new(seed));
    c.is_told(tell);
    (0..count).for_each(|slot| c.disk_is_fast(slot, rng.below(3) == 0));
    let mut history = History::default();
    let verdict = (0..1_500)
        .try_for_each(|_| {
            disturb(&mut c, &mut rng);
            history.check(&c)
        })
        .and_then(|()| recover(&mut c, &mut history));
    (c, verdict)
}

/// Causes a random fault or a random request of a host.
fn disturb(c: &mut Cluster<Raft>, rng: &mut Rng) {
    let slot = rng.below(c.nodes.len() as u64) as u8;
    match rng.below(300) {
        0..40 => drop(c.ask(slot, Input::Propose { count: 1 + rng.below(3) as u32 })),
        40..60 => drop(c.ask(slot, Input::Read)),
        60..62 => drop(c.ask(slot, Input::StepDown)),
        62..64 if c.living().contains(&Slot::new(slot)) => c.compact(slot),
        64 => drop(c.ask(slot, Input::Discard)),
        _ => c.shuffle(rng),
    }
}

/// Ends all faults. The group must recover.
fn recover(c: &mut Cluster<Raft>, history: &mut History) -> Verdict {
    c.heal();
    let count = c.nodes.len() as u8;
    for slot in 0..count {
        c.start(Slot::new(slot));
        c.disk_is_fast(slot, true);
    }
    c.settle();
    for _ in 0..10 {
        c.pass(Span::secs(2));
        (0..count).for_each(|slot| c.compact(slot));
    }
    history.check(c)?;
    let leader = (0..count).find(|&slot| c.machine(slot).leads());
    let leader = leader.ok_or("a leader is elected once all faults have ended")?;
    c.ask(leader, Input::Propose { count: 1 }).map_err(|refused| refused.to_string())?;
    c.settle();
    c.pass(Span::millis(100));
    history.check(c)?;
    let last = c.last(leader).index.number();
    same("every member learns of every commit", vec![last; count.into()], c.commits())
}

#[test]
fn no_crash_contradicts_a_message_that_was_sent() {
    for seed in 0..few_or_all(200, 2_000) {
        if run(seed, false).1.is_err() {
            let (c, verdict) = run(seed, true);
            panic!("seed {seed}: {}\n{}", verdict.expect_err("as before"), c.story());
        }
    }
}
