//! The one application of the tests, and [`Store`], which keeps the same shop in a database.
//!
//! Each further type of state compiles every kind of node again. So a test that needs another behaviour adds a command or a switch.
#![allow(clippy::disallowed_types, reason = "users put hash maps into their commands")]

mod padding;
mod store;

pub use store::{Call, Content, Hook, Store};

use padding::Padding;
use quorate::Position;
use quorate_host::service::application::{Application, Class, Counter, Register, Set};
use serde::{Deserialize, Serialize, Serializer};
use std::cell::Cell;
use std::collections::HashMap;

/// The response to a sale for which the stock is too low.
pub const SOLD_OUT: i64 = -1;

// These switches are for simulated nodes, which run on the thread of their test.
thread_local! {
    /// Set when a shop is encoded.
    pub static HAS_ENCODED: Cell<bool> = const { Cell::new(false) };
    /// Whether the shop says that `Discard` shrinks it and that `Keep` does not.
    pub static SAYS_WHAT_SHRINKS: Cell<bool> = const { Cell::new(true) };
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Shop {
    pub stock: i64,
    pub orders: Vec<u64>,
    #[serde(serialize_with = "encode_texts")]
    pub texts: Vec<String>,
    padding: Padding,
    visits: Counter,
    wishes: Set<String>,
    note: Register<String>,
    label: Register<Option<Label>>,
}

fn encode_texts<S: Serializer>(texts: &[String], to: S) -> Result<S::Ok, S::Error> {
    HAS_ENCODED.set(true);
    texts.serialize(to)
}

/// The response is the stock after the command, unless the command names another one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    /// Critical. It panics if the stock overflows.
    Deliver(i64),
    /// Critical. Gives the encoded state so many further bytes, and responds with the number before.
    Pad(usize),
    /// Critical. Changes nothing. The text only gives the command its length.
    Contract(String),

    /// Sells so many items, or responds with [`SOLD_OUT`].
    Sell(i64),
    /// A customer returns one item, and gives a reason. The shop does not keep the reason.
    Return(String),
    /// Customers return so many items of each kind.
    ReturnAll(HashMap<u8, i64>),
    /// Lists the number, and responds with the length of the list. The text only gives the command its length.
    Order(u64, String),
    /// Adds the text to the state, and responds with the number of texts.
    Keep(String),
    /// Removes the last text, and responds with the number of texts.
    Discard,
    /// Changes nothing, and responds with the index of its entry.
    Locate,
    /// No node can decode this command. The flag makes it critical.
    Attach(bool, Untagged),

    /// Mergeable. Counts so many visits.
    Visit(i64),
    /// Mergeable. Adds the text to a set.
    Wish(String),
    /// Mergeable. Counts a visit, and writes a note of this length.
    Note(usize),
    /// Mergeable. Counts a visit, and sets a field that no node can decode.
    Label,
    /// Mergeable. Changes nothing, and responds with the length of the text.
    Measure(String),
}

/// serde encodes it, and cannot decode it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Untagged {
    Number(u8),
}

/// serde encodes an empty one, and cannot decode it.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Label {
    #[serde(default, skip_serializing_if = "String::is_empty")]
    text: String,
}

/// The answer to every query.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    pub stock: i64,
    pub orders: Vec<u64>,
    /// The number of texts.
    pub texts: usize,
    pub visits: i64,
    /// The number of wishes.
    pub wishes: usize,
    /// The length of the note.
    pub note: usize,
}

impl Application for Shop {
    type Command = Command;
    type Response = i64;
    /// The text gives a query its length, or marks it for a [`Hook`].
    type Query = Option<String>;
    type Answer = Summary;

    const KIND: &'static str = "corner shop";

    fn apply(&mut self, at: Position, command: &Command) -> i64 {
        match command {
            Command::Deliver(count) => {
                self.stock = self.stock.checked_add(*count).expect("attempt to add with overflow");
            }
            Command::Pad(bytes) => return std::mem::replace(&mut self.padding.0, *bytes) as i64,
            Command::Sell(count) if *count > self.stock => return SOLD_OUT,
            Command::Sell(count) => self.stock -= count,
            Command::Return(_) => self.stock += 1,
            Command::ReturnAll(all) => self.stock += all.values().sum::<i64>(),
            Command::Order(number, _) => {
                self.orders.push(*number);
                return self.orders.len() as i64;
            }
            Command::Keep(text) => {
                self.texts.push(text.clone());
                return self.texts.len() as i64;
            }
            Command::Discard => {
                self.texts.pop();
                return self.texts.len() as i64;
            }
            Command::Locate => return at.entry.index.number() as i64,
            Command::Contract(_) | Command::Attach(..) => {}
            Command::Visit(count) => self.visits.add(at, *count),
            Command::Wish(item) => self.wishes.insert(at, item.clone()),
            Command::Note(length) => {
                self.note.set(at, "x".repeat(*length));
                self.visits.add(at, 1);
            }
            Command::Label => {
                self.label.set(at, Some(Label::default()));
                self.visits.add(at, 1);
            }
            Command::Measure(text) => return text.len() as i64,
        }
        self.stock
    }

    fn answer(&self, _: &Option<String>) -> Summary {
        Summary {
            stock: self.stock,
            orders: self.orders.clone(),
            texts: self.texts.len(),
            visits: self.visits.get(),
            wishes: self.wishes.iter().len(),
            note: self.note.get().len(),
        }
    }

    fn class(command: &Command) -> Class {
        match command {
            Command::Deliver(_)
            | Command::Pad(_)
            | Command::Contract(_)
            | Command::Attach(true, _) => Class::Critical,
            Command::Visit(_)
            | Command::Wish(_)
            | Command::Note(_)
            | Command::Label
            | Command::Measure(_) => Class::Mergeable,
            _ => Class::Normal,
        }
    }

    fn shrinks(command: &Command) -> Option<bool> {
        match command {
            Command::Keep(_) if SAYS_WHAT_SHRINKS.get() => Some(false),
            Command::Discard if SAYS_WHAT_SHRINKS.get() => Some(true),
            _ => None,
        }
    }

    fn merge(&mut self, other: &Self) {
        self.visits.merge(&other.visits);
        self.wishes.merge(&other.wishes);
        self.note.merge(&other.note);
        self.label.merge(&other.label);
    }
}
