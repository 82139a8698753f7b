//! Membership: how the roster changes, and how the configuration follows it.
//!
//! - The roster, which is replicated, says who is to belong to the group. The Raft configuration says who does. At each heartbeat
//!   the leader takes the next step from one to the other. The step is a function of both and of what the leader observes, so it
//!   may be repeated, lost, or left to the next leader.
//! - A member is one incarnation of a node: the node's number, and which of its disks. Peers ignore every other incarnation. A slot
//!   belongs to one incarnation at a time, and is given again only when all remaining members know of the removal, or to replace
//!   the only one that does not. A founder's slot is given again only if the host asks for that, and no other is free.
//!
//! While only one member stays and it does not
//! answer, the last free slot is kept for its replacement. If `quorate leave` says that no slot is free, remove the member that does not answer first.
//!
//! A group that is built with two or three slots can lack the room for that replacement, if its last member is lost just as all others
//! leave. It goes on serving while it has a majority, but its members change only by a recovery.
//!
//! **Rejected designs**
//!
//! - *A join as a conversation whose state the leader keeps.* That state is lost with the leader, and each step would need a rule for
//!   repetition. A replicated entry that says what is wanted needs none.
//! - *Slots chosen when the entry is applied.* Members that do not know the founders would choose another slot. The leader chooses,
//!   and the entry says which.
//! - *Nodes identified by their address.* A node that moves would be two members; a node whose disk was replaced would
//!   be the same member without its promises.

use super::raft_outbox::Source;
use super::{Body, Output, Replica};
use crate::id::{EntryId, Incarnation, Members, Slot};
use crate::limits::Limit;
use crate::machine::{Outbox, Refused};
use crate::membership::Address;
use crate::membership::roster::{Command, MemberId, Step, Unfit};
use crate::raft;
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::Now;

/// How many election timeouts pass between two leadership transfers of a leader that is to leave the group.
const TRANSFER_PAUSE: u64 = 8;

impl<S: StateMachine> Replica<S> {
    /// Lets this member, when it leads, give the slot of a founder that has left to a new member if no other slot is free. So a group
    /// with few slots can replace its members without end. A state with a [rules number](crate::rules) needs rules 7 for that.
    ///
    /// The host of every member that joins must then set [`Config::since`](raft::Config::since). Otherwise that member takes itself for
    /// the founder, and can found a second group. Founders must leave through the [roster](crate::membership::roster), and hosts must drop
    /// all messages between a new member and a node that has left, as for any slot that is given again.
    ///
    /// ```
    /// # use quorate::{lease::Table, replica::Replica};
    /// fn after_each_start(replica: &mut Replica<Table>) {
    ///     replica.reuse_founders_slots();
    /// }
    /// ```
    pub const fn reuse_founders_slots(&mut self) {
        self.reuses_founders_slots = true;
    }

    /// The slots that get no second owner.
    fn reserved_slots(&self) -> Members {
        let is_new = self.state.rules_number().is_none_or(|it| it >= RulesNumber::SEVENTH);
        if self.reuses_founders_slots && is_new { Members::NONE } else { self.raft.config().voters }
    }

