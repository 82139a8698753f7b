//! One step of a member: its host gives a machine an input, and encodes the outputs.

use super::coverage::Mark;
use super::group::{Flight, HybridGroup};
use super::liar::false_report;
use super::member::{Effect, Packet, Request, Task};
use crate::raft::Outputs;
use crate::replica::Record;
use crate::swarm::hash::fold;
use crate::swarm::oracle::{Verdict, ensure};
use quorate::__private::sandbox::false_notes;
use quorate::council::{self, Work};
use quorate::event::Event;
use quorate::group::{Answer, Decree, Input, Output, client_of};
use quorate::id::{Digest, Slot};
use quorate::pbft::{self, Message, NewView, Phase, Verified};
use quorate::raft::{Receipt, Snapshot};
use quorate::replica::{self, Outcome};
use quorate::{Machine, Refused};
use quorate_host::signing::{LogHash, payload_digest, state_digest};
use std::rc::Rc;

type GroupInput<'a> = Input<'a, u64, LogHash>;

pub(super) fn digest_of(requests: &[Request]) -> Digest {
    payload_digest(format!("{requests:?}").as_bytes())
}

impl HybridGroup {
    pub(super) fn tick(&mut self, at: usize) -> Verdict {
        let Some(process) = &self.all[at].process else { return Ok(()) };
        let is_due = |deadline: Option<quorate::time::Instant>| {
            deadline.is_some_and(|it| it.as_micros() <= self.world.now)
        };
        let (group, council) =
            (is_due(process.group.deadline()), is_due(process.council.deadline()));
        if group {
            self.step_group(at, Input::Tick)?.ok();
        }
        if council { self.step_council(at, council::Input::Tick) } else { Ok(()) }
    }

    pub(super) fn persisted(&mut self, at: usize, receipt: Receipt) -> Verdict {
        self.step_group(at, Input::Replica(replica::Input::Persisted(receipt))).map(drop)
    }

    pub(super) fn stored(&mut self, at: usize, snapshot: Snapshot) -> Verdict {
        self.step_group(at, Input::Replica(replica::Input::Stored(snapshot))).map(drop)
    }

    pub(super) fn council_persisted(&mut self, at: usize, receipt: pbft::Receipt) -> Verdict {
        self.step_council(at, council::Input::Persisted(receipt))
    }

    pub(super) fn council_stored(&mut self, at: usize, it: pbft::Checkpoint) -> Verdict {
        self.step_council(at, council::Input::Stored(it))
    }

    /// What a member's host does first after a start. The new-view message of a view is on disk beside the record
    /// that the member entered the view, so a member without that record has no such message either.
    pub(super) fn resume_council(&mut self, at: usize) -> Verdict {
        self.step_council(at, council::Input::Tick)?;
        let Some(process) = &self.all[at].process else { return Ok(()) };
        let (view, generation) = (process.council.pbft().view(), process.founding.generation);
        let primary = process.council.pbft().primary_of(view);
        let is_this =
            |it: &pbft::Write| matches!(it, pbft::Write::Entered { view: of, .. } if *of == view);
        let has_entered = self.all[at].disk.council.iter().any(is_this);
        let stored = self.views.get(&(generation, view)).filter(|_| has_entered);
        if let Some(changes) = stored.cloned() {
            let new_view = NewView { view, changes: &changes };
            self.step_council(at, council::Input::NewView(Verified::attest(primary, new_view)))?;
        }
        match self.all[at].disk.council_state {
            Some(it) => self.council_stored(at, it),
            None => Ok(()),
        }
    }

