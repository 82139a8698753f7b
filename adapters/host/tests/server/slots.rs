//! A slot of a Raft group gets its next owner while a member is down.

use crate::harness::files::{raft_config, raft_file};
use crate::harness::{Computer, Elsewhere, GROUP, World};
use quorate::id::NodeId;
use quorate_host::client::admin::Next;
use quorate_host::client::join::Joining;
use quorate_host::config::settings::Settings;
use quorate_host::disk::folder::Identity;
use quorate_host::server::Builder;
use quorate_host::service::lease;
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use std::time::Duration;

fn ask_leader(world: &mut World, ask: Ask<(), ()>) -> ReplyBody<(), ()> {
    let end = world.client(7_000 + u16::from(world.leader()));
    end.send(Kind::Request, GROUP, &Request { number: 9, ask });
    for _ in 0..500 {
        world.pass(10);
        if let Some(frame) = end.frame() {
            return frame::value_of::<Reply<(), ()>>(&frame, Kind::Reply, GROUP).unwrap().body;
        }
    }
    panic!("no reply");
}

fn start(world: &mut World, id: u8, computer: Computer) {
    let four_vote = "[consensus_group]\nreplication_factor = 4\n";
    let file = if id > 3 { raft_file(id, 0) } else { raft_file(id, 3) + four_vote };
    let builder = Builder::raft(raft_config(&file), Settings::default(), lease::table());
    world.add(id, builder.open_on(&computer, world.now()).unwrap(), computer);
}

/// Returns the node's slot.
fn join(world: &mut World, id: u8) -> u8 {
    let (config, computer) = (raft_config(&raft_file(id, 0)), Computer::new(id));
    let identity = Identity { group: 1, node: id.into() };
    let folder = computer.data_folder(&config.node.data, identity).unwrap();
    let joining = Joining::open_on(&config, folder, |_| unreachable!()).unwrap().unwrap();
    let leader = format!("127.0.0.1:700{}", world.leader());
    let (mut request, began) = (joining.request(&[leader], Duration::from_secs(5)), world.millis());
    let answer = loop {
        match request.next(Duration::from_millis(world.millis() - began)) {
            Next::Ask { ask, .. } => request.hear(Ok(ask_leader(world, ask))),
            Next::Wait(_) => world.pass(50),
            Next::Done(outcome) => break outcome.unwrap(),
        }
    };
    joining.settle(answer).unwrap();
    start(world, id, computer);
    world.pass(3_000);
    world[id].server.raft().unwrap().config().me.number()
}

/// The member crashes at each of several moments of the removal. Then it is started twice, and hears only the new owner.
#[test]
fn a_member_that_was_down_follows_the_next_owner_of_a_slot() {
    let mut reused = 0;
    for after in [0, 50, 100, 200, 500, 2_000] {
        let mut world = World::new(Elsewhere::Refuses);
        (1..=3).for_each(|id| start(&mut world, id, Computer::new(id)));
        world.pass(3_000);
        assert_eq!(join(&mut world, 4), 3);
        let away = (1..=3).find(|it| *it != world.leader()).unwrap();
        ask_leader(&mut world, Ask::Leave { node: NodeId::new(4) });
        world.pass(after);
        let computer = world.crash(away);
        world.pass(3_000);
        world.crash(4);
        reused += usize::from(join(&mut world, 5) == 3);

        // Only node 5 reaches a quorum.
        let founders = Vec::from_iter((1..=3).filter(|it| *it != away));
        world.cut(founders[0], [founders[1]]);
        world.pass(10_000);
        assert_eq!(world.leader(), 5);

        world.cut(away, founders);
        start(&mut world, away, computer);
        world.settle();
        let computer = world.crash(away);
        start(&mut world, away, computer);
        world.pass(5_000);
        let [back, leader] = [away, world.leader()].map(|id| world[id].server.raft().unwrap());
        assert_eq!((back.commit(), &world[away].stopped), (leader.commit(), &None), "{after} ms");
    }
    assert!(reused > 0);
}
