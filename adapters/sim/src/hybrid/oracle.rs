//! The guarantees of a group whose members may lie.
//!
//! | name | guarantee |
//! |---|---|
//! | G0 | no correct member stops |
//! | G1 | each epoch has one opening, and each continues the log of the one before |
//! | G2 | without liars, all members commit the same entries, and every later opening contains them |
//! | G3 | a member that has reported for an epoch does not speak in it again, except about the time |
//! | G4 | after the faults, all correct members reach the same state, and critical commands are answered |
//! | G5 | each critical command takes effect once, with the same response at all correct members; PBFT orders only what clients have sent |
//! | G6 | a read shows all commands that were answered before it began; no leader serves one that began after the next epoch was decided |
//! | G7 | the timestamp of a critical command is not before the lowest time of a correct member since its client sent it. Below rules 8, a liar that claims doubt about the time ends this |
//! | G8 | no two clients hold the lease at once, each counting from when it sent its critical command. From rules 8 on, that needs no right wall clock |
//! | G9 | a member stores a state once |
//! | G10 | all signed reads of one epoch see the same state: that of the replicas when they have applied its opening |
//! | G11 | correct members begin to lead a term at most once, and the first term of an epoch only if its opening appoints no other |

use super::ledger::{CRITICAL, LEASE, Ledger};
use super::member::{Machine, Member, Packet, Rules};
use crate::swarm::oracle::{Verdict, Violation, ensure};
use quorate::group::{Mode, Opening};
use quorate::id::{ClientId, EntryId, Index, Members, Slot, Term};
use quorate::lease::holder;
use quorate::raft::Message;
use quorate::replica::Entry;
use quorate::time::Now;
use quorate_host::sorted::SortedMap;

/// When a read began: how many commands were answered, and the newest epoch that was decided.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    answered: usize,
    epoch: u32,
}

/// The group's time as a correct member has shown it.
#[derive(Clone, Copy, Debug)]
struct Shown {
    /// The simulated time, in microseconds.
    at: u64,
    millis: u64,
}

type Entries = SortedMap<Index, (EntryId, Entry<u64>)>;

#[derive(Debug)]
pub(super) struct Oracle {
    has_liars: bool,
    /// Whether a liar has claimed that its time is in doubt. Below rules 8, the group's time may then stand still.
    pub(super) has_false_doubt: bool,
    /// Each time that no correct member has fallen back to since. So both fields rise.
    lowest: Vec<Shown>,
    openings: SortedMap<u32, Opening<u64>>,
    /// The members by generation of the council.
    members: SortedMap<u32, Members>,
    /// The certified log, and without liars what was committed.
    certified: Entries,
    committed: Entries,
    /// The commands that were answered, in order.
    pub(super) answered: Vec<u64>,
    /// When each critical command was first sent.
    sent: SortedMap<u64, u64>,
    /// The responses to critical commands, by client and sequence number.
    responses: SortedMap<(ClientId, u64), (u64, bool)>,
    /// The client that holds the lease by its own count, and until when.
    holder: Option<(ClientId, u64)>,
    /// The state at the beginning of each epoch.
    states: SortedMap<u32, Ledger>,
    /// The leader that each opening has appointed, and the correct member that has led each term.
    appointed: SortedMap<Term, Slot>,
    leaders: SortedMap<Term, Slot>,
}

/// The entries of a member's log in a range.
fn entries_of(group: &Machine, first: Index, last: Index) -> Entries {
    let log = group.replica().raft().log();
    let first = first.max(log.start().index.next());
    let entries = group.replica().entries(first, last);
    let mut all = Entries::new();
    let mut index = first;
    for entry in entries {
        let term = log.term_at(index).unwrap_or_default();
        all.insert(index, (EntryId::new(term, index), entry.clone()));
        index = index.next();
    }
    all
}

/// Adds entries to those that are known, unless they contradict them.
fn merge(known: &mut Entries, new: Entries, of: Slot, oracle: &'static str) -> Verdict {
    for (index, entry) in new {
        let known = known.entry(index).or_insert_with(|| entry.clone());
        if *known != entry {
            let what = format!("n{of} has {entry:?}, and another member has {known:?}");
            return Err(Violation { oracle, what });
        }
    }
    Ok(())
}

