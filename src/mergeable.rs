//! State machines with a part that members can change without a quorum.
//!
//! A `StateMachine` that needs no serde keeps its mergeable fields in a `Document`, and implements
//! `Mergeable`, whose reference has an example. In a node it needs `Builder::mergeable`.
//! Always start a document with the rules number with which the log began. `Document::default()` has rules 1,
//! with which a reader can see half of a merge, and a deleted counter can return whole. To leave them, apply a command of your own that calls
//! `Document::raise_rules`, once the programs of all nodes know the newer rules. For a register use `write_at`, and for a large removal `remove_all`.

use crate::crdt::{Delta, Document};
use crate::reconcile::Part;
use crate::state_machine::StateMachine;

/// A state machine that has a [`Document`], which members can change while the group has no quorum.
///
/// A [`Degraded`](crate::group::Degraded) member applies such a command to a copy of the state, with the same
/// [`apply`](StateMachine::apply) as always. Only what that changes in the document is kept. Later the group merges it with one
/// ordinary command, so all replicas change at the same place of the log.
///
/// In `apply`, take the dot of a change from [`Document::dot_at`]. One command makes one change.
///
/// ```
/// # use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
/// # use quorate::crdt::{Delta, Document};
/// # use quorate::{Position, StateMachine, group::Mergeable};
/// /// Votes for dishes.
/// #[derive(Clone)]
/// struct Votes(Document<String, ()>);
///
/// #[derive(Clone, PartialEq, Eq, Hash, Debug)]
/// enum Command {
///     Vote(String),
///     Merge(Delta<String, ()>),
/// }
///
/// impl StateMachine for Votes {
///     type Command = Command;
///     type Response = bool; // False if the document is full.
///
///     fn apply(&mut self, at: Position, command: &Command) -> bool {
///         let change = match command {
///             Command::Vote(dish) => self.0.add(self.0.dot_at(at), dish, 1),
///             Command::Merge(part) => Ok(part.clone()),
///         };
///         change.and_then(|change| self.0.join(&change)).is_ok()
///     }
///     fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
///         self.0.encode(sink)
///     }
///     fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
///         decode_all(bytes).map(|votes| self.0 = votes)
///     }
/// }
///
/// impl Mergeable for Votes {
///     type Place = String;
///     type Data = ();
///
///     fn document(&self) -> &Document<String, ()> {
///         &self.0
///     }
///     fn document_mut(&mut self) -> &mut Document<String, ()> {
///         &mut self.0
///     }
///     fn may_diverge(command: &Command) -> bool {
///         matches!(command, Command::Vote(_))
///     }
///     fn merge(part: Delta<String, ()>) -> Command {
///         Command::Merge(part)
///     }
/// }
/// ```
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
