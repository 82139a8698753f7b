//! A short form for the messages that members send most: client commands, and their acknowledgement.
//!
//! Its numbers have a fixed width, which is quicker to encode and decode. A *run* is its length in one byte, and then numbers of
//! eight bytes each, little-endian. The body of a frame is:
//!
//! | part | content |
//! |---|---|
//! | the byte 100 | no message of the long form begins with it |
//! | a run | `Append`: term, term and index of the entry before, term of the entries, count, commit index, round. `Matched`: term, index, round |
//! | the number of entries | in `postcard`'s format |
//! | each entry | a run with the timestamp, a run with the client and the sequence number, and the command in `postcard`'s format |
//!
//! Programs of version 0.1 do not know this form. So a node sends it only to members that have said that they read it:
//! `readers`. [`MemberMessage::read`] reads both forms.

mod readers;

pub(crate) use readers::{Readers, is_meant};

use super::frame::{self, Kind};
use super::protocol::{MemberMessage, Outgoing};
use quorate::StateMachine;
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, GroupId, Index, Term};
use quorate::raft::Message;
use quorate::replica::{Body, Entry, Header, Replica, Request};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The first byte of the short form.
pub(crate) const MARK: u8 = 100;

/// The bytes of an entry before its command.
const RUNS: usize = 26;

/// Encodes a message of a replica as a frame, in the short form if the message has one. The former content of `frame` is
/// replaced.
///
/// # Errors
/// As [`frame::encode_into`].
#[inline]
pub fn encode_into<S: StateMachine<Command: Serialize>>(
    group: GroupId,
    header: &Header,
    replica: &Replica<S>,
    frame: &mut Vec<u8>,
) -> Result<(), frame::Error> {
    frame::begin(frame);
    match write(header, || replica.entries_of(header), frame) {
        Some(()) => frame::finish(Kind::Member, group, frame),
        None => encode_long(group, header, replica, frame),
    }
}

/// As [`encode_into`], in the form that every version reads.
#[inline(never)]
pub(crate) fn encode_long<S: StateMachine<Command: Serialize>>(
    group: GroupId,
    header: &Header,
    replica: &Replica<S>,
    frame: &mut Vec<u8>,
) -> Result<(), frame::Error> {
    let (entries, chunk) = (replica.entries_of(header), replica.chunk_of(header));
    frame::encode_into(Kind::Member, group, &Outgoing { header: *header, entries, chunk }, frame)
}

/// Appends the short form of a message to `body`. `None` if the message has none; `body` may have grown then.
#[inline]
pub fn write<'a, C: Serialize + 'a, E: Iterator<Item = &'a Entry<C>>>(
    header: &Header,
    entries: impl FnOnce() -> E,
    body: &mut Vec<u8>,
) -> Option<()> {
    match header.message {
        _ if header.early || header.bare => return None,
        Message::Matched { term, matched, round } => {
            body.extend_from_slice(&head::<27>(&[term.number(), matched.number(), round]));
        }
        Message::Append { term, prev, entries: of, count, commit, round } => {
            body.extend_from_slice(&head::<59>(&[
                term.number(),
                prev.term.number(),
                prev.index.number(),
                of.number(),
                u64::from(count),
                commit.number(),
                round,
            ]));
            if count > 0 {
                body.pop();
                write_commands(count, entries(), body)?;
            }
        }
        _ => return None,
    }
    Some(())
}

/// A message without entries: the mark, a run, and the number zero.
#[inline]
fn head<const BYTES: usize>(numbers: &[u64]) -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    bytes[0] = MARK;
    put_run(numbers, &mut bytes[1..]);
    bytes
}

/// `None` unless the entries are `count` commands of clients.
fn write_commands<'a, C: Serialize + 'a>(
    count: u32,
    entries: impl Iterator<Item = &'a Entry<C>>,
    to: &mut Vec<u8>,
) -> Option<()> {
    frame::append(&count, to).ok()?;
    let mut missing = count;
    for Entry { stamp, body } in entries {
        let Body::Request(Request::Command { client, sequence, command }) = body else {
            return None;
        };
        let mut runs = [0; RUNS];
        put_run(&[stamp.millis() << 16 | u64::from(stamp.counter())], &mut runs);
        put_run(&[client.number(), *sequence], &mut runs[9..]);
        to.extend_from_slice(&runs);
        frame::append(command, to).ok()?;
        missing = missing.checked_sub(1)?;
    }
    (missing == 0).then_some(())
}

#[inline]
fn put_run(numbers: &[u64], to: &mut [u8]) {
    to[0] = size_of_val(numbers) as u8;
    // Without `zip`, which the compiler does not always inline.
    for (nth, number) in numbers.iter().enumerate() {
        to[1..].as_chunks_mut().0[nth] = number.to_le_bytes();
    }
}

/// Removes a run of `N` numbers from the front, if the bytes begin with one.
#[inline]
fn take_run<const N: usize>(bytes: &mut &[u8]) -> Option<[u64; N]> {
    let (run, rest) = bytes.split_at_checked(1 + 8 * N)?;
    let (_, numbers) = run.split_first().filter(|(length, _)| usize::from(**length) == 8 * N)?;
    let numbers = numbers.as_chunks().0.first_chunk::<N>()?;
    *bytes = rest;
    Some(std::array::from_fn(|nth| u64::from_le_bytes(numbers[nth])))
}

