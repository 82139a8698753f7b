//! The shop of the examples behind a `Group`, on threads and on the runtime of the example `own_runtime`.

#[allow(dead_code, reason = "its `main` starts a node with leases")]
#[path = "../../examples/own_runtime.rs"]
mod own_runtime;
#[path = "../../../sim/examples/shop/shop.rs"]
pub(crate) mod shop;

use crate::ports::free_addresses;
use quorate::id::GroupId;
use quorate_host::clock::Clock;
use quorate_host::config::settings::Settings;
use quorate_host::storage::unmerged::Unmerged;
use quorate_host::tls::Authority;
use quorate_std::application::Hosted;
use quorate_std::client::{Client, ask::Asker};
use quorate_std::{
    Builder, Change, Failure, Group, GroupSetup, Guarantee, Keys, Mode, NewMember, Node, NodeId,
    Role, ServerConfig,
};
use shop::Command::{Deliver, Sell, Visit};
use shop::Shop;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use tempfile::TempDir;

const LONG: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_millis(300);
pub(crate) const CLERK: u64 = 7;
pub(crate) const OPERATOR: u64 = 8;

pub(crate) fn keys(who: u64) -> Keys {
    Keys::from_seed(&[who as u8; 32])
}

pub(crate) fn tea() -> String {
    "tea".to_owned()
}

pub(crate) fn address() -> String {
    free_addresses(1)[0].to_string()
}

/// Stops a node, and waits for its end.
type Running = Box<dyn FnOnce()>;
type Runtime = fn(Builder<Hosted<Shop>>) -> Running;

fn stopping(node: Node) -> Running {
    Box::new(move || {
        node.stop();
        node.wait().unwrap();
    })
}

fn on_threads(builder: Builder<Hosted<Shop>>) -> Running {
    stopping(Node::run(builder).unwrap())
}

fn on_mio(builder: Builder<Hosted<Shop>>) -> Running {
    let (clock, stop) = (Clock::default(), Arc::new(AtomicBool::new(false)));
    let (opened, flag) = (builder.open(clock.now()).unwrap(), Arc::clone(&stop));
    let running = thread::spawn(move || own_runtime::run(opened, clock, &flag).unwrap());
    Box::new(move || {
        stop.store(true, Ordering::Relaxed);
        running.join().unwrap();
    })
}

/// A hybrid group with TLS.
struct Site {
    setup: GroupSetup,
    authority: Authority,
    folder: TempDir,
}

impl Site {
    fn of_four() -> Self {
        let setup = GroupSetup::new().client(CLERK, keys(CLERK).public());
        let setup = setup.operator(keys(OPERATOR).public());
        // A sync may take a second while other tests write.
        let setup = setup.election_timeout(SHORT).request_timeout(Duration::from_secs(4));
        let (authority, folder) = (Authority::generate(1).unwrap(), tempfile::tempdir().unwrap());
        (1..=4).fold(Self { setup, authority, folder }, Self::with)
    }

    fn with(self, id: u64) -> Self {
        Self {
            setup: self.setup.signing_member(id, address(), address(), keys(id).public()),
            ..self
        }
    }

    fn config(&self, id: u64) -> ServerConfig {
        let node = self.setup.node(id, self.folder.path().join(id.to_string())).keys(keys(id));
        node.identity(self.authority.node(id).unwrap()).build().unwrap()
    }

    fn connect(&self, role: Role) -> Group<Shop> {
        Group::connect(&self.setup, self.authority.client(role).ok()).unwrap().within(LONG)
    }
}

pub(crate) fn refusal<T: std::fmt::Debug>(outcome: Result<T, Failure>) -> String {
    match outcome {
        Err(Failure::Refused(why)) => why,
        other => panic!("{other:?}"),
    }
}

pub(crate) fn state(shop: &Group<Shop>) -> (i64, i64) {
    shop.read(tea(), Guarantee::Linearizable).unwrap().answer
}

pub(crate) fn until(mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < LONG);
        thread::sleep(Duration::from_millis(20));
    }
}

/// The first three changes say how things stand.
fn stands(shop: &Group<Shop>, wanted: &Change) -> bool {
    shop.changes().take(3).any(|it| it.unwrap() == *wanted)
}

fn has_members(shop: &Group<Shop>, ids: &[u64]) {
    until(|| stands(shop, &Change::Members(ids.iter().copied().map(NodeId::new).collect())));
    let members = shop.members().unwrap().into_iter().filter(|it| it.role != "none");
    assert_eq!(Vec::from_iter(members.map(|it| it.node)), ids);
}

