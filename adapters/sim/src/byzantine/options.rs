//! The settings of a run and the faults in it, drawn from the seed.

use crate::world::{Delay, Network, SECOND};
use quorate::id::{Members, Slot};
use quorate::quorum;
use quorate::rng::Rng;

/// A behaviour of a liar. A liar has one key, its own.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Lie {
    /// It runs several copies of itself, which exchange packets with different members.
    Twins,
    /// As primary, it proposes different values to different members (equivocation).
    Proposals,
    /// It votes for different values towards different members.
    Votes,
    /// It signs different checkpoint states for different members.
    States,
    /// It restarts with an empty disk or an old one.
    Amnesia,
    /// It replays packets of any member.
    Replay,
    /// It withholds payloads.
    Withhold,
    /// It sends nothing to some members, or drops some kinds of packets.
    Silence,
    /// It delays its packets until just before the timeouts of the others.
    Slow,
    /// As primary, it begins views with an invalid or varying set of view-change messages.
    NewViews,
    /// Its view-change messages omit values that were prepared, or claim values that were not.
    Claims,
    /// Its messages are repeated in the name of a process that is not a member.
    Strangers,
    /// It floods the others with votes, views, states and requests, and tries to forge messages.
    Spam,
}

impl Lie {
    /// All behaviours.
    pub const ALL: [Self; 13] = [
        Self::Twins,
        Self::Proposals,
        Self::Votes,
        Self::States,
        Self::Amnesia,
        Self::Replay,
        Self::Withhold,
        Self::Silence,
        Self::Slow,
        Self::NewViews,
        Self::Claims,
        Self::Strangers,
        Self::Spam,
    ];
}

/// The settings of a run. Times are in microseconds, probabilities in thousandths.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Options {
    /// The number of members.
    pub members: u8,
    /// The liars and their behaviours.
    pub liars: Vec<(Slot, Vec<Lie>)>,
    /// The liar that stops for good during the first phase.
    pub mortal: Option<Slot>,
    /// The number of positions in the window. `interval` is the number between two checkpoints.
    pub slots: u32,
    /// See `slots`.
    pub interval: u32,
    /// The minimum latency of a packet. `jitter` is the maximum that is added to it.
    pub latency: u64,
    /// See `latency`.
    pub jitter: u64,
    /// The probability that a packet is lost. `doubled`: that it is duplicated. `late`: that it is
    /// delayed by seconds.
    pub lost: u64,
    /// See `lost`.
    pub doubled: u64,
    /// See `lost`.
    pub late: u64,
    /// The latency of the disk.
    pub disk: u64,
    /// The probability of a partition at each turn. `crashes`: that of a crash.
    pub parts: u64,
    /// See `parts`.
    pub crashes: u64,
    /// The minimum latency of a packet after the faults have ended.
    pub distance: u64,
    /// How far wall clocks are off at most. `drift` is how fast clocks drift at most, in
    /// millionths.
    pub offset: u64,
    /// See `offset`.
    pub drift: u64,
    /// The average time between two requests.
    pub load: u64,
    /// The probability that a request comes from a faulty client.
    pub faulty: u64,
    /// After this time the next primary takes its turn; `None`: a primary leads as long as it
    /// works.
    pub turn: Option<u64>,
    /// The length of the phase with faults.
    pub span: u64,
}

