//! Administrative requests to a group: the status of a node, the list of members, joining and leaving.

use crate::client::blocking::JOBS;
use crate::client::stream::{Connection, connect, greet};
use quorate::id::GroupId;
use quorate_host::__private::AdminRequestExt as _;
use quorate_host::__private::founding::{self, Founding};
use quorate_host::client::admin::{self, AdminRequest, Next};
use quorate_host::client::join::{Joining, NotJoined};
use quorate_host::client::session::{
    Failure, Heard, KnownGroup, Trouble, answer_to, request, status_in,
};
use quorate_host::config::{Config, ServerConfig};
use quorate_host::tls::{Identity, any_node};
use quorate_host::wire::inbox::Inbox;
use quorate_host::wire::introduction::{Answer, Description, FirstFrame};
use quorate_host::wire::protocol::{Ask, Member, ReplyBody, Status};
use quorate_host::wire::{diagnostics, frame};
use quorate_std::__private::Steps;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// Asks the nodes of a group about themselves.
#[derive(Clone, Debug, Default)]
pub struct Asker {
    identity: Option<Identity>,
    /// The group whose nodes it asks. `None`: any node.
    known: Option<KnownGroup>,
    longest: Duration,
}

impl Asker {
    /// Reaches the nodes over TLS, and shows them this identity. Without one, the connections are plain.
    #[must_use]
    pub const fn new(identity: Option<Identity>) -> Self {
        Self { identity, known: None, longest: Duration::ZERO }
    }

    /// Lets the timeout of a question count for each of its steps, and gives all of them together this time, if it is longer.
    #[must_use]
    pub const fn patient(mut self, longest: Duration) -> Self {
        self.longest = longest;
        self
    }

    /// Asks only nodes of this group.
    #[must_use]
    #[doc(hidden)]
    pub fn sharing(self, group: KnownGroup) -> Self {
        Self { known: Some(group), ..self }
    }

