//! The keys of the members are the identity of such a group.

use super::{await_clients, hybrid};
use crate::groups::GROUP;
use crate::identities::{assert_foreign, list};
use quorate::lease::Table;
use quorate_kit::PATIENCE;
use quorate_std::client::Client;

#[test]
fn a_client_refuses_a_node_with_other_keys_at_the_same_address() {
    let mut group = hybrid(4).on_both().start();
    await_clients(&group);
    let mut client = Client::<Table>::new(&[group.address(11)], GROUP, PATIENCE).unwrap();
    client.query(list()).unwrap();
    // The keys of the members are in their data folders, so the new files list other ones.
    (11..=14).for_each(|id| group.lose_disk(id));
    group.ids().into_iter().for_each(|id| group.write_file(id, &group.ids()));
    group.start_all();
    assert_foreign(client.query(list()));
}