impl Options {
    /// Draws the settings from a seed, with `liars` liars; `None` means as many as the group
    /// tolerates.
    pub fn of(seed: u64, liars: Option<usize>) -> Self {
        let mut rng = Rng::new(seed ^ 0xb12a_2717);
        let mut one_of = |choices: &[u64]| choices[rng.below(choices.len() as u64) as usize];
        let members = one_of(&[4, 4, 4, 4, 4, 4, 5, 6, 7, 10]);
        let slots = one_of(&[8, 16, 16, 32]);
        let often_zero =
            |one_of: &mut dyn FnMut(&[u64]) -> u64, choices: &[u64]| match one_of(&[0, 1]) {
                0 => 0,
                _ => one_of(choices),
            };
        let mut options = Self {
            members: members as u8,
            liars: Vec::new(),
            mortal: None,
            slots: slots as u32,
            interval: (slots / one_of(&[2, 2, 4])) as u32,
            latency: one_of(&[100, 500, 5_000, 30_000]),
            jitter: one_of(&[100, 1_000, 10_000, 60_000]),
            lost: often_zero(&mut one_of, &[5, 20, 100, 250]),
            doubled: often_zero(&mut one_of, &[5, 50, 200]),
            late: often_zero(&mut one_of, &[5, 30]),
            disk: one_of(&[50, 1_000, 10_000, 50_000]),
            parts: often_zero(&mut one_of, &[30, 100]),
            crashes: often_zero(&mut one_of, &[20, 60, 150]),
            distance: 500,
            offset: one_of(&[0, 20_000, 100_000]),
            drift: often_zero(&mut one_of, &[50, 1_000]),
            load: one_of(&[30_000, 100_000, 300_000]),
            faulty: often_zero(&mut one_of, &[100, 500]),
            turn: None,
            span: (10 + one_of(&[0, 5, 20])) * SECOND,
        };
        if options.load == 300_000 {
            // With this latency, every view times out until the members have lengthened their
            // timeouts. Then each view executes only a few requests, so the load must be low.
            options.distance = one_of(&[500, 900_000]);
        }
        let many = liars.unwrap_or_else(|| quorum::liars(members as usize));
        let mut liars = Members::NONE;
        while liars.len() < many.min(members as usize) {
            liars = liars.with(Slot::new(rng.below(members) as u8));
        }
        for liar in liars.iter() {
            let kinds = [1, 1, 2, 3, 5][rng.below(5) as usize];
            let lies = (0..kinds).map(|_| Lie::ALL[rng.below(Lie::ALL.len() as u64) as usize]);
            let mut lies: Vec<_> = lies.collect();
            if many > quorum::liars(members as usize) {
                // With more liars than tolerated, all of them send the same second version.
                lies.extend([Lie::Proposals, Lie::Votes]);
            }
            lies.sort_unstable();
            lies.dedup();
            options.liars.push((liar, lies));
        }
        options.mortal = liars.iter().next().filter(|_| rng.below(3) == 0);
        options.turn = [None, None, Some(5 * SECOND), Some(20 * SECOND)][rng.below(4) as usize];
        options
    }

    /// The liars.
    pub fn liars(&self) -> Members {
        self.liars.iter().map(|it| it.0).collect()
    }

    /// The network and the latency of disks.
    pub(super) const fn delays(&self) -> (Network, Delay) {
        let network = Network {
            latency: Delay { least: self.latency, spread: self.jitter },
            lost: self.lost,
            repeated: Some(self.doubled),
            late: Some((self.late, 3 * SECOND)),
            loopback: Some(1),
        };
        (network, Delay { least: self.disk / 2, spread: self.disk })
    }

    /// Ends the loss and the long delays of packets and writes.
    pub(super) fn calm(&mut self) {
        (self.lost, self.late, self.disk) = (0, 0, self.disk.min(10_000));
        (self.latency, self.jitter) = (self.distance, 2_000);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_behaviour_occurs_and_no_group_has_more_liars_than_it_tolerates() {
        let all: Vec<_> = (0..300).map(|seed| Options::of(seed, None)).collect();
        for lie in Lie::ALL {
            let tell = all.iter().flat_map(|it| &it.liars).filter(|it| it.1.contains(&lie));
            assert!(tell.count() > 5, "{lie:?}");
        }
        for options in &all {
            assert_eq!(options.liars().len(), (usize::from(options.members) - 1) / 3);
            assert!(options.interval <= options.slots / 2 && options.interval > 0);
        }
        assert_eq!(Options::of(7, Some(2)).liars().len(), 2);
    }
}
