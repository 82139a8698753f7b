//! The group that a client stays with.
//!
//! **The rule**: a client sends a request only to a node that has the identity with which the client began, or that is or lists a
//! member that the client knows. The second part exists because the identity of a group can change: two members may have drawn different
//! numbers and then take the smaller one, among liars the identity follows the members' keys, and with many groups it
//! follows the incarnations of the nodes. A node that is restored or
//! recovered is a new incarnation, so the client does not know it.
//!
//! A client of a hybrid group that has the proof that all members which it knew have left begins anew.
//!
//! A node that does not know the question cannot be checked, and is used.
//!
//! - A client takes the identity of the first node that answers. The HTTP port of a node takes it from that node, and so does the
//!   handle of a node in your service.
//! - On each new connection the client asks the node for its identity. That takes one round trip. It sends no request to a node of
//!   another group.
//! - The answer lists the members with their present addresses. When a node does not answer, the client also tries these. So a client
//!   that keeps sending requests follows its group to new machines.
//! - If all nodes have another identity, each request fails with `belongs to another group with the same number`. The group was then
//!   restored or made anew: treat the client's leases as lost, and start the client again.

use super::Trouble;
use crate::config::hybrid;
use crate::wire::protocol::ReplyBody;
use crate::wire::report::{Listed, Report};
use quorate::id::{Index, NodeId};
use quorate::time::{Instant, Span};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// After what time a client asks a node about the members again.
const REFRESH: Span = Span::secs(5);

/// What clients know of their group: its identity, and the members with their present addresses. Clones share it.
///
/// The default takes the identity from the first node that says one.
#[derive(Clone, Debug, Default)]
pub struct KnownGroup(Arc<Mutex<Knowledge>>);

#[derive(Debug, Default)]
struct Knowledge {
    source: Source,
    /// The identity with which the clients began. It stays valid, so no later word of one node locks the others out.
    first: Option<u64>,
    /// The identity in the last report.
    identity: Option<u64>,
    /// The members in the last report.
    members: Vec<Listed>,
    /// The highest entry that a node has said to have.
    log_end: Option<Index>,
    /// Rises each time that the clients shall ask their nodes again.
    round: u64,
    /// When a session has last asked about the members, or had an answer.
    refreshed_at: Instant,
    /// The newest generation of a hybrid group that one of the clients has found proved, and the configuration in it.
    proved: Option<(u32, hybrid::Config)>,
}

/// From which node the first identity is taken.
#[derive(Debug, Default)]
enum Source {
    #[default]
    Any,
    Address(String),
    /// A node in this process, which may have ended.
    Node,
}

/// Why a client may use a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
#[doc(hidden)]
pub enum Admitted {
    /// It belongs to the group.
    Member,
    /// It has no identity yet. Ask it again before the next request.
    ForNow,
    /// It does not know the question.
    Unchecked,
}

impl KnownGroup {
    /// The group of a node in this process. Until that node has [told](Self::learn_from_own) its identity, nodes that have one are not
    /// used.
    pub(crate) fn of_own_node() -> Self {
        Self(Arc::new(Mutex::new(Knowledge { source: Source::Node, ..Knowledge::default() })))
    }

    /// Takes the first identity from the node in this process.
    pub(crate) fn learn_from_own(&self, report: Report) {
        let mut known = self.known();
        if known.first.is_none() {
            known.learn(report);
        }
    }

    /// Takes the first identity only from the node at this address. Until that node has said one, nodes that have one are not used.
    #[doc(hidden)]
    pub fn learn_only_from(&self, address: &str) {
        self.known().source = Source::Address(address.to_owned());
    }

    /// The identity of the group, once a node has said it.
    #[must_use]
    pub fn identity(&self) -> Option<u64> {
        self.known().identity
    }

    /// These addresses, and then those of the members that are not among them.
    #[must_use]
    #[doc(hidden)]
    pub fn addresses_after(&self, given: &[String]) -> Vec<String> {
        let members = self.members().into_iter().map(|(_, address)| address);
        given.iter().cloned().chain(members.filter(|it| !given.contains(it))).collect()
    }

