//! Nodes go on with the folders and the backups of an application and of databases.
//!
//! `shared/record.rs` says what happened in each folder, and `content.json` what the release has answered.

use super::RELEASE;
use crate::shared::forms::hex;
use crate::shared::nodes::{lose_all_nodes, open_ledger, open_shop};
use crate::shared::shop::{HostedLedger, HostedShop, Ledger, Order};
use crate::shared::spoken;
use crate::shared::stored::Stored;
use crate::shared::world::World;
use quorate::id::GroupId;
use quorate::rules::RulesNumber;
use quorate_host::config::{Config, cluster};
use quorate_host::service::application::Command;
use quorate_host::service::rules::Policy;
use quorate_host::start::anew::restore_databases;
use quorate_host::storage::backup::restore_database;
use serde_json::json;
use std::fs::File;

#[test]
fn an_application_goes_on() {
    let (stored, mut world) = RELEASE.unpack("application", open_shop);
    let state = |world: &mut World| json!(world.query::<HostedShop>(1, ()));
    world.start(2);
    world.start(3);
    // A client that repeats its command gets the response from its session.
    let response = world.command::<HostedShop>(1, 1, Command::Own(Order::Deliver(100)));
    assert_eq!(response.own(), Ok(100));
    assert_eq!(state(&mut world), stored.content["state"]);
    assert_eq!(world.nodes_with_rules(1, RELEASE.rules), [2, 3]);
    world.start(1);
    world.until("the changes of node 1 are merged", |it| {
        (state(it) == stored.content["state_with_changes"]).then_some(())
    });
    spoken::assert_all(&RELEASE, "application", &mut world);

    world.rules = Policy::Raise;
    world.start_all();
    world.until("the rules are the newest", |it| {
        (it.nodes_with_rules(1, RulesNumber::NEWEST.number()) == [1, 2, 3]).then_some(())
    });
    assert_eq!(state(&mut world), stored.content["state_with_changes"]);
}

/// A client that repeats its command gets the response from its session, and the list stays as it is.
pub fn assert_ledger(stored: &Stored, world: &mut World, key: &str) {
    assert_eq!(world.command::<HostedLedger>(1, 7, Command::Own(7)).own(), Ok(7));
    assert_eq!(hex(&world.query::<HostedLedger>(1, ())), stored.content[key]);
}

#[test]
fn databases_go_on() {
    for name in ["database", "databases"] {
        let (stored, mut world) = RELEASE.unpack(name, open_ledger);
        world.start_all();
        assert_ledger(&stored, &mut world, "state");
        spoken::assert_all(&RELEASE, name, &mut world);
        // Node 3 must fetch a state before the group can go on with it.
        world.kill(1);
        world.command::<HostedLedger>(1, 1_000, Command::Own(0)).own().unwrap();
    }
}

#[test]
fn the_backup_of_a_database_begins_a_group() {
    let (stored, mut world) = RELEASE.unpack("database", open_ledger);
    let config = Config::load(&lose_all_nodes(&world, false)).unwrap();
    restore_database(&config, File::open(stored.path("backup")).unwrap(), Ledger::open, world.now)
        .unwrap();
    world.start_all();
    assert_ledger(&stored, &mut world, "backup");
}

#[test]
fn the_backup_of_a_database_begins_a_cluster() {
    let (stored, mut world) = RELEASE.unpack("databases", open_ledger);
    let config = cluster::Config::load(&lose_all_nodes(&world, true)).unwrap().unwrap();
    let backups = [(GroupId::new(1), File::open(stored.path("backup")).unwrap())];
    restore_databases(&config, backups.into(), Ledger::open, world.now).unwrap();
    world.start_all();
    assert_ledger(&stored, &mut world, "backup");
}
