//! The group of a run: shipped members in a [`Sandbox`], what happens to their computers, and their operator.

use super::coverage::{Limit, Mark};
use super::faults::Ambush;
use super::oracle::{Oracle, Taker};
use super::settings::Settings;
use super::traced::{Made, Traced};
use super::users::Users;
use super::workload;
use crate::choices::Choices;
use crate::swarm::oracle::{Verdict, Violation};
use crate::world::write_line;
use quorate::__private::sandbox::{Disk, Faults, Inside, Route, Sandbox, Setting, Tap, Watch};
use quorate::crdt::{Actor, VersionVector};
use quorate::group::Mergeable;
use quorate::id::{Index, NodeId};
use quorate::limits::{Limits, SERVER};
use quorate::member::{self, Input, Merging, Node, Raft, RecoverError, Start};
use quorate::time::Span;

pub(super) type Mode = Merging<Raft<Traced>>;
pub(super) type Member = member::Member<Mode>;

/// The most microseconds by which a wall clock is off while it has no fault.
pub(super) const SKEW: i64 = 50_000;

/// What a run remembers of a host. A node that replaces another one gets the same host.
#[derive(Default)]
pub(super) struct Seat {
    /// How many processes have started there.
    pub(super) boot: u64,
    /// What the present process has shown after its last step.
    pub(super) last: Last,
    /// How far its wall clock is ahead, in microseconds.
    pub(super) ahead: i64,
    /// How far that clock is ahead for the next request without a quorum.
    pub(super) ahead_once: Option<i64>,
    /// Until then its disk confirms no sync, in microseconds.
    pub(super) hangs_until: u64,
    pub(super) tap: Tap,
}

/// What a process has shown after a step. A process that is killed in its next step shows nothing more.
#[derive(Clone, Copy, Default)]
pub(super) struct Last {
    pub(super) actor: Option<Actor>,
    pub(super) applied: Index,
    pub(super) leads: bool,
    pub(super) is_degraded: bool,
}

/// A node that has lost its disk, and the one that joins in its place.
#[derive(Clone, Copy, Debug)]
pub(super) struct Replacement {
    lost: NodeId,
    new: NodeId,
}

pub(super) struct Site {
    pub(super) settings: Settings,
    pub(super) rng: Choices,
    pub(super) sandbox: Sandbox<Mode>,
    pub(super) seats: Vec<Seat>,
    /// The most microseconds by which any wall clock has been ahead.
    pub(super) most_ahead: i64,
    pub(super) users: Users,
    pub(super) oracle: Oracle,
    pub(super) watch: Watch,
    pub(super) ambush: Option<Ambush>,
    pub(super) replacement: Option<Replacement>,
    /// How many steps the members have taken, and a hash of the datagrams that have arrived.
    pub(super) events: u64,
    pub(super) hash: u64,
    pub(super) story: Option<String>,
}

fn cannot_start(at: usize, error: RecoverError) -> Violation {
    Violation { oracle: "P1", what: format!("n{at} cannot start: {error}") }
}

impl Site {
    /// The computers of the founders, and their users. No member runs yet.
    pub(super) fn new(
        settings: Settings,
        mut rng: Choices,
        members: usize,
        with_log: bool,
    ) -> Self {
        // With no slot to spare, a new node gets that of the node that it replaces.
        let limits = Limits { members, entries: 128, runs: 32, batch: 8, sessions: 24, ..SERVER };
        let config = Sandbox::<Mode>::config(members as u64)
            .with_limits(limits)
            .with_degraded(settings.config());
        let first = Traced::new(settings.first_state(), settings);
        let mut sandbox = Sandbox::new(&config, first, rng.draw()).expect("a valid configuration");
        sandbox.notes = Some(Vec::new());
        sandbox.hosts.iter_mut().for_each(|it| it.kill());
        let mut site = Self {
            settings,
            rng,
            sandbox,
            seats: (0..members).map(|_| Seat::default()).collect(),
            users: Users::default(),
            most_ahead: 0,
            oracle: Oracle::new(settings),
            watch: Watch::default(),
            ambush: None,
            replacement: None,
            events: 0,
            hash: 0,
            story: with_log.then(String::new),
        };
        site.add_users();
        site.calm();
        for at in 0..members {
            let ahead = site.rng.below(2 * SKEW as u64) as i64 - SKEW;
            site.set_clock(at, ahead);
        }
        site
    }

    /// Founds the group. That needs all founders, so no fault comes before it.
    pub(super) fn found(&mut self) -> Verdict {
        let settings = self.settings;
        self.log(|| format!("{settings:?}"));
        // Former members have had two further slots, one after the other.
        for since in 1..=settings.former {
            let command = workload::change(&mut self.rng, settings);
            let actor = since << 8 | (30 + since % 2);
            let made = Made::alone(&mut self.sandbox.state.data, actor, since, &command);
            self.oracle.made(self.users.next_request(), Taker::Log, &made, since)?;
        }
        self.require_recovery(false)?;
        self.run(100_000)
    }

    /// The true time in microseconds.
    pub(super) fn now(&self) -> u64 {
        self.sandbox.now.mono.as_micros()
    }

    /// Adds a line to the event log, if there is one.
    pub(super) fn log(&mut self, line: impl FnOnce() -> String) {
        let now = self.now();
        if let Some(story) = &mut self.story {
            write_line(story, now, &line());
        }
    }

    pub(super) fn member(&self, at: usize) -> Option<&Member> {
        self.sandbox.hosts[at].member.as_ref()
    }

    /// The hosts whose members believe that they lead.
    pub(super) fn leaders(&self) -> impl Iterator<Item = usize> {
        (0..self.seats.len()).filter(|at| self.seats[*at].last.leads)
    }

