//! What a node does when other nodes refuse it. It does not end for the refusal of one, because that one may belong to another
//! cluster. There are two exceptions: the cluster has two nodes, or the operator has [switched the check off](Check::Off).
//!
//! | refusal | from one node | from most of the others |
//! |---|---|---|
//! | it knows another data folder | the node logs that the other one is foreign | the same |
//! | the node was replaced | the node logs it | a node with data ends, and an empty one takes its new slot |
//! | the data folder is an older copy | the folder is *in doubt* | the node ends |
//!
//! Once the cluster has a map, `server/handshake/cluster/listed.rs` decides in place of the first two rows.
//!
//! Only a node that knows the incarnation can say the last of these, and it may be the only one that remembers a promise. So the doubt
//! is durable, and the node starts again as a [copy](super::floors): it takes part when all others have accepted it.

use super::known::{Known, Meaning, REPLACED, Refusal};
use super::slot_of;
use crate::sorted::SortedMap;
use quorate::id::NodeId;

/// What the log says while too few nodes say that this one was replaced.
const UNCONFIRMED: &str = "it says that nodes were replaced; this node waits until most other nodes say so, because this one \
    may belong to another cluster";

/// The words by which a stored refusal is known as [`Refusal::Outdated`].
const OUTDATED: &str = "is an older copy";

/// Whether a start can remove a doubt about the data folder.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Check {
    /// This node runs without a trial. At its next start it asks all other nodes whether they accept its data folder.
    AtNextStart,
    /// The node is on trial, and takes no part.
    UnderWay,
    /// The operator has switched the check off with `accept_copy`, so the next start would be the same.
    Off,
}

/// The last refusal of each other node that has not accepted this one since.
#[derive(Default, Debug)]
pub(crate) struct Refusals(SortedMap<NodeId, Refusal>);

impl Refusals {
    pub(crate) fn accepted_by(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    /// What it means that `by`, one of `nodes`, has refused the node `me`. Record `known` if it has changed.
    pub(crate) fn hear(
        &mut self,
        known: &mut Known,
        (nodes, me): (&[NodeId], NodeId),
        (by, refusal): (NodeId, &Refusal),
        check: Check,
    ) -> Meaning {
        self.0.insert(by, refusal.clone());
        let slot = |replaced: &[NodeId]| slot_of(nodes, replaced, me);
        let agrees = |other: &&Refusal| match (other, refusal) {
            (Refusal::OtherSlot(theirs), Refusal::OtherSlot(said)) => slot(theirs) == slot(said),
            _ => *other == refusal,
        };
        let is_confirmed =
            self.0.values().filter(agrees).count() > nodes.len().saturating_sub(1) / 2;
        match refusal {
            Refusal::OtherSlot(said) if said.len() > known.replaced.len() => {
                // A waiting node learns of a replacement only from the successor. So it believes a longer list if each added node has
                // sent that list itself. A founder with an empty folder waits until most other nodes have sent one.
                let is_founder = !known.takes_part && !known.replaced.contains(&me);
                let has_said = |node| matches!(self.0.get(node), Some(Refusal::OtherSlot(it)) if it.starts_with(said));
                let needs_most =
                    is_founder || !said.iter().skip(known.replaced.len()).all(has_said);
                if said.starts_with(&known.replaced) && (is_confirmed || !needs_most) {
                    known.refused_by(nodes, me, refusal)
                } else {
                    Meaning::TryAgain(UNCONFIRMED.to_owned())
                }
            }
            Refusal::Outdated if known.takes_part => {
                let why = known.refused.insert(refusal.explain(me)).clone();
                match check {
                    Check::AtNextStart if !is_confirmed => Meaning::Moved,
                    Check::UnderWay if !is_confirmed => Meaning::TryAgain(why),
                    _ => Meaning::Over(why),
                }
            }
            _ => known.refused_by(nodes, me, refusal),
        }
    }
}

impl Known {
    /// Reads the stored refusal at a start. Afterwards [`refused`](Self::refused) is set only if the data folder is in doubt. Earlier
    /// programs stored the word of any one node, and that is dropped.
    ///
    /// # Errors
    /// The reason, if the directory has replaced the node. It would otherwise run in the slot of its successor.
    pub(crate) fn review(&mut self, me: NodeId) -> Result<(), String> {
        match self.refused.take() {
            Some(why) if why == REPLACED && self.replaced.contains(&me) => return Err(why),
            why => self.refused = why.filter(|it| it.contains(OUTDATED)),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::id::Incarnation;

    #[test]
    fn only_a_doubt_and_the_word_of_the_directory_outlast_a_start() {
        let me = NodeId::new(1);
        let review = |why: &str, replaced: &[NodeId]| {
            let mut known = Known::default();
            (known.refused, known.replaced) = (Some(why.to_owned()), replaced.to_vec());
            known.review(me).map(|()| known.refused.is_some())
        };
        assert_eq!(review(&Refusal::Lost(Incarnation::new(7)).explain(me), &[]), Ok(false));
        assert_eq!(review(&Refusal::Outdated.explain(me), &[]), Ok(true));
        assert_eq!(review(REPLACED, &[NodeId::new(2)]), Ok(false));
        assert_eq!(review(REPLACED, &[me]), Err(REPLACED.to_owned()));
    }
}
