//! A group with a single node, which is driven by hand and recorded in memory.

use crate::leases::{acquire, filling, first_of, has_compacted, list};
use quorate::id::ClientId;
use quorate::lease::{Command, Name, Table, Token};
use quorate::replica;
use quorate::time::{Now, Span};
use quorate_host::group::raft::driver::Event;
use quorate_host::observer::recording::{Recorder, Tape};
use quorate_host::service::Service;
use quorate_host::wire::protocol::Ask;
use quorate_kit::drivers::{Node, at};
use std::path::Path;
use std::sync::{Arc, Mutex};

/// What a tape has received.
#[derive(Clone, Default)]
pub(crate) struct Heard {
    bytes: Arc<Mutex<Vec<u8>>>,
    pub(crate) said: Arc<Mutex<Vec<String>>>,
    /// How many writes succeed before one fails.
    patience: Option<usize>,
}

impl Heard {
    /// A tape on which only this many writes succeed.
    pub(crate) fn failing_after(patience: usize) -> Self {
        Self { patience: Some(patience), ..Self::default() }
    }

    pub(crate) fn bytes(&self) -> Vec<u8> {
        self.bytes.lock().unwrap().clone()
    }
}

impl Tape for Heard {
    fn put(&mut self, bytes: &[u8]) -> bool {
        if let Some(patience) = &mut self.patience {
            if *patience == 0 {
                return false;
            }
            *patience -= 1;
        }
        self.bytes.lock().unwrap().extend_from_slice(bytes);
        true
    }

    fn serve(&mut self) {}

    fn end(&mut self, why: &str) {
        self.said.lock().unwrap().push(why.to_owned());
    }
}

/// The leader, recorded in up to `limit` bytes. Each further run begins a thousand seconds later.
pub(crate) fn open<S: Service>(
    folder: &Path,
    run: u64,
    state: S,
    tape: Heard,
    limit: u64,
) -> Node<S> {
    let now = Now { wall: at(run * 1_000_000_000).wall, ..at(1) };
    let recorder = Recorder::new(Box::new(tape), limit);
    let mut node = Node::open_recorded(&first_of(1, folder), state, now, Some(recorder)).unwrap();
    node.pace = Span::micros(1_700);
    node.elect();
    node
}

/// Some requests, reads, refused requests and ticks.
pub(crate) fn live(node: &mut Node<Table>) {
    acquire(node, "a");
    node.ask(1, list());
    node.ask(1, Ask::Status);
    for _ in 0..20 {
        node.settle(vec![Event::Tick]);
    }
    acquire(node, "b");
    let nothing_open = ClientId::new(404);
    let command = Command::Renew { scope: Name::new("a").unwrap(), token: Token::ZERO };
    let request = replica::Request::Command { client: nothing_open, sequence: 1, command };
    node.ask(1, Ask::Submit(request));
}

/// Fills the log until a snapshot replaces it (log compaction).
pub(crate) fn fill(node: &mut Node<Table>) {
    let mut sequence = 1_000;
    while !has_compacted(node) {
        node.settle(filling(&mut sequence));
    }
}
