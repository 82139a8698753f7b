//! Carries the frames of a client of a hybrid cluster.

use super::{End, World};
use quorate::codec::Codec;
use quorate::time::{Instant, Now};
use quorate_host::client::hybrid_cluster::{Client, Endpoint, Transport};
use quorate_host::group::hybrid_cluster::directory::DIRECTORY;
use quorate_host::service::Service;
use quorate_host::sorted::SortedMap;
use quorate_host::wire::frame::{self, Kind};

/// The connections of one client: for each, the frames that wait for the handshake.
#[derive(Default)]
pub struct Wires(SortedMap<Endpoint, (End, Option<Vec<u8>>)>);

fn port(of: &Endpoint) -> u16 {
    of.address.rsplit(':').next().unwrap().parse().unwrap()
}

impl Wires {
    /// Moves the client's bytes. Returns whether a frame has arrived.
    pub fn pump(
        &mut self,
        world: &mut World,
        client: &mut Client<impl Service<Command: Codec>>,
    ) -> bool {
        let mut has_heard = false;
        for (from, (end, waiting)) in &mut self.0 {
            while let Some(frame) = end.frame() {
                match waiting.take() {
                    Some(frames) => {
                        end.send(
                            Kind::Hello,
                            DIRECTORY,
                            &client.greeter(from)(
                                frame::value_of(&frame, Kind::Hello, DIRECTORY).unwrap(),
                            ),
                        );
                        end.put(&frames);
                    }
                    None => {
                        let (group, what) =
                            frame::value_of(&frame, Kind::Reply, DIRECTORY).unwrap();
                        client.hear(world.now(), from, (group, what));
                        has_heard = true;
                    }
                }
            }
        }
        self.0.retain(|_, it| !it.0.is_closed());
        self.put(world, client.take_frames());
        has_heard
    }

    /// Sends frames to these nodes.
    pub fn put(&mut self, world: &mut World, all: SortedMap<Endpoint, Vec<u8>>) {
        for (to, frames) in all {
            match self.0.get_mut(&to) {
                Some((_, Some(waiting))) => waiting.extend(frames),
                Some((end, None)) => end.put(&frames),
                None => {
                    self.0.extend(world.try_connect(port(&to)).map(|end| (to, (end, Some(frames)))))
                }
            }
        }
    }
}

/// A client's connections, through which time passes for the whole world.
pub struct Line<'a>(pub &'a mut World, pub &'a mut Wires);

impl<S: Service<Command: Codec>> Transport<S> for Line<'_> {
    fn now(&self) -> Now {
        self.0.now()
    }

    fn exchange(&mut self, client: &mut Client<S>, until: Instant) {
        while !self.1.pump(self.0, client) && self.0.now().mono < until {
            self.0.pass(1);
        }
    }
}
