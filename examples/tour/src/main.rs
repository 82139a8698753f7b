//! Five members with Raft, PBFT and changes without a quorum: `cargo run -p quorate-tour`.
//!
//! This file is the story, and `host.rs` is the event loop. The time is simulated, so every run prints the same.

mod host;
mod keys;
mod museum;

use host::Host;
use keys::Ed25519;
use museum::{Command, Museum, Response};
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::lease::{self, Name, custody};
use quorate::member::client::{Outcome, Refusal, Request};
use quorate::member::{Client, Config, Input, Keys, Node, Start};
use quorate::{crdt::Document, group::OPERATOR, rng::Rng, rules::RulesNumber, time::Span};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;
type User = Client<Museum, Ed25519>;

const ANN: ClientId = ClientId::new(101);
const BOB: ClientId = ClientId::new(102);

fn main() -> Result {
    let (scope, ann, bob) = (Name::new("door")?, Name::new("ann")?, Name::new("bob")?);
    let duration = Span::secs(600);
    let acquire = |holder| {
        Command::Lease(custody::Command::Lease(lease::Command::Acquire { scope, holder, duration }))
    };
    let mut tour = Tour::found([(ANN, ann), (BOB, bob)])?;
    let (anns, bobs) = (&mut tour.user(ANN)?, &mut tour.user(BOB)?);
    tour.say("five members found a group; one of them may fail or lie");

    let lease::Response::Granted { token, .. } = tour.lease(anns, Request::Normal(acquire(ann)))?
    else {
        return Err("ann did not get a free lease".into());
    };
    tour.say(format!("Raft gives ann the lease `door`, with the fencing token {token}"));

    let leader = tour.leader()?;
    tour.host.members.remove(&leader);
    tour.say(format!("node {leader}, the leader, dies"));
    tour.check_held(bobs, acquire(bob), ann)?;
    tour.say(format!("node {} leads, and refuses bob: ann still holds `door`", tour.leader()?));
    tour.start(leader)?;
    tour.wait_until(|it| it.members.values().all(|it| it.leader().is_some()))?;
    tour.say(format!("node {leader} restarts from its files"));

    let primary = tour.primary()?;
    tour.host.cut_off.insert(primary);
    tour.say(format!(
        "node {primary}, the primary of PBFT, falls silent; ann signs `door` over to bob"
    ));
    let migrate = Command::Lease(custody::Command::MigrateHeld { scope, token, to: bob, duration });
    let Outcome::Done(Response::Lease(custody::Response::Migrated { token, .. })) =
        tour.host.ask(anns, Request::Critical(migrate))?
    else {
        return Err("the lease did not migrate".into());
    };
    let claim = tour.lease(bobs, Request::Critical(acquire(bob)))?;
    check(matches!(claim, lease::Response::Granted { token: his, .. } if his == token), claim)?;
    tour.say(format!(
        "node {} is the next primary; bob holds `door`, with the token {token}",
        tour.primary()?
    ));

    tour.host.cut_off = [1, 2].map(NodeId::new).into();
    tour.say("the network splits into two and three members, and a quorum has four");
    tour.wait_until(|it| it.members.values().all(|it| it.is_degraded()))?;
    for near in [1, 2, 5] {
        let config = tour.config.clone().with_contacts([node(near)]);
        let gate = &mut Client::new(&config, tour.rng.draw())?;
        let outcome = tour.host.ask(gate, Request::Anyway(Command::Visit { entrance: 0 }))?;
        check(outcome == Outcome::Unmerged(Response::Counted), outcome)?;
        tour.say(format!("node {near} counts a visitor without a quorum"));
    }
    let outcome = tour.host.ask(anns, Request::Anyway(acquire(ann)))?;
    check(outcome == Outcome::Refused(Refusal::NoQuorum), outcome)?;
    tour.say("ann asks for a lease, and is refused: that needs a quorum");
    let all_count_three =
        |it: &Host| it.members.values().all(|it| it.state().visitors.count(&0) == 3);
    tour.host.cut_off.clear();
    tour.wait_until(all_count_three)?;
    tour.say("the network heals, and the group merges both sides: 3 visitors");

    (1..=5).try_for_each(|id| tour.start(NodeId::new(id)))?;
    tour.say("all members restart");
    tour.check_held(anns, acquire(ann), bob)?;
    tour.say("ann is refused: bob still holds `door`");

    let (sixth, operator) = (NodeId::new(6), &mut tour.user(OPERATOR)?);
    tour.start(sixth)?;
    let outcome = tour.host.ask(operator, Request::Add(sixth, Ed25519::of(6).public()))?;
    check(outcome == Outcome::Changed, outcome)?;
    tour.wait_until(|it| {
        all_count_three(it) && it.members.values().all(|it| it.voters().count() == 6)
    })?;
    tour.say("the operator adds node 6, which fetches the log: 3 visitors there too");
    tour.host.members.remove(&NodeId::new(1));
    tour.check_held(anns, acquire(ann), bob)?;
    tour.say("node 1 dies, and the group goes on with the vote of node 6");

    println!("tour: ok");
    Ok(())
}

