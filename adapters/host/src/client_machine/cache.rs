//! Loads a value into the processor's cache before it is used.
//!
//! Among thousands of sessions, the next one is in no cache. Its turn reads a dozen cache lines, and would wait for one after the other. If
//! the processor is asked for all of them at once, those waits overlap.

/// The bytes of a cache line on most processors.
const LINE: usize = 64;
/// What `branches` calls the cache that is nearest to the processor.
const NEAREST: i32 = 0;

/// Prefetches the bytes of the value itself, and not what it points to. This changes nothing but the speed.
#[inline]
pub(super) fn prefetch<T>(value: &T) {
    let first = std::ptr::from_ref(value).cast::<u8>();
    let last = size_of::<T>().saturating_sub(1);
    for offset in (0..last).step_by(LINE).chain([last]) {
        branches::prefetch_read_data::<u8, NEAREST>(first.wrapping_add(offset));
    }
}
