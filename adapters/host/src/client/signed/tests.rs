//! A client that checks types, against four members whose replies the tests choose.

use super::fit::MISFIT;
use super::*;
use crate::config::council::{Client as Listed, Member};
use crate::group::council::{Answered, status};
use crate::service::application::shape::Interface;
use crate::service::application::{Application, Hosted};
use crate::signing::Signer;
use crate::text::hex;
use quorate::Position;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, GroupId};
use serde::{Deserialize, Serialize};

macro_rules! application {
    ($name:ident, $command:ty, $query:ty) => {
        #[derive(Clone, Default, Serialize, Deserialize)]
        struct $name;

        impl Application for $name {
            type Command = $command;
            type Response = ();
            type Query = $query;
            type Answer = ();

            fn apply(&mut self, _: Position, _: &$command) {}

            fn answer(&self, _: &$query) {}
        }
    };
}
application!(Own, u8, u8);
application!(Other, String, u8);
application!(OtherQueries, u8, String);

const ASKED: &[u8] = b"\0asked";
const LAST: u64 = 1_000;

fn keys(seed: u8) -> Keys {
    Keys::from_seed(&[seed; 32])
}

/// The keys of its members have the seeds from `first` on.
fn council(first: u8) -> Config {
    let key = |seed| keys(seed).public().to_string();
    let member = |slot| Member { slot, address: String::new(), key: key(first + slot) };
    Config {
        me: Slot::new(0),
        listen: String::new(),
        data: "".into(),
        group: GroupId::new(1),
        members: (0..4).map(member).collect(),
        clients: vec![Listed { id: 1, key: key(99) }],
        timeout: Span::secs(1),
        turn: None,
        depth: 4,
        window: 64,
    }
}

struct Scene {
    caller: Caller,
    first: u8,
    now: Now,
    out: Vec<Call>,
    /// If set, replies are collected here and not delivered.
    batch: Option<Vec<Reply>>,
}

impl Scene {
    fn asking(kind: Kind) -> Self {
        let (keys, client) = (Arc::new(keys(99)), ClientId::new(1));
        let caller = Caller::new(&council(0), keys, client, 1, Span::secs(5), 1).unwrap();
        let mut it = Self {
            caller: caller.checking(true),
            first: 0,
            now: Now::mono(0),
            out: Vec::new(),
            batch: None,
        };
        assert!(it.caller.ask(it.now, kind, ASKED, &mut it.out));
        it
    }

    fn tick(&mut self) {
        self.now.mono = self.caller.deadline().unwrap();
        self.caller.tick(self.now, &mut self.out);
    }

    fn sent(&self, is_it: impl Fn(&[u8]) -> bool) -> Option<Arc<Request>> {
        self.out.iter().rev().find_map(|call| match call {
            Call::Send(_, it) if is_it(&it.command) => Some(Arc::clone(it)),
            _ => None,
        })
    }

    fn request(&self) -> Option<Arc<Request>> {
        self.sent(|it| it.starts_with(ASKED))
    }

    fn reply(&mut self, from: &[u8], to: &Request, what: &impl Serialize) {
        let (roll, group) = (council(self.first).roll().unwrap(), self.caller.group.clone());
        let mut result = postcard::to_stdvec(what).unwrap();
        result.extend(group.verifier.name_of(to).bytes());
        let at = Position { entry: EntryId::ZERO, stamp: Stamp::ZERO };
        for &slot in from {
            let signer = Signer::new(keys(self.first + slot), &roll, group.scope, Slot::new(slot));
            let is_stale = !to.command.starts_with(ASKED);
            let reply = signer.unwrap().reply(to.client, to.sequence, at, &result, is_stale);
            match &mut self.batch {
                Some(batch) => batch.push(reply.unwrap()),
                None => self.caller.hear::<Hosted<Own>>(self.now, reply.unwrap(), &mut self.out),
            }
        }
    }

    fn tell<A: Application>(&mut self, from: &[u8]) {
        let question = self.sent(|it| it == status::QUESTION).expect("no question for the status");
        self.reply(from, &question, &format!("interface x{}\n", hex(&Interface::of::<A>())));
    }

