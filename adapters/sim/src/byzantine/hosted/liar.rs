//! The behaviour of liars. Each runs the normal host, has its own key, and changes or invents
//! packets.

use super::super::SECOND;
use super::super::coverage::Mark;
use super::super::options::Lie;
use super::super::oracle::Verdict;
use super::group::HostedGroup;
use crate::world::Clocks;
use quorate::__private::sandbox::false_time;
use quorate::id::{Digest, Index, Members, Slot, View};
use quorate::pbft::{Claims, Message, Phase, Stable, Status, Value, ViewChange, Vote};
use quorate_host::group::council::{Asked, Packet};
use quorate_host::signing::{Proofs, Request, Signed, SignedViewChange, payload_digest};
use std::sync::Arc;

/// Replaces the commands in a proposal by others, which their clients have not signed.
fn forge(payload: &mut Vec<u8>, vote: &mut Vote) {
    let mut requests: Vec<Request> = postcard::from_bytes(payload).unwrap_or_default();
    let asked = Asked::<u64, ()>::Command(vote.index.number()).to_bytes();
    for (request, command) in requests.iter_mut().zip(asked) {
        request.command.clear();
        let _ = request.command.extend(&command);
    }
    *payload = postcard::to_stdvec(&requests).unwrap_or_default();
    vote.value.digest = payload_digest(payload);
}

impl HostedGroup {
    /// Changes a packet if its sender is a liar. Returns an extra delay and the new packet, or
    /// `None` to drop it.
    pub(super) fn changed_packet(
        &mut self,
        from: Slot,
        to: Slot,
        packet: &Arc<Packet>,
    ) -> Option<(u64, Arc<Packet>)> {
        let is_fooled = self.fooled.contains(to) && !self.liars.contains_key(&to);
        if !is_fooled || !self.liars.contains_key(&from) {
            return Some((0, Arc::clone(packet)));
        }
        let changed = self.change(from, packet);
        if changed.as_ref().is_none_or(|(delay, it)| *delay > 0 || *it != **packet) {
            self.marks.hit(Mark::Lied);
        }
        changed.map(|(delay, it)| (delay, Arc::new(it)))
    }

    fn change(&mut self, from: Slot, packet: &Packet) -> Option<(u64, Packet)> {
        let (lies, signer) = (self.liars.get(&from)?, self.signers.get(&from)?);
        let (mut delay, mut packet) = (0, packet.clone());
        for lie in lies {
            match (lie, &mut packet) {
                (Lie::Silence, _) => return None,
                (Lie::Withhold, Packet::Payload(..) | Packet::State(..)) => return None,
                (Lie::Withhold, Packet::Message(_, payload)) => *payload = None,
                (Lie::Slow, Packet::Message(_, Some(_)) | Packet::NewView(_)) => {
                    delay = SECOND / 2 + self.world.rng.below(SECOND / 2);
                }
                (Lie::Proposals | Lie::Votes, Packet::Message(signed, payload))
                    if payload.is_some() == (*lie == Lie::Proposals) =>
                {
                    if let Message::Vote(mut vote) = signed.what {
                        self.propose_another(&mut vote, payload.as_mut());
                        *signed = *signer.message(Message::Vote(vote));
                    }
                }
                (Lie::Strangers, Packet::Message(signed, Some(payload))) => {
                    if let Message::Vote(mut vote) = signed.what {
                        forge(payload, &mut vote);
                        *signed = *signer.message(Message::Vote(vote));
                    }
                }
                (Lie::States, Packet::Message(signed, _)) => {
                    if let Message::Checkpoint(mut it) = signed.what {
                        it.state = Digest::new([9; 32]);
                        *signed = *signer.message(Message::Checkpoint(it));
                    }
                }
                (Lie::States, Packet::State(_, bytes)) => {
                    // This changes the last command in the state.
                    bytes.iter_mut().next_back().into_iter().for_each(|it| *it ^= 1);
                }
                (Lie::Claims, Packet::ViewChange(it)) if it.change.from == from => {
                    let (mut said, mut proofs) = (it.change.what.clone(), it.proofs.clone());
                    let Some(mut claim) = said.claims.pop() else { continue };
                    if claim.index.number().is_multiple_of(2) {
                        // Claims that the null value was prepared there, in the newest view.
                        claim.view = View::new(said.view.number().saturating_sub(1));
                        claim.value = Value::NULL;
                        let _ = said.claims.push(claim);
                    } else {
                        proofs.claims.pop();
                    }
                    **it = signer.view_change(said, proofs).into_inner();
                }
                _ => {}
            }
        }
        Some((delay, packet))
    }

