//! Receives Raft's outputs for the replica, and attaches payloads to new entries.

use super::{Body, Entry, FromRaft, Header, Output, Request, Timestamps, entry::Window};
use crate::event::Event;
use crate::hlc::{Clock, Stamp};
use crate::id::{Index, Members};
use crate::machine::Outbox;
use crate::raft::{self, Write};
use crate::state_machine::StateMachine;
use crate::time::{Now, Span};

/// Where the payloads come from for entries that Raft appends in this step.
pub(super) enum Source<'a, C> {
    /// There are none. Raft itself only appends no-op entries and configuration changes.
    Nothing,
    /// A leader's message: the index of its first entry, the entries, and for how long this member has known their commands.
    Entries(Index, &'a [Entry<C>], Span),
    /// Clients' requests: the timestamp and the index of the first, and the requests.
    Requests(Stamp, Index, &'a [Request<C>]),
    /// An entry that this leader proposes itself, with its timestamp.
    Own(Stamp, &'a Body<C>),
}

// Not derived, because that would require it of the commands too.
impl<C> Copy for Source<'_, C> {}

impl<C> Clone for Source<'_, C> {
    fn clone(&self) -> Self {
        *self
    }
}

/// The outbox that Raft writes to during one step of the replica.
pub(super) struct RaftOutbox<'a, S: StateMachine, X: ?Sized> {
    pub(super) window: &'a mut Window<S::Command>,
    pub(super) clock: &'a mut Clock,
    pub(super) timestamps: &'a mut Timestamps,
    pub(super) from_raft: &'a mut FromRaft,
    pub(super) source: Source<'a, S::Command>,
    /// The members that receive no payloads.
    pub(super) witnesses: Members,
    pub(super) now: Now,
    pub(super) out: &'a mut X,
}

impl<S: StateMachine, X: Outbox<Output> + ?Sized> Outbox<raft::Output> for RaftOutbox<'_, S, X> {
    fn is_empty(&self) -> bool {
        true // The outbox only holds outputs of the current step.
    }

    /// The replica has checked that there is room for all Raft steps of its own step.
    fn room(&self) -> usize {
        usize::MAX
    }

    #[cfg_attr(all(feature = "alloc", not(target_family = "wasm")), inline(always))]
    fn push(&mut self, output: raft::Output) {
        match output {
            raft::Output::Persist { receipt, write } => {
                if let Some((first, last)) = write.entries() {
                    self.attach_payloads(first, last, matches!(write, Write::Configure { .. }));
                }
                self.out.push(Output::Persist { receipt, write });
            }
            raft::Output::Send { to, message } => {
                let refusing = self.from_raft.refusing;
                let early = refusing.is_some_and(|term| term.get() == message.term().number());
                let brings_entries = match message {
                    raft::Message::Append { count, .. } => count > 0,
                    raft::Message::Configure { .. } => true,
                    _ => false,
                };
                let bare = if brings_entries { to.shared(self.witnesses) } else { Members::NONE };
                let to = to.minus(bare);
                if !to.is_empty() {
                    let is_pre_vote = matches!(message, raft::Message::PreVoteReply { .. });
                    let header = Header { message, early, bare: is_pre_vote };
                    self.out.push(Output::Send { to, header });
                }
                if !bare.is_empty() {
                    let header = Header { message, early, bare: true };
                    self.out.push(Output::Send { to: bare, header });
                }
            }
            raft::Output::Committed { index } => self.from_raft.committed = index,
            raft::Output::Leading { .. } => self.out.push(Output::Leading),
            raft::Output::Following { leader, .. } => {
                (self.from_raft.serving, self.from_raft.confirmed) = (None, None);
                self.out.push(Output::Following { leader });
            }
            raft::Output::NotTransferred { to } => self.out.push(Output::NotTransferred { to }),
            raft::Output::Unreadable { read } => self.out.push(Output::Unreadable { read }),
            raft::Output::Reading { read } => self.out.push(Output::Reading { read }),
            raft::Output::Readable { read, index } => {
                self.from_raft.confirmed = Some((read, index));
            }
            // The replica counts the bytes itself, and checks the snapshot once it is complete.
            raft::Output::SnapshotReceived { .. } => {}
        }
    }

    fn weight(&self, output: &raft::Output) -> u64 {
        match *output {
            raft::Output::Send { message: raft::Message::Append { prev, count, .. }, .. } => {
                self.window.weight(prev.index.next(), prev.index.plus(u64::from(count)))
            }
            _ => 0,
        }
    }

    fn writes_are_durable(&self) -> bool {
        self.out.writes_are_durable()
    }

    fn event(&mut self, event: Event) {
        self.out.event(event);
    }
}

impl<S: StateMachine, X: ?Sized> RaftOutbox<'_, S, X> {
    /// Stores the payloads of the entries that Raft has just appended, at the indices that Raft gave them.
    #[inline(never)]
    fn attach_payloads(&mut self, first: Index, last: Index, is_change: bool) {
        self.window.truncate_from(first);
        let range = (first, last);
        let mut newest = match &self.source {
            Source::Entries(from, entries, _) => {
                let entries = within(entries, *from, range).iter().cloned();
                self.window.extend(entries, S::weight)
            }
            Source::Requests(stamp, from, requests) => {
                let requests = within(requests, *from, range).iter().zip(first.above(*from)..);
                let entry = |(request, nth): (&Request<S::Command>, u64)| Entry {
                    stamp: stamp.plus(nth),
                    body: Body::Request(request.clone()),
                };
                self.window.extend(requests.map(entry), S::weight)
            }
            Source::Nothing | Source::Own(..) => None,
        };
        if last > self.window.last() {
            newest = self.append_own_entries(last, is_change);
        }
        let Some(newest) = newest else { return };
        // A member's own timestamps are within the slack of its clock.
        if let Source::Entries(.., age) = self.source {
            let oldest = if first == last {
                newest
            } else {
                self.window.get(first).map_or(newest, |it| it.stamp)
            };
            self.timestamps.steady.clamp(self.now, oldest, newest, age);
        }
        self.clock.go_on_from(self.now, newest);
    }

    /// Fills the window up to `last` with entries of this member, and returns the last timestamp.
    #[cold]
    fn append_own_entries(&mut self, last: Index, is_change: bool) -> Option<Stamp> {
        let mut newest = None;
        for _ in 0..last.above(self.window.last()) {
            let entry = self.own_entry(is_change);
            newest = self.window.extend(core::iter::once(entry), S::weight);
        }
        newest
    }

    /// An entry that this member appends itself: its own proposal, a no-op entry or a configuration change.
    fn own_entry(&mut self, is_change: bool) -> Entry<S::Command> {
        let body = match &self.source {
            _ if is_change => Body::Change,
            Source::Own(stamp, body) => {
                return Entry { stamp: *stamp, body: Body::clone(body) };
            }
            _ => Body::Barrier,
        };
        self.timestamps.steady.slew(self.now);
        let next = self.timestamps.next(self.clock, self.now);
        let stamp = if self.timestamps.marks { next.first_marked(1) } else { next };
        self.clock.raise(stamp);
        Entry { stamp, body }
    }
}

/// Those of these items that belong to the entries from `first` to `last`. The first item belongs to `from`.
fn within<T>(items: &[T], from: Index, (first, last): (Index, Index)) -> &[T] {
    let place = |index: Index| usize::try_from(index.above(from)).unwrap_or(usize::MAX);
    let end = place(last.next()).min(items.len());
    if first < from { &[] } else { items.get(place(first)..end).unwrap_or(&[]) }
}
