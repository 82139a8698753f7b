//! Shared signatures between four members and clients with one key, without sockets.

use quorate::client::broadcast::{Kind, Outcome};
use quorate::codec::{Malformed, NoRoom, Sink};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Slot};
use quorate::lease::custody::{Command, Custody};
use quorate::lease::{self, Name};
use quorate::pbft::{Message, Phase, Scope};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Position, StateMachine};
use quorate_host::client::signed::{Call, Caller};
use quorate_host::config::council::Config;
use quorate_host::group::council::{Answered, Asked, Effect, Member, Packet, check};
use quorate_host::service::Service;
use quorate_host::service::lease::{Query, custody};
use quorate_host::signing::{Keys, MOST_COMMAND, Reply, Request, Signer, Verifier};
use quorate_host::start::council::open;
use quorate_host::storage::council::Store;
use std::collections::VecDeque;
use std::sync::Arc;

const RULES: quorate::id::Digest = quorate::id::Digest::new(*b"quorate: which rules do you know");
const EMPTY_PATH: [u8; 10] = *b"\0\0\xffshared\xff";
const LONGEST_PATH: usize = 266;
/// The sender of a client's packets.
const OUTSIDE: u8 = 9;
type Loses = fn(u8, u8, &Packet) -> bool;

struct World {
    folder: tempfile::TempDir,
    configs: Vec<Config>,
    hosts: [Option<(Member<Custody>, Store)>; 4],
    flights: VecDeque<(u8, u8, Packet)>,
    replies: Vec<Reply>,
    loses: Loses,
    millis: u64,
    shared: usize,
}

fn acquire(scope: usize) -> Vec<u8> {
    let (scope, holder) = (Name::new(&format!("s{scope}")).unwrap(), Name::new("ann").unwrap());
    let it = Command::Lease(lease::Command::Acquire { scope, holder, duration: Span::secs(600) });
    Asked::<_, ()>::Command(it).to_bytes().unwrap()
}

