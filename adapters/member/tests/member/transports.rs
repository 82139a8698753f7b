//! A transport of the user's own.

use crate::world::*;
use quorate::id::NodeId;
use quorate::member::{NotFounded, Output, Status};
use quorate::time::Span;
use quorate_member::{Event, Frames, Inbox, Peer, Transport};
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
    is_down: bool,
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
        if let Some(inbox) = inbox.filter(|_| !network.is_down) {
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

/// Any call would wake a loop, so this test only listens.
#[test]
fn founders_try_again_when_the_network_comes_late() {
    on_each_runtime(|runtime| {
        let network = Arc::new(Mutex::new(Network { is_down: true, ..Network::default() }));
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
        network.lock().unwrap().is_down = false;
        for outputs in &all {
            outputs.iter().find(|it| *it == Output::Status(Status::Running)).unwrap();
        }
    });
}
