//! The driver's part in a [transfer](crate::wire::transfer) of leadership.

use super::{Core, Driver, Io};
use crate::service::Service;
use crate::wire::protocol::ReplyBody;
use crate::wire::transfer::{Step, Transfer};
use quorate::Refused;
use quorate::replica::Input;
use quorate::time::Now;

/// After how many election timeouts without a message a member gets no leadership.
const SILENCE: u64 = 2;

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Begins a transfer, or says how it stands. Returns the reply.
    pub(super) fn transfer(
        &mut self,
        now: Now,
        transfer: Transfer,
        io: &mut impl Io,
    ) -> ReplyBody<S::Response, S::Answer> {
        let replica = self.core.replica();
        let silence = replica.raft().config().election_timeout.times(SILENCE);
        // The members of a quiesced group send nothing.
        let is_silent =
            !replica.raft().is_quiesced() && self.observer.silent_for(now, transfer.to) >= silence;
        match transfer.step(replica, self.node(transfer.to), is_silent) {
            Step::Reply(body) => body,
            Step::Redirect => self.refusal(Refused::NotLeader { leader: replica.raft().leader() }),
            Step::Begin => match self.step(now, Input::Transfer(transfer.to)) {
                Ok(()) => {
                    self.perform(io);
                    ReplyBody::Leaving
                }
                Err(refused) => self.refusal(refused),
            },
        }
    }
}
