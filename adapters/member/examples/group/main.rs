//! Five processes with Raft, PBFT and changes without a quorum, over TLS and with real files:
//! `cargo run -p quorate-member --all-features --example group`.
//!
//! This file is the story. `node.rs` is what each process runs, on threads if its id is odd and on tokio otherwise.

#[path = "../support/certificates.rs"]
mod certificates;
#[path = "../../../../examples/tour/src/museum.rs"]
mod museum;
mod node;
#[path = "../support/ports.rs"]
mod ports;
#[path = "../support/process.rs"]
mod process;
mod setup;

use museum::{Command, Museum, Response};
use process::Process;
use quorate::lease::{self, Name, custody};
use quorate::member::Keys;
use quorate::member::client::{Outcome, Refusal, Request};
use quorate::{id::NodeId, time::Span};
use quorate_member::Client;
use setup::{ANN, BOB, Setup};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    if let [role, folder, id, beginning] = &arguments[..]
        && role == "node"
    {
        return node::run(&Setup::at(folder.into()), id.parse()?, beginning);
    }
    let folder = tempfile::tempdir()?;
    let mut group = Group {
        setup: Setup::create(folder.path())?,
        nodes: BTreeMap::new(),
        began: Instant::now(),
    };
    (1..=5).try_for_each(|id| group.start(id, "found"))?;
    // A group begins with the rules of the last release. It takes the newest ones, which a replacement needs, once all have agreed.
    group.wait_until_all("upgraded", "true")?;
    let leader = group.leader()?;
    group.say("five processes found a group: 1, 3 and 5 on threads, 2 and 4 on tokio");

    let anns = group.setup.client(ANN)?;
    let bobs = group.setup.client(BOB)?;
    let lease::Response::Granted { token, .. } = lease(anns.propose(acquire("ann")?).wait()?)?
    else {
        return Err("ann did not get a free lease".into());
    };
    group.say(format!("Raft gives ann the lease `door`, with the fencing token {token}"));

    group.nodes.remove(&leader);
    group.say(format!("node {leader}, the leader, is killed"));
    check_held(&bobs, "bob", "ann")?;
    group.say(format!("node {} leads, and refuses bob: ann still holds `door`", group.leader()?));
    group.start(leader, "open")?;
    group.say(format!("node {leader} starts again from its files"));

    let migrate = custody::Command::MigrateHeld {
        scope: Name::new("door")?,
        token,
        to: Name::new("bob")?,
        duration: DURATION,
    };
    let response = anns.propose_critical(Command::Lease(migrate)).wait()?;
    let Response::Lease(custody::Response::Migrated { token, .. }) = response else {
        return Err(format!("the lease did not migrate: {response:?}").into());
    };
    let claim = lease(bobs.propose_critical(acquire("bob")?).wait()?)?;
    check(matches!(claim, lease::Response::Granted { token: his, .. } if his == token), claim)?;
    group.say(format!("ann signs `door` over to bob, and PBFT gives him the token {token}"));

    split_and_merge(&group)?;
    replace(&mut group)?;
    check_held(&anns, "ann", "bob")?;
    group.say("ann is refused: bob still holds `door`");
    println!("group: ok");
    Ok(())
}

fn split_and_merge(group: &Group) -> Result {
    for (id, process) in &group.nodes {
        process.line.ask(if *id <= 2 { "cut 3 4 5" } else { "cut 1 2" })?;
    }
    group.wait_until_all("degraded", "true")?;
    group.say("the network splits into two and three members, and a quorum has four");
    for near in [1, 2, 5] {
        let gate = group.setup.client_near(near)?;
        let outcome = gate.ask(Request::Anyway(Command::Visit { entrance: 0 })).wait()?;
        check(outcome == Outcome::Unmerged(Response::Counted), outcome)?;
        let outcome = gate.ask(Request::Anyway(acquire("ann")?)).wait()?;
        check(outcome == Outcome::Refused(Refusal::NoQuorum), outcome)?;
        group.say(format!("node {near} counts a visitor without a quorum, and refuses a lease"));
    }
    group.nodes.values().try_for_each(|it| it.line.ask("cut").map(drop))?;
    group.wait_until_all("visitors", "3")?;
    group.say("the network heals, and the group merges both sides: 3 visitors");
    Ok(())
}

