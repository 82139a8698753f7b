//! The nodes of a client: where they are, and whether they belong to [its group](KnownGroup).
//!
//! The host asks each node for its identity on a new connection, and waits for the answer before it sends a request. Later
//! questions travel in front of a request and cost no round trip. Their answers keep the addresses of the members current.

use super::{Admitted, Asking, Cause, Heard, KnownGroup, Trouble};
use crate::service::Service;
use crate::service::application::shape::Interface;
use crate::wire::diagnostics;
use crate::wire::protocol::ReplyBody;
use crate::wire::report::Report;
use quorate::id::{Members, NodeId};
use quorate::time::{Instant, Now};

/// What to do about nodes with another identity.
pub(super) const START_AGAIN: &str = "if the group was restored or made anew, treat the leases of this client as lost and \
     start it again; otherwise correct the addresses";

/// A node as the client knows it.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) address: String,
    /// The node's number, once this node or another has told it.
    pub(super) id: Option<NodeId>,
    /// What happened when it was last asked.
    pub(super) why: Cause,
    /// Whether it belongs to another group, so that asking again is useless.
    pub(super) is_misfit: bool,
    /// When it last replied. `None` if it has not replied to the last request that it was sent.
    pub(super) heard_at: Option<Instant>,
    /// Whether a hasty attempt to connect to it has taken too long.
    pub(super) is_slow: bool,
    /// Whether the host has failed to connect to it, or has lost the connection.
    is_unreached: bool,
    /// Whether it has ever accepted a connection.
    was_reached: bool,
    check: Check,
}

/// Whether a node has shown on its present connection that the client may use it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Check {
    Due,
    /// It was last asked in this round of the [`KnownGroup`].
    Passed(u64),
    /// It has another identity.
    Foreign,
    /// It would misread the request.
    OtherTypes,
}

impl Node {
    pub(super) fn new(address: String, id: Option<NodeId>) -> Self {
        Self {
            address,
            id,
            why: Cause::not_asked(),
            is_misfit: false,
            heard_at: None,
            is_slow: false,
            is_unreached: false,
            was_reached: false,
            check: Check::Due,
        }
    }

    /// Whether the client has tried its address, and never with success.
    pub(super) const fn is_hidden(&self) -> bool {
        self.is_unreached && !self.was_reached
    }

    /// Whether it ran another application when it was last asked.
    pub(super) fn has_other_types(&self) -> bool {
        self.check == Check::OtherTypes
    }

    /// Whether it had another identity when it was last asked.
    pub(super) fn is_foreign(&self) -> bool {
        self.is_misfit && self.check == Check::Foreign
    }
}

impl<S: Service> Asking<S> {
    /// Stays with the same group as the other clients that have this value.
    #[must_use]
    pub fn sharing(mut self, group: KnownGroup) -> Self {
        self.known_group = group;
        self
    }

    /// What this client knows of its group.
    #[must_use]
    pub const fn known_group(&self) -> &KnownGroup {
        &self.known_group
    }

    /// What it knows of the node that it has asked last, so that a host can prefetch that.
    pub(crate) fn last_node(&self) -> Option<&impl Sized> {
        self.nodes.get(usize::from(self.asked.0))
    }

    /// Records the number of a node that has accepted a new connection of this client.
    #[doc(hidden)]
    pub fn reached(&mut self, node: u8, id: NodeId) {
        if let Some(node) = self.nodes.get_mut(usize::from(node)) {
            (node.id, node.check) = (Some(id), Check::Due);
            (node.is_misfit, node.is_unreached) = (false, false);
            node.was_reached = true;
        }
    }

    /// Whether the host must ask a node under [`diagnostics::IDENTITY`] before it writes the frame of
    /// [`Next::Send`](super::Next::Send). It passes the answer to [`identified`](Self::identified).
    #[must_use]
    #[doc(hidden)]
    pub fn must_identify(&self, node: u8) -> bool {
        self.nodes.get(usize::from(node)).is_some_and(|it| !matches!(it.check, Check::Passed(..)))
    }

