//! Values of the code as expressions of `tests/spec/Values.tla`.

use quorate::id::{EntryId, Index, Members, Slot};
use quorate::raft::{Configuration, Log, Message};

/// The specification numbers its members from one.
pub(crate) fn member(slot: Slot) -> usize {
    slot.position() + 1
}

pub(crate) fn vote(vote: Option<Slot>) -> String {
    vote.map_or("None".into(), |slot| member(slot).to_string())
}

pub(crate) fn list(items: impl Iterator<Item = impl ToString>) -> String {
    items.map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}

pub(crate) fn members(members: Members) -> String {
    format!("{{{}}}", list(members.iter().map(member)))
}

pub(crate) fn id(entry: EntryId) -> String {
    format!("Id({},{})", entry.term.number(), entry.index.number())
}

pub(crate) fn configuration(it: &Configuration) -> String {
    let [voters, outgoing, witnesses] = [it.voters(), it.outgoing(), it.witnesses()].map(members);
    format!("Configuration({voters},{outgoing},{witnesses})")
}

/// The log start and the runs, each with its term, its first index and its last index.
pub(crate) fn spans(log: &Log) -> String {
    let start = (log.start().term, log.start().index, log.start().index);
    let runs = log.runs().iter().map(|run| (run.term, run.first, run.last));
    let spans = std::iter::once(start).chain(runs).map(|(term, first, last)| {
        format!("<<{},{},{}>>", term.number(), first.number(), last.number())
    });
    format!("<<{}>>", list(spans))
}

pub(crate) fn read_request(from: Slot, term: u64, read: u64) -> String {
    format!("ReadRequest({},{term},{read})", member(from))
}

pub(crate) fn read_reply(from: Slot, term: u64, to: Slot, read: u64, index: Index) -> String {
    format!("ReadReply({},{term},{},{read},{})", member(from), member(to), index.number())
}

/// A message of elections, replication or snapshots. None for a refusal, and for those of reads.
pub(crate) fn message(from: Slot, to: Slot, message: &Message) -> Option<String> {
    let (from, to, term) = (member(from), member(to), message.term().number());
    let append = |prev, entries: &str, commit: Index, round: u64| {
        format!("AppendRequest({from},{term},{},{entries},{},{round})", id(prev), commit.number())
    };
    Some(match *message {
        Message::PreVote { last, .. } => format!("PreVoteRequest({from},{term},{})", id(last)),
        Message::PreVoteReply { proposed, granted: true, .. } => {
            format!("PreVoteReply({from},{},{to})", proposed.number())
        }
        Message::Vote { last, .. } => format!("VoteRequest({from},{term},{})", id(last)),
        Message::VoteReply { granted: true, .. } => format!("VoteReply({from},{term},{to})"),
        Message::Campaign { last, .. } => format!("CampaignRequest({from},{term},{})", id(last)),
        Message::Append { prev, count: 0, commit, round, .. } => {
            append(prev, "<<>>", commit, round)
        }
        Message::Append { prev, entries, count, commit, round, .. } => {
            append(prev, &format!("Entries({},{count})", entries.number()), commit, round)
        }
        Message::Configure { prev, of, configuration: new, committed, .. } => {
            let entry = format!("<<Entry({},{})>>", of.number(), configuration(&new));
            append(prev, &entry, if committed { prev.index.next() } else { Index::ZERO }, 0)
        }
        Message::Rest { last, .. } => append(last, "<<>>", last.index, 0),
        Message::Chunk { boundary, round, .. } => {
            format!("SnapshotChunk({from},{term},{},{round})", boundary.index.number())
        }
        Message::Matched { matched, round, .. } => {
            format!("Ack({from},{term},{},{round})", matched.number())
        }
        Message::Conflict { round, .. } | Message::Received { round, .. } => {
            format!("Ack({from},{term},0,{round})")
        }
        Message::PreVoteReply { .. }
        | Message::VoteReply { .. }
        | Message::Stale { .. }
        | Message::ReadIndex { .. }
        | Message::ReadIndexReply { .. } => return None,
    })
}
