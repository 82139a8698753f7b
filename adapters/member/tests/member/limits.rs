//! The limits of the queues. Those of the connections are in [`sockets`](crate::sockets).

use crate::world::*;
use quorate::id::NodeId;
use quorate::member::Status;
use quorate::time::Span;
use quorate_member::limits::{BACKLOG, CALLS, DELIVERIES, FOLLOWERS, FRAME, LAG};
use quorate_member::{
    Applied, Client, Error, Frames, Inbox, Peer, Pending, Runtime, Serde, Tcp, Transport,
};
use std::io;
use std::net::TcpListener;
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

/// Gives the test its inbox, and carries nothing.
struct Exposed(mpsc::Sender<Inbox>);

impl Transport for Exposed {
    fn start(&mut self, inbox: Inbox) -> io::Result<()> {
        self.0.send(inbox).map_err(io::Error::other)
    }

    fn send(&mut self, _: Peer, _: Frames) {}
}

/// A founder that waits for another one, and whose calls wait for minutes.
struct Lonely {
    member: Member,
    inbox: Inbox,
    group: Group,
}

impl Lonely {
    fn new(runtime: Runtime) -> Self {
        let mut group = Group::planned(runtime, 2);
        group.config = config(1, 2).with_election_timeout(Span::secs(60));
        let (sender, inboxes) = mpsc::channel();
        let member = group.builder(1).found(group.files(1), Exposed(sender)).unwrap();
        until("its files", || member.status().wait().unwrap().status == Status::Waiting);
        Self { member, inbox: inboxes.recv().unwrap(), group }
    }
}

#[test]
fn a_loop_that_is_held_takes_so_many_calls_and_deliveries() {
    on_each_runtime(|runtime| {
        let it = Lonely::new(runtime);
        let held = hold(&it.member);
        let deliver = || it.inbox.deliver(Peer::Client(1), Frames::default());
        let mut all = Vec::from_iter((1..CALLS).map(|_| it.member.inspect(|_| ())));
        // The end of a sync may have taken the last place.
        drop(it.member.status());
        all.extend((0..DELIVERIES).map(|_| deliver()));
        assert!(matches!(it.member.propose(Serde(7)).wait(), Err(Error::Busy)));
        assert!(matches!(deliver().wait(), Err(Error::Busy)));
        drop(held);
        all.into_iter().for_each(|it| it.wait().unwrap());
        it.member.shutdown().wait().unwrap();
        assert!(matches!(deliver().wait(), Err(Error::ShutDown)));
    });
}

/// Makes as many calls as may wait in a loop, and one more.
fn fill<T>(call: impl Fn() -> Pending<T>, let_loop_run: impl Fn()) -> Vec<Pending<T>> {
    let mut all = Vec::from_iter((1..CALLS).map(|_| call()));
    let_loop_run();
    all.push(call());
    assert!(matches!(call().wait(), Err(Error::Busy)));
    all
}

#[test]
fn so_many_calls_of_each_kind_wait_in_a_loop() {
    on_each_runtime(|runtime| {
        let it = Lonely::new(runtime);
        let let_loop_run = || until("room", || it.member.status().wait().is_ok());
        let proposals = fill(|| it.member.propose(Serde(7)), let_loop_run);
        let reads = fill(|| it.member.read(|_| ()), let_loop_run);
        it.member.shutdown().wait().unwrap();
        assert!(proposals.into_iter().all(|it| matches!(it.wait(), Err(Error::ShutDown))));
        assert!(reads.into_iter().all(|it| matches!(it.wait(), Err(Error::ShutDown))));

        let builder = Client::<State>::builder(&it.group.config).on(it.group.runtime.clone());
        let builder = builder.with_requests(1).with_timeout(Duration::from_secs(600));
        let (sender, _inboxes) = mpsc::channel();
        let client = builder.connect(Exposed(sender)).unwrap();
        let let_loop_run = || _ = client.propose_critical(Serde(7)).wait();
        let under_way = client.propose(Serde(7));
        let_loop_run();
        let requests = fill(|| client.propose(Serde(7)), let_loop_run);
        client.shutdown().wait().unwrap();
        assert!(matches!(under_way.wait(), Err(Error::Unknown)));
        assert!(requests.into_iter().all(|it| matches!(it.wait(), Err(Error::ShutDown))));
    });
}

#[test]
fn a_member_has_so_many_followers() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 1);
        let mut all = Vec::from_iter((0..FOLLOWERS).map(|_| group.at(1).follow()));
        all.iter_mut().for_each(|it| _ = it.next().wait().unwrap());
        fails_with(group.at(1).follow().next().wait(), "followers");
        all.pop();
        group.at(1).follow().next().wait().unwrap();
    });
}

#[test]
fn a_follower_that_lags_too_far_gets_the_state() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 1);
        let member = group.at(1);
        let mut late = member.follow();
        late.next().wait().unwrap();
        add(member, 7);
        let mut in_time = member.follow();
        in_time.next().wait().unwrap();
        for _ in 0..LAG / 2_048 {
            (1..2_048).for_each(|_| drop(member.propose(Serde(7))));
            add(member, 7);
        }
        member.status().wait().unwrap();
        for _ in 0..LAG {
            assert!(matches!(in_time.next().wait(), Ok(Applied::Command(..))));
            assert!(matches!(late.next().wait(), Ok(Applied::Command(..))));
        }
        let Ok(Applied::State(_, state)) = late.next().wait() else { panic!() };
        assert_eq!(state.0.0.len(), LAG + 1);
        add(member, 8);
        assert!(matches!(in_time.next().wait(), Ok(Applied::Command(_, Serde(8)))));
        assert!(matches!(late.next().wait(), Ok(Applied::Command(_, Serde(8)))));
    });
}

/// TCP through which the test sends.
struct Borrowed(Arc<Mutex<Tcp>>);

impl Transport for Borrowed {
    fn start(&mut self, inbox: Inbox) -> io::Result<()> {
        self.0.lock().unwrap().start(inbox)
    }

    fn send(&mut self, _: Peer, _: Frames) {}
}

#[test]
fn so_many_bytes_wait_for_a_peer_that_takes_none() {
    on_each_runtime(|runtime| {
        let deaf = TcpListener::bind("127.0.0.1:0").unwrap();
        let node = NodeId::new(1);
        let tcp = Arc::new(Mutex::new(Tcp::new([(node, deaf.local_addr().unwrap().to_string())])));
        let builder = Client::<State>::builder(&config(1, 1)).on(runtime);
        let client = builder.connect(Borrowed(Arc::clone(&tcp))).unwrap();
        let mut frames = Frames::default();
        frames.push(&vec![0; FRAME - 4]);
        let send = || tcp.lock().unwrap().send(Peer::Node(node), frames.clone());
        let is_congested = || client.warnings().iter().any(|it| it.contains("fast enough"));
        (0..BACKLOG / FRAME).for_each(|_| send());
        assert!(!is_congested());
        send();
        // On a slow machine, silence ends the connection first.
        assert!(!client.warnings().is_empty());
        until("congestion", || {
            send();
            is_congested()
        });
    });
}