    pub(super) fn deliver(&mut self, flight: Flight) -> Verdict {
        let Flight { from, to, generation, packet } = flight;
        let at = to.position();
        if is_of_council(&packet) && !self.is_in(at, generation) {
            // A checkpoint needs no answer: two members that have both moved on would answer each other for ever.
            let is_answer = matches!(&*packet, Packet::Stable(_));
            return self.hear_other_council(at, (from, generation), is_answer);
        }
        if self.all[at].process.is_none() {
            return Ok(());
        }
        self.log_packet(from, to, &packet);
        match &*packet {
            Packet::Raft(header, entries) => {
                let (header, chunk) = (*header, &[]);
                let input = replica::Input::Message { from, header, entries, chunk };
                self.step_group(at, Input::Replica(input)).map(drop)
            }
            Packet::Fetch(request) => {
                self.step_group(at, Input::Fetch { from, request: *request }).map(drop)
            }
            Packet::Segment(segment, entries) => {
                self.marks.hit(Mark::Segment);
                let segment = *segment;
                self.step_group(at, Input::Segment { from, segment, entries }).map(drop)
            }
            Packet::StateWanted(checkpoint) => {
                let process = self.all[at].process.as_ref();
                let bytes =
                    process.and_then(|it| it.group.state_at(checkpoint)).map(<[u8]>::to_vec);
                bytes.into_iter().for_each(|it| self.send(to, from, Rc::new(Packet::State(it))));
                Ok(())
            }
            Packet::State(bytes) => {
                self.marks.hit(Mark::State);
                self.step_group(at, Input::State(bytes)).map(drop)
            }
            Packet::Vote(message, payload) => {
                let message = Verified::attest(from, *message);
                self.step_council(
                    at,
                    council::Input::Message { message, payload: payload.as_deref() },
                )
            }
            Packet::ViewChange(change) => {
                let change = Verified::attest(from, change);
                self.step_council(at, council::Input::ViewChange { change, is_here: true })
            }
            Packet::NewView(view, changes) => {
                let Some(process) = &self.all[at].process else { return Ok(()) };
                let primary = process.council.pbft().primary_of(*view);
                let new_view = Verified::attest(primary, NewView { view: *view, changes });
                self.step_council(at, council::Input::NewView(new_view))
            }
            Packet::Stable(stable) => self.step_council(at, council::Input::Stable(*stable)),
            Packet::Request(request) => {
                let digest = digest_of(std::slice::from_ref(request));
                self.requests.entry(digest).or_insert_with(|| request.clone());
                let answers =
                    self.all[at].process.as_ref().and_then(|it| it.council.answer(request.client));
                let is_new = answers.is_none_or(|it| it.sequence < request.sequence);
                if is_new && let Work::Command(Decree::Named { name: sequence, .. }) = request.work
                {
                    let client = request.client;
                    self.step_group(at, Input::Request { client, sequence })?.ok();
                }
                self.step_council(at, council::Input::Request { digest, request })?;
                self.suspect_primary(at)
            }
            Packet::Payload(digest) => {
                let requests = self.payloads[digest].clone();
                self.step_council(
                    at,
                    council::Input::Payload { digest: *digest, requests: &requests },
                )
            }
            Packet::CouncilState(checkpoint) => {
                let (checkpoint, bytes) = (*checkpoint, self.states[&checkpoint.state].clone());
                self.step_council(at, council::Input::Restore { checkpoint, bytes: &bytes })
            }
        }
    }

    /// Records the packets that are about openings.
    fn log_packet(&mut self, from: Slot, to: Slot, packet: &Packet) {
        let what = match packet {
            _ if self.world.event_log.is_none() => return,
            Packet::Fetch(it) => format!("{it:?}"),
            Packet::Segment(it, _) => format!("{it:?}"),
            Packet::StateWanted(it) => format!("asks for the state at {}", it.at.entry),
            Packet::State(_) => "sends a state".to_owned(),
            Packet::Request(it) => format!("request {} of {:?}", it.sequence, it.client),
            _ => return,
        };
        self.world.log(|| format!("n{to} receives from n{from}: {what}"));
    }

    /// Gives the group an input, and performs its outputs.
    pub(super) fn step_group(
        &mut self,
        at: usize,
        input: GroupInput<'_>,
    ) -> Result<Result<(), Refused>, crate::swarm::oracle::Violation> {
        self.step_group_for(at, input, None)
    }

    /// The same, for a request of a client.
    pub(super) fn step_group_for(
        &mut self,
        at: usize,
        input: GroupInput<'_>,
        asked: Option<(usize, u64)>,
    ) -> Result<Result<(), Refused>, crate::swarm::oracle::Violation> {
        let now = self.time_of(at);
        let is_correct = self.is_correct(at);
        let slot = self.all[at].slot;
        let Some(process) = &mut self.all[at].process else { return Ok(Err(Refused::Stopped)) };
        let mut out = Outputs::with_room(usize::MAX);
        let most = process.group.max_outputs();
        let result = process.group.step(now, input, &mut out);
        self.world.hash = fold(self.world.hash, &(slot, now.mono, &out.outputs));
        ensure(out.outputs.len() <= most, "Q2", || format!("n{slot} makes too many outputs"))?;
        if let Some(why) = process.group.replica().raft().stopped().filter(|_| is_correct) {
            let what = format!("n{slot} has stopped: {why:?}");
            return Err(crate::swarm::oracle::Violation { oracle: "G0", what });
        }
        if result.is_err() {
            ensure(out.outputs.is_empty(), "Q2", || format!("n{slot} refuses and makes outputs"))?;
            return Ok(result);
        }
        let events = std::mem::take(&mut out.events);
        for event in events {
            self.note(at, event)?;
        }
        let effects = self.encode(at, &out.outputs, asked)?;
        if is_correct {
            let member = &self.all[at];
            if let Some(process) = &member.process {
                let now = member.clocks.show(self.world.now);
                self.oracle.shows_time(self.world.now, &process.group, now);
            }
            self.oracle.stepped(member)?;
        }
        self.perform(at, effects)?;
        Ok(result)
    }

