//! The connection of a client: reads its requests, and writes the replies.

use super::net::{Inbox, READ};
use super::spawn;
use crate::outlet::{Backlog, Outlet, outlet};
use crate::stream::Stream;
use quorate::id::ClientId;
use quorate_host::client::links::{Quota, Reservation, SendQueue, Waiting};
use quorate_host::council::runtime::{Access, BACKPRESSURE, SHARERS, quota_for_replies};
use quorate_host::group::council::Permit;
use quorate_host::signing::Request;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::work::FRAMES;
use std::collections::BTreeSet;
use std::io::BufReader;
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;
use std::{mem, thread};

/// A reply that waits, within the quota of its client ID and within that of the connection.
type Reply = (Waiting, Reservation);

/// Makes the queue of each client ID on one connection. All replies that wait there are together no longer than the longest
/// reply, so a shared connection holds no more memory than any other may.
fn queues_into(replies: Outlet<Reply>) -> impl Fn() -> SendQueue {
    let (replies, all) = (Arc::new(replies), Quota::new(frame::MOST, FRAMES));
    move || {
        let (replies, all) = (Arc::clone(&replies), all.clone());
        let put = move |reply: Waiting| {
            all.take(reply.0.len()).is_some_and(|part| replies.send((reply, part)))
        };
        SendQueue::new(quota_for_replies(), Box::new(put))
    }
}

/// Serves a connection until it ends, or the client sends something that it may not.
pub(super) fn serve(
    stream: &Arc<Stream>,
    number: u64,
    peer: (ClientId, Permit),
    access: &Access,
    events: &impl Inbox,
) {
    let (replies, waiting) = outlet::<Reply>(FRAMES, |((bytes, _), _)| bytes);
    let writer = Arc::clone(stream);
    let Ok(answering) = spawn("answer", move || write_replies(&writer, &waiting)) else { return };
    let (queue, mut sharers) = (queues_into(replies), BTreeSet::new());
    read_requests(stream, peer, access, events, move |client| {
        if !sharers.insert(client) {
            return true;
        }
        sharers.len() <= SHARERS && events.opened(number, client, queue())
    });
    events.closed(number);
    let _ = answering.join();
}

/// Passes on requests, together if they have arrived together. `admit` directs the replies of a client to this connection, and
/// returns `false` if it cannot.
fn read_requests(
    stream: &Stream,
    (proved, permit): (ClientId, Permit),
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
        && let Some(quota) = access.quota_for(proved, request.client)
        && access.allows(permit, &request)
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
fn write_replies(stream: &Arc<Stream>, waiting: &Backlog<Reply>) {
    loop {
        match waiting.write_next(stream, Duration::MAX) {
            Ok(Ok(())) | Err(RecvTimeoutError::Timeout) => {}
            // The client may have got a part of the reply, so the connection cannot be used any more.
            Ok(Err(_)) => return drop(stream.tcp().shutdown(Shutdown::Both)),
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_replies_to_all_clients_of_a_connection_have_a_common_limit() {
        let (replies, waiting) = outlet::<Reply>(FRAMES, |((bytes, _), _)| bytes);
        let (queue, reply) = (queues_into(replies), Arc::new(vec![0; 1 << 20]));
        for _ in 0..2 {
            (0..SHARERS).for_each(|_| queue().send(&reply));
            let held: Vec<_> = std::iter::from_fn(|| waiting.behind()).collect();
            assert_eq!(held.len(), 16);
        }
    }
}
