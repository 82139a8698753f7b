//! What many commands of a hybrid group share: signatures, checks, openings, records and hashes.

use super::*;
use quorate::__private::sandbox::{Route, Tamper, User};
use quorate::Machine;
use quorate::id::{ClientId, NodeId};
use quorate::member::client::{self, Input};
use quorate::member::{self, Bytes, Client, Config, Keys, Output, PublicKey};
use quorate::rules::Policy;
use std::cell::{Cell, RefCell};
use std::rc::Rc;

type Group = Sandbox<Hybrid<Shop, Counted>>;
type Proof = <TestKeys as Keys>::Proof;

const ADD: Request<Command> = Request::Critical(Command::Stock(1));
const FIRST_CLIENT: u64 = 2_001;

/// An answer begins with its attempt and its kind. A shared signature is followed by the sides and the length of its path.
const KIND: usize = 16;
const SIDES: usize = KIND + 1 + 64;
const SIGNED: u8 = 10;
const SHARED: u8 = 14;

/// What all members and clients have asked of their keys.
#[derive(Clone, Copy, Default, Debug)]
struct Work {
    signed: usize,
    alone: usize,
    together: usize,
    most_together: usize,
    failed_together: usize,
}

thread_local! {
    static WORK: Cell<Work> = Cell::default();
}

#[derive(Clone)]
struct Counted(TestKeys);

impl SandboxKeys for Counted {
    fn of(id: u64) -> Option<Self> {
        TestKeys::of(id).map(Self)
    }
}

impl Keys for Counted {
    type Proof = Proof;
    type Hasher = Vec<u8>;

    const VERIFIES_TOGETHER: bool = true;

    fn update(hasher: &mut Vec<u8>, bytes: &[u8]) {
        TestKeys::update(hasher, bytes);
    }
    fn finish(hasher: Vec<u8>) -> [u8; 32] {
        TestKeys::finish(hasher)
    }
    fn public(&self) -> PublicKey {
        self.0.public()
    }
    fn sign(&self, hash: &[u8; 32]) -> Proof {
        WORK.set(Work { signed: WORK.get().signed + 1, ..WORK.get() });
        self.0.sign(hash)
    }
    fn verify(&self, key: &PublicKey, hash: &[u8; 32], proof: &Proof) -> bool {
        WORK.set(Work { alone: WORK.get().alone + 1, ..WORK.get() });
        self.0.verify(key, hash, proof)
    }
    fn verify_all<'a>(
        &self,
        all: impl Iterator<Item = (&'a PublicKey, &'a [u8; 32], &'a Proof)>,
    ) -> bool {
        let results = Vec::from_iter(all.map(|(key, hash, proof)| self.0.verify(key, hash, proof)));
        assert!((2..=64).contains(&results.len()), "{} signatures", results.len());
        let are_valid = results.iter().all(|it| *it);
        let mut work = WORK.get();
        work.together += results.len();
        work.most_together = work.most_together.max(results.len());
        work.failed_together += usize::from(!are_valid);
        WORK.set(work);
        are_valid
    }
}

/// Keeps all outputs of the members, and changes none.
#[derive(Clone, Default)]
struct Outputs(Rc<RefCell<Vec<(usize, Output)>>>);

struct Listener {
    at: usize,
    outputs: Outputs,
}

impl Tamper for Listener {
    fn hear(&mut self, _: member::Input<'_>) -> Vec<Output> {
        Vec::new()
    }
    fn replace(&mut self, output: Output) -> Vec<Output> {
        self.outputs.0.borrow_mut().push((self.at, output.clone()));
        vec![output]
    }
}

impl Outputs {
    fn of(group: &mut Group) -> Self {
        let outputs = Self::default();
        for (at, host) in group.hosts.iter_mut().enumerate() {
            host.liar = Some(Box::new(Listener { at, outputs: outputs.clone() }));
        }
        outputs
    }

    fn written(&self) -> usize {
        let length = |it: &(usize, Output)| match &it.1 {
            Output::Append { bytes, .. } => bytes.len(),
            _ => 0,
        };
        self.0.borrow().iter().map(length).sum()
    }

    /// The last answer of this kind from a host to a user.
    fn answer(&self, host: usize, user: usize, kind: u8) -> Option<Bytes> {
        self.0.borrow().iter().rev().find_map(|(at, it)| match it {
            Output::Answer { to, bytes }
                if (*at, *to, bytes[KIND]) == (host, user as u64, kind) =>
            {
                Some(bytes.clone())
            }
            _ => None,
        })
    }
}

