//! The requests of one client to one group: they wait in a queue, and one batch of them is under way.

use super::{Endpoint, Outcome, Ticket};
use crate::client::session::Failure;
use crate::client::signed::batch::Batch;
use crate::client::signed::{Call, Caller};
use crate::client::waiting::time_left;
use crate::config::council::Config;
use crate::group::hybrid_cluster::annex::life_of;
use crate::group::hybrid_cluster::wire::ToNode;
use crate::service::Service;
use crate::signing::{Keys, PublicKey, Reply, Request, Roots};
use crate::sorted::SortedMap;
use quorate::client::broadcast::{self, Kind};
use quorate::id::{ClientId, GroupId, Members, Slot};
use quorate::time::{Instant, Now, Span};
use std::collections::VecDeque;
use std::sync::Arc;

pub(super) struct Waiting {
    pub(super) ticket: Ticket,
    pub(super) kind: Kind,
    pub(super) asked: Vec<u8>,
    pub(super) since: Instant,
    pub(super) within: Span,
}

impl Waiting {
    const fn until(&self) -> Instant {
        self.since.after(self.within)
    }

    fn not_sent(self, what: &str, why: &str) -> (Ticket, Outcome) {
        let nodes = vec![(what.to_owned(), why.to_owned())];
        (self.ticket, Err(Failure::NoAnswer { within: self.within.into(), nodes }))
    }
}

const BEHIND: &str = "was not asked, because it has not answered an earlier request";

#[derive(Default)]
pub(super) struct Lane {
    pub(super) queue: VecDeque<Waiting>,
    /// Since when a batch is under way, and its requests. `None` stands for one whose timeout has passed.
    current: Option<(Instant, Vec<Option<Waiting>>)>,
    /// Set from a command until the client's frames are taken, so that commands which are asked together form one batch.
    pub(super) gathers: bool,
    /// `None` until the members are known.
    caller: Option<Caller>,
    pub(super) generation: Option<u32>,
    council: GroupId,
    members: SortedMap<Slot, Endpoint>,
    /// The generation in which each node has said that it takes part.
    pub(super) said: SortedMap<PublicKey, Option<u32>>,
    calls: Vec<Call>,
    pub(super) sends: Vec<(Endpoint, ToNode)>,
    pub(super) ended: Vec<(Ticket, Outcome)>,
}

pub(super) fn endpoints(council: &Config) -> SortedMap<Slot, Endpoint> {
    let all = council.members.iter();
    all.filter_map(|it| {
        Some((
            Slot::new(it.slot),
            Endpoint { address: it.address.clone(), key: it.key.parse().ok()? },
        ))
    })
    .collect()
}

fn addressed(
    members: &SortedMap<Slot, Endpoint>,
    to: Members,
    generation: u32,
    request: &Request,
) -> impl Iterator<Item = (Endpoint, ToNode)> {
    let what = move || ToNode::Request(generation, Box::new(request.clone()));
    to.iter().filter_map(move |it| Some((members.get(&it)?.clone(), what())))
}

impl Lane {
    pub(super) fn has_unsigned(&self) -> bool {
        self.caller.as_ref().is_some_and(Caller::has_unsigned)
    }

