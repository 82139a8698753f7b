//! The encoding of messages and writes, for hosts without serde. An enum is the number of its variant, then its fields.

use super::{Base, Message, Snapshot, Write};
use crate::impl_codec;

impl_codec!(struct Snapshot { boundary, size, digest });
impl_codec!(struct Base { snapshot, configuration });

impl_codec!(enum Write {
    0 => Ballot { term, vote },
    1 => Append { term, first, last },
    2 => Configure { entry, configuration },
    3 => Rebase { term, vote, base },
});

impl_codec!(enum Message {
    0 => PreVote { term, last },
    1 => PreVoteReply { term, proposed, granted },
    2 => Vote { term, last, asked_to },
    3 => Campaign { term, last },
    4 => VoteReply { term, granted },
    5 => Append { term, prev, entries, count, commit, round },
    6 => Configure { term, prev, of, configuration, committed },
    7 => Matched { term, matched, round },
    8 => Conflict { term, rejected, hint, round },
    9 => Chunk { term, boundary, digest, size, offset, length, round },
    10 => Received { term, digest, received, round },
    11 => Stale { term },
    12 => ReadIndex { term, life, number },
    13 => ReadIndexReply { term, life, number, index },
    14 => Rest { term, last },
});

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounded::List;
    use crate::codec::{Codec, Malformed, decode_all};
    use crate::id::{EntryId, Index, Members, Slot, Term};
    use crate::raft::Configuration;
    use core::fmt::Debug;

    /// Decoding returns what was encoded. No shorter bytes have a meaning, and no value has two encodings.
    fn check<T: Codec + PartialEq + Debug>(value: &T) {
        let mut bytes = List::<u8, 128>::new();
        value.encode(&mut bytes).unwrap();
        assert_eq!(decode_all::<T>(&bytes).as_ref(), Ok(value));
        for at in 0..bytes.len() {
            assert_eq!(decode_all::<T>(&bytes[..at]), Err(Malformed), "{value:?}");
            let mut other = bytes.clone();
            other[at] ^= 1;
            if let Ok(changed) = decode_all::<T>(&other) {
                let mut again = List::<u8, 128>::new();
                changed.encode(&mut again).unwrap();
                assert_eq!(again, other, "{changed:?}");
            }
        }
        bytes[0] = 15;
        assert_eq!(decode_all::<T>(&bytes), Err(Malformed));
    }

    #[test]
    fn messages_and_writes_are_decoded_as_they_were_encoded() {
        let (term, last) = (Term::new(7), EntryId::new(Term::new(6), Index::new(1 << 40)));
        let (index, configuration) = (last.index, Configuration::of(Members::first(3)));
        let (digest, size, round, number) = (u64::MAX, 5, 1 << 33, 4);
        let base = Base { snapshot: Snapshot { boundary: last, size, digest }, configuration };
        [
            Message::PreVote { term, last },
            Message::PreVoteReply { term, proposed: last.term, granted: true },
            Message::Vote { term, last, asked_to: false },
            Message::Campaign { term, last },
            Message::VoteReply { term, granted: false },
            Message::Append { term, prev: last, entries: term, count: 3, commit: index, round },
            Message::Configure { term, prev: last, of: term, configuration, committed: true },
            Message::Matched { term, matched: index, round },
            Message::Conflict { term, rejected: index, hint: last, round },
            Message::Chunk { term, boundary: last, digest, size, offset: 1, length: 2, round },
            Message::Received { term, digest, received: size, round },
            Message::Stale { term },
            Message::ReadIndex { term, life: 2, number },
            Message::ReadIndexReply { term, life: 2, number, index },
            Message::Rest { term, last },
        ]
        .iter()
        .for_each(check);
        [
            Write::Ballot { term, vote: Some(Slot::new(2)) },
            Write::Append { term, first: index, last: index.next() },
            Write::Configure { entry: last, configuration },
            Write::Rebase { term, vote: None, base },
        ]
        .iter()
        .for_each(check);
    }
}
