//! Submits the command that a database has [due](Database::due). The replica cannot, because it does not see the state.

use super::{LogOf, Orders};
use crate::group::raft::driver::Errand;
use crate::service::application::Command;
use crate::service::database::Database;
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Index};
use quorate::replica::Request;
use quorate::time::{Instant, Span};

/// The session of these commands.
const TIMER: ClientId = ClientId::new(u64::from_be_bytes(*b"quortime"));
/// After this time a command that the log may have refused is submitted again. The group's time is read as often, because it may rise.
const AGAIN: Span = Span::secs(1);

pub(super) struct Due<D: Database> {
    pub(super) next: Option<(Stamp, D::Command)>,
    /// The entry that the last command should have got, and when it is given up.
    submitted: (Index, Instant),
    pub(super) deadline: Option<Instant>,
}

impl<D: Database> Due<D> {
    pub(super) const NONE: Self =
        Self { next: None, submitted: (Index::ZERO, Instant::ORIGIN), deadline: None };

    pub(super) fn advance(&mut self, now: Instant, log: &LogOf<'_, D>, orders: &mut Orders<D>) {
        self.deadline = None;
        let Some((from, command)) = self.next.as_ref().filter(|_| log.raft.leads()) else { return };
        let wait = log
            .time
            .map_or(AGAIN, |it| Stamp::at_millis(from.millis().saturating_add(1)).since(it));
        if wait > Span::ZERO {
            return self.deadline = Some(now.after(wait.min(AGAIN)));
        }
        if log.applied >= self.submitted.0 || now >= self.submitted.1 {
            // What two leaders conclude from the same state takes effect once.
            let (client, sequence, command) =
                (TIMER, log.applied.next().number(), Command::Own(command.clone()));
            orders.errands.push(Errand::Submit(vec![
                Request::Open { client },
                Request::Command { client, sequence, command },
            ]));
            self.submitted = (log.raft.log().last().index.plus(2), now.after(AGAIN));
        }
        self.deadline = Some(self.submitted.1);
    }
}
