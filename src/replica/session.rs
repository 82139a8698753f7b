//! Client sessions: a command takes effect once, even if the client sends it several times (deduplication,
//! dissertation 6.3).
//!
//! The table is part of the replicated state. Every replica stores the last response of each client. When the
//! table is full, every replica evicts the same session: the one whose last entry is the oldest. A command
//! without a session is not applied, so no command is applied twice. But a client must not open a session
//! under an identifier whose session was evicted, because a delayed copy of an old command would then be
//! applied. [`client`](crate::client) uses a new identifier for each session.

use super::evicted::Evicted;
use super::eviction::EvictionOrder;
use super::responses::Allowance;
use super::{Body, Request};
use crate::bounded::Map;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::{ClientId, Index};
use crate::limits;
use crate::rules::RulesNumber;
use crate::state_machine::{Position, StateMachine};

/// The sessions of critical commands have these numbers and higher ones.
const FIRST_CRITICAL: u64 = 0xffff_ffff << 32;

/// The session in which the critical commands of a client take effect, where members may lie. Normal commands cannot use
/// these sessions. Otherwise a normal command with a higher number would make a critical one ineffective (rule C8 of
/// [`group`](crate::group)).
#[must_use]
pub const fn session_of(client: ClientId) -> ClientId {
    ClientId::new(FIRST_CRITICAL | client.number())
}

/// The client whose critical commands use a session, if it is a session for these.
pub(crate) const fn client_behind(session: ClientId) -> Option<ClientId> {
    let is_critical = session.number() >= FIRST_CRITICAL;
    if is_critical { Some(ClientId::new(session.number() & 0xffff_ffff)) } else { None }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Session<R> {
    /// The number of the last command, or zero.
    pub(super) sequence: u64,
    /// The response to the last command.
    pub(super) response: Option<R>,
    /// The index of the client's last entry.
    pub(super) used: Index,
}

impl<R> Session<R> {
    /// Gives up the last response, which the next command is about to replace.
    #[cold]
    fn pass_response(&mut self, session: ClientId, epoch: u32, kept: &mut Option<Evicted<R>>) {
        if let (Some(kept), Some(response)) = (kept, self.response.take()) {
            kept.keep((session, self.sequence), epoch, response);
        }
    }

    /// The number of the last command, and its response.
    pub(super) fn into_last(self) -> Option<(u64, R)> {
        Some((self.sequence, self.response?))
    }

    /// Stores the response to the session's newest command.
    #[inline]
    pub(super) fn answer(&mut self, sequence: u64, response: R, at: Index) {
        *self = Self { sequence, response: Some(response), used: at };
    }
}

/// The result of a request whose entry is applied.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Outcome<'a, R> {
    /// The session is open.
    Opened,
    /// The command took effect, once, with this response.
    Done(&'a R),
    /// The client has sent a later command since, its session was evicted in the same step, or a snapshot has
    /// [left the response out](super::Replica::with_reserve). Whether this command took effect is not known any more.
    Superseded,
    /// The session does not exist, or was evicted. This entry had no effect. Open a new session, and check
    /// the state.
    NoSession,
}

type Table<R> = Map<ClientId, Session<R>, { limits::MOST.sessions }>;

/// The sessions of all clients.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Sessions<R> {
    table: Table<R>,
    eviction: EvictionOrder,
    allowance: Allowance,
}

impl<R: Codec> Sessions<R> {
    pub(super) const fn new() -> Self {
        Self { table: Map::new(), eviction: EvictionOrder::new(), allowance: Allowance::UNLIMITED }
    }

    /// Lets the responses have so many bytes from now on.
    pub(super) fn allow(&mut self, bytes: usize) {
        let responses = self.table.values().filter_map(|it| it.response.as_ref());
        self.allowance = Allowance::new(bytes, responses);
    }

    /// Takes other sessions, and keeps the allowance.
    #[inline(always)]
    pub(super) fn replace(&mut self, others: Self) {
        let bytes = self.allowance.most();
        *self = others;
        self.allow(bytes);
    }

    /// The `most` sessions that were used last, with responses of another type. A session whose response has no such form is left out.
    pub(super) fn converted<T: Codec>(
        &self,
        convert: impl Fn(&R) -> Option<T>,
        most: usize,
    ) -> Sessions<T> {
        let mut all = Sessions::new();
        let is_recent = |(client, session): &(&ClientId, &Session<R>)| {
            let later = self.table.iter().filter(|it| (it.1.used, it.0) > (session.used, client));
            self.table.len() <= most || later.count() < most
        };
        for (client, Session { sequence, response, used }) in self.table.iter().filter(is_recent) {
            let Some(response) = response.as_ref().map_or(Some(None), |it| convert(it).map(Some))
            else {
                continue;
            };
            // Both maps have the same room.
            let _ =
                all.table.insert(*client, Session { sequence: *sequence, response, used: *used });
        }
        all.allowance.since = self.allowance.since;
        all
    }

