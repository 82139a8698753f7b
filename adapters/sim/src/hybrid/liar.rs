//! Members that lie: as leader and follower of Raft, in their reports, in what they send to members that lack entries,
//! and as primary of the council. Their own machines run as usual, so that they know what to lie about.

use super::coverage::Mark;
use super::group::HybridGroup;
use super::ledger::FORGED;
use super::member::{Packet, Request};
use super::step::digest_of;
use crate::choices::Choices;
use crate::overheard::Overheard;
use crate::swarm::oracle::Verdict;
use crate::world::Clocks;
use quorate::__private::sandbox;
use quorate::__private::sandbox::false_time;
use quorate::council;
use quorate::group::Report;
use quorate::hlc::Stamp;
use quorate::id::{Digest, EntryId, Index, Slot, Term};
use quorate::pbft::{self, Phase, Vote};
use quorate::raft::Message;
use quorate::replica::{self, Body, Entry, Header};
use quorate::time::Span;
use quorate_host::sorted::SortedMap;
use std::rc::Rc;

/// How long a slow liar takes to answer, in microseconds: just less than an election timeout.
const SLOWLY: u64 = 140_000;

/// How the liars of a run lie.
#[derive(Default, Debug)]
pub(super) struct Lies {
    /// They send nothing true to other members.
    pub(super) are_constant: bool,
    /// They have stopped lying.
    pub(super) are_over: bool,
    /// As primaries they propose nothing.
    pub(super) is_silent: bool,
    /// They answer a member that lacks entries with one true entry, just before its timeout.
    pub(super) are_slow: bool,
    /// They vote in the council, but send no checkpoint and no decree.
    pub(super) withhold: bool,
    /// As primaries they propose nothing before this time.
    pauses_until: u64,
    pub(super) overheard: Overheard<Rc<Packet>>,
    /// The hashes of the certificates that the liars have overheard.
    pub(super) signed: quorate_host::sorted::SortedSet<u64>,
    /// The payloads that lying primaries proposed to some members, each with the one that the others got.
    equivocations: SortedMap<Digest, Digest>,
    count: u64,
}

/// What liars report: a false log, and any time.
pub(super) fn false_report(report: &mut Report, rng: &mut Choices) {
    if sandbox::false_points(report, &mut |it| rng.below(it)).is_none() {
        return;
    }
    report.time = Stamp::at_millis((rng.draw() >> 20) * rng.below(2));
}

impl HybridGroup {
    /// A liar that is the council's primary proposes the requests that wait in any order, or waits, or proposes nothing.
    pub(super) fn choose_order(&mut self, at: usize, requests: &mut Vec<Request>) {
        if self.is_correct(at) || self.lies.are_over || requests.is_empty() {
            return;
        }
        if self.world.now >= self.lies.pauses_until && self.world.rng.below(8) == 0 {
            self.lies.pauses_until = self.world.now + self.world.rng.below(1_000_000);
        }
        for last in 1..requests.len() {
            requests.swap(last, self.world.rng.below(last as u64 + 1) as usize);
        }
        if self.lies.is_silent || self.world.now < self.lies.pauses_until {
            requests.clear();
        }
    }

