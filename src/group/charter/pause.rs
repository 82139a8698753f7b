//! How the charter leaves an outage out of the group's time, if too many members are in doubt about its length. Members report such a doubt only
//! in a group that may have programs up to version 0.1.2, so only groups below rules 8 need this.
//!
//! If the time of an opening would depend on reports in doubt, the opening *stops* the time. The members then report their wall clocks. The next
//! opening *resumes* the time, and names the wall clock at which it does.

use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::time::Span;

/// How far reports in doubt may set the time of an opening back. Members may not notice such a step of their clocks either.
const HARMLESS: Span = Span::millis(250);

/// Whether the group's time stands still, and when it has resumed last.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(in crate::group) struct Pause {
    pub(in crate::group) is_stopped: bool,
    /// The last epoch with which the time has resumed, or zero.
    pub(in crate::group) resumed_in: u32,
    /// When the wall clocks showed this, the time was the timestamp of that epoch's opening.
    pub(in crate::group) resumed_at: Stamp,
    /// That timestamp.
    pub(in crate::group) resumed_from: Stamp,
}

impl Pause {
    pub(in crate::group) const NONE: Self = Self {
        is_stopped: false,
        resumed_in: 0,
        resumed_at: Stamp::ZERO,
        resumed_from: Stamp::ZERO,
    };

    /// Returns the time for the opening of `epoch`. The reports have decided `reported`. Those that are in doubt could have made it
    /// anything from `earliest` to `latest`. An opening with the time zero follows its base at once.
    pub(super) fn open(
        &mut self,
        epoch: u32,
        reported: Stamp,
        [earliest, latest]: [Stamp; 2],
    ) -> Stamp {
        if self.is_stopped {
            *self = Self { is_stopped: false, resumed_in: epoch, resumed_at: reported, ..*self };
            return Stamp::ZERO;
        }
        self.is_stopped = latest.since(earliest) > HARMLESS;
        // Any later time may be a liar's, and members would follow it a little further with each opening.
        earliest
    }
}

impl Codec for Pause {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        (self.is_stopped, self.resumed_in, self.resumed_at).encode(sink)?;
        if self.resumed_in > 0 { self.resumed_from.encode(sink) } else { Ok(()) }
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let (is_stopped, resumed_in, resumed_at) = Codec::decode(bytes)?;
        let resumed_from = if resumed_in > 0 { Stamp::decode(bytes)? } else { Stamp::ZERO };
        Ok(Self { is_stopped, resumed_in, resumed_at, resumed_from })
    }
}
