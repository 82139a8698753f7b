//! The rules number where members lie: in a council with real keys and disks, and in a [`Group`]. The network is a list of
//! packets.

use quorate::codec::{NoRoom, Sink};
use quorate::group::{self, Charter, Decree, Fetch, Group, Input, Output, Segment, client_of};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Digest, EntryId, Index, Members, Slot, Term, View};
use quorate::lease::custody::{Command, Custody};
use quorate::lease::{self, Name};
use quorate::limits::{Limits, MOST};
use quorate::pbft::{Message, Phase, Value, Vote};
use quorate::replica::{self, Body, Entry, Header, Replica};
use quorate::rng::Rng;
use quorate::rules::{RAISER, RulesNumber};
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine, Position, StateMachine, raft};
use quorate_host::config::council::{Client, Config};
use quorate_host::group::council::{Asked, Effect, Member, Packet, check};
use quorate_host::group::hybrid::Rules;
use quorate_host::service::lease::custody;
use quorate_host::service::rules::Policy::{self, Force, Keep, Raise};
use quorate_host::signing::{Keys, LogHash, Request, Signature, Verifier, payload_digest};
use quorate_host::start::council::open;
use quorate_host::storage::council::Store;
use std::collections::VecDeque;

const CLIENT: ClientId = ClientId::new(7);
const RAISE: Command = Command::RaiseRules { to: RulesNumber::NEWEST };
/// A command that programs with rules 1 cannot read.
fn too_new() -> Command {
    let (scope, token) = (Name::new("door").unwrap(), lease::Token::new(Index::new(1)));
    Command::MigrateHeld { scope, token, to: scope, duration: Span::secs(1) }
}
const NEW: u8 = RulesNumber::NEWEST.number();

/// How a message about the rules number begins, and the byte that follows for each kind.
const RULES: Digest = Digest::new(*b"quorate: which rules do you know");
const MARK: &[u8] = b"rules number";
const QUESTION: u8 = 0;
const ANSWER: u8 = 1;
const DECREE: u8 = 2;

fn at_millis(millis: u64) -> Now {
    let micros = millis * 1_000;
    Now::both(Instant::from_micros(micros), Wall::from_micros(1_790_000_000_000_000 + micros))
}

fn stamp_at(millis: u64) -> Stamp {
    Stamp::at_millis(1_790_000_000_000 + millis)
}

fn acquire(scope: u64) -> Command {
    let (scope, holder) = (Name::new(&format!("s{scope}")).unwrap(), Name::new("ann").unwrap());
    Command::Lease(lease::Command::Acquire { scope, holder, duration: Span::secs(600) })
}

fn asked(command: Command) -> Vec<u8> {
    Asked::<_, ()>::Command(command).to_bytes().unwrap()
}

fn message(bytes: &[u8]) -> Packet {
    Packet::Payload(RULES, [MARK, bytes].concat())
}

/// The kind of a message about the rules number.
fn kind(packet: &Packet) -> Option<u8> {
    if let Packet::Payload(RULES, bytes) = packet { Some(bytes[MARK.len()]) } else { None }
}

/// A request of [`RAISER`] with these signatures, in the name of these members.
fn decreed(sequence: u8, command: Command, signatures: &[&[u8]], signers: u32) -> Request {
    let bytes = [&asked(command), &signatures.concat(), &signers.to_le_bytes()[..]].concat();
    let (mut command, signature) = (quorate::bounded::List::new(), Signature::from_bytes(&[0; 64]));
    command.extend(&bytes).unwrap();
    Request { client: RAISER, sequence: sequence.into(), command, signature }
}

fn forwarded(request: &Request) -> Packet {
    Packet::Request(Box::new(request.clone()))
}

type Loses = Box<dyn FnMut(u8, u8, &Packet) -> bool>;

/// Four members, of which one may lie. Member 0 is the first primary.
struct Council {
    folder: tempfile::TempDir,
    configs: Vec<Config>,
    hosts: [Option<(Member<Custody>, Store)>; 4],
    flights: VecDeque<(u8, u8, Packet)>,
    /// All packets that were sent, also the lost ones.
    sent: Vec<(u8, u8, Packet)>,
    loses: Loses,
    millis: u64,
    sequence: u64,
}

