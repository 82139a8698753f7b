//! The clients of an application. Each command has a session of its own, and is sent again only after a certain refusal.

use super::failure::Totals;
use super::watched::{Order, Watched, What, subject};
use crate::nodes::Kind;
use crate::nodes::deployment::Deployment;
use crate::nodes::files::GROUP;
use crate::nodes::lines::{Heard, Who};
use crate::nodes::signers::{Purpose, SIGNED, Signed};
use crate::swarm::oracle::{Verdict, Violation};
use quorate::client::broadcast;
use quorate::group::Decree;
use quorate::id::ClientId;
use quorate::replica;
use quorate_host::client::guarantee::Guarantee;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Certified, Decided};
use quorate_host::service::MAX_COMMAND_BYTES;
use quorate_host::service::application::{Application as _, Class, Command, Response};
use quorate_host::signing::MOST_COMMAND;
use quorate_host::sorted::{SortedMap, SortedSet};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_host::wire::{degraded, read_lease};
use std::collections::VecDeque;

/// For how long a client repeats a request that is refused, and its pause, in microseconds.
const PATIENCE: u64 = 5_000_000;
const PAUSE: u64 = 250_000;
/// The number of the requests that open a session.
const OPENING: u32 = u32::MAX;

/// What a client wants.
#[derive(Clone, Debug)]
pub(super) enum Wish {
    Command(What),
    /// A command that is sent as a normal one, whatever its class.
    Unsigned(What),
    Query(Option<Vec<u8>>, Guarantee),
}

impl Wish {
    fn is_new(&self) -> bool {
        matches!(self, Self::Command(What::Own(it)) | Self::Unsigned(What::Own(it)) if subject().is_new(it))
    }
}

struct Waiting {
    wish: Wish,
    node: usize,
    /// When it is sent again. `None` while it is under way.
    again_at: Option<u64>,
    until: u64,
}

/// The requests that have not ended, by their steps, and what the clients have seen. A script limits their number.
#[derive(Default)]
pub(in crate::nodes) struct Guests {
    waiting: SortedMap<u32, Waiting>,
    /// The requests that wait for a client with a key, and what each such client sends.
    queue: VecDeque<(u32, Wish)>,
    signing: [Option<(u32, Wish)>; SIGNED as usize],
    /// The steps whose commands were answered without a quorum.
    pub(super) promised: SortedSet<u32>,
    /// When a request was last answered.
    pub(super) answered_at: u64,
    pub(super) totals: Totals,
}

impl Guests {
    /// Whether no client has anything more to send.
    pub(super) fn are_idle(&self) -> bool {
        let repeats = self.waiting.values().any(|it| it.again_at.is_some());
        !repeats && self.queue.is_empty() && self.signing.iter().all(Option::is_none)
    }

    /// Gives up the signed requests that were not sent yet, except for so many.
    pub(super) fn keep_queued(&mut self, count: usize) {
        self.queue.truncate(count);
    }
}

fn refusal(wish: &Wish, why: &str) -> Violation {
    let request = match wish {
        Wish::Command(What::Own(it)) | Wish::Unsigned(What::Own(it)) => {
            super::effect::excerpt(&(subject().show_command)(it), 0)
        }
        _ => "a request".to_owned(),
    };
    Violation { oracle: "N6", what: format!("{request} is refused: {why}") }
}

impl Deployment {
    /// A client begins a request. One without a signature goes to this node first.
    pub(super) fn wish(&mut self, step: u32, node: usize, wish: Wish) -> Verdict {
        let is_signed = match (&wish, self.settings.kind) {
            (_, Kind::Council) => true,
            (Wish::Query(_, Guarantee::Signed), kind) => kind.is_hybrid(),
            (Wish::Command(what), kind) if kind.is_hybrid() => {
                Watched::class(&Order { step, what: what.clone() }) == Class::Critical
            }
            _ => false,
        };
        if let Wish::Command(What::Own(it))
        | Wish::Unsigned(What::Own(it))
        | Wish::Query(Some(it), _) = &wish
        {
            let is_short = is_signed || matches!(wish, Wish::Query(..));
            // The simulator adds a few bytes to each request.
            let most = if is_short { MOST_COMMAND } else { MAX_COMMAND_BYTES } - 32;
            if it.len() > most {
                let why = format!("it has {} bytes, and the simulated nodes take {most}", it.len());
                return Err(refusal(&wish, &why));
            }
        }
        if is_signed {
            self.guests.queue.push_back((step, wish));
        } else {
            let (again_at, until) = (Some(self.world.now), self.world.now + PATIENCE);
            self.guests.waiting.insert(step, Waiting { wish, node, again_at, until });
        }
        self.serve_guests()
    }

    /// Sends the requests whose time has come.
    pub(super) fn serve_guests(&mut self) -> Verdict {
        let mut due = Vec::new();
        for (step, it) in &mut self.guests.waiting {
            if it.again_at.take_if(|at| *at <= self.world.now).is_some() {
                due.push((*step, it.node, it.wish.clone()));
            }
        }
        due.into_iter().for_each(|(step, node, wish)| self.send_plain(step, node, wish));
        for signer in 0..self.guests.signing.len() {
            if self.guests.signing[signer].is_none()
                && let Some((step, wish)) = self.guests.queue.pop_front()
            {
                self.send_signed(signer, step, wish)?;
            }
        }
        Ok(())
    }

