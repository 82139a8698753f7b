//! What enters the queue of critical commands: the commands of clients, listings of clients, and a raise of the rules number.

use super::{Answer, BATCHED, Charter, Command};
use crate::codec::Count;
use crate::group::clients::{Listing, Offer};
use crate::group::opening::{Critical, is_listable};
use crate::group::point::HashFunction;
use crate::id::{ClientId, Slot};
use crate::limits::REQUESTS;
use crate::rules::RulesNumber;
use crate::state_machine::Position;

/// From rules 8 on, no client's command waits for more openings than these. Its client would give up before it takes effect.
const OPENINGS: usize = 8;

/// How many openings the queue needs, and what the last of them holds. It follows from the queue and the rules, so no snapshot has it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Backlog {
    openings: usize,
    commands: usize,
    bytes: usize,
}

impl Backlog {
    pub(super) const NONE: Self = Self { openings: 0, commands: 0, bytes: 0 };

    fn with(self, command: &impl Command, most: usize, most_bytes: u32) -> Self {
        let length = Count::of(command);
        let bytes = self.bytes.saturating_add(length);
        if (1..most).contains(&self.commands) && bytes <= most_bytes as usize {
            Self { commands: self.commands.saturating_add(1), bytes, ..self }
        } else {
            Self { openings: self.openings.saturating_add(1), commands: 1, bytes: length }
        }
    }
}

impl<C: Command, H: HashFunction> Charter<C, H> {
    /// Whether the commands that wait fill so many openings that clients are refused.
    pub(super) fn is_overloaded(&self) -> bool {
        self.rules >= RulesNumber::EIGHTH && self.backlog.openings >= OPENINGS
    }

    /// About how many commands like those that wait the queue takes. `None` while one opening has room for all.
    pub(crate) fn capacity(&self) -> Option<usize> {
        let Backlog { openings, commands, .. } = self.backlog;
        let each =
            self.queue.len().saturating_sub(commands).checked_div(openings.checked_sub(1)?)?;
        Some(each.saturating_mul(OPENINGS - 1))
    }

    /// The most bytes of the commands in the next opening.
    pub(super) fn bytes_of_opening(&self) -> u32 {
        if self.rules >= RulesNumber::EIGHTH { self.opening_bytes } else { self.most_bytes }
    }

    /// Call this whenever commands have left the queue, or the rules have changed.
    pub(super) fn count_backlog(&mut self) {
        let most_bytes = self.bytes_of_opening();
        let add = |all: Backlog, it: &Critical<C>| all.with(&it.command, self.most, most_bytes);
        self.backlog = self.queue.iter().fold(Backlog::NONE, add);
    }

    /// Returns whether the queue has had room.
    fn enqueue(&mut self, critical: Critical<C>) -> bool {
        let backlog = self.backlog.with(&critical.command, self.most, self.bytes_of_opening());
        self.queue.push(critical).map(|()| self.backlog = backlog).is_ok()
    }

    pub(super) fn queue_critical(&mut self, client: ClientId, at: Position, command: &C) -> Answer {
        if Count::of(command) > self.most_bytes as usize {
            return Answer::TooLarge;
        }
        let mut sequence = at.entry.index.number();
        if client == ClientId::ZERO && self.rules >= RulesNumber::THIRD {
            // One position may queue several of them.
            sequence = sequence.max(self.own_sequence.saturating_add(1));
            self.own_sequence = sequence;
        }
        let critical = Critical { client, sequence, command: command.clone() };
        if self.enqueue(critical) { Answer::Accepted } else { Answer::Full }
    }

    /// Takes a batch only if the council has left numbers free for it (C26).
    pub(super) fn queue_batch(&mut self, client: ClientId, at: Position, commands: &[C]) -> Answer {
        let has_numbers =
            at.entry.index.number().saturating_sub(self.last_number) >= BATCHED as u64;
        if self.rules < RulesNumber::SEVENTH
            || !has_numbers
            || commands.is_empty()
            || client == ClientId::ZERO
        {
            return Answer::NotAllowed;
        }
        if commands.iter().any(|it| Count::of(it) > self.most_bytes as usize) {
            return Answer::TooLarge;
        }
        if self.queue.len().saturating_add(commands.len()) > REQUESTS {
            return Answer::Full;
        }
        for (command, later) in commands.iter().zip((0..commands.len() as u64).rev()) {
            let sequence = at.entry.index.number().saturating_sub(later);
            // The queue has room for all.
            self.enqueue(Critical { client, sequence, command: command.clone() });
        }
        Answer::AcceptedBatch
    }

    /// Whether the queue takes the commands of these listings. Otherwise the answer.
    pub(super) fn check_listings(&self, all: &[Listing<C>]) -> Result<(), Answer> {
        let commands = || all.iter().filter_map(|it| it.command.as_ref());
        if self.rules < RulesNumber::THIRD || !all.iter().all(|it| is_listable(it.client)) {
            Err(Answer::NotAllowed)
        } else if commands().any(|it| Count::of(it) > self.most_bytes as usize) {
            Err(Answer::TooLarge)
        } else if self.raise.is_some() || self.queue.len().saturating_add(all.len()) > REQUESTS {
            Err(Answer::Full)
        } else {
            Ok(())
        }
    }

    pub(super) fn list(&mut self, at: Position, it: &Listing<C>, is_from_operator: bool) -> Answer {
        if !self.clients.list(it, is_from_operator) {
            return Answer::Full;
        }
        if let Some(command) = &it.command {
            self.queue_critical(ClientId::ZERO, at, command);
        }
        Answer::Noted
    }

    /// Lists the new clients of an offer that a correct member has offered too (C20).
    pub(super) fn take_offer(&mut self, member: Slot, at: Position, offer: &Offer<C>) -> Answer {
        if let Err(answer) = self.check_listings(offer) {
            return answer;
        }
        let agreed = self.clients.offer::<H, C>(member, offer, self.weak());
        for (it, is_agreed) in offer.iter().zip(agreed.iter()) {
            if *is_agreed && self.clients.get(it.client).is_none() {
                self.list(at, it, false);
            }
        }
        Answer::Noted
    }

    /// Raises the rules number and the version. From rules 8 on the command may raise more than these, so it is queued in any case.
    pub(super) fn raise(
        &mut self,
        at: Position,
        to: (RulesNumber, u32),
        command: Option<&C>,
    ) -> Answer {
        if to.0 > self.rules || to.1 > self.version || self.rules >= RulesNumber::EIGHTH {
            (self.rules, self.version) = (to.0.max(self.rules), to.1.max(self.version));
            self.count_backlog();
            self.raise = command.cloned();
            self.queue_raise(at);
        }
        Answer::Noted
    }

    /// Queues the command that raises the rules number of the replicas. The members decree a number only once, so the command
    /// waits if the queue is full. It uses the session of client zero, which identifies no client.
    pub(super) fn queue_raise(&mut self, at: Position) {
        if let Some(command) = self.raise.take()
            && self.queue_critical(ClientId::ZERO, at, &command) == Answer::Full
        {
            self.raise = Some(command);
        }
    }
}
