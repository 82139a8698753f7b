//! Lets the primary on a busy node order a critical command and all reports for it at one position. A position costs each member three
//! signatures and their checks, whatever it holds, and an epoch would otherwise take about four. A wish waits for its turn like a critical command.

use super::{Effect, Member};
use crate::group::hybrid::GroupHolder;
use crate::group::raft::member::Host;
use crate::service::Service;
use quorate::codec::Codec;
use quorate::council::Work;
use quorate::group::{Decree, client_of, lister_of};
use quorate::id::{Members, Slot};
use quorate::time::Now;

/// The primary waits for at most this part of the council's timeout, by the council's clock. That also keeps a slow node from falling far behind.
const PARTS: u64 = 10;

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> Member<S, M, H> {
    /// Proposes the requests that wait, unless one of the `awaited` members is about to send one too.
    pub(crate) fn propose_gathered(
        &mut self,
        now: Now,
        awaited: Members,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        let (council, slow) = (self.council.council(), self.clock.at(now));
        if council.to_propose().next().is_none() {
            return self.gathers_until = None;
        }
        if self.expects_more(awaited.minus(self.council.accused())) {
            let longest = council.pbft().config().timeout.divided(PARTS);
            if slow.mono < *self.gathers_until.get_or_insert(slow.mono.after(longest)) {
                return;
            }
        }
        let mut all = Vec::new();
        self.council.release(slow, &mut all);
        self.gathers_until = None;
        self.go_on(now, all, effects);
    }

    pub(crate) const fn holds_wish(&self) -> bool {
        self.held_wish.is_some()
    }

    /// Submits the wish that waits, unless the group has a leader and no longer repeats it.
    pub(crate) fn admit_wish(&mut self, now: Now, effects: &mut Vec<Effect<S::Command>>) {
        let Some((sequence, epoch, at)) = self.held_wish.take() else { return };
        let raft = self.group().replica().raft();
        let is_repeated = now.mono.since(at) <= raft.config().election_timeout.times(2);
        if epoch == self.group().opening().epoch && (is_repeated || raft.leader().is_none()) {
            let mut all = Vec::new();
            self.decree(now, (sequence, Decree::Wish { epoch }), &mut all, effects);
            self.go_on(now, all, effects);
        }
    }

    fn expects_more(&self, awaited: Members) -> bool {
        let (waiting, charter) =
            (self.council.council().to_propose(), self.council.council().state().charter());
        let concerns_all = |work: &Work<_>| match work {
            Work::Command(Decree::Critical(_)) => true,
            Work::Command(it) if it.early_report().is_some() => {
                it.early_report().is_some_and(|it| it.epoch == charter.opening().epoch)
            }
            Work::Command(Decree::Offer(_)) => !charter.clients().is_complete(),
            _ => charter.is_closing(),
        };
        let has_sent = |member: Slot| {
            waiting.clone().any(|it| [client_of(member), lister_of(member)].contains(&it.1.client))
        };
        waiting.clone().any(|it| concerns_all(&it.1.work))
            && !awaited.minus(charter.reported()).iter().all(has_sent)
    }
}
