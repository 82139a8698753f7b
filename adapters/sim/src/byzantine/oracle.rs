//! The guarantees of PBFT, checked against everything that correct members do and that any member
//! signs.
//!
//! | name | guarantee |
//! |---|---|
//! | B1 | no two correct members decide different values at one position |
//! | B2 | every executed value was requested by a client, or is the null value |
//! | B3 | all correct members execute the same values in the same order, and no request twice |
//! | B4 | at one position in one view at most one value gets the votes of a quorum, and every proof names a quorum that has voted |
//! | B5 | a view begins with all values that were committed before, and its members vote for the values that it begins with |
//! | B6 | votes stay inside the window, and what other members can make a member store stays below its limit |
//! | B7 | a member that contradicts itself towards a correct member is accused, and no other member is |
//! | B8 | a correct member never contradicts itself, not even after a restart |
//! | B9 | a message without a valid signature changes nothing |
//! | V5 | after the faults end, all correct members execute all requests within 400 s, while the liars go on |

use crate::pbft::{Book, What, request_of};
use crate::swarm::hash::fold;
use quorate::id::{Digest, Index, Members, Slot, View};
use quorate::pbft::{Evidence, Message, Pbft, Phase, Prepared, Stable, Value, ViewChange, Vote};
use quorate::quorum;
use quorate_host::sorted::{SortedMap, SortedSet};
use std::fmt;

/// A violated guarantee.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Broken {
    /// The name of the guarantee.
    pub promise: &'static str,
    /// How it was violated, and by which member.
    pub what: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.promise, self.what)
    }
}

impl std::error::Error for Broken {}

pub(super) type Verdict = Result<(), Broken>;

pub(super) fn broken(promise: &'static str, what: String) -> Verdict {
    Err(Broken { promise, what })
}

/// Whether these members are a quorum: any two quorums share a correct member. This is the
/// condition of the PBFT paper, implemented a second time, because the code under test may compute
/// a quorum that is too small.
fn is_quorum(some: Members, members: Members) -> bool {
    2 * some.shared(members).len() > members.len() + (members.len() - 1) / 3
}

/// The subject of a message. A correct member sends only one version of each.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Subject {
    Vote(Phase, View, Index),
    Checkpoint(Index),
    ViewChange(View),
    NewView(View),
}

/// What a view began with: the position of the checkpoint, and the values after it.
#[derive(Clone, PartialEq, Eq, Debug)]
struct ViewStart {
    view: View,
    low: Index,
    values: Vec<Value>,
}

impl ViewStart {
    /// Applies the rule of the PBFT paper, implemented a second time.
    fn of(view: View, changes: &[(Slot, ViewChange)]) -> Self {
        let low = changes.iter().map(|it| it.1.stable.checkpoint.index).max();
        let low = low.unwrap_or(Index::ZERO);
        let mut newest: SortedMap<Index, (View, Value)> = SortedMap::new();
        for claim in changes.iter().flat_map(|it| it.1.claims.iter()) {
            let known = newest.entry(claim.index).or_insert((claim.view, claim.value));
            if claim.view > known.0 {
                *known = (claim.view, claim.value);
            }
        }
        let last = newest.keys().last().copied().unwrap_or(low).above(low);
        let at = |after: u64| newest.get(&low.plus(after)).map_or(Value::NULL, |it| it.1);
        Self { view, low, values: (1..=last).map(at).collect() }
    }

    /// The value at a position. `None` up to the checkpoint, where everything is decided already.
    fn at(&self, index: Index) -> Option<Option<Value>> {
        let after = index.above(self.low).checked_sub(1)?;
        Some(self.values.get(usize::try_from(after).ok()?).copied())
    }
}

/// Checks the guarantees. It records everything that members decide, execute and sign, and how
/// views begin.
#[derive(Clone, Debug)]
pub struct Oracle {
    members: Members,
    liars: Members,
    /// Whether there are more liars than the group tolerates. Then only decisions and executions
    /// are checked, because guarantees about votes would always be violated first.
    has_too_many_liars: bool,
    book: Book,
    decided: SortedMap<Index, (Slot, Value)>,
    executed: Vec<Value>,
    requests: SortedSet<u64>,
    said: SortedMap<(Slot, Subject), u64>,
    voters: SortedMap<(Phase, View, Index), Vec<(Value, Members)>>,
    certified: SortedMap<(Index, View), Value>,
    begun: Vec<ViewStart>,
    entered: SortedMap<Slot, ViewStart>,
}

impl Oracle {
    /// Creates the oracle of a group with these liars.
    pub fn new(members: Members, liars: Members, book: Book) -> Self {
        Self {
            members,
            liars,
            has_too_many_liars: liars.len() > quorum::liars(members.len()),
            book,
            decided: SortedMap::new(),
            executed: Vec::new(),
            requests: SortedSet::new(),
            said: SortedMap::new(),
            voters: SortedMap::new(),
            certified: SortedMap::new(),
            begun: Vec::new(),
            entered: SortedMap::new(),
        }
    }

