//! The options of a run: the size of the group, its limits, and how often each fault happens.
//!
//! The seed draws them. Each fault is present in some runs and absent in others, because a fault
//! that is always present hides the bugs that appear only without it (Groce et al., *Swarm
//! Testing*, ISSTA 2012).

use crate::swarm::hash::fold;
use crate::swarm::hosted::Setup;
use quorate::limits::{BOARD, Limits};
use quorate::membership::roster;
use quorate::rng::Rng;
use quorate::time::Span;
use std::fmt;

macro_rules! options {
    ($($(#[doc = $doc:literal])* $name:ident,)*) => {
        /// The options of a run. All times are in microseconds. An option that is called a rate is
        /// the mean time between two such faults; 0 means that the fault does not happen.
        #[derive(Clone, PartialEq, Eq, Debug, Default)]
        #[allow(missing_docs, reason = "options that belong together are described together")]
        pub struct Options { $($(#[doc = $doc])* pub $name: u64,)* }

        impl fmt::Display for Options {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let mut before = "";
                $(if self.$name > 0 {
                    let before = std::mem::replace(&mut before, " ");
                    write!(f, "{before}{}={}", stringify!($name), self.$name)?;
                })*
                Ok(())
            }
        }
    };
}

options! {
    /// The number of members, and how many of them do not belong to the group at first.
    members, spare,
    /// The number of clients.
    clients,
    /// The election timeout and the heartbeat interval.
    timeout, heartbeat,
    /// The limits of the group, as in [`Limits`].
    entries, runs, batch, window, sessions, snapshot, chunk, leases,
    /// The largest difference between the clocks of two members that the group tolerates.
    max_offset,
    /// The size of a log segment file, in bytes.
    segment,
    /// The mean time that a message takes, and that a disk operation takes.
    latency, disk,
    /// If not 0, messages take whole milliseconds, so that several events happen at the same
    /// moment.
    coarse,
    /// How many of a thousand messages are lost, duplicated, or delivered again much later; and how
    /// many messages between members are damaged. A request of a client is never delivered twice;
    /// `replayed` delays it instead.
    lost, twice, replayed, corrupted,
    /// The mean time between two operations of a client, or between two proposals if there are no
    /// clients.
    load,
    /// The number of registers, and of lease scopes.
    keys, scopes,
    /// How many percent of the clients' operations concern leases.
    leasing,
    /// How many of a million steps end with a crash of the member between two of the step's
    /// outputs.
    cut,
    /// How many of a thousand disk operations end with a power loss, a failed sync, or a full disk.
    power, unsynced, full,
    /// The rate of crashes of one member, and of power losses of all members.
    crash, outage,
    /// The rate of network faults: partitions into two halves, links that fail in one direction,
    /// isolated members, two halves that one member connects, links that fail again and again, slow
    /// links, and overlapping isolations of several members.
    partition, one_way, isolate, bridge, flap, clog, swizzle,
    /// The rate of pauses of a member's or a client's process.
    pause,
    /// The rate of disks that stop responding for a while.
    sick,
    /// The rate of changes to wall clocks, and to monotonic clocks.
    civil, monotonic,
    /// The rate of requests to step down, to transfer leadership, and to change the configuration.
    step_down, transfer, churn,
    /// If not 0, a joining member is given the list of founders.
    informed,
    /// The largest drift of monotonic clocks, in parts per million. If it is not 0, leaders serve
    /// reads by lease.
    drift,
    /// One more than the number of entries that a new voter may lack. 0 means no limit.
    gate,
    /// Whether idle groups quiesce, and the rate at which hosts suspect a leader to be dead.
    rests, doubt,
    /// The rate of ticks that come too early or too late.
    tick,
    /// How many percent of the crashes damage a bit of the disk, or destroy the disk.
    rot, lose,
    /// How many percent of the crashes leave an empty disk, from which the member restarts under
    /// its old identity. That breaks Raft, so no seed draws it: see `Plan::amnesia`.
    amnesia,
    /// How many members have a wall clock that may be wrong by more than `max_offset`, and how many
    /// have no wall clock.
    wild, clockless,
    /// If not 0, more than a minority of the disks may be destroyed.
    doom,
    /// For groups that keep a roster: the rate of changes to it, the wanted number of voters, the
    /// silence after which a voter is evicted, and the least number of voters that an eviction may
    /// leave.
    roster, wanted, evict, least_voters,
    /// The least time that a message takes, and the range of its jitter, if the network is given
    /// and not drawn.
    least, jitter,
    /// What happens after the faults end: one member stays half connected, one comes back with an
    /// old log, and a leader crashes during a configuration change.
    outsider, lag, interrupt,
}

/// The network between the members.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Network {
    /// One data centre: below 1 ms one way, election timeout 150 ms.
    Lan,
    /// Several continents: 40 to 250 ms one way, 1 % of messages lost, election timeout 1 s.
    Wan,
}

impl Network {
    const fn timeout(self) -> u64 {
        match self {
            Self::Lan => 150_000,
            Self::Wan => 1_000_000,
        }
    }

    /// Changes options to those of this network.
    pub(crate) fn under(self, options: Options) -> Options {
        let (least, jitter, lost) = match self {
            Self::Lan => (100, 900, 0),
            Self::Wan => (40_000, 210_000, 10),
        };
        let (timeout, latency) = (self.timeout(), least + jitter / 2);
        let (lost, heartbeat) = (options.lost.max(lost), timeout / 5);
        Options { timeout, heartbeat, latency, least, jitter, lost, ..options }
    }
}

/// Three members and two clients, without faults of networks, disks and clocks.
pub(crate) fn calm() -> Options {
    Options {
        members: 3,
        clients: 2,
        timeout: 150_000,
        heartbeat: 30_000,
        entries: 64,
        runs: 16,
        batch: 4,
        window: 16,
        sessions: 8,
        snapshot: 4_096,
        chunk: 256,
        leases: 4,
        max_offset: 250_000,
        segment: 4_096,
        latency: 1_500,
        disk: 1_500,
        load: 15_000,
        keys: 2,
        scopes: 1,
        leasing: 30,
        ..Options::default()
    }
}

impl Options {
    /// The options of a seed.
    pub fn of(seed: u64) -> Self {
        Self::on(seed, None)
    }

    /// The options of a seed on a given network. None: the seed draws the network too.
    pub fn on(seed: u64, network: Option<Network>) -> Self {
        let mut rng = Rng::new(fold(seed, &"options"));
        let mut one_of = |choices: &[u64]| choices[rng.below(choices.len() as u64) as usize];
        let timeout = one_of(&[20_000, 50_000, 150_000, 150_000, 300_000, 1_000_000]);
        let timeout = network.map_or(timeout, Network::timeout);
        let entries = one_of(&[16, 24, 32, 64, 64, 200]);
        let max_offset = one_of(&[20_000, 50_000, 250_000, 250_000, 500_000]);
        let members = one_of(&[1, 2, 3, 3, 3, 3, 4, 5, 5, 5, 7]);
        let mut options = Self {
            members,
            clients: one_of(&[1, 2, 3, 4, 6]),
            timeout,
            heartbeat: timeout / one_of(&[2, 3, 5, 5, 10]),
            entries,
            runs: one_of(&[4, 4, 8, 16, 16]).min(entries / 2),
            batch: one_of(&[1, 2, 4, 8]),
            window: one_of(&[1, 4, 16, 32]),
            sessions: one_of(&[2, 4, 8, 8]),
            snapshot: 4_096,
            chunk: one_of(&[64, 200, 256, 1_000]),
            leases: one_of(&[2, 4, 8]),
            max_offset,
            segment: one_of(&[1_024, 4_096, 16_384]),
            latency: timeout / one_of(&[400, 100, 100, 40, 15]),
            disk: timeout / one_of(&[1_000, 200, 100, 30]),
            coarse: one_of(&[0, 0, 0, 1]),
            load: timeout / one_of(&[50, 20, 10, 4, 1]),
            keys: one_of(&[1, 2, 4]),
            scopes: one_of(&[1, 1, 2, 4]),
            leasing: one_of(&[0, 20, 50, 80]),
            ..Self::default()
        };
        if let Some(network) = network {
            options = network.under(options);
        }
        // Each run omits half of all faults, and one run in sixteen has none.
        let quiet = one_of(&[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]) == 1;
        let mut rate = |choices: &[u64]| {
            let rate = one_of(choices);
            if quiet || one_of(&[0, 1]) == 0 { 0 } else { rate }
        };
        let every = [8 * timeout, 20 * timeout, 60 * timeout, 150 * timeout];
        options.lost = rate(&[2, 10, 50, 150]).max(options.lost);
        options.twice = rate(&[5, 30, 150]);
        options.replayed = rate(&[5, 20, 60]);
        options.corrupted = rate(&[1, 3]);
        options.cut = rate(&[50, 300, 2_000]);
        options.power = rate(&[1, 5, 20]);
        options.unsynced = rate(&[1, 3]);
        options.full = rate(&[1, 3]);
        options.crash = rate(&every);
        options.outage = rate(&every) * 4;
        options.partition = rate(&every);
        options.one_way = rate(&every);
        options.isolate = rate(&every);
        options.bridge = rate(&every);
        options.flap = rate(&every);
        options.clog = rate(&every);
        options.swizzle = rate(&every);
        options.pause = rate(&every);
        options.sick = rate(&every);
        options.civil = rate(&every);
        options.monotonic = rate(&every);
        options.step_down = rate(&every);
        options.transfer = rate(&every);
        options.churn = rate(&[2 * timeout, 5 * timeout, 15 * timeout, 60 * timeout]);
        options.tick = rate(&[timeout / 4, timeout, 10 * timeout]);
        options.drift = rate(&[4_000]);
        options.gate = rate(&[1, 2, 5]);
        options.rests = rate(&[1]);
        options.doubt = rate(&[every[0], every[1]]) * options.rests;
        options.rot = rate(&[5, 30]);
        options.lose = rate(&[2, 10]);
        options.outsider = rate(&[1]);
        options.lag = rate(&[1]);
        if options.lag > 0 {
            options.load = options.load.max(options.bearable_load());
        }
        let minority = members.saturating_sub(1) / 2;
        options.wild = rate(&[0, 1]).min(minority);
        options.clockless = rate(&[0, 0, 1]).min(minority - options.wild);
        options.doom = u64::from(rate(&[0, 0, 0, 0, 0, 0, 0, 0, 0, 1]) == 1 && members > 1);
        if options.churn > 0 {
            options.interrupt = one_of(&[0, 1]);
            options.spare = one_of(&[0, 1, 1, 2, 3]).min(7 - members);
            options.members += options.spare;
            options.informed = one_of(&[0, 1]);
        }
        options.draw_roster(seed);
        options
    }

    /// The least mean time between two proposals at which a follower that is far behind catches up:
    /// it must receive a whole snapshot before the log after the snapshot is full again.
    pub(crate) const fn bearable_load(&self) -> u64 {
        let transfer = (self.snapshot / self.chunk + 4) * 6 * (self.latency + self.disk);
        transfer * 4 / self.entries
    }

    /// The same for a follower that keeps up: it must receive the entries of one proposal before the
    /// next.
    pub(crate) const fn steady_load(&self) -> u64 {
        (self.batch + 1).div_ceil(self.window) * 4 * (self.latency + self.disk)
    }

    /// Draws the options of the roster. One seed in three has one. The draw uses a random number
    /// generator of its own, so that a machine without a roster runs as if there were no such
    /// options.
    fn draw_roster(&mut self, seed: u64) {
        let mut rng = Rng::new(fold(seed, &"seats"));
        let mut one_of = |choices: &[u64]| choices[rng.below(choices.len() as u64) as usize];
        let timeout = self.timeout;
        self.roster = one_of(&[0, 0, 1]) * timeout * one_of(&[2, 5, 10, 30]);
        if self.roster > 0 {
            self.wanted = one_of(&[7, 7, 5, 3, 3, 2]);
            self.evict = one_of(&[0, 1, 1]) * timeout * one_of(&[25, 40, 80]);
            self.least_voters = one_of(&[1, 1, 2, 3]);
        }
    }

    /// Adapts the options to a machine that can or cannot keep a roster. In a group with a roster,
    /// members without a slot start empty, and the configuration changes only through the roster.
    /// Members come and go, and the voters with wrong clocks must stay a minority. Therefore all
    /// clocks are right.
    pub(crate) fn with_roster(self, can: bool) -> Self {
        if self.roster == 0 || !can {
            return Self { roster: 0, wanted: 0, evict: 0, least_voters: 0, ..self };
        }
        let founders = (self.members - self.spare).min(5);
        let (spare, informed) = (7 - founders, 1);
        let (churn, interrupt, outsider, wild, clockless) = (0, 0, 0, 0, 0);
        let members = founders + spare;
        Self { members, spare, informed, churn, interrupt, outsider, wild, clockless, ..self }
    }

    /// The setup of the members.
    pub fn setup(&self, seed: u64) -> Setup {
        let limits = Limits {
            members: if self.roster > 0 { self.members as usize } else { 7 },
            runs: self.runs as usize,
            entries: self.entries as usize,
            batch: self.batch as usize,
            window: self.window as usize,
            sessions: self.sessions as usize,
            snapshot: self.snapshot as usize,
            chunk: self.chunk as usize,
            leases: self.leases as usize,
            ..BOARD
        };
        Setup {
            members: self.members as u8,
            founders: (self.members - self.spare) as u8,
            election_timeout: Span::micros(self.timeout),
            heartbeat: Span::micros(self.heartbeat),
            limits,
            max_offset: Span::micros(self.max_offset),
            clock_drift: (self.drift > 0).then_some(self.drift as u32),
            promotion_lag: self.gate.checked_sub(1).map(|lag| lag as u32),
            rests: self.rests > 0,
            informed: self.informed > 0,
            roster: (self.roster > 0).then_some(roster::Config {
                replication_factor: self.wanted as u32,
                evict_after: (self.evict > 0).then_some(Span::micros(self.evict)),
                min_voters: self.least_voters as u32,
            }),
            seed: fold(seed, &"setup"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_always_gives_the_same_options_and_they_can_be_printed() {
        assert_eq!(Options::of(7), Options::of(7));
        assert_ne!(Options::of(7), Options::of(8));
        assert!(Options::of(7).to_string().starts_with("members="));
    }

    #[test]
    fn each_fault_is_in_some_runs_and_not_in_others() {
        let options: Vec<_> = (0..400).map(Options::of).collect();
        let faults: [fn(&Options) -> u64; 18] = [
            |o| o.lost,
            |o| o.cut,
            |o| o.crash,
            |o| o.rot,
            |o| o.doom,
            |o| o.wild,
            |o| o.clockless,
            |o| o.bridge,
            |o| o.outsider,
            |o| o.lag,
            |o| o.full,
            |o| o.replayed,
            |o| o.churn,
            |o| o.spare,
            |o| o.transfer,
            |o| o.interrupt,
            |o| o.roster,
            |o| o.evict,
        ];
        for (place, fault) in faults.iter().enumerate() {
            assert!(options.iter().any(|o| fault(o) > 0), "fault {place} never happens");
            assert!(options.iter().any(|o| fault(o) == 0), "fault {place} always happens");
        }
    }

    #[test]
    fn at_most_a_minority_of_the_clocks_is_wrong() {
        for options in (0..400).map(Options::of) {
            assert!(2 * (options.wild + options.clockless) < options.members, "{options}");
        }
    }
}
