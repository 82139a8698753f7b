//! What a node answers when it is asked for its generation, and what others read from that.

use super::{Generation, council_of};
use crate::config::council::Config as CouncilConfig;
use crate::config::hybrid::Config;
use crate::signing::PublicKey;
use crate::text::hex;
use crate::wire::diagnostics;
use quorate::id::{Members, Slot};
use quorate::quorum;

/// How many bytes of a generation one answer contains.
pub(super) const PART: usize = 64 << 10;
/// How the word for [`Present::nodes_in`] begins.
const NODES: &str = "nodes=";
/// How the word begins that has a digest of each key in the node's file.
const KEYS: &str = "keys=";

/// The entry of a key in that word.
fn key_entry(slot: u8, key: &PublicKey) -> String {
    format!("{slot}-{:x}", quorate::codec::digest(key.bytes()))
}

/// The configuration of the council as it is now, from what nodes have answered under [`diagnostics::GENERATION`]. None if fewer
/// of them say the same than one correct node needs.
#[must_use]
pub fn present_council(config: &Config, answers: &[Present]) -> Option<CouncilConfig> {
    let most = quorum::liars(config.council.members.len());
    let is_sure = |it: &&Present| {
        let same =
            |other: &&Present| (other.generation, other.members) == (it.generation, it.members);
        answers.iter().filter(same).count() > most
    };
    let newest = answers.iter().filter(is_sure).max()?;
    council_of(config, newest.generation, newest.members).ok()
}

/// What a node says of the present members: how often they have changed, and who they are.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
pub struct Present {
    /// How often the members have changed.
    pub generation: u32,
    /// The members.
    pub members: Members,
    /// The length of the proof.
    pub(super) length: usize,
}

impl Present {
    /// Reads the answer to a request under the number [`diagnostics::GENERATION`].
    #[must_use]
    pub fn read(answer: &str) -> Option<Self> {
        let mut words = answer.split(' ');
        let generation = words.next()?.parse().ok()?;
        let members = Members::from_bits(words.next()?.parse().ok()?);
        Some(Self { generation, members, length: words.next()?.parse().ok()? })
    }

    /// The slots and ids of the members, as the node that gives the same answer has them. Older programs name none.
    pub(crate) fn ids_in(answer: &str) -> impl Iterator<Item = (Slot, u64)> {
        answer.split(' ').skip(3).take(Members::MOST).filter_map(|word| {
            let (slot, id) = word.split_once(':')?;
            Some((Slot::new(slot.parse().ok()?), id.parse().ok()?))
        })
    }

    /// Whether a configuration has the members of the same answer at their slots. It is taken to, if the answer names no ids.
    pub(crate) fn suits(answer: &str, config: &Config) -> bool {
        let (named, ids) = (Vec::from_iter(Self::ids_in(answer)), config.ids());
        let has =
            |slot: Slot| ids.get(slot.position()).is_some_and(|id| named.contains(&(slot, *id)));
        named.is_empty() || Self::read(answer).is_some_and(|it| it.members.iter().all(has))
    }

    /// The ids for which the node that gives the same answer has a slot, also those of no member. Older programs name none.
    pub(crate) fn nodes_in(answer: &str) -> Option<impl Iterator<Item = u64>> {
        let ids = answer.split(' ').find_map(|it| it.strip_prefix(NODES))?;
        Some(ids.split(',').filter_map(|it| it.parse().ok()))
    }

    /// Whether the node that gives the same answer has this id and key at this slot. `None` if its program does not say.
    pub(crate) fn has_in(answer: &str, slot: Slot, id: u64, key: &PublicKey) -> Option<bool> {
        let keys = answer.split(' ').find_map(|it| it.strip_prefix(KEYS));
        let entry = key_entry(slot.number(), key);
        let has_key = keys.is_none_or(|all| all.split(',').any(|it| it == entry));
        Some(Self::nodes_in(answer)?.nth(slot.position()) == Some(id) && has_key)
    }
}

/// What a node answers to others that ask for the generation: first its number and length, then its parts.
pub(crate) struct Answers {
    number: u32,
    members: Members,
    bytes: Vec<u8>,
    /// The words for [`Present::ids_in`], [`Present::nodes_in`] and [`Present::has_in`].
    ids: Vec<String>,
}

impl Answers {
    /// `nodes` has the id at each slot.
    pub(crate) fn new(generation: &Generation, nodes: &[u64]) -> Self {
        let word = |slot: Slot| Some(format!("{}:{}", slot.number(), nodes.get(slot.position())?));
        let all = format!("{NODES}{}", Vec::from_iter(nodes.iter().map(u64::to_string)).join(","));
        let ids = generation.members.iter().filter_map(word).chain([all]).collect();
        let bytes = generation.to_bytes();
        Self { number: generation.number, members: generation.members, bytes, ids }
    }

    /// Also names the keys in a configuration.
    pub(in crate::group::hybrid) fn name_keys(&mut self, config: &Config) {
        let tables = config.council.members.iter().chain(&config.removed);
        let entries = tables.filter_map(|it| Some(key_entry(it.slot, &it.key.parse().ok()?)));
        self.ids.push(format!("{KEYS}{}", Vec::from_iter(entries).join(",")));
    }

    /// Answers with another generation. No member changes its id.
    pub(in crate::group::hybrid) fn replace(&mut self, generation: &Generation) {
        (self.number, self.members, self.bytes) =
            (generation.number, generation.members, generation.to_bytes());
    }

    pub(in crate::group::hybrid) const fn number(&self) -> u32 {
        self.number
    }

    pub(in crate::group::hybrid) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn answer(&self, request: u64) -> Option<String> {
        match diagnostics::GENERATION.checked_sub(request)? {
            0 => Some(format!(
                "{} {} {} {}",
                self.number,
                self.members.bits(),
                self.bytes.len(),
                self.ids.join(" ")
            )),
            nth => {
                let part = self.bytes.chunks(PART).nth(usize::try_from(nth).ok()?.checked_sub(1)?);
                part.map(hex)
            }
        }
    }
}
