//! Has the signatures of packets checked, in jobs. Each sender has a quota for the packets that wait, so one that floods a member
//! takes no memory from the others.

use super::Io;
use super::io::{ConnectionId, Happened, Told};
use crate::group::council::{Heard, Packet, check};
use crate::service::Service;
use crate::signing::queues::Queues;
use crate::signing::{Rejected, Speaker, Verifier};
use crate::sorted::SortedMap;
use crate::wire::frame::Kind;
use quorate::id::{GroupId, Slot};
use quorate::quorum;
use std::any::Any;
use std::marker::PhantomData;
use std::mem;
use std::sync::Arc;

/// While so many tasks wait for the council's disk, nothing is checked. Otherwise they would grow without bound while the other members
/// are faster than this disk.
const TASKS: usize = 256;

/// Checks the packets of one council, or of many.
pub(super) trait Checker: Clone + Send + 'static {
    type Packet: Send + 'static;
    type Valid: Send + 'static;

    /// How many bytes from one member may wait, and how many packets, however short they are. The largest frame fits.
    const FROM_MEMBER: (usize, usize);
    /// The same for a client.
    const FROM_CLIENT: (usize, usize);

    /// Whether a packet has so few signatures that it is checked in a batch with others.
    fn is_small(packet: &Self::Packet) -> bool;

    /// A job can outlast a change of the members. Its result counts only if this number is still the same.
    fn council(&self) -> GroupId;

    fn check(
        &self,
        packets: Vec<Self::Packet>,
    ) -> impl Iterator<Item = Result<Self::Valid, Rejected>>;
}

/// The checker of one council, which runs `S`.
pub(super) struct OneCouncil<S>(Arc<Verifier>, PhantomData<fn() -> S>);

impl<S> OneCouncil<S> {
    pub(super) const fn new(verifier: Arc<Verifier>) -> Self {
        Self(verifier, PhantomData)
    }
}

impl<S> Clone for OneCouncil<S> {
    fn clone(&self) -> Self {
        Self::new(Arc::clone(&self.0))
    }
}

impl<S: Service> Checker for OneCouncil<S> {
    type Packet = Packet;
    type Valid = Heard<S>;

    const FROM_MEMBER: (usize, usize) = (32 << 20, 1_024);
    /// It sends one request at a time, and an answer can be much work.
    const FROM_CLIENT: (usize, usize) = (64 << 10, 4);

    fn is_small(packet: &Packet) -> bool {
        packet.is_small()
    }

    fn council(&self) -> GroupId {
        self.0.scope().group
    }

    fn check(&self, packets: Vec<Packet>) -> impl Iterator<Item = Result<Heard<S>, Rejected>> {
        check(&self.0, packets)
    }
}

/// A packet with its sender, and with its part of the quota.
type Waiting<C> = (Speaker, (<C as Checker>::Packet, usize));

/// A packet with a valid signature, and its sender.
pub(super) type Valid<C> = (Slot, <C as Checker>::Valid);

/// The result of a job.
struct Checked<C: Checker> {
    /// The council whose keys have checked it.
    group: GroupId,
    valid: Vec<Valid<C>>,
    freed: Vec<(Speaker, usize)>,
    /// The senders of the batch, and those of them that have spoiled it.
    senders: Vec<Speaker>,
    forgers: Vec<Speaker>,
    /// The large packet that ends the batch. It may take long, so the small ones are passed on before it is checked.
    rest: Option<Waiting<C>>,
}

/// The packets that wait, and the jobs that run.
pub(super) struct Verification<C: Checker> {
    checker: C,
    group: GroupId,
    queues: Queues<Speaker, (C::Packet, usize)>,
    /// How much of its quota each sender has used. A new connection does not reset that.
    taken: SortedMap<Speaker, usize>,
    /// The connections that are not read until their senders have room again.
    paused: SortedMap<Speaker, Vec<ConnectionId>>,
    running: usize,
    /// A sender occupies one job at most. So with `f + 1`, one is free even if all lying members keep one busy.
    most: usize,
    pub(super) valid: Vec<Valid<C>>,
}

const fn quota<C: Checker>(of: Speaker) -> (usize, usize) {
    match of {
        Speaker::Member(_) => C::FROM_MEMBER,
        Speaker::Client(_) => C::FROM_CLIENT,
    }
}

