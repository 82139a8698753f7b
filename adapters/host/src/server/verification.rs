//! Has the signatures of packets checked, in jobs. Each sender has a quota for the packets that wait, so one that floods a member
//! takes no memory from the others.

use super::Io;
use super::io::{ConnectionId, Happened, Told};
use crate::group::council::{Heard, Packet, check};
use crate::service::Service;
use crate::signing::queues::Queues;
use crate::signing::{Rejected, Speaker, Verifier};
use crate::wire::frame::Kind;
use quorate::id::{GroupId, Slot};
use quorate::quorum;
use std::any::Any;
use std::collections::BTreeMap;
use std::mem;
use std::sync::Arc;

/// How many bytes from one member may wait, and how many packets, however short they are. The largest frame fits.
const FROM_MEMBER: (usize, usize) = (32 << 20, 1_024);
/// The same for a client. It sends one request at a time, and an answer can be much work.
const FROM_CLIENT: (usize, usize) = (64 << 10, 4);
/// While so many tasks wait for the council's disk, nothing is checked. Otherwise they would grow without bound while the other members
/// are faster than this disk.
const TASKS: usize = 256;

/// A packet with its sender, and with its part of the quota.
type Waiting = (Speaker, (Packet, usize));

/// A packet with a valid signature, and its sender.
pub(super) type Valid<S> = (Slot, Heard<S>);

/// The result of a job.
struct Checked<S: Service> {
    /// The council whose keys have checked it.
    group: GroupId,
    valid: Vec<Valid<S>>,
    freed: Vec<(Speaker, usize)>,
    /// The senders of the batch, and those of them that have spoiled it.
    senders: Vec<Speaker>,
    forgers: Vec<Speaker>,
    /// The large packet that ends the batch. It may take long, so the small ones are passed on before it is checked.
    rest: Option<Waiting>,
}

/// The packets that wait, and the jobs that run.
pub(super) struct Verification<S: Service> {
    verifier: Arc<Verifier>,
    group: GroupId,
    queues: Queues<Speaker, (Packet, usize)>,
    /// How much of its quota each sender has used. A new connection does not reset that.
    taken: BTreeMap<Speaker, usize>,
    /// The connections that are not read until their senders have room again.
    paused: BTreeMap<Speaker, Vec<ConnectionId>>,
    running: usize,
    /// A sender occupies one job at most. So with `f + 1`, one is free even if all lying members keep one busy.
    most: usize,
    pub(super) valid: Vec<Valid<S>>,
}

const fn quota(of: Speaker) -> (usize, usize) {
    match of {
        Speaker::Member(_) => FROM_MEMBER,
        Speaker::Client(_) => FROM_CLIENT,
    }
}

fn is_small(job: &(Packet, usize)) -> bool {
    job.0.is_small()
}

impl<S: Service> Verification<S> {
    pub(super) fn new(verifier: Arc<Verifier>, group: GroupId, members: usize) -> Self {
        let (queues, taken, paused) = Default::default();
        let most = quorum::liars(members) + 1;
        Self { verifier, group, queues, taken, paused, running: 0, most, valid: Vec::new() }
    }

    /// Adds a packet of this length, or drops it if its sender has no room: the protocol sends it again. The connection is paused
    /// then. That of a member is paused earlier, so that a correct one loses nothing.
    pub(super) fn offer(
        &mut self,
        io: &mut Io,
        (connection, from): (ConnectionId, Speaker),
        packet: Packet,
        length: usize,
    ) {
        let (bytes, packets) = quota(from);
        let (taken, weight) =
            (self.taken.entry(from).or_default(), length.clamp(bytes / packets, bytes));
        let has_room = *taken + weight <= bytes;
        if has_room && self.queues.add(from, (packet, weight), packets).is_ok() {
            *taken += weight;
        }
        if !has_room || matches!(from, Speaker::Member(_)) && *taken > bytes / 2 {
            let paused = self.paused.entry(from).or_default();
            if !paused.contains(&connection) {
                paused.retain(|it| io.knows(*it));
                paused.push(connection);
                io.tell(connection, Told::Pause);
            }
        }
    }

