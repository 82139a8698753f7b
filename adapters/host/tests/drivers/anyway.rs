//! Where a client sends a change that accepts an answer without a quorum.

use Node::{Alone, Cut, FollowsLast, Leader, Mute};
use quorate::id::{GroupId, NodeId};
use quorate::lease::{Command, Response, Table};
use quorate::replica;
use quorate::time::{Now, Span};
use quorate_host::client::session::{Asking, Failure, Heard, Next, SaidOf, Trouble, Work};
use quorate_host::service::lease::{Answer, Query};
use quorate_host::wire::degraded::{accepts, answered};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use std::time::Duration;

const GROUP: GroupId = GroupId::new(1);
const AGE: Span = Span::secs(3);

#[derive(Clone, Copy, PartialEq)]
enum Node {
    Leader,
    FollowsLast,
    Alone,
    /// It has no quorum, and never answers a change that it takes.
    Mute,
    /// Its cable is cut: an open connection takes bytes, and a new one is not made.
    Cut,
}

struct Client {
    asking: Asking<Table>,
    now: Now,
    connected: [bool; 3],
    /// The nodes that may have taken the last change.
    takers: Vec<u8>,
}

impl Client {
    fn new() -> Self {
        let nodes = ["a:1", "b:1", "c:1"].map(str::to_owned);
        let asking = Asking::new(&nodes, GROUP, Duration::from_secs(5)).unwrap();
        Self { asking, now: Now::mono(1), connected: [false; 3], takers: Vec::new() }
    }

    /// Sends a change after a pause. Returns the age of the answer, and how long that took.
    fn change(&mut self, pause: Span, nodes: [Node; 3]) -> (Result<Option<Span>, Failure>, Span) {
        self.now.mono = self.now.mono.after(pause);
        self.takers.clear();
        let began = self.now.mono;
        let mut next = self.asking.begin_anyway(self.now, &Work::Command(Command::Expire));
        loop {
            next = match next {
                Next::Done(said) => {
                    return (said.map(|_| self.asking.age()), self.now.mono.since(began));
                }
                Next::Send { node, frame } => self.send(node, nodes[usize::from(node)], &frame),
                Next::Hear { node } => self.wait(node),
            };
        }
    }

    fn wait(&mut self, node: u8) -> Next<SaidOf<Table>> {
        self.now.mono = self.asking.deadline();
        self.asking.hear(self.now, node, Heard::Nothing)
    }

    fn send(&mut self, at: u8, node: Node, mut frame: &[u8]) -> Next<SaidOf<Table>> {
        let is_connected = &mut self.connected[usize::from(at)];
        *is_connected = node != Node::Cut || *is_connected && !self.asking.needs_new_connection();
        if !*is_connected {
            self.now.mono = self.asking.connect_by(at);
            return self.asking.hear(self.now, at, Heard::NotReached(Trouble::silence()));
        }
        let Request::<Command, Query> { mut number, ask } =
            frame::read(&mut frame, &mut Vec::new(), Kind::Request, GROUP).unwrap();
        let is_change = matches!(ask, Ask::Submit(replica::Request::Command { .. }));
        let body: ReplyBody<Response, Answer> = match node {
            Node::Leader if !is_change => ReplyBody::Opened,
            Node::Leader if accepts(number) => ReplyBody::NoSession,
            Node::FollowsLast => {
                ReplyBody::NotLeader { leader: Some((NodeId::new(3), "c:1".to_owned())) }
            }
            Node::Alone | Node::Mute if !accepts(number) => ReplyBody::NotLeader { leader: None },
            Node::Cut | Node::Mute => {
                self.takers.extend(is_change.then_some(at));
                return self.wait(at);
            }
            Node::Leader | Node::Alone => {
                self.takers.push(at);
                number = if node == Node::Alone { answered(number, AGE) } else { number };
                ReplyBody::Done(Response::Released)
            }
        };
        self.asking.hear(self.now, at, Heard::Reply(Reply { number, body }))
    }
}

const WHOLE: [Node; 3] = [FollowsLast, FollowsLast, Leader];

#[test]
fn after_a_silent_split_the_nearest_node_answers_without_any_wait() {
    let mut client = Client::new();
    assert_eq!(client.change(Span::ZERO, WHOLE).0, Ok(None));
    for pause in [Span::secs(3), Span::ZERO, Span::secs(3)] {
        assert_eq!(client.change(pause, [Alone, Cut, Cut]), (Ok(Some(AGE)), Span::ZERO));
        assert_eq!(client.takers, [0]);
    }
    assert_eq!(client.change(Span::ZERO, WHOLE), (Ok(None), Span::ZERO));
    assert_eq!(client.takers, [2]);
}

#[test]
fn a_change_is_not_sent_into_a_connection_that_has_been_silent() {
    let mut client = Client::new();
    assert_eq!(client.change(Span::ZERO, WHOLE).0, Ok(None));
    let (outcome, took) = client.change(Span::secs(3), [Cut, Alone, Cut]);
    assert!(outcome == Ok(Some(AGE)) && took <= Span::millis(500), "{outcome:?}, {took:?}");
    assert_eq!(client.takers, [1]);
}

#[test]
fn a_change_that_one_node_may_have_taken_is_taken_by_no_other_without_a_quorum() {
    for (nodes, taker) in [([Alone, Alone, Cut], 2), ([Mute, Alone, Alone], 0)] {
        let mut client = Client::new();
        if taker == 2 {
            assert_eq!(client.change(Span::ZERO, WHOLE).0, Ok(None));
        }
        let (outcome, _) = client.change(Span::ZERO, nodes);
        assert!(matches!(outcome, Err(Failure::Unknown { .. })), "{outcome:?}");
        assert!(client.takers.iter().all(|it| *it == taker), "{:?}", client.takers);
    }
}

#[test]
fn a_timeout_of_its_own_counts_for_one_request() {
    let mut client = Client::new();
    client.asking.within(Duration::from_millis(40));
    assert_eq!(client.change(Span::ZERO, [Mute; 3]).1, Span::millis(40));
    assert_eq!(client.change(Span::ZERO, [Cut; 3]).1, Span::secs(5));
}
