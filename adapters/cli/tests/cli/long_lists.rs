//! Lists of leases that no single answer can hold.

use crate::program::{await_success, quorate};
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Term};
use quorate::lease::{Command, Name};
use quorate::time::Span;
use quorate::{Position, StateMachine};
use quorate_host::clock::Clock;
use quorate_host::service::data::Beside;
use quorate_kit::free_addresses;
use quorate_kit::processes::patiently;
use quorate_std::{Builder, GroupSetup, Node, ServerConfig};

/// With the longest names, the list has 17 MB.
#[test]
fn the_program_fetches_a_long_list_in_pages() {
    let count: u64 = std::env::var("LEASES").map_or(160_001, |it| it.parse().unwrap());
    let (mut table, now) =
        (quorate_host::service::lease::table(), Clock::default().now().wall.unwrap());
    assert!(table.resize(count as usize));
    for number in 1..=count {
        let (scope, stamp) =
            (Name::new(&format!("{number:047}")).unwrap(), Stamp::at_millis(now.as_millis()));
        let acquire = Command::Acquire { scope, holder: scope, duration: Span::secs(3_600) };
        table.apply(
            Position { entry: EntryId::new(Term::new(1), Index::new(number)), stamp },
            &acquire,
        );
    }
    let (folder, address) = (tempfile::tempdir().unwrap(), free_addresses(1)[0].to_string());
    let config = GroupSetup::new().member(1, &address).node(1, folder.path()).build().unwrap();
    let ServerConfig::Raft(config, settings) = config else { panic!("it is a Raft node") };
    let _node = Node::run(Builder::raft(config, settings, Beside::new(table))).unwrap();
    let get = format!("lease get {:047} --nodes {address}", 1);
    await_success("a leader", || quorate(&get));

    let list = quorate(&patiently(&format!("lease list --nodes {address}"))).done();
    let names =
        list.lines().skip(1).filter_map(|it| it.split_whitespace().next()?.parse::<u64>().ok());
    assert!(names.eq((1..=count).chain([count])), "each lease once, and then their number");
}