impl Oracle {
    pub(super) fn new(has_liars: bool) -> Self {
        Self {
            has_liars,
            has_false_doubt: false,
            lowest: Vec::new(),
            openings: SortedMap::new(),
            members: SortedMap::new(),
            certified: SortedMap::new(),
            committed: SortedMap::new(),
            answered: Vec::new(),
            sent: SortedMap::new(),
            responses: SortedMap::new(),
            holder: None,
            states: SortedMap::new(),
            appointed: SortedMap::new(),
            leaders: SortedMap::new(),
        }
    }

    /// The newest epoch that was decided.
    pub(super) fn epoch(&self) -> u32 {
        self.openings.last_key_value().map_or(0, |(epoch, _)| *epoch)
    }

    pub(super) fn moment(&self) -> Moment {
        Moment { answered: self.answered.len(), epoch: self.epoch() }
    }

    /// The newest generation of the council.
    pub(super) fn generation(&self) -> u32 {
        self.members.last_key_value().map_or(0, |(generation, _)| *generation)
    }

    /// The newest members that were decided.
    pub(super) fn members(&self) -> Option<Members> {
        self.members.last_key_value().map(|(_, members)| *members)
    }

    /// A correct member's council has executed something.
    pub(super) fn decided(&mut self, charter: &Rules) -> Verdict {
        let members = *self.members.entry(charter.generation()).or_insert(charter.members());
        ensure(members == charter.members(), "G1", || {
            format!("two groups of one generation: {members:?} and {:?}", charter.members())
        })?;
        let opening = charter.opening();
        self.appointed.extend(opening.term().next().zip(charter.leader()));
        let known = self.openings.entry(opening.epoch).or_insert_with(|| opening.clone());
        ensure(known == opening, "G1", || format!("two openings: {known:?} and {opening:?}"))
    }

    /// A correct member begins to lead.
    pub(super) fn leads(&mut self, slot: Slot, term: Term) -> Verdict {
        let appointed = self.appointed.get(&term).copied().filter(|it| *it != slot);
        let Some(other) = self.leaders.insert(term, slot).or(appointed) else { return Ok(()) };
        Err(Violation {
            oracle: "G11",
            what: format!("n{slot} begins to lead term {term}, which n{other} has had"),
        })
    }

    /// A correct member holds an opening.
    pub(super) fn opened(&mut self, member: &Member) -> Verdict {
        let Some(process) = &member.process else { return Ok(()) };
        let end = process.group.opening().end.entry.index;
        let entries = entries_of(&process.group, Index::new(1), end);
        if !self.has_liars {
            for (index, entry) in &entries {
                let committed = self.committed.get(index);
                ensure(committed.is_none_or(|it| it == entry), "G2", || {
                    format!("an opening replaces the committed {committed:?} by {entry:?}")
                })?;
            }
            let last = self.committed.last_key_value().map(|(index, it)| (*index, it.0));
            // Entries of the epochs before must not be above the end.
            let epoch = process.group.opening().epoch;
            let is_lost = last.is_some_and(|(index, id)| index > end && id.term.epoch() < epoch);
            ensure(!is_lost, "G2", || {
                format!("the opening at {end} lacks the committed {last:?}")
            })?;
        }
        merge(&mut self.certified, entries, member.slot, "G1")
    }

    /// A correct member has taken a step.
    pub(super) fn stepped(&mut self, member: &Member) -> Verdict {
        let Some(process) = &member.process else { return Ok(()) };
        let group = &process.group;
        let epoch = group.opening().epoch;
        if let Some(state) = group.certified_state().filter(|_| !self.states.contains_key(&epoch)) {
            self.signs(member.slot, epoch, state)?;
        }
        if !self.has_liars {
            let commit = group.replica().raft().commit();
            let known = self.committed.last_key_value().map_or(Index::ZERO, |it| *it.0);
            if commit > known {
                let entries = entries_of(group, known.next(), commit);
                merge(&mut self.committed, entries, member.slot, "G2")?;
            }
        }
        for applied in
            group.replica().state().commands.iter().rev().take(4).filter(|it| it.is_certified)
        {
            let (slot, command) = (member.slot, applied.command);
            let Some(sent) = self.sent.get(&command) else {
                return Err(Violation {
                    oracle: "G5",
                    what: format!("n{slot} applies {command}, which no client has sent"),
                });
            };
            let lowest = self.lowest.get(self.lowest.partition_point(|it| it.at < *sent));
            let early = lowest.map_or(0, |it| it.millis).saturating_sub(applied.stamp.millis());
            ensure(early == 0 || self.has_false_doubt, "G7", || {
                format!("n{slot} applies {command} with a timestamp that is {early} ms too early")
            })?;
        }
        Ok(())
    }