    /// Replaces the value of a proposal or vote by an earlier proposal, by a command that no client
    /// has signed, or by the same value with another time stamp. The result does not depend on the
    /// liar, so all liars send the same second version.
    fn propose_another(&self, vote: &mut Vote, payload: Option<&mut Vec<u8>>) {
        let former = self.sent_packets.iter().find_map(|it| match &*it.1 {
            Packet::Message(_, former) => former.as_ref(),
            _ => None,
        });
        match (vote.index.number() % 4, payload, former) {
            (0, Some(payload), Some(former)) => {
                payload.clone_from(former);
                vote.value.digest = payload_digest(payload);
            }
            (1, Some(payload), _) => forge(payload, vote),
            _ => vote.value.stamp = vote.value.stamp.plus(1),
        }
    }

    /// Lets each liar act once.
    pub(super) fn let_liars_act(&mut self) -> Verdict {
        if self.world.rng.below(8) == 0 {
            self.fooled = Members::from_bits(self.world.rng.draw() as u32);
        }
        for at in 0..self.processes.len() {
            let slot = self.processes[at].slot;
            let Some(lies) = self.liars.get(&slot).filter(|_| self.dead != Some(slot)).cloned()
            else {
                continue;
            };
            for lie in lies {
                match lie {
                    Lie::Twins if self.world.rng.below(6) == 0 => {
                        self.processes[at].reachable =
                            Members::from_bits(self.world.rng.draw() as u32);
                    }
                    Lie::Amnesia if self.world.rng.below(12) == 0 => {
                        self.wipe(at);
                        self.start(at)?;
                    }
                    Lie::Replay => self.replay(slot),
                    Lie::NewViews if self.world.rng.below(2) == 0 => self.begin_invalid_view(slot),
                    Lie::Claims => self.send_view_change(at),
                    Lie::Strangers => self.impersonate(slot),
                    Lie::Spam => self.spam(at),
                    _ => {}
                }
            }
            self.invent(slot);
        }
        Ok(())
    }

    fn any_member(&mut self) -> Slot {
        Slot::new(self.world.rng.below(self.members.len() as u64) as u8)
    }

    /// Replays packets of any member.
    fn replay(&mut self, by: Slot) {
        for _ in 0..1 + self.world.rng.below(4) {
            let index = self.world.rng.below(self.sent_packets.len().max(1) as u64) as usize;
            let Some((_, packet)) = self.sent_packets.get(index).cloned() else { return };
            let to = self.any_member();
            self.transmit(by, to, &packet, 0);
        }
    }

    /// Begins a view that the liar leads, with another quorum of view-change messages for it.
    fn begin_invalid_view(&mut self, by: Slot) {
        let mut left: Vec<&SignedViewChange> = Vec::new();
        for (_, packet) in &self.sent_packets {
            let Packet::ViewChange(it) = &**packet else { continue };
            let (view, from) = (it.change.what.view, it.change.from);
            let is_led = view.number() % self.members.len() as u64 == u64::from(by.number());
            let is_one = left.first().is_none_or(|it| it.change.what.view == view);
            if is_led && is_one && left.iter().all(|it| it.change.from != from) {
                left.push(it);
            }
        }
        let quorum = quorate::quorum::byzantine(self.members.len());
        let spare = left.len().saturating_sub(quorum) as u64;
        let first = self.world.rng.below(spare + 1) as usize;
        let chosen = left.into_iter().skip(first).take(quorum);
        let chosen: Vec<_> =
            chosen.filter_map(|it| self.verifier.view_change(it.clone(), true).ok()).collect();
        let Some(view) = chosen.first().map(|it| it.change.what.view) else { return };
        let new_view = self.signers[&by].new_view(view, &chosen);
        if let Some(new_view) = new_view.filter(|_| chosen.len() == quorum) {
            let (to, packet) =
                (self.any_member(), Packet::NewView(Box::new(new_view.into_inner())));
            self.marks.hit(Mark::Lied);
            self.transmit(by, to, &Arc::new(packet), 0);
        }
    }

