//! Asks all members of a council at the same time: for their status, or to find out why they gave no answer.

use super::asker::Asker;
use super::dial::{Ending, Handshake};
use super::steps::Steps;
use crate::config::council::Config;
use crate::group::council::{MemberStatus, StatusQuestion};
use crate::tls::is_mismatch;
use crate::wire::frame::{self, Kind};
use crate::wire::protocol::Hello;
use quorate::id::{GroupId, Slot};
use quorate::time::Span;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

/// How long a node has for each step, when a client looks for the reason of its silence.
const PATIENCE: Span = Span::secs(1);

/// Runs futures at the same time, and returns their outputs in their order.
pub async fn join_all<F: Future>(futures: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let mut all = Vec::from_iter(futures.into_iter().map(|it| (Box::pin(it), None)));
    poll_fn(|context| {
        for (future, output) in all.iter_mut().filter(|it| it.1.is_none()) {
            if let Poll::Ready(it) = future.as_mut().poll(context) {
                *output = Some(it);
            }
        }
        if all.iter().all(|it| it.1.is_some()) { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
    all.into_iter().filter_map(|it| it.1).collect()
}

/// Why a node cannot be reached.
#[derive(Debug)]
pub struct Finding {
    /// Whether it and this client disagree about TLS.
    pub is_mismatch: bool,
    /// One line that names the node.
    pub line: String,
}

impl Asker {
    /// The status of each member, or why there is none. Each has so long to answer.
    pub async fn member_statuses(
        &self,
        config: &Config,
        question: StatusQuestion,
        within: Duration,
    ) -> Vec<(Slot, Result<MemberStatus, frame::Error>)> {
        let question = Arc::new(question);
        let steps = Steps::all_in(self.now(), within);
        let ask = async |to: Slot, address: &str| {
            let signer = Arc::clone(&question);
            let handshake = Handshake::Signed(Arc::new(move |nonce| signer.hello(to, nonce)));
            let conversation = self.converse(address, config.group, handshake, steps).await?;
            let request = frame::encode(Kind::Request, config.group, question.request());
            let mut request = request.map_err(Ending::Lost)?;
            loop {
                let reply = conversation.ask(std::mem::take(&mut request), Kind::Reply, steps.end);
                if let Some(status) = question.read(to, reply.await?) {
                    return Ok(status);
                }
            }
        };
        let slots = config.members.iter().map(|it| Slot::new(it.slot));
        let asked = slots.clone().zip(&config.members).map(|(to, it)| ask(to, &it.address));
        let answers = join_all(asked).await;
        slots.zip(answers).map(|(to, it)| (to, it.map_err(Ending::into_error))).collect()
    }

    /// Connects to all these nodes, and returns what has failed.
    pub async fn findings(&self, addresses: &[String], group: GroupId) -> Vec<Finding> {
        let all = join_all(addresses.iter().map(|it| self.finding(it, group))).await;
        all.into_iter().flatten().collect()
    }

    /// A node refuses the certificate of a client only after the handshake, so this waits for its first bytes.
    async fn finding(&self, address: &str, group: GroupId) -> Option<Finding> {
        let is_plain = self.port.identity().is_none();
        let steps = Steps::of(self.now(), PATIENCE);
        let first = async {
            let conversation = self.converse(address, group, Handshake::Member, steps).await?;
            let hello = frame::encode(Kind::Hello, group, &Hello::Client).ok().filter(|_| is_plain);
            conversation
                .ask::<()>(hello.unwrap_or_default(), Kind::Hello, steps.until(self.now()))
                .await
        };
        let error = match first.await.err()? {
            Ending::Alerted if is_plain => {
                let line = format!("{address} demands TLS; give your certificate with --identity");
                return Some(Finding { is_mismatch: true, line });
            }
            Ending::Unreachable(error) | Ending::Lost(frame::Error::Io(error)) => error,
            Ending::Lost(frame::Error::Closed) => io::Error::other("it hung up before its hello"),
            // With TLS it has answered in the handshake, and may wait for a hello.
            Ending::Silent if is_plain => io::Error::other("timed out waiting for its hello"),
            _ => return None,
        };
        let line = format!("{address} cannot be reached ({error})");
        Some(Finding { is_mismatch: is_mismatch(&error), line })
    }
}
