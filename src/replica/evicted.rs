//! The last responses of critical commands whose sessions were evicted, or have a later command.
//!
//! Normal sessions evict those of critical commands, and a lying leader can open as many as it likes. The client of a critical command
//! still needs its response. So does a program whose key another one uses too.
//! No snapshot has these responses and no command depends on them, so they may differ between members.

use crate::bounded::List;
use crate::id::ClientId;
use crate::limits::MOST;

/// How many responses are kept. Boards keep none, because their replicas have all collections inline.
const COUNT: usize = if MOST.sessions < 1_024 { 0 } else { MOST.sessions };
/// How many of them may be of one session.
const OF_ONE_SESSION: usize = 64;

/// The responses, each with its session and the number of its command. The one that was kept first is the first.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Evicted<R>(List<(ClientId, u64, R), COUNT>);

impl<R> Evicted<R> {
    pub(super) const fn new() -> Self {
        Self(List::new())
    }

    /// Keeps a response, if necessary in the place of the session's oldest one. A replica that applies its log again brings older ones too.
    #[cold]
    pub(super) fn keep(&mut self, session: ClientId, sequence: u64, response: R) {
        if self.0.iter().any(|it| it.0 == session && it.1 >= sequence) {
            return;
        }
        let has_many = self.0.iter().filter(|it| it.0 == session).count() >= OF_ONE_SESSION;
        let former = self.0.iter().position(|it| has_many && it.0 == session);
        if let Some(at) = former.or(self.0.is_full().then_some(0)) {
            self.0.remove(at);
        }
        let _ = self.0.push((session, sequence, response));
    }

    pub(super) fn response(&self, session: ClientId, sequence: u64) -> Option<&R> {
        self.0.iter().find(|it| (it.0, it.1) == (session, sequence)).map(|it| &it.2)
    }
}