/// A new member may first have to catch up, and on a busy machine another one may be elected at any time.
pub(crate) fn hands_over(shop: &Group<Shop>, to: u64) {
    let to = NodeId::new(to);
    until(|| shop.transfer_leadership(to).is_ok() && stands(shop, &Change::Leader(Some(to))));
}

fn takes_commands_of_every_class(runtime: Runtime) {
    let site = Site::of_four();
    let start = |id| runtime(Builder::application(site.config(id)));
    let mut nodes = Vec::from_iter((1..=4).map(start));
    let unsigned = site.connect(Role::Lease);
    assert!(refusal(unsigned.propose(Deliver(tea(), 1))).contains("call `signed_by`"));
    assert!(refusal(unsigned.signed_by(keys(9))).contains("no client has the public key"));
    let shop = unsigned.signed_by(keys(CLERK)).unwrap();
    assert!(refusal(shop.propose(Deliver("t".repeat(1 << 20), 1))).contains("too long"));
    assert_eq!(shop.propose(Deliver(tea(), 10)), Ok(true));

    let reader = site.connect(Role::Read).signed_by(keys(CLERK)).unwrap();
    assert!(refusal(reader.propose(Deliver(tea(), 1))).contains("needs the role `lease`"));
    until(|| reader.read(tea(), Guarantee::Signed).unwrap().answer == (10, 0));

    // The handle goes on without the first node of its list.
    nodes.remove(0)();
    assert_eq!(shop.propose(Sell(tea())), Ok(true));
    assert_eq!(shop.propose(Sell("milk".to_owned())), Ok(false));
    assert_eq!(shop.propose(Visit), Ok(true));
    until(|| state(&shop) == (9, 1));

    nodes.drain(..2).for_each(|stop| stop());
    until(|| stands(&shop, &Change::Mode(Mode::WithoutQuorum)));
    assert!(shop.within(SHORT).propose(Sell(tea())).is_err());
    let unanswered = shop.within(SHORT).read(tea(), Guarantee::Signed);
    assert_eq!(unanswered, Err(Failure::Unknown { within: SHORT }));
    assert_eq!(shop.propose(Visit), Ok(true));
    let read = shop.read(tea(), Guarantee::PossiblyStale).unwrap();
    assert!(read.answer == (9, 2) && read.age.is_some(), "{read:?}");

    nodes.extend((1..=3).map(start));
    until(|| state(&shop) == (9, 2));
    assert_eq!(shop.propose(Deliver(tea(), 1)), Ok(true));
    assert_eq!(state(&shop), (10, 2));
    nodes.into_iter().for_each(|stop| stop());
}

#[test]
fn the_shop_takes_commands_of_every_class_on_threads() {
    takes_commands_of_every_class(on_threads);
}

#[test]
fn the_shop_takes_commands_of_every_class_on_the_example_with_mio() {
    takes_commands_of_every_class(on_mio);
}

#[test]
fn a_fifth_node_joins_a_hybrid_group_and_a_founder_leaves_under_load() {
    let site = Site::of_four();
    let start = |id| (id, on_threads(Builder::application(site.config(id))));
    let mut nodes = BTreeMap::from_iter((1..=4).map(start));
    let shop = site.connect(Role::Administer).signed_by(keys(CLERK)).unwrap();
    let (member, site) = (shop.members().unwrap().remove(0).address, site.with(5));
    let new = NewMember::of(&site.config(5)).unwrap();
    assert!(refusal(shop.add_member(new.clone())).contains("only its operator"));
    let shop = shop.signed_by(keys(OPERATOR)).unwrap();
    nodes.insert(5, stopping(Node::join::<Shop>(site.config(5), &member).unwrap()));

    let is_over = Arc::new(AtomicBool::new(false));
    let load = [(); 2].map(|()| {
        let (shop, is_over) = (shop.clone(), Arc::clone(&is_over));
        let runs = move |_: &_| !is_over.load(Ordering::Relaxed);
        let deliver = move |_| i64::from(shop.propose(Deliver(tea(), 1)).unwrap());
        thread::spawn(move || (0_u64..).take_while(runs).map(deliver).sum::<i64>())
    });
    shop.add_member(new).unwrap();
    has_members(&shop, &[1, 2, 3, 4, 5]);
    shop.remove_member(NodeId::new(2)).unwrap();
    nodes.remove(&2).unwrap()();
    has_members(&shop, &[1, 3, 4, 5]);
    is_over.store(true, Ordering::Relaxed);
    let delivered: i64 = load.map(|it| it.join().unwrap()).iter().sum();

    // Every quorum needs the fifth node now.
    nodes.remove(&3).unwrap()();
    shop.propose(Deliver(tea(), 1)).unwrap();
    hands_over(&shop, 5);
    assert_eq!(state(&shop), (delivered + 1, 0));
    nodes.into_values().for_each(|stop| stop());
}

