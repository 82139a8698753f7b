//! What the shipped clients ask. The user at the place of each host stays on the side of one member, and accepts an answer without a
//! quorum. The further users keep the leaders busy.

use super::coverage::{Limit, Mark};
use super::oracle::{Oracle, Request};
use super::site::{Mode, Site};
use super::traced::{Numbered, bytes_of};
use super::workload::{self, HIGHEST, HIGHEST_TAKEN};
use crate::swarm::oracle::{Verdict, Violation};
use quorate::__private::sandbox::{Route, User};
use quorate::StateMachine;
use quorate::crdt::Actor;
use quorate::data::{Command, Data};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::{Index, Slot};
use quorate::member::client::{self, Outcome, Refusal};
use quorate::member::{Client, Node};
use quorate::time::Span;

/// After how many microseconds a user may drop a client that has no answer.
const PATIENCE: u64 = 300_000;
/// After how many microseconds a client gives up.
const TIMEOUT: u64 = 3_000_000;
/// The oracle reads the disk after one of so many answers without a quorum. That takes as long as a start.
const SAMPLE: u64 = 32;
/// How many users keep the leaders busy.
const BUSY: usize = 5;

/// An actor that is no member.
fn stranger() -> Actor {
    Actor::new(Slot::new(20), Index::ZERO)
}

/// A request that has not ended.
#[derive(Debug)]
struct Open {
    request: Request,
    /// The encoding of its command.
    bytes: Vec<u8>,
    needs_quorum: bool,
    asked_at: u64,
}

#[derive(Default, Debug)]
struct Caller {
    /// The host that its client asks first.
    home: usize,
    open: Option<Open>,
}

#[derive(Default, Debug)]
pub(super) struct Users {
    all: Vec<Caller>,
    /// The last request of any of them.
    last: Request,
}

impl Users {
    pub(super) const fn next_request(&mut self) -> Request {
        self.last += 1;
        self.last
    }

    pub(super) fn waits(&self, user: usize) -> bool {
        self.all[user].open.is_some()
    }

    pub(super) fn are_waiting(&self) -> bool {
        self.all.iter().any(|it| it.open.is_some())
    }

    /// The open request of this user, if this datagram has its command.
    pub(super) fn request_in(&self, user: usize, datagram: &[u8]) -> Option<Request> {
        let open = self.all[user].open.as_ref()?;
        datagram.ends_with(&open.bytes).then_some(open.request)
    }
}

impl Site {
    pub(super) fn add_users(&mut self) {
        let members = self.seats.len();
        let homes = (0..members + BUSY).map(|user| user % members);
        self.users.all = homes.clone().map(|home| Caller { home, open: None }).collect();
        self.sandbox.users = homes.map(|home| self.new_user(home)).collect();
    }

    /// A new client that knows only the node of this host, until that names a leader.
    fn new_user(&mut self, home: usize) -> User<Mode> {
        let node = self.sandbox.node_at(home);
        let config = self.sandbox.config.clone().with_contacts([Node::new(node)]);
        let client = Client::new(&config, self.sandbox.rng.draw()).expect("a valid configuration");
        User { heard: node, ..User::new(client.with_timeout(Span::micros(TIMEOUT))) }
    }

    /// A user drops its client with the open request, and starts another one at this host.
    fn move_user(&mut self, user: usize, home: usize) {
        self.sandbox.users[user] = self.new_user(home);
        self.users.all[user] = Caller { home, open: None };
        self.cut_users_off();
    }

    /// Lets each user reach only the hosts on the side of its home.
    pub(super) fn cut_users_off(&mut self) {
        let hosts = &self.sandbox.hosts;
        self.sandbox.cuts.retain(|it| matches!(it, Route::Frame(..)));
        for (user, caller) in self.users.all.iter().enumerate() {
            for at in (0..hosts.len()).filter(|at| hosts[*at].sides != hosts[caller.home].sides) {
                self.sandbox.cuts.extend([Route::Request(user, at), Route::Answer(at, user)]);
            }
        }
    }

    /// Whether a user's client has last heard the node of this host.
    fn is_at(&self, user: usize, at: usize) -> bool {
        self.sandbox.users[user].heard == self.sandbox.node_at(at)
    }

    fn is_impatient(&self, user: usize) -> bool {
        self.users.all[user].open.as_ref().is_some_and(|it| self.now() >= it.asked_at + PATIENCE)
    }

    fn ask(
        &mut self,
        user: usize,
        kind: fn(Numbered) -> client::Request<Numbered>,
        command: Command,
    ) -> Verdict {
        let request = self.users.next_request();
        let needs_quorum = !Data::may_diverge(&command);
        let command = Numbered { request: Some(request), command };
        let open = Open { request, bytes: bytes_of(&command), needs_quorum, asked_at: self.now() };
        self.users.all[user].open = Some(open);
        let asked = kind(command);
        self.log(|| format!("c{user} asks {asked:?}"));
        self.sandbox.step_user(user, client::Input::Ask(&asked)).map_err(|why| Violation {
            oracle: "P7",
            what: format!("c{user} refuses {asked:?}: {why}"),
        })
    }

