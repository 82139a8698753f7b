//! Finds out whether nodes gave no answer because they and this client disagree about TLS.

use crate::client::connect::{Steps, tcp};
use crate::client::stream::Stream;
use quorate::id::GroupId;
use quorate_host::tls::{Identity, any_member, is_mismatch};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::Hello;
use std::io::{self, Read as _, Write as _};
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
    thread::scope(|scope| {
        let probes = addresses.iter().filter_map(|address| {
            let probe = move || match probe(address, group, identity) {
                Ok(ALERT) if identity.is_none() => {
                    Some(format!("{address} demands TLS; give your certificate with --identity"))
                }
                Err(error) if is_mismatch(&error) => {
                    Some(format!("{address} cannot be reached ({error})"))
                }
                _ => None,
            };
            thread::Builder::new().spawn_scoped(scope, probe).ok()
        });
        let probes: Vec<_> = probes.collect();
        probes.into_iter().find_map(|it| it.join().ok()?)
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
    (&stream).read_exact(&mut first).map(|()| first)
}