impl Council {
    fn new(policies: [Policy; 4], loses: impl FnMut(u8, u8, &Packet) -> bool + 'static) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let text = |slot| crate::council::text(folder.path(), slot);
        let configs = (0..4).map(|it| Config::parse(&text(it), folder.path()).unwrap()).collect();
        let (hosts, flights, sent) = Default::default();
        let loses = Box::new(loses);
        let mut it =
            Self { folder, configs, hosts, flights, sent, loses, millis: 1_000, sequence: 0 };
        (0..4).zip(policies).for_each(|(slot, policy)| it.start(slot, policy));
        it.pass(300);
        it
    }

    /// All members have decreed, and none has heard the decree of another.
    fn with_lost_decrees() -> Self {
        let mut it = Self::new([Raise; 4], |_, _, it| kind(it) == Some(DECREE));
        it.pass(1_000);
        it
    }

    /// Starts a member, or starts it again.
    fn start(&mut self, slot: u8, policy: Policy) {
        let at = usize::from(slot);
        self.hosts[at] = None;
        let (member, store) = open(&self.configs[at], custody([]).unwrap()).unwrap();
        self.hosts[at] = Some((member.with_rules_policy(policy), store));
        self.with(slot, Member::wake);
    }

    fn member(&self, slot: u8) -> &Member<Custody> {
        &self.hosts[usize::from(slot)].as_ref().unwrap().0
    }

    fn with(&mut self, slot: u8, f: impl FnOnce(&mut Member<Custody>, Now, &mut Vec<Effect>)) {
        let Some((member, store)) = &mut self.hosts[usize::from(slot)] else { return };
        let (now, mut effects) = (at_millis(self.millis), Vec::new());
        f(member, now, &mut effects);
        while !effects.is_empty() {
            let mut tasks = Vec::new();
            for effect in std::mem::take(&mut effects) {
                match effect {
                    Effect::Send(to, it) => {
                        self.flights.extend(to.iter().map(|to| (slot, to.number(), (*it).clone())));
                    }
                    Effect::Disk(task) => tasks.push(task),
                    _ => {}
                }
            }
            if !tasks.is_empty() {
                let done = store.perform(tasks).unwrap();
                done.into_iter().for_each(|it| member.done(now, it, &mut effects));
            }
        }
    }

    fn deliver(&mut self, from: u8, to: u8, packet: Packet) {
        self.with(to, |member, now, effects| {
            let packets = member.sift(Slot::new(from), packet).into_iter().collect();
            for heard in check(&member.verifier(), packets).flatten() {
                member.hear(now, Slot::new(from), heard, effects);
            }
        });
    }

    fn pass(&mut self, millis: u64) {
        for _ in 0..millis / 10 {
            self.millis += 10;
            for slot in 0..4 {
                self.with(slot, |member, now, effects| {
                    let is_due = |it: &Member<_>| it.deadline().is_some_and(|at| at <= now.mono);
                    if is_due(member) {
                        member.tick(now, effects);
                    }
                    assert!(!is_due(member) || member.council().has_more(), "a past deadline");
                });
            }
            while let Some((from, to, packet)) = self.flights.pop_front() {
                self.sent.push((from, to, packet.clone()));
                if !(self.loses)(from, to, &packet) {
                    self.deliver(from, to, packet);
                }
            }
        }
    }

    /// The last message of this kind from one member to another.
    fn last(&self, of: u8, from: u8, to: u8) -> Packet {
        let mut sent = self.sent.iter().filter(|it| (it.0, it.1) == (from, to));
        sent.rfind(|it| kind(&it.2) == Some(of)).unwrap().2.clone()
    }

    /// The signature in a member's decree.
    fn decree(&self, from: u8) -> Vec<u8> {
        let Packet::Payload(_, bytes) = self.last(DECREE, from, (from + 1) % 4) else { panic!() };
        bytes[bytes.len() - 64..].to_vec()
    }

    /// The valid request with the decrees of these members.
    fn raise(&self, one: u8, other: u8) -> Request {
        decreed(NEW, RAISE, &[&self.decree(one), &self.decree(other)], 1 << one | 1 << other)
    }

    /// A request with the client's signature.
    fn signed(&mut self, client: ClientId, command: Command) -> Request {
        let (config, keys) =
            (&self.configs[0], Keys::load_or_create(&self.folder.path().join("client")));
        let scope = config.scope(&config.roll().unwrap());
        self.sequence += 1;
        Request::sign(&keys.unwrap(), &scope, client, self.sequence, &asked(command)).unwrap()
    }

