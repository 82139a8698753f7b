//! The clients: they send requests, accept an answer when `f + 1` members agree on it, and check
//! it.

use super::super::SECOND;
use super::super::options::Lie;
use super::super::oracle::{Verdict, broken};
use super::group::HostedGroup;
use super::oracle::{Dated, Oracle, command};
use crate::swarm::hash::fold;
use crate::world::Clocks;
use quorate::Machine;
use quorate::client::broadcast::{self, Kind, Outcome};
use quorate::id::{ClientId, Members, Slot};
use quorate::state_machine::Position;
use quorate::time::{Instant, Span};
use quorate_host::group::council::{Answered, Asked, Packet};
use quorate_host::signing::{Keys, Reply, Request};
use std::sync::Arc;

/// The number of clients. The last one is faulty if the settings have faulty clients.
pub(super) const CLIENTS: u64 = 3;
/// The number of further clients, whose keys the liars without a script have.
pub(super) const ROGUES: u64 = 2;

/// A client and its current request.
pub(super) struct Client {
    id: ClientId,
    keys: Keys,
    machine: broadcast::Client<u64, Vec<u8>>,
    number: u64,
    /// When it sends its next request, and how many are left.
    next_at: u64,
    left: u64,
    /// The kind of its current request, and how many commands were answered before it.
    asked: Option<(Kind, u64)>,
    /// When it first sent that request.
    sent_at: u64,
}

pub(super) fn client_keys(client: u64) -> Keys {
    Keys::from_seed(&[200 + client as u8; 32])
}

pub(super) fn clients(members: Members) -> Vec<Client> {
    let client = |id| Client {
        id: ClientId::new(id),
        keys: client_keys(id),
        machine: broadcast::Client::new(broadcast::Config {
            members,
            first: 0,
            resend: Span::secs(1),
            give_up: Span::secs(600),
        }),
        number: 0,
        next_at: SECOND,
        left: u64::MAX,
        asked: None,
        sent_at: 0,
    };
    (0..CLIENTS).map(client).collect()
}

impl Client {
    /// When it must run next.
    pub(super) fn deadline(&self) -> Option<u64> {
        let deadline = self.machine.deadline().map(Instant::as_micros);
        deadline.or((self.left > 0).then_some(self.next_at))
    }
}

impl HostedGroup {
    /// From now on, each client sends so many more requests.
    pub(super) fn limit_requests(&mut self, times: u64) {
        for client in &mut self.clients {
            (client.left, client.next_at) = (times, client.next_at.min(self.world.now));
        }
    }

    /// Whether a correct client waits for an answer or has requests left.
    pub(super) fn has_open_requests(&self) -> bool {
        let is_faulty = |it: &Client| it.id.number() == CLIENTS - 1 && self.options.faulty > 0;
        self.clients.iter().filter(|it| !is_faulty(it)).any(|it| it.left > 0 || it.asked.is_some())
    }

    /// Runs a client at its deadline: it retransmits its request or sends a new one.
    pub(super) fn wake_client(&mut self, at: usize) -> Verdict {
        if self.clients[at].asked.is_some() {
            return self.step_client(at, broadcast::Input::Tick);
        }
        let kind = if self.world.rng.below(4) == 0 { Kind::Read } else { Kind::Command };
        let client = &mut self.clients[at];
        (client.number, client.left) = (client.number + 1, client.left - 1);
        (client.asked, client.sent_at) = (Some((kind, self.answered)), self.world.now);
        let work = client.number;
        self.step_client(at, broadcast::Input::Ask { work, kind })
    }

    fn step_client(&mut self, at: usize, input: broadcast::Input<u64, Vec<u8>>) -> Verdict {
        let (now, mut out) = (self.time(), Vec::new());
        let client = &mut self.clients[at];
        // A client has one request at a time, so the machine refuses none.
        let _ = client.machine.step(now, input, &mut out);
        for output in out {
            match output {
                broadcast::Output::Send { to, sequence, kind } => {
                    self.send_request(at, to, sequence, kind)
                }
                broadcast::Output::Done(outcome) => self.finish_request(at, outcome)?,
            }
        }
        Ok(())
    }