    fn number(&mut self, from: &[u8]) {
        let question = self.sent(<[u8]>::is_empty).unwrap();
        self.reply(from, &question, &Refusal { last: LAST, is_void: false });
    }

    fn is_refused(&self) -> bool {
        matches!(self.out.last(), Some(Call::Done(Outcome::Done(it))) if it.answer.starts_with(MISFIT))
    }
}

#[test]
fn numbers_left_over_from_a_refused_command_let_no_other_through() {
    let mut it = Scene::asking(Kind::Command);
    it.tell::<Other>(&[0, 1]);
    assert!(it.is_refused() && it.caller.ask(it.now, Kind::Command, ASKED, &mut it.out));
    it.number(&[0, 1, 2]);
    it.tell::<Other>(&[0, 1]);
    assert!(it.request().is_none() && it.is_refused());
}

#[test]
fn a_liar_lets_no_command_through_until_the_timeout() {
    let mut it = Scene::asking(Kind::Command);
    while it.caller.deadline().is_some() {
        it.tell::<Own>(&[0, 0]);
        it.tell::<Other>(&[1]);
        it.number(&[0, 0, 1]);
        it.tick();
    }
    assert!(it.request().is_none());
}

#[test]
fn the_liars_of_two_councils_do_not_add_up() {
    let mut it = Scene::asking(Kind::Command);
    it.tell::<Own>(&[0]);
    it.first = 4;
    it.caller.follow(it.now, &council(4), &mut it.out).unwrap();
    it.tick();
    it.tell::<Own>(&[1]);
    it.number(&[1, 2, 3]);
    it.tell::<Other>(&[2, 3]);
    assert!(it.request().is_none() && it.is_refused());
}

#[test]
fn a_command_that_fits_is_sent_at_once_despite_a_liar() {
    for tell in [Scene::tell::<Own>, Scene::tell::<OtherQueries>] {
        let mut it = Scene::asking(Kind::Command);
        it.tell::<Other>(&[0, 0]);
        for member in 1..4 {
            tell(&mut it, &[member]);
            it.number(&[member]);
        }
        assert_eq!(it.request().unwrap().sequence, LAST + 1);
    }
}

#[test]
fn a_command_gets_a_free_number_when_numbers_overtake_interfaces() {
    for tell in [Scene::tell::<OtherQueries>, Scene::tell::<Own>] {
        let mut it = Scene::asking(Kind::Command);
        while it.request().is_none() {
            it.number(&[0, 1, 2]);
            tell(&mut it, &[0, 1, 2]);
            it.tick();
        }
        assert_eq!(it.request().unwrap().sequence, LAST + 1);
    }
}

#[test]
fn a_read_is_refused_after_its_first_packets_were_lost() {
    let mut it = Scene::asking(Kind::Read);
    it.out.clear();
    it.tick();
    it.tell::<OtherQueries>(&[0, 1]);
    assert!(it.is_refused());
}

#[test]
fn a_read_is_refused_although_a_liar_confirms_the_first_answer() {
    let mut it = Scene::asking(Kind::Read);
    it.tell::<OtherQueries>(&[1]);
    it.reply(&[1, 0], &it.request().unwrap(), &Answered::<(), ()>::Read(()));
    it.tell::<OtherQueries>(&[2]);
    assert!(it.is_refused(), "{:?}", it.out.last());
}

#[test]
fn a_read_that_fits_ends_when_answers_overtake_interfaces() {
    for batch in [None, Some(Vec::new())] {
        let mut it = Scene { batch, ..Scene::asking(Kind::Read) };
        it.reply(&[0, 1, 2, 3], &it.request().unwrap(), &Answered::<(), ()>::Read(()));
        it.tell::<Own>(&[0, 1, 2, 3]);
        let (callers, batch) =
            (std::slice::from_mut(&mut it.caller), it.batch.take().unwrap_or_default());
        Caller::hear_all::<Hosted<Own>>(callers, it.now, batch, |_, call| it.out.push(call));
        assert!(matches!(it.out.last(), Some(Call::Done(Outcome::Done(_)))) && !it.is_refused());
        assert_eq!(it.out.iter().filter(|it| matches!(it, Call::Done(_))).count(), 1);
    }
}
