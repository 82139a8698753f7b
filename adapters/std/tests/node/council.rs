//! Tests of a Byzantine group in one process, with real ports and disks: stopping, restarting, and floods of
//! connections and packets.

use crate::clients::until;
use quorate::id::{ClientId, Digest, GroupId, Index, Members, Slot, View};
use quorate::lease::{Command, Response, Table};
use quorate::pbft::{Message, Status};
use quorate_host::client::links::SHARERS;
use quorate_host::config::council::Config;
use quorate_host::group::council::{Answered, Asked, Packet};
use quorate_host::service::lease::{Answer, Query, table};
use quorate_host::signing::{Hello, Keys, Reply, Request, Signer, Speaker};
use quorate_host::wire::frame::{self, Kind};
use quorate_kit::sockets::{CLERK, Nodes, clerk, with_clerk};
use quorate_kit::{PATIENCE, Plan, keys};
use quorate_std::GroupSetup;
use quorate_std::council::client::{Client, Failure};
use quorate_std::council::{Logger, Node};
use std::collections::VecDeque;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{env, fs, process, thread};

const GROUP: GroupId = GroupId::new(9);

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

/// Node N has the slot N - 1.
fn plan() -> Plan {
    Plan::of(quorate_kit::Kind::Council).with(|group| with_clerk(group).id(9).window(16))
}

fn start_with(nodes: &mut Nodes, id: u8, config: &Config, logger: Logger) {
    nodes.adopt(id, Node::start(config, table(), None, logger).unwrap());
}

fn start(nodes: &mut Nodes, ids: &[u8]) {
    for &id in ids {
        let config = nodes.council_config(id);
        start_with(nodes, id, &config, Box::new(|_| {}));
    }
}

/// Connects to node 1, and says hello in the name of `who`.
fn greet_first(nodes: &Nodes, who: Speaker, keys: &Keys) -> TcpStream {
    let config = nodes.council_config(1);
    let scope = config.scope(&config.roll().unwrap());
    greet(&config.listen, |nonce| Hello::sign(keys, &scope, who, Slot::new(0), nonce))
}

/// Connects, and sends a signed hello.
fn greet(to: &str, hello: impl FnOnce(u64) -> Hello) -> TcpStream {
    let mut stream = TcpStream::connect(to).unwrap();
    let nonce = frame::read(&mut stream, &mut Vec::new(), Kind::Hello, GROUP).unwrap();
    let hello = frame::encode(Kind::Hello, GROUP, &hello(nonce)).unwrap();
    stream.write_all(&hello).unwrap();
    stream
}

/// Acquires a lease, and returns how many leases there are.
fn acquire(nodes: &Nodes, round: u64) -> usize {
    let config = nodes.council_config(1);
    let mut client = Client::new(&config, clerk(), CLERK, round * 1_000, PATIENCE).unwrap();
    let command = crate::clients::acquire(&format!("scope{round}"), "me");
    let done = client.ask::<Table>(&Asked::Command(command)).unwrap().1;
    assert!(matches!(done, Answered::Done(Response::Granted { .. })), "{done:?}");
    match client.ask::<Table>(&Asked::Read(Query::List { prefix: String::new() })).unwrap().1 {
        Answered::Read(Answer::Leases(leases)) => leases.len(),
        it => panic!("{it:?}"),
    }
}

#[test]
fn a_client_can_go_on_after_a_request_that_is_too_large() {
    let mut nodes = Nodes::new(plan());
    start(&mut nodes, &[1, 2, 3, 4]);
    let mut client = Client::new(&nodes.council_config(1), clerk(), CLERK, 1, PATIENCE).unwrap();
    let list = |length| Asked::<Command, _>::Read(Query::List { prefix: "x".repeat(length) });
    assert_eq!(client.ask::<Table>(&list(15_900)).unwrap_err(), Failure::Meaningless);
    let (_, answer) = client.ask::<Table>(&list(1)).unwrap();
    assert_eq!(answer, Answered::Read(Answer::Leases(Vec::new())));
}

