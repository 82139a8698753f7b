//! Faults that are rare in the simulator: wrong clocks, files that differ, timers that spin, and backups from a liar.

use super::{plan, with_groups};
use crate::files::{hybrid_cluster_file, parse_hybrid_cluster};
use quorate::client::broadcast;
use quorate::id::{GroupId, NodeId};
use quorate::lease::{self, custody};
use quorate::time::Span;
use quorate_host::__private::TrustExt as _;
use quorate_host::client::backup::Download;
use quorate_host::client::hybrid_cluster::Client;
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::config::hybrid_cluster::Config;
use quorate_host::disk::Disk as _;
use quorate_host::group::hybrid::Certified;
use quorate_host::group::hybrid_cluster::directory::DIRECTORY;
use quorate_host::service::either::Extended;
use quorate_host::start::certified::{Position, Trust};
use quorate_host::storage::backup::Backup;
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Hello, Reply};
use quorate_kit::Kind::HybridCluster;
use quorate_kit::keys;
use quorate_kit::simulated::hybrid_cluster::{WITHIN, acquire, group};
use quorate_kit::simulated::programs::{Both, both};
use quorate_kit::simulated::{
    ANN, BOB, Computer, Line, Listed, OPERATOR, Parts as _, Wires, World, config_listing,
    config_of, group_listing,
};
use std::fs;
use std::ops::RangeInclusive;
use std::path::Path;

#[track_caller]
fn assert_running(world: &World, ids: impl IntoIterator<Item = u8>) {
    let ended = ids.into_iter().filter_map(|id| Some((id, world[id].stopped.clone()?)));
    assert_eq!(Vec::from_iter(ended), []);
}

/// A node whose timer spins has a deadline in every millisecond.
#[track_caller]
fn assert_calm(world: &mut World, ids: impl IntoIterator<Item = u8>) {
    world.pass(3_000);
    for id in ids {
        let is_due = |_: &u32| {
            world.pass(1);
            let soon = world.now().mono.after(Span::millis(1));
            world[id].server.deadline().is_some_and(|at| at <= soon)
        };
        let turns = (0..300).filter(is_due).count();
        assert!(turns < 200, "node {id} takes {turns} turns in 300 ms");
    }
}

#[test]
fn a_group_is_created_while_one_of_four_nodes_is_down() {
    let mut world = with_groups(4, 4, 1);
    world.kill(4);
    assert_eq!(world.operate(1, |it| it.create(group(2), group(2))), Ok(1));
    assert!(world.acquires(ANN, 2));
}

#[test]
fn no_node_ends_at_a_change_of_members_after_the_clocks_were_set_back() {
    let mut world = with_groups(4, 4, 2);
    for ahead in [3_600_000, 0] {
        (1..=4).for_each(|id| world[id].clock_ahead = ahead);
        world.pass(100);
        for number in 1..=2 {
            world.critical(ANN, group(number), acquire(ANN, Span::secs(3_600))).unwrap();
        }
    }
    let added = world.add_node(5);
    assert_running(&world, 1..=5);
    assert!(added.is_ok(), "{added:?}");
}

#[test]
fn a_node_whose_clock_is_behind_does_not_end_at_a_move() {
    let mut world = World::new(plan(4, 4));
    world.start_founders();
    (1..=3).for_each(|id| world[id].clock_ahead = 3_000);
    world.operate(1, |it| it.create(group(1), group(3))).unwrap();
    world.join(5);
    world[5].clock_ahead = 3_000;
    let added = world.operate(5, |it| it.add_node(NodeId::new(5), &mut drop));
    world.pass(2_000);
    assert_running(&world, 1..=5);
    assert!(added.is_ok(), "{added:?}");
}

/// The file of a new node lists the founders and the node itself.
#[test]
fn the_default_replication_factor_is_the_same_with_the_file_of_a_new_node() {
    let mut world = with_groups(4, 4, 2);
    let file = config_of(HybridCluster, 5).into_hybrid_cluster();
    world.join(5);
    let mut client = Client::<Both>::new(&file, None, keys(OPERATOR), 99).unwrap();
    let mut wires = Wires::default();
    let mut line = Line(&mut world, &mut wires);
    let mut operator = Operator::new(&mut client, &mut line, WITHIN);
    operator.add_node(NodeId::new(5), &mut drop).unwrap();
    assert_eq!(operator.remove_node(NodeId::new(2), &mut drop).map(drop), Ok(()));
}

#[test]
fn no_timer_spins_at_a_removed_node_or_without_a_quorum() {
    let mut world = with_groups(5, 4, 3);
    world.remove_node(5).unwrap();
    assert_calm(&mut world, 1..=5);
    world.restart(5);
    assert_calm(&mut world, 1..=5);
    world.kill_each(3..=4);
    assert!(world.critical(ANN, group(1), acquire(ANN, WITHIN)).is_err());
    assert_calm(&mut world, [1, 2, 5]);
    world.restart(1);
    assert_calm(&mut world, [1, 2, 5]);
}

/// The certified backup that node 1 gives.
pub(crate) fn backup(world: &mut World, group: GroupId) -> Backup {
    let epoch = world[1].server.raft_in(group).unwrap().log().last().term.epoch();
    let (mut client, mut wires) = (world.signing_client(ANN, 1), Wires::default());
    let asked = (broadcast::Kind::StaleRead, Certified::request_for_backup(epoch + 1).unwrap());
    let ticket = client.ask(world.now(), group, asked, WITHIN);
    client.finish(&mut Line(world, &mut wires), ticket).unwrap();
    world.pass(1_000);
    let (end, mut download) = (world.connect(7_001), Download::certified());
    end.send(Kind::Hello, group, &Hello::Client);
    world.pass(10);
    end.arrived();
    end.put(&download.request(group).unwrap());
    world.pass(10);
    let Reply { body, .. } = end.take(Kind::Reply, group);
    download.hear(body).ok().flatten().unwrap()
}

