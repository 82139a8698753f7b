//! The last responses of critical commands whose sessions were evicted, or have a later command.
//!
//! Normal sessions evict those of critical commands, and a lying leader can open as many as it likes. The client of a critical command
//! still needs its response. So does the sender of a batch, and a program whose key another one uses too.
//! No snapshot has these responses and no command depends on them, so they may differ between members.

use crate::bounded::Tree;
use crate::id::ClientId;
use crate::limits::MOST;

/// How many responses are kept. Boards keep none, because their replicas have all collections inline.
const COUNT: usize = if MOST.sessions < 1_024 { 0 } else { MOST.sessions };
/// How many of them may be of one session, unless they are of the last `RECENT` epochs. A batch is answered when all its commands are applied,
/// which may take an epoch for each.
const OF_ONE_SESSION: usize = 64;
const RECENT: u32 = 65;

/// The responses, by their session and the number of their command. Each has the epoch in which it came here.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Evicted<R>(Tree<(ClientId, u64), (u32, R), COUNT>);

impl<R> Evicted<R> {
    pub(super) const fn new() -> Self {
        Self(Tree::new())
    }

    /// Keeps a response, if necessary in the place of older ones. A replica that applies its log again brings older ones too.
    #[cold]
    pub(super) fn keep(&mut self, (session, sequence): (ClientId, u64), epoch: u32, response: R) {
        let (mut first, mut count) = (None, 0_usize);
        for (&key, &(since, _)) in
            self.0.iter_from(&(session, 0)).take(OF_ONE_SESSION).take_while(|it| it.0.0 == session)
        {
            if key.1 >= sequence {
                return;
            }
            (first, count) = (first.or(Some((key, since))), count.saturating_add(1));
        }
        if let Some((key, _)) =
            first.filter(|it| count == OF_ONE_SESSION && epoch.saturating_sub(it.1) >= RECENT)
        {
            self.0.remove(&key);
        } else if self.0.len() == COUNT {
            // A whole epoch at once, so that there is one search for each epoch and not for each command.
            let oldest = self.0.iter().map(|it| it.1.0).min();
            self.0.retain(|it| Some(it.0) != oldest);
        }
        let _ = self.0.insert((session, sequence), (epoch, response));
    }

    pub(super) fn response(&self, session: ClientId, sequence: u64) -> Option<&R> {
        self.0.get(&(session, sequence)).map(|it| &it.1)
    }
}
