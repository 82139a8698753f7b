------------------------------- MODULE Models -------------------------------
(* Small groups in which TLC visits every state. Each step here is an       *)
(* action of Raft.tla. The one shortcut is BecomeCandidate without a        *)
(* pre-vote, which only adds behaviours.                                    *)
EXTENDS Raft, TLC

CONSTANT Name   \* of the model

Usual ==
    [founders   |-> {1, 2, 3},
     candidates |-> <<{1}>>,  \* for each term, who may campaign in it
     preVote    |-> FALSE,    \* whether candidates need a pre-vote or a transfer
     followers  |-> Members,  \* who receives entries
     proposals  |-> <<>>,     \* for each term, up to which index its leader proposes
     changes    |-> <<>>,     \* for each term, the configurations that its leader may append
     commits    |-> FALSE,    \* whether leaders send their commit index
     slow       |-> {},       \* whose disks lag
     restarts   |-> {},       \* who may restart, any number of times
     snapshots  |-> {},       \* who takes snapshots
     readers    |-> {}]       \* who may accept the one read

Joint(voters, outgoing) == Configuration(voters, outgoing, {})

\* `a @@ Usual` has the fields of a, and the other fields of Usual.
Model ==
    (CASE Name = "votes" ->
            [candidates |-> <<{1, 2}, {1, 2}>>, followers |-> {}, slow |-> Members, restarts |-> Members]
       [] Name = "pre-votes" ->
            [candidates |-> <<{1}, {1, 2}>>, preVote |-> TRUE, followers |-> {2}]
       [] Name = "disks" ->
            [proposals |-> <<2>>, slow |-> Members, restarts |-> Members]
       [] Name = "conflicts" ->
            [candidates |-> <<{1}, {2}>>, proposals |-> <<2>>, commits |-> TRUE]
       [] Name = "figure-8" ->
            [candidates |-> <<{1}, {3}, {1}, {3}>>]
       [] Name = "changes" ->
            [founders |-> {1, 2, 3, 4}, candidates |-> <<{1}, {2}, {1}>>, followers |-> {4},
             changes |-> <<{Simple({1, 2, 3})}, {Simple({1, 2, 4})}>>]
       [] Name = "joint" ->
            [founders |-> {1}, candidates |-> <<{1}, {1, 2}>>, slow |-> {1}, restarts |-> {1},
             changes |-> <<{Joint({2, 3}, {1}), Simple({2, 3})}>>]
       [] Name = "compaction" ->
            [candidates |-> <<{1}, {1}>>, commits |-> TRUE, snapshots |-> {3},
             slow |-> {3}, restarts |-> {3}]
       [] Name = "snapshots" ->
            [candidates |-> <<{1}, {2}>>, snapshots |-> {2}, slow |-> {1}, restarts |-> {1}]
       [] Name = "reads" ->
            [candidates |-> <<{1}, {2}>>, readers |-> {1}]
    ) @@ Usual

Terms == DOMAIN Model.candidates
InTerm(n, table, otherwise) == IF Term(n) \in DOMAIN table THEN table[Term(n)] ELSE otherwise
IsNextCandidate(n) == Term(n) + 1 \in Terms /\ n \in Model.candidates[Term(n) + 1]
Of(kind) == {m \in sent : m.kind = kind}

-----------------------------------------------------------------------------
(* Two reductions keep the models small.                                    *)
(*                                                                          *)
(* First, states count as equal if they differ only in messages that are of *)
(* no use any more. Without some rules, an old message is still of use.     *)

IsNews(n, ack) == ack.index > node[n].acked[ack.from] \/ ack.round > node[n].heard[ack.from]

IsLive(m) ==
    CASE m.kind = "ack" ->
            \/ ~Keeps("AckIsOfThisTerm")
            \/ \E n \in Members : Is(n, "leader") /\ Term(n) = m.term /\ IsNews(n, m)
      [] m.kind = "vote reply" ->
            \/ ~Keeps("VoteIsOfThisTerm")
            \/ Is(m.to, "candidate") /\ Term(m.to) = m.term /\ m.from \notin node[m.to].votes
      [] m.kind \in {"pre-vote", "pre-vote reply"} ->
            disk[IF m.kind = "pre-vote" THEN m.from ELSE m.to].state.term < m.term
      [] m.kind = "vote" -> Is(m.from, "candidate") /\ Term(m.from) = m.term
      [] m.kind \in {"append", "chunk"} ->
            \/ ~Keeps("LeaderIsOfThisTerm")
            \/ \E n \in Model.followers \ {m.from} : disk[n].state.term <= m.term
      [] OTHER -> TRUE

View == <<state, disk, node, {m \in sent : IsLive(m)}, history>>

(* Second, some steps come before all others. A member sends what it may,   *)
(* counts the replies, leads and commits. A disk that does not lag syncs.   *)
(* So a request may be late, repeated or lost, but a vote or an             *)
(* acknowledgement is counted at once.                                      *)

