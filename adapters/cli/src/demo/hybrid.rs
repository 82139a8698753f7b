//! `quorate demo --hybrid`: a group of four processes that tolerates a lying member, and has one.
//!
//! Two clients pass one lease to and fro by migrations, which PBFT orders. Others use leases that Raft orders. The demo
//! kills the leader again and again, also in the middle of migrations. The liar is the council's first primary, and leads
//! Raft in every fourth epoch. No two clients may hold the lease at once, every migration must happen exactly once, and the
//! fencing tokens must rise.

use super::clients::name;
use super::nodes::{GROUP, Nodes, Plan, Signer};
use super::relay::Relays;
use super::{conclude, own_name, say, wait_until, words};
use crate::arguments::Kind;
use crate::council::asking::{connect, decide};
use crate::output::report;
use quorate::lease::{self, Table, custody};
use quorate::time::Span;
use quorate_host::config::hybrid::Config;
use quorate_host::service::lease::{Answer, Query};
use quorate_std::ask;
use quorate_std::client::Client;
use std::path::Path;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

const COUNT: usize = 4;
/// The node that lies.
const LIAR: usize = 0;
/// How many packets it sends before it begins to lie.
const LIES_AFTER: u32 = 200;
/// The clients that pass the lease to and fro.
const HOLDERS: [&str; 2] = ["ann", "bob"];
/// The lease.
const BATON: &str = "baton";
/// How many migrations must happen after each kill.
const MIGRATIONS_BETWEEN: u64 = 3;
const PATIENCE: Duration = Duration::from_secs(30);
/// How long a killed node is down.
const DOWN: Duration = Duration::from_millis(300);
/// After this time the demo kills no more nodes.
const LONGEST: Duration = Duration::from_secs(40);

/// Runs the demo; the last line of standard output is the verdict.
pub(crate) fn run(kills: u32) -> ExitCode {
    conclude(play(kills))
}

fn start_nodes() -> Result<Nodes, String> {
    let plan = Plan {
        settings: "request_timeout_ms = 500\n".to_owned(),
        signers: HOLDERS.map(Signer::holder).into(),
        liar: Some((LIAR, LIES_AFTER)),
        ..Plan::new(Kind::Hybrid, COUNT)
    };
    Nodes::start(&own_name("hybrid"), plan, Relays::none(COUNT).map_err(words)?)
}

/// What each node says about its epoch.
fn epochs(nodes: &Nodes) -> String {
    let line = |(node, address): (usize, String)| {
        let said = ask::epoch(&address, GROUP, Duration::from_secs(1)).ok().flatten();
        format!("node {node} {}", said.as_deref().unwrap_or("does not answer"))
    };
    (1..).zip(nodes.addresses()).map(line).collect::<Vec<_>>().join("; ")
}

/// What the clients observed.
#[derive(Default)]
struct Observed {
    is_over: AtomicBool,
    /// How many clients use the lease at present.
    inside: AtomicU32,
    migrations: AtomicU64,
    /// How many commands Raft has answered.
    normal: AtomicU64,
    /// The fencing tokens, in the order in which they were used.
    tokens: Mutex<Vec<u64>>,
    wrong: Mutex<Option<String>>,
}

impl Observed {
    fn is_over(&self) -> bool {
        self.is_over.load(Ordering::SeqCst)
    }

    fn wrong(&self, what: String) {
        self.is_over.store(true, Ordering::SeqCst);
        let mut wrong = self.wrong.lock().unwrap_or_else(PoisonError::into_inner);
        wrong.get_or_insert(what);
    }
}

fn play(kills: u32) -> Result<(), String> {
    let start = Instant::now();
    let nodes = start_nodes()?;
    say(start, &format!("{COUNT} nodes run; node {} will lie", LIAR + 1));
    let seen = Arc::new(Observed::default());
    let config = Config::load(&nodes.client_file()).map_err(words)?;
    let config = config.ok_or("the group tolerates no liar")?;
    let mut threads = vec![normal_client(&nodes.addresses(), &seen)?];
    for (at, holder) in HOLDERS.into_iter().enumerate() {
        let key = nodes.key_file(holder);
        threads.push(holder_of(&config, &key, at, &nodes.addresses(), &seen)?);
    }
    let outcome = (1..=kills)
        .take_while(|_| start.elapsed() < LONGEST)
        .try_for_each(|kill| kill_leader(&nodes, kill, &seen, start));
    seen.is_over.store(true, Ordering::SeqCst);
    threads.into_iter().for_each(|it| drop(it.join()));
    if let Some(wrong) = seen.wrong.lock().unwrap_or_else(PoisonError::into_inner).take() {
        return Err(wrong);
    }
    outcome?;
    judge(&nodes, &seen, start).inspect(|()| nodes.end_well())
}

/// Kills the leader, unless that is the liar, and starts it again after the next migrations.
fn kill_leader(nodes: &Nodes, kill: u32, seen: &Observed, start: Instant) -> Result<(), String> {
    let has_moved = |from: u64| seen.is_over() || seen.migrations.load(Ordering::SeqCst) >= from;
    let mut leader = None;
    wait_until(
        || {
            leader = nodes.leader(GROUP, None).map(|it| it.0).filter(|it| *it != LIAR);
            leader.is_some() || seen.is_over()
        },
        "no correct node leads",
    )?;
    let Some(leader) = leader else { return Ok(()) };
    let (killed, before) = (Instant::now(), seen.migrations.load(Ordering::SeqCst));
    nodes.kill(leader)?;
    // Two of four nodes are faulty now, so the group may have to wait for this one.
    thread::sleep(DOWN);
    nodes.spawn(leader)?;
    let await_migrations = |count| {
        let moved = wait_until(|| has_moved(before + count), "the lease does not migrate any more");
        moved.map_err(|error| format!("{error}; {}", epochs(nodes)))
    };
    await_migrations(1)?;
    let took = killed.elapsed().as_millis();
    say(
        start,
        &format!("kill {kill}: node {} led; the lease has moved {took} ms later", leader + 1),
    );
    await_migrations(MIGRATIONS_BETWEEN)
}

