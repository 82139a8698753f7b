//! What a node says about itself and its groups.

use super::driver::Driver;
use super::state::State;
use crate::observer::health::Readiness;
use crate::service::Service;
use crate::wire::protocol::{Member, Status};
use quorate::StateMachine as _;
use quorate::id::{GroupId, Slot};
use quorate::replica::Replica;

impl<S: Service> Driver<S> {
    pub(super) fn figures(&self, replica: &Replica<State<S>>) -> String {
        let mut text: String = match replica.state() {
            State::Directory(it) => {
                let has_none = |group: &GroupId| {
                    self.node.group(*group).is_none_or(|it| it.raft().leader().is_none())
                };
                let figures = [
                    ("groups", it.groups().count()),
                    ("groups_without_leader", it.groups().filter(has_none).count()),
                    ("groups_changing", self.changing.len()),
                    ("nodes", self.settings.nodes.len()),
                    ("nodes_silent", self.silent.len()),
                ];
                figures.iter().map(|(name, value)| format!("{name} {value}\n")).collect()
            }
            State::Service(it) => {
                it.figures().iter().map(|(name, value)| format!("{name} {value}\n")).collect()
            }
        };
        let led = self.node.groups().filter(|group| self.takes_commands(*group));
        text += &format!("groups_led {}\n", led.count());
        let (ahead, behind) = self.clock_offsets();
        text += &format!(
            "clock_ahead_ms {}\nclock_behind_ms {}\n",
            ahead.as_millis(),
            behind.as_millis()
        );
        let node = |slot| self.settings.place(slot).map_or(0, |it| it.node.number());
        let rules = replica.state().rules_number().map(|it| self.raising.agreement.standing(it));
        for (name, value) in rules.iter().flat_map(|it| it.figures(&node)) {
            text += &format!("{name} {value}\n");
        }
        text
    }

    /// What keeps the node from working, if it knows of something.
    pub(super) fn trouble(&self) -> Option<String> {
        self.probe
            .as_ref()
            .and_then(|it| it.trouble(self.now.mono))
            .or_else(|| self.clock_trouble())
    }

    /// Whether the node can store, and has a clock with which the others accept its entries.
    pub(super) fn readiness(&mut self) -> Readiness {
        match self.clock_trouble().filter(|_| self.has_wrong_clock(self.settings.me)) {
            Some(why) => Readiness::NotReady(why),
            None => self.probe.as_mut().map(|it| it.check(self.now.mono)).unwrap_or_default(),
        }
    }

    /// Whether this node leads a group and has applied an entry of its term.
    pub(super) fn takes_commands(&self, group: GroupId) -> bool {
        let replica = self.node.group(group);
        replica.is_some_and(|it| it.raft().leads() && it.applied().entry.term == it.raft().term())
    }

    pub(super) fn status(&self, group: GroupId, replica: &Replica<State<S>>) -> Status {
        let number = |slot: Slot| self.settings.place(slot).map(|it| it.node.number());
        Status::of(replica, self.settings.me.number(), group, number)
    }

    pub(super) fn members(&self, replica: &Replica<State<S>>) -> Vec<Member> {
        let (raft, slots) = (replica.raft(), self.settings.slots());
        let member = |(slot, _): (Slot, _)| {
            let place = self.settings.place(slot)?;
            let role = match slot {
                _ if raft.leader() == Some(slot) => "leader",
                _ if raft.configuration().electorate().contains(slot) => "voter",
                _ if raft.configuration().learners().contains(slot) => "learner",
                _ => "none",
            };
            Some(Member {
                node: place.node.number(),
                life: None,
                slot: slot.number(),
                address: place.address.clone(),
                role: role.to_owned(),
                leaves: false,
            })
        };
        slots.filter_map(member).collect()
    }
}
