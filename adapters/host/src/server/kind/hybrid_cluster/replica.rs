//! The life of one replica: it waits for its first generation, runs, and is recovered anew when its members change.

mod wants;

use super::member::{Allowance, AnyMember, Encoded, Recipe};
use super::origin::{Origin, Seating};
use super::outlet::Outlet;
use super::port::Unchecked;
use super::roll_call::Clearance;
use crate::config::hybrid::Config;
use crate::config::hybrid_cluster::LEAST;
use crate::group::hybrid::served::{Said, Written};
use crate::group::hybrid::{AllAccepted, Generation, MEMBERS_CHANGED, Search, StartError};
use crate::group::hybrid_cluster::annex::Life;
use crate::group::hybrid_cluster::site::Site;
use crate::group::hybrid_cluster::wire::{Carried, Standing};
use crate::group::{Stopped, earlier};
use crate::logging::{Level, Line};
use crate::server::{ConnectionId, Io, Output};
use crate::signing::words::Names;
use crate::start::hybrid_cluster::Seat;
use crate::start::lasting::Lasting as _;
use crate::storage::asides::Records;
use crate::storage::hybrid_replica::{Place, Store, Stored};
use crate::storage::shared_log::Task;
use crate::wire::connect::link_patience;
use quorate::id::{GroupId, Members, Slot};
use quorate::time::{Instant, Span};
use std::collections::VecDeque;
use std::mem::{replace, take};
use std::sync::Arc;

/// The pause between two questions for a newer generation, and how long a node has for its answer.
const BETWEEN: Span = Span::millis(100);
const WITHIN: Span = Span::secs(1);

enum Stage {
    /// It has its records, and has not started.
    Holds(Box<Stored>),
    Runs(Box<dyn AnyMember>),
    /// It waits until the log returns its records.
    Recalls,
    /// It has handed over, because the node stops, or it must not run any more.
    Ended,
    /// Its application has panicked.
    Failed,
}

/// Asks the other members for a generation that the directory has planned.
struct Seeking {
    search: Search,
    trusted: Config,
    /// When to ask, or to give up the answer.
    at: Instant,
    /// The node that is asked, and the number of the question.
    asked: Option<(Slot, u64)>,
    timeouts: usize,
}

pub(super) struct Replica {
    group: GroupId,
    recipe: Arc<dyn Recipe>,
    origin: Origin,
    seating: Seating,
    store: Store,
    stage: Stage,
    pub(super) clearance: Clearance,
    accepted: AllAccepted,
    /// The generation in which it takes part, or will when it starts.
    generation: Option<u32>,
    /// The members in it, and the id of the node at each slot.
    members: Members,
    names: Names,
    /// The nodes of the other members.
    other_nodes: Members,
    /// For the directory: the configuration in a generation that has just begun.
    pub(super) entered: Option<Box<(u32, Config)>>,
    /// The same for a node that lies, in demonstrations and tests.
    lies_as: Option<Box<Config>>,
    seeking: Option<Box<Seeking>>,
    /// What to report once the log has so many durable records.
    awaited: VecDeque<(u64, Written)>,
    /// Its last record, and the last one that is a promise. It says nothing until that one is durable.
    written: u64,
    promised: u64,
    unsaid: Vec<(u32, Said<Encoded>)>,
    failure: Option<Stopped>,
}

fn stopped(error: &StartError) -> Stopped {
    if error.lasts() { Stopped::for_good(error) } else { Stopped(error.to_string()) }
}

fn generation_in(stored: &Stored) -> Result<Option<Generation>, StartError> {
    stored
        .generation
        .as_ref()
        .map(|it| Generation::from_bytes(it).ok_or(StartError::Record))
        .transpose()
}

impl Replica {
    pub(super) fn new(
        group: GroupId,
        recipe: Arc<dyn Recipe>,
        origin: Origin,
        (store, stored): (Store, Stored),
    ) -> Self {
        let mut it = Self {
            group,
            recipe,
            seating: Seating::of(&origin),
            origin,
            store,
            stage: Stage::Recalls,
            clearance: Clearance::Given,
            accepted: AllAccepted::default(),
            generation: None,
            members: Members::NONE,
            names: Names::default(),
            other_nodes: Members::NONE,
            entered: None,
            lies_as: None,
            seeking: None,
            awaited: VecDeque::new(),
            written: 0,
            promised: 0,
            unsaid: Vec::new(),
            failure: None,
        };
        it.hold(stored);
        it
    }

    fn hold(&mut self, stored: Stored) {
        let first = self.site().map_or(0, |it| it.placement.first_generation());
        let founds = match &self.origin {
            Origin::File { joins, .. } => !joins,
            Origin::Directory(site) => site.founders().contains(self.place().0),
        };
        match generation_in(&stored) {
            Ok(found) => self.generation = found.map(|it| it.number()).or(founds.then_some(first)),
            Err(error) => self.failure = Some(stopped(&error)),
        }
        (self.stage, self.seeking) = (Stage::Holds(Box::new(stored)), None);
    }

