//! Signs what this member sends.

use super::Checked;
use super::hash::{result_digest, signed_bytes, statement_digest};
use super::hello::{Hello, Speaker};
use super::keys::Keys;
use super::roll::Roll;
use super::roots::Roots;
use super::shared;
use super::wire::{Proofs, Reply, Request, Signature, Signed, SignedNewView, SignedViewChange};
use quorate::__private::certificates::{Name, Sign};
use quorate::bounded::List;
use quorate::id::{ClientId, Digest, Slot, View};
use quorate::pbft::{Message, Scope, Statement, ViewChange};
use quorate::state_machine::Position;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Signs as one member.
#[derive(Debug)]
pub struct Signer {
    keys: Keys,
    scope: Scope,
    me: Slot,
    made: AtomicU64,
    pub(crate) roots: Arc<Roots>,
}

/// The answer to a request that was ordered.
pub(crate) struct Unsigned {
    pub(crate) client: ClientId,
    pub(crate) sequence: u64,
    pub(crate) at: Position,
    pub(crate) result: Vec<u8>,
    /// Whether the client reads a [shared] signature.
    pub(crate) may_share: bool,
}

impl Unsigned {
    /// Whether its reply may have a path.
    pub(crate) const fn shares(&self) -> bool {
        self.may_share && self.result.len() <= SHARED_BYTES
    }

    /// A reply that stays within its node, unless that signs it.
    pub(crate) fn without_signature(self, from: Slot) -> Option<Reply> {
        let Self { client, sequence, at: Position { entry, stamp }, may_share, .. } = self;
        let (mut result, signature) = (List::new(), Signature::from_bytes(&[0; 64]));
        result.extend(&self.result).ok()?;
        result.extend(if may_share { &shared::EMPTY } else { &[] }).ok()?;
        Some(Reply { from, client, sequence, entry, stamp, result, is_stale: false, signature })
    }
}

/// A longer answer has a signature of its own, so that a path never makes it too long for a frame.
const SHARED_BYTES: usize = 64 << 10;

/// The group's configuration has another public key for this member than the one in the data folder. Other
/// members would reject all of its signatures.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotMine;

impl fmt::Display for NotMine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the key in this node's folder is not the one that its group knows it by")
    }
}

impl std::error::Error for NotMine {}

impl Signer {
    /// The signer of the member at this slot.
    ///
    /// # Errors
    /// [`NotMine`].
    pub fn new(keys: Keys, roll: &Roll, scope: Scope, me: Slot) -> Result<Self, NotMine> {
        match roll.member(me) {
            Some(known) if known.as_ref() == keys.public().bytes() => {
                Ok(Self { keys, scope, me, made: AtomicU64::new(0), roots: Arc::default() })
            }
            _ => Err(NotMine),
        }
    }

    /// The keys, for one signature.
    fn counted(&self) -> &Keys {
        self.made.fetch_add(1, Ordering::Relaxed);
        self.roots.count_made();
        &self.keys
    }

    /// Counts a statement that the node signs for it. Returns the scope for that.
    pub(crate) fn count_draft(&self) -> Scope {
        self.made.fetch_add(1, Ordering::Relaxed);
        self.scope
    }

    /// How many signatures it has made.
    pub(crate) fn made(&self) -> u64 {
        self.made.load(Ordering::Relaxed)
    }

    /// Signs a hello for the member that has sent this nonce.
    #[must_use]
    pub fn hello(&self, to: Slot, nonce: u64) -> Hello {
        Hello::sign(self.counted(), &self.scope, Speaker::Member(self.me), to, nonce)
    }

    /// Signs what the node says outside the council.
    pub(crate) fn claim(&self, claim: super::Claim<'_>) -> Signature {
        claim.sign(self.counted())
    }

    /// Signs a message.
    #[must_use]
    pub fn message(&self, what: Message) -> Checked<Signed<Message>> {
        self.sign_message(what)
    }

    /// Signs a view-change message. `Vault::proofs` returns its certificates.
    #[must_use]
    pub fn view_change(&self, what: ViewChange, proofs: Proofs) -> Checked<SignedViewChange> {
        self.sign_view_change(what, proofs)
    }

