//! What commands do in a cluster in which some groups have no quorum.

use crate::init;
use crate::program::PROGRAM;
use crate::timely::{timely, until_timely};
use quorate_kit::await_some;
use quorate_kit::processes::{Folder, Process};

/// Starts a cluster and kills its last two nodes. Returns the others.
fn sick(folder: &Folder, count: usize, options: &str) -> Vec<Process> {
    let mut nodes = init::start(folder, count, &format!(" --cluster --no-tls{options}"));
    nodes.truncate(count - 2);
    folder.await_line("node1.log", &format!("no quorum without nodes {}, {count}", count - 1));
    nodes
}

#[test]
fn a_removal_that_cannot_end_tells_its_progress_and_names_the_groups() {
    until_timely(|| {
        let folder = Folder::new(PROGRAM);
        let _nodes = sick(&folder, 5, "");
        let ran = folder.run("node remove 4 --config node1.toml --timeout 7s");
        assert_eq!(ran.code, Some(3), "{ran:?}");
        // The command leaves out both reports if the nodes answer late.
        let last = ran.err.lines().last().unwrap();
        timely(last.contains("no quorum without nodes 4, 5"), &ran)?;
        timely(ran.err.starts_with("quorate: replicas: "), &ran)
    });
}

#[test]
fn the_backup_of_a_hybrid_cluster_saves_the_sound_groups_and_names_the_others() {
    let folder = Folder::new(PROGRAM);
    let _nodes = sick(&folder, 7, " --tolerates byzantine");
    let is_saved = |group: &u8| folder.path(&format!("saved/{group}.backup")).exists();
    // The command waits for the sick groups until its timeout. On a busy machine the sound ones may miss that too.
    let ran = await_some("the backups of the sound groups", || {
        folder.shell("rm -rf saved");
        let signed = "--council node1.toml --key keys/admin.key";
        let ran = folder.run(&format!("backup saved/ --group 0 {signed} --timeout 10s"));
        (is_saved(&0) && (0..=10).filter(is_saved).count() > 2).then_some(ran)
    });
    assert_eq!(ran.code, Some(1), "{ran:?}");
    let lost: Vec<_> = (0..=10).filter(|group| !is_saved(group)).collect();
    assert!(
        !lost.is_empty() && lost.iter().all(|it| ran.err.contains(&format!(" {it}"))),
        "{ran:?}"
    );
}
