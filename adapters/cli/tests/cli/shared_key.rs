//! Workers that share a key and a holder's name: each learns whether the group has granted the lease to it.

use crate::program::{Ran, await_some, command, quorate};
use crate::rules::{Kind, Nodes};
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::{fs, thread};

/// Enough that one opening has the acquisitions of several.
const WORKERS: usize = 8;

/// A grant whose answer is lost would keep the lease for an hour.
#[test]
fn all_workers_get_their_turn_in_a_group_with_both_protocols() {
    let nodes = Nodes::start(Kind::Hybrid);
    let [config, key, file] = ["0.toml", "client", "file"].map(|it| nodes.path(it));
    let work = || {
        let options = "--holder ann --for 1h --wait 2m --timeout 1m";
        let mut run = command(&format!("lease run db {options} --council {config} --key {key} --"));
        let script = "echo $QUORATE_TOKEN >>$0; sleep 0.05; echo $QUORATE_TOKEN >>$0";
        let ran = Ran::of(run.args(["sh", "-c", script, &file]));
        assert_eq!(ran.code, Some(0), "{ran:?}");
    };
    thread::scope(|scope| (0..WORKERS).for_each(|_| drop(scope.spawn(work))));
    let tokens: Vec<u64> =
        fs::read_to_string(&file).unwrap().lines().map(|it| it.parse().unwrap()).collect();
    assert!(tokens.is_sorted() && tokens.chunk_by(u64::eq).count() == WORKERS, "{tokens:?}");
}

/// The state of the relays between a client and the members.
#[derive(Default)]
struct Loss {
    has_begun: AtomicBool,
    answers: AtomicUsize,
    has_ended: AtomicBool,
}

/// The address of a relay to a member. It loses all answers from the request for the lease `door` on, until the loss has ended.
fn lossy_relay(member: String, loss: Arc<Loss>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let pass = move |mut from: TcpStream, mut to: TcpStream, is_answer: bool| {
        let (loss, mut bytes, mut has_lost) = (Arc::clone(&loss), [0; 4_096], false);
        thread::spawn(move || -> io::Result<()> {
            while let Ok(count @ 1..) = from.read(&mut bytes) {
                let has_ended = loss.has_ended.load(SeqCst);
                loss.has_begun.fetch_or(bytes[..count].windows(4).any(|it| it == b"door"), SeqCst);
                if is_answer && loss.has_begun.load(SeqCst) && !has_ended {
                    has_lost = true;
                    loss.answers.fetch_add(1, SeqCst);
                } else if has_lost {
                    break; // A part of a frame may be missing.
                } else {
                    to.write_all(&bytes[..count])?;
                }
            }
            to.shutdown(Shutdown::Both)
        })
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let Ok(member) = TcpStream::connect(&member) else { continue };
            pass(client.try_clone().unwrap(), member.try_clone().unwrap(), false);
            pass(member, client, true);
        }
    });
    address
}

#[test]
fn a_lost_answer_is_repeated_after_the_request_of_another_program() {
    for (kind, members) in [(Kind::Council, 0..4), (Kind::Hybrid, 4..8)] {
        let (nodes, loss) = (Nodes::start(kind), Arc::new(Loss::default()));
        let [direct, relayed, key] = ["0.toml", "relayed.toml", "client"].map(|it| nodes.path(it));
        let mut text = fs::read_to_string(&direct).unwrap();
        for member in &nodes.addresses[members] {
            let relay = lossy_relay(member.clone(), Arc::clone(&loss));
            text = text.replace(&format!("\"{member}\""), &format!("\"{relay}\""));
        }
        fs::write(&relayed, text).unwrap();
        let acquire = |scope: &str, file: &str| {
            let group = format!("--timeout 50s --council {file} --key {key}");
            quorate(&format!("lease acquire {scope} --holder ann --for 1h {group}")).done()
        };
        thread::scope(|scope| {
            scope.spawn(|| acquire("door", &relayed));
            await_some("lost answers", || (loss.answers.load(SeqCst) >= 4).then_some(()));
            acquire("gate", &direct);
            loss.has_ended.store(true, SeqCst);
        });
    }
}
