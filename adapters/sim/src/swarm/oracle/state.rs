//! Applies the committed entries once more, independently of the members, and compares the results.

use super::{Leases, Verdict, ensure};
use crate::swarm::hash::fold;
use crate::swarm::hosted::{Bytes, Hosted, session_of};
use crate::swarm::workload::{Found, Query, Response, Vault};
use quorate::id::{ClientId, EntryId};
use quorate::limits::Limits;
use quorate::raft::Snapshot;
use quorate::replica::{Body, Entry, Request};
use quorate::{Position, StateMachine};
use quorate_host::sorted::SortedMap;

/// A state machine and the client sessions (Ongaro 2014, section 6.3).
#[derive(Clone, Debug)]
struct Fold {
    at: u64,
    vault: Vault,
    /// For each session, the newest sequence number and the last entry.
    sessions: SortedMap<ClientId, (u64, u64)>,
    limit: usize,
}

impl Fold {
    /// Applies one entry. Returns the response to its command, if the command took effect.
    fn take(
        &mut self,
        id: EntryId,
        entry: &Entry<crate::swarm::workload::Command>,
    ) -> Option<Response> {
        self.at = id.index.number();
        let at = Position { entry: id, stamp: entry.stamp };
        match &entry.body {
            Body::Barrier => {
                self.vault.leader_changed(at);
                None
            }
            Body::Change | Body::Roster(_) => None,
            Body::Due(command) => Some(self.vault.apply(at, command)),
            Body::Request(Request::Open { client }) => {
                self.open(*client);
                None
            }
            Body::Request(Request::Command { client, sequence, command }) => {
                let (last, used) = self.sessions.get_mut(client)?;
                if sequence <= last {
                    return None;
                }
                (*last, *used) = (*sequence, self.at);
                Some(self.vault.apply(at, command))
            }
        }
    }

    fn open(&mut self, client: ClientId) {
        let at = self.at;
        if let Some((_, used)) = self.sessions.get_mut(&client) {
            *used = at;
            return;
        }
        if self.sessions.len() >= self.limit {
            let oldest = self.sessions.iter().min_by_key(|(_, (_, used))| *used);
            if let Some(oldest) = oldest.map(|(client, _)| *client) {
                self.sessions.remove(&oldest);
            }
        }
        self.sessions.insert(client, (0, at));
    }
}

/// The state that the group must have.
#[derive(Clone, Debug)]
pub struct Reference {
    newest: Fold,
    /// The length and the hash of the state after each entry, from the state before the first entry
    /// on. Only the first is there if the machine under test does not use this state.
    states: Vec<(usize, u64)>,
    /// The response to each command when it took effect.
    answers: SortedMap<(ClientId, u64), Response>,
    leases: Leases,
}

impl Reference {
    /// The state before the first entry.
    pub fn new(limits: Limits) -> Self {
        let (vault, limit) = (Vault::new(limits), limits.within().sessions);
        let newest = Fold { at: 0, vault, sessions: SortedMap::new(), limit };
        let states = vec![named(&newest.vault)];
        Self {
            newest,
            states,
            answers: SortedMap::new(),
            leases: Leases::new(limits.within().leases),
        }
    }

    /// Applies newly committed entries, and checks the leases.
    ///
    /// # Errors
    /// LS1 or LS2.
    pub fn advance<H: Hosted>(&mut self, committed: &[(EntryId, H::Entry)]) -> Verdict {
        for (id, entry) in committed {
            let Some(entry) = H::body(entry) else {
                self.newest.at = id.index.number();
                continue;
            };
            let response = self.newest.take(*id, entry);
            self.states.push(named(&self.newest.vault));
            let at = Position { entry: *id, stamp: entry.stamp };
            if let (Some(session), Some(response)) = (session_of(entry), &response) {
                self.answers.insert(session, response.clone());
            }
            self.leases.applied(at, &entry.body, response.as_ref())?;
        }
        Ok(())
    }

    /// The record of the leases.
    pub const fn leases(&self) -> &Leases {
        &self.leases
    }

    /// The index of the last applied entry.
    pub fn at(&self) -> u64 {
        self.newest.at
    }

    /// Checks a member's reply to a command.
    ///
    /// # Errors
    /// E1 if the reply differs from the response when the command took effect.
    pub fn answered(&self, client: ClientId, sequence: u64, response: &Response) -> Verdict {
        let answer = self.answers.get(&(client, sequence));
        ensure(answer == Some(response), "E1", || {
            format!("command {sequence} of {client} is answered {response:?}, and was {answer:?}")
        })
    }

    /// Checks a member's reply to a query about a lease. `index` is the last entry that the member
    /// had applied. [`RaftOracle`](super::RaftOracle) checks that the state was recent enough, and the
    /// linearizability checker checks the registers.
    ///
    /// # Errors
    /// R11 if the reply disagrees with the log.
    pub fn found(&self, index: u64, query: &Query, found: &Found) -> Verdict {
        let (Query::Lease(scope), Found::Lease(held)) = (query, found) else { return Ok(()) };
        let is_held = self.leases.is_held(scope, index);
        ensure(*held == is_held, "R11", || {
            format!("a query at {index} finds {scope} held: {held}, and in the log it is {is_held}")
        })
    }

    /// Checks the state of a member that has applied the log up to an index.
    ///
    /// # Errors
    /// R5 if the log produces another state.
    pub fn applied(&self, index: u64, state: &[u8]) -> Verdict {
        let is_so = self.states.len() == 1 || self.is_state(index, state);
        ensure(is_so, "R5", || format!("a state at {index} is not what the log comes to"))
    }

    /// Checks that a snapshot contains the state at its boundary.
    ///
    /// # Errors
    /// R12 if it does not.
    pub fn snapshot(&self, snapshot: &Snapshot, bytes: &[u8]) -> Verdict {
        let index = snapshot.boundary.index.number();
        let size = self.states.get(index as usize).map_or(usize::MAX, |(size, _)| *size);
        // The position and the sessions come before the state.
        let state = bytes.len().checked_sub(size).and_then(|start| bytes.get(start..));
        let is_so = state.is_some_and(|state| self.is_state(index, state));
        ensure(self.states.len() == 1 || is_so, "R12", || {
            format!("the snapshot at {} is not what the log comes to", snapshot.boundary)
        })
    }

    fn is_state(&self, index: u64, state: &[u8]) -> bool {
        self.states.get(index as usize) == Some(&(state.len(), fold(0, &state)))
    }
}

/// The length and the hash of a state.
fn named(vault: &Vault) -> (usize, u64) {
    let mut state = Bytes::default();
    // A vector always has room.
    let _ = vault.snapshot(&mut state);
    (state.0.len(), fold(0, &&state.0[..]))
}
