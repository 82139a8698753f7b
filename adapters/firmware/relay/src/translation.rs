//! Translates between the messages on a serial line and those of an ordinary node. Entries have the same bytes in both.

use crate::line::Answer;
use quorate_host::service::data::Beside;
use quorate_host::service::either::Extended;
use quorate_host::wire::protocol::{self, MemberMessage, ReplyBody};
use quorate_host::service::Service;
use quorate::StateMachine;
use quorate::codec::Codec as _;
use quorate::id::{EntryId, Slot};
use quorate::lease::Table;
use quorate::limits::BOARD;
use quorate::raft::Message;
use quorate::replica::{Body, Entry, Header, Request};

/// What `quorate serve` replicates. As long as there are no data beside the leases, everything has the form that a lease table
/// alone has, which is what the boards replicate.
pub type State = Beside<Table>;
pub type Command = <State as StateMachine>::Command;
pub type Response = <State as StateMachine>::Response;
/// A request of a client, and its outcome.
pub type Asked = protocol::Request<Command, <State as Service>::Query>;
pub type Outcome = ReplyBody<Response, <State as Service>::Answer>;

/// The message for the node. None if the bytes after the header are no entries.
pub fn message_of(header: Header, mut rest: &[u8]) -> Option<MemberMessage<Command>> {
    let (mut entries, mut chunk) = (Vec::new(), Vec::new());
    if let Message::Chunk { .. } = header.message {
        chunk = rest.to_vec();
    } else {
        while !rest.is_empty() {
            entries.push(Entry::decode(&mut rest).ok()?);
        }
    }
    Some(MemberMessage { header, entries, chunk })
}

/// Divides a message of the node into messages that a board takes, each with the bytes that follow it. A leader could have sent
/// them itself.
///
/// # Errors
/// The message has an entry that boards do not know.
pub fn divide(message: &MemberMessage<Command>) -> Result<Vec<(Header, Vec<u8>)>, String> {
    let MemberMessage { header, entries, chunk } = message;
    let is_unknown = |entry: &Entry<Command>| {
        matches!(
            entry.body,
            Body::Due(Extended::Second(_))
                | Body::Request(Request::Command { command: Extended::Second(_), .. })
        )
    };
    if entries.iter().any(is_unknown) {
        return Err("the log has data beside the leases, which the boards do not keep".to_owned());
    }
    let bytes_of = |entries: &[Entry<Command>]| {
        let mut bytes = Vec::new();
        for entry in entries {
            let _ = entry.encode(&mut bytes); // A vector has room.
        }
        bytes
    };
    Ok(match header.message {
        Message::Append { term, prev, entries: of, commit, round, .. } if !entries.is_empty() => {
            let mut prev = prev;
            let part = |part: &[Entry<Command>]| {
                let (before, count) = (prev, part.len() as u32);
                prev = EntryId::new(of, before.index.plus(part.len() as u64));
                let message =
                    Message::Append { term, prev: before, entries: of, count, commit, round };
                (Header { message, ..*header }, bytes_of(part))
            };
            entries.chunks(BOARD.batch).map(part).collect()
        }
        // The board says how much it has, and the leader continues from there.
        Message::Chunk { term, boundary, digest, size, offset, round, .. } => {
            let part = &chunk[..chunk.len().min(BOARD.chunk)];
            let length = part.len() as u32;
            let message = Message::Chunk { term, boundary, digest, size, offset, length, round };
            vec![(Header { message, ..*header }, part.to_vec())]
        }
        _ => vec![(*header, bytes_of(entries))],
    })
}

/// The node's answer, for a board.
pub fn answer_of(body: Outcome) -> Option<Answer> {
    Some(match body {
        ReplyBody::Opened => Answer::Opened {},
        ReplyBody::Done(Extended::First(response)) => Answer::Done { response },
        ReplyBody::Superseded => Answer::Superseded {},
        ReplyBody::NoSession => Answer::NoSession {},
        ReplyBody::NotLeader { leader } => {
            let slot =
                leader.and_then(|(node, _)| u8::try_from(node.number()).ok()?.checked_sub(1));
            Answer::NotLeader { leader: slot.map(Slot::new) }
        }
        ReplyBody::Busy(_) => Answer::Busy {},
        ReplyBody::Rejected(_) => Answer::Rejected {},
        ReplyBody::Unknown => Answer::Unknown {},
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::hlc::Stamp;
    use quorate::id::{ClientId, Index, Term};

    #[test]
    fn a_long_message_is_divided_into_messages_that_follow_each_other() {
        let (term, of) = (Term::new(7), Term::new(5));
        let prev = EntryId::new(Term::new(4), Index::new(30));
        let entry = |n| Entry { stamp: Stamp::at_millis(n), body: Body::Barrier };
        let entries: Vec<Entry<Command>> = (0..20).map(entry).collect();
        let (count, commit) = (20, Index::new(45));
        let message = Message::Append { term, prev, entries: of, count, commit, round: 3 };
        let header = Header { message, early: false, bare: false };
        let parts = divide(&MemberMessage { header, entries: entries.clone(), chunk: vec![] });
        let (mut before, mut arrived) = (prev, Vec::new());
        for (header, bytes) in parts.unwrap() {
            let Message::Append { prev, entries, count, .. } = header.message else { panic!() };
            assert_eq!((prev, entries), (before, of));
            let part = message_of(header, &bytes).unwrap().entries;
            assert_eq!(part.len(), count as usize);
            assert!(part.len() <= BOARD.batch);
            before = EntryId::new(of, prev.index.plus(u64::from(count)));
            arrived.extend(part);
        }
        assert_eq!(arrived, entries);
    }

    #[test]
    fn only_the_beginning_of_a_long_chunk_is_sent() {
        let (term, boundary) = (Term::new(7), EntryId::new(Term::new(4), Index::new(30)));
        let (digest, size, offset, length, round) = (1, 2_000, 100, 1_900, 3);
        let message = Message::Chunk { term, boundary, digest, size, offset, length, round };
        let header = Header { message, early: false, bare: false };
        let chunk: Vec<u8> = (0..1_900).map(|n| n as u8).collect();
        let parts = divide(&MemberMessage { header, entries: vec![], chunk: chunk.clone() });
        let [(header, bytes)] = &parts.unwrap()[..] else { panic!("one message") };
        assert_eq!(bytes, &chunk[..BOARD.chunk]);
        let Message::Chunk { offset: 100, length, .. } = header.message else { panic!() };
        assert_eq!(length as usize, BOARD.chunk);
    }

    #[test]
    fn an_entry_that_boards_do_not_know_is_not_passed_on() {
        let command = quorate::data::Command::Resize { room: 5 };
        let client = ClientId::new(1);
        let request = Request::Command { client, sequence: 1, command: Extended::Second(command) };
        let entry = Entry { stamp: Stamp::ZERO, body: Body::Request(request) };
        let header =
            Header { message: Message::Stale { term: Term::ZERO }, early: false, bare: false };
        assert!(divide(&MemberMessage { header, entries: vec![entry], chunk: vec![] }).is_err());
    }
}