    /// Sends a view-change message for the current or the next view, with the newest stable
    /// checkpoint or without one.
    fn send_view_change(&mut self, at: usize) {
        let by = self.processes[at].slot;
        let Some(host) = &self.processes[at].host else { return };
        let pbft = host.member.council().pbft();
        let checkpoint = pbft.config().floor;
        let (mut stable, mut proofs) =
            (Stable { checkpoint, signers: Members::NONE }, Proofs::default());
        let newest = host.member.vault().stable().filter(|_| self.world.rng.below(2) == 0);
        if let Some(newest) = newest {
            (stable, proofs.stable) = (newest.stable, newest.certificate.clone());
        }
        let view = if self.world.rng.below(2) == 0 { pbft.view() } else { pbft.view().next() };
        let change = ViewChange { view, stable, claims: Claims::new() };
        let change = self.signers[&by].view_change(change, proofs).into_inner();
        let (to, packet) = (self.any_member(), Packet::ViewChange(Box::new(change)));
        self.marks.hit(Mark::Lied);
        self.transmit(by, to, &Arc::new(packet), 0);
    }

    /// Sends a message that another member has signed in the liar's own name.
    fn impersonate(&mut self, by: Slot) {
        let signed = self.sent_packets.iter().filter(|it| it.0 != by).find_map(|it| match &*it.1 {
            Packet::Message(signed, _) => Some(*signed),
            _ => None,
        });
        if let Some(signed) = signed {
            let (to, packet) =
                (self.any_member(), Packet::Message(Signed { from: by, ..signed }, None));
            self.marks.hit(Mark::Lied);
            self.transmit(by, to, &Arc::new(packet), 0);
        }
    }

    /// Sends requests and messages that cost the others time or memory.
    fn spam(&mut self, at: usize) {
        let by = self.processes[at].slot;
        let Some(host) = &self.processes[at].host else { return };
        let pbft = host.member.council().pbft();
        let (view, index, stable) = (pbft.view(), pbft.committed(), pbft.stable());
        let digest = match self.sent_packets.last().map(|it| &*it.1) {
            Some(Packet::Message(signed, _)) => match signed.what {
                Message::Vote(vote) => vote.value.digest,
                _ => Digest::new([3; 32]),
            },
            _ => Digest::NULL,
        };
        let far = 1 + self.world.rng.below(40);
        let said = match self.world.rng.below(3 + u64::from(self.rules.is_some())) {
            // A status of the highest view tells the time.
            3 => Message::Status(Status {
                view: View::new(u64::MAX),
                is_active: self.world.rng.below(2) == 0,
                changes: Members::NONE,
                stable: Index::new(false_time(Clocks::civil(self.world.now), &mut |it| {
                    self.world.rng.below(it)
                })),
                committed: index.plus(far),
                prepared: index.plus(far),
            }),
            0 => Message::Status(Status {
                view: View::new(self.world.rng.below(view.number() + 3)),
                is_active: self.world.rng.below(2) == 0,
                changes: Members::NONE,
                stable: Index::ZERO,
                committed: Index::ZERO,
                prepared: Index::ZERO,
            }),
            1 => Message::Checkpoint(quorate::pbft::Checkpoint {
                index: index.plus(far),
                ..stable.checkpoint
            }),
            _ => {
                let value = Value { digest, stamp: stable.checkpoint.stamp };
                Message::Vote(Vote { phase: Phase::Prepare, view, index: index.plus(far), value })
            }
        };
        let packet = match self.world.rng.below(5) {
            0 => Packet::NeedPayload(digest),
            1 => Packet::NeedState(stable.checkpoint),
            2 => Packet::Payload(digest, vec![0; 1_000]),
            _ => Packet::Message(*self.signers[&by].message(said), None),
        };
        self.marks.hit(Mark::Lied);
        let to = self.any_member();
        self.transmit(by, to, &Arc::new(packet), 0);
    }
}