#[test]
fn a_handle_goes_on_when_all_members_of_its_setup_have_left() {
    let mut site = Site::of_four();
    let start = |id| (id, on_threads(Builder::application(site.config(id))));
    let mut nodes = BTreeMap::from_iter((1..=4).map(start));
    let shop = site.connect(Role::Administer).signed_by(keys(CLERK)).unwrap();
    let shop = shop.signed_by(keys(OPERATOR)).unwrap();
    // This one sends only normal requests while the members change.
    let other = site.connect(Role::Lease).signed_by(keys(CLERK)).unwrap();
    let mut member = shop.members().unwrap().remove(0).address;
    let founders = site.setup.clone();
    for id in 5..=8 {
        site = Site { setup: founders.clone(), ..site }.with(id);
        nodes.insert(id, stopping(Node::join::<Shop>(site.config(id), &member).unwrap()));
        shop.add_member(NewMember::of(&site.config(id)).unwrap()).unwrap();
        shop.remove_member(NodeId::new(id - 4)).unwrap();
        nodes.remove(&(id - 4)).unwrap()();
        let ServerConfig::Hybrid(config, _) = site.config(id) else { panic!() };
        member = config.node.members.last().unwrap().address.clone();
        assert_eq!(state(&other), (0, 0));
    }
    assert_eq!(shop.propose(Deliver(tea(), 1)), Ok(true));
    assert_eq!(state(&shop), (1, 0));
    assert_eq!(other.propose(Deliver(tea(), 1)), Ok(true));
    for it in [shop, other] {
        assert_eq!(Vec::from_iter(it.members().unwrap().iter().map(|it| it.node)), [5, 6, 7, 8]);
    }
    nodes.into_values().for_each(|stop| stop());
}

#[test]
fn a_removed_raft_node_hands_in_what_it_has_taken_without_a_quorum() {
    let (folder, addresses) = (tempfile::tempdir().unwrap(), [(); 3].map(|()| address()));
    let setup =
        (1..).zip(&addresses).fold(GroupSetup::new(), |it, (id, at)| it.member(id, at.clone()));
    let config = |id: u64| setup.node(id, folder.path().join(id.to_string())).build().unwrap();
    let start = |id| Node::run(Builder::<Hosted<Shop>>::application(config(id))).unwrap();
    let [first, second, third] = [1, 2, 3].map(start);
    let alone = third.group::<Shop>().unwrap().within(LONG);
    alone.propose(Deliver(tea(), 1)).unwrap();
    until(|| alone.members().unwrap().iter().any(|it| it.role == "leader"));
    [first, second].into_iter().for_each(|it| stopping(it)());
    // A leader that has not noticed the loss would put the command into its log.
    until(|| stands(&alone, &Change::Mode(Mode::WithoutQuorum)));
    assert_eq!(alone.propose(Visit), Ok(true));
    stopping(third)();
    let nodes = [1, 2].map(start);
    let shop = nodes[0].group::<Shop>().unwrap().within(LONG);
    shop.remove_member(NodeId::new(3)).unwrap();
    assert_eq!(state(&shop), (1, 0));

    let ServerConfig::Raft(third, _) = config(3) else { panic!() };
    let (unmerged, group) =
        (Unmerged::<Hosted<Shop>>::open(&third).unwrap().unwrap(), GroupId::new(1));
    let backup = || Asker::new(None).backup(&addresses[..2], group, LONG).unwrap();
    let (before, mut client) =
        (backup(), Client::<Hosted<Shop>>::new(&addresses[..2], group, LONG).unwrap());
    assert!(!unmerged.application_is_merged(&before, &before).unwrap());
    for command in unmerged.application_commands(&before).unwrap().unwrap().1 {
        client.command(command).unwrap();
    }
    assert!(unmerged.application_is_merged(&before, &backup()).unwrap());
    assert_eq!(state(&shop), (1, 1));
    nodes.into_iter().for_each(|it| stopping(it)());
}

