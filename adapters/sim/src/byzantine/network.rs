//! Sends packets to the processes of their receivers, and changes the packets of liars.

use super::coverage::Mark;
use super::group::{ByzantineGroup, Flight, Process};
use super::options::Lie;
use super::oracle::Verdict;
use crate::overheard::add_to_sample;
use crate::pbft::{Packet, What};
use quorate::id::{Members, Slot};
use quorate::pbft::Message;
use quorate::pbft::statement::CLIENT;
use std::rc::Rc;

/// How many packets the sample for replays contains.
const MEMORY: usize = 512;

impl ByzantineGroup {
    pub(super) fn remember(&mut self, packet: &Rc<Packet>) {
        add_to_sample(&mut self.sent_packets, MEMORY, Rc::clone(packet), &mut self.world.rng);
    }

    /// Signs a packet of a liar with the liar's key and sends it. A packet in the name of another
    /// member stays unsigned.
    pub(super) fn sign_and_send(
        &mut self,
        at: usize,
        to: Members,
        packet: Packet,
        delay: u64,
    ) -> Verdict {
        let slot = self.processes[at].slot;
        if packet.by == slot {
            self.oracle.says(slot, &packet.what)?;
        }
        if packet.by == slot || self.is_outsider(packet.by) {
            self.book.sign_what(packet.by, &packet.what);
        }
        if let What::ViewChange(change) = &packet.what {
            // The liar really votes for what it claims to have voted for.
            let own = change.claims.iter().filter(|it| it.signers.contains(slot));
            own.for_each(|it| self.book.sign(slot, Message::Vote(it.vote())));
        }
        let packet = Rc::new(packet);
        if self.book.bears_out_what(packet.by, &packet.what) {
            self.remember(&packet);
        }
        self.transmit(slot, to, &packet, delay);
        Ok(())
    }

    /// Sends a packet that the machine of a liar outputs, after changing it for each receiver.
    pub(super) fn send_as_liar(&mut self, at: usize, to: Members, packet: &Packet) -> Verdict {
        let slot = self.processes[at].slot;
        if packet.by == slot {
            // The machine has signed the packet, even if it is not sent.
            self.oracle.says(slot, &packet.what)?;
        }
        self.overhear(&Rc::new(packet.clone()));
        let to = self.improvise(at, to.shared(self.processes[at].reachable.with(slot)), packet)?;
        for to in to.iter() {
            // Liars know each other, and send each other the first version.
            let is_fooled = self.fooled.contains(to) && !self.liars.contains_key(&to);
            let Some(liar) = self.liars.get(&slot) else { continue };
            let changed = liar.change_packet(packet, to, is_fooled, &mut self.world.rng);
            if changed.as_ref().is_none_or(|it| it.0 > 0 || it.1 != *packet) {
                self.marks.hit(Mark::Lied);
            }
            let is_repeated = liar.tells(Lie::Strangers) && to != slot;
            if let Some((delay, packet)) = changed {
                if let What::Message(message, _) = packet.what
                    && is_repeated
                {
                    let by = Slot::new(self.options.members);
                    let what = What::Message(message, false);
                    self.sign_and_send(at, Members::only(to), Packet { by, what }, delay)?;
                }
                self.sign_and_send(at, Members::only(to), packet, delay)?;
            }
        }
        Ok(())
    }

    /// Sends a packet to every process of its receivers. The network may lose, duplicate or delay
    /// it.
    pub(super) fn transmit(&mut self, from: Slot, to: Members, packet: &Rc<Packet>, delay: u64) {
        for at in 0..self.processes.len() {
            let Process { slot, reachable, .. } = self.processes[at];
            if !to.contains(slot) {
                continue;
            }
            let is_own = slot == from;
            // Clients have their own connections, which partitions do not cut.
            let is_lost = match from {
                _ if is_own => false,
                CLIENT => self.world.network.loses(&mut self.world.rng),
                _ => !reachable.contains(from) || self.world.loses(from, slot),
            };
            if is_lost {
                continue;
            }
            let is_hidden = matches!(packet.what, What::Request(_)) && !self.is_correct(at);
            let habits = self.habits.filter(|_| is_hidden);
            let delay = delay + habits.map_or(0, |it| it.hide_request(&mut self.world.rng));
            self.world.send(is_own, delay, Flight { from, to: at, packet: Rc::clone(packet) });
        }
    }
}