    pub(super) const fn place(&self) -> Place {
        self.store.place
    }

    pub(super) fn site(&self) -> Option<&Site> {
        if let Origin::Directory(site) = &self.origin { Some(site) } else { None }
    }

    /// Follows a change of the directory.
    pub(super) fn relocate(&mut self, site: Site) {
        self.member_mut().into_iter().for_each(|it| it.reconfigure(&site.config, &site.names));
        self.origin = Origin::Directory(Box::new(site));
        self.seating = Seating::of(&self.origin);
        self.find_other_nodes();
        self.seeking = None;
    }

    pub(super) fn member(&self) -> Option<&dyn AnyMember> {
        if let Stage::Runs(it) = &self.stage { Some(&**it) } else { None }
    }

    pub(super) fn member_mut(&mut self) -> Option<&mut (dyn AnyMember + 'static)> {
        if let Stage::Runs(it) = &mut self.stage { Some(&mut **it) } else { None }
    }

    /// The member, if it takes part in this generation.
    pub(super) fn member_in(&mut self, generation: u32) -> Option<&mut (dyn AnyMember + 'static)> {
        let is_present = self.generation == Some(generation);
        self.member_mut().filter(|_| is_present)
    }

    /// Whether it waits for nothing but its turn to start. The node's copy of the directory must have all seats of the generation.
    pub(super) fn may_start(&self) -> bool {
        let newest = || self.site().map_or(u32::MAX, Site::newest);
        matches!(self.stage, Stage::Holds(_))
            && self.failure.is_none()
            && self.clearance == Clearance::Given
            && self.site().and_then(|it| it.life.as_ref()).is_none_or(Life::is_open)
            && self.generation.is_some_and(|it| it <= newest())
    }

    /// Returns whether this is new. A replica that is denied keeps its records until the directory drops it.
    pub(super) fn clear(&mut self, io: &mut Io, out: &mut Outlet, clearance: Clearance) -> bool {
        if clearance == Clearance::Denied {
            self.end(io, out, Stage::Ended);
        }
        replace(&mut self.clearance, clearance) != clearance
    }

    /// Starts the member, if it may.
    pub(super) fn start(&mut self, io: &Io, out: &mut Outlet) {
        self.failure = self.try_start(io, out).err().map(|it| stopped(&it)).or(self.failure.take());
    }

    pub(super) fn try_start(&mut self, io: &Io, out: &mut Outlet) -> Result<(), StartError> {
        if !self.may_start() {
            return Ok(());
        }
        let Stage::Holds(stored) = replace(&mut self.stage, Stage::Recalls) else { return Ok(()) };
        let accepted = take(&mut self.accepted);
        let (known, site) = (generation_in(&stored)?, self.site());
        let (base, first) = match &self.origin {
            Origin::File { config, .. } => (&**config, Generation::first(config)),
            Origin::Directory(site) => {
                let first = Generation::first(&site.with(0, site.founders()));
                (&site.config, first.numbered(site.placement.first_generation()))
            }
        };
        let generation = known.clone().unwrap_or(first);
        let mut config = self.recipe.config(&generation, base)?;
        let (me, members) = (config.council.me, generation.members());
        if !members.contains(me) {
            return Err(StartError::NoMember);
        }
        if site.is_none() {
            config.unused.extend(crate::group::hybrid::seating::overruled(base, &config));
        }
        let names = site.map_or_else(|| Names(config.ids()), |it| it.names.clone());
        let (voters, since) = stored.voters.unwrap_or_else(|| {
            let up_to_me = Members::first(LEAST.max(me.position() + 1));
            (if generation.is_first() { members } else { up_to_me }, self.recipe.since(&generation))
        });
        let blank = site.and_then(|it| it.blank.as_deref());
        let restored =
            site.and_then(|it| Some((&it.life.as_ref()?.charter[..], it.state.as_deref())));
        let seat = Seat {
            config: &config,
            generation: &generation,
            names: &names,
            voters,
            since,
            blank,
            restored,
        };
        let mut member = self.recipe.recover((&mut out.own, &seat), (*stored, accepted), io.now)?;
        member.count_in(Arc::clone(&out.observer.totals));
        if known.is_none() {
            // So nodes that are added to the file later do not count as founders.
            self.store.record(&mut out.journal, generation.record());
        }
        self.store.begin(&mut out.journal, generation.number(), (voters, since));
        (self.stage, self.members, self.names, self.written) =
            (Stage::Runs(member), members, names, out.journal.issued);
        self.find_other_nodes();
        self.lies_as = out.liar.is_some().then(|| Box::new(config.clone()));
        self.entered = self.site().is_none().then(|| Box::new((generation.number(), config)));
        Ok(())
    }

