//! How many entries the log may have. Both numbers are [`Limits::entries`](crate::limits::Limits::entries), unless a replica has
//! [lengthened](crate::replica::Replica#the-length-of-the-log) its log.

use super::Raft;

#[cfg(feature = "alloc")]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Length {
    usual: u32,
    most: u32,
}

#[cfg(feature = "alloc")]
impl Length {
    pub(super) fn new(usual: usize, most: usize) -> Self {
        let narrow = |it: usize| it.try_into().unwrap_or(u32::MAX);
        Self { usual: narrow(usual), most: narrow(most) }
    }
}

impl Raft {
    /// The entries up to which a leader takes proposals. Snapshots are due at parts of this.
    #[inline(always)]
    pub(crate) const fn usual_entries(&self) -> usize {
        #[cfg(feature = "alloc")]
        return self.length.0.usual as usize;
        #[cfg(not(feature = "alloc"))]
        self.config.limits.entries
    }

    /// The entries that a follower accepts, and with which a member can still campaign.
    #[inline(always)]
    pub(crate) const fn most_entries(&self) -> usize {
        #[cfg(feature = "alloc")]
        return self.length.0.most as usize;
        #[cfg(not(feature = "alloc"))]
        self.config.limits.entries
    }

    /// Whether a leader takes more entries than the configuration says.
    pub(crate) const fn is_lengthened(&self) -> bool {
        self.usual_entries() > self.config.limits.entries
    }

    #[cfg(feature = "alloc")]
    pub(crate) fn set_length(&mut self, usual: usize, most: usize) {
        self.length.0 = Length::new(usual.clamp(self.config.limits.entries.min(most), most), most);
    }
}
