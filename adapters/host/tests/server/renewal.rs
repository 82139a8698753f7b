//! Nodes of an application, which follow changes of the members by themselves, also to nodes that their files lack.

mod faults;
mod limits;
mod newcomers;
mod operator;
mod pending;
mod proofs;
mod stops;

use quorate::client::broadcast::{Kind as Asking, Outcome};
use quorate::group::{Decree, OPERATOR};
use quorate::id::{ClientId, NodeId, Slot};
use quorate::time::Span;
use quorate_host::client::members::{KnownMembers, MemberChange, NewMember, Step};
use quorate_host::client::signed::{Call, Caller};
use quorate_host::config::{ServerConfig, council, hybrid};
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Epoch, Generation, Present, Rules};
use quorate_host::server::Input;
use quorate_host::service::application::{Command, Hosted, Response};
use quorate_host::wire::diagnostics::{GENERATION, named_in, request_under};
use quorate_host::wire::frame::{Kind, value_of};
use quorate_host::wire::protocol::{Hello, Reply};
use quorate_kit::Kind::{Cluster, Hybrid};
use quorate_kit::keys;
use quorate_kit::shop::{Command as Order, Shop};
use quorate_kit::simulated::{
    End, GROUP, Launch, Listed, Parts as _, World, config_listing, config_of, programs,
};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

type State = Hosted<Shop>;

/// The four founders, and this node.
fn config(id: u8) -> hybrid::Config {
    config_of(Hybrid, id).into_hybrid()
}

/// The configuration of one of these members.
fn listing(id: u8, members: &[Listed]) -> ServerConfig {
    config_listing(&Hybrid.into(), id, members)
}

/// The nodes from 1 to `last`, of which those in `wrong` have other keys than their own.
fn with_wrong_keys(last: u8, wrong: RangeInclusive<u8>) -> Vec<Listed> {
    let key = |id| if wrong.contains(&id) { id + 100 } else { id };
    (1..=last).map(|id| Listed { key: key(id), ..Listed::of(id) }).collect()
}

/// No node runs yet.
fn empty() -> World {
    World::new(Hybrid).with_program(programs::shop)
}

fn founded() -> World {
    empty().founded()
}

/// Starts a node that is no founder, and that asks this node.
fn start_through(world: &mut World, id: u8, through: u8) {
    world.start_as(Launch { through: Some(through), ..world.launch(id) });
}

/// Starts a node that is no founder, and that asks the node before it.
fn start(world: &mut World, id: u8) {
    start_through(world, id, id - 1);
}

fn port(address: &str) -> u16 {
    address.rsplit(':').next().unwrap().parse().unwrap()
}

/// `None` if the node does not answer.
fn ask(world: &mut World, address: &str, number: u64) -> Option<String> {
    let end = world.try_connect(port(address))?;
    end.send(Kind::Hello, GROUP, &Hello::Client);
    world.settle();
    end.frame()?;
    end.put(&request_under(number, GROUP).unwrap());
    world.settle();
    named_in(value_of::<Reply<(), ()>>(&end.frame()?, Kind::Reply, GROUP).unwrap().body)
}

/// The proof of a node's generation, and of the earlier ones.
fn proof_at(world: &mut World, id: u8) -> Vec<u8> {
    let text = ask(world, &format!(":70{id:02}"), GENERATION - 1).unwrap();
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    (0..text.len()).step_by(2).map(byte).collect()
}

fn generation(world: &mut World, id: u8) -> Option<u32> {
    Some(Present::read(&ask(world, &format!(":700{id}"), GENERATION)?)?.generation)
}

/// The round of a client that does not read which nodes are pending, like version 0.1.2. So the nodes that it adds count at once, as they
/// also do below rules 8.
fn round(world: &mut World, known: &mut KnownMembers) {
    while let Some((address, number)) = known.question() {
        let answer = ask(world, &address, number);
        let answer = answer.and_then(|it| Some(it.split(" pending=").next()?.to_owned()));
        known.hear::<State>(answer, Duration::ZERO);
    }
}