    fn node_at(&self, slot: Slot) -> Option<Slot> {
        *self.seating.nodes.get(slot.position())?
    }

    /// Whether the directory has given so many slots of the group to nodes.
    pub(super) fn has_used_seats(&self, count: usize) -> bool {
        self.seating.planned.is_some() && self.seating.nodes.iter().take(count).all(Option::is_some)
    }

    fn find_other_nodes(&mut self) {
        let others = self.member().map(|it| self.members.without(it.raft().config().me));
        self.other_nodes =
            others.unwrap_or_default().iter().filter_map(|it| self.node_at(it)).collect();
    }

    /// The members at these nodes.
    fn members_at(&self, nodes: Members) -> Members {
        self.members
            .iter()
            .filter(|it| self.node_at(*it).is_some_and(|it| nodes.contains(it)))
            .collect()
    }

    /// Takes an item of another node. Returns its packet if the signatures must be checked.
    pub(super) fn receive(
        &mut self,
        io: &Io,
        out: &mut Outlet,
        node: Slot,
        (carried, bytes): (Carried, &[u8]),
    ) -> Option<Unchecked> {
        match carried {
            Carried::Packet(generation) if self.generation == Some(generation) => {
                self.start(io, out);
                let from = self.members.iter().find(|it| self.node_at(*it) == Some(node))?;
                return self.member_mut()?.receive(io.now, from, bytes, out.has_room());
            }
            Carried::Packet(_) => {}
            Carried::Question(number) => {
                self.start(io, out);
                let is_seated = self.site().is_some_and(|it| it.placement.slot_of(node).is_some());
                let answer = self
                    .member()
                    .filter(|_| is_seated && out.may_send_bulk(io, node))
                    .and_then(|it| it.answer(number));
                out.send(
                    Members::only(node),
                    (self.group, Carried::Answer(number), answer.unwrap_or_default().as_bytes()),
                    true,
                );
            }
            Carried::Answer(number)
                if self.seeking.as_ref().is_some_and(|it| it.asked == Some((node, number))) =>
            {
                self.hear_answer(
                    io,
                    out,
                    str::from_utf8(bytes).ok().filter(|it| !it.is_empty()).map(str::to_owned),
                );
            }
            Carried::Answer(_) => {}
        }
        None
    }

    fn hear_answer(&mut self, io: &Io, out: &mut Outlet, answer: Option<String>) {
        let Some(it) = &mut self.seeking else { return };
        it.search.takes_paths = out.own.roots.allows_paths();
        let (found, passed) =
            (self.recipe.hear(&mut it.search, &it.trusted, answer), it.search.take_passed());
        (it.asked, it.at) =
            (None, io.now.mono.after(if it.search.is_fetching() { Span::ZERO } else { BETWEEN }));
        passed.into_iter().for_each(|it| self.find(io, out, *it, false));
        found.into_iter().for_each(|it| self.find(io, out, it, true));
    }

    /// Takes a newer generation that is proved. It `enters` that one, or only learns of it.
    pub(super) fn find(&mut self, io: &Io, out: &mut Outlet, generation: Generation, enters: bool) {
        // In an earlier generation the slot may have been that of another replica.
        let is_own = self.site().is_none_or(|it| generation.number() >= it.placement.generation);
        match &mut self.stage {
            Stage::Runs(member) => member.find(io.now, generation, enters),
            Stage::Holds(stored) if enters && is_own => {
                self.store.record(&mut out.journal, generation.record());
                (stored.generation, self.generation) =
                    (Some(generation.to_bytes()), Some(generation.number()));
                (self.written, self.promised, self.seeking) =
                    (out.journal.issued, out.journal.issued, None);
                self.start(io, out);
            }
            _ => {}
        }
    }

    /// Asks the next node, if the directory has planned a generation that this replica lacks.
    fn seek(&mut self, io: &Io, out: &mut Outlet) {
        let now = io.now.mono;
        if let Some(it) = self.seeking.as_mut().filter(|it| it.asked.is_some() && it.at <= now) {
            it.timeouts += 1;
            self.hear_answer(io, out, None);
        }
        // One that has not started must do so first: the end of its council may need it.
        if self.generation >= self.seating.planned
            || !(self.generation.is_none() || matches!(self.stage, Stage::Runs(_)))
        {
            return self.seeking = None;
        }
        let Origin::Directory(site) = &self.origin else { return };
        let it = self.seeking.get_or_insert_with(|| {
            let search = Search::beginning_at(&site.asked(), self.generation, out.own.rng.draw());
            Box::new(Seeking {
                search,
                trusted: site.trusted(),
                at: now.after(BETWEEN),
                asked: None,
                timeouts: 0,
            })
        });
        if it.at <= now {
            let (address, number) = it.search.next();
            let node = site.node_with(address).unwrap_or(Slot::new(u8::MAX));
            let within = link_patience(WITHIN, it.timeouts, it.search.nodes());
            (it.asked, it.at) = (Some((node, number)), now.after(within));
            out.send(Members::only(node), (self.group, Carried::Question(number), &[]), false);
        }
    }

