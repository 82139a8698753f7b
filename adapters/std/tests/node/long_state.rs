//! A member of a group that tolerates lying members fetches a state that is too long for one frame.

use crate::clients::{client, connect};
use crate::hybrid::plan;
use quorate::limits::SERVER;
use quorate_host::group::hybrid::Packet;
use quorate_host::wire::frame;
use quorate_kit::PATIENCE;
use quorate_kit::shop::{Command, Shop};
use quorate_kit::sockets::{Nodes, clerk, shop};
use quorate_std::application::{self, Hosted};
use quorate_std::{Node, Role};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// A function that sets the size of the state by a critical command, and returns the size before.
fn resizer(nodes: &Nodes) -> impl Fn(usize) -> usize + use<> {
    let shop = connect::<Shop>(nodes, Role::Lease).within(3 * PATIENCE).signed_by(clerk()).unwrap();
    move |size| shop.propose(Command::Pad(size)).unwrap() as usize
}

/// Makes the log so long that the members take a snapshot at the next opening.
fn fill_a_quarter_of_the_log(nodes: &Nodes) {
    const CLIENTS: usize = 64;
    let send = || {
        let mut client = client::<Hosted<Shop>>(nodes);
        for _ in 0..SERVER.entries / 4 / CLIENTS {
            client.command(application::Command::Own(Command::Locate)).unwrap();
        }
    };
    thread::scope(|scope| (0..CLIENTS).for_each(|_| _ = scope.spawn(send)));
}

#[test]
fn a_state_that_is_too_long_for_a_frame_reaches_a_member_in_chunks() {
    let size = frame::MOST + 1;
    let sent = Arc::new(AtomicUsize::new(0));
    let mut nodes = Nodes::new(plan());
    for id in 1..=3 {
        let sent = Arc::clone(&sent);
        let count = move |to, packet| {
            if let Packet::State(bytes) = &packet {
                sent.fetch_add(bytes.len(), Ordering::Relaxed);
            }
            vec![(to, packet)]
        };
        let builder = shop(nodes.config(id)).lying_in_hybrid(Some(Box::new(count)));
        nodes.adopt(id, Node::run(builder).unwrap());
    }
    let resize = resizer(&nodes);
    fill_a_quarter_of_the_log(&nodes);
    assert_eq!(resize(size), 0);
    // The next opening certifies the snapshot.
    assert_eq!(resize(size), size);

    nodes.stop(3);
    nodes.start(4);
    // No epoch ends without the report of the new member.
    assert_eq!(resize(size), size);
    assert!(sent.load(Ordering::Relaxed) > size, "the member has caught up without the state");
}

/// One member misses so many epochs with a state of this size. Returns how long after its start the group can go on with it.
fn time_to_catch_up(epochs: u64, size: usize) -> Duration {
    let mut nodes = Nodes::new(plan()).started();
    let resize = resizer(&nodes);
    assert_eq!(resize(size), 0);
    nodes.stop(4);
    (0..epochs).for_each(|_| assert_eq!(resize(size), size));

    let began = Instant::now();
    nodes.start(4);
    nodes.stop(3);
    // No epoch ends without the report of the member that has returned.
    (0..2).for_each(|_| assert_eq!(resize(size), size));
    began.elapsed()
}

/// The log is shortened after at most 260 epochs.
#[test]
#[ignore = "takes several minutes"]
fn how_long_a_member_needs_to_catch_up() {
    for (epochs, size) in [(100, 1), (300, 20_000_000), (300, 200_000_000), (1_000, 1)] {
        println!("{epochs} epochs, {size} bytes: {:?}", time_to_catch_up(epochs, size));
    }
}
