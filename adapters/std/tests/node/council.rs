//! Tests of a Byzantine group in one process, with real ports and disks: stopping, restarting, and floods of
//! connections and packets.

use crate::ports::free_addresses;
use quorate::id::{ClientId, Digest, GroupId, Index, Members, Slot, View};
use quorate::lease::{Command, Name, Response, Table};
use quorate::pbft::{Message, Status};
use quorate::time::Span;
use quorate_host::client::links::SHARERS;
use quorate_host::config::council::{self, Config};
use quorate_host::group::council::{Answered, Asked, Packet};
use quorate_host::service::lease::{Answer, Query, table};
use quorate_host::signing::{Hello, Keys, Reply, Request, Signer, Speaker};
use quorate_host::wire::frame::{self, Kind};
use quorate_std::council::Node;
use quorate_std::council::client::{Client, Failure};
use std::collections::VecDeque;
use std::fmt::Write as _;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, fs, process, thread};

const CLIENT: ClientId = ClientId::new(7);
const PATIENCE: Duration = Duration::from_secs(30);

/// Runs the present test again in a process of its own, and returns true. In that process it returns false. This is for tests that look
/// at all threads of their process, or that need most of its open files.
fn has_run_alone() -> bool {
    const ALONE: &str = "QUORATE_TEST_IS_ALONE";
    if env::var_os(ALONE).is_some() {
        return false;
    }
    let mut again = process::Command::new(env::current_exe().unwrap());
    again.env(ALONE, "1").args(["--exact", thread::current().name().unwrap()]);
    let said = String::from_utf8(again.output().unwrap().stdout).unwrap();
    assert!(said.contains("ok. 1 passed"), "{said}");
    true
}

fn configs(folder: &Path) -> Vec<Config> {
    let addresses = free_addresses(4);
    let mut group = String::from("[group]\nid = 9\nwindow = 16\n");
    for (slot, address) in addresses.iter().enumerate() {
        fs::create_dir_all(folder.join(format!("n{slot}"))).unwrap();
        let key = Keys::load_or_create(&folder.join(format!("n{slot}/key"))).unwrap().public();
        write!(group, "[[member]]\nslot = {slot}\naddress = \"{address}\"\nkey = \"{key}\"\n")
            .unwrap();
    }
    let key = Keys::load_or_create(&folder.join("client")).unwrap().public();
    write!(group, "[[client]]\nid = 7\nkey = \"{key}\"\n").unwrap();
    let node = |slot: usize| {
        let address = addresses[slot];
        let text = format!("[node]\nslot = {slot}\nlisten = \"{address}\"\ndata = \"n{slot}\"\n");
        Config::parse(&format!("{text}{group}"), folder).unwrap()
    };
    (0..4).map(node).collect()
}

fn start(configs: &[Config]) -> Vec<Node> {
    let start = |config| Node::start(config, table(), None, Box::new(|_| {})).unwrap();
    configs.iter().map(start).collect()
}

/// Connects, and sends a signed hello.
fn greet(to: SocketAddr, hello: impl FnOnce(u64) -> Hello) -> TcpStream {
    let (mut stream, group) = (TcpStream::connect(to).unwrap(), GroupId::new(9));
    let nonce = frame::read(&mut stream, &mut Vec::new(), Kind::Hello, group).unwrap();
    let hello = frame::encode(Kind::Hello, group, &hello(nonce)).unwrap();
    stream.write_all(&hello).unwrap();
    stream
}

/// Acquires a lease, and returns how many leases there are.
fn acquire(folder: &Path, config: &Config, round: u64) -> usize {
    let keys = Keys::load_or_create(&folder.join("client")).unwrap();
    let mut client = Client::new(config, keys, CLIENT, round * 1_000, PATIENCE).unwrap();
    let name = |of: String| Name::new(&of).unwrap();
    let (scope, holder) = (name(format!("scope{round}")), name("me".to_owned()));
    let command = Command::Acquire { scope, holder, duration: Span::secs(600) };
    let done = client.ask::<Table>(&Asked::Command(command)).unwrap().1;
    assert!(matches!(done, Answered::Done(Response::Granted { .. })), "{done:?}");
    match client.ask::<Table>(&Asked::Read(Query::List { prefix: String::new() })).unwrap().1 {
        Answered::Read(Answer::Leases(leases)) => leases.len(),
        it => panic!("{it:?}"),
    }
}

