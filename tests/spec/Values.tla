------------------------------- MODULE Values -------------------------------
(* The values that Raft.tla works with: logs, configurations and messages.  *)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANT None    \* a value that differs from all others

Min(a, b) == IF a < b THEN a ELSE b
Max(a, b) == IF a < b THEN b ELSE a

-----------------------------------------------------------------------------
(* Logs (src/raft/log.rs). An entry has a term and no payload. An entry     *)
(* that changes the configuration has the new one, and any other has None.  *)

Entry(term, config) == [term |-> term, config |-> config]
Entries(term, count) == [i \in 1..count |-> Entry(term, None)]
Id(term, index) == [term |-> term, index |-> index]

TermAt(log, i) == IF i = 0 THEN 0 ELSE log[i].term
IdAt(log, i) == Id(TermAt(log, i), i)
LastId(log) == IdAt(log, Len(log))
Prefix(log, i) == SubSeq(log, 1, i)

\* Both logs reach index i, and are equal up to there.
Agree(a, b, i) == i <= Len(a) /\ i <= Len(b) /\ Prefix(a, i) = Prefix(b, i)

\* election::is_up_to_date
IsUpToDate(last, log) ==
    \/ last.term > LastId(log).term
    \/ last.term = LastId(log).term /\ last.index >= Len(log)

-----------------------------------------------------------------------------
(* Configurations (src/raft/configuration.rs). One with outgoing voters is  *)
(* joint. A witness votes and never leads. Learners decide nothing, so they *)
(* do not appear: every member may receive the log.                         *)

Configuration(voters, outgoing, witnesses) ==
    [voters |-> voters, outgoing |-> outgoing, witnesses |-> witnesses]
Simple(voters) == Configuration(voters, {}, {})

IsMajority(some, voters) == 2 * Cardinality(some \cap voters) > Cardinality(voters)

-----------------------------------------------------------------------------
(* Messages (src/raft/message.rs). A request has no receiver: it is for     *)
(* every member. Refusals do not appear, because they carry only a term.    *)

\* The term of these two is the one in which the candidate would campaign.
PreVoteRequest(from, term, last) ==
    [kind |-> "pre-vote", from |-> from, term |-> term, last |-> last]
PreVoteReply(from, term, to) ==
    [kind |-> "pre-vote reply", from |-> from, term |-> term, to |-> to]

VoteRequest(from, term, last) ==
    [kind |-> "vote", from |-> from, term |-> term, last |-> last]
VoteReply(from, term, to) ==
    [kind |-> "vote reply", from |-> from, term |-> term, to |-> to]

\* Message::Campaign, which is TimeoutNow in the dissertation.
CampaignRequest(from, term, last) ==
    [kind |-> "campaign", from |-> from, term |-> term, last |-> last]

\* Message::Append, Message::Configure and Message::Rest.
AppendRequest(from, term, prev, entries, commit, round) ==
    [kind |-> "append", from |-> from, term |-> term, prev |-> prev,
     entries |-> entries, commit |-> commit, round |-> round]

\* Message::Chunk. It stands for any chunk of the snapshot that ends at this index.
SnapshotChunk(from, term, index, round) ==
    [kind |-> "chunk", from |-> from, term |-> term, index |-> index, round |-> round]

\* Message::Matched. With index 0 also Message::Conflict and Message::Received.
Ack(from, term, index, round) ==
    [kind |-> "ack", from |-> from, term |-> term, index |-> index, round |-> round]

\* A read has a number that no other read has. The code uses the boot number and a counter.
ReadRequest(from, term, read) ==
    [kind |-> "read", from |-> from, term |-> term, read |-> read]
ReadReply(from, term, to, read, index) ==
    [kind |-> "read reply", from |-> from, term |-> term, to |-> to,
     read |-> read, index |-> index]
=============================================================================