    /// Decides by that answer whether the frame may be written.
    ///
    /// # Errors
    /// [`Trouble`]. Close the connection, and report [`Heard::NotReached`].
    #[doc(hidden)]
    pub fn identified(
        &mut self,
        now: Now,
        node: u8,
        answer: &ReplyBody<S::Response, S::Answer>,
    ) -> Result<(), Trouble> {
        let Some(node) = self.nodes.get_mut(usize::from(node)) else { return Ok(()) };
        let told = Report::interface_in(answer).unwrap_or_default();
        let misfit = Interface::compare(&Interface::of_service::<S>(), &told);
        if let Some(why) = misfit.of(self.is_command) {
            node.check = Check::OtherTypes;
            return Err(Trouble::lasting(why.to_owned()));
        }
        let admitted = self.known_group.admit(&node.address, answer);
        node.check = match (&admitted, node.check) {
            (Err(trouble), _) if trouble.is_lasting => Check::Foreign,
            (Err(_) | Ok(Admitted::ForNow), _) => Check::Due,
            // The next request may be of the other sort.
            (Ok(_), _) if !misfit.is_none() => Check::Due,
            (Ok(_), passed @ Check::Passed(..)) => passed,
            (Ok(_), _) => Check::Passed(self.round),
        };
        if admitted.is_ok() {
            self.known_group.note_answer(now.mono);
        }
        admitted.map(drop)
    }

    /// Puts the question for the identity in front of a frame, if the node has not been asked in this round, or the last answer is old.
    pub(super) fn with_question(&mut self, now: Now, node: u8, frame: Vec<u8>) -> Vec<u8> {
        self.round = self.known_group.round();
        let Some(node) = self.nodes.get_mut(usize::from(node)) else { return frame };
        if let Check::Passed(round) = node.check
            && (round != self.round || self.known_group.take_refresh(now.mono))
            && let Ok(question) = diagnostics::request_under(diagnostics::IDENTITY, self.group)
        {
            node.check = Check::Passed(self.round);
            return [question, frame].concat();
        }
        frame
    }

    /// Records whether a node has replied. If it has not, the members at other addresses are asked too.
    pub(super) fn note_presence<T>(&mut self, now: Now, place: u8, heard: &Heard<T>) {
        let Some(node) = self.nodes.get_mut(usize::from(place)) else { return };
        match heard {
            Heard::Reply(_) => node.heard_at = Some(now.mono),
            Heard::NotReached(_) | Heard::Lost(_) => {
                (node.heard_at, node.is_unreached) = (None, true);
            }
            Heard::Nothing => {}
        }
        if node.heard_at.is_none() {
            for (id, address) in self.known_group.members() {
                self.place_of(id, address, place);
            }
        }
    }

    /// The place of a member that the node at the place `by` has led to. Adds its address if that is unknown. A node may be known
    /// under several addresses, so the number decides while the node replies.
    pub(super) fn place_of(&mut self, id: NodeId, address: String, by: u8) -> Option<u8> {
        let by_id = self.nodes.iter().position(|it| it.id == Some(id) && it.heard_at.is_some());
        if let Some(place) = by_id.or(self.nodes.iter().position(|it| it.address == address)) {
            return u8::try_from(place).ok();
        }
        let new = Node::new(address, Some(id));
        let members = self.known_group.members();
        let is_past = |(node, place): &(&mut Node, u8)| {
            node.is_unreached
                && ![by, self.asked.0].contains(place)
                && members.iter().all(|(_, address)| *address != node.address)
        };
        // Addresses of the past make room. Those that were given stay.
        if let Some((past, place)) = self.nodes.iter_mut().zip(0..).skip(self.given).find(is_past) {
            *past = new;
            self.note_hope(place, true);
            return Some(place);
        }
        let place =
            u8::try_from(self.nodes.len()).ok().filter(|it| usize::from(*it) < Members::MOST)?;
        self.nodes.push(new);
        Some(place)
    }
}

#[cfg(test)]
mod tests {
    use super::super::known_group::tests::answer;
    use super::super::{Failure, Next, Work};
    use super::*;
    use crate::service::lease::{Answer, Query};
    use crate::wire::frame::{self, Kind};
    use crate::wire::protocol::{Reply, Request};
    use quorate::id::GroupId;
    use quorate::lease::{Command, Table};
    use quorate::time::Span;
    use std::time::Duration;

    const GROUP: GroupId = GroupId::new(1);

