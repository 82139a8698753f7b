//! Questions to single nodes, and administrative requests. Each has a connection of its own.

use super::conversation::Conversation;
use super::dial::{Ending, Handshake, Target};
use super::port::Port;
use super::steps::{Steps, countable};
use crate::client::admin::{self, AdminRequest};
use crate::client::backup::Download;
use crate::client::founding::{self, Founding};
use crate::client::session::{Failure, Heard, KnownGroup, Trouble, answer_to};
use crate::config::ServerConfig;
use crate::storage::backup::Backup;
use crate::wire::diagnostics::{IDENTITY, named_in, request_under};
use crate::wire::frame::{self, Kind};
use crate::wire::introduction::{Answer, Description, FirstFrame};
use crate::wire::protocol::{Reply, ReplyBody};
use quorate::id::GroupId;
use quorate::time::{Instant, Span};
use serde::de::DeserializeOwned;
use std::time::Duration;

/// The pause before nodes are asked for a backup again.
const PAUSE: Span = Span::millis(50);

/// The frame of a request.
type Frame = Result<Vec<u8>, frame::Error>;

/// A client's connection to one node.
#[derive(Debug)]
pub struct Connection {
    conversation: Conversation,
    port: Port,
    group: GroupId,
}

impl Connection {
    /// Sends the frame of a request, and waits so long for the reply.
    ///
    /// # Errors
    /// [`Trouble`].
    pub async fn ask<A: DeserializeOwned>(
        &self,
        request: Frame,
        within: Duration,
    ) -> Result<ReplyBody<(), A>, Trouble> {
        self.ask_until(request, self.port.now().mono.after(within.into())).await
    }

    pub(super) async fn ask_until<A: DeserializeOwned>(
        &self,
        request: Frame,
        until: Instant,
    ) -> Result<ReplyBody<(), A>, Trouble> {
        let request = request.map_err(|it| Trouble::lost(&it))?;
        let reply = self.conversation.ask::<Reply<(), A>>(request, Kind::Reply, until).await;
        reply.map(|it| it.body).map_err(|it| it.trouble(self.group))
    }
}

/// Asks the nodes of a group about themselves, and about the group.
#[derive(Clone, Debug)]
pub struct Asker {
    /// The port of its machine.
    pub port: Port,
    /// The group whose nodes it asks. `None`: any node.
    pub known: Option<KnownGroup>,
    /// How long all steps of a question may take together, if that is longer than its timeout.
    pub longest: Duration,
}

impl Asker {
    /// It asks any node, and a question ends at its timeout.
    #[must_use]
    pub const fn new(port: Port) -> Self {
        Self { port, known: None, longest: Duration::ZERO }
    }

