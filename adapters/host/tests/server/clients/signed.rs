//! Signed requests to the three kinds of group that take them.

use super::{Count, FATAL, Mirror, Outcome, shops, succeed};
use quorate::id::NodeId;
use quorate_host::__private::client::{Signed, run_procedure};
use quorate_host::client::group::{CommandWay, Router};
use quorate_host::client::session::Failure;
use quorate_host::group::hybrid::MEMBERS_CHANGED;
use quorate_kit::Kind::{Council, Hybrid, HybridCluster};
use quorate_kit::shop::Command;
use quorate_kit::simulated::{ANN, Clients, GROUP, OPERATOR, SHARED, Task, World, group_of};
use quorate_kit::{Kind, keys};
use std::rc::Rc;
use std::time::Duration;

fn router(world: &World, key: u8) -> Router {
    Router::connect(&group_of(&world.plan), None).unwrap().signed_by(keys(key)).unwrap().0
}

struct Signer {
    router: Router,
    signed: Rc<Signed<Mirror>>,
}

impl Signer {
    fn new(world: &World, clients: &Clients) -> Self {
        let router = router(world, if world.plan.kind == HybridCluster { ANN } else { SHARED });
        let signed = Rc::new(Signed::start(&clients.port(), &router, 4, 2).unwrap());
        Self { router, signed }
    }

    fn deliver(&self, clients: &mut Clients, count: i64) -> Task<Outcome> {
        let router = self.router.clone();
        let signed = Rc::clone(&self.signed);
        let Ok(CommandWay::Signed(request)) = router.command::<Mirror>(Command::Deliver(count))
        else {
            panic!("a delivery is signed");
        };
        clients.spawn(async move { signed.ask(&router, GROUP, request).await })
    }

    /// Delivers one item, and returns the stock.
    fn stock(&self, clients: &mut Clients, world: &mut World) -> Outcome {
        let task = self.deliver(clients, 1);
        clients.finish(world, &task)
    }
}

fn started(kind: Kind) -> (World, Clients, Signer) {
    let mut world = shops(kind);
    if kind == HybridCluster {
        world.create(1, 1);
    }
    let clients = Clients::new(&world, 0);
    let signer = Signer::new(&world, &clients);
    (world, clients, signer)
}

#[test]
fn each_signed_command_takes_effect_once_while_a_member_is_down() {
    for kind in [Council, Hybrid, HybridCluster] {
        let (mut world, mut clients, signer) = started(kind);
        for id in [1, 2] {
            let all = Vec::from_iter((0..10).map(|_| signer.deliver(&mut clients, 1)));
            world.kill(id);
            succeed(&mut clients, &mut world, &all);
            world.start(id);
            clients.pass(&mut world, 3_000);
        }
        assert_eq!(signer.stock(&mut clients, &mut world), Ok(Count(21)), "{kind:?}");
        drop(signer);
        clients.settle(&mut world);
        assert!(clients.is_empty() && clients.sockets() == 0, "{kind:?}");
    }
}

#[test]
fn a_signed_command_that_waits_has_no_effect_if_it_is_dropped_or_its_time_is_over() {
    for (kind, running) in [(Council, 4), (Hybrid, 1)] {
        let (world, clients, signer) = &mut started(kind);
        world.kill_each([3, 4]);
        let first = Vec::from_iter((0..running).map(|_| signer.deliver(clients, 1)));
        clients.settle(world);
        let dropped = signer.deliver(clients, 100);
        let router = signer.router.within(Duration::from_millis(300));
        let hasty = Signer { router, signed: Rc::clone(&signer.signed) }.deliver(clients, 1_000);
        let began = world.millis();
        assert!(matches!(clients.finish(world, &hasty), Err(Failure::NoAnswer { .. })), "{kind:?}");
        assert_eq!(world.millis() - began, 300);
        drop(dropped);
        world.start_each([3, 4]);
        succeed(clients, world, &first);
        assert_eq!(signer.stock(clients, world), Ok(Count(running + 1)), "{kind:?}");
    }
}

#[test]
fn a_deserialize_that_panics_on_a_signed_reply_ends_only_its_request() {
    let (world, clients, signer) = &mut started(Council);
    signer.router = signer.router.within(Duration::from_secs(2));
    let fatal = signer.deliver(clients, FATAL);
    assert!(matches!(clients.finish(world, &fatal), Err(Failure::Unknown { .. })));
    assert_eq!(signer.stock(clients, world), Ok(Count(FATAL + 1)));
}

#[test]
fn a_hybrid_client_follows_a_change_of_the_members() {
    let world = &mut shops(Hybrid.founders(5));
    let clients = &mut Clients::new(world, 0);
    let signer = Signer::new(world, clients);
    assert_eq!(signer.stock(clients, world), Ok(Count(1)));
    let operator = router(world, OPERATOR);
    let procedure = operator.remove_member(NodeId::new(5)).unwrap();
    let port = clients.port();
    let removal =
        clients.spawn(async move { run_procedure::<Mirror>(port, &operator, procedure).await });
    let mut deliveries = Vec::new();
    for _ in 0..30 {
        deliveries.push(signer.deliver(clients, 1));
        clients.pass(world, 100);
        for id in 1..=4 {
            if matches!(&world[id].stopped, Some(Err(why)) if why.0 == MEMBERS_CHANGED) {
                world.restart(id);
            }
        }
    }
    clients.finish(world, &removal).unwrap();
    world.kill(5);
    succeed(clients, world, &deliveries);
    assert_eq!(signer.stock(clients, world), Ok(Count(32)));
}