    /// Begins as many jobs as may run. A few small packets are checked at once, because a job would cost about as much.
    pub(super) fn run(&mut self, io: &mut Io) {
        if io.disks.council.waiting.len() >= TASKS {
            return;
        }
        if self.queues.are_few(&is_small) {
            let mut senders = self.queues.next(1);
            let jobs = self.queues.jobs_of(&mut senders, &is_small);
            self.finish(io, checked(&self.verifier, jobs, senders, Vec::new()));
        }
        while self.running < self.most && self.queues.has_line() {
            // Small packets cost least in one batch. Beside a large one the jobs share the line, so that it delays few senders.
            let mut senders =
                self.queues.next(if self.queues.are_small(&is_small) { 1 } else { self.most });
            let jobs = self.queues.jobs_of(&mut senders, &is_small);
            self.begin(io, jobs, senders, Vec::new());
        }
    }

    fn begin(
        &mut self,
        io: &mut Io,
        jobs: Vec<Waiting>,
        senders: Vec<Speaker>,
        forgers: Vec<Speaker>,
    ) {
        self.running += 1;
        let verifier = Arc::clone(&self.verifier);
        io.run(move || {
            Happened::Verified(Box::new(checked::<S>(&verifier, jobs, senders, forgers)))
        });
    }

    /// Takes the result of a job.
    pub(super) fn take(&mut self, io: &mut Io, result: Box<dyn Any + Send>) {
        // A job can outlast a change of the members.
        if let Ok(checked) = result.downcast::<Checked<S>>()
            && checked.group == self.verifier.scope().group
        {
            self.running -= 1;
            self.finish(io, *checked);
        }
    }

    fn finish(&mut self, io: &mut Io, checked: Checked<S>) {
        let Checked { mut valid, freed, senders, forgers, rest, .. } = checked;
        self.valid.append(&mut valid);
        for (from, weight) in freed {
            let left = self.taken.remove(&from).unwrap_or(0).saturating_sub(weight);
            self.taken.extend((left > 0).then_some((from, left)));
            let kind = match from {
                Speaker::Member(_) if left > FROM_MEMBER.0 / 2 => continue,
                Speaker::Member(_) => Kind::Member,
                Speaker::Client(_) => Kind::Request,
            };
            let paused = self.paused.remove(&from).into_iter().flatten();
            paused.for_each(|it| io.tell(it, Told::Expect(kind, Some(self.group))));
        }
        match rest {
            Some(large) => self.begin(io, vec![large], senders, forgers),
            None => self.queues.finish(senders, forgers),
        }
    }

    /// The packets that were found valid since the last call.
    pub(super) fn take_valid(&mut self) -> Vec<Valid<S>> {
        mem::take(&mut self.valid)
    }
}

fn checked<S: Service>(
    verifier: &Verifier,
    mut jobs: Vec<Waiting>,
    senders: Vec<Speaker>,
    mut forgers: Vec<Speaker>,
) -> Checked<S> {
    let has_others = jobs.len() > 1;
    let rest = jobs.pop_if(|it| has_others && !is_small(&it.1));
    let (freed, packets): (Vec<_>, _) =
        jobs.into_iter().map(|(from, (packet, weight))| ((from, weight), packet)).unzip();
    let mut valid = Vec::new();
    for (&(from, _), heard) in freed.iter().zip(check::<S>(verifier, packets)) {
        match heard {
            Ok(heard) => valid.push((from.slot(), heard)),
            Err(Rejected::Forged(_)) => forgers.push(from),
            Err(_) => {}
        }
    }
    Checked { group: verifier.scope().group, valid, freed, senders, forgers, rest }
}
