//! The last responses of critical commands whose sessions were evicted, or have a later command.
//!
//! Normal sessions evict those of critical commands, and a lying leader can open as many as it likes. The client of a critical command
//! still needs its response. So does a program whose key another one uses too.
//! No snapshot has these responses and no command depends on them, so they may differ between members.

use crate::bounded::Map;
use crate::id::ClientId;
use crate::limits::MOST;

/// How many responses are kept. Boards keep none, because their replicas have all collections inline.
const COUNT: usize = if MOST.sessions < 1_024 { 0 } else { MOST.sessions };
/// How many of them may be of one session.
const OF_ONE_SESSION: usize = 64;

/// The responses, by their session and the number of their command. That number is a position of the council, so the lowest is the oldest.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Evicted<R>(Map<(ClientId, u64), R, COUNT>);

impl<R> Evicted<R> {
    pub(super) const fn new() -> Self {
        Self(Map::new())
    }

    /// Keeps a response, if necessary in the place of the session's oldest one. A replica that applies its log again brings older ones too.
    #[cold]
    pub(super) fn keep(&mut self, session: ClientId, sequence: u64, response: R) {
        let own = |from| self.0.iter_from(&(session, from)).take_while(|it| it.0.0 == session);
        if own(sequence).next().is_some() {
            return;
        }
        let former = own(0).next().filter(|_| own(0).count() >= OF_ONE_SESSION);
        let oldest = || self.0.is_full().then(|| self.0.iter().min_by_key(|it| it.0.1)).flatten();
        if let Some((&key, _)) = former.or_else(oldest) {
            self.0.remove(&key);
        }
        let _ = self.0.insert((session, sequence), response);
    }

    pub(super) fn response(&self, session: ClientId, sequence: u64) -> Option<&R> {
        self.0.get(&(session, sequence))
    }
}