    /// The client acquires a lease.
    fn work(&mut self, millis: u64) {
        let request = self.signed(CLIENT, acquire(self.sequence));
        (0..4).for_each(|slot| self.deliver(slot, slot, forwarded(&request)));
        self.pass(millis);
    }

    /// This figure of each member that runs.
    fn each(&self, figure: &str) -> Vec<u64> {
        self.hosts.iter().flatten().map(|it| it.0.status().figure(figure)).collect()
    }

    /// No member has a payload or a request, and all have rules 1.
    #[track_caller]
    fn assert_untouched(&self, case: &str) {
        for (member, _) in self.hosts.iter().flatten() {
            let rules = member.status().figure("rules");
            assert_eq!((member.held()[0], member.council().waiting(), rules), (0, 0, 1), "{case}");
        }
    }

    /// The members have the new rules and equal states, no request waits, and no member sends a message about the number.
    #[track_caller]
    fn assert_raised(&mut self, case: &str) {
        struct Bytes(Vec<u8>);
        impl Sink for Bytes {
            fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
                self.0.extend(bytes);
                Ok(())
            }
        }
        self.sent.clear();
        self.pass(3_000);
        let mut states = Vec::new();
        for (member, _) in self.hosts.iter().flatten() {
            let rules = member.status().figure("rules");
            assert_eq!((rules, member.council().waiting()), (NEW.into(), 0), "{case}: {member:?}");
            let mut state = Bytes(Vec::new());
            member.council().snapshot(&mut state).unwrap();
            states.push(state.0);
        }
        assert!(states.iter().all(|it| *it == states[0]), "{case}");
        let is_about_rules = |it: &Packet| kind(it).is_some() || matches!(it, Packet::Request(_));
        assert!(!self.sent.iter().any(|it| is_about_rules(&it.2)), "{case}");
    }
}

