//! Checks the guarantees that clients and operators can observe.

use super::super::oracle::{Verdict, broken};
use quorate::hlc::Stamp;
use quorate::id::{Index, Members, Slot, View};
use quorate::pbft::Checkpoint;
use quorate_host::signing::{Accusation, Verifier};
use quorate_host::sorted::{SortedMap, SortedSet};
use std::ops::RangeInclusive;

/// The record of everything that was observed.
#[derive(Debug, Default)]
pub(super) struct Oracle {
    liars: Members,
    /// All executed commands, in order.
    pub(super) order: Vec<u64>,
    asked: SortedSet<u64>,
    /// The requests that took effect, in any of their variants.
    done: SortedSet<u64>,
    states: SortedMap<Index, Checkpoint>,
    dated: Vec<Dated>,
}

/// An answered request, with its times on a right wall clock in microseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Dated {
    pub(super) stamp: Stamp,
    pub(super) sent: u64,
    pub(super) answered: u64,
    pub(super) is_command: bool,
}

impl Dated {
    /// By how many microseconds a lease of this command would have been too short at a later request. A holder allows for one part in a
    /// thousand, and timestamps are rounded.
    fn shortened_at(&self, later: &Self) -> u64 {
        let passed = later.answered.saturating_sub(self.sent);
        let counted = if self.is_command { later.stamp.since(self.stamp).as_micros() } else { 0 };
        counted.saturating_sub(passed + passed / 1_000 + 2_000)
    }
}

/// Builds a command from its client, the number of the request, and the variant if the client is
/// faulty.
pub(super) const fn command(client: u64, number: u64, variant: u64) -> u64 {
    client << 48 | number << 1 | variant
}

impl Oracle {
    pub(super) fn new(liars: Members) -> Self {
        Self { liars, ..Self::default() }
    }

    /// Records a command that a client has signed.
    pub(super) fn asks(&mut self, command: u64) {
        self.asked.insert(command);
    }

    /// H1 and H3: checks the commands that a correct member has executed after its first `from`
    /// commands.
    pub(super) fn executes(&mut self, by: Slot, from: usize, commands: &[u64]) -> Verdict {
        for (command, at) in commands.iter().zip(from..) {
            match self.order.get(at) {
                Some(known) if known == command => {}
                Some(known) => {
                    return broken("H1", format!("{by} has {command:x} at {at}, not {known:x}"));
                }
                None if !self.asked.contains(command) => {
                    return broken(
                        "H3",
                        format!("{by} executes {command:x}, which no client requested"),
                    );
                }
                None if !self.done.insert(command >> 1) => {
                    return broken("H3", format!("{by} executes {command:x} a second time"));
                }
                None => self.order.push(*command),
            }
        }
        Ok(())
    }

    /// H1: checks a checkpoint that a correct member stores.
    pub(super) fn stores(&mut self, by: Slot, checkpoint: Checkpoint) -> Verdict {
        let known = *self.states.entry(checkpoint.index).or_insert(checkpoint);
        if known == checkpoint {
            return Ok(());
        }
        broken("H1", format!("{by} has {checkpoint:?}, but others have {known:?}"))
    }

    /// H2: checks the position that a client was told for its command.
    pub(super) fn answers(&self, command: u64, at: u64) -> Verdict {
        let index = usize::try_from(at).ok().and_then(|at| at.checked_sub(1));
        let known = index.and_then(|index| self.order.get(index));
        if known.is_some_and(|known| known >> 1 == command >> 1) {
            return Ok(());
        }
        broken("H2", format!("{command:x} was answered with number {at}, but that is {known:x?}"))
    }

    /// H2: checks a read: it returned `read` commands, and `before` were answered before it began.
    pub(super) fn reads(&self, read: u64, before: u64) -> Verdict {
        if before <= read && read <= self.order.len() as u64 {
            return Ok(());
        }
        broken("H2", format!("read {read} of {}, after {before} were answered", self.order.len()))
    }

    /// H9: checks the stamp of an answer against the times that it may have, in microseconds.
    pub(super) fn dates(stamp: Stamp, allowed: RangeInclusive<u64>) -> Verdict {
        let (least, most) = (allowed.start() / 1_000, allowed.end() / 1_000);
        if (least..=most).contains(&stamp.millis()) {
            return Ok(());
        }
        broken(
            "H9",
            format!("a request has the stamp {} ms, not {least} to {most}", stamp.millis()),
        )
    }

    /// H9 with steady clocks: checks the stamp of an answer against those of all earlier answers. `slack` is in microseconds.
    pub(super) fn measures(&mut self, new: Dated, slack: u64) -> Verdict {
        Self::dates(new.stamp, 0..=new.answered + slack)?;
        let shortened = self.dated.iter().map(|it| it.shortened_at(&new).max(new.shortened_at(it)));
        let most = shortened.max().unwrap_or(0);
        self.dated.push(new);
        if most <= slack {
            return Ok(());
        }
        broken("H9", format!("the stamps of two requests count {most} µs more than has passed"))
    }

