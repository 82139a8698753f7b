//! The operator's commands that add and remove nodes. The shipped clients decide each step; this file only waits and moves bytes.

use crate::nodes::Kind;
use crate::nodes::console::Ended;
use crate::nodes::coverage::ServerMark;
use crate::nodes::deployment::{Deployment, self_name};
use crate::nodes::files::{File, GROUP};
use crate::nodes::node::{Damage, Node};
use crate::nodes::platform::keys_of;
use crate::nodes::signers::{CLIENT_KEYS, Purpose, SIGNED};
use crate::nodes::state::{Request, State};
use crate::swarm::oracle::{Verdict, Violation, ensure};
use quorate::client::broadcast;
use quorate::group::OPERATOR;
use quorate::id::{GroupId, NodeId};
use quorate_host::client::members::{KnownMembers, MemberChange, NewMember, Step};
use quorate_host::client::session::Failure;
use quorate_host::config::hybrid_cluster;
use quorate_host::service::rules::Policy;
use quorate_host::wire::diagnostics::FIGURES;
use quorate_host::wire::protocol::{Ask, ReplyBody};
use std::time::Duration;

/// How often a command looks at its answers, in microseconds.
const POLL: u64 = 20_000;
/// Added to the id of a node, it gives the number of a key that no node has.
const WRONG_KEYS: u64 = CLIENT_KEYS / 2;

impl Deployment {
    /// A machine with a new address and an empty data folder.
    pub(super) fn new_node(&mut self, id: u64, file: &File) -> Node {
        let mut node = Node::new(0, id, self.new_address(), file.clone());
        node.clocks.ahead = self.forward;
        node
    }

    /// Sets up and starts a node that is no member yet, and that may lie. Returns its place.
    pub(super) fn provide_node(&mut self) -> Result<usize, Violation> {
        self.provide(true)
    }

    /// The same for an episode whose crashes are as many as the groups tolerate.
    pub(super) fn provide_honest_node(&mut self) -> Result<usize, Violation> {
        self.provide(false)
    }

    fn provide(&mut self, may_lie: bool) -> Result<usize, Violation> {
        let (settings, id) = (self.settings, self.life().last_id + 1);
        self.life().last_id = id;
        let (mut node, via) =
            (self.new_node(id, &self.nodes[0].file.clone()), self.any_honest_member());
        let mut listed = self.life().present.clone();
        self.life().present.push((id, node.address));
        // The manual allows the founders instead, as long as the nodes keep the proofs of all changes.
        if id < 100 && self.world.rng.below(3) == 0 {
            listed.clone_from(&self.life().founders);
        }
        listed.push((id, node.address));
        // Only the files of the founders need to say how many replicas a group has.
        let names_factor = self.world.rng.below(2) == 0;
        let listed = if settings.kind.is_signed() { &listed[..] } else { &[] };
        node.file = File::new(settings, (id, node.address), listed, names_factor);
        node.join = vec![settings.written(self.nodes[via].address)];
        node.damage = (settings.kind == Kind::Raft).then_some(Damage::New);
        let at = self.nodes.iter().position(|it| it.is_gone).expect("there are spare places");
        self.hang_up_at(at);
        self.nodes[at] = node;
        if self.liar.is_some() && settings.kind == Kind::HybridCluster && !self.has_liar() {
            // A liar and a node that is switched off would be two faults.
            let all_run = self.members().len() == self.life().present.len();
            if self.world.rng.below(8) == 0 && all_run && may_lie {
                self.world.log(|| format!("{}, id {id}, lies", self_name(at)));
                self.nodes[at].lies = true;
                self.liars.extend([id]);
            }
        }
        self.start(at).map(|()| at)
    }

    fn any_honest_member(&mut self) -> usize {
        let mut all = self.members();
        all.retain(|at| {
            !self.nodes[*at].lies && !self.nodes[*at].is_leaving && self.nodes[*at].damage.is_none()
        });
        all[self.world.rng.below(all.len() as u64) as usize]
    }

    /// Gives each of these nodes a successor, and switches it off. All successors come first, because a replica moves only to a node
    /// that runs. A group with few slots first removes the nodes that are dead.
    pub(super) fn succeed(&mut self, all: &[u64]) -> Verdict {
        let place = |it: &Self, id| it.members().into_iter().find(|at| it.nodes[*at].id == id);
        let mut removed = Vec::new();
        for &old in all {
            if self.settings.slots.is_some() && place(self, old).is_none() {
                self.insist(&format!("removing node {old}"), &|it| it.remove(old))?;
                removed.push(old);
            }
        }
        for &old in all {
            place(self, old).into_iter().for_each(|at| self.expect_to_leave(at));
            let at = self.provide_node()?;
            let [old, new] = [old, self.nodes[at].id].map(NodeId::new);
            match self.nodes[at].file.clone() {
                File::HybridCluster(file) if all.len() == 1 && self.world.rng.below(3) > 0 => {
                    removed.push(old.number());
                    self.insist(&format!("replacing node {old} by node {new}"), &|it| {
                        it.operate_cluster(&file, &|it| {
                            it.replace_node(old, new, &mut drop).map(drop)
                        })
                    })?;
                }
                _ => self.insist(&format!("adding node {new}"), &|it| it.add(at))?,
            }
        }
        for &old in all {
            if !removed.contains(&old) {
                self.insist(&format!("removing node {old}"), &|it| it.remove(old))?;
            }
            place(self, old).into_iter().for_each(|at| self.give_back(at));
            self.life().present.retain(|it| it.0 != old);
            self.marks.note(ServerMark::Succeeded);
        }
        Ok(())
    }

