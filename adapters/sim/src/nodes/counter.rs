//! A client that accepts answers without a quorum. Each of its changes adds another power of two to one counter, so the counter shows
//! which of them have taken effect.

use super::coverage::ServerMark;
use super::deployment::{Deployment, self_name};
use super::files::GROUP;
use super::lines::Who;
use super::state::{Reply, Request};
use crate::swarm::oracle::{Verdict, ensure};
use quorate::id::ClientId;
use quorate::lease::Name;
use quorate::{data, replica};
use quorate_host::service::data::{Answer, Query};
use quorate_host::service::either::Extended::Second;
use quorate_host::sorted::SortedMap;
use quorate_host::wire::degraded;
use quorate_host::wire::protocol::{Ask, ReplyBody};

/// The most changes in a run. Each has two bits, so that one which takes effect twice sets a bit that none has.
const CHANGES: u32 = 31;
const EVEN: i64 = 0x1555_5555_5555_5555;
/// The number of the requests that are no change.
const OTHER: u32 = u32::MAX;

#[derive(Default)]
pub(super) struct Counter {
    sent: u32,
    /// The changes that must not be lost. For those taken without a quorum, the place of the node that has them.
    answered: SortedMap<u32, Option<usize>>,
    /// The counter, as the group has last said it.
    read: Option<i64>,
}

impl Counter {
    /// The data folder of a node is lost, with the changes that only it has:
    /// [`OnlyCopyLost`](quorate::__private::sandbox::Exception::OnlyCopyLost).
    pub(super) fn forget_changes_of(&mut self, at: usize) {
        self.answered.retain(|_, node| *node != Some(at));
    }
}

fn name() -> Name {
    Name::new("counter").expect("a short name")
}

impl Deployment {
    /// The nodes of the first group, which has the counter.
    fn any_counting_node(&mut self) -> usize {
        self.world
            .rng
            .below(self.nodes.iter().filter(|it| it.group == 0 && !it.is_copy).count() as u64)
            as usize
    }

    /// Sometimes sends a change, once. Most go to nodes that know no leader.
    pub(super) fn count_at_random(&mut self) {
        if !self.settings.merges || self.counter.sent == CHANGES {
            return;
        }
        let at = self.any_counting_node();
        let Some(raft) = self.nodes[at].raft_in(GROUP) else { return };
        if self.world.rng.below(if raft.leader().is_none() { 12 } else { 60 }) > 0 {
            return;
        }
        let (nth, client) = (self.counter.sent, ClientId::new(self.world.rng.draw() >> 2));
        self.counter.sent += 1;
        let command = Second(data::Command::Add { name: name(), amount: 1 << (2 * nth) });
        let open = replica::Request::Open { client };
        for (number, it) in
            [(OTHER, open), (nth, replica::Request::Command { client, sequence: 1, command })]
        {
            let request = Request { number: degraded::accepting(number), ask: Ask::Submit(it) };
            self.ask(Who::Counter, at, GROUP, &request);
        }
    }

    /// Asks the group for the counter.
    pub(super) fn read_counter(&mut self) {
        if self.settings.merges {
            let (at, ask) =
                (self.any_counting_node(), Ask::Query(Second(Query::One { name: name() })));
            self.ask(Who::Counter, at, GROUP, &Request { number: OTHER.into(), ask });
        }
    }

    pub(super) fn counted(&mut self, at: usize, reply: Reply) -> Verdict {
        match reply.body {
            ReplyBody::Done(Second(data::Response::Count(_))) => {
                let (nth, is_alone) =
                    (reply.number as u32, degraded::age_in(reply.number).is_some());
                self.world.log(|| {
                    format!("{} has taken change {nth} (alone: {is_alone})", self_name(at))
                });
                self.marks.note_times(ServerMark::ChangedAlone, is_alone.into());
                if !is_alone || self.nodes[at].damage.is_none() && !self.nodes[at].is_leaving {
                    self.counter.answered.insert(nth, is_alone.then_some(at));
                }
            }
            ReplyBody::Answer(Second(Answer::Entry(entry))) => {
                self.counter.read = Some(entry.count);
                let sent = EVEN & ((1 << (2 * self.counter.sent)) - 1);
                return ensure(
                    entry.count & !sent == 0 || self.normal_exception().is_some(),
                    "N8",
                    || format!("the counter is {:#x}, and {sent:#x} was sent", entry.count),
                );
            }
            _ => {}
        }
        Ok(())
    }

    /// A change that was answered, and that the group does not have yet.
    pub(super) fn unmerged(&self) -> Option<u32> {
        let read = self.counter.read.unwrap_or(0);
        let mut answered = self.counter.answered.keys().copied();
        answered
            .find(|nth| read & 1 << (2 * nth) == 0)
            .filter(|_| self.normal_exception().is_none())
    }
}
