//! A short form for the messages that members send most: client commands, and their acknowledgement.
//!
//! Its numbers have a fixed width, which is quicker to encode and decode. The form takes the place of the header in a
//! [`MemberMessage`]: the variant 100 of the message, and then the header's numbers as one run of bytes, eight for each.
//! After that come the entries, each of them a timestamp, a run of two numbers (the client, the sequence number) and the command.
//!
//! Programs of version 0.1 do not know this form. So a node sends it only to members that have said that they read it:
//! `Readers`.

use crate::extended::Extended;
use crate::protocol::MemberMessage;
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Members, Slot, Term};
use quorate::raft::Message;
use quorate::replica::{Body, Entry, Header, Request};
use quorate::time::Instant;
use serde::de::{DeserializeOwned, DeserializeSeed, Error, SeqAccess, Visitor};
use serde::ser::{SerializeSeq, SerializeTuple, Serializer};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

/// The members that read the short form.
///
/// When a member connects, the node asks it with a fresh number, and only the answer to that number counts. So an answer that
/// was on its way when the member started anew, perhaps with another program, changes nothing. A question can be lost, if the
/// connection to the member is not open yet. Then the node asks again when the member asks. Other programs ignore both.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Readers {
    others: Members,
    /// Whether this node's host reads it.
    and_me: bool,
    /// The number of the last question to each member.
    asked: BTreeMap<Slot, u64>,
}

/// Asks whether the receiver reads the short form. A number follows.
const QUESTION: &[u8] = b"short form?";
/// Says that the sender reads the short form. The number of the question follows.
const ANSWER: &[u8] = b"short form!";

/// Whether these bytes are a question or an answer.
pub(crate) fn is_meant(bytes: &[u8]) -> bool {
    bytes.starts_with(QUESTION) || bytes.starts_with(ANSWER)
}

impl Readers {
    pub(crate) const NONE: Self =
        Self { others: Members::NONE, and_me: false, asked: BTreeMap::new() };

    /// For groups that version 0.1 did not have: every member reads the short form.
    pub(crate) const ALL: Self =
        Self { others: Members::first(Members::MOST), and_me: true, asked: BTreeMap::new() };

    /// Records that this node's host reads the short form.
    pub(crate) const fn add_me(&mut self) {
        self.and_me = true;
    }

    /// What to send to a member that has connected: it may have started anew, with another program.
    pub(crate) fn met(&mut self, member: Slot, now: Instant) -> Option<Vec<u8>> {
        self.others = self.others.without(member);
        let last = self.asked.entry(member).or_default();
        *last = now.as_micros().max(last.saturating_add(1));
        self.question(member)
    }

    fn question(&self, member: Slot) -> Option<Vec<u8>> {
        let number = self.asked.get(&member).filter(|_| self.and_me)?;
        Some([QUESTION, &number.to_le_bytes()].concat())
    }

    /// Takes a question or an answer, and returns what to send to its sender.
    pub(crate) fn hear(&mut self, from: Slot, bytes: &[u8]) -> Vec<Vec<u8>> {
        let asked = self.asked.get(&from).map(|number| number.to_le_bytes());
        if asked.is_some_and(|number| bytes.strip_prefix(ANSWER) == Some(&number)) {
            self.others = self.others.with(from);
        }
        let Some(number) = bytes.strip_prefix(QUESTION).filter(|_| self.and_me) else {
            return Vec::new();
        };
        let question = self.question(from).filter(|_| !self.others.contains(from));
        std::iter::once([ANSWER, number].concat()).chain(question).collect()
    }

    /// Whether all of these members read the short form.
    pub(crate) fn include(&self, members: Members) -> bool {
        members.minus(self.others).is_empty()
    }
}

/// A message to be sent in the short form, with borrowed entries.
#[derive(Clone, Debug)]
pub struct Short<E> {
    message: Message,
    entries: E,
}

impl<'a, C: 'a, E: Iterator<Item = &'a Entry<C>> + Clone> Short<E> {
    /// The short form of a message. `None` if it has none.
    pub fn of(header: &Header, entries: E) -> Option<Self> {
        let is_command =
            |entry: &Entry<C>| matches!(entry.body, Body::Request(Request::Command { .. }));
        let is_usual = match header.message {
            Message::Matched { .. } => true,
            Message::Append { .. } => entries.clone().all(is_command),
            _ => false,
        };
        let is_short = is_usual && !header.early && !header.bare;
        is_short.then_some(Self { message: header.message, entries })
    }
}

impl<'a, C: Serialize + 'a, E: Iterator<Item = &'a Entry<C>> + Clone> Serialize for Short<E> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut parts = to.serialize_tuple(2)?;
        parts.serialize_element(&Extended::<Message, Numbers>::Second(Numbers(self.message)))?;
        parts.serialize_element(&Commands(&self.entries))?;
        parts.end()
    }
}

