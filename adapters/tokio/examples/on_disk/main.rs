//! A replicated key-value store that is larger than the memory of its nodes. `store.rs` is the store, and the other files test it.
//!
//! `cargo run --release -p quorate-tokio --example on_disk` fills two nodes with 50 MB, and a third one joins. Then a fourth one joins
//! while clients write. Its transfer is cut and resumed, and the leader is killed meanwhile. In the end all four databases must be equal.
//! `-- --megabytes 2000` does that with 2 GB, and needs about 16 GB of disk.

mod network;
mod nodes;
mod store;

use network::{Relay, plain_copy};
use nodes::{MEMORY, Nodes};
use quorate_std::{Database, Group, Guarantee, OnDisk};
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};
use store::{Command, Store};

type Error = quorate_std::database::Error;

/// The bytes of each value, and how many clients write them.
const VALUE: u64 = 60_000;
const WRITERS: u64 = 8;
/// How long each step may take.
const PATIENCE: Duration = Duration::from_secs(120);

fn main() -> Result<(), Error> {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let megabytes = match arguments.as_slice() {
        [word, rest @ ..] if word == "node" => return nodes::serve(rest),
        [flag, number] if flag == "--megabytes" => {
            number.parse().ok().filter(|it| *it >= 50).ok_or("give at least 50 megabytes")?
        }
        _ => 50, // `cargo test` passes its own arguments.
    };
    let folder = tempfile::tempdir()?;
    let mut nodes = Nodes::new(folder.path())?;
    run(&mut nodes, megabytes * 1_000_000).inspect_err(|_| eprintln!("{}", nodes.logs()))
}

fn run(nodes: &mut Nodes, bytes: u64) -> Result<(), Error> {
    let began = Instant::now();
    let say = |what: &str| println!("{:7.1} s  {what}", began.elapsed().as_secs_f64());
    (1..=2).try_for_each(|id| nodes.start(id))?;
    nodes.found()?;
    let group = Group::<OnDisk<Store>>::connect(&nodes::setup(nodes.founders()), None)?
        .within(Duration::from_secs(60));
    let term = until(nodes, Nodes::leader)?.term;
    fill(&group, bytes / VALUE)?;
    say(&format!(
        "nodes 1 and 2 have {} MB, and each may use {} MB of memory",
        bytes / 1_000_000,
        MEMORY / 1_000_000
    ));

    // The copy comes first and stays, because memory that another file has just freed takes writes much faster.
    let plain = plain_copy(
        &nodes.data(1).join("database/store.redb"),
        bytes,
        &nodes.data(1).with_extension("copy"),
    )?;
    let joining = Instant::now();
    nodes.start(3)?;
    until(nodes, |it| {
        (it.voters() == 3 && it.figure(3, "database_backlog") == Some(0)).then_some(())
    })?;
    let joined = joining.elapsed();
    let (sent, millis) = until(nodes, |it| {
        it.figure(3, "transfer_state_bytes").zip(it.figure(3, "transfer_state_ms"))
    })?;
    say("node 3 has joined");

    let is_over = AtomicBool::new(false);
    let (elections, written) = thread::scope(|scope| {
        let writing = scope.spawn(|| write_until(&group, &is_over));
        let joined = join_with_faults(nodes, bytes, &say);
        is_over.store(true, Relaxed);
        Ok::<_, Error>((joined? - term, writing.join().map_err(|_| "the client has failed")??))
    })?;
    let last = group.read(format!("new {}", written - 1), Guarantee::Linearizable)?.answer;
    if last != Some(value(written - 1)) || !group.propose(Command::Remove("old 0".to_owned()))? {
        return Err("a value is lost".into());
    }

    let applied =
        |it: &Nodes| BTreeSet::from_iter((1..=4).map(|id| it.status(id).map(|it| it.applied)));
    until(nodes, |it| Some(applied(it)).filter(|it| it.len() == 1 && !it.contains(&None)))?;
    (1..=4).try_for_each(|id| nodes.end(id, false))?;
    let digests = (1..=4).map(|id| digest(nodes, id)).collect::<Result<BTreeSet<_>, _>>()?;
    match digests.first() {
        Some((size, _)) if digests.len() == 1 && size / VALUE >= bytes / VALUE + written - 1 => {
            say("all four databases are equal")
        }
        _ => return Err(format!("the databases differ, or lack values: {digests:?}").into()),
    }

    let rates = [sent as f64 / 1e3 / millis as f64, bytes as f64 / 1e6 / plain.as_secs_f64()];
    println!("most memory of each node, in MB        {:?}", nodes.peaks);
    println!("from the start of node 3 to its vote   {:.1} s", joined.as_secs_f64());
    println!(
        "its transfer, and a plain copy         {:.0} and {:.0} MB a second: {:.2}",
        rates[0],
        rates[1],
        rates[0] / rates[1]
    );
    println!("elections before the leader's death    {elections}");
    println!("on_disk: ok");
    Ok(())
}

