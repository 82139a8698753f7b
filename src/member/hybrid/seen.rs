//! The last request of each client and its answer, so that a repetition costs no second check and no second signature. Only an answer
//! that has [shared](crate::member::paths) its signature is signed once more.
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

    /// Whether this is the client's last request that was found genuine, with the same proof.
    pub(super) fn knows(&self, client: ClientId, name: Digest, proof: &P) -> bool {
        self.0.get(&client).is_some_and(|it| it.request.of == name && it.request.proof == *proof)
    }

    pub(super) fn note_genuine(&mut self, client: ClientId, name: Digest, proof: &P) {
        let request = Signature { of: name, proof: proof.clone() };
        let _ = self.0.insert(client, Last { request, answer: None });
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