/// A header as a run of numbers.
struct Numbers(Message);

/// The numbers of a message with entries, and of an acknowledgement.
const APPEND: usize = 7;
const MATCHED: usize = 3;

/// Numbers as bytes.
fn bytes_of<const N: usize, const B: usize>(numbers: [u64; N]) -> [u8; B] {
    let mut bytes = [0; B];
    for (to, number) in bytes.chunks_exact_mut(8).zip(numbers) {
        to.copy_from_slice(&number.to_le_bytes());
    }
    bytes
}

/// The numbers in bytes, if there are that many.
fn numbers_in<const N: usize>(bytes: &[u8]) -> Option<[u64; N]> {
    let (chunks, rest) = bytes.as_chunks::<8>();
    let chunks: &[[u8; 8]; N] = chunks.try_into().ok().filter(|_| rest.is_empty())?;
    Some(chunks.map(u64::from_le_bytes))
}

impl Serialize for Numbers {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Message::Append { term, prev, entries, count, commit, round } => {
                let numbers: [u64; APPEND] = [
                    term.number(),
                    prev.term.number(),
                    prev.index.number(),
                    entries.number(),
                    u64::from(count),
                    commit.number(),
                    round,
                ];
                to.serialize_bytes(&bytes_of::<APPEND, { 8 * APPEND }>(numbers))
            }
            Message::Matched { term, matched, round } => {
                let numbers: [u64; MATCHED] = [term.number(), matched.number(), round];
                to.serialize_bytes(&bytes_of::<MATCHED, { 8 * MATCHED }>(numbers))
            }
            _ => Err(serde::ser::Error::custom("the message has no short form")),
        }
    }
}

impl<'de> Deserialize<'de> for Numbers {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Run;
        impl Visitor<'_> for Run {
            type Value = Numbers;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the numbers of a message")
            }
            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Numbers, E> {
                if let Some([term, matched, round]) = numbers_in::<MATCHED>(bytes) {
                    let (term, matched) = (Term::new(term), Index::new(matched));
                    return Ok(Numbers(Message::Matched { term, matched, round }));
                }
                let numbers = numbers_in::<APPEND>(bytes);
                let [term, before, index, entries, count, commit, round] =
                    numbers.ok_or_else(|| E::invalid_length(bytes.len(), &self))?;
                let prev = EntryId::new(Term::new(before), Index::new(index));
                let count = u32::try_from(count).map_err(E::custom)?;
                let (term, entries, commit) =
                    (Term::new(term), Term::new(entries), Index::new(commit));
                Ok(Numbers(Message::Append { term, prev, entries, count, commit, round }))
            }
        }
        from.deserialize_bytes(Run)
    }
}

/// Encodes client commands as a list.
struct Commands<'a, E>(&'a E);

impl<'a, C: Serialize + 'a, E: Iterator<Item = &'a Entry<C>> + Clone> Serialize
    for Commands<'_, E>
{
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut list = to.serialize_seq(Some(self.0.clone().count()))?;
        for Entry { stamp, body } in self.0.clone() {
            let Body::Request(Request::Command { client, sequence, command }) = body else {
                return Err(serde::ser::Error::custom("the entry has no short form"));
            };
            list.serialize_element(&(stamp, Key(*client, *sequence), command))?;
        }
        list.end()
    }
}

/// The session of a command, and its number there.
struct Key(ClientId, u64);

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_bytes(&bytes_of::<2, 16>([self.0.number(), self.1]))
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Two;
        impl Visitor<'_> for Two {
            type Value = Key;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("two numbers")
            }
            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Key, E> {
                let numbers = numbers_in(bytes);
                let [client, sequence] =
                    numbers.ok_or_else(|| E::invalid_length(bytes.len(), &self))?;
                Ok(Key(ClientId::new(client), sequence))
            }
        }
        from.deserialize_bytes(Two)
    }
}

/// A message that has arrived, in either form.
#[derive(Clone, Debug)]
pub struct Received<C>(pub MemberMessage<C>);

impl<'de, C: DeserializeOwned> Deserialize<'de> for Received<C> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let message = Message::Stale { term: Term::ZERO };
        let header = Header { message, early: false, bare: false };
        let mut message = MemberMessage { header, entries: Vec::new(), chunk: Vec::new() };
        Into(&mut message).deserialize(from)?;
        Ok(Self(message))
    }
}

/// Decodes either form into an existing message, whose buffers are reused.
pub(crate) struct Into<'a, C>(pub(crate) &'a mut MemberMessage<C>);

impl<'de, C: DeserializeOwned> DeserializeSeed<'de> for Into<'_, C> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        // A message, two flags, the entries and a chunk: the parts of a `MemberMessage`, whose encodings follow each other.
        from.deserialize_tuple(5, self)
    }
}

