//! Commands of every class through a `Group`, on threads and on the runtime of the example `own_runtime`.

#[allow(dead_code, reason = "its `main` starts a node with leases")]
#[path = "../../examples/own_runtime.rs"]
mod own_runtime;

use crate::clients::{
    connect, group_of, is_watched, once_sent, raft, refusal, stands, state, state_with, until,
};
use quorate::id::GroupId;
use quorate_host::clock::Clock;
use quorate_host::server::Liar;
use quorate_host::start::certified::{Position, Trust};
use quorate_kit::shop::Command::{self, Deliver, Keep, Sell, Visit};
use quorate_kit::shop::{SOLD_OUT, Shop};
use quorate_kit::sockets::{CLERK, Nodes, Running, State, clerk, operator, shop, with_clerk};
use quorate_kit::{Kind, PATIENCE, Plan, keys};
use quorate_std::application::Hosted;
use quorate_std::client::ask::Asker;
use quorate_std::council::client::Client as Critical;
use quorate_std::{
    Change, Failure, Group, GroupSetup, Guarantee, Mode, Node, NodeId, Role, ServerConfig, Stopped,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

pub(crate) const SHORT: Duration = Duration::from_millis(300);

/// Four signing nodes with TLS, none of which runs yet.
pub(crate) fn four(kind: Kind) -> Nodes {
    // A sync may take a second while other tests write.
    let plan = Plan::of(kind).with(|group| {
        with_clerk(group).election_timeout(SHORT).request_timeout(Duration::from_secs(4))
    });
    Nodes::new(plan).with_tls()
}

/// The clerk's handle, with a certificate of this role.
pub(crate) fn signed(nodes: &Nodes, role: Role) -> Group<Shop> {
    connect(nodes, role).signed_by(clerk()).unwrap()
}

struct OnMio {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Result<(), Stopped>>,
}

impl Running for OnMio {
    fn stop(self: Box<Self>) -> Result<(), Stopped> {
        self.stop.store(true, Ordering::Relaxed);
        self.wait()
    }

    fn wait(self: Box<Self>) -> Result<(), Stopped> {
        self.thread.join().unwrap()
    }
}

fn start_on_mio(nodes: &mut Nodes, id: u8) {
    let clock = Clock::default();
    let opened = shop(nodes.config(id)).open(clock.now()).unwrap();
    let stop = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&stop);
    let run = move || own_runtime::run(opened, clock, &flag).map_err(|it| Stopped(it.to_string()));
    nodes.adopt(id, OnMio { stop, thread: thread::spawn(run) });
}

fn takes_commands_of_every_class(start: fn(&mut Nodes, u8)) {
    let mut nodes = four(Kind::Hybrid);
    (1..=4).for_each(|id| start(&mut nodes, id));
    let unsigned = connect::<Shop>(&nodes, Role::Lease);
    assert!(refusal(unsigned.propose(Deliver(1))).contains("call `signed_by`"));
    assert!(refusal(unsigned.signed_by(keys(9))).contains("no client has the public key"));
    let shop = unsigned.signed_by(clerk()).unwrap();
    assert!(refusal(shop.propose(Command::Contract("t".repeat(1 << 20)))).contains("too long"));
    assert_eq!(shop.propose(Deliver(10)), Ok(10));

    let reader = signed(&nodes, Role::Read);
    assert!(refusal(reader.propose(Deliver(1))).contains("needs the role `lease`"));
    until("the delivery", || state_with(&reader, Guarantee::Signed) == (10, 0));

    // The handle goes on without the first node of its list.
    nodes.stop(1);
    assert_eq!(shop.propose(Sell(1)), Ok(9));
    assert_eq!(shop.propose(Sell(10)), Ok(SOLD_OUT));
    assert_eq!(shop.propose(Visit(1)), Ok(9));
    until("the visit", || state(&shop) == (9, 1));

    nodes.await_agreement();
    nodes.stop(2);
    nodes.stop(3);
    until("the loss of the quorum", || stands(&shop, &Change::Mode(Mode::WithoutQuorum)));
    assert!(shop.within(SHORT).propose(Sell(1)).is_err());
    let unanswered = once_sent(|| shop.within(SHORT).read(None, Guarantee::Signed));
    assert_eq!(unanswered, Err(Failure::Unknown { within: SHORT }));
    assert_eq!(shop.propose(Visit(1)), Ok(9));
    let read = shop.read(None, Guarantee::PossiblyStale).unwrap();
    assert!((read.answer.stock, read.answer.visits) == (9, 2) && read.age.is_some(), "{read:?}");

    (1..=3).for_each(|id| start(&mut nodes, id));
    until("the merge", || state(&shop) == (9, 2));
    assert_eq!(shop.propose(Deliver(1)), Ok(10));
    assert_eq!(state(&shop), (10, 2));
}

