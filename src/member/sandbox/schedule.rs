//! Lets bytes choose the requests and the faults of a group. The simulator draws them from a seed, and a fuzzer makes them itself.

use super::watch::{Finding, Note, Observer, Watch};
use super::{CLIENTS, CommandOf, Disk, Faults, Fuse, Sandbox, SandboxKeys};
use crate::id::NodeId;
use crate::limits::{Limits, SERVER};
use crate::machine::Machine;
use crate::member::client::{self, Outcome, Request};
use crate::member::hybrid::liar::Liar;
use crate::member::mode::MERGES;
use crate::member::{Input, Member, Mode, Status};
use crate::quorum;
use crate::rng::Rng;
use crate::state_machine::Position;
use crate::time::Span;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;

const OPERATOR: usize = CLIENTS - 1;
/// No node joins once there are so many hosts.
const HOSTS: usize = 12;

/// The group of a schedule.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// Chooses the limits, the liars, and the fate of each datagram.
    pub seed: u64,
    /// The group never has fewer members.
    pub founders: usize,
    /// How many of them lie.
    pub liars: usize,
    /// The most bytes of a frame.
    pub frame: usize,
}

/// A group with its clients, its operator and its faults.
pub struct Schedule<'a, M: Mode> {
    pub(super) group: Sandbox<M>,
    pub(super) observer: &'a mut dyn Observer<M::State>,
    pub(super) watch: Watch,
    /// The members as the operator knows them.
    pub(super) members: BTreeSet<NodeId>,
    /// The node that the operator removes if it is one of them, and adds otherwise.
    pub(super) change: Option<NodeId>,
    /// How many commands have had an effect and an answer.
    pub(super) answered: u64,
    /// The clients whose contacts are outdated.
    outdated: BTreeSet<usize>,
    applied: BTreeMap<NodeId, Position>,
}

#[expect(clippy::missing_errors_doc, reason = "each is a violated guarantee")]
impl<'a, M: Mode<Keys: SandboxKeys>> Schedule<'a, M> {
    /// Founds the group, with a small log.
    pub fn new(
        setup: Setup,
        state: M::State,
        observer: &'a mut dyn Observer<M::State>,
    ) -> Result<Self, Finding> {
        let mut rng = Rng::new(setup.seed);
        let limits = Limits {
            runs: 32,
            batch: 2 << rng.below(3),
            chunk: 64 << rng.below(5),
            sessions: 4 << rng.below(4),
            ..SERVER
        };
        let least = if Self::is_hybrid() { limits.entries_for_group() } else { 16 };
        let limits = Limits { entries: least << rng.below(3), ..limits };
        let config = Sandbox::<M>::config(setup.founders as u64)
            .with_limits(limits)
            .with_frame_size(setup.frame);
        let mut group =
            Sandbox::new(&config, state, rng.draw()).map_err(|it| ("M6", it.to_string()))?;
        group.notes = Some(Vec::new());
        let members = config.founders.iter().map(|it| it.id).collect();
        let (watch, outdated, applied) = Default::default();
        let mut it =
            Self { group, observer, watch, members, change: None, answered: 0, outdated, applied };
        // The first founders are the first primaries.
        let first = rng.below(3).try_into().unwrap_or(0);
        for node in config
            .founders
            .iter()
            .cycle()
            .skip(first)
            .take(setup.liars.min(setup.founders))
            .map(|it| it.id)
        {
            it.note(node, &Note::Lies)?;
            if rng.below(2) == 0 {
                let _ = it.group.add_host(node, Disk::default());
                it.note(node, &Note::Did("twins"))?;
            }
            for host in it.group.hosts.iter_mut().filter(|it| it.node == node) {
                host.liar = Liar::new(&config, node, rng.draw());
            }
        }
        Ok(it)
    }

    /// Performs an action for each two bytes. Then the faults end, and the group must recover.
    pub fn run(mut self, bytes: &[u8]) -> Result<(), Finding> {
        bytes.as_chunks().0.iter().try_for_each(|it| self.act(*it))?;
        self.heal()
    }

