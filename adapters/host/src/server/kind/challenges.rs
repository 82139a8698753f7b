//! Asks the [pending](quorate::group::Charter::pending) nodes of a hybrid group, one after the other, to sign a random number. It asks at
//! the listed address, so a node that the members cannot reach stays pending too.

use crate::group::hybrid::waiting::Waiting;
use crate::server::Io;
use crate::server::dialer::{Attempt, Failure, Greeting, LinkId, Target, Verdict};
use crate::server::handshake::signed::Nonces;
use crate::tls::any_node;
use crate::wire::diagnostics::{CHALLENGES, named_in, request_under};
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::{Hello, Reply, Welcome};
use quorate::group::Seat;
use quorate::id::GroupId;
use quorate::time::{Instant, Span};

/// The pause between two questions.
const BETWEEN: Span = Span::millis(250);
/// How long a node has for an answer.
const WITHIN: Span = Span::secs(2);

enum Stage {
    /// No node is awaited.
    Idle,
    Pauses(Instant),
    /// The node of this seat is asked. It has the challenge once it has greeted.
    Asks(Box<Seat>, Option<u64>),
}

pub(in crate::server) struct Challenges {
    group: GroupId,
    nonces: Nonces,
    stage: Stage,
    /// How many questions have begun.
    turns: usize,
    proved: Option<(Seat, Waiting)>,
}

impl Challenges {
    /// `secret` must be random.
    pub(in crate::server) fn new(group: GroupId, secret: [u64; 4]) -> Self {
        Self { group, nonces: Nonces::new(secret), stage: Stage::Idle, turns: 0, proved: None }
    }

    pub(super) const fn deadline(&self) -> Option<Instant> {
        if let Stage::Pauses(until) = self.stage { Some(until) } else { None }
    }

    /// A node that has shown the key of its seat, and what it has said.
    pub(super) const fn take_proved(&mut self) -> Option<(Seat, Waiting)> {
        self.proved.take()
    }

    /// Asks the next of these nodes, if that is due.
    pub(super) fn follow(&mut self, io: &mut Io, awaited: &[Seat]) {
        if matches!(self.stage, Stage::Asks(..))
            || self.deadline().is_some_and(|at| io.now.mono < at)
        {
            return;
        }
        let Some(seat) = self.turns.checked_rem(awaited.len()).and_then(|it| awaited.get(it))
        else {
            self.stage = Stage::Idle;
            return;
        };
        let [address, _] = seat.addresses().map(str::to_owned);
        let group = self.group;
        let target =
            Target { address, name: any_node(group), group, patience: WITHIN, pause: BETWEEN };
        io.open_link(LinkId::Pending, target);
        (self.stage, self.turns) =
            (Stage::Asks(Box::new(seat.clone()), None), self.turns.wrapping_add(1));
    }

    pub(super) fn greet(
        &mut self,
        io: &mut Io,
        attempt: Attempt,
        greeting: Greeting<'_>,
    ) -> Verdict {
        let Stage::Asks(seat, challenge) = &mut self.stage else { return Verdict::End };
        match (greeting, *challenge) {
            (Greeting::Opened(_), _) => {
                *challenge = None;
                io.answer(attempt.connection, self.group, &Hello::Client);
                Verdict::Await(Kind::Hello)
            }
            (Greeting::Frame(body), None)
                if matches!(frame::decode(body), Ok(Welcome::Here { .. })) =>
            {
                let number = CHALLENGES.start | self.nonces.of(attempt.connection) >> 2;
                *challenge = Some(number);
                request_under(number, self.group)
                    .into_iter()
                    .for_each(|it| io.reply(attempt.connection, it));
                Verdict::Await(Kind::Reply)
            }
            (Greeting::Frame(body), Some(number)) => {
                let answer =
                    frame::decode::<Reply<(), ()>>(body).ok().and_then(|it| named_in(it.body));
                let said = answer.and_then(|it| Waiting::proved_by(&it, seat, self.group, number));
                self.proved = said.map(|it| (Seat::clone(seat), it));
                self.stage = Stage::Pauses(io.now.mono.after(BETWEEN));
                Verdict::End
            }
            _ => Verdict::Next(Failure::SILENT),
        }
    }

    /// The node that was asked has not answered.
    pub(super) fn miss(&mut self, io: &mut Io) {
        io.close_link(LinkId::Pending);
        self.stage = Stage::Pauses(io.now.mono.after(BETWEEN));
    }
}