/// The founders of a restored cluster.
const NEW: RangeInclusive<u8> = 11..=14;

/// The configuration of one of them, whose data are in this folder of the real disk.
fn restoring(id: u8, folder: &Path) -> Config {
    let group = group_listing(&plan(4, 4), &Listed::all(NEW));
    group.node(id.into(), folder.join("data")).keys(keys(id)).build().unwrap().into_hybrid_cluster()
}

/// No signature covers the settings in the head of a backup.
#[test]
fn a_backup_that_passes_the_check_can_be_restored() {
    let mut world = with_groups(4, 4, 1);
    assert!(world.acquires(ANN, 1));
    let trust = Trust::of_cluster(world.file_of(1), &backup(&mut world, DIRECTORY)).unwrap();
    let truth = backup(&mut world, group(1));
    let at = Position::new(None, world.now().wall.unwrap()).unwrap();
    for (timeout, factor) in [(truth.election_timeout_ms, 4), (0, 4), (u64::MAX, 4), (150, 0)] {
        let mut lie = truth.clone();
        (lie.election_timeout_ms, lie.replication_factor) = (timeout, factor);
        let lie = Backup::from_bytes(&lie.to_bytes()).unwrap();
        if trust.check::<Both>(group(1), &lie).is_ok() {
            let folder = tempfile::tempdir().unwrap();
            let new = restoring(11, folder.path());
            let restored = trust.restore_cluster(&new, |_| Ok(lie.clone()), both, at);

            assert_eq!(
                restored.map(drop),
                Ok(()),
                "with a timeout of {timeout} ms and {factor} replicas"
            );
        }
    }
}

#[test]
fn an_older_backup_needs_a_file_of_its_time_and_is_not_called_forged() {
    let mut world = with_groups(4, 4, 1);
    let older = backup(&mut world, DIRECTORY);
    let refusal = |file: &str, backup: &Backup| {
        Trust::of_cluster(parse_hybrid_cluster(file), backup).err().map(|it| it.to_string())
    };
    assert_eq!(refusal(&hybrid_cluster_file(2, 5, 0), &older), None, "enough signers are left");
    let removed = hybrid_cluster_file(1, 7, 3);
    for (file, named) in
        [(&removed, "node 1, node 2"), (&hybrid_cluster_file(4, 7, 0), "unknown key")]
    {
        let why = refusal(file, &older).unwrap();
        assert!(why.contains(named) && why.contains("older") && !why.contains("lied"), "{why}");
    }
    let mut forged = older;
    forged.state[0] ^= 1;
    assert!(refusal(&removed, &forged).unwrap().contains("it was changed"));
}

/// Gives a computer what a restore has written into this folder.
fn copy_restored(from: &Path, to: &Computer) {
    let restored = Path::new("data/council/restored");
    to.open(&Path::new("/memory").join(restored)).unwrap();
    for name in fs::read_dir(from.join(restored)).unwrap().map(|it| it.unwrap().file_name()) {
        let disk = to.open(&Path::new("/memory").join(restored).join(&name)).unwrap();
        for it in fs::read_dir(from.join(restored).join(&name)).unwrap().map(Result::unwrap) {
            let bytes = fs::read(it.path()).unwrap();
            let file = disk.create(it.file_name().to_str().unwrap(), 0).unwrap();
            disk.write_at(&file, 0, &bytes).and_then(|()| disk.sync(&file)).unwrap();
        }
        disk.sync_folder().unwrap();
    }
}

/// The former cluster may have created these groups after its backup, which lacks group 2. Node 15 founds some of them, and has restored nothing.
#[test]
fn a_group_that_is_created_after_a_restore_repeats_no_token() {
    let mut former = with_groups(4, 4, 2);
    let trust = Trust::of_cluster(former.file_of(1), &backup(&mut former, DIRECTORY)).unwrap();
    let trust = trust.accept_missing([group(2)]);
    let saved = backup(&mut former, group(1));
    let mut world = World::new(plan(*NEW.end(), 4));
    world.through = Some(*NEW.start());
    world.adjust(|id, config| {
        // A client reads the configuration of the first founder.
        let id = id.max(*NEW.start());
        let members = Listed::all(NEW.chain((!NEW.contains(&id)).then_some(id)));
        *config = config_listing(&plan(4, 4), id, &members);
    });
    world.pass(10_000);
    let (now, mut at) = (world.now().wall.unwrap(), None);
    for id in NEW {
        let folder = tempfile::tempdir().unwrap();
        let new = restoring(id, folder.path());
        let position = Position::new(at, now).unwrap();
        at = Some(trust.restore_cluster(&new, |_| Ok(saved.clone()), both, position).unwrap());
        let computer = Computer::new(id);
        copy_restored(folder.path(), &computer);
        world.start_on(id, computer);
    }
    world.add_node(15).unwrap();
    assert_eq!(world.operate(15, |it| it.create(group(3), group(5))), Ok(3), "{:?}", world[11].log);
    assert!(world.replicas_on(15, 5) > 1);
    for number in 2..=5 {
        let granted = world.critical(ANN, group(number), acquire(ANN, Span::secs(3_600)));
        let Ok(Extended::First(custody::Response::Lease(lease::Response::Granted {
            token, ..
        }))) = granted
        else {
            panic!("{granted:?}")
        };
        assert!(Some(token.index().number()) > at, "{token:?}");
    }
    world.restart_each(11..=15);
    (2..=5).for_each(|number| assert!(!world.acquires(BOB, number)));
}
