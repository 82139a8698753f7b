//! A node that starts asks the others which groups were restored and whether clients were changed, because its copy of the directory may
//! be old. That needs no quorum.

use super::HybridClusterNode;
use super::member::AnyMember;
use crate::group::hybrid_cluster::annex::life_of;
use crate::group::hybrid_cluster::directory::{DIRECTORY, Directory, MOST};
use crate::group::hybrid_cluster::wire::Carried;
use crate::server::Io;
use crate::signing::state_digest;
use crate::sorted::SortedMap;
use crate::wire::diagnostics::LIVES;
use quorate::id::{GroupId, Members, Slot};
use quorate::quorum;
use quorate::time::{Instant, Span};
use serde::{Deserialize, Serialize};
use std::cell::LazyCell;
use std::collections::BTreeMap;

/// How long the replicas wait for nodes that do not answer, and the pause between two questions.
const PATIENCE: Span = Span::secs(2);
const BETWEEN: Span = Span::millis(50);
/// How long they wait for the node's directory to learn of changed clients.
const CATCHING_UP: Span = Span::secs(10);

/// What a node says about its directory.
#[derive(Serialize, Deserialize)]
struct Answer {
    version: u64,
    clients: [u8; 32],
    /// The life of each restored group.
    lives: BTreeMap<GroupId, u32>,
}

fn digest_of_clients(directory: &Directory) -> [u8; 32] {
    *state_digest(&postcard::to_stdvec(&directory.annex.clients).unwrap_or_default()).bytes()
}

#[derive(Default)]
pub(super) struct RollCall {
    /// `None` for a program without rules 7, which answers with no bytes.
    answers: SortedMap<Slot, Option<Answer>>,
    /// The node's first turn.
    since: Option<Instant>,
    ask_at: Instant,
    /// The nodes that have got an answer in this pause. So a liar that asks without end costs little.
    told: Members,
    /// What the replicas have followed: the nodes that have answered, those that are awaited, and whether this one is removed.
    followed: Option<(Members, Members, bool)>,
}

/// Whether a replica may run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Clearance {
    Awaited,
    Given,
    Denied,
}

impl RollCall {
    /// The nodes that say that clients were changed after this version. Replicas wait for it, or they would take a former key (K10).
    fn with_newer_clients(&self, directory: &Directory) -> Members {
        let own = LazyCell::new(|| digest_of_clients(directory));
        let is_newer = |it: &Answer| it.version > directory.version && it.clients != *own;
        self.answers
            .iter()
            .filter(|it| it.1.as_ref().is_some_and(is_newer))
            .map(|it| *it.0)
            .collect()
    }

    /// A replica does not run while more nodes than can lie say that its group has a later life, or may be about to (K9).
    fn clearance(
        &self,
        (group, life): (GroupId, u32),
        awaited: Members,
        liars: usize,
    ) -> Clearance {
        match self
            .answers
            .values()
            .flatten()
            .filter(|it| it.lives.get(&group) > Some(&life))
            .count()
        {
            later if later > liars => Clearance::Denied,
            later if later + awaited.len() > liars => Clearance::Awaited,
            _ => Clearance::Given,
        }
    }
}

impl HybridClusterNode {
    pub(super) fn tell_lives(&mut self, node: Slot) {
        if !self.roll_call.told.contains(node) {
            self.roll_call.told = self.roll_call.told.with(node);
            let directory = &self.groups.directory;
            let life = |it: &GroupId| Some((*it, life_of(directory.groups.get(it)?.generation)));
            let lives = directory.annex.lives.keys().filter_map(life).collect();
            let answer =
                Answer { version: directory.version, clients: digest_of_clients(directory), lives };
            let bytes = postcard::to_stdvec(&answer).unwrap_or_default();
            self.out.send(Members::only(node), (DIRECTORY, Carried::Answer(LIVES), &bytes), false);
        }
    }

    pub(super) fn hear_lives(&mut self, node: Slot, bytes: &[u8]) {
        let answer = || (bytes.len() <= 8 * MOST).then(|| postcard::from_bytes(bytes).ok())?;
        self.roll_call.answers.entry(node).or_insert_with(answer);
    }

    /// Asks the nodes that have not answered, and lets the replicas follow the answers. The turns for liveness are frequent enough.
    pub(super) fn call_roll(&mut self, io: &mut Io) {
        let (now, call) = (io.now.mono, &mut self.roll_call);
        call.answers.retain(|it, _| self.nodes.contains(*it));
        let answered: Members = call.answers.keys().copied().collect();
        let (missing, liars) = (self.nodes.minus(answered), quorum::liars(self.nodes.len() + 1));
        if now >= call.ask_at {
            (call.ask_at, call.told) = (now.after(BETWEEN), Members::NONE);
            let question = (DIRECTORY, Carried::Question(LIVES), &[][..]);
            self.out.send(missing.minus(self.liveness.silent), question, false);
        }
        let waited = now.since(*call.since.get_or_insert(now));
        let mut awaited = if waited < PATIENCE { missing } else { Members::NONE };
        if waited < CATCHING_UP {
            awaited = awaited.and(call.with_newer_clients(&self.groups.directory));
        }
        if awaited.len() > liars {
            // No node answers a removed one, and only the search can tell it so.
            self.searching.iter_mut().for_each(|it| it.ask_by(now.after(BETWEEN)));
        }
        let is_removed = self.groups.member(DIRECTORY).is_some_and(AnyMember::is_left_out);
        let news = (answered, awaited, is_removed);
        if call.followed.replace(news) != Some(news) {
            self.groups.clear(io, &mut self.out, |it| match is_removed {
                true => Clearance::Denied,
                false => call.clearance(it, awaited, liars),
            });
        }
    }
}
