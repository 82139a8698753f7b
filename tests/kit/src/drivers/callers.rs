//! The clients of a [`Council`]: single signed requests, and callers that work until they have their answers.

use super::Council;
use crate::keys;
use quorate::client::broadcast::{Kind, Outcome};
use quorate::id::ClientId;
use quorate::time::Span;
use quorate_host::client::signed::{Call, Caller};
use quorate_host::group::council::{Answered, Asked, Packet};
use quorate_host::service::Service;
use quorate_host::signing::{Keys, Request};
use std::sync::Arc;

/// The client that each council lists.
pub const CLIENT: ClientId = ClientId::new(7);

/// The keys of [`CLIENT`] in a new council.
pub fn client_keys() -> Keys {
    keys(u8::MAX)
}

/// The packet with this request.
pub fn carrying(request: &Request) -> Packet {
    Packet::Request(Box::new(request.clone()))
}

impl<S: Service> Council<S> {
    pub fn sign(&self, client: ClientId, sequence: u64, command: &[u8]) -> Request {
        Request::sign(&self.client, &self.scope(), client, sequence, command).unwrap()
    }

    /// The next request of [`CLIENT`].
    pub fn request(&mut self, asked: &Asked<S::Command, S::Query>) -> Request {
        self.sequence += 1;
        self.sign(CLIENT, self.sequence, &asked.to_bytes().unwrap())
    }

    /// A request arrives at all members, from its client.
    pub fn submit(&mut self, request: &Request) {
        self.slots().for_each(|slot| self.deliver(slot, slot, &carrying(request)));
    }

    /// A program that acts as [`CLIENT`], and counts its requests from `first`.
    pub fn caller(&self, first: u64, give_up: Span, seed: u64) -> Caller {
        let keys = Arc::new(self.client.clone());
        Caller::new(self.config(0), keys, CLIENT, first, give_up, seed).unwrap()
    }

    /// Each caller asks one thing, and time passes until all have ended. A caller that gives up has no answer.
    pub fn call(
        &mut self,
        callers: &mut [Caller],
        asked: &[Asked<S::Command, S::Query>],
    ) -> Vec<Option<Answered<S::Response, S::Answer>>> {
        let mut answers: Vec<_> = asked.iter().map(|_| None).collect();
        let mut calls: Vec<_> = asked.iter().map(|_| Vec::new()).collect();
        for ((caller, asked), calls) in callers.iter_mut().zip(asked).zip(&mut calls) {
            let kind = if matches!(asked, Asked::Read(_)) { Kind::Read } else { Kind::Command };
            assert!(caller.ask(self.now(), kind, &asked.to_bytes().unwrap(), calls));
        }
        while answers.iter().any(Option::is_none) {
            self.replies.clear();
            for (calls, answer) in calls.iter_mut().zip(&mut answers) {
                for call in calls.drain(..) {
                    match call {
                        Call::Send(to, request) => {
                            let packet = carrying(&request);
                            to.iter()
                                .for_each(|it| self.deliver(it.number(), it.number(), &packet));
                        }
                        Call::Done(Outcome::Done(it)) => {
                            *answer = Some(Answered::from_bytes(&it.answer));
                        }
                        _ => *answer = Some(None),
                    }
                }
            }
            self.pass(Span::millis(10));
            // Each program receives all replies to its key.
            for (caller, calls) in callers.iter_mut().zip(&mut calls) {
                self.replies.iter().for_each(|it| caller.hear::<S>(self.now(), it.clone(), calls));
                caller.tick(self.now(), calls);
            }
        }
        answers.into_iter().flatten().collect()
    }
}
