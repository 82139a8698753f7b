//! The network of a schedule: it loses, repeats, damages and delays packets.

use super::{Due, Schedule};
use crate::swarm::action::Act;
use crate::swarm::coverage::Mark;
use crate::swarm::group::Packet;
use crate::swarm::hosted::Hosted;
use crate::swarm::options::Options;
use crate::swarm::oracle::Verdict;

impl<H: Hosted> Schedule<H> {
    /// Puts a packet in transit, or loses it.
    pub(super) fn send_packet(&mut self, packet: Packet<H::Entry>) {
        let (from, to) = (usize::from(packet.from), usize::from(packet.id.to));
        let members = self.world.members.len();
        if self.is_safety {
            let is_frame = from < members && to < members;
            if is_frame && self.rng.below(1_000) < self.options.corrupted {
                let place = self.hold(packet.clone());
                self.push(self.now, Due::Corrupt(place));
            }
            // A request of a client is never delivered twice, because the client protocol requires
            // that of its connections: after a refusal, the client relies on it. Such a request is
            // delayed instead.
            let is_attempt = from >= members;
            if self.rng.below(1_000) < self.options.replayed {
                if is_attempt {
                    self.world.marks.hit(Mark::LateAttempt);
                    self.replay_later(packet);
                    return;
                }
                self.replay_later(packet.clone());
            }
            if !is_attempt && self.rng.below(1_000) < self.options.twice {
                self.world.marks.hit(Mark::Duplicated);
                self.put_in_transit(packet.clone());
            }
            if self.rng.below(1_000) < self.options.lost {
                self.world.marks.hit(Mark::Lost);
                return;
            }
        }
        if self.cuts[from * self.lanes() + to] > 0 {
            return;
        }
        if to < members && from >= members && self.world.members[to].machine.is_none() {
            let took = self.latency(from, to);
            self.push(self.now + took, Due::Unreachable(packet.from, packet.id.to));
            return;
        }
        self.put_in_transit(packet);
    }

    fn put_in_transit(&mut self, packet: Packet<H::Entry>) {
        let took = self.latency(usize::from(packet.from), usize::from(packet.id.to));
        let place = self.hold(packet);
        self.push(self.now + took, Due::Packet(place));
    }

    /// Stores a packet that is in transit.
    fn hold(&mut self, packet: Packet<H::Entry>) -> u32 {
        match self.free.pop() {
            Some(place) => {
                self.flights[place as usize] = Some(packet);
                place
            }
            None => {
                self.flights.push(Some(packet));
                self.flights.len() as u32 - 1
            }
        }
    }

    fn latency(&mut self, from: usize, to: usize) -> u64 {
        let Options { least, jitter, .. } = self.options;
        let took = match jitter {
            0 => self.options.latency / 2 + self.mean(self.options.latency),
            _ => least + self.rng.below(jitter + 1),
        };
        let took = took + self.slow[from * self.lanes() + to];
        if self.options.coarse > 0 { took.next_multiple_of(1_000) } else { took }
    }

    /// Plans to deliver a packet again: either within some election timeouts, when another leader
    /// may have been elected, or when 64 later packets push it out of the memory.
    fn replay_later(&mut self, packet: Packet<H::Entry>) {
        if self.rng.below(2) == 0 {
            let at = self.now + self.rng.below(12 * self.options.timeout);
            let place = self.hold(packet);
            self.world.marks.hit(Mark::Replayed);
            self.push(at, Due::Packet(place));
        } else if self.old.len() < 64 {
            self.old.push(packet);
        } else {
            let place = self.pick(64);
            // The packet that is replaced is delivered now.
            let again = std::mem::replace(&mut self.old[place], packet);
            self.world.marks.hit(Mark::Replayed);
            self.put_in_transit(again);
        }
    }

    pub(super) fn arrive(&mut self, place: u32) -> Verdict {
        let Some(packet) = self.flights[place as usize].take() else { return Ok(()) };
        self.free.push(place);
        let (from, to) = (usize::from(packet.from), usize::from(packet.id.to));
        if self.cuts[from * self.lanes() + to] > 0 {
            return Ok(());
        }
        self.act(Act::Deliver(packet.id), Some(&packet), packet.id.to)
    }

    pub(super) fn corrupt(&mut self, place: u32) -> Verdict {
        let Some(packet) = self.flights[place as usize].take() else { return Ok(()) };
        self.free.push(place);
        let seed = self.rng.draw();
        self.act(Act::Corrupt(packet.id, seed), Some(&packet), packet.id.to)
    }
}
