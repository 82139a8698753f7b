-------------------------------- MODULE Raft --------------------------------
(* Raft as src/raft does it. The comment above each action names the        *)
(* function that performs it. One step of the code is several actions.      *)
(*                                                                          *)
(* The module says what a member may do, and not when. It has no time, so a *)
(* timer may expire at any moment.                                          *)
EXTENDS Values

CONSTANTS Members,   \* numbers above zero
          Without    \* the names of the rules that are left out; empty for the real protocol

Keeps(rule) == rule \notin Without
Rule(rule, condition) == IF Keeps(rule) THEN condition ELSE TRUE

VARIABLES
    founders,   \* the voters of the new group; never changes
    state,      \* for each member, what must become durable: term, vote and log
    disk,       \* for each member, what is durable, and what is being written
    node,       \* for each member, what a restart forgets
    sent,       \* the messages in the network; each may arrive late, often or never
    history     \* what has happened in the whole group

vars == <<founders, state, disk, node, sent, history>>

Blank == [term |-> 0, vote |-> None, log |-> <<>>]

BlankDisk ==
    [state    |-> Blank,  \* the durable term, vote and log
     queue    |-> <<>>,   \* later values of `state` that are being written, oldest first
     snapshot |-> 0,      \* the last index of the newest durable snapshot
     saving   |-> 0]      \* the same for the newest snapshot that the disk was given

\* A member that starts with a snapshot up to this index.
Started(index) ==
    [role    |-> "follower",
     start   |-> index,   \* the log is compacted up to here
     commit  |-> index,
     applied |-> index,
     matched |-> 0,       \* follower: its log agrees with the leader's up to here
     round   |-> 0,       \* the newest round that it began as leader, or heard as follower
     reads   |-> {},      \* the reads that it has accepted and not served
     votes   |-> {},      \* pre-candidate or candidate: who has agreed
     acked   |-> [v \in Members |-> 0],   \* leader: the highest index that each acknowledged
     heard   |-> [v \in Members |-> 0],   \* leader: the newest round that each answered
     waiting |-> {}]      \* leader: the reads that wait for a round

InitWith(voters) ==
    /\ founders = voters
    /\ state = [n \in Members |-> Blank]
    /\ disk = [n \in Members |-> BlankDisk]
    /\ node = [n \in Members |-> Started(0)]
    /\ sent = {}
    /\ history = [elected |-> <<>>,   \* the term of each election that was won
                  commits |-> {},     \* for each term, the last index that its leader committed
                  chosen  |-> <<>>,   \* the committed entries
                  reads   |-> 0,      \* the number of reads
                  stale   |-> FALSE]  \* whether a read has missed a committed entry

-----------------------------------------------------------------------------
(* What a member knows.                                                     *)

Term(n) == state[n].term
Log(n) == state[n].log
Is(n, role) == node[n].role = role