    fn note(&mut self, at: usize, event: Event) -> Verdict {
        let slot = self.all[at].slot;
        match event {
            Event::EpochOpened { epoch } if epoch > 0 => {
                self.marks.hit(Mark::Opened);
                if self.is_correct(at) {
                    self.oracle.opened(&self.all[at])?;
                }
            }
            Event::Misled { .. } => self.marks.hit(Mark::Misled),
            Event::Compacted { .. } => self.marks.hit(Mark::Compacted),
            Event::Installed { .. } => self.marks.hit(Mark::Installed),
            Event::Elected { barrier } => {
                self.marks.hit(Mark::Elected);
                if self.is_correct(at) {
                    self.oracle.leads(slot, barrier.term)?;
                }
            }
            _ => {}
        }
        self.world.log(|| format!("n{slot} {event:?}"));
        Ok(())
    }

    /// Turns the outputs of a group into what its host does. It must run before the next step, because outputs refer to
    /// the present state.
    fn encode(
        &mut self,
        at: usize,
        outputs: &[Output],
        mut asked: Option<(usize, u64)>,
    ) -> Result<Vec<Effect>, crate::swarm::oracle::Violation> {
        let mut effects = Vec::new();
        let is_liar = !self.is_correct(at);
        let (mut has_applied, slot) = (false, self.all[at].slot);
        for output in outputs {
            let Some(process) = &mut self.all[at].process else { break };
            let group = &process.group;
            match *output {
                Output::Replica(output) => match output {
                    replica::Output::Persist { receipt, write } => {
                        let (record, replaces) = Record::of(group.replica(), write);
                        effects.push(Effect::Disk(Task::Log { receipt, record, replaces }));
                    }
                    replica::Output::Send { to, header } => {
                        let entries = group.replica().entries_of(&header).cloned().collect();
                        let packet = Rc::new(Packet::Raft(header, entries));
                        effects.extend(to.iter().map(|to| Effect::Send(to, Rc::clone(&packet))));
                    }
                    replica::Output::Store { snapshot } => {
                        ensure(
                            is_liar || process.stored.replace(snapshot) != Some(snapshot),
                            "G9",
                            || format!("n{slot} stores the state at {} again", snapshot.boundary),
                        )?;
                        let bytes = group.replica().bytes_of(&snapshot).to_vec();
                        effects.push(Effect::Disk(Task::Snapshot(snapshot, bytes)));
                    }
                    replica::Output::Submitted { first, count } => {
                        if let Some((client, sequence)) = asked.take() {
                            let last = first.index.plus(u64::from(count) - 1);
                            process.submitted.push_back((last, client, sequence));
                        }
                    }
                    replica::Output::Applied { index } => {
                        has_applied = true;
                        while process.submitted.front().is_some_and(|it| it.0 <= index) {
                            let Some((_, client, sequence)) = process.submitted.pop_front() else {
                                break;
                            };
                            let session = self.clients.session(client);
                            let outcome = process.group.replica().outcome(session, sequence);
                            if matches!(outcome, Outcome::Done(_)) {
                                effects.push(Effect::Answer { client, sequence });
                            }
                        }
                    }
                    replica::Output::Following { .. } => {
                        process.submitted.clear();
                        process.reads.clear();
                    }
                    replica::Output::Reading { read } => {
                        process.reads.push_back((read, self.oracle.moment()));
                    }
                    replica::Output::Unreadable { read } => {
                        process.reads.retain(|it| it.0 > read);
                    }
                    replica::Output::Readable { read } => {
                        while process.reads.front().is_some_and(|it| it.0 <= read) {
                            let Some((_, began)) = process.reads.pop_front() else { break };
                            self.marks.hit(Mark::Read);
                            if !is_liar {
                                self.oracle.reads(slot, &process.group, began)?;
                            }
                        }
                    }
                    _ => {}
                },
                Output::Decree { sequence } => {
                    let members = process.founding.members;
                    let mut decree = group.decree(sequence);
                    if let Decree::AnnotatedReport { notes, .. }
                    | Decree::ReportForRequests { notes, .. } = &mut decree
                        && is_liar
                    {
                        false_notes(notes, &mut |it| self.world.rng.below(it));
                    }
                    if let Decree::Report(report)
                    | Decree::AnnotatedReport { report, .. }
                    | Decree::ReportForRequests { report, .. }
                    | Decree::IdleReport(report) = &mut decree
                    {
                        self.marks.hit(Mark::Reported);
                        if is_liar && self.world.rng.below(4) > 0 {
                            false_report(report, &mut self.world.rng);
                        }
                        let epoch = group.opening().epoch;
                        self.all[at].reported = Some(epoch);
                    } else {
                        self.marks.hit(Mark::Wished);
                    }
                    let request =
                        Request { client: client_of(slot), sequence, work: Work::Command(decree) };
                    let packet = Rc::new(Packet::Request(request));
                    effects.extend(members.iter().map(|to| Effect::Send(to, Rc::clone(&packet))));
                }
                Output::EndTurn => process.council.end_turn(),
                Output::Fetch { to, request } => {
                    effects.push(Effect::Send(to, Rc::new(Packet::Fetch(request))));
                }
                Output::Segment { to, segment } => {
                    let entries = group.entries_of(&segment).cloned().collect();
                    effects.push(Effect::Send(to, Rc::new(Packet::Segment(segment, entries))));
                }
                Output::State(checkpoint) => {
                    let charter = process.council.state();
                    let others = charter.members().and(charter.former()).without(slot);
                    let nth = self.world.rng.below(others.len() as u64) as usize;
                    let packet = Rc::new(Packet::StateWanted(checkpoint));
                    effects.extend(others.iter().nth(nth).map(|to| Effect::Send(to, packet)));
                }
                _ => {}
            }
        }
        if has_applied {
            self.answer_critical(at, &mut effects);
        }
        Ok(effects)
    }