#[test]
fn the_shop_takes_commands_of_every_class_on_threads() {
    takes_commands_of_every_class(Nodes::start);
}

#[test]
fn the_shop_takes_commands_of_every_class_on_the_example_with_mio() {
    takes_commands_of_every_class(start_on_mio);
}

#[test]
fn a_council_orders_commands_of_every_class_and_says_why_its_members_are_fixed() {
    let plan = Plan::of(Kind::Council)
        .with(|group| with_clerk(group).request_timeout(Duration::from_secs(4)));
    let nodes = Nodes::new(plan).started();
    let shop = group_of::<Shop>(&nodes, 1);
    assert!(refusal(shop.propose(Visit(1))).contains("call `signed_by`"));
    let shop = shop.signed_by(clerk()).unwrap();
    for (command, stock) in [(Deliver(5), 5), (Sell(1), 4), (Visit(1), 4)] {
        assert_eq!(shop.propose(command), Ok(stock));
    }
    assert_eq!(state(&shop), (4, 1));
    is_watched(nodes.on_threads(1), &shop, Visit(1));
    assert!(refusal(shop.backup(nodes.path("backup"))).contains("PBFT alone"));
    assert!(refusal(shop.read(None, Guarantee::Lease)).contains("no reads by lease"));
    assert!(refusal(shop.remove_member(NodeId::new(1))).contains("call every command critical"));
    assert!(refusal(shop.transfer_leadership(NodeId::new(1))).contains("take turns"));
    assert!(matches!(Vec::from_iter(shop.changes())[..], [Err(Failure::Refused(_))]));
}

#[test]
fn the_shop_takes_commands_of_every_class_in_many_hybrid_groups() {
    let mut nodes = four(Kind::HybridCluster);
    nodes.start_all([1, 3, 4]);
    start_on_mio(&mut nodes, 2);
    let unsigned = connect::<Shop>(&nodes, Role::Administer);
    let [one, two, three] = [1, 2, 3].map(GroupId::new);
    assert!(refusal(unsigned.operate(|it| it.create(one, two))).contains("only its operator"));
    assert_eq!(unsigned.signed_by(operator()).unwrap().operate(|it| it.create(one, two)), Ok(2));
    assert!(refusal(unsigned.propose(Deliver(1))).contains("call `signed_by`"));
    assert!(refusal(unsigned.members()).contains("its directory"));
    let reader = signed(&nodes, Role::Read);
    assert!(refusal(reader.propose(Deliver(1))).contains("needs the role `lease`"));

    let first = unsigned.signed_by(clerk()).unwrap();
    let second = first.beside(two).unwrap();
    assert!(refusal(first.beside(three).unwrap().propose(Deliver(1))).contains("does not exist"));
    thread::scope(|scope| {
        for (shop, count) in [(&first, 1), (&first, 2), (&second, 10)] {
            scope.spawn(move || assert!(shop.propose(Deliver(count)).unwrap() >= count));
        }
    });
    assert_eq!(second.propose(Sell(1)), Ok(9));
    assert_eq!([state(&first), state(&second)], [(3, 0), (9, 0)]);
    until("the deliveries", || state_with(&reader, Guarantee::Signed) == (3, 0));

    nodes.stop(3);
    nodes.stop(4);
    until("an answer without a quorum", || {
        second.within(SHORT).read(None, Guarantee::PossiblyStale).is_ok_and(|it| it.age.is_some())
    });
    assert_eq!(second.propose(Visit(1)), Ok(9));
    assert_eq!(
        once_sent(|| second.within(SHORT).propose(Deliver(0))),
        Err(Failure::Unknown { within: SHORT })
    );
    nodes.start(3);
    until("the merge", || state(&second) == (9, 1));
}

/// Node 4 repeats each of its packets in group 2 fifty times, each time with another bit changed. A client keeps that group busy throughout.
#[test]
#[ignore = "it measures"]
fn how_much_a_liar_in_one_group_slows_another() {
    let lies = Arc::new(AtomicBool::new(false));
    let is_lying = Arc::clone(&lies);
    let liar: Liar = Box::new(move |config, to, bytes| {
        let count =
            if config.node.group.id == 2 && is_lying.load(Ordering::Relaxed) { 50 } else { 0 };
        let changed = |nth: usize| {
            let mut it = bytes.to_vec();
            it[bytes.len() * nth / 50] ^= 1;
            (to, it)
        };
        (0..count).map(changed).chain([(to, bytes.to_vec())]).collect()
    });
    let mut nodes = four(Kind::HybridCluster);
    nodes.start_all(1..=3);
    nodes.adopt(4, Node::run(shop(nodes.config(4)).lying_in_all_groups(Some(liar))).unwrap());
    let two = GroupId::new(2);
    let operator = connect::<Shop>(&nodes, Role::Administer).signed_by(operator()).unwrap();
    operator.operate(|it| it.create(GroupId::new(1), two)).unwrap();
    let first = signed(&nodes, Role::Lease);
    let rate = |command: Command| {
        let began = Instant::now();
        let count = (0..)
            .take_while(|_| began.elapsed().as_secs() < 2)
            .filter(|_| first.propose(command.clone()).is_ok())
            .count();
        count as f64 / began.elapsed().as_secs_f64()
    };
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let second = first.beside(two).unwrap().within(SHORT);
            while !is_over.load(Ordering::Relaxed) {
                drop(second.propose(Deliver(1)));
            }
        });
        for is_lying in [false, true].repeat(3) {
            lies.store(is_lying, Ordering::Relaxed);
            let [normal, critical] = [Sell(1), Deliver(1)].map(rate);
            println!(
                "lying: {is_lying:5}, in group 1: {normal:.0} normal or {critical:.1} critical commands a second"
            );
            assert!(normal > 0.0 && critical > 0.0);
        }
        is_over.store(true, Ordering::Relaxed);
    });
}

