//! Many threads use one handle. Its nodes are scripts.

use crate::handle::shop::{Command::Sell, Shop};
use quorate::replica;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request, Welcome};
use quorate_std::Keys;
use quorate_std::application::{Command, Response};
use quorate_std::{Failure, Group, GroupId, GroupSetup, NodeId};
use std::collections::BTreeMap;
use std::io::Read as _;
use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;
use std::time::Instant;

const GROUP: GroupId = GroupId::new(1);
const LONG: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_millis(100);

/// The node's end of a connection.
struct Leader(TcpStream);

impl Leader {
    fn accept(listener: &TcpListener) -> Self {
        let mut stream = listener.accept().unwrap().0;
        stream.set_read_timeout(Some(LONG)).unwrap();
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

    /// Opens sessions until a sale arrives. Returns its item and the number of its request, unless the connection has ended.
    fn sale(&mut self) -> Option<(usize, u64)> {
        loop {
            let Request::<Command<Shop>, ()> { number, ask } =
                frame::read(&mut self.0, &mut Vec::new(), Kind::Request, GROUP).ok()?;
            match ask {
                Ask::Submit(replica::Request::Command {
                    command: Command::Own(Sell(item)),
                    ..
                }) => return Some((item.parse().unwrap(), number)),
                Ask::Submit(_) => self.reply(number, ReplyBody::Opened),
                _ => self.reply(number, ReplyBody::Unknown),
            }
        }
    }

    /// Waits until so many sales are under way.
    fn gather(&mut self, count: usize) -> BTreeMap<usize, u64> {
        let mut all = BTreeMap::new();
        while all.len() < count {
            all.extend([self.sale().expect("more sales are under way")]);
        }
        all
    }

    fn answer(&mut self, (item, number): (usize, u64)) {
        self.reply(number, ReplyBody::Done(Response::Own(is_in_stock(item))));
    }
}

const fn is_in_stock(item: usize) -> bool {
    item.count_ones().is_multiple_of(2)
}

fn listening() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    (listener, address)
}

/// Starts a thread for each of so many items, which checks its response.
fn selling(count: usize) -> (TcpListener, Group<Shop>, Vec<thread::JoinHandle<()>>) {
    let (listener, address) = listening();
    let shop = Group::connect(&GroupSetup::new().member(1, address), None).unwrap().within(LONG);
    let sell = |item: usize| {
        let shop: Group<Shop> = shop.clone();
        thread::spawn(move || {
            assert_eq!(shop.propose(Sell(item.to_string())), Ok(is_in_stock(item)))
        })
    };
    let threads = (0..count).map(sell).collect();
    (listener, shop, threads)
}

#[test]
fn one_connection_has_256_commands_under_way_and_a_further_one_is_not_sent() {
    let (listener, shop, threads) = selling(256);
    let mut leader = Leader::accept(&listener);
    let sales = leader.gather(256);
    let further = shop.within(SHORT).propose(Sell("256".to_owned()));
    assert!(matches!(further, Err(Failure::NoAnswer { .. })), "{further:?}");
    drop(shop);
    sales.into_iter().rev().for_each(|it| leader.answer(it));
    while let Some(repeated) = leader.sale() {
        assert!(repeated.0 < 256);
        leader.answer(repeated);
    }
    threads.into_iter().for_each(|it| it.join().unwrap());
}

#[test]
fn all_commands_on_a_connection_that_breaks_go_on_over_one_new_connection() {
    let (listener, _, threads) = selling(40);
    Leader::accept(&listener).gather(40);
    let mut leader = Leader::accept(&listener);
    while let Some(sale) = leader.sale() {
        leader.answer(sale);
    }
    threads.into_iter().for_each(|it| it.join().unwrap());
}

/// The node reads about 1 MB a second, and the long commands have 24 MB.
#[test]
fn a_call_ends_at_its_timeout_while_other_threads_write_long_commands() {
    let (listener, shop, threads) = selling(32);
    let mut leader = Leader::accept(&listener);
    leader.gather(32).into_iter().for_each(|it| leader.answer(it));
    threads.into_iter().for_each(|it| it.join().unwrap());
    thread::spawn(move || {
        while leader.0.read(&mut [0; 10_000]).is_ok_and(|it| it > 0) {
            thread::sleep(Duration::from_millis(10));
        }
    });
    let sell = |length, within| {
        let began = Instant::now();
        shop.within(within).propose(Sell("0".repeat(length))).unwrap_err();
        began.elapsed()
    };
    thread::scope(|scope| {
        for _ in 0..24 {
            scope.spawn(|| sell(1_000_000, 30 * SHORT));
        }
        let longest = (0..20).map(|_| sell(1, SHORT)).max().unwrap();
        assert!(longest < 6 * SHORT, "a call with a timeout of {SHORT:?} took {longest:?}");
    });
}

/// With a connection for each of 256 IDs to each of four members, a process would exceed the usual limit of 1,024 open files.
#[test]
fn a_key_with_many_ids_opens_few_connections_to_a_council() {
    const IDS: u64 = 64;
    let (keys, members) = (|seed| Keys::from_seed(&[seed; 32]), [(); 4].map(|()| listening()));
    let setup = (1..=IDS).fold(GroupSetup::new(), |it, id| it.client(id, keys(9).public()));
    let setup = (0..)
        .zip(&members)
        .fold(setup, |all, (slot, it)| all.council_member(slot, it.1.clone(), keys(slot).public()));
    let shop = Group::<Shop>::connect(&setup, None).unwrap().signed_by(keys(9)).unwrap();
    thread::scope(|scope| {
        for _ in 0..IDS {
            scope.spawn(|| shop.within(5 * SHORT).propose(Sell(String::new())).unwrap_err());
        }
    });
    members[0].0.set_nonblocking(true).unwrap();
    let connections = Vec::from_iter(members[0].0.incoming().map_while(Result::ok)).len();
    // A client whose handshake gets no answer may have connected twice.
    assert!(connections <= 2 * 16, "{connections} connections to one member");
}
