//! Encodes replies, and words those to requests that the replica does not finish.

use super::{BodyIn, Caller, NodeView, RaftMember};
use crate::service::queries::{RESPONSE_TOO_LONG, TOO_MUCH};
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Reply, ReplyBody};
use quorate::Refused;
use quorate::id::{GroupId, Slot};
use serde::Serialize;
use std::mem::take;

/// The frame of a reply, or of its substitute if it is too large to be sent.
#[inline]
pub(crate) fn encode_reply<R: Serialize, A: Serialize>(
    group: GroupId,
    number: u64,
    body: ReplyBody<R, A>,
    warn: impl FnOnce(&str),
) -> Option<Vec<u8>> {
    let mut reply = Reply { number, body };
    frame::encode(Kind::Reply, group, &reply).ok().or_else(|| {
        reply.body = if matches!(reply.body, ReplyBody::Answer(_)) {
            ReplyBody::Rejected(TOO_MUCH.to_owned())
        } else {
            warn(RESPONSE_TOO_LONG);
            ReplyBody::Unknown
        };
        frame::encode(Kind::Reply, group, &reply).ok()
    })
}

impl<N: NodeView> RaftMember<N> {
    /// The reply to a request that the replica has refused.
    pub(crate) fn refusal(&self, refused: Refused) -> BodyIn<N> {
        match refused {
            Refused::NotLeader { leader } => {
                ReplyBody::NotLeader { leader: leader.and_then(|it| self.0.place(it)) }
            }
            Refused::Stopped => ReplyBody::NotLeader { leader: None },
            Refused::Meaningless | Refused::Unfit(_) => ReplyBody::Rejected(refused.to_string()),
            _ => ReplyBody::Busy(refused.to_string()),
        }
    }

    pub(crate) fn refuse(&mut self, from: Caller, refused: Refused) {
        self.0.reply(from, self.refusal(refused));
    }

    /// The reply that names the leader.
    pub(crate) fn redirection(&self) -> BodyIn<N> {
        self.refusal(Refused::NotLeader { leader: self.0.replica().raft().leader() })
    }

    /// Ends all that has begun, because this node does not lead. The clients ask the leader instead.
    pub(super) fn follow(&mut self, leader: Option<Slot>) {
        for waiter in take(&mut self.0.clients().waiting) {
            self.0.reply(waiter.from, ReplyBody::Unknown);
        }
        for (_, from, what) in take(&mut self.0.clients().reading) {
            self.end_read(from, &what, self.refusal(Refused::NotLeader { leader }));
        }
    }

    /// Ends every wait, because the replica takes no further step. Reads get the reply `why`.
    pub(crate) fn close(&mut self, why: impl Fn() -> BodyIn<N>) {
        self.0.clients().restart_reads();
        self.follow(None);
        self.refuse_collected(|_| why());
    }
}
