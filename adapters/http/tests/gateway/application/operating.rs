//! Operating the application.

use super::*;

#[test]
fn the_backup_of_an_application_can_be_restored() {
    let mut site = Releases::new(Raft, &["new command"]);
    site.send(Deliver(10)).unwrap();
    let saved = quorate_std::ask::backup(&[site.nodes.address(1)], ONE, PATIENCE).unwrap();
    site.nodes.stop(1);
    fs::remove_dir_all(site.nodes.folder(1)).unwrap();
    let config = site.nodes.raft_config(1);
    backup::restore(&config, &saved, Hosted::<Shop>::default(), Clock::default().now()).unwrap();
    site.start(1, "new command").unwrap();
    assert_eq!(site.stock(), Ok(10));
}

#[test]
fn an_application_recovers_from_a_lost_majority() {
    let mut site = Releases::new(Raft, &["new command"; 3]);
    assert!(site.lead(1));
    site.send(Deliver(10)).unwrap();
    site.nodes.stop_all();
    let config = site.nodes.raft_config(1);
    let survivor =
        Survivor::open(&config, Hosted::<Shop>::default(), Clock::default().now()).unwrap();
    survivor.begin_group(Clock::default().now()).unwrap();
    site.start(1, "new command").unwrap();
    assert_eq!(site.stock(), Ok(10));
}

#[test]
fn a_healthy_application_is_ready() {
    let site = Releases::new(Raft, &["first"]);
    site.send(Deliver(10)).unwrap();
    assert!(
        soon(PATIENCE, || site.get(1, "/readyz").starts_with("HTTP/1.1 200")),
        "{:?}",
        site.get(1, "/readyz").lines().last()
    );
}

/// A task that works only while node 1 leads must learn that another one has worked meanwhile.
#[test]
fn leadership_that_was_lost_and_won_again_is_told() {
    let site = Releases::new(Raft, &["first"; 3]);
    assert!(site.lead(1));
    let mut changes = site.client::<Shop>().changes();
    let mut next_term = || {
        let told = async {
            loop {
                if let Change::Term { term, .. } = changes.next().await.unwrap() {
                    return term;
                }
            }
        };
        wait(async { tokio::time::timeout(PATIENCE, told).await }).expect("no change is told")
    };
    let first = next_term();
    assert!(site.lead(2) && site.send(Deliver(1)).is_ok() && site.lead(1));
    until("a higher term", || next_term() > first);
}
