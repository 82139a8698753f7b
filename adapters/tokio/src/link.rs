//! The task that sends to one other member. It connects, introduces this node and sends frames, and connects
//! again when the connection is lost.

use crate::secure::Stream;
use crate::stream::greet;
use quorate_host::group::raft::record::{Ends, Gone, NoLink, linked};
use quorate_host::logging::tell;
use quorate_host::observer::LinkLog;
use quorate_host::server::{HANDSHAKE, PAUSE, ServerContext};
use quorate_host::stream::break_when_cut;
use quorate_host::tls::{Identity, is_of_tls, one_node};
use quorate_host::wire::frame;
use quorate_host::wire::inbox::Inbox;
use quorate_host::wire::introduction::OldHello;
use quorate_host::wire::protocol::Welcome;
use serde::de::DeserializeOwned;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, lookup_host};
use tokio::select;
use tokio::sync::mpsc::Receiver;
use tokio::time::timeout;

/// How long a connection attempt, or a write, may take.
const PATIENCE: Duration = Duration::from_secs(2);

/// Sends frames until the node ends. Frames that wait while there is no connection are dropped: the protocol
/// retransmits what still matters. Returns a reason if the other member says that this node does not belong
/// to the group any more.
pub(crate) async fn run(
    server: ServerContext,
    identity: Option<Identity>,
    ends: Ends,
    mut frames: Receiver<Arc<[u8]>>,
) -> Option<Gone> {
    let (mut is_reported, mut old) = (false, OldHello::default());
    let log = LinkLog::new(&server, &ends);
    loop {
        match connect(&server, identity.as_ref(), &ends, &mut old).await {
            Ok(mut stream) => {
                is_reported = false;
                log.opened();
                while frames.try_recv().is_ok() {}
                let error = loop {
                    let frame = select! {
                        frame = frames.recv() => frame?,
                        // The other member sends nothing after the handshake, so this means that the connection
                        // has ended.
                        read = stream.read_u8() => {
                            break read.err().unwrap_or_else(|| ErrorKind::ConnectionReset.into());
                        }
                    };
                    let writing = async {
                        stream.write_all(&frame).await?;
                        stream.flush().await
                    };
                    match timeout(PATIENCE, writing).await {
                        Ok(Ok(())) => {}
                        Ok(Err(error)) => break error,
                        Err(_) => break ErrorKind::WouldBlock.into(),
                    }
                };
                log.lost(&error);
            }
            Err(NoLink::Misfit(misfit)) if !is_reported => {
                is_reported = true;
                tell(format_args!("node {} at {}: {misfit}", ends.to, ends.address));
            }
            Err(NoLink::Over(gone)) => return Some(gone),
            Err(NoLink::Silent | NoLink::Misfit(_)) => log.failed(),
        }
        // This pause also ends when the node ends, so that the task does not outlive it.
        if matches!(timeout(PAUSE, frames.recv()).await, Ok(None)) {
            return None;
        }
        while frames.try_recv().is_ok() {}
    }
}

/// Connects to the first address that belongs to the member.
async fn connect(
    server: &ServerContext,
    identity: Option<&Identity>,
    ends: &Ends,
    old: &mut OldHello,
) -> Result<Stream, NoLink> {
    let looked_up = timeout(PATIENCE, lookup_host(&ends.address)).await;
    let (resolved, mut why) = match looked_up {
        Ok(Ok(resolved)) => (resolved.collect(), NoLink::Silent),
        Ok(Err(error)) => (Vec::new(), NoLink::Misfit(error.to_string())),
        Err(_) => (Vec::new(), NoLink::Silent),
    };
    for (address, has_moved) in ends.addresses(resolved, server.address_given_by(ends.to)) {
        match introduce(server, identity, ends, address, old).await {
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

async fn introduce(
    server: &ServerContext,
    identity: Option<&Identity>,
    ends: &Ends,
    address: SocketAddr,
    old: &mut OldHello,
) -> Result<Stream, NoLink> {
    if !old.is_needed() {
        match send_first(server, identity, ends, address, *old).await? {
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
    match send_first(server, identity, ends, address, *old).await? {
        Ok((stream, welcome)) => server.welcomed(ends, &welcome).map(|()| stream),
        Err(error) => Err(failed(&error)),
    }
}

/// Connects, sends the first frame, and waits for the answer.
async fn send_first<T: DeserializeOwned>(
    server: &ServerContext,
    identity: Option<&Identity>,
    ends: &Ends,
    address: SocketAddr,
    old: OldHello,
) -> Result<Result<(Stream, T), frame::Error>, NoLink> {
    let mut stream = open(ends, address, identity).await?;
    let first = server.first_frame(ends, stream.tcp().local_addr().ok(), old);
    let mut inbox = Inbox::default();
    let greeted = timeout(HANDSHAKE, greet(&mut stream, &mut inbox, ends.group, &first)).await;
    Ok(greeted.map_err(|_| NoLink::Silent)?.map(|answer| (stream, answer)))
}

/// Connects, over TLS if this node has an identity.
async fn open(
    ends: &Ends,
    address: SocketAddr,
    identity: Option<&Identity>,
) -> Result<Stream, NoLink> {
    let connect = || async {
        let connected = timeout(PATIENCE, TcpStream::connect(address)).await;
        let Ok(Ok(stream)) = connected else { return Err(NoLink::Silent) };
        stream.set_nodelay(true).map_err(|_| NoLink::Silent)?;
        break_when_cut(&stream);
        Ok(stream)
    };
    let secured = Stream::connect(connect().await?, identity, one_node(ends.group, ends.to));
    match timeout(HANDSHAKE, secured).await {
        Ok(Ok(stream)) => Ok(stream),
        // The other member may have no TLS yet.
        _ if identity.is_some_and(Identity::allows_plain) => connect().await.map(Stream::Plain),
        Ok(Err(error)) => Err(failed(&frame::Error::Io(error))),
        Err(_) => Err(NoLink::Silent),
    }
}

fn failed(error: &frame::Error) -> NoLink {
    match error {
        frame::Error::Io(error) if is_of_tls(error) => NoLink::Misfit(error.to_string()),
        frame::Error::Closed | frame::Error::Io(_) => NoLink::Silent,
        error => NoLink::Misfit(error.to_string()),
    }
}
