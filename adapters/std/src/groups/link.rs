//! The thread that sends to one other node. It connects, introduces this node and sends frames, and connects again
//! when the connection is lost.

use super::Event;
use super::memory::Memory;
use quorate_host::group::cluster::HAS_MOVED;
use quorate_host::group::cluster::known::{Answer, Hello, Meaning};
use quorate_host::group::cluster::wire::NODES;
use quorate_host::logging::tell;
use quorate_host::server::{HANDSHAKE, PAUSE};
use quorate_host::service::Service;
use quorate_host::stream::break_when_cut;
use quorate_host::wire::frame::{self, Kind};
use std::io::Write as _;
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::time::{Duration, Instant};

/// The most frames that wait to be sent to another node. More are dropped: the protocol sends again what matters.
pub(super) const FRAMES: usize = 256;
/// How long a connection attempt, or a write, may take.
const PATIENCE: Duration = Duration::from_secs(2);
/// The pause after another node has refused this one.
const REFUSED: Duration = Duration::from_millis(250);

/// One direction of the connection between two nodes.
pub(super) struct Link<S: Service> {
    pub(super) hello: Hello,
    pub(super) address: String,
    pub(super) memory: Arc<Memory>,
    pub(super) events: SyncSender<Event<S>>,
}

/// Sends frames until the node ends. Frames that wait while there is no connection are dropped.
pub(super) fn run<S: Service>(link: &Link<S>, frames: &Receiver<Vec<u8>>) {
    let mut reported = None;
    loop {
        match connect(link) {
            Ok(mut stream) => {
                reported = None;
                frames.try_iter().for_each(drop);
                let _ = link.events.send(Event::Accepted(link.hello.to));
                loop {
                    let Ok(frame) = frames.recv() else { return };
                    if stream.write_all(&frame).is_err() {
                        break;
                    }
                }
            }
            Err(why) if why.is_some() && why != reported => {
                let (node, address) = (link.hello.to, &link.address);
                tell(format_args!("node {node} at {address}: {}", why.as_deref().unwrap_or("")));
                reported = why;
            }
            Err(_) => {}
        }
        let until = Instant::now() + if reported.is_some() { REFUSED } else { PAUSE };
        while let Some(left) = until.checked_duration_since(Instant::now()) {
            // The pause also ends when the node ends.
            if frames.recv_timeout(left) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }
}

/// Connects and introduces this node. The error is a reason that does not go away by itself, if there is one.
fn connect<S: Service>(link: &Link<S>) -> Result<TcpStream, Option<String>> {
    let resolved = link.address.to_socket_addrs().map_err(|error| Some(error.to_string()))?;
    let mut why = None;
    for address in resolved {
        let Ok(mut stream) = TcpStream::connect_timeout(&address, PATIENCE) else { continue };
        match introduce(link, &mut stream) {
            Ok(Answer::Accepted(life)) => match link.memory.meet(link.hello.to, life) {
                Some(Ok(())) => return Ok(stream),
                Some(Err(refusal)) => why = Some(refusal.explain(link.hello.to)),
                None => return Err(None),
            },
            Ok(Answer::Refused(refusal)) => {
                let line = match link.memory.refused_by(&refusal) {
                    Meaning::TryAgain(line) => line,
                    Meaning::Moved => {
                        let _ = link.events.send(Event::End(HAS_MOVED.to_owned()));
                        return Err(None);
                    }
                    Meaning::Over(line) => {
                        let _ = link.events.send(Event::End(line));
                        return Err(None);
                    }
                    _ => String::new(),
                };
                why = Some(line);
            }
            Ok(_) | Err(frame::Error::Closed | frame::Error::Io(_)) => {}
            Err(error) => why = Some(error.to_string()),
        }
    }
    Err(why)
}

fn introduce<S: Service>(link: &Link<S>, stream: &mut TcpStream) -> Result<Answer, frame::Error> {
    break_when_cut(stream);
    stream.set_nodelay(true)?;
    stream.set_write_timeout(Some(PATIENCE))?;
    stream.set_read_timeout(Some(HANDSHAKE))?;
    stream.write_all(&frame::encode(Kind::Hello, NODES, &link.hello)?)?;
    frame::read(stream, &mut Vec::new(), Kind::Hello, NODES)
}
