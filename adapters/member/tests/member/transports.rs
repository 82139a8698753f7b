//! A transport of the user's own.

use crate::world::*;
use quorate::id::NodeId;
use quorate::limits::{Limits, MOST};
use quorate::member::{NotFounded, Output, Status};
use quorate::time::Span;
use quorate_member::{Applied, Event, Frames, Inbox, Peer, Serde, Transport};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, mpsc};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Address {
    group: u64,
    peer: Peer,
}

/// Carries the frames of all groups.
#[derive(Default)]
struct Network {
    inboxes: BTreeMap<Address, Inbox>,
    /// It sends and gets nothing.
    cut_off: Option<Peer>,
}

fn cut_off(network: &Arc<Mutex<Network>>, node: Option<u64>) {
    network.lock().unwrap().cut_off = node.map(NodeId::new).map(Peer::Node);
}

struct Plug {
    network: Arc<Mutex<Network>>,
    me: Address,
}

impl Plug {
    fn new(network: &Arc<Mutex<Network>>, group: u64, node: u64) -> Self {
        let me = Address { group, peer: Peer::Node(NodeId::new(node)) };
        Self { network: Arc::clone(network), me }
    }
}

impl Transport for Plug {
    fn start(&mut self, inbox: Inbox) -> io::Result<()> {
        self.network.lock().unwrap().inboxes.insert(self.me, inbox);
        Ok(())
    }

    fn send(&mut self, peer: Peer, frames: Frames) {
        let network = self.network.lock().unwrap();
        let inbox = network.inboxes.get(&Address { peer, ..self.me });
        let is_cut = network.cut_off.is_some_and(|it| it == peer || it == self.me.peer);
        if let Some(inbox) = inbox.filter(|_| !is_cut) {
            drop(inbox.deliver(self.me.peer, frames));
        }
    }
}

#[test]
fn two_groups_share_a_transport() {
    on_each_runtime(|runtime| {
        let network = Arc::default();
        let [first, second] = [1, 2].map(|number| {
            let mut group = Group::planned(runtime.clone(), 3);
            group.config = config(number, 3);
            for id in 1..=3 {
                let plug = Plug::new(&network, number, id);
                group.members.insert(id, group.builder(id).found(group.files(id), plug).unwrap());
            }
            group
        });
        add(first.at(1), 7);
        add(second.at(1), 8);
        assert_eq!(list(first.at(2)), [7]);
        assert_eq!(list(second.at(3)), [8]);
    });
}

#[test]
fn a_follower_has_no_gap_when_its_member_catches_up_by_a_snapshot() {
    on_each_runtime(|runtime| {
        let network = Arc::default();
        let mut group = Group::planned(runtime, 3);
        group.config = config(1, 3).with_limits(Limits {
            entries: 256,
            runs: 32,
            batch: 32,
            window: 64,
            ..MOST
        });
        for id in 1..=3 {
            let plug = Plug::new(&network, 1, id);
            group.members.insert(id, group.builder(id).found(group.files(id), plug).unwrap());
        }
        group.settle();
        let mut follower = group.at(3).follow();
        follower.next().wait().unwrap();
        cut_off(&network, Some(3));
        for _ in 0..20 {
            (1..50).for_each(|_| drop(group.at(1).propose(Serde(7))));
            add(group.at(1), 7);
        }
        cut_off(&network, None);
        let length = add(group.at(1), 8);
        let mut copy = Vec::new();
        let mut states = 0;
        while copy.len() < length {
            match follower.next().wait().unwrap() {
                Applied::Command(_, command) => copy.push(*command),
                Applied::State(_, state) => {
                    copy = state.0.0;
                    states += 1;
                }
                other => panic!("{other:?}"),
            }
        }
        assert!(states > 0);
        assert_eq!(copy, list(group.at(1)));
    });
}

/// Any call would wake a loop, so this test only listens.
#[test]
fn founders_try_again_when_the_network_comes_late() {
    on_each_runtime(|runtime| {
        let network = Arc::default();
        cut_off(&network, Some(2));
        let mut group = Group::planned(runtime, 2);
        group.config = config(1, 2).with_election_timeout(Span::millis(50));
        let all = [1, 2].map(|id| {
            let (sender, outputs) = mpsc::channel();
            let builder = group.builder(id).with_events(move |it| {
                if let Event::Member(output) = *it {
                    let _ = sender.send(output.clone());
                }
            });
            let plug = Plug::new(&network, 1, id);
            group.members.insert(id, builder.found(group.files(id), plug).unwrap());
            outputs
        });
        for outputs in &all {
            outputs.iter().find(|it| matches!(it, Output::Founded(Err(NotFounded::Silent(_)))));
        }
        cut_off(&network, None);
        for outputs in &all {
            outputs.iter().find(|it| *it == Output::Status(Status::Running)).unwrap();
        }
    });
}
