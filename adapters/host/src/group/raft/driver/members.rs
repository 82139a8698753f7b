//! Keeps the roster and the address book up to date as nodes connect, join and leave.

use super::machine::Core;
use super::runtime::Io;
use super::{Body, Driver};
use crate::group::raft_member::{Caller, WaitsFor};
use crate::service::Service;
use crate::wire::address_book;
use crate::wire::protocol::ReplyBody;
use quorate::__private::gate;
use quorate::Refused;
use quorate::id::{Incarnation, NodeId, Slot};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::replica::Input;
use quorate::time::{Instant, Now, Span};

/// Begins the bytes with the host names of the members.
pub(super) const NAMES: &[u8] = b"the host names:";
/// They may be lost, so they are sent again, after pauses that double from the first of these to the second.
pub(super) const SOON: Span = Span::millis(500);
const SELDOM: Span = Span::secs(10);

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// If this node leads, records in the roster the identity and address that members gave when they
    /// connected: founders are not in the roster before, and other members may have moved. One entry at a
    /// time.
    pub(super) fn introduce(&mut self, now: Now, io: &mut impl Io) {
        let is_loopback = |address| address_book::socket_of(address).ip().is_loopback();
        let applied = self.core.replica().applied().entry.index;
        if !self.core.replica().raft().leads()
            || self.introduced.is_empty()
            || applied < self.introducing
        {
            return;
        }
        let roster = self.core.replica().roster();
        let is_done = |slot: Slot, (id, address): (MemberId, Address)| {
            let member = roster.member(slot);
            member.is_some_and(|member| {
                // A loopback address was given to a member on the same machine, and leads others nowhere.
                let is_worse = is_loopback(address)
                    && !is_loopback(member.address)
                    && member.address != Address::default();
                member.life != id || member.address == address || is_worse
            })
        };
        self.introduced.retain(|slot, said| !is_done(*slot, *said));
        let Some((&slot, &(id, address))) = self.introduced.first_key_value() else { return };
        let founder = roster.find(id).is_none().then_some(slot);
        let input = Input::Admit { life: id, address, founder, replaces: None };
        match self.step(now, input) {
            Ok(()) => {
                self.introducing = self.core.replica().raft().log().last().index;
                self.perform(io);
            }
            Err(Refused::Unfit(_) | Refused::Meaningless) => {
                self.introduced.remove(&slot);
            }
            Err(_) => {} // The next event tries again.
        }
    }

    /// Adds a member to the address book that joined with an entry that this node's log lacks.
    pub(crate) fn expect(&mut self, slot: Slot, entry: gate::Entry<String>, io: &mut impl Io) {
        if self.book.expect(slot, entry) {
            io.members(&self.book);
        }
    }

    /// Whether an incarnation of a node is this one, or has sent a message within the last two election timeouts.
    pub(super) fn is_heard(&self, now: Now, node: NodeId, incarnation: Incarnation) -> bool {
        let raft = self.core.replica().raft();
        let id = MemberId { node, incarnation };
        let Some((slot, _)) = self.core.replica().roster().find(id) else { return false };
        let heard = self.observer.heard(slot);
        let silence = raft.config().election_timeout.times(2);
        slot == raft.config().me || heard > Instant::ORIGIN && now.mono.since(heard) < silence
    }

    /// Registers a founder that is to leave but has never connected: only a node in the roster can be removed.
    /// The client asks again.
    pub(super) fn register_absent(&mut self, now: Now, node: NodeId, io: &mut impl Io) -> Body<S> {
        let mut members = self.book.page().members.iter();
        let found = members.find(|(_, entry)| entry.node == node);
        let found =
            found.map(|(slot, entry)| (*slot, entry.address.parse().map(address_book::address_of)));
        let Some((slot, address)) = found.filter(|(slot, _)| !self.introduced.contains_key(slot))
        else {
            return ReplyBody::Busy("the node has just connected; ask again".to_owned());
        };
        let id = MemberId { node, incarnation: gate::ABSENT };
        let address = address.unwrap_or_default();
        let input = Input::Admit { life: id, address, founder: Some(slot), replaces: None };
        match self.feed(now, input, io) {
            Ok(()) => ReplyBody::Busy("the group first registers the node; ask again".to_owned()),
            Err(refused) => self.member(io).refusal(refused),
        }
    }

    /// Asks the replica to change the roster. The client receives its reply once the change is applied. The commands that were
    /// collected must be submitted before.
    pub(super) fn change(
        &mut self,
        now: Now,
        input: Input<'_, S::Command>,
        waiter: (Caller, WaitsFor),
        io: &mut impl Io,
    ) {
        self.clients.submitting.push(waiter);
        if let Err(refused) = self.step(now, input) {
            return self.member(io).refuse_submitted(refused);
        }
        self.clients.submitted(now.mono, self.core.replica().raft().log().last().index);
        self.perform(io);
    }

    /// The reply to a node that has asked to join, once its entry is applied.
    pub(super) fn joined(&self, id: MemberId) -> Body<S> {
        let Some((slot, member)) = self.core.replica().roster().find(id) else {
            return ReplyBody::Busy("the node has no slot yet; ask again".to_owned());
        };
        let (applied, belong) = address_book::belonging(self.core.replica());
        let wanted = self.core.replica().roster_config().replication_factor;
        let timeout = self.core.replica().raft().config().election_timeout;
        ReplyBody::Seated {
            slot,
            since: member.since,
            founders: self.core.replica().raft().config().voters,
            replication_factor: wanted,
            heartbeat_timeout_ms: timeout.as_millis(),
            page: self.book.page_for_others(self.core.replica().roster(), applied, belong),
        }
    }

    /// Whether a node is known only from the configuration file, so that the roster has no entry to remove.
    pub(super) fn is_unregistered(&self, node: NodeId) -> bool {
        let mut members = self.book.page().members.values();
        self.core.replica().roster().latest(node).is_none()
            && members.any(|entry| entry.node == node)
    }

    /// Whether a node that was asked to leave has left. `None` if it is not known to have been asked.
    pub(super) fn departure(&self, id: MemberId) -> Option<Body<S>> {
        let Some((slot, member)) = self.core.replica().roster().find(id) else {
            return self.book.names.was_dismissed(id.node).then_some(ReplyBody::Left);
        };
        let (_, belong) = address_book::belonging(self.core.replica());
        let body = if belong.contains(slot) { ReplyBody::Leaving } else { ReplyBody::Left };
        member.leaves.then_some(body)
    }

    /// Updates the address book from the roster. If it changed, saves it and tells the runtime.
    pub(super) fn update_book(&mut self, log_has_changed: bool, io: &mut impl Io) {
        if self.book.follow(self.core.replica(), log_has_changed) {
            self.observer.members(&self.book);
            self.save_hints(io);
            io.members(&self.book);
            self.send_names(true, io);
        }
    }

    /// Tells the other members the host names that this one knows.
    pub(super) fn send_names(&mut self, is_news: bool, io: &mut impl Io) {
        let pause = if is_news { SOON } else { self.names_at.1.times(2).min(SELDOM) };
        self.names_at = (self.turn.after(pause), pause);
        let Some(names) = self.book.names.bytes() else { return };
        let bytes = [NAMES, &names].concat();
        self.book.others().for_each(|(to, _)| self.send_beside(to, &bytes, io));
    }

    pub(super) fn hear_names(&mut self, bytes: &[u8], io: &mut impl Io) {
        if self.book.learn_names(bytes) {
            self.update_book(true, io);
            self.save_hints(io);
            self.send_names(true, io);
        }
    }
}