    /// Makes the clients ask each node again, together with their next request to it.
    #[doc(hidden)]
    pub fn ask_again(&self) {
        self.known().ask_again();
    }

    /// Decides whether a client may use the node at this address, by its answer under
    /// [`trouble::IDENTITY`](crate::wire::diagnostics::IDENTITY).
    ///
    /// # Errors
    /// [`Trouble`], if it may not. It is lasting if the node belongs to another group. Close the connection.
    #[doc(hidden)]
    pub fn admit<R, A>(
        &self,
        address: &str,
        answer: &ReplyBody<R, A>,
    ) -> Result<Admitted, Trouble> {
        let mut known = self.known();
        let is_source = match &known.source {
            Source::Any => true,
            Source::Address(own) => own == address,
            Source::Node => false,
        };
        let Some(mut report) = Report::in_answer(answer) else {
            if let ReplyBody::Status(status) = answer {
                known.log_end = known.log_end.max(Some(Index::new(status.last)));
                if is_source {
                    known.source = Source::Any;
                }
            }
            return Ok(Admitted::Unchecked);
        };
        if let Err(trouble) = known.check(&report, is_source) {
            // It may be a new member, of which the others can tell.
            known.ask_again();
            return Err(trouble);
        }
        if report.identity.is_none() {
            return Ok(Admitted::ForNow);
        }
        address.clone_into(&mut report.me.address);
        known.learn(report);
        Ok(Admitted::Member)
    }

    /// The members and their addresses.
    pub(super) fn members(&self) -> Vec<(NodeId, String)> {
        let known = self.known();
        let said = known.members.iter().map(|it| (it.node, it.address.clone()));
        let proved = known.proved.iter().flat_map(|it| present(&it.1));
        said.chain(proved.filter(|it| known.members.iter().all(|said| said.node != it.0))).collect()
    }

    /// Takes the configuration of a hybrid group in a generation that is proved.
    pub(crate) fn note_proved(&self, generation: u32, config: &hybrid::Config) {
        let mut known = self.known();
        if known.proved.as_ref().is_some_and(|it| it.0 >= generation) {
            return;
        }
        let has_left = |said: &Listed| present(config).all(|it| it.0 != said.node);
        if !known.members.is_empty() && known.members.iter().all(has_left) {
            *known =
                Knowledge { round: known.round, log_end: known.log_end, ..Knowledge::default() };
        }
        known.proved = Some((generation, config.clone()));
    }

    /// The configuration of a hybrid group in the newest generation that is proved, if that is a later one.
    pub(crate) fn proved_after(&self, generation: u32) -> Option<hybrid::Config> {
        self.known().proved.as_ref().filter(|it| it.0 > generation).map(|it| it.1.clone())
    }

    pub(super) fn round(&self) -> u64 {
        self.known().round
    }

    pub(super) fn note_answer(&self, now: Instant) {
        self.known().refreshed_at = now;
    }

    /// Whether the caller should ask about the members, because no session has lately. Sessions can have different clocks, so a time in
    /// the future does not count.
    pub(super) fn take_refresh(&self, now: Instant) -> bool {
        let mut known = self.known();
        let is_due = !(known.refreshed_at..known.refreshed_at.after(REFRESH)).contains(&now);
        if is_due {
            known.refreshed_at = now;
        }
        is_due
    }

    /// The highest entry that a node has said to have.
    pub(crate) fn log_end(&self) -> Option<Index> {
        self.known().log_end
    }

