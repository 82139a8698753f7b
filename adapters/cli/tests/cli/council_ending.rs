//! `council serve` ends cleanly at a signal.

use crate::groups::four_with_rules_1;
use quorate_kit::Kind;
use quorate_kit::processes::Signal;

#[test]
fn a_member_ends_at_sigterm_or_sigint_and_not_at_sighup() {
    let mut group = four_with_rules_1(Kind::Council);
    for (node, signal) in [(1, Signal::TERM), (2, Signal::INT)] {
        group.await_line(node, " listens on ");
        group.process(node).signal(Signal::HUP);
        group.process(node).signal(signal);
        assert_eq!(group.await_end(node), Some(0));
        let log = group.log(node);
        assert!(log.contains(&format!("member {} of group 1 has ended\n", node - 1)), "{log}");
    }
}