/// What a client finds out that has the file of a founder.
fn present(world: &mut World) -> KnownMembers {
    let mut known = KnownMembers::new(config(1));
    round(world, &mut known);
    known
}

/// A client with its connections to a council.
struct Client {
    caller: Caller,
    council: council::Config,
    ends: Vec<End>,
    calls: Vec<Call>,
}

impl Client {
    fn new(world: &mut World, council: &council::Config, id: ClientId, key: u8) -> Self {
        let first = world.millis() * 1_000;
        let caller = Caller::new(council, Arc::new(keys(key)), id, first, Span::secs(30), first);
        let caller = caller.unwrap().of_changing_members();
        let mut it = Self { caller, council: council.clone(), ends: Vec::new(), calls: Vec::new() };
        it.connect(world);
        it
    }

    fn connect(&mut self, world: &mut World) {
        self.ends.clear();
        for member in &self.council.members {
            let Some(end) = world.try_connect(port(&member.address)) else { continue };
            world.settle();
            if let Some(Ok(nonce)) =
                end.frame().map(|it| value_of(&it, Kind::Hello, self.council.group))
            {
                end.send(
                    Kind::Hello,
                    self.council.group,
                    &self.caller.greeter()(Slot::new(member.slot), nonce),
                );
                self.ends.push(end);
            }
        }
        world.settle();
    }

    fn begin(&mut self, world: &World, asked: &[u8]) {
        assert!(self.caller.ask(world.now(), Asking::Command, asked, &mut self.calls));
    }

    /// Sends what is due, and takes the replies that have arrived. The nodes take no step.
    fn turn(&mut self, world: &World) -> Option<Vec<u8>> {
        for end in &self.ends {
            while let Some(frame) = end.frame() {
                let reply = value_of(&frame, Kind::Reply, self.council.group).unwrap();
                self.caller.hear::<Rules<State>>(world.now(), reply, &mut self.calls);
            }
        }
        self.caller.tick(world.now(), &mut self.calls);
        for call in self.calls.drain(..) {
            match call {
                Call::Send(_, request) => {
                    self.ends
                        .iter()
                        .for_each(|it| it.send(Kind::Request, self.council.group, &*request));
                }
                Call::Done(Outcome::Done(it)) => return Some(it.answer),
                other => panic!("{other:?}"),
            }
        }
        None
    }

    fn finish(&mut self, world: &mut World) -> Vec<u8> {
        loop {
            match self.turn(world) {
                Some(answer) => return answer,
                None => world.pass(10),
            }
        }
    }

    fn follow(&mut self, world: &mut World) {
        self.council = present(world).config().council.clone();
        self.caller.follow(world.now(), &self.council, &mut self.calls).unwrap();
        self.connect(world);
    }
}

fn addition(amount: i64) -> Vec<u8> {
    Asked::<_, ()>::Command(Decree::Critical(Command::<Shop>::Own(Order::Deliver(amount))))
        .to_bytes()
        .unwrap()
}

fn sum_in(answer: &[u8]) -> i64 {
    match Answered::<Decided<Response<Shop>>, Epoch>::from_bytes(answer) {
        Some(Answered::Done(Decided::Done(response))) => response.own().unwrap(),
        _ => panic!("{answer:?}"),
    }
}

/// Sends a critical command, and returns the sum.
fn add(world: &mut World, amount: i64) -> i64 {
    let council = present(world).config().council.clone();
    let mut client = Client::new(world, &council, ClientId::new(11), 11);
    client.begin(world, &addition(amount));
    sum_in(&client.finish(world))
}

