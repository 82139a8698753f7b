//! The orders and reports of the [explicit founding](quorate::__private::founding).
//!
//! An order is a request for the status, under a number that holds the order. A founder that waits answers with [`ReplyBody::Busy`], whose
//! text is its report. A node that runs does not know these numbers, so any other answer says that it has begun.
//!
//! [`ReplyBody::Busy`]: super::protocol::ReplyBody::Busy

use quorate::__private::founding::{Order, Report, Round, Stage};
use quorate::id::NodeId;

/// The lowest number of such a request. The round follows in two bits, and then the run in 32.
const FIRST: u64 = 1 << 62;
const ROUNDS: [Round; 4] = [Round::Ask, Round::Confirm, Round::Prepare, Round::Begin];
/// Begins the text of a report.
const MARK: &str = "founding";

/// The part of a random number that names a run.
pub(crate) const fn run_of(random: u64) -> u64 {
    random & u32::MAX as u64
}

pub(crate) fn number_of(order: Order) -> u64 {
    let round = ROUNDS.iter().position(|it| *it == order.round).unwrap_or(0);
    FIRST | (round as u64) << 32 | run_of(order.run)
}

pub(crate) fn order_in(number: u64) -> Option<Order> {
    let round = usize::try_from(number.checked_sub(FIRST)? >> 32).ok()?;
    Some(Order { round: *ROUNDS.get(round)?, run: run_of(number) })
}

/// What a founder says while it waits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Waiting {
    pub(crate) node: NodeId,
    /// The digest of the founders in its configuration.
    pub(crate) founders: u64,
    pub(crate) is_prepared: bool,
    pub(crate) run: u64,
}

impl Waiting {
    pub(crate) const fn report(self) -> Report {
        Report {
            stage: if self.is_prepared { Stage::Prepared } else { Stage::Blank },
            run: self.run,
        }
    }

    pub(crate) fn to_text(self) -> String {
        format!("{MARK} {} {} {} {}", self.node, self.founders, self.is_prepared, self.run)
    }

    /// Later versions may append words.
    pub(crate) fn from_text(text: &str) -> Option<Self> {
        let mut words = text.strip_prefix(MARK)?.split_whitespace();
        Some(Self {
            node: NodeId::new(words.next()?.parse().ok()?),
            founders: words.next()?.parse().ok()?,
            is_prepared: words.next()?.parse().ok()?,
            run: words.next()?.parse().ok()?,
        })
    }
}
