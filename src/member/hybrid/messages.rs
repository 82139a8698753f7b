//! The messages between hybrid members, and the outputs of the group.

use super::constitution::Constitution;
use super::council::Subject;
use super::upgrade::admits_entry;
use super::{Hybrid, Phase};
use crate::bounded::{List, apart};
use crate::codec::{Codec, Malformed, decode_all};
use crate::event::{Event, Ignored};
use crate::group::wiring::{Place, StateChunk};
use crate::group::{Checkpoint, Fetch, Group, HeldBack, Input, Output, Segment, UNDRAINED};
use crate::id::{Members, NodeId, Slot};
use crate::machine::{Outbox, Refused};
use crate::member::buffers::{Encoding, bytes_of};
use crate::member::config::slot_among;
use crate::member::encoded::{Command, Encoded};
use crate::member::entries::{NewEntries, followed_term};
use crate::member::keys::HashOf;
use crate::member::mode::{Context, ForMerging, Run};
use crate::member::requests::DECREE;
use crate::member::{Keys, State, log, proposals};
use crate::raft;
use crate::replica::{self, Entry, Header};
use crate::transfer::Next;

/// How a message begins.
#[derive(Clone, Copy)]
pub(super) enum Topic {
    /// A message of Raft. Its entries follow.
    Log(Header),
    Fetch(Fetch),
    Segment(Segment),
    /// Asks for a certified state from its beginning, as a program with rules 7 does; or from a place.
    NeedState(Checkpoint),
    NeedChunk(Place),
    /// A chunk of a state of this length follows.
    Chunk(Place, u32),
    HeldBack(HeldBack),
    Merging,
    /// A packet of the council of this generation.
    Council(u32, Subject),
    /// A member of this generation with new files asks whether it has taken part before.
    Question(u32),
    /// The answer to that, for the generation and the run that have asked.
    Testimony(u32, u64),
    /// Asks for the end of this generation, or for the one that has made the sender a member. A `NeedEnd` of [`requests`](crate::member::requests) may follow then.
    NeedEnd(Option<u32>),
    End,
    /// A removed member asks whether the receiver holds the opening of this epoch or a later one; and the answer that it does. With
    /// epoch 0, which all hold, this is a [roll call](super::roll_call).
    MayLeave(u32),
    Holds(u32),
    /// Asks for the end that begins this generation, and for those before it; and some of them, the newest first. These need rules 8.
    NeedOlderEnds(u32),
    OlderEnds,
    /// Asks a pending node to show that it can take part; and its answer.
    Challenge,
    Proof,
    /// A message about [proposals] follows. A program with rules 7 ignores it as malformed.
    Proposals,
}

crate::impl_codec!(enum Topic {
    0 => Log(header),
    1 => Fetch(request),
    2 => Segment(segment),
    3 => NeedState(checkpoint),
    4 => NeedChunk(place),
    5 => Chunk(place, length),
    6 => HeldBack(word),
    7 => Merging,
    8 => Council(generation, subject),
    9 => Question(generation),
    10 => Testimony(generation, run),
    11 => NeedEnd(generation),
    12 => End,
    13 => MayLeave(epoch),
    14 => Holds(epoch),
    15 => NeedOlderEnds(newest),
    16 => OlderEnds,
    17 => Challenge,
    18 => Proof,
    19 => Proposals,
});

/// The outputs of the group that wait for the end of the step.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Errands {
    pub(super) decree: Option<(u64, List<u8, DECREE>)>,
    pub(super) ends_turn: bool,
    pub(super) state: Option<Checkpoint>,
}

impl<K: Keys> Constitution<K> {
    pub(super) fn send(&self, to: Members, topic: Topic, rest: Encoding<'_>, cx: &mut Context<'_>) {
        let me = cx.own.node;
        for node in to.iter().filter_map(|it| self.node_at(it)).filter(|it| it.id != me) {
            cx.send(node.id, encoding!(topic; |sink| rest(sink)));
        }
    }

    pub(super) fn tell(&self, to: Members, topic: Topic, cx: &mut Context<'_>) {
        self.send(to, topic, encoding!(()), cx);
    }
}

/// Steps the group, and performs its outputs.
#[cfg_attr(not(feature = "alloc"), inline(never))]
pub(super) fn step_group<S: State, K: Keys>(
    group: &mut Group<Encoded<S>, HashOf<K>>,
    (nodes, errands): (&Constitution<K>, &mut Errands),
    input: &Input<'_, Command, HashOf<K>>,
    new: &mut NewEntries<'_>,
    cx: &mut Context<'_>,
) -> Result<(), Refused> {
    let mut outputs = cx.buffers.of_group.take();
    let followed = followed_term(group.replica().raft());
    let mut out = Performer { outputs: &mut outputs, nodes, errands, new, cx };
    let result = group.step_draining(out.cx.now, input, &mut out, |group, out| out.drain(group));
    out.new.keep_if_taken(group.replica().raft(), followed);
    out.drain(group);
    new.end(cx);
    cx.buffers.of_group.keep(&mut outputs);
    result
}