impl<'de, C: DeserializeOwned> Visitor<'de> for Into<'_, C> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a message of a member")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<(), A::Error> {
        let MemberMessage { header, entries, chunk } = self.0;
        entries.clear();
        chunk.clear();
        match next(&mut from)? {
            Extended::First(message) => {
                let (early, bare) = (next(&mut from)?, next(&mut from)?);
                *header = Header { message, early, bare };
                let listed = from.next_element_seed(Refill(entries, |entry| entry, PhantomData))?;
                listed.ok_or_else(|| Error::custom("the entries are missing"))?;
                chunk.extend_from_slice(next::<&[u8], _>(&mut from)?);
            }
            Extended::Second(Numbers(message)) => {
                *header = Header { message, early: false, bare: false };
                let command = |(stamp, Key(client, sequence), command): (Stamp, Key, C)| {
                    let body = Body::Request(Request::Command { client, sequence, command });
                    Entry { stamp, body }
                };
                let listed = from.next_element_seed(Refill(entries, command, PhantomData))?;
                listed.ok_or_else(|| Error::custom("the entries are missing"))?;
            }
        }
        Ok(())
    }
}

fn next<'de, T: Deserialize<'de>, A: SeqAccess<'de>>(from: &mut A) -> Result<T, A::Error> {
    from.next_element()?.ok_or_else(|| Error::custom("a part of the message is missing"))
}

/// Decodes a list of items into an existing vector of what `make` makes of them.
struct Refill<'a, T, F, I>(&'a mut Vec<T>, F, PhantomData<I>);

impl<'de, T, I: Deserialize<'de>, F: Fn(I) -> T> DeserializeSeed<'de> for Refill<'_, T, F, I> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_seq(self)
    }
}

impl<'de, T, I: Deserialize<'de>, F: Fn(I) -> T> Visitor<'de> for Refill<'_, T, F, I> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<(), A::Error> {
        while let Some(item) = from.next_element()? {
            self.0.push(self.1(item));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::Outgoing;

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
        let (Received(message), rest) = postcard::take_from_bytes(bytes).ok()?;
        rest.is_empty().then_some(message)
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
            let short = Short::of(&header, entries.iter()).expect("it has a short form");
            let short = postcard::to_stdvec(&short).unwrap();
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
        let none: [Entry<String>; 0] = [];
        let vote = Message::VoteReply { term: Term::new(1), granted: true };
        assert!(Short::of(&Header { message: vote, ..append(0) }, none.iter()).is_none());
        assert!(Short::of(&Header { early: true, ..append(0) }, none.iter()).is_none());
        assert!(Short::of(&Header { bare: true, ..append(1) }, none.iter()).is_none());
        for body in [Body::Barrier, Body::Due("due".to_owned())] {
            let entries = [entry(1, command(1)), entry(2, body)];
            assert!(Short::of(&append(2), entries.iter()).is_none());
        }
    }

    #[test]
    fn members_agree_on_the_short_form_although_a_question_is_lost() {
        let (one, two, now) = (Slot::new(1), Slot::new(2), Instant::ORIGIN);
        let (mut mine, mut theirs) = (Readers::NONE, Readers::NONE);
        assert!(mine.met(two, now).is_none(), "its host does not read it");
        assert!(mine.include(Members::NONE) && !mine.include(Members::only(two)));
        mine.add_me();
        theirs.add_me();
        let lost = mine.met(two, now);
        assert!(lost.is_some_and(|bytes| is_meant(&bytes)) && !is_meant(b"something else"));
        let mut to_me = vec![theirs.met(one, now).unwrap()];
        for _ in 0..3 {
            let answers: Vec<_> = to_me.iter().flat_map(|it| mine.hear(two, it)).collect();
            to_me = answers.iter().flat_map(|it| theirs.hear(one, it)).collect();
        }
        assert!(to_me.is_empty(), "nothing more to say");
        assert!(mine.include(Members::only(two)) && theirs.include(Members::only(one)));
        assert!(!mine.include(Members::only(two).with(one)));
    }

    #[test]
    fn an_answer_from_before_a_restart_does_not_count() {
        let (one, two, now) = (Slot::new(1), Slot::new(2), Instant::ORIGIN);
        let (mut mine, mut theirs) = (Readers::NONE, Readers::NONE);
        mine.add_me();
        theirs.add_me();
        let late = theirs.hear(one, &mine.met(two, now).unwrap());
        let question = mine.met(two, now).unwrap();
        late.iter().for_each(|it| drop(mine.hear(two, it)));
        assert!(!mine.include(Members::only(two)), "it may have started with another program");
        theirs.hear(one, &question).iter().for_each(|it| drop(mine.hear(two, it)));
        assert!(mine.include(Members::only(two)));
        let _ = mine.met(two, now);
        assert!(!mine.include(Members::only(two)));
    }
}