/// A council whose member 1 keeps its rules, and all requests that member 0 and a client can make up there.
fn forgeries() -> (Council, Vec<(&'static str, Request)>) {
    // The policy makes the liar sign a decree.
    let mut council = Council::new([Force, Keep, Raise, Raise], |_, _, _| false);
    council.pass(1_000);
    let own = &council.decree(0)[..];
    let requests = vec![
        ("no decree", decreed(NEW, RAISE, &[], 0)),
        ("one decree", decreed(NEW, RAISE, &[own], 0b1)),
        ("one decree for two", decreed(NEW, RAISE, &[own], 0b101)),
        ("one decree twice", decreed(NEW, RAISE, &[own, own], 0b101)),
        ("a forged decree", decreed(NEW, RAISE, &[own, &[0; 64]], 0b101)),
        ("a signer that is no member", decreed(NEW, RAISE, &[own, own], 1 << 31 | 1)),
        ("all signers", decreed(NEW, RAISE, &[own], u32::MAX)),
        ("a client as the members", council.signed(RAISER, RAISE)),
        ("a client's raise", council.signed(CLIENT, RAISE)),
    ];
    (council, requests)
}

#[test]
fn a_request_without_enough_decrees_is_not_taken() {
    let (mut council, requests) = forgeries();
    for (case, request) in requests {
        for to in 1..4 {
            council.deliver(0, to, forwarded(&request));
            council.deliver(to, to, forwarded(&request));
        }
        council.pass(1_000);
        council.assert_untouched(case);
    }
    assert_eq!(council.each("view"), [0; 4]);
}

#[test]
fn a_command_that_needs_newer_rules_is_taken_only_after_the_raise() {
    for (policy, is_taken) in [(Keep, false), (Raise, true)] {
        let mut council = Council::new([policy; 4], |_, _, _| false);
        council.pass(8_000);
        let request = council.signed(CLIENT, too_new());
        (0..4).for_each(|slot| council.deliver(slot, slot, forwarded(&request)));
        council.pass(5_000);
        assert_eq!(council.member(1).council().answer(CLIENT).is_some(), is_taken);
        assert_eq!(council.each("view"), [0; 4]);
    }
}

#[test]
fn a_lying_primary_gets_no_raise_into_a_payload() {
    let (mut council, mut requests) = forgeries();
    requests.push(("a command that needs rules 2", council.signed(CLIENT, too_new())));
    let liar = council.hosts[0].take().unwrap().0.signer();
    let honest = council.signed(CLIENT, acquire(0));
    let propose = |council: &mut Council, index: u64, requests: &[Request]| {
        let payload = Request::write_all(requests).unwrap();
        let value = Value { digest: payload_digest(&payload), stamp: stamp_at(council.millis) };
        for (phase, to) in
            [Phase::Prepare, Phase::Commit].map(|it| [1, 2, 3].map(|to| (it, to))).concat()
        {
            let vote = Vote { phase, view: View::ZERO, index: Index::new(index), value };
            let vote = *liar.message(Message::Vote(vote));
            council.deliver(0, to, Packet::Message(vote, Some(payload.clone())));
            // As the answer to a member that asks for the payload.
            council.deliver(0, to, Packet::Payload(value.digest, payload.clone()));
        }
        council.pass(10);
    };
    let last = requests.len() as u64;
    for ((case, request), index) in requests.into_iter().zip(1..) {
        propose(&mut council, index, &[honest.clone(), request]);
        council.assert_untouched(case);
    }
    propose(&mut council, last + 1, &[honest]);
    assert_eq!(council.member(1).held()[0], 1, "a payload without a raise is taken");
    council.work(8_000);
    assert!(council.member(1).council().answer(CLIENT).is_some(), "the next primary goes on");
    assert_eq!(council.each("rules"), [1; 3]);
}

#[test]
fn decrees_count_only_for_their_command_number_signers_and_council() {
    let mut council = Council::with_lost_decrees();
    let (one, two) = (&council.decree(1)[..], &council.decree(2)[..]);
    for (case, request) in [
        ("another number", decreed(u8::MAX, RAISE, &[one, two], 0b110)),
        ("another command", decreed(NEW, acquire(1), &[one, two], 0b110)),
        ("other signers", decreed(NEW, RAISE, &[one, two], 0b1010)),
        ("another order", decreed(NEW, RAISE, &[two, one], 0b110)),
        ("more bytes", decreed(NEW, RAISE, &[&[0], one, two], 0b110)),
    ] {
        (0..3).for_each(|to| council.deliver(3, to, forwarded(&request)));
        council.assert_untouched(case);
    }
    let config = &council.configs[0];
    let is_valid_in = |later: u32| {
        let mut scope = config.scope(&config.roll().unwrap());
        scope.epoch += later;
        let verifier = Verifier::new(config.roll().unwrap(), scope, &config.machine(0));
        verifier.request(council.raise(1, 2), true).is_ok()
    };
    assert_eq!([0, 1].map(is_valid_in), [true, false]);
}

// A member does not check the request that it makes itself.
#[test]
fn the_decree_of_another_member_does_not_count_as_the_liars_and_costs_one_check() {
    let mut council = Council::with_lost_decrees();
    let (stolen, before) = (council.last(DECREE, 2, 3), council.each("signatures_checked")[0]);
    (0..50).for_each(|_| council.deliver(3, 0, stolen.clone()));
    council.assert_untouched("a stolen decree");
    assert_eq!(council.each("signatures_checked")[0], before + 1);
    council.deliver(2, 0, stolen);
    council.pass(100);
    council.assert_raised("from its signer, it counts");
}

#[test]
fn no_message_of_a_liar_or_a_client_makes_a_correct_member_decree() {
    let mut council = Council::new([Raise, Keep, Raise, Raise], |from, _, it| {
        from == 1 && kind(it) == Some(ANSWER)
    });
    let mut rng = Rng::new(1);
    for _ in 0..10 {
        let Packet::Payload(_, mut answer) = council.last(ANSWER, 3, 0) else { panic!() };
        *answer.last_mut().unwrap() = u8::MAX;
        // Slots 0 and 9 are those of a client's connection.
        for from in [3, 0, 9] {
            council.deliver(from, 0, Packet::Payload(RULES, answer.clone()));
        }
        for length in 0..80 {
            let bytes: Vec<_> = (0..length).map(|_| rng.below(4) as u8).collect();
            council.deliver(3, 0, message(&bytes));
        }
        council.pass(300);
    }
    assert!(!council.sent.iter().any(|it| kind(&it.2) == Some(DECREE)));
    council.deliver(9, 0, message(&[QUESTION, 1]));
    assert_eq!(council.flights, [], "a client gets no answer");
    council.assert_untouched("member 1 is silent");
    assert_eq!(council.each("view"), [0; 4]);
}

#[test]
fn requests_with_different_signers_take_one_position_and_leave_nothing_waiting() {
    for receivers in [0..3, 1..3, 2..3] {
        let mut council = Council::with_lost_decrees();
        let requests = [(0, 3), (1, 3), (2, 3), (0, 1)].map(|(a, b)| council.raise(a, b));
        // The liar goes on after the raise.
        for nth in 0..12 {
            for to in receivers.clone() {
                council.deliver(3, to, forwarded(&requests[(nth + usize::from(to)) % 4]));
            }
            council.pass(300);
        }
        council.assert_raised(&format!("{receivers:?}"));
        assert_eq!((council.each("view"), council.each("log_committed")), (vec![0; 4], vec![1; 4]));
    }
}

#[test]
fn a_primary_that_leaves_out_the_raise_is_replaced() {
    let is_proposal = |it: &Packet| matches!(it, Packet::Message(_, Some(_)));
    let mut council = Council::new([Raise; 4], move |from, _, it| from == 0 && is_proposal(it));
    council.pass(7_000);
    council.assert_raised("member 0 proposes nothing");
    assert_eq!(council.each("view"), [1; 4]);
}

#[test]
fn two_members_force_the_number_and_a_silent_one_fetches_it_with_the_state() {
    let is_lost = |from, _, it: &Packet| from == 3 && kind(it).is_some();
    let mut council = Council::new([Force, Raise, Raise, Keep], is_lost);
    council.loses = Box::new(|from, to, _| from == 3 || to == 3);
    council.start(3, Raise);
    council.pass(3_000);
    council.assert_untouched("one member forces");
    council.start(1, Force);
    council.pass(3_000);
    (0..20).for_each(|_| council.work(50));
    assert_eq!(council.each("rules"), [NEW, NEW, NEW, 1].map(u64::from));
    // The request waits at the member, which never sees it executed.
    council.deliver(0, 3, forwarded(&council.raise(0, 1)));
    assert_eq!(council.each("requests_waiting"), [0, 0, 0, 2], "it and the client's");
    council.loses = Box::new(|_, _, _| false);
    council.pass(5_000);
    council.assert_raised("after the fetch");
    (0..4).for_each(|slot| council.start(slot, Keep));
    council.assert_raised("after a restart");
}

#[test]
fn the_number_rises_across_restarts_and_lost_packets() {
    for seed in 0..6 {
        let (mut rng, mut net) = (Rng::new(seed), Rng::new(!seed));
        let mut council = Council::new([Raise; 4], move |_, _, _| net.below(3) == 0);
        for _ in 0..10 {
            council.start(rng.below(4) as u8, Raise);
            council.work(rng.below(1_500));
        }
        council.loses = Box::new(|_, _, _| false);
        council.work(20_000);
        council.assert_raised(&format!("seed {seed}"));
    }
}

// Two answers to one question do not show that both members knew the rules at the same time.
#[test]
fn the_number_stays_if_one_member_goes_back_before_the_last_one_goes_on() {
    let mut council = Council::new([Raise, Keep, Raise, Raise], |from, to, it| {
        (from, to, kind(it)) == (0, 1, Some(QUESTION))
    });
    council.pass(1_000);
    council.start(2, Keep);
    council.start(1, Raise);
    council.deliver(0, 1, council.last(QUESTION, 0, 1));
    council.pass(10);
    // Member 3 lies. The policy makes it sign a decree.
    council.start(3, Force);
    council.pass(3_000);
    council.assert_untouched("at all times member 1 or 2 kept its rules");
}

/// As many clients as a council may list each send a request. Returns how many have no answer.
fn unanswered_of_most_clients(council: &mut Council, policy: Policy) -> usize {
    let first = council.configs[0].clients[0].clone();
    let clients = (1..=MOST.sessions as u64).map(|id| Client { id, ..first.clone() });
    let mut clients: Vec<_> = clients.collect();
    while (Config { clients: clients.clone(), ..council.configs[0].clone() }).roll().is_err() {
        clients.pop();
    }
    council.configs.iter_mut().for_each(|it| it.clients.clone_from(&clients));
    (0..4).for_each(|slot| council.start(slot, policy));
    council.pass(300);
    let keys = Keys::load_or_create(&council.folder.path().join("client")).unwrap();
    let scope = council.configs[0].scope(&council.configs[0].roll().unwrap());
    let (ids, command) = (|| clients.iter().map(|it| ClientId::new(it.id)), asked(acquire(1)));
    for (id, nth) in ids().zip(1..) {
        council.deliver(0, 0, forwarded(&Request::sign(&keys, &scope, id, 1, &command).unwrap()));
        council.pass(if nth % 256 == 0 { 50 } else { 0 });
    }
    council.pass(300);
    ids().filter(|it| council.member(0).council().answer(*it).is_none()).count()
}

// The council remembers the last answer to each client for ever, and ignores new clients when it has no room.
#[test]
fn the_number_rises_in_a_council_with_the_most_clients() {
    let mut council = Council::new([Keep; 4], |_, _, _| false);
    assert_eq!(unanswered_of_most_clients(&mut council, Keep), 0);
    (0..4).for_each(|slot| council.start(slot, Raise));
    council.pass(5_000);
    let before = council.each("log_committed");
    council.pass(5_000);
    assert_eq!(
        (council.each("rules"), council.each("log_committed")),
        (vec![NEW.into(); 4], before)
    );
}

#[test]
fn the_raise_takes_no_place_of_a_listed_client() {
    let mut council = Council::new([Raise; 4], |_, _, _| false);
    council.pass(1_000);
    council.assert_raised("without clients");
    assert_eq!(unanswered_of_most_clients(&mut council, Raise), 0);
}

#[test]
fn a_raise_inside_a_critical_command_is_refused() {
    let council = Council::new([Keep; 4], |_, _, _| false);
    let config = &council.configs[0];
    let keys = Keys::load_or_create(&council.folder.path().join("client")).unwrap();
    let scope = config.scope(&config.roll().unwrap());
    let is_taken = |decree: Decree<Command>| {
        let bytes = Asked::<_, ()>::Command(decree).to_bytes().unwrap();
        let packet = forwarded(&Request::sign(&keys, &scope, CLIENT, 1, &bytes).unwrap());
        check::<Rules<Custody>>(&council.member(0).verifier(), vec![packet]).all(|it| it.is_ok())
    };
    let raise = Rules::<Custody>::raise_rules(RulesNumber::NEWEST).unwrap();
    let decrees = [Decree::Critical(acquire(1)), Decree::Critical(RAISE), raise];
    assert_eq!(decrees.map(is_taken), [true, false, false]);
}

enum Sent {
    Raft(Header, Vec<Entry<Command>>),
    Fetch(Fetch),
    Segment(Segment, Vec<Entry<Command>>),
}

/// Four members of a [`Group`]. Their council is one charter that executes each decree at once.
struct Hybrid {
    groups: Vec<Group<Custody, LogHash>>,
    charter: Charter<Command, LogHash>,
    position: u64,
    decrees: Vec<(ClientId, Decree<Command>)>,
    flights: Vec<(u8, u8, Sent)>,
    /// May change a packet, and says whether it arrives.
    passes: fn(u8, u8, &mut Sent) -> bool,
    millis: u64,
    /// The members that have written a log with a raise.
    logged: Members,
}

impl Hybrid {
    /// The member that member 0 asks first for the entries of epoch 1.
    const LIAR: u8 = 2;

    fn new() -> Self {
        let (members, limits) = (Members::first(4), Limits::default());
        let group = |slot| {
            let raft = raft::Config::lan(Slot::new(slot), members, 1);
            let (clock, roster) = Default::default();
            let config = replica::Config { raft, clock, roster };
            Group::new(Replica::new(config, custody([]).unwrap()).unwrap()).unwrap()
        };
        let mut it = Self {
            groups: (0..4).map(group).collect(),
            charter: Charter::with_rules(members, &limits, RulesNumber::FIRST),
            position: 0,
            decrees: Vec::new(),
            flights: Vec::new(),
            passes: |_, _, _| true,
            millis: 0,
            logged: Members::NONE,
        };
        it.tell_charter();
        it.pass(1_000);
        it
    }

    /// Member 0 lacks entries, and hears no leader.
    fn with_member_behind() -> Self {
        let mut it = Self::new();
        it.passes = |_, to, it| to != 0 || !matches!(it, Sent::Raft(..));
        it.pass(1_000);
        it.submit(acquire(1));
        it
    }

    fn submit(&mut self, command: Command) {
        let leader = (1..4).chain([0]).find(|it| self.replica(*it).raft().leads()).unwrap();
        let (client, sequence) = (CLIENT, self.millis);
        let command = replica::Request::Command { client, sequence, command };
        let requests = &[replica::Request::Open { client }, command];
        self.step(leader, Input::Replica(replica::Input::Submit { requests }));
        self.pass(100);
    }

    fn replica(&self, at: u8) -> &Replica<Custody> {
        self.groups[usize::from(at)].replica()
    }

    fn rules(&self) -> [u8; 4] {
        [0, 1, 2, 3].map(|at| self.replica(at).state().rules_number().unwrap().number())
    }

    fn order(&mut self, client: ClientId, decree: &Decree<Command>) -> group::Answer {
        self.position += 1;
        let entry = EntryId::new(Term::new(1), Index::new(self.position));
        let at = Position { entry, stamp: stamp_at(self.millis) };
        let answer = self.charter.apply_for(client, at, decree);
        self.tell_charter();
        answer
    }

    fn tell_charter(&mut self) {
        let charter = self.charter.clone();
        (0..4).for_each(|at| self.step(at, Input::Charter(&charter)));
    }

    fn pass(&mut self, millis: u64) {
        for _ in 0..millis {
            self.millis += 1;
            for (from, to, mut sent) in std::mem::take(&mut self.flights) {
                if (self.passes)(from, to, &mut sent) {
                    self.deliver(from, to, &sent);
                }
            }
            for at in 0..4 {
                let deadline = self.groups[usize::from(at)].deadline();
                if deadline.is_some_and(|it| it <= at_millis(self.millis).mono) {
                    self.step(at, Input::Tick);
                }
            }
            for (client, decree) in std::mem::take(&mut self.decrees) {
                self.order(client, &decree);
            }
        }
    }

    fn deliver(&mut self, from: u8, to: u8, sent: &Sent) {
        let from = Slot::new(from);
        let input = match *sent {
            Sent::Raft(header, ref entries) => {
                Input::Replica(replica::Input::Message { from, header, entries, chunk: &[] })
            }
            Sent::Fetch(request) => Input::Fetch { from, request },
            Sent::Segment(segment, ref entries) => Input::Segment { from, segment, entries },
        };
        self.step(to, input);
    }

    fn step(&mut self, at: u8, input: Input<'_, Command, LogHash>) {
        let (group, mut out) = (&mut self.groups[usize::from(at)], Vec::new());
        // What a member refuses shows in its log.
        let _ = group.step(at_millis(self.millis), input, &mut out);
        let (replica, mut receipts) = (group.replica(), Vec::new());
        let mut send = |to: Slot, sent| self.flights.push((at, to.number(), sent));
        for output in out {
            match output {
                Output::Replica(replica::Output::Persist { receipt, .. }) => receipts.push(receipt),
                Output::Replica(replica::Output::Send { to, header }) => {
                    let entries = || replica.entries_of(&header).cloned().collect();
                    to.iter().for_each(|to| send(to, Sent::Raft(header, entries())));
                }
                Output::Decree { sequence } => {
                    self.decrees.push((client_of(Slot::new(at)), group.decree(sequence)));
                }
                Output::Fetch { to, request } => send(to, Sent::Fetch(request)),
                Output::Segment { to, segment } => {
                    send(to, Sent::Segment(segment, group.entries_of(&segment).cloned().collect()));
                }
                _ => {}
            }
        }
        let is_raise = |it: &Entry<Command>| match it.body {
            Body::Due(command) | Body::Request(replica::Request::Command { command, .. }) => {
                command == RAISE
            }
            _ => false,
        };
        let mut log = replica.entries(Index::new(1), replica.raft().log().last().index);
        if !receipts.is_empty() && log.any(is_raise) {
            self.logged = self.logged.with(Slot::new(at));
        }
        drop(log);
        for receipt in receipts {
            self.step(at, Input::Replica(replica::Input::Persisted(receipt)));
        }
    }

    /// The liar sends an append of a new term to member 0, which says that it has `count` entries after `prev`. Returns whether
    /// the log has grown.
    fn append(&mut self, prev: EntryId, count: u32, bodies: Vec<Body<Command>>) -> bool {
        let raft = self.replica(0).raft();
        let (term, last) = (raft.term().next().unwrap(), raft.log().last());
        let commit = prev.index.plus(count.into());
        let message = raft::Message::Append { term, prev, entries: term, count, commit, round: 0 };
        let entry = |(body, nth)| Entry { stamp: stamp_at(self.millis + 1).plus(nth), body };
        let entries = bodies.into_iter().zip(0..).map(entry).collect();
        let header = Header { message, early: false, bare: false };
        self.deliver(Self::LIAR, 0, &Sent::Raft(header, entries));
        self.replica(0).raft().log().last().index > last.index
    }
}

/// Checks that a lying leader can append an entry with a lease, and that no append with a raise in it reaches the log.
fn assert_leader_cannot_append(body: fn(Command) -> Body<Command>) {
    let open = || Body::Request(replica::Request::Open { client: CLIENT });
    // How far before the end of the log the append begins, and how many entries it claims.
    for (back, count) in [(0, 2), (0, 0), (0, 1), (1, 1), (1, 2), (2, 2), (3, 2)] {
        let mut hybrid = Hybrid::new();
        hybrid.order(CLIENT, &Decree::Critical(acquire(1)));
        hybrid.pass(500);
        let log = hybrid.replica(0).raft().log();
        let (last, index) = (log.last(), Index::new(log.last().index.number() - back));
        let prev = EntryId::new(log.term_at(index).unwrap(), index);
        hybrid.append(prev, count, vec![open(), body(RAISE)]);
        assert_eq!((hybrid.logged, hybrid.rules()), (Members::NONE, [1; 4]), "{back} {count}");
        assert!(!hybrid.append(last, 2, vec![open(), body(too_new())]));
        assert!(back > 0 || hybrid.append(last, 2, vec![open(), body(acquire(2))]));
    }
}

#[test]
fn a_lying_leader_cannot_append_a_raise_as_a_request() {
    assert_leader_cannot_append(|command| {
        Body::Request(replica::Request::Command { client: CLIENT, sequence: 1, command })
    });
}

#[test]
fn a_lying_leader_cannot_append_a_raise_as_a_due_command() {
    assert_leader_cannot_append(Body::Due);
}

#[test]
fn a_correct_leader_takes_no_raise_from_a_client() {
    let mut hybrid = Hybrid::new();
    hybrid.submit(RAISE);
    assert_eq!((hybrid.logged, hybrid.rules()), (Members::NONE, [1; 4]));
}

#[test]
fn only_the_members_together_raise_a_group_and_one_that_is_behind_follows() {
    let mut hybrid = Hybrid::with_member_behind();
    let raise = Rules::<Custody>::raise_rules(RulesNumber::NEWEST).unwrap();
    for client in [CLIENT, client_of(Slot::new(Hybrid::LIAR)), group::OPERATOR] {
        assert_eq!(hybrid.order(client, &raise), group::Answer::NotAllowed);
    }
    hybrid.order(RAISER, &raise);
    hybrid.pass(1_000);
    assert_eq!(hybrid.rules(), [NEW; 4]);
}

// Only the last segment is compared with the opening's digest. The older program cannot read a log with the earlier ones.
#[test]
fn a_liar_that_is_asked_for_entries_gets_no_raise_into_the_log() {
    let mut hybrid = Hybrid::with_member_behind();
    hybrid.passes = |from, to, it| {
        if let (Hybrid::LIAR, Sent::Segment(_, entries)) = (from, &mut *it) {
            entries.last_mut().unwrap().body = Body::Due(RAISE);
        }
        to != 0 || !matches!(it, Sent::Raft(..))
    };
    hybrid.order(CLIENT, &Decree::Critical(acquire(2)));
    hybrid.pass(2_000);
    assert_eq!(hybrid.groups[0].mode(), group::Mode::Open, "it has fetched the entries");
    assert_eq!(hybrid.logged, Members::NONE);
}

// The liar sends the beginning of the opening with a raise in it, and then nothing. The true entries have the same term.
#[test]
fn a_liar_that_is_asked_for_an_opening_does_not_raise_one_replica() {
    let mut hybrid = Hybrid::with_member_behind();
    hybrid.passes = |from, to, it| match it {
        Sent::Segment(segment, entries) if from == Hybrid::LIAR && segment.term.epoch() == 1 => {
            entries[0].body = Body::Due(RAISE);
            entries.truncate(1);
            std::mem::replace(&mut segment.count, 1) == 3
        }
        _ => to != 0 || !matches!(it, Sent::Raft(..)),
    };
    hybrid.order(CLIENT, &Decree::Critical(acquire(2)));
    hybrid.pass(2_000);
    assert_eq!(hybrid.groups[0].mode(), group::Mode::Open, "it has fetched the entries");
    assert_eq!(hybrid.rules(), [1; 4]);
}