/// Lets the operator work on a change until it is complete, or until it has a request to send.
fn prepare(
    world: &mut World,
    known: &mut KnownMembers,
    change: &mut MemberChange,
) -> Result<Option<Vec<u8>>, String> {
    for _ in 0..100 {
        round(world, known);
        match change.next(known).map_err(|it| it.to_string())? {
            Step::Done => return Ok(None),
            Step::Send(asked) => return Ok(Some(asked)),
            Step::Ask(address, number) => {
                change.hear_figures(ask(world, &address, number).as_deref());
                world.pass(50);
            }
            Step::Wait => world.pass(250),
        }
    }
    Err(change.too_late(known, Duration::ZERO).to_string())
}

/// Returns when the council has taken the request.
fn request(
    world: &mut World,
    known: &mut KnownMembers,
    change: &mut MemberChange,
) -> Result<bool, String> {
    let Some(asked) = prepare(world, known, change)? else { return Ok(false) };
    let mut operator = Client::new(world, &known.config().council, OPERATOR, 0);
    operator.begin(world, &asked);
    change.hear(known.generation(), &operator.finish(world)).map_err(|it| it.to_string())?;
    Ok(true)
}

fn change(world: &mut World, mut change: MemberChange) -> Result<(), String> {
    let mut known = KnownMembers::new(config(1));
    while request(world, &mut known, &mut change)? {}
    world.pass(1_500);
    Ok(())
}

fn adding(id: u8) -> MemberChange {
    MemberChange::add(NewMember::of(&config_of(Hybrid, id)).unwrap())
}

fn join(world: &mut World, id: u8) {
    start(world, id);
    change(world, adding(id)).unwrap();
}

fn remove(world: &mut World, id: u8) -> Result<(), String> {
    change(world, MemberChange::remove(NodeId::new(id.into())))
}

fn ids(world: &mut World) -> Vec<(u64, u8)> {
    present(world).members(None).iter().map(|it| (it.node, it.slot)).collect()
}

#[test]
fn a_node_that_no_file_lists_joins_and_a_founder_leaves_while_all_run() {
    let mut world = founded();
    assert_eq!(add(&mut world, 1), 1);
    start(&mut world, 5);
    world.pass(1_000);
    assert_eq!(generation(&mut world, 5), None, "only the operator adds a node");
    change(&mut world, adding(5)).unwrap();
    assert_eq!(add(&mut world, 10), 11);
    remove(&mut world, 2).unwrap();
    assert!((1..=5).all(|id| world[id].stopped.is_none()));
    assert_eq!(ids(&mut world), [(1, 0), (3, 2), (4, 3), (5, 4)]);

    // Every quorum needs node 5 now, also after its restart.
    world.kill_each(2..=3);
    world.kill(5);
    start(&mut world, 5);
    world.pass(2_000);
    assert_eq!(add(&mut world, 100), 111);
}

#[test]
fn a_newcomer_that_reaches_one_follower_learns_that_it_was_added() {
    let mut world = founded();
    let follower = world.leader() % 4 + 1;
    world.cut(5, (1..=4).filter(|it| *it != follower));
    start_through(&mut world, 5, follower);
    world.pass(1_000);
    assert!(world[5].server.raft().is_none());
    change(&mut world, adding(5)).unwrap();
    assert!(world[5].server.raft().is_some());
    // To take part, it must reach a quorum.
    world.cuts.clear();
    world.pass(3_000);
    assert_eq!(generation(&mut world, 5), Some(1));
}

#[test]
fn nodes_that_trust_only_the_founders_follow_until_all_other_founders_are_replaced() {
    let mut world = founded();
    assert_eq!(add(&mut world, 1), 1);
    world.kill(1);
    for (new, old) in [(5, 2), (6, 3), (7, 4)] {
        join(&mut world, new);
        remove(&mut world, old).unwrap();
    }
    // Of those that sign this generation, none is in the file of node 1 or 8.
    join(&mut world, 8);
    world.kill_each(2..=3);
    assert_eq!(ids(&mut world), [(1, 0), (5, 4), (6, 5), (7, 6), (8, 7)]);

    world.start(1);
    world.pass(30_000);
    assert_eq!(generation(&mut world, 1), Some(7));
    world.kill(5);
    world.pass(2_000);
    assert_eq!(add(&mut world, 10), 11);
}

