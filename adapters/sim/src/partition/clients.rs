//! The clients. Each stays at one member, which sends the requests on to the leader, or takes them without a quorum. Others keep
//! the leader busy.

use super::coverage::{Limit, Mark};
use super::group::DegradedGroup;
use super::oracle::{Oracle, Request, Taker};
use super::workload::{self, HIGHEST, HIGHEST_TAKEN};
use crate::swarm::oracle::Verdict;
use quorate::crdt::Actor;
use quorate::data::{Command, Data, Response};
use quorate::group::degraded::Happened;
use quorate::id::{ClientId, Index, Slot};
use quorate::replica::{self, Input};
use quorate::{Refused, StateMachine};

/// After what time a client sends a request again, in microseconds.
const PATIENCE: u64 = 300_000;
/// The client that asks only leaders, and waits for no answer.
const BUSY: ClientId = ClientId::new(100);

/// A client. It has one request at a time.
#[derive(Default, Debug)]
struct Client {
    home: usize,
    sequence: u64,
    waits_for: Option<Command>,
    sent_at: u64,
}

#[derive(Default, Debug)]
pub(super) struct Clients {
    all: Vec<Client>,
    /// The number of the last request of [`BUSY`].
    sequence: u64,
}

impl Clients {
    pub(super) fn add(&mut self, home: usize) {
        self.all.push(Client { home, ..Client::default() });
    }

    pub(super) fn are_waiting(&self) -> bool {
        self.all.iter().any(|it| it.waits_for.is_some())
    }
}

impl DegradedGroup {
    /// Lets a client send its request again, or the next one.
    pub(super) fn call(&mut self, nth: usize, has_new: bool) -> Verdict {
        let members = self.all.len() as u64;
        let client = &mut self.clients.all[nth];
        if client.waits_for.is_some() && self.world.now < client.sent_at + PATIENCE {
            return Ok(());
        }
        client.sent_at = self.world.now;
        if client.waits_for.is_some() && self.world.rng.below(8) == 0 {
            client.waits_for = None;
        }
        if client.waits_for.is_none() {
            if !has_new {
                return Ok(());
            }
            if self.world.rng.below(40) == 0 {
                client.home = self.world.rng.below(members) as usize;
            }
            client.waits_for = Some(workload::change(&mut self.world.rng, self.settings));
            client.sequence += 1;
        } else {
            self.oracle.marks.hit(Mark::Repeated);
        }
        self.send_request(nth)
    }

    fn send_request(&mut self, nth: usize) -> Verdict {
        let Client { home, sequence, waits_for: Some(ref command), .. } = self.clients.all[nth]
        else {
            return Ok(());
        };
        let Some(process) = &self.all[home].process else { return Ok(()) };
        let (client, command) = (ClientId::new(nth as u64 + 1), command.clone());
        let taker = Taker::Alone { at: home, boot: self.all[home].boot };
        let is_known = self.oracle.has_applied((client, sequence), taker);
        let leader = process.replica.raft().leader().map(|it| it.position());
        let leader = leader.filter(|it| self.world.splits.connects(*it, home));
        if let Some(at) = leader.filter(|_| !is_known) {
            let command = replica::Request::Command { client, sequence, command };
            let input = Input::Submit { requests: &[replica::Request::Open { client }, command] };
            return self.step_replica(at, input, Some((client, sequence))).map(drop);
        }
        let happened = Happened::Write { client, sequence, command: &command };
        match self.step_degraded(home, happened)? {
            result if is_known => {
                if leader.is_some() {
                    self.oracle.marks.reach(Limit::RepeatedWithQuorum);
                }
                Oracle::repeats(home, result)
            }
            Ok(()) => self.oracle.accepts(home, self.world.now, &command),
            Err(why) => {
                if why == Refused::Diverged {
                    self.oracle.marks.hit(Mark::Full);
                }
                Ok(())
            }
        }
    }

    /// Gives these commands to each member that believes that it leads. As a host does, it drops those that need newer rules.
    pub(super) fn submit(&mut self, commands: &[Command]) -> Verdict {
        for at in 0..self.all.len() {
            let leader = self.all[at].process.as_ref().filter(|it| it.replica.raft().leads());
            let Some(rules) = leader.and_then(|it| it.replica.state().rules_number()) else {
                continue;
            };
            let mut requests = vec![replica::Request::Open { client: BUSY }];
            for command in commands.iter().filter(|it| Data::rules_needed_by(it) <= rules).cloned()
            {
                self.clients.sequence += 1;
                let sequence = self.clients.sequence;
                requests.push(replica::Request::Command { client: BUSY, sequence, command });
            }
            self.step_replica(at, Input::Submit { requests: &requests }, None)?.ok();
        }
        Ok(())
    }

    /// The side with a quorum makes some changes.
    pub(super) fn keep_busy(&mut self) -> Verdict {
        let count = 1 + self.world.rng.below(4);
        let commands = (0..count).map(|_| workload::change(&mut self.world.rng, self.settings));
        let commands: Vec<_> = commands.collect();
        self.submit(&commands)
    }

    /// A client submits a merge command with the highest timestamp, in the name of this member, of a stranger or of the log.
    pub(super) fn forge(&mut self, at: usize) -> Verdict {
        let stranger = Actor::new(Slot::new(20), Index::ZERO);
        let (actor, stamp) = self.world.rng.pick([
            (self.all[at].actor(), HIGHEST),
            (Actor::LOG, HIGHEST),
            (stranger, HIGHEST),
            (stranger, HIGHEST_TAKEN),
        ]);
        let command = workload::forged_merge(self.settings, actor, stamp);
        self.oracle.marks.reach(Limit::Forged);
        self.submit(&[command])
    }

    /// Asks a member to apply a command alone that needs a quorum.
    pub(super) fn ask_for_too_much(&mut self, at: usize) -> Verdict {
        let command = &workload::forged_merge(self.settings, self.all[at].actor(), HIGHEST);
        let happened =
            Happened::Write { client: ClientId::new(99), sequence: self.world.now, command };
        let result = self.step_degraded(at, happened)?;
        if result == Err(Refused::NeedsQuorum) {
            self.oracle.marks.hit(Mark::Refused);
        }
        Oracle::refuses(at, result)
    }

    /// A client is sent an answer, which may be lost.
    pub(super) fn answer(&mut self, request: Request, by: Taker, response: Response) -> Verdict {
        self.world.log(|| format!("{by:?} answers {request:?}: {response:?}"));
        let mark = if by == Taker::Log { Mark::Answered } else { Mark::AnsweredAlone };
        self.oracle.marks.hit(mark);
        let client = &mut self.clients.all[request.0.number() as usize - 1];
        if client.sequence == request.1 && !self.world.network.loses(&mut self.world.rng) {
            client.waits_for = None;
        }
        self.oracle.answered(request, by, response)
    }
}
