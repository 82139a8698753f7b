//! The second release has a new field, a new command, and a changed rule: it sells at most five items at once.

use quorate_tokio::application::Former;
use quorate_tokio::{Application, Position};
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Shop {
    stock: u64,
    refunds: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Deliver(u16),
    Sell(u16),
    Refund,
}

impl Shop {
    fn change(&mut self, command: &Command, most_sold: u16) -> u64 {
        self.stock = match *command {
            Command::Deliver(count) => self.stock.saturating_add(count.into()),
            Command::Sell(count) => self.stock.saturating_sub(count.min(most_sold).into()),
            Command::Refund => {
                self.refunds = self.refunds.saturating_add(1);
                self.stock.saturating_add(1)
            }
        };
        self.stock
    }
}

impl Application for Shop {
    type Command = Command;
    type Response = u64; // The stock afterwards.
    type Query = ();
    type Answer = u64;

    const KIND: &'static str = "shop";

    fn apply(&mut self, _: Position, command: &Command) -> u64 {
        self.change(command, 5)
    }

    fn answer(&self, (): &()) -> u64 {
        self.stock
    }

    // All that the upgrade needs:
    fn version() -> u32 {
        2
    }
    fn version_needed_by(command: &Command) -> u32 {
        if matches!(command, Command::Refund) { 2 } else { 1 }
    }
    fn former_state(_: u32) -> Option<Former<Self>> {
        Some(Former::new(|(stock,)| Self { stock, refunds: 0 }, |it| (it.stock,)))
    }
    fn apply_former(&mut self, _: u32, _: Position, command: &Command) -> u64 {
        self.change(command, u16::MAX)
    }
}
