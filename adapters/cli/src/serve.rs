//! `quorate serve`: a node of a group that keeps leases.

use crate::arguments::Runtime;
use crate::council::hybrid_liar;
use crate::join;
use crate::log;
use crate::recover::{in_folder, naming_folder};
use crate::supervised::Ended;
use crate::threads::task;
use crate::verdict::Failure;
use quorate::StateMachine;
use quorate::lease::Custody;
use quorate_host::clock::Pulse;
use quorate_host::config::Config;
use quorate_host::config::settings::{self, Settings};
use quorate_host::council::runtime;
use quorate_host::disk::folder::StateLimits;
use quorate_host::group::hybrid::{self, PacketRewriter};
use quorate_host::group::{Stopped, cluster};
use quorate_host::logging::Logger;
use quorate_host::observer::recording::file::recorder;
use quorate_host::service::data::Beside;
use quorate_host::service::lease;
use quorate_host::service::rules::Policy;
use quorate_host::start::StartError;
use quorate_std::ask::Asker;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::select;
use tokio::sync::watch;

/// Runs the node until it stops by itself or the process gets SIGTERM or SIGINT. After a signal, a leader
/// first hands leadership over. SIGKILL loses nothing either: what was acknowledged is on the disk.
pub(crate) fn run(
    file: &Path,
    (record, http): (Option<&Path>, Option<&str>),
    (join, timeout): (&[String], Duration),
    (runtime, rules, accept_copy): (Runtime, Policy, bool),
    lie_after: Option<u32>,
) -> Result<(), Ended> {
    let loaded = settings::load(file).map_err(|error| Failure::Usage(error.to_string()));
    let (config, mut settings) = loaded?;
    settings.rules = rules;
    settings.accept_copy = accept_copy;
    if rules == Policy::Force && settings.state != StateLimits::default() {
        let line = "a group with `sessions` or `leases` in its configuration keeps rules 1, because of its boards; leave out \
                    --force-rules";
        return Err(Failure::Usage(line.to_owned()).into());
    }
    let groups = quorate_host::config::cluster::Config::load(file);
    if let Some(mut config) = groups.map_err(|error| Failure::Usage(error.to_string()))? {
        if record.is_some() || http.is_some() || !join.is_empty() || runtime != Runtime::Std {
            let line = "a node with [groups] has none of --record, --http, --join and --runtime tokio; leave them out";
            return Err(Failure::Usage(line.to_owned()).into());
        }
        config.rules = rules;
        config.accept_copy = accept_copy;
        return on_groups(&config);
    }
    let asker = Asker::new(settings.identity.clone());
    let pulse = Pulse::default();
    settings.pulse = http.map(|_| pulse.clone());
    // Ends when this function returns.
    let _http = http
        .map(|address| crate::http::start(&config, settings.identity.as_ref(), address, &pulse))
        .transpose()?;
    if let Some(config) = quorate_host::config::hybrid::Config::load(file)
        .map_err(|error| Failure::Usage(error.to_string()))?
    {
        if !join.is_empty() {
            crate::council::members::join(&config, &asker, join, timeout)?;
        }
        return on_hybrid(&config, settings, record, runtime, lie_after);
    }
    if !join.is_empty() {
        join::join(&config, &asker, join, timeout)?;
    }
    crate::recover::before_start(&config)?;
    let (unused, identity) = (settings.unused.clone(), settings.identity.clone());
    let ended = match runtime {
        Runtime::Std => on_std(&config, settings, record),
        Runtime::Tokio => on_tokio(&config, settings, record),
    };
    let stopped = ended.map_err(|error| {
        // The node was perhaps meant to be of another kind.
        let line =
            [vec![naming_folder(&error, &config.node.data)], unused].concat().join(". Also, ");
        not_started(&error, line)
    })?;
    let end = stopped.map_err(Ended::logged)?;
    if matches!(end, End::Left) {
        crate::merge::after_leaving(file, &config, identity);
    }
    let (id, group) = (config.node.id, config.group.id);
    log::info(match end {
        End::Signal => format!("node {id} of group {group} has ended"),
        End::Left => format!("node {id} has left group {group} and stops"),
    });
    Ok(())
}

fn not_started(error: &StartError, line: String) -> Ended {
    Ended::by(error, if error.is_usage() { Failure::Usage(line) } else { Failure::Refused(line) })
}

/// Why a node has ended without an error.
#[derive(Clone, Copy)]
enum End {
    /// The process got a signal.
    Signal,
    /// The node has left its group.
    Left,
}

