//! The operator's side of [refounding one group](crate::group::cluster::refounding) of a cluster that tolerates only crashes.
//!
//! Each round begins with what the directory and the replicas say now. So the command may be interrupted and repeated at any moment.

use super::session::Failure;
use crate::group::cluster::map::membership::MOST;
use crate::group::cluster::refounding::protocol::{Attempt, Holder, Log, PUT, Said, Step, Survey};
use crate::storage::backup::Backup;
use crate::wire::diagnostics::PARTS;
use crate::wire::protocol::ReplyBody;
use quorate::codec::digest;
use quorate::id::{GroupId, Index, NodeId};
use quorate::quorum::Vote;
use std::time::Duration;

/// What the command needs of a runtime.
pub trait Exchange {
    /// Sends a request to the directory on this node, and waits for the reply: for the whole timeout if `is_patient`, or else briefly.
    ///
    /// # Errors
    /// [`Failure`], if there is none.
    fn ask(
        &mut self,
        address: &str,
        frame: Vec<u8>,
        is_patient: bool,
    ) -> Result<ReplyBody<(), ()>, Failure>;

    /// Waits a moment.
    ///
    /// # Errors
    /// The timeout, if it is over.
    fn pause(&mut self) -> Result<(), Duration>;

    /// Lets the timeout begin again, because a state has been transferred.
    fn extend(&mut self) {}
}

/// A group that has begun anew, has its replicas on the nodes that run, and takes commands.
#[derive(Debug)]
#[non_exhaustive]
pub struct Refounded {
    /// Its first entry. All new fencing tokens are above it.
    pub at: Index,
    /// Its first state. `None` if an earlier command has done the work.
    pub state: Option<Backup>,
    /// The state of the newest replica that ran, if a backup has taken its place.
    pub dropped: Option<Backup>,
}

/// Why a round has not ended the command.
enum Halt {
    Refused(String),
    /// The next round may do better. Otherwise the command fails so, or with an unknown outcome.
    NotYet(Option<Failure>),
}

/// Begins a group anew from a backup, or else from the newest replica that runs. The operator declares the nodes `stopped` to be so.
///
/// # Errors
/// [`Failure`]. After [`Failure::Unknown`], repeat the call.
pub fn refound(
    exchange: &mut dyn Exchange,
    (nodes, random): (&[String], u64),
    (group, backup): (GroupId, Option<&Backup>),
    stopped: &[NodeId],
) -> Result<Refounded, Failure> {
    if let Some(other) = backup.map(|it| it.group).filter(|it| *it != group.number()) {
        return Err(Failure::Refused(format!(
            "the backup is of group {other}; give one of group {group}"
        )));
    }
    let source = backup.map(|it| digest(&it.state));
    let mut it = Command {
        exchange,
        nodes,
        group,
        backup,
        source,
        stopped,
        number: random,
        offer: None,
        dropped: None,
    };
    loop {
        match it.round() {
            Ok(done) => return Ok(done),
            Err(Halt::Refused(why)) => return Err(Failure::Refused(why)),
            Err(Halt::NotYet(why)) => it.exchange.pause().map_err(|within| {
                why.filter(|_| it.offer.is_none()).unwrap_or(Failure::Unknown { within })
            })?,
        }
    }
}

/// The last state that this command has given to a founder.
struct Offer {
    state: Backup,
    /// The entry with which it would begin, once the founder has said that.
    at: Option<Index>,
    /// The epoch that it ends, and the replicas that ran in it.
    epoch: u64,
    survivors: Vec<Holder>,
}

struct Command<'a> {
    exchange: &'a mut dyn Exchange,
    nodes: &'a [String],
    group: GroupId,
    backup: Option<&'a Backup>,
    source: Option<u64>,
    stopped: &'a [NodeId],
    /// That of the last attempt.
    number: u64,
    offer: Option<Offer>,
    /// [`Refounded::dropped`], once the survivor has answered.
    dropped: Option<Option<Backup>>,
}

/// Whether these replicas alone can elect one of them. The placement cannot tell that while a group moves.
fn can_elect(all: &[(Holder, Log)]) -> bool {
    all.iter().any(|(_, candidate)| {
        let grants =
            |slot| Some(all.iter().any(|it| it.1.slot == slot && it.1.last <= candidate.last));
        candidate.configuration.is_coherent() && candidate.configuration.vote(grants) == Vote::Won
    })
}

