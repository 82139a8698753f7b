//! The rules number in a council with real keys and disks, in which one member may lie.

use super::{NEW, RAISE, acquire, stamp_at, too_new};
use quorate::StateMachine;
use quorate::codec::{NoRoom, Sink};
use quorate::group::Decree;
use quorate::id::{ClientId, Digest, Index, View};
use quorate::lease::custody::{Command, Custody};
use quorate::limits::MOST;
use quorate::pbft::{Message, Phase, Value, Vote};
use quorate::rng::Rng;
use quorate::rules::{RAISER, RulesNumber};
use quorate::time::Span;
use quorate_host::config::council::{Client, Config};
use quorate_host::group::council::{Asked, Packet, check};
use quorate_host::group::hybrid::Rules;
use quorate_host::service::lease::custody;
use quorate_host::service::rules::Policy::{self, Force, Keep, Raise};
use quorate_host::signing::{Request, Signature, Verifier, payload_digest};
use quorate_kit::drivers::{CLIENT, Council, Flight, carrying};

/// How a message about the rules number begins, and the byte that follows for each kind.
const RULES: Digest = Digest::new(*b"quorate: which rules do you know");
const MARK: &[u8] = b"rules number";
const QUESTION: u8 = 0;
const ANSWER: u8 = 1;
const DECREE: u8 = 2;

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
    let signature = Signature::from_bytes(&[0; 64]);
    let mut command = quorate::bounded::List::new();
    command.extend(&bytes).unwrap();
    Request { client: RAISER, sequence: sequence.into(), command, signature }
}

fn started(
    policies: [Policy; 4],
    loses: impl FnMut(u8, u8, &Packet) -> bool + 'static,
) -> Council<Custody> {
    let mut council = Council::new(crate::council::plan(), || custody([]).unwrap());
    council.has_invalid_packets = true;
    council.lose(loses);
    (0..4).zip(policies).for_each(|(slot, policy)| restart(&mut council, slot, policy));
    council.pass(Span::millis(300));
    council
}

/// All members have decreed, and none has heard the decree of another.
fn with_lost_decrees() -> Council<Custody> {
    let mut council = started([Raise; 4], |_, _, it| kind(it) == Some(DECREE));
    council.pass(Span::secs(1));
    council
}

fn restart(council: &mut Council<Custody>, slot: u8, policy: Policy) {
    council.settings[usize::from(slot)].rules = policy;
    council.restart(slot);
}

/// The last message of this kind from one member to another.
fn last(council: &Council<Custody>, of: u8, from: u8, to: u8) -> Packet {
    let is_it = |it: &&Flight| it.from == from && it.to == to && kind(&it.packet) == Some(of);
    Packet::clone(&council.sent.iter().rfind(is_it).unwrap().packet)
}

/// The signature in a member's decree.
fn decree(council: &Council<Custody>, from: u8) -> Vec<u8> {
    let Packet::Payload(_, bytes) = last(council, DECREE, from, (from + 1) % 4) else { panic!() };
    bytes[bytes.len() - 64..].to_vec()
}

/// The valid request with the decrees of these members.
fn raise_by(council: &Council<Custody>, one: u8, other: u8) -> Request {
    decreed(NEW, RAISE, &[&decree(council, one), &decree(council, other)], 1 << one | 1 << other)
}

/// A request with the client's signature.
fn signed(council: &mut Council<Custody>, client: ClientId, command: Command) -> Request {
    council.sequence += 1;
    council.sign(client, council.sequence, &asked(command))
}

/// The client acquires a lease, and this time passes.
fn work(council: &mut Council<Custody>, span: Span) {
    let request = signed(council, CLIENT, acquire(council.sequence));
    council.submit(&request);
    council.pass(span);
}

/// This figure of each member that runs.
fn each(council: &Council<Custody>, figure: &str) -> Vec<u64> {
    council.members().map(|it| it.status().figure(figure)).collect()
}

/// No member has a payload or a request, and all have rules 1.
#[track_caller]
fn assert_untouched(council: &Council<Custody>, case: &str) {
    for member in council.members() {
        let rules = member.status().figure("rules");
        assert_eq!((member.held()[0], member.council().waiting(), rules), (0, 0, 1), "{case}");
    }
}

/// The members have the new rules and equal states, no request waits, and no member sends a message about the number.
#[track_caller]
fn assert_raised(council: &mut Council<Custody>, case: &str) {
    struct Bytes(Vec<u8>);
    impl Sink for Bytes {
        fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
            self.0.extend(bytes);
            Ok(())
        }
    }
    council.sent.clear();
    council.pass(Span::secs(3));
    let mut states = Vec::new();
    for member in council.members() {
        let rules = member.status().figure("rules");
        assert_eq!((rules, member.council().waiting()), (NEW.into(), 0), "{case}: {member:?}");
        let mut state = Bytes(Vec::new());
        member.council().snapshot(&mut state).unwrap();
        states.push(state.0);
    }
    assert!(states.iter().all(|it| *it == states[0]), "{case}");
    let is_about_rules = |it: &Packet| kind(it).is_some() || matches!(it, Packet::Request(_));
    assert!(!council.sent.iter().any(|it| is_about_rules(&it.packet)), "{case}");
}