    /// Signs a new-view message. `None` if it has more view-change messages than a group can have members.
    #[must_use]
    pub fn new_view<'a>(
        &self,
        view: View,
        changes: impl IntoIterator<Item = &'a Checked<SignedViewChange>>,
    ) -> Option<Checked<SignedNewView>> {
        self.sign_new_view(view, changes)
    }

    /// Signs a request of this member, as a client of its council. `None` if the command is too long.
    #[must_use]
    pub fn request(&self, client: ClientId, sequence: u64, command: &[u8]) -> Option<Request> {
        Request::sign(self.counted(), &self.scope, client, sequence, command)
    }

    /// Signs an answer to a client. `None` if the answer is too long for a frame.
    #[must_use]
    pub fn reply(
        &self,
        client: ClientId,
        sequence: u64,
        at: Position,
        result: &[u8],
        is_stale: bool,
    ) -> Option<Reply> {
        let said =
            Statement::Reply { client, sequence, at, result: result_digest(result), is_stale };
        let signature = self.sign(&said);
        let mut bytes = List::new();
        bytes.extend(result).ok()?;
        let Position { entry, stamp } = at;
        let from = self.me;
        Some(Reply { from, client, sequence, entry, stamp, result: bytes, is_stale, signature })
    }

    /// Signs answers with as few signatures as their clients allow. Leaves out those that are too long for a frame.
    pub(crate) fn replies(&self, answers: Vec<Unsigned>) -> Vec<Reply> {
        let (sharing, others): (Vec<_>, Vec<_>) = answers.into_iter().partition(Unsigned::shares);
        let alone =
            |it: &Unsigned, result: &[u8]| self.reply(it.client, it.sequence, it.at, result, false);
        let mut replies = Vec::from_iter(others.iter().filter_map(|it| alone(it, &it.result)));
        for some in sharing.chunks(shared::MOST) {
            if let [it] = some {
                replies.extend(alone(it, &[&it.result[..], &shared::EMPTY].concat()));
                continue;
            }
            let said = |&Unsigned { client, sequence, at, ref result, .. }| {
                let said = Statement::Reply {
                    client,
                    sequence,
                    at,
                    result: result_digest(result),
                    is_stale: false,
                };
                signed_bytes(&said, &self.scope, self.me)
            };
            let (signature, paths) = shared::sign(self.counted(), some.iter().map(said));
            replies.extend(
                some.iter().zip(paths).filter_map(|(it, path)| {
                    let (
                        &Unsigned { client, sequence, at: Position { entry, stamp }, .. },
                        mut result,
                    ) = (it, List::new());
                    result.extend(&[&it.result[..], &path].concat()).ok()?;
                    Some(Reply {
                        from: self.me,
                        client,
                        sequence,
                        entry,
                        stamp,
                        result,
                        is_stale: false,
                        signature,
                    })
                }),
            );
        }
        replies
    }
}

impl Name for Signer {
    fn name(&self, statement: &Statement<'_>, from: Slot) -> Digest {
        statement_digest(statement, &self.scope, from)
    }
}

impl Sign<Signature> for Signer {
    fn slot(&self) -> Slot {
        self.me
    }

    fn sign(&self, statement: &Statement<'_>) -> Signature {
        self.counted().sign(&signed_bytes(statement, &self.scope, self.me))
    }
}

/// Signs up to 32 messages with one signature, for liars in tests.
#[must_use]
pub fn sign_under_one_root(by: &Signer, all: &[Message]) -> Vec<Signed<Message>> {
    let leaves = all.iter().map(|it| signed_bytes(&(*it).into(), &by.scope, by.me));
    let (root, paths) = shared::sign(by.counted(), leaves);
    let signed = |(&what, path): (&Message, Vec<u8>)| {
        Some(Signed { from: by.me, what, signature: shared::split(&path).1?.to(&root)? })
    };
    all.iter().zip(paths).filter_map(signed).collect()
}
