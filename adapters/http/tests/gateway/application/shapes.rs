//! Another application, other types, and a program that is too old.

use super::*;

#[test]
fn the_folder_of_another_application_is_refused() {
    let mut site = Releases::new(Raft, &["first"]);
    site.send(Deliver(10)).unwrap();
    if site.start(1, OTHER_APPLICATION).is_ok() {
        let other = site.client::<quorate_kit::shop::Shop>();
        let counted = wait(other.propose(quorate_kit::shop::Command::Deliver(5)));
        panic!(
            "the other application answers {counted:?}, and the shop then starts with {:?}",
            site.start(1, "first")
        );
    }
    site.start(1, "first").unwrap();
    assert_eq!(site.stock(), Ok(10));
}

/// Only clients have this application.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter;

impl Application for Counter {
    type Command = i64;
    type Response = i64;
    type Query = ();
    type Answer = ();

    const KIND: &'static str = "counter";

    fn apply(&mut self, _: Position, amount: &i64) -> i64 {
        *amount
    }

    fn answer(&self, (): &()) {}
}

/// The shop would read the 0 as `Clear`.
#[test]
fn the_client_of_another_application_changes_nothing() {
    let site = Releases::new(Raft, &["first"]);
    site.send(Deliver(10)).unwrap();
    let _ = wait(site.client::<Counter>().within(5 * SECOND).propose(0));
    assert_eq!(site.stock().unwrap(), 10);
}

/// It has no name. The shop would read its 0 as `Clear`.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Stranger;

impl Application for Stranger {
    type Command = u8;
    type Response = ();
    type Query = u8;
    type Answer = i64;

    fn apply(&mut self, _: Position, _: &u8) {}

    fn answer(&self, _: &u8) -> i64 {
        0
    }

    fn class(command: &u8) -> Class {
        [Class::Critical, Class::Normal, Class::Mergeable][usize::from(*command)]
    }
}

#[track_caller]
fn names(refusal: Result<(), String>, words: &str) {
    assert!(refusal.as_ref().is_err_and(|it| it.contains(words)), "{refusal:?}");
}

fn strangers_are_refused(site: &Releases) {
    let on_tokio = site.client::<Stranger>();
    let mut on_threads = site.on_threads::<Stranger>();
    let mut guarantee = Guarantee::Linearizable;
    if site.nodes.plan.kind.signs() {
        on_threads = on_threads.signed_by(clerk()).unwrap();
        guarantee = Guarantee::Signed;
    }
    let commands = (0..3).flat_map(|it| [wait(on_tokio.propose(it)), on_threads.propose(it)]);
    let reads = [wait(on_tokio.read(0, guarantee)), on_threads.read(0, guarantee)];
    for outcome in commands.chain(reads.map(|it| it.map(drop))) {
        assert!(
            matches!(&outcome, Err(Failure::Refused(why)) if why.contains("`Command` is u8")),
            "{outcome:?}"
        );
    }
}

fn only_what_fits_is_taken(mut site: Releases) {
    let nodes = site.nodes.plan.founders;
    site.send(Deliver(10)).unwrap();
    strangers_are_refused(&site);

    // Earlier releases wrote no such file.
    let file = if site.nodes.plan.kind.is_hybrid() { "council/application" } else { "application" };
    fs::remove_file(site.nodes.folder(1).join(file)).unwrap();
    site.start(1, "first").unwrap();
    names(site.start(1, "command inserted"), "`Command.Sell` has place 4");
    if !site.has_database {
        names(site.start(1, "fields reordered"), "`State.sold` has place 1");
    }
    if nodes > 1 {
        site.start(1, "new field").unwrap();
    }
    site.start(1, "first").unwrap();
    assert_eq!(site.send(Deliver(0)), Ok(Response::Stock(10)));

    (1..=nodes).for_each(|id| site.start(id, "new command").unwrap());
    assert!(soon(PATIENCE, || site.send(Refund(0)).is_ok()), "the version is not raised");
    // A quorum has the raise on its disks.
    site.nodes.stop_all();
    (1..=nodes).for_each(|id| drop(site.start(id, "first")));
    // The node of a hybrid cluster learns the version from its directory, once it runs.
    let names_both = |why: String| why.contains("version 1") && why.contains("version 2");
    assert!(soon(PATIENCE, || (1..=nodes).filter_map(|id| site.end(id)).any(names_both)));
}

#[test]
fn a_raft_group_takes_only_what_fits() {
    only_what_fits_is_taken(Releases::new(Raft, &["first"; 3]));
}

#[test]
fn a_hybrid_group_takes_only_what_fits() {
    only_what_fits_is_taken(Releases::new(Hybrid, &["first"; 4]));
}

#[test]
fn a_council_takes_only_what_fits() {
    only_what_fits_is_taken(Releases::new(Council, &["first"; 4]));
}

#[test]
fn a_cluster_takes_only_what_fits() {
    only_what_fits_is_taken(Releases::new(Cluster, &["first"; 1]));
}

#[test]
fn a_hybrid_cluster_takes_only_what_fits() {
    only_what_fits_is_taken(Releases::new(HybridCluster, &["first"; 4]));
}

#[test]
fn a_database_takes_only_what_fits() {
    only_what_fits_is_taken(Releases::with_database());
}

#[test]
fn another_application_does_not_recover_the_folder() {
    let mut site = Releases::new(Raft, &["first"]);
    site.nodes.stop(1);
    let config = site.nodes.config(1);
    let recovery = quorate_std::Recovery::raft_application::<quorate_kit::shop::Shop>(config);
    let recovered = quorate_std::recover(recovery);
    names(recovered.map(drop).map_err(|it| it.to_string()), "belongs to the application \"shop\"");
}