fn print_address(config: &Config, address: SocketAddr) {
    let (id, group) = (config.node.id, config.group.id);
    log::info(format!("node {id} of group {group} listens on {address}"));
}

/// Runs a node of a group that tolerates lying members.
fn on_hybrid(
    config: &quorate_host::config::hybrid::Config,
    settings: Settings,
    record: Option<&Path>,
    runtime: Runtime,
    lie_after: Option<u32>,
) -> Result<(), Ended> {
    if record.is_some() {
        let line = "a node of a group with `tolerates = \"byzantine\"` cannot be recorded; leave out --record";
        return Err(Failure::Usage(line.to_owned()).into());
    }
    let id = config.node.node.id;
    let refused = |error: &quorate_host::start::council::StartError| match error {
        quorate_host::start::council::StartError::Hybrid(error) => Failure::Refused(in_folder(
            error,
            config.council.data.parent().unwrap_or(&config.council.data),
        )),
        error => Failure::Refused(error.to_string()),
    };
    loop {
        let logger = quorate_host::logging::logger(format!("node {id}"));
        let leases = lease::custody(config.holders.iter().copied());
        let leases = leases.map_err(|error| Failure::Usage(error.to_string()))?;
        let state = (settings.clone(), Beside::new(leases));
        let liar = lie_after.map(|after| hybrid_liar::start(config, after)).transpose()?;
        let ended = match runtime {
            Runtime::Std => hybrid_on_std(config, state, liar, logger),
            Runtime::Tokio => hybrid_on_tokio(config, state, liar, logger),
        };
        match ended.map_err(|error| Ended::by(&error, refused(&error)))? {
            Ok(()) => {
                let group = config.node.group.id;
                log::info(format!("node {id} of group {group} has ended"));
                return Ok(());
            }
            Err(Stopped(why)) if why == hybrid::MEMBERS_CHANGED => {
                log::info(format!("node {id}: the members of the group have changed"));
            }
            Err(stopped) => return Err(Ended::logged(stopped)),
        }
    }
}

/// What a node of such a group replicates.
pub(crate) type State = Beside<Custody>;
type HybridEnded = Result<Result<(), Stopped>, quorate_host::start::council::StartError>;

fn hybrid_on_std(
    config: &quorate_host::config::hybrid::Config,
    (settings, state): (Settings, State),
    liar: Option<PacketRewriter<<State as StateMachine>::Command>>,
    log: Logger,
) -> HybridEnded {
    let threads = quorate_host::start::council::StartError::Threads;
    // This runtime only waits for a signal.
    let signals = Builder::new_multi_thread().worker_threads(1).enable_io().build();
    let signals = signals.map_err(threads)?;
    let signal = signals.block_on(async { stop_signal() }).map_err(threads)?;
    let node = quorate_std::hybrid::Node::start_mergeable(config, settings, state, liar, log)?;
    let stop = node.stopper();
    signals.spawn(task(async move {
        signal.await;
        stop.stop();
    }));
    print_address(&config.node, node.address());
    Ok(node.wait())
}

fn hybrid_on_tokio(
    config: &quorate_host::config::hybrid::Config,
    (settings, state): (Settings, State),
    liar: Option<PacketRewriter<<State as StateMachine>::Command>>,
    log: Logger,
) -> HybridEnded {
    let threads = quorate_host::start::council::StartError::Threads;
    let runtime = Builder::new_multi_thread().enable_all().build().map_err(threads)?;
    runtime.block_on(async {
        let signal = stop_signal().map_err(threads)?;
        let node = quorate_tokio::hybrid::Node::start_mergeable(config, settings, state, liar, log)
            .await?;
        print_address(&config.node, node.address());
        select! {
            () = signal => Ok(node.shutdown().await),
            ended = node.ended() => Ok(ended),
        }
    })
}

fn on_std(
    config: &Config,
    settings: Settings,
    record: Option<&Path>,
) -> Result<Result<End, Stopped>, StartError> {
    // This runtime only waits for a signal.
    let signals = Builder::new_multi_thread().worker_threads(1).enable_io().build();
    let signals = signals.map_err(StartError::Threads)?;
    let signal = signals.block_on(async { stop_signal() }).map_err(StartError::Threads)?;
    let state = Beside::new(lease::table_within(settings.state));
    let node = quorate_std::node::Node::start_mergeable(config, settings, state, record)?;
    let (stop, got_signal) = (node.stopper(), Arc::new(AtomicBool::new(false)));
    let signalled = Arc::clone(&got_signal);
    signals.spawn(task(async move {
        signal.await;
        signalled.store(true, Ordering::SeqCst);
        stop.stop();
    }));
    print_address(config, node.address());
    let end = |()| if got_signal.load(Ordering::SeqCst) { End::Signal } else { End::Left };
    Ok(node.wait().map(end))
}