    /// A liar sends what its machine says, or something else, or nothing.
    pub(super) fn send_lie(&mut self, at: usize, to: Slot, packet: Rc<Packet>) {
        let from = self.all[at].slot;
        if let Some(packet) = self.equivocate(at, to, &packet) {
            return self.send(from, to, Rc::new(packet));
        }
        if let Packet::Segment(segment, entries) = &*packet
            && self.lies.are_slow
            && !self.lies.are_over
        {
            let mut segment = *segment;
            segment.count = 1;
            let packet = Packet::Segment(segment, entries[..1].to_vec());
            return self.send_late(from, to, SLOWLY, Rc::new(packet));
        }
        let is_needed = matches!(
            *packet,
            Packet::Vote(pbft::Message::Checkpoint(_), _) | Packet::Stable(_) | Packet::Request(_)
        );
        if self.lies.withhold && !matches!(*packet, Packet::Raft(..)) {
            if !is_needed {
                self.send(from, to, packet);
            }
            return;
        }
        let is_honest = !self.lies.are_constant && self.world.rng.below(3) > 0;
        let is_true = self.lies.are_over || from == to || is_honest;
        let mut lie = match &*packet {
            _ if is_true => return self.send(from, to, packet),
            _ if self.world.rng.below(3) == 0 => {
                let lie = self.falsified(from, &packet);
                return lie.into_iter().for_each(|it| self.send(from, to, Rc::new(it)));
            }
            Packet::Segment(..) | Packet::Raft(..) | Packet::State(_) => (*packet).clone(),
            _ => return,
        };
        match &mut lie {
            Packet::Segment(segment, entries) => {
                if self.lies.are_constant {
                    // One entry of a term that cannot follow.
                    (segment.term, segment.count) = (Term::ZERO, 1);
                    entries.truncate(1);
                } else if self.world.rng.below(2) == 0 {
                    segment.term = segment.term.next().unwrap_or(segment.term);
                }
                entries.iter_mut().for_each(|it| it.body = Body::Barrier);
            }
            Packet::Raft(
                Header { message: Message::Conflict { term: Term::ZERO, round, .. }, .. },
                _,
            ) => {
                *round = false_time(*round, &mut |it| self.world.rng.below(it));
            }
            Packet::Raft(_, entries) => entries.iter_mut().for_each(|it| it.body = Body::Barrier),
            Packet::State(bytes) => bytes.reverse(),
            _ => {}
        }
        self.marks.hit(Mark::Lied);
        self.send(from, to, Rc::new(lie));
    }

    /// Lets a correct member suspect the council's primary without reason, now and then, until a liar is the
    /// primary. Without this, liars would seldom lead the council.
    pub(super) fn suspect_primary(&mut self, at: usize) -> Verdict {
        let Some(process) = &self.all[at].process else { return Ok(()) };
        let primary = process.council.pbft().primary();
        let can_lie = !self.lies.are_over && !self.members.shared(self.liars).is_empty();
        if can_lie
            && !self.liars.contains(primary)
            && self.is_correct(at)
            && self.world.rng.below(4) == 0
        {
            self.step_council(at, council::Input::Suspect(primary))?;
        }
        Ok(())
    }

    /// As the council's primary, a liar proposes one value to half of the correct members and another one
    /// to the others, at about half of the positions. All liars then vote for both, each time for the one
    /// that the receiver knows. Returns the vote for a receiver of the second value.
    fn equivocate(&mut self, at: usize, to: Slot, packet: &Packet) -> Option<Packet> {
        let Packet::Vote(pbft::Message::Vote(vote), payload) = packet else { return None };
        let (slot, digest) = (self.all[at].slot, vote.value.digest);
        let gets_second = (vote.index.number() + u64::from(to.number())).is_multiple_of(2);
        if self.lies.are_over || !self.is_correct(to.position()) || !gets_second {
            return None;
        }
        let pbft = self.all[at].process.as_ref()?.council.pbft();
        let is_proposal = vote.phase == Phase::Prepare && pbft.primary_of(vote.view) == slot;
        let is_meant = digest.bytes()[0].is_multiple_of(2) && vote.index > pbft.opened();
        if is_proposal && is_meant && !self.lies.equivocations.contains_key(&digest) {
            let second = self.second_payload(digest)?;
            self.lies.equivocations.insert(digest, second);
            self.marks.hit(Mark::Equivocated);
            self.world.log(|| format!("n{slot} proposes two values at {}", vote.index));
        }
        let second = *self.lies.equivocations.get(&digest)?;
        let payload = payload.as_ref().and_then(|_| self.payloads.get(&second)).cloned();
        let value = pbft::Value { digest: second, ..vote.value };
        Some(Packet::Vote(pbft::Message::Vote(Vote { value, ..*vote }), payload))
    }

    /// Makes another payload from requests that clients have signed: the same ones in another order, or
    /// another one first.
    fn second_payload(&mut self, first: Digest) -> Option<Digest> {
        let mut requests = self.payloads.get(&first)?.clone();
        if requests.len() == 1 {
            let nth = self.world.rng.below(self.requests.len() as u64) as usize;
            requests.extend(self.requests.values().nth(nth).cloned());
        }
        requests.reverse();
        let second = digest_of(&requests);
        self.payloads.insert(second, requests);
        Some(second).filter(|second| *second != first)
    }