    /// Makes the node at this place a member.
    pub(super) fn add(&mut self, at: usize) -> Ended {
        let (id, address) = (NodeId::new(self.nodes[at].id), self.nodes[at].address);
        let has_wrong_key = self.nodes[at].has_wrong_key;
        let key = keys_of(id.number() + if has_wrong_key { WRONG_KEYS } else { 0 }).public();
        if has_wrong_key {
            self.world.log(|| format!("the operator has a wrong key for node {id}"));
        }
        match self.nodes[at].file.clone() {
            File::HybridCluster(mut file) => {
                // The file of a new node lists it last.
                let own = file.directory.council.members.last_mut().filter(|_| has_wrong_key);
                own.into_iter().for_each(|it| it.key = key.to_string());
                self.operate_cluster(&file, &|it| it.add_node(id, &mut drop).map(drop))
            }
            File::Hybrid(_) => {
                let council = self.settings.written(Kind::Hybrid.signed_port(address));
                let address = self.settings.written(address);
                let new = NewMember::hybrid(id, &address, &council, key);
                match self.change_members(MemberChange::add(new))? {
                    Ok(()) => self.finish_task(&|it| it.nodes[at].raft().is_some()),
                    failed => Ok(failed),
                }
            }
            File::Raft(_) if self.nodes[at].damage.is_some() => {
                self.replace(at);
                self.finish_task(&|it| it.nodes[at].damage.is_none())
            }
            File::Cluster(_) => self.await_listing(id),
            _ => Ok(Ok(())),
        }
    }

    /// The node of a cluster joins by itself. The operator runs `quorate members` until it is listed.
    fn await_listing(&mut self, id: NodeId) -> Ended {
        let (began, until) = (self.world.now, self.end_of_command());
        while self.world.now < until {
            let asked = (self.any_member(), GroupId::ZERO);
            if let Some(reply) = self.call(asked, &[Request { number: 1, ask: Ask::Members }])?
                && matches!(reply.body, ReplyBody::Members(all) if all.iter().any(|it| it.node == id.number()))
            {
                return Ok(Ok(()));
            }
            self.sleep(self.settings.pace())?;
        }
        Ok(Err(self.unknown_since(began)))
    }

    fn unknown_since(&self, began: u64) -> Failure {
        Failure::Unknown { within: Duration::from_micros(self.world.now - began) }
    }

    /// Removes a node. That it is no member is no failure: an earlier attempt may have removed it.
    pub(super) fn remove(&mut self, id: u64) -> Ended {
        let outcome = self.remove_once(NodeId::new(id))?;
        Ok(outcome.or_else(|it| {
            if ["is no member", "there is no node"].iter().any(|why| it.to_string().contains(why)) {
                Ok(())
            } else {
                Err(it)
            }
        }))
    }

    pub(super) fn remove_once(&mut self, id: NodeId) -> Ended {
        if let Some(file) = self.newest_file() {
            self.operate_cluster(&file, &|it| it.remove_node(id, &mut drop).map(drop))
        } else if self.settings.kind == Kind::Hybrid {
            self.change_members(MemberChange::remove(id))
        } else {
            self.dismiss(id);
            let outcome = self.finish_task(&|it| !it.operator.is_busy())?;
            Ok(outcome.and(self.operator.failure.take().map_or(Ok(()), Err)))
        }
    }

    /// The file of the newest node of a hybrid cluster.
    pub(super) fn newest_file(&self) -> Option<Box<hybrid_cluster::Config>> {
        let members = self.members().into_iter().map(|at| &self.nodes[at]);
        match &members.filter(|it| !it.is_leaving).max_by_key(|it| it.id)?.file {
            File::HybridCluster(file) => Some(file.clone()),
            _ => None,
        }
    }

    /// The time at which the present command ends at the latest.
    pub(super) fn end_of_command(&self) -> u64 {
        self.console.interrupt_at.min(self.world.now + self.settings.command_within())
    }