/// Lets node 4 join through a connection that breaks twice. Returns the term in which the leader is killed.
fn join_with_faults(nodes: &mut Nodes, bytes: u64, say: &dyn Fn(&str)) -> Result<u64, Error> {
    let [listen, advertise] = nodes.addresses.get_mut(&4).ok_or("there is no node 4")?;
    let (relay, address) = Relay::to(listen.clone())?;
    *advertise = address;
    relay.allow(bytes / 3);
    nodes.start(4)?;
    until(nodes, |_| relay.is_cut().then_some(()))?;
    say("node 4 joins while a client writes; its transfer is cut after a third");

    thread::sleep(Duration::from_secs(2));
    relay.allow(bytes / 3);
    until(nodes, |_| relay.is_cut().then_some(()))?;
    until(nodes, |it| it.figure(4, "transfer_resumed").filter(|it| *it > 0))?;
    let leader = until(nodes, Nodes::leader)?;
    nodes.end(leader.node, true)?;
    relay.allow(u64::MAX);
    say(&format!(
        "it has gone on where it was; after two thirds the leader, node {}, is killed",
        leader.node
    ));

    until(nodes, |it| it.status(4).filter(|it| it.applied > leader.commit))?;
    nodes.start(leader.node)?;
    until(nodes, |it| (it.voters() == 4).then_some(()))?;
    say(&format!("node 4 has the state of the next leader, and node {} is back", leader.node));
    Ok(leader.term)
}

fn value(number: u64) -> String {
    format!("{number:020}").repeat(VALUE as usize / 20)
}

/// A new key has had no value, unless the command has taken effect twice.
fn add(group: &Group<OnDisk<Store>>, kind: &str, number: u64) -> Result<(), Error> {
    match group.propose(Command::Set(format!("{kind} {number}"), value(number)))? {
        true => Err("a command has taken effect twice".into()),
        false => Ok(()),
    }
}

fn fill(group: &Group<OnDisk<Store>>, count: u64) -> Result<(), Error> {
    let write = |first: u64| {
        (first..count).step_by(WRITERS as usize).try_for_each(|it| add(group, "old", it))
    };
    thread::scope(|scope| {
        let writers = Vec::from_iter((0..WRITERS).map(|first| scope.spawn(move || write(first))));
        writers.into_iter().try_for_each(|it| it.join().map_err(|_| "a client has failed")?)
    })
}

/// Writes about 3 MB a second. Returns the number of values.
fn write_until(group: &Group<OnDisk<Store>>, is_over: &AtomicBool) -> Result<u64, Error> {
    let mut count = 0;
    while count == 0 || !is_over.load(Relaxed) {
        add(group, "new", count)?;
        count += 1;
        thread::sleep(Duration::from_millis(15));
    }
    Ok(count)
}

/// The size and a hash of the values of a node that does not run.
fn digest(nodes: &Nodes, id: u64) -> Result<(u64, u64), Error> {
    struct Hashing(u64, DefaultHasher);
    impl Write for Hashing {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 += bytes.len() as u64;
            self.1.write(bytes);
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let (mut store, mut hashing) =
        (Store::open(&nodes.data(id).join("database"))?, Hashing(0, DefaultHasher::new()));
    Store::export(&store.view()?, &mut hashing)?;
    Ok((hashing.0, hashing.1.finish()))
}

/// Calls `found` until it returns something.
fn until<T>(nodes: &mut Nodes, mut found: impl FnMut(&Nodes) -> Option<T>) -> Result<T, Error> {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        nodes.check()?;
        match found(nodes) {
            Some(found) => return Ok(found),
            None => thread::sleep(Duration::from_millis(50)),
        }
    }
    Err("a step has not ended in time".into())
}