\* The action, if it sends something new that is of use.
Sends(action) == action /\ \E m \in sent' \ sent : IsLive(m)

Early(n) ==
    \/ n \notin Model.slow /\ (Sync(n, Len(disk[n].queue)) \/ SaveSnapshot(n, disk[n].saving))
    \/ Model.preVote /\ Sends(HandOver(n) \/ \E m \in Of("pre-vote") : GrantPreVote(n, m))
    \/ Is(n, "pre-candidate") /\ Sends(AskForPreVotes(n))
    \/ /\ Is(n, "candidate")
       /\ \/ Sends(AskForVotes(n))
          \/ \E m \in Of("vote reply") : m.from \notin node[n].votes /\ CountVote(n, m)
          \/ Lead(n)
    \/ /\ Is(n, "leader")
       /\ \/ \E prev \in node[n].start..Max(node[n].start, Len(Log(n)) - 1) :
                Sends(Replicate(n, prev, Min(1, Len(Log(n)) - prev),
                                IF Model.commits THEN node[n].commit ELSE 0, node[n].round))
          \/ Sends(SendSnapshot(n, node[n].round))
          \/ \E m \in Of("ack") : IsNews(n, m) /\ CountAck(n, m)
          \/ \E i \in node[n].commit + 1..Len(Log(n)) : Commit(n, i)
    \/ /\ Is(n, "follower") /\ \E v \in Members : Term(v) = Term(n) /\ ~Is(v, "follower")
       /\ \/ Sends(GrantVote(n))
          \/ node[n].round > 0 /\ Sends(AnswerRound(n, node[n].round))
          \/ /\ node[n].matched + node[n].commit > 0 \/ ~Keeps("AckOnlyMatched")
             /\ \E i \in DOMAIN Log(n) :
                Sends(Acknowledge(n, i, node[n].round)) /\ ~MayAcknowledge(n, i + 1)

-----------------------------------------------------------------------------
(* The other steps come in every order.                                     *)

Elects(n) ==
    \/ \E term \in {Term(v) : v \in Members} : Adopt(n, term)
    \/ \E m \in Of("vote") : IsLive(m) /\ Vote(n, m)
    \/ /\ IsNextCandidate(n)
       /\ \/ Is(n, "leader") /\ StepDown(n)
          \/ ~Model.preVote /\ BecomeCandidate(n)
          \/ /\ Model.preVote
             /\ \/ StartPreVote(n) \/ Campaign(n)
                \/ \E m \in sent : CountPreVote(n, m) \/ TakeOver(n, m)

Replicates(n) ==
    \/ /\ Is(n, "leader")
       /\ \/ Len(Log(n)) < InTerm(n, Model.proposals, 0) /\ Propose(n, 1)
          \/ \E config \in InTerm(n, Model.changes, {}) :
                (\A i \in DOMAIN Log(n) : Log(n)[i].config # config) /\ Reconfigure(n, config)
    \/ /\ n \in Model.followers
       /\ \E m \in Of("append") :
            Accept(n, m, Len(m.entries)) \/ (Model.commits /\ Accept(n, m, 0))

Compacts(n) ==
    \/ /\ n \in Model.snapshots /\ disk[n].saving = 0
       /\ \/ node[n].applied = 0 /\ \E i \in 1..node[n].commit : Apply(n, i)
          \/ TakeSnapshot(n, node[n].applied)
    \/ n \in Model.followers /\ \E m \in Of("chunk") : SkipSnapshot(n, m) \/ ReceiveSnapshot(n, m)
    \/ SaveSnapshot(n, disk[n].saving)
    \/ Compact(n, disk[n].snapshot)
    \/ Install(n, disk[n].snapshot)

Reads(n) ==
    \/ n \in Model.readers /\ history.reads = 0 /\ BeginRead(n)
    \/ BeginRound(n, 1)
    \/ \E w \in node[n].waiting : ConfirmRead(n, w)
    \/ \E m \in sent :
        \/ node[n].waiting = {} /\ AwaitRound(n, m)
        \/ m.kind = "read reply" /\ (ServeRead(n, m) \/ LearnCommit(n, m, m.index))
        \/ m.kind = "append" /\ m.round > node[n].round /\ Hear(n, m)

Late(n) ==
    \/ Elects(n)
    \/ Replicates(n)
    \/ Model.snapshots # {} /\ Compacts(n)
    \/ Model.readers # {} /\ Reads(n)
    \/ Sync(n, 1)
    \/ n \in Model.restarts /\ Restart(n)

First == InitWith(Model.founders)

Step ==
    IF \E n \in Members : ENABLED Early(n)
    THEN Early(CHOOSE n \in Members : ENABLED Early(n))
    ELSE (\E n \in Members : Late(n)) /\ vars' # vars
=============================================================================