    pub(super) fn is_hybrid() -> bool {
        M::Keys::of(0).is_some()
    }

    pub(super) fn node_at(&self, at: usize) -> NodeId {
        self.group.hosts.get(at).map_or(NodeId::ZERO, |it| it.node)
    }

    /// The correct members, or `None` for each that is down.
    pub(super) fn correct(&self) -> impl Iterator<Item = Option<&Member<M>>> {
        self.group
            .hosts
            .iter()
            .filter(|it| self.is_correct_member(it.node))
            .map(|it| it.member.as_ref())
    }

    pub(super) fn is_correct_member(&self, node: NodeId) -> bool {
        self.members.contains(&node) && !self.watch.faulty.contains(&node)
    }

    pub(super) fn note(&mut self, node: NodeId, what: &Note<M::State>) -> Result<(), Finding> {
        self.observer.note(self.group.now.mono, node, what)?;
        self.watch.note(node, what)
    }

    pub(super) fn act(&mut self, [action, choice]: [u8; 2]) -> Result<(), Finding> {
        let at = usize::from(choice).checked_rem(self.group.hosts.len()).unwrap_or(0);
        let (node, user) = (self.node_at(at), usize::from(action) % OPERATOR);
        match action {
            0..60 => self.command(user, choice, Request::Normal, false)?,
            60..90 if Self::is_hybrid() => self.command(user, choice, Request::Critical, false)?,
            60..120 => self.command(user, choice, Request::Anyway, true)?,
            120..140 => {
                let number = self.group.rng.draw();
                self.note(node, &Note::Reading(number))?;
                let _ = self.group.step(at, Input::Read(number));
            }
            140..144 => {
                for nth in 0..choice / 2 {
                    self.command(usize::from(nth) % OPERATOR, nth, Request::Normal, false)?;
                    self.pass(Span::millis(3))?;
                }
            }
            144..146 if M::NUMBER & MERGES != 0 => {
                self.group.hosts.iter_mut().for_each(|it| it.sides = 1 << self.group.rng.below(4));
                self.pass(Span::secs(3))?;
                (0..OPERATOR).for_each(|it| self.renew(it));
            }
            186..192 => self.repeat_requests(choice),
            144..186 => self.pass(Span::millis(choice.into()))?,
            192..196 => self.pass(Span::millis(choice.into()).times(16))?,
            196..204 => self.renew(user),
            204..210 => self.plan_change(node)?,
            210..222 => self.start_all()?,
            _ => self.fault(action, choice, at)?,
        }
        self.operate(at)?;
        self.pass(Span::micros(choice.into()).times(16))
    }

    /// Copies of earlier requests arrive, in their order.
    fn repeat_requests(&mut self, choice: u8) {
        let Sandbox { requests, flights, now, .. } = &mut self.group;
        let first = requests.len().saturating_sub(usize::from(choice) << 1);
        flights
            .extend((0..64).map(|nth| (now.mono, nth)).zip(requests.iter().skip(first).cloned()));
    }