\* The newest configuration in a log. It is rolled back with its entry.
ConfigOf(log) ==
    LET changes == SelectSeq(log, LAMBDA entry : entry.config # None)
    IN IF changes = <<>> THEN Simple(founders) ELSE changes[Len(changes)].config

\* log::configured. A configuration counts from the moment its entry is in the log.
Config(n) ==
    ConfigOf(IF Keeps("ConfigCountsOnAppend") THEN Log(n) ELSE Prefix(Log(n), node[n].commit))

\* configuration::has_quorum_in
IsQuorum(some, config) ==
    /\ IsMajority(some, config.voters)
    /\ Rule("JointNeedsBoth", config.outgoing # {} => IsMajority(some, config.outgoing))

(* A snapshot stands for the committed entries up to an index. They are the *)
(* same on all members (StateMachineSafety), so the index identifies it.    *)
(* A log keeps the entries before its start, but they cannot be sent.       *)
Snapshot(i) == Prefix(history.chosen, i)
Covers(log, i) == i <= Len(log) /\ TermAt(log, i) = TermAt(history.chosen, i)

\* durability::replay. The log that a restart would find now.
DurableLog(n) ==
    LET log == disk[n].state.log
    IN IF Covers(log, disk[n].snapshot) THEN log ELSE Snapshot(disk[n].snapshot)

\* durability::durable
IsDurable(n, i) == Agree(Log(n), DurableLog(n), i)

\* durability::has_ballot. The ballot is the term and the vote.
HasBallot(n) == disk[n].state.term = Term(n) /\ disk[n].state.vote = state[n].vote

\* read::may_serve. The leader has committed an entry of its own term.
HasOwnCommit(n) == TermAt(Log(n), node[n].commit) = Term(n)

-----------------------------------------------------------------------------
(* Parts of actions.                                                        *)

\* durability::persist. The member goes on at once, and the disk follows later.
Write(n, new) ==
    IF new = state[n] THEN UNCHANGED <<state, disk>>
    ELSE /\ state' = [state EXCEPT ![n] = new]
         /\ disk' = [disk EXCEPT ![n].queue = Append(@, new)]
WriteLog(n, log) == Write(n, [state[n] EXCEPT !.log = log])

Set(n, new) == node' = [node EXCEPT ![n] = new]
OnlySet(n, new) == Set(n, new) /\ UNCHANGED <<founders, state, disk, sent, history>>

Send(m) == sent' = sent \cup {m}
OnlySend(m) == Send(m) /\ UNCHANGED <<founders, state, disk, node, history>>

Arrives(m, kind) == m.kind = kind /\ m \in sent

\* The member in another role, without the data of its former role.
As(n, role, votes) ==
    [node[n] EXCEPT !.role = role, !.votes = votes, !.waiting = {},
                    !.acked = Started(0).acked, !.heard = Started(0).heard]

\* election::set_ballot
NewTerm(n, term, vote, role, votes) ==
    /\ Write(n, [state[n] EXCEPT !.term = term, !.vote = vote])
    /\ Set(n, [As(n, role, votes) EXCEPT !.matched = 0, !.round = 0, !.reads = {}])
    /\ UNCHANGED <<founders, sent, history>>

-----------------------------------------------------------------------------
(* Elections.                                                               *)

\* election::adopt. Any message except a pre-vote may bring a higher term.
Adopt(n, term) == term > Term(n) /\ NewTerm(n, term, None, "follower", {})

\* election::step_down. A candidate may give up in the same way.
StepDown(n) == ~Is(n, "follower") /\ OnlySet(n, As(n, "follower", {}))

\* election::is_electable. A member that leaves may campaign until it knows that this is committed.
IsElectable(n) ==
    LET Electorate(config) == config.voters \cup config.outgoing
        IsVoterIn(config) == n \in Electorate(config) \ config.witnesses
    IN \/ IsVoterIn(Config(n))
       \/ /\ n \notin Electorate(Config(n))
          /\ \E i \in node[n].commit + 1..Len(Log(n)) :
                /\ Log(n)[i].config # None
                /\ \A later \in i + 1..Len(Log(n)) : Log(n)[later].config = None
                /\ IsVoterIn(ConfigOf(Prefix(Log(n), i - 1)))

\* election::may_campaign
MayCampaign(n) ==
    /\ ~Is(n, "leader")
    /\ HasBallot(n)
    /\ IsElectable(n)

\* election::start_pre_vote. The term does not change.
StartPreVote(n) == MayCampaign(n) /\ OnlySet(n, As(n, "pre-candidate", {n}))

\* election::send_election_messages. A follower also asks, to wake a quiesced leader.
AskForPreVotes(n) ==
    ~Is(n, "leader") /\ OnlySend(PreVoteRequest(n, Term(n) + 1, LastId(Log(n))))

\* election::on_pre_vote. The reply is no promise, so nothing is written.
GrantPreVote(n, m) ==
    /\ Arrives(m, "pre-vote") /\ m.from # n /\ m.term > Term(n)
    /\ ~Is(n, "leader")
    /\ IsUpToDate(m.last, Log(n))
    /\ OnlySend(PreVoteReply(n, m.term, m.from))

\* election::on_pre_vote_reply
CountPreVote(n, m) ==
    /\ Arrives(m, "pre-vote reply") /\ m.to = n /\ m.term = Term(n) + 1
    /\ Is(n, "pre-candidate")
    /\ OnlySet(n, [node[n] EXCEPT !.votes = @ \cup {m.from}])

\* election::campaign
BecomeCandidate(n) == MayCampaign(n) /\ NewTerm(n, Term(n) + 1, n, "candidate", {n})

\* election::promote
Campaign(n) == Is(n, "pre-candidate") /\ IsQuorum(node[n].votes, Config(n)) /\ BecomeCandidate(n)

\* transfer::send_campaign
HandOver(n) == Is(n, "leader") /\ OnlySend(CampaignRequest(n, Term(n), LastId(Log(n))))

\* transfer::on_campaign. The successor skips the pre-vote.
TakeOver(n, m) ==
    /\ Arrives(m, "campaign") /\ m.from # n /\ m.term = Term(n) /\ m.last = LastId(Log(n))
    /\ BecomeCandidate(n)

\* election::send_election_messages
AskForVotes(n) ==
    /\ Is(n, "candidate")
    /\ Rule("CandidateWaitsForDisk", HasBallot(n))
    /\ OnlySend(VoteRequest(n, Term(n), LastId(Log(n))))

\* election::on_vote. The voter's role and configuration do not matter.
Vote(n, m) ==
    /\ Arrives(m, "vote") /\ m.from # n /\ m.term = Term(n)
    /\ Rule("OneVote", state[n].vote = None)
    /\ Rule("CandidateIsUpToDate", IsUpToDate(m.last, Log(n)))
    /\ Write(n, [state[n] EXCEPT !.vote = m.from])
    /\ UNCHANGED <<founders, node, sent, history>>

\* election::send_election_messages
GrantVote(n) ==
    /\ state[n].vote \notin {None, n}
    /\ Rule("VoteWaitsForDisk", HasBallot(n))
    /\ OnlySend(VoteReply(n, Term(n), state[n].vote))

\* election::on_vote_reply
CountVote(n, m) ==
    /\ Arrives(m, "vote reply") /\ m.to = n
    /\ Is(n, "candidate")
    /\ Rule("VoteIsOfThisTerm", m.term = Term(n))
    /\ OnlySet(n, [node[n] EXCEPT !.votes = @ \cup {m.from}])

\* election::promote. The leader begins its term with a no-op entry.
Lead(n) ==
    /\ Is(n, "candidate")
    /\ Rule("CandidateWaitsForDisk", HasBallot(n))
    /\ IsQuorum(node[n].votes, Config(n))
    /\ WriteLog(n, Append(Log(n), Entry(Term(n), None)))
    /\ Set(n, As(n, "leader", {}))
    /\ history' = [history EXCEPT !.elected = Append(@, Term(n))]
    /\ UNCHANGED <<founders, sent>>

-----------------------------------------------------------------------------
(* The leader.                                                              *)

Extend(n, entries) ==
    /\ Is(n, "leader")
    /\ WriteLog(n, Log(n) \o entries)
    /\ UNCHANGED <<founders, node, sent, history>>

\* step::step_in_full
Propose(n, count) == count > 0 /\ Extend(n, Entries(Term(n), count))

\* configuration::leads_to. The quorums of the two configurations overlap.
LeadsTo(old, new) ==
    /\ new.voters # {}
    /\ IF old.outgoing # {} THEN new.voters = old.voters /\ new.outgoing = {}
       ELSE IF new.outgoing # {} THEN new.outgoing = old.voters
       ELSE Rule("OneVoterAtATime",
                 Cardinality((old.voters \ new.voters) \cup (new.voters \ old.voters)) <= 1)

\* change::check_change and change::reconfigure
Reconfigure(n, config) ==
    /\ Is(n, "leader")
    /\ Rule("ChangeWaitsForOwnCommit", HasOwnCommit(n))
    /\ Rule("OneChangeAtATime", \A i \in node[n].commit + 1..Len(Log(n)) : Log(n)[i].config = None)
    /\ LeadsTo(Config(n), config)
    /\ Extend(n, <<Entry(Term(n), config)>>)

\* replication::next_message. The entries need not be on the leader's disk.
Replicate(n, prev, count, commit, round) ==
    /\ Is(n, "leader")
    /\ prev >= node[n].start /\ prev + count <= Len(Log(n))
    /\ commit <= node[n].commit /\ round <= node[n].round
    /\ OnlySend(AppendRequest(n, Term(n), IdAt(Log(n), prev),
                              SubSeq(Log(n), prev + 1, prev + count), commit, round))

\* replication::on_matched and replication::record_reply
CountAck(n, m) ==
    /\ Arrives(m, "ack") /\ m.from # n
    /\ Is(n, "leader")
    /\ Rule("AckIsOfThisTerm", m.term = Term(n))
    /\ OnlySet(n, [node[n] EXCEPT !.acked[m.from] = Max(@, m.index),
                                  !.heard[m.from] = Max(@, m.round)])

\* replication::commit_held. A leader that is no voter does not count itself.
Commit(n, i) ==
    LET holders == {v \in Members : IF v = n THEN Rule("LeaderWaitsForDisk", IsDurable(n, i))
                                             ELSE node[n].acked[v] >= i}
    IN /\ Is(n, "leader") /\ i > node[n].commit /\ i <= Len(Log(n))
       /\ Rule("CommitOwnTerm", TermAt(Log(n), i) = Term(n))
       /\ IsQuorum(holders, Config(n))
       /\ Set(n, [node[n] EXCEPT !.commit = i])
       /\ history' = [history EXCEPT
                        !.chosen = IF i > Len(@) THEN @ \o SubSeq(Log(n), Len(@) + 1, i) ELSE @,
                        !.commits = {c \in @ : c.term # Term(n)} \cup {Id(Term(n), i)}]
       /\ UNCHANGED <<founders, state, disk, sent>>

-----------------------------------------------------------------------------
(* The follower.                                                            *)

\* follower::follow
FromLeader(n, m, kind) ==
    /\ Arrives(m, kind) /\ m.from # n /\ m.term <= Term(n)
    /\ ~Is(n, "leader")
    /\ Rule("LeaderIsOfThisTerm", m.term = Term(n))
Following(n, m) == [node[n] EXCEPT !.role = "follower", !.votes = {}, !.round = Max(@, m.round)]

\* follower::record_heard. The member takes nothing from the message but its round.
Hear(n, m) ==
    m.kind \in {"append", "chunk"} /\ FromLeader(n, m, m.kind) /\ OnlySet(n, Following(n, m))

\* follower::on_append. A log without room takes only the first `count` entries.
Accept(n, m, count) ==
    LET prev == m.prev.index
        last == prev + count
        theirs == Prefix(Log(n), prev) \o Prefix(m.entries, count)
        log == IF Keeps("OnlyConflictsTruncate") /\ Agree(Log(n), theirs, last)
               THEN Log(n) ELSE theirs
        known == IF Keeps("CommitOnlyMatched") THEN last ELSE Len(log)
    IN /\ FromLeader(n, m, "append") /\ count <= Len(m.entries) /\ prev <= Len(Log(n))
       /\ Rule("PreviousEntryMatches", IdAt(Log(n), prev) = m.prev)
       /\ WriteLog(n, log)
       /\ Set(n, [Following(n, m) EXCEPT !.matched = Max(@, last),
                                         !.commit = Max(@, Min(m.commit, known))])
       /\ UNCHANGED <<founders, sent, history>>

\* The leader's log has the committed entries too (LeaderCompleteness, TermCoversCommit).
MayAcknowledge(n, i) ==
    /\ Is(n, "follower") /\ i <= Len(Log(n))
    /\ HasBallot(n)
    /\ Rule("AckOnlyMatched", i <= Max(node[n].matched, node[n].commit))
    /\ Rule("AckWaitsForDisk", IsDurable(n, i))

\* follower::send_ack
Acknowledge(n, i, round) ==
    MayAcknowledge(n, i) /\ round <= node[n].round /\ OnlySend(Ack(n, Term(n), i, round))

\* follower::round_for_reply. This reply promises no entry, so it does not wait for the disk.
AnswerRound(n, round) ==
    Is(n, "follower") /\ round <= node[n].round /\ OnlySend(Ack(n, Term(n), 0, round))

-----------------------------------------------------------------------------
(* Snapshots.                                                               *)

\* step::report_commit. The host applies the entries, on the leader too.
Apply(n, i) ==
    /\ i <= node[n].commit /\ IsDurable(n, i)
    /\ Rule("ApplyWaitsForBallot", HasBallot(n))
    /\ OnlySet(n, [node[n] EXCEPT !.applied = Max(@, i)])

StartSaving(n, i) == disk' = [disk EXCEPT ![n].saving = Max(@, i)]

\* The host hands a snapshot of its own state to the disk.
TakeSnapshot(n, i) ==
    i <= node[n].applied /\ StartSaving(n, i) /\ UNCHANGED <<founders, state, node, sent, history>>

\* replication::next_message
SendSnapshot(n, round) ==
    /\ Is(n, "leader") /\ node[n].start > 0 /\ round <= node[n].round
    /\ OnlySend(SnapshotChunk(n, Term(n), node[n].start, round))

\* snapshot::on_chunk, if the log has everything that the snapshot covers.
SkipSnapshot(n, m) ==
    /\ FromLeader(n, m, "chunk") /\ Covers(Log(n), m.index)
    /\ OnlySet(n, [Following(n, m) EXCEPT !.commit = Max(@, m.index)])

\* snapshot::on_chunk, for the last chunk. The host hands the snapshot to the disk.
ReceiveSnapshot(n, m) ==
    /\ FromLeader(n, m, "chunk") /\ ~Covers(Log(n), m.index)
    /\ Rule("SnapshotWaitsForBallot", HasBallot(n))
    /\ StartSaving(n, m.index)
    /\ Set(n, Following(n, m))
    /\ UNCHANGED <<founders, state, sent, history>>

StartLogAt(n, i, log) ==
    /\ i > node[n].start /\ i <= disk[n].snapshot
    /\ WriteLog(n, log)
    /\ Set(n, [node[n] EXCEPT !.start = i, !.commit = Max(@, i), !.applied = Max(@, i)])
    /\ UNCHANGED <<founders, sent, history>>

\* snapshot::stored, if the log has the snapshot's last entry. The entries after it stay.
Compact(n, i) ==
    /\ i <= disk[n].snapshot /\ i <= Len(Log(n))
    /\ Rule("CompactOnlyIfCovered", Covers(Log(n), i))
    /\ StartLogAt(n, i, Log(n))

\* snapshot::stored otherwise. The snapshot replaces the log, with its configurations.
Install(n, i) ==
    /\ i <= disk[n].snapshot /\ Is(n, "follower")
    /\ Rule("InstallOnlyIfMissing", ~Covers(Log(n), i))
    /\ StartLogAt(n, i, Snapshot(i))

-----------------------------------------------------------------------------
(* Reads. Here the leader sends the request and the reply for its own reads *)
(* to itself. The code needs no message for that.                           *)

\* read::read. The read must see what is committed now. Only FreshReads uses `needs`.
BeginRead(n) ==
    LET read == history.reads + 1
    IN /\ Is(n, "leader") \/ Is(n, "follower")
       /\ Set(n, [node[n] EXCEPT !.reads = @ \cup {[read |-> read, needs |-> Len(history.chosen)]}])
       /\ Send(ReadRequest(n, Term(n), read))
       /\ history' = [history EXCEPT !.reads = read]
       /\ UNCHANGED <<founders, state, disk>>

\* read::on_read_index and leadership::read_in_round. The read waits for the next round.
AwaitRound(n, m) ==
    LET round == IF Keeps("ReadWaitsForNewRound") THEN node[n].round + 1 ELSE Max(node[n].round, 1)
    IN /\ Arrives(m, "read") /\ m.term = Term(n) /\ Is(n, "leader")
       /\ OnlySet(n, [node[n] EXCEPT
                        !.waiting = @ \cup {[from |-> m.from, read |-> m.read, round |-> round]}])

\* leadership::next_round
BeginRound(n, round) ==
    Is(n, "leader") /\ round > node[n].round /\ OnlySet(n, [node[n] EXCEPT !.round = round])

\* read::confirm_reads. The reply also stands for the earlier reads of that member.
ConfirmRead(n, w) ==
    LET answered == {v \in Members : (IF v = n THEN node[n].round ELSE node[n].heard[v]) >= w.round}
    IN /\ Is(n, "leader") /\ w \in node[n].waiting
       /\ Rule("ReadWaitsForOwnCommit", HasOwnCommit(n))
       /\ Rule("ReadWaitsForQuorum", IsQuorum(answered, Config(n)))
       /\ Send(ReadReply(n, Term(n), w.from, w.read, node[n].commit))
       /\ Set(n, [node[n] EXCEPT !.waiting = {x \in @ : x.from # w.from \/ x.read > w.read}])
       /\ UNCHANGED <<founders, state, disk, history>>

(* lease::has_lease. A lease rests on clocks, which this module lacks. So   *)
(* the action assumes what a lease promises: no later leader was elected.   *)
(* A trace in which that is false is rejected.                              *)
ConfirmByLease(n, m) ==
    /\ Arrives(m, "read") /\ m.term = Term(n) /\ Is(n, "leader")
    /\ HasOwnCommit(n)
    /\ \A k \in DOMAIN history.elected : history.elected[k] <= Term(n)
    /\ OnlySend(ReadReply(n, Term(n), m.from, m.read, node[n].commit))

IsReadReply(n, m) == Arrives(m, "read reply") /\ m.to = n /\ m.term = Term(n)

\* read::on_read_index_reply. The read index is also a commit index.
LearnCommit(n, m, i) ==
    /\ IsReadReply(n, m) /\ Is(n, "follower")
    /\ i > node[n].commit /\ i <= Min(m.index, node[n].matched)
    /\ OnlySet(n, [node[n] EXCEPT !.commit = i])

\* read::advance_follower_reads and read::confirm_reads. The host answers once m.index is applied.
ServeRead(n, m) ==
    LET served == {r \in node[n].reads : r.read <= m.read}
    IN /\ IsReadReply(n, m) /\ m.index <= node[n].commit
       /\ m.read \in {r.read : r \in served}
       /\ Set(n, [node[n] EXCEPT !.reads = @ \ served])
       /\ history' = [history EXCEPT !.stale = @ \/ \E r \in served : r.needs > m.index]
       /\ UNCHANGED <<founders, state, disk, sent>>

-----------------------------------------------------------------------------
(* Disks, crashes and the network.                                          *)

\* The oldest k writes become durable. durability::confirm learns of it.
Sync(n, k) ==
    /\ k \in DOMAIN disk[n].queue
    /\ disk' = [disk EXCEPT ![n].state = disk[n].queue[k], ![n].queue = SubSeq(@, k + 1, Len(@))]
    /\ UNCHANGED <<founders, state, node, sent, history>>

\* A snapshot becomes durable, in any order with the writes of the log.
SaveSnapshot(n, i) ==
    /\ i > disk[n].snapshot /\ i <= disk[n].saving
    /\ disk' = [disk EXCEPT ![n].snapshot = i]
    /\ UNCHANGED <<founders, state, node, sent, history>>

\* mod::recover and durability::replay. A log that the snapshot replaces is written anew.
Restart(n) ==
    LET found == [disk[n].state EXCEPT !.log = DurableLog(n)]
    IN /\ state' = [state EXCEPT ![n] = found]
       /\ disk' = [disk EXCEPT ![n].queue = IF found = disk[n].state THEN <<>> ELSE <<found>>,
                               ![n].saving = disk[n].snapshot]
       /\ Set(n, Started(disk[n].snapshot))
       /\ UNCHANGED <<founders, sent, history>>

Lose(messages) == sent' = sent \ messages /\ UNCHANGED <<founders, state, disk, node, history>>

-----------------------------------------------------------------------------
(* The protocol. Models.tla bounds it, and Follow.tla follows traces in it. *)

Init == \E voters \in SUBSET Members \ {{}} : InitWith(voters)

Next ==
    \/ \E messages \in SUBSET sent : Lose(messages)
    \/ \E n \in Members :
        \/ StepDown(n) \/ StartPreVote(n) \/ AskForPreVotes(n) \/ Campaign(n) \/ HandOver(n)
        \/ AskForVotes(n) \/ GrantVote(n) \/ Lead(n) \/ BeginRead(n) \/ Restart(n)
        \/ \E m \in sent :
            \/ GrantPreVote(n, m) \/ CountPreVote(n, m) \/ TakeOver(n, m) \/ Vote(n, m)
            \/ CountVote(n, m) \/ CountAck(n, m) \/ Hear(n, m) \/ SkipSnapshot(n, m)
            \/ ReceiveSnapshot(n, m) \/ AwaitRound(n, m) \/ ConfirmByLease(n, m) \/ ServeRead(n, m)
            \/ \E i \in Nat : Accept(n, m, i) \/ LearnCommit(n, m, i)
        \/ \E i \in Nat :
            \/ Adopt(n, i) \/ Propose(n, i) \/ Commit(n, i) \/ AnswerRound(n, i) \/ Apply(n, i)
            \/ TakeSnapshot(n, i) \/ SendSnapshot(n, i) \/ Compact(n, i) \/ Install(n, i)
            \/ BeginRound(n, i) \/ Sync(n, i) \/ SaveSnapshot(n, i)
        \/ \E i, round \in Nat : Acknowledge(n, i, round)
        \/ \E prev, count, commit, round \in Nat : Replicate(n, prev, count, commit, round)
        \/ \E config \in [{"voters", "outgoing", "witnesses"} -> SUBSET Members] :
            Reconfigure(n, config)
        \/ \E w \in node[n].waiting : ConfirmRead(n, w)

-----------------------------------------------------------------------------
(* The invariants. The first four are those of figure 3 of the Raft paper.  *)

\* A term has at most one election that is won.
ElectionSafety ==
    Cardinality({history.elected[k] : k \in DOMAIN history.elected}) = Len(history.elected)

\* Two logs with the same term at an index are equal up to there.
LogMatching ==
    \A a, b \in Members : a < b =>
        LET same == {i \in 1..Min(Len(Log(a)), Len(Log(b))) : Log(a)[i].term = Log(b)[i].term}
        IN Agree(Log(a), Log(b), Cardinality(same))

\* A leader has every entry that was committed in its term or before.
LeaderCompleteness ==
    \A n \in Members : Is(n, "leader") =>
        \A c \in history.commits : c.term <= Term(n) => Agree(Log(n), history.chosen, c.index)

\* All members commit the same entries.
StateMachineSafety == \A n \in Members : Agree(Log(n), history.chosen, node[n].commit)

\* If all members restart now, every quorum has a member with all committed entries.
Durability ==
    LET lacking == {n \in Members : ~Agree(DurableLog(n), history.chosen, Len(history.chosen))}
    IN ~IsQuorum(lacking, ConfigOf(history.chosen))

\* A member that knows of a commit has reached a term in which it happened. So it follows no
\* leader that lacks the entry.
TermCoversCommit ==
    \A n \in Members : node[n].commit > 0 =>
        \E c \in history.commits : c.term <= Term(n) /\ c.index >= node[n].commit

\* A read sees every entry that was committed before it began.
FreshReads == ~history.stale

Safety ==
    /\ ElectionSafety /\ LogMatching /\ LeaderCompleteness /\ StateMachineSafety
    /\ Durability /\ TermCoversCommit /\ FreshReads
=============================================================================
