//! A state in memory near its limit and beyond it, and snapshots that a job makes.

use crate::harness::files::{raft_config, raft_file};
use crate::harness::{Computer, Elsewhere, End, GROUP, World};
use crate::texts::{SAYS, Texts};
use quorate::id::{ClientId, Index};
use quorate::limits::Limits;
use quorate::replica;
use quorate_host::config::{ServerConfig, settings::Settings};
use quorate_host::server::Builder;
use quorate_host::service::application::{Command, Hosted, Response};
use quorate_host::wire::diagnostics::FIGURES;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};

type Said = ReplyBody<Response<Texts>, usize>;

struct Rig {
    world: World,
    leader: u8,
    end: End,
    sequence: u64,
}

fn start(world: &mut World, id: u8, computer: Computer) {
    let config = ServerConfig::Raft(raft_config(&raft_file(id, 3)), Settings::default());
    let opened = Builder::<Hosted<Texts>, _>::application(config).open_on(&computer, world.now());
    world.add(id, opened.unwrap(), computer);
}

impl Rig {
    /// Three nodes that take a snapshot after about 64 entries.
    fn new(says: bool, limits: fn(Limits) -> Limits) -> Self {
        SAYS.set(says);
        let mut world = World::new(Elsewhere::Refuses);
        for id in 1..=3 {
            let computer = Computer::new(id);
            computer.state().limits = limits;
            start(&mut world, id, computer);
        }
        world.pass(3_000);
        let leader = world.leader();
        let mut it =
            Self { end: world.client(7_000 + u16::from(leader)), world, leader, sequence: 0 };
        assert!(matches!(
            it.ask(1, Ask::Submit(replica::Request::Open { client: ClientId::new(7) })),
            ReplyBody::Opened
        ));
        it
    }

    fn ask(&mut self, number: u64, ask: Ask<Command<Texts>, ()>) -> Said {
        self.end.send(Kind::Request, GROUP, &Request { number, ask });
        self.world.pass(1);
        self.end.take::<Reply<_, _>>(Kind::Reply, GROUP).body
    }

    /// Adds a text of this length, or removes one. Returns whether the group has taken that.
    fn change(&mut self, length: Option<usize>) -> bool {
        self.sequence += 1;
        let command = Command::Own(length.map(|it| "x".repeat(it)));
        match self.ask(
            1,
            Ask::Submit(replica::Request::Command {
                client: ClientId::new(7),
                sequence: self.sequence,
                command,
            }),
        ) {
            ReplyBody::Done(_) => true,
            ReplyBody::Rejected(why) if why.contains("larger than its limit") => false,
            other => panic!("{other:?}"),
        }
    }

    fn figure(&mut self, name: &str) -> u64 {
        let ReplyBody::Busy(text) = self.ask(FIGURES, Ask::Status) else { panic!("no figures") };
        text.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(' ')?.parse().ok()).unwrap()
    }

    fn start_of(&self, id: u8) -> Index {
        self.world[id].server.raft().unwrap().log().start().index
    }
}

const fn short(it: Limits) -> Limits {
    Limits { entries: 128, runs: 16, batch: 16, window: 32, ..it }
}

/// The snapshots after 63, 126 and 189 entries have about 40 %, 80 % and 120 % of the limit.
fn outgrows_its_limit(says: bool, length: usize, limits: fn(Limits) -> Limits) {
    let mut rig = Rig::new(says, limits);
    let taken = (0..250).take_while(|_| rig.change(Some(length))).count();
    assert!((170..200).contains(&taken), "{taken}");
    rig.world.pass(100);
    for id in 1..=3 {
        assert_eq!(
            ["remove something, or", "writes are refused"].map(|it| rig.world[id].said(it)),
            [1, 1],
            "{:?}",
            rig.world[id].log
        );
    }
    assert_eq!(rig.figure("state_too_large"), 1);
    assert!(matches!(rig.ask(1, Ask::Query(())), ReplyBody::Answer(it) if it == taken));
    assert_eq!(
        rig.change(Some(1)),
        !says,
        "a short command counts as one that shrinks, unless the state says"
    );

    (0..10).for_each(|_| assert!(rig.change(None)));
    rig.world.pass(4_000);
    assert!(!rig.change(Some(length)) && rig.world[rig.leader].said("writes are refused") == 1);
    if says {
        (0..27).for_each(|_| assert!(rig.change(None)));
        rig.world.pass(4_000);
        assert!(rig.figure("state_too_large") == 0 && rig.change(Some(length)));
        rig.world.pass(4_000);
        assert!((1..=3).all(|id| rig.world[id].said("within its limit again") == 1));
    }
}

