//! Sends signed requests to a council, and follows the changes of a hybrid group's members.

use crate::client::ask::Asker;
use crate::client::boxed;
use crate::client::council::sender::{Ended, Sender};
use quorate::client::broadcast::{Answer, Kind};
use quorate::id::GroupId;
use quorate_host::__private::FETCH;
use quorate_host::client::NoAnswer;
use quorate_host::client::group::{Router, unanswered};
use quorate_host::client::members::KnownMembers;
use quorate_host::client::session::{Failure, KnownGroup};
use quorate_host::client::signed::Caller;
use quorate_host::config::{council, hybrid::Config};
use quorate_host::group::hybrid::Rules;
use quorate_host::service::application::{Application, Hosted};
use quorate_host::tls::Identity;
use std::task::Poll;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// One client ID with its connections.
pub(super) struct Signer {
    sender: Sender,
    identity: Option<Identity>,
    /// The configuration of a hybrid group, with the newest members that are known.
    hybrid: Option<Config>,
    /// What the other clients of the handle know.
    shared: KnownGroup,
    /// A thread that asks each member once, because a request has waited. A silent member so delays no answer.
    looking: Option<JoinHandle<Option<Config>>>,
}

impl Signer {
    /// For one of the router's callers.
    pub(super) fn start(router: &Router, nth: usize) -> Result<Self, Failure> {
        let (hybrid, identity) = (router.contact().hybrid.clone(), &router.contact().identity);
        let it = Self::new(router.council()?, hybrid, identity.as_ref(), router.caller(nth)?)?;
        Ok(Self { shared: router.contact().known.clone(), ..it })
    }

    fn new(
        council: &council::Config,
        hybrid: Option<Config>,
        identity: Option<&Identity>,
        caller: Caller,
    ) -> Result<Self, Failure> {
        let sender = Sender::start(council, identity, caller);
        let mut sender = sender.map_err(|it| Failure::Refused(it.to_string()))?;
        sender.detach();
        Ok(Self {
            sender,
            identity: identity.cloned(),
            hybrid,
            shared: KnownGroup::default(),
            looking: None,
        })
    }

    pub(super) const fn caller(&mut self) -> &mut Caller {
        &mut self.sender.caller
    }

    /// Sends one command to the council of a hybrid group. Gives up if the members change.
    pub(super) fn once<A: Application>(
        (config, caller, asked): (Config, Caller, Vec<u8>),
        identity: Option<&Identity>,
    ) -> Result<Ended, Failure> {
        let mut it = Self::new(&config.council.clone(), Some(config), identity, caller)?;
        let is_begun = it.sender.begin(Kind::Command, &asked);
        Ok(is_begun.then(|| it.finish::<A>().ok()).flatten().flatten())
    }

    /// Sends a request to the council, and to each one that follows it until there is an answer. Also returns this client, unless it
    /// cannot go on.
    pub(super) fn ask<A: Application>(
        mut self,
        kind: Kind,
        asked: &[u8],
        within: Duration,
    ) -> (Option<Self>, Result<Answer<Vec<u8>>, Failure>) {
        self.sender.caller.within(within.into());
        if !self.sender.begin(kind, asked) {
            return (Some(self), Err(unanswered(NoAnswer::TooLong)));
        }
        let unknown = Failure::Unknown { within };
        loop {
            let next = match self.finish::<A>() {
                Ok(ended) => return (Some(self), ended.ok_or(unknown)),
                Err(next) => next,
            };
            if self.sender.follow(&next.council, self.identity.as_ref()).is_err() {
                return (None, Err(unknown));
            }
            self.hybrid = Some(*next);
        }
    }

    /// Waits until the request has ended. `Err` has the new configuration, if the members change first.
    fn finish<A: Application>(&mut self) -> Result<Ended, Box<Config>> {
        let Some(config) = &self.hybrid else { return Ok(self.sender.finish::<Hosted<A>>()) };
        loop {
            let looked = self.looking.take_if(|it| it.is_finished());
            if let Some(next) = looked.and_then(|it| it.join().ok()?) {
                return Err(Box::new(next));
            }
            if let Poll::Ready(ended) = self.sender.wait::<Rules<Hosted<A>>>(KnownMembers::PAUSE) {
                return Ok(ended);
            }
            if self.looking.is_none() {
                let known = KnownMembers::new(config.clone()).sharing(self.shared.clone());
                let asker = Asker::new(self.identity.clone()).patient(FETCH);
                let thread = thread::Builder::new().name("members".to_owned());
                // If the thread cannot be started, the next pause tries again.
                self.looking = thread.spawn(boxed(move || look::<A>(known, &asker))).ok();
            }
        }
    }
}

/// Asks each member once. Returns the new configuration if the members have changed.
fn look<A: Application>(mut known: KnownMembers, asker: &Asker) -> Option<Config> {
    let (group, before) = (GroupId::new(known.config().node.group.id), known.generation());
    while known.generation() == before {
        let ((address, number), began) = (known.question()?, Instant::now());
        let answer = asker.answer(&address, group, KnownMembers::ATTEMPT, number);
        known.hear::<Hosted<A>>(answer.ok().flatten(), began.elapsed());
    }
    Some(known.config().clone())
}