/// A group whose clients know their numbers.
fn group_of(clients: u64, config: Config) -> Group {
    let ids = FIRST_CLIENT..FIRST_CLIENT + clients;
    let keys = |id| Counted::of(id).unwrap();
    let config =
        ids.clone().fold(config, |it, id| it.with_client(ClientId::new(id), keys(id).public()));
    let mut group = Group::new(&config, Shop::default(), clients).unwrap();
    group.run(Span::secs(3));
    let client = |id| Client::new(&config, id)?.with_keys(ClientId::new(id), keys(id));
    group.users = ids.map(|id| User::new(client(id).unwrap())).collect();
    flood(&mut group, &Request::Critical(Command::Stock(0)));
    group.run(Span::millis(100));
    WORK.take();
    group
}

fn begin_all(group: &mut Group, request: &Request<Command>) {
    for user in 0..group.users.len() {
        group.step_user(user, Input::Ask(request)).unwrap();
    }
}

/// Waits until each client has a response, and returns these in rising order.
#[track_caller]
fn responses(group: &mut Group) -> Vec<u64> {
    group.run_until(Span::secs(60), |it| it.users.iter().all(|it| it.outcome.is_some()));
    let response = |it: &mut User<_>| match it.outcome.take() {
        Some(Outcome::Done(stock)) => stock,
        other => panic!("{other:?}"),
    };
    let mut all = Vec::from_iter(group.users.iter_mut().map(response));
    all.sort_unstable();
    all
}

#[track_caller]
fn flood(group: &mut Group, request: &Request<Command>) -> Vec<u64> {
    begin_all(group, request);
    responses(group)
}

#[test]
fn a_critical_command_among_many_costs_at_most_8_signatures_and_4_000_bytes() {
    let clients = 512;
    let group = &mut group_of(clients, Group::config(4));
    let outputs = Outputs::of(group);
    for round in 0..3 {
        assert_eq!(flood(group, &ADD), Vec::from_iter(round * clients + 1..=(round + 1) * clients));
    }
    let commands = 3 * clients as usize;
    let work = WORK.get();
    assert!(work.signed + work.alone + work.together <= 8 * commands, "{work:?}");
    assert!(work.together >= 3 * commands && work.most_together == 64, "{work:?}");
    assert_eq!(work.failed_together, 0);
    assert!(outputs.written() <= 4_000 * commands, "{}", outputs.written() / commands);
}

#[test]
fn each_client_gets_its_own_response_from_trees_of_any_size_and_in_any_frame() {
    for frame in [384, 1_232] {
        for clients in [1, 2, 3, 31, 32, 33, 34, 65] {
            let group = &mut group_of(clients, Group::config(4).with_frame_size(frame));
            let began = group.now.mono;
            assert_eq!(flood(group, &ADD), Vec::from_iter(1..=clients));
            let time = group.now.mono.since(began);
            assert!(time < Span::millis(150), "none of {clients} repeats its request: {time:?}");
        }
    }
}

/// The first client has heard the answer of member 0 only. One more valid answer would end its request.
struct Awaiting {
    group: Group,
    outputs: Outputs,
}

impl Awaiting {
    fn new() -> Self {
        let mut group = group_of(16, Group::config(4));
        group.jitter = Span::micros(1);
        group.cuts.extend((1..4).map(|host| Route::Answer(host, 0)));
        let outputs = Outputs::of(&mut group);
        begin_all(&mut group, &ADD);
        group.run(Span::millis(100));
        assert_eq!(group.users[0].outcome, None);
        Self { group, outputs }
    }

    fn is_convinced_by(&self, node: u64, bytes: &[u8]) -> bool {
        let mut client = self.group.users[0].client.clone();
        let input = Input::Answer { from: NodeId::new(node), bytes };
        let outputs = client.step_vec(self.group.now, input).unwrap();
        outputs.iter().any(|it| matches!(it, client::Output::Done(_)))
    }
}

#[test]
fn a_shared_signature_holds_only_for_its_own_answer_and_signer() {
    let it = Awaiting::new();
    let own = it.outputs.answer(1, 0, SHARED).unwrap();
    let depth = usize::from(own[SIDES + 1]);
    let verdict = &own[SIDES + 2 + 32 * depth..];
    assert!(depth > 1 && it.is_convinced_by(2, &own));

    assert!(!it.is_convinced_by(3, &own), "another member passes it on");
    for at in 0..own.len() {
        assert!(!it.is_convinced_by(2, &own[..at]), "it is cut at {at}");
        for bit in 0..8 {
            let mut changed = own.clone();
            changed[at] ^= 1 << bit;
            assert!(!it.is_convinced_by(2, &changed), "bit {bit} of byte {at} differs");
        }
    }
    let others = Vec::from_iter((1..16).filter_map(|user| it.outputs.answer(1, user, SHARED)));
    assert!(others.iter().any(|it| it[KIND..SIDES] == own[KIND..SIDES]));
    for other in others {
        let with_path = [&own[..KIND], &other[KIND..other.len() - verdict.len()], verdict].concat();
        assert!(!it.is_convinced_by(2, &with_path), "it has the path of another leaf");
    }
    let plain = [&own[..KIND], &[SIGNED], &own[KIND + 1..SIDES], verdict].concat();
    assert!(!it.is_convinced_by(2, &plain), "the root passes for the answer");
    for length in [0, depth - 1, depth + 1, 255] {
        let siblings = own[SIDES + 2..][..32 * depth].iter().cycle().take(32 * length);
        let path = Vec::from_iter([0, length as u8].iter().chain(siblings).copied());
        let changed = [&own[..SIDES], &path, verdict].concat();
        assert!(!it.is_convinced_by(2, &changed), "its path has {length} siblings");
    }
}