    /// The time.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.port.now().mono
    }

    /// The steps of a single question with this timeout.
    ///
    /// # Errors
    /// The clock cannot count that far.
    pub fn steps(&self, timeout: Duration) -> Result<Steps, Failure> {
        Steps::once(self.now(), timeout, self.longest)
    }

    pub(super) async fn converse(
        &self,
        address: &str,
        group: GroupId,
        handshake: Handshake,
        steps: Steps,
    ) -> Result<Conversation, Ending> {
        let target = Target { address: address.to_owned(), group, handshake };
        Conversation::open(&self.port, target, steps).await
    }

    /// Connects to a node as a client.
    ///
    /// # Errors
    /// [`Trouble`].
    pub async fn connect(
        &self,
        address: &str,
        group: GroupId,
        steps: Steps,
    ) -> Result<Connection, Trouble> {
        let opened = self.converse(address, group, Handshake::Client, steps).await;
        let conversation = opened.map_err(|it| it.trouble(group))?;
        Ok(Connection { conversation, port: self.port.clone(), group })
    }

    /// Whether something accepts connections at this address, whatever it answers.
    pub async fn accepts(&self, address: &str, timeout: Duration) -> bool {
        let Ok(steps) = self.steps(timeout) else { return false };
        self.converse(address, GroupId::ZERO, Handshake::Tcp, steps).await.is_ok()
    }

    /// Asks a node who it is. `None` if it does not answer in time, or its program does not know the question.
    pub async fn inquire(
        &self,
        address: &str,
        group: GroupId,
        steps: Steps,
    ) -> Option<Description> {
        let conversation = self.converse(address, group, Handshake::Node, steps).await.ok()?;
        let inquiry = frame::encode(Kind::Hello, group, &FirstFrame::Inquiry).ok()?;
        let answer = conversation.ask::<Answer>(inquiry, Kind::Hello, steps.until(self.now()));
        Some(answer.await.ok()?.by)
    }

    /// Sends one node the frame of a request, and returns the reply.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn exchange(
        &self,
        address: &str,
        group: GroupId,
        steps: Steps,
        request: Frame,
    ) -> Result<ReplyBody<(), ()>, Failure> {
        let replied = async {
            let connection = self.connect(address, group, steps).await?;
            if let Some(known) = &self.known {
                let question = request_under(IDENTITY, group);
                let answer = connection.ask_until::<()>(question, steps.until(self.now())).await?;
                known.admit(address, &answer)?;
            }
            connection.ask_until(request, steps.until(self.now())).await
        };
        replied.await.or_else(|it| answer_to(Heard::Lost(it), address, steps.each.into()))
    }

    /// The same with the steps of a single question.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn ask(
        &self,
        address: &str,
        group: GroupId,
        timeout: Duration,
        request: Frame,
    ) -> Result<ReplyBody<(), ()>, Failure> {
        self.exchange(address, group, self.steps(timeout)?, request).await
    }

    /// Asks one node under one of the numbers of [`diagnostics`](crate::wire::diagnostics). `None` if it has no answer.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn answer(
        &self,
        address: &str,
        group: GroupId,
        timeout: Duration,
        number: u64,
    ) -> Result<Option<String>, Failure> {
        self.ask(address, group, timeout, request_under(number, group)).await.map(named_in)
    }

    /// Sends an administrative request to one node after the other until it has an answer.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn run(
        &self,
        mut request: AdminRequest,
        group: GroupId,
    ) -> Result<ReplyBody<(), ()>, Failure> {
        let began = self.now();
        let end = began.after(request.timeout().max(self.longest).into());
        loop {
            match request.next(self.port.since(began)) {
                admin::Next::Ask { address, ask, within } => {
                    let steps = |now| Steps::within(now, within.into(), end.since(now));
                    if request.is_change()
                        && let Some(node) = self.inquire(&address, group, steps(self.now())).await
                        && let Err(failure) = request.check(&node)
                    {
                        request.hear(Err(failure));
                        continue;
                    }
                    let frame = request.frame(group, ask);
                    request.hear(self.exchange(&address, group, steps(self.now()), frame).await);
                }
                admin::Next::Wait(pause) => self.port.sleep(pause).await,
                admin::Next::Done(outcome) => return outcome,
            }
        }
    }

    /// Founds a group or a cluster whose founders wait for that.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn found(&self, config: &ServerConfig, timeout: Duration) -> Result<(), Failure> {
        let mut act = Founding::new(config, timeout)?;
        let group = act.group();
        let began = self.now();
        loop {
            match act.next(self.port.since(began)) {
                founding::Next::Ask { address, number, within } => {
                    act.hear(self.ask(&address, group, within, request_under(number, group)).await);
                }
                founding::Next::Wait(pause) => self.port.sleep(pause).await,
                founding::Next::Done(outcome) => return outcome,
            }
        }
    }

    /// Fetches a backup from one node. The first part must arrive within one step, so that there is time to ask another node.
    ///
    /// # Errors
    /// [`Trouble`].
    pub async fn download(
        &self,
        mut download: Download,
        address: &str,
        group: GroupId,
        steps: Steps,
    ) -> Result<Backup, Trouble> {
        let connection = self.connect(address, group, steps).await?;
        let mut until = steps.until(self.now());
        loop {
            let part = connection.ask_until(download.request(group), until).await?;
            if let Some(backup) = download.hear(part)? {
                return Ok(backup);
            }
            // A node that may lie must not use up the time of the others.
            until = if download.is_certified() { until } else { steps.end };
        }
    }

    /// Asks one node after the other for a backup, until `check` accepts one. Each has an equal share of the timeout for its first part.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn fetch(
        &self,
        nodes: &[String],
        group: GroupId,
        timeout: Duration,
        begin: fn() -> Download,
        check: &dyn Fn(&Backup) -> Result<(), String>,
    ) -> Result<Backup, Failure> {
        let all = countable(timeout)?;
        let steps = Steps::new(all.divided(nodes.len().max(1) as u64), self.now().after(all));
        loop {
            let mut asked = Vec::new();
            let mut is_useless = true;
            for address in nodes {
                let backup = self.download(begin(), address, group, steps).await;
                match backup.and_then(|it| check(&it).map(|()| it).map_err(Trouble::passing)) {
                    Ok(backup) => return Ok(backup),
                    Err(trouble) => {
                        is_useless &= trouble.is_lasting;
                        asked.push((address.clone(), trouble.text));
                    }
                }
            }
            if is_useless {
                let said = asked.iter().map(|(address, why)| format!("{address} {why}"));
                return Err(Failure::Refused(said.collect::<Vec<_>>().join("; ")));
            }
            // A round with less time could only say that it has timed out.
            if self.now().after(PAUSE.times(2)) >= steps.end {
                return Err(Failure::NoAnswer { within: timeout, nodes: asked });
            }
            self.port.sleep(PAUSE.into()).await;
        }
    }
}