/// Runs a node with many groups. One that takes the place of a node that lost its data starts twice.
fn on_groups(config: &quorate_host::config::cluster::Config) -> Result<(), Ended> {
    loop {
        match run_groups(config)? {
            Err(Stopped(why)) if why == cluster::HAS_MOVED => log::info(why),
            ended => break ended.map_err(Ended::logged)?,
        }
    }
    log::info(format!("node {} has ended", config.node.id));
    Ok(())
}

fn run_groups(
    config: &quorate_host::config::cluster::Config,
) -> Result<Result<(), Stopped>, Ended> {
    let refused = |error: StartError| not_started(&error, naming_folder(&error, &config.node.data));
    // This runtime only waits for a signal.
    let signals = Builder::new_multi_thread().worker_threads(1).enable_io().build();
    let signals = signals.map_err(|error| refused(StartError::Threads(error)))?;
    let signal = signals.block_on(async { stop_signal() });
    let signal = signal.map_err(|error| refused(StartError::Threads(error)))?;
    let node = quorate_std::groups::Node::start(config, || Beside::new(lease::table()));
    let node = node.map_err(refused)?;
    let stop = node.stopper();
    signals.spawn(task(async move {
        signal.await;
        stop.stop();
    }));
    log::info(format!("node {} listens on {}", config.node.id, node.address()));
    Ok(node.wait())
}

fn on_tokio(
    config: &Config,
    settings: Settings,
    record: Option<&Path>,
) -> Result<Result<End, Stopped>, StartError> {
    let runtime = Builder::new_multi_thread().enable_all().build().map_err(StartError::Threads)?;
    runtime.block_on(async {
        let signal = stop_signal().map_err(StartError::Threads)?;
        let recorder = record.map(recorder);
        let state = Beside::new(lease::table_within(settings.state));
        let node = quorate_tokio::Node::start_mergeable(config, settings, state, recorder).await?;
        print_address(config, node.address());
        select! {
            () = signal => {}
            ended = node.ended() => return Ok(ended.map(|()| End::Left)),
        }
        Ok(node.shutdown().await.map(|()| End::Signal))
    })
}

/// The future is ready once the process has got SIGTERM or SIGINT and has answered its HTTP requests. That may have been before this
/// call, while a node ended that starts anew in the same process.
#[cfg(unix)]
pub(crate) fn stop_signal() -> io::Result<impl Future<Output = ()>> {
    static STOPPED: Mutex<Option<watch::Receiver<bool>>> = Mutex::new(None);
    let mut known = STOPPED.lock().unwrap_or_else(PoisonError::into_inner);
    let mut stopped = match &*known {
        Some(stopped) => stopped.clone(),
        None => known.insert(watch_signals()?).clone(),
    };
    Ok(async move {
        let _ = stopped.wait_for(|stopped| *stopped).await;
    })
}

/// Installs the signal handlers, and starts the thread that waits for a signal.
#[cfg(unix)]
fn watch_signals() -> io::Result<watch::Receiver<bool>> {
    use tokio::signal::unix::{SignalKind, signal};
    let runtime = Builder::new_current_thread().enable_io().build()?;
    let entered = runtime.enter();
    let (mut end, mut interrupt) =
        (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    // A terminal that closes, or a program that rotates logs, must not end the node. The handler stays when this is dropped.
    drop(signal(SignalKind::hangup())?);
    drop(entered);
    let (stop, stopped) = watch::channel(false);
    let wait = async move {
        select! {
            _ = end.recv() => {}
            _ = interrupt.recv() => {}
        }
        // The requests under way need the node: it may be the only one of its group.
        crate::http::finish().await;
        let _ = stop.send(true);
    };
    thread::Builder::new().name("signals".to_owned()).spawn(move || runtime.block_on(wait))?;
    Ok(stopped)
}

/// The future is ready when the user presses Ctrl-C.
#[cfg(not(unix))]
pub(crate) fn stop_signal() -> io::Result<impl Future<Output = ()>> {
    Ok(async {
        let _ = tokio::signal::ctrl_c().await;
        crate::http::finish().await;
    })
}