    /// Asks one node for its status. It answers whether it is the leader or not.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn status(
        &self,
        address: &str,
        group: GroupId,
        within: Duration,
    ) -> Result<Status, Failure> {
        status_in(self.ask_node(address, group, within, Ask::Status).await?)
    }

    /// The members, as the first of these nodes that answers knows them.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn members(
        &self,
        nodes: &[String],
        group: GroupId,
        within: Duration,
    ) -> Result<Vec<Member>, Failure> {
        admin::members_in(self.run(admin::members(nodes, within), group).await?)
    }

    /// Founds a group or a cluster whose founders [wait for that](quorate_host::config::NodeSetup::explicit_founding). `config` is that of any
    /// founder. Call this when an operator asks for it, and never at each start. It returns once all founders have begun.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the group exists. [`Failure::NoAnswer`] if a founder is silent; a later call completes this one.
    pub async fn found(&self, config: &ServerConfig, within: Duration) -> Result<(), Failure> {
        let mut act = Founding::new(config, within)?;
        let group = act.group();
        let began = Instant::now();
        loop {
            match act.next(began.elapsed()) {
                founding::Next::Ask { address, number, within } => {
                    let steps = Steps::once(within, self.longest)?;
                    act.hear(
                        self.exchange(
                            &address,
                            group,
                            steps,
                            diagnostics::request_under(number, group),
                        )
                        .await,
                    );
                }
                founding::Next::Wait(pause) => sleep(pause).await,
                founding::Next::Done(outcome) => return outcome,
            }
        }
    }

    /// Joins a group, unless the node has a slot there already.
    pub(crate) async fn join(
        &self,
        config: &Config,
        nodes: &[String],
        within: Duration,
    ) -> Result<(), NotJoined> {
        let config = config.clone();
        let Some(joining) = on_disk(within, move || Joining::open(&config)).await? else {
            return Ok(());
        };
        let answer = self.run(joining.request(nodes, within), joining.group()).await?;
        on_disk(within, || joining.settle(answer)).await.map(drop)
    }

    /// Sends an administrative request to one node after the other until it has an answer.
    pub(crate) async fn run(
        &self,
        mut request: AdminRequest,
        group: GroupId,
    ) -> Result<ReplyBody<(), ()>, Failure> {
        let began = Instant::now();
        loop {
            match request.next(began.elapsed()) {
                Next::Ask { address, ask, within } => {
                    let all = request.timeout().max(self.longest);
                    let steps = || Steps::within(within, all.saturating_sub(began.elapsed()));
                    let node = if request.is_change() {
                        self.inquire(&address, group, steps()).await
                    } else {
                        None
                    };
                    let answer = match node.map_or(Ok(()), |node| request.check(&node)) {
                        Ok(()) => {
                            self.exchange(&address, group, steps(), request.frame(group, ask)).await
                        }
                        Err(failure) => Err(failure),
                    };
                    request.hear(answer);
                }
                Next::Wait(pause) => sleep(pause).await,
                Next::Done(outcome) => return outcome,
            }
        }
    }

    /// Asks a node who it is. `None` if it does not answer, or its program does not know the question.
    async fn inquire(&self, address: &str, group: GroupId, steps: Steps) -> Option<Description> {
        let (tls, mut inbox) = ((self.identity.as_ref(), any_node(group)), Inbox::default());
        let mut stream = connect(address, steps, tls, |_| {}).await.ok()?;
        let greeted = greet(&mut stream, &mut inbox, group, &FirstFrame::Inquiry);
        let answer: Answer = timeout_at(steps.until().into(), greeted).await.ok()?.ok()?;
        Some(answer.by)
    }

    /// Sends one node a request that does not depend on the state machine, such as a status request.
    async fn ask_node(
        &self,
        address: &str,
        group: GroupId,
        within: Duration,
        ask: Ask<(), ()>,
    ) -> Result<ReplyBody<(), ()>, Failure> {
        self.exchange(address, group, Steps::once(within, self.longest)?, request(group, ask)).await
    }

    /// Asks one node under one of the numbers in `quorate_host::wire::diagnostics`. `None` if it has no answer.
    pub async fn answer(
        &self,
        address: &str,
        group: GroupId,
        within: Duration,
        number: u64,
    ) -> Option<String> {
        let request = diagnostics::request_under(number, group);
        let steps = Steps::once(within, self.longest).ok()?;
        diagnostics::named_in(self.exchange(address, group, steps, request).await.ok()?)
    }

    /// Sends one node the frame of a request.
    async fn exchange(
        &self,
        address: &str,
        group: GroupId,
        steps: Steps,
        request: Result<Vec<u8>, frame::Error>,
    ) -> Result<ReplyBody<(), ()>, Failure> {
        let heard = async {
            let (mut connection, _) =
                Connection::open(address, group, steps, self.identity.as_ref())
                    .await
                    .map_err(Heard::NotReached)?;
            if let Some(known) = &self.known {
                let answer = connection.identify::<(), ()>(steps.until().into()).await;
                answer.and_then(|it| known.admit(address, &it)).map_err(Heard::NotReached)?;
            }
            let lost = |error| Heard::Lost(Trouble::lost(&error));
            let until = steps.until().into();
            connection.write(&request.map_err(lost)?, until).await.map_err(lost)?;
            connection.reply(until).await.map_err(lost)?.map(Heard::Reply).ok_or(Heard::Nothing)
        };
        answer_to(heard.await.unwrap_or_else(|heard| heard), address, steps.each)
    }
}

/// Runs a function that blocks on the disk in another thread.
async fn on_disk<T: Send + 'static>(
    within: Duration,
    function: impl FnOnce() -> Result<T, NotJoined> + Send + 'static,
) -> Result<T, NotJoined> {
    // If the runtime shuts down, the outcome is unknown.
    JOBS.spawn(function).await.unwrap_or_else(|_| Err(Failure::Unknown { within }.into()))
}
