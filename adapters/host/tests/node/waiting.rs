//! What a driver does with requests for which its machine has no room, or whose commands are too new.

use quorate::id::{ClientId, GroupId, Index, NodeId, Slot};
use quorate::lease::custody::{Command, Custody, Response};
use quorate::lease::{Name, Token};
use quorate::replica::{self, Input, Output, Replica};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Outbox, Refused};
use quorate_host::config::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::raft::driver::{Core, Driver, Event, Io};
use quorate_host::service::lease::{Answer, custody};
use quorate_host::service::rules::Policy;
use quorate_host::storage::store::{self, Store, Task};
use quorate_host::wire::address_book::Book;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use std::sync::Arc;

/// A replica that takes 128 uncommitted requests, as a group whose members may lie does.
struct Narrow(Replica<Custody>);

impl Core<Custody> for Narrow {
    fn replica(&self) -> &Replica<Custody> {
        &self.0
    }

    fn deadline(&self) -> Option<Instant> {
        self.0.deadline()
    }

    fn room_for_requests(&self) -> Option<usize> {
        let raft = self.0.raft();
        Some(128 - usize::try_from(raft.log().last().index.above(raft.commit())).unwrap())
    }

    fn step<X: Outbox<Output>>(
        &mut self,
        now: Now,
        input: Input<'_, Command>,
        out: &mut X,
    ) -> Result<(), Refused> {
        if let Input::Submit { requests } = input {
            assert!(Some(requests.len()) <= self.room_for_requests());
        }
        self.0.step(now, input, out)
    }
}

#[derive(Default)]
struct Effects {
    tasks: Vec<Task>,
    replies: Vec<Reply<Response, Answer>>,
}

impl Io for Effects {
    fn send(&mut self, _: Slot, _: &Arc<[u8]>) {}
    fn reply(&mut self, _: u64, frame: Vec<u8>) {
        self.replies.push(
            frame::read(&mut &frame[..], &mut Vec::new(), Kind::Reply, GroupId::new(1)).unwrap(),
        );
    }
    fn disk(&mut self, task: Task) {
        self.tasks.push(task);
    }
    fn leader(&mut self, _: Option<NodeId>) {}
    fn members(&mut self, _: &Book) {}
}

/// The replies of an idle leader that is alone in its group, to requests that arrive at once.
fn replies(
    requests: impl Iterator<Item = replica::Request<Command>>,
) -> Vec<Reply<Response, Answer>> {
    let at = |millis: u64| {
        Now::both(
            Instant::from_micros(1_000 * millis),
            Wall::from_micros(1_790_000_000_000_000 + 1_000 * millis),
        )
    };
    let folder = tempfile::tempdir().unwrap();
    let text = "[node]\nid = 1\nlisten = \"127.0.0.1:1\"\ndata = \"1\"\n[[member]]\nid = 1\naddress = \"127.0.0.1:1\"\n";
    let config = Config::parse("node.toml", text, folder.path()).unwrap();
    let (replica, mut store): (_, Store) =
        store::open(&config, custody([]).unwrap(), at(0)).unwrap();
    let mut settings = Settings::default();
    settings.rules = Policy::Keep;
    let (mut driver, mut effects) = (
        Driver::new(&config, Narrow(replica), store.book().clone()).with_settings(&settings),
        Effects::default(),
    );
    let event =
        |(request, number)| Event::Request(1, Request { number, ask: Ask::Submit(request) });
    let mut requests = requests.zip(1..).map(event);
    for round in 0..100 {
        if round == 50 {
            driver.take(at(20 * round), &mut requests, &mut effects);
        }
        let done = store.perform(effects.tasks.drain(..)).unwrap().into_iter().map(Event::Disk);
        driver.take(at(20 * round), done.chain([Event::Tick]), &mut effects);
    }
    effects.replies
}

#[test]
fn a_batch_of_requests_waits_for_room_and_only_those_beyond_it_are_refused() {
    let open = |client| replica::Request::Open { client: ClientId::new(client) };
    let mut replies = replies((1..=1_160).map(open));
    replies.sort_unstable_by_key(|it| it.number);
    assert!(replies.iter().map(|it| it.number).eq(1..=1_160));
    let busy = replies.iter().filter(|it| matches!(it.body, ReplyBody::Busy(_)));
    assert!(busy.map(|it| it.number).eq(128 + 1_024 + 1..=1_160));
}

#[test]
fn a_command_that_needs_newer_rules_is_rejected_with_the_reason() {
    let (scope, token) = (Name::new("door").unwrap(), Token::new(Index::new(1)));
    let command = Command::MigrateHeld { scope, token, to: scope, duration: Span::secs(1) };
    let replies = replies(
        [replica::Request::Command { client: ClientId::new(1), sequence: 1, command }].into_iter(),
    );
    assert!(
        matches!(&replies[0].body, ReplyBody::Rejected(why) if why.contains("newer rules")),
        "{replies:?}"
    );
}
