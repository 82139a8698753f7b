//! What `a20b3d8f` has offered beyond the generated names: some hidden items, and unwind safety. It is only compiled.

#![allow(dead_code, reason = "it is only compiled")]

use quorate_host::client::changes::{Answers, Tracker};
use quorate_host::client::group::Router;
use quorate_host::wire::protocol::ReplyBody;
use quorate_sim::nodes::application::script::Action;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

const fn begin(tracker: &mut Tracker) {
    tracker.begin();
}

fn ask(tracker: &mut Tracker) {
    let [_, _] = tracker.questions().unwrap();
    let answers: Answers = Ok([ReplyBody::Unknown, ReplyBody::Unknown]);
    tracker.hear(answers, Duration::ZERO).unwrap();
}

fn is_fault(action: Action) -> bool {
    match action {
        Action::Command(_) | Action::Unsigned(_) | Action::Query(..) => false,
        Action::Fault(..) => true,
    }
}

fn unwinds(router: Router) -> impl UnwindSafe + RefUnwindSafe {
    router
}
