//! The keys of the members are the identity of such a group.

use super::nodes::{BYZANTINE, Nodes};
use crate::identities::{GROUP, assert_foreign, list};
use crate::program::PATIENCE;
use quorate::lease::Table;
use quorate_std::client::Client;
use std::fs;

#[test]
fn a_client_refuses_a_node_with_other_keys_at_the_same_address() {
    let [mut ours, mut theirs] = [(); 2].map(|()| Nodes::new(4, BYZANTINE, "both"));
    let addresses = |nodes: &Nodes| -> Vec<String> {
        let file = fs::read_to_string(nodes.file(11)).unwrap();
        let lines = file.lines().filter_map(|line| line.strip_prefix("address = "));
        lines.map(|it| it.trim_matches('"').to_owned()).collect()
    };
    let (taken, given_up) = (addresses(&ours), addresses(&theirs));
    for id in theirs.ids() {
        for (old, new) in given_up.iter().zip(&taken) {
            theirs.edit(id, |text| text.replace(old, new));
        }
    }
    ours.start_all("");
    ours.await_clients();
    let mut client = Client::<Table>::new(&taken[..1], GROUP, PATIENCE).unwrap();
    client.query(list()).unwrap();
    ours.ids().into_iter().for_each(|id| ours.kill(id));
    theirs.start_all("");
    assert_foreign(client.query(list()));
}
