//! A member of a group that tolerates lying members fetches a state that is too long for one frame.

use crate::hybrid::configs;
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::group::Decree;
use quorate::id::{ClientId, GroupId};
use quorate::limits::SERVER;
use quorate::{Position, StateMachine};
use quorate_host::config::hybrid::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Packet, PacketRewriter, Rules};
use quorate_host::service::Service;
use quorate_host::signing::Keys;
use quorate_host::wire::frame;
use quorate_std::council::client::Client;
use quorate_std::hybrid::Node;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(300);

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

fn start(config: &Config, rewriter: Option<PacketRewriter<u64>>) -> Node {
    Node::start(config, Settings::default(), Size::default(), rewriter, Box::new(|_| {})).unwrap()
}

fn end(node: Node) {
    node.stop();
    node.wait().unwrap();
}

/// A function that sets the size by a critical command, and returns the size before.
fn resizer(folder: &Path, config: &Config) -> impl FnMut(u64) -> u64 + use<> {
    let keys = Keys::load_or_create(&folder.join("client")).unwrap();
    let mut client = Client::new(&config.council, keys, ClientId::new(7), 1, PATIENCE).unwrap();
    move |size| match client.ask::<Rules<Size>>(&Asked::Command(Decree::Critical(size))).unwrap().1
    {
        Answered::Done(Decided::Done(before)) => before,
        other => panic!("{other:?}"),
    }
}

/// Makes the log so long that the members take a snapshot at the next opening.
fn fill_a_quarter_of_the_log(config: &Config) {
    const CLIENTS: usize = 64;
    let addresses: Vec<_> = config.node.members[..3].iter().map(|it| it.address.clone()).collect();
    let group = GroupId::new(config.node.group.id);
    let send = || {
        let mut client = quorate_std::Client::<Size>::new(&addresses, group, PATIENCE).unwrap();
        (0..SERVER.entries / 4 / CLIENTS).for_each(|_| _ = client.command(0).unwrap());
    };
    thread::scope(|scope| (0..CLIENTS).for_each(|_| _ = scope.spawn(send)));
}

#[test]
fn a_state_that_is_too_long_for_a_frame_reaches_a_member_in_chunks() {
    let (folder, size) = (tempfile::tempdir().unwrap(), frame::MOST as u64 + 1);
    let (configs, sent) = (configs(folder.path()), Arc::new(AtomicU64::new(0)));
    let counting = |config| {
        let sent = Arc::clone(&sent);
        let count = move |to, packet| {
            if let Packet::State(bytes) = &packet {
                sent.fetch_add(bytes.len() as u64, Ordering::Relaxed);
            }
            vec![(to, packet)]
        };
        start(config, Some(Box::new(count)))
    };
    let mut nodes: Vec<_> = configs[..3].iter().map(counting).collect();
    let mut resize = resizer(folder.path(), &configs[0]);
    fill_a_quarter_of_the_log(&configs[0]);
    assert_eq!(resize(size), 0);
    // The next opening certifies the snapshot.
    assert_eq!(resize(size), size);

    end(nodes.remove(2));
    nodes.push(start(&configs[3], None));
    // No epoch ends without the report of the new member.
    assert_eq!(resize(size), size);
    assert!(sent.load(Ordering::Relaxed) > size, "the member has caught up without the state");
    nodes.into_iter().for_each(end);
}

/// One member misses so many epochs with a state of this size. Returns how long after its start the group can go on with it.
fn time_to_catch_up(epochs: u64, size: u64) -> Duration {
    let folder = tempfile::tempdir().unwrap();
    let configs = configs(folder.path());
    let mut nodes: Vec<_> = configs.iter().map(|it| start(it, None)).collect();
    let mut resize = resizer(folder.path(), &configs[0]);
    assert_eq!(resize(size), 0);
    end(nodes.remove(3));
    (0..epochs).for_each(|_| assert_eq!(resize(size), size));

    let began = Instant::now();
    nodes.push(start(&configs[3], None));
    end(nodes.remove(2));
    // No epoch ends without the report of the member that has returned.
    (0..2).for_each(|_| assert_eq!(resize(size), size));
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
