//! Questions to one node, on a connection of their own.

use quorate::id::NodeId;
use quorate_host::__private::client::Asker;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Reply, ReplyBody, Welcome};
use quorate_kit::Kind::Raft;
use quorate_kit::simulated::{Clients, Elsewhere, GROUP, World, address};
use std::rc::Rc;
use std::time::Duration;

const WITHIN: Duration = Duration::from_secs(1);

#[test]
fn a_node_that_sends_more_than_it_is_asked_is_not_read_until_that_is_used_up() {
    let world = &mut World::of(Raft, [], Elsewhere::Answers);
    let clients = &mut Clients::new(world, 0);
    let asker = Asker::new(clients.port());
    let steps = asker.steps(WITHIN).unwrap();
    let connecting = clients.spawn(async move { asker.connect(&address(1), GROUP, steps).await });
    clients.settle(world);
    let node = clients.dialed.pop().unwrap();
    node.send(Kind::Hello, GROUP, &Welcome::Here { node: NodeId::new(1) });
    let connection = Rc::new(clients.finish(world, &connecting).unwrap());
    let reply = Reply::<(), ()> { number: 1, body: ReplyBody::Unknown };
    for _ in 0..3 {
        (0..10).for_each(|_| node.send(Kind::Reply, GROUP, &reply));
        let connection = Rc::clone(&connection);
        let asking = async move { connection.ask::<()>(Ok(Vec::new()), WITHIN).await };
        assert_eq!(clients.run(world, asking), Ok(ReplyBody::Unknown));
    }
    assert!(node.unread() > 0);
    drop(connection);
    clients.settle(world);
    assert!(node.is_closed() && clients.is_empty());
}
