//! An application whose state grows and shrinks. Tests share it, because each type of state compiles every kind of node again.

use quorate::Position;
use quorate_host::service::application::Application;
use serde::{Deserialize, Serialize, Serializer};
use std::cell::Cell;

// All nodes and jobs of a test run on its thread.
thread_local! {
    /// Set when a state is encoded.
    pub(crate) static HAS_ENCODED: Cell<bool> = const { Cell::new(false) };
    /// Whether the application says which commands shrink it.
    pub(crate) static SAYS: Cell<bool> = const { Cell::new(true) };
}

fn noting<S: Serializer>(texts: &[String], to: S) -> Result<S::Ok, S::Error> {
    HAS_ENCODED.set(true);
    texts.serialize(to)
}

/// Each command adds its text, or removes the last one.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Texts(#[serde(serialize_with = "noting")] pub(crate) Vec<String>);

impl Application for Texts {
    type Command = Option<String>;
    type Response = usize;
    type Query = ();
    type Answer = usize;

    fn apply(&mut self, _: Position, command: &Option<String>) -> usize {
        match command {
            Some(text) => self.0.push(text.clone()),
            None => drop(self.0.pop()),
        }
        self.0.len()
    }

    fn answer(&self, (): &()) -> usize {
        self.0.len()
    }

    fn shrinks(command: &Option<String>) -> Option<bool> {
        SAYS.get().then_some(command.is_none())
    }
}
