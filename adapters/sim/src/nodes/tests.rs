//! The oracles of whole nodes fail when they should, and only then.

use super::Kind;
use super::deployment::Deployment;
use super::files::GROUP;
use super::platform::locked;
use super::tenants::Tenancy;
use crate::swarm::oracle::{Verdict, Violation};
use crate::world::SECOND;

/// A lease that the clients of the deployment do not take.
const OWN: Tenancy = Tenancy { tenant: 0, group: GROUP, scope: "contended" };

fn founded(kind: Kind, liars: usize) -> Deployment {
    let mut it = Deployment::new(0, kind, false);
    (it.settings.nodes, it.settings.replicas) = (4, 4);
    it.add_group(0, 4);
    it.add_clients(0, 0);
    (0..liars).for_each(|at| it.make_liar(at));
    // The liars are true to the other nodes, and so the group works.
    it.liar.iter().for_each(|it| it.deceive_only_clients());
    it.create_groups().unwrap();
    it.sleep(3 * SECOND).unwrap();
    it.console.is_quiet = true;
    it
}

fn contend(it: &mut Deployment) -> Verdict {
    assert!(it.hold(OWN, 3_600 * SECOND)?);
    (0..20).try_for_each(|_| it.hold(OWN.rival(), SECOND).map(drop))
}

#[test]
fn one_liar_too_many_gives_a_lease_to_two_holders() {
    assert!(contend(&mut founded(Kind::HybridCluster, 1)).is_ok());
    let violation = contend(&mut founded(Kind::HybridCluster, 2)).unwrap_err();
    assert!(violation.what.starts_with("two holders"), "{violation}");
}

/// A tenant gets a lease for an hour. All nodes are down for `outage` seconds, and their clocks are set forward by `step` seconds.
/// Returns whether the other tenant gets the lease then.
fn is_free_after(kind: Kind, reboots: bool, outage: u64, step: u64) -> Result<bool, Violation> {
    let mut it = founded(kind, 0);
    assert!(it.hold(OWN, 3_600 * SECOND)?);
    // A group of a hybrid cluster takes rules 7 with its first lease.
    it.sleep(5 * SECOND)?;
    (0..4).for_each(|at| it.stop(at, reboots));
    it.run(outage * SECOND)?;
    it.step_clocks(step * SECOND);
    // Each node runs once without a quorum, and must remember the step.
    for at in 0..4 {
        it.start(at)?;
        it.run(SECOND)?;
        it.stop(at, false);
    }
    it.hold(OWN.rival(), SECOND)
}

#[test]
fn a_step_of_the_clocks_while_all_nodes_are_down_ends_no_lease() {
    for &kind in Kind::REPLACEABLE {
        assert!(!is_free_after(kind, false, 1, 7_200).unwrap(), "{kind}");
        assert!(!is_free_after(kind, true, 1, 7_200).unwrap(), "{kind}, with a reboot");
    }
}

#[test]
fn an_outage_does_not_count_although_no_computer_has_rebooted() {
    for &kind in Kind::REPLACEABLE {
        assert!(!is_free_after(kind, false, 3_700, 0).unwrap(), "{kind}");
    }
}

#[test]
fn a_group_that_lacks_a_replica_is_not_complete() {
    let mut it = founded(Kind::Cluster, 0);
    it.console.is_quiet = false;
    it.sleep(10 * SECOND).unwrap();
    assert_eq!(it.incomplete(), None);
    it.switch_off(3);
    assert!(it.incomplete().is_some_and(|it| it.contains("3 complete replicas")));
}

#[test]
fn a_group_with_too_few_voters_is_noticed() {
    let mut it = founded(Kind::Raft, 0);
    assert_eq!(it.check_tolerance(GROUP), Ok(()));
    it.nodes[3].is_leaving = true;
    it.dismiss(quorate::id::NodeId::new(4));
    it.console.is_quiet = false;
    it.sleep(5 * SECOND).unwrap();
    assert_eq!(it.check_tolerance(GROUP).unwrap_err().oracle, "N11");
}

#[test]
fn a_lease_outlives_a_restart_of_all_nodes_at_new_addresses_behind_slow_names() {
    for &kind in Kind::REPLACEABLE {
        let mut it = Deployment::new(0, kind, false);
        (it.settings.nodes, it.settings.replicas, it.settings.has_names) = (4, 4, true);
        locked(&it.names).is_strict = true;
        it.add_group(0, 4);
        it.add_clients(0, 0);
        it.create_groups().unwrap();
        it.sleep(3 * SECOND).unwrap();
        it.console.is_quiet = true;
        assert!(it.hold(OWN, 3_600 * SECOND).unwrap(), "{kind}");
        (0..4).for_each(|at| it.stop(at, false));
        locked(&it.names).renumber(3 * SECOND);
        let stopped_at = it.world.now;
        assert!(!it.hold(OWN.rival(), SECOND).unwrap(), "{kind}");
        assert!(it.world.now > stopped_at + SECOND, "{kind} has not waited for the names");
    }
}