    fn fault(&mut self, action: u8, choice: u8, at: usize) -> Result<(), Finding> {
        let may_erase = self.may_erase();
        let Sandbox { hosts, rng, faults, .. } = &mut self.group;
        let Some(host) = hosts.get_mut(at) else { return Ok(()) };
        let node = host.node;
        let what = match action {
            ..230 => {
                hosts.iter_mut().for_each(|it| it.sides = 1);
                "partitions healed"
            }
            230..232 => {
                host.sides = 0;
                "members cut off"
            }
            232..235 => {
                // A host on two sides is a bridge.
                let sides = u64::from(choice % 3).saturating_add(2);
                hosts.iter_mut().for_each(|it| {
                    it.sides = rng.below(sides).saturating_add(1).try_into().unwrap_or(1);
                });
                "partitions"
            }
            235..239 => {
                let [lost, doubled, late] =
                    [150, 400, 150].map(|most| rng.below(most) >> rng.below(4));
                *faults = Faults { lost, doubled, late };
                "changes of the network's faults"
            }
            239..242 => {
                host.slowness = 1_000 << (choice >> 5);
                "changes of a disk's speed"
            }
            242..247 => {
                host.fuse = Some(Fuse::After(choice));
                return Ok(());
            }
            247 => {
                hosts.iter_mut().for_each(|it| it.fuse = Some(Fuse::Erasing(choice >> 6)));
                return Ok(());
            }
            248..251 => {
                self.start(at)?;
                "kills"
            }
            254 => {
                (0..hosts.len()).for_each(|at| self.group.crash(at));
                self.start_all()?;
                "power failures of all"
            }
            255 if may_erase => return self.erase(at),
            _ => {
                self.group.crash(at);
                "power failures"
            }
        };
        self.note(node, &Note::Did(what))
    }

    /// Whether the group tolerates another lost disk. With Raft alone, all members must have the first entries.
    fn may_erase(&self) -> bool {
        let (faulty, founders) = (self.watch.faulty.len(), self.group.config.founders.len());
        if Self::is_hybrid() {
            return faulty < quorum::liars(founders);
        }
        let is_founded = |it: &Member<M>| it.applied().entry.index.number() > 16;
        faulty < founders.saturating_sub(1) / 2
            && self.change.is_none()
            && self.correct().all(|it| it.is_some_and(is_founded))
    }

    pub(super) fn erase(&mut self, at: usize) -> Result<(), Finding> {
        self.note(self.node_at(at), &Note::Erased)?;
        self.group.hosts.get_mut(at).into_iter().for_each(|it| it.disk = Disk::default());
        self.start(at)
    }

    fn start(&mut self, at: usize) -> Result<(), Finding> {
        let result = self.group.start(at);
        self.note(self.node_at(at), &Note::Started(result))
    }

    pub(super) fn start_all(&mut self) -> Result<(), Finding> {
        for at in 0..self.group.hosts.len() {
            if self.group.hosts.get(at).is_some_and(|it| it.member.is_none()) {
                self.start(at)?;
            }
        }
        Ok(())
    }

    /// Starts a client anew, also in the middle of a request.
    pub(super) fn renew(&mut self, user: usize) {
        let timeout = Span::millis(500 << self.group.rng.below(4));
        if let (Ok(new), Some(it)) = (self.group.new_user(user), self.group.users.get_mut(user)) {
            it.client = new.client.with_timeout(timeout);
        }
    }

    fn is_idle(&self, user: usize) -> bool {
        self.group
            .users
            .get(user)
            .is_some_and(|it| it.client.deadline().is_none() && it.outcome.is_none())
    }

    pub(super) fn command(
        &mut self,
        user: usize,
        choice: u8,
        kind: fn(CommandOf<M>) -> Request<CommandOf<M>>,
        may_diverge: bool,
    ) -> Result<(), Finding> {
        let command = self.is_idle(user).then(|| self.observer.command(choice, may_diverge));
        command.flatten().map_or(Ok(()), |it| self.ask(user, kind(it)))
    }

    fn ask(&mut self, user: usize, request: Request<CommandOf<M>>) -> Result<(), Finding> {
        if self.outdated.remove(&user) {
            self.renew(user);
        }
        let result = self.group.step_user(user, client::Input::Ask(&request));
        result.map_or(Ok(()), |()| self.note(NodeId::ZERO, &Note::Asked(user, request)))
    }