#[test]
fn a_client_can_go_on_after_a_request_that_is_too_large() {
    let folder = tempfile::tempdir().unwrap();
    let configs = configs(folder.path());
    let nodes = start(&configs);
    let keys = Keys::load_or_create(&folder.path().join("client")).unwrap();
    let mut client = Client::new(&configs[0], keys, CLIENT, 1, PATIENCE).unwrap();
    let list = |length| Asked::<Command, _>::Read(Query::List { prefix: "x".repeat(length) });
    assert_eq!(client.ask::<Table>(&list(15_900)).unwrap_err(), Failure::Meaningless);
    let (_, answer) = client.ask::<Table>(&list(1)).unwrap();
    assert_eq!(answer, Answered::Read(Answer::Leases(Vec::new())));
    drop(client);
    nodes.iter().for_each(Node::stop);
    nodes.into_iter().for_each(|it| it.wait().unwrap());
}

#[test]
fn only_a_limited_number_of_clients_with_one_key_share_a_connection() {
    const STRANGER: u64 = 1;
    let folder = tempfile::tempdir().unwrap();
    let mut configs = configs(folder.path());
    let keys = |id| {
        Keys::load_or_create(&folder.path().join(if id == STRANGER { "other" } else { "client" }))
            .unwrap()
    };
    let last = CLIENT.number() + SHARERS as u64;
    for config in &mut configs {
        let ids = (CLIENT.number() + 1..=last).chain([STRANGER]);
        config
            .clients
            .extend(ids.map(|id| council::Client { id, key: keys(id).public().to_string() }));
    }
    let nodes = start(&configs);
    let (scope, group) = (configs[0].scope(&configs[0].roll().unwrap()), configs[0].group);
    acquire(folder.path(), &configs[0], 1);
    let connect = || {
        let (keys, who) = (keys(CLIENT.number()), Speaker::Client(CLIENT));
        let stream =
            greet(nodes[0].address(), |nonce| Hello::sign(&keys, &scope, who, Slot::new(0), nonce));
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    };
    // Asks for the last number of a client.
    let ask = |mut stream: &TcpStream, id| -> Result<(), frame::Error> {
        let request = Request::sign(&keys(id), &scope, ClientId::new(id), 0, &[]).unwrap();
        stream.write_all(&frame::encode(Kind::Request, group, &request)?)?;
        while frame::read::<Reply>(&mut stream, &mut Vec::new(), Kind::Reply, group)?.client
            != request.client
        {}
        Ok(())
    };
    assert!(matches!(ask(&connect(), STRANGER), Err(frame::Error::Closed)), "it has another key");
    let stream = connect();
    (CLIENT.number()..last).for_each(|id| ask(&stream, id).unwrap());
    assert!(matches!(ask(&stream, last), Err(frame::Error::Closed)), "one too many");
    nodes.iter().for_each(Node::stop);
    nodes.into_iter().for_each(|it| it.wait().unwrap());
}

/// The names of the running threads that belong to nodes.
fn running() -> Vec<String> {
    let threads = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    let names = threads.filter_map(|it| fs::read_to_string(it.path().join("comm")).ok());
    let of_nodes = ["step", "disk", "checks", "link", "accept", "serve", "answer"];
    names.map(|it| it.trim().to_owned()).filter(|it| of_nodes.contains(&it.as_str())).collect()
}

#[test]
fn stopped_nodes_have_released_everything_and_can_restart_in_the_same_process() {
    if has_run_alone() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let configs = configs(folder.path());
    for round in 1..=2 {
        let nodes = start(&configs);
        // Two connections that complete the handshake and then send nothing.
        let mut idle = Vec::new();
        let scope = configs[0].scope(&configs[0].roll().unwrap());
        let (client, member) = (Speaker::Client(CLIENT), Speaker::Member(Slot::new(2)));
        for (who, key) in [(client, "client"), (member, "n2/key")] {
            let keys = Keys::load_or_create(&folder.path().join(key)).unwrap();
            let hello = |nonce| Hello::sign(&keys, &scope, who, Slot::new(0), nonce);
            idle.push(greet(nodes[0].address(), hello));
        }
        assert_eq!(acquire(folder.path(), &configs[1], round), usize::try_from(round).unwrap());
        nodes.iter().for_each(Node::stop);
        nodes.into_iter().for_each(|it| it.wait().unwrap());
        // The system lists a thread for a moment after it has ended and was joined.
        let since = Instant::now();
        while !running().is_empty() && since.elapsed() < PATIENCE {
            thread::sleep(Duration::from_millis(10));
        }
        assert_eq!(running(), Vec::<String>::new());
    }
}

