//! Groups whose members keep their files on flash.

use crate::data::{record, recorded};
use crate::disk::Disk;
use crate::modes::Mode;
use crate::nor::Cells;
use crate::shop::{ANN, Command, Response};
use crate::world::{ANNS_KEY, World};
use quorate::group::degraded;
use quorate::id::GroupId;
use quorate::limits::Limits;
use quorate::member::{Config, Keys};
use quorate::time::Span;

/// Later than the end of each recording, and before its lease runs out.
const LATER: u64 = 600_000;
/// The bytes of each board's flash.
pub const REGION: usize = 256 << 10;

/// The limits of the example firmware.
const LIMITS: Limits = Limits {
    members: 4,
    runs: 16,
    configurations: 4,
    entries: 48,
    batch: 3,
    window: 32,
    batch_bytes: 176,
    window_bytes: 4 << 10,
    uncommitted_bytes: 8 << 10,
    sessions: 6,
    snapshot: 3_072,
    chunk: 256,
    leases: 1,
    lease_events: 1,
};

/// A group with the settings of that firmware.
pub struct Boards {
    /// The name of its images.
    pub name: &'static str,
    pub mode: Mode,
    pub nodes: &'static [u64],
    pub chip: fn(Cells) -> Box<dyn Disk>,
}

impl Boards {
    pub fn config(&self) -> Config {
        let founders = self.nodes.iter().map(|it| self.mode.node(*it));
        let mut config = Config::new(GroupId::new(0x91a7), founders)
            .with_limits(LIMITS)
            .with_frame_size(512)
            .with_election_timeout(Span::secs(5));
        if self.mode.is_hybrid() {
            config = config.with_client(ANN, ANNS_KEY.public());
        }
        if self.mode.merges() {
            let mut degraded = degraded::Config::new();
            degraded.after = Span::secs(15);
            degraded.longest = Span::secs(3_600);
            config = config.with_degraded(degraded);
        }
        config
    }

    fn started(&self, chips: &[Cells], millis: u64) -> World {
        let mut world = World::new(self.mode, self.config(), millis);
        for (node, cells) in self.nodes.iter().zip(chips) {
            world.host(*node).disk = (self.chip)(cells.clone());
        }
        world.start(self.nodes);
        world
    }

    /// Writes images with a snapshot, later entries and the rest of an older file. A group that merges has an unmerged change too.
    pub fn write_down(&self) {
        let chips = Vec::from_iter(self.nodes.iter().map(|_| Cells::erased(REGION)));
        let mut world = self.started(&chips, 0);
        world.settle(self.nodes);
        world.strongest(Command::acquire("safe", "ann", Span::secs(3_600)));
        (0..40).for_each(|_| _ = world.normal(Command::Add(1)));
        world.start(self.nodes);
        world.settle(self.nodes);
        world.strongest(Command::Add(100));
        world.normal(Command::Visit(0));
        world.settle(self.nodes);
        let loner = self.nodes[0];
        if self.mode.merges() {
            world.host(loner).side = 1;
            world.visit_unmerged(loner, 1);
        }
        let images = self.nodes.iter().zip(&chips).map(|(node, it)| it.image(&node.to_string()));
        let images = String::from_iter(images);
        world.host(loner).side = 0;
        world.settle(self.nodes);
        let state = world.describe(loner);
        record(&format!("flash/{}.txt", self.name), &format!("{state}\n{images}"));
    }

    /// The state that the release had, and the flash of each node.
    pub fn recorded(&self) -> (String, Vec<Cells>) {
        let text = recorded(&format!("flash/{}.txt", self.name));
        let chips = self.nodes.iter().map(|it| Cells::of_image(&text, &it.to_string(), REGION));
        (text.lines().next().unwrap().into(), chips.collect())
    }

    /// Asserts that the images open whole, and that the group goes on with the same flash.
    pub fn assert_opens(&self) {
        let (state, chips) = self.recorded();
        let mut world = self.started(&chips, LATER);
        world.run_until(&state, |world| self.nodes.iter().all(|it| world.describe(*it) == state));
        for more in 1..=30 {
            assert_eq!(world.normal(Command::Add(1)), Response::Number(140 + more));
        }
        world.start(self.nodes);
        assert_eq!(world.strongest(Command::Add(1)), Response::Number(171));
    }
}
