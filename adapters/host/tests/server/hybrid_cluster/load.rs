//! What hundreds of groups do at the same time must not overload their node.

use super::rig::{ANN, BOB, Line, Response, Rig, WITHIN, Wires, acquire, group};
use crate::harness::files::Both;
use quorate::time::Span;
use quorate_host::client::group::SignedRequest;

#[test]
fn a_primary_leads_for_a_limited_time_only_while_its_group_has_commands() {
    let mut rig = Rig::with_groups(4, 4, 1);
    assert!(rig.acquires(ANN, 1));
    rig.world.pass(70_000);
    assert_eq!(rig.figure(1, 1, "council_view"), 0);
    (0..33).for_each(|_| assert!(!rig.acquires(BOB, 1)));
    assert_eq!([1, 2, 3, 4].map(|id| rig.figure(id, 1, "council_view")), [1; 4]);
}

/// Heartbeats in all groups that wait in line would take the time that the admitted ones need.
#[test]
fn a_critical_command_that_waits_in_line_does_not_wake_its_group() {
    const GROUPS: u64 = 60;
    let mut rig = Rig::with_groups(4, 4, GROUPS);
    let (mut client, mut wires) = (rig.client(ANN, 1), Wires::default());
    for is_first in [true, false] {
        rig.world.pass(2_000);
        let ask = |number| {
            let it = SignedRequest::<Response>::critical::<Both>(acquire(ANN, WITHIN)).unwrap();
            client.ask(rig.world.now(), group(number), (it.kind, it.asked), WITHIN)
        };
        let tickets = Vec::from_iter((1..=GROUPS).map(ask));
        if !is_first {
            let until = rig.world.now().mono.after(Span::millis(5));
            while rig.world.now().mono < until {
                client.wait(&mut Line(&mut rig.world, &mut wires), until);
            }
            let last = |id: u8| rig.world[id].server.raft_in(group(GROUPS)).unwrap();
            assert!((1..=4).all(|id| last(id).is_quiesced()));
        }
        for ticket in tickets {
            client.finish(&mut Line(&mut rig.world, &mut wires), ticket).unwrap();
        }
    }
}

/// Each job that checks signatures takes a turn of the node.
#[test]
fn the_questions_of_hundreds_of_new_groups_share_jobs() {
    let mut rig = Rig::with_groups(5, 5, 1);
    let began = rig.world.now().mono;
    assert_eq!(
        rig.operate(1, |it| it.create(group(2), group(201)).and_then(|_| it.await_all()).map(drop)),
        Ok(())
    );
    let took = rig.world.now().mono.since(began);
    assert!(took < Span::millis(1_500), "{took:?}");
}
