//! The common beginning of all paths: the election of the first leaders of epoch 0.

use super::Shape;
use super::member::{CLIENT, Effects, Envelope, MEMBERS, Member};
use quorate::Machine as _;
use quorate::group::Input;
use quorate::id::Slot;
use quorate::replica::{self, Request};
use quorate::rules::RulesNumber;
use quorate::time::Instant;

/// A group at one point in time.
struct Beginning {
    members: Vec<Member>,
    now: Instant,
}

/// The members when the search begins, and the messages in flight.
pub(super) fn begin(shape: &Shape, rules: RulesNumber) -> (Vec<Member>, Vec<Envelope>) {
    let members = (0..MEMBERS).map(|at| Member::new(Slot::new(at as u8), rules)).collect();
    let mut group = Beginning { members, now: Instant::ORIGIN };
    let messages = group.expire_timer(0);
    group.deliver_all(messages);
    let messages = group.submit(0, Request::Open { client: CLIENT });
    group.deliver_all(messages);
    if !shape.has_second_leader {
        return (group.end(), Vec::new());
    }
    let (client, sequence, command) = (CLIENT, 1, 1);
    let mut in_flight = group.submit(0, Request::Command { client, sequence, command });
    // The first leader hears nothing of the election of the second one.
    let mut messages = group.expire_timer(3);
    while !group.members[3].raft().leads() {
        messages.retain(|it| it.to != Slot::new(0));
        messages = group.deliver(messages);
    }
    in_flight.extend(messages);
    (group.end(), in_flight)
}

impl Beginning {
    fn expire_timer(&mut self, at: usize) -> Vec<Envelope> {
        let member = &mut self.members[at];
        self.now = self.now.max(member.raft().deadline().expect("it has a timer"));
        member.begin(self.now, Input::Tick)
    }

    fn submit(&mut self, at: usize, request: Request<u64>) -> Vec<Envelope> {
        let requests = &[request];
        let input = Input::Replica(replica::Input::Submit { requests });
        self.members[at].begin(self.now, input)
    }

    /// Delivers messages, and returns the answers.
    fn deliver(&mut self, messages: Vec<Envelope>) -> Vec<Envelope> {
        let receive = |it: Envelope| self.members[it.to.position()].begin(self.now, it.input());
        messages.into_iter().flat_map(receive).collect()
    }

    fn end(mut self) -> Vec<Member> {
        let mut effects = Effects::default();
        self.members.iter_mut().for_each(|it| it.let_time_pass(&mut effects));
        assert_eq!(effects, Effects::default(), "time alone has no effects");
        self.members
    }

    fn deliver_all(&mut self, mut messages: Vec<Envelope>) {
        while !messages.is_empty() {
            messages = self.deliver(messages);
        }
    }
}
