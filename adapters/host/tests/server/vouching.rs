//! Who may vouch for a backup where nodes may lie.

use crate::hybrid_cluster::rig::{self, ANN, Line, Rig, WITHIN, Wires};
use quorate::client::broadcast;
use quorate::id::GroupId;
use quorate_host::client::backup::Download;
use quorate_host::group::hybrid::Certified;
use quorate_host::group::hybrid_cluster::directory::DIRECTORY;
use quorate_host::start::certified::Trust;
use quorate_host::storage::backup::Backup;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Hello, Reply};

/// The certified backup that node 1 gives.
fn backup(rig: &mut Rig, group: GroupId) -> Backup {
    let epoch = rig.world[1].server.raft_in(group).unwrap().log().last().term.epoch();
    let (mut client, mut wires) = (rig.client(ANN, 1), Wires::default());
    let asked = (broadcast::Kind::StaleRead, Certified::request_for_backup(epoch + 1).unwrap());
    let ticket = client.ask(rig.world.now(), group, asked, WITHIN);
    client.finish(&mut Line(&mut rig.world, &mut wires), ticket).unwrap();
    rig.world.pass(1_000);
    let (end, mut download) = (rig.world.connect(7_001), Download::certified());
    end.send(Kind::Hello, group, &Hello::Client);
    rig.world.pass(10);
    end.arrived();
    end.put(&download.request(group).unwrap());
    rig.world.pass(10);
    let Reply { body, .. } = end.take(Kind::Reply, group);
    download.hear(body).ok().flatten().unwrap()
}

/// Exactly the nodes 1 to 3 sign. A file with four members needs two of them, and one with seven needs all.
#[test]
fn removed_members_and_as_many_as_may_lie_vouch_for_no_backup() {
    let mut rig = Rig::with_groups(4, 4, 1);
    rig.world.crash(4);
    rig.world.pass(3_000);
    let signed = backup(&mut rig, DIRECTORY);
    for (members, removed, counts) in [(4, 1, true), (4, 2, false), (7, 0, true), (7, 1, false)] {
        let last = members + removed;
        let file = (1..=removed).fold(rig::file(last, 1..=last, 4), |file, id| {
            file.replace(&format!("]]\nid = {id}\n"), &format!("]]\nid = {id}\nremoved = true\n"))
        });
        assert_eq!(Trust::of_cluster(rig::parse(&file), &signed).is_ok(), counts, "{file}");
    }
}