    /// Lets the [operator](crate::nodes::operator) of a Raft group or a cluster work until the condition holds.
    pub(super) fn finish_task(&mut self, is_done: &dyn Fn(&Self) -> bool) -> Ended {
        let (began, until, has_task) =
            (self.world.now, self.end_of_command(), self.operator.is_busy());
        while !is_done(self) && self.world.now < until && self.operator.is_busy() == has_task {
            self.sleep(POLL * self.settings.stretch)?;
            self.operate()?;
        }
        if is_done(self) {
            return Ok(Ok(()));
        }
        self.abandon_task();
        Ok(Err(self.operator.failure.take().unwrap_or_else(|| self.unknown_since(began))))
    }

    /// Changes the members of a hybrid group, and tells its clients.
    fn change_members(&mut self, change: MemberChange) -> Ended {
        let first = |it: &Self| match &it.nodes[0].file {
            File::Hybrid(file) => Box::new(KnownMembers::new((**file).clone())),
            _ => unreachable!("only a hybrid group has such changes"),
        };
        let mut known = self.life().known.take().unwrap_or_else(|| first(self));
        let outcome = self.follow_change(&mut known, change);
        self.signers.remove(SIGNED as usize);
        self.life().known = Some(known);
        outcome
    }

    fn follow_change(&mut self, known: &mut KnownMembers, mut change: MemberChange) -> Ended {
        let (began, until, signer) = (self.world.now, self.end_of_command(), SIGNED as usize);
        while self.world.now < until {
            self.ask_for_members(known)?;
            match change.next(known) {
                Err(failure) => return Ok(Err(failure)),
                Ok(Step::Done) => return Ok(Ok(())),
                Ok(Step::Wait) => {}
                Ok(Step::Ask(address, number)) => {
                    change.hear_figures(self.question(&address, number)?.as_deref());
                }
                Ok(Step::Send(asked)) => {
                    self.add_caller(signer, (OPERATOR, CLIENT_KEYS), &known.config().council);
                    self.console.signed = None;
                    let request = (broadcast::Kind::Command, Some(asked));
                    self.ask_signed((signer, Purpose::Members), GROUP, request)?;
                    self.wait(until, &|it| it.signers.is_idle(signer))?;
                    let answer = self.console.signed.take();
                    if let Some(Err(failure)) =
                        answer.map(|it| change.hear(known.generation(), &it.answer))
                    {
                        return Ok(Err(failure));
                    }
                }
            }
            self.sleep(KnownMembers::PAUSE.as_micros() as u64)?;
        }
        Ok(Err(change.too_late(known, Duration::from_micros(self.world.now - began))))
    }

    /// Asks each member of a hybrid group who the members are.
    fn ask_for_members(&mut self, known: &mut KnownMembers) -> Verdict {
        while let Some((address, number)) = known.question() {
            let began = self.world.now;
            let answer = self.question(&address, number)?;
            known.hear::<State>(answer, Duration::from_micros(self.world.now - began));
        }
        self.follow_council(&known.config().council)
    }

    /// Lets the clients of a hybrid group follow a change that an interrupted command has made.
    pub(super) fn follow_members(&mut self) -> Verdict {
        let Some(mut known) = self.life().known.take() else { return Ok(()) };
        self.ask_for_members(&mut known)?;
        self.life().known = Some(known);
        Ok(())
    }

    /// Follows the advice of a refusal: restarts the nodes without `--keep-rules`, or else with `--force-rules`. Returns whether
    /// there was anything left to do.
    pub(in crate::nodes) fn raise_rules(&mut self) -> Result<bool, Violation> {
        let next = if self.rules == Policy::Keep { Policy::Raise } else { Policy::Force };
        if std::mem::replace(&mut self.rules, next) == next {
            return Ok(false);
        }
        self.marks.note(ServerMark::RulesRaised);
        for at in self.members() {
            self.stop(at, false);
            self.start(at)?;
            self.sleep(self.settings.election)?;
        }
        Ok(true)
    }

    /// Waits until the correct nodes say that this group has at least these rules.
    pub(super) fn await_rules(&mut self, group: GroupId, least: u8) -> Verdict {
        let until = self.world.now + self.settings.patience();
        loop {
            if self.rules_said_by(&self.members(), group)?.into_iter().min() >= Some(least) {
                return Ok(());
            }
            ensure(self.world.now < until, "N6", || {
                format!("the rules of group {group} stay below {least}")
            })?;
            self.sleep(self.settings.pace())?;
        }
    }

    /// The rules numbers that the correct ones of these nodes report.
    pub(in crate::nodes) fn rules_said_by(
        &mut self,
        places: &[usize],
        group: GroupId,
    ) -> Result<Vec<u8>, Violation> {
        let mut said = Vec::new();
        for &at in places {
            let reply = self.call((at, group), &[Request { number: FIGURES, ask: Ask::Status }])?;
            if let Some(ReplyBody::Busy(text)) =
                reply.map(|it| it.body).filter(|_| !self.nodes[at].lies)
            {
                said.extend(
                    text.lines().find_map(|it| it.strip_prefix("rules ")?.parse::<u8>().ok()),
                );
            }
        }
        Ok(said)
    }
}
