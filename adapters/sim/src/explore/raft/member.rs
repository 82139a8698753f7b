//! One member with its disk: the moves that can happen to it, and its outputs.
//!
//! The machine is the shipped one, and a step works as in any other host. [`super`] explains the
//! times of the steps.

use super::MOST_NODES;
use super::laws::{self, Facts, InForce, MOST_ENTRIES};
use crate::explore::Broken;
use quorate::Machine;
use quorate::id::{EntryId, Index, Members, Slot, Term};
use quorate::raft::{Change, Config, Configuration, Input, Message, Output, Raft, Receipt, Write};
use quorate::time::{Now, Span};

const ELECTION_TIMEOUT: Span = Span::millis(150);
const HEARTBEAT: Span = Span::millis(30);

/// A message in flight.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Envelope {
    /// The sender.
    pub from: Slot,
    /// The receiver.
    pub to: Slot,
    /// The message.
    pub message: Message,
}

impl Envelope {
    /// Whether this is an answer that its receiver ignores for ever once it has this term on its
    /// disk. A term that is not higher does not change the receiver, and the rest of an answer
    /// counts only in the term of the request.
    pub fn is_spent(&self, durable_term: u8) -> bool {
        let at = u64::from(durable_term);
        match self.message {
            Message::PreVoteReply { term, proposed, granted } => {
                term.number() <= at && (!granted || proposed.number() <= at)
            }
            Message::VoteReply { term, granted } => {
                term.number() < at || (term.number() == at && !granted)
            }
            Message::Matched { term, .. } | Message::Conflict { term, .. } => term.number() < at,
            Message::Stale { term } => term.number() <= at,
            _ => false,
        }
    }
}

/// The old name of [`Envelope`].
#[deprecated(note = "renamed to `Envelope`")]
pub type Letter = Envelope;

/// A step of a member.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Move {
    /// A message is delivered.
    Hear(Envelope),
    /// Its election timeout fires.
    Ring,
    /// An early tick, after which it sends messages that it has not sent yet. A leader with three
    /// messages for one follower sends two of them in one step.
    Nudge,
    /// Its heartbeat is due.
    Beat,
    /// It is the leader, and no quorum has answered it for an election timeout.
    Silence,
    /// Its host proposes an entry.
    Propose,
    /// Its host asks it to add the last slot as a voter, in one step or by a joint configuration
    /// that is left automatically. In a [model of a removal](super::Group::REMOVING) it asks for that.
    Admit {
        /// Whether by a joint configuration.
        joint: bool,
    },
    /// So many of its oldest pending writes become durable, and it is informed of that.
    Persist(u8),
    /// It crashes and restarts. So many of its oldest pending writes had become durable.
    Restart(u8),
}

/// The durable state.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Image {
    term: Term,
    vote: Option<Slot>,
    /// The term of each entry, and its configuration if it has one.
    log: Vec<(Term, Option<Configuration>)>,
}

impl Image {
    /// Applies a write. It replaces all entries from its first index on.
    fn fold(&mut self, write: &Write) {
        match *write {
            Write::Ballot { term, vote } => (self.term, self.vote) = (term, vote),
            Write::Append { term, first, last } => {
                self.log.truncate(first.previous().number() as usize);
                self.log.resize(last.number() as usize, (term, None));
            }
            Write::Configure { entry, configuration } => {
                self.log.truncate(entry.index.previous().number() as usize);
                self.log.push((entry.term, Some(configuration)));
            }
            // Logs are never compacted in this model.
            Write::Rebase { .. } => unreachable!("a rebase follows a snapshot, and there is none"),
        }
    }
}

/// A member: the machine, its disk, and the pending writes.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Member {
    machine: Raft,
    image: Image,
    pending: Vec<(Receipt, Write)>,
    /// The voter that [`Move::Admit`] removes, in a model whose change adds none.
    pub(super) leaver: Option<Slot>,
}

impl Member {
    /// A new member of a group. The founders are the first `founders` slots.
    pub fn new(me: Slot, founders: u8) -> Self {
        let founded = Members::first(usize::from(founders));
        let config = Config {
            me,
            // A member that joins later does not know the founders.
            voters: if founded.contains(me) { founded } else { Members::NONE },
            // The incarnation stays the same after a restart. Only acknowledgements of the disk
            // depend on it, and those are lost in the crash.
            since: quorate::id::Index::ZERO,
            boot: 1,
            seed: 0,
            election_timeout: ELECTION_TIMEOUT,
            heartbeat: HEARTBEAT,
            clock_drift: None,
            promotion_lag: None,
            rests: false,
            limits: quorate::limits::BOARD,
        };
        Self::boot(config, Image::default()).0
    }