    fn known(&self) -> MutexGuard<'_, Knowledge> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The members in the configuration of a generation. A node that has left has no address there.
fn present(config: &hybrid::Config) -> impl Iterator<Item = (NodeId, String)> {
    let members = config.node.members.iter().filter(|it| !it.address.is_empty());
    members.map(|it| (NodeId::new(it.id), it.address.clone()))
}

impl Knowledge {
    /// The rule of this module.
    fn check(&self, report: &Report, is_source: bool) -> Result<(), Trouble> {
        let is_known =
            |one: &Listed| self.members.iter().any(|it| (it.node, it.mark) == (one.node, one.mark));
        let has_known_member = report.others.iter().any(|it| it.mark.is_some() && is_known(it));
        match (self.first, report.identity) {
            _ if is_known(&report.me) => Ok(()),
            (_, Some(_)) if has_known_member => Ok(()),
            (None, None) => Ok(()),
            (None, Some(_)) if is_source => Ok(()),
            (None, Some(_)) => Err(Trouble::passing(
                "is not used until this client's own node has said which group it belongs to",
            )),
            (Some(_), None) => Err(Trouble::passing("does not know its group yet")),
            (Some(_), theirs) if theirs == self.first || theirs == self.identity => Ok(()),
            (Some(ours), Some(theirs)) => Err(Trouble::lasting(format!(
                "belongs to another group with the same number (identity {theirs:016x}, not {ours:016x})"
            ))),
        }
    }

    fn learn(&mut self, Report { identity, last, me, mut others }: Report) {
        others.push(me);
        (self.first, self.identity) = (self.first.or(identity), identity);
        (self.members, self.log_end) = (others, self.log_end.max(Some(last)));
    }

    const fn ask_again(&mut self) {
        self.round = self.round.wrapping_add(1);
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// The answer of the first of these members, each with its number, its incarnation and its address.
    pub(crate) fn answer<R, A>(
        identity: Option<u64>,
        members: &[(u64, u64, &str)],
    ) -> ReplyBody<R, A> {
        let mut members = members.iter().map(|(node, mark, address)| Listed {
            node: NodeId::new(*node),
            mark: Some(*mark),
            address: (*address).to_owned(),
        });
        let me = members.next().unwrap();
        Report { identity, last: Index::new(9), me, others: members.collect() }.answer(&[])
    }

    /// `Err(true)` if the node is of another group.
    fn admit(
        known: &KnownGroup,
        identity: Option<u64>,
        members: &[(u64, u64, &str)],
    ) -> Result<Admitted, bool> {
        known.admit(members[0].2, &answer::<(), ()>(identity, members)).map_err(|it| it.is_lasting)
    }

    #[test]
    fn a_node_is_used_if_it_has_the_identity_or_is_a_known_member() {
        let known = KnownGroup::default();
        assert_eq!(admit(&known, None, &[(1, 10, "a")]), Ok(Admitted::ForNow));
        assert_eq!(admit(&known, Some(7), &[(1, 10, "a"), (2, 20, "b")]), Ok(Admitted::Member));
        assert_eq!(admit(&known, Some(8), &[(2, 21, "b")]), Err(true), "it was restored");
        assert_eq!(admit(&known, None, &[(3, 30, "c")]), Err(false), "it may found another group");
        assert_eq!(known.admit("d", &ReplyBody::<(), ()>::Unknown), Ok(Admitted::Unchecked));
        assert_eq!(known.identity(), Some(7));

        assert_eq!(admit(&known, Some(5), &[(2, 20, "b")]), Ok(Admitted::Member), "a smaller one");
        assert_eq!(admit(&known, Some(5), &[(4, 40, "e")]), Ok(Admitted::Member));
        assert_eq!(admit(&known, Some(7), &[(1, 10, "a")]), Ok(Admitted::Member));

        assert_eq!(admit(&known, Some(6), &[(2, 22, "b"), (1, 11, "a")]), Err(true));
        let replaced = admit(&known, Some(6), &[(2, 22, "b"), (1, 10, "a")]);
        assert_eq!(replaced, Ok(Admitted::Member), "it has a member that the client knows");
    }

    #[test]
    fn only_the_own_node_says_which_group_is_meant() {
        let known = KnownGroup::default();
        known.learn_only_from("own");
        assert_eq!(admit(&known, Some(8), &[(2, 20, "b")]), Err(false));
        assert_eq!(admit(&known, Some(7), &[(1, 10, "own")]), Ok(Admitted::Member));
        assert_eq!(admit(&known, Some(8), &[(2, 20, "b")]), Err(true));
    }
}
