//! `quorate demo --bft --clients N`: how many requests a second a Byzantine group of four processes answers, beside the number
//! that this machine could answer if each request and each answer had a signature of its own, and these were all its work.

use super::byzantine::start_members;
use super::conclude;
use super::nodes::Signer;
use crate::output::report;
use crate::threads::at_once;
use quorate::id::ClientId;
use quorate::lease::{Command, Name, Response, Table, Token};
use quorate::time::Span;
use quorate_host::config::council::Config;
use quorate_host::signing::{Keys, Request, Verifier};
use quorate_tokio::council::Client;
use std::num::NonZero;
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};
use tokio::runtime::Builder;
use tokio::task::JoinSet;

/// The load and the bare signatures take short turns, because the speed of a shared machine changes.
const TURNS: u32 = 16;
/// How long clients send requests in each turn before the measurement begins, and how long it takes.
const WARM_UP: Duration = Duration::from_millis(100);
const MEASURED: Duration = Duration::from_millis(500);
/// How long a client waits for an answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// A member takes no more connections of clients.
const SEPARATE: usize = 256;
/// How many requests a member checks together, when enough are waiting.
const BATCH: usize = 64;
/// How many signatures each processor makes and checks in a turn, to measure that.
const SIGNATURES: usize = 4_096;

/// Signatures of one request, when a position has so many requests that its votes hardly count: the client signs it, and each of
/// the four members signs an answer.
const SIGNED: u32 = 5;
/// Each member checks the request, and the client checks two answers.
const CHECKED: u32 = 6;

/// Runs the measurement; the last line of standard output is the verdict.
pub(crate) fn run(clients: u32) -> ExitCode {
    conclude(measure(clients))
}

/// How the clients run.
struct Way {
    /// Whether they share their connections.
    shares: bool,
    /// Whether their runtime has a thread for each processor, or only one. On one thread more requests are sent together.
    has_pool: bool,
}

const WAYS: [Way; 3] = [
    Way { shares: true, has_pool: false },
    Way { shares: true, has_pool: true },
    Way { shares: false, has_pool: true },
];

/// What was measured in one way.
#[derive(Default)]
struct Figures {
    /// How long each answer took, the shortest first.
    times: Vec<Duration>,
    clients: usize,
    /// Requests a second, if signatures were all the work.
    allowed: f64,
}

impl Figures {
    fn rate(&self) -> f64 {
        self.times.len() as f64 / (TURNS * MEASURED).as_secs_f64()
    }

    fn percentile(&self, part: usize) -> String {
        let time = self.times.get(self.times.len() * part / 100).copied().unwrap_or_default();
        format!("{:.1} ms", time.as_secs_f64() * 1_000.0)
    }
}

fn measure(clients: u32) -> Result<(), String> {
    // All clients have the same key.
    let signers = (0..clients).map(|_| Signer::numbered(0)).collect();
    let members = start_members("requests", signers, None)?;
    let (config, key) = (members.council()?, members.key_file(&Signer::numbered(0).key));
    let all = WAYS.iter().map(|way| load(&config, &key, way)).collect::<Result<Vec<_>, _>>()?;
    members.end_well();
    drop(members);
    let line = |name: &str, values: Vec<String>| {
        let values: String = values.iter().map(|value| format!(" {value:>10}")).collect();
        report!("{name:<45}{values}");
    };
    let of_ways = |value: fn(&Way) -> &str| WAYS.iter().map(|it| value(it).to_owned()).collect();
    let row =
        |name, value: &dyn Fn(&Figures) -> String| line(name, all.iter().map(value).collect());
    line("connections of the clients", of_ways(|it| if it.shares { "shared" } else { "separate" }));
    line("threads of the clients", of_ways(|it| if it.has_pool { "a pool" } else { "one" }));
    row("clients, each with one request under way", &|it| it.clients.to_string());
    row("requests answered a second", &|it| format!("{:.0}", it.rate()));
    row("median time for an answer", &|it| it.percentile(50));
    row("99th percentile", &|it| it.percentile(99));
    row("a second, with single signatures as all work", &|it| format!("{:.0}", it.allowed));
    row("reached of these", &|it| format!("{:.0} %", 100.0 * it.rate() / it.allowed));
    row("reached of the goal of 10,000", &|it| format!("{:.0} %", it.rate() / 100.0));
    let is_empty = all.iter().any(|it| it.times.is_empty());
    if is_empty { Err("no request was answered".to_owned()) } else { Ok(()) }
}

