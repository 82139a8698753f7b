//! Changes of a node whose actor retires before they are merged.

use crate::without_quorum::{anyway, leave_alone, start, three};
use quorate::codec::decode_all;
use quorate::crdt::{Actor, Document, Wanted};
use quorate::data::{Command, Data};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, GroupId, Index, Slot, Term};
use quorate::lease::{Name, Table};
use quorate::limits::ACTORS;
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};
use quorate_host::service::data::Beside;
use quorate_host::service::either::Extended;
use quorate_kit::PATIENCE;
use quorate_kit::processes::Group;
use quorate_std::client::Client;
use std::fs;

fn visits() -> Name {
    Name::new("visits").expect("a name")
}

/// The group has counted 1. Node 1 has added 7 alone, and does not run. Meanwhile so many later actors with its slot have made
/// changes that its own has retired.
fn retire() -> Group {
    replace(ACTORS as u64 / 2)
}

fn replace(times: u64) -> Group {
    let mut group = start(three());
    group.await_line(1, &format!("the group has rules {}", RulesNumber::NEWEST));
    leave_alone(&mut group, 1);
    anyway(&group, "data add visits 7");
    group.kill(1);
    group.start(2);
    group.start(3);
    let at = Position { entry: EntryId::new(Term::new(1), Index::new(1)), stamp: Stamp::ZERO };
    let mut data = Data::default();
    data.apply(at, &Command::Add { name: visits(), amount: 1 });
    let part = data.document().missing(&Wanted::default(), 100).expect("a change");
    let (place, empty) = (&part.delta.values().next().expect("a value").1, Document::default());
    let nodes = [group.address(2), group.address(3)];
    let mut client =
        Client::<Beside<Table>>::new(&nodes, GroupId::new(1), PATIENCE).expect("addresses");
    for since in 1..=times {
        let dot = empty.next(Actor::new(Slot::new(0), Index::new(since)), Stamp::ZERO);
        let merge = Command::Merge(empty.add(dot, place, 0).expect("room"));
        client.command(Extended::Second(merge)).expect("an answer");
    }
    group
}

/// `data merge` for node 1 must fail, and name the number and the place of its change.
fn assert_merge_fails(group: &Group, place: &str) {
    let merge = format!("data merge --config {}", group.config(1).display());
    let (line, place) = (group.ask_without(1, &merge).failed(1), group.folder(1).join(place));
    assert!(line.contains("(1 value written)"), "{line}");
    assert!(line.contains(&format!("they stay in {}", place.display())), "{line}");
}

#[test]
fn changes_of_a_retired_actor_are_kept_as_soon_as_the_disk_takes_them() {
    let mut group = retire();
    assert_merge_fails(&group, "aside");
    let (draft, kept) = (group.folder(1).join("kept.new"), group.folder(1).join("kept-1"));
    // No file can be written in the place of a folder.
    fs::create_dir(&draft).expect("a folder");
    group.start(1);
    group.await_line(1, "which the node keeps trying");
    group.kill(1);
    assert_merge_fails(&group, "aside");

    group.start(1);
    group.await_line(1, "which the node keeps trying");
    fs::remove_dir(&draft).expect("a folder");
    group.await_line(1, "can be stored again");
    group.await_line(1, "(1 value written), and no longer");
    group.await_line(1, &format!("stays in {}", kept.display()));
    let mut data = Data::default();
    *data.document_mut() = decode_all(&fs::read(&kept).expect("a file")).expect("a document");
    assert_eq!(data.count(visits()), 8);
    assert_eq!(group.ask("data show visits").done(), "count: 1\n");

    // An operator runs this before emptying the folder.
    group.kill(1);
    assert_merge_fails(&group, "kept-1");
    fs::remove_file(&kept).expect("a file");
    group.ask_without(1, &format!("data merge --config {}", group.config(1).display())).done();
}

#[test]
fn recover_says_where_the_changes_of_a_retired_actor_stay() {
    let mut group = retire();
    (2..=3).for_each(|node| group.kill(node));
    // As if the node had taken over these changes, and had crashed before it applied the entries that retire their actor.
    fs::rename(group.folder(1).join("aside"), group.folder(2).join("aside")).expect("a folder");
    let out = group.run_on(2, "recover").done();
    let line = out.lines().find(|it| it.starts_with("not merged")).expect(&out);
    assert!(!line.contains("no room"), "{line}");
    assert!(line.contains("(1 value written") && line.contains("before-"), "{out}");
}

#[test]
fn a_merge_that_retires_its_own_actor_has_succeeded() {
    let group = replace(ACTORS as u64 / 2 - 1);
    let ran = group.ask_without(1, &format!("data merge --config {}", group.config(1).display()));
    assert_eq!(group.ask_without(1, "data show visits").done(), "count: 8\n");
    ran.done();
}
