//! Takes the requests of clients, and proposes them.

use super::executed::Fate;
use super::step::Outputs;
use super::{CheckedRequest, CouncilMember, Host, SignedRequest};
use crate::bounded::List;
use crate::council::{Batch, Input, Request, Work};
use crate::id::{ClientId, Slot};
use crate::limits::{MOST, REQUESTS};
use crate::machine::{Collect, Refused};
use crate::state_machine::StateMachine;
use crate::time::Now;

impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    /// Handles a request that its client has sent, or a member has forwarded. The reply goes to the client. A
    /// forwarded request is never answered again: replies may be long, and every member that has seen the
    /// request could cause them.
    pub fn on_request(
        &mut self,
        now: Now,
        from: Slot,
        it: CheckedRequest<S::Command, Q>,
        host: &mut impl Host<S, P, Q>,
    ) {
        self.take_request(now, from, it, host);
        self.go_on(now, host);
    }

    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn take_request(
        &mut self,
        now: Now,
        from: Slot,
        it: CheckedRequest<S::Command, Q>,
        host: &mut impl Host<S, P, Q>,
    ) {
        let Request { client, sequence, .. } = it.request;
        let (is_forwarded, fate) =
            (self.others().contains(from), self.executed.fate(client, sequence, it.name));
        if host.is_outdated(self.council.state(), client, sequence) {
            return;
        }
        match fate {
            Fate::Open => {}
            _ if is_forwarded || host.repeat(&it, fate == Fate::Last) => return,
            // The machine repeats this answer. That to a read is not in its state, so the client asks again.
            Fate::Last if it.request.work != Work::Read => {}
            _ => {
                return host.refuse(
                    now,
                    &self.council,
                    &it,
                    self.last_number(client),
                    fate == Fate::Void,
                );
            }
        }
        if self.is_too_new(&it.request) {
            // The client asks again until the number has risen. It must not be told that the request is void: others may have it.
            return;
        }
        match self.step(now, Input::Request { digest: it.name, request: &it.request }, host) {
            Ok(()) if self.council.is_waiting(it.name) => {
                if self.requests.is_full() {
                    self.forget_requests();
                }
                // At most half of the places have a request that waits.
                let _ = self.requests.insert(client, (it.name, it.signed));
            }
            Err(Refused::Full(_)) if self.council.waiting() >= REQUESTS => {
                self.overflow.push(from, it, is_forwarded || from == self.me());
            }
            _ => {}
        }
    }

    pub(super) fn forget_requests(&mut self) {
        self.requests.retain(|_, (name, _)| self.council.is_waiting(*name));
    }

    /// Whether a request needs newer rules than the state has. An older program could not execute it.
    pub(super) fn is_too_new(&self, request: &Request<S::Command>) -> bool {
        let (Work::Command(it), state) = (&request.work, self.council.state()) else {
            return false;
        };
        S::rules_needed_by(it) > state.rules_number().unwrap_or_default()
            || (S::command_version(it) > state.group_version() && S::rules_raised_by(it).is_none())
    }

    /// Whether a request has a higher number than all executed requests of its client.
    pub fn is_open(&self, (client, sequence): (ClientId, u64)) -> bool {
        self.council.answer(client).is_none_or(|last| last.sequence < sequence)
    }

    /// The number of a client's last executed request, or zero.
    pub fn last_number(&self, client: ClientId) -> u64 {
        self.executed.last(client)
    }

    /// The number of a client's request, if one waits.
    pub fn waiting_request(&self, client: ClientId) -> Option<u64> {
        self.requests
            .get(&client)
            .filter(|it| self.council.is_waiting(it.0))
            .map(|it| it.1.number().1)
    }

    /// The newest request of a client that this member holds.
    pub(crate) fn request_of(&self, client: ClientId) -> Option<&Q> {
        self.requests.get(&client).map(|it| &it.1)
    }

    /// Whether the host has checked this very request before.
    pub(crate) fn has_request(&self, signed: &Q) -> bool {
        self.request_of(signed.number().0) == Some(signed)
    }

    /// Drops the request of a client, because it is outdated or the client's key has changed.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub fn drop_request(&mut self, now: Now, client: ClientId, host: &mut impl Host<S, P, Q>) {
        self.requests.remove(&client);
        self.overflow.remove(client);
        let mut outputs = Outputs::new();
        // Only a machine that has stopped refuses this.
        let _ =
            self.council.drop_request(now, client, &mut Collect(&mut outputs, |it| host.event(it)));
        self.perform_all(now, &outputs, host);
    }

    /// Proposes what it has gathered.
    pub fn release(&mut self, now: Now, host: &mut impl Host<S, P, Q>) {
        let gathers = core::mem::take(&mut self.gathers);
        self.go_on(now, host);
        self.gathers = gathers;
    }

    /// Whether the requests that wait are worth a position. A position costs the same votes for one request as for many. So while
    /// others are under way, the primary waits until as many requests wait as these contain.
    fn is_worth_a_position(&self) -> bool {
        let pbft = self.council.pbft();
        let new = self.council.to_propose().count();
        let proposed = self.council.waiting().saturating_sub(new);
        pbft.proposed() == pbft.committed() || new >= proposed.min(MOST.batch)
    }

    /// Proposes the requests that wait, if this member is the primary and may. Returns whether it did.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn propose(&mut self, now: Now, host: &mut impl Host<S, P, Q>) -> bool {
        if self.gathers || !self.is_worth_a_position() {
            return false;
        }
        let (mut signed, mut requests, mut length) =
            (List::<_, { MOST.batch }>::new(), Batch::new(), 0_usize);
        for (name, request) in self.council.to_propose() {
            let Some((_, it)) = self.requests.get(&request.client).filter(|it| it.0 == name) else {
                continue;
            };
            length = length.saturating_add(it.weight());
            let must_wait = !requests.is_empty() && host.begins_batch(request.client);
            if must_wait || length > self.sizes.payload || signed.push(it).is_err() {
                break;
            }
            let _ = requests.push(request.clone());
        }
        let Some(bytes) = requests.first().and_then(|_| Q::encode_all(&signed)) else {
            return false;
        };
        drop(signed);
        let (digest, at) = (host.payload_digest(&bytes), self.council.pbft().proposed().next());
        self.step_with_payload(
            now,
            Input::Propose { digest, requests: &requests },
            (digest, at, &bytes),
            host,
        )
    }
}