    /// The record of all signatures.
    pub(super) const fn book(&self) -> &Book {
        &self.book
    }

    /// The longest sequence of values that a correct member has executed.
    pub fn executed(&self) -> &[Value] {
        &self.executed
    }

    /// Whether a request was executed, in any of its variants.
    pub fn is_executed(&self, request: Digest) -> bool {
        self.requests.contains(&request_of(request))
    }

    /// B1: checks a decision of a correct member.
    ///
    /// # Errors
    /// [`Broken`] if the guarantee is violated.
    pub fn decides(&mut self, by: Slot, index: Index, value: Value) -> Verdict {
        let known = *self.decided.entry(index).or_insert((by, value));
        if known.1 == value {
            return Ok(());
        }
        let (first, other) = known;
        broken("B1", format!("{by} decides {value:?} at {index}, but {first} decided {other:?}"))
    }

    /// B2 and B3: checks the values that a correct member has executed after its first `from`
    /// values.
    ///
    /// # Errors
    /// [`Broken`].
    pub fn executes(&mut self, by: Slot, from: usize, values: &[Value]) -> Verdict {
        for (at, value) in values.iter().enumerate().map(|(at, value)| (at + from, value)) {
            if let Some(known) = self.executed.get(at) {
                if known != value {
                    let at = at + 1;
                    return broken("B3", format!("{by} executes {value:?} at {at}, not {known:?}"));
                }
                continue;
            }
            if value.digest != Digest::NULL {
                if !self.book.is_asked(value.digest) {
                    return broken(
                        "B2",
                        format!("{by} executes {value:?}, which no client requested"),
                    );
                }
                if !self.requests.insert(request_of(value.digest)) {
                    return broken("B3", format!("{by} executes {value:?} a second time"));
                }
            }
            self.executed.push(*value);
        }
        Ok(())
    }

    /// B4, B5 and B8: checks a message that a member signs.
    ///
    /// # Errors
    /// [`Broken`].
    pub fn says(&mut self, by: Slot, what: &What) -> Verdict {
        let (subject, content) = match what {
            What::Message(Message::Vote(vote), _) => {
                self.votes(by, *vote)?;
                (Subject::Vote(vote.phase, vote.view, vote.index), fold(0, &vote.value))
            }
            What::Message(Message::Checkpoint(it), _) => {
                (Subject::Checkpoint(it.index), fold(0, it))
            }
            What::ViewChange(change) => (Subject::ViewChange(change.view), fold(0, change)),
            What::NewView(view, changes) => (Subject::NewView(*view), fold(0, changes)),
            _ => return Ok(()),
        };
        let first = *self.said.entry((by, subject)).or_insert(content);
        if first != content && !self.liars.contains(by) {
            return broken("B8", format!("{by} contradicts itself on {subject:?}"));
        }
        Ok(())
    }

    fn votes(&mut self, by: Slot, vote: Vote) -> Verdict {
        let Vote { phase, view, index, value } = vote;
        if !self.members.contains(by) || self.has_too_many_liars {
            return Ok(());
        }
        let entered = self.entered.get(&by).filter(|it| it.view == view);
        let due = entered.and_then(|it| it.at(index)).flatten();
        if let Some(due) = due.filter(|due| !self.liars.contains(by) && *due != value) {
            let what =
                format!("{by} votes for {value:?} at {index}, but v{view} began with {due:?}");
            return broken("B5", what);
        }
        let all = self.voters.entry((phase, view, index)).or_default();
        match all.iter_mut().find(|it| it.0 == value) {
            Some((_, voters)) => *voters = voters.with(by),
            None => all.push((value, Members::only(by))),
        }
        let mut winners = all.iter().filter(|it| is_quorum(it.1, self.members));
        let winner = winners.next().copied();
        if let Some(second) = winners.next() {
            return broken(
                "B4",
                format!("{phase:?} v{view} at {index}: {winner:?} and {second:?}"),
            );
        }
        let is_new = |it: &(Value, Members)| it.0 == value;
        if phase == Phase::Commit && winner.is_some_and(|it| is_new(&it)) {
            self.certified.insert((index, view), value);
            for start in self.begun.iter().filter(|it| it.view > view) {
                carries(start, index, value)?;
            }
        }
        Ok(())
    }

