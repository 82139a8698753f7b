//! An inventory. Deliveries are critical, sales are normal, and visits are counted even without a quorum.

use quorate::Position;
use quorate_host::service::application::{Application, Class, Counter};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Shop {
    pub(crate) stock: BTreeMap<String, i64>,
    pub(crate) visits: Counter,
}
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Deliver(String, u16),
    Sell(String),
    Visit,
}

impl Application for Shop {
    type Command = Command;
    type Response = bool; // False if the item is sold out.
    type Query = String; // An item.
    type Answer = (i64, i64); // Its stock, and the visits.

    fn apply(&mut self, at: Position, command: &Command) -> bool {
        match command {
            Command::Deliver(it, n) => *self.stock.entry(it.clone()).or_default() += i64::from(*n),
            Command::Sell(item) => match self.stock.get_mut(item) {
                Some(left @ 1..) => *left -= 1,
                _ => return false,
            },
            Command::Visit => self.visits.add(at, 1),
        }
        true
    }
    fn answer(&self, item: &String) -> (i64, i64) {
        (self.stock.get(item).copied().unwrap_or(0), self.visits.get())
    }
    fn class(command: &Command) -> Class {
        match command {
            Command::Deliver(..) => Class::Critical,
            Command::Sell(_) => Class::Normal,
            Command::Visit => Class::Mergeable,
        }
    }
    fn merge(&mut self, other: &Self) {
        self.visits.merge(&other.visits);
    }
}
