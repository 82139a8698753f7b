//! Gives clients the newest [certified backup](crate::group::hybrid::certified_backup) that the member has.

use super::HybridMember;
use crate::group::hybrid::GroupHolder;
use crate::group::hybrid::certified_backup::Proof;
use crate::group::hybrid::generation::End;
use crate::group::raft::driver::Event;
use crate::group::raft::member::{Host, Inbox};
use crate::service::Service;
use crate::storage::backup::Backup;
use crate::wire::diagnostics::CERTIFIED_BACKUP;
use crate::wire::protocol::{Ask, Request};
use quorate::codec::Codec;

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// Takes the requests for a first part out of the inbox, and answers them. The driver gives the other parts.
    pub(super) fn give_backups(&mut self, inbox: &mut Inbox<S>) {
        inbox.events.retain(|it| {
            let &Event::Request(connection, Request { number: CERTIFIED_BACKUP, ask: Ask::Status }) = it else { return true };
            let backup = self.backup();
            self.node.driver.give_certified(connection, backup, &mut self.node.host);
            false
        });
    }

    fn backup(&self) -> Option<Backup> {
        let ((stable, state), (group, driver)) =
            (self.council.core.stable_state()?, (self.group(), &self.node.driver));
        let signed = End {
            members: self.verifier().member_keys(),
            stable: self.signer().completed(stable),
            state: state.to_vec(),
        };
        let snapshot = signed
            .rules::<S>(self.others)?
            .charter()
            .checkpoints()
            .iter()
            .find_map(|it| group.state_at(it))?;
        let from = (self.group.number(), driver.book().me().node.number());
        let settings =
            (group.members()[0].len() as u32, driver.core().inner().configured_timeout.as_millis());
        Proof { generation: driver.core().inner().generation_bytes().to_vec(), signed }
            .with::<S>(snapshot, from, settings)
    }
}
