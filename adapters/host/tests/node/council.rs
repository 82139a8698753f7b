//! Four members of a Byzantine group with real keys and real disks. The network is a list of packets.

use quorate::client::broadcast;
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Incarnation, Index, Members, Slot, View};
use quorate::lease::{Command, Name, Response, Table};
use quorate::membership::detector::Message as Sign;
use quorate::pbft::{
    Checkpoint, Claims, Message, Phase, Prepared, Stable, Value, ViewChange, Vote, Write,
};
use quorate::time::{Instant, Now, Span, Wall};
use quorate_host::client::signed::{Call, Caller};
use quorate_host::config::council::{Client, Config};
use quorate_host::group::council::{Answered, Asked, Effect, Member, Packet, check};
use quorate_host::service::lease::{Answer, Query, table};
use quorate_host::signing::{
    Certificate, Keys, Proofs, Reply, Request, Signer, payload_digest, state_digest,
};
use quorate_host::start::council::open;
use quorate_host::storage::council::{Done, Store, Task};
use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;

const CLIENT: ClientId = ClientId::new(7);

type Doing<'a> = Box<dyn FnOnce(&mut Member<Table>, Now, &mut Vec<Effect>) + 'a>;

struct Host {
    member: Member<Table>,
    store: Store,
}

struct World {
    /// The folder is removed at the end of the test.
    _folder: tempfile::TempDir,
    configs: Vec<Config>,
    hosts: Vec<Option<Host>>,
    flights: VecDeque<(Slot, Slot, Arc<Packet>)>,
    replies: Vec<Reply>,
    client: Keys,
    now: u64,
    accusations: usize,
    sequence: u64,
    /// How many full images were written to the logs.
    images: usize,
    /// The member whose power fails as soon as a full image of its log is written.
    doomed: Option<u8>,
    /// The member whose disk is slow, and what became durable there but was not reported yet.
    slow: Option<u8>,
    done: VecDeque<Done>,
    /// Whether a packet is lost.
    loses: fn(Slot, u8, &Packet) -> bool,
}

pub(crate) fn text(folder: &Path, slot: u8) -> String {
    use std::fmt::Write as _;
    let mut text = format!(
        "[node]\nslot = {slot}\nlisten = \"127.0.0.1:0\"\ndata = \"n{slot}\"\n[group]\nid = 9\nwindow = 16\n"
    );
    for slot in 0..4_u8 {
        std::fs::create_dir_all(folder.join(format!("n{slot}"))).unwrap();
        let key = Keys::load_or_create(&folder.join(format!("n{slot}/key"))).unwrap().public();
        let _ = write!(
            text,
            "[[member]]\nslot = {slot}\naddress = \"127.0.0.1:{}\"\nkey = \"{key}\"\n",
            4_000 + u16::from(slot)
        );
    }
    let key = Keys::load_or_create(&folder.join("client")).unwrap().public();
    let _ = write!(text, "[[client]]\nid = 7\nkey = \"{key}\"\n");
    text
}

fn lease_of(scope: u64) -> Asked<Command, Query> {
    let name = |of: String| Name::new(&of).unwrap();
    Asked::Command(Command::Acquire {
        scope: name(format!("scope-{scope}")),
        holder: name("holder".to_owned()),
        duration: Span::secs(600),
    })
}

