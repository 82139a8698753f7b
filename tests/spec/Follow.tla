------------------------------- MODULE Follow -------------------------------
(* Follows runs of the code through the actions of Raft.tla.                *)
(*                                                                          *)
(* The module Recorded is written by adapters/sim/examples/trace_raft. It   *)
(* defines Runs. A run has a seed, founders, messages and events. An event  *)
(* is <<action, member, number of a message or 0, further arguments>>.      *)
EXTENDS Raft, Recorded, TLC

VARIABLES run,   \* which of the runs this behaviour follows
          at     \* the number of its next event

Events == Runs[run].events
Message(e) == IF e[3] = 0 THEN None ELSE Runs[run].messages[e[3]]

\* The member is as the code shows it after a step. Each span is <<term, first, last>>. The first
\* span is the log start, and the others are the entries.
Shows(n, term, vote, role, commit, spans, config) ==
    /\ Term(n) = term /\ state[n].vote = vote /\ Is(n, role) /\ node[n].commit = commit
    /\ node[n].start = spans[1][2] /\ Len(Log(n)) = spans[Len(spans)][3]
    /\ \A k \in DOMAIN spans :
        TermAt(Log(n), spans[k][2]) = spans[k][1] /\ TermAt(Log(n), spans[k][3]) = spans[k][1]
    /\ Config(n) = config

\* The place in the queue of the write after which the disk has this ballot and last entry.
Written(n, term, vote, last) ==
    {k \in DOMAIN disk[n].queue :
        LET it == disk[n].queue[k] IN it.term = term /\ it.vote = vote /\ LastId(it.log) = last}

\* The frequent events come first.
Explains(a, n, m, e) ==
    CASE a = "Shows" -> Shows(n, e[4], e[5], e[6], e[7], e[8], e[9]) = TRUE /\ UNCHANGED vars
      [] a = "Accept" -> Accept(n, m, e[4])
      [] a = "Acknowledge" -> Acknowledge(n, m.index, m.round) /\ m \in sent'
      [] a = "CountAck" -> CountAck(n, m)
      [] a = "Replicate" ->
            Replicate(n, m.prev.index, Len(m.entries), m.commit, m.round) /\ m \in sent'
      [] a = "Sync" -> \E k \in Written(n, e[4], e[5], e[6]) : Sync(n, k)
      [] a = "Apply" -> Apply(n, e[4])
      [] a = "BeginRound" -> BeginRound(n, e[4])
      [] a = "Propose" -> Propose(n, e[4])
      [] a = "Commit" -> Commit(n, e[4])
      [] a = "Lose" -> Lose({Runs[run].messages[k] : k \in e[4]})
      [] a = "Hear" -> Hear(n, m)
      [] a = "AnswerRound" -> AnswerRound(n, m.round) /\ m \in sent'
      [] a = "BeginRead" -> BeginRead(n) /\ m \in sent'
      [] a = "AwaitRound" -> AwaitRound(n, m)
      [] a = "ConfirmRead" ->
            \E w \in node[n].waiting :
                w.from = m.to /\ w.read = m.read /\ ConfirmRead(n, w) /\ m \in sent'
      [] a = "ConfirmByLease" ->
            ConfirmByLease(n, ReadRequest(m.to, m.term, m.read)) /\ m \in sent'
      [] a = "LearnCommit" -> LearnCommit(n, m, e[4])
      [] a = "ServeRead" -> ServeRead(n, m)
      [] a = "TakeSnapshot" -> TakeSnapshot(n, e[4])
      [] a = "SaveSnapshot" -> SaveSnapshot(n, e[4])
      [] a = "Compact" -> Compact(n, e[4])
      [] a = "Install" -> Install(n, e[4])
      [] a = "SendSnapshot" -> SendSnapshot(n, m.round) /\ m \in sent'
      [] a = "SkipSnapshot" -> SkipSnapshot(n, m)
      [] a = "ReceiveSnapshot" -> ReceiveSnapshot(n, m)
      [] a = "Adopt" -> Adopt(n, e[4])
      [] a = "StepDown" -> StepDown(n)
      [] a = "StartPreVote" -> StartPreVote(n)
      [] a = "AskForPreVotes" -> AskForPreVotes(n) /\ m \in sent'
      [] a = "GrantPreVote" -> GrantPreVote(n, m)
      [] a = "CountPreVote" -> CountPreVote(n, m)
      [] a = "Campaign" -> Campaign(n)
      [] a = "HandOver" -> HandOver(n) /\ m \in sent'
      [] a = "TakeOver" -> TakeOver(n, m)
      [] a = "AskForVotes" -> AskForVotes(n) /\ m \in sent'
      [] a = "Vote" -> Vote(n, m)
      [] a = "GrantVote" -> GrantVote(n) /\ m \in sent'
      [] a = "CountVote" -> CountVote(n, m)
      [] a = "Lead" -> Lead(n)
      [] a = "Reconfigure" -> Reconfigure(n, e[4])
      [] a = "Restart" -> Restart(n)

\* A member in short, for the report of a rejection.
Summary(n) ==
    [term |-> Term(n), vote |-> state[n].vote, last |-> LastId(Log(n)), config |-> Config(n),
     durable |-> [term |-> disk[n].state.term, vote |-> disk[n].state.vote,
                  last |-> LastId(DurableLog(n)), snapshot |-> disk[n].snapshot],
     node |-> node[n]]

Position == <<run, at>>

First == run \in DOMAIN Runs /\ at = 1 /\ InitWith(Runs[run].founders) /\ TLCSet(1, <<0, 0>>)

(* A run is accepted if it gets past its last event. The second case only   *)
(* words a rejection. It prints unless the first case has noted a success.  *)
Step ==
    IF at > Len(Events) THEN PrintT(<<"accepted", Runs[run].seed, Len(Events)>>) /\ FALSE
    ELSE LET e == Events[at] IN
         \/ /\ Explains(e[1], e[2], Message(e), e)
            /\ at' = at + 1 /\ run' = run
            /\ TLCSet(1, Position)
         \/ /\ TLCGet(1) # Position
            /\ PrintT(<<"rejected", Runs[run].seed, at, e[1]>>)
            /\ PrintT([event |-> e, message |-> Message(e), member |-> Summary(e[2])])
            /\ FALSE

(* The invariants read whole logs, which takes longer than an action. So    *)
(* they are checked after elections and restarts, and after each Lose. The  *)
(* tracer writes a Lose at regular distances and at the end.                *)
SafeSoFar == (at > 1 /\ Events[at - 1][1] \in {"Lead", "Restart", "Lose"}) => Safety
=============================================================================