fn is_small<C: Checker>(job: &(C::Packet, usize)) -> bool {
    C::is_small(&job.0)
}

impl<C: Checker> Verification<C> {
    pub(super) fn new(checker: C, group: GroupId, members: usize) -> Self {
        let (queues, taken, paused) = Default::default();
        let most = quorum::liars(members) + 1;
        Self { checker, group, queues, taken, paused, running: 0, most, valid: Vec::new() }
    }

    /// From now on so many members send packets.
    pub(super) const fn resize(&mut self, members: usize) {
        self.most = quorum::liars(members) + 1;
    }

    /// Adds a packet of this length, or drops it if its sender has no room: the protocol sends it again. The connection is paused
    /// then. That of a member is paused earlier, so that a correct one loses nothing.
    pub(super) fn offer(
        &mut self,
        io: &mut Io,
        (connection, from): (ConnectionId, Speaker),
        packet: C::Packet,
        length: usize,
    ) {
        let (bytes, packets) = quota::<C>(from);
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
        if self.queues.are_few(&is_small::<C>) {
            let mut senders = self.queues.next(1);
            let jobs = self.queues.jobs_of(&mut senders, &is_small::<C>);
            self.finish(io, checked(&self.checker, jobs, senders, Vec::new()));
        }
        while self.running < self.most && self.queues.has_line() {
            // Small packets cost least in one batch. Beside a large one the jobs share the line, so that it delays few senders.
            let mut senders =
                self.queues.next(if self.queues.are_small(&is_small::<C>) { 1 } else { self.most });
            let jobs = self.queues.jobs_of(&mut senders, &is_small::<C>);
            self.begin(io, jobs, senders, Vec::new());
        }
    }

    fn begin(
        &mut self,
        io: &mut Io,
        jobs: Vec<Waiting<C>>,
        senders: Vec<Speaker>,
        forgers: Vec<Speaker>,
    ) {
        self.running += 1;
        let checker = self.checker.clone();
        io.run(move || Happened::Verified(Box::new(checked(&checker, jobs, senders, forgers))));
    }

    /// Takes the result of a job.
    pub(super) fn take(&mut self, io: &mut Io, result: Box<dyn Any + Send>) {
        if let Ok(checked) = result.downcast::<Checked<C>>()
            && checked.group == self.checker.council()
        {
            self.running -= 1;
            self.finish(io, *checked);
        }
    }

    fn finish(&mut self, io: &mut Io, checked: Checked<C>) {
        let Checked { mut valid, freed, senders, forgers, rest, .. } = checked;
        self.valid.append(&mut valid);
        for (from, weight) in freed {
            let left = self.taken.remove(&from).unwrap_or(0).saturating_sub(weight);
            self.taken.extend((left > 0).then_some((from, left)));
            let kind = match from {
                Speaker::Member(_) if left > C::FROM_MEMBER.0 / 2 => continue,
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

    /// The senders whose connections are not read at present.
    pub(super) fn paused(&self) -> impl Iterator<Item = Speaker> {
        self.paused.keys().copied()
    }

    /// The packets that were found valid since the last call.
    pub(super) fn take_valid(&mut self) -> Vec<Valid<C>> {
        mem::take(&mut self.valid)
    }
}

fn checked<C: Checker>(
    checker: &C,
    mut jobs: Vec<Waiting<C>>,
    senders: Vec<Speaker>,
    mut forgers: Vec<Speaker>,
) -> Checked<C> {
    let has_others = jobs.len() > 1;
    let rest = jobs.pop_if(|it| has_others && !is_small::<C>(&it.1));
    let (freed, packets): (Vec<_>, _) =
        jobs.into_iter().map(|(from, (packet, weight))| ((from, weight), packet)).unzip();
    let mut valid = Vec::new();
    for (&(from, _), heard) in freed.iter().zip(checker.check(packets)) {
        match heard {
            Ok(heard) => valid.push((from.slot(), heard)),
            Err(Rejected::Forged(_)) => forgers.push(from),
            Err(_) => {}
        }
    }
    Checked { group: checker.council(), valid, freed, senders, forgers, rest }
}