impl World {
    fn new(loses: Loses) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let key = |name: &str| Keys::load_or_create(&folder.path().join(name)).unwrap().public();
        let mut rest = String::new();
        for slot in 0..4 {
            std::fs::create_dir_all(folder.path().join(format!("n{slot}"))).unwrap();
            let key = key(&format!("n{slot}/key"));
            rest += &format!(
                "[[member]]\nslot = {slot}\naddress = \"127.0.0.1:400{slot}\"\nkey = \"{key}\"\n"
            );
        }
        for id in 1..=4 {
            rest += &format!("[[client]]\nid = {id}\nkey = \"{}\"\n", key("client"));
        }
        let config = |slot| {
            let text = format!(
                "[node]\nslot = {slot}\nlisten = \"127.0.0.1:0\"\ndata = \"n{slot}\"\n[group]\nid = 9\nprimary_turn_ms = 0\n{rest}"
            );
            Config::parse(&text, folder.path()).unwrap()
        };
        let configs = (0..4).map(config).collect();
        let (hosts, flights, replies) = Default::default();
        let mut it =
            Self { folder, configs, hosts, flights, replies, loses, millis: 1_000, shared: 0 };
        (0..4).for_each(|slot| it.start(slot));
        it
    }

    fn raised(loses: Loses) -> Self {
        let mut it = Self::new(loses);
        for _ in 0..1_000 {
            if it.rules()[1] < 6 {
                it.pass(10);
            }
        }
        assert_eq!(it.rules()[1], 7, "setup");
        it
    }

    fn now(&self) -> Now {
        let micros = self.millis * 1_000;
        Now::both(Instant::from_micros(micros), Wall::from_micros(1_790_000_000_000_000 + micros))
    }

    fn keys(&self, name: &str) -> Keys {
        Keys::load_or_create(&self.folder.path().join(name)).unwrap()
    }

    fn scope(&self) -> Scope {
        self.configs[0].scope(&self.configs[0].roll().unwrap())
    }

    fn verifier(&self) -> Verifier {
        Verifier::new(self.configs[0].roll().unwrap(), self.scope(), &self.configs[0].machine(0))
    }

    fn rules(&self) -> [u8; 4] {
        let of = |it: &Member<Custody>| it.council().state().rules_number().unwrap().number();
        self.hosts.each_ref().map(|it| it.as_ref().map_or(0, |it| of(&it.0)))
    }

    fn describe(&self) -> String {
        let all = Vec::from_iter(self.hosts.iter().flatten().map(|it| &it.0));
        format!("rules {:?}, {all:?}, {} shared requests sent", self.rules(), self.shared)
    }

    fn start(&mut self, slot: u8) {
        let at = usize::from(slot);
        self.hosts[at] = None;
        self.hosts[at] = Some(open(&self.configs[at], custody([]).unwrap()).unwrap());
        self.with(slot, Member::wake);
    }

    fn with(&mut self, slot: u8, f: impl FnOnce(&mut Member<Custody>, Now, &mut Vec<Effect>)) {
        let (now, mut effects) = (self.now(), Vec::new());
        let Some((member, store)) = &mut self.hosts[usize::from(slot)] else { return };
        f(member, now, &mut effects);
        while !effects.is_empty() {
            let mut tasks = Vec::new();
            for effect in std::mem::take(&mut effects) {
                match effect {
                    Effect::Send(to, it) => {
                        self.flights.extend(to.iter().map(|to| (slot, to.number(), (*it).clone())));
                    }
                    Effect::Disk(task) => tasks.push(task),
                    Effect::Reply(it) => self.replies.push((*it).clone()),
                    _ => {}
                }
            }
            if !tasks.is_empty() {
                let done = store.perform(tasks).unwrap();
                done.into_iter().for_each(|it| member.done(now, it, &mut effects));
            }
        }
    }

    fn pass(&mut self, millis: u64) {
        for _ in 0..millis / 10 {
            self.millis += 10;
            for slot in 0..4 {
                self.with(slot, |member, now, effects| {
                    if member.deadline().is_some_and(|at| at <= now.mono) {
                        member.tick(now, effects);
                    }
                });
            }
            while let Some((from, to, packet)) = self.flights.pop_front() {
                if (self.loses)(from, to, &packet) {
                    continue;
                }
                let packet = postcard::from_bytes(&postcard::to_stdvec(&packet).unwrap()).unwrap();
                let from = Slot::new(if from == OUTSIDE { to } else { from });
                self.with(to, |member, now, effects| {
                    let packets = member.sift(from, packet).into_iter().collect();
                    for heard in check(&member.verifier(), packets).flatten() {
                        member.hear(now, from, heard, effects);
                    }
                });
            }
        }
    }

    /// Four client IDs with one key, as the tokio sender makes them.
    fn callers(&self) -> Vec<Caller> {
        let keys = Arc::new(self.keys("client"));
        let first =
            Caller::new(&self.configs[0], keys, ClientId::new(1), 0, Span::secs(60), 1).unwrap();
        let all = (1..=4).map(|id| first.another(ClientId::new(id)));
        all.map(Caller::signing_together).collect()
    }

    /// Each caller asks one thing. Returns whether each got an answer.
    fn call(&mut self, callers: &mut [Caller], kind: Kind, asked: &[Vec<u8>]) -> Vec<bool> {
        let (mut calls, mut ended) = (Vec::new(), vec![None; asked.len()]);
        for (place, asked) in asked.iter().enumerate() {
            let mut out = Vec::new();
            assert!(callers[place].ask(self.now(), kind, asked, &mut out));
            calls.extend(out.into_iter().map(|it| (place, it)));
        }
        loop {
            Caller::sign_all(callers, |place, call| calls.push((place, call)));
            for (place, call) in calls.drain(..) {
                match call {
                    Call::Send(to, it) => {
                        self.shared += usize::from(
                            it.command.ends_with(&EMPTY_PATH[2..])
                                && !it.command.ends_with(&EMPTY_PATH),
                        );
                        let packet = Packet::Request(Box::new((*it).clone()));
                        self.flights
                            .extend(to.iter().map(|to| (OUTSIDE, to.number(), packet.clone())));
                    }
                    Call::Done(it) => ended[place] = Some(matches!(it, Outcome::Done(_))),
                    other => panic!("{other:?}"),
                }
            }
            if ended.iter().all(Option::is_some) {
                return ended.into_iter().flatten().collect();
            }
            self.pass(10);
            let (now, replies) = (self.now(), std::mem::take(&mut self.replies));
            Caller::hear_all::<Custody>(callers, now, replies, |place, call| {
                calls.push((place, call))
            });
            for (place, caller) in callers.iter_mut().enumerate() {
                let mut out = Vec::new();
                caller.tick(now, &mut out);
                calls.extend(out.into_iter().map(|it| (place, it)));
            }
        }
    }
}

/// The primary, member 0, lets only member 1 commit. It answers pings.
fn withheld(from: u8, to: u8, packet: &Packet) -> bool {
    from == 0
        && to >= 2
        && match packet {
            // It asks them which rules they know, but sends them no answer and no decree.
            Packet::Payload(RULES, bytes) => !bytes.starts_with(b"rules number\0"),
            Packet::Request(_) => true,
            Packet::Message(it, _) => {
                matches!(it.what, Message::Vote(vote) if to == 3 || vote.phase == Phase::Commit)
            }
            _ => false,
        }
}

#[test]
fn a_lying_primary_that_splits_the_raise_is_replaced() {
    // For a moment, the network also loses requests to members 2 and 3.
    let mut world = World::raised(|from, to, it| {
        withheld(from, to, it)
            || (to >= 2 && matches!(it, Packet::Request(r) if !r.command.is_empty()))
    });
    let mut callers = world.callers();
    assert_eq!(world.call(&mut callers, Kind::Command, &[acquire(0)]), [true], "setup");
    assert_eq!(world.rules(), [7, 7, 1, 1], "setup");
    // From now on nothing between correct parties is lost. The primary ignores all requests.
    world.loses = |from, to, it| {
        withheld(from, to, it)
            || (to == 0 && matches!(it, Packet::Request(r) if !r.command.is_empty()))
    };
    world.pass(200);
    for round in 1..=3 {
        let ended =
            world.call(&mut callers, Kind::Command, &[acquire(2 * round), acquire(2 * round + 1)]);
        if ended == [true, true] {
            return;
        }
    }
    panic!("no answer in three minutes: {}", world.describe());
}

