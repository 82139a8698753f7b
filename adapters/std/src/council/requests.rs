//! The connection of a client: reads its requests, and writes the replies.

use super::net::{Inbox, READ};
use super::spawn;
use crate::outlet::{Backlog, outlet};
use crate::stream::Stream;
use quorate::id::ClientId;
use quorate_host::council::runtime::{
    Access, BACKPRESSURE, SHARERS, SendQueue, Waiting, quota_for_replies,
};
use quorate_host::frame::{self, Kind};
use quorate_host::signing::Request;
use quorate_host::work::FRAMES;
use std::collections::BTreeSet;
use std::io::BufReader;
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;
use std::{mem, thread};

/// Serves a connection until it ends, or the client sends something that it may not.
pub(super) fn serve(
    stream: &Arc<Stream>,
    number: u64,
    proved: ClientId,
    access: &Access,
    events: &impl Inbox,
) {
    let (replies, waiting) = outlet::<Waiting>(FRAMES, |reply| &reply.0);
    let writer = Arc::clone(stream);
    let Ok(answering) = spawn("answer", move || write_replies(&writer, &waiting)) else { return };
    let (replies, mut sharers) = (Arc::new(replies), BTreeSet::new());
    read_requests(stream, proved, access, events, move |client| {
        if !sharers.insert(client) {
            return true;
        }
        let replies = Arc::clone(&replies);
        let queue = SendQueue::new(quota_for_replies(), Box::new(move |reply| replies.send(reply)));
        sharers.len() <= SHARERS && events.opened(number, client, queue)
    });
    events.closed(number);
    let _ = answering.join();
}

/// Passes on requests, together if they have arrived together. `admit` directs the replies of a client to this connection, and
/// returns `false` if it cannot.
fn read_requests(
    stream: &Stream,
    proved: ClientId,
    access: &Access,
    events: &impl Inbox,
    mut admit: impl FnMut(ClientId) -> bool,
) {
    if !admit(proved) {
        return;
    }
    let (mut stream, group) = (BufReader::with_capacity(READ, stream), access.group());
    let (mut bytes, mut requests) = (Vec::new(), Vec::new());
    while let Ok(request) = frame::read::<Request>(&mut stream, &mut bytes, Kind::Request, group)
        && let Some(quota) = access.share(proved, request.client)
        && admit(request.client)
    {
        let reservation = quota.take(bytes.len());
        let is_dropped = reservation.is_none();
        requests.extend(reservation.map(|it| (request, it)));
        let next = stream
            .buffer()
            .first_chunk()
            .and_then(|head| frame::read_head(head, Kind::Request, group).ok());
        let goes_on = !is_dropped && next.is_some_and(|length| length <= stream.buffer().len());
        if !goes_on && !events.requests(mem::take(&mut requests)) {
            return;
        }
        if is_dropped {
            thread::sleep(BACKPRESSURE); // The client repeats its request.
        }
    }
    events.requests(requests);
}

/// Writes the replies to a client until the connection is closed or the client stops reading.
fn write_replies(stream: &Arc<Stream>, waiting: &Backlog<Waiting>) {
    loop {
        match waiting.write_next(stream, Duration::MAX) {
            Ok(Ok(())) | Err(RecvTimeoutError::Timeout) => {}
            // The client may have got a part of the reply, so the connection cannot be used any more.
            Ok(Err(_)) => return drop(stream.tcp().shutdown(Shutdown::Both)),
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}