    /// Lets a liar tell a correct member something false as its leader, candidate or follower.
    pub(super) fn lie(&mut self) {
        let count = self.liars.len() as u64;
        if count == 0 || self.lies.are_over {
            return;
        }
        (0..self.world.rng.below(8)).for_each(|_| self.invent());
        let nth = self.world.rng.below(count) as usize;
        let to = self.world.rng.below(self.all.len() as u64) as usize;
        let process = self.all[to].process.as_ref().filter(|_| self.is_correct(to));
        let (Some(from), Some(process)) = (self.liars.iter().nth(nth), process) else { return };
        let replica = process.group.replica();
        let (log, now) = (replica.raft().log(), replica.raft().term());
        let last = log.last().index.number();
        let term = if self.world.rng.below(3) == 0 { now.next().unwrap_or(now) } else { now };
        let at = Index::new(last - self.world.rng.below(6).min(last));
        let prev = log.term_at(at).map_or(EntryId::ZERO, |term| EntryId::new(term, at));
        let before = replica.entries(at, at).next().map_or(Stamp::ZERO, |it| it.stamp);
        self.lies.count += 1;
        let command = FORGED + self.lies.count;
        // Sessions of normal clients, of critical ones, and new ones.
        let client = [
            100 + self.world.rng.below(3),
            0xffff_ffff << 32 | 1,
            100_000 + self.world.rng.below(3),
        ][self.world.rng.below(3) as usize];
        let client = quorate::id::ClientId::new(client);
        let sequence = 1 + self.world.rng.below(1 << 40);
        let body = match self.world.rng.below(6) {
            0 => Body::Barrier,
            1 => Body::Request(replica::Request::Open { client }),
            _ => Body::Request(replica::Request::Command { client, sequence, command }),
        };
        let commit = at.plus(self.world.rng.below(3));
        let last = EntryId::new(now, log.last().index.next());
        let of = if self.world.rng.below(8) == 0 { Term::of_epoch(now.epoch()) } else { term };
        let council = Term::of_epoch(now.epoch());
        let count =
            if self.world.rng.below(16) == 0 { self.world.rng.below(400) as u32 } else { 1 };
        let message = match self.world.rng.below(14) {
            0 => Message::VoteReply { term, granted: true },
            1 => Message::Vote { term: now.next().unwrap_or(now), last, asked_to: true },
            2 => Message::Matched { term, matched: last.index, round: self.world.rng.below(50) },
            3 => Message::Campaign { term: council, last: log.last() },
            4 if self.world.rng.below(20) == 0 => {
                Message::Stale { term: Term::new(council.number() | 0xffff_ffff) }
            }
            5 => {
                let (entries, round) = (of, 0);
                Message::Append { term: council, prev, entries, count: 1, commit, round }
            }
            6 => {
                let time = Clocks::civil(self.world.now + self.set_forward);
                let round = false_time(time, &mut |it| self.world.rng.below(it));
                Message::Conflict {
                    term: Term::ZERO,
                    rejected: Index::new(round),
                    hint: last,
                    round,
                }
            }
            _ => Message::Append { term, prev, entries: of, count, commit, round: 0 },
        };
        let count = if let Message::Append { count, .. } = message { count } else { 0 };
        // Some stamps are centuries ahead, and some a little ahead of the wall clocks.
        let stamp = match self.world.rng.below(8) {
            0 => before.after(Span::millis(1 << 36)),
            1..4 => Stamp::at_millis(
                Clocks::civil(self.world.now + self.set_forward) / 1_000
                    + self.world.rng.below(200),
            ),
            _ => before.plus(1),
        };
        let entries = (0..count)
            .map(|nth| Entry { stamp: stamp.plus(nth.into()), body: body.clone() })
            .collect();
        let header = Header { message, early: false, bare: false };
        self.marks.hit(Mark::Lied);
        let lie = Packet::Raft(header, entries);
        if self.world.rng.below(2) == 0 {
            return self.spread(from, &lie);
        }
        self.send(from, Slot::new(to as u8), Rc::new(lie));
    }
}