#[test]
fn a_hybrid_group_begins_anew_with_a_backup_only_if_its_members_have_signed_it() {
    let mut nodes = four(Kind::Hybrid).started();
    let group = nodes.group();
    let shop = signed(&nodes, Role::Lease);
    assert_eq!([shop.propose(Deliver(10)), shop.propose(Sell(1))], [Ok(10), Ok(9)]);
    shop.propose(Keep("tea".to_owned())).unwrap();

    let former = nodes.hybrid_config(1);
    let identity = nodes.identity(Role::Administer);
    let trust = Trust::of_group(former.clone());
    let client = Critical::secured(&former.council, identity.as_ref(), clerk(), CLERK, 1, PATIENCE);
    let epoch = client.unwrap().certify::<Hosted<Shop>>().unwrap();
    let check = |it: &_| trust.check::<Hosted<Shop>>(group, it);
    let asker = Asker::new(identity);
    let backup =
        asker.certified_backup((&nodes.addresses(), group), epoch, PATIENCE, check).unwrap();
    nodes.stop_all();
    let tea_at = backup.state.windows(3).position(|it| it == b"tea").unwrap();
    let mut forged = backup.clone();
    forged.state[tea_at] += 2;
    assert!(check(&forged).unwrap_err().to_string().contains("not certified"));

    let add = |setup: GroupSetup, id: u8| {
        let council = nodes.council_address(id);
        setup.signing_member(id.into(), nodes.address(id), council, keys(id).public())
    };
    let new = (11..=14).fold(with_clerk(GroupSetup::new()).election_timeout(SHORT), add);
    let config = |nodes: &Nodes, id| nodes.node(&new, id).build().unwrap();
    let start = |nodes: &mut Nodes, id| nodes.start_with(id, config(nodes, id)).unwrap();
    let ServerConfig::Hybrid(first, _) = config(&nodes, 11) else { panic!("it is hybrid") };
    assert!(Trust::of_group(*first).check::<Hosted<Shop>>(group, &backup).is_err());
    let restore = |config, at| {
        let at = Position::new(at, Clock::default().now().wall.unwrap()).unwrap();
        trust
            .restore_application::<Shop>(&config, |_| Ok(backup.clone()), at)
            .map_err(|it| it.to_string())
    };
    assert!(restore(nodes.config(1), None).unwrap_err().contains("give each founder a new one"));
    let at = restore(config(&nodes, 11), None).unwrap();
    assert!(restore(config(&nodes, 12), Some(at - 1)).unwrap_err().contains("other founders"));
    (12..=13).for_each(|id| assert_eq!(restore(config(&nodes, id), Some(at)), Ok(at)));
    (11..=14).for_each(|id| start(&mut nodes, id));
    let forgotten = nodes.await_end(14);
    assert!(forgotten.unwrap_err().to_string().contains("begun with another state"));
    nodes.stop_all();
    std::fs::remove_dir_all(nodes.folder(14)).unwrap();
    restore(config(&nodes, 14), Some(at)).unwrap();

    let connect = |identity| {
        Group::<Shop>::connect(&new, identity).unwrap().within(PATIENCE).signed_by(clerk()).unwrap()
    };
    let shop = connect(nodes.identity(Role::Lease));
    for (first, stock) in [(11, 10), (12, 11)] {
        (first..=14).for_each(|id| start(&mut nodes, id));
        assert_eq!(shop.propose(Deliver(1)), Ok(stock));
        until("the delivery", || state(&shop) == (stock, 0));
        let last = connect(nodes.identity(Role::Read));
        until("a signed answer", || state_with(&last, Guarantee::Signed) == (stock, 0));
        nodes.stop_all();
    }
}

#[test]
fn a_node_has_no_handle_for_another_application() {
    let nodes = Nodes::new(raft(1)).holding(State::Leases).started();
    assert!(refusal(nodes.on_threads(1).group::<Shop>()).contains("Shop`"));
}
