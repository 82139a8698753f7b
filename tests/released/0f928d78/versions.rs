//! The folders of an application and of a database keep their version. `shared/record.rs` says what happened in each.

use super::RELEASE;
use super::library::assert_ledger;
use crate::shared::nodes::{lose_all_nodes, open_ledger, open_shop};
use crate::shared::shop::{HostedShop, Ledger, Order, in_second_version};
use crate::shared::spoken;
use crate::shared::world::World;
use quorate_host::config::Config;
use quorate_host::service::application::Command;
use quorate_host::service::rules::Policy;
use quorate_host::storage::backup::restore_database;
use serde_json::json;
use std::fs::File;

fn await_second_version(world: &mut World) {
    world.until("all nodes have version 2", |it| {
        (it.nodes_with_figure(1, "application_version 2") == it.nodes()).then_some(())
    });
}

/// The nodes raise nothing, so the version comes from their folders.
#[test]
fn an_application_of_the_second_version_goes_on() {
    for name in ["application_2", "application_2_snapshot"] {
        let (stored, mut world) = RELEASE.unpack(name, open_shop);
        in_second_version(|| {
            world.start_all();
            await_second_version(&mut world);
            let state = world.query::<HostedShop>(1, ());
            assert_eq!(json!(state), stored.content["state"]);
            let response = world.command::<HostedShop>(1, 1_000, Command::Own(Order::Sell));
            assert_eq!(response.own(), Ok(state.0 - 2));
            spoken::assert_all(&RELEASE, name, &mut world);
        });
    }
}

#[test]
#[should_panic(expected = "cannot open a data folder that version 2 has used")]
fn the_first_version_refuses_the_folder_of_the_second() {
    let (_stored, mut world) = RELEASE.unpack("application_2", open_shop);
    world.start(1);
}

#[test]
fn the_second_version_takes_over_from_the_first() {
    let (stored, mut world) = RELEASE.unpack("application", open_shop);
    world.rules = Policy::Raise;
    in_second_version(|| {
        world.start_all();
        await_second_version(&mut world);
        world.until("the changes of node 1 are merged", |it| {
            let state = json!(it.query::<HostedShop>(1, ()));
            (state == stored.content["state_with_changes"]).then_some(())
        });
        spoken::assert_all(&RELEASE, "application_upgrade", &mut world);
    });
}

#[test]
fn a_database_of_the_second_version_goes_on() {
    let (stored, mut world) = RELEASE.unpack("database_2", open_ledger);
    in_second_version(|| {
        world.start_all();
        assert_ledger(&stored, &mut world, "state");
        await_second_version(&mut world);
    });
}

#[test]
fn the_backup_of_a_database_keeps_its_version() {
    let (stored, mut world) = RELEASE.unpack("database_2", open_ledger);
    let config = Config::load(&lose_all_nodes(&world, false)).unwrap();
    let backup = File::open(stored.path("backup")).unwrap();
    in_second_version(|| {
        restore_database(&config, backup, Ledger::open, world.now).unwrap();
        world.start_all();
        assert_ledger(&stored, &mut world, "backup");
        await_second_version(&mut world);
    });
}