    /// Answers the critical commands that have taken effect here.
    fn answer_critical(&mut self, at: usize, effects: &mut Vec<Effect>) {
        let Some(process) = &mut self.all[at].process else { return };
        let group = &process.group;
        process.accepted.retain(|client, (sequence, index)| {
            let Outcome::Done(&response) = group.outcome(*client, *index) else { return true };
            effects.push(Effect::AnswerCritical { client: *client, sequence: *sequence, response });
            false
        });
    }

    /// Gives the council an input, performs its outputs, and tells the group what the charter says.
    pub(super) fn step_council(
        &mut self,
        at: usize,
        input: council::Input<'_, Decree<u64>>,
    ) -> Verdict {
        self.step_council_once(at, input)?;
        self.succeed(at)?;
        loop {
            let Some(process) = &self.all[at].process else { return Ok(()) };
            if process.council.has_more() {
                self.step_council_once(at, council::Input::Tick)?;
                continue;
            }
            let mut requests: Vec<_> =
                process.council.to_propose().map(|it| it.1.clone()).collect();
            let proposed = process.council.pbft().proposed();
            self.choose_order(at, &mut requests);
            if requests.is_empty() {
                return Ok(());
            }
            let digest = digest_of(&requests);
            self.payloads.insert(digest, requests.clone());
            self.step_council_once(at, council::Input::Propose { digest, requests: &requests })?;
            if self.all[at]
                .process
                .as_ref()
                .is_some_and(|it| it.council.pbft().proposed() == proposed)
            {
                return Ok(()); // It was refused.
            }
        }
    }

