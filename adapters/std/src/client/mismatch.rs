//! Finds out why nodes gave no answer: they and this client may disagree about TLS, or a step of connecting fails.

use crate::client::connect::{Steps, tcp};
use crate::client::stream::Stream;
use quorate::id::GroupId;
use quorate_host::tls::{Identity, any_member, is_mismatch};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::Hello;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::thread;
use std::time::Duration;

/// How long a node has for each step.
const PATIENCE: Duration = Duration::from_secs(1);
/// How an alert of TLS begins. A node that demands TLS sends one when it receives a frame.
const ALERT: [u8; 2] = [0x15, 3];

/// Connects to all these nodes at once, and says in one line how the first of them disagrees with this client about TLS. `None` if no
/// node does. For requests that got no answer, and have no error that says why: those to a Byzantine group.
#[must_use]
pub fn tls_mismatch(
    addresses: &[String],
    group: GroupId,
    identity: Option<&Identity>,
) -> Option<String> {
    findings(addresses, group, identity).into_iter().find(|it| it.0).map(|it| it.1)
}

/// As [`tls_mismatch`]. If there is none, names each node that cannot be reached, and the step that fails.
#[must_use]
pub fn why_silent(
    addresses: &[String],
    group: GroupId,
    identity: Option<&Identity>,
) -> Option<String> {
    let all = findings(addresses, group, identity);
    let mismatch = all.iter().find(|it| it.0).map(|it| it.1.clone());
    mismatch.or_else(|| all.into_iter().map(|it| it.1).reduce(|line, it| format!("{line}; {it}")))
}

/// For each node that cannot be reached, whether that is because of TLS, and a line.
fn findings(
    addresses: &[String],
    group: GroupId,
    identity: Option<&Identity>,
) -> Vec<(bool, String)> {
    thread::scope(|scope| {
        let probes = addresses.iter().filter_map(|address| {
            let probe = move || match probe(address, group, identity) {
                Ok(ALERT) if identity.is_none() => Some((
                    true,
                    format!("{address} demands TLS; give your certificate with --identity"),
                )),
                Ok(_) => None,
                Err(error) => {
                    Some((is_mismatch(&error), format!("{address} cannot be reached ({error})")))
                }
            };
            thread::Builder::new().spawn_scoped(scope, probe).ok()
        });
        let probes: Vec<_> = probes.collect();
        probes.into_iter().filter_map(|it| it.join().ok()?).collect()
    })
}

/// The first bytes that a node sends. It refuses the certificate of a client only after the handshake.
fn probe(address: &str, group: GroupId, identity: Option<&Identity>) -> io::Result<[u8; 2]> {
    let tcp = tcp(address, Steps::of(PATIENCE))?;
    tcp.set_read_timeout(Some(PATIENCE))?;
    tcp.set_write_timeout(Some(PATIENCE))?;
    let stream = Stream::connect(tcp, identity, any_member(identity, group))?;
    if identity.is_none() {
        let hello = frame::encode(Kind::Hello, group, &Hello::Client).map_err(io::Error::other)?;
        (&stream).write_all(&hello)?;
    }
    let mut first = [0; 2];
    let Err(error) = (&stream).read_exact(&mut first) else { return Ok(first) };
    match error.kind() {
        // It has answered in the handshake, and may wait for a hello.
        ErrorKind::WouldBlock | ErrorKind::TimedOut if identity.is_some() => Ok(first),
        ErrorKind::WouldBlock | ErrorKind::TimedOut => {
            Err(io::Error::other("timed out waiting for its hello"))
        }
        ErrorKind::UnexpectedEof => Err(io::Error::other("it hung up before its hello")),
        _ => Err(error),
    }
}