#[test]
fn the_same_calls_change_a_raft_group() {
    let folder = tempfile::tempdir().unwrap();
    let setup = (1..=3).fold(GroupSetup::new(), |it, id| it.member(id, address()));
    let setup = setup.read_lease_drift_ppm(1_000);
    let node = |setup: &GroupSetup, id: u64| setup.node(id, folder.path().join(id.to_string()));
    let start = |id| Builder::<Hosted<Shop>>::application(node(&setup, id).build().unwrap());
    let mut nodes = Vec::from_iter((1..=3).map(|id| Node::run(start(id)).unwrap()));
    let shop = nodes[0].group::<Shop>().unwrap().within(LONG);
    assert!(refusal(shop.signed_by(keys(CLERK))).contains("only crashes"));
    assert!(refusal(shop.read(tea(), Guarantee::Signed)).contains("only crashes"));

    // More threads than sessions.
    shop.propose(Deliver(tea(), 30)).unwrap();
    let sales =
        [(); 40].map(|()| shop.clone()).map(|it| thread::spawn(move || it.propose(Sell(tea()))));
    assert_eq!(sales.map(|it| i64::from(it.join().unwrap().unwrap())).iter().sum::<i64>(), 30);
    assert_eq!(shop.read(tea(), Guarantee::Lease).unwrap().answer, (0, 0));

    let fourth = node(&GroupSetup::new(), 4).listen(address()).build().unwrap();
    nodes.push(Node::join::<Shop>(fourth, &nodes[1].address().to_string()).unwrap());
    has_members(&shop, &[1, 2, 3, 4]);
    shop.remove_member(NodeId::new(2)).unwrap();
    nodes.remove(1).wait().unwrap();
    has_members(&shop, &[1, 3, 4]);
    hands_over(&shop, 4);
    assert_eq!(state(&nodes[2].group().unwrap().within(LONG)), (0, 0));

    nodes.into_iter().for_each(|it| stopping(it)());
    assert!(matches!(shop.within(SHORT).changes().next(), Some(Err(Failure::NoAnswer { .. }))));
}

#[test]
fn a_council_orders_commands_of_every_class_and_says_why_its_members_are_fixed() {
    let site = Site::of_four();
    let start = |id| {
        let ServerConfig::Hybrid(config, _) = site.config(id) else { panic!() };
        let mut settings = Settings::default();
        settings.keys = Some(keys(id));
        Node::run(Builder::<Hosted<Shop>>::application(ServerConfig::Council(
            config.council,
            settings,
        )))
    };
    let nodes = [1, 2, 3, 4].map(|id| start(id).unwrap());
    let shop = nodes[0].group::<Shop>().unwrap().within(LONG);
    assert!(refusal(shop.propose(Visit)).contains("call `signed_by`"));
    let shop = shop.signed_by(keys(CLERK)).unwrap();
    for command in [Deliver(tea(), 5), Sell(tea()), Visit] {
        assert_eq!(shop.propose(command), Ok(true));
    }
    assert_eq!(state(&shop), (4, 1));
    crate::service::is_watched(&nodes[0], &shop, Visit);
    assert!(refusal(shop.backup(site.folder.path().join("backup"))).contains("PBFT alone"));
    assert!(refusal(shop.read(tea(), Guarantee::Lease)).contains("no reads by lease"));
    assert!(refusal(shop.remove_member(NodeId::new(1))).contains("call every command critical"));
    assert!(refusal(shop.transfer_leadership(NodeId::new(1))).contains("take turns"));
    assert!(matches!(Vec::from_iter(shop.changes())[..], [Err(Failure::Refused(_))]));
    nodes.into_iter().for_each(|it| stopping(it)());
}

#[test]
fn nodes_with_many_groups_say_why_their_members_are_fixed() {
    let many = GroupSetup::new().member(1, address()).many_groups();
    let shop = Group::<Shop>::connect(&many, None).unwrap();
    assert!(refusal(shop.remove_member(NodeId::new(1))).contains("in a single group"));
}

