//! Gives changed bytes the valid proofs of one key.

use crate::bounded::List;
use crate::certificates::{
    Bounds, Name, Sign, Signed, SignedNewView, SignedStable, SignedViewChange,
};
use crate::codec::{Codec, decode_all};
use crate::group::wiring::Governing;
use crate::id::{Members, NodeId, Slot};
use crate::member::hybrid::constitution::Constitution;
use crate::member::hybrid::council::Subject;
use crate::member::hybrid::ends::End;
use crate::member::hybrid::keyring::{Keyring, payload_digest, state_digest};
use crate::member::hybrid::messages::Topic;
use crate::member::requests::{
    Ask, Attempt, Guarantee, Reply, SignedDecree, WITH_QUERY, identity, name_of_answer,
    name_of_query,
};
use crate::member::sandbox::{SandboxKeys, TestKeys};
use crate::member::{Config, Keys};
use crate::pbft::{self, Message, Scope, Statement};
use alloc::vec::Vec;

pub(super) type Proof = <TestKeys as Keys>::Proof;
type SignedRequest = ((u64, Attempt, Ask), SignedDecree<Proof>);

pub(in crate::member) fn encoded(it: &impl Codec) -> Vec<u8> {
    let mut bytes = Vec::new();
    let _ = it.encode(&mut bytes);
    bytes
}

/// In the sandbox, nodes get their slots in the order of their ids.
pub(super) fn slot_of(node: NodeId) -> Option<Slot> {
    node.number().checked_sub(1)?.try_into().ok().map(Slot::new)
}

pub(in crate::member) struct Forger {
    pub(super) ring: Keyring<TestKeys>,
    config: Config,
}

impl Forger {
    /// `None` if the group has no keys.
    pub(in crate::member) fn new(config: &Config, node: NodeId) -> Option<Self> {
        config.operator?;
        let (me, members) = (slot_of(node)?, config.founding_slots());
        let ring = Keyring {
            keys: TestKeys::of(node.number())?,
            scope: Scope {
                group: config.group,
                configuration: identity::<TestKeys>(config),
                epoch: 0,
                attempt: 0,
            },
            me,
            bounds: Bounds { members, floor: pbft::Config::lan(me, members, 0).floor, slots: 0 },
            nodes: List::new(),
        };
        Some(Self { ring, config: config.clone() })
    }

    /// A message to a member. `None` if it has no proof, or is malformed.
    pub(in crate::member) fn message(&mut self, mut bytes: &[u8]) -> Option<Vec<u8>> {
        let topic = Topic::decode(&mut bytes).ok()?;
        let (generation, subject) = match topic {
            Topic::Council(generation, subject) => (generation, subject),
            Topic::End | Topic::OlderEnds => {
                return Some(encoded(&(topic, self.end(decode_all(bytes).ok()?)?)));
            }
            _ => return None,
        };
        self.ring.scope.epoch = generation;
        let ring = &self.ring;
        let rest = match subject {
            Subject::Message => {
                let mut what = Signed::<Message, Proof>::decode(&mut bytes).ok()?.what;
                if let (Message::Vote(vote), [_, ..]) = (&mut what, bytes) {
                    vote.value.digest = payload_digest::<TestKeys>(bytes);
                }
                [&encoded(&*ring.sign_message(what)), bytes].concat()
            }
            Subject::ViewChange => {
                let it: SignedViewChange<Proof> = decode_all(bytes).ok()?;
                encoded(&*ring.sign_view_change(it.change.what, it.proofs))
            }
            Subject::NewView => {
                let mut it: SignedNewView<Proof> = decode_all(bytes).ok()?;
                for (change, proof) in
                    it.changes.iter().zip(it.proofs.iter_mut()).filter(|it| it.0.0 == ring.me)
                {
                    proof.0 = ring.sign(&Statement::ViewChange(&change.1));
                }
                let signature = ring.sign(&Statement::NewView {
                    view: it.view,
                    changes: &ring.names_of(&it.changes),
                });
                encoded(&SignedNewView { from: ring.me, signature, ..it })
            }
            Subject::Stable => encoded(&self.stable(decode_all(bytes).ok()?)),
            Subject::Request => encoded(&self.decree(ring.keys, decode_all(bytes).ok()?)),
            _ => return None,
        };
        Some([encoded(&topic), rest].concat())
    }

    fn end(&mut self, mut it: End<Proof>) -> Option<End<Proof>> {
        let mut next = Constitution::<TestKeys>::new(&self.config);
        it.restore(&mut next).ok()?;
        self.ring.scope.epoch = next.charter().generation().checked_sub(1)?;
        let state = state_digest::<TestKeys>(&it.state);
        // A true state keeps the signatures that the liar has left it.
        if core::mem::replace(&mut it.proof.stable.checkpoint.state, state) == state {
            return Some(it);
        }
        Some(End { proof: self.stable(it.proof), ..it })
    }

    /// The one key signs for all signers.
    fn stable(&self, mut it: SignedStable<Proof>) -> SignedStable<Proof> {
        let (signers, own): (Members, _) = (
            it.stable.signers.with(self.ring.me),
            self.ring.sign(&Statement::Checkpoint(it.stable.checkpoint)),
        );
        (it.stable.signers, it.certificate.signatures) =
            (signers, List::first_of(signers.iter().map(|_| own)));
        it
    }

    fn decree(&self, keys: TestKeys, it: SignedDecree<Proof>) -> SignedDecree<Proof> {
        SignedDecree { proof: keys.sign(self.ring.name_of(&it).bytes()), ..it }
    }

    /// A signed request, with the proof of the client that it names. No liar may use this.
    pub(in crate::member) fn request(&self, bytes: &[u8]) -> Option<Vec<u8>> {
        let (head, it): SignedRequest = decode_all(bytes).ok()?;
        Some(encoded(&(head, self.decree(TestKeys::of(it.client.number())?, it))))
    }

    /// The answer to a signed request.
    pub(in crate::member) fn answer(&self, request: &[u8], verdict: &[u8]) -> Option<Vec<u8>> {
        let mut rest = request;
        let (_, attempt, ask): (u64, Attempt, Ask) = Codec::decode(&mut rest).ok()?;
        let request = match ask {
            Ask::Ticket => {
                let query = rest.strip_prefix(&*encoded(&(WITH_QUERY, Guarantee::Certified)))?;
                name_of_query::<TestKeys>(self.ring.scope.configuration, attempt, query)
            }
            _ => self.ring.name_of(&decode_all(rest).ok()?),
        };
        let name = name_of_answer::<TestKeys>(request, &|sink| sink.put(verdict));
        Some(
            [&encoded(&(attempt, Reply::Signed, self.ring.keys.sign(name.bytes()))), verdict]
                .concat(),
        )
    }
}