#[test]
fn only_a_limited_number_of_clients_with_one_key_share_a_connection() {
    const STRANGER: u64 = 1;
    const LAST: u64 = CLERK.number() + SHARERS as u64;
    let keys = |id| if id == STRANGER { keys(99) } else { clerk() };
    let add = move |group: GroupSetup, id| group.client(id, keys(id).public());
    let plan =
        plan().with(move |group| (CLERK.number() + 1..=LAST).chain([STRANGER]).fold(group, add));
    let mut nodes = Nodes::new(plan);
    start(&mut nodes, &[1, 2, 3, 4]);
    let config = nodes.council_config(1);
    let scope = config.scope(&config.roll().unwrap());
    acquire(&nodes, 1);
    let connect = || {
        let stream = greet_first(&nodes, Speaker::Client(CLERK), &clerk());
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    };
    // Asks for the last number of a client.
    let ask = |mut stream: &TcpStream, id| -> Result<(), frame::Error> {
        let request = Request::sign(&keys(id), &scope, ClientId::new(id), 0, &[]).unwrap();
        stream.write_all(&frame::encode(Kind::Request, GROUP, &request)?)?;
        while frame::read::<Reply>(&mut stream, &mut Vec::new(), Kind::Reply, GROUP)?.client
            != request.client
        {}
        Ok(())
    };
    assert!(matches!(ask(&connect(), STRANGER), Err(frame::Error::Closed)), "it has another key");
    let stream = connect();
    (CLERK.number()..LAST).for_each(|id| ask(&stream, id).unwrap());
    assert!(matches!(ask(&stream, LAST), Err(frame::Error::Closed)), "one too many");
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
    let mut nodes = Nodes::new(plan());
    for round in 1..=2 {
        start(&mut nodes, &[1, 2, 3, 4]);
        // Two connections that complete the handshake and then send nothing.
        let _idle = [
            greet_first(&nodes, Speaker::Client(CLERK), &clerk()),
            greet_first(&nodes, Speaker::Member(Slot::new(2)), &keys(3)),
        ];
        assert_eq!(acquire(&nodes, round), usize::try_from(round).unwrap());
        nodes.stop_all();
        // The system lists a thread for a moment after it has ended and was joined.
        until("the end of all threads", || running().is_empty());
    }
}

#[test]
fn a_connection_without_a_valid_proof_is_closed() {
    let mut nodes = Nodes::new(plan());
    start(&mut nodes, &[1]);
    let config = nodes.council_config(1);
    let scope = config.scope(&config.roll().unwrap());
    let is_closed_within = |time, who, keys: Keys, to: u8, change: u64| {
        let hello = |nonce| Hello::sign(&keys, &scope, who, Slot::new(to), nonce ^ change);
        let mut stream = greet(&config.listen, hello);
        stream.set_read_timeout(Some(time)).unwrap();
        stream.read(&mut [0]).is_ok_and(|length| length == 0)
    };
    let is_closed = |who, key, to, change| is_closed_within(PATIENCE, who, key, to, change);
    let moment = Duration::from_millis(100);
    let member = |slot| Speaker::Member(Slot::new(slot));
    assert!(!is_closed_within(moment, member(1), keys(2), 0, 0), "a valid proof");
    assert!(!is_closed_within(moment, Speaker::Client(CLERK), clerk(), 0, 0), "a valid proof");
    assert!(is_closed(member(1), keys(3), 0, 0), "the key of another member");
    assert!(is_closed(member(1), keys(2), 2, 0), "a hello for another member");
    assert!(is_closed(member(1), keys(2), 0, 1), "a hello for another nonce");
    assert!(is_closed(member(0), keys(1), 0, 0), "the node itself");
    assert!(is_closed(member(9), keys(2), 0, 0), "no member");
    assert!(is_closed(Speaker::Client(ClientId::new(8)), clerk(), 0, 0), "no client");
    assert!(is_closed(Speaker::Client(CLERK), keys(2), 0, 0), "a member's key");
}

