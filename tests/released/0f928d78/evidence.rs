//! The evidence files of the release prove the same, and are written the same. Those of format 2 have Merkle paths.

use super::RELEASE;
use quorate_host::signing::evidence::{Evidence, MemberKeys};

#[test]
fn evidence_of_both_formats_proves_the_lie() {
    let keys = MemberKeys::load(&RELEASE.path("folders/council/0.toml")).unwrap();
    for format in [1, 2] {
        let file = RELEASE.read(&format!("evidence-{format}.json"));
        assert!(file.contains(&format!("\"version\": {format},")));
        let evidence = Evidence::read(&file).unwrap();
        assert_eq!(evidence.check(&keys), Ok(()));
        assert_eq!(evidence.claim(), "member 2 of group 1 signed two states at position 4");
        assert_eq!(evidence.to_json(), file);
    }
}