/// A council whose member 1 keeps its rules, and all requests that member 0 and a client can make up there.
fn forgeries() -> (Council<Custody>, Vec<(&'static str, Request)>) {
    // The policy makes the liar sign a decree.
    let mut council = started([Force, Keep, Raise, Raise], |_, _, _| false);
    council.pass(Span::secs(1));
    let own = &decree(&council, 0)[..];
    let requests = vec![
        ("no decree", decreed(NEW, RAISE, &[], 0)),
        ("one decree", decreed(NEW, RAISE, &[own], 0b1)),
        ("one decree for two", decreed(NEW, RAISE, &[own], 0b101)),
        ("one decree twice", decreed(NEW, RAISE, &[own, own], 0b101)),
        ("a forged decree", decreed(NEW, RAISE, &[own, &[0; 64]], 0b101)),
        ("a signer that is no member", decreed(NEW, RAISE, &[own, own], 1 << 31 | 1)),
        ("all signers", decreed(NEW, RAISE, &[own], u32::MAX)),
        ("a client as the members", signed(&mut council, RAISER, RAISE)),
        ("a client's raise", signed(&mut council, CLIENT, RAISE)),
    ];
    (council, requests)
}

#[test]
fn a_request_without_enough_decrees_is_not_taken() {
    let (mut council, requests) = forgeries();
    for (case, request) in requests {
        for to in 1..4 {
            council.deliver(0, to, &carrying(&request));
            council.deliver(to, to, &carrying(&request));
        }
        council.pass(Span::secs(1));
        assert_untouched(&council, case);
    }
    assert_eq!(each(&council, "view"), [0; 4]);
}

#[test]
fn a_command_that_needs_newer_rules_is_taken_only_after_the_raise() {
    for (policy, is_taken) in [(Keep, false), (Raise, true)] {
        let mut council = started([policy; 4], |_, _, _| false);
        council.pass(Span::secs(8));
        let request = signed(&mut council, CLIENT, too_new());
        council.submit(&request);
        council.pass(Span::secs(5));
        assert_eq!(council.member(1).council().answer(CLIENT).is_some(), is_taken);
        assert_eq!(each(&council, "view"), [0; 4]);
    }
}

#[test]
fn a_lying_primary_gets_no_raise_into_a_payload() {
    let (mut council, mut requests) = forgeries();
    requests.push(("a command that needs rules 2", signed(&mut council, CLIENT, too_new())));
    let liar = council.member(0).signer();
    council.kill(0);
    let honest = signed(&mut council, CLIENT, acquire(0));
    let propose = |council: &mut Council<Custody>, index: u64, requests: &[Request]| {
        let payload = Request::write_all(requests).unwrap();
        let value =
            Value { digest: payload_digest(&payload), stamp: stamp_at(council.micros / 1_000) };
        for (phase, to) in
            [Phase::Prepare, Phase::Commit].map(|it| [1, 2, 3].map(|to| (it, to))).concat()
        {
            let vote = Vote { phase, view: View::ZERO, index: Index::new(index), value };
            let vote = *liar.message(Message::Vote(vote));
            council.deliver(0, to, &Packet::Message(vote, Some(payload.clone())));
            // As the answer to a member that asks for the payload.
            council.deliver(0, to, &Packet::Payload(value.digest, payload.clone()));
        }
        council.pass(Span::millis(10));
    };
    let last = requests.len() as u64;
    for ((case, request), index) in requests.into_iter().zip(1..) {
        propose(&mut council, index, &[honest.clone(), request]);
        assert_untouched(&council, case);
    }
    propose(&mut council, last + 1, &[honest]);
    assert_eq!(council.member(1).held()[0], 1, "a payload without a raise is taken");
    work(&mut council, Span::secs(8));
    assert!(council.member(1).council().answer(CLIENT).is_some(), "the next primary goes on");
    assert_eq!(each(&council, "rules"), [1; 3]);
}

#[test]
fn decrees_count_only_for_their_command_number_signers_and_council() {
    let mut council = with_lost_decrees();
    let one = &decree(&council, 1)[..];
    let two = &decree(&council, 2)[..];
    for (case, request) in [
        ("another number", decreed(u8::MAX, RAISE, &[one, two], 0b110)),
        ("another command", decreed(NEW, acquire(1), &[one, two], 0b110)),
        ("other signers", decreed(NEW, RAISE, &[one, two], 0b1010)),
        ("another order", decreed(NEW, RAISE, &[two, one], 0b110)),
        ("more bytes", decreed(NEW, RAISE, &[&[0], one, two], 0b110)),
    ] {
        (0..3).for_each(|to| council.deliver(3, to, &carrying(&request)));
        assert_untouched(&council, case);
    }
    let config = &council.configs[0];
    let is_valid_in = |later: u32| {
        let mut scope = council.scope();
        scope.epoch += later;
        let verifier = Verifier::new(config.roll().unwrap(), scope, &config.machine(0));
        verifier.request(raise_by(&council, 1, 2), true).is_ok()
    };
    assert_eq!([0, 1].map(is_valid_in), [true, false]);
}

// A member does not check the request that it makes itself.
#[test]
fn the_decree_of_another_member_does_not_count_as_the_liars_and_costs_one_check() {
    let mut council = with_lost_decrees();
    let stolen = last(&council, DECREE, 2, 3);
    let before = each(&council, "signatures_checked")[0];
    (0..50).for_each(|_| council.deliver(3, 0, &stolen));
    assert_untouched(&council, "a stolen decree");
    assert_eq!(each(&council, "signatures_checked")[0], before + 1);
    council.deliver(2, 0, &stolen);
    council.pass(Span::millis(100));
    assert_raised(&mut council, "from its signer, it counts");
}

#[test]
fn no_message_of_a_liar_or_a_client_makes_a_correct_member_decree() {
    let mut council =
        started([Raise, Keep, Raise, Raise], |from, _, it| from == 1 && kind(it) == Some(ANSWER));
    let mut rng = Rng::new(1);
    for _ in 0..10 {
        let Packet::Payload(_, mut answer) = last(&council, ANSWER, 3, 0) else { panic!() };
        *answer.last_mut().unwrap() = u8::MAX;
        // Slots 0 and 9 are those of a client's connection.
        for from in [3, 0, 9] {
            council.deliver(from, 0, &Packet::Payload(RULES, answer.clone()));
        }
        for length in 0..80 {
            let bytes: Vec<_> = (0..length).map(|_| rng.below(4) as u8).collect();
            council.deliver(3, 0, &message(&bytes));
        }
        council.pass(Span::millis(300));
    }
    assert!(!council.sent.iter().any(|it| kind(&it.packet) == Some(DECREE)));
    council.deliver(9, 0, &message(&[QUESTION, 1]));
    assert_eq!(council.flights, [], "a client gets no answer");
    assert_untouched(&council, "member 1 is silent");
    assert_eq!(each(&council, "view"), [0; 4]);
}

#[test]
fn requests_with_different_signers_take_one_position_and_leave_nothing_waiting() {
    for receivers in [0..3, 1..3, 2..3] {
        let mut council = with_lost_decrees();
        let requests = [(0, 3), (1, 3), (2, 3), (0, 1)].map(|(a, b)| raise_by(&council, a, b));
        // The liar goes on after the raise.
        for nth in 0..12 {
            for to in receivers.clone() {
                council.deliver(3, to, &carrying(&requests[(nth + usize::from(to)) % 4]));
            }
            council.pass(Span::millis(300));
        }
        assert_raised(&mut council, &format!("{receivers:?}"));
        assert_eq!(
            (each(&council, "view"), each(&council, "log_committed")),
            (vec![0; 4], vec![1; 4])
        );
    }
}

#[test]
fn a_primary_that_leaves_out_the_raise_is_replaced() {
    let is_proposal = |it: &Packet| matches!(it, Packet::Message(_, Some(_)));
    let mut council = started([Raise; 4], move |from, _, it| from == 0 && is_proposal(it));
    council.pass(Span::secs(7));
    assert_raised(&mut council, "member 0 proposes nothing");
    assert_eq!(each(&council, "view"), [1; 4]);
}

#[test]
fn two_members_force_the_number_and_a_silent_one_fetches_it_with_the_state() {
    let is_lost = |from, _, it: &Packet| from == 3 && kind(it).is_some();
    let mut council = started([Force, Raise, Raise, Keep], is_lost);
    council.lose(|from, to, _| from == 3 || to == 3);
    restart(&mut council, 3, Raise);
    council.pass(Span::secs(3));
    assert_untouched(&council, "one member forces");
    restart(&mut council, 1, Force);
    council.pass(Span::secs(3));
    (0..20).for_each(|_| work(&mut council, Span::millis(50)));
    assert_eq!(each(&council, "rules"), [NEW, NEW, NEW, 1].map(u64::from));
    // The request waits at the member, which never sees it executed.
    council.deliver(0, 3, &carrying(&raise_by(&council, 0, 1)));
    assert_eq!(each(&council, "requests_waiting"), [0, 0, 0, 2], "it and the client's");
    council.heal();
    council.pass(Span::secs(5));
    assert_raised(&mut council, "after the fetch");
    (0..4).for_each(|slot| restart(&mut council, slot, Keep));
    assert_raised(&mut council, "after a restart");
}

#[test]
fn the_number_rises_across_restarts_and_lost_packets() {
    for seed in 0..6 {
        let mut rng = Rng::new(seed);
        let mut net = Rng::new(!seed);
        let mut council = started([Raise; 4], move |_, _, _| net.below(3) == 0);
        for _ in 0..10 {
            restart(&mut council, rng.below(4) as u8, Raise);
            work(&mut council, Span::millis(rng.below(1_500)));
        }
        council.heal();
        work(&mut council, Span::secs(20));
        let views = each(&council, "view");
        assert_raised(&mut council, &format!("seed {seed}, views {views:?}"));
    }
}

// Two answers to one question do not show that both members knew the rules at the same time.
#[test]
fn the_number_stays_if_one_member_goes_back_before_the_last_one_goes_on() {
    let mut council = started([Raise, Keep, Raise, Raise], |from, to, it| {
        (from, to, kind(it)) == (0, 1, Some(QUESTION))
    });
    council.pass(Span::secs(1));
    restart(&mut council, 2, Keep);
    restart(&mut council, 1, Raise);
    council.deliver(0, 1, &last(&council, QUESTION, 0, 1));
    council.pass(Span::millis(10));
    // Member 3 lies. The policy makes it sign a decree.
    restart(&mut council, 3, Force);
    council.pass(Span::secs(3));
    assert_untouched(&council, "at all times member 1 or 2 kept its rules");
}

/// As many clients as a council may list each send a request. Returns how many have no answer.
fn unanswered_of_most_clients(council: &mut Council<Custody>, policy: Policy) -> usize {
    let first = council.configs[0].clients[0].clone();
    let clients = (1..=MOST.sessions as u64).map(|id| Client { id, ..first.clone() });
    let mut clients: Vec<_> = clients.collect();
    while (Config { clients: clients.clone(), ..council.configs[0].clone() }).roll().is_err() {
        clients.pop();
    }
    council.configs.iter_mut().for_each(|it| it.clients.clone_from(&clients));
    (0..4).for_each(|slot| restart(council, slot, policy));
    council.pass(Span::millis(300));
    let ids = || clients.iter().map(|it| ClientId::new(it.id));
    // `Council::sign` would read the keys of all clients again for each request.
    let scope = council.scope();
    let command = asked(acquire(1));
    for (id, nth) in ids().zip(1..) {
        let request = Request::sign(&council.client, &scope, id, 1, &command).unwrap();
        council.deliver(0, 0, &carrying(&request));
        if nth % 256 == 0 {
            council.pass(Span::millis(50));
        }
    }
    council.pass(Span::millis(300));
    ids().filter(|it| council.member(0).council().answer(*it).is_none()).count()
}

// The council remembers the last answer to each client for ever, and ignores new clients when it has no room.
#[test]
fn the_number_rises_in_a_council_with_the_most_clients() {
    let mut council = started([Keep; 4], |_, _, _| false);
    assert_eq!(unanswered_of_most_clients(&mut council, Keep), 0);
    (0..4).for_each(|slot| restart(&mut council, slot, Raise));
    council.pass(Span::secs(5));
    let before = each(&council, "log_committed");
    council.pass(Span::secs(5));
    assert_eq!(
        (each(&council, "rules"), each(&council, "log_committed")),
        (vec![NEW.into(); 4], before)
    );
}

#[test]
fn the_raise_takes_no_place_of_a_listed_client() {
    let mut council = started([Raise; 4], |_, _, _| false);
    council.pass(Span::secs(1));
    assert_raised(&mut council, "without clients");
    assert_eq!(unanswered_of_most_clients(&mut council, Raise), 0);
}

#[test]
fn a_raise_inside_a_critical_command_is_refused() {
    let council = started([Keep; 4], |_, _, _| false);
    let is_taken = |decree: Decree<Command>| {
        let bytes = Asked::<_, ()>::Command(decree).to_bytes().unwrap();
        let packet = carrying(&council.sign(CLIENT, 1, &bytes));
        check::<Rules<Custody>>(&council.member(0).verifier(), vec![packet]).all(|it| it.is_ok())
    };
    let raise = Rules::<Custody>::raise_rules(RulesNumber::NEWEST).unwrap();
    let decrees = [Decree::Critical(acquire(1)), Decree::Critical(RAISE), raise];
    assert_eq!(decrees.map(is_taken), [true, false, false]);
}
