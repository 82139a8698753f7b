//! The linearizable reads that wait for the replica.

use super::encoded::Encoded;
use super::mode::Context;
use super::queries::Queries;
use super::{Mode, Output, State};
use crate::bounded::Ring;
use crate::limits::{Limit, MOST};
use crate::machine::Refused;
use crate::raft::Read;
use crate::replica::{self, Replica};

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Reads {
    /// The host's number of the read that begins in this step.
    next: u64,
    begun: Ring<(Read, u64), { MOST.window }>,
    pub(super) queries: Queries,
}

impl Context<'_> {
    pub(super) fn read(&mut self, mode: &mut impl Mode, number: u64) -> Result<(), Refused> {
        if self.waiting.reads.begun.room() == 0 {
            return Err(Refused::Full(Limit::Requests));
        }
        self.waiting.reads.next = number;
        let result = mode.feed(replica::Input::Read, self);
        self.waiting.reads.next = 0;
        result
    }

    /// Handles an output of the replica about reads.
    pub(super) fn follow_reads<S: State>(
        &mut self,
        replica: &Replica<Encoded<S>>,
        output: replica::Output,
    ) {
        let reads = &mut self.waiting.reads;
        match output {
            replica::Output::Reading { read } => {
                let is_query = reads.queries.begin(read);
                if !is_query {
                    let _ = reads.begun.push((read, reads.next));
                }
            }
            replica::Output::Readable { read } => {
                self.end_reads(Some(read), Output::Readable);
                self.answer_queries(read, replica.state());
            }
            replica::Output::Unreadable { read } => {
                self.end_reads(Some(read), Output::Unreadable);
                self.give_up_queries(Some(read));
            }
            _ => {}
        }
    }

    pub(super) fn give_up_reads(&mut self) {
        self.end_reads(None, Output::Unreadable);
        self.give_up_queries(None);
    }

    fn end_reads(&mut self, last: Option<Read>, output: fn(u64) -> Output) {
        while let Some(&(_, number)) =
            self.waiting.reads.begun.get(0).filter(|it| last.is_none_or(|last| it.0 <= last))
        {
            self.waiting.reads.begun.pop_front();
            self.output(output(number));
        }
    }
}