fn replace(group: &mut Group) -> Result {
    group.nodes.remove(&3);
    std::fs::remove_dir_all(group.setup.data(3))?;
    group.say("node 3 loses its disk");
    group.start(6, "join")?;
    let replace = Request::Replace {
        old: NodeId::new(3),
        new: NodeId::new(6),
        key: group.setup.keys("node-6")?.public(),
    };
    let outcome = group.setup.operator()?.ask(replace).wait()?;
    check(outcome == Outcome::Changed, outcome)?;
    group.wait_until_all("voters", "[1, 2, 4, 5, 6]")?;
    group.wait_until_all("visitors", "3")?;
    group.say("the operator replaces it by node 6, which fetches the state: 3 visitors there too");
    group.nodes.remove(&1);
    group.say("node 1 is killed, so the group needs the vote of node 6");
    Ok(())
}

const DURATION: Span = Span::secs(600);

fn acquire(holder: &str) -> Result<Command> {
    let command = lease::Command::Acquire {
        scope: Name::new("door")?,
        holder: Name::new(holder)?,
        duration: DURATION,
    };
    Ok(Command::Lease(custody::Command::Lease(command)))
}

fn lease(response: Response) -> Result<lease::Response> {
    match response {
        Response::Lease(custody::Response::Lease(it)) => Ok(it),
        other => Err(format!("the group has answered {other:?}").into()),
    }
}

fn check_held(client: &Client<Museum>, asker: &str, by: &str) -> Result {
    let response = lease(client.propose(acquire(asker)?).wait()?)?;
    let by = Name::new(by)?;
    check(matches!(response, lease::Response::Held { holder, .. } if holder == by), response)
}

fn check(holds: bool, what: impl std::fmt::Debug) -> Result {
    if holds { Ok(()) } else { Err(format!("the group has answered {what:?}").into()) }
}

struct Group {
    nodes: BTreeMap<u64, Process>,
    setup: Setup,
    began: Instant,
}

impl Group {
    fn start(&mut self, id: u64, beginning: &str) -> Result {
        let folder =
            self.setup.folder.to_str().ok_or("the temporary folder has no name in UTF-8")?;
        self.nodes.insert(id, Process::start(&[folder, &id.to_string(), beginning])?);
        Ok(())
    }

    fn say(&self, what: impl std::fmt::Display) {
        println!("{:>6} ms  {what}", self.began.elapsed().as_millis());
    }

    /// Asks all processes until `result` finds one in their answers.
    fn wait_for<T>(&self, question: &str, result: impl Fn(&[String]) -> Option<T>) -> Result<T> {
        let began = Instant::now();
        loop {
            let answers = self.nodes.values().map(|it| it.line.ask(question));
            let answers = answers.collect::<std::io::Result<Vec<_>>>()?;
            match result(&answers) {
                Some(it) => return Ok(it),
                None if began.elapsed() > Duration::from_secs(60) => {
                    return Err(format!(
                        "after 60 s, the nodes answer `{question}` with {answers:?}"
                    )
                    .into());
                }
                None => std::thread::sleep(Duration::from_millis(20)),
            }
        }
    }

    fn wait_until_all(&self, question: &str, wanted: &str) -> Result {
        self.wait_for(question, |all| all.iter().all(|it| it == wanted).then_some(()))
    }

    fn leader(&self) -> Result<u64> {
        self.wait_for("leader", |all| {
            let first = all.first().filter(|first| all.iter().all(|it| it == *first))?;
            first.parse().ok().filter(|it| self.nodes.contains_key(it))
        })
    }
}
