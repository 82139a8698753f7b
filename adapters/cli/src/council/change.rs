//! `quorate council members`: the operator names the members of a group with Raft and PBFT.
//!
//! From rules 4 on, each step is a [`MemberChange`], which lists the nodes in the group's state unless all files have them. Below, one
//! decree names the slots, and each node finds the others in its own file.

use super::asking::{client_of, connect, failed};
use super::members::{ONE, PAUSE, ask_all, ask_round, load, present};
use crate::output::{Waiting, show};
use crate::threads::{at_once, boxed};
use crate::verdict::{Failure, Verdict};
use quorate::group::{Answer, Decree, OPERATOR};
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::lease::{Custody, custody};
use quorate::quorum;
use quorate_host::__private::{self as host, Prospect, WAITING, check};
use quorate_host::client::members::{KnownMembers, MemberChange, NewMember, Step};
use quorate_host::config::hybrid::Config;
use quorate_host::group::council::{Answered, Asked, Permit};
use quorate_host::group::hybrid::{Decided, Present, Rules};
use quorate_host::wire::diagnostics::{FIGURES, GENERATION};
use quorate_std::ask::Asker;
use std::collections::BTreeSet;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// How long a change of the members waits for nodes that are starting.
const STARTING: Duration = Duration::from_secs(10);
/// How long a step waits for the council's answer. That council may have ended, and the step may be sent again.
const ATTEMPT: Duration = Duration::from_secs(5);
/// The rules with which a group lists its nodes.
const LISTING: u8 = 4;

/// What becomes of a pending node.
pub(crate) const PENDING: &str = "it becomes a member once it runs with --join and with the listed key, and the members reach it; \
    `quorate node remove` takes it off the list";
const NO_OPERATOR: &str = "only the operator may change the members; give --key the operator's private key, whose public key \
    must be `operator` in [consensus_group]";
const TOO_MANY_NEW: &str = "these members cannot take over: there must be at least four, and a quorum of them must be members already; \
    add or replace one node at a time";

/// What the operator has asked for.
#[derive(Clone, Copy)]
pub(crate) enum Goal<'a> {
    /// These members, and no other node is pending.
    Members(&'a [u64]),
    /// The present members without one node, and with another.
    Exchange { old: Option<u64>, new: Option<u64> },
}

/// Changes the members, and waits until the new ones take part. A node that is only added, and does not run, may stay pending.
pub(crate) fn run(
    (goal, force): (Goal<'_>, bool),
    path: &Path,
    asker: &Asker,
    key: &Path,
    timeout: Duration,
) -> Verdict {
    let (file, began) = (load(path, "members")?, Instant::now());
    let _waiting = Waiting::show("waiting until the new members take part");
    let present = present(&file, asker, timeout);
    let members = present.as_ref().map(members_of).unwrap_or_default();
    let mut ids = match goal {
        Goal::Members(ids) => ids.to_vec(),
        Goal::Exchange { old, new } => {
            let others = members.iter().copied().filter(|it| ![old, new].contains(&Some(*it)));
            others.chain(new).collect()
        }
    };
    ids.dedup();
    let (wanted, listed) = (BTreeSet::from_iter(ids.iter().copied()), file.node.member_ids());
    if let Some(id) = wanted.difference(&members).find(|it| !listed.contains(it)) {
        let advice = "give the file of the new node";
        return Err(Failure::Usage(format!("{} lists no member {id}; {advice}", path.display())));
    }
    let present = present?;
    let (file, present) = (&file, &present);
    let change = Change { goal, file, present, members, wanted, force, asker, key, began, timeout };
    let pending = change.make()?;
    ids.retain(|it| !pending.contains(it));
    show(&format!("the members are {}", names(&ids)))?;
    pending.iter().try_for_each(|it| show(&format!("node {it} is pending: {PENDING}")))
}

fn names<'a>(ids: impl IntoIterator<Item = &'a u64>) -> String {
    Vec::from_iter(ids.into_iter().map(u64::to_string)).join(", ")
}

fn members_of(config: &Config) -> BTreeSet<u64> {
    let ids = host::ids(config);
    config.council.members.iter().filter_map(|it| ids.get(usize::from(it.slot)).copied()).collect()
}

/// The places of some nodes among all.
fn places(all: impl IntoIterator<Item = u64>, is_meant: impl Fn(&u64) -> bool) -> Members {
    (0..=u8::MAX).zip(all).filter(|it| is_meant(&it.1)).map(|it| Slot::new(it.0)).collect()
}

