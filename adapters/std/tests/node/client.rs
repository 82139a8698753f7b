//! The blocking client against scripted nodes, which refuse requests, name another leader, do not answer, or
//! belong to another group.

use crate::clients::{once_sent, until};
use quorate::codec::{Malformed, NoRoom, Sink};
use quorate::id::{GroupId, NodeId};
use quorate::{Position, StateMachine};
use quorate_host::service::Service;
use quorate_host::wire::diagnostics::IDENTITY;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request, Welcome};
use quorate_kit::PATIENCE;
use quorate_std::ask::status;
use quorate_std::client::{Client, Failure};
use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

const GROUP: GroupId = GroupId::new(1);
const SHORT: Duration = Duration::from_millis(300);

/// A service for the types only. Its nodes are scripts, so its methods do nothing useful.
#[derive(Debug)]
struct Sum;

impl StateMachine for Sum {
    type Command = u64;
    type Response = u64;
    fn apply(&mut self, _: Position, command: &u64) -> u64 {
        *command
    }
    fn snapshot<S: Sink + ?Sized>(&self, _: &mut S) -> Result<(), NoRoom> {
        Ok(())
    }
    fn restore(&mut self, _: &[u8]) -> Result<(), Malformed> {
        Ok(())
    }
}

impl Service for Sum {
    type Query = ();
    type Answer = u64;
    fn answer(&self, (): &()) -> u64 {
        0
    }
}

type Script = dyn Fn(Ask<u64, ()>) -> Option<ReplyBody<u64, u64>> + Send + Sync;

/// A node that answers requests from a script. It does not answer if the script returns none.
fn node(
    id: u64,
    script: impl Fn(Ask<u64, ()>) -> Option<ReplyBody<u64, u64>> + Send + Sync + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let script: Arc<Script> = Arc::new(script);
    thread::spawn(move || {
        for stream in listener.incoming() {
            let script = Arc::clone(&script);
            thread::spawn(move || converse(stream.unwrap(), id, &*script));
        }
    });
    address
}

fn converse(mut stream: TcpStream, id: u64, script: &Script) -> Result<(), frame::Error> {
    let mut buffer = Vec::new();
    let _: Hello = frame::read(&mut stream, &mut buffer, Kind::Hello, GROUP)?;
    let welcome = Welcome::Here { node: NodeId::new(id) };
    stream.write_all(&frame::encode(Kind::Hello, GROUP, &welcome)?)?;
    loop {
        let Request { number, ask } = frame::read(&mut stream, &mut buffer, Kind::Request, GROUP)?;
        // The scripts are nodes that cannot say their identity.
        let body = if number == IDENTITY { Some(ReplyBody::Unknown) } else { script(ask) };
        if let Some(body) = body {
            stream.write_all(&frame::encode(Kind::Reply, GROUP, &Reply { number, body })?)?;
        }
    }
}

/// The script of a leader that counts the commands.
fn leader_script(
    commands: Arc<AtomicUsize>,
) -> impl Fn(Ask<u64, ()>) -> Option<ReplyBody<u64, u64>> {
    move |ask| {
        Some(match ask {
            Ask::Submit(quorate::replica::Request::Open { .. }) => ReplyBody::Opened,
            Ask::Submit(quorate::replica::Request::Command { command, .. }) => {
                commands.fetch_add(1, Ordering::Relaxed);
                ReplyBody::Done(command)
            }
            Ask::Query(()) => ReplyBody::Answer(7),
            _ => return None,
        })
    }
}

/// The script of a follower that names this leader.
fn follower_script(
    leader: Option<(u64, String)>,
) -> impl Fn(Ask<u64, ()>) -> Option<ReplyBody<u64, u64>> {
    move |_| {
        let leader = leader.clone().map(|(id, address)| (NodeId::new(id), address));
        Some(ReplyBody::NotLeader { leader })
    }
}

/// An address on which no process listens.
fn unused_address() -> String {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string()
}

#[test]
fn the_client_finds_a_leader_that_a_follower_names() {
    let commands = Arc::new(AtomicUsize::new(0));
    let leader = node(2, leader_script(Arc::clone(&commands)));
    let follower = node(1, follower_script(Some((2, leader.clone()))));
    let mut client = Client::<Sum>::new(&[unused_address(), follower], GROUP, PATIENCE).unwrap();
    assert_eq!(client.command(5), Ok(5));
    assert_eq!(client.query(()), Ok(7));
    assert_eq!(commands.load(Ordering::Relaxed), 1);
    assert_eq!(client.addresses().last(), Some(leader.as_str()));
}

#[test]
fn a_node_is_recognized_by_its_id_and_not_by_its_address() {
    let commands = Arc::new(AtomicUsize::new(0));
    let leader = node(2, leader_script(Arc::clone(&commands)));
    let follower = node(1, follower_script(Some((2, unused_address()))));
    let mut client = Client::<Sum>::new(&[leader, follower.clone()], GROUP, PATIENCE).unwrap();
    assert_eq!(client.command(1), Ok(1), "the client knows the leader's id from the handshake");
    assert_eq!(client.command(2), Ok(2));
    assert_eq!(client.addresses().count(), 2);
}

#[test]
fn the_error_without_a_leader_says_what_each_node_did() {
    let gone = unused_address();
    let follower = node(1, follower_script(None));
    let addresses = [gone.clone(), follower.clone()];
    let refused = "cannot be reached (connection refused)".to_owned();
    let expected = [(gone, refused), (follower, "knows no leader".to_owned())];
    // On a slow machine the timeout may end before the client has heard both nodes.
    until("an error that says what both nodes did", || {
        let began = Instant::now();
        let mut client = Client::<Sum>::new(&addresses, GROUP, SHORT).unwrap();
        let failure = client.command(5).unwrap_err();
        println!("{failure}");
        assert!(began.elapsed() >= SHORT && began.elapsed() < PATIENCE);
        assert!(!failure.to_string().contains('\n'));
        let Failure::NoAnswer { nodes, .. } = &failure else { panic!("{failure}") };
        nodes[..] == expected
    });
}

