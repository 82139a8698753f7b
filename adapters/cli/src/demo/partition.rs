//! `quorate demo --partition`: five processes whose network falls apart into two sides, and then into three.
//!
//! Clients on every side go on changing a counter, a set and texts. Clients that want leases get them only on a side with a
//! quorum. When the network is whole again, the group merges the changes while clients write without a pause. Each
//! acknowledged change must be at every node exactly once.
//! No two clients may have held a lease at the same time, and the fencing tokens must rise.

use super::caller::Caller;
use super::clients::{CLIENTS, Clients, PATIENCE, kept_leases};
use super::ledger::Ledger;
use super::nodes::{GROUP, Nodes, Plan};
use super::relay::Relays;
use super::writers::{Record, SHARED, Writers, Written, name};
use super::{
    COUNT, await_agreement, await_leader, conclude, judge, own_name, say, wait_until, words,
};
use crate::arguments::Runtime;
use crate::output::report;
use crate::threads::at_once;
use quorate::lease::{Name, Table};
use quorate::time::Span;
use quorate_host::service::data::{Answer, Beside, Entry, Query};
use quorate_host::service::either::Extended;
use quorate_host::wire::diagnostics;
use quorate_std::ask;
use quorate_std::client::Client;
use std::fmt;
use std::process::ExitCode;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

/// How many changes each side must acknowledge before the network changes again.
const CHANGES: u64 = 12;
/// How many requests for leases a side with a quorum must answer before the network changes again.
const LEASES: u64 = 50;

/// Runs the demo; the last line of standard output is the verdict.
pub(crate) fn run(runtime: Runtime) -> ExitCode {
    conclude(play(runtime))
}

/// Nodes that reach each other, and clients that reach only these nodes.
struct Side {
    nodes: Vec<usize>,
    addresses: Vec<String>,
    leases: Clients,
    writers: Writers,
}

struct Demo {
    start: Instant,
    nodes: Nodes,
    relays: Arc<Relays>,
    record: Record,
    /// The present sides.
    sides: Vec<Side>,
    /// The former ones, whose clients end.
    former: Vec<Side>,
}

fn play(runtime: Runtime) -> Result<(), String> {
    let start = Instant::now();
    let relays = Relays::open(COUNT, |_, _| true).map_err(words)?;
    let nodes = Nodes::start(&own_name("partition"), Plan::raft(COUNT, runtime), relays.clone())?;
    let (leader, _) = await_leader(&nodes, None)?;
    say(start, &format!("{COUNT} nodes run; node {} leads", leader + 1));
    let (sides, former) = (Vec::new(), Vec::new());
    let mut demo = Demo { start, nodes, relays, record: Record::default(), sides, former };
    // The leader is on a side without a quorum, so the other side must elect a new one.
    let side = |places: &[usize]| {
        let mut nodes: Vec<_> = places.iter().map(|it| (leader + it) % COUNT).collect();
        nodes.sort_unstable();
        nodes
    };
    let whole = [side(&[0, 1, 2, 3, 4])];
    demo.divide(&whole)?;
    demo.show()?;
    say(start, "the network falls apart into two sides; clients reach only their own side");
    demo.divide(&[side(&[2, 3, 4]), side(&[0, 1])])?;
    demo.show()?;
    say(start, "the network falls apart into three sides; none of them has a quorum");
    demo.divide(&[side(&[1, 2]), side(&[0, 3]), side(&[4])])?;
    demo.show()?;
    say(start, "the network is whole again");
    demo.divide(&whole)?;
    demo.finish()
}