    /// Ends the loss, the repetition and the long delays of datagrams and syncs.
    pub(super) fn calm(&mut self) {
        self.sandbox.faults = Faults::default();
        self.set_delays(1_500, 1_500);
    }

    /// Sets the most microseconds that a datagram and a sync take.
    pub(super) fn set_delays(&mut self, datagram: u64, sync: u64) {
        self.sandbox.jitter = Span::micros(datagram);
        self.sandbox.hosts.iter_mut().for_each(|it| it.sync_time = Span::micros(sync));
    }

    pub(super) fn set_clock(&mut self, at: usize, ahead: i64) {
        self.seats[at].ahead = ahead;
        self.most_ahead = self.most_ahead.max(ahead);
        self.sandbox.hosts[at].clock.set(Setting::Ahead(ahead), self.sandbox.now);
    }

    /// Puts a host, and the client that stays there, on a side of the network from 0 to 7.
    pub(super) fn set_side(&mut self, at: usize, side: u64) {
        self.sandbox.hosts[at].sides = 1 << side;
        self.cut_users_off();
    }

    /// Lets all hosts reach each other.
    pub(super) fn heal(&mut self) {
        self.sandbox.cuts.clear();
        self.sandbox.hosts.iter_mut().for_each(|it| it.sides = 1);
    }

    /// Starts a member from its files, unless it runs.
    pub(super) fn start(&mut self, at: usize) -> Verdict {
        if self.member(at).is_some() {
            return Ok(());
        }
        self.sandbox.start(at).map_err(|error| cannot_start(at, error))?;
        self.seats[at].boot += 1;
        let copy = self.member(at).and_then(Member::unmerged);
        let copy = copy.map(|it| it.data.document().seen().clone());
        if copy.is_some() {
            self.oracle.marks.reach(Limit::Restored);
        }
        self.oracle.started(at, copy.as_ref());
        self.log(|| format!("n{at} starts"));
        Ok(())
    }

    /// The changes in the copy with which a member would start after a power failure, at least.
    pub(super) fn stored(&self, at: usize) -> Result<Option<VersionVector>, Violation> {
        let sandbox = &self.sandbox;
        let start = Start::new(&sandbox.config, sandbox.node_at(at), sandbox.state.clone(), 0);
        let [first, second] = &sandbox.hosts[at].disk.durable;
        let member = Member::recover(sandbox.now, start, [first, second]);
        let member = member.map_err(|error| cannot_start(at, error))?;
        Ok(member.unmerged().map(|it| it.document().seen().clone()))
    }

    /// Cuts the power of a host whose member runs.
    pub(super) fn crash(&mut self, at: usize) -> Verdict {
        if self.member(at).is_some() { self.cut_power(at) } else { Ok(()) }
    }

    /// Cuts the power of a host. Some of the writes that wait for a sync may still become durable.
    pub(super) fn cut_power(&mut self, at: usize) -> Verdict {
        self.sandbox.crash(at);
        self.sandbox.hosts[at].fuse = None;
        if let Some(actor) = std::mem::take(&mut self.seats[at].last).actor {
            let stored = self.stored(at)?;
            self.oracle.crashed(actor, stored.as_ref());
        }
        self.oracle.marks.hit(Mark::Crash);
        self.log(|| format!("n{at} crashes"));
        Ok(())
    }

    /// A member loses its disk, and its host gets a new node. Returns `false` instead while the last replacement is not committed,
    /// because the group may need all other members until then.
    pub(super) fn lose_disk(&mut self, at: usize) -> Result<bool, Violation> {
        if self.replacement.is_some() {
            return Ok(false);
        }
        self.crash(at)?;
        let lost = self.sandbox.node_at(at);
        let newest = self.sandbox.hosts.iter().map(|it| it.node.number()).max().unwrap_or(0);
        let new = NodeId::new(newest + 1);
        self.replacement = Some(Replacement { lost, new });
        self.sandbox.hosts[at].node = new;
        self.sandbox.hosts[at].disk = Disk::default();
        // The sandbox would deliver these datagrams in the name of the new node.
        self.sandbox.flights.retain(|_, (route, _)| match *route {
            Route::Frame(from, to) => from != at && to != at,
            Route::Request(_, host) | Route::Answer(host, _) => host != at,
        });
        let contacts = self.sandbox.hosts.iter().map(|it| Node::new(it.node));
        self.sandbox.config = self.sandbox.config.clone().with_contacts(contacts);

        let mut others = Vec::new();
        for other in 0..self.seats.len() {
            others.extend(self.stored(other)?);
        }
        self.oracle.disk_lost(&others);
        self.oracle.marks.hit(Mark::DiskLost);
        self.log(|| format!("n{at} loses its disk, and node {new} replaces node {lost}"));
        self.start(at)?;
        Ok(true)
    }

    /// The operator asks the leaders to remove the node that has lost its disk. The new node joins by itself.
    pub(super) fn replace_member(&mut self) -> Verdict {
        let Some(Replacement { lost, new }) = self.replacement else { return Ok(()) };
        let has_joined = |member: &Member| {
            let raft = Inside::of(member).raft;
            let committed = raft.log().configuration_at(raft.commit());
            committed == raft.configuration()
                && committed.voters().len() == self.seats.len()
                && member.voters().any(|it| it == new)
        };
        if self.leaders().filter_map(|at| self.member(at)).any(has_joined) {
            self.replacement = None;
            self.oracle.marks.hit(Mark::Joined);
            self.log(|| format!("node {new} votes"));
            return Ok(());
        }
        for leader in self.leaders().collect::<Vec<_>>() {
            // A leader that has removed the node refuses this.
            self.sandbox.step(leader, Input::Remove(lost)).ok();
            self.check_step()?;
        }
        Ok(())
    }
}