#[test]
fn no_proof_is_believed_that_is_changed_or_of_members_with_other_keys() {
    let mut world = founded();
    change(&mut world, adding(5)).unwrap();
    let mut bytes = proof_at(&mut world, 1);
    let is_proved = |bytes: &[u8], config: &hybrid::Config| {
        postcard::from_bytes::<Generation>(bytes).unwrap().is_proved::<State>(config)
    };
    assert!(is_proved(&bytes, &config(1)));

    // This file has the key of only one signer.
    assert!(!is_proved(&bytes, &listing(1, &with_wrong_keys(4, 2..=4)).into_hybrid()));

    let place = bytes.windows(32).position(|it| it == keys(5).public().bytes()).unwrap();
    bytes[place..place + 32].copy_from_slice(keys(9).public().bytes());
    assert!(!is_proved(&bytes, &config(1)));
}

#[test]
fn a_command_that_is_ordered_behind_a_change_is_answered_by_the_next_members_and_applied_once() {
    let mut world = founded();
    let (mut known, mut fifth) = (KnownMembers::new(config(1)), adding(5));
    let asked = prepare(&mut world, &mut known, &mut fifth).unwrap().unwrap();
    let council = config(1).council;
    let mut operator = Client::new(&mut world, &council, OPERATOR, 0);
    let mut client = Client::new(&mut world, &council, ClientId::new(11), 11);
    operator.begin(&world, &asked);
    client.begin(&world, &addition(1));
    // First they ask for their numbers.
    assert_eq!([operator.turn(&world), client.turn(&world)], [None, None]);
    world.settle();
    assert_eq!(operator.turn(&world), None);
    // The command arrives when a member has left the epoch, so that it is not in the last opening.
    let epochs =
        |world: &World| [1, 2, 3, 4].map(|id| world[id].server.raft().unwrap().term().epoch());
    let (before, mut ids) = (epochs(&world), (1..=4).cycle().take(1_000));
    while epochs(&world) == before {
        world.turn(ids.next().expect("a member leaves"));
    }
    assert_eq!(client.turn(&world), None);
    world.pass(2_000);
    assert_eq!((generation(&mut world, 1), client.turn(&world)), (Some(1), None));
    client.follow(&mut world);
    assert_eq!(sum_in(&client.finish(&mut world)), 1);
    assert_eq!(add(&mut world, 10), 11);
}

#[test]
fn a_command_whose_answers_are_lost_during_two_changes_is_answered_and_applied_once() {
    for follows_each in [false, true] {
        let mut world = founded();
        let mut client = Client::new(&mut world, &config(1).council, ClientId::new(11), 11);
        client.begin(&world, &addition(1));
        // First it asks for its number. It never reads the answers to the command.
        for _ in 0..2 {
            assert_eq!(client.turn(&world), None);
            world.settle();
        }
        world.pass(1_000);
        join(&mut world, 5);
        if follows_each {
            client.follow(&mut world);
            client.calls.clear();
        }
        remove(&mut world, 2).unwrap();
        client.follow(&mut world);
        assert_eq!(sum_in(&client.finish(&mut world)), 1);
        assert_eq!(add(&mut world, 10), 11);
    }
}

/// The answers to a command are lost. Another program with the same key sends a command before the change, or after it.
fn is_answered_beside_another_program(is_before: bool) {
    let mut world = founded();
    let mut client = Client::new(&mut world, &config(1).council, ClientId::new(11), 11);
    client.begin(&world, &addition(1));
    for _ in 0..2 {
        assert_eq!(client.turn(&world), None);
        world.settle();
    }
    client.ends.clear();
    world.pass(500);
    if is_before {
        assert_eq!(add(&mut world, 10), 11);
    }
    join(&mut world, 5);
    if !is_before {
        assert_eq!(add(&mut world, 10), 11);
    }
    client.follow(&mut world);
    let answer = (0..20).find_map(|_| {
        world.pass(250);
        client.turn(&world)
    });
    assert_eq!(answer.as_deref().map(sum_in), Some(1));
}

