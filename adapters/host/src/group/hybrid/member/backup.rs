//! Gives clients the newest [certified backup](crate::group::hybrid::certified_backup) that the member has, and its
//! [log](crate::group::hybrid::signed_log).

use super::HybridMember;
use crate::group::hybrid::GroupHolder;
use crate::group::hybrid::certified_backup::Proof;
use crate::group::hybrid::generation::End;
use crate::group::hybrid::signed_log::Log;
use crate::group::raft::driver::Event;
use crate::group::raft::member::{Host, Inbox};
use crate::service::Service;
use crate::storage::backup::Backup;
use crate::wire::diagnostics::{CERTIFIED_BACKUP, SIGNED_LOG};
use crate::wire::protocol::{Ask, Request};
use quorate::codec::Codec;

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// Takes the requests for a first part out of the inbox, and answers them. The driver gives the other parts.
    pub(super) fn give_backups(&mut self, inbox: &mut Inbox<S>) {
        inbox.events.retain(|it| {
            let &Event::Request(connection, Request { number, ask: Ask::Status }) = it else {
                return true;
            };
            let backup = match number {
                CERTIFIED_BACKUP => self.backup(),
                SIGNED_LOG => self.signed_log(),
                _ => return true,
            };
            self.node.driver.give_certified((connection, number), backup, &mut self.node.host);
            false
        });
    }

    /// The last stable state of the council.
    fn proof(&self) -> Option<Proof> {
        let (stable, state) = self.council.core.stable_state()?;
        let signed = End {
            members: self.verifier().member_keys(),
            stable: self.signer().completed(stable),
            state: state.to_vec(),
        };
        let generation = self.node.driver.core().inner().generation_bytes().to_vec();
        Some(Proof { generation, signed })
    }

    /// The group, the node and the settings that a [`Backup`] names.
    fn head(&self) -> ((u64, u64), (u32, u64)) {
        let voters = self.group().members()[0].len() as u32;
        let driver = &self.node.driver;
        let timeout = driver.core().inner().configured_timeout.as_millis();
        ((self.group.number(), driver.book().me().node.number()), (voters, timeout))
    }

    fn backup(&self) -> Option<Backup> {
        let proof = self.proof()?;
        let (from, settings) = self.head();
        let checkpoints = *proof.signed.rules::<S>(self.others)?.charter().checkpoints();
        let snapshot = checkpoints.iter().find_map(|it| self.group().state_at(it))?;
        proof.with::<S>(snapshot, from, settings)
    }

    fn signed_log(&self) -> Option<Backup> {
        Log::of(self.group().replica(), self.proof()).signed(&self.signer(), self.head())
    }
}
