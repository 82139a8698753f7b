//! `quorate serve --http`: the group over HTTP, beside the node.

use crate::log;
use crate::threads::{runtime, task};
use crate::verdict::Failure;
use quorate::id::GroupId;
use quorate_host::clock::Pulse;
use quorate_host::config::Config;
use quorate_host::group::cluster::directory::DIRECTORY;
use quorate_host::group::council::Monitor;
use quorate_host::start::StartError;
use quorate_host::storage::open_files::reserve_files;
use quorate_host::tls::Identity;
use quorate_http::{Gateway, Router, member_routes, serve_until};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

/// The most connections of clients, if the process may open enough files.
const CONNECTIONS: usize = 1_024;
/// The most connections of programs that look at the health and the metrics of a member of a Byzantine group.
const LOOKERS: usize = 64;
/// How many files the gateway needs for its own connections to each node.
const OWN: usize = 36;
/// How long the group has to answer a request.
const PATIENCE: Duration = Duration::from_secs(5);

/// Whether the server of this process is to end. The server has the only receiver, and drops it when it has ended.
static ENDING: LazyLock<watch::Sender<bool>> = LazyLock::new(|| watch::Sender::new(false));

/// Ends the server, if there is one, and waits until it has answered the requests under way.
pub(crate) async fn finish() {
    ENDING.send_replace(true);
    ENDING.closed().await;
}

/// A server that runs. Dropping it does what [`finish`] does.
pub(crate) struct Server(Runtime);

impl Drop for Server {
    fn drop(&mut self) {
        self.0.block_on(finish());
    }
}

/// Starts the server. It ends when the value is dropped.
pub(crate) fn start(
    (config, group): (&Config, GroupId),
    identity: Option<&Identity>,
    address: &str,
    pulse: &Pulse,
) -> Result<Server, Failure> {
    let refused = |error: &dyn std::fmt::Display| Failure::Refused(error.to_string());
    let (runtime, listener) = listen(address)?;
    let mut nodes = vec![local(&config.node.listen)];
    let others = config.members.iter().filter(|member| member.id != config.node.id);
    nodes.extend(others.map(|member| member.address.clone()));
    let shown = shown(identity);
    let gateway = Gateway::secured(&nodes, group, PATIENCE, identity.cloned());
    let gateway = gateway.map(Gateway::bound_to_first_node);
    let routes = gateway.map_err(|error| refused(&error))?.with_pulse(pulse.clone()).routes();
    // The gateways to the groups of a cluster share their places for requests, but each keeps idle connections.
    let own = OWN * nodes.len() * if group == DIRECTORY { 3 } else { 1 };
    let connections = reserve_files(CONNECTIONS + own).saturating_sub(own).max(16);
    Ok(answer(runtime, listener, routes, connections, shown, &format!("node {}", config.node.id)))
}

/// The identity of an HTTP server. While a group changes over to TLS, clients may have no certificate yet.
fn shown(identity: Option<&Identity>) -> Option<&Identity> {
    identity.filter(|identity| !identity.allows_plain())
}

/// Answers requests on this runtime: over HTTPS, if there is an identity.
fn answer(
    runtime: Runtime,
    listener: TcpListener,
    routes: Router,
    connections: usize,
    identity: Option<&Identity>,
    name: &str,
) -> Server {
    if let Ok(address) = listener.local_addr() {
        let how = if identity.is_some() { "HTTPS" } else { "HTTP" };
        log::info(format!("{name} answers {how} on {address}"));
    }
    let (identity, mut ending) = (identity.cloned(), ENDING.subscribe());
    runtime.spawn(task(async move {
        let stop = async { drop(ending.wait_for(|it| *it).await) };
        serve_until(listener, routes, connections, identity, stop).await;
    }));
    Server(runtime)
}

/// A server for the health and the metrics of a member of a Byzantine group, which has not started yet.
pub(crate) struct ForMember {
    runtime: Runtime,
    listener: TcpListener,
    connections: usize,
}

impl ForMember {
    /// Listens. Call this before the member starts, which leaves these connections free.
    pub(crate) fn listen(address: &str) -> Result<Self, Failure> {
        let connections = reserve_files(LOOKERS).max(1);
        let (runtime, listener) = listen(address)?;
        Ok(Self { runtime, listener, connections })
    }

    /// Starts the server. It ends when the value is dropped.
    pub(crate) fn start(self, name: &str, identity: Option<&Identity>, monitor: Monitor) -> Server {
        let Self { runtime, listener, connections } = self;
        answer(runtime, listener, member_routes(monitor), connections, shown(identity), name)
    }
}

fn listen(address: &str) -> Result<(Runtime, TcpListener), Failure> {
    let runtime = runtime(Builder::new_multi_thread().worker_threads(1).enable_all());
    let runtime = quorate_tokio::__private::reserve_calls()
        .and(runtime)
        .map_err(|error| Failure::Refused(StartError::Threads(error).to_string()))?;
    let listener = runtime.block_on(TcpListener::bind(address)).map_err(|error| {
        Failure::Refused(format!(
            "cannot listen on {address} for HTTP: {error}; choose another address or port"
        ))
    })?;
    quorate_host::__private::widen_backlog(&listener);
    Ok((runtime, listener))
}

/// The address at which this machine reaches a node that listens on it.
fn local(listen: &str) -> String {
    let Ok(mut address) = listen.parse::<SocketAddr>() else { return listen.to_owned() };
    match address.ip() {
        IpAddr::V4(ip) if ip.is_unspecified() => address.set_ip(Ipv4Addr::LOCALHOST.into()),
        IpAddr::V6(ip) if ip.is_unspecified() => {
            // Many containers have no ::1. A socket on [::] takes IPv4 connections there.
            let exists = std::net::UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
            address.set_ip(if exists {
                Ipv6Addr::LOCALHOST.into()
            } else {
                Ipv4Addr::LOCALHOST.into()
            });
        }
        _ => {}
    }
    address.to_string()
}
