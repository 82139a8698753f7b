//! What the tests of a Raft node with a lease table have in common.

use quorate::id::ClientId;
use quorate::lease::{Command, Name, Response, Table, Token};
use quorate::replica::Request;
use quorate::time::Span;
use quorate_host::config::Config;
use quorate_host::group::raft::driver::Event;
use quorate_host::service::lease::{Answer, Query};
use quorate_host::wire::protocol::{Ask, ReplyBody};
use quorate_kit::drivers::{Node, raft_config, request};
use quorate_kit::{Kind, Plan};
use std::path::Path;

/// The configuration of the first of so many founders. Its data are in `data` below this folder.
pub(crate) fn first_of(founders: u8, folder: &Path) -> Config {
    raft_config(&Plan::of(Kind::Raft).founders(founders), 1, &folder.join("data"))
}

pub(crate) fn list() -> Ask<Command, Query> {
    Ask::Query(Query::List { prefix: String::new() })
}

/// A new client acquires a lease for `ann`, in a group with a single node.
pub(crate) fn acquire<'a>(
    node: &'a mut Node<Table>,
    scope: &str,
) -> &'a ReplyBody<Response, Answer> {
    let client = ClientId::new(node.driver.replica().applied().entry.index.number());
    node.ask(1, Ask::Submit(Request::Open { client }));
    let scope = Name::new(scope).unwrap();
    let holder = Name::new("ann").unwrap();
    let command = Command::Acquire { scope, holder, duration: Span::secs(60) };
    node.ask(1, Ask::Submit(Request::Command { client, sequence: 1, command }))
}

/// 1,024 requests that fill the log and change no lease. They have the numbers after `sequence`, which advances.
pub(crate) fn filling(sequence: &mut u64) -> Vec<Event<Table>> {
    let client = ClientId::new(7);
    let command = Command::Renew { scope: Name::new("nobody's").unwrap(), token: Token::ZERO };
    let next = |_| {
        *sequence += 1;
        request(1, Ask::Submit(Request::Command { client, sequence: *sequence, command }))
    };
    (0..1_024).map(next).collect()
}

/// Whether a snapshot has replaced the beginning of the node's log.
pub(crate) fn has_compacted(node: &Node<Table>) -> bool {
    node.driver.replica().raft().log().start().index.number() > 0
}