impl World {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let client = Keys::load_or_create(&folder.path().join("client")).unwrap();
        let config = |slot| Config::parse(&text(folder.path(), slot), folder.path()).unwrap();
        let mut world = Self {
            configs: (0..4).map(config).collect(),
            _folder: folder,
            hosts: (0..4).map(|_| None).collect(),
            flights: VecDeque::new(),
            replies: Vec::new(),
            client,
            now: 1_000_000,
            accusations: 0,
            sequence: 0,
            images: 0,
            doomed: None,
            slow: None,
            done: VecDeque::new(),
            loses: |_, _, _| false,
        };
        (0..4).for_each(|slot| world.start(slot));
        // The members ask each other whether they have taken part before.
        world.settle();
        world
    }

    fn config(&self, slot: u8) -> Config {
        self.configs[usize::from(slot)].clone()
    }

    fn start(&mut self, slot: u8) {
        let (member, store) = open(&self.config(slot), table()).unwrap();
        self.hosts[usize::from(slot)] = Some(Host { member, store });
        self.with(slot, |member, now, effects| member.wake(now, effects));
    }

    fn crash(&mut self, slot: u8) {
        self.hosts[usize::from(slot)] = None;
    }

    fn now(&self) -> Now {
        let wall = Wall::from_micros(1_790_000_000_000_000 + self.now);
        Now::both(Instant::from_micros(self.now), wall)
    }

    fn with(&mut self, slot: u8, f: impl FnOnce(&mut Member<Table>, Now, &mut Vec<Effect>)) {
        self.with_dyn(slot, Box::new(f));
    }

    fn with_dyn(&mut self, slot: u8, f: Doing<'_>) {
        let now = self.now();
        let Some(host) = self.hosts[usize::from(slot)].as_mut() else { return };
        let mut effects = Vec::new();
        f(&mut host.member, now, &mut effects);
        let mut tasks: Vec<Task> = Vec::new();
        for effect in effects {
            match effect {
                Effect::Send(to, packet) => self
                    .flights
                    .extend(to.iter().map(|to| (Slot::new(slot), to, Arc::clone(&packet)))),
                Effect::Reply(reply) => self.replies.push((*reply).clone()),
                Effect::Disk(task) => tasks.push(task),
                Effect::Accuse(_) => self.accusations += 1,
                Effect::Told(_) | Effect::Event(_) => {}
            }
        }
        let image = tasks.iter().position(|it| matches!(it, Task::Write { rebase: true, .. }));
        self.images += usize::from(image.is_some());
        if let Some(at) = image.filter(|_| self.doomed == Some(slot)) {
            tasks.truncate(at + 1);
            host.store.perform(tasks).unwrap();
            (self.doomed, self.hosts[usize::from(slot)]) = (None, None);
            return;
        }
        if !tasks.is_empty() {
            for done in host.store.perform(tasks).unwrap() {
                if self.slow == Some(slot) {
                    self.done.push_back(done);
                    continue;
                }
                self.with_dyn(
                    slot,
                    Box::new(move |member, now, effects| member.done(now, done, effects)),
                );
            }
        }
    }

    fn deliver(&mut self, from: Slot, to: u8, packet: &Packet) {
        // Encoded and decoded, as if it came from a socket.
        let bytes = postcard::to_stdvec(packet).unwrap();
        let packet: Packet = postcard::from_bytes(&bytes).unwrap();
        let Some(host) = self.hosts[usize::from(to)].as_ref() else { return };
        let Some(packet) = host.member.sift(from, packet) else { return };
        let heard = check(&host.member.verifier(), vec![packet]).next().unwrap();
        let heard = heard.expect("a valid packet");
        self.with(to, |member, now, effects| member.hear(now, from, heard, effects));
    }

    fn settle(&mut self) {
        while let Some((from, to, packet)) = self.flights.pop_front() {
            if !(self.loses)(from, to.number(), &packet) {
                self.deliver(from, to.number(), &packet);
            }
        }
    }

    fn pass(&mut self, span: Span) {
        let until = self.now + span.as_micros();
        loop {
            self.settle();
            let deadlines = self.hosts.iter().flatten().filter_map(|it| it.member.deadline());
            let next = deadlines.min().map_or(u64::MAX, Instant::as_micros).max(self.now);
            if next > until {
                break;
            }
            self.now = next;
            for slot in 0..4_u8 {
                let due =
                    self.hosts[usize::from(slot)].as_ref().and_then(|it| it.member.deadline());
                if due.is_some_and(|due| due.as_micros() <= self.now) {
                    self.with(slot, |member, now, effects| member.tick(now, effects));
                }
            }
        }
        self.now = until;
    }

    /// A signed request with the client's next sequence number.
    fn request(&mut self, asked: &Asked<Command, Query>) -> Packet {
        self.sequence += 1;
        let config = self.config(0);
        let scope = config.scope(&config.roll().unwrap());
        let command = postcard::to_stdvec(asked).unwrap();
        let request = Request::sign(&self.client, &scope, CLIENT, self.sequence, &command).unwrap();
        Packet::Request(Box::new(request))
    }

    /// Sends a request to all members. Returns the answer that two of them give alike.
    fn ask(&mut self, asked: &Asked<Command, Query>) -> Option<Answered<Response, Answer>> {
        let packet = self.request(asked);
        self.replies.clear();
        (0..4).for_each(|slot| self.deliver(Slot::new(slot), slot, &packet));
        for _ in 0..100 {
            self.pass(Span::millis(100));
            let mut client = broadcast::Client::<(), Vec<u8>>::new(broadcast::Config {
                members: Members::first(4),
                first: self.sequence - 1,
                resend: Span::secs(1),
                give_up: Span::secs(60),
            });
            let mut out = Vec::new();
            let kind = broadcast::Kind::Command;
            let input = broadcast::Input::Ask { work: (), kind };
            quorate::Machine::step(&mut client, Now::mono(1), input, &mut out).unwrap();
            for reply in &self.replies {
                out.clear();
                let at = quorate::Position { entry: reply.entry, stamp: reply.stamp };
                let answer = broadcast::Answer { at, answer: reply.result.to_vec() };
                let (from, sequence) = (reply.from, reply.sequence);
                let input = broadcast::Input::Reply { from, sequence, answer };
                quorate::Machine::step(&mut client, Now::mono(1), input, &mut out).unwrap();
                if let Some(broadcast::Output::Done(broadcast::Outcome::Done(it))) = out.first() {
                    return Some(postcard::from_bytes(&it.answer).unwrap());
                }
            }
        }
        None
    }

    /// A program that uses the client's key, and counts its requests from `first`.
    fn caller(&self, first: u64, seed: u64) -> Caller {
        let keys = Keys::load_or_create(&self._folder.path().join("client")).unwrap();
        let give_up = Span::secs(20);
        Caller::new(&self.config(0), Arc::new(keys), CLIENT, first, give_up, seed).unwrap()
    }

    /// Lets programs that use the client's key work until each has its answer.
    fn call(
        &mut self,
        callers: &mut [Caller],
        asked: &[Asked<Command, Query>],
    ) -> Vec<Option<Answered<Response, Answer>>> {
        let mut answers: Vec<_> = asked.iter().map(|_| None).collect();
        let mut out: Vec<Vec<Call>> = asked.iter().map(|_| Vec::new()).collect();
        for ((caller, asked), out) in callers.iter_mut().zip(asked).zip(&mut out) {
            let is_read = matches!(asked, Asked::Read(_));
            let kind = if is_read { broadcast::Kind::Read } else { broadcast::Kind::Command };
            assert!(caller.ask(self.now(), kind, &asked.to_bytes().unwrap(), out));
        }
        while answers.iter().any(Option::is_none) {
            self.replies.clear();
            for (out, answer) in out.iter_mut().zip(&mut answers) {
                for call in out.drain(..) {
                    match call {
                        Call::Send(to, request) => {
                            let packet = Packet::Request(Box::new((*request).clone()));
                            to.iter().for_each(|to| self.deliver(to, to.number(), &packet));
                        }
                        Call::Done(broadcast::Outcome::Done(it)) => {
                            *answer = Some(Answered::from_bytes(&it.answer));
                        }
                        _ => *answer = Some(None),
                    }
                }
            }
            self.pass(Span::millis(10));
            // Each program receives all replies to its key.
            let (now, replies) = (self.now(), std::mem::take(&mut self.replies));
            for (caller, out) in callers.iter_mut().zip(&mut out) {
                replies.iter().for_each(|it| caller.hear::<Table>(now, it.clone(), out));
                caller.tick(now, out);
            }
        }
        answers.into_iter().flatten().collect()
    }

    fn acquire(&mut self, scope: u64) -> Response {
        match self.ask(&lease_of(scope)) {
            Some(Answered::Done(response)) => response,
            it => panic!(
                "{scope}: {it:?} {:?}",
                self.hosts
                    .iter()
                    .flatten()
                    .map(|it| format!("{:?} {:?}", it.member, it.member.council().pbft()))
                    .collect::<Vec<_>>()
            ),
        }
    }

    fn leases(&mut self) -> usize {
        let asked = Asked::Read(Query::List { prefix: String::new() });
        match self.ask(&asked) {
            Some(Answered::Read(Answer::Leases(leases))) => leases.len(),
            it => panic!(
                "{it:?} {:#?}",
                self.hosts
                    .iter()
                    .flatten()
                    .map(|it| format!(
                        "{:?} {} {:?} {:?} {:?}",
                        it.member,
                        it.member.council().pbft().is_active(),
                        it.member.council().pbft().committed(),
                        it.member.council().executed(),
                        it.member.council().pbft().stable().checkpoint.index,
                    ))
                    .collect::<Vec<_>>()
            ),
        }
    }

    fn view(&self, slot: u8) -> u64 {
        self.hosts[usize::from(slot)].as_ref().unwrap().member.council().pbft().view().number()
    }
}

#[test]
fn while_positions_are_under_way_as_many_requests_wait_as_these_contain() {
    let mut world = World::new();
    let clients = |config: &Config| -> Vec<_> {
        (1..=6).map(|id| Client { id, ..config.clients[0].clone() }).collect()
    };
    world.configs.iter_mut().for_each(|config| config.clients = clients(config));
    (0..4).for_each(|slot| world.crash(slot));
    (0..4).for_each(|slot| world.start(slot));
    world.settle();
    let (config, asked) = (world.config(0), lease_of(1).to_bytes().unwrap());
    let scope = config.scope(&config.roll().unwrap());
    let mut proposed = Vec::new();
    for client in 1..=6 {
        let request = Request::sign(&world.client, &scope, ClientId::new(client), 1, &asked);
        // The votes of the others are not delivered yet.
        world.deliver(Slot::new(0), 0, &Packet::Request(Box::new(request.unwrap())));
        let pbft = world.hosts[0].as_ref().unwrap().member.council().pbft();
        assert_eq!(pbft.primary(), Slot::new(0));
        proposed.push(pbft.proposed().number());
    }
    assert_eq!(proposed, [1, 2, 2, 3, 3, 3]);
    world.settle();
    assert_eq!(world.replies.len(), 4 * 6);
    let pbft = world.hosts[0].as_ref().unwrap().member.council().pbft();
    assert_eq!(pbft.committed().number(), 4);
}

#[test]
fn commands_are_executed_and_can_be_read() {
    let mut world = World::new();
    for scope in 1..=3 {
        assert!(matches!(world.acquire(scope), Response::Granted { .. }), "{scope}");
    }
    assert_eq!(world.leases(), 3);
    assert_eq!(world.accusations, 0);
}

#[test]
fn a_dead_primary_is_replaced_and_catches_up_when_it_returns() {
    let mut world = World::new();
    assert!(matches!(world.acquire(1), Response::Granted { .. }));
    world.crash(0);
    for scope in 2..=10 {
        assert!(matches!(world.acquire(scope), Response::Granted { .. }), "{scope}");
    }
    assert_eq!(world.view(1), 1);
    world.start(0);
    world.pass(Span::secs(5));
    assert_eq!(world.leases(), 10);
    // Two of the others are no quorum without the restarted member, so it must have caught up.
    world.crash(1);
    assert_eq!(world.leases(), 10);
}

