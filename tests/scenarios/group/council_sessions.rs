//! What a real council keeps of a client: the timer of its request, and the session of a seat.

use super::states::Size;
use super::world::{SMALL, Sip, World};
use quorate::council::{Config, Council, Input, Output, Request, Work};
use quorate::group::{Charter, Decree, OPERATOR, Seat, Seats, client_of, lister_of};
use quorate::id::{ClientId, Digest, Members, NodeId, Slot};
use quorate::pbft::{self, Message, Phase, Verified};
use quorate::rules::RulesNumber;
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine, hlc};
use std::collections::VecDeque;
use std::ops::Range;

/// Four correct members in their first view. Each batch has one request, whose digest is its place in `requests`.
struct Councils {
    members: Vec<Council<Charter<u64, Sip>>>,
    requests: Vec<Request<Decree<u64>>>,
    flights: VecDeque<(usize, pbft::Output)>,
    now: Instant,
}

impl Councils {
    fn new(rules: RulesNumber) -> Self {
        let member = |slot| {
            let pbft = pbft::Config::lan(slot, Members::first(4), 1);
            let clock = hlc::Config { max_offset: pbft.max_offset, reserve: None };
            let charter = Charter::with_rules(Members::first(4), &SMALL, rules);
            Council::new(Config { pbft, clock, epoch: 0, depth: 2 }, charter).unwrap()
        };
        let members = Members::first(4).iter().map(member).collect();
        let mut it =
            Self { members, requests: Vec::new(), flights: VecDeque::new(), now: Instant::ORIGIN };
        it.tick_after(Span::secs(1));
        it.deliver();
        it
    }

    fn tick_after(&mut self, span: Span) {
        self.now = self.now.after(span);
        (0..4).for_each(|at| self.step(at, Input::Tick));
    }

    fn ask(
        &mut self,
        members: Range<usize>,
        client: ClientId,
        sequence: u64,
        work: Work<Decree<u64>>,
    ) {
        let request = Request { client, sequence, work };
        self.requests.push(request.clone());
        let digest = Digest::new([self.requests.len() as u8; 32]);
        members.for_each(|at| self.step(at, Input::Request { digest, request: &request }));
    }

    fn batch(&self, digest: Digest) -> [Request<Decree<u64>>; 1] {
        [self.requests[usize::from(digest.bytes()[0]) - 1].clone()]
    }

    fn step(&mut self, at: usize, input: Input<'_, Decree<u64>>) {
        let wall = Wall::from_micros(1_766_000_000_000_000 + self.now.as_micros());
        let mut out = Vec::new();
        self.members[at].step(Now::both(self.now, wall), input, &mut out).unwrap();
        for output in out {
            match output {
                Output::Pbft(pbft::Output::Persist { receipt, .. }) => {
                    self.step(at, Input::Persisted(receipt))
                }
                Output::Pbft(it) => self.flights.push_back((at, it)),
                _ => {}
            }
        }
        let next = self.members[at].to_propose().next().map(|it| it.1.clone());
        if let Some(place) = self.requests.iter().position(|it| Some(it) == next.as_ref()) {
            let digest = Digest::new([place as u8 + 1; 32]);
            self.step(at, Input::Propose { digest, requests: &self.batch(digest) });
        }
    }

    fn deliver(&mut self) {
        while let Some((from, output)) = self.flights.pop_front() {
            match output {
                pbft::Output::Forward { request: digest, to } => {
                    let [request] = &self.batch(digest);
                    self.step(to.position(), Input::Request { digest, request });
                }
                pbft::Output::Send { to, message } => {
                    let batch = match message {
                        Message::Vote(it) if it.phase == Phase::Prepare && !it.value.is_null() => {
                            Some(self.batch(it.value.digest))
                        }
                        _ => None,
                    };
                    for to in to.iter() {
                        let message = Verified::attest(Slot::new(from as u8), message);
                        let payload = batch.as_ref().map(|it| &it[..]);
                        self.step(to.position(), Input::Message { message, payload });
                    }
                }
                _ => {}
            }
        }
    }

    fn last_of(&self, client: ClientId) -> Option<u64> {
        self.members[1].answer(client).map(|it| it.sequence)
    }
}

/// The client does not reach the primary, and asks anew while its first request is being forwarded.
#[test]
fn a_primary_is_not_replaced_for_a_request_that_nobody_has_sent_it() {
    let (mut councils, client) = (Councils::new(RulesNumber::NEWEST), ClientId::new(1));
    let (view, timeout) =
        (councils.members[1].pbft().view(), councils.members[1].pbft().config().timeout);
    councils.ask(1..4, client, 1, Work::Read);
    councils.tick_after(timeout);
    councils.ask(1..4, client, 2, Work::Read);
    councils.deliver();
    assert!(councils.last_of(client).is_some(), "the primary orders what it gets");
    for _ in 0..2 {
        councils.tick_after(timeout);
        councils.deliver();
    }
    assert_eq!((councils.members[1].pbft().view(), councils.last_of(client)), (view, Some(2)));
}

#[test]
fn a_new_member_inherits_no_session_with_rules_7_and_older_rules_forget_none() {
    for (rules, kept) in [(6, Some(u64::MAX)), (7, None)] {
        let mut councils = Councils::new(RulesNumber::new(rules).unwrap());
        let clients = [client_of(Slot::new(4)), lister_of(Slot::new(4)), lister_of(Slot::new(3))];
        for client in clients {
            councils.ask(0..4, client, u64::MAX, Work::Read);
            councils.deliver();
        }
        let mut seats = Seats::new();
        for id in 1..=5_u8 {
            seats.push(Seat::new(NodeId::new(id.into()), [id; 32], ["", ""]).unwrap()).unwrap();
        }
        let change = Decree::Seat { generation: 0, members: Members::first(5), seats };
        // These members make the reports.
        let mut world = World::new(SMALL, Size::default).electing();
        world.is_ordering = false;
        world.order(OPERATOR, &change);
        world.run(100);
        for (client, sequence, decree) in [(OPERATOR, 1, change)].into_iter().chain(world.waiting) {
            if !councils.members[1].has_ended() {
                councils.ask(0..4, client, sequence, Work::Command(decree));
                councils.deliver();
            }
        }
        assert!(councils.members[1].has_ended());
        assert_eq!(clients.map(|it| councils.last_of(it)), [kept, kept, Some(u64::MAX)]);
    }
}