    /// Sends a client's request. A faulty client sends different versions to different members.
    fn send_request(&mut self, at: usize, to: Members, sequence: u64, kind: Kind) {
        let is_faulty = at as u64 == CLIENTS - 1 && self.options.faulty > 0;
        let (roll, config) = (self.configs[0].roll().expect("sound keys"), &self.configs[0]);
        let scope = config.scope(&roll);
        for to in to.iter() {
            let variant = u64::from(is_faulty && self.fooled.contains(to));
            let client = &self.clients[at];
            let what = command(client.id.number(), client.number, variant);
            let asked: Asked<u64, ()> = match kind {
                Kind::Command => Asked::Command(what),
                Kind::Read | Kind::StaleRead => Asked::Read(()),
            };
            let bytes = asked.to_bytes().expect("it has a form");
            let request = Request::sign(&client.keys, &scope, client.id, sequence, &bytes);
            self.oracle.asks(what);
            let packet = Arc::new(Packet::Request(Box::new(request.expect("it is short"))));
            self.overhear(to, &packet);
            // Clients have their own connections, which partitions do not cut.
            self.transmit(to, to, &packet, 0);
        }
    }

    /// Delivers a member's answer to a client. A liar may change it.
    pub(super) fn reply(&mut self, from: Slot, reply: &Reply) -> Verdict {
        let at = self.clients.iter().position(|it| it.id == reply.client);
        // A refusal is no answer.
        let Some(at) = at.filter(|_| !reply.is_stale) else { return Ok(()) };
        let lie = self.false_reply(from, reply);
        let reply = lie.as_ref().unwrap_or(reply);
        let (sequence, position) =
            (reply.sequence, Position { entry: reply.entry, stamp: reply.stamp });
        let reply = match self.signers.get(&from).filter(|_| self.tells(from, Lie::States)) {
            Some(signer) => {
                let wrong = postcard::to_stdvec(&Answered::<u64, u64>::Done(1)).unwrap_or_default();
                signer.reply(reply.client, sequence, position, &wrong, false)
            }
            None => Some(reply.clone()),
        };
        let Some(Ok(reply)) = reply.map(|it| self.verifier.reply(it, true)) else {
            return broken("H4", format!("the answer of {from} has no valid signature"));
        };
        let answer = broadcast::Answer { at: position, answer: reply.result.to_vec() };
        self.step_client(at, broadcast::Input::Reply { from, sequence, answer })
    }

    fn finish_request(&mut self, at: usize, outcome: Outcome<Vec<u8>>) -> Verdict {
        let think = self.world.rng.below(2 * self.options.load);
        let client = &mut self.clients[at];
        let (asked, what) = (client.asked.take(), command(client.id.number(), client.number, 0));
        client.next_at = self.world.now + think;
        let Outcome::Done(answer) = outcome else {
            return broken("H7", format!("{what:x} was not answered"));
        };
        let max_offset = self.configs[0].machine(0).max_offset.as_micros();
        let (sent, now) = (Clocks::civil(client.sent_at), Clocks::civil(self.world.now));
        if self.rules.is_some() {
            let is_command = matches!(asked, Some((Kind::Command, _)));
            let dated = Dated { stamp: answer.at.stamp, sent, answered: now, is_command };
            self.oracle.measures(dated, 2 * max_offset)?;
        } else {
            Oracle::dates(answer.at.stamp, sent - max_offset..=now)?;
        }
        self.world.hash = fold(self.world.hash, &(self.world.now, at, &answer.answer));
        match (Answered::<u64, u64>::from_bytes(&answer.answer), asked) {
            (Some(Answered::Done(position)), Some((Kind::Command, _))) => {
                self.answered = self.answered.max(position);
                self.oracle.answers(what, position)
            }
            (Some(Answered::Read(length)), Some((Kind::Read, before))) => {
                self.oracle.reads(length, before)
            }
            (answer, asked) => broken("H2", format!("{answer:?} to {asked:?}")),
        }
    }
}