    /// Applies an entry to the state, a command only if its session has not seen it. Returns what [`open`](Self::open) returns.
    /// The response that a critical command replaces goes to `kept`.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn apply<S: StateMachine<Response = R>>(
        &mut self,
        state: &mut S,
        at: Position,
        body: &Body<S::Command>,
        most: usize,
        next: &mut usize,
        kept: &mut Option<Evicted<R>>,
    ) -> Option<(ClientId, Session<R>)> {
        match body {
            Body::Barrier => state.leader_changed(at),
            Body::Change | Body::Roster(_) => {}
            Body::Due(command) => {
                state.apply(at, command);
            }
            Body::Request(Request::Open { client }) => {
                self.drop_left_out(*client, at.entry.term.epoch(), kept);
                return self.open(*client, at.entry.index, most);
            }
            Body::Request(Request::Command { client, sequence, command }) => {
                let session = Self::awaiting(&mut self.table, *client, *sequence, next)?;
                let behind = client_behind(*client);
                self.allowance.remove(session);
                if behind.is_some() {
                    session.pass_response(*client, at.entry.term.epoch(), kept);
                }
                let response = state.apply_for(behind.unwrap_or(*client), at, command);
                if !state.has_failed() {
                    self.allowance.add(&response);
                    session.answer(*sequence, response, at.entry.index);
                }
            }
        }
        self.keep_allowance(state, kept.is_some(), at.entry.index);
        None
    }

    /// Keeps the responses within their [allowance](super::responses). Programs with rules 7 store all, and so do those of a hybrid group
    /// without a number. No such program is in a group that has a ceiling.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn keep_allowance(&mut self, state: &impl StateMachine, has_liars: bool, at: Index) {
        let room = state.room_below_ceiling();
        let has_rules = || state.rules_number().map_or(!has_liars, |it| it >= RulesNumber::EIGHTH);
        if self.allowance.is_exceeded(room) && (room < usize::MAX || has_rules()) {
            self.leave_responses_out(room, at);
        }
    }

    /// Leaves the oldest responses out of snapshots, until half of their allowance is free and they fit that room.
    #[cold]
    fn leave_responses_out(&mut self, room: usize, at: Index) {
        let end = at.next().number();
        let mut age = end;
        while age > 0 && !self.allowance.is_half_free(room) {
            age /= 2;
            let since = Index::new(end.saturating_sub(age));
            for session in self.table.values().filter(|it| it.used < since) {
                self.allowance.remove(session);
            }
            self.allowance.since = self.allowance.since.max(since);
        }
    }

    /// A session that is opened again becomes the youngest. A response that snapshots leave out must not return into them, because other
    /// members may lack it.
    fn drop_left_out(&mut self, client: ClientId, epoch: u32, kept: &mut Option<Evicted<R>>) {
        let since = self.allowance.since;
        let Some(session) = self.table.get_mut(&client).filter(|it| it.used < since) else {
            return;
        };
        if client_behind(client).is_some() {
            session.pass_response(client, epoch, kept);
        }
        session.response = None;
    }

    /// Opens a session, or keeps the open one. If there are `most` sessions already, it evicts one, and
    /// returns that session with its client.
    pub(super) fn open(
        &mut self,
        client: ClientId,
        at: Index,
        most: usize,
    ) -> Option<(ClientId, Session<R>)> {
        if let Some(session) = self.table.get_mut(&client) {
            session.used = at;
            return None;
        }
        let evicted = if self.table.len() >= most { self.evict() } else { None };
        let _ = self.table.insert(client, Session { sequence: 0, response: None, used: at });
        evicted
    }

    /// Evicts the session whose last entry is the oldest.
    fn evict(&mut self) -> Option<(ClientId, Session<R>)> {
        loop {
            if self.eviction.is_empty() {
                let all = self.table.iter().map(|(client, session)| (session.used, *client));
                self.eviction.search(all);
            }
            let (used, client) = self.eviction.pop()?;
            if self.table.get(&client).is_some_and(|session| session.used == used) {
                let session = self.table.remove(&client)?;
                self.allowance.remove(&session);
                return Some((client, session));
            }
        }
    }

    /// The session, if it exists and has not seen this command yet. The caller must store the response. `next`
    /// is a guess at the position of the session, as a batch often has the commands of all clients in order.
    #[inline]
    pub(super) fn for_next_command(
        &mut self,
        client: ClientId,
        sequence: u64,
        next: &mut usize,
    ) -> Option<&mut Session<R>> {
        Self::awaiting(&mut self.table, client, sequence, next)
    }

    #[inline]
    fn awaiting<'a>(
        all: &'a mut Table<R>,
        client: ClientId,
        sequence: u64,
        next: &mut usize,
    ) -> Option<&'a mut Session<R>> {
        let session = all.get_mut_near(&client, next);
        session.filter(|session| sequence > session.sequence)
    }

    #[inline]
    pub(super) fn outcome(&self, client: ClientId, sequence: u64) -> Outcome<'_, R> {
        match self.table.get(&client) {
            Some(_) if sequence == 0 => Outcome::Opened,
            Some(session) if session.sequence > sequence => Outcome::Superseded,
            Some(session) if session.sequence == sequence => {
                session.response.as_ref().map_or(Outcome::Superseded, Outcome::Done)
            }
            _ => Outcome::NoSession,
        }
    }

    pub(super) fn encode<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        u32::try_from(self.table.len()).map_err(|_| NoRoom)?.encode(sink)?;
        self.table.iter().try_for_each(|(client, session)| {
            client.encode(sink)?;
            if session.used >= self.allowance.since {
                session.encode(sink)
            } else {
                Session::<R> { response: None, ..*session }.encode(sink)
            }
        })
    }

    pub(super) fn decode(bytes: &mut &[u8], most: usize) -> Result<Self, Malformed> {
        let mut sessions = Self::new();
        let mut previous = None;
        for _ in 0..u32::decode(bytes)? {
            let client = ClientId::decode(bytes)?;
            if previous.is_some_and(|previous| previous >= client) {
                return Err(Malformed);
            }
            previous = Some(client);
            sessions.insert(client, Session::decode(bytes)?, most)?;
        }
        Ok(sessions)
    }

    /// Adds a session that was decoded, unless there are `most` already.
    #[inline]
    pub(super) fn insert(
        &mut self,
        client: ClientId,
        session: Session<R>,
        most: usize,
    ) -> Result<(), Malformed> {
        if self.table.len() >= most {
            return Err(Malformed);
        }
        self.table.insert(client, session).map(drop).map_err(|_| Malformed)
    }

    pub(super) fn get(&self, client: ClientId) -> Option<&Session<R>> {
        self.table.get(&client)
    }

    /// The bytes of the responses in a snapshot, if they have an allowance.
    pub(super) const fn bytes_of_responses(&self) -> usize {
        self.allowance.used()
    }

    pub(super) fn len(&self) -> usize {
        self.table.len()
    }

    /// Whether any of them has had a command.
    pub(super) fn has_commands(&self) -> bool {
        self.table.iter().any(|it| it.1.sequence > 0)
    }

    pub(super) fn clients(&self) -> impl Iterator<Item = ClientId> {
        self.table.iter().map(|it| *it.0)
    }
}

