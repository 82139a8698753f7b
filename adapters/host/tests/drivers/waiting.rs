//! What a driver does with requests for which its machine has no room, or whose commands are too new.

use crate::leases::first_of;
use quorate::id::{ClientId, Index};
use quorate::lease::custody::{Command, Custody, Response};
use quorate::lease::{Name, Token};
use quorate::replica::{self, Input, Output, Replica};
use quorate::time::{Instant, Now, Span};
use quorate::{Outbox, Refused};
use quorate_host::config::settings::Settings;
use quorate_host::group::raft::driver::{Core, Driver, Event};
use quorate_host::service::lease::{Answer, custody};
use quorate_host::service::rules::Policy;
use quorate_host::storage::store;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody};
use quorate_kit::drivers::{Node, at, request};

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

/// The replies of an idle leader that is alone in its group, to requests that arrive at once.
fn replies(requests: Vec<replica::Request<Command>>) -> Vec<Reply<Response, Answer>> {
    let folder = tempfile::tempdir().unwrap();
    let config = first_of(1, folder.path());
    let (replica, store) = store::open(&config, custody([]).unwrap(), at(0)).unwrap();
    let mut settings = Settings::default();
    settings.rules = Policy::Keep;
    let driver = Driver::new(&config, Narrow(replica), store.book().clone());
    let mut node = Node::new(driver.with_settings(&settings), store, at(0));
    pass_a_second(&mut node);
    node.take((1..).zip(requests).map(|(number, it)| request(number, Ask::Submit(it))).collect());
    pass_a_second(&mut node);
    node.effects.replies
}

/// Each write takes 20 ms.
fn pass_a_second(node: &mut Node<Custody, Narrow>) {
    for _ in 0..50 {
        let mut events = node.write();
        events.push(Event::Tick);
        node.take(events);
        node.wait(Span::millis(20));
    }
}

#[test]
fn a_batch_of_requests_waits_for_room_and_only_those_beyond_it_are_refused() {
    let open = |client| replica::Request::Open { client: ClientId::new(client) };
    let mut replies = replies((1..=1_160).map(open).collect());
    replies.sort_unstable_by_key(|it| it.number);
    assert!(replies.iter().map(|it| it.number).eq(1..=1_160));
    let busy = replies.iter().filter(|it| matches!(it.body, ReplyBody::Busy(_)));
    assert!(busy.map(|it| it.number).eq(128 + 1_024 + 1..=1_160));
}

#[test]
fn a_command_that_needs_newer_rules_is_rejected_with_the_reason() {
    let scope = Name::new("door").unwrap();
    let token = Token::new(Index::new(1));
    let command = Command::MigrateHeld { scope, token, to: scope, duration: Span::secs(1) };
    let replies =
        replies(vec![replica::Request::Command { client: ClientId::new(1), sequence: 1, command }]);
    assert!(
        matches!(&replies[0].body, ReplyBody::Rejected(why) if why.contains("newer rules")),
        "{replies:?}"
    );
}
