//! A member of a group that tolerates lying members fetches a state that is too long for one frame.

use crate::hybrid::configs;
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::group::Decree;
use quorate::id::ClientId;
use quorate::{Position, StateMachine};
use quorate_host::council::{Answered, Asked};
use quorate_host::hybrid::{Config, Decided, Rules};
use quorate_host::protocol::Service;
use quorate_host::settings::Settings;
use quorate_host::signing::Keys;
use quorate_std::council::client::Client;
use quorate_std::hybrid::Node;
use std::time::{Duration, Instant};

/// A state of as many bytes as its last command says.
#[derive(Default)]
struct Size(u64);

impl StateMachine for Size {
    type Command = u64;
    type Response = u64;

    /// Returns the size before.
    fn apply(&mut self, _: Position, size: &u64) -> u64 {
        std::mem::replace(&mut self.0, *size)
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)?;
        sink.put(&vec![7; usize::try_from(self.0).unwrap()])
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        self.0 = u64::decode(&mut bytes)?;
        Ok(())
    }
}

impl Service for Size {
    type Query = ();
    type Answer = ();

    const KIND: &'static str = "size";

    fn answer(&self, (): &()) {}
}

/// One member misses so many epochs with a state of this size. Returns how long after its start the group can go on with it.
fn time_to_catch_up(epochs: u64, size: u64) -> Duration {
    let folder = tempfile::tempdir().unwrap();
    let configs = configs(folder.path());
    let start = |config: &Config| {
        Node::start(config, Settings::default(), Size::default(), None, Box::new(|_| {})).unwrap()
    };
    let end = |node: Node| {
        node.stop();
        node.wait().unwrap();
    };
    let mut nodes: Vec<_> = configs.iter().map(start).collect();
    let keys = Keys::open(&folder.path().join("client")).unwrap();
    let mut client =
        Client::new(&configs[0].council, keys, ClientId::new(7), 1, Duration::from_secs(300))
            .unwrap();
    let mut resize =
        || match client.ask::<Rules<Size>>(&Asked::Command(Decree::Critical(size))).unwrap().1 {
            Answered::Done(Decided::Done(before)) => before,
            other => panic!("{other:?}"),
        };
    assert_eq!(resize(), 0);
    end(nodes.remove(3));
    (0..epochs).for_each(|_| assert_eq!(resize(), size));

    let began = Instant::now();
    nodes.push(start(&configs[3]));
    end(nodes.remove(2));
    // No epoch ends without the report of the member that has returned.
    (0..2).for_each(|_| assert_eq!(resize(), size));
    let took = began.elapsed();
    nodes.into_iter().for_each(end);
    took
}

/// The log is shortened after at most 260 epochs.
#[test]
#[ignore = "takes several minutes"]
fn how_long_a_member_needs_to_catch_up() {
    for (epochs, size) in [(100, 1), (300, 20_000_000), (300, 200_000_000), (1_000, 1)] {
        println!("{epochs} epochs, {size} bytes: {:?}", time_to_catch_up(epochs, size));
    }
}