// Without the failure detector, a request would be forwarded after one timeout, and the view left after
// another.
#[test]
fn the_failure_detector_replaces_a_dead_primary_before_a_request_times_out() {
    let mut world = World::new();
    assert!(matches!(world.acquire(1), Response::Granted { .. }));
    world.crash(0);
    let (since, timeout) = (world.now, world.config(1).timeout);
    assert!(matches!(world.acquire(2), Response::Granted { .. }));
    assert!(world.now - since < timeout.as_micros(), "{} us", world.now - since);
    assert_eq!((world.view(1), world.accusations), (1, 0));
}

// A detector that learns that others doubt it waits longer. A lying member could make it wait for ever.
#[test]
fn doubts_of_a_lying_member_do_not_delay_the_replacement_of_a_dead_primary() {
    let mut world = World::new();
    assert!(matches!(world.acquire(1), Response::Granted { .. }));
    let incarnation = Incarnation::new(1);
    for number in 1..=20 {
        let doubts = Some(incarnation).filter(|_| number % 2 == 0);
        let ping = Packet::Sign(Sign::Ping { incarnation, number, doubts });
        (0..3).for_each(|slot| world.deliver(Slot::new(3), slot, &ping));
    }
    world.crash(0);
    let (since, timeout) = (world.now, world.config(1).timeout);
    assert!(matches!(world.acquire(2), Response::Granted { .. }));
    assert!(world.now - since < timeout.as_micros(), "{} us", world.now - since);
}

#[test]
fn nothing_is_lost_when_all_members_crash_repeatedly() {
    let mut world = World::new();
    for round in 0..2 {
        for scope in 1..=3 {
            assert!(matches!(world.acquire(round * 100 + scope), Response::Granted { .. }));
        }
        (0..4).for_each(|slot| world.crash(slot));
        world.flights.clear();
        (0..4).for_each(|slot| world.start(slot));
        assert_eq!(world.leases(), 3 * (round as usize + 1));
    }
    assert_eq!(world.accusations, 0);
}

#[test]
fn a_group_in_a_later_view_recovers_when_all_members_crash() {
    let mut world = World::new();
    world.acquire(1);
    world.crash(0);
    (2..=3).for_each(|scope| _ = world.acquire(scope));
    assert!(world.view(1) > 0);
    (1..4).for_each(|slot| world.crash(slot));
    world.flights.clear();
    (0..4).for_each(|slot| world.start(slot));
    assert!(matches!(world.acquire(4), Response::Granted { .. }));
    assert_eq!(world.leases(), 4);
}

// A primary may begin its view in the same step in which it adopts a checkpoint. The full image of that step
// says that the view has begun, so the new-view message must be on the disk before it. Without that message
// the member could neither continue nor leave the view after a crash.
#[test]
fn a_primary_that_crashes_after_an_image_still_has_its_new_view_message() {
    let mut world = World::new();
    world.loses = |_, to, _| to == 1;
    (1..=5).for_each(|scope| _ = world.acquire(scope));
    world.crash(0);
    // It learns of the checkpoint only from view-change messages.
    world.loses = |_, to, it| to == 1 && !matches!(it, Packet::ViewChange(_));
    world.doomed = Some(1);
    assert_eq!(world.ask(&Asked::Read(Query::List { prefix: String::new() })), None);
    assert!(world.hosts[1].is_none(), "its power failed");
    world.loses = |_, _, _| false;
    world.start(1);
    assert_eq!(world.leases(), 5);
}

const fn prepared(write: Write) -> Option<Prepared> {
    if let Write::Prepared(it) = write { Some(it) } else { None }
}

// A full image contains the state at the end of the step. A prepared value in it may depend on this member's
// own vote, which is signed later in the step. The image must contain that signature too. Otherwise the
// member could never send a valid view-change message after a crash.
#[test]
fn a_full_image_contains_the_certificate_of_a_value_prepared_in_the_same_step() {
    let mut world = World::new();
    world.settle();
    let mut late = Vec::new();
    for scope in 1..=5 {
        let request = world.request(&lease_of(scope));
        [0, 2, 3].iter().for_each(|it| world.deliver(Slot::new(*it), *it, &request));
        while let Some((from, to, packet)) = world.flights.pop_front() {
            if to == Slot::new(1) {
                late.push((from, packet));
            } else {
                world.deliver(from, to.number(), &packet);
            }
        }
    }
    let is_last = |it: &(Slot, Arc<Packet>)| {
        let Packet::Message(it, _) = &*it.1 else { return false };
        matches!(it.what, Message::Vote(it) if it.index == Index::new(5))
    };
    let (last, first): (Vec<_>, Vec<_>) = late.into_iter().partition(is_last);
    world.slow = Some(1);
    first.iter().for_each(|(from, packet)| world.deliver(*from, 1, packet));
    let pbft = |world: &World| world.hosts[1].as_ref().unwrap().member.council().pbft().clone();
    let wrote = |world: &mut World| {
        let done = world.done.pop_front().unwrap();
        world.with(1, |member, now, effects| member.done(now, done, effects));
    };
    while pbft(&world).committed() < Index::new(3) {
        wrote(&mut world);
    }
    last.iter().for_each(|(from, packet)| world.deliver(*from, 1, packet));
    wrote(&mut world);
    assert_eq!(pbft(&world).committed(), Index::new(4));
    assert_eq!(pbft(&world).stable().checkpoint.index, Index::ZERO);
    world.doomed = Some(1);
    wrote(&mut world);
    assert!(world.hosts[1].is_none(), "its power failed");

    world.slow = None;
    world.crash(0);
    world.flights.clear();
    world.start(1);
    let member = &world.hosts[1].as_ref().unwrap().member;
    let claims: Vec<_> = member.council().pbft().image().filter_map(prepared).collect();
    assert_ne!(claims.len(), 0);
    assert!(claims.iter().all(|it| member.vault().certificate(it).is_some()), "{claims:?}");
    assert!(matches!(world.acquire(6), Response::Granted { .. }));
    assert_eq!(world.leases(), 6);
}

// Members may drop a payload that they voted for and did not prepare. A lying member that kept the votes can
// claim it in each view change. No view may begin with a payload that no correct member has, because the
// group could not continue.
#[test]
fn no_view_begins_with_a_payload_that_no_correct_member_has() {
    let mut world = World::new();
    world.settle();
    world.crash(0);
    let Message::Vote(vote) = vote_for(b"what nobody has", 1, Phase::Prepare) else { return };
    let signers: Members = [0, 2, 3].into_iter().map(Slot::new).collect();
    let mut certificate = Certificate::default();
    for signer in signers.iter() {
        let signed = liar(&world, signer.number()).message(Message::Vote(vote));
        certificate.signatures.push(signed.signature).unwrap();
    }
    let Vote { view, index, value, .. } = vote;
    let mut proofs = Proofs::default();
    proofs.claims.push(certificate).unwrap();
    let checkpoint = world.hosts[1].as_ref().unwrap().member.council().pbft().stable().checkpoint;
    let mut claims = Claims::new();
    claims.push(Prepared { view, index, value, signers }).unwrap();
    let stable = Stable { checkpoint, signers: Members::NONE };
    let change = ViewChange { view: View::new(1), stable, claims };
    let change = (*liar(&world, 0).view_change(change, proofs)).clone();
    let change = Packet::ViewChange(Box::new(change));
    (1..4).for_each(|to| world.deliver(Slot::new(0), to, &change));
    assert!(matches!(world.acquire(1), Response::Granted { .. }));
    assert_eq!(world.view(1), 1, "the first new view works");
}

