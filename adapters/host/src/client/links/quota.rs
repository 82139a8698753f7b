//! Backpressure by quotas of bytes. Each sender has its own quota for packets that wait, so a sender that
//! floods a member takes no memory from the others.

use super::Put;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A limit for the bytes and the number of packets that wait. Clones share the limit.
#[derive(Clone, Debug)]
pub struct Quota {
    taken: Arc<AtomicUsize>,
    most: usize,
    /// How many bytes the shortest packet counts as, which bounds the number of packets.
    least: usize,
}

/// The part of a quota that one packet uses. It is free again when this value is dropped.
#[derive(Debug)]
pub struct Reservation {
    taken: Arc<AtomicUsize>,
    length: usize,
}

impl Quota {
    /// A quota of `most` bytes, within which no more than `packets` packets fit, however short they are.
    #[must_use]
    pub fn new(most: usize, packets: usize) -> Self {
        Self { taken: Arc::default(), most, least: most.div_ceil(packets.max(1)) }
    }

    /// Reserves space for a packet, if there is enough. A packet that is longer than the quota needs all of
    /// it.
    #[must_use]
    pub fn take(&self, length: usize) -> Option<Reservation> {
        let length = length.clamp(self.least, self.most);
        let with = |taken: usize| taken.checked_add(length).filter(|taken| *taken <= self.most);
        self.taken.fetch_update(Ordering::Relaxed, Ordering::Relaxed, with).ok()?;
        Some(Reservation { taken: Arc::clone(&self.taken), length })
    }

    /// Whether not even the shortest packet has space.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.taken.load(Ordering::Relaxed).saturating_add(self.least) > self.most
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.taken.fetch_sub(self.length, Ordering::Relaxed);
    }
}

/// A frame that waits to be written.
pub type Waiting = (Arc<Vec<u8>>, Reservation);

/// Frames for one connection are written together, up to about so many bytes.
pub(crate) const TOGETHER: usize = 32 << 10;

/// Joins a frame with those that wait behind it, so that one call writes them.
pub fn join(
    (mut frames, reservation): Waiting,
    mut next: impl FnMut() -> Option<Waiting>,
) -> (Arc<Vec<u8>>, Vec<Reservation>) {
    let mut reservations = vec![reservation];
    while frames.len() < TOGETHER
        && let Some((next, reservation)) = next()
    {
        Arc::make_mut(&mut frames).extend_from_slice(&next);
        reservations.push(reservation);
    }
    (frames, reservations)
}

/// The queue of frames for one socket.
pub struct SendQueue {
    frames: Put<Waiting>,
    quota: Quota,
}

impl fmt::Debug for SendQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SendQueue").field("quota", &self.quota).finish_non_exhaustive()
    }
}

impl SendQueue {
    /// A queue that puts its frames into a channel of the runtime. The channel needs no limit of its own, because the
    /// quota limits how many frames wait.
    #[must_use]
    pub const fn new(quota: Quota, frames: Put<Waiting>) -> Self {
        Self { frames, quota }
    }

    /// Queues a frame. If the queue is full, the frame is dropped; the protocol retransmits what is lost.
    pub fn send(&self, frame: &Arc<Vec<u8>>) {
        self.send_within(&self.quota, frame);
    }

    /// Queues a frame that counts against another quota.
    pub fn send_within(&self, quota: &Quota, frame: &Arc<Vec<u8>>) {
        if let Some(reservation) = quota.take(frame.len()) {
            let _ = (self.frames)((Arc::clone(frame), reservation));
        }
    }

    /// Whether every frame that is sent now is dropped.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.quota.is_full()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    #[test]
    fn a_quota_limits_bytes_and_packets_and_is_free_again() {
        let quota = Quota::new(1 << 20, 128);
        let half = [quota.take(1 << 19), quota.take(1 << 19)];
        assert!(half.iter().all(Option::is_some) && quota.take(0).is_none());
        drop(half);
        let small: Vec<_> = std::iter::from_fn(|| quota.take(0)).collect();
        assert_eq!(small.len(), 128);
        drop(small);
        let long = quota.take(16 << 20);
        assert!(long.is_some() && quota.is_full(), "a long packet uses the whole quota");
        drop(long);
        assert!(!quota.is_full() && quota.take(1 << 20).is_some());
    }

    #[test]
    fn frames_within_another_quota_use_none_of_the_queue() {
        let (frames, waiting) = channel();
        let frames = Box::new(move |frame| frames.send(frame).is_ok());
        let queue = SendQueue::new(Quota::new(100, 9), frames);
        let (bulk, frame) = (Quota::new(100, 9), Arc::new(vec![0; 60]));
        (0..1_000).for_each(|_| queue.send_within(&bulk, &frame));
        assert_eq!(waiting.try_iter().count(), 1);
        (0..1_000).for_each(|_| queue.send_within(&bulk, &frame));
        (0..1_000).for_each(|_| queue.send(&frame));
        assert_eq!(waiting.try_iter().count(), 2);
    }
}
