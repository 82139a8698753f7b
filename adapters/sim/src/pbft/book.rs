//! The record of who has signed what, which stands for signatures.

use super::What;
use quorate::id::{Digest, GroupId, Slot, View};
use quorate::pbft::{Checkpoint, Message, Scope, Stable, Statement, Value, ViewChange, Vote};
use quorate_host::sorted::{SortedMap, SortedSet};
use std::cell::RefCell;
use std::rc::Rc;

/// The record of all signatures. A Byzantine member can sign anything, but only in its own name.
#[derive(Clone, Debug, Default)]
pub struct Book {
    votes: Rc<RefCell<SortedSet<(Slot, Vote)>>>,
    checkpoints: Rc<RefCell<SortedSet<(Slot, Checkpoint)>>>,
    pub(super) states: Rc<RefCell<SortedMap<Checkpoint, Vec<Value>>>>,
    /// Digests of the signed bytes of all other statements.
    others: Rc<RefCell<SortedSet<u64>>>,
    /// The requests that clients have signed; `None` if members accept any request.
    asked: Rc<RefCell<Option<SortedSet<Digest>>>>,
}

/// A buffer that grows.
struct Bytes(Vec<u8>);

impl quorate::codec::Sink for Bytes {
    fn put(&mut self, bytes: &[u8]) -> Result<(), quorate::codec::NoRoom> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

fn signed_bytes(by: Slot, statement: &Statement<'_>) -> u64 {
    let (group, configuration) = (GroupId::new(1), Digest::NULL);
    let scope = Scope { group, configuration, epoch: 0, attempt: 0 };
    let mut bytes = Bytes(Vec::new());
    statement.signed_bytes(&scope, by, &mut bytes).expect("it grows");
    quorate::codec::digest(&bytes.0)
}

fn new_view_bytes(by: Slot, view: View, changes: &[(Slot, ViewChange)]) -> u64 {
    let digest = |it: &(Slot, ViewChange)| {
        let mut digest = [0; 32];
        let bytes = signed_bytes(it.0, &Statement::ViewChange(&it.1));
        digest[..8].copy_from_slice(&bytes.to_le_bytes());
        (it.0, Digest::new(digest))
    };
    let changes: Vec<_> = changes.iter().map(digest).collect();
    signed_bytes(by, &Statement::NewView { view, changes: &changes })
}

impl Book {
    /// Records that a member signs a message.
    pub fn sign(&self, by: Slot, message: Message) {
        match message {
            Message::Vote(vote) => drop(self.votes.borrow_mut().insert((by, vote))),
            Message::Checkpoint(it) => drop(self.checkpoints.borrow_mut().insert((by, it))),
            Message::Status(_) => {
                self.others.borrow_mut().insert(signed_bytes(by, &message.into()));
            }
        }
    }

    /// Records that a member signs a packet, if such packets are signed.
    pub fn sign_what(&self, by: Slot, what: &What) {
        let bytes = match what {
            What::Message(message, _) => return self.sign(by, *message),
            What::ViewChange(change) => signed_bytes(by, &Statement::ViewChange(change)),
            What::NewView(view, changes) => new_view_bytes(by, *view, changes),
            _ => return,
        };
        self.others.borrow_mut().insert(bytes);
    }

    /// Whether all signatures in a packet are valid: that of the member `by`, and those of all
    /// members that it names.
    pub fn bears_out_what(&self, by: Slot, what: &What) -> bool {
        let has = |bytes| self.others.borrow().contains(&bytes);
        let is_signed_change = |by, change: &ViewChange| {
            has(signed_bytes(by, &Statement::ViewChange(change))) && self.bears_out_all(change)
        };
        match what {
            What::Message(Message::Vote(vote), _) => self.votes.borrow().contains(&(by, *vote)),
            What::Message(Message::Checkpoint(it), _) => {
                self.checkpoints.borrow().contains(&(by, *it))
            }
            What::Message(message, _) => has(signed_bytes(by, &(*message).into())),
            What::ViewChange(change) => is_signed_change(by, change),
            What::NewView(view, changes) => {
                has(new_view_bytes(by, *view, changes))
                    && changes.iter().all(|(by, change)| is_signed_change(*by, change))
            }
            What::Stable(stable) => self.bears_out(stable),
            _ => true,
        }
    }

    /// Whether a member has signed a vote.
    pub fn has_vote(&self, by: Slot, vote: Vote) -> bool {
        self.votes.borrow().contains(&(by, vote))
    }

    /// From now on, members accept only requests that clients have signed.
    pub fn is_strict(&self) {
        self.asked.borrow_mut().get_or_insert_default();
    }

    /// Records that a client signs a request.
    pub fn ask(&self, request: Digest) {
        self.asked.borrow_mut().get_or_insert_default().insert(request);
    }

    /// Whether members accept this request.
    pub fn is_asked(&self, request: Digest) -> bool {
        self.asked.borrow().as_ref().is_none_or(|all| all.contains(&request))
    }

    /// Whether all named signers have signed the checkpoint.
    pub fn bears_out(&self, stable: &Stable) -> bool {
        let book = self.checkpoints.borrow();
        stable.signers.iter().all(|it| book.contains(&(it, stable.checkpoint)))
    }

    /// Whether all signers named in a view-change message have signed what it claims.
    pub fn bears_out_all(&self, change: &ViewChange) -> bool {
        let book = self.votes.borrow();
        let mut claims = change.claims.iter();
        claims.all(|it| it.signers.iter().all(|by| book.contains(&(by, it.vote()))))
            && self.bears_out(&change.stable)
    }
}
