//! The clients: some send normal commands to the leader, others critical ones to all members.

use super::group::HybridGroup;
use super::ledger::{CRITICAL, INFLATE};
use super::member::{Packet, Request};
use crate::swarm::oracle::Verdict;
use quorate::bounded::List;
use quorate::council::Work;
use quorate::group::{Decree, Input};
use quorate::id::{ClientId, Members, Slot};
use quorate::replica;
use std::rc::Rc;

/// After what time a client sends a normal command again, in microseconds.
const PATIENCE: u64 = 300_000;
/// A client of critical commands that keeps to no rule.
const FAULTY: ClientId = ClientId::new(9);

/// A client of normal commands. It has one request at a time.
#[derive(Debug)]
struct Caller {
    sequence: u64,
    command: u64,
    sent_at: u64,
    waits: bool,
    /// How many answers it has received.
    answers: u64,
}

/// A client of critical commands.
#[derive(Debug)]
struct CriticalCaller {
    sequence: u64,
    command: u64,
    /// The command before that one, if the request is a batch.
    earlier: Option<u64>,
    /// The members whose answer it has.
    answered: Members,
    waits: bool,
}

#[derive(Default, Debug)]
pub(super) struct Clients {
    normal: Vec<Caller>,
    critical: Vec<CriticalCaller>,
    /// How many commands were invented.
    count: u64,
    /// Added to the numbers of the sessions.
    offset: u64,
}

impl Clients {
    pub(super) fn add(&mut self, normal: usize, critical: usize) {
        let caller = || Caller { sequence: 0, command: 0, sent_at: 0, waits: false, answers: 0 };
        self.normal.extend((0..normal).map(|_| caller()));
        let caller = || CriticalCaller {
            sequence: 0,
            command: 0,
            earlier: None,
            answered: Members::NONE,
            waits: false,
        };
        self.critical.extend((0..critical).map(|_| caller()));
    }

    pub(super) fn session(&self, client: usize) -> ClientId {
        ClientId::new(100 + self.offset + client as u64)
    }

    fn key(client: usize) -> ClientId {
        ClientId::new(1 + client as u64)
    }

    /// The fewest answers that a normal client has received.
    pub(super) fn fewest_answers(&self) -> u64 {
        self.normal.iter().map(|it| it.answers).min().unwrap_or(0)
    }

    pub(super) fn waits_for_critical(&self) -> bool {
        self.critical.iter().any(|it| it.waits)
    }

    /// Whether this client waits for a critical command.
    pub(super) fn is_waiting(&self, client: usize) -> bool {
        self.critical.get(client).is_some_and(|it| it.waits)
    }

    /// Ends the normal clients.
    pub(super) fn stop(&mut self) {
        self.normal.clear();
    }

    /// Lets all normal clients begin new sessions, because a liar may have used theirs.
    pub(super) fn begin_anew(&mut self) {
        let count = self.normal.len();
        self.normal.clear();
        self.add(count, 0);
        self.offset += 1_000;
    }

    /// The command that was answered, if the client still waited for it.
    pub(super) fn answered(&mut self, client: usize, sequence: u64) -> Option<u64> {
        let caller = self.normal.get_mut(client)?;
        let is_meant = caller.waits && caller.sequence == sequence;
        is_meant.then(|| {
            caller.waits = false;
            caller.answers += 1;
            caller.command
        })
    }

    /// The critical command and the one before it in its batch, if now enough members have answered.
    pub(super) fn answered_critical(
        &mut self,
        client: ClientId,
        sequence: u64,
        by: Slot,
        needed: usize,
    ) -> Option<(u64, Option<u64>)> {
        let nth = usize::try_from(client.number()).ok()?.checked_sub(1)?;
        let caller = self.critical.get_mut(nth)?;
        if !caller.waits || caller.sequence != sequence {
            return None;
        }
        caller.answered = caller.answered.with(by);
        if caller.answered.len() < needed {
            return None;
        }
        caller.waits = false;
        Some((caller.command, caller.earlier))
    }
}