/// Keeps the outputs of the group until it can lend what they refer to.
struct Performer<'a, 'b, 'c, K: Keys> {
    outputs: &'a mut List<Output, UNDRAINED>,
    nodes: &'a Constitution<K>,
    errands: &'a mut Errands,
    new: &'a mut NewEntries<'b>,
    cx: &'a mut Context<'c>,
}

impl<K: Keys> Outbox<Output> for Performer<'_, '_, '_, K> {
    fn is_empty(&self) -> bool {
        self.outputs.is_empty()
    }

    fn room(&self) -> usize {
        usize::MAX
    }

    fn push(&mut self, output: Output) {
        let _ = self.outputs.push(output);
    }

    fn event(&mut self, event: Event) {
        self.cx.event(event);
    }
}

impl<K: Keys> Performer<'_, '_, '_, K> {
    #[cfg_attr(feature = "alloc", inline(always))]
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn drain<S: State>(&mut self, group: &Group<Encoded<S>, HashOf<K>>) {
        let Self { outputs, nodes, errands, new, cx } = self;
        cx.has_halted |= outputs.is_full();
        for &output in outputs.iter() {
            match output {
                Output::Replica(replica::Output::Send { to, header }) => nodes.send(
                    to,
                    Topic::Log(header),
                    &|sink| new.encode_body(group.replica(), &header, sink),
                    cx,
                ),
                Output::Replica(ref other) => new.perform(group.replica(), other, cx),
                Output::Decree { sequence } => {
                    errands.decree = bytes_of(DECREE, encoding!(group.decree(sequence)))
                        .map(|it| (sequence, it));
                }
                Output::EndTurn => errands.ends_turn = true,
                Output::Fetch { to, request } => {
                    nodes.tell(Members::only(to), Topic::Fetch(request), cx);
                }
                Output::Segment { to, segment } => nodes.send(
                    Members::only(to),
                    Topic::Segment(segment),
                    &|sink| group.entries_of(&segment).try_for_each(|it| it.encode(sink)),
                    cx,
                ),
                Output::HeldBack { to, word } => nodes.tell(to, Topic::HeldBack(word), cx),
                Output::State(checkpoint) => errands.state = Some(checkpoint),
            }
        }
        outputs.clear();
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    pub(super) fn receive<'a>(
        &mut self,
        (node, run): (NodeId, Run),
        mut bytes: &'a [u8],
        cx: &mut Context<'_>,
    ) -> Result<ForMerging<'a>, Malformed> {
        let ([members, former], own) = (self.group.members(), self.generation());
        let slot = self.constitution().slot_of(node);
        // A member that is replaced has lost its slot in the charter while its council still needs it.
        let ring = &self.host.ring;
        let in_council =
            slot_among(&ring.nodes, node).filter(|it| ring.bounds.members.contains(*it));
        match (
            Topic::decode(&mut bytes)?,
            in_council,
            slot.filter(|it| members.and(former).contains(*it)),
        ) {
            (Topic::End, ..) => self.hear_end(node, bytes, cx)?,
            (Topic::NeedOlderEnds(newest), Some(_), _) => self.send_older_ends(node, newest, cx),
            (Topic::OlderEnds, Some(from), _) => {
                while !bytes.is_empty() {
                    self.hear_older_end(from, &mut bytes, cx)?;
                }
            }
            (Topic::NeedEnd(theirs), ..) => {
                self.compare_generations(node, theirs, decode_all(bytes).ok(), cx);
            }
            (Topic::Challenge, ..) => self.answer_challenge(node, cx),
            (Topic::Proof, ..) => self.hear_newcomer(node, bytes, cx)?,
            (
                Topic::Council(theirs, _) | Topic::Question(theirs) | Topic::Testimony(theirs, _),
                ..,
            ) if Some(theirs) != own => self.compare_generations(node, Some(theirs), None, cx),
            (Topic::MayLeave(epoch), ..) => self.release(node, epoch, cx),
            (Topic::Holds(0), Some(from), _) => self.count_present(Some(from), cx),
            (Topic::Holds(epoch), Some(from), _) => self.count_holder(from, epoch),
            (Topic::Question(_), Some(from), _) => self.testify(from, run, cx),
            (Topic::Testimony(_, asked), Some(from), _) if asked == cx.own.run.number => {
                self.hear_testimony(from, bytes)?;
            }
            (Topic::Council(_, subject), Some(from), _) if self.phase == Phase::Running => {
                self.tell_held_back(from, cx);
                self.hear_council(from, subject, bytes, cx)?;
            }
            _ if !self.has_log() => {}
            (Topic::Merging, _, Some(from)) => return Ok(Some((from, bytes))),
            (topic, _, Some(from)) => self.hear_group(from, topic, bytes, cx)?,
            (.., None) => {
                cx.event(Event::Unheeded { from: node, why: Ignored::Stranger });
                // It may be a later member. An idle council sends nothing that would show its generation.
                if self.generations.pauses.take_turn(node, cx) {
                    self.ask_for_end(node, cx);
                }
            }
        }
        Ok(None)
    }

    fn tell_held_back(&mut self, from: Slot, cx: &mut Context<'_>) {
        if let Some((to, word)) = self.wiring.tell_held_back(cx.now, &self.group, from) {
            self.constitution().tell(to, Topic::HeldBack(word), cx);
        }
    }

    /// Only a group that has stopped refuses these inputs.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn hear_group(
        &mut self,
        from: Slot,
        topic: Topic,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        self.agreement.note_running(from);
        if !matches!(topic, Topic::HeldBack(_)) {
            self.tell_held_back(from, cx);
        }
        match topic {
            Topic::Log(header)
                if cx.holds_back_append(self.group.replica().raft(), from, &header.message) => {}
            Topic::Segment(it)
                if self
                    .group
                    .fetched_from(from)
                    .is_some_and(|last| cx.holds_back(it.after.index, last)) => {}
            Topic::Log(header) => {
                let mut entries = cx.buffers.entries.take();
                let chunk = log::decode_body(&header, bytes, &mut entries)?;
                if !self.admits_entries(&header, &entries) {
                    cx.event(Event::Ignored { from, why: Ignored::Impossible });
                    return Ok(());
                }
                let input = replica::Input::Message { from, header, entries: &entries, chunk };
                let new = &mut NewEntries::received(&header, bytes);
                let _ = self.step_with(&Input::Replica(input), new, cx);
                cx.buffers.entries.keep(&mut entries);
            }
            Topic::Proposals => proposals::hear(self, from, bytes, cx)?,
            Topic::HeldBack(word) => _ = self.step(Input::HeldBack { from, word }, cx),
            Topic::Fetch(request) => _ = self.step(Input::Fetch { from, request }, cx),
            Topic::Segment(segment) => {
                _ = self.step(
                    Input::Segment { from, segment, entries: &log::decode_entries(bytes)? },
                    cx,
                );
            }
            Topic::NeedState(checkpoint) => {
                self.serve_chunks(from, Place { checkpoint, offset: 0 }, cx);
            }
            Topic::NeedChunk(place) => self.serve_chunks(from, place, cx),
            Topic::Chunk(place, length) => apart(|| {
                let chunk = StateChunk { place, length: length as usize, bytes };
                match &self.wiring.take_chunk(cx.now.mono, from, chunk) {
                    Some(Next::Ask(received)) => {
                        let topic = Topic::NeedChunk(place.after(*received));
                        self.constitution().tell(Members::only(from), topic, cx);
                    }
                    Some(Next::Whole(state)) => _ = self.step(Input::State(state), cx),
                    None => {}
                }
            }),
            // Of the council, from a member that is not in it or to one that has left.
            _ => {}
        }
        Ok(())
    }

    /// Whether this member may acknowledge these entries. It holds those up to the opening already, whatever they are.
    fn admits_entries(&self, header: &Header, entries: &[Entry<Command>]) -> bool {
        let raft::Message::Append { prev, .. } = header.message else { return true };
        let certified = self.group.opening().end.entry.index.above(prev.index);
        let mut new = entries.iter().skip(certified.try_into().unwrap_or(usize::MAX));
        new.all(|it| admits_entry(self.group.replica().state(), it))
    }

    pub(super) fn ask_for_state(&mut self, checkpoint: Checkpoint, cx: &mut Context<'_>) {
        let nodes = self.council.council().state();
        for (to, place) in self.wiring.ask_for_state(cx.now.mono, &self.group, checkpoint) {
            let topic = if place.offset == 0 {
                Topic::NeedState(checkpoint)
            } else {
                Topic::NeedChunk(place)
            };
            nodes.tell(Members::only(to), topic, cx);
        }
    }

    fn serve_chunks(&mut self, to: Slot, place: Place, cx: &mut Context<'_>) {
        let longest = super::recovery::sizes(&cx.own.config).part;
        for it in self.wiring.serve_chunks(cx.now.mono, &self.group, to, place, longest) {
            let topic = Topic::Chunk(it.place, it.length.try_into().unwrap_or(u32::MAX));
            self.constitution().send(Members::only(to), topic, &|sink| sink.put(it.bytes), cx);
        }
    }
}