impl Demo {
    fn written(&self) -> Written {
        self.record.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Divides the network, gives each side new clients, and waits until they have got enough answers.
    fn divide(&mut self, sides: &[Vec<usize>]) -> Result<(), String> {
        let (before, began) = (self.written(), Instant::now());
        self.relays.divide(sides);
        let all = self.nodes.addresses();
        let first = self.sides.len() + self.former.len();
        let former = std::mem::take(&mut self.sides);
        let merges = former.len() > 1 && sides.len() == 1;
        for (number, nodes) in (first..).zip(sides) {
            let addresses: Vec<_> = nodes.iter().map(|node| all[*node].clone()).collect();
            let leases = Clients::start(self.start, &addresses, number * CLIENTS);
            let writers = Writers::start(number, &addresses, &self.record, !merges);
            self.sides.push(Side { nodes: nodes.clone(), addresses, leases, writers });
        }
        // These clients have seen the network change.
        former.iter().for_each(Side::end);
        self.former.extend(former);
        if merges && let [side] = &self.sides[..] {
            side.await_merge(&before)?;
            let took = began.elapsed().as_millis();
            let meanwhile = side.writers.acknowledged();
            side.writers.slow_down();
            say(
                self.start,
                &format!(
                    "the group has merged all changes after {took} ms; clients made {meanwhile} more meanwhile, without a pause"
                ),
            );
        }
        self.sides.iter().try_for_each(Side::await_answers)
    }

    /// Shows what each side has.
    fn show(&self) -> Result<(), String> {
        self.sides.iter().try_for_each(|side| {
            let entry = side.read_shared()?;
            let (nodes, leases) = (side.to_string(), side.leases.answered());
            let (count, elements) = (entry.count, entry.elements.len());
            let data = format!("{nodes}: the counter is {count}, the set has {elements} elements");
            if side.has_quorum() {
                say(self.start, &format!("  {data}; {leases} requests for leases answered"));
                return Ok(());
            }
            if leases > 0 {
                return Err(format!(
                    "{nodes}: {leases} requests for leases answered without a quorum"
                ));
            }
            say(self.start, &format!("  {data}; no lease granted"));
            if let (Some(node), Some(Some(line))) = (side.nodes.first(), side.degraded().first()) {
                say(self.start, &format!("    node {} {line}", node + 1));
            }
            Ok(())
        })
    }

    /// Stops the clients, and checks what they have seen, and what every node has.
    fn finish(mut self) -> Result<(), String> {
        let mut ledger = Ledger::default();
        for side in self.sides.drain(..).chain(self.former.drain(..)) {
            side.writers.stop();
            ledger.add(side.leases.stop());
        }
        let (addresses, written) = (self.nodes.addresses(), &self.written());
        await_all(&addresses, false, written)?;
        await_agreement(&self.nodes)?;
        let leases = kept_leases(&mut Caller::normal(&addresses, GROUP, PATIENCE)?)?;
        say(
            self.start,
            "the clients have stopped; now each node is cut off from the others and asked alone",
        );
        self.relays.divide(&(0..COUNT).map(|node| vec![node]).collect::<Vec<_>>());
        let checks = at_once(addresses.len(), |at| await_all(&addresses[at..=at], true, written));
        for (node, check) in (1..).zip(checks) {
            let check = check.unwrap_or_else(|| Err("the check has panicked".to_owned()));
            check.map_err(|wrong| format!("node {node}: {wrong}"))?;
        }
        say(self.start, "every node has each acknowledged change exactly once");
        let rows = [
            ("sum of the acknowledged additions", written.sum.to_string()),
            ("acknowledged elements", written.elements.len().to_string()),
            ("changes without a known outcome", written.unsure().to_string()),
            ("leases granted", (ledger.held.len() + ledger.kept.len()).to_string()),
            ("time", format!("{:.1} s", self.start.elapsed().as_secs_f64())),
        ];
        for (name, value) in rows {
            report!("{name:<44} {value:>10}");
        }
        judge(&ledger, &leases)?;
        self.nodes.end_well();
        Ok(())
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers: Vec<_> = self.nodes.iter().map(|node| (node + 1).to_string()).collect();
        write!(f, "node{} {}", if numbers.len() == 1 { "" } else { "s" }, numbers.join(", "))
    }
}

impl Side {
    const fn has_quorum(&self) -> bool {
        self.nodes.len() > COUNT / 2
    }

    fn end(&self) {
        self.leases.end();
        self.writers.end();
    }

    /// What each node says about its work without a quorum. None of a node that has one.
    fn degraded(&self) -> Vec<Option<String>> {
        let ask = |address: &String| {
            ask::answer(address, GROUP, Duration::from_secs(1), diagnostics::DEGRADED)
                .ok()
                .flatten()
        };
        self.addresses.iter().map(ask).collect()
    }

    fn await_answers(&self) -> Result<(), String> {
        wait_until(|| self.writers.acknowledged() >= CHANGES, "a side takes too few changes")?;
        if self.has_quorum() {
            return wait_until(|| self.leases.answered() >= LEASES, "clients get too few leases");
        }
        let is_degraded = || self.degraded().iter().all(Option::is_some);
        wait_until(is_degraded, "a node does not notice that it has no quorum")
    }

    /// What the side's nodes have. An election may be under way, so this asks until there is an answer.
    fn read_shared(&self) -> Result<Entry, String> {
        let mut found = None;
        let has_answer = || {
            found = read(&self.addresses, name(SHARED)).ok();
            found.is_some()
        };
        wait_until(has_answer, "no node answers a read")?;
        Ok(found.map_or_else(Entry::default, |(entry, _)| entry))
    }

    /// Waits until the group has everything that was acknowledged before.
    fn await_merge(&self, before: &Written) -> Result<(), String> {
        let mut lacks = 0;
        let has_all = || {
            // An answer without a quorum does not count.
            let found = read(&self.addresses, name(SHARED)).ok().filter(|it| it.1.is_none());
            let found = found.unwrap_or_default().0.elements;
            lacks = before.elements.iter().filter(|it| !found.contains(it)).count();
            lacks == 0
        };
        let outcome = wait_until(has_all, "the group does not merge the changes");
        outcome.map_err(|error| format!("{error}; it lacks {lacks} acknowledged elements"))
    }
}

/// What a name has, as the nodes at these addresses know it, and how old that is if they have no quorum.
fn read(addresses: &[String], name: Name) -> Result<(Entry, Option<Span>), String> {
    let client = Client::<Beside<Table>>::new(addresses, GROUP, PATIENCE);
    let mut client = client.map_err(|error| error.to_string())?;
    match client.query_anyway(Extended::Second(Query::One { name })) {
        Ok((Extended::Second(Answer::Entry(entry)), age)) => Ok((entry, age)),
        Ok(_) => Err("the answer to a read is of another kind".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// Waits until the nodes at these addresses have each acknowledged change exactly once. `alone` says that they have no quorum.
fn await_all(addresses: &[String], alone: bool, written: &Written) -> Result<(), String> {
    let read = |name| {
        let (entry, age) = read(addresses, name)?;
        let is_expected = age.is_some() == alone;
        if is_expected { Ok(entry) } else { Err("no answer of the expected age".to_owned()) }
    };
    let check = || {
        let wrong = written.wrong_in(&read(name(SHARED))?);
        wrong.map_or(Ok(()), Err)?;
        written.texts.keys().try_for_each(|name| {
            let wrong = written.wrong_text(*name, &read(*name)?);
            wrong.map_or(Ok(()), Err)
        })
    };
    let mut outcome = Ok(());
    let is_right = || {
        outcome = check();
        outcome.is_ok()
    };
    let waited = wait_until(is_right, "a change is missing or was made twice");
    waited.map_err(|error| format!("{error}: {}", outcome.err().unwrap_or_default()))
}