#[test]
fn a_connection_without_a_valid_proof_is_closed() {
    let folder = tempfile::tempdir().unwrap();
    let configs = configs(folder.path());
    let node = Node::start(&configs[0], table(), None, Box::new(|_| {})).unwrap();
    let scope = configs[0].scope(&configs[0].roll().unwrap());
    let is_closed_within = |time, who, key: &str, to: u8, change: u64| {
        let keys = Keys::load_or_create(&folder.path().join(key)).unwrap();
        let hello = |nonce| Hello::sign(&keys, &scope, who, Slot::new(to), nonce ^ change);
        let mut stream = greet(node.address(), hello);
        stream.set_read_timeout(Some(time)).unwrap();
        stream.read(&mut [0]).is_ok_and(|length| length == 0)
    };
    let is_closed = |who, key, to, change| is_closed_within(PATIENCE, who, key, to, change);
    let moment = Duration::from_millis(100);
    let member = |slot| Speaker::Member(Slot::new(slot));
    assert!(!is_closed_within(moment, member(1), "n1/key", 0, 0), "a valid proof");
    assert!(!is_closed_within(moment, Speaker::Client(CLIENT), "client", 0, 0), "a valid proof");
    assert!(is_closed(member(1), "n2/key", 0, 0), "the key of another member");
    assert!(is_closed(member(1), "n1/key", 2, 0), "a hello for another member");
    assert!(is_closed(member(1), "n1/key", 0, 1), "a hello for another nonce");
    assert!(is_closed(member(0), "n0/key", 0, 0), "the node itself");
    assert!(is_closed(member(9), "n1/key", 0, 0), "no member");
    assert!(is_closed(Speaker::Client(ClientId::new(8)), "client", 0, 0), "no client");
    assert!(is_closed(Speaker::Client(CLIENT), "n1/key", 0, 0), "a member's key");
    node.stop();
    node.wait().unwrap();
}

// Three of four members are correct, so all three are needed. The faulty fourth one and unknown peers open
// many connections to the first.
#[test]
fn a_member_can_connect_while_others_flood_the_listener() {
    if has_run_alone() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let configs = configs(folder.path());
    let mut nodes = vec![start(&configs[0..1]), start(&configs[2..3])];
    let to = nodes[0][0].address();
    let keys = Keys::load_or_create(&folder.path().join("n3/key")).unwrap();
    let scope = configs[3].scope(&configs[3].roll().unwrap());
    let who = Speaker::Member(Slot::new(3));
    let hello = |nonce| Hello::sign(&keys, &scope, who, Slot::new(0), nonce);
    let liars: Vec<_> = (0..300).map(|_| greet(to, hello)).collect();
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut unknown = VecDeque::new();
            while !is_over.load(Ordering::Relaxed) {
                unknown.extend(TcpStream::connect(to));
                unknown.drain(..unknown.len().saturating_sub(300));
            }
        });
        nodes.push(start(&configs[1..2]));
        let leases = acquire(folder.path(), &configs[1], 1);
        is_over.store(true, Ordering::Relaxed);
        assert_eq!((leases, liars.len()), (1, 300));
    });
    nodes.iter().flatten().for_each(Node::stop);
    nodes.into_iter().flatten().for_each(|it| it.wait().unwrap());
}

