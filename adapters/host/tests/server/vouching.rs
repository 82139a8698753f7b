//! Who may vouch for a backup where nodes may lie.

use crate::files::{hybrid_cluster_file, parse_hybrid_cluster};
use crate::hybrid_cluster::review::backup;
use crate::hybrid_cluster::with_groups;
use quorate_host::group::hybrid_cluster::directory::DIRECTORY;
use quorate_host::start::certified::Trust;

/// Exactly the nodes 1 to 3 sign. A file with four members needs two of them, and one with seven needs all.
#[test]
fn removed_members_and_as_many_as_may_lie_vouch_for_no_backup() {
    let mut world = with_groups(4, 4, 1);
    world.kill(4);
    world.pass(3_000);
    let signed = backup(&mut world, DIRECTORY);
    for (members, removed, counts) in [(4, 1, true), (4, 2, false), (7, 0, true), (7, 1, false)] {
        let file = hybrid_cluster_file(1, members + removed, removed);
        assert_eq!(
            Trust::of_cluster(parse_hybrid_cluster(&file), &signed).is_ok(),
            counts,
            "{file}"
        );
    }
}
