//! How a client says that it accepts an answer without a quorum, and learns how old the answer is.
//!
//! Both are in the number of the request, which the reply repeats. So nodes of older versions understand such a request, and
//! answer it as any other.
//!
//! | bits | content |
//! |---|---|
//! | 63, 62 | `10` in such a request and its reply |
//! | 32 to 61 | in the reply: how old the state is at most, in milliseconds; in hours beyond twelve days. Zero: the group has a quorum |
//! | 0 to 31 | the number that the client chose |

use quorate::time::Span;

const MARK: u64 = 1 << 63;
const OLDEST: u64 = (1 << 30) - 1;
/// Above this, each unit is an hour. That reaches more than a hundred years.
const COARSE: u64 = OLDEST - (1 << 20);
const HOUR: u64 = 3_600_000;

/// The number of a request whose client accepts an answer without a quorum.
#[must_use]
pub const fn accepting(number: u32) -> u64 {
    MARK | number as u64
}

/// Whether the client accepts an answer without a quorum.
#[must_use]
pub const fn accepts(number: u64) -> bool {
    number >> 62 == 0b10
}

/// The number of the reply to such a request, from a state of this age.
#[must_use]
pub fn answered(number: u64, age: Span) -> u64 {
    let millis = age.as_micros().div_ceil(1_000);
    let units = millis.min(COARSE) + millis.saturating_sub(COARSE).div_ceil(HOUR);
    number & (MARK | u64::from(u32::MAX)) | units.clamp(1, OLDEST) << 32
}

/// How old the state is from which a reply was made. None if the group has a quorum.
#[must_use]
pub fn age_in(number: u64) -> Option<Span> {
    let units = number >> 32 & OLDEST;
    let millis = units.min(COARSE) + units.saturating_sub(COARSE) * HOUR;
    (accepts(number) && millis > 0).then_some(Span::millis(millis))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::diagnostics;

    #[test]
    fn a_reply_says_how_old_it_is() {
        let number = accepting(7);
        assert!(accepts(number) && !accepts(7));
        assert!(
            ![diagnostics::NUMBER, diagnostics::EPOCH, diagnostics::GENERATION - 256]
                .into_iter()
                .any(accepts)
        );
        assert_eq!(age_in(number), None);
        for (age, seen) in [(0, 1), (1_500, 1_500), (COARSE + 1, COARSE + HOUR)] {
            let reply = answered(number, Span::millis(age));
            assert_eq!(age_in(reply), Some(Span::millis(seen)));
            assert_eq!(reply as u32, 7);
        }
        for days in [12, 13, 400, 36_500] {
            let age = Span::secs(days * 86_400);
            assert!(age_in(answered(number, age)) >= Some(age), "{days} days");
        }
    }
}