// The second of two contradicting view-change messages may be the only source of a checkpoint's proof. The
// machine moves its window to that checkpoint, so the vault must keep the proof. Otherwise the member could
// prove nothing afterwards.
#[test]
fn the_checkpoint_proof_in_a_contradicting_view_change_message_is_kept() {
    for view in [0, 1].map(View::new) {
        let mut world = World::new();
        world.loses = |from, to, _| to == 3 || from == Slot::new(3);
        (1..=4).for_each(|scope| _ = world.acquire(scope));
        let member = |world: &World, slot: usize| {
            let member = &world.hosts[slot].as_ref().unwrap().member;
            let proved = member.vault().stable().cloned();
            (member.council().pbft().stable(), proved)
        };
        let (_, proved) = member(&world, 1);
        let proved = proved.unwrap();
        let checkpoint = world.config(3).machine(0).floor;
        let nothing = Stable { checkpoint, signers: Members::NONE };
        let with_proof = Proofs { stable: proved.certificate, ..Proofs::default() };
        for (stable, proofs) in [(nothing, Proofs::default()), (proved.stable, with_proof)] {
            let change = ViewChange { view, stable, claims: Claims::new() };
            let change = (*liar(&world, 0).view_change(change, proofs)).clone();
            world.deliver(Slot::new(0), 3, &Packet::ViewChange(Box::new(change)));
        }
        world.pass(Span::secs(1));
        let (rests, proved) = member(&world, 3);
        assert_eq!(rests.checkpoint.index, Index::new(4));
        assert_eq!(proved.map(|it| it.stable), Some(rests));
    }
}

// Replies may be long, and every member that has seen a request could cause them again and again.
#[test]
fn a_repeated_request_is_answered_only_if_its_client_sends_it() {
    let mut world = World::new();
    let list = || Query::List { prefix: String::new() };
    let read = world.request(&Asked::Read(list()));
    (0..4).for_each(|slot| world.deliver(Slot::new(slot), slot, &read));
    world.pass(Span::secs(1));
    let stale = world.request(&Asked::StaleRead(list()));
    for request in [read, stale] {
        world.replies.clear();
        world.deliver(Slot::new(2), 1, &request);
        assert_eq!(world.replies.len(), 0);
        world.deliver(Slot::new(1), 1, &request);
        assert_eq!(world.replies.len(), 1, "the client itself sends it");
    }
}

// Stale reads are not ordered, so only this quota keeps one client from using all of a member's time.
#[test]
fn a_client_has_a_quota_for_stale_reads() {
    let mut world = World::new();
    (1..=20).for_each(|scope| _ = world.acquire(scope));
    let request = world.request(&Asked::StaleRead(Query::List { prefix: String::new() }));
    let answers = |world: &mut World| {
        world.replies.clear();
        (0..400).for_each(|_| world.deliver(Slot::new(1), 1, &request));
        world.replies.len()
    };
    let first = answers(&mut world);
    assert!((10..390).contains(&first), "{first}");
    assert_eq!(answers(&mut world), 0);
    world.pass(Span::secs(1));
    assert_eq!(answers(&mut world), first);
}

// A restarted member executes the last decided requests again, even if their clients have other keys now.
#[test]
fn a_group_continues_after_the_keys_of_its_clients_have_changed() {
    let mut world = World::new();
    (1..=5).for_each(|scope| _ = world.acquire(scope));
    (0..4).for_each(|slot| world.crash(slot));
    world.client = Keys::load_or_create(&world._folder.path().join("another")).unwrap();
    let key = world.client.public().to_string();
    world.configs.iter_mut().for_each(|it| it.clients[0].key.clone_from(&key));
    (0..4).for_each(|slot| world.start(slot));
    assert!(matches!(world.acquire(6), Response::Granted { .. }));
    assert_eq!(world.leases(), 6);
}

// A member has missed requests whose signatures are invalid by the keys that it knows now. The others need
// its vote.
#[test]
fn a_member_accepts_a_missed_request_of_a_removed_client_if_others_vouch_for_it() {
    let mut world = World::new();
    world.crash(3);
    (1..=5).for_each(|scope| _ = world.acquire(scope));
    (0..3).for_each(|slot| world.crash(slot));
    world.client = Keys::load_or_create(&world._folder.path().join("another")).unwrap();
    let key = world.client.public().to_string();
    world.configs.iter_mut().for_each(|it| it.clients[0].key.clone_from(&key));
    for slot in [0, 1, 3] {
        world.start(slot);
    }
    assert!(matches!(world.acquire(6), Response::Granted { .. }));
    assert_eq!(world.leases(), 6);
}

// While nothing is decided, no checkpoint becomes stable, and only `make_room` removes payloads.
#[test]
fn payloads_that_are_proposed_but_never_decided_do_not_fill_memory_or_disk() {
    let mut world = World::new();
    world.configs.iter_mut().for_each(|it| it.window = 4);
    world.loses = |from, _, packet| {
        let Packet::Message(signed, None) = packet else { return false };
        matches!(signed.what, Message::Vote(it) if it.view.number() % 4 != u64::from(from.number()))
    };
    for view in 0..30 {
        if view % 3 == 0 {
            // A restarted member waits for the shortest timeout again.
            (0..4).for_each(|slot| world.crash(slot));
            (0..4).for_each(|slot| world.start(slot));
            let member = &world.hosts[1].as_ref().unwrap().member;
            assert!(member.held()[0] <= member.most_held()[0], "{:?}", member.held());
        }
        // With a slow disk it receives several proposals before it votes.
        world.slow = Some(1);
        for scope in 0..4 {
            let packet = world.request(&lease_of(4 * view + scope));
            (0..4).for_each(|slot| world.deliver(Slot::new(slot), slot, &packet));
        }
        let proposed = world.flights.iter().filter_map(|it| match &*it.2 {
            Packet::Message(_, Some(payload)) if it.1 == Slot::new(1) => Some(payload.clone()),
            _ => None,
        });
        let proposed: Vec<_> = proposed.collect();
        world.settle();
        let in_view = world.hosts[1].as_ref().unwrap().member.council().pbft().is_active();
        world.slow = None;
        world.done.clear();
        world.crash(1);
        world.start(1);
        for payload in proposed.into_iter().filter(|_| in_view) {
            let digest = payload_digest(&payload);
            world.deliver(Slot::new(2), 1, &Packet::NeedPayload(digest));
            let answer = world.flights.back().map(|it| (*it.2).clone());
            assert_eq!(answer, Some(Packet::Payload(digest, payload)), "it voted for this payload");
        }
        while world.view(1) == view {
            world.pass(Span::millis(100));
        }
    }
    assert!((10..40).contains(&world.images), "{}", world.images);
}

// Positions that do not fit into a smaller window would be forgotten, with results that clients have
// received.
#[test]
fn a_window_smaller_than_what_is_in_the_log_is_refused() {
    let mut world = World::new();
    world.loses = |_, _, packet| {
        let Packet::Message(signed, _) = packet else { return false };
        matches!(signed.what, Message::Checkpoint(_))
    };
    (1..=6).for_each(|scope| _ = world.acquire(scope));
    world.crash(1);
    let config = Config { window: 4, ..world.config(1) };
    let Err(error) = open(&config, table()) else { panic!("it would forget two positions") };
    assert!(error.to_string().starts_with("the window is smaller"), "{error}");
    world.start(1);
    assert_eq!(world.leases(), 6);
}

// Replies may be long, and forwarding a copy of a request costs a member next to nothing.
#[test]
fn a_request_that_is_forwarded_repeatedly_is_answered_once() {
    let mut world = World::new();
    let packet = world.request(&lease_of(1));
    let member = &world.hosts[2].as_ref().unwrap().member;
    let packets = (0..9).filter_map(|_| member.sift(Slot::new(3), packet.clone())).collect();
    let copies: Vec<_> = check(&member.verifier(), packets).map(Result::unwrap).collect();
    assert_eq!(copies.len(), 9);
    for copy in copies {
        world.with(2, |member, now, effects| member.hear(now, Slot::new(3), copy, effects));
        world.pass(Span::secs(2));
    }
    assert_eq!(world.replies.iter().filter(|it| it.from == Slot::new(2)).count(), 1);
}

