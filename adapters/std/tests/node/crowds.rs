//! Many threads use one handle. Its nodes are scripts.

use quorate::replica;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request, Welcome};
use quorate_kit::shop::{Command::Return, Shop};
use quorate_kit::sockets::clerk;
use quorate_kit::{Kind::Council, PATIENCE, Plan, await_some};
use quorate_std::application::{Command, Response};
use quorate_std::{Failure, Group, GroupId, GroupSetup, NodeId};
use std::collections::BTreeMap;
use std::io::Read as _;
use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

const GROUP: GroupId = GroupId::new(1);
const SHORT: Duration = Duration::from_millis(100);
const ROUND: Duration = Duration::from_millis(10);

/// The node's end of a connection.
struct Leader(TcpStream);

impl Leader {
    fn accept(listener: &TcpListener) -> Self {
        let mut stream = listener.accept().unwrap().0;
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        let _: Hello = frame::read(&mut stream, &mut Vec::new(), Kind::Hello, GROUP).unwrap();
        let welcome = Welcome::Here { node: NodeId::new(1) };
        let written = stream.write_all(&frame::encode(Kind::Hello, GROUP, &welcome).unwrap());
        // On a slow machine the client may have given this connection up.
        match written.and_then(|()| stream.peek(&mut [0])) {
            Ok(1) => Self(stream),
            _ => Self::accept(listener),
        }
    }

    fn reply(&mut self, number: u64, body: ReplyBody<Response<Shop>, ()>) {
        // The client of a repeated request may have gone.
        drop(
            self.0.write_all(&frame::encode(Kind::Reply, GROUP, &Reply { number, body }).unwrap()),
        );
    }

    /// Opens sessions until a return arrives. Returns its item and the number of its request, unless the connection has ended.
    fn next_return(&mut self) -> Option<(usize, u64)> {
        loop {
            let Request::<Command<Shop>, ()> { number, ask } =
                frame::read(&mut self.0, &mut Vec::new(), Kind::Request, GROUP).ok()?;
            match ask {
                Ask::Submit(replica::Request::Command {
                    command: Command::Own(Return(item)),
                    ..
                }) => return Some((item.parse().unwrap(), number)),
                Ask::Submit(_) => self.reply(number, ReplyBody::Opened),
                _ => self.reply(number, ReplyBody::Unknown),
            }
        }
    }

    /// Waits until so many returns are under way.
    fn gather(&mut self, count: usize) -> BTreeMap<usize, u64> {
        let mut all = BTreeMap::new();
        while all.len() < count {
            all.extend([self.next_return().expect("more returns are under way")]);
        }
        all
    }

    fn answer(&mut self, (item, number): (usize, u64)) {
        self.reply(number, ReplyBody::Done(Response::Own(item as i64)));
    }
}

fn listening() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

/// Starts a thread for each of so many items, which checks its response.
fn returning(count: usize) -> (TcpListener, Group<Shop>, Vec<thread::JoinHandle<()>>) {
    let (listener, address) = listening();
    let shop =
        Group::connect(&GroupSetup::new().member(1, address), None).unwrap().within(PATIENCE);
    let send = |item: usize| {
        let shop: Group<Shop> = shop.clone();
        thread::spawn(move || assert_eq!(shop.propose(Return(item.to_string())), Ok(item as i64)))
    };
    let threads = (0..count).map(send).collect();
    (listener, shop, threads)
}

#[test]
fn one_connection_has_256_commands_under_way_and_a_further_one_is_not_sent() {
    let (listener, shop, threads) = returning(256);
    let mut leader = Leader::accept(&listener);
    let returns = leader.gather(256);
    let further = shop.within(SHORT).propose(Return("256".to_owned()));
    assert!(matches!(further, Err(Failure::NoAnswer { .. })), "{further:?}");
    drop(shop);
    returns.into_iter().rev().for_each(|it| leader.answer(it));
    while let Some(repeated) = leader.next_return() {
        assert!(repeated.0 < 256);
        leader.answer(repeated);
    }
    threads.into_iter().for_each(|it| it.join().unwrap());
}

#[test]
fn all_commands_on_a_connection_that_breaks_go_on_over_one_new_connection() {
    let (listener, _, threads) = returning(40);
    Leader::accept(&listener).gather(40);
    let mut leader = Leader::accept(&listener);
    while let Some(one) = leader.next_return() {
        leader.answer(one);
    }
    threads.into_iter().for_each(|it| it.join().unwrap());
}

/// Counts rounds of at least 10 ms until the counter is dropped. The rounds are a clock that slows down with the machine.
fn count_rounds() -> Arc<AtomicU32> {
    let rounds = Arc::new(AtomicU32::new(0));
    let counted = Arc::downgrade(&rounds);
    thread::spawn(move || {
        while let Some(rounds) = counted.upgrade() {
            thread::sleep(ROUND);
            rounds.fetch_add(1, Relaxed);
        }
    });
    rounds
}

#[test]
fn a_call_ends_at_its_timeout_while_other_threads_write_long_commands() {
    await_some("short calls that all end in time", || {
        let longest = longest_call_beside_long_commands();
        println!("a call with a timeout of {SHORT:?} took {longest} rounds");
        (longest < 60).then_some(())
    });
}

/// In rounds. The node reads 10 kB in a round, and the long commands have 24 MB.
fn longest_call_beside_long_commands() -> u32 {
    let (listener, shop, threads) = returning(32);
    let mut leader = Leader::accept(&listener);
    leader.gather(32).into_iter().for_each(|it| leader.answer(it));
    threads.into_iter().for_each(|it| it.join().unwrap());
    let rounds = count_rounds();
    thread::spawn(move || {
        while leader.0.read(&mut [0; 10_000]).is_ok_and(|it| it > 0) {
            thread::sleep(ROUND);
        }
    });
    let send = |length, within| {
        let before = rounds.load(Relaxed);
        shop.within(within).propose(Return("0".repeat(length))).unwrap_err();
        rounds.load(Relaxed) - before
    };
    thread::scope(|scope| {
        for _ in 0..24 {
            scope.spawn(|| send(1_000_000, 30 * SHORT));
        }
        (0..20).map(|_| send(1, SHORT)).max().unwrap()
    })
}

/// With a connection for each of 256 IDs to each of four members, a process would exceed the usual limit of 1,024 open files.
#[test]
fn a_key_with_many_ids_opens_few_connections_to_a_council() {
    const IDS: u64 = 64;
    let members = [(); 4].map(|()| listening());
    let address = |id: u8| members[usize::from(id) - 1].1.clone();
    let setup = Plan::of(Council).group(&address, &address);
    let setup = (1..=IDS).fold(setup, |it, id| it.client(id, clerk().public()));
    let shop = Group::<Shop>::connect(&setup, None).unwrap().signed_by(clerk()).unwrap();
    thread::scope(|scope| {
        for _ in 0..IDS {
            scope.spawn(|| shop.within(5 * SHORT).propose(Return(String::new())).unwrap_err());
        }
    });
    members[0].0.set_nonblocking(true).unwrap();
    let connections = Vec::from_iter(members[0].0.incoming().map_while(Result::ok)).len();
    // A client whose handshake gets no answer may have connected twice.
    assert!(connections <= 2 * 16, "{connections} connections to one member");
}
