//! Hands leadership to a node that an operator has chosen: the request, and what a node answers.
//!
//! The request is [`Ask::Status`](crate::wire::protocol::Ask::Status) under a number that names the successor's slot. The leader
//! begins one transfer and answers `Leaving`. From then on the client asks only for the outcome, because the
//! group takes no writes during a transfer, and one that fails must not be repeated by itself. The successor answers
//! `Left` once it takes commands. A node of an older version answers with its status.

use super::diagnostics::TRANSFER;
use quorate::id::{Members, Slot};

const SLOTS: u64 = Members::MOST as u64;

/// What a client asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Transfer {
    /// The successor.
    pub(crate) to: Slot,
    /// Whether a leader has begun the transfer, so that only its outcome is asked for.
    pub(crate) has_begun: bool,
}

impl Transfer {
    /// The number of the request.
    pub(crate) fn number(self) -> u64 {
        TRANSFER - u64::from(self.to.number()) % SLOTS - u64::from(self.has_begun) * SLOTS
    }

    /// What a request with this number asks for, if it is about a transfer.
    pub(crate) fn asked(number: u64) -> Option<Self> {
        let place = TRANSFER.checked_sub(number).filter(|it| *it < 2 * SLOTS)?;
        Some(Self { to: Slot::new(u8::try_from(place % SLOTS).ok()?), has_begun: place >= SLOTS })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::diagnostics::{self, part_asked};

    #[test]
    fn each_request_has_a_number_that_no_other_has() {
        for (to, has_begun) in Members::first(Members::MOST).iter().zip([false, true].repeat(32)) {
            let transfer = Transfer { to, has_begun };
            assert_eq!(Transfer::asked(transfer.number()), Some(transfer));
            assert_eq!(part_asked(transfer.number()), None);
        }
        for other in
            [1, diagnostics::NUMBER, diagnostics::READY, diagnostics::UNUSED, diagnostics::BACKUP]
        {
            assert_eq!(Transfer::asked(other), None);
        }
    }
}
