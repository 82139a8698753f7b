//! How the map travels between nodes, and how their wishes reach the directory. Each of these messages may be lost.
//!
//! The directory's leader sends each change to all nodes. A node that has missed one learns of that from gossip, or from a message
//! with a later epoch, and asks the sender.

use super::Io;
use super::directory::{DIRECTORY, Directory};
use super::driver::Driver;
use super::map::Update;
use super::map::change::Change;
use super::wire::{Topic, encode_marked};
use crate::service::Service;
use quorate::id::NodeId;
use quorate::time::{Instant, Span};
use serde::{Deserialize, Serialize};

/// How long a node waits for an update before it asks again, and for the directory to record its description.
const ASK: Span = Span::millis(100);
const DESCRIBE: Span = Span::millis(500);

#[derive(Debug, Serialize, Deserialize)]
enum Message {
    /// The sender has this version.
    Has(u64),
    /// It wants what has changed after this version.
    Wants(u64),
    Update(Update),
    /// For the leader of the directory.
    Wishes(Vec<Change>),
}

#[derive(Default, Debug)]
pub(super) struct Exchange {
    /// The highest version that another node has had.
    pub(super) newest: u64,
    /// Whether a write of this start is durable. The first one has the mark that a copy has drawn.
    pub(super) has_written: bool,
    ask_at: Instant,
    describe_at: Instant,
}

impl<S: Service> Driver<S> {
    pub(super) fn hear_map(&mut self, from: NodeId, bytes: &[u8], io: &mut impl Io) {
        match postcard::from_bytes(bytes).ok() {
            Some(Message::Has(version)) => self.hear_version(from, version),
            Some(Message::Wants(after)) => {
                let update =
                    self.view.map().filter(|it| it.version > after).map(|it| it.since(after));
                update.into_iter().for_each(|it| self.send_map(&[from], &Message::Update(it)));
            }
            Some(Message::Update(it)) if it.after > self.view.version() => {
                self.hear_version(from, it.changed.version)
            }
            Some(Message::Update(update)) => self.take_update(update, io),
            Some(Message::Wishes(all)) if self.takes_commands(DIRECTORY) => {
                all.into_iter().for_each(|it| self.view.wish(it));
            }
            Some(Message::Wishes(_)) | None => {}
        }
    }

    /// Another node has at least this version.
    pub(super) fn hear_version(&mut self, from: NodeId, version: u64) {
        self.exchange.newest = self.exchange.newest.max(version);
        if version > self.view.version() && self.now.mono >= self.exchange.ask_at {
            self.exchange.ask_at = self.now.mono.after(ASK);
            self.send_map(&[from], &Message::Wants(self.view.version()));
        }
    }

    pub(super) fn tell_version(&mut self, to: NodeId) {
        if self.view.map().is_some() {
            self.send_map(&[to], &Message::Has(self.view.version()));
        }
    }

    /// Takes the map from this node's own replica of the directory, if that is ahead.
    pub(super) fn take_from_directory(&mut self, io: &mut impl Io) {
        let (own, map) = (self.view.version(), self.directory().and_then(Directory::map));
        let Some(update) = map.filter(|it| it.version > own).map(|it| it.since(own)) else {
            return;
        };
        if self.takes_commands(DIRECTORY) {
            self.send_map(&self.view.others(), &Message::Update(update.clone()));
        }
        self.take_update(update, io);
    }

    /// Asks the directory for what this node wants. Only its leader keeps wishes.
    pub(super) fn send_wishes(&mut self) {
        let now = self.now.mono;
        let own = self.view.record(self.view.me).filter(|_| now >= self.exchange.describe_at);
        // A copy that the others have not accepted yet may still give way to its original.
        if let Some(own) = own.filter(|_| self.floors.is_none() && self.exchange.has_written) {
            let (slot, description) = (own.slot, self.view.description());
            if !own.is_described || own.description != description {
                self.view.wish(Change::Describe(self.view.me, slot, description));
            }
            self.exchange.describe_at = now.after(DESCRIBE);
        }
        if !self.view.wishes.is_empty() && !self.takes_commands(DIRECTORY) {
            let wishes = Message::Wishes(std::mem::take(&mut self.view.wishes));
            self.send_map(&self.nodes_of(DIRECTORY), &wishes);
        }
    }

    fn send_map(&mut self, to: &[NodeId], message: &Message) {
        let item = encode_marked(Topic::Map, message);
        self.frames.iter_mut().filter(|it| to.contains(it.0)).for_each(|it| it.1.push(&item));
    }
}
