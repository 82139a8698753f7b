//! Gives a [backup](crate::storage::backup). The first part waits for a read, so that the backup has all that was acknowledged.

use super::{Caller, NodeView, RaftMember, Reading};
use crate::service::database::ONLY_EXPORTS;
use crate::storage::backup::transfer::{Part, frame_of};
use crate::wire::diagnostics::{EXPORT, part_asked};
use crate::wire::protocol::ReplyBody;
use quorate::id::Index;

impl<N: NodeView> RaftMember<N> {
    /// Takes a request for the status whose number asks for a backup. Returns whether it is one.
    pub(crate) fn gives_backup(&mut self, from: Caller) -> bool {
        match (part_asked(from.1), self.has_database()) {
            (None, true) if from.1 == EXPORT => self.read(from, Reading::Backup),
            (None, _) => return false,
            (Some(_), true) => self.0.reply(from, ReplyBody::Rejected(ONLY_EXPORTS.to_owned())),
            (Some(0), false) => self.read(from, Reading::Backup),
            (Some(nth), false) => {
                let part = self.0.backup().0.part(from.0, nth);
                self.send_part(from, part);
            }
        }
        true
    }

    pub(super) fn begin_backup(&mut self, from: Caller) {
        if self.has_database() {
            return self.0.defer(from, None, Index::ZERO);
        }
        let (kept, make) = self.0.backup();
        let part = kept.begin(from.0, make);
        self.send_part(from, part);
    }

    pub(crate) fn send_part(&mut self, (connection, number): Caller, part: Option<Part>) {
        if let Some(frame) = frame_of(self.0.group(), number, part) {
            self.0.send_frame(connection, frame);
        }
    }
}
