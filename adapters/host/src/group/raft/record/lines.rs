//! What the log says about peers and refusals, without repeating itself.

use super::{GroupRecord, NoLink};
use crate::logging::{Level, Line};
use crate::wire::introduction::{Description, Refusal};
use crate::wire::protocol::{Hello, Welcome};
use quorate::id::NodeId;

/// How many lines about a peer a node remembers.
const LAST_LINES: usize = 4;
/// The most peers about which a node remembers lines.
const MOST_LOGGED: usize = 64;

/// Why a peer is refused as outdated.
pub(super) const RUNS_WITH_OLDER: &str =
    "runs with a copy of a data folder, or with older data than before";

impl GroupRecord {
    /// A refusal as one line, with what to do. It follows the name of the node that refused.
    pub(super) fn explain(&self, by: Option<&Description>, refusal: &Refusal) -> String {
        let asks = self.gate.asks();
        let number = |identity: Option<u64>| identity.map_or("unknown".to_owned(), written);
        match refusal {
            Refusal::OtherGroup => format!(
                "it belongs to another group with the same number (identity {}, here {}); if the group was recovered \
                 or restored without this node, let it join with an empty data folder; otherwise give each group a \
                 number of its own, and check the address",
                number(by.and_then(|by| by.identity)),
                number(self.gate.me.identity)
            ),
            Refusal::OtherFounders if self.gate.me.is_founded && by.is_some_and(|by| by.is_founded) => {
                crate::wire::state_limits::of_joined(by.map_or(&[], |by| &by.founders), &self.gate.me.founders)
            }
            Refusal::OnlyAsked(..) => "it refuses this node".to_owned(),
            Refusal::OtherFounders => {
                format!(
                    "its configuration file names the founders {}, and the file of this node {}; make them \
                     equal",
                    by.map_or_else(String::new, |by| crate::wire::state_limits::written(&by.founders)),
                    crate::wire::state_limits::written(&self.gate.me.founders)
                )
            }
            Refusal::Outdated => "it remembers a later run of this node, so the data folder is a copy or was \
                                  replaced by older data; stop one of the copies, and run `quorate replace` \
                                  with an empty data folder"
                .to_owned(),
            Refusal::Hello(Welcome::OtherLife { known }) if by.is_some_and(|by| !by.is_founded) => format!(
                "it has met another incarnation of this node ({known}), which may have acknowledged writes; start the other \
                 founders, or, if the group was never used, empty the data folders of all founders"
            ),
            Refusal::Hello(Welcome::OtherLife { known } | Welcome::Outlived { by: known }) if asks => {
                format!(
                    "the group exists and knows another incarnation of this node ({known}), whose data is \
                     not in this data folder; run `quorate replace --config FILE --join HOST:PORT`, then start the \
                     node again"
                )
            }
            Refusal::Hello(Welcome::NotAMember | Welcome::Departed) if asks => {
                "the group exists and has no such member; to join it, remove the [[member]] tables from the \
                 configuration file of this node and start it with --join HOST:PORT"
                    .to_owned()
            }
            Refusal::Hello(Welcome::Departed) => "it says that this node has left the group".to_owned(),
            Refusal::Hello(Welcome::Outlived { by }) => {
                format!("it says that a later incarnation of this node ({by}) is a member")
            }
            Refusal::Hello(welcome) => match crate::group::raft::record::linked(welcome) {
                Err(NoLink::Misfit(why)) => why,
                _ => "it refuses this node".to_owned(),
            },
        }
    }

    /// Logs that a member was refused, once for each reason.
    pub(crate) fn log_refusal(&mut self, hello: &Hello, peer: &Description, refusal: &Refusal) {
        let Hello::Member { from, address, .. } = hello else { return };
        let what = match refusal {
            Refusal::OtherGroup => format!(
                "belongs to another group with the same number (identity {})",
                peer.identity.map_or("unknown".to_owned(), written)
            ),
            Refusal::OtherFounders => {
                "has a configuration file with other founders, `sessions` or `leases`".to_owned()
            }
            Refusal::Outdated => RUNS_WITH_OLDER.to_owned(),
            Refusal::Hello(_) | Refusal::OnlyAsked(..) => return,
        };
        let address = crate::wire::address_book::written(*address);
        self.log(from.node, format!("node {} at {address} is refused: it {what}", from.node));
    }

    /// Logs a line about a peer, unless it was one of the last few about that peer. Two nodes with one number
    /// would otherwise fill the log.
    pub(crate) fn log(&mut self, node: NodeId, line: String) {
        if self.logged.len() >= MOST_LOGGED {
            self.logged.clear();
        }
        let last = self.logged.entry(node).or_default();
        if last.contains(&line) {
            return;
        }
        last.truncate(LAST_LINES - 1);
        last.insert(0, line.clone());
        self.say(&line);
    }

    /// Logs a line that an operator should look at.
    pub(crate) fn say(&mut self, line: &str) {
        self.to_log.push(Line::new(Level::Warn, line).by(self.gate.me.node.node));
    }
}

/// The identity of a group as it is shown.
pub(crate) fn written(identity: u64) -> String {
    format!("{identity:016x}")
}