    /// Lets a user ask for a command that a member may apply without a quorum, unless the user goes on waiting.
    fn ask_anyway(&mut self, user: usize, command: Command) -> Verdict {
        let home = self.users.all[user].home;
        // A client that has followed a leader would need seconds to return to a member without a quorum.
        let has_strayed = self.seats[home].last.is_degraded && !self.is_at(user, home);
        if self.users.waits(user) {
            if !(self.is_impatient(user) && (has_strayed || self.rng.below(4) == 0)) {
                return Ok(());
            }
            self.move_user(user, home);
        } else if self.rng.below(40) == 0 {
            let any = self.rng.below(self.seats.len() as u64) as usize;
            self.move_user(user, any);
        } else if has_strayed {
            self.move_user(user, home);
        }
        self.ask(user, client::Request::Anyway, command)
    }

    /// Lets a user ask for any change.
    pub(super) fn call(&mut self, user: usize) -> Verdict {
        let command = workload::change(&mut self.rng, self.settings);
        self.ask_anyway(user, command)
    }

    /// Lets a user ask for a command that needs a quorum, as if it did not.
    pub(super) fn ask_for_too_much(&mut self, user: usize) -> Verdict {
        self.ask_anyway(
            user,
            workload::forged_merge(self.settings, stranger(), Stamp::at_millis(1)),
        )
    }

    /// Sends a command to each member that believes that it leads, as far as users are free. As a server does, it drops a command that
    /// needs newer rules.
    pub(super) fn submit(&mut self, command: &Command) -> Verdict {
        for at in self.leaders().collect::<Vec<_>>() {
            let rules = self.member(at).and_then(|it| it.state().data.rules_number());
            let mut busy = self.seats.len()..self.users.all.len();
            let free = busy.clone().find(|it| !self.users.waits(*it) && self.is_at(*it, at));
            let user =
                free.or_else(|| busy.find(|it| !self.users.waits(*it) || self.is_impatient(*it)));
            let Some(user) = user.filter(|_| Some(Data::rules_needed_by(command)) <= rules) else {
                continue;
            };
            if free.is_none() || self.users.all[user].home != at {
                self.move_user(user, at);
            }
            self.ask(user, client::Request::Normal, command.clone())?;
        }
        Ok(())
    }

    /// The side with a quorum makes some changes.
    pub(super) fn keep_busy(&mut self) -> Verdict {
        for _ in 0..=self.rng.below(4) {
            let command = workload::change(&mut self.rng, self.settings);
            self.submit(&command)?;
        }
        Ok(())
    }

    /// A client submits a merge command with the highest timestamp, in the name of this member, of a stranger or of the log.
    pub(super) fn forge(&mut self, at: usize) -> Verdict {
        let (actor, stamp) = self.rng.pick([
            (self.seats[at].last.actor.unwrap_or_else(stranger), HIGHEST),
            (Actor::LOG, HIGHEST),
            (stranger(), HIGHEST),
            (stranger(), HIGHEST_TAKEN),
        ]);
        self.oracle.marks.reach(Limit::Forged);
        self.submit(&workload::forged_merge(self.settings, actor, stamp))
    }

    /// Checks the outcome of a user's request, if that has just ended.
    pub(super) fn check_outcome(&mut self, user: usize) -> Verdict {
        let Some(outcome) = self.sandbox.users[user].outcome.take() else { return Ok(()) };
        let Some(open) = self.users.all[user].open.take() else {
            let what = format!("c{user} reports {outcome:?} without a request");
            return Err(Violation { oracle: "P1", what });
        };
        self.log(|| format!("c{user} ends request {}: {outcome:?}", open.request));
        match outcome {
            Outcome::Done(_) => self.oracle.marks.hit(Mark::Answered),
            Outcome::Unmerged(_) => self.oracle.marks.hit(Mark::AnsweredAlone),
            Outcome::Refused(Refusal::NoQuorum) => {
                self.oracle.marks.hit(if open.needs_quorum { Mark::Refused } else { Mark::Full });
            }
            _ => {}
        }
        let taker = self.oracle.taker_of(open.request);
        let mut running = (0..self.seats.len()).filter(|at| self.member(*at).is_some());
        let holder = running.find(|at| taker == Some(self.alone(*at)));
        if let Some(at) = holder.filter(|_| self.now() < open.asked_at + TIMEOUT) {
            Oracle::remembers(at, outcome)?;
            if open.request.is_multiple_of(SAMPLE) {
                self.oracle.has_stored(open.request, self.stored(at)?.as_ref())?;
            }
        }
        self.oracle.ended(open.request, outcome)
    }
}