#[test]
fn a_state_beyond_its_limit_takes_only_what_shrinks_it() {
    outgrows_its_limit(true, 500, |it| Limits { snapshot: 74_900, ..short(it) });
    outgrows_its_limit(false, 500, |it| Limits { snapshot: 74_900, ..short(it) });
}

/// The log has room for 128 entries.
#[test]
fn a_state_that_stays_too_large_can_be_made_smaller_after_any_number_of_commands() {
    let mut rig = Rig::new(false, |it| Limits { snapshot: 74_900, ..short(it) });
    let taken = (0..250).take_while(|_| rig.change(Some(500))).count();
    let (away, before) = (rig.leader % 3 + 1, rig.start_of(rig.leader));
    let computer = rig.world.crash(away);
    for _ in 0..20 {
        (0..15).for_each(|_| assert!(rig.change(Some(0)) && rig.change(None)));
        rig.world.pass(4_000);
    }
    assert!(rig.figure("state_too_large") == 1 && rig.start_of(rig.leader) > before.plus(500));
    start(&mut rig.world, away, computer);
    rig.world.pass(2_000);
    assert!(rig.start_of(away) > before.plus(500), "it has taken a snapshot above the limit");
    assert!(matches!(rig.ask(1, Ask::Query(())), ReplyBody::Answer(it) if it == taken));
    (0..60).for_each(|_| assert!(rig.change(None)));
    rig.world.pass(4_000);
    assert!(rig.figure("state_too_large") == 0 && rig.change(Some(500)));
}

#[test]
fn short_commands_get_only_a_part_of_the_reserve() {
    let mut rig = Rig::new(false, |it| Limits { snapshot: 10_000, ..short(it) });
    let taken = (0..1_000).take_while(|_| (rig.world.pass(150), rig.change(Some(100))).1).count();
    let bytes = rig.figure("state_bytes");
    assert!(taken < 300 && (20_000..30_000).contains(&bytes), "{taken} commands, {bytes} bytes");
}

#[test]
fn the_same_holds_if_a_job_encodes_the_state() {
    outgrows_its_limit(true, 15_000, |it| Limits { snapshot: 2_220_000, ..short(it) });
}

#[test]
fn commands_go_on_while_a_job_saves_a_snapshot_and_a_crash_loses_none() {
    let mut rig = Rig::new(true, short);
    (0..70).for_each(|_| assert!(rig.change(Some(15_000))));
    let before = [1, 2, 3].map(|id| rig.start_of(id));
    (1..=3).for_each(|id| rig.world[id].holds = |it| it.contains("new-beside"));
    (0..80).for_each(|_| assert!(rig.change(Some(15_000))));
    assert_eq!((rig.figure("snapshot_running"), [1, 2, 3].map(|id| rig.start_of(id))), (1, before));

    let follower = rig.leader % 3 + 1;
    let computer = rig.world.crash(follower);
    start(&mut rig.world, follower, computer);
    (1..=3).for_each(|id| rig.world[id].release());
    rig.world.pass(1_000);
    for id in 1..=3 {
        let state = rig.world[id].server.replica::<Hosted<Texts>>().unwrap().state().state();
        assert!(
            state.0.len() == 150 && rig.start_of(id) > before[usize::from(id) - 1],
            "node {id}"
        );
    }
}
