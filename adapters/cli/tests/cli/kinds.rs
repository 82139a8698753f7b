//! Every kind of group runs with its default timeouts on both runtimes at once, and goes on while its leader is paused.

use crate::groups::{acquire, launch_with_defaults};
use quorate_kit::{Kind, Plan};

#[test]
fn every_kind_of_group_grants_a_lease_while_its_leader_is_paused() {
    for kind in Kind::ALL {
        let both = launch_with_defaults(kind, Plan::of(kind).founders).on_both();
        // TLS takes much processor time, and other tests give it to the kinds with one group.
        let mut group = if kind.has_many() { both.secured() } else { both }.start();
        acquire(&group, 0);
        let leader = group.leader();
        group.pause(leader);
        acquire(&group, 1);
        group.resume(leader);
        assert_eq!(group.stop(leader), Some(0), "{kind:?}");
    }
}