#[test]
fn two_restarted_members_answer_stale_reads() {
    let mut world = World::raised(|_, _, _| false);
    let mut callers = world.callers();
    assert_eq!(world.call(&mut callers, Kind::Command, &[acquire(0)]), [true], "setup");
    world.hosts = Default::default();
    (0..2).for_each(|slot| world.start(slot));
    let read = Asked::<(), _>::StaleRead(Query::List { prefix: String::new() }).to_bytes().unwrap();
    let ended = world.call(&mut callers[1..], Kind::StaleRead, &[read.clone(), read]);
    assert_eq!(ended, [true, true], "{}", world.describe());
}

// At the longest size a client adds no tail, so the user's bytes end the command.
#[test]
fn an_older_client_whose_command_ends_with_the_mark_gets_no_path() {
    let mut world = World::raised(|_, _, _| false);
    let mut command = acquire(0);
    command.resize(MOST_COMMAND - EMPTY_PATH.len(), 0);
    command.extend(EMPTY_PATH);
    let request =
        Request::sign(&world.keys("client"), &world.scope(), ClientId::new(1), 1, &command)
            .unwrap();
    let name = world.verifier().name_of(&request);
    world
        .flights
        .extend((0..4).map(|to| (OUTSIDE, to, Packet::Request(Box::new(request.clone())))));
    world.pass(100);
    world.replies.retain(|it| it.client == request.client);
    assert_eq!(world.replies.len(), 4, "setup");
    // The older `Caller::sift` wants nothing but the name after the answer.
    assert_eq!(world.replies.iter().filter(|it| it.result.ends_with(name.bytes())).count(), 4);
}

struct Blob;

impl StateMachine for Blob {
    type Command = ();
    type Response = ();
    fn apply(&mut self, _: Position, (): &()) {}
    fn snapshot<S: Sink + ?Sized>(&self, _: &mut S) -> Result<(), NoRoom> {
        Ok(())
    }
    fn restore(&mut self, _: &[u8]) -> Result<(), Malformed> {
        Ok(())
    }
}

impl Service for Blob {
    type Query = ();
    type Answer = Vec<u8>;
    fn answer(&self, (): &()) -> Vec<u8> {
        Vec::new()
    }
}

fn is_accepted_from_the_first_release(value: &[u8]) -> bool {
    let world = World::new(|_, _, _| false);
    let (mut caller, mut out) = (world.callers().remove(0), Vec::new());
    assert!(caller.ask(
        world.now(),
        Kind::Read,
        &Asked::<(), ()>::Read(()).to_bytes().unwrap(),
        &mut out
    ));
    let Some(Call::Send(_, request)) = out.pop() else { panic!("setup") };
    let result = postcard::to_stdvec(&Answered::<(), _>::Read(value.to_vec())).unwrap();
    for slot in 0..4 {
        let (keys, roll) = (world.keys(&format!("n{slot}/key")), world.configs[0].roll().unwrap());
        let signer = Signer::new(keys, &roll, world.scope(), Slot::new(slot)).unwrap();
        let at = Position { entry: EntryId::ZERO, stamp: Stamp::ZERO };
        let reply = signer.reply(request.client, request.sequence, at, &result, false).unwrap();
        caller.hear::<Blob>(world.now(), reply, &mut out);
    }
    out.iter().any(|it| matches!(it, Call::Done(Outcome::Done(_))))
}

#[test]
fn an_answer_of_the_first_release_may_end_with_the_mark() {
    assert!(is_accepted_from_the_first_release(b"a value"), "setup");
    assert!(is_accepted_from_the_first_release(&EMPTY_PATH));
}

#[test]
fn sharing_outlasts_long_commands_restarts_and_a_lost_primary() {
    let mut world = World::raised(|_, _, _| false);
    let mut callers = world.callers();
    let mut scopes = 0..;
    let mut round = |world: &mut World, lengths: [usize; 4]| {
        let asked = lengths.map(|length| {
            let mut it = acquire(scopes.next().unwrap());
            it.resize(length.max(it.len()), 0);
            it
        });
        assert_eq!(
            world.call(&mut callers, Kind::Command, &asked),
            [true; 4],
            "{}",
            world.describe()
        );
    };
    round(&mut world, [0; 4]);
    let edge = MOST_COMMAND - LONGEST_PATH - 8;
    round(&mut world, [edge, edge + 1, MOST_COMMAND, 0]);
    assert!(world.shared > 0);
    (0..4).for_each(|slot| world.start(slot));
    round(&mut world, [0; 4]);
    world.hosts[0] = None;
    (1..4).for_each(|slot| world.start(slot));
    round(&mut world, [0; 4]);
    world.start(0);
    round(&mut world, [0; 4]);
}