impl<R: Codec> Codec for Session<R> {
    #[inline]
    fn encode<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        self.sequence.encode(sink)?;
        self.response.encode(sink)?;
        self.used.encode(sink)
    }

    #[inline]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        Ok(Self {
            sequence: u64::decode(bytes)?,
            response: Codec::decode(bytes)?,
            used: Index::decode(bytes)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounded::List;

    type Bytes = List<u8, 200>;

    fn decoded(clients: &[u64], limit: usize) -> Result<Sessions<u64>, Malformed> {
        let mut bytes = Bytes::new();
        u32::try_from(clients.len()).unwrap().encode(&mut bytes).unwrap();
        for client in clients {
            ClientId::new(*client).encode(&mut bytes).unwrap();
            3_u64.encode(&mut bytes).unwrap();
            Some(9_u64).encode(&mut bytes).unwrap();
            Index::new(5).encode(&mut bytes).unwrap();
        }
        Sessions::decode(&mut &*bytes, limit)
    }

    #[test]
    fn the_session_whose_last_entry_is_the_oldest_is_evicted() {
        const ROOM: usize = if limits::MOST.sessions < 200 { limits::MOST.sessions } else { 200 };
        let (mut sessions, mut rng) = (Sessions::<u64>::new(), crate::rng::Rng::new(7));
        for at in (1..5_000).map(Index::new) {
            let client = ClientId::new(rng.below(3 * ROOM as u64));
            if let Some(session) = sessions.for_next_command(client, at.number(), &mut 0) {
                session.answer(at.number(), 9, at);
                continue;
            }
            let oldest = sessions.table.iter().min_by_key(|(_, session)| session.used);
            let oldest = oldest.map(|(client, session)| (*client, session.used));
            let is_full = sessions.table.len() == ROOM;
            let evicted = sessions.open(client, at, ROOM).map(|(client, it)| (client, it.used));
            assert_eq!(evicted, oldest.filter(|_| is_full));
        }
        assert_eq!(sessions.table.len(), ROOM);
    }

    #[test]
    fn only_a_valid_encoding_is_decoded() {
        let sessions = decoded(&[1, 2, 3], 3).unwrap();
        let outcome = |sequence| sessions.outcome(ClientId::new(2), sequence);
        assert_eq!((outcome(2), outcome(3)), (Outcome::Superseded, Outcome::Done(&9)));
        assert_eq!(outcome(4), Outcome::NoSession, "this command was never applied");
        let mut bytes = Bytes::new();
        sessions.encode(&mut bytes).unwrap();
        assert_eq!(Sessions::<u64>::decode(&mut &*bytes, 3), Ok(sessions));
        assert_eq!(decoded(&[1, 3, 2], 3), Err(Malformed), "not in order");
        assert_eq!(decoded(&[1, 2, 2], 3), Err(Malformed), "one client twice");
        assert_eq!(decoded(&[1, 2, 3], 2), Err(Malformed), "more than the limit");
    }
}