#[test]
fn the_shop_takes_commands_of_every_class_in_many_hybrid_groups() {
    let one = Site::of_four();
    let site =
        Site { setup: one.setup.many_groups(), authority: Authority::generate(0).unwrap(), ..one };
    let runtimes: [Runtime; 4] = [on_threads, on_mio, on_threads, on_threads];
    let mut nodes = Vec::from_iter(
        (1..).zip(runtimes).map(|(id, run)| run(Builder::application(site.config(id)))),
    );
    let (unsigned, [one, two, three]) =
        (site.connect(Role::Administer), [1, 2, 3].map(GroupId::new));
    assert!(refusal(unsigned.operate(|it| it.create(one, two))).contains("only its operator"));
    assert_eq!(
        unsigned.signed_by(keys(OPERATOR)).unwrap().operate(|it| it.create(one, two)),
        Ok(2)
    );
    assert!(refusal(unsigned.propose(Deliver(tea(), 1))).contains("call `signed_by`"));
    assert!(refusal(unsigned.members()).contains("its directory"));
    let reader = site.connect(Role::Read).signed_by(keys(CLERK)).unwrap();
    assert!(refusal(reader.propose(Deliver(tea(), 1))).contains("needs the role `lease`"));

    let first = unsigned.signed_by(keys(CLERK)).unwrap();
    let second = first.beside(two).unwrap();
    assert!(
        refusal(first.beside(three).unwrap().propose(Deliver(tea(), 1))).contains("does not exist")
    );
    thread::scope(|scope| {
        for (shop, count) in [(&first, 1), (&first, 2), (&second, 10)] {
            scope.spawn(move || assert_eq!(shop.propose(Deliver(tea(), count)), Ok(true)));
        }
    });
    assert_eq!(second.propose(Sell(tea())), Ok(true));
    assert_eq!([state(&first), state(&second)], [(3, 0), (9, 0)]);
    until(|| reader.read(tea(), Guarantee::Signed).unwrap().answer == (3, 0));

    nodes.drain(2..).for_each(|stop| stop());
    until(|| {
        second.within(SHORT).read(tea(), Guarantee::PossiblyStale).is_ok_and(|it| it.age.is_some())
    });
    assert_eq!(second.propose(Visit), Ok(true));
    assert_eq!(
        second.within(SHORT).propose(Deliver(tea(), 0)),
        Err(Failure::Unknown { within: SHORT })
    );
    nodes.push(on_threads(Builder::application(site.config(3))));
    until(|| state(&second) == (9, 1));
    nodes.into_iter().for_each(|stop| stop());
}

/// Node 4 repeats each of its packets in group 2 fifty times, each time with another bit changed. A client keeps that group busy throughout.
#[test]
#[ignore = "it measures"]
fn how_much_a_liar_in_one_group_slows_another() {
    let one = Site::of_four();
    let site =
        Site { setup: one.setup.many_groups(), authority: Authority::generate(0).unwrap(), ..one };
    let (lies, is_over) = (Arc::new(AtomicBool::new(false)), AtomicBool::new(false));
    let nodes = Vec::from_iter((1..=4).map(|id| {
        let lies = Arc::clone(&lies);
        let liar: quorate_host::server::Liar = Box::new(move |config, to, bytes| {
            let count =
                if config.node.group.id == 2 && lies.load(Ordering::Relaxed) { 50 } else { 0 };
            let changed = |nth: usize| {
                let mut it = bytes.to_vec();
                it[bytes.len() * nth / 50] ^= 1;
                (to, it)
            };
            (0..count).map(changed).chain([(to, bytes.to_vec())]).collect()
        });
        on_threads(
            Builder::application(site.config(id)).lying_in_all_groups((id == 4).then_some(liar)),
        )
    }));
    let (operator, two) =
        (site.connect(Role::Administer).signed_by(keys(OPERATOR)).unwrap(), GroupId::new(2));
    operator.operate(|it| it.create(GroupId::new(1), two)).unwrap();
    let first = site.connect(Role::Lease).signed_by(keys(CLERK)).unwrap();
    let rate = |command: shop::Command| {
        let began = Instant::now();
        let count = (0..)
            .take_while(|_| began.elapsed().as_secs() < 2)
            .filter(|_| first.propose(command.clone()).is_ok())
            .count();
        count as f64 / began.elapsed().as_secs_f64()
    };
    thread::scope(|scope| {
        scope.spawn(|| {
            let second = first.beside(two).unwrap().within(SHORT);
            while !is_over.load(Ordering::Relaxed) {
                drop(second.propose(Deliver(tea(), 1)));
            }
        });
        for is_lying in [false, true].repeat(3) {
            lies.store(is_lying, Ordering::Relaxed);
            let [normal, critical] = [Sell(tea()), Deliver(tea(), 1)].map(rate);
            println!(
                "lying: {is_lying:5}, in group 1: {normal:.0} normal or {critical:.1} critical commands a second"
            );
            assert!(normal > 0.0 && critical > 0.0);
        }
        is_over.store(true, Ordering::Relaxed);
    });
    nodes.into_iter().for_each(|stop| stop());
}

