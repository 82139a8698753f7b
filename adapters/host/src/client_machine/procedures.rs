//! The requests of an application's handle about the members and the leader, and its stream of changes.

use super::asker::{Asker, Connection};
use super::port::Port;
use super::queue::Timeout;
use super::signers::{Signers, Unsigned};
use super::steps::Steps;
use crate::client::changes::Change;
use crate::client::group::{Next, Procedure, Router};
use crate::client::members::KnownMembers;
use crate::client::session::{Failure, Heard, Trouble};
use crate::client::tracker::{Progress, Tracker};
use crate::group::hybrid::Rules;
use crate::service::application::{Application, Hosted};
use crate::wire::protocol::{Member, ReplyBody};
use quorate::client::broadcast::Kind;
use std::time::Duration;

/// Does the steps of a request of this router.
///
/// # Errors
/// [`Failure`].
pub async fn run_procedure<A: Application>(
    port: Port,
    router: &Router,
    mut procedure: Procedure,
) -> Result<Vec<Member>, Failure> {
    let contact = router.contact();
    let began = port.now().mono;
    loop {
        match procedure.next(port.since(began)) {
            Next::Ask { address, number, within } => {
                let longest = procedure.longest(port.since(began));
                let asker = Asker { longest, ..Asker::new(port.clone()) };
                let asked = asker.now();
                let answer = asker.answer(&address, contact.group, within, number).await;
                procedure.hear_answer::<A>(answer.ok().flatten(), port.since(asked));
            }
            Next::Request(request) => {
                let asker =
                    Asker { known: Some(contact.known.clone()), ..Asker::new(port.clone()) };
                procedure.hear_reply(asker.run(*request, contact.group).await);
            }
            Next::Sign(signing) => {
                let (config, caller, asked) = *signing;
                let timeout = Timeout::FromTurn(caller.timeout().into());
                let known = KnownMembers::new(config);
                let signers = Signers::following::<Hosted<A>>(&port, known, caller, false);
                let request = Unsigned { kind: Kind::Command, asked, timeout, waits: true };
                if let Ok(signed) = signers.ask::<Rules<Hosted<A>>>(request).await {
                    procedure.hear_signed(&signed.answer);
                }
            }
            Next::Wait(pause) => port.sleep(pause).await,
            Next::Done(outcome) => return outcome,
        }
    }
}

/// Asks one node again and again how its group stands. If a future is dropped, no change is lost.
#[derive(Debug)]
pub struct Changes {
    tracker: Tracker,
    asker: Asker,
    connection: Option<Connection>,
}

impl Changes {
    /// This sends nothing.
    ///
    /// # Errors
    /// As [`Tracker::new`].
    pub fn new(port: Port, router: &Router) -> Result<Self, Failure> {
        Ok(Self { tracker: Tracker::new(router)?, asker: Asker::new(port), connection: None })
    }

    /// Waits for the next change.
    ///
    /// # Errors
    /// [`Failure`] if no node has answered for the timeout of the handle.
    pub async fn next(&mut self) -> Result<Change, Failure> {
        self.wait(Tracker::PAUSE, Tracker::take).await
    }

    /// Waits until the node has said which entry it has applied last.
    ///
    /// # Errors
    /// As [`next`](Self::next).
    pub async fn applied(&mut self) -> Result<u64, Failure> {
        self.wait(Progress::PAUSE, Tracker::take_applied).await
    }

    /// Asks the node after each pause, until there is something to take.
    async fn wait<T>(
        &mut self,
        pause: Duration,
        take: fn(&mut Tracker) -> Option<T>,
    ) -> Result<T, Failure> {
        let began = self.asker.now();
        self.tracker.begin();
        loop {
            if let Some(taken) = take(&mut self.tracker) {
                return Ok(taken);
            }
            self.asker.port.sleep(pause).await;
            let heard = self.ask().await.map_err(Heard::Lost);
            self.tracker.hear(heard, self.asker.port.since(began))?;
        }
    }

    async fn ask(&mut self) -> Result<[ReplyBody<(), ()>; 3], Trouble> {
        let (address, group, within) = self.tracker.node();
        let steps = Steps::within(self.asker.now(), within.into(), self.tracker.timeout().into());
        // The connection is put back only after all answers, so no late answer is taken for another.
        let connection = match self.connection.take() {
            Some(it) => it,
            None => self.asker.connect(address, group, steps).await?,
        };
        let questions = self.tracker.questions().map_err(|it| Trouble::lost(&it))?;
        let mut answers = [const { ReplyBody::Unknown }; 3];
        for (question, answer) in questions.into_iter().zip(&mut answers) {
            *answer = connection.ask_until(Ok(question), steps.until(self.asker.now())).await?;
        }
        self.connection = Tracker::stays(&answers).then_some(connection);
        Ok(answers)
    }
}
