//! The changes of a group's leader, members and mode.

use super::Group;
use crate::client::Connection;
use crate::client::connect::Steps;
use quorate_host::__private::{Answers, Tracker};
use quorate_host::client::changes::Change;
use quorate_host::client::session::{Failure, Heard, Trouble};
use quorate_host::service::application::Application;
use quorate_host::tls::Identity;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Reply, ReplyBody};
use std::thread;
use std::time::{Duration, Instant};

/// The changes that one node notices. The first ones say how things stand: the members, the leader, the mode and the term.
///
/// `next` waits for a change, however long that takes, and asks the node every 50 ms meanwhile. So it tells the newest state, and may
/// leave out one that has already passed.
///
/// An item is a [`Failure`] if no node has answered for the timeout of the handle, as after the end of its node. The iterator goes on
/// after that. It ends only in a group with PBFT alone, after one refusal.
///
/// ```no_run
/// # use quorate_std::{Application, Change, Failure, Group};
/// # fn watch<A: Application>(group: Group<A>) -> Result<(), Failure> {
/// for change in group.changes() {
///     if let Change::Leader(Some(node)) = change? {
///         println!("node {node} leads");
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug)]
pub struct Changes {
    /// The refusal is `None` once it was told.
    tracker: Result<Tracker, Option<Failure>>,
    identity: Option<Identity>,
    connection: Option<Connection>,
}

impl<A: Application> Group<A> {
    /// The changes of the leader, the members and the mode, as this handle's node notices them. A handle without a node asks one member
    /// for as long as that answers. A node with many groups tells no mode.
    #[must_use]
    pub fn changes(&self) -> Changes {
        let identity = self.router.contact().identity.clone();
        Changes { tracker: Tracker::new(&self.router).map_err(Some), identity, connection: None }
    }
}

impl Iterator for Changes {
    type Item = Result<Change, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        self.wait(Tracker::PAUSE, Tracker::take)
    }
}

impl Changes {
    /// Asks the node after each pause, until there is something to take.
    pub(super) fn wait<T>(
        &mut self,
        pause: Duration,
        take: fn(&mut Tracker) -> Option<T>,
    ) -> Option<Result<T, Failure>> {
        let tracker = match &mut self.tracker {
            Ok(tracker) => tracker,
            Err(refusal) => return refusal.take().map(Err),
        };
        let began = Instant::now();
        tracker.begin();
        loop {
            if let Some(change) = take(tracker) {
                return Some(Ok(change));
            }
            thread::sleep(pause);
            let heard = ask(tracker, &mut self.connection, self.identity.as_ref());
            if let Err(failure) = tracker.hear(heard, began.elapsed()) {
                return Some(Err(failure));
            }
        }
    }
}

fn ask(tracker: &Tracker, kept: &mut Option<Connection>, identity: Option<&Identity>) -> Answers {
    let (address, group, within) = tracker.node();
    let (steps, lost) =
        (Steps::within(within, tracker.timeout()), |error| Heard::Lost(Trouble::lost(&error)));
    // The connection is put back only after all answers, so no late answer is taken for another.
    let mut connection = match kept.take() {
        Some(it) => it,
        None => Connection::open(address, group, steps, identity).map_err(Heard::NotReached)?.0,
    };
    let mut answers = [const { ReplyBody::Unknown }; 3];
    for (question, answer) in tracker.questions().map_err(lost)?.iter().zip(&mut answers) {
        let until = steps.until();
        connection.write(question, until).map_err(lost)?;
        let reply: Option<Reply<(), ()>> =
            connection.read(Kind::Reply, group, until).map_err(lost)?;
        *answer = reply.ok_or(Heard::Nothing)?.body;
    }
    *kept = Tracker::stays(&answers).then_some(connection);
    Ok(answers)
}
