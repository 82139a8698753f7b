//! Tests whose subject is real time, such as a lease that runs out.
//!
//! An attempt asserts what must hold on a machine of any speed. It passes to [`timely`] what holds only if the machine keeps a
//! deadline. A slow machine misses some attempts, and a wrong program misses all.

use quorate_kit::await_some;
use std::fmt::Debug;

/// Repeats an attempt until all its steps are timely. Fails after [`PATIENCE`](quorate_kit::PATIENCE).
#[track_caller]
pub(crate) fn until_timely<T>(attempt: impl FnMut() -> Option<T>) -> T {
    await_some("an attempt in which each step is timely", attempt)
}

/// `None` if the condition does not hold. Then the output of the test shows what the attempt has seen.
#[track_caller]
pub(crate) fn timely(holds: bool, seen: &dyn Debug) -> Option<()> {
    if !holds {
        eprintln!("not timely at {}: {seen:?}", std::panic::Location::caller());
    }
    holds.then_some(())
}