    /// Asks the log for what an earlier replica in this slot has left: changes that the group may lack.
    pub(super) fn ask_for_leftovers(&mut self, out: &mut Outlet) {
        (self.stage, self.written) = (Stage::Recalls, out.journal.issued);
        out.journal.tasks.push(Task::Recall(self.group));
    }

    /// Takes the records that it has asked the log for.
    pub(super) fn recall(&mut self, io: &Io, out: &mut Outlet, records: Records) {
        // An earlier replica of the group may have asked.
        if !matches!(self.stage, Stage::Recalls) || out.journal.durable < self.written {
            return;
        }
        let Some((store, stored)) = Store::open(self.group, self.place(), records) else {
            return self.failure = Some(stopped(&StartError::Record));
        };
        self.store = store;
        self.hold(stored);
        self.start(io, out);
    }

    /// Handles what has arrived, and the passing of time. The `silent` nodes are not heard.
    pub(super) fn turn(
        &mut self,
        io: &mut Io,
        out: &mut Outlet,
        (may, silent): (Allowance, Members),
    ) -> Result<(), Stopped> {
        if may.work {
            self.start(io, out);
        }
        self.seek(io, out);
        let silent = if silent.is_empty() { silent } else { self.members_at(silent) };
        let may = Allowance { timing: out.round_trips.timing(|| self.other_nodes), ..may };
        self.report_durable(io, out);
        if let Stage::Runs(member) = &mut self.stage {
            match member.turn(io.now, may, silent) {
                Ok(true) => self.perform(io, out),
                Ok(false) => self.end(io, out, Stage::Ended),
                Err(why) if why.0 == MEMBERS_CHANGED => {
                    self.end(io, out, Stage::Recalls);
                    out.journal.tasks.push(Task::Recall(self.group));
                }
                Err(why) if member.has_failed() => {
                    io.outputs
                        .push(Output::Log(Line::new(Level::Error, why.0).by(out.own.id.node)));
                    self.end(io, out, Stage::Failed);
                }
                Err(why) => self.failure = Some(why),
            }
        }
        if let Some(why) = self.failure.take() {
            return Err(if self.group == GroupId::ZERO {
                why
            } else {
                Stopped(format!("group {}: {}", self.group, why.0))
            });
        }
        self.say_all(io, out);
        Ok(())
    }

    fn end(&mut self, io: &mut Io, out: &mut Outlet, next: Stage) {
        self.accepted = self.member_mut().map(|it| it.end(io.now)).unwrap_or_default();
        self.perform(io, out);
        (self.stage, self.awaited) = (next, VecDeque::new());
    }

    /// Ends the replica, because the directory no longer has it here. Returns whether changes stay on the disk that the group may lack.
    pub(super) fn remove(mut self, io: &mut Io, out: &mut Outlet) -> bool {
        self.end(io, out, Stage::Ended);
        for (_, said) in self.unsaid.drain(..).filter(|_| self.promised <= out.journal.durable) {
            if let Said::Frame(to, frame) = said {
                io.reply(ConnectionId::new(to), frame);
            }
        }
        let has_unmerged = self.store.has_unmerged;
        self.store.erase(&mut out.journal);
        has_unmerged
    }

    /// Makes its next turn look at the time, and frees what a burst has left.
    pub(super) fn sweep(&mut self) {
        self.awaited.shrink_to_fit();
        self.unsaid.shrink_to_fit();
        self.member_mut().into_iter().for_each(|it| it.tick());
    }

    /// Asks it to stop.
    pub(super) fn hand_over(&mut self) {
        match &mut self.stage {
            Stage::Runs(member) => member.hand_over(),
            stage => *stage = Stage::Ended,
        }
    }

    pub(super) const fn has_failed(&self) -> bool {
        matches!(self.stage, Stage::Failed)
    }

    pub(super) const fn has_ended(&self) -> bool {
        !matches!(self.stage, Stage::Runs(_))
    }

    /// As [`AnyMember::deadlines`].
    pub(super) fn deadlines(&self) -> [Option<Instant>; 2] {
        let [own, of_council] = self.member().map(AnyMember::deadlines).unwrap_or_default();
        [earlier(own, self.seeking.as_ref().map(|it| it.at)), of_council]
    }

    pub(super) fn standing(&self) -> Standing {
        let it = self.member().map(|it| Standing { generation: self.generation, ..it.standing() });
        Standing { has_unmerged: self.store.has_unmerged, ..it.unwrap_or_default() }
    }
}