impl HybridGroup {
    /// Lets a client send its request again, or the next one.
    pub(super) fn call(&mut self, client: usize) -> Verdict {
        let (now, session) = (self.world.now, self.clients.session(client));
        let Some(caller) = self.clients.normal.get_mut(client) else { return Ok(()) };
        if caller.waits && now < caller.sent_at + PATIENCE {
            return Ok(());
        }
        if !caller.waits {
            self.clients.count += 1;
            (caller.sequence, caller.command) = (caller.sequence + 1, self.clients.count);
        }
        (caller.waits, caller.sent_at) = (true, now);
        let (sequence, command) = (caller.sequence, caller.command);
        let leaders = |it: &usize| {
            let process = self.all[*it].process.as_ref();
            process.is_some_and(|it| it.group.replica().raft().leads())
        };
        let leaders: Vec<_> = (0..self.all.len()).filter(leaders).collect();
        let nth = self.world.rng.below(leaders.len().max(1) as u64) as usize;
        let Some(at) = leaders.get(nth).copied() else { return Ok(()) };
        let open = replica::Request::Open { client: session };
        let request = replica::Request::Command { client: session, sequence, command };
        let requests = &[open, request];
        let input = Input::Replica(replica::Input::Submit { requests });
        self.step_group_for(at, input, Some((client, sequence))).map(drop)
    }

    /// Lets a client send its critical request to all members, again or for the first time.
    pub(super) fn call_critical(&mut self, client: usize) {
        let Some(caller) = self.clients.critical.get_mut(client) else { return };
        if !caller.waits {
            caller.sequence += 1;
            let is_batch = self.rules.number() >= 7 && caller.sequence % 3 == 0;
            caller.earlier = is_batch.then_some(CRITICAL + self.clients.count + 1);
            self.clients.count += 1 + u64::from(is_batch);
            caller.command = CRITICAL + self.clients.count;
            (caller.waits, caller.answered) = (true, Members::NONE);
        }
        self.oracle.is_sent(caller.command, self.world.now);
        let work = named(caller.earlier.map_or(Decree::Critical(caller.command), |earlier| {
            self.oracle.is_sent(earlier, self.world.now);
            let mut both = List::new();
            both.extend(&[earlier, caller.command]).expect("a batch has room for two");
            Decree::Batch(both)
        }));
        let request = Request { client: Clients::key(client), sequence: caller.sequence, work };
        self.send_to_members(request);
    }

    /// A faulty client sends a critical request to some members only, and another one under the same number to others.
    pub(super) fn call_faultily(&mut self) {
        self.clients.count += 2;
        let sequence = self.clients.count;
        for to in self.members.iter() {
            let command = CRITICAL + sequence - self.world.rng.below(2);
            if self.world.rng.below(2) == 0 {
                self.oracle.is_sent(command, self.world.now);
                let work = named(Decree::Critical(command));
                self.send(
                    to,
                    to,
                    Rc::new(Packet::Request(Request { client: FAULTY, sequence, work })),
                );
            }
        }
    }

    /// Sends a leader as many requests as it accepts, faster than they can be committed.
    pub(super) fn flood(&mut self) -> Verdict {
        for at in 0..self.all.len() {
            let leads = self.all[at].process.as_ref();
            if leads.is_none_or(|it| !it.group.replica().raft().leads()) {
                continue;
            }
            for nth in 0..48 {
                let client = ClientId::new(50_000 + self.world.rng.below(50));
                let requests = vec![replica::Request::Open { client }; 1 + nth % 3];
                let input = Input::Replica(replica::Input::Submit { requests: &requests });
                if self.step_group(at, input)?.is_err() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Sends the leaders the command that makes the state too large.
    pub(super) fn inflate(&mut self) -> Verdict {
        self.clients.count += 1;
        let (client, sequence) = (ClientId::new(60_000), self.clients.count);
        let command = replica::Request::Command { client, sequence, command: INFLATE };
        let requests = &[replica::Request::Open { client }, command];
        for at in 0..self.all.len() {
            self.step_group(at, Input::Replica(replica::Input::Submit { requests }))?.ok();
        }
        Ok(())
    }

    /// Lets a member that believes to lead begin a read, and all correct ones answer a signed read.
    pub(super) fn read(&mut self) -> Verdict {
        for at in 0..self.all.len() {
            let (slot, is_correct) = (self.all[at].slot, self.is_correct(at));
            if let Some(process) = self.all[at].process.as_mut().filter(|_| is_correct)
                && let Some(state) = process.certified.follow(&process.group)
            {
                self.oracle.signs(slot, process.group.opening().epoch, state)?;
            }
            let leads = self.all[at].process.as_ref();
            if leads.is_some_and(|it| it.group.replica().raft().leads()) {
                self.step_group(at, Input::Replica(replica::Input::Read))?.ok();
            }
        }
        Ok(())
    }
}

/// No two requests have the same command, so that serves as the name.
fn named(decree: Decree<u64>) -> Work<Decree<u64>> {
    let name = decree.critical_commands()[0];
    Work::Command(decree.named(name).expect("it has no name yet"))
}