    /// Signs the new requests of these lanes together.
    pub(super) fn sign_all<K>(lanes: &mut [(K, Self)]) {
        let (all, mut calls) = (lanes.iter_mut().enumerate(), Vec::new());
        let callers = all.filter_map(|(place, it)| Some((place, it.1.caller.as_mut()?)));
        Caller::sign_across(callers, |place, call| calls.push((place, call)));
        for (place, call) in calls {
            if let (Some((_, lane)), Call::Send(to, request)) = (lanes.get_mut(place), call)
                && let Some(generation) = lane.generation
            {
                lane.sends.extend(addressed(&lane.members, to, generation, &request));
            }
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.current.is_some() || !self.queue.is_empty()
    }

    /// Since when the request has been under way.
    pub(super) fn since(&self) -> Option<Instant> {
        self.current.as_ref().map(|it| it.0)
    }

    /// Whether the present council has just these members.
    pub(super) fn has_members(&self, keys: impl Iterator<Item = (Slot, PublicKey)>) -> bool {
        self.members.iter().map(|(slot, it)| (*slot, it.key)).eq(keys)
    }

    /// Whether this is another council than the present one.
    pub(super) fn differs(&self, council: &Config) -> bool {
        self.caller.is_none()
            || (council.group, council.members.len()) != (self.council, self.members.len())
    }

    /// Goes on with the council of this generation. A request that is under way keeps its number, so it takes effect once.
    pub(super) fn follow<S: Service>(
        &mut self,
        now: Now,
        (generation, mut council): (u32, Config),
        (keys, roots, client): (&Arc<Keys>, &Arc<Roots>, ClientId),
        seed: u64,
    ) {
        // The keys of the clients take long to read, and no reply needs them.
        council.clients.clear();
        self.calls.retain(|it| matches!(it, Call::Done(_)));
        if self.generation.map(life_of) != Some(life_of(generation)) {
            self.caller.iter_mut().for_each(|it| it.forget_group(&mut self.calls));
        }
        let followed = match &mut self.caller {
            Some(caller) => caller.follow(now, &council, &mut self.calls),
            None => {
                // The time is above all numbers that earlier processes with this key have used, unless a clock was wrong.
                let first = now.wall.map_or(0, |it| it.as_micros());
                let caller =
                    Caller::new(&council, Arc::clone(keys), client, first, Span::ZERO, seed);
                caller.map(|it| {
                    self.caller = Some(
                        it.of_changing_members().signing_together().checking(S::IS_APPLICATION.0),
                    )
                })
            }
        };
        self.caller.iter_mut().for_each(|it| it.share_roots(roots));
        match followed {
            Ok(()) => {
                (self.generation, self.council, self.members) =
                    (Some(generation), council.group, endpoints(&council))
            }
            Err(error) => self.refuse(&error.to_string(), now.mono),
        }
    }

    /// Ends the requests that have waited since this time or before, and were not sent.
    pub(super) fn refuse(&mut self, why: &str, until: Instant) {
        for it in self.queue.drain(..self.queue.partition_point(|it| it.since <= until)) {
            self.ended.push((it.ticket, Err(Failure::Refused(why.to_owned()))));
        }
    }

    pub(super) fn hear<S: Service>(&mut self, now: Now, from: &Endpoint, reply: Reply) {
        // A node answers only in its own name.
        if let Some(caller) = self
            .caller
            .as_mut()
            .filter(|_| self.members.get(&reply.from).map(|it| it.key) == Some(from.key))
        {
            caller.note_sharing::<S>(&reply);
            caller.hear::<S>(now, reply, &mut self.calls);
        }
    }

    /// Returns whether a request has been under way for this long.
    pub(super) fn tick(&mut self, now: Now, long: Span) -> bool {
        self.caller.iter_mut().for_each(|it| it.tick(now, &mut self.calls));
        let (late, rest): (VecDeque<_>, _) =
            self.queue.drain(..).partition(|it| it.until() <= now.mono);
        self.queue = rest;
        let (what, why) = match self.caller {
            Some(_) => ("the group", BEHIND),
            None => (
                "the directory",
                "has not said which nodes have the group, or does not take this key",
            ),
        };
        self.ended.extend(late.into_iter().map(|it| it.not_sent(what, why)));
        let sent = self.current.iter_mut().flat_map(|it| &mut it.1);
        for it in sent.filter_map(|it| it.take_if(|it| it.until() <= now.mono)) {
            self.ended.push((it.ticket, Err(Failure::Unknown { within: it.within.into() })));
        }
        self.since().is_some_and(|it| now.mono.since(it) >= long)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        let caller = self.caller.as_ref().and_then(Caller::deadline);
        let sent = self.current.iter().flat_map(|it| &it.1).flatten();
        self.queue.iter().chain(sent).map(Waiting::until).chain(caller).min()
    }

    /// Outputs what the caller wants, and begins the next request.
    pub(super) fn advance(&mut self, now: Now) {
        let (Some(caller), Some(generation)) = (&mut self.caller, self.generation) else { return };
        loop {
            for call in self.calls.drain(..) {
                match call {
                    Call::Send(to, request) => {
                        self.sends.extend(addressed(&self.members, to, generation, &request));
                    }
                    Call::Done(outcome) => {
                        let answer = match outcome {
                            broadcast::Outcome::Done(answer) => Some(answer),
                            _ => None,
                        };
                        let sent = self.current.take().unwrap_or_default().1;
                        for (nth, it) in sent.iter().enumerate() {
                            let own = |within: Span| {
                                let own = answer
                                    .as_ref()
                                    .and_then(|it| Batch::answer(it, nth, sent.len()));
                                own.ok_or(Failure::Unknown { within: within.into() })
                            };
                            self.ended.extend(it.as_ref().map(|it| (it.ticket, own(it.within))));
                        }
                    }
                }
            }
            let Some(mut first) =
                (self.current.is_none() && !self.gathers).then(|| self.queue.pop_front()).flatten()
            else {
                return;
            };
            let has_time = |it: &Waiting| {
                time_left(it.within.into(), now.mono.since(it.since).into()).is_some()
            };
            if !has_time(&first) && !self.queue.is_empty() {
                self.ended.push(first.not_sent("the group", BEHIND));
                continue;
            }
            let mut batch = Batch::of(first.kind, std::mem::take(&mut first.asked));
            let further = self.queue.iter().take_while(|it| batch.add(caller, &it.asked)).count();
            let sent =
                Vec::from_iter([first].into_iter().chain(self.queue.drain(..further)).map(Some));
            let until = sent.iter().flatten().map(Waiting::until).fold(now.mono, Instant::max);
            let (kind, asked) = batch.request();
            self.current = Some((now.mono, sent));
            caller.within(until.since(now.mono));
            caller.ask(now, kind, &asked, &mut self.calls);
        }
    }
}
