//! A hybrid node checks the size of a command that waits for the next leader.

use super::store::{Body, Put, body, prepare, running, submit, sum, text};
use super::{DONE, MIB, rejection};
use quorate::group::Decree;
use quorate_host::group::council::Asked;
use quorate_host::service::codec::Serde;
use quorate_kit::Kind::Hybrid;
use quorate_kit::simulated::peers::{client, signed_request};

#[test]
fn no_command_grows_a_state_that_is_too_large_while_an_epoch_ends() {
    let world = &mut running(Hybrid, None);
    assert_eq!(submit(world, Put::Bloat), DONE);
    // So many bytes cause a checkpoint, at which the nodes find that no snapshot fits.
    for _ in 0..64 {
        assert_eq!(submit(world, Put::Weighing(MIB as u64, String::new())), DONE);
    }
    world.pass(5_000);
    assert!(rejection(submit(world, text(1_000))).contains("larger than its limit"));
    let (frame, before) = (prepare(world, text(1_000)), sum(world));

    // A short critical command ends the epoch.
    let asked = Asked::<_, ()>::Command(Decree::Critical(Serde(Put::Echo(0)))).to_bytes().unwrap();
    let signed = [1, 2, 3, 4].map(|id| world.prove_to(id, client(11)));
    signed.iter().for_each(|it| it.put(&signed_request(Hybrid, 11, 1, &asked)));

    // Slow disks make each stage last: the epoch is left, the opening is stored, and the appointed leader stores its ballot.
    let mut ends = Vec::new();
    for _ in 0..20 {
        (1..=4).for_each(|id| world[id].holds = |it| it.contains("/node/log/"));
        world.pass(10);
        for id in 1..=4 {
            let end = world.client(id);
            end.put(&frame);
            ends.push(end);
        }
        world.settle();
        (1..=4).for_each(|id| world[id].release());
    }
    world.pass(2_000);
    ends.iter().for_each(|it| assert!(!matches!(body(it), Body::Done(_))));
    assert!(
        (1..1_000).contains(&(sum(world) - before)),
        "only the critical command has taken effect"
    );
}