    /// H4: checks that a correct member has reported every contradiction that it has detected, with
    /// proof.
    pub(super) fn proves(by: Slot, seen: usize, told: usize) -> Verdict {
        if seen == told {
            return Ok(());
        }
        broken("H4", format!("{by} has detected {seen} contradictions, but reported {told}"))
    }

    /// H6: checks the numbers of signatures, payloads and states that a correct member stores
    /// against their limits.
    pub(super) fn holds(by: Slot, held: [(usize, usize); 3]) -> Verdict {
        if held.iter().all(|(held, most)| held <= most) {
            return Ok(());
        }
        broken("H6", format!("{by} stores more than its limits (stored, limit): {held:?}"))
    }

    /// H8: checks that a correct member can prove its stable checkpoint and the view that it has
    /// asked for.
    pub(super) fn rests(by: Slot, on: (Index, View), proved: (Index, View)) -> Verdict {
        if on == proved {
            return Ok(());
        }
        broken("H8", format!("{by} has checkpoint and view {on:?}, but can prove {proved:?}"))
    }

    /// H4: verifies an accusation by a correct member.
    pub(super) fn accuses(&self, by: Slot, it: Accusation, verifier: &Verifier) -> Verdict {
        let liar = it.by();
        match verifier.accusation(it, true) {
            Ok(_) if self.liars.contains(liar) => Ok(()),
            Ok(_) => broken("H4", format!("{by} has proof against {liar}, which is correct")),
            Err(why) => broken("H4", format!("{by} accuses {liar} without proof: {why:?}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::id::Digest;

    const BY: Slot = Slot::new(1);

    fn violated(verdict: Verdict) -> &'static str {
        verdict.expect_err("it is broken").promise
    }

    fn oracle() -> Oracle {
        let mut oracle = Oracle::new(Members::NONE);
        for (client, variant) in [(1, 0), (1, 1), (2, 0)] {
            oracle.asks(command(client, 1, variant));
        }
        oracle.executes(BY, 0, &[command(1, 1, 0)]).expect("it was asked");
        oracle
    }

    #[test]
    fn every_violation_is_detected() {
        let (one, other, third) = (command(1, 1, 0), command(2, 1, 0), command(1, 1, 1));
        assert_eq!(violated(oracle().executes(BY, 0, &[other])), "H1");
        assert_eq!(violated(oracle().executes(BY, 1, &[command(9, 9, 0)])), "H3");
        assert_eq!(violated(oracle().executes(BY, 1, &[one])), "H3");
        assert_eq!(violated(oracle().executes(BY, 1, &[third])), "H3", "the same request");
        assert_eq!(oracle().executes(BY, 0, &[one, other]), Ok(()));

        let state = |of| {
            let stamp = Stamp::ZERO;
            Checkpoint { index: Index::new(8), state: Digest::new([of; 32]), stamp }
        };
        let mut stores = oracle();
        stores.stores(BY, state(1)).expect("the first");
        assert_eq!(
            (stores.stores(BY, state(1)), violated(stores.stores(BY, state(2)))),
            (Ok(()), "H1")
        );

        assert_eq!(
            (oracle().answers(third, 1), violated(oracle().answers(other, 1))),
            (Ok(()), "H2")
        );
        assert_eq!(
            (violated(oracle().answers(one, 0)), violated(oracle().answers(one, 2))),
            ("H2", "H2")
        );
        assert_eq!((oracle().reads(1, 1), violated(oracle().reads(0, 1))), (Ok(()), "H2"));
        assert_eq!(violated(oracle().reads(2, 1)), "H2", "there is only one");

        let dates = |millis| Oracle::dates(Stamp::at_millis(millis), 5_000..=6_999);
        assert_eq!((violated(dates(4)), dates(5), dates(6)), ("H9", Ok(()), Ok(())));
        assert_eq!(violated(dates(7)), "H9");

        assert_eq!((Oracle::proves(BY, 1, 1), violated(Oracle::proves(BY, 1, 0))), (Ok(()), "H4"));
        let holds = |states| Oracle::holds(BY, [(9, 9), (0, 4), (states, 9)]);
        assert_eq!((holds(9), violated(holds(10))), (Ok(()), "H6"));

        let on = |index, view| (Index::new(index), View::new(view));
        let rests = |index, view| Oracle::rests(BY, on(8, 2), on(index, view));
        assert_eq!(
            (rests(8, 2), violated(rests(4, 2)), violated(rests(8, 0))),
            (Ok(()), "H8", "H8")
        );
    }
}
