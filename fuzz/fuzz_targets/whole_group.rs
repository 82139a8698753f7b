//! What the targets with whole groups share: a violated guarantee is a finding.
//!
//! With `STORY` in the environment, a target prints the event log of each run. With `TWO_LIARS`, two of four members lie.

use quorate_sim::fuzz::{Input, Outcome};

pub fn check(run: fn(Input<'_>) -> Outcome, bytes: &[u8]) {
    let is_set = |name| std::env::var_os(name).is_some();
    let outcome =
        run(Input { bytes, has_two_liars: is_set("TWO_LIARS"), with_story: is_set("STORY") });
    print!("{}", outcome.story.unwrap_or_default());
    if let Some(violation) = outcome.violation {
        panic!("{violation}");
    }
}