    /// A correct member has taken a step at this simulated time.
    pub(super) fn shows_time(&mut self, at: u64, group: &Machine, now: Now) {
        let wall = now.wall.unwrap_or_default().as_micros();
        let millis = (wall - group.replica().held_back(now).as_micros()) / 1_000;
        self.lowest.truncate(self.lowest.partition_point(|it| it.millis < millis));
        self.lowest.push(Shown { at, millis });
    }

    /// A correct member would sign a read of this state.
    pub(super) fn signs(&mut self, slot: Slot, epoch: u32, state: &Ledger) -> Verdict {
        let known = self.states.entry(epoch).or_insert_with(|| state.clone());
        ensure(known == state, "G10", || {
            format!("n{slot} has another state for reads of epoch {epoch}")
        })
    }

    /// A client sends a critical command, for the first time or again.
    pub(super) fn is_sent(&mut self, command: u64, now: u64) {
        self.sent.entry(command).or_insert(now);
    }

    /// A correct member answers a critical command.
    pub(super) fn responds(
        &mut self,
        slot: Slot,
        to: (ClientId, u64),
        response: (u64, bool),
    ) -> Verdict {
        let known = *self.responses.entry(to).or_insert(response);
        ensure(known == response, "G5", || {
            format!("n{slot} answers {to:?} with {response:?}, and another member with {known:?}")
        })
    }

    /// A client learns that its critical command has granted or renewed the lease.
    pub(super) fn holds(&mut self, client: ClientId, command: u64, now: u64) -> Verdict {
        let until = self.sent[&command] + holder::Config::default().usable(LEASE).as_micros();
        let Some((other, theirs)) =
            (until > now).then(|| self.holder.replace((client, until))).flatten()
        else {
            return Ok(());
        };
        ensure(other == client || theirs <= now, "G8", || {
            format!(
                "{client:?} has the lease, and {other:?} may use it for {} µs more",
                theirs - now
            )
        })
    }

    /// A correct member sends a packet.
    pub(super) fn sends(&self, member: &Member, packet: &Packet) -> Verdict {
        let Packet::Raft(header, _) = packet else { return Ok(()) };
        let epoch = header.message.term().epoch();
        let is_word = matches!(header.message, Message::Conflict { term: Term::ZERO, .. });
        ensure(is_word || member.reported.is_none_or(|reported| epoch > reported), "G3", || {
            format!("n{} sends {header:?} after its report", member.slot)
        })
    }

    /// A correct leader may serve a read.
    pub(super) fn reads(&self, slot: Slot, group: &Machine, began: Moment) -> Verdict {
        let epoch = group.opening().epoch;
        ensure(began.epoch <= epoch, "G6", || {
            format!(
                "n{slot} serves a read of epoch {epoch} that began after {} was decided",
                began.epoch
            )
        })?;
        if self.has_liars {
            return Ok(());
        }
        let state = group.replica().state();
        let missing = self.answered[..began.answered].iter().find(|it| state.count(**it) == 0);
        ensure(missing.is_none(), "G6", || format!("a read by n{slot} lacks {missing:?}"))
    }

    /// The end of a run: all correct members have the same state, with every answer.
    pub(super) fn finish<'a>(&self, members: impl Iterator<Item = &'a Member>) -> Verdict {
        for member in members {
            let Some(process) = &member.process else { continue };
            ensure(process.group.mode() == Mode::Open, "G4", || {
                format!("n{} is {:?} in the end", member.slot, process.group.mode())
            })?;
            let state = process.group.replica().state();
            for command in &self.answered {
                let is_critical = *command >= CRITICAL;
                let count = state.count(*command);
                ensure(count == 1 || (self.has_liars && !is_critical), "G5", || {
                    format!("n{} has applied the answered {command} {count} times", member.slot)
                })?;
            }
        }
        Ok(())
    }
}
