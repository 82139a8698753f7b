//! The handshake in a cluster that has a [map](crate::group::cluster::map). The membership says which data folder each node has, so
//! a node that joins or succeeds another one needs only a majority of the directory.
//!
//! | the other node | this node |
//! |---|---|
//! | has another identity, or either node has a mark for the other that this never had | logs that the other one is foreign, and believes nothing of it |
//! | has a newer membership that lists this node | takes that membership |
//! | has a newer one that does not | ends when most other nodes have one, or when it knows that it is leaving |
//! | has an empty data folder, and applies | asks the directory to admit it |

use super::Nodes;
use super::Solitude;
use super::frames::{Card, Claim, FOLLOWS, Listing, Said};
use crate::group::Stopped;
use crate::group::cluster::HAS_MOVED;
use crate::group::cluster::known::{Answer, FORMAT, Hello, Refusal};
use crate::group::cluster::map::change::{Application, Change};
use crate::group::cluster::map::membership::{MOST, Membership};
use crate::group::cluster::view::View;
use crate::group::cluster::wire::NODES;
use crate::server::Io;
use crate::server::dialer::Failure;
use crate::server::io::ConnectionId;
use crate::wire::frame::{self, Kind};
use quorate::id::{Incarnation, NodeId};

pub(super) const FOREIGN: &str =
    "it belongs to another cluster; stop it, or correct the address in the configuration file";
const FORKED: &str = "it knows a copy of this node's data folder, so it belongs to a copy of this cluster, or this folder is an older \
    copy; stop that node, or put the newest folder back";
const OTHER_COPY: &str = "the cluster knows another copy of its data folder, so it belongs to a copy of this cluster, or to the original \
    of this one; stop it";
const DISMISSED: &str = "it says that this node has left or was replaced; this node waits until most other nodes say so, because that \
    one may belong to another cluster";

impl Nodes {
    /// What this node adds to its hello to another one.
    pub(super) fn card(&self, view: &View, to: NodeId) -> Option<Card> {
        let claim = match view.membership() {
            Some(it) => {
                let mark = it.nodes.get(&to).map(|it| it.description.mark);
                Claim::Member { identity: it.identity, version: it.version, mark }
            }
            None if self.known.takes_part => return None,
            None if self.joins => Claim::Applicant { joins: true },
            // One other node may be a foreign one, so a founder gives up its own cluster only for most of them.
            None => {
                let (identity, founders) = *self.identities.get(&to)?;
                let count = self.identities.values().filter(|it| it.0 == identity).count();
                (count > founders / 2).then_some(Claim::Applicant { joins: false })?
            }
        };
        Some(Card { claim, description: view.description(), marks: view.marks() })
    }

    /// Sends the answer to a hello, with the membership if this node has one.
    pub(super) fn answer(&self, io: &mut Io, view: &View, id: ConnectionId, answer: Answer) {
        let Some(membership) = view.membership().cloned() else {
            return io.answer(id, NODES, &answer);
        };
        let own = (self.me, (self.life.start(), view.description().address));
        let moved = view.moved().map(|(node, said)| (node, said.clone())).chain([own]).collect();
        let said = Said::Listed(Box::new(Listing {
            from: self.me,
            marks: view.marks(),
            answer,
            membership,
            moved,
        }));
        io.answer(id, NODES, &Answer::Refused(Refusal::Format(FOLLOWS)));
        frame::encode(Kind::Reply, NODES, &said).into_iter().for_each(|it| io.reply(id, it));
    }

    /// Checks a hello, if either node has a membership or this one has none of its own to found.
    pub(super) fn check_listed(
        &mut self,
        io: &mut Io,
        view: &mut View,
        hello: &Hello,
        card: Option<Card>,
    ) -> Result<(), Refusal> {
        let unlisted = Refusal::Lost(self.life.incarnation);
        let is_other_copy =
            card.as_ref().is_some_and(|it| view.is_other_copy(hello.from, &it.marks));
        let (claim, description) = card.map(|it| (it.claim, it.description)).unzip();
        let description = description.unwrap_or_default();
        if hello.format != FORMAT {
            return Err(Refusal::Format(FORMAT));
        }
        if hello.to != self.me && hello.to != NodeId::ZERO {
            return Err(Refusal::OtherNode(self.me));
        }
        let Some(own) = view.membership() else {
            // The other node lists this very data folder, so the cluster has a membership for it.
            if matches!(claim, Some(Claim::Member { mark, .. }) if mark == Some(self.life.incarnation.number()))
            {
                let listed = view.addresses(hello.from).into_iter().next();
                self.search(io, vec![listed.unwrap_or(description.address)]);
            } else if matches!(claim, Some(Claim::Member { mark: Some(_), .. })) {
                self.refuse_to_found(io, hello.from, &description.address);
            }
            return Err(unlisted);
        };
        let is_listed = own
            .lists(hello.from, hello.life.incarnation)
            .is_some_and(|it| it.slot == hello.life.slot);
        match claim {
            Some(Claim::Member { identity, version, mark })
                if identity != own.identity
                    || is_other_copy
                    || mark.is_some_and(|it| view.has_forked(version, it)) =>
            {
                return Err(unlisted);
            }
            Some(Claim::Member { version, .. }) if !is_listed && version > own.version => {
                self.search(io, vec![description.address])
            }
            Some(Claim::Member { .. }) if is_listed => {
                view.hear(hello.from, (hello.life.start(), description.address))
            }
            Some(Claim::Applicant { joins }) if !is_listed => {
                let (node, incarnation, version) =
                    (hello.from, hello.life.incarnation, own.version);
                if objection(own, node, joins).is_none() {
                    view.wish(Change::Admit(Application {
                        node,
                        incarnation,
                        description,
                        joins,
                        version,
                    }));
                }
            }
            _ => {}
        }
        if is_listed { Ok(()) } else { Err(unlisted) }
    }

