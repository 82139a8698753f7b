//! The client machine against whole nodes, in simulated time.

mod balancer;
mod pool;
mod questions;
mod signed;

use quorate::Position;
use quorate::id::GroupId;
use quorate_host::__private::client::{Accepts, Sessions, Setup};
use quorate_host::client::group::{WITHIN, response};
use quorate_host::client::session::{Failure, Work};
use quorate_host::service::application::{Application, Class, Command, Hosted};
use quorate_kit::Plan;
use quorate_kit::shop::{self, Shop, Summary};
use quorate_kit::simulated::{Clients, Task, World, programs};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// The shop as the clients of these tests know it. Its types have the same encodings.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Mirror;

/// The response on which a client panics.
const FATAL: i64 = 1_000_013;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "i64", into = "i64")]
struct Count(i64);

impl From<i64> for Count {
    fn from(count: i64) -> Self {
        if count == FATAL {
            // Without a message.
            std::panic::resume_unwind(Box::new(()));
        }
        Self(count)
    }
}

impl From<Count> for i64 {
    fn from(count: Count) -> Self {
        count.0
    }
}

/// A test can count how many exist.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
struct Query {
    text: Option<String>,
    #[serde(skip)]
    _counted: Arc<()>,
}

impl Application for Mirror {
    type Command = shop::Command;
    type Response = Count;
    type Query = Query;
    type Answer = Summary;

    const KIND: &'static str = Shop::KIND;

    fn apply(&mut self, _: Position, _: &shop::Command) -> Count {
        unreachable!("no node runs it")
    }

    fn answer(&self, _: &Query) -> Summary {
        unreachable!("no node runs it")
    }

    fn class(command: &shop::Command) -> Class {
        Shop::class(command)
    }
}

type Outcome = Result<Count, Failure>;

fn shops(plan: impl Into<Plan>) -> World {
    World::new(plan).with_program(programs::shop).founded()
}

#[derive(Clone)]
struct Handle(Rc<Sessions<Hosted<Mirror>>>);

impl Handle {
    fn new(clients: &Clients, nodes: &[String], group: GroupId) -> Self {
        Self(Rc::new(Sessions::new(&clients.port(), Setup::new(nodes, group, WITHIN)).unwrap()))
    }

    async fn send(self, command: shop::Command, within: Option<Duration>) -> Outcome {
        let work = Work::Command(Command::Own(command));
        response::<Mirror>(self.0.ask(work, Accepts::Quorum, within).await?.0.response()?)
    }

    async fn read(self, query: Query) -> Result<Summary, Failure> {
        self.0.ask(Work::Query(query), Accepts::Quorum, None).await?.0.answer()
    }

    /// Begins one order for each number.
    fn order(&self, clients: &mut Clients, numbers: Range<u64>) -> Vec<Task<Outcome>> {
        let order = |it| self.clone().send(shop::Command::Order(it, String::new()), None);
        numbers.map(|it| clients.spawn(order(it))).collect()
    }

    /// The numbers of the orders that the group has, sorted.
    fn orders(&self, clients: &mut Clients, world: &mut World) -> Vec<u64> {
        let mut all = clients.run(world, self.clone().read(Query::default())).unwrap().orders;
        all.sort_unstable();
        all
    }
}

/// Waits until all have succeeded, and checks that no two of them have the same response.
#[track_caller]
fn succeed(clients: &mut Clients, world: &mut World, tasks: &[Task<Outcome>]) {
    let mut counts = Vec::from_iter(tasks.iter().map(|it| clients.finish(world, it).unwrap().0));
    counts.sort_unstable();
    counts.dedup();
    assert_eq!(counts.len(), tasks.len());
}