fn check(holds: bool, what: impl std::fmt::Debug) -> Result {
    if holds { Ok(()) } else { Err(format!("the group has answered {what:?}").into()) }
}

fn node(id: u64) -> Node {
    Node::new(NodeId::new(id)).with_key(Ed25519::of(id).public())
}

/// The group, and what its members start with.
struct Tour {
    host: Host,
    config: Config,
    first_state: Museum,
    /// A real host takes its random numbers from the operating system.
    rng: Rng,
}

impl Tour {
    fn found(holders: [(ClientId, Name); 2]) -> Result<Self> {
        let key = |id: ClientId| Ed25519::of(id.number()).public();
        let mut config = Config::new(GroupId::new(1), (1..=5).map(node))
            .with_explicit_founding()
            .with_operator(key(OPERATOR));
        let mut leases = custody::Config::new(lease::Config::default());
        for (client, holder) in holders {
            config = config.with_client(client, key(client));
            leases = leases.with_holder(client, holder)?;
        }
        let rules = RulesNumber::new(7).ok_or("the library is too old")?;
        let leases = lease::Custody::with_rules(leases, Default::default(), rules);
        let first_state = Museum { leases, visitors: Document::with_rules(rules) };
        let mut tour = Self { host: Host::default(), config, first_state, rng: Rng::new(1) };
        (1..=5).try_for_each(|id| tour.start(NodeId::new(id)))?;
        // Once in the life of the group. Without this act, empty files found nothing.
        tour.host.step(NodeId::new(1), Input::Found)?;
        tour.wait_until(|it| it.members.values().all(|it| it.leader().is_some()))?;
        Ok(tour)
    }

    fn start(&mut self, node: NodeId) -> Result {
        let start = Start::new(&self.config, node, self.first_state.clone(), self.rng.draw());
        self.host.start(node, start.with_keys(Ed25519::of(node.number())))
    }

    fn user(&mut self, id: ClientId) -> Result<User> {
        Ok(Client::new(&self.config, self.rng.draw())?.with_keys(id, Ed25519::of(id.number()))?)
    }

    fn say(&self, what: impl std::fmt::Display) {
        println!("{:>6} ms  {what}", self.host.millis);
    }

    fn leader(&self) -> Result<NodeId> {
        Ok(*self
            .host
            .members
            .iter()
            .find(|(id, it)| it.leader() == Some(**id))
            .ok_or("no leader")?
            .0)
    }

    fn primary(&self) -> Result<NodeId> {
        let mut reached = self.host.members.iter().filter(|it| !self.host.cut_off.contains(it.0));
        Ok(reached.find_map(|it| it.1.primary()).ok_or("no primary")?)
    }

    fn wait_until(&mut self, holds: impl Fn(&Host) -> bool) -> Result {
        let end = self.host.millis + 30_000;
        while !holds(&self.host) {
            check(self.host.millis < end, "nothing for 30 s")?;
            self.host.tick()?;
        }
        Ok(())
    }

    fn lease(&mut self, user: &mut User, request: Request<Command>) -> Result<lease::Response> {
        match self.host.ask(user, request)? {
            Outcome::Done(Response::Lease(custody::Response::Lease(it))) => Ok(it),
            other => Err(format!("the group has answered {other:?}").into()),
        }
    }

    fn check_held(&mut self, user: &mut User, acquire: Command, by: Name) -> Result {
        let response = self.lease(user, Request::Normal(acquire))?;
        check(matches!(response, lease::Response::Held { holder, .. } if holder == by), response)
    }
}
