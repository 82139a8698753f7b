//! What a visitor's click does to the group.

use super::{Group, Link, MEMBERS, News};

/// A click.
#[derive(Clone, Copy)]
pub enum Act {
    /// Kills a member, or starts it again.
    Kill(usize),
    /// Cuts the link between two members, or restores it.
    Cut(usize, usize),
    /// Slows down a member, or ends that.
    Slow(usize),
    /// Slows down a link, or ends that.
    Clog(usize, usize),
    /// Lets a member lie, or ends that.
    Lie(usize),
    /// Ends all of that.
    Repair,
}

impl Act {
    /// The click with this number, if there are such members.
    pub fn of(what: u32, one: usize, other: usize) -> Option<Self> {
        let is_link = one < MEMBERS && other < MEMBERS && one != other;
        Some(match what {
            0 if one < MEMBERS => Self::Kill(one),
            1 if is_link => Self::Cut(one, other),
            2 if one < MEMBERS => Self::Slow(one),
            3 if is_link => Self::Clog(one, other),
            4 if one < MEMBERS => Self::Lie(one),
            5 => Self::Repair,
            _ => return None,
        })
    }
}

impl Group {
    pub fn act(&mut self, act: Act) {
        match act {
            Act::Kill(slot) if self.members[slot].machine.is_some() => {
                let member = &mut self.members[slot];
                // What was not on the disk yet is lost.
                member.machine = None;
                member.jobs.clear();
                member.waiting.clear();
                self.tell(News::Killed, slot, 0, 0);
            }
            Act::Kill(slot) => {
                self.start(slot);
                self.tell(News::Started, slot, 0, 0);
            }
            Act::Cut(one, other) => {
                let is_cut = !self.links[one][other].is_cut;
                self.links[one][other].is_cut = is_cut;
                self.links[other][one].is_cut = is_cut;
                self.tell(if is_cut { News::Cut } else { News::Joined }, one, other as u64, 0);
            }
            Act::Clog(one, other) => {
                let is_slow = !self.links[one][other].is_slow;
                self.links[one][other].is_slow = is_slow;
                self.links[other][one].is_slow = is_slow;
                let news = if is_slow { News::Clogged } else { News::Cleared };
                self.tell(news, one, other as u64, 0);
            }
            Act::Slow(slot) => {
                let is_slow = !self.members[slot].is_slow;
                self.members[slot].is_slow = is_slow;
                self.tell(if is_slow { News::Slowed } else { News::Hurried }, slot, 0, 0);
            }
            Act::Lie(slot) => {
                let lies = !self.members[slot].lies;
                self.members[slot].lies = lies;
                self.tell(if lies { News::Lies } else { News::Honest }, slot, 0, 0);
            }
            Act::Repair => self.repair(),
        }
    }

    fn repair(&mut self) {
        for one in 0..MEMBERS {
            let member = &self.members[one];
            let (is_down, is_slow, lies) = (member.machine.is_none(), member.is_slow, member.lies);
            let acts = [
                is_down.then_some(Act::Kill(one)),
                is_slow.then_some(Act::Slow(one)),
                lies.then_some(Act::Lie(one)),
            ];
            acts.into_iter().flatten().for_each(|act| self.act(act));
            for other in 0..one {
                let Link { is_cut, is_slow } = self.links[one][other];
                let acts = [
                    is_cut.then_some(Act::Cut(other, one)),
                    is_slow.then_some(Act::Clog(other, one)),
                ];
                acts.into_iter().flatten().for_each(|act| self.act(act));
            }
        }
    }
}
