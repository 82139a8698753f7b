//! Notices a build in which signatures are too slow for a group's timeouts.

use crate::logging::tell;
use ed25519_zebra::SigningKey;
use std::sync::Once;
use std::time::{Duration, Instant};

/// With the optimiser the check of a signature takes a tenth of this, and without it several times as long. Signing slows down far less.
const SLOW: Duration = Duration::from_millis(1);

/// Warns once in a process if its build lacks the optimiser where signatures need it.
pub(crate) fn warn_if_slow() {
    static MEASURED: Once = Once::new();
    MEASURED.call_once(|| {
        let key = SigningKey::from([1; 32]);
        let (public, signature) = (key.verification_key(), key.sign(b"speed"));
        let measure = |_| {
            let began = Instant::now();
            std::hint::black_box(public.verify(&signature, b"speed").is_ok());
            began.elapsed()
        };
        // Other programs can slow some of the attempts.
        if let Some(line) = (0..5).map(measure).min().and_then(warning) {
            tell(format_args!("{line}"));
        }
    });
}

/// What the log says if the check of a signature takes so long.
fn warning(took: Duration) -> Option<String> {
    (took > SLOW).then(|| {
        format!(
            "warning: checking a signature takes {} µs in this build, so requests may time out; build with --release, or add these \
             lines to the Cargo.toml of your workspace: `[profile.dev.package]`, `curve25519-dalek.opt-level = 3`, \
             `sha2.opt-level = 3` and `blake3.opt-level = 3`",
            took.as_micros()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_build_is_told_the_lines_that_optimise_signatures_and_hashes() {
        assert_eq!(warning(SLOW), None);
        let line = warning(Duration::from_millis(3)).unwrap();
        let quoted = Vec::from_iter(line.split('`').skip(1).step_by(2)).join("\n");
        let manifest: toml::Table = toml::from_str(&quoted).unwrap();
        let packages = manifest["profile"]["dev"]["package"].as_table().unwrap();
        assert_eq!(Vec::from_iter(packages.keys()), ["blake3", "curve25519-dalek", "sha2"]);
        assert!(packages.values().all(|it| it["opt-level"].as_integer() == Some(3)));
        assert!(line.contains("3000 µs"), "{line}");
    }
}
