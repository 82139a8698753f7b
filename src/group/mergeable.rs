//! State machines with a part that members can change without a quorum.

use crate::crdt::{Delta, Document};
use crate::reconcile::Part;
use crate::state_machine::StateMachine;

/// A state machine that has a [`Document`], which members can change while the group has no quorum.
///
/// A [`Degraded`](super::Degraded) member applies such a command to a copy of the state, with the same
/// [`apply`](StateMachine::apply) as always. Only what that changes in the document is kept. Later the group merges it with one
/// ordinary command, so all replicas change at the same place of the log.
///
/// In `apply`, take the dot of a change from [`Document::dot_at`]. One command makes one change.
pub trait Mergeable: StateMachine + Clone + 'static {
    /// The places in the document.
    type Place: Part;
    /// The data in its registers.
    type Data: Part;

    /// The document.
    fn document(&self) -> &Document<Self::Place, Self::Data>;

    /// The document, to change.
    fn document_mut(&mut self) -> &mut Document<Self::Place, Self::Data>;

    /// The document may have changed through [`document_mut`](Self::document_mut). A state that derives something from it follows here.
    fn document_changed(&mut self) {}

    /// Whether a member may apply this command without a quorum. Say no if the command changes anything but the document, or
    /// if its answer is a promise to the client, such as a lease.
    fn may_diverge(command: &Self::Command) -> bool;

    /// The command that joins this part into the document.
    fn merge(part: Delta<Self::Place, Self::Data>) -> Self::Command;
}