// A member that lacks the state of the stable checkpoint can continue only with that state. The others may
// need that member for the next checkpoint.
#[test]
fn the_state_of_the_stable_checkpoint_is_available_after_restarts() {
    let mut world = World::new();
    world.crash(3);
    world.loses = |_, _, packet| {
        let Packet::Message(signed, _) = packet else { return false };
        matches!(signed.what, Message::Checkpoint(it) if it.index > Index::new(4))
    };
    (1..=12).for_each(|scope| _ = world.acquire(scope));
    assert!((0..3).all(|slot| reached(&world, slot) == (Index::new(4), Index::new(12))));
    (0..3).for_each(|slot| world.crash(slot));
    world.flights.clear();
    world.loses = |_, _, _| false;
    for slot in [0, 1, 3] {
        world.start(slot);
    }
    assert!(matches!(world.acquire(13), Response::Granted { .. }));
    world.pass(Span::secs(2));
    assert_eq!(world.leases(), 13);
    assert!(reached(&world, 3).1 >= Index::new(13));
}

/// The stable checkpoint of a member, and the last position that it has executed.
fn reached(world: &World, slot: usize) -> (Index, Index) {
    let council = world.hosts[slot].as_ref().unwrap().member.council();
    (council.pbft().stable().checkpoint.index, council.executed())
}

/// The last member is fetching the state at 8, and has received nothing when the checkpoint at 16 becomes
/// stable.
fn fetching_for_long() -> World {
    let mut world = World::new();
    world.crash(3);
    (1..=8).for_each(|scope| _ = world.acquire(scope));
    world.start(3);
    world.loses = |_, _, packet| matches!(packet, Packet::State(..));
    world.pass(Span::secs(2));
    assert_eq!(reached(&world, 3), (Index::new(8), Index::ZERO));
    (9..=17).for_each(|scope| _ = world.acquire(scope));
    assert_eq!(reached(&world, 3), (Index::new(16), Index::ZERO));
    world
}

// Under load, the next checkpoint may become stable before a large state has arrived.
#[test]
fn a_state_that_arrives_after_the_next_checkpoint_is_still_used() {
    let mut world = fetching_for_long();
    // Only the state at 8 arrives.
    world.loses = |_, _, packet| matches!(packet, Packet::State(it, _) if it.index > Index::new(8));
    world.pass(Span::secs(1));
    assert_eq!(reached(&world, 3), (Index::new(16), Index::new(17)));
}

// The others have restarted since, and have only the newest state.
#[test]
fn a_member_fetches_a_newer_state_if_no_other_member_has_the_old_one() {
    let mut world = fetching_for_long();
    for slot in 0..3 {
        world.crash(slot);
        world.start(slot);
    }
    world.loses = |_, _, _| false;
    world.pass(Span::secs(2));
    assert_eq!(reached(&world, 3), (Index::new(16), Index::new(17)));
}

// A restarted table has forgotten earlier events, each member from another checkpoint on.
#[test]
fn members_that_restarted_at_different_checkpoints_answer_a_watch_alike() {
    let mut world = World::new();
    for slot in 1..4 {
        (1..=5).for_each(|nth| _ = world.acquire(10 * u64::from(slot) + nth));
        world.crash(slot);
        world.start(slot);
    }
    let asked = Asked::Read(Query::Watch { after: Index::ZERO });
    let answer = world.ask(&asked);
    assert!(matches!(answer, Some(Answered::Read(Answer::Forgotten(_)))), "{answer:?}");
}

// In a Byzantine group no member orders the removal of expired leases. Without this rule the table would fill
// up.
#[test]
fn expired_leases_are_removed_before_the_next_request() {
    let mut world = World::new();
    let Asked::Command(Command::Acquire { scope, holder, .. }) = lease_of(1) else { panic!() };
    let duration = Span::secs(1);
    let short = Asked::Command(Command::Acquire { scope, holder, duration });
    assert!(matches!(world.ask(&short), Some(Answered::Done(Response::Granted { .. }))));
    assert_eq!(world.leases(), 1);
    world.pass(Span::secs(10));
    assert_eq!(world.leases(), 0);
}

#[test]
fn a_wrong_state_on_the_disk_is_not_used_after_a_restart() {
    let mut world = World::new();
    (1..=5).for_each(|scope| _ = world.acquire(scope));
    let stable = world.hosts[1].as_ref().unwrap().member.council().pbft().stable().checkpoint;
    assert_eq!(stable.index, Index::new(4));
    world.crash(1);
    for nonce in 0..4 {
        let (_, mut store) = open(&world.config(1), table()).unwrap();
        let bytes = vec![nonce; 100];
        let checkpoint = Checkpoint { state: state_digest(&bytes), ..stable };
        store.perform([Task::State { checkpoint, bytes, from: stable.index }]).unwrap();
    }
    world.start(1);
    world.crash(2);
    assert!(matches!(world.acquire(6), Response::Granted { .. }));
    assert_eq!(world.leases(), 6);
}

/// The signer of a member that lies, with its real key.
fn liar(world: &World, slot: u8) -> Signer {
    let config = world.config(slot);
    let roll = config.roll().unwrap();
    let keys = Keys::load_or_create(&config.data.join("key")).unwrap();
    Signer::new(keys, &roll, config.scope(&roll), Slot::new(slot)).unwrap()
}

/// A payload with `count` requests of about a thousand bytes each.
fn payload_of(world: &World, count: usize) -> Vec<u8> {
    let config = world.config(0);
    let scope = config.scope(&config.roll().unwrap());
    let asked = Asked::<Command, _>::Read(Query::List { prefix: "x".repeat(1_000) });
    let bytes = asked.to_bytes().unwrap();
    let request = Request::sign(&world.client, &scope, CLIENT, 1, &bytes).unwrap();
    Request::write_all(&vec![request; count]).unwrap()
}

fn vote_for(payload: &[u8], index: u64, phase: Phase) -> Message {
    let stamp = Stamp::at_millis(1_790_000_001_000);
    let value = Value { digest: payload_digest(payload), stamp };
    Message::Vote(Vote { phase, view: View::ZERO, index: Index::new(index), value })
}

#[test]
fn a_payload_without_a_proposal_of_the_primary_is_not_kept() {
    let mut world = World::new();
    let payload = payload_of(&world, 1);
    let vote = liar(&world, 2).message(vote_for(&payload, 1, Phase::Prepare));
    let digest = payload_digest(&payload);
    world.settle();
    world.deliver(Slot::new(2), 1, &Packet::Message(*vote, Some(payload)));
    world.deliver(Slot::new(2), 1, &Packet::NeedPayload(digest));
    assert!(world.flights.is_empty(), "{:?}", world.flights);
}

#[test]
fn a_proposal_with_an_invalid_client_signature_is_ignored() {
    let mut world = World::new();
    world.settle();
    let signed = payload_of(&world, 1);
    let mut requests: Vec<Request> = postcard::from_bytes(&signed).unwrap();
    requests[0].sequence += 1;
    let forged = Request::write_all(&requests).unwrap();
    for (payload, to) in [(forged, 1), (signed, 2)] {
        let vote = liar(&world, 0).message(vote_for(&payload, 1, Phase::Prepare));
        let digest = payload_digest(&payload);
        world.deliver(Slot::new(0), to, &Packet::Message(*vote, Some(payload)));
        let council = world.hosts[usize::from(to)].as_ref().unwrap().member.council();
        assert_eq!(council.payload(digest).is_some(), to == 2);
    }
}