    /// Starts a member from its disk. The first step only sets its clock.
    fn boot(config: Config, image: Image) -> (Self, Vec<Output>) {
        let mut machine = Raft::new(config).expect("the configuration is valid");
        if image.term != Term::ZERO {
            machine.replay(&Write::Ballot { term: image.term, vote: image.vote });
        }
        for (&(term, change), index) in image.log.iter().zip(1..) {
            let index = Index::new(index);
            machine.replay(&match change {
                Some(configuration) => {
                    Write::Configure { entry: EntryId::new(term, index), configuration }
                }
                None => Write::Append { term, first: index, last: index },
            });
        }
        let mut member = Self { machine, image, pending: Vec::new(), leaver: None };
        let outputs = member.step(Now::mono(0), Input::Tick).unwrap_or_default();
        (member, outputs)
    }

    /// The machine.
    pub const fn machine(&self) -> &Raft {
        &self.machine
    }

    /// The number of pending writes.
    pub fn pending(&self) -> u8 {
        self.pending.len() as u8
    }

    /// The member after a step, and its outputs, or `None` if the step is impossible.
    ///
    /// # Errors
    /// [`Broken`] if the step violates an invariant of a single member.
    pub fn after(&self, happens: Move) -> Result<Option<(Self, Vec<Output>)>, Broken> {
        let mut next = self.clone();
        let (soon, late) = (Now::mono(HEARTBEAT.as_micros()), ELECTION_TIMEOUT.as_micros());
        let outputs = match happens {
            Move::Hear(Envelope { from, message, .. }) => {
                next.step(Now::mono(0), Input::Message { from, message })
            }
            Move::Ring | Move::Silence => next.step(Now::mono(late), Input::Tick),
            Move::Beat => next.step(soon, Input::Tick),
            Move::Nudge => next.step(Now::mono(0), Input::Tick),
            Move::Propose => next.step(Now::mono(0), Input::Propose { count: 1 }),
            Move::Admit { joint } => {
                let joins = Change::AddVoter(Slot::new(MOST_NODES as u8 - 1));
                let change = [self.leaver.map_or(joins, Change::Remove)];
                let now = *next.machine.configuration();
                let after =
                    if joint { now.enter_joint(true, &change) } else { now.simple(&change) };
                let change = after.ok().filter(|after| *after != now).map(Input::Reconfigure);
                change.and_then(|change| next.step(Now::mono(0), change))
            }
            Move::Persist(count) => next
                .sync(count)
                .and_then(|receipt| next.step(Now::mono(0), Input::Persisted(receipt))),
            Move::Restart(kept) => {
                next.sync(kept);
                let (restarted, outputs) = Self::boot(next.machine.config().clone(), next.image);
                next = Self { leaver: self.leaver, ..restarted };
                Some(outputs)
            }
        };
        let Some(outputs) = outputs else { return Ok(None) };
        let (was, is) = (self.facts(), next.facts());
        laws::says_what_is_durable(&is, &outputs)?;
        laws::term_rises(&was, &is, matches!(happens, Move::Restart(_)))?;
        laws::votes_once(&was, &is)?;
        laws::changes_in_order(&was, &is)?;
        Ok(Some((next, outputs)))
    }

    /// Makes the oldest writes durable. Returns the receipt of the last of them.
    fn sync(&mut self, count: u8) -> Option<Receipt> {
        let mut newest = None;
        let count = usize::from(count).min(self.pending.len());
        for (receipt, write) in self.pending.drain(..count) {
            newest = Some(receipt);
            self.image.fold(&write);
        }
        newest
    }

    /// Steps the machine. Returns `None` if it refuses the input.
    fn step(&mut self, now: Now, input: Input) -> Option<Vec<Output>> {
        let outputs = self.machine.step_vec(now, input).ok()?;
        // `without_time` consumes the machine, and a field cannot be moved out of.
        self.machine = self.machine.clone().without_time();
        self.pending.extend(outputs.iter().filter_map(|output| match output {
            Output::Persist { receipt, write } => Some((*receipt, *write)),
            _ => None,
        }));
        Some(outputs)
    }

    /// The part of the member's state that the invariants use.
    pub fn facts(&self) -> Facts {
        let term = |index| self.machine.log().term_at(Index::new(index)).unwrap_or(Term::ZERO);
        let durable =
            |position: usize| self.image.log.get(position).map_or(Term::ZERO, |(term, _)| *term);
        Facts {
            me: self.machine.config().me.number(),
            term: self.machine.term().number() as u8,
            leads: self.machine.leads(),
            stopped: self.machine.stopped().is_some(),
            commit: self.machine.commit().number() as u8,
            log: std::array::from_fn(|n| term(n as u64 + 1).number() as u8),
            ballot: (self.image.term.number() as u8, self.image.vote.map(Slot::number)),
            durable: std::array::from_fn(|n| durable(n).number() as u8),
            changed: InForce::of(self.machine.log().configurations().rev()),
        }
    }

    /// Whether the log can grow without exceeding the length that the invariants support.
    pub fn has_room(&self) -> bool {
        (self.machine.log().last().index.number() as usize) < MOST_ENTRIES
    }
}