// The packets of a faulty member use only its own quota and its own turns at the signature checks.
#[test]
fn a_member_that_floods_the_others_does_not_stop_the_group() {
    let folder = tempfile::tempdir().unwrap();
    let configs = configs(folder.path());
    let nodes = start(&configs[0..3]);
    let keys = Keys::load_or_create(&folder.path().join("n3/key")).unwrap();
    let roll = configs[3].roll().unwrap();
    let liar = Signer::new(keys, &roll, configs[3].scope(&roll), Slot::new(3)).unwrap();
    let long = Packet::Payload(Digest::new([1; 32]), vec![0; 8 << 20]);
    let status = Status {
        view: View::ZERO,
        is_active: true,
        changes: Members::NONE,
        stable: Index::ZERO,
        committed: Index::ZERO,
        prepared: Index::ZERO,
    };
    let short = Packet::Message(*liar.message(Message::Status(status)), None);
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        for (node, slot) in nodes.iter().zip(0..) {
            let mut stream = greet(node.address(), |nonce| liar.hello(Slot::new(slot), nonce));
            let frame = |packet| frame::encode(Kind::Member, GroupId::new(9), packet).unwrap();
            let frames = [frame(&long), frame(&short).repeat(10_000)];
            let is_over = &is_over;
            scope.spawn(move || {
                let mut frames = frames.iter().cycle();
                while !is_over.load(Ordering::Relaxed) {
                    stream.write_all(frames.next().unwrap()).unwrap();
                }
            });
        }
        for round in 1..=3 {
            assert_eq!(acquire(folder.path(), &configs[1], round), usize::try_from(round).unwrap());
        }
        is_over.store(true, Ordering::Relaxed);
    });
    nodes.iter().for_each(Node::stop);
    nodes.into_iter().for_each(|it| it.wait().unwrap());
}

// The group works without this link, so only the logs can show the mistake.
#[test]
fn a_wrong_address_or_key_in_one_file_is_named_in_the_logs() {
    let folder = tempfile::tempdir().unwrap();
    let right = configs(folder.path());
    let (mut swapped, mut other_key) = (right.clone(), right.clone());
    let address = swapped[1].members[2].address.clone();
    swapped[1].members[2].address = std::mem::replace(&mut swapped[1].members[3].address, address);
    let unlisted = Keys::load_or_create(&folder.path().join("unlisted")).unwrap().public();
    other_key[1].members[2].key = unlisted.to_string();
    let cases = [
        (swapped, 3, "member 1 takes this member for member 2; correct the address of member 2"),
        (other_key, 0, "a connection in the name of member 1 has a wrong signature"),
    ];
    for (configs, at, expected) in cases {
        let (lines, log) = std::sync::mpsc::channel();
        let start = |(slot, config): (usize, &Config)| {
            let lines = lines.clone();
            let log = Box::new(move |line: &str| drop(lines.send((slot, line.to_owned()))));
            Node::start(config, table(), None, log).unwrap()
        };
        let nodes: Vec<_> = configs.iter().enumerate().map(start).collect();
        let (mut is_explained, mut is_refused) = (false, false);
        while !is_explained || !is_refused {
            let (slot, line) = log.recv_timeout(PATIENCE).expect(expected);
            is_explained |= slot == at && line.starts_with(expected);
            is_refused |= slot == 1 && line.contains("refuses the connections of this member");
        }
        nodes.iter().for_each(Node::stop);
        nodes.into_iter().for_each(|it| it.wait().unwrap());
    }
}

#[test]
fn a_member_whose_disk_was_lost_stops_and_says_what_to_do() {
    let folder = tempfile::tempdir().unwrap();
    let configs = configs(folder.path());
    // Without the third member, the group needs the vote of the last one.
    let mut nodes = start(&configs[..2]);
    let lost = start(&configs[3..]).pop().unwrap();
    assert_eq!(acquire(folder.path(), &configs[0], 1), 1);
    nodes.extend(start(&configs[2..3]));
    lost.stop();
    lost.wait().unwrap();
    for part in ["log", "states"] {
        fs::remove_dir_all(configs[3].data.join(part)).unwrap();
    }
    let why = start(&configs[3..]).pop().unwrap().wait().unwrap_err().to_string();
    assert!(why.contains("make a new key with `quorate council key`"), "{why}");
    assert_eq!(acquire(folder.path(), &configs[0], 2), 2);
    nodes.iter().for_each(Node::stop);
    nodes.into_iter().for_each(|it| it.wait().unwrap());
}