    /// The identity of a group of one, its incarnation, and the address of the next member.
    type Site<'a> = (u64, u64, &'a str);

    /// Reads at a time from the one node that runs, at `address`. Connections stay open while `is_connected`.
    fn read(
        asking: &mut Asking<Table>,
        mut now: Now,
        (address, is_connected): (&str, bool),
        (identity, mark, next): Site<'_>,
    ) -> Result<(), Failure> {
        let report =
            || answer(Some(identity), &[(mark, mark, address), (mark + 1, mark + 1, next)]);
        let mut step = asking.begin(now, &Work::Query(Query::List { prefix: String::new() }));
        loop {
            let (node, heard) = match step {
                Next::Done(outcome) => return outcome.map(drop),
                Next::Hear { node } => {
                    now.mono = asking.deadline();
                    (node, Heard::Nothing)
                }
                Next::Send { node, .. } if asking.address(node) != address => {
                    (node, Heard::NotReached(Trouble::silence()))
                }
                Next::Send { node, frame } => {
                    if !is_connected {
                        asking.reached(node, NodeId::new(mark));
                    }
                    let checked = match asking.must_identify(node) {
                        true => asking.identified(now, node, &report()),
                        false => Ok(()),
                    };
                    let (mut bytes, mut buffer) = (&frame[..], Vec::new());
                    let mut number = || {
                        let read = frame::read(&mut bytes, &mut buffer, Kind::Request, GROUP);
                        read.map(|it: Request<Command, Query>| it.number).unwrap()
                    };
                    let mut asked = number();
                    if asked == diagnostics::IDENTITY {
                        let reply = Reply { number: asked, body: report() };
                        asking.hear(now, node, Heard::Reply(reply));
                        asked = number();
                    }
                    let body = ReplyBody::Answer(Answer::Leases(Vec::new()));
                    let reply = Heard::Reply(Reply { number: asked, body });
                    (node, checked.map_or_else(Heard::NotReached, |()| reply))
                }
            };
            step = asking.hear(now, node, heard);
        }
    }

    fn client() -> Asking<Table> {
        Asking::new(&["0".to_owned()], GROUP, Duration::from_secs(5)).unwrap()
    }

    #[test]
    fn a_client_follows_a_group_through_more_addresses_than_it_can_hold() {
        let (mut asking, mut now) = (client(), Now::mono(1));
        for node in 0..3 * Members::MOST as u64 {
            let (here, next) = (node.to_string(), (node + 1).to_string());
            now.mono = now.mono.after(Span::secs(60));
            assert_eq!(read(&mut asking, now, (&here, false), (7, node, "gone")), Ok(()), "{node}");
            // The next member joins while the connection is open.
            now.mono = now.mono.after(Span::secs(60));
            assert_eq!(read(&mut asking, now, (&here, true), (7, node, &next)), Ok(()));
        }
        assert!(asking.addresses().count() < 5, "{asking:?}");
    }

    #[test]
    fn one_session_asks_about_the_members_for_all_that_share_its_group() {
        let known = KnownGroup::default();
        let mut sessions = [(); 3].map(|()| client().sharing(known.clone()));
        let start = Now::mono(1);
        for it in &mut sessions {
            assert_eq!(read(it, start, ("0", false), (7, 1, "1")), Ok(()));
        }
        let mut questions_after = |seconds| {
            let now = Now { mono: start.mono.after(Span::secs(seconds)), ..start };
            let frames = sessions.iter_mut().map(|it| it.with_question(now, 0, Vec::new()));
            frames.filter(|it| !it.is_empty()).count()
        };
        assert_eq!([4, 5, 9, 60].map(&mut questions_after), [0, 1, 0, 1]);
        known.ask_again();
        assert_eq!([60, 61].map(questions_after), [3, 0]);
    }

    #[test]
    fn a_client_of_a_restored_group_says_what_to_do() {
        let (mut asking, now) = (client(), Now::mono(1));
        assert_eq!(read(&mut asking, now, ("0", false), (7, 1, "0")), Ok(()));
        let Err(Failure::Refused(why)) = read(&mut asking, now, ("0", false), (8, 5, "0")) else {
            panic!("it was used");
        };
        assert!(why.contains("another group") && why.ends_with(START_AGAIN), "{why}");
    }
}
