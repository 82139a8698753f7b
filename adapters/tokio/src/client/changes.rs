//! The changes of a group's leader, members and mode.

use crate::client::group::Group;
use crate::client::stream::Connection;
use quorate_host::__private::{Answers, Tracker};
use quorate_host::client::changes::Change;
use quorate_host::client::session::{Failure, Heard, Trouble};
use quorate_host::service::application::Application;
use quorate_host::tls::Identity;
use quorate_host::wire::protocol::{Reply, ReplyBody};
use quorate_std::__private::Steps;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The changes that one node notices. The first ones say how things stand: the members, the leader, the mode and the term.
///
/// It asks the node every 50 ms while you wait. So it tells the newest state, and may leave out one that has already passed.
///
/// ```no_run
/// # use quorate_tokio::{Application, Change, Failure, Group};
/// # async fn watch<A: Application>(group: Group<A>) -> Result<(), Failure> {
/// let mut changes = group.changes();
/// loop {
///     if let Change::Leader(Some(node)) = changes.next().await? {
///         println!("node {node} leads");
///     }
/// }
/// # }
/// ```
#[derive(Debug)]
pub struct Changes {
    tracker: Result<Tracker, Failure>,
    identity: Option<Identity>,
    connection: Option<Connection>,
}

impl<A: Application> Group<A> {
    /// The changes of the leader, the members and the mode, as this handle's node notices them. A handle without a node asks one member
    /// for as long as that answers. A node with many groups tells no mode.
    #[must_use]
    pub fn changes(&self) -> Changes {
        let identity = self.router.contact().identity.clone();
        Changes { tracker: Tracker::new(&self.router), identity, connection: None }
    }
}

impl Changes {
    /// Waits for the next change, however long that takes. If the future is dropped, no change is lost.
    ///
    /// # Errors
    /// [`Failure`] if no node has answered for the timeout of the handle, as after the end of its node. You may call this again. A group
    /// with PBFT alone refuses.
    pub async fn next(&mut self) -> Result<Change, Failure> {
        self.wait(Tracker::PAUSE, Tracker::take).await
    }

    /// Asks the node after each pause, until there is something to take.
    pub(super) async fn wait<T>(
        &mut self,
        pause: Duration,
        take: fn(&mut Tracker) -> Option<T>,
    ) -> Result<T, Failure> {
        let (tracker, began) = (self.tracker.as_mut().map_err(|it| it.clone())?, Instant::now());
        tracker.begin();
        loop {
            if let Some(change) = take(tracker) {
                return Ok(change);
            }
            sleep(pause).await;
            let heard = ask(tracker, &mut self.connection, self.identity.as_ref()).await;
            tracker.hear(heard, began.elapsed())?;
        }
    }
}

async fn ask(
    tracker: &Tracker,
    kept: &mut Option<Connection>,
    identity: Option<&Identity>,
) -> Answers {
    let (address, group, within) = tracker.node();
    let (steps, lost) =
        (Steps::within(within, tracker.timeout()), |error| Heard::Lost(Trouble::lost(&error)));
    // The connection is put back only after all answers, so no late answer is taken for another.
    let mut connection = match kept.take() {
        Some(it) => it,
        None => {
            Connection::open(address, group, steps, identity).await.map_err(Heard::NotReached)?.0
        }
    };
    let mut answers = [const { ReplyBody::Unknown }; 3];
    for (question, answer) in tracker.questions().map_err(lost)?.iter().zip(&mut answers) {
        let until = steps.until().into();
        connection.write(question, until).await.map_err(lost)?;
        let reply: Option<Reply<(), ()>> = connection.reply(until).await.map_err(lost)?;
        *answer = reply.ok_or(Heard::Nothing)?.body;
    }
    *kept = Tracker::stays(&answers).then_some(connection);
    Ok(answers)
}
