//! Lets bytes choose the requests and the faults of a group. The simulator draws them from a seed, and a fuzzer makes them itself.

mod action;
mod clients;
mod clocks;
mod faults;
#[cfg(feature = "__simulator")]
mod garbage;
mod healing;
#[cfg(feature = "__simulator")]
mod liars;
mod operator;
mod proposals;
#[cfg(feature = "alloc")]
mod restores;
mod watch;

pub use action::Action;
pub use watch::{Finding, Note, Observer, Purpose, Watch};

use super::{CLIENTS, Clock, Conditions, Disk, Family, Fuse, Host, Sandbox, SandboxKeys};
use crate::id::NodeId;
use crate::limits::{IS_INLINE, Limits, MOST};
use crate::member::client::{Outcome, Request};
use crate::member::{Input, Member, Mode, Status};
use crate::rng::Rng;
use crate::state_machine::Position;
use crate::time::Span;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use clocks::Trouble;
use operator::Operator;

/// The place of the operator among the users.
const OPERATOR: usize = CLIENTS - 1;

/// The group of a schedule.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    /// Chooses the limits, the liars, and the fate of each datagram.
    pub seed: u64,
    /// Without [`Family::Changes`] the group never has fewer members.
    pub founders: usize,
    /// The most bytes of a frame.
    pub frame: usize,
    /// The most bytes of a snapshot.
    pub snapshot: usize,
    /// The families of faults, the links and the processors.
    pub conditions: Conditions,
    /// See [`Sandbox::select_release`].
    pub select_release: fn(u32),
}

impl Setup {
    /// A group on a local network, with the usual faults.
    #[must_use]
    pub const fn new(seed: u64, founders: usize, frame: usize) -> Self {
        let conditions = Conditions::LOCAL;
        Self { seed, founders, frame, snapshot: MOST.snapshot, conditions, select_release: |_| {} }
    }

    /// Whether the group is founded [for boards](crate::member::Config::for_boards). Without an allocator, every second seed is.
    #[must_use]
    pub const fn is_for_boards(&self) -> bool {
        IS_INLINE && self.seed % 2 == 1
    }

    /// Small limits, so that a short run reaches them.
    fn limits(&self, is_hybrid: bool, rng: &mut Rng) -> Limits {
        let mut limits = Limits {
            runs: 32,
            batch: 2 << rng.below(3),
            chunk: 64 << rng.below(5),
            sessions: 4 << rng.below(4),
            snapshot: self.snapshot,
            ..MOST
        };
        if IS_INLINE {
            limits.members = 5;
        } else if self.conditions.families.has(Family::Changes) {
            limits.members = self.founders.max(4).saturating_add(1 << rng.below(3) >> 1);
        }
        limits = limits.within();
        let least = if is_hybrid { limits.entries_for_group() } else { 16 };
        Limits { entries: least << rng.below(3), ..limits }.within()
    }
}

/// A group with its clients, its operator and its faults.
pub struct Schedule<'a, M: Mode> {
    group: Sandbox<M>,
    conditions: Conditions,
    observer: &'a mut dyn Observer<M::State>,
    watch: Watch,
    operator: Operator,
    /// The nodes that are switched off for good.
    gone: BTreeSet<NodeId>,
    /// How many commands have had an effect and an answer.
    answered: u64,
    /// The clients whose contacts are outdated.
    outdated: BTreeSet<usize>,
    applied: BTreeMap<NodeId, Position>,
    has_been_quiet: bool,
    trouble: Trouble,
}