#[test]
fn a_command_without_an_answer_has_an_unknown_outcome() {
    let silent = node(1, |ask| match ask {
        Ask::Submit(quorate::replica::Request::Open { .. }) => Some(ReplyBody::Opened),
        _ => None,
    });
    let mut client = Client::<Sum>::new(&[silent], GROUP, SHORT).unwrap();
    assert_eq!(once_sent(|| client.command(5)), Err(Failure::Unknown { within: SHORT }));
    until("an error that names the silence", || {
        let Err(Failure::NoAnswer { nodes, .. }) = client.query(()) else { panic!("it answered") };
        nodes[0].1 == "did not answer"
    });
}

#[test]
fn a_refused_command_has_a_reason() {
    let strict = node(1, |_| Some(ReplyBody::Rejected("too large".to_owned())));
    let mut client = Client::<Sum>::new(&[strict], GROUP, PATIENCE).unwrap();
    assert_eq!(client.command(5), Err(Failure::Refused("too large".to_owned())));
}

/// A node that answers every connection with this frame.
fn fixed_answer_node(answer: Vec<u8>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let _ = std::io::Read::read(&mut stream, &mut [0; 1024]);
            let _ = stream.write_all(&answer);
        }
    });
    address
}

#[test]
fn a_node_of_another_group_or_version_is_reported_at_once() {
    let welcome = Welcome::Here { node: NodeId::new(1) };
    let group = frame::encode(Kind::Hello, GroupId::new(9), &welcome).unwrap();
    let mut version = frame::encode(Kind::Hello, GROUP, &welcome).unwrap();
    version[4] = 77;
    for (answer, expected) in [(group, "serves group 9"), (version, "speaks version 77")] {
        let address = fixed_answer_node(answer);
        let mut client =
            Client::<Sum>::new(std::slice::from_ref(&address), GROUP, PATIENCE).unwrap();
        let began = Instant::now();
        let failure = client.command(5).unwrap_err();
        assert!(matches!(&failure, Failure::Refused(why) if why.contains(expected)), "{failure}");
        let failure = status(&address, GROUP, PATIENCE).unwrap_err();
        assert!(matches!(&failure, Failure::Refused(why) if why.contains(expected)), "{failure}");
        assert!(began.elapsed() < PATIENCE);
    }
}

#[test]
fn an_answer_that_arrives_byte_by_byte_is_read() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        stream.set_nodelay(true).unwrap();
        let mut buffer = Vec::new();
        let _: Hello = frame::read(&mut stream, &mut buffer, Kind::Hello, GROUP).unwrap();
        let welcome = Welcome::Here { node: NodeId::new(1) };
        let mut send = |bytes: Vec<u8>| {
            for byte in bytes {
                stream.write_all(&[byte]).unwrap();
                thread::yield_now();
            }
        };
        send(frame::encode(Kind::Hello, GROUP, &welcome).unwrap());
        for (number, body) in [(IDENTITY, ReplyBody::Unknown), (1, ReplyBody::Answer(9))] {
            send(frame::encode(Kind::Reply, GROUP, &Reply::<u64, u64> { number, body }).unwrap());
        }
        let _ = std::io::Read::read_to_end(&mut stream, &mut Vec::new());
    });
    let mut client = Client::<Sum>::new(&[address], GROUP, PATIENCE).unwrap();
    assert_eq!(client.query(()), Ok(9));
}

#[test]
fn a_client_needs_at_least_one_node_and_a_timeout() {
    assert!(matches!(Client::<Sum>::new(&[], GROUP, PATIENCE), Err(Failure::Refused(_))));
    let nodes: Vec<_> = (1..=33).map(|port| format!("h:{port}")).collect();
    assert!(matches!(Client::<Sum>::new(&nodes, GROUP, PATIENCE), Err(Failure::Refused(_))));
    assert!(matches!(
        Client::<Sum>::new(&nodes[..1], GROUP, Duration::ZERO),
        Err(Failure::Refused(_))
    ));
}

/// A name for a node behind a link that delays all that the node says.
fn distant(node: String, delay: Duration) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let name = format!("localhost:{}", listener.local_addr().unwrap().port());
    thread::spawn(move || {
        for mut near in listener.incoming().flatten() {
            let mut far = TcpStream::connect(&node).unwrap();
            let (mut from, mut to) = (near.try_clone().unwrap(), far.try_clone().unwrap());
            thread::spawn(move || std::io::copy(&mut from, &mut to));
            thread::spawn(move || {
                let mut bytes = [0; 1_024];
                while let Ok(count @ 1..) = std::io::Read::read(&mut far, &mut bytes) {
                    thread::sleep(delay);
                    let _ = near.write_all(&bytes[..count]);
                }
            });
        }
    });
    name
}

#[test]
fn a_distant_node_is_reached_although_its_handshake_takes_longer_than_an_attempt() {
    let script = |ask| {
        Some(if matches!(ask, Ask::Members) {
            ReplyBody::Members(Vec::new())
        } else {
            ReplyBody::Answer(7)
        })
    };
    let nodes = [distant(node(1, script), Duration::from_millis(550))];
    thread::scope(|scope| {
        scope.spawn(|| quorate_std::ask::members(&nodes, GROUP, PATIENCE).unwrap());
        assert_eq!(Client::<Sum>::new(&nodes, GROUP, PATIENCE).unwrap().query(()), Ok(7));
    });
}