// A lying primary proposes the same payload at two positions. When the first is below a stable checkpoint,
// the payload must be kept for the second. Otherwise no member could execute it, and no later view could
// continue.
#[test]
fn a_payload_that_is_proposed_twice_is_kept_for_the_second_position() {
    let mut world = World::new();
    world.settle();
    world.crash(0);
    let signer = liar(&world, 0);
    for index in 1..=5 {
        let payload = payload_of(&world, if index == 5 { 1 } else { index });
        let Message::Vote(mut vote) = vote_for(&payload, index as u64, Phase::Prepare) else {
            return;
        };
        vote.value.stamp = vote.value.stamp.plus(index as u64);
        let packet = Packet::Message(
            *signer.message(Message::Vote(vote)),
            Some(payload).filter(|_| index < 5),
        );
        (1..4).for_each(|to| world.deliver(Slot::new(0), to, &packet));
    }
    // The last position is prepared but not decided in this view.
    world.loses = |_, _, it| {
        let Packet::Message(it, _) = it else { return false };
        matches!(it.what, Message::Vote(it) if it.phase == Phase::Commit && it.index.number() == 5)
    };
    world.settle();
    let pbft = |world: &World| world.hosts[1].as_ref().unwrap().member.council().pbft().clone();
    assert_eq!(
        (pbft(&world).stable().checkpoint.index, pbft(&world).committed()),
        (Index::new(4), Index::new(4))
    );
    world.loses = |_, _, _| false;
    world.sequence = 1;
    assert!(matches!(world.acquire(1), Response::Granted { .. }));
}

#[test]
fn a_member_ignores_its_own_view_change_message_from_others() {
    let world = World::new();
    let checkpoint = world.config(1).machine(0).floor;
    let stable = Stable { checkpoint, signers: Members::NONE };
    let change = ViewChange { view: View::new(1), stable, claims: Claims::new() };
    let change = (*liar(&world, 1).view_change(change, Proofs::default())).clone();
    let change = Packet::ViewChange(Box::new(change));
    let hears = |slot: usize| {
        let member = &world.hosts[slot].as_ref().unwrap().member;
        member.sift(Slot::new(1), change.clone()).is_some()
    };
    assert_eq!([1, 2].map(hears), [false, true]);
}

// A lying primary may propose the payload again without its bytes. A member that voted for it may be the only
// one to have it.
#[test]
fn a_payload_that_is_decided_but_not_executed_is_kept_above_a_checkpoint() {
    let mut world = World::new();
    world.settle();
    let (mut late, mut payloads) = (Vec::new(), Vec::new());
    for scope in 1..=4 {
        let packet = world.request(&lease_of(scope));
        (0..4).for_each(|slot| world.deliver(Slot::new(slot), slot, &packet));
        while let Some((from, to, packet)) = world.flights.pop_front() {
            if let Packet::Message(signed, payload) = &*packet
                && to == Slot::new(3)
            {
                payloads.extend(payload.as_ref().map(|it| payload_digest(it)));
                let is_late = match signed.what {
                    Message::Vote(it) => it.phase == Phase::Commit && it.index.number() == 1,
                    Message::Checkpoint(_) => true,
                    Message::Status(_) => false,
                };
                if is_late {
                    late.push((from, packet));
                    continue;
                }
            }
            world.deliver(from, to.number(), &packet);
        }
    }
    // First the checkpoint messages of all members but one, then the missing commit votes, then the last
    // checkpoint message.
    let is_last = |it: &(Slot, Arc<Packet>)| {
        let Packet::Message(signed, _) = &*it.1 else { return 0 };
        match signed.what {
            Message::Checkpoint(_) if it.0 == Slot::new(2) => 2,
            Message::Checkpoint(_) => 0,
            _ => 1,
        }
    };
    late.sort_by_key(is_last);
    late.into_iter().for_each(|(from, packet)| world.deliver(from, 3, &packet));
    let council = world.hosts[3].as_ref().unwrap().member.council().clone();
    assert_eq!(council.pbft().stable().checkpoint.index, Index::new(4));
    payloads.retain(|it| council.payload(*it).is_some());
    assert_ne!(payloads.len(), 0, "{:?}", council.executed());
    for digest in payloads {
        world.flights.clear();
        world.deliver(Slot::new(2), 3, &Packet::NeedPayload(digest));
        assert_eq!(world.flights.len(), 1, "it has the payload that it votes for");
    }
}

#[test]
fn payloads_that_belong_to_no_proposal_are_not_checked() {
    let mut world = World::new();
    world.settle();
    let made = |world: &World| {
        let host = world.hosts[1].as_ref().unwrap();
        host.member.verifier().checks().made
    };
    let before = made(&world);
    let payload = payload_of(&world, 200);
    let (primary, other) = (liar(&world, 0), liar(&world, 2));
    for index in 1..=8 {
        // With a commit vote, and with a proposal of another payload.
        let vote = other.message(vote_for(&payload, index, Phase::Commit));
        world.deliver(Slot::new(2), 1, &Packet::Message(*vote, Some(payload.clone())));
        let proposal = primary.message(vote_for(b"something else", index, Phase::Prepare));
        world.deliver(Slot::new(0), 1, &Packet::Message(*proposal, Some(payload.clone())));
        // Without a request for it.
        let unasked = Packet::Payload(payload_digest(&payload), payload.clone());
        world.deliver(Slot::new(2), 1, &unasked);
    }
    assert_eq!(made(&world) - before, 16, "one check for each vote");
}

#[test]
fn a_member_that_requests_payloads_without_end_is_sent_only_its_quota() {
    let mut world = World::new();
    let payload = payload_of(&world, 200);
    let proposal = liar(&world, 0).message(vote_for(&payload, 1, Phase::Prepare));
    let digest = payload_digest(&payload);
    world.settle();
    world.crash(0);
    world.deliver(Slot::new(0), 1, &Packet::Message(*proposal, Some(payload)));
    world.flights.clear();
    let sent_to = |world: &mut World, from: u8| {
        let ask = Packet::NeedPayload(digest);
        (0..1_000).for_each(|_| world.deliver(Slot::new(from), 1, &ask));
        world.flights.drain(..).filter(|it| it.1 == Slot::new(from)).count()
    };
    assert!((1..=16).contains(&sent_to(&mut world, 2)));
    assert_eq!(sent_to(&mut world, 2), 0, "its quota is used up");
    assert!((1..=16).contains(&sent_to(&mut world, 3)), "another member has a quota of its own");
    world.now += 100_000;
    assert!((1..=16).contains(&sent_to(&mut world, 2)), "the quota is renewed after a pause");
}

#[test]
fn a_vote_is_accepted_only_from_the_member_that_signed_it() {
    let mut world = World::new();
    let payload = payload_of(&world, 1);
    let vote = *liar(&world, 3).message(vote_for(&payload, 1, Phase::Prepare));
    let member = &world.hosts[1].as_mut().unwrap().member;
    let packet = || Packet::Message(vote, None);
    assert!(member.sift(Slot::new(2), packet()).is_none());
    assert!(member.sift(Slot::new(3), packet()).is_some());
}

#[test]
fn repeated_view_changes_keep_what_was_prepared() {
    let mut world = World::new();
    for dead in [0, 1, 2, 3, 0, 1] {
        assert!(matches!(
            world.acquire(u64::from(dead) + world.sequence * 10),
            Response::Granted { .. }
        ));
        world.crash(dead);
        assert!(matches!(world.acquire(world.sequence * 10 + 5), Response::Granted { .. }));
        world.start(dead);
    }
    assert_eq!(world.leases(), 12);
}

fn token(answer: Option<&Option<Answered<Response, Answer>>>) -> u64 {
    match answer {
        Some(Some(Answered::Done(Response::Granted { token, .. }))) => token.index().number(),
        it => panic!("{it:?}"),
    }
}