    /// A cluster lists this node with another data folder. The only founder then founds none in this run, also if that cluster falls silent.
    fn refuse_to_found(&mut self, io: &mut Io, by: NodeId, address: &str) {
        if let Solitude::Waits(_) = self.solitude {
            self.solitude = Solitude::IsKnown;
            let me = self.me;
            io.warn(format!(
                "this node founds no cluster, because node {by} at {address} knows another data folder of node {me}; if that is lost, \
                 start this node with --join {address}, and run `quorate node replace {me}`; otherwise stop that cluster, and restart this node"
            ));
        }
    }

    /// Takes the membership in the answer of another node, if this node may. Returns the answer if the handshake goes on.
    pub(super) fn read_listing(
        &mut self,
        view: &mut View,
        listing: Listing,
    ) -> Result<Answer, Failure> {
        let Listing { from, marks, answer, membership: theirs, moved } = listing;
        let refused = |why: &str| Err(Failure::Refused(why.to_owned()));
        let sender = theirs.nodes.get(&from).and_then(|it| it.incarnation);
        let own = theirs.lists(self.me, self.life.incarnation);
        let is_ours = match view.membership() {
            Some(it) => it.identity == theirs.identity,
            None => {
                own.is_some()
                    || self.known.takes_part
                        && self.known.nodes.get(&from).map(|it| it.incarnation) == sender
            }
        };
        if view.membership().is_none() && !self.known.takes_part && own.is_none() {
            let founders = theirs.present().filter(|it| view.others().contains(&it.0)).count();
            self.identities.extend(
                view.others().contains(&from).then_some((from, (theirs.identity, founders))),
            );
            return objection(&theirs, self.me, self.joins)
                .map_or(Err(Failure::SILENT), |why| refused(&why));
        }
        if !is_ours {
            return refused(FOREIGN);
        }
        if view.is_other_copy(from, &marks) {
            return refused(OTHER_COPY);
        }
        if own.is_none() && view.membership().is_some_and(|it| it.version >= theirs.version) {
            return Err(Failure::SILENT);
        }
        let Some(own) = own.filter(|it| !view.has_forked(theirs.version, it.description.mark))
        else {
            self.dismissed_by.extend(view.others().contains(&from).then_some(from));
            let is_confirmed = self.dismissed_by.len() > view.others().len() / 2;
            // One word is enough from the very data folder that this node knows, if this node is leaving or has no other partner left.
            // Partners that the other cluster lacks count only while this node reaches a majority: they may have been evicted too.
            let reaches_most = view.reached.len() >= view.nodes().len() / 2;
            let is_known =
                view.record(from).is_some_and(|it| marks.last() == Some(&it.description.mark));
            let is_needless = |it: &NodeId| {
                self.dismissed_by.contains(it)
                    || !(theirs.nodes.contains_key(it)
                        || reaches_most && view.reached.contains_key(it))
            };
            let is_expected = view.record(self.me).is_some_and(|it| it.leaves)
                || view.others().iter().all(is_needless);
            match own {
                Some(_) if is_confirmed => {
                    self.end = Some(Stopped::for_good(Refusal::Outdated.explain(self.me)))
                }
                Some(_) => return refused(FORKED),
                None if is_confirmed || is_known && is_expected => view.adopt(&theirs),
                None => return refused(DISMISSED),
            }
            return Err(Failure::SILENT);
        };
        self.dismissed_by.remove(&from);
        let is_admitted = view.membership().is_none() && own.since > 0;
        view.adopt(&theirs);
        // A replacement that was repeated can admit the same data folder again.
        if is_admitted || view.record(self.me).is_some_and(|it| it.slot != self.life.slot) {
            // Its failure detector needs the slot that it has got.
            self.end = Some(Stopped(HAS_MOVED.to_owned()));
            return Err(Failure::SILENT);
        }
        moved.into_iter().for_each(|(node, said)| view.hear(node, said));
        match answer {
            // The other node has not known as much as this one does.
            Answer::Refused(Refusal::Lost(_)) => Err(Failure::SILENT),
            answer => Ok(answer),
        }
    }

    /// Why the node with this data folder does not know the membership that this one has.
    pub(super) fn unlisted(view: &View, node: NodeId, incarnation: Incarnation) -> Failure {
        match view.record(node).and_then(|it| it.incarnation) {
            Some(known) if known != incarnation => {
                Failure::Refused(Refusal::Lost(known).explain(node))
            }
            _ => Failure::SILENT,
        }
    }
}

/// Why a cluster does not admit a node with an empty data folder.
fn objection(membership: &Membership, node: NodeId, joins: bool) -> Option<String> {
    match membership.nodes.get(&node) {
        Some(it) => it.incarnation.map(|it| Refusal::Lost(it).explain(node)),
        None if !joins => Some(format!(
            "its cluster has no node {node}; to join it, start this node with --join, or else correct the address in the configuration file"
        )),
        None => (membership.nodes.len() >= MOST).then(|| {
            format!("its cluster has {MOST} nodes, and no room for more; let one leave first")
        }),
    }
}