#[test]
fn forged_requests_cost_the_others_of_their_batch_one_more_check_and_not_their_turn() {
    let clients = 200;
    let group = &mut group_of(clients, Group::config(4));
    begin_all(group, &ADD);
    let forgers = Vec::from_iter((0..clients as usize).step_by(10));
    for (route, bytes) in group.flights.values_mut() {
        if matches!(route, Route::Request(user, _) if forgers.contains(user)) {
            *bytes.last_mut().unwrap() ^= 1;
        }
    }
    // No client repeats its request within this time.
    group.run(Span::millis(140));
    for (at, user) in group.users.iter().enumerate() {
        assert_eq!(user.outcome.is_none(), forgers.contains(&at), "client {at}");
    }
    let genuine = clients - forgers.len() as u64;
    assert!(group.members().all(|it| it.state().figures()[0] == genuine));
    let work = WORK.get();
    assert!(work.failed_together > 0, "{work:?}");
    assert!(
        work.together <= 5 * clients as usize && work.alone <= 9 * clients as usize,
        "{work:?}"
    );
    assert_eq!(responses(group), Vec::from_iter(1..=clients));
}

#[test]
fn members_that_lose_power_at_any_time_restore_their_council_and_answer_each_request() {
    let clients = 24;
    for upgrades in [Policy::Raise, Policy::Keep] {
        let group = &mut group_of(clients, Group::config(4).with_upgrades(upgrades));
        let mut stock = 0;
        // The longest pauses let a file have more differences in a row than a restart must read.
        for pause in (0..20).chain([40, 41]) {
            for _ in 0..if pause < 20 { 2 } else { pause } {
                flood(group, &ADD);
                stock += clients;
            }
            begin_all(group, &ADD);
            group.run(Span::millis(3 * pause));
            restart_all(group);
            assert_eq!(responses(group), Vec::from_iter(stock + 1..=stock + clients));
            stock += clients;
        }
    }
}

/// Members compare digests that they have made in one go, bit by bit, and before and after the raise to rules 8.
#[test]
fn a_member_fetches_entries_of_any_length_across_the_raise_of_the_rules() {
    let config = Sandbox::<Full>::config(5).for_streams();
    let group = &mut started(&config.clone().with_upgrades(Policy::Keep), 1);
    let mut total = 0;
    let mut fill = |group: &mut Sandbox<Full>| {
        for length in [0, 100, 4_000, 4_100, 8_100, 8_200, 30_000].repeat(2) {
            let long = Request::Normal(Command::Unlike("x".repeat(length)));
            assert_eq!(group.ask(0, &long), Ok(Outcome::Done(total)));
        }
        for _ in 0..250 {
            total += 1;
            assert_eq!(stock(group, 1), Outcome::Done(total));
        }
        total += 1;
        assert_eq!(group.ask(1, &ADD), Ok(Outcome::Done(total)));
        total
    };
    fill(group);
    group.crash(4);
    fill(group);
    group.config = config.with_upgrades(Policy::Force);
    (0..4).for_each(|at| group.start(at).unwrap());
    group.run(Span::secs(20));
    assert_eq!(member(group, 0).rules_number().number(), 8);
    fill(group);
    fill(group);
    group.start(4).unwrap();
    let total = fill(group);
    assert_reaches(group, 5, [total, 0, 0]);

    // The member's report is needed now.
    group.crash(0);
    let total = fill(group);
    restart_all(group);
    assert_eq!(group.ask(1, &ADD), Ok(Outcome::Done(total + 1)));
    assert_reaches(group, 5, [total + 1, 0, 0]);
}

#[test]
fn no_critical_command_of_a_single_client_waits_for_an_election() {
    let group = &mut group_of(1, Group::config(4));
    group.jitter = Span::micros(1);
    group.hosts.iter_mut().for_each(|it| it.sync_time = Span::micros(1));
    for nth in 1..=40 {
        let began = group.now.mono;
        assert_eq!(flood(group, &ADD), [nth]);
        assert!(group.now.mono.since(began) < Span::millis(100), "command {nth}");
    }
}
