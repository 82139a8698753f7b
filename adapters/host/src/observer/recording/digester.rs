//! The digest of a step. The recorder and the replay compute it in the same way.

use super::Input as Form;
use crate::service::Service;
use crate::wire::protocol::session_of;
use quorate::codec::digest;
use quorate::id::Index;
use quorate::raft::{Receipt, Write};
use quorate::replica::{Body, Input, Outcome, Output, Replica};
use quorate::{Machine, Refused};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The digest of a step and of all steps before it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Sum {
    /// How many outputs the step had.
    pub outputs: u32,
    /// The digest of the outputs, the replica's state, and the digest before.
    #[serde(with = "postcard::fixint::le")]
    pub hash: u64,
}

/// Computes the digest of every step of a replica.
#[derive(Debug, Default)]
pub(super) struct Digester {
    hash: u64,
    applied: Index,
    /// How many writes there were, and the receipts of those that may still be confirmed.
    writes: u64,
    receipts: VecDeque<(u64, Receipt)>,
    /// The bytes to be digested. Kept between steps to reuse the memory.
    bytes: Vec<u8>,
}

impl Digester {
    /// The digest of the replica before its first step.
    pub(super) fn begin<S: Service>(&mut self, replica: &Replica<S>) -> Sum {
        self.applied = replica.applied().entry.index;
        let log = replica.raft().log();
        self.add(&(log.start(), log.last(), replica.raft().vote(), replica.clock().last()));
        self.finish(0, replica)
    }

    /// The digest of a step. Must be called before the next step.
    pub(super) fn step<S: Service>(
        &mut self,
        stepped: Result<(), Refused>,
        outputs: &[Output],
        replica: &Replica<S>,
    ) -> Sum {
        self.add(&stepped.err());
        outputs.iter().for_each(|output| self.add_output(output, replica));
        self.finish(u32::try_from(outputs.len()).unwrap_or(u32::MAX), replica)
    }

    fn add_output<S: Service>(&mut self, output: &Output, replica: &Replica<S>) {
        match output {
            Output::Persist { receipt, write } => {
                self.writes = self.writes.saturating_add(1);
                self.receipts.push_back((self.writes, *receipt));
                self.add(&0_u8);
                match write {
                    Write::Rebase { .. } => {
                        replica.image().for_each(|write| self.add_write(&write, replica));
                    }
                    write => self.add_write(write, replica),
                }
            }
            Output::Send { to, header } => {
                self.add(&(1_u8, to, header));
                replica.entries_of(header).for_each(|entry| self.add(entry));
                let chunk = replica.chunk_of(header);
                self.add(&(chunk.len(), digest(chunk)));
            }
            Output::Store { snapshot } => {
                self.add(&(2_u8, snapshot, digest(replica.bytes_of(snapshot))));
            }
            Output::Submitted { first, count } => self.add(&(3_u8, first, count)),
            Output::Applied { index } => {
                self.add(&(4_u8, index));
                self.add_outcomes(*index, replica);
            }
            Output::Leading => self.add(&5_u8),
            Output::Following { leader } => self.add(&(6_u8, leader)),
            Output::Reading { read } => self.add(&(7_u8, read.term, read.round, read.number)),
            Output::Readable { read } => self.add(&(8_u8, read.term, read.round, read.number)),
            Output::Unreadable { read } => self.add(&(10_u8, read.term, read.round, read.number)),
            Output::NotTransferred { to } => self.add(&(9_u8, to)),
        }
    }

    fn add_write<S: Service>(&mut self, write: &Write, replica: &Replica<S>) {
        self.add(write);
        if let Some((first, last)) = write.entries() {
            replica.entries(first, last).for_each(|entry| self.add(entry));
        }
    }

    /// Adds the outcomes of newly applied requests, whether or not a client waits for them here.
    fn add_outcomes<S: Service>(&mut self, applied: Index, replica: &Replica<S>) {
        let first = self.applied.next();
        self.applied = applied;
        for entry in replica.entries(first, applied) {
            let Body::Request(request) = &entry.body else { continue };
            let (client, sequence) = session_of(request);
            match replica.outcome(client, sequence) {
                Outcome::Opened => self.add(&0_u8),
                Outcome::Done(response) => self.add(&(1_u8, response)),
                Outcome::Superseded => self.add(&2_u8),
                Outcome::NoSession => self.add(&3_u8),
            }
        }
    }

    /// Adds the replica's state, and computes the digest.
    fn finish<S: Service>(&mut self, outputs: u32, replica: &Replica<S>) -> Sum {
        let (raft, applied) = (replica.raft(), replica.applied());
        self.add(&(raft.term(), raft.role(), raft.commit(), raft.durable(), applied.entry));
        self.add(&(applied.stamp, replica.deadline().map(quorate::time::Instant::as_micros)));
        self.bytes.extend_from_slice(&self.hash.to_le_bytes());
        self.hash = digest(&self.bytes);
        self.bytes.clear();
        Sum { outputs, hash: self.hash }
    }

    fn add(&mut self, value: &impl Serialize) {
        // Encoding cannot fail, because every type that is passed here can be encoded. If it did, it would
        // fail in the replay too.
        self.bytes =
            postcard::to_extend(value, std::mem::take(&mut self.bytes)).unwrap_or_default();
    }

    /// The number of the write that a receipt confirms. Forgets the receipts before it.
    fn number_of(&mut self, receipt: Receipt) -> Option<u64> {
        let place = self.receipts.iter().position(|(_, handed)| *handed == receipt)?;
        self.receipts.drain(..place);
        self.receipts.front().map(|(number, _)| *number)
    }

    /// The receipt of the write with this number. Forgets those before it.
    pub(super) fn receipt_of(&mut self, number: u64) -> Option<Receipt> {
        let place = self.receipts.iter().position(|(handed, _)| *handed == number)?;
        self.receipts.drain(..place);
        self.receipts.front().map(|(_, receipt)| *receipt)
    }

    /// An input in its recorded form. `None` if it confirms a write that never happened.
    pub(super) fn form<'a, C: Clone>(&mut self, input: &Input<'a, C>) -> Option<Form<'a, C>> {
        Some(match *input {
            Input::Tick => Form::Tick,
            Input::Message { from, header, entries, chunk } => {
                Form::Message { from, header, entries: entries.into(), chunk: chunk.into() }
            }
            Input::Submit { requests } => Form::Submit { requests: requests.into() },
            Input::Read => Form::Read,
            Input::Persisted(receipt) => Form::Persisted(self.number_of(receipt)?),
            Input::PersistFailed => Form::PersistFailed,
            Input::Stored(snapshot) => Form::Stored(snapshot),
            Input::Suspect(slot) => Form::Suspect(slot),
            Input::StepDown => Form::StepDown,
            Input::Reconfigure(to) => Form::Reconfigure(to),
            Input::Transfer(to) => Form::Transfer(to),
            Input::Admit { life, address, founder, replaces } => {
                Form::Admit { life, address, founder, replaces }
            }
            Input::Dismiss(life) => Form::Dismiss(life),
        })
    }
}
