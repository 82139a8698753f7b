//! The clients.

use super::host::Each;
use super::{Route, Sandbox, SandboxKeys};
use crate::group::OPERATOR;
use crate::id::{ClientId, NodeId};
use crate::limits::by_backend;
use crate::machine::{Machine, Refused};
use crate::member::client::{self, Outcome, Request};
use crate::member::mode::{CommandOf, ResponseOf};
use crate::member::{Client, ConfigError, Mode};
use crate::time::Span;
use alloc::vec::Vec;

/// How many clients there are. The last one is the operator. A board with five members has sessions for two others.
pub const CLIENTS: usize = by_backend(4, 3);

/// A client. It reaches all hosts, except on routes that are [cut](Sandbox::cuts).
pub struct User<M: Mode> {
    /// The machine.
    pub client: Client<M::State, M::Keys>,
    /// How its last request has ended.
    pub outcome: Option<Outcome<ResponseOf<M>>>,
    /// The node that it has heard last before that.
    pub heard: NodeId,
}

impl<M: Mode> User<M> {
    /// A client that has asked nothing yet.
    pub const fn new(client: Client<M::State, M::Keys>) -> Self {
        Self { client, outcome: None, heard: NodeId::ZERO }
    }
}

/// The id under which the user at this place signs.
#[must_use]
pub const fn client_id(user: usize) -> ClientId {
    if user.saturating_add(1) == CLIENTS {
        OPERATOR
    } else {
        ClientId::new(user.saturating_add(by_backend(1_001, 1)) as u64)
    }
}

#[expect(clippy::missing_errors_doc, reason = "they pass on those of clients")]
impl<M: Mode<Keys: SandboxKeys>> Sandbox<M> {
    /// A new start of the client at this place.
    pub fn new_user(&mut self, user: usize) -> Result<User<M>, ConfigError> {
        let keys = M::Keys::of(client_id(user).number()).map(|it| (client_id(user), it));
        Ok(User::new(Client::new(&self.config, self.rng.draw())?.signing(keys)))
    }

    /// Steps a client, and performs its outputs.
    pub fn step_user(
        &mut self,
        user: usize,
        input: client::Input<'_, CommandOf<M>>,
    ) -> Result<(), Refused> {
        let client = &mut self.users.get_mut(user).ok_or(Refused::Stopped)?.client;
        let mut outputs = Vec::new();
        (self.select_release)(u32::MAX);
        client.step(self.now, input, &mut Each(|it| outputs.push(it)))?;
        for output in outputs {
            match output {
                client::Output::Send { to, bytes } => {
                    let now = self.now.mono;
                    self.send_to_node(to, u8::MAX, &bytes, now, |to| Route::Request(user, to));
                }
                client::Output::Done(outcome) => {
                    self.users.get_mut(user).ok_or(Refused::Stopped)?.outcome = Some(outcome);
                }
            }
        }
        Ok(())
    }

    /// An answer has reached a client.
    pub(super) fn hear(&mut self, user: usize, from: NodeId, bytes: &[u8]) {
        if let Some(user) = self.users.get_mut(user).filter(|it| it.outcome.is_none()) {
            user.heard = from;
        }
        let _ = self.step_user(user, client::Input::Answer { from, bytes });
    }

    /// Sends a request, and runs until it has ended.
    pub fn ask(
        &mut self,
        user: usize,
        request: &Request<CommandOf<M>>,
    ) -> Result<Outcome<ResponseOf<M>>, Refused> {
        self.step_user(user, client::Input::Ask(request))?;
        self.run_until(Span::secs(3_600), |it| {
            it.users.get(user).is_none_or(|it| it.client.deadline().is_none())
        });
        self.users.get_mut(user).and_then(|it| it.outcome.take()).ok_or(Refused::Stopped)
    }
}