/// Every client renews a lease of its own again and again.
fn load(config: &Config, key: &Path, way: &Way) -> Result<Figures, String> {
    let keys = || Keys::load(key).map_err(|error| error.to_string());
    let mut runtime =
        if way.has_pool { Builder::new_multi_thread() } else { Builder::new_current_thread() };
    let runtime = runtime.enable_all().build().map_err(|error| error.to_string())?;
    let _inside = runtime.enter();
    let mut config = config.clone();
    config.clients.truncate(if way.shares { usize::MAX } else { SEPARATE });
    let config = &config;
    let connect = if way.shares { Client::<Table>::multiplexed } else { Client::secured };
    let client = connect(config, None, keys()?, PATIENCE).map_err(|error| error.to_string())?;
    let acquiring = (0..client.limit()).map(|number| acquire(client.clone(), number));
    let leases = runtime.block_on(all_of(acquiring))?;
    let (mut figures, keys) = (Figures { clients: leases.len(), ..Figures::default() }, keys()?);
    for _ in 0..TURNS {
        figures.allowed += allowed_by_signatures(config, &keys)? / f64::from(TURNS);
        // After a pause a client first asks for its last number. That is not measured.
        let first = leases
            .iter()
            .map(|&(scope, token)| send(client.clone(), Command::Renew { scope, token }));
        runtime.block_on(all_of(first))?;
        let begin = Instant::now() + WARM_UP;
        let renewing = leases.iter().map(|lease| renew(client.clone(), *lease, begin));
        figures.times.extend(runtime.block_on(all_of(renewing))?.into_iter().flatten());
    }
    let releasing = leases
        .iter()
        .map(|&(scope, token)| send(client.clone(), Command::Release { scope, token }));
    runtime.block_on(all_of(releasing))?;
    figures.times.sort_unstable();
    Ok(figures)
}

/// Runs each future in a task of its own.
async fn all_of<T: Send + 'static>(
    futures: impl Iterator<Item: Future<Output = Result<T, String>> + Send + 'static>,
) -> Result<Vec<T>, String> {
    futures.collect::<JoinSet<_>>().join_all().await.into_iter().collect()
}

type Lease = (Name, Token);

async fn acquire(client: Client<Table>, number: usize) -> Result<Lease, String> {
    let name = |text: String| Name::new(&text).map_err(|error| error.to_string());
    let (scope, holder) = (name(format!("lease-{number}"))?, name(format!("client-{number}"))?);
    let acquire = Command::Acquire { scope, holder, duration: Span::secs(3_600) };
    match send(client, acquire).await? {
        Response::Granted { token, .. } => Ok((scope, token)),
        answer => Err(format!("the group refuses a free lease: {answer:?}")),
    }
}

async fn send(client: Client<Table>, command: Command) -> Result<Response, String> {
    client.propose(command).await.map_err(|error| error.to_string())
}

/// Renews a lease for one turn. Returns how long each answer took that came in the measured time.
async fn renew(
    client: Client<Table>,
    (scope, token): Lease,
    begin: Instant,
) -> Result<Vec<Duration>, String> {
    let (mut times, measured) = (Vec::new(), begin..begin + MEASURED);
    while Instant::now() < measured.end {
        let asked = Instant::now();
        match client
            .propose(Command::Renew { scope, token })
            .await
            .map_err(|error| error.to_string())?
        {
            Response::Granted { .. } if measured.contains(&Instant::now()) => {
                times.push(asked.elapsed());
            }
            Response::Granted { .. } => {}
            answer => return Err(format!("a lease cannot be renewed: {answer:?}")),
        }
    }
    Ok(times)
}

/// How many requests a second all processors could sign and check, in batches.
fn allowed_by_signatures(config: &Config, keys: &Keys) -> Result<f64, String> {
    let roll = config.roll().map_err(|error| error.to_string())?;
    let scope = config.scope(&roll);
    let verifier = Verifier::new(roll, scope, &config.machine(0));
    let threads = thread::available_parallelism().map_or(1, NonZero::get);
    // Signatures that differ from each other, because a member does not check the same one twice.
    let sign = |thread: usize| -> Vec<_> {
        let numbers = (0..SIGNATURES).map(|number| (thread * SIGNATURES + number + 1) as u64);
        let one = |number| Request::sign(keys, &scope, ClientId::new(1), number, &[0; 64]);
        numbers.filter_map(one).collect()
    };
    let check = |mut requests: Vec<Request>| {
        while !requests.is_empty() {
            let rest = requests.split_off(requests.len().min(BATCH));
            assert!(verifier.requests(requests).iter().all(Result::is_ok), "a good signature");
            requests = rest;
        }
    };
    let (signing, signed) = on_all(threads, sign)?;
    let signed = Mutex::new(signed);
    let next = || signed.lock().unwrap_or_else(PoisonError::into_inner).pop();
    let (checking, _) = on_all(threads, |_| next().map(check))?;
    let one = (SIGNED * signing + CHECKED * checking).as_secs_f64();
    Ok((threads * SIGNATURES) as f64 / one)
}

/// Does something on so many threads, and returns how long that took.
fn on_all<T: Send>(
    threads: usize,
    work: impl Fn(usize) -> T + Sync,
) -> Result<(Duration, Vec<T>), String> {
    let begun = Instant::now();
    let done: Option<Vec<T>> = at_once(threads, work).into_iter().collect();
    Ok((begun.elapsed(), done.ok_or("a thread has panicked")?))
}
