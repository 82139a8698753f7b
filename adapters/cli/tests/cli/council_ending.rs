//! `council serve` ends cleanly at a signal.

use crate::program::{await_some, end_of};
use crate::rules::{Kind, Nodes};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;

#[test]
fn a_member_ends_at_sigterm_or_sigint_and_not_at_sighup() {
    let mut nodes = Nodes::start(Kind::Council);
    for (at, signal) in [(0, Signal::TERM), (1, Signal::INT)] {
        let log = nodes.path(&format!("{at}.log"));
        let log = || fs::read_to_string(&log).unwrap();
        await_some("a member that listens", || log().contains(" listens on ").then_some(()));
        let mut member = nodes.take(at);
        kill_process(Pid::from_child(&member), Signal::HUP).unwrap();
        kill_process(Pid::from_child(&member), signal).unwrap();
        assert_eq!(end_of(&mut member).unwrap().code(), Some(0));
        assert!(log().contains(&format!("member {at} of group 1 has ended\n")), "{}", log());
    }
}
