//! How many bytes wait for another member, before its link is open and while it does not read.

use quorate::StateMachine;
use quorate::id::{Members, Slot};
use quorate_host::group::hybrid;
use quorate_host::wire::frame::{self, Kind};
use quorate_kit::Kind::Hybrid;
use quorate_kit::simulated::programs::Both;
use quorate_kit::simulated::{Elsewhere, End, GROUP, World, programs};
use std::sync::mpsc::{Sender, channel};

type Packet = hybrid::Packet<<Both as StateMachine>::Command>;

const MIB: usize = 1 << 20;

/// A node that sends the packets of the test to node 2, in the place of its own.
struct Link {
    world: World,
    packets: Sender<Packet>,
    end: End,
}

/// The bytes for a packet whose frame has this length.
fn filling(length: usize) -> Vec<u8> {
    let of_length = postcard::to_stdvec(&(length - 25)).unwrap().len();
    vec![0; length - 21 - of_length]
}

fn message(length: usize) -> Packet {
    Packet::Log(filling(length))
}

fn bulk(length: usize) -> Packet {
    Packet::State(filling(length))
}

impl Link {
    /// It waits for the nonce.
    fn greeting() -> Self {
        let mut world = World::of(Hybrid, [], Elsewhere::Answers);
        let (packets, queue) = channel();
        let to = Members::only(Slot::new(1));
        let rewriter = Box::new(move |_, _| queue.try_iter().map(|it| (to, it)).collect());
        world.start_built(1, |config| {
            programs::tolerating_liars(config).lying_in_hybrid(Some(rewriter))
        });
        world.settle();
        Self { end: world.answer(7_102), world, packets }
    }

    fn open() -> Self {
        let mut it = Self::greeting();
        it.accept();
        it.end.allow(Some(0));
        it
    }

    fn accept(&mut self) {
        self.end.send(Kind::Hello, GROUP, &7_u64);
        self.world.settle();
        self.end.frame().expect("the hello");
    }

    /// A new member asks the others at least every 500 ms whether it may take part.
    fn send(&mut self, packets: impl IntoIterator<Item = Packet>) {
        packets.into_iter().for_each(|it| self.packets.send(it).unwrap());
        self.world.pass(500);
    }

    /// Reads all that waits, and returns the lengths of the frames. Then it reads no more.
    fn read(&mut self) -> Vec<usize> {
        self.end.allow(None);
        self.world.settle();
        self.end.allow(Some(0));
        let (bytes, mut at) = (self.end.arrived(), 0);
        Vec::from_iter(std::iter::from_fn(|| {
            let length = u32::from_le_bytes(*bytes[at..].first_chunk()?) as usize + 20;
            at += length;
            Some(length)
        }))
    }
}

#[test]
fn a_link_keeps_32_mib_of_messages_and_no_bulk_data_while_it_connects() {
    let mut link = Link::greeting();
    link.send([bulk(50)]);
    link.send([16 * MIB, 16 * MIB - 100, 101, 100, 30].map(message));
    link.accept();
    assert_eq!(link.read(), [16 * MIB, 16 * MIB - 100, 100]);
}

#[test]
fn an_attempt_that_fails_drops_what_waits_and_frees_its_room() {
    let mut link = Link::greeting();
    link.send([16 * MIB, 16 * MIB - 10].map(message));
    link.end.shut();
    link.world.pass(100);
    link.end = link.world.answer(7_102);
    link.send([message(30)]);
    link.accept();
    assert_eq!(link.read(), [30]);
}

#[test]
fn a_member_that_does_not_read_gets_32_mib_of_messages_and_2_mib_of_bulk_data() {
    let mut link = Link::open();
    link.send([MIB, MIB - 100, 101, 100, 30].map(bulk));
    link.send([16 * MIB, 16 * MIB - 90, 91, 90, 30].map(message));
    assert_eq!(link.read(), [MIB, MIB - 100, 100, 16 * MIB, 16 * MIB - 90, 90]);
    link.send([bulk(40), message(50)]);
    assert_eq!(link.read(), [40, 50]);
}

#[test]
fn no_more_bulk_data_is_made_while_over_1_mib_waits() {
    let mut link = Link::open();
    [MIB, 30, 40].into_iter().for_each(|it| link.send([bulk(it)]));
    assert_eq!(link.read(), [MIB, 30]);
}

#[test]
fn longer_bulk_data_waits_alone_and_what_fits_no_frame_is_not_sent() {
    let (mut link, longest) = (Link::open(), frame::MOST + 20);
    link.send([longest + 1, longest, 30].map(bulk));
    assert_eq!(link.read(), [longest]);
}
