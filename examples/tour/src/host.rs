//! The host of all members and of one client at a time. It moves bytes and keeps the time. Its files and its network are in memory.

use crate::museum::{Command, Museum, Response};
use crate::{Result, keys::Ed25519};
use quorate::member::client::{self, Outcome, Request};
use quorate::member::{Bytes, Client, Hybrid, Input, Keys, Member, Merging, Output, Start};
use quorate::time::{Instant, Now, Wall};
use quorate::{Machine, id::NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

#[derive(Default)]
pub(crate) struct Host {
    pub(crate) millis: u64,
    pub(crate) members: BTreeMap<NodeId, Member<Merging<Hybrid<Museum, Ed25519>>>>,
    /// These nodes reach each other and the client, and no other node.
    pub(crate) cut_off: BTreeSet<NodeId>,
    files: BTreeMap<NodeId, [Vec<u8>; 2]>,
    frames: Vec<(NodeId, NodeId, Bytes)>,
    answers: Vec<(NodeId, Bytes)>,
}

impl Host {
    fn now(&self) -> Now {
        let micros = self.millis * 1_000;
        Now::both(Instant::from_micros(micros), Wall::from_micros(1_800_000_000_000_000 + micros))
    }

    /// Starts a member from its files.
    pub(crate) fn start(&mut self, node: NodeId, start: Start<Museum, Ed25519>) -> Result {
        let (now, [first, second]) = (self.now(), self.files.entry(node).or_default());
        self.members.insert(node, Member::recover(now, start, [first, second])?);
        Ok(())
    }

    pub(crate) fn step(&mut self, node: NodeId, input: Input<'_>) -> Result {
        let (now, Some(member)) = (self.now(), self.members.get_mut(&node)) else { return Ok(()) };
        let (files, mut sync) = (self.files.entry(node).or_default(), None);
        for output in member.step_vec(now, input)? {
            match output {
                Output::Send { to, bytes } => self.frames.push((node, to, bytes)),
                Output::Answer { bytes, .. } => self.answers.push((node, bytes)),
                Output::Erase { file } => files[file].clear(),
                Output::Append { file, bytes } => files[file].extend_from_slice(&bytes),
                Output::Sync(receipt) => sync = Some(receipt), // Real files need an fsync here.
                _ => {}
            }
        }
        sync.map_or(Ok(()), |receipt| self.step(node, Input::Synced(receipt)))
    }

    /// Lets a millisecond pass, in which the frames arrive.
    pub(crate) fn tick(&mut self) -> Result {
        self.millis += 1;
        for (from, to, bytes) in take(&mut self.frames) {
            if self.cut_off.contains(&from) == self.cut_off.contains(&to) {
                self.step(to, Input::Frame { from, bytes: &bytes })?;
            }
        }
        let now = self.now().mono;
        let due = self.members.iter().filter(|it| it.1.deadline().is_some_and(|at| at <= now));
        Vec::from_iter(due.map(|it| *it.0)).iter().try_for_each(|it| self.step(*it, Input::Tick))
    }

    /// Sends a request, and lets time pass until it has ended.
    pub(crate) fn ask(
        &mut self,
        by: &mut Client<Museum, impl Keys>,
        request: Request<Command>,
    ) -> Result<Outcome<Response>> {
        let mut outputs = by.step_vec(self.now(), client::Input::Ask(&request))?;
        loop {
            for output in outputs {
                match output {
                    client::Output::Done(outcome) => return Ok(outcome),
                    client::Output::Send { to, bytes } => {
                        self.step(to, Input::Request { from: 0, bytes: &bytes })?
                    }
                    _ => {}
                }
            }
            self.tick()?;
            outputs = by.step_vec(self.now(), client::Input::Tick)?;
            for (from, ref bytes) in take(&mut self.answers) {
                outputs.extend(by.step_vec(self.now(), client::Input::Answer { from, bytes })?);
            }
        }
    }
}
