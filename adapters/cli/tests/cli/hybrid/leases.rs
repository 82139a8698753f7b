//! The lease commands with `--council`.

use crate::groups::launch;
use quorate_kit::Kind;
use quorate_kit::processes::patiently;

#[test]
fn a_holder_with_a_long_name_claims_a_lease_for_a_job() {
    let mut group = launch(Kind::Hybrid, 4).numbered_from(11).on_both().write();
    let holder = "h".repeat(100);
    group.ids().into_iter().for_each(|id| group.set(id, "client", "holder", &*holder));
    group.start_all();
    let moved = group.decide(&format!("lease migrate db --to {holder} --for 1h")).done();
    assert!(moved.starts_with(&format!("db belongs to {holder} with token ")), "{moved}");
    let council = patiently("--council node11.toml --key keys/admin.key");
    let token =
        group.run(&format!("lease run db --holder {holder} {council} -- printenv QUORATE_TOKEN"));
    assert!(moved.contains(&format!(" token {};", token.done().trim())), "{moved}");
    assert!(group.decide("lease get db").failed(1).starts_with("db is not held"));
}