#[test]
fn a_hybrid_group_begins_anew_with_a_backup_only_if_its_members_have_signed_it() {
    use quorate_host::start::certified::{Position, Trust};
    let file = |site: &Site, id| match site.config(id) {
        ServerConfig::Hybrid(it, _) => *it,
        _ => unreachable!(),
    };
    let (site, group) = (Site::of_four(), GroupId::new(1));
    let nodes = Vec::from_iter((1..=4).map(|id| on_threads(Builder::application(site.config(id)))));
    let shop = site.connect(Role::Lease).signed_by(keys(CLERK)).unwrap();
    assert_eq!([shop.propose(Deliver(tea(), 10)), shop.propose(Sell(tea()))], [Ok(true), Ok(true)]);

    let (former, identity) = (file(&site, 1), site.authority.client(Role::Administer).ok());
    let (trust, id) = (Trust::of_group(former.clone()), quorate::id::ClientId::new(CLERK));
    let client = quorate_std::council::client::Client::secured(
        &former.council,
        identity.as_ref(),
        keys(CLERK),
        id,
        1,
        LONG,
    );
    let epoch = client.unwrap().certify::<Hosted<Shop>>().unwrap();
    let (addresses, check) =
        (Vec::from_iter(former.node.members.iter().map(|it| it.address.clone())), |it: &_| {
            trust.check::<Hosted<Shop>>(group, it)
        });
    let backup =
        Asker::new(identity).certified_backup((&addresses, group), epoch, LONG, check).unwrap();
    nodes.into_iter().for_each(|stop| stop());
    let tea_at = backup.state.windows(3).position(|it| it == b"tea").unwrap();
    let mut forged = backup.clone();
    forged.state[tea_at + 3] += 2;
    assert!(check(&forged).unwrap_err().to_string().contains("not certified"));

    let (same_keys, setup) = (
        site.config(1),
        GroupSetup::new().client(CLERK, keys(CLERK).public()).election_timeout(SHORT),
    );
    let new =
        (11..=14).fold(Site { setup, folder: tempfile::tempdir().unwrap(), ..site }, Site::with);
    assert!(Trust::of_group(file(&new, 11)).check::<Hosted<Shop>>(group, &backup).is_err());
    let restore = |config, at| {
        let at = Position::new(at, Clock::default().now().wall.unwrap()).unwrap();
        trust
            .restore_application::<Shop>(&config, |_| Ok(backup.clone()), at)
            .map_err(|it| it.to_string())
    };
    assert!(restore(same_keys, None).unwrap_err().contains("give each founder a new one"));
    let at = restore(new.config(11), None).unwrap();
    assert!(restore(new.config(12), Some(at - 1)).unwrap_err().contains("other founders"));
    (12..=13).for_each(|id| assert_eq!(restore(new.config(id), Some(at)), Ok(at)));
    let restored =
        Vec::from_iter((11..=13).map(|id| on_threads(Builder::application(new.config(id)))));
    let forgotten = Node::run(Builder::<Hosted<Shop>>::application(new.config(14))).unwrap().wait();
    assert!(forgotten.unwrap_err().to_string().contains("begun with another state"));
    restored.into_iter().for_each(|stop| stop());
    std::fs::remove_dir_all(new.folder.path().join("14")).unwrap();
    restore(new.config(14), Some(at)).unwrap();

    let shop = new.connect(Role::Lease).signed_by(keys(CLERK)).unwrap();
    for (first, stock) in [(11, 10), (12, 11)] {
        let nodes =
            Vec::from_iter((first..=14).map(|id| on_threads(Builder::application(new.config(id)))));
        assert_eq!(shop.propose(Deliver(tea(), 1)), Ok(true));
        until(|| state(&shop) == (stock, 0));
        let last = new.connect(Role::Read).within(LONG).signed_by(keys(CLERK)).unwrap();
        until(|| last.read(tea(), Guarantee::Signed).unwrap().answer == (stock, 0));
        nodes.into_iter().for_each(|stop| stop());
    }
}

#[test]
fn a_node_has_no_handle_for_another_application() {
    let folder = tempfile::tempdir().unwrap();
    let config = GroupSetup::new().member(1, address()).node(1, folder.path()).build();
    let ServerConfig::Raft(config, settings) = config.unwrap() else { panic!() };
    let leases = quorate_host::service::lease::table();
    let node = Node::run(Builder::raft(config, settings, leases)).unwrap();
    assert!(refusal(node.group::<Shop>()).contains("Shop`"));
    stopping(node)();
}