    /// Proposes to admit a member. It gets the slot that it already has, or had as a founder, or a free one.
    pub(super) fn admit_member<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        (life, address): (MemberId, Address),
        founder: Option<Slot>,
        replaces: Option<Incarnation>,
        out: &mut X,
    ) -> Result<(), Refused> {
        let votes = |slot: &Slot| self.raft.configuration().electorate().contains(*slot);
        if founder.is_some_and(|slot| !votes(&slot)) {
            return Err(Refused::Meaningless);
        }
        let present = self.roster.find(life).map(|(slot, _)| slot);
        let admit = |slot| Command::Admit { life, address, slot, replaces };
        let command = match present.or(founder) {
            Some(slot) => admit(slot),
            None => self.make_room(life, replaces, admit)?,
        };
        self.propose_roster_change(now, command, out)
    }

    /// The command that gives a new member a free slot, or that vacates one for its next request.
    ///
    /// While the only member that stays may not know of a removal, the last free slot is kept for its replacement. Otherwise a
    /// full group could never change again after that member lost its disk.
    fn make_room(
        &self,
        new: MemberId,
        replaces: Option<Incarnation>,
        admit: impl Fn(Slot) -> Command,
    ) -> Result<Command, Refused> {
        const NO_SLOT: Refused = Refused::Unfit(Unfit::NoSeat);
        let free = self.free_slots();
        // A founder's slot comes last, because the files of founders go on naming its first owner.
        let slot = free.minus(self.raft.config().voters).iter().chain(free.iter()).next();
        let admission = slot.map(admit).ok_or(NO_SLOT);
        let silence = self.raft.config().election_timeout;
        let Some(sight) = self.raft.sight(Some(silence)) else { return admission };
        if self.may_not_know_a_kept_slot() {
            return Err(Refused::Changing);
        }
        let last = self.roster.uninformed_last_member(&sight).filter(|_| free.len() <= 1);
        let Some((slot, last)) = last else { return admission };
        if new.node != last.node || new <= last || replaces != Some(last.incarnation) {
            self.roster.check(&admission?).map_err(Refused::Unfit)?;
            // A member that answers will soon know the configuration.
            return Err(if sight.silent.contains(slot) { NO_SLOT } else { Refused::Changing });
        }
        // With an older roster, this leader could vacate a second slot.
        let is_current = self.applied.entry.index >= self.raft.log().configured().at;
        let vacate = self.roster.vacate_to_replace(slot, self.reserved_slots(), &sight);
        admission.or(vacate.filter(|_| is_current).ok_or(NO_SLOT))
    }

    /// Whether an earlier leader has vacated a slot by an entry that this leader has not applied.
    fn may_not_know_a_kept_slot(&self) -> bool {
        let mut waiting =
            self.entries(self.applied.entry.index.next(), self.raft.log().last().index);
        self.applied.entry.term != self.raft.term()
            && waiting.any(|it| matches!(it.body, Body::Roster(Command::Vacate { .. })))
    }

    /// The free slots. A member that has left stays in the roster until all others know that, so none takes the next owner for it.
    fn free_slots(&self) -> Members {
        let config = self.raft.config();
        let taken: Members = self.roster.members().map(|(slot, _)| slot).collect();
        let taken = taken.and(self.reserved_slots()).and(self.raft.configuration().members());
        Members::first(config.limits.members).minus(taken)
    }

    /// Refuses to leave the group to one member that no slot could replace, unless that member answers and is the only other one.
    ///
    /// If it were lost, the voters that keep the quorum could never leave, and the slots of founders may be reserved. A silent member
    /// or a learner need not wait for the others, because they may be unable to leave before it. Of two silent members, one whose
    /// slot is not reserved goes first, because only that slot can serve to replace the other.
    fn check_dismissal(&self, life: MemberId) -> Result<(), Refused> {
        let config = self.raft.config();
        let Some(sight) = self.raft.sight(Some(config.election_timeout)) else { return Ok(()) };
        let Some((leaver, last)) = self.roster_of_log().last_two(life, &sight) else {
            return Ok(());
        };
        let others = sight.configuration.members().with(leaver).without(last);
        let reserved = self.reserved_slots();
        let reusable = Members::first(config.limits.members).minus(reserved).minus(others);
        let is_wrong_order =
            sight.silent.contains(last) && reserved.contains(leaver) && !reserved.contains(last);
        let need_not_wait = others.len() == 1 || sight.configuration.learners().contains(leaver);
        // A replacement needs one of the reusable slots, and may be lost too. Then the two take turns.
        if reusable.len() >= 2 || (sight.silent.contains(leaver) && !is_wrong_order) {
            Ok(())
        } else if sight.silent.contains(last) {
            Err(Refused::Unfit(Unfit::NoSeat))
        } else if need_not_wait && sight.alive.shared(sight.informed).contains(last) {
            Ok(())
        } else {
            Err(Refused::Changing)
        }
    }

    /// Proposes a change of the roster that the host requested.
    pub(super) fn propose_roster_change<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        command: Command,
        out: &mut X,
    ) -> Result<(), Refused> {
        let propose = raft::Input::Propose { count: 1 };
        self.raft.check(&propose)?;
        if self.postpones_roster() {
            return Err(Refused::Full(Limit::Entries));
        }
        self.roster.check(&command).map_err(Refused::Unfit)?;
        if let Command::Dismiss(life) = command {
            self.check_dismissal(life)?;
        }
        let stamp = self.stamps(now, 1).map_err(Refused::Clock)?;
        let first = EntryId::new(self.raft.term(), self.raft.log().last().index.next());
        self.step_raft(now, propose, Source::Own(stamp, &Body::Roster(command)), out)?;
        out.push(Output::Submitted { first, count: 1 });
        Ok(())
    }

    /// Takes the next step from the current configuration towards the roster, if this member is the leader.
    /// Returns whether it has produced outputs.
    pub(super) fn take_roster_step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut X,
    ) -> Result<bool, Refused> {
        if self.roster.is_empty() || self.postpones_roster() {
            return Ok(false);
        }
        let Some(sight) = self.raft.sight(self.roster_config.evict_after) else { return Ok(false) };
        let Some(step) = self.roster.plan(&self.roster_config, &sight) else { return Ok(false) };
        let step = match step {
            // The last leadership transfer has failed. Under load each one may fail, because the successor
            // must first receive every entry that the leader has accepted. So the leader removes itself, and
            // its followers elect another leader.
            Step::Transfer(_) if now.mono < self.no_transfer_until => {
                sight.without_leader().map_or(step, Step::Change)
            }
            step => step,
        };
        let input = match step {
            Step::Propose(command) if self.applied.entry.index >= self.last_own_entry => {
                return self.propose(now, &Body::Roster(command), out).map(|()| true);
            }
            Step::Change(to) => raft::Input::Reconfigure(to),
            Step::Transfer(to) if now.mono >= self.no_transfer_until => {
                let timeout = self.raft.config().election_timeout;
                self.no_transfer_until = now.mono.after(timeout.times(TRANSFER_PAUSE));
                raft::Input::Transfer(to)
            }
            // The group must not stay quiesced while a step is pending.
            _ if self.raft.is_quiesced() => raft::Input::Suspect(self.raft.config().me),
            _ => return Ok(false),
        };
        // If the step is refused now, the leader tries again at the next heartbeat.
        Ok(self.step_raft(now, input, Source::Nothing, out).is_ok())
    }
}
