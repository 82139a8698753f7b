//! A follower forwards a request to join to its leader, and passes the reply back.
//!
//! The leader confirms at once that it has the request. An older program ignores the request, so a follower that gets no confirmation
//! names the leader to its client instead. The leader may get the request both ways: a node that asks twice gets the same slot.
//!
//! With TLS, the member that is asked checks that the certificate has the role `administer`. The leader relies on that check.

use super::{Body, Core, Driver, Io};
use crate::group::raft_member::Caller;
use crate::service::Service;
use crate::sorted::SortedMap;
use crate::wire::protocol::{Ask, ReplyBody};
use quorate::Refused;
use quorate::id::{Incarnation, Slot};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::time::{Instant, Now, Span};
use serde::{Deserialize, Serialize};

/// Begins every message. Older programs ignore bytes that begin like this.
pub(super) const MARK: &[u8] = b"request to join";
/// The most requests that wait for the leader. Further clients are sent to the leader.
const FORWARDED: usize = 32;
/// The longest wait for the confirmation, if the election timeout is longer. A client waits twice as long for one node.
const CONFIRMATION: Span = Span::millis(500);
/// The longest wait for the reply after that.
const REPLY: Span = Span::secs(5);
/// With a slot in its lowest byte, this stands for the connection on which that member's requests arrive. No host counts so far.
const MEMBER: u64 = 0xffff_fffe_ffff_ff00;

/// What a node asks for: its incarnation, its address, and the incarnation that it replaces.
type Join = (MemberId, Address, Option<Incarnation>);

/// A message between members. It may be lost.
#[derive(Serialize, Deserialize)]
enum Word<B> {
    Request { ticket: u64, join: Join },
    Confirmation { ticket: u64 },
    Reply { ticket: u64, body: B },
}

/// A client that waits for the leader.
#[derive(Debug)]
struct Waiting {
    from: Caller,
    leader: Slot,
    is_confirmed: bool,
    until: Instant,
}

/// The requests that this node has forwarded.
#[derive(Debug, Default)]
pub(super) struct Forwarded {
    count: u32,
    /// By their tickets. A ticket contains the boot number, so a reply to an earlier run reaches no client.
    waiting: SortedMap<u64, Waiting>,
}

impl Forwarded {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.waiting.values().map(|it| it.until).min()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

/// The member that has forwarded the requests of this connection, if it stands for one.
pub(super) fn forwarder(connection: u64) -> Option<Slot> {
    u8::try_from(connection ^ MEMBER).ok().map(Slot::new)
}

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Forwards a client's request, if another member leads. Returns whether it has. No request is forwarded twice.
    pub(super) fn forward(
        &mut self,
        now: Instant,
        from: Caller,
        join: Join,
        io: &mut impl Io,
    ) -> bool {
        let (raft, it) = (self.core.replica().raft(), &mut self.forwarded);
        let may = !raft.leads() && forwarder(from.0).is_none() && it.waiting.len() < FORWARDED;
        let Some(leader) = raft.leader().filter(|_| may) else { return false };
        it.count = it.count.wrapping_add(1);
        let ticket = (raft.config().boot << 32) | u64::from(it.count);
        let until = now.after(raft.config().election_timeout.min(CONFIRMATION));
        it.waiting.insert(ticket, Waiting { from, leader, is_confirmed: false, until });
        self.send_about_join(leader, &Word::Request { ticket, join }, io);
        true
    }

    /// Takes the bytes that follow the [`MARK`].
    pub(super) fn hear_of_join(&mut self, now: Now, from: Slot, bytes: &[u8], io: &mut impl Io) {
        let is_asked = |it: &Waiting| it.leader == from;
        match postcard::from_bytes::<Word<Body<S>>>(bytes) {
            Ok(Word::Request { ticket, join: (life, address, replaces) }) => {
                self.send_about_join(from, &Word::Confirmation { ticket }, io);
                let ask = Ask::Join { life, address, replaces };
                let caller = (MEMBER | u64::from(from.number()), ticket);
                if let Some(why) = self.refused_for_boards(&ask) {
                    return self.reply(caller, ReplyBody::Rejected(why.to_owned()), io);
                }
                self.begin_collected(now, io);
                self.answer(now, caller, ask, io);
            }
            Ok(Word::Confirmation { ticket }) => {
                if let Some(it) = self.forwarded.waiting.get_mut(&ticket).filter(|it| is_asked(it))
                {
                    (it.is_confirmed, it.until) = (true, now.mono.after(REPLY));
                }
            }
            Ok(Word::Reply { ticket, body }) => {
                if self.forwarded.waiting.get(&ticket).is_some_and(is_asked)
                    && let Some(it) = self.forwarded.waiting.remove(&ticket)
                {
                    self.reply(it.from, body, io);
                }
            }
            Err(_) => {}
        }
    }

    /// Ends the waits that are too long, and those for a member that leads no more.
    #[cold]
    pub(super) fn end_forwarded(&mut self, now: Instant, io: &mut impl Io) {
        let leader = self.core.replica().raft().leader();
        for (ticket, it) in std::mem::take(&mut self.forwarded.waiting) {
            if now < it.until && leader == Some(it.leader) {
                self.forwarded.waiting.insert(ticket, it);
            } else if it.is_confirmed {
                self.reply(it.from, ReplyBody::Unknown, io);
            } else {
                self.member(io).refuse(it.from, Refused::NotLeader { leader });
            }
        }
    }

    /// Sends a reply to the member that has forwarded the request.
    #[cold]
    pub(super) fn reply_through(&self, to: Slot, ticket: u64, body: Body<S>, io: &mut impl Io) {
        self.send_about_join(to, &Word::Reply { ticket, body }, io);
    }

    fn send_about_join(&self, to: Slot, word: &Word<Body<S>>, io: &mut impl Io) {
        if let Ok(bytes) = postcard::to_stdvec(word) {
            self.send_beside(to, &[MARK, &bytes].concat(), io);
        }
    }
}
