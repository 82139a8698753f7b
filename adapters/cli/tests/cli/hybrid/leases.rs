//! The lease commands with `--council`.

use super::nodes::Nodes;

#[test]
fn a_holder_with_a_long_name_claims_a_lease_for_a_job() {
    let mut nodes = Nodes::new(4, "tolerates = \"byzantine\"", "both");
    let holder = "h".repeat(100);
    for id in nodes.ids() {
        nodes.edit(id, |text| text.replace("holder = \"ann\"", &format!("holder = \"{holder}\"")));
    }
    nodes.start_all("");
    let moved = nodes.decide(&format!("lease migrate db --to {holder} --for 1h")).done();
    assert!(moved.starts_with(&format!("db belongs to {holder} with token ")), "{moved}");
    let council = "--council 11.toml --key ann --timeout 40s";
    let token =
        nodes.run(&format!("lease run db --holder {holder} {council} -- printenv QUORATE_TOKEN"));
    assert!(moved.contains(&format!(" token {};", token.done().trim())), "{moved}");
    assert!(nodes.decide("lease get db").failed(1).starts_with("db is not held"));
}
