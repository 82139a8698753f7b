//! Handles the packets of other members.

use super::packet::Packet;
use super::{Effect, HybridMember};
use crate::group::council::{self, Heard, Understood};
use crate::group::hybrid::core::GroupHolder;
use crate::group::hybrid::rules::{Rules, is_critical};
use crate::group::raft::driver;
use crate::group::raft::member::Host;
use crate::service::Service;
use crate::service::size::is_refused_for_size;
use crate::wire::frame::{Kind, body_of};
use crate::wire::protocol::MemberMessage;
use quorate::__private::wiring::Wiring;
use quorate::codec::Codec;
use quorate::council::Work;
use quorate::group::Input;
use quorate::id::{Index, Slot};
use quorate::time::Now;

impl<S: Service<Command: Codec>, M: GroupHolder<S>, H: Host> HybridMember<S, M, H> {
    /// Handles a checked packet of the council, or a client's critical request.
    pub(crate) fn hear(
        &mut self,
        now: Now,
        from: Slot,
        heard: Heard<Rules<S>>,
        effects: &mut Vec<Effect<S::Command>>,
    ) {
        self.tell_held_back(now, from, effects);
        self.wiring.hear(from);
        let heard = match heard {
            Heard::Request(request) if !self.admits(&request) => return,
            Heard::Request(request) if council::reads_the_log(&request.signed.command) => {
                // Replies may be long, so a member cannot cause them by forwarding a read.
                if !self.others.contains(from) {
                    self.reads.push(now.mono, request);
                }
                return self.go_on(now, Vec::new(), effects);
            }
            // Its client sends it again.
            Heard::Request(it)
                if self.node.driver.awaits_first_version() && is_critical(&it.request.work) =>
            {
                return;
            }
            Heard::Request(it) if !self.others.contains(from) && self.lacks_room_for(&it) => return,
            other => other,
        };
        if let Heard::Request(it) = &heard {
            // The answer has the name that the request had in the council before, so no other request can take it for its own.
            let (client, sequence) = (it.request.client, it.request.sequence);
            let own = self.inherited.range((client, Index::ZERO)..=(client, Index::new(u64::MAX)));
            for (place, it) in own.filter(|it| it.1.reply.sequence == sequence) {
                self.accepted.insert(*place, it.clone());
                self.unchecked.push(*place);
            }
        }
        if let Heard::Request(request) = &heard
            && let Some(input) = Wiring::announce(&self.council.core, &request.request)
        {
            self.feed(now, input);
        }
        let mut all = Vec::new();
        self.council.hear(self.clock.at(now), from, heard, &mut all);
        self.go_on(now, all, effects);
    }

    /// Whether a client's new request has a critical command that may grow a state which is too large. This member then does not pass it
    /// to the council. It cannot tell the client that the request is void, because another member may have taken it.
    fn lacks_room_for(&self, it: &Understood<Rules<S>>) -> bool {
        let replica = self.group().replica();
        let Work::Command(decree) = &it.request.work else { return false };
        let is_refused = |it| is_refused_for_size(replica, it, S::shrinks(it));
        replica.is_too_large()
            && self.council.core.is_open((it.request.client, it.request.sequence))
            && decree.critical_commands().iter().any(is_refused)
    }

    /// The event for the node that the frame of a [`Packet::Log`] is.
    fn event_of(&self, from: Slot, frame: &[u8]) -> Option<driver::Event<S>> {
        let message = MemberMessage::of_frame(frame, self.group).ok().or_else(|| {
            let body = body_of(frame, Kind::Member, self.group).ok()?;
            MemberMessage::unreadable(body).filter(|_| S::IS_APPLICATION.0)
        })?;
        Some(driver::Event::Member(from, message))
    }

    /// As [`receive`](Self::receive), for the frame of a [`Packet::Log`].
    pub(crate) fn receive_log(
        &mut self,
        now: Now,
        from: Slot,
        frame: &[u8],
        effects: &mut Vec<Effect<S::Command>>,
    ) -> Option<driver::Event<S>> {
        self.tell_held_back(now, from, effects);
        self.event_of(from, frame)
    }

    /// Handles any other packet of a member. Returns the event for the node that it contains, if it does.
    pub(crate) fn receive(
        &mut self,
        now: Now,
        from: Slot,
        packet: Packet<S::Command>,
        effects: &mut Vec<Effect<S::Command>>,
    ) -> Option<driver::Event<S>> {
        if let Some(word) = packet.held_back() {
            self.feed(now, Input::HeldBack { from, word });
            self.go_on(now, Vec::new(), effects);
            return None;
        }
        self.tell_held_back(now, from, effects);
        match packet {
            Packet::Council(_) => {}
            Packet::Log(frame) => return self.event_of(from, &frame),
            Packet::Fetch(request) => self.feed(now, Input::Fetch { from, request }),
            Packet::Segment(segment, entries) => {
                self.feed(now, Input::Segment { from, segment, entries: &entries })
            }
            Packet::NeedState(checkpoint) => self.serve_state(now, from, checkpoint, effects),
            Packet::State(bytes) => self.hear_state(now, from, &bytes, effects),
        }
        self.go_on(now, Vec::new(), effects);
        None
    }
}
