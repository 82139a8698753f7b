//! Reads, backups, transfers of leadership and changes of the members. Each gives the member an input, and waits for its end.

use super::SendMode;
use crate::Error;
use crate::limits::CALLS;
use quorate::Refused;
use quorate::id::NodeId;
use quorate::member::client::Refusal;
use quorate::member::{Input, Member, Output, Status};
use quorate::time::Instant;
use std::mem::take;

/// Ends a call, with the member as it is then.
pub(super) type Finish<M> = Box<dyn FnOnce(Result<&Member<M>, Error>) + Send>;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Task {
    Read,
    /// A backup reads first, so it has every command that was answered before the call.
    ReadForBackup,
    Backup,
    Transfer(NodeId),
    Change {
        old: NodeId,
        new: Option<NodeId>,
    },
}

struct Errand<M> {
    task: Task,
    /// The input that it has given last.
    input: Input<'static>,
    until: Instant,
    finish: Finish<M>,
}

pub(super) struct Errands<M> {
    waiting: Vec<Errand<M>>,
    /// Those that the member could not take in this turn, such as reads without a leader.
    postponed: Vec<Errand<M>>,
    begun: Vec<Errand<M>>,
    /// How many of those the last input has begun.
    newest: usize,
    /// The number of the last read.
    read: u64,
}

impl Task {
    const fn input(self, read: u64) -> Input<'static> {
        match self {
            Self::Read | Self::ReadForBackup => Input::Read(read),
            Self::Backup => Input::Backup,
            Self::Transfer(to) => Input::Transfer(to),
            Self::Change { old, new: None } => Input::Remove(old),
            Self::Change { old, new: Some(new) } => Input::Replace { old, new },
        }
    }

    /// Whether it is a change that the group has committed.
    fn is_done<M: SendMode>(self, member: &Member<M>) -> bool {
        let Self::Change { old, new } = self else { return false };
        let has_old =
            member.voters().chain(member.learners()).chain(member.pending()).any(|it| it == old);
        let has_new = new.is_none_or(|new| member.voters().any(|it| it == new));
        !has_old && has_new && !member.is_changing()
    }
}

impl<M: SendMode> Errands<M> {
    pub(super) const fn new() -> Self {
        Self { waiting: Vec::new(), postponed: Vec::new(), begun: Vec::new(), newest: 0, read: 0 }
    }

    pub(super) fn add(&mut self, task: Task, finish: Finish<M>, until: Instant) {
        if self.waiting.len() + self.begun.len() < CALLS {
            self.waiting.push(Errand { task, input: Input::Tick, until, finish });
        } else {
            finish(Err(Error::Busy));
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let changes = self.begun.iter().filter(|it| matches!(it.task, Task::Change { .. }));
        self.waiting.iter().chain(changes).map(|it| it.until).min()
    }

    /// The next input for the member. All errands that need this one begin with it, so reads that wait together share their messages.
    pub(super) fn begin_next(&mut self) -> Option<Input<'static>> {
        let read = self.read + 1;
        let input = self.waiting.first()?.task.input(read);
        let before = self.begun.len();
        let same = self.waiting.extract_if(.., |it| it.task.input(read) == input);
        self.begun.extend(same.map(|it| Errand { input, ..it }));
        self.newest = self.begun.len() - before;
        self.read = read;
        Some(input)
    }

    /// The member has refused that input.
    pub(super) fn refuse(&mut self, why: Refused) {
        let may_pass = matches!(why, Refused::NotLeader { leader: None } | Refused::Full(_));
        for it in self.begun.split_off(self.begun.len() - self.newest) {
            // A member prepares one backup at a time.
            if may_pass || it.task == Task::Backup {
                self.postponed.push(it);
            } else {
                (it.finish)(Err(Error::Invalid(why)));
            }
        }
    }

    /// Takes an output of the member. Returns whether it was one that ends errands.
    pub(super) fn follow(&mut self, member: &Member<M>, output: &Output) -> bool {
        let is_meant = |input: Input<'_>| match (output, input) {
            (Output::Readable(ended) | Output::Unreadable(ended), Input::Read(read)) => {
                *ended == read
            }
            (Output::Backup(_), Input::Backup) | (Output::Transferred(_), Input::Transfer(_)) => {
                true
            }
            _ => false,
        };
        let mut has_ended_some = false;
        for it in self.begun.extract_if(.., |it| is_meant(it.input)) {
            has_ended_some = true;
            match output {
                Output::Unreadable(_) => self.postponed.push(it),
                Output::Readable(_) if it.task == Task::ReadForBackup => {
                    self.waiting.push(Errand { task: Task::Backup, ..it });
                }
                Output::Backup(false) => (it.finish)(Err(Error::NotCertified)),
                Output::Transferred(false) => (it.finish)(Err(Error::NotTransferred)),
                _ => (it.finish)(Ok(member)),
            }
        }
        has_ended_some
    }

    /// Ends the changes that are done, and what has waited for too long.
    pub(super) fn end_turn(&mut self, member: &Member<M>, now: Instant) {
        for it in self.begun.extract_if(.., |it| it.task.is_done(member)) {
            (it.finish)(Ok(member));
        }
        let is_late_change =
            |it: &mut Errand<M>| matches!(it.task, Task::Change { .. }) && it.until <= now;
        self.begun.extract_if(.., is_late_change).for_each(|it| (it.finish)(Err(Error::Unknown)));
        self.waiting.append(&mut self.postponed);
        for it in self.waiting.extract_if(.., |it| it.until <= now) {
            (it.finish)(Err(Error::Refused(Refusal::Unavailable)));
        }
    }

    /// `me` is the member's node. It does not see more of its own removal than that it has left.
    pub(super) fn end(&mut self, member: &Member<M>, me: Option<NodeId>, why: &Error) {
        for it in take(&mut self.begun) {
            (it.finish)(match it.task {
                Task::Change { old, .. } if Some(old) == me && member.status() == Status::Left => {
                    Ok(member)
                }
                Task::Change { .. } | Task::Transfer(_) => Err(Error::Unknown),
                _ => Err(why.clone()),
            });
        }
        self.waiting.append(&mut self.postponed);
        self.waiting.drain(..).for_each(|it| (it.finish)(Err(why.clone())));
    }
}
