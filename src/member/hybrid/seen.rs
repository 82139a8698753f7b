//! The last request of each client and its answer, so that a repetition costs no second check and no second signature.
//!
//! A board has no room for them. It saves only the check of a request that waits in its council.

use crate::bounded::Map;
use crate::id::{ClientId, Digest};
use crate::limits::{MOST, by_backend};

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Signature<P> {
    of: Digest,
    proof: P,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Last<P> {
    request: Signature<P>,
    answer: Option<Signature<P>>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Seen<P>(Map<ClientId, Last<P>, { by_backend(MOST.sessions, 0) }>);

impl<P: Clone + Eq> Seen<P> {
    pub(super) const NONE: Self = Self(Map::new());

    /// Whether this is a client's proof for the request with this name. Calls `check` only if it is another one than the last.
    pub(super) fn is_genuine(
        &mut self,
        client: ClientId,
        name: Digest,
        proof: &P,
        check: impl FnOnce() -> bool,
    ) -> bool {
        let request = Signature { of: name, proof: proof.clone() };
        if self.0.get(&client).is_some_and(|it| it.request == request) {
            return true;
        }
        let is_genuine = check();
        if is_genuine {
            let _ = self.0.insert(client, Last { request, answer: None });
        }
        is_genuine
    }

    /// This member's proof for the answer with this name. Calls `sign` only if it is another one than the client's last.
    pub(super) fn proof_of(
        &mut self,
        client: ClientId,
        name: Digest,
        sign: impl FnOnce() -> P,
    ) -> P {
        let Some(last) = self.0.get_mut(&client) else { return sign() };
        last.answer.take_if(|it| it.of != name);
        last.answer.get_or_insert_with(|| Signature { of: name, proof: sign() }).proof.clone()
    }
}
