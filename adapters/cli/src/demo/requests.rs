//! `quorate demo --bft --clients N`: how many requests a second a Byzantine group of four processes answers, beside the number
//! that this machine could answer if signatures were all its work.

use super::byzantine::{Cast, Members};
use super::conclude;
use quorate::id::ClientId;
use quorate::lease::{Command, Name, Response, Table};
use quorate::time::Span;
use quorate_host::council::config::Config;
use quorate_host::signing::{Keys, Request, Verifier};
use quorate_tokio::council::Client;
use std::fs;
use std::num::NonZero;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// How long clients send requests before the measurement begins, and how long it takes.
const WARM_UP: Duration = Duration::from_secs(2);
const MEASURED: Duration = Duration::from_secs(8);
/// How long a client waits for an answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// How many requests a member checks together, when enough are waiting.
const BATCH: usize = 64;
/// How many signatures each processor makes and checks, to measure that.
const SIGNATURES: usize = 20_480;

/// Signatures of one request, when a position has so many requests that its votes hardly count: the client signs it, and each of
/// the four members signs an answer.
const SIGNED: u32 = 5;
/// Each member checks the request, and the client checks two answers.
const CHECKED: u32 = 6;

/// Runs the measurement; the last line of standard output is the verdict.
pub(crate) fn run(clients: u32) -> ExitCode {
    conclude(measure(clients))
}

fn measure(clients: u32) -> Result<(), String> {
    let folder = std::env::temp_dir().join(format!("quorate-requests-{}", std::process::id()));
    fs::create_dir_all(&folder).map_err(|error| error.to_string())?;
    let members = Members::start(&folder, &Cast { clients: clients.into(), keys: 1, lies: false })?;
    let (config, key) = (members.config()?, folder.join("client0"));
    let keys = || Keys::open(&key).map_err(|error| error.to_string());
    let run = |shares| -> Result<_, String> {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
        runtime.map_err(|error| error.to_string())?.block_on(load(&config, keys()?, shares))
    };
    // Measured before and after each load, because the speed of a shared machine changes.
    let limit = || allowed_by_signatures(&config, keys()?);
    let (first, shared, second, separate, third) =
        (limit()?, run(true)?, limit()?, run(false)?, limit()?);
    let (times, allowed) = ([shared, separate], (first + second + third) / 3.0);
    drop(members);
    let row = |name: &str, value: &dyn Fn(&[Duration]) -> String| {
        println!("{name:<45} {:>10} {:>10}", value(&times[0]), value(&times[1]));
    };
    let at = |times: &[Duration], part: usize| {
        let time = times.get(times.len() * part / 100).copied().unwrap_or_default();
        format!("{:.1} ms", time.as_secs_f64() * 1_000.0)
    };
    let rate = |times: &[Duration]| times.len() as f64 / MEASURED.as_secs_f64();
    println!("{:<45} {:>10} {:>10}", "connections of the clients", "shared", "separate");
    row("clients, each with one request under way", &|_| clients.to_string());
    row("requests answered a second", &|times| format!("{:.0}", rate(times)));
    row("median time for an answer", &|times| at(times, 50));
    row("99th percentile", &|times| at(times, 99));
    row("a second, if signatures were all the work", &|_| format!("{allowed:.0}"));
    row("reached of these", &|times| format!("{:.0} %", 100.0 * rate(times) / allowed));
    if times.iter().any(Vec::is_empty) { Err("no request was answered".to_owned()) } else { Ok(()) }
}

/// Every client renews a lease of its own again and again. Returns how long each answer took that came in the measured time,
/// the shortest first. `shares` says whether the clients share connections.
async fn load(config: &Config, keys: Keys, shares: bool) -> Result<Vec<Duration>, String> {
    let connect = if shares { Client::<Table>::multiplexed } else { Client::secured };
    let client = connect(config, None, keys, PATIENCE).map_err(|error| error.to_string())?;
    let first = usize::from(shares) * client.limit();
    let begin = Instant::now() + WARM_UP;
    let clients: Vec<_> = (0..client.limit())
        .map(|number| tokio::spawn(renew(client.clone(), first + number, begin)))
        .collect();
    let mut all = Vec::new();
    for client in clients {
        all.extend(client.await.map_err(|error| error.to_string())??);
    }
    all.sort_unstable();
    Ok(all)
}

async fn renew(
    client: Client<Table>,
    number: usize,
    begin: Instant,
) -> Result<Vec<Duration>, String> {
    let name = |text: String| Name::new(&text).map_err(|error| error.to_string());
    let (scope, holder) = (name(format!("lease-{number}"))?, name(format!("client-{number}"))?);
    let acquire = Command::Acquire { scope, holder, duration: Span::secs(3_600) };
    let answer = client.propose(acquire).await.map_err(|error| error.to_string())?;
    let Response::Granted { token, .. } = answer else {
        return Err(format!("the group refuses a free lease: {answer:?}"));
    };
    let (mut times, end) = (Vec::new(), begin + MEASURED);
    while Instant::now() < end {
        let asked = Instant::now();
        let answer = client.propose(Command::Renew { scope, token }).await;
        match answer.map_err(|error| error.to_string())? {
            Response::Granted { .. } if asked >= begin => times.push(asked.elapsed()),
            Response::Granted { .. } => {}
            answer => return Err(format!("a lease cannot be renewed: {answer:?}")),
        }
    }
    Ok(times)
}

/// How many requests a second all processors could sign and check, in batches.
fn allowed_by_signatures(config: &Config, keys: Keys) -> Result<f64, String> {
    let roll = config.roll().map_err(|error| error.to_string())?;
    let scope = config.scope(&roll);
    let verifier = Verifier::new(roll, scope, &config.machine(0));
    let threads = thread::available_parallelism().map_or(1, NonZero::get);
    // Signatures that differ from each other, because a member does not check the same one twice.
    let sign = |thread: usize| -> Vec<_> {
        let numbers = (0..SIGNATURES).map(|number| (thread * SIGNATURES + number + 1) as u64);
        let one = |number| Request::sign(&keys, &scope, ClientId::new(0), number, &[0; 64]);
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
    let done: Result<Vec<T>, _> = thread::scope(|scope| {
        let work = &work;
        let all: Vec<_> = (0..threads).map(|at| scope.spawn(move || work(at))).collect();
        all.into_iter().map(thread::ScopedJoinHandle::join).collect()
    });
    Ok((begun.elapsed(), done.map_err(|_| "a thread has panicked".to_owned())?))
}
