//! The thread that sends to one other member. It connects, introduces this node and sends frames, and
//! connects again when the connection is lost.

use crate::outlet::Backlog;
use crate::stream::Stream;
use quorate::id::GroupId;
use quorate_host::group::raft::record::{Ends, Gone, NoLink, linked};
use quorate_host::logging::tell;
use quorate_host::observer::LinkLog;
use quorate_host::server::{HANDSHAKE, PAUSE, ServerContext};
use quorate_host::stream::break_when_cut;
use quorate_host::tls::{Identity, is_of_tls, one_node};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::OldHello;
use quorate_host::wire::protocol::Welcome;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, ErrorKind, Write as _};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

/// How long a connection attempt, or a write, may take.
const PATIENCE: Duration = Duration::from_secs(2);
/// How often an idle link checks whether the other member has closed the connection. Without the check, a
/// node that was removed and has nothing to send would not notice it.
const IDLE_CHECK: Duration = Duration::from_millis(500);

/// Sends frames until the node ends. Frames that wait while there is no connection are dropped: the protocol
/// retransmits what still matters.
pub(crate) fn run(
    server: &ServerContext,
    identity: Option<&Identity>,
    ends: &Ends,
    frames: &Backlog<Arc<[u8]>>,
    gone: impl Fn(Gone),
) {
    let (mut is_reported, mut old) = (false, OldHello::default());
    let log = LinkLog::new(server, ends);
    loop {
        match connect(server, identity, ends, &mut old) {
            Ok(stream) => {
                is_reported = false;
                log.opened();
                let stream = Arc::new(stream);
                frames.discard(Duration::ZERO);
                loop {
                    let checked = match frames.write_next(&stream, IDLE_CHECK) {
                        Ok(written) => written,
                        Err(RecvTimeoutError::Timeout) => check(&stream),
                        Err(RecvTimeoutError::Disconnected) => return,
                    };
                    if let Err(error) = checked {
                        log.lost(&error);
                        break;
                    }
                }
            }
            Err(NoLink::Misfit(misfit)) if !is_reported => {
                is_reported = true;
                tell(format_args!("node {} at {}: {misfit}", ends.to, ends.address));
            }
            Err(NoLink::Over(why)) => return gone(why),
            Err(NoLink::Silent | NoLink::Misfit(_)) => log.failed(),
        }
        // This pause also ends when the node ends, so that the thread does not outlive it.
        if !frames.discard(PAUSE) {
            return;
        }
    }
}

/// Fails if the connection has ended. The other member sends nothing after the handshake.
fn check(stream: &Stream) -> io::Result<()> {
    let stream = stream.tcp();
    match stream.set_nonblocking(true).and_then(|()| stream.peek(&mut [0])) {
        Err(error) if error.kind() == ErrorKind::WouldBlock => stream.set_nonblocking(false),
        Err(error) => Err(error),
        Ok(_) => Err(ErrorKind::ConnectionReset.into()),
    }
}

/// Connects to the first address that belongs to the member.
fn connect(
    server: &ServerContext,
    identity: Option<&Identity>,
    ends: &Ends,
    old: &mut OldHello,
) -> Result<Stream, NoLink> {
    let resolved = ends.address.to_socket_addrs();
    let mut why = match &resolved {
        Ok(_) => NoLink::Silent,
        Err(error) => NoLink::Misfit(error.to_string()),
    };
    let given = server.address_given_by(ends.to);
    for (address, has_moved) in ends.addresses(resolved.into_iter().flatten(), given) {
        match introduce(server, identity, ends, address, old) {
            Err(NoLink::Silent) => {}
            Err(misfit @ NoLink::Misfit(_)) => why = misfit,
            Ok(stream) => {
                if has_moved {
                    server.log_move(ends, address);
                }
                return Ok(stream);
            }
            Err(over @ NoLink::Over(_)) => return Err(over),
        }
    }
    Err(why)
}

fn introduce(
    server: &ServerContext,
    identity: Option<&Identity>,
    ends: &Ends,
    address: SocketAddr,
    old: &mut OldHello,
) -> Result<Stream, NoLink> {
    if !old.is_needed() {
        match send_first(server, identity, ends, address, *old)? {
            Ok((stream, answer)) => {
                old.answered();
                return server.answered(ends, &answer).map(|()| stream);
            }
            // A node without room has said so before it read the introduction.
            Err(frame::Error::Malformed) => {
                return linked(&Welcome::Full).and(Err(NoLink::Silent));
            }
            Err(frame::Error::Closed) => {
                old.need();
                if !old.is_needed() {
                    return Err(NoLink::Silent);
                }
            }
            Err(error) => return Err(failed(&error)),
        }
    }
    match send_first(server, identity, ends, address, *old)? {
        Ok((stream, welcome)) => server.welcomed(ends, &welcome).map(|()| stream),
        Err(error) => Err(failed(&error)),
    }
}

/// Connects, sends the first frame, and waits for the answer.
fn send_first<T: DeserializeOwned>(
    server: &ServerContext,
    identity: Option<&Identity>,
    ends: &Ends,
    address: SocketAddr,
    old: OldHello,
) -> Result<Result<(Stream, T), frame::Error>, NoLink> {
    let stream = open(ends, address, identity)?;
    let first = server.first_frame(ends, stream.tcp().local_addr().ok(), old);
    Ok(greet(&stream, ends.group, &first).map(|answer| (stream, answer)))
}

/// Connects, over TLS if this node has an identity.
fn open(ends: &Ends, address: SocketAddr, identity: Option<&Identity>) -> Result<Stream, NoLink> {
    let connect = || {
        let stream = TcpStream::connect_timeout(&address, PATIENCE)?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(PATIENCE))?;
        stream.set_read_timeout(Some(HANDSHAKE))?;
        break_when_cut(&stream);
        Ok(stream)
    };
    let silent = |_: io::Error| NoLink::Silent;
    let stream = connect().map_err(silent)?;
    match Stream::connect(stream, identity, one_node(ends.group, ends.to)) {
        Ok(stream) => Ok(stream),
        // The other member may have no TLS yet.
        Err(_) if identity.is_some_and(Identity::allows_plain) => {
            connect().map(Stream::plain).map_err(silent)
        }
        Err(error) => Err(failed(&frame::Error::Io(error))),
    }
}

/// Sends the first frame on a new connection, and waits for the answer.
fn greet<T: DeserializeOwned>(
    mut stream: &Stream,
    group: GroupId,
    hello: &impl Serialize,
) -> Result<T, frame::Error> {
    stream.write_all(&frame::encode(Kind::Hello, group, hello)?)?;
    let answer = frame::read(&mut stream, &mut Vec::new(), Kind::Hello, group)?;
    stream.tcp().set_read_timeout(None)?;
    Ok(answer)
}

fn failed(error: &frame::Error) -> NoLink {
    match error {
        frame::Error::Io(error) if is_of_tls(error) => NoLink::Misfit(error.to_string()),
        frame::Error::Closed | frame::Error::Io(_) => NoLink::Silent,
        error => NoLink::Misfit(error.to_string()),
    }
}