#[test]
fn a_lost_answer_is_repeated_although_another_program_has_used_the_key_before_the_change() {
    is_answered_beside_another_program(true);
}

#[test]
fn a_lost_answer_is_repeated_although_another_program_has_used_the_key_after_the_change() {
    is_answered_beside_another_program(false);
}

#[test]
fn a_client_that_has_missed_a_change_and_the_numbers_of_another_program_is_answered() {
    let mut world = founded();
    let mut idle = Client::new(&mut world, &config(1).council, ClientId::new(11), 11);
    world.pass(10);
    assert_eq!(add(&mut world, 1), 1);
    change(&mut world, adding(5)).unwrap();
    idle.begin(&world, &addition(10));
    for _ in 0..4 {
        assert_eq!(idle.turn(&world), None);
        world.pass(250);
    }
    idle.follow(&mut world);
    assert_eq!(sum_in(&idle.finish(&mut world)), 11);
}

#[test]
fn a_change_that_would_harm_the_group_is_refused_with_the_reason() {
    let mut world = founded();
    let new = |id, port, key| {
        let addresses = [7_000, 7_100].map(|it: u16| format!("127.0.0.1:{}", it + port));
        MemberChange::add(NewMember::hybrid(
            NodeId::new(id),
            &addresses[0],
            &addresses[1],
            keys(key).public(),
        ))
    };
    assert!(remove(&mut world, 4).unwrap_err().contains("at least four"));
    assert!(remove(&mut world, 5).unwrap_err().contains("is no member"));
    for (it, why) in
        [(new(3, 5, 5), "higher id"), (new(5, 4, 5), "two addresses"), (new(5, 5, 4), "same key")]
    {
        let said = change(&mut world, it).unwrap_err();
        assert!(said.contains(why), "{said}");
    }
    assert_eq!(generation(&mut world, 1), Some(0));
    change(&mut world, adding(6)).unwrap();
    change(&mut world, adding(6)).expect("it is a member");
    remove(&mut world, 6).unwrap();
    for id in [5, 6] {
        assert!(
            change(&mut world, adding(id))
                .unwrap_err()
                .contains("above all that were ever members")
        );
    }
    assert_eq!(generation(&mut world, 1), Some(2));
}

#[test]
fn a_group_whose_rules_are_held_back_says_so() {
    let mut world = empty();
    world.start_each(1..=3);
    let said = change(&mut world, adding(5)).unwrap_err();
    assert!(said.contains("has rules 1, and this change needs rules 4"), "{said}");
}

#[test]
fn a_node_that_recovers_itself_stops_when_it_is_asked_to_or_fails() {
    let mut world = founded();
    request(&mut world, &mut KnownMembers::new(config(1)), &mut adding(5)).unwrap();
    world[1].holds = |it| it.contains("/members/");
    world[2].holds = |it| it.contains("/council/1/");
    world[3].computer.state().fails = Some("/council/1/");
    world.pass(1_000);
    assert!(world[3].failure().starts_with("the node cannot go on after"));
    assert!(world.connect(7_002).is_closed());
    for id in [1, 2] {
        assert_eq!((world[id].held.len(), &world[id].stopped), (1, &None));
        world[id].inputs.push(Input::stop());
        world[id].release();
        world.pass(1_000);
        assert_eq!((&world[id].stopped, world[id].computer.is_in_use()), (&Some(Ok(())), false));
    }
}

#[test]
fn only_a_hybrid_node_joins_while_it_runs() {
    let opened = programs::shop(Launch { through: Some(2), ..World::new(Cluster).launch(1) });
    assert!(opened.unwrap_err().to_string().contains("leave out `joining`"));
}
