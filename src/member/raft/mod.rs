//! A member with Raft alone.

use super::config::{Nodes, slot_among};
use super::encoded::{Command, Encoded};
use super::frames::Encoding;
use super::journal::Written;
use super::mode::{Context, Drive, ForMerging, Own, Run};
use super::records::Records;
use super::{ConfigError, Mode, NoKeys, RecoverError, State, Status, Stop, log};
use crate::bounded::List;
use crate::codec::{Codec, Malformed};
use crate::id::{EntryId, Index, NodeId, Slot};
use crate::limits::{MOST, inline};
use crate::machine::{Collect, Machine, Refused};
use crate::replica::{Header, Input, Output, Replica};
use crate::time::{Instant, Now};

/// The [`Mode`] of a group that tolerates crashes. It needs a majority of its members, and believes all of them.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Raft<S: State> {
    replica: Replica<Encoded<S>>,
    nodes: Nodes,
}

impl<S: State> Mode for Raft<S> {
    type State = S;
    type Keys = NoKeys;
}

impl<S: State> Drive<S, NoKeys> for Raft<S> {
    const NUMBER: u8 = 1;

    fn recover(
        now: Now,
        own: &Own,
        (state, _): (Encoded<S>, Option<NoKeys>),
        records: Records<'_>,
    ) -> Result<Self, RecoverError> {
        let config = &own.config;
        if config.operator.is_some()
            || !config.clients.is_empty()
            || config.founders.iter().any(|it| it.key.is_some())
        {
            return Err(ConfigError::Unused.into());
        }
        let me = slot_among(&config.founders, own.node).ok_or(ConfigError::Nodes)?;
        let newest = log::snapshots(records).max_by_key(|it| it.0.boundary.index);
        let mut replica = log::recover(
            log::config(own, (me, Index::ZERO), config.founding_slots()),
            state,
            newest,
            records,
        )?;
        // The wall clock may have been set while the member was down.
        now.wall.into_iter().for_each(|it| replica.trust_wall_clock_since(now, it));
        Ok(Self { replica, nodes: config.founders.clone() })
    }

    fn image(&mut self, cx: &mut Context<'_>) {
        log::image(&self.replica, cx);
    }

    fn synced(&mut self, written: &Written, cx: &mut Context<'_>) {
        for input in [written.log.map(Input::Persisted), written.snapshot.map(Input::Stored)]
            .into_iter()
            .flatten()
        {
            let _ = self.feed(input, cx);
        }
    }

    fn hear<'a>(
        &mut self,
        (from, _): (NodeId, Run),
        mut bytes: &'a [u8],
        cx: &mut Context<'_>,
    ) -> Result<ForMerging<'a>, Malformed> {
        let from = slot_among(&self.nodes, from).ok_or(Malformed)?;
        let Some(header) = Codec::decode(&mut bytes)? else { return Ok(Some((from, bytes))) };
        let (entries, chunk) = log::decode_body(&header, bytes)?;
        let _ = self.feed(Input::Message { from, header, entries: &entries, chunk }, cx);
        Ok(None)
    }

    fn send_for_merging(&self, to: Slot, message: Encoding<'_>, cx: &mut Context<'_>) {
        self.node_at(to)
            .into_iter()
            .for_each(|to| cx.send(to, encoding!(None::<Header>; |sink| message(sink))));
    }

    fn feed(&mut self, input: Input<'_, Command>, cx: &mut Context<'_>) -> Result<(), Refused> {
        let mut outputs = List::<_, { inline(5 * MOST.members + 20) }>::new();
        self.replica.step(cx.now, input, &mut Collect(&mut outputs, |it| cx.event(it)))?;
        for &output in outputs.iter() {
            match output {
                Output::Send { to, header } => {
                    for to in to.iter().filter_map(|it| self.node_at(it)) {
                        cx.send(to, encoding!(Some(header); |sink| log::encode_body(&self.replica, &header, sink)));
                    }
                }
                other => log::perform(&self.replica, other, cx),
            }
        }
        Ok(())
    }

    fn remove(&mut self, _: NodeId, _: &mut Context<'_>) -> Result<(), Refused> {
        Err(Refused::Meaningless)
    }

    fn settle(&mut self, cx: &mut Context<'_>) {
        if cx.is_due(self.replica.deadline()) {
            let _ = self.feed(Input::Tick, cx);
        }
    }

    fn recall_commit(&mut self, entry: EntryId, cx: &mut Context<'_>) {
        self.replica.recall_commit(entry);
        let _ = self.feed(Input::Tick, cx);
    }

    fn deadline(&self) -> Option<Instant> {
        self.replica.deadline()
    }

    fn status(&self) -> Status {
        self.replica
            .raft()
            .stopped()
            .map_or(Status::Running, |it| Status::Stopped(Stop::Inconsistent(it)))
    }

    fn replica(&self) -> &Replica<Encoded<S>> {
        &self.replica
    }

    fn node_at(&self, slot: Slot) -> Option<NodeId> {
        self.nodes.get(slot.position()).map(|it| it.id)
    }
}