/// Whether one of these replicas leads, and so many know that they are among so many voters.
fn is_whole(all: &[(Holder, Log)], wanted: usize) -> bool {
    let votes = |it: &Log| {
        let voters = it.configuration.voters();
        voters.contains(it.slot) && voters.len() >= wanted
    };
    all.iter().any(|it| it.1.leads) && all.iter().filter(|it| votes(&it.1)).count() >= wanted
}

impl Command<'_> {
    fn round(&mut self) -> Result<Refounded, Halt> {
        let ((leader, survey), group) = (self.survey()?, self.group);
        let (mut running, mut silent) = (Vec::new(), Vec::new());
        for holder in &survey.holders {
            match self.look(survey.cluster, holder) {
                Some((Some(epoch), log)) if epoch == survey.epoch => {
                    running.extend(log.map(|it| (holder.clone(), it)));
                }
                Some(_) => return Err(Halt::NotYet(None)),
                None => silent.push(holder),
            }
        }
        let origin = survey.origin.filter(|it| it.source == self.source).map(|it| it.at);
        let is_own = origin.is_some() && self.offer.as_ref().is_some_and(|it| it.at == origin);
        if is_own || can_elect(&running) {
            let at = origin.ok_or_else(|| Halt::Refused(format!(
                "group {group} has a quorum that runs, so it need not lose anything; for a lost node use `quorate group replace` or `quorate leave`"
            )))?;
            if !is_whole(&running, survey.wanted) || !self.are_fenced(&survey) {
                return Err(Halt::NotYet(None));
            }
            return Ok(Refounded {
                at,
                state: self.offer.take().filter(|_| is_own).map(|it| it.state),
                dropped: self.dropped.take().flatten().filter(|_| is_own),
            });
        }
        self.check_stopped(&running, &silent)?;
        let newest =
            running.iter().filter(|it| it.1.last.index > Index::ZERO).max_by_key(|it| it.1.last);
        let founder = newest.map(|it| &it.0.address).or_else(|| self.backup.and(Some(&leader)));
        let founder = founder.ok_or_else(|| Halt::Refused(format!(
            "no node that runs has a state of group {group}; use `quorate group restore` with a backup, which `quorate recover --into DIR` \
             can make of a stopped node's data"
        )))?;
        if self.backup.is_some() && newest.is_some() && self.dropped.is_none() {
            let attempt = self.next_attempt(&survey);
            self.dropped = Some(match self.transfer(founder, attempt, None) {
                // The backup may be needed because the node cannot read its replica.
                Err(Halt::Refused(_)) => None,
                other => Some(other?),
            });
        }
        let attempt = self.next_attempt(&survey);
        let state = self.transfer(founder, attempt, self.backup)?;
        let survivors = running.iter().map(|it| it.0.clone()).collect();
        if self.offer.replace(Offer { state, at: None, epoch: survey.epoch, survivors }).is_none() {
            self.exchange.extend();
        }
        let above = running.iter().map(|it| it.1.last.index).fold(survey.reached, Index::max);
        let stopped = silent.iter().map(|it| it.node).collect();
        let begin = Step::Begin { attempt, source: self.source, above, stopped };
        while let Said::Staged(at) = self.ask(founder, &begin)? {
            self.offer.iter_mut().for_each(|it| it.at = Some(at));
            self.exchange.pause().map_err(|_| Halt::NotYet(None))?;
        }
        Err(Halt::NotYet(None))
    }

    const fn next_attempt(&mut self, survey: &Survey) -> Attempt {
        self.number = self.number.wrapping_add(1);
        Attempt { number: self.number, epoch: survey.epoch }
    }

    /// Exactly the replicas that do not answer must be declared stopped, and the cluster must not hear them either.
    fn check_stopped(&self, running: &[(Holder, Log)], silent: &[&Holder]) -> Result<(), Halt> {
        let (group, is_declared) = (self.group, |it: &Holder| self.stopped.contains(&it.node));
        if let Some((Holder { node, .. }, _)) = running.iter().find(|it| is_declared(&it.0)) {
            return Err(Halt::Refused(format!(
                "node {node} still runs; stop it, or take it out of --stopped"
            )));
        }
        if let Some(Holder { node, address, .. }) = silent.iter().find(|it| it.runs) {
            return Err(Halt::NotYet(Some(Failure::Refused(format!(
                "node {node} still runs, but does not answer at {address}; run this command where it reaches all nodes"
            )))));
        }
        if silent.iter().all(|it| is_declared(it)) {
            return Ok(());
        }
        let all = Vec::from_iter(silent.iter().map(|it| it.node.to_string())).join(",");
        Err(Halt::Refused(format!(
            "group {group} has replicas that do not answer, and that may still grant leases; if their nodes can return, start them, and nothing is \
             lost. Otherwise make sure that their disks never start again, and give --stopped {all}"
        )))
    }

    /// Whether each former replica that ran has a map without it, or its node has left the cluster and ended.
    fn are_fenced(&mut self, survey: &Survey) -> bool {
        let (former, all) = self.offer.as_ref().map(|it| (it.epoch, it.survivors.clone())).unzip();
        all.iter().flatten().all(|it| match self.look(survey.cluster, it) {
            Some((epoch, _)) => epoch > former,
            None => !survey.nodes.contains(&it.node),
        })
    }

    /// Gives the founder the backup, or lets it make one of its replica. Returns that.
    fn transfer(
        &mut self,
        founder: &str,
        attempt: Attempt,
        backup: Option<&Backup>,
    ) -> Result<Backup, Halt> {
        let mut file = Vec::new();
        let mut send = |step| match self.ask(founder, &step)? {
            Said::Part(bytes) => Ok(bytes),
            _ => Err(Halt::NotYet(None)),
        };
        if let Some(backup) = backup {
            for (nth, part) in backup.to_bytes().chunks(PUT).enumerate() {
                send(Step::Put(attempt, nth * PUT, part.to_vec()))?;
            }
            return Ok(backup.clone());
        }
        for _ in 0..PARTS {
            match send(Step::Get(attempt, file.len()))? {
                part if part.is_empty() => break,
                part => file.extend(part),
            }
        }
        Backup::from_bytes(&file).map_err(|_| Halt::NotYet(None))
    }

    /// The address of the directory's leader, and what it says.
    fn survey(&mut self) -> Result<(String, Survey), Halt> {
        let (mut left, mut asked) = (Vec::from_iter(self.nodes.iter().rev().cloned()), Vec::new());
        let (mut failure, mut is_reached) = (None, false);
        while let Some(address) = left.pop().filter(|_| asked.len() < self.nodes.len() + MOST) {
            match self.ask(&address, &Step::Survey) {
                Ok(Said::Survey(survey)) => return Ok((address, survey)),
                Ok(Said::Elsewhere(others)) => {
                    left.extend(others.into_iter().take(MOST));
                    is_reached = true;
                }
                Err(Halt::NotYet(why)) => failure = failure.or(why),
                other => drop(other?),
            }
            asked.push(address);
            left.retain(|it| !asked.contains(it));
        }
        let why = "the directory has no leader; start more nodes or, if most are lost, begin a new cluster with `quorate recover`";
        Err(Halt::NotYet(
            failure.filter(|_| !is_reached).or_else(|| Some(Failure::Refused(why.to_owned()))),
        ))
    }

    /// The epoch that a node knows, and its replica. `None` if it does not answer.
    fn look(&mut self, cluster: u64, holder: &Holder) -> Option<(Option<u64>, Option<Log>)> {
        match self.ask(&holder.address, &Step::Look) {
            Ok(Said::Replica { of, epoch, log }) if of == (cluster, holder.node) => {
                Some((epoch, log))
            }
            _ => None,
        }
    }

    fn ask(&mut self, address: &str, step: &Step) -> Result<Said, Halt> {
        let frame = step.frame(self.group).map_err(|it| Halt::Refused(it.to_string()))?;
        let reply = self.exchange.ask(address, frame, !matches!(step, Step::Survey | Step::Look));
        let said = match reply.map_err(|it| Halt::NotYet(Some(it)))? {
            ReplyBody::Busy(text) => Said::read(&text),
            _ => None,
        };
        let unknown = || {
            Halt::NotYet(Some(Failure::Refused(format!(
                "{address} does not know this request; upgrade it or, where nodes may lie, give --config and --key"
            ))))
        };
        said.ok_or_else(unknown)?.map_err(Halt::Refused)
    }
}
