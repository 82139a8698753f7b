//! Runs `examples/udp.rs` as processes that are killed, behind a relay that loses, doubles and reorders datagrams.
#![cfg(unix)]

#[expect(dead_code, reason = "its `main` reads the command line")]
#[path = "../examples/udp.rs"]
mod example;

use quorate::rng::Rng;
use std::io::read_to_string;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

/// With this variable, the test's program is the example. Each line is an argument.
const ARGUMENTS: &str = "QUORATE_UDP_ARGUMENTS";
const NODES: usize = 3;

/// Gets SIGKILL when it is dropped.
struct Process(Child);

impl Process {
    fn start(args: &[&str]) -> Self {
        let mut command = Command::new(env::current_exe().unwrap());
        command.args(["--nocapture", "--quiet"]).env(ARGUMENTS, args.join("\n"));
        Self(command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap())
    }

    /// Waits for the end.
    #[track_caller]
    fn output(mut self) -> String {
        let began = Instant::now();
        while self.0.try_wait().unwrap().is_none() {
            assert!(began.elapsed() < Duration::from_secs(60), "the process does not end");
            thread::sleep(Duration::from_millis(5));
        }
        read_to_string(self.0.stdout.take().unwrap()).unwrap()
    }

    /// Asserts that a line of the output begins so.
    #[track_caller]
    fn assert_prints(self, first_words: &str) {
        let output = self.output();
        assert!(output.contains(&format!("\n{first_words}")), "no {first_words:?} in {output}");
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

fn bind() -> UdpSocket {
    UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap()
}

fn port(socket: &UdpSocket) -> u16 {
    socket.local_addr().unwrap().port()
}

/// Each node, and then the client, has a socket here that stands for it, and a port of its own.
struct Relay {
    sockets: [UdpSocket; NODES + 1],
    ports: [AtomicU16; NODES + 1],
}

impl Relay {
    fn forward(&self, to: usize) {
        let (mut rng, mut held, mut bytes) = (Rng::new(to as u64), Vec::new(), [0; 2_048]);
        loop {
            let Ok((length, source)) = self.sockets[to].recv_from(&mut bytes) else { continue };
            let from =
                self.ports.iter().position(|it| it.load(Relaxed) == source.port()).unwrap_or(NODES);
            self.ports[from].store(source.port(), Relaxed);
            let datagram = (from, bytes[..length].to_vec());
            let sent = match rng.below(20) {
                0 => vec![],
                1 | 2 => vec![datagram; 2],
                3 => {
                    held.push(datagram);
                    vec![]
                }
                4 => [datagram].into_iter().chain(held.pop()).collect(),
                _ => vec![datagram],
            };
            for (from, bytes) in sent {
                let _ = self.sockets[from]
                    .send_to(&bytes, (Ipv4Addr::LOCALHOST, self.ports[to].load(Relaxed)));
            }
        }
    }

    /// The ports of the nodes as one of them, or the client, sees them.
    fn ports_for(&self, me: usize) -> String {
        let seen = |at: usize| {
            if at == me { self.ports[at].load(Relaxed) } else { port(&self.sockets[at]) }
        };
        Vec::from_iter((0..NODES).map(|at| seen(at).to_string())).join(",")
    }

    fn start_node(&self, at: usize) -> Option<Process> {
        let (id, free) = ((at + 1).to_string(), port(&bind()));
        self.ports[at].store(free, Relaxed);
        Some(Process::start(&[&self.ports_for(at), "node", &id, folder().join(&id).to_str()?]))
    }
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("udp-{}", std::process::id()))
}

#[test]
fn each_number_is_added_once_although_processes_are_killed_and_datagrams_go_astray() {
    if let Ok(args) = env::var(ARGUMENTS) {
        return example::run(&Vec::from_iter(args.lines().map(String::from)))
            .unwrap_or_else(|error| println!("{error}"));
    }
    assert!(include_str!("../examples/udp.rs").lines().count() <= 170);
    let _ = fs::remove_dir_all(folder());
    let relay =
        Arc::new(Relay { sockets: std::array::from_fn(|_| bind()), ports: Default::default() });
    for to in 0..=NODES {
        let relay = Arc::clone(&relay);
        thread::spawn(move || relay.forward(to));
    }
    let add = || Process::start(&[&relay.ports_for(NODES), "add", "1"]);
    let mut nodes: [_; NODES] = std::array::from_fn(|at| relay.start_node(at));
    // The request or its answer may be lost.
    let found = |_| Process::start(&[&relay.ports_for(NODES), "found", "1"]).output();
    assert!((0..8).map(found).any(|it| it.contains("\nfounded") || it.contains("exists already")));
    add().assert_prints("1\n");
    for sum in 2..=13 {
        let client = add();
        thread::sleep(Duration::from_millis(sum as u64));
        // One node stays down until the answer, or all restart.
        if let Some(node) = nodes.get_mut(sum % 4) {
            *node = None;
        } else {
            nodes.fill_with(|| None);
            nodes = std::array::from_fn(|at| relay.start_node(at));
        }
        client.assert_prints(&format!("{sum}\n"));
        nodes = std::array::from_fn(|at| nodes[at].take().or_else(|| relay.start_node(at)));
    }
    nodes[0] = None;
    fs::remove_dir_all(folder().join("1")).unwrap();
    relay.start_node(0).unwrap().assert_prints("another founder has begun without these files");
    add().assert_prints("14\n");
    drop(nodes);
    fs::remove_dir_all(folder()).unwrap();
}