#[expect(clippy::missing_errors_doc, reason = "each is a violated guarantee")]
impl<'a, M: Mode<Keys: SandboxKeys>> Schedule<'a, M> {
    /// Founds the group.
    pub fn new(
        setup: Setup,
        state: M::State,
        observer: &'a mut dyn Observer<M::State>,
    ) -> Result<Self, Finding> {
        let mut rng = Rng::new(setup.seed);
        let mut config = Sandbox::<M>::config(setup.founders as u64)
            .with_limits(setup.limits(Self::is_hybrid(), &mut rng))
            .with_frame_size(setup.frame)
            .with_election_timeout(setup.conditions.timeout);
        // The act believes every founder, and liars come later.
        let may_act = setup.conditions.families.has(Family::Changes) && !Self::is_hybrid();
        if may_act && rng.below(2) == 0 {
            config = config.with_explicit_founding();
        }
        if !Self::is_hybrid() && rng.below(3) == 0 {
            config = config.with_read_lease(Clock::MOST_DRIFT);
        }
        config.is_for_boards = setup.is_for_boards();
        config.reports_applied = !IS_INLINE && rng.below(2) == 0;
        #[cfg(feature = "alloc")]
        if Rng::new(!setup.seed).below(2) == 0 {
            config = Sandbox::<M>::scaled_down(config);
        }
        let mut group =
            Sandbox::new(&config, state, rng.draw()).map_err(|it| ("M6", it.to_string()))?;
        group.notes = Some(Vec::new());
        group.requests = Some(Vec::new());
        group.select_release = setup.select_release;
        group.client_link = setup.conditions.client_link;
        group.hosts.clear();
        let mut it = Self {
            group,
            conditions: setup.conditions,
            observer,
            watch: Watch::default(),
            operator: Operator::new(&config),
            gone: BTreeSet::new(),
            answered: 0,
            outdated: BTreeSet::new(),
            applied: BTreeMap::new(),
            has_been_quiet: false,
            trouble: Trouble::draw(&mut rng),
        };
        for founder in config.founders.iter() {
            it.add_host(founder.id)?;
        }
        if config.founds_explicitly {
            it.found()?;
        }
        Ok(it)
    }

    /// Performs an action for each two bytes. Then the faults end, and the group must recover.
    pub fn run(mut self, bytes: &[u8]) -> Result<(), Finding> {
        bytes.as_chunks().0.iter().try_for_each(|it| self.act(*it))?;
        self.heal()
    }

    fn is_hybrid() -> bool {
        M::Keys::of(0).is_some()
    }

    const fn has(&self, family: Family) -> bool {
        self.conditions.families.has(family)
    }

    /// The time that stands for so many milliseconds with the default election timeout.
    const fn millis(&self, millis: u64) -> Span {
        self.conditions.timeout.times(millis).divided(Conditions::LOCAL.timeout.as_millis())
    }

    /// Starts a new computer, with a link, clocks and a processor of this run.
    fn add_host(&mut self, node: NodeId) -> Result<usize, Finding> {
        let mut host = Host::new(node, Disk::default());
        host.link = self.conditions.any_link(&mut self.group.rng);
        host.clock = Clock::draw(&mut self.group.rng, self.group.now);
        host.processor = self.conditions.processor;
        #[cfg(feature = "alloc")]
        if self.group.config.is_scaled_down {
            host.encoder = super::Encoder::draw(&mut self.group.rng, self.conditions.timeout);
        }
        if self.has(Family::Releases) {
            host.release = 1;
            self.note(node, &Note::Release(1))?;
        }
        let at = self.group.hosts.len();
        self.group.hosts.push(host);
        self.set_first_clock(at)?;
        self.start(at).map(|()| at)
    }

    /// The correct members, or `None` for each that is down.
    fn correct(&self) -> impl Iterator<Item = Option<&Member<M>>> {
        let hosts = self.group.hosts.iter().filter(|it| self.is_correct_member(it.node));
        hosts.map(|it| it.member.as_ref())
    }

    fn is_correct_member(&self, node: NodeId) -> bool {
        self.operator.members.contains(&node) && !self.watch.faulty.contains(&node)
    }

    fn note(&mut self, node: NodeId, what: &Note<M::State>) -> Result<(), Finding> {
        self.observer.note(self.group.now.mono, node, what)?;
        self.watch.note(node, what)
    }

