//! The clients that are connected.

use super::connections::OF_ONE_CLIENT;
use crate::client::links::quota::{SendQueue, TOGETHER};
use crate::signing::Reply;
use crate::wire::frame::{self, Kind};
use quorate::id::{ClientId, GroupId};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The clients that are connected, each with the queue for its replies. Clients with one key may share a connection.
#[derive(Debug, Default)]
pub struct Clients(BTreeMap<(ClientId, u64), SendQueue>);

impl Clients {
    /// Adds a client on the connection of this number.
    pub fn opened(&mut self, connection: u64, client: ClientId, replies: SendQueue) {
        self.0.insert((client, connection), replies);
    }

    /// Removes a connection that has ended.
    pub fn closed(&mut self, connection: u64) {
        self.0.retain(|(_, number), _| *number != connection);
    }

    /// Sends each reply on the newest connections of its client: at most as many as one client may have open.
    pub fn reply(&self, group: GroupId, replies: &[Arc<Reply>]) {
        let mut joined = BTreeMap::<u64, (&SendQueue, Arc<Vec<u8>>)>::new();
        for reply in replies {
            let connections = self.0.range((reply.client, 0)..=(reply.client, u64::MAX));
            let mut frame = None;
            // A client that does not read its replies gets no more. It repeats its request later.
            for ((_, number), queue) in
                connections.rev().take(OF_ONE_CLIENT).filter(|it| !it.1.is_full())
            {
                let encode = || frame::encode(Kind::Reply, group, &**reply).map(Arc::new);
                let Ok(frame) = frame.get_or_insert_with(encode) else { break };
                match joined.get_mut(number) {
                    Some((_, bytes)) if bytes.len() + frame.len() <= TOGETHER => {
                        Arc::make_mut(bytes).extend_from_slice(frame);
                    }
                    _ => {
                        let full = joined.insert(*number, (queue, Arc::clone(frame)));
                        full.iter().for_each(|(queue, bytes)| queue.send(bytes));
                    }
                }
            }
        }
        joined.values().for_each(|(queue, bytes)| queue.send(bytes));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::legacy::runtime::quota_for_replies;
    use crate::signing::Signature;
    use quorate::bounded::List;
    use quorate::hlc::Stamp;
    use quorate::id::{EntryId, Slot};
    use std::sync::mpsc::channel;

    /// The connection of each write, if clients 1 and 2 share all connections and each gets an answer of this length.
    fn writes(connections: u64, length: usize) -> Vec<u64> {
        let (mut clients, (tell, told)) = (Clients::default(), channel());
        let replies = [1, 2].map(ClientId::new).map(|client| {
            for number in 0..connections {
                let tell = tell.clone();
                let put = Box::new(move |waiting| tell.send((number, waiting)).is_ok());
                clients.opened(number, client, SendQueue::new(quota_for_replies(), put));
            }
            let (mut result, signature) = (List::new(), Signature::from_bytes(&[0; 64]));
            result.extend(&vec![0; length]).unwrap();
            let (from, entry, stamp) = (Slot::new(0), EntryId::ZERO, Stamp::ZERO);
            Arc::new(Reply {
                from,
                client,
                sequence: 1,
                entry,
                stamp,
                result,
                is_stale: false,
                signature,
            })
        });
        clients.reply(GroupId::new(1), &replies);
        told.try_iter().map(|(number, _)| number).collect()
    }

    #[test]
    fn short_replies_are_written_together_to_the_newest_connections() {
        assert_eq!(writes(20, 10), Vec::from_iter(20 - OF_ONE_CLIENT as u64..20));
    }

    #[test]
    fn a_long_reply_takes_no_room_from_another_client_on_its_connection() {
        assert_eq!(writes(1, 2 << 20), [0, 0]);
    }
}
