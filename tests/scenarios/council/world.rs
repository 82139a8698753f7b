//! Four members, whose packets arrive at once and in their order.

use super::host::{Desk, Echo, Mail, Order, Said, decode, hash};
use quorate::__private::certificates::{Attest, Checked};
use quorate::__private::council::{CouncilMember, Part, Payload, Sizes};
use quorate::council::{self, Council, Input};
use quorate::id::{Members, Slot};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{hlc, pbft};
use std::collections::VecDeque;
use std::sync::Arc;

const CLIENT: Slot = Slot::new(9);

pub(super) struct Node {
    pub(super) member: CouncilMember<Echo, (), Order>,
    pub(super) desk: Desk,
}

fn payload(bytes: &[u8]) -> Payload<'_, u64> {
    Payload { digest: hash(bytes), bytes, decoded: decode(bytes), is_signed: true }
}

fn checked<T>(it: T) -> Checked<T> {
    Attest::attest(it)
}

impl Node {
    fn new(slot: u8) -> Self {
        let me = Slot::new(slot);
        let mut pbft = pbft::Config::lan(me, Members::first(4), 1);
        pbft.slots = 8;
        pbft.interval = 4;
        let clock = hlc::Config { max_offset: pbft.max_offset, reserve: None };
        let config = council::Config { pbft, clock, epoch: 1, depth: 2 };
        let council = Council::new(config, Echo::default()).unwrap();
        let sizes = Sizes { payload: 1_000, part: 50_000, whole: 50_000 };
        let desk = Desk { me, outbox: VecDeque::new(), said: Vec::new() };
        Self { member: CouncilMember::new(council, sizes).unwrap(), desk }
    }

    pub(super) fn take(&mut self, now: Now, from: Slot, mail: Mail) {
        let Self { member, desk } = self;
        match mail {
            Mail::Message(it, bytes) => {
                member.on_message(now, &checked(it), bytes.as_deref().map(payload), desk);
            }
            Mail::ViewChange(it) => member.on_view_change(now, &Arc::new(checked(*it)), desk),
            Mail::NewView(it) => member.on_new_view(now, &Arc::new(checked(*it)), desk),
            Mail::Stable(it) => member.on_stable(now, checked(it), desk),
            Mail::Request(it) => member.on_request(now, from, it.checked(), desk),
            Mail::NeedPayload(it) => member.serve_payload(now, from, it, desk),
            Mail::Payload(it, bytes) => match Part::named(it) {
                Some(part) => member.on_part(now, from, part, &bytes, desk),
                None => member.on_payload(now, &payload(&bytes), desk),
            },
            Mail::NeedState(it) => member.serve_state(now, from, it, desk),
            Mail::State(it, bytes) => member.on_state(now, it, &bytes, desk),
            Mail::Detector(it) => member.on_detector_message(now, from, it, desk),
            Mail::Persisted(it) => _ = member.feed(now, Input::Persisted(it), desk),
            Mail::Stored(it) => _ = member.feed(now, Input::Stored(it), desk),
        }
    }
}

pub(super) struct World {
    pub(super) nodes: Vec<Node>,
    micros: u64,
    /// The members that neither send nor receive.
    pub(super) cut: Members,
    /// The members whose chunks are lost, unless they have no bytes.
    pub(super) withholding: Members,
}

impl World {
    pub(super) fn new() -> Self {
        let mut it = Self {
            nodes: (0..4).map(Node::new).collect(),
            micros: 1_000_000,
            cut: Members::NONE,
            withholding: Members::NONE,
        };
        let now = it.now();
        it.nodes.iter_mut().for_each(|it| it.member.begin(now, &mut it.desk));
        it.run(Span::secs(1));
        it
    }

    pub(super) fn now(&self) -> Now {
        let wall = Wall::from_micros(1_790_000_000_000_000 + self.micros);
        Now::both(Instant::from_micros(self.micros), wall)
    }

    pub(super) fn council(&self, at: usize) -> &Council<Echo> {
        self.nodes[at].member.council()
    }

    fn deliver(&mut self, from: Slot, to: Slot, mail: Mail) {
        if from != to && (self.cut.contains(from) || self.cut.contains(to)) {
            return;
        }
        if let Mail::Payload(it, bytes) = &mail
            && Part::named(*it).is_some()
            && bytes.len() > size_of::<u64>()
            && self.withholding.contains(from)
        {
            return;
        }
        let now = self.now();
        self.nodes[to.position()].take(now, from, mail);
    }

    /// Delivers the packets that wait, or else makes each member execute a position. Returns whether anything happened.
    fn take_turn(&mut self) -> bool {
        let mut all = Vec::new();
        for Node { desk, .. } in &mut self.nodes {
            all.extend(desk.outbox.drain(..).map(|(to, mail)| (desk.me, to, mail)));
        }
        let mut is_busy = !all.is_empty();
        all.into_iter().for_each(|(from, to, mail)| self.deliver(from, to, mail));
        let now = self.now();
        for node in self.nodes.iter_mut().filter(|it| it.member.council().has_more()) {
            node.member.tick(now, &mut node.desk);
            is_busy = true;
        }
        is_busy
    }

    pub(super) fn run(&mut self, time: Span) {
        for _ in 0..time.as_millis() / 10 {
            while self.take_turn() {}
            self.micros += 10_000;
            let now = self.now();
            self.nodes.iter_mut().for_each(|it| it.member.tick(now, &mut it.desk));
        }
        while self.take_turn() {}
    }

    /// Sends each of these requests to the first three members, and gives it a position of its own.
    pub(super) fn order(&mut self, client: u8, numbers: impl IntoIterator<Item = u8>) {
        for sequence in numbers {
            (0..3).for_each(|at| _ = self.ask(at, Order { client, sequence }));
            self.run(Span::millis(50));
        }
    }

    /// What a member says at once to a request.
    pub(super) fn ask(&mut self, at: usize, order: Order) -> Option<Said> {
        let now = self.now();
        let node = &mut self.nodes[at];
        node.desk.said.clear();
        node.take(now, CLIENT, Mail::Request(order));
        node.desk.said.pop()
    }
}
