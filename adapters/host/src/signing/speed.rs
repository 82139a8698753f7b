//! Notices a build in which signatures are too slow for a group's timeouts.

use super::Keys;
use crate::logging::tell;
use std::sync::Once;
use std::time::{Duration, Instant};

/// With the optimiser a signature takes less than a tenth of this, and without it several times as long.
const SLOW: Duration = Duration::from_micros(500);

/// Warns once in a process if its build lacks the optimiser where signatures need it.
pub(crate) fn warn_if_slow() {
    static MEASURED: Once = Once::new();
    MEASURED.call_once(|| {
        let keys = Keys::from_seed(&[1; 32]);
        let measure = |_| {
            let began = Instant::now();
            std::hint::black_box(keys.sign(b"speed"));
            began.elapsed()
        };
        // Other programs can slow some of the attempts.
        if let Some(took) = (0..5).map(measure).min().filter(|it| *it > SLOW) {
            tell(format_args!(
                "warning: a signature takes {} µs in this build, so requests may time out; build with --release, or add these two \
                 lines to the Cargo.toml of your workspace: `[profile.dev.package.\"*\"]` and `opt-level = 3`",
                took.as_micros()
            ));
        }
    });
}
