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
        if let Some(line) = (0..5).map(measure).min().and_then(warning) {
            tell(format_args!("{line}"));
        }
    });
}

/// What the log says if a signature takes so long.
fn warning(took: Duration) -> Option<String> {
    (took > SLOW).then(|| {
        format!(
            "warning: a signature takes {} µs in this build, so requests may time out; build with --release, or add these two \
             lines to the Cargo.toml of your workspace: `[profile.dev.package.\"*\"]` and `opt-level = 3`",
            took.as_micros()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_build_is_told_the_lines_that_optimise_all_dependencies() {
        assert_eq!(warning(SLOW), None);
        let line = warning(Duration::from_millis(3)).unwrap();
        let quoted = Vec::from_iter(line.split('`').skip(1).step_by(2)).join("\n");
        let manifest: toml::Table = toml::from_str(&quoted).unwrap();
        assert_eq!(manifest["profile"]["dev"]["package"]["*"]["opt-level"].as_integer(), Some(3));
        assert!(line.contains("3000 µs"), "{line}");
    }
}
