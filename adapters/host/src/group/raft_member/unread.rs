//! What a follower does about entries that its program cannot decode: it says so, shows its true lag, and ignores that leader for a while.
//! If most members do that, they elect one of themselves, and the group goes on without the entry.

use crate::logging::{Level, Line};
use crate::wire::protocol::{MemberMessage, Status};
use quorate::id::{Index, Term};
use quorate::raft::{Message, Raft};
use quorate::time::{Instant, Span};

/// For how many election timeouts the leader is ignored. After that it may have a snapshot to send.
const IGNORED: u64 = 10;
/// The least time between two lines.
const QUIET: Span = Span::secs(60);

#[derive(Debug)]
struct Stuck {
    /// The sender. A liar must not make a member ignore another one.
    from: u64,
    term: Term,
    until: Instant,
    /// The entry before the ones that it cannot decode, and the leader's commit index.
    after: Index,
    commit: Index,
    quiet_until: Instant,
}

#[derive(Debug, Default)]
pub(crate) struct Unread(Option<Box<Stuck>>);

impl Unread {
    /// Whether the replica must not get this message.
    #[inline]
    pub(crate) fn drops<C>(
        &mut self,
        now: Instant,
        (from, message): (u64, &MemberMessage<C>),
        raft: &Raft,
        log: impl FnOnce(Line),
    ) -> bool {
        let Message::Append { term, prev, commit, count, .. } = message.header.message else {
            return false;
        };
        if message.is_unreadable() && term >= raft.term() {
            let mut quiet_until = self.0.as_ref().map_or(now, |it| it.quiet_until);
            if now >= quiet_until {
                quiet_until = now.after(QUIET);
                let (first, last) = (prev.index.next(), prev.index.plus(count.into()));
                let text = format!(
                    "cannot read one of the entries {first} to {last}, and stays behind; start the leader's program here, and declare \
                     each new command in `version_needed_by`"
                );
                log(Line::new(Level::Error, text));
            }
            let until = now.after(raft.config().election_timeout.times(IGNORED));
            let after = prev.index.max(raft.commit());
            self.0 = Some(Box::new(Stuck { from, term, until, after, commit, quiet_until }));
        }
        let Some(it) = self.0.as_mut().filter(|_| term >= raft.term()) else {
            return message.is_unreadable();
        };
        if (it.from, it.term) != (from, term) {
            it.commit = commit.min(it.commit);
            return false;
        }
        it.commit = it.commit.max(commit);
        now < it.until || message.is_unreadable()
    }

    /// Corrects a status by the entries that the leader has committed.
    pub(crate) fn correct(&self, status: Status) -> Status {
        let stuck = self.0.as_ref().filter(|it| status.commit <= it.after.number());
        let missing = stuck.map_or(0, |it| it.commit.number().saturating_sub(status.commit));
        Status {
            commit: status.commit + missing,
            lag: status.lag.saturating_add(missing),
            ..status
        }
    }
}
