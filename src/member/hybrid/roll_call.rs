//! A member takes a change of the members only if a quorum of the next members answers its roll call.
//!
//! A removal is in force at once, and so is an addition below rules 8. Without that quorum the group would stop, and could decide no further
//! change. A new node answers with [its key](super::newcomers). An addition needs no roll call from rules 8 on, because the node is
//! pending at first.
//!
//! A member that answers may still fail, and it then counts among the `f`.

use super::Hybrid;
use super::keyring::Checked;
use super::messages::Topic;
use crate::council::Work;
use crate::group::wiring::Governing;
use crate::id::{Digest, Members, NodeId, Slot};
use crate::member::mode::Context;
use crate::member::requests::{Caller, SignedDecree};
use crate::member::{Keys, Node, PublicKey, State};
use crate::quorum;
use crate::time::Instant;

/// A member refuses the change after so many election timeouts and so many calls without a quorum. It calls only when the client repeats
/// its request, which a client that has backed off does rarely.
const PATIENCE: u64 = 4;

/// The members after a change that is in force at once.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Prospect {
    pub(super) members: Members,
    pub(super) newcomer: Option<Node>,
}

/// The operator's request, while it waits for answers.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct RollCall<P> {
    caller: Caller,
    name: Digest,
    request: SignedDecree<P>,
    next: Prospect,
    answered: Members,
    until: Instant,
    calls: u8,
}

/// What a roll call has shown so far.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attendance {
    Enough,
    Unknown,
    Lacking,
}

impl<P> RollCall<P> {
    fn has_quorum(&self) -> bool {
        let next = self.next.members;
        self.answered.shared(next).len() >= quorum::correct(next.len())
    }

    /// The key that the operator has given for this node.
    pub(super) fn key_of(&self, node: NodeId) -> Option<PublicKey> {
        self.next.newcomer.filter(|it| it.id == node)?.key
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    /// Calls the members that have not answered yet, each time that the client sends its request.
    #[inline(never)]
    pub(super) fn call_roll(
        &mut self,
        caller: Caller,
        it: &Checked<K>,
        cx: &mut Context<'_>,
    ) -> Attendance {
        let Work::Command(decree) = &it.request.work else { return Attendance::Enough };
        let nodes = self.council.council().state();
        let next = nodes.prospect(it.request.client, decree);
        let Some(next) = next.filter(|_| !self.council.has_request(&it.signed)) else {
            return Attendance::Enough;
        };
        // The council may order this request after the change that is under way, and the members are others then.
        if nodes.charter().plans_change() {
            return Attendance::Unknown;
        }
        let call = &mut self.generations.roll_call;
        call.take_if(|call| call.name != it.name || call.next != next);
        let call = call.get_or_insert_with(|| RollCall {
            caller,
            name: it.name,
            request: it.signed.clone(),
            next,
            answered: Members::only(self.host.ring.me),
            until: cx.now.mono.after(cx.own.config.timeout.times(PATIENCE)),
            calls: 0,
        });
        if call.has_quorum() {
            self.generations.roll_call = None;
            return Attendance::Enough;
        }
        let silent = next.members.shared(nodes.charter().members()).minus(call.answered);
        nodes.tell(silent, Topic::MayLeave(0), cx);
        let is_patient = cx.now.mono < call.until || u64::from(call.calls) < PATIENCE;
        call.calls = call.calls.saturating_add(1);
        if is_patient { Attendance::Unknown } else { Attendance::Lacking }
    }

    /// Counts the answer of a member, or with `None` that of the new node. Takes the request once a quorum has answered.
    #[inline(never)]
    pub(super) fn count_present(&mut self, member: Option<Slot>, cx: &mut Context<'_>) {
        let present = self.constitution().charter().members();
        let Some(call) = &mut self.generations.roll_call else { return };
        let slots = match member {
            Some(slot) => present.shared(Members::only(slot)),
            None => call.next.members.minus(present),
        };
        call.answered = call.answered.and(slots);
        if call.has_quorum() {
            let caller = call.caller;
            let request = self.host.ring.decode(&cx.own.config, call.request.clone());
            request.into_iter().for_each(|it| self.consider(caller, it, cx));
            self.generations.roll_call = None;
        }
    }
}
