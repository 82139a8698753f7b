//! What commands do in a cluster in which some groups have no quorum.

use crate::folder::Folder;
use crate::init::follow;

/// A cluster whose last two nodes are down.
fn sick(nodes: usize, options: &str) -> Folder {
    let mut folder = Folder::new();
    follow(&mut folder, nodes, &format!(" --cluster --no-tls{options}"));
    (0..2).for_each(|_| folder.kill_last());
    folder.await_line("node1.log", &format!("no quorum without nodes {}, {nodes}", nodes - 1));
    folder
}

#[test]
fn a_removal_that_cannot_end_tells_its_progress_and_names_the_groups() {
    let ran = sick(5, "").run("node remove 4 --config node1.toml --timeout 7s");
    let last = ran.err.lines().last().unwrap();
    assert!(ran.code == Some(3) && last.contains("no quorum without nodes 4, 5"), "{ran:?}");
    assert!(ran.err.starts_with("quorate: replicas: "), "{ran:?}");
}

#[test]
fn the_backup_of_a_hybrid_cluster_saves_the_sound_groups_and_names_the_others() {
    let folder = sick(7, " --tolerates byzantine");
    let ran = folder
        .run("backup saved/ --group 0 --council node1.toml --key keys/admin.key --timeout 10s");
    let is_saved = |group: &u8| folder.path(&format!("saved/{group}.backup")).exists();
    let (saved, lost): (Vec<_>, Vec<_>) = (0..=10).partition(is_saved);
    assert!(ran.code == Some(1) && saved.len() > 2 && saved[0] == 0, "{ran:?}");
    assert!(
        !lost.is_empty() && lost.iter().all(|it| ran.err.contains(&format!(" {it}"))),
        "{ran:?}"
    );
}