/// Decodes the bytes after the mark into a message that has no entries yet. `None` if they are malformed.
#[inline(always)]
pub(crate) fn read<C: DeserializeOwned>(
    mut bytes: &[u8],
    into: &mut MemberMessage<C>,
) -> Option<()> {
    (into.header.early, into.header.bare) = (false, false);
    if let Some([term, before, index, entries, count, commit, round]) = take_run(&mut bytes) {
        let prev = EntryId::new(Term::new(before), Index::new(index));
        let (term, entries, commit) = (Term::new(term), Term::new(entries), Index::new(commit));
        let count = u32::try_from(count).ok()?;
        into.header.message = Message::Append { term, prev, entries, count, commit, round };
    } else {
        let [term, matched, round] = take_run(&mut bytes)?;
        let (term, matched) = (Term::new(term), Index::new(matched));
        into.header.message = Message::Matched { term, matched, round };
    }
    if bytes == [0] { Some(()) } else { read_commands(bytes, &mut into.entries) }
}

fn read_commands<C: DeserializeOwned>(bytes: &[u8], into: &mut Vec<Entry<C>>) -> Option<()> {
    let (count, mut bytes) = postcard::take_from_bytes::<u32>(bytes).ok()?;
    // Each entry has at least its two runs, so a false count reserves little.
    into.reserve((count as usize).min(bytes.len() / RUNS));
    for _ in 0..count {
        let ([stamp], [client, sequence]) = (take_run(&mut bytes)?, take_run(&mut bytes)?);
        let (command, rest) = postcard::take_from_bytes(bytes).ok()?;
        let request = Request::Command { client: ClientId::new(client), sequence, command };
        into.push(Entry { stamp: Stamp::ZERO.plus(stamp), body: Body::Request(request) });
        bytes = rest;
    }
    bytes.is_empty().then_some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(stamp: u64, body: Body<String>) -> Entry<String> {
        Entry { stamp: Stamp::at_millis(stamp), body }
    }

    fn command(sequence: u64) -> Body<String> {
        let (client, command) = (ClientId::new(u64::MAX - sequence), "x".repeat(sequence as usize));
        Body::Request(Request::Command { client, sequence, command })
    }

    fn append(count: u32) -> Header {
        let prev = EntryId::new(Term::new(2), Index::new(1 << 40));
        let (term, commit) = (Term::new(3), Index::new(7));
        let message = Message::Append { term, prev, entries: term, count, commit, round: 9 };
        Header { message, early: false, bare: false }
    }

    fn read(bytes: &[u8]) -> Option<MemberMessage<String>> {
        let mut message = MemberMessage::empty();
        message.read(bytes).ok().map(|()| message)
    }

    fn short(header: &Header, entries: &[Entry<String>]) -> Option<Vec<u8>> {
        let mut body = Vec::new();
        write(header, || entries.iter(), &mut body).map(|()| body)
    }

    fn parts(message: &MemberMessage<String>) -> (Header, &[Entry<String>], &[u8]) {
        (message.header, &message.entries, &message.chunk)
    }

    #[test]
    fn both_forms_of_a_message_are_read_as_the_same() {
        let (term, matched) = (Term::new(3), Index::new(12));
        let message = Message::Matched { term, matched, round: 1 };
        let matched = Header { message, ..append(0) };
        let commands: Vec<_> = (1..4).map(|n| entry(1_000 + n, command(n))).collect();
        for (header, entries) in [(matched, &[][..]), (append(0), &[]), (append(3), &commands)] {
            let short = short(&header, entries).expect("it has a short form");
            let long = Outgoing { header, entries: entries.iter(), chunk: &[] };
            let long = postcard::to_stdvec(&long).unwrap();
            for bytes in [&short, &long] {
                let message = read(bytes).unwrap();
                assert_eq!(parts(&message), (header, entries, &[][..]));
                assert!((0..bytes.len()).all(|length| read(&bytes[..length]).is_none()));
                assert!(read(&[&bytes[..], &[0]].concat()).is_none());
            }
            // A program that does not know the short form refuses it.
            assert!(postcard::from_bytes::<MemberMessage<String>>(&short).is_err());
        }
    }

    #[test]
    fn messages_with_other_content_have_no_short_form() {
        assert!(short(&append(2), &[entry(1, command(1))]).is_none(), "an entry is missing");
        let vote = Message::VoteReply { term: Term::new(1), granted: true };
        assert!(short(&Header { message: vote, ..append(0) }, &[]).is_none());
        assert!(short(&Header { early: true, ..append(0) }, &[]).is_none());
        assert!(short(&Header { bare: true, ..append(1) }, &[]).is_none());
        for body in [Body::Barrier, Body::Due("due".to_owned())] {
            let entries = [entry(1, command(1)), entry(2, body)];
            assert!(short(&append(2), &entries).is_none());
        }
    }

    #[test]
    fn the_bytes_are_those_of_the_table() {
        let run =
            |numbers: &[u64]| numbers.iter().flat_map(|it| it.to_le_bytes()).collect::<Vec<_>>();
        let commands = vec![Entry { stamp: Stamp::at_millis(5).plus(6), body: command(2) }; 200];
        let each = (commands[0].stamp, run(&[u64::MAX - 2, 2]), "xx");
        let table = (100_u8, run(&[3, 2, 1 << 40, 3, 200, 7, 9]), vec![each; 200]);
        assert_eq!(short(&append(200), &commands), postcard::to_stdvec(&table).ok());
        let message = Message::Matched { term: Term::new(3), matched: Index::new(12), round: 1 };
        let table = (100_u8, run(&[3, 12, 1]), 0_u8);
        assert_eq!(short(&Header { message, ..append(0) }, &[]), postcard::to_stdvec(&table).ok());
    }
}