    fn step_council_once(&mut self, at: usize, input: council::Input<'_, Decree<u64>>) -> Verdict {
        let now = self.time_of(at);
        let Some(process) = &mut self.all[at].process else { return Ok(()) };
        let before = process.council.executed();
        let mut out = Outputs::with_room(usize::MAX);
        if let Err(refused) = process.council.step(now, input, &mut out) {
            self.world.log(|| format!("n{at} refuses an input for its council: {refused}"));
            return Ok(());
        }
        for event in std::mem::take(&mut out.events) {
            self.world.log(|| format!("n{at} council {event:?}"));
        }
        let Some(process) = &self.all[at].process else { return Ok(()) };
        let has_executed = process.council.executed() != before;
        let effects = self.encode_council(at, &out.outputs);
        self.perform(at, effects)?;
        let Some(process) = &self.all[at].process else { return Ok(()) };
        let charter = process.council.state().clone();
        if has_executed && self.is_correct(at) {
            self.oracle.decided(&charter)?;
            self.members = self.oracle.members().unwrap_or(self.members);
        }
        self.step_group(at, Input::Charter(&charter)).map(drop)
    }

    fn encode_council(&mut self, at: usize, outputs: &[council::Output]) -> Vec<Effect> {
        use pbft::Output as P;
        let mut effects = Vec::new();
        let slot = self.all[at].slot;
        for output in outputs {
            let Some(process) = &mut self.all[at].process else { break };
            let (council, generation) = (&process.council, process.founding.generation);
            let to_all = |to: quorate::id::Members, packet: Packet, effects: &mut Vec<Effect>| {
                let packet = Rc::new(packet);
                effects.extend(to.iter().map(|to| Effect::Send(to, Rc::clone(&packet))));
            };
            match *output {
                council::Output::Pbft(P::Persist { receipt, write }) => {
                    if let pbft::Write::Entered { view, .. } = write
                        && council.pbft().leads()
                    {
                        let changes = council.pbft().chosen().cloned().collect();
                        self.views.insert((generation, view), changes);
                    }
                    effects.push(Effect::Disk(Task::Council(generation, receipt, write)));
                }
                council::Output::Pbft(P::Send { to, message }) => {
                    let payload = match message {
                        Message::Vote(it) if it.phase == Phase::Prepare => {
                            self.payloads.get(&it.value.digest).cloned()
                        }
                        _ => None,
                    };
                    to_all(to, Packet::Vote(message, payload), &mut effects);
                }
                council::Output::Pbft(P::SendViewChange { to }) => {
                    if let Some(change) = council.pbft().view_change().cloned() {
                        to_all(to, Packet::ViewChange(change), &mut effects);
                    }
                }
                council::Output::Pbft(P::SendNewView { to }) => {
                    let view = council.pbft().view();
                    if let Some(changes) = self.views.get(&(generation, view)).cloned() {
                        to_all(to, Packet::NewView(view, changes), &mut effects);
                    }
                }
                council::Output::Pbft(P::SendStable { to, stable }) => {
                    to_all(to, Packet::Stable(stable), &mut effects);
                }
                council::Output::Pbft(P::Forward { request, to }) => {
                    if let Some(request) = self.requests.get(&request).cloned() {
                        effects.push(Effect::Send(to, Rc::new(Packet::Request(request))));
                    }
                }
                council::Output::Snapshot { index, stamp } => {
                    let mut bytes = Vec::new();
                    let _ = council.snapshot(&mut bytes);
                    let checkpoint = pbft::Checkpoint { index, state: state_digest(&bytes), stamp };
                    self.states.insert(checkpoint.state, bytes);
                    effects.push(Effect::Disk(Task::CouncilState(generation, checkpoint)));
                }
                council::Output::Fetch(stable) => {
                    let packet = Rc::new(Packet::CouncilState(stable.checkpoint));
                    effects.push(Effect::Send(slot, packet));
                }
                council::Output::Pbft(P::Want { value: pbft::Value { digest, .. }, .. })
                | council::Output::Payload { digest, .. }
                    if self.payloads.contains_key(&digest) =>
                {
                    effects.push(Effect::Send(slot, Rc::new(Packet::Payload(digest))));
                }
                council::Output::Reply { client } => {
                    if let Some(answer) = council.answer(client)
                        && matches!(answer.response, Some(Answer::Accepted | Answer::AcceptedBatch))
                    {
                        let accepted = (answer.sequence, answer.at.entry.index);
                        process.accepted.insert(client, accepted);
                    }
                }
                _ => {}
            }
        }
        self.answer_critical(at, &mut effects);
        effects
    }
}

/// Whether only members of the same council understand the packet.
const fn is_of_council(packet: &Packet) -> bool {
    matches!(
        packet,
        Packet::Vote(..)
            | Packet::ViewChange(_)
            | Packet::NewView(..)
            | Packet::Stable(_)
            | Packet::Payload(_)
            | Packet::CouncilState(_)
    )
}