    fn act(&mut self, [byte, choice]: [u8; 2]) -> Result<(), Finding> {
        let at = usize::from(choice).checked_rem(self.group.hosts.len()).unwrap_or(0);
        let user = usize::from(byte) % OPERATOR;
        let number = u64::from(choice);
        match Action::of(byte) {
            action if action.family().is_some_and(|it| !self.has(it)) => {
                self.pass(self.millis(number))?;
            }
            // Only a client that asks for the lease notices that it has ended early.
            Action::Normal | Action::Critical if self.has(Family::WallClocks) && byte % 3 > 0 => {
                self.contend(usize::from(byte / 3) % OPERATOR, choice)?;
            }
            Action::Normal => self.command(user, Purpose::Any, choice, Request::Normal)?,
            Action::Critical if Self::is_hybrid() => {
                self.command(user, Purpose::Any, choice, Request::Critical)?;
            }
            Action::Critical | Action::Anyway => {
                self.command(user, Purpose::Mergeable, choice, Request::Anyway)?;
            }
            Action::Acquire => self.contend(user, choice)?,
            Action::Burst => self.burst(choice)?,
            Action::Read => {
                let number = self.group.rng.draw();
                self.note(self.group.node_at(at), &Note::Reading(number))?;
                let _ = self.group.step(at, Input::Read(number));
                #[cfg(feature = "alloc")]
                if choice >= 224 {
                    let _ = self.group.step(at, Input::Backup);
                }
            }
            Action::Query => self.query(user, choice)?,
            Action::Propose => self.propose(at, choice)?,
            Action::Transfer => self.transfer(at)?,
            Action::RenewClient => self.renew(user),
            Action::Wait => self.pass(self.millis(number))?,
            Action::WaitLong => self.pass(self.millis(number).times(16))?,
            Action::Quiet => self.be_quiet()?,
            Action::StartAll => self.start_all()?,
            Action::Change => self.plan_change(self.group.node_at(at))?,
            Action::RiskyChange => self.plan_risky_change(at, choice)?,
            Action::RepeatRequests => self.repeat_requests(choice),
            Action::NewCommand => {
                self.command(user, Purpose::SecondRelease, choice, Self::any_class(choice))?;
            }
            Action::Grow => self.grow(choice)?,
            fault => self.fault(fault, choice, at)?,
        }
        self.operate(at)?;
        self.pass(self.millis(number).times(16).divided(1_000))
    }

    fn be_quiet(&mut self) -> Result<(), Finding> {
        if core::mem::replace(&mut self.has_been_quiet, true) {
            return Ok(());
        }
        let timeouts = super::scaled(&mut self.group.rng, 16, 1_000);
        self.note(NodeId::ZERO, &Note::Did("quiet times"))?;
        self.pass(self.conditions.timeout.times(timeouts))
    }

    /// Lets time pass, and shows the observer all that happens.
    fn pass(&mut self, time: Span) -> Result<(), Finding> {
        let end = self.group.now.mono.after(time);
        while self.group.now.mono < end {
            self.group.next_moment(end);
            self.observe()?;
            while self.group.take_turn() {
                self.observe()?;
            }
            self.take_outcomes()?;
        }
        Ok(())
    }

    fn observe(&mut self) -> Result<(), Finding> {
        let Some(notes) = self.group.notes.as_mut().filter(|it| !it.is_empty()) else {
            return Ok(());
        };
        let notes = core::mem::take(notes);
        notes.iter().try_for_each(|(at, note)| self.note(self.group.node_at(*at), note))?;
        notes.iter().try_for_each(|(at, _)| self.inspect(*at))
    }

    fn take_outcomes(&mut self) -> Result<(), Finding> {
        for place in 0..CLIENTS {
            let Some(user) = self.group.users.get_mut(place) else { continue };
            let Some(outcome) = user.outcome.take() else { continue };
            let by = user.heard;
            if matches!(outcome, Outcome::Done(_) | Outcome::ResponseTooLong) {
                self.answered = self.answered.saturating_add(1);
            }
            self.note(by, &Note::Ended(place, outcome.clone()))?;
            if place == OPERATOR {
                self.hear_council(&outcome)?;
            }
        }
        Ok(())
    }

    /// Looks at a host after a step.
    fn inspect(&mut self, at: usize) -> Result<(), Finding> {
        let Some(host) = self.group.hosts.get_mut(at) else { return Ok(()) };
        let node = host.node;
        if let Some(member) = &host.member {
            let is_judged = !self.watch.faulty.contains(&node)
                && !matches!(member.status(), Status::Stopped(_))
                && !member.journal.is_closing();
            if is_judged && self.applied.insert(node, member.applied()) != Some(member.applied()) {
                let founders = self.group.config.founders.iter().map(|it| it.id);
                self.watch.check_version(node, member.group_version(), founders)?;
                return self.observer.applied(node, member.applied(), member.state());
            }
        } else if host.fuse.take().is_some() {
            // Often it dies again while it starts.
            let [again, outputs, power, ..] = self.group.rng.draw().to_le_bytes();
            host.fuse = (again < 128).then_some(Fuse::After(outputs % 8));
            if power < 128 {
                self.lose_power(at);
            }
            self.note(node, &Note::Did("crashes between two outputs"))?;
            self.start(at)?;
        }
        Ok(())
    }
}
