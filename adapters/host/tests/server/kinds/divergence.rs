//! The bounds on the changes of a node without a quorum, on each kind of node that takes such changes.

use super::client::{Body, Data, add, counted_to_five, reply, request};
use quorate::id::ClientId;
use quorate::{Refused, replica};
use quorate_host::service::rules::Policy;
use quorate_host::wire::degraded::accepting;
use quorate_host::wire::protocol::Ask;
use quorate_kit::Kind;
use quorate_kit::simulated::World;

fn add_alone(world: &mut World) -> Option<Body> {
    let client = ClientId::new(world.millis());
    let change = replica::Request::Command { client, sequence: 1, command: Data::Second(add(1)) };
    reply(world, 1, &request(accepting(1), Ask::Submit(change)))
}

fn restart(world: &mut World) {
    let computer = world.kill(1);
    world.start_on(1, computer);
    world.pass(7_000);
}

#[test]
fn a_restart_does_not_renew_the_time_for_changes_without_a_quorum() {
    for kind in [Kind::Raft, Kind::Hybrid, Kind::Cluster, Kind::HybridCluster] {
        let world = &mut counted_to_five(kind, Policy::Raise);
        world.kill_each(2..=4);
        world.pass(7_000);
        for _ in 0..2 {
            let body = add_alone(world);
            assert!(matches!(body, Some(Body::Done(_))), "{kind:?}: {body:?}");
            world.pass(10_000);
            restart(world);
        }
        let body = add_alone(world);
        let is_refused =
            matches!(&body, Some(Body::Busy(it)) if *it == Refused::Diverged.to_string());
        assert!(is_refused, "{kind:?}: {body:?}");
    }
}