// Three of four members are correct, so all three are needed. The faulty fourth one and unknown peers open
// many connections to the first.
#[test]
fn a_member_can_connect_while_others_flood_the_listener() {
    if has_run_alone() {
        return;
    }
    let mut nodes = Nodes::new(plan());
    start(&mut nodes, &[1, 3]);
    let to: SocketAddr = nodes.address(1).parse().unwrap();
    let who = Speaker::Member(Slot::new(3));
    let liars: Vec<_> = (0..300).map(|_| greet_first(&nodes, who, &keys(4))).collect();
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut unknown = VecDeque::new();
            while !is_over.load(Ordering::Relaxed) {
                unknown.extend(TcpStream::connect(to));
                unknown.drain(..unknown.len().saturating_sub(300));
            }
        });
        start(&mut nodes, &[2]);
        let leases = acquire(&nodes, 1);
        is_over.store(true, Ordering::Relaxed);
        assert_eq!((leases, liars.len()), (1, 300));
    });
}

// The packets of a faulty member use only its own quota and its own turns at the signature checks.
#[test]
fn a_member_that_floods_the_others_does_not_stop_the_group() {
    let mut nodes = Nodes::new(plan());
    start(&mut nodes, &[1, 2, 3]);
    let config = nodes.council_config(4);
    let roll = config.roll().unwrap();
    let liar = Signer::new(keys(4), &roll, config.scope(&roll), Slot::new(3)).unwrap();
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
        for slot in 0..3 {
            let mut stream =
                greet(&nodes.address(slot + 1), |nonce| liar.hello(Slot::new(slot), nonce));
            let frame = |packet| frame::encode(Kind::Member, GROUP, packet).unwrap();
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
            assert_eq!(acquire(&nodes, round), usize::try_from(round).unwrap());
        }
        is_over.store(true, Ordering::Relaxed);
    });
}

// The group works without this link, so only the logs can show the mistake.
#[test]
fn a_wrong_address_or_key_in_one_file_is_named_in_the_logs() {
    let mut nodes = Nodes::new(plan());
    let mut swapped = [1, 2, 3, 4].map(|id| nodes.council_config(id));
    let mut other_key = swapped.clone();
    let address = swapped[1].members[2].address.clone();
    swapped[1].members[2].address = std::mem::replace(&mut swapped[1].members[3].address, address);
    other_key[1].members[2].key = keys(99).public().to_string();
    let cases = [
        (swapped, 3, "member 1 takes this member for member 2; correct the address of member 2"),
        (other_key, 0, "a connection in the name of member 1 has a wrong signature"),
    ];
    for (configs, at, expected) in cases {
        let (lines, log) = std::sync::mpsc::channel();
        for (slot, config) in (0..).zip(&configs) {
            let lines = lines.clone();
            let logger = Box::new(move |line: &str| drop(lines.send((slot, line.to_owned()))));
            start_with(&mut nodes, slot + 1, config, logger);
        }
        let mut is_explained = false;
        let mut is_refused = false;
        while !is_explained || !is_refused {
            let (slot, line) = log.recv_timeout(PATIENCE).expect(expected);
            is_explained |= slot == at && line.starts_with(expected);
            is_refused |= slot == 1 && line.contains("refuses the connections of this member");
        }
        nodes.stop_all();
    }
}

#[test]
fn a_member_whose_disk_was_lost_stops_and_says_what_to_do() {
    let mut nodes = Nodes::new(plan());
    // Without the third member, the group needs the vote of the last one.
    start(&mut nodes, &[1, 2, 4]);
    assert_eq!(acquire(&nodes, 1), 1);
    start(&mut nodes, &[3]);
    nodes.stop(4);
    for part in ["log", "states"] {
        fs::remove_dir_all(nodes.folder(4).join(part)).unwrap();
    }
    start(&mut nodes, &[4]);
    let why = nodes.await_end(4).unwrap_err().to_string();
    assert!(why.contains("make a new key with `quorate council key`"), "{why}");
    assert_eq!(acquire(&nodes, 2), 2);
}
