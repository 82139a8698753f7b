//! How long something takes that happens often: a histogram with fixed bounds.

use quorate::time::Span;
use std::sync::atomic::{AtomicU64, Ordering};

/// The upper bounds of the buckets, in microseconds. The last bucket has none.
const BOUNDS: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 5_000_000, 10_000_000,
];

/// Counts durations by their length. One thread may add durations while another one reads them.
#[derive(Debug, Default)]
pub struct Durations {
    /// How many durations each bucket has.
    buckets: [AtomicU64; BOUNDS.len() + 1],
    /// The sum of all durations, in microseconds.
    sum: AtomicU64,
}

impl Durations {
    /// Adds a duration.
    #[inline]
    pub fn add(&self, duration: Span) {
        let micros = duration.as_micros();
        let bucket = BOUNDS.partition_point(|bound| *bound < micros);
        if let Some(bucket) = self.buckets.get(bucket) {
            bucket.fetch_add(1, Ordering::Relaxed);
        }
        self.sum.fetch_add(micros, Ordering::Relaxed);
    }

    /// The figures under this name: how many durations were not longer than each bound, their count and their sum.
    pub(crate) fn figures(&self, name: &str) -> Vec<(String, u64)> {
        let (mut figures, mut count) = (Vec::new(), 0_u64);
        for (place, bucket) in self.buckets.iter().enumerate() {
            count = count.saturating_add(bucket.load(Ordering::Relaxed));
            let what = BOUNDS.get(place).map_or("count".to_owned(), |bound| format!("le_{bound}"));
            figures.push((format!("{name}_us_{what}"), count));
        }
        figures.push((format!("{name}_us_sum"), self.sum.load(Ordering::Relaxed)));
        figures
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_counts_up_to_each_bound_that_is_not_shorter() {
        let durations = Durations::default();
        for micros in [0, 1_000, 1_001, 60_000_000] {
            durations.add(Span::micros(micros));
        }
        let figures = durations.figures("sync");
        let figure = |name: &str| figures.iter().find(|it| it.0 == name).map(|it| it.1);
        assert_eq!(figure("sync_us_le_500"), Some(1));
        assert_eq!(figure("sync_us_le_1000"), Some(2));
        assert_eq!(figure("sync_us_le_2500"), Some(3));
        assert_eq!(figure("sync_us_le_10000000"), Some(3));
        assert_eq!(figure("sync_us_count"), Some(4));
        assert_eq!(figure("sync_us_sum"), Some(60_002_001));
        assert_eq!(figures.len(), BOUNDS.len() + 2);
    }
}