    fn send_plain(&mut self, step: u32, node: usize, wish: Wish) {
        let mut send = |number: u32, accepts: bool, ask: Ask<Command<Watched>, Option<Vec<u8>>>| {
            let number = if accepts { degraded::accepting(number) } else { number.into() };
            let frame =
                Request { number, ask }.encode(GROUP).expect("`wish` has checked its length");
            self.ask_with(Who::Guest, node, GROUP, frame);
        };
        match wish {
            Wish::Query(query, Guarantee::Lease) => {
                let (number, ask) = (read_lease::marked(step.into()), Ask::<(), _>::Query(query));
                self.ask(Who::Guest, node, GROUP, &Request { number, ask });
            }
            Wish::Query(query, it) => send(step, it == Guarantee::PossiblyStale, Ask::Query(query)),
            Wish::Command(what) | Wish::Unsigned(what) => {
                let (order, client) =
                    (Order { step, what }, ClientId::new(1_000 + u64::from(step)));
                let accepts = Watched::class(&order) == Class::Mergeable;
                send(OPENING, accepts, Ask::Submit(replica::Request::Open { client }));
                let command = Command::Own(order);
                send(
                    step,
                    accepts,
                    Ask::Submit(replica::Request::Command { client, sequence: 1, command }),
                );
            }
        }
    }

    fn send_signed(&mut self, signer: usize, step: u32, wish: Wish) -> Verdict {
        let is_council = self.settings.kind == Kind::Council;
        let (kind, bytes) = match wish.clone() {
            Wish::Query(it, _) if is_council => {
                (broadcast::Kind::Read, Asked::<(), _>::Read(it).to_bytes())
            }
            Wish::Query(it, _) => {
                (broadcast::Kind::StaleRead, Certified::<Vec<u8>>::request(&it, 0))
            }
            Wish::Command(what) | Wish::Unsigned(what) => {
                let command = Command::<Watched>::Own(Order { step, what });
                let bytes = if is_council {
                    Asked::<_, ()>::Command(command).to_bytes()
                } else {
                    Asked::<_, ()>::Command(Decree::Critical(command)).to_bytes()
                };
                (broadcast::Kind::Command, bytes)
            }
        };
        self.guests.signing[signer] = Some((step, wish.clone()));
        let is_sent = self.ask_signed((signer, Purpose::Guest), GROUP, (kind, bytes))?;
        if is_sent { Ok(()) } else { Err(refusal(&wish, "it is too long for a signed request")) }
    }

    pub(in crate::nodes) fn guest_hears(&mut self, heard: &Heard) -> Verdict {
        let Reply::<Response<Watched>, Vec<u8>> { number, body } = heard.value()?;
        let (step, Guests { waiting, promised, totals, answered_at, .. }) =
            (number as u32, &mut self.guests);
        let Some(mut request) = waiting.remove(&step) else { return Ok(()) };
        let is_probe = matches!(request.wish, Wish::Command(What::Probe { .. }));
        let pause = match body {
            ReplyBody::NotLeader { leader: Some((leader, _)) } => {
                request.node = (leader.number() as usize).saturating_sub(1) % self.nodes.len();
                0
            }
            ReplyBody::NotLeader { .. } | ReplyBody::Busy(_) | ReplyBody::NoSession => PAUSE,
            // A node with many groups may not know this one yet.
            ReplyBody::Rejected(_) if self.settings.kind.is_cluster() => PAUSE,
            ReplyBody::Rejected(_) if request.wish.is_new() => PAUSE,
            ReplyBody::Rejected(why) => return Err(refusal(&request.wish, &why)),
            ReplyBody::Done(Response::Own(_)) if degraded::age_in(number).is_some() => {
                totals.without_quorum += u64::from(promised.insert(step));
                return Ok(());
            }
            body => {
                totals.by_raft +=
                    u64::from(!is_probe && matches!(body, ReplyBody::Done(Response::Own(_))));
                totals.not_certified += u64::from(body == ReplyBody::Done(Response::NotCertified));
                totals.reads += u64::from(matches!(body, ReplyBody::Answer(_)));
                if matches!(body, ReplyBody::Done(_) | ReplyBody::Answer(_)) {
                    *answered_at = self.world.now;
                }
                return Ok(());
            }
        };
        if self.world.now < request.until {
            waiting.insert(step, Waiting { again_at: Some(self.world.now + pause), ..request });
        }
        Ok(())
    }

    pub(in crate::nodes) fn guest_is_answered(&mut self, signer: usize, answer: Signed) -> Verdict {
        let (Some((_, wish)), Some(done)) = (self.guests.signing[signer].take(), answer) else {
            return Ok(());
        };
        let answer = match (self.settings.kind, &wish) {
            (Kind::Council, _) => Answered::<Response<Watched>, Vec<u8>>::from_bytes(&done.answer),
            (_, Wish::Query(..)) => {
                Certified::of(done.at, &done.answer).map(|it| Answered::Read(it.answer))
            }
            _ => match Answered::<Decided<Response<Watched>>, ()>::from_bytes(&done.answer) {
                Some(Answered::Done(Decided::Done(it))) => Some(Answered::Done(it)),
                Some(Answered::Done(Decided::Said(quorate::group::Answer::Full))) => return Ok(()),
                Some(_) if wish.is_new() => return Ok(()),
                other => return Err(refusal(&wish, &format!("{other:?}"))),
            },
        };
        let totals = &mut self.guests.totals;
        match (answer, &wish) {
            (Some(Answered::Done(Response::Own(_))), Wish::Command(What::Probe { .. })) => {}
            (Some(Answered::Done(Response::Own(_))), Wish::Command(_)) => totals.by_pbft += 1,
            (Some(Answered::Read(_)), Wish::Query(..)) => totals.reads += 1,
            (Some(Answered::Done(_)), _) if wish.is_new() => {}
            (other, _) => return Err(refusal(&wish, &format!("the members sign {other:?}"))),
        }
        self.guests.answered_at = self.world.now;
        Ok(())
    }
}