// Their clocks gave both programs the same number. The second one must not take the first one's answer for its
// own.
#[test]
fn two_requests_with_one_number_both_take_effect_and_have_their_own_answers() {
    let mut world = World::new();
    let mut callers = [world.caller(1_000, 1), world.caller(1_000, 2)];
    let answers = world.call(&mut callers, &[lease_of(1), lease_of(2)]);
    assert_ne!(token(answers.first()), token(answers.get(1)));
    assert_eq!(world.call(&mut callers[..1], &[lease_of(1)]).len(), 1);
    world.sequence = 1_000_000;
    assert_eq!(world.leases(), 2);
}

// Each of them sends a request as soon as it has its answer.
#[test]
fn programs_that_share_a_key_are_all_served() {
    let mut world = World::new();
    let mut callers: Vec<_> = (1..=3).map(|it| world.caller(it, it)).collect();
    for round in 0..10 {
        let asked: Vec<_> = (0..3).map(|it| lease_of(10 * round + it)).collect();
        let mut tokens: Vec<_> =
            world.call(&mut callers, &asked).iter().map(Some).map(token).collect();
        tokens.sort_unstable();
        tokens.dedup();
        assert_eq!(tokens.len(), 3, "round {round}");
    }
    let list = || Asked::Read(Query::List { prefix: String::new() });
    for answer in world.call(&mut callers, &[list(), list(), list()]) {
        let Some(Answered::Read(Answer::Leases(leases))) = answer else { panic!("{answer:?}") };
        assert_eq!(leases.len(), 30);
    }
}

#[test]
fn a_client_whose_clock_was_ahead_is_served_when_the_clock_is_right() {
    let mut world = World::new();
    let year = 1 << 45;
    for (first, scope) in [(year, 1), (5, 2)] {
        let answers = world.call(&mut [world.caller(first, scope)], &[lease_of(scope)]);
        token(answers.first());
    }
    // The members may have restarted since, and know only the last number.
    (1..=8)
        .for_each(|scope| _ = world.call(&mut [world.caller(5, scope)], &[lease_of(10 + scope)]));
    (0..4).for_each(|slot| world.crash(slot));
    (0..4).for_each(|slot| world.start(slot));
    token(world.call(&mut [world.caller(5, 9)], &[lease_of(3)]).first());
}

// The numbers end. A liar that could push a client there would lock it out for ever.
#[test]
fn a_lying_member_cannot_use_up_the_numbers_of_a_client() {
    let world = World::new();
    let mut caller = world.caller(5, 1);
    let (now, mut out) = (world.now(), Vec::new());
    let asked = lease_of(1).to_bytes().unwrap();
    assert!(caller.ask(now, broadcast::Kind::Command, &asked, &mut out));
    let Some(Call::Send(_, question)) = out.pop() else { panic!("it asks for its number") };
    for (slot, last) in [(3, u64::MAX), (1, 70), (2, 70)] {
        let mut answer = postcard::to_stdvec(&(last, false)).unwrap();
        answer.extend_from_slice(
            world.hosts[1].as_ref().unwrap().member.verifier().name_of(&question).bytes(),
        );
        let at = world.hosts[1].as_ref().unwrap().member.council().at();
        let reply = liar(&world, slot).reply(CLIENT, 0, at, &answer, true).unwrap();
        caller.hear::<Table>(now, reply, &mut out);
    }
    let Some(Call::Send(_, request)) = out.pop() else { panic!("it sends its request") };
    assert_eq!(request.sequence, 71);
}

// The answer may have been lost, and the members restart from a state without the request.
#[test]
fn after_a_restart_only_the_request_that_was_executed_is_answered() {
    let mut world = World::new();
    (1..=3).for_each(|scope| _ = world.acquire(scope));
    let executed = world.request(&lease_of(4));
    (0..4).for_each(|slot| world.deliver(Slot::new(slot), slot, &executed));
    world.pass(Span::secs(1));
    assert_eq!(reached(&world, 1).0, Index::new(4), "the state is stable");
    world.sequence -= 1;
    let other = world.request(&lease_of(5));
    for (request, answers) in [(executed, 4), (other, 0)] {
        (0..4).for_each(|slot| world.crash(slot));
        (0..4).for_each(|slot| world.start(slot));
        world.replies.clear();
        (0..4).for_each(|slot| world.deliver(Slot::new(slot), slot, &request));
        world.pass(Span::secs(1));
        assert_eq!(world.replies.iter().filter(|it| !it.is_stale).count(), answers);
    }
}

/// Deletes what a member has stored, except its key.
fn lose_disk(world: &mut World, slot: u8) {
    world.crash(slot);
    let data = world.config(slot).data;
    for folder in ["log", "states"] {
        std::fs::remove_dir_all(data.join(folder)).unwrap();
    }
}

fn has_lost_disk(world: &World, slot: usize) -> bool {
    world.hosts[slot].as_ref().unwrap().member.has_lost_disk()
}

// It could contradict its forgotten votes. If all members lost their disks one after the other, the group would
// forget what it has answered.
#[test]
fn a_member_that_lost_its_disk_does_not_take_part_with_its_old_key() {
    let mut world = World::new();
    assert!(matches!(world.acquire(1), Response::Granted { .. }));
    lose_disk(&mut world, 3);
    for round in 0..2 {
        world.start(3);
        world.loses = |from, _, packet| {
            assert!(from != Slot::new(3) || !matches!(packet, Packet::Message(..)), "{packet:?}");
            false
        };
        world.pass(Span::secs(3));
        assert!(has_lost_disk(&world, 3), "round {round}");
        assert!(matches!(world.acquire(2 + round), Response::Granted { .. }));
        world.crash(3);
    }
    assert_eq!(world.leases(), 3);
}

// The others have restarted since. Their disks have the votes that were counted.
#[test]
fn restarted_members_still_know_the_votes_of_a_lost_disk() {
    let mut world = World::new();
    (1..=6).for_each(|scope| _ = world.acquire(scope));
    lose_disk(&mut world, 1);
    for slot in [0, 2, 3] {
        world.crash(slot);
        world.start(slot);
    }
    world.start(1);
    world.pass(Span::secs(1));
    assert!(has_lost_disk(&world, 1));
}

// The others had their quorums before its votes arrived, so no certificate has them.
#[test]
fn restarted_members_also_know_votes_that_were_not_counted() {
    let mut world = World::new();
    world.loses = |from, _, _| from == Slot::new(3);
    assert!(matches!(world.acquire(1), Response::Granted { .. }));
    let vote = *liar(&world, 3).message(vote_for(b"late", 1, Phase::Prepare));
    (0..3).for_each(|to| world.deliver(Slot::new(3), to, &Packet::Message(vote, None)));
    lose_disk(&mut world, 3);
    world.loses = |_, _, _| false;
    for slot in 0..3 {
        world.crash(slot);
        world.start(slot);
    }
    world.start(3);
    world.pass(Span::secs(1));
    assert!(has_lost_disk(&world, 3));
}

// Only its own signature stops a member.
#[test]
fn lying_members_cannot_stop_a_new_member() {
    let mut world = World::new();
    world.crash(3);
    std::fs::remove_dir_all(world.config(3).data.join("log")).unwrap();
    world.start(3);
    let flights: Vec<_> = world.flights.drain(..).collect();
    let question = flights.iter().find_map(|it| match &*it.2 {
        Packet::NeedPayload(question) => Some(*question),
        _ => None,
    });
    let vote = vote_for(b"forged", 1, Phase::Prepare);
    let mut forged = *liar(&world, 2).message(vote);
    forged.from = Slot::new(3);
    for signed in [forged, *liar(&world, 2).message(vote)] {
        let former: Vec<u8> = Vec::new();
        let answer = postcard::to_stdvec(&(Some(signed), former)).unwrap();
        world.deliver(Slot::new(2), 3, &Packet::Payload(question.unwrap(), answer));
    }
    assert!(!has_lost_disk(&world, 3));
    world.pass(Span::secs(1));
    world.crash(0);
    assert!(matches!(world.acquire(1), Response::Granted { .. }), "the new member is needed");
}