/// Starts a client that uses leases of its own, which Raft orders.
fn normal_client(addresses: &[String], seen: &Arc<Observed>) -> Result<JoinHandle<()>, String> {
    let client = Client::<Table>::new(addresses, GROUP, Duration::from_secs(2));
    let (mut client, seen) = (client.map_err(|error| error.to_string())?, Arc::clone(seen));
    Ok(thread::spawn(move || {
        for round in 0_u64.. {
            if seen.is_over() {
                return;
            }
            let scope = name(&format!("own-{}", round % 100));
            let (holder, duration) = (name("carol"), Span::secs(600));
            let command = lease::Command::Acquire { scope, holder, duration };
            if client.command(command).is_ok() {
                seen.normal.fetch_add(1, Ordering::SeqCst);
            }
        }
    }))
}

/// Starts a client that waits for the lease, uses it for a moment, and passes it to the other client.
fn holder_of(
    config: &Config,
    key: &Path,
    at: usize,
    addresses: &[String],
    seen: &Arc<Observed>,
) -> Result<JoinHandle<()>, String> {
    let mut council =
        connect(&config.council, None, key, PATIENCE).map_err(|error| error.to_string())?;
    let nodes = Client::<Table>::new(addresses, GROUP, Duration::from_secs(2));
    let (mut nodes, seen) = (nodes.map_err(|error| error.to_string())?, Arc::clone(seen));
    let (me, other) = (name(HOLDERS[at]), name(HOLDERS[1 - at]));
    let (scope, duration) = (name(BATON), Span::secs(600));
    Ok(thread::spawn(move || {
        let mut is_first = at == 0;
        while !seen.is_over() {
            let found = nodes.query(Query::One { scope });
            let is_mine = matches!(found, Ok(Answer::Lease(Some(it))) if it.holder == me);
            if !is_mine && !is_first {
                thread::sleep(Duration::from_millis(20));
                continue;
            }
            is_first = false;
            let acquire = lease::Command::Acquire { scope, holder: me, duration };
            let token = match decide(&mut council, custody::Command::Lease(acquire)) {
                Ok(custody::Response::Lease(lease::Response::Granted { token, .. })) => token,
                // The read may come from before the last migration.
                Ok(custody::Response::Lease(lease::Response::Held { .. })) => continue,
                other => return seen.wrong(format!("{me:?} acquires the lease: {other:?}")),
            };
            if seen.inside.fetch_add(1, Ordering::SeqCst) > 0 {
                seen.wrong(format!("two clients hold the lease; the second has token {token}"));
            }
            let mut tokens = seen.tokens.lock().unwrap_or_else(PoisonError::into_inner);
            tokens.push(token.index().number());
            drop(tokens);
            thread::sleep(Duration::from_millis(30));
            // It stops using the lease before it signs the migration.
            seen.inside.fetch_sub(1, Ordering::SeqCst);
            match decide(
                &mut council,
                custody::Command::MigrateHeld { scope, token, to: other, duration },
            ) {
                Ok(custody::Response::Migrated { .. }) => {
                    seen.migrations.fetch_add(1, Ordering::SeqCst);
                }
                other => return seen.wrong(format!("{me:?} passes the lease on: {other:?}")),
            }
        }
    }))
}

fn judge(nodes: &Nodes, seen: &Observed, start: Instant) -> Result<(), String> {
    let tokens = seen.tokens.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let migrations = seen.migrations.load(Ordering::SeqCst);
    let client = Client::<Table>::new(&nodes.addresses(), GROUP, PATIENCE);
    let mut client = client.map_err(|error| error.to_string())?;
    let found = client.query(Query::One { scope: name(BATON) });
    let last = match found.map_err(|error| error.to_string())? {
        Answer::Lease(Some(lease)) => lease.token.index().number(),
        other => return Err(format!("the lease is lost: {other:?}")),
    };
    let accusers = (0..COUNT).filter(|it| nodes.log(*it).contains("is proved to lie")).count();
    let rows = [
        ("migrations", migrations.to_string()),
        ("times that a client used the lease", tokens.len().to_string()),
        ("commands that Raft has answered", seen.normal.load(Ordering::SeqCst).to_string()),
        ("nodes that have proved the lie", accusers.to_string()),
        ("time", format!("{:.1} s", start.elapsed().as_secs_f64())),
    ];
    for (name, value) in rows {
        report!("{name:<36} {value:>10}");
    }
    if !tokens.is_sorted_by(|one, next| one < next) || tokens.last().is_some_and(|it| *it > last) {
        return Err(format!("the fencing tokens do not rise: {tokens:?}, then {last}"));
    }
    // Each use of the lease ends with a migration, except perhaps the last.
    let uses = tokens.len() as u64;
    if migrations == 0 || !(migrations..=migrations + 1).contains(&uses) {
        return Err(format!("{migrations} migrations, but the lease was used {uses} times"));
    }
    Ok(())
}
