//! The changes of a group's leader, members and mode.

use crate::client::group::Group;
use crate::client::stream::Connection;
use quorate_host::client::changes::{Change, Tracker};
use quorate_host::client::members::FIXED_COUNCIL;
use quorate_host::client::session::{Failure, Heard, Trouble, answer_to};
use quorate_host::server::Contact;
use quorate_host::service::application::Application;
use quorate_host::wire::protocol::{Reply, ReplyBody};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The changes that one node notices. The first ones say how things stand: the members, the leader and the mode.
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
    contact: Contact,
    within: Duration,
    tracker: Tracker,
    connection: Option<Connection>,
}

impl<A: Application> Group<A> {
    /// The changes of the leader, the members and the mode, as this handle's node notices them. A node with many groups tells no mode.
    #[must_use]
    pub fn changes(&self) -> Changes {
        let (contact, within) = (self.contact.clone(), self.normal.timeout());
        let tracker = Tracker::new(contact.group, !contact.is_cluster);
        Changes { contact, within, tracker, connection: None }
    }
}

impl Changes {
    /// Waits for the next change, however long that takes. If the future is dropped, no change is lost.
    ///
    /// # Errors
    /// [`Failure`] if the node has not answered for the timeout of the handle, as after its end. You may call this again. A group
    /// with PBFT alone refuses.
    pub async fn next(&mut self) -> Result<Change, Failure> {
        if self.contact.council.is_some() {
            return Err(Failure::Refused(FIXED_COUNCIL.to_owned()));
        }
        let mut answered_at = Instant::now();
        loop {
            if let Some(change) = self.tracker.take() {
                return Ok(change);
            }
            sleep(Tracker::PAUSE).await;
            match self.ask().await.and_then(|it| self.tracker.hear(it)) {
                Ok(()) => answered_at = Instant::now(),
                Err(failure) if answered_at.elapsed() >= self.within => return Err(failure),
                Err(_) => {}
            }
        }
    }

    async fn ask(&mut self) -> Result<[ReplyBody<(), ()>; 2], Failure> {
        let Contact { nodes, group, identity, .. } = &self.contact;
        let (address, within) = (nodes.first().map_or("", String::as_str), self.within);
        let until = Instant::now().checked_add(within);
        let until = until.ok_or_else(|| Failure::Refused("the timeout is too long".to_owned()))?;
        // The connection is put back only after both answers, so no late answer is taken for another.
        let (connection, questions) = (self.connection.take(), self.tracker.questions());
        let heard = async {
            let lost = |error| Heard::Lost(Trouble::lost(&error));
            let mut connection = match connection {
                Some(it) => it,
                None => {
                    Connection::open(address, *group, until, identity.as_ref())
                        .await
                        .map_err(Heard::NotReached)?
                        .0
                }
            };
            let mut answers = [ReplyBody::Unknown, ReplyBody::Unknown];
            for (question, answer) in questions.map_err(lost)?.iter().zip(&mut answers) {
                connection.write(question, until).await.map_err(lost)?;
                let reply: Reply<(), ()> =
                    connection.reply(until).await.map_err(lost)?.ok_or(Heard::Nothing)?;
                *answer = reply.body;
            }
            Ok((connection, answers))
        };
        let failure =
            |heard| answer_to::<()>(heard, address, within).err().unwrap_or_else(Failure::nonsense);
        let (connection, answers) = heard.await.map_err(failure)?;
        self.connection = Some(connection);
        Ok(answers)
    }
}
