use quorate_tokio::application::Counter;
use quorate_tokio::{Application, Class, Position};
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Shop {
    pub stock: i64,
    pub visits: Counter,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    Deliver(u16),
    Sell,
    Visit,
}

impl Application for Shop {
    type Command = Command;
    type Response = bool; // False if the shop is sold out.
    type Query = ();
    type Answer = (i64, i64); // The stock and the visits.

    fn apply(&mut self, at: Position, command: &Command) -> bool {
        match command {
            Command::Deliver(count) => self.stock += i64::from(*count),
            Command::Sell if self.stock == 0 => return false,
            Command::Sell => self.stock -= 1,
            Command::Visit => self.visits.add(at, 1),
        }
        true
    }

    fn answer(&self, (): &()) -> (i64, i64) {
        (self.stock, self.visits.get())
    }

    // Without these two functions, every command is normal.
    fn class(command: &Command) -> Class {
        match command {
            Command::Deliver(_) => Class::Critical,
            Command::Sell => Class::Normal,
            Command::Visit => Class::Mergeable,
        }
    }

    fn merge(&mut self, other: &Self) {
        self.visits.merge(&other.visits);
    }
}