    /// Begins to remove this node, or to add one. The operator waits until the last new member takes part.
    fn plan_change(&mut self, node: NodeId) -> Result<(), Finding> {
        if self.change.is_some()
            || !self.correct().last().flatten().is_some_and(|it| it.status() == Status::Running)
        {
            return Ok(());
        }
        if self.members.len() > self.group.config.founders.len() && self.members.contains(&node) {
            self.change = Some(node);
            self.note(node, &Note::Dismissed)?;
        } else if self.group.hosts.len() < HOSTS {
            let new = self.group.hosts.iter().map(|it| it.node).fold(node, NodeId::max);
            let new = *self.change.insert(NodeId::new(new.number().saturating_add(1)));
            let result = self.group.add_host(new, Disk::default()).map(drop);
            self.note(new, &Note::Started(result))?;
        }
        Ok(())
    }

    /// Repeats the change that is under way. With Raft alone, a node joins by itself, and the host `at` is asked for a removal.
    pub(super) fn operate(&mut self, at: usize) -> Result<(), Finding> {
        let Some(node) = self.change.filter(|_| self.is_idle(OPERATOR)) else { return Ok(()) };
        match (Sandbox::<M>::node(node.number()).key, self.members.contains(&node)) {
            (Some(key), false) => self.ask(OPERATOR, Request::Add(node, key)),
            (Some(_), true) => self.ask(OPERATOR, Request::Remove(node)),
            (None, was_member) => {
                if was_member {
                    let _ = self.group.step(at, Input::Remove(node));
                }
                let knows = |it: &Member<M>| {
                    it.own.node == node || it.voters().any(|it| it == node) != was_member
                };
                if self.correct().all(|it| it.is_some_and(knows)) {
                    self.end_change()
                } else {
                    Ok(())
                }
            }
        }
    }

    fn end_change(&mut self) -> Result<(), Finding> {
        let Some(node) = self.change.take() else { return Ok(()) };
        let is_new = !self.members.remove(&node) && self.members.insert(node);
        let contacts = self.members.iter().map(|it| Sandbox::<M>::node(it.number()));
        self.group.config = self.group.config.clone().with_contacts(contacts);
        self.outdated.extend(0..CLIENTS);
        self.note(node, &Note::Did(if is_new { "members added" } else { "members removed" }))
    }

    /// Lets time pass, and shows the observer all that happens.
    pub(super) fn pass(&mut self, time: Span) -> Result<(), Finding> {
        let end = self.group.now.mono.after(time);
        while self.group.now.mono < end {
            self.group.advance(end);
            for (at, note) in self.group.notes.replace(Vec::new()).unwrap_or_default() {
                self.note(self.node_at(at), &note)?;
                self.inspect(at)?;
            }
            for user in 0..CLIENTS {
                let Some(outcome) = self.group.users.get_mut(user).and_then(|it| it.outcome.take())
                else {
                    continue;
                };
                match outcome {
                    Outcome::Changed if user == OPERATOR => self.end_change()?,
                    Outcome::Done(_) | Outcome::ResponseTooLong => {
                        self.answered = self.answered.saturating_add(1);
                    }
                    _ => {}
                }
                let by = self.group.heard.get(&user).map_or(NodeId::ZERO, |at| self.node_at(*at));
                self.note(by, &Note::Ended(user, outcome))?;
            }
        }
        Ok(())
    }

    /// Looks at a host after a step.
    fn inspect(&mut self, at: usize) -> Result<(), Finding> {
        let Some(host) = self.group.hosts.get_mut(at) else { return Ok(()) };
        match (&host.member, host.node) {
            (Some(it), node)
                if !self.watch.faulty.contains(&node)
                    && self.applied.insert(node, it.applied()) != Some(it.applied()) =>
            {
                self.observer.applied(node, it.applied(), it.state())
            }
            (None, node) if host.fuse.take().is_some() => {
                // Often it dies again while it starts.
                let [again, outputs, power, ..] = self.group.rng.draw().to_le_bytes();
                host.fuse = (again < 128).then_some(Fuse::After(outputs % 8));
                if power < 128 {
                    self.group.crash(at);
                }
                self.note(node, &Note::Did("crashes between two outputs"))?;
                self.start(at)
            }
            _ => Ok(()),
        }
    }
}
