//! The application of all tests here. Each further one would compile every kind of node again.

#![allow(clippy::disallowed_types, reason = "users put hash maps into their commands")]

use quorate_tokio::application::{Counter, Hosted, Set};
use quorate_tokio::{Application, Builder, Class, Node, Position, ServerConfig};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Shop {
    stock: u32,
    visits: Counter,
    wishes: Set<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Deliver(u32),
    Sell,
    Visit(i64),
    Wish(String),
    /// A customer returns one item, and gives a reason.
    Return(String),
    /// Changes nothing. The response is the length of the text.
    Measure(String),
    /// Customers return so many items of each kind.
    ReturnAll(HashMap<u8, u32>),
    /// Changes nothing. The flag makes it critical.
    Attach(bool, Label),
}

/// serde encodes it, and cannot decode it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub(crate) enum Label {
    Number(u8),
}

impl Application for Shop {
    type Command = Command;
    type Response = u32;
    /// The text only gives a query its length.
    type Query = Option<String>;
    type Answer = (u32, i64, usize);

    fn apply(&mut self, at: Position, command: &Command) -> u32 {
        match command {
            Command::Deliver(count) => self.stock += count,
            Command::Sell => self.stock = self.stock.saturating_sub(1),
            Command::Visit(count) => self.visits.add(at, *count),
            Command::Wish(item) => self.wishes.insert(at, item.clone()),
            Command::Return(_) => self.stock += 1,
            Command::ReturnAll(all) => self.stock += all.values().sum::<u32>(),
            Command::Attach(..) => {}
            Command::Measure(text) => return text.len() as u32,
        }
        self.stock
    }

    fn answer(&self, _: &Self::Query) -> Self::Answer {
        (self.stock, self.visits.get(), self.wishes.iter().len())
    }

    fn class(command: &Command) -> Class {
        match command {
            Command::Deliver(_) | Command::Attach(true, _) => Class::Critical,
            Command::Sell
            | Command::Return(_)
            | Command::ReturnAll(_)
            | Command::Attach(false, _) => Class::Normal,
            Command::Visit(_) | Command::Wish(_) | Command::Measure(_) => Class::Mergeable,
        }
    }

    fn merge(&mut self, other: &Self) {
        self.visits.merge(&other.visits);
        self.wishes.merge(&other.wishes);
    }
}

pub(crate) async fn start(config: ServerConfig) -> Node<Hosted<Shop>> {
    Node::run(Builder::application(config)).await.unwrap()
}
