//! How a node asks another one for the term and the end of the log of each group, from which it takes its [floors](super::floors).
//!
//! Questions and answers may be lost. A program that does not know them ignores them.

use super::directory::DIRECTORY;
use super::driver::Driver;
use super::floors::Floor;
use super::wire::{Topic, encode_marked};
use crate::service::Service;
use quorate::id::{GroupId, Incarnation, NodeId};
use serde::{Deserialize, Serialize};

/// The most groups in an answer, beside the directory. Each takes at most 40 bytes.
const PAGE: usize = 256;

/// Asks for the groups from `first` on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Question {
    /// The random number of the start, so that no answer to an earlier start counts.
    pub(super) run: u64,
    pub(super) first: GroupId,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Answer {
    pub(super) to: Question,
    /// The directory is in each answer, because it may have removed a group since the one before.
    pub(super) groups: Vec<(GroupId, Floor)>,
    /// The first group for which there was no room.
    pub(super) next: Option<GroupId>,
}

#[derive(Debug, Serialize, Deserialize)]
enum Message {
    Question(Question),
    Answer(Answer),
}

impl<S: Service> Driver<S> {
    pub(super) fn ask_for_ends(&mut self, node: NodeId, question: Question) {
        self.send_ends(node, &Message::Question(question));
    }

    pub(super) fn hear_ends(&mut self, (from, start): (NodeId, Incarnation), bytes: &[u8]) {
        match postcard::from_bytes(bytes).ok() {
            Some(Message::Question(question)) => {
                self.copies.insert(from, start);
                self.tell_version(from);
                self.send_ends(from, &Message::Answer(self.ends(question)));
            }
            Some(Message::Answer(answer)) => {
                if let Some(next) = self.floors.as_mut().and_then(|it| it.hear(from, answer)) {
                    self.ask_for_ends(from, next);
                }
            }
            None => {}
        }
    }

    /// Entries that are not durable yet count too: a leader may commit them with an acknowledgement that it has already got.
    fn ends(&self, to: Question) -> Answer {
        let mut rest = self.groups.range(to.first..).map(|(group, _)| *group);
        let listed = rest.by_ref().take(PAGE).chain([DIRECTORY]);
        let end = |group| Some((group, Floor::of(self.node.group(group)?.raft())));
        Answer { to, groups: listed.filter_map(end).collect(), next: rest.next() }
    }

    fn send_ends(&mut self, to: NodeId, message: &Message) {
        if let Some(frames) = self.frames.get_mut(&to) {
            frames.push(&encode_marked(Topic::Ends, message));
        }
    }
}