// They ignore the question whether they know the new member.
#[test]
fn a_new_member_takes_part_beside_members_of_the_first_release() {
    let mut world = World::new();
    world.crash(3);
    std::fs::remove_dir_all(world.config(3).data.join("log")).unwrap();
    world.start(3);
    world.loses = |_, _, packet| matches!(packet, Packet::Payload(..));
    world.pass(Span::secs(3));
    world.crash(2);
    assert!(matches!(world.acquire(1), Response::Granted { .. }));
}

/// Gives a member an empty disk and a new key, which all files list.
fn replace(world: &mut World, slot: u8) {
    world.crash(slot);
    let data = world.config(slot).data;
    std::fs::remove_dir_all(&data).unwrap();
    std::fs::create_dir(&data).unwrap();
    let key = Keys::load_or_create(&data.join("key")).unwrap().public().to_string();
    for config in &mut world.configs {
        config.members[usize::from(slot)].key.clone_from(&key);
    }
}

// It was the first primary, so the others are in a later view, whose beginning its former key has signed.
#[test]
fn a_lost_member_is_replaced_and_the_others_keep_what_they_know() {
    for known in [2, 6, 9] {
        let mut world = World::new();
        (1..known).for_each(|scope| _ = world.acquire(scope));
        world.crash(1);
        world.crash(0);
        world.start(1);
        assert!(matches!(world.acquire(known), Response::Granted { .. }));
        assert!(world.view(1) > 0);
        replace(&mut world, 0);
        for slot in 1..4 {
            world.crash(slot);
            world.start(slot);
        }
        world.start(0);
        world.pass(Span::secs(3));
        assert_eq!(world.leases() as u64, known);
        // The new member is needed now, also to change the view.
        let primary = world.view(1) % 4;
        world.crash(if primary == 0 { 2 } else { primary as u8 });
        assert!(matches!(world.acquire(known + 1), Response::Granted { .. }));
        assert_eq!(world.leases() as u64, known + 1);
        assert_eq!(world.accusations, 0);
    }
}

// Its votes were signed for the former keys of the members.
#[test]
fn a_lost_disk_is_known_although_another_member_was_replaced_since_it_ran() {
    let mut world = World::new();
    assert!(matches!(world.acquire(1), Response::Granted { .. }));
    lose_disk(&mut world, 3);
    replace(&mut world, 2);
    for slot in 0..4 {
        world.crash(slot);
        world.start(slot);
    }
    world.pass(Span::secs(1));
    assert!(has_lost_disk(&world, 3) && !has_lost_disk(&world, 2));
}

// More new members than the group tolerates liars could outvote what the others know.
#[test]
fn the_next_member_can_be_replaced_only_when_the_first_has_caught_up() {
    let mut world = World::new();
    (1..=3).for_each(|scope| _ = world.acquire(scope));
    replace(&mut world, 3);
    for slot in [0, 1, 2, 3] {
        world.crash(slot);
        world.start(slot);
    }
    assert!(matches!(world.acquire(4), Response::Granted { .. }));
    let before = world.configs.clone();
    replace(&mut world, 2);
    world.crash(1);
    let Err(error) = open(&world.config(1), table()) else { panic!("two members are new") };
    assert!(error.to_string().contains("replace at most 1 at a time"), "{error}");
    world.configs = before;
    world.start(1);
    (5..=30).for_each(|scope| _ = world.acquire(scope));
    replace(&mut world, 2);
    for slot in [0, 1, 3, 2] {
        world.crash(slot);
        world.start(slot);
    }
    assert!(matches!(world.acquire(31), Response::Granted { .. }));
    assert_eq!(world.leases(), 31);
}

#[test]
fn requests_that_arrive_together_share_a_position_and_a_forged_reply_counts_for_none() {
    let mut world = World::new();
    for slot in 0..4 {
        let key = world.client.public();
        world.configs[usize::from(slot)]
            .clients
            .extend([8, 9].map(|id| Client { id, key: key.to_string() }));
        world.crash(slot);
        world.start(slot);
    }
    world.settle();
    let keys = Arc::new(Keys::load_or_create(&world._folder.path().join("client")).unwrap());
    let first = Caller::start(&world.config(0), keys, CLIENT, Span::secs(10)).unwrap();
    let mut callers = [7, 8, 9].map(|id| first.another(ClientId::new(id)));
    let read = Asked::<Command, _>::Read(Query::List { prefix: String::new() }).to_bytes().unwrap();
    let (now, mut calls) = (world.now(), Vec::new());
    assert!(callers.iter_mut().all(|it| it.ask(now, broadcast::Kind::Read, &read, &mut calls)));
    let packet = |call| match call {
        Call::Send(_, request) => Packet::Request(Box::new(Request::clone(&request))),
        other => panic!("{other:?}"),
    };
    world.with(0, |member, now, effects| {
        let verifier = member.verifier();
        let heard = check(&verifier, calls.into_iter().map(packet).collect());
        member.hear_all(
            now,
            heard.map(|it| (quorate::pbft::statement::CLIENT, it.unwrap())),
            effects,
        );
    });
    world.settle();
    assert_eq!(world.replies.len(), 12);
    assert_eq!(world.hosts[0].as_ref().unwrap().member.council().pbft().committed(), Index::new(1));

    let mut ended_by = |replies: Vec<Reply>| {
        let mut ended = Vec::new();
        Caller::hear_all::<Table>(&mut callers, now, replies, |place, call| {
            assert!(matches!(call, Call::Done(broadcast::Outcome::Done(_))), "{call:?}");
            ended.push(place);
        });
        ended.sort_unstable();
        ended
    };
    let (mut early, late): (Vec<_>, _) =
        world.replies.drain(..).partition(|it| it.from < Slot::new(2));
    early.iter_mut().find(|it| it.client == ClientId::new(8)).unwrap().signature =
        late[0].signature;
    assert_eq!(ended_by(early), [0, 2]);
    assert_eq!(ended_by(late), [1]);
}

// Two programs with one key have sent a read with the same number, one long after the other. The machine sees no difference between them.
#[test]
fn a_request_gets_no_stamp_from_the_time_of_an_earlier_one_with_its_number() {
    for (prefix, is_fetched) in [("early", false), ("late", false), ("early", true), ("late", true)]
    {
        let mut world = World::new();
        let mut read = |prefix: &str| {
            world.sequence = 0;
            world.request(&Asked::Read(Query::List { prefix: prefix.to_owned() }))
        };
        let (early, Packet::Request(proposed)) = (read("early"), read(prefix)) else { panic!() };
        world.deliver(Slot::new(1), 1, &early);
        world.now += 400_000;
        let payload = Request::write_all(&[*proposed]).unwrap();
        let vote = liar(&world, 0).message(vote_for(&payload, 1, Phase::Prepare));
        world.deliver(
            Slot::new(0),
            1,
            &Packet::Message(*vote, (!is_fetched).then(|| payload.clone())),
        );
        if is_fetched {
            world.deliver(Slot::new(0), 1, &Packet::Payload(payload_digest(&payload), payload));
        }
        let has_voted = world.flights.iter().any(|(_, _, packet)| {
            matches!(&**packet, Packet::Message(it, _) if matches!(it.what, Message::Vote(_)))
        });
        assert_eq!(has_voted, prefix == "early", "{prefix}, fetched: {is_fetched}");
    }
}
