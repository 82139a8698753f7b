//! The recovery of one group with such a state.

use super::memory::{large, too_large};
use super::{databases, leader_of};
use crate::refounding::run;
use crate::shelves::FAST;
use quorate_host::group::cluster::directory::Command;

#[test]
fn a_database_is_refused_and_stays_as_it_is() {
    let mut writer = databases(1, FAST);
    writer.write(1, 1);
    assert!(run(&mut writer.world, None, &[]).unwrap_err().contains("are databases"));
    writer.write(1, 1);
}

#[test]
fn a_large_state_is_recovered_with_its_sessions() {
    for mut writer in [large(), too_large()] {
        writer.world.direct(Command::SetReplicationFactor(2));
        writer.world.pass(3_000);
        let lost = leader_of(&writer.world, 1);
        writer.world.kill(lost);
        run(&mut writer.world, None, &[lost]).unwrap();
        writer.world.live().into_iter().for_each(|id| writer.world.restart(id));
        assert!(writer.change(1, None));
    }
}