/// One run of the command.
struct Change<'a> {
    goal: Goal<'a>,
    file: &'a Config,
    /// The configuration and the members before the change.
    present: &'a Config,
    members: BTreeSet<u64>,
    wanted: BTreeSet<u64>,
    force: bool,
    asker: &'a Asker,
    key: &'a Path,
    began: Instant,
    timeout: Duration,
}

/// What the nodes have said before the change.
struct Survey {
    /// The nodes that count for a quorum.
    running: BTreeSet<u64>,
    /// Whether the change goes by the files. `None` if too few members have answered.
    is_by_files: Option<bool>,
    /// Whether a new node counts only once it runs.
    keeps_pending: bool,
}

/// What a member has said.
struct Said {
    /// Whether the group can list its nodes.
    can_list: bool,
    /// Whether its file lacks a new node, so that it could not follow a change by the files.
    lacks: bool,
    keeps_pending: bool,
}

impl Change<'_> {
    /// Returns the nodes that it has left pending.
    fn make(&self) -> Result<Vec<u64>, Failure> {
        let (council, identity) = (&self.present.council, self.asker.identity());
        let (_, client) = client_of(council, self.key)?;
        Permit::check_commands(identity, council.group, client).map_err(Failure::Refused)?;
        if client != OPERATOR {
            return Err(Failure::Refused(NO_OPERATOR.to_owned()));
        }
        if !(4..=Members::MOST).contains(&self.wanted.len()) {
            let line = "these members cannot take over: there must be at least four, and at most";
            return Err(Failure::Refused(format!("{line} {}", Members::MOST)));
        }
        self.check_key()?;
        let survey = self.await_quorum()?;
        if survey.is_by_files == Some(true) {
            let unknown = self.stranger().filter(|it| !self.file.node.member_ids().contains(it));
            if let Some(id) = unknown {
                return Err(Failure::Refused(format!(
                    "node {id} is no member; `members` lists them"
                )));
            }
            return self.by_files().map(|()| Vec::new());
        }
        // Until the first change the files say who the members are. After it, only the proof has all seats.
        let is_first = self.present.council.group == self.file.council.group;
        let mut known = KnownMembers::new(if is_first { self.present } else { self.file }.clone());
        let steps = self.steps(&survey)?;
        self.check_predecessor(&mut known)?;
        for node in self.unwanted(&mut known) {
            self.take_step((node, MemberChange::remove(NodeId::new(node))), &mut known)?;
        }
        let mut pending = Vec::new();
        for step in steps {
            pending.extend(self.take_step(step, &mut known)?);
        }
        Ok(pending)
    }

    /// A node that is to be added, and is a member already, must have the member's key.
    fn check_key(&self) -> Result<(), Failure> {
        let Goal::Exchange { new, .. } = self.goal else { return Ok(()) };
        let Some(new) = new.filter(|it| self.members.contains(it)) else { return Ok(()) };
        let members = Vec::from_iter(self.members.iter().copied());
        let answers = at_once(members.len(), |at| self.ask(members[at], GENERATION).flatten());
        let answers = answers.iter().flatten().flatten();
        let against = answers.filter(|it| host::has_other_key(it, self.file, new)).count();
        if against > quorum::liars(members.len()) {
            return Err(Failure::Refused(format!(
                "node {new} is a member with another key; give the node a new id, and run `quorate node replace {new}` with that id"
            )));
        }
        Ok(())
    }

    /// The node that is to leave, if it is no member. It must be pending, or have been a member.
    fn stranger(&self) -> Option<u64> {
        let Goal::Exchange { old, .. } = self.goal else { return None };
        old.filter(|it| !self.members.contains(it))
    }

    /// A pending node may be the successor of a member, which would stay if that node were replaced.
    fn check_predecessor(&self, known: &mut KnownMembers) -> Result<(), Failure> {
        let (Goal::Exchange { new: Some(new), .. }, Some(old)) = (self.goal, self.stranger())
        else {
            return Ok(());
        };
        ask_round(known, self.asker, &|_| false);
        if host::pending(known).contains(&NodeId::new(old)) {
            return Err(Failure::Refused(format!(
                "node {old} is pending, and no member; if it was to replace a member, run `quorate node replace` with that member and \
                 node {new}; otherwise remove node {old}, and add node {new}"
            )));
        }
        Ok(())
    }

    /// The nodes that are no members, and must not become any.
    fn unwanted(&self, known: &mut KnownMembers) -> Vec<u64> {
        if let Goal::Exchange { .. } = self.goal {
            return Vec::from_iter(self.stranger());
        }
        ask_round(known, self.asker, &|_| false);
        let pending = host::pending(known).into_iter().map(NodeId::number);
        pending.filter(|it| !self.wanted.contains(it)).collect()
    }

    const fn group(&self) -> GroupId {
        GroupId::new(self.file.node.group.id)
    }

    fn ask(&self, node: u64, number: u64) -> Option<Option<String>> {
        let mut nodes = self.present.node.members.iter().chain(&self.file.node.members);
        let node = nodes.find(|it| it.id == node && !it.address.is_empty())?;
        self.asker.answer(&node.address, self.group(), ONE, number).ok()
    }

    fn ask_member(&self, node: u64) -> Option<Said> {
        let answer = self.ask(node, GENERATION)?.filter(|it| Present::read(it).is_some())?;
        let figures = self.ask(node, FIGURES)?.unwrap_or_default();
        let rules = figures.lines().find_map(|it| it.strip_prefix("rules ")?.parse().ok());
        let lacks = self.wanted.difference(&self.members).any(|it| host::file_lacks(&answer, *it));
        let keeps_pending = host::pending_in(&answer).is_some();
        Some(Said { can_list: keeps_pending || rules >= Some(LISTING), lacks, keeps_pending })
    }

    /// Asks all nodes that the change concerns. It believes what more members say than may lie.
    fn survey(&self) -> Survey {
        let members = Vec::from_iter(self.members.iter().copied());
        let said = at_once(members.len(), |at| self.ask_member(members[at]));
        let said = Vec::from_iter(members.iter().zip(said).filter_map(|it| Some((*it.0, it.1??))));
        let is_believed = |claim: fn(&Said) -> bool| {
            said.iter().filter(|it| claim(&it.1)).count() > quorum::liars(members.len())
        };
        let is_by_files = if is_believed(|it| it.can_list) || is_believed(|it| it.lacks) {
            Some(false)
        } else {
            is_believed(|it| !it.can_list && !it.lacks).then_some(true)
        };
        // A change by the files does not check that a new node would believe it.
        let new = self.wanted.difference(&self.members).copied();
        let keeps_pending = is_believed(|it| it.keeps_pending);
        let waits = |it: &u64| {
            keeps_pending
                || (is_by_files != Some(true) && self.ask(*it, WAITING).flatten().is_some())
        };
        Survey {
            running: said.iter().map(|it| it.0).chain(new.filter(waits)).collect(),
            is_by_files,
            keeps_pending,
        }
    }

    /// Waits until a quorum of the wanted members answers. So a change that must be refused takes no step.
    fn await_quorum(&self) -> Result<Survey, Failure> {
        let next = Members::first(self.wanted.len());
        loop {
            let survey = self.survey();
            let is_late = self.began.elapsed() >= self.timeout.min(STARTING);
            let running = places(self.wanted.iter().copied(), |it| survey.running.contains(it));
            let checked = check([(self.group(), Prospect::among_liars(next, running))]);
            match checked.err().filter(|_| !self.force) {
                None if is_late || survey.is_by_files.is_some() => return Ok(survey),
                Some(why) if is_late => {
                    return Err(Failure::Refused(format!(
                        "{why}, because the nodes {} take no part; start them or leave them out, and add one node at a time; \
                         --force overrides this",
                        names(self.wanted.difference(&survey.running))
                    )));
                }
                _ => thread::sleep(PAUSE),
            }
        }
    }

    /// The additions, and then the removals, each with its node. Members that do not answer leave first, each with an addition if there is
    /// one. Where new nodes are pending, the others do so too.
    fn steps(&self, survey: &Survey) -> Result<Vec<(u64, MemberChange)>, Failure> {
        let (up, lost): (Vec<u64>, Vec<u64>) =
            self.members.difference(&self.wanted).partition(|it| survey.running.contains(*it));
        let mut up = up.into_iter();
        let mut lost = lost.into_iter();
        let removal = |id| (id, MemberChange::remove(NodeId::new(id)));
        let (mut steps, mut size) = (Vec::new(), self.members.len());
        for id in self.wanted.difference(&self.members) {
            if size >= Members::MOST {
                steps.extend(lost.next().or_else(|| up.next()).map(removal));
                size -= 1;
            }
            let leaver = lost.next().or_else(|| survey.keeps_pending.then(|| up.next())?);
            size += usize::from(leaver.is_none());
            let addition = MemberChange::add(self.new_member(*id)?);
            steps.push((*id, host::replacing(addition, leaver.map(NodeId::new))));
        }
        steps.extend(lost.chain(up).map(removal));
        Ok(steps)
    }

    fn new_member(&self, id: u64) -> Result<NewMember, Failure> {
        let Config { node, council, .. } = self.file;
        let find = || {
            let slot = node.member_ids().iter().position(|it| *it == id)?;
            let table = council.members.iter().find(|it| usize::from(it.slot) == slot)?;
            let address = &node.members.iter().find(|it| it.id == id)?.address;
            Some(NewMember::hybrid(
                NodeId::new(id),
                address,
                &table.address,
                table.key.parse().ok()?,
            ))
        };
        find().ok_or_else(|| {
            Failure::Usage(format!("node {id} has `removed = true`; give a new node a new id"))
        })
    }

    /// Returns the node, if it stays pending.
    fn take_step(
        &self,
        (node, step): (u64, MemberChange),
        known: &mut KnownMembers,
    ) -> Result<Option<u64>, Failure> {
        let mut step = host::using_files(host::forced(step, self.force));
        loop {
            ask_round(known, self.asker, &|_| false);
            let next = step.next(known)?;
            let left = self.timeout.saturating_sub(self.began.elapsed());
            match next {
                Step::Done => return Ok(host::is_pending(&step).then_some(node)),
                _ if left.is_zero() && host::may_stay_pending(&step) => return Ok(Some(node)),
                _ if left.is_zero() && host::is_pending(&step) => {
                    let line =
                        format!("the members are unchanged, and node {node} is pending: {PENDING}");
                    return Err(Failure::NoAnswer(line));
                }
                _ if left.is_zero() => return Err(step.too_late(known, self.timeout).into()),
                Step::Wait => {}
                Step::Ask(address, number) => {
                    let answer = self.asker.answer(&address, self.group(), ONE, number);
                    step.hear_figures(answer.ok().flatten().as_deref());
                }
                Step::Send(bytes) => {
                    let asked = host::asked_in(&bytes).ok_or_else(of_another_kind)?;
                    match self.send(known.config(), &asked, left.min(ATTEMPT)) {
                        Ok(answer) => host::hear(&mut step, known.generation(), answer)?,
                        Err(Failure::NoAnswer(_)) => {}
                        Err(failure) => return Err(failure),
                    }
                }
            }
            thread::sleep(PAUSE);
        }
    }

    fn send(
        &self,
        config: &Config,
        asked: &Asked<Decree<custody::Command>, ()>,
        within: Duration,
    ) -> Result<Answer, Failure> {
        let mut client = connect(&config.council, self.asker.identity(), self.key, within)?;
        let answer = client.ask::<Rules<Custody>>(asked).map_err(|it| failed(&client, &it));
        // To close the client takes seconds if a member is silent.
        drop(thread::Builder::new().spawn(boxed(move || drop(client))));
        match answer?.1 {
            Answered::Done(Decided::Said(Answer::TooManyNew)) => {
                Err(Failure::Refused(TOO_MANY_NEW.to_owned()))
            }
            Answered::Done(Decided::Said(Answer::NotAllowed)) => {
                Err(Failure::Refused(NO_OPERATOR.to_owned()))
            }
            Answered::Done(Decided::Said(answer)) => Ok(answer),
            _ => Err(of_another_kind()),
        }
    }

    /// Names the slots of the wanted members in one decree.
    fn by_files(&self) -> Verdict {
        let members = places(host::ids(self.present), |it| self.wanted.contains(it));
        let asked = Asked::Command(Decree::Change { members });
        if members.len() != self.wanted.len()
            || self.send(self.present, &asked, self.timeout)? != Answer::Noted
        {
            return Err(of_another_kind());
        }
        while !ask_all(self.file, self.asker).is_ok_and(|it| members_of(&it) == self.wanted) {
            if self.began.elapsed() >= self.timeout {
                let line =
                    "the group has taken the request, but the new members do not take part yet";
                return Err(Failure::NoAnswer(line.to_owned()));
            }
            thread::sleep(PAUSE);
        }
        Ok(())
    }
}

fn of_another_kind() -> Failure {
    Failure::Refused("the answer is of another kind".to_owned())
}
