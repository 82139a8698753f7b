//! What a member's port does with other bytes than those of a peer, and with too many connections.

use crate::world::*;
use quorate::member::Output;
use quorate_member::limits::{CLIENTS, FRAME, GREETINGS, NODES, SILENCE};
use quorate_member::{Event, Frames, Runtime, Serde, Tcp};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

fn connect(group: &Group) -> TcpStream {
    TcpStream::connect(group.address(1)).unwrap()
}

/// As this node, or as a client. Returns whether the member greets back.
fn greet(mut stream: &TcpStream, node: Option<u64>) -> bool {
    let id = node.unwrap_or(0).to_le_bytes();
    let greeting = [&b"quorate1"[..], &[node.is_some().into()], &id].concat();
    stream.write_all(&greeting).is_ok() && stream.read_exact(&mut [0; 17]).is_ok()
}

fn wait_for_end(mut stream: &TcpStream) {
    let _ = stream.read_to_end(&mut Vec::new());
}

#[test]
fn garbage_ends_only_its_connection() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 1);
        let client = group.client();
        client.propose(Serde(7)).wait().unwrap();
        for garbage in [&b"GET / HTTP/1.1\r\n\r\n"[..], b"x", b"quorate1\x07 no such kind"] {
            let mut stream = connect(&group);
            stream.write_all(garbage).unwrap();
            wait_for_end(&stream);
        }
        until_warned(group.at(1), "no member or client");
        assert_eq!(*client.propose(Serde(8)).wait().unwrap(), 2);
    });
}

#[test]
fn a_frame_at_the_limit_arrives_and_a_longer_one_ends_its_connection() {
    on_each_runtime(|runtime| {
        let group = Group::planned(runtime, 1);
        let has_arrived = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&has_arrived);
        let builder = group.builder(1).with_events(move |it| {
            if let Event::Member(Output::Event(quorate::Event::Ignored { .. })) = it {
                flag.store(true, Ordering::Relaxed);
            }
        });
        let member = builder.found(group.files(1), group.tcp()).unwrap();
        add(&member, 7);
        let mut frames = Frames::default();
        frames.push(&vec![0xff; FRAME]);
        let mut stream = connect(&group);
        assert!(greet(&stream, None));
        stream.write_all(frames.as_bytes()).unwrap();
        until("the frame", || has_arrived.load(Ordering::Relaxed));
        stream.write_all(&(FRAME as u32 + 1).to_le_bytes()).unwrap();
        wait_for_end(&stream);
        until_warned(&member, &format!("a frame has {} bytes", FRAME + 1));
        assert_eq!(add(&member, 8), 2);
    });
}

#[test]
fn silence_ends_a_connection_but_an_idle_client_stays() {
    on_each_runtime(|runtime| {
        let group = Group::running(runtime, 1);
        let client = group.client();
        client.propose(Serde(7)).wait().unwrap();
        let began = Instant::now();
        let mute = connect(&group);
        let mut halfway = connect(&group);
        assert!(greet(&halfway, None));
        halfway.write_all(&[9, 0, 0, 0, 1]).unwrap();
        wait_for_end(&mute);
        // The kernel counts a timeout in coarse ticks.
        assert!(began.elapsed() > SILENCE - Duration::from_millis(100));
        wait_for_end(&halfway);
        until_warned(group.at(1), "timed out");
        assert_eq!(*client.propose(Serde(8)).wait().unwrap(), 2);
    });
}

#[test]
fn a_wrong_address_is_named_and_can_be_corrected() {
    on_each_runtime(|runtime| {
        let group = Group::planned(runtime, 2);
        let [one, two] = [0, 1].map(|it| group.addresses[it].clone());
        let tcp = Tcp::new([one.clone(), (two.0, one.1)]);
        let addresses = tcp.addresses();
        let first = group.builder(1).found(group.files(1), tcp).unwrap();
        let second = group.builder(2).found(group.files(2), Tcp::new([two.clone()])).unwrap();
        until_warned(&first, "node 1 answers there");
        until_warned(&second, "no address of node 1");
        addresses.set(two.0, two.1);
        assert_eq!(add(&second, 7), 1);
    });
}

/// One runtime after the other, because each needs thousands of files.
#[test]
fn each_kind_of_connection_has_its_limit() {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
        let maximum = getrlimit(Resource::Nofile).maximum;
        let current = Some(maximum.unwrap_or(u64::MAX).min(8_192));
        setrlimit(Resource::Nofile, Rlimit { current, maximum }).unwrap();
    }
    for run in RUNTIMES {
        run(|runtime| fill(runtime, CLIENTS, |_| None, "clients are connected"));
        run(|runtime| fill(runtime, NODES, |nth| Some(100 + nth as u64), "nodes are connected"));
        run(fill_with_idle_sockets);
    }
}

fn fill(runtime: Runtime, limit: usize, name: fn(usize) -> Option<u64>, warning: &str) {
    let group = Group::running(runtime, 1);
    let all = Arc::new(Mutex::new(Vec::<TcpStream>::new()));
    let alive = Arc::downgrade(&all);
    thread::spawn(move || {
        while let Some(all) = alive.upgrade() {
            all.lock().unwrap().iter().for_each(|mut it| _ = it.write_all(&[0; 4]));
            drop(all);
            thread::sleep(Duration::from_millis(500));
        }
    });
    for nth in 0..limit {
        let stream = connect(&group);
        assert!(greet(&stream, name(nth)));
        all.lock().unwrap().push(stream);
    }
    assert!(!greet(&connect(&group), name(limit)));
    until_warned(group.at(1), warning);
    all.lock().unwrap().pop();
    until("room", || greet(&connect(&group), name(limit)));
    assert_eq!(add(group.at(1), 7), 1);
}

fn fill_with_idle_sockets(runtime: Runtime) {
    let group = Group::running(runtime, 1);
    // An attempt shows nothing if it is so slow that silence ends the sockets.
    until("the end of only the oldest socket", || {
        let began = Instant::now();
        let all = Vec::from_iter((0..=GREETINGS).map(|_| connect(&group)));
        wait_for_end(&all[0]);
        began.elapsed() < SILENCE / 2 && greet(&all[1], None) && greet(&all[GREETINGS], None)
    });
}
