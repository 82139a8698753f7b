//! `quorate serve`: a node of a group that keeps leases.

use crate::arguments::Runtime;
use crate::council::hybrid_liar;
use crate::join;
use crate::log;
use crate::recover::{in_folder, naming_folder};
use crate::running::{self, End};
use crate::supervised::Ended;
use crate::verdict::Failure;
use quorate::id::GroupId;
use quorate::lease::Custody;
use quorate_host::clock::Pulse;
use quorate_host::config::Config;
use quorate_host::config::settings::{self, Settings};
use quorate_host::disk::folder::StateLimits;
use quorate_host::group::cluster::directory::DIRECTORY;
use quorate_host::group::hybrid;
use quorate_host::group::{Stopped, cluster};
use quorate_host::observer::recording::file::recorder;
use quorate_host::server::Builder;
use quorate_host::service::data::Beside;
use quorate_host::service::lease;
use quorate_host::service::rules::Policy;
use quorate_host::start::StartError;
use quorate_std::ask::Asker;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;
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
    let many = quorate_host::config::cluster::Config::load(file);
    let many = many.map_err(|error| Failure::Usage(error.to_string()))?;
    if many.is_some() && record.is_some() {
        let line = "a node with [groups] cannot be recorded; leave out --record";
        return Err(Failure::Usage(line.to_owned()).into());
    }
    let group = if many.is_some() { DIRECTORY } else { GroupId::new(config.group.id) };
    let asker = Asker::new(settings.identity.clone());
    let pulse = Pulse::default();
    settings.pulse = http.map(|_| pulse.clone());
    // Ends when this function returns.
    let _http = http
        .map(|address| {
            crate::http::start((&config, group), settings.identity.as_ref(), address, &pulse)
        })
        .transpose()?;
    if let Some(mut config) = many {
        (config.rules, config.accept_copy) = (rules, accept_copy);
        (config.identity, config.pulse) = (settings.identity, settings.pulse);
        config.join = join.to_vec();
        return on_groups(file, config, runtime);
    }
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
    let state = Beside::new(lease::table_within(settings.state));
    let builder =
        Builder::raft(config.clone(), settings, state).mergeable().record(record.map(recorder));
    let ended = running::run(builder, runtime, |address, _| print_address(&config, address));
    let stopped = ended.map_err(|error| {
        // The node was perhaps meant to be of another kind.
        let line =
            [vec![naming_folder(&error, &config.node.data)], unused].concat().join(". Also, ");
        not_started(&error, line)
    })?;
    let end = stopped.map_err(Ended::logged)?;
    if matches!(end, End::Left) {
        crate::merge::after_leaving(file, identity.as_ref());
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
    let refused = |error: &StartError| match error {
        StartError::Hybrid(error) => Failure::Refused(in_folder(
            error,
            config.council.data.parent().unwrap_or(&config.council.data),
        )),
        error => Failure::Refused(error.to_string()),
    };
    loop {
        let leases = lease::custody(config.holders.iter().copied());
        let state: State = Beside::new(leases.map_err(|error| Failure::Usage(error.to_string()))?);
        let liar = lie_after.map(|after| hybrid_liar::start(config, after)).transpose()?;
        let builder = Builder::hybrid(config.clone(), settings.clone(), state)
            .mergeable()
            .lying_in_hybrid(liar);
        let ended =
            running::run(builder, runtime, |address, _| print_address(&config.node, address));
        match ended.map_err(|error| Ended::by(&error, refused(&error)))? {
            Ok(_) => {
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

/// Runs a node with many groups. It starts the node again when that takes a new slot, or must have its data folder checked.
fn on_groups(
    file: &Path,
    mut config: quorate_host::config::cluster::Config,
    runtime: Runtime,
) -> Result<(), Ended> {
    let id = config.node.id;
    let end = loop {
        let builder = Builder::cluster(config.clone(), || Beside::new(lease::table())).mergeable();
        let ended = running::run(builder, runtime, |address, _| {
            log::info(format!("node {id} listens on {address}"))
        });
        match ended
            .map_err(|error| not_started(&error, naming_folder(&error, &config.node.data)))?
        {
            Err(Stopped(why)) if why == cluster::HAS_MOVED && !config.join.is_empty() => {
                log::info("the node starts again, because its cluster has admitted it, or because its data folder is in doubt".to_owned());
            }
            Err(Stopped(why)) if why == cluster::HAS_MOVED => log::info(why),
            ended => break ended.map_err(Ended::logged)?,
        }
        // The operator's word is for one start.
        config.accept_copy = false;
    };
    if matches!(end, End::Left) {
        crate::merge::after_leaving(file, config.identity.as_ref());
    }
    log::info(match end {
        End::Signal => format!("node {id} has ended"),
        End::Left => format!(
            "node {id} has left its cluster and stops; to join again, it needs an empty data folder and --join"
        ),
    });
    Ok(())
}

/// The future is ready once the process has got SIGTERM or SIGINT and has answered its HTTP requests. That may have been before this
/// call, while a node ended that starts anew in the same process.
#[cfg(unix)]
pub(crate) fn stop_signal() -> io::Result<impl Future<Output = ()> + Send> {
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
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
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
