//! The first release of the shop. It declares nothing about versions.

use quorate_tokio::{Application, Position};
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Shop {
    stock: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Deliver(u16),
    Sell(u16),
}

impl Application for Shop {
    type Command = Command;
    type Response = u64; // The stock afterwards.
    type Query = ();
    type Answer = u64;

    const KIND: &'static str = "shop";

    fn apply(&mut self, _: Position, command: &Command) -> u64 {
        self.stock = match *command {
            Command::Deliver(count) => self.stock.saturating_add(count.into()),
            Command::Sell(count) => self.stock.saturating_sub(count.into()),
        };
        self.stock
    }

    fn answer(&self, (): &()) -> u64 {
        self.stock
    }
}
