//! The recovery of one group with such a state.

use super::{Rig, large, too_large};
use crate::refounding::run;
use quorate_host::group::cluster::directory::Command;

#[test]
fn a_database_is_refused_and_stays_as_it_is() {
    let mut rig = Rig::databases(1);
    rig.write(1, 1);
    assert!(run(&mut rig.world, None, &[]).unwrap_err().contains("are databases"));
    rig.write(1, 1);
}

#[test]
fn a_large_state_is_recovered_with_its_sessions() {
    for mut rig in [large(), too_large()] {
        rig.world.direct(Command::SetReplicationFactor(2));
        rig.world.pass(3_000);
        let lost = rig.leader(1);
        rig.crash(lost);
        run(&mut rig.world, None, &[lost]).unwrap();
        rig.world.live().into_iter().for_each(|id| rig.restart(id));
        assert!(rig.change(1, None));
    }
}
