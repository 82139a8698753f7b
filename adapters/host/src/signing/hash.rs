//! Digests: BLAKE3 with a separate context for each kind of content.

use blake3::Hasher;
use blake3::hazmat::{ContextKey, HasherExt as _, hash_derive_key_context};
use quorate::codec::{NoRoom, Sink};
use quorate::group::HashFunction;
use quorate::id::{Digest, Slot};
use quorate::pbft::{Scope, Statement};
use std::sync::OnceLock;

/// The name of a kind of content. Its key is derived once, because that costs as much as the digest of a short message.
pub(super) struct Context {
    name: &'static str,
    key: OnceLock<ContextKey>,
}

impl Context {
    const fn new(name: &'static str) -> Self {
        Self { name, key: OnceLock::new() }
    }

    /// The same as `Hasher::new_derive_key(self.name)`.
    fn hasher(&self) -> Hasher {
        Hasher::new_from_context_key(self.key.get_or_init(|| hash_derive_key_context(self.name)))
    }
}

/// The contexts. Equal bytes have different digests in different contexts.
pub(super) mod context {
    use super::Context;

    pub(in super::super) static COMMAND: Context = Context::new("quorate 2026-11-24 pbft command");
    pub(in super::super) static RESULT: Context = Context::new("quorate 2026-11-24 pbft result");
    pub(in super::super) static PAYLOAD: Context = Context::new("quorate 2026-11-24 pbft payload");
    pub(in super::super) static STATE: Context = Context::new("quorate 2026-11-24 pbft state");
    pub(in super::super) static STATEMENT: Context =
        Context::new("quorate 2026-11-24 pbft signed statement");
    pub(in super::super) static CONFIGURATION: Context =
        Context::new("quorate 2026-11-24 pbft configuration");
    pub(in super::super) static LOG: Context = Context::new("quorate 2026-12-20 group log");
    pub(in super::super) static LEAF: Context =
        Context::new("quorate 2026-12-28 shared signature leaf");
    pub(in super::super) static PARENT: Context =
        Context::new("quorate 2026-12-28 shared signature parent");
    pub(in super::super) static SIGNATURE: Context =
        Context::new("quorate 2026-11-24 pbft checked signature");
}

/// The hash function for the log and the state of a [group whose members may lie](quorate::group).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct LogHash;

/// Takes the bytes for [`LogHash`].
#[derive(Clone, Debug)]
pub struct LogHasher {
    /// An entry comes in many short pieces, and BLAKE3's hasher takes 2 KB, which each move would copy.
    head: [u8; HEAD],
    length: usize,
    /// Once the bytes no longer fit there.
    long: Option<Box<Hasher>>,
}

const HEAD: usize = 256;

impl Default for LogHasher {
    fn default() -> Self {
        Self { head: [0; HEAD], length: 0, long: None }
    }
}

impl LogHasher {
    fn buffered(&self) -> &[u8] {
        self.head.get(..self.length).unwrap_or_default()
    }

    #[cold]
    fn spill(&mut self, bytes: &[u8]) {
        let mut long = self.long.take().unwrap_or_else(|| Box::new(context::LOG.hasher()));
        long.update(self.buffered()).update(bytes);
        (self.long, self.length) = (Some(long), 0);
    }
}

impl Sink for LogHasher {
    #[inline]
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        let end = self.length.saturating_add(bytes.len());
        match self.head.get_mut(self.length..end) {
            Some(room) => {
                room.copy_from_slice(bytes);
                self.length = end;
            }
            None => self.spill(bytes),
        }
        Ok(())
    }
}

impl HashFunction for LogHash {
    type Hasher = LogHasher;

    fn finish(mut hasher: LogHasher) -> Digest {
        match hasher.long.take() {
            Some(mut long) => Digest::new(*long.update(hasher.buffered()).finalize().as_bytes()),
            None => digest(&context::LOG, &[hasher.buffered()]),
        }
    }
}

/// The digest of a client's command.
#[must_use]
pub fn command_digest(command: &[u8]) -> Digest {
    digest(&context::COMMAND, &[command])
}

/// The digest of an answer to a client.
#[must_use]
pub fn result_digest(result: &[u8]) -> Digest {
    digest(&context::RESULT, &[result])
}

/// The digest of a payload, which is the encoded list of requests that are ordered together.
#[must_use]
pub fn payload_digest(payload: &[u8]) -> Digest {
    digest(&context::PAYLOAD, &[payload])
}

/// The digest of a state.
#[must_use]
pub fn state_digest(state: &[u8]) -> Digest {
    digest(&context::STATE, &[state])
}

/// The digest of a signed message. It does not depend on the signature.
#[must_use]
pub fn statement_digest(statement: &Statement<'_>, scope: &Scope, from: Slot) -> Digest {
    digest(&context::STATEMENT, &[&signed_bytes(statement, scope, from)])
}

/// Names statements in a scope.
pub(super) struct InScope<'a>(pub(super) &'a Scope);

impl quorate::__private::certificates::Name for InScope<'_> {
    fn name(&self, statement: &Statement<'_>, from: Slot) -> Digest {
        statement_digest(statement, self.0, from)
    }
}

pub(super) fn digest(context: &Context, parts: &[&[u8]]) -> Digest {
    let mut hasher = context.hasher();
    for part in parts {
        hasher.update(part);
    }
    Digest::new(*hasher.finalize().as_bytes())
}

/// The bytes that are signed.
pub(super) fn signed_bytes(statement: &Statement<'_>, scope: &Scope, from: Slot) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(192);
    // Writing to a vector cannot fail.
    let _ = statement.signed_bytes(scope, from, &mut bytes);
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_of_the_log_does_not_depend_on_the_pieces() {
        let all = Vec::from_iter((0..=250).cycle().take(5 * HEAD));
        for length in [0, 1, HEAD - 1, HEAD, HEAD + 1, 2 * HEAD + 1, all.len()] {
            let bytes = all.get(..length).unwrap();
            for piece in [1, 7, HEAD, HEAD + 1] {
                let mut hasher = LogHasher::default();
                bytes.chunks(piece).for_each(|it| hasher.put(it).unwrap());
                assert_eq!(LogHash::finish(hasher), digest(&context::LOG, &[bytes]));
            }
        }
    }

    // Stored payloads and signatures depend on this.
    #[test]
    fn a_digest_is_the_derived_key_of_its_context() {
        let expected = blake3::derive_key("quorate 2026-11-24 pbft payload", b"bytes");
        assert_eq!([(); 2].map(|()| payload_digest(b"bytes")), [Digest::new(expected); 2]);
    }
}