    /// B4: checks the proof of a correct member that a value is prepared.
    ///
    /// # Errors
    /// [`Broken`].
    pub fn proves(&self, by: Slot, proof: &Prepared) -> Verdict {
        // Its own vote may not have been sent yet.
        let has_signed = |it: Slot| it == by || self.book.has_vote(it, proof.vote());
        let is_borne_out = proof.signers.iter().all(has_signed);
        if is_borne_out && is_quorum(proof.signers, self.members) {
            return Ok(());
        }
        broken("B4", format!("{by} has an invalid proof {proof:?}"))
    }

    /// B4: checks the proof of a correct member that a checkpoint is stable.
    ///
    /// # Errors
    /// [`Broken`].
    pub fn rests_on(&self, by: Slot, stable: &Stable) -> Verdict {
        if self.book.bears_out(stable) && is_quorum(stable.signers, self.members) {
            return Ok(());
        }
        broken("B4", format!("{by} has an invalid checkpoint certificate {stable:?}"))
    }

    /// B5: checks the view-change messages with which a correct member enters a view. Returns
    /// whether the view began differently for another member.
    ///
    /// # Errors
    /// [`Broken`].
    pub fn begins(
        &mut self,
        by: Slot,
        view: View,
        changes: &[(Slot, ViewChange)],
    ) -> Result<bool, Broken> {
        let senders: Members = changes.iter().map(|it| it.0).collect();
        let is_meant = changes.iter().all(|it| it.1.view == view);
        if !is_meant || senders.len() != changes.len() || !is_quorum(senders, self.members) {
            let what = format!("{by} enters v{view} with {changes:?}");
            return Err(Broken { promise: "B5", what });
        }
        for (sender, change) in changes {
            change.claims.iter().try_for_each(|claim| self.proves(*sender, claim))?;
        }
        let start = ViewStart::of(view, changes);
        // With too many liars, `certified` is empty.
        for ((index, before), value) in &self.certified {
            if *before < view {
                carries(&start, *index, *value)?;
            }
        }
        let is_other = |it: &ViewStart| it.view == view && *it != start;
        let differs = self.begun.iter().any(is_other);
        if !self.begun.contains(&start) {
            self.begun.push(start.clone());
        }
        self.entered.insert(by, start);
        Ok(differs)
    }

    /// The number of values committed in earlier views that the view which a member entered last
    /// began with.
    pub fn carried(&self, by: Slot) -> usize {
        let Some(it) = self.entered.get(&by) else { return 0 };
        self.certified.keys().filter(|(index, view)| *view < it.view && *index > it.low).count()
    }

    /// B6: checks that a correct member votes only inside its window.
    ///
    /// # Errors
    /// [`Broken`].
    pub fn stays_within(by: Slot, what: &What, low: Index, high: Index) -> Verdict {
        match what {
            What::Message(Message::Vote(Vote { index, .. }), _)
                if *index <= low || *index > high =>
            {
                broken("B6", format!("{by} votes at {index}, outside {low} to {high}"))
            }
            _ => Ok(()),
        }
    }

    /// B6: checks how many statements of others a correct member stores.
    ///
    /// # Errors
    /// [`Broken`].
    pub fn holds(by: Slot, held: usize, most: usize) -> Verdict {
        if held <= most {
            return Ok(());
        }
        broken("B6", format!("{by} stores {held} statements, but the limit is {most}"))
    }

    /// B7: checks an accusation by a correct member.
    ///
    /// # Errors
    /// [`Broken`].
    pub fn accuses(&self, by: Slot, evidence: &Evidence) -> Verdict {
        let liar = evidence.by();
        let has_signed = match evidence {
            Evidence::Votes { first, second, .. } => {
                self.book.has_vote(liar, *first) && self.book.has_vote(liar, *second)
            }
            Evidence::Checkpoints { first, second, .. } => {
                let signed = |it| {
                    self.book.bears_out_what(liar, &What::Message(Message::Checkpoint(it), false))
                };
                signed(*first) && signed(*second)
            }
            Evidence::ViewChanges { .. } | Evidence::NewViews { .. } => true,
        };
        if self.liars.contains(liar) && evidence.is_sound() && has_signed {
            return Ok(());
        }
        broken("B7", format!("{by} accuses {liar} wrongly: {evidence:?}"))
    }

    /// B9: checks that a forged packet has not changed the machine.
    ///
    /// # Errors
    /// [`Broken`].
    pub fn unmoved(by: Slot, before: &Pbft, after: &Pbft) -> Verdict {
        if before.clone().without_time() == after.clone().without_time() {
            return Ok(());
        }
        broken("B9", format!("a message without a valid signature has changed {by}"))
    }
}

fn carries(start: &ViewStart, index: Index, value: Value) -> Verdict {
    match start.at(index) {
        None => Ok(()),
        Some(it) if it == Some(value) => Ok(()),
        Some(other) => {
            let ViewStart { view, .. } = start;
            broken(
                "B5",
                format!("v{view} begins with {other:?} at {index}, but {value:?} was committed"),
            )
        }
    }
}
