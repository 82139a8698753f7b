//! A client that changes the shop in each group, and checks that each change takes effect once.

use quorate::id::{ClientId, GroupId};
use quorate::limits::Limits;
use quorate::replica;
use quorate_host::service::application::{Command, Response};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::shop::{Command as Order, Shop, Summary};
use quorate_kit::simulated::{End, World, short_log};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

/// A transfer sends so many bytes at a time.
pub(crate) const CHUNK: u64 = 8 << 10;
/// The number of the request for the first part of a backup.
pub(crate) const EXPORT: u64 = u64::MAX - 1_000_000;
const CLIENT: ClientId = ClientId::new(7);

/// A shop in memory and one in a database have the same requests and replies.
pub(crate) type Asked = Ask<Command<Shop>, Option<String>>;
pub(crate) type Said = ReplyBody<Response<Shop>, Summary>;

/// A short log, and short chunks.
pub(crate) const fn short(it: Limits) -> Limits {
    Limits { chunk: CHUNK as usize / 2, ..short_log(it) }
}

pub(crate) const fn open_session() -> Asked {
    Ask::Submit(replica::Request::Open { client: CLIENT })
}

const fn command(sequence: u64, order: Order) -> Asked {
    Ask::Submit(replica::Request::Command {
        client: CLIENT,
        sequence,
        command: Command::Own(order),
    })
}

/// Lists its sequence number in the shop. It carries a text of this length, which the shop does not keep.
pub(crate) fn order(sequence: u64, length: usize) -> Asked {
    command(sequence, Order::Order(sequence, "x".repeat(length)))
}

/// Adds a text of this length to the shop, or removes one.
pub(crate) fn change_of_texts(sequence: u64, length: Option<usize>) -> Asked {
    command(sequence, length.map_or(Order::Discard, |it| Order::Keep("x".repeat(it))))
}

pub(crate) fn send(end: &End, group: u64, number: u64, ask: Asked) {
    end.send(Kind::Request, GroupId::new(group), &Request { number, ask });
}

pub(crate) fn reply<A: DeserializeOwned>(
    end: &End,
    group: u64,
) -> Option<Reply<Response<Shop>, A>> {
    Some(frame::value_of(&end.frame()?, Kind::Reply, GroupId::new(group)).unwrap())
}

/// The next reply, if it comes within 50 ms.
pub(crate) fn await_reply<A: DeserializeOwned>(
    world: &mut World,
    end: &End,
    group: u64,
) -> Option<ReplyBody<Response<Shop>, A>> {
    (0..50).find_map(|_| {
        world.pass(1);
        reply(end, group).map(|it| it.body)
    })
}

pub(crate) fn ask_once(
    world: &mut World,
    id: u8,
    group: u64,
    number: u64,
    ask: Asked,
) -> Option<Said> {
    let end = world.client(id);
    send(&end, group, number, ask);
    await_reply(world, &end, group)
}

/// What a group has acknowledged.
#[derive(Clone, Copy, Default)]
pub(crate) struct Written {
    sequence: u64,
    pub(crate) orders: usize,
    pub(crate) texts: usize,
}

pub(crate) struct Writer {
    pub(crate) world: World,
    pub(crate) written: BTreeMap<u64, Written>,
}

impl Writer {
    /// Opens a session in each group up to this number. A cluster creates these groups first.
    pub(crate) fn new(mut world: World, groups: u64) -> Self {
        if world.plan.kind.has_many() {
            world.create(1, groups);
            world.pass(3_000);
        }
        let written = (1..=groups).map(|group| (group, Written::default())).collect();
        let mut it = Self { world, written };
        for group in 1..=groups {
            let said = it.ask(group, &open_session());
            assert!(matches!(said, ReplyBody::Opened), "{said:?}");
        }
        it
    }

    /// Asks whichever node leads, until one gives an outcome.
    #[track_caller]
    fn ask(&mut self, group: u64, ask: &Asked) -> Said {
        let mut last = None;
        for _ in 0..300 {
            for id in self.world.leaders(GroupId::new(group)) {
                match ask_once(&mut self.world, id, group, 1, ask.clone()) {
                    it @ (None
                    | Some(
                        ReplyBody::Busy(_) | ReplyBody::Unknown | ReplyBody::NotLeader { .. },
                    )) => last = it,
                    Some(it) => return it,
                }
            }
            self.world.pass(100);
        }
        panic!("group {group} gives no outcome, only {last:?}: {}", self.world.logs());
    }

    /// Sends so many orders.
    #[track_caller]
    pub(crate) fn write(&mut self, group: u64, count: u64) {
        self.write_long(group, count, 0);
    }

    #[track_caller]
    pub(crate) fn write_long(&mut self, group: u64, count: u64, length: usize) {
        for _ in 0..count {
            let before = self.written[&group];
            let sequence = before.sequence + 1;
            let orders = before.orders + 1;
            let said = self.ask(group, &order(sequence, length));
            assert_eq!(said, ReplyBody::Done(Response::Own(orders as i64)), "group {group}");
            self.written.insert(group, Written { sequence, orders, ..before });
        }
    }

    /// Adds a text of this length, or removes one. Returns whether the group has taken that, once.
    #[track_caller]
    pub(crate) fn change(&mut self, group: u64, length: Option<usize>) -> bool {
        let before = self.written[&group];
        let sequence = before.sequence + 1;
        let texts =
            if length.is_some() { before.texts + 1 } else { before.texts.saturating_sub(1) };
        match self.ask(group, &change_of_texts(sequence, length)) {
            ReplyBody::Done(Response::Own(count)) => {
                assert_eq!(count, texts as i64, "group {group}");
                self.written.insert(group, Written { sequence, texts, ..before });
                true
            }
            ReplyBody::Rejected(why) if why.contains("larger than its limit") => false,
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    pub(crate) fn assert_reads_all(&mut self, group: u64) {
        let Written { orders, texts, .. } = self.written[&group];
        let said = self.ask(group, &Ask::Query(None));
        let has_all = matches!(&said, ReplyBody::Answer(it) if (it.orders.len(), it.texts) == (orders, texts));
        assert!(has_all, "{said:?}, not {orders} orders and {texts} texts");
    }
}
