//! What a node says while it waits to be added, and what the members say of the nodes that are
//! [pending](quorate::group::Charter::pending).

use crate::config::hybrid::Config;
use crate::signing::{Claim, Keys, PublicKey, Signature};
use crate::text::{hex, unhex};
use quorate::codec::{Codec, digest};
use quorate::group::{Newcomer, PENDING, Seat};
use quorate::id::{GroupId, Members, NodeId};
use quorate::quorum;
use std::fmt;

/// How the word of the pending nodes begins. A member has it from rules 8 on.
const WORD: &str = "pending=";
/// The words that follow the keys of a node that waits. Older programs have neither.
const COUNCIL: &str = "council=";
const REACHED: &str = "reached";

/// The answer under [`WAITING`](crate::wire::diagnostics::WAITING).
#[derive(Debug)]
pub(crate) struct Waiting {
    /// The newest generation whose proof the node has checked, or zero.
    pub(crate) proved: u32,
    pub(crate) node: NodeId,
    pub(crate) key: PublicKey,
    /// The keys of the other members in its configuration.
    trusted: Vec<PublicKey>,
    /// Its address for PBFT in its configuration.
    council: Option<String>,
    /// Whether a member has answered it. Otherwise it would not learn that it was added.
    pub(crate) has_reached: bool,
}

impl Waiting {
    /// That of the node with this configuration and key.
    pub(crate) fn new(config: &Config, key: PublicKey) -> Self {
        let keys = config.council.members.iter().filter_map(|it| it.key.parse().ok());
        let trusted = keys.filter(|it| *it != key).collect();
        let node = NodeId::new(config.node.node.id);
        let council = config.council.address(config.council.me).map(str::to_owned);
        Self { proved: 0, node, key, trusted, council, has_reached: false }
    }

    pub(crate) fn read(answer: &str) -> Option<Self> {
        let mut words = answer.split(' ');
        let proved = words.next()?.parse().ok()?;
        let id = words.next()?.parse().ok()?;
        let mut keys = words.take(Members::MOST).map_while(|it| it.parse().ok());
        Some(Self {
            proved,
            node: NodeId::new(id),
            key: keys.next()?,
            trusted: keys.collect(),
            council: answer.split(' ').find_map(|it| it.strip_prefix(COUNCIL)).map(str::to_owned),
            has_reached: answer.split(' ').any(|it| it == REACHED),
        })
    }

    /// The node's address for PBFT, if the seat has another one. The node has answered at the first address of the seat, so that host may
    /// be written differently.
    pub(crate) fn other_council(&self, seat: &Seat) -> Option<&str> {
        let [first, listed] = seat.addresses().map(|it| it.rsplit_once(':'));
        let own = self.council.as_deref()?;
        let (host, port) = own.rsplit_once(':')?;
        let is_meant = |it| it == host || first.is_some_and(|first| first.0 == it);
        listed.is_none_or(|it| it.1 != port || !is_meant(it.0)).then_some(own)
    }

    /// Whether the node says that no member has answered it. An older program does not say.
    pub(crate) const fn is_cut_off(&self) -> bool {
        self.council.is_some() && !self.has_reached
    }

    /// Whether the members with these keys may admit the node to this seat. It must reach them, and believe whichever quorum signs.
    pub(crate) fn can_join(&self, seat: &Seat, generation: u32, members: &[PublicKey]) -> bool {
        let may_not_sign = members.len().saturating_sub(quorum::byzantine(members.len()));
        let known = members.iter().filter(|it| self.trusted.contains(it));
        let signers = Vec::from_iter(known.skip(may_not_sign).copied());
        self.has_reached
            && self.other_council(seat).is_none()
            && self.believes(generation, &signers)
    }

    /// Whether the node will believe the change that members with these keys sign in this generation.
    pub(crate) fn believes(&self, generation: u32, signers: &[PublicKey]) -> bool {
        let may_lie = quorum::liars(self.trusted.len().saturating_add(1));
        (self.proved > 0 && self.proved == generation)
            || signers.iter().filter(|it| self.trusted.contains(it)).count() > may_lie
    }

    /// The answer to a [challenge](crate::wire::diagnostics::CHALLENGES): a signature, and then the usual answer.
    pub(crate) fn prove(&self, keys: &Keys, group: GroupId, challenge: u64) -> String {
        let signature = Claim::Runs(group, self.node, challenge).sign(keys);
        format!("{} {self}", hex(&postcard::to_stdvec(&signature).unwrap_or_default()))
    }

    /// Reads such an answer, if the node of this seat has signed it.
    pub(crate) fn proved_by(
        answer: &str,
        seat: &Seat,
        group: GroupId,
        challenge: u64,
    ) -> Option<Self> {
        let (signature, rest) = answer.split_once(' ')?;
        let signature: Signature = postcard::from_bytes(&unhex(signature)?).ok()?;
        let claim = Claim::Runs(group, seat.node, challenge);
        claim.is_signed_by(PublicKey::new(seat.key), &signature).then(|| Self::read(rest))?
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.proved, self.node.number(), self.key)?;
        self.trusted.iter().try_for_each(|it| write!(f, " {it}"))?;
        self.council.iter().try_for_each(|it| write!(f, " {COUNCIL}{it}"))?;
        if self.has_reached { write!(f, " {REACHED}") } else { Ok(()) }
    }
}

/// A pending node, as a member names it in its answer about the generation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Pending {
    pub(crate) node: NodeId,
    /// Its address for normal commands.
    pub(crate) address: String,
    /// The digest of its seat and its predecessor.
    digest: u64,
}

impl Pending {
    pub(crate) fn new(seat: &Seat, replaces: Option<NodeId>) -> Self {
        let mut bytes = Vec::new();
        // Writing to a vector cannot fail.
        let _ = seat.encode(&mut bytes).and_then(|()| replaces.encode(&mut bytes));
        let [address, _] = seat.addresses();
        Self { node: seat.node, address: address.to_owned(), digest: digest(&bytes) }
    }

    pub(super) fn of(newcomer: &Newcomer) -> Self {
        Self::new(&newcomer.seat, newcomer.replaces)
    }

    pub(super) fn word(all: &[Self]) -> String {
        let entries =
            all.iter().map(|it| format!("{}-{:x}-{}", it.node.number(), it.digest, it.address));
        format!("{WORD}{}", Vec::from_iter(entries).join(","))
    }

    /// `None` if the group of that member keeps no nodes pending.
    pub(crate) fn named_in(answer: &str) -> Option<Vec<Self>> {
        let entry = |it: &str| {
            let (node, rest) = it.split_once('-')?;
            let (digest, address) = rest.split_once('-')?;
            let digest = u64::from_str_radix(digest, 16).ok()?;
            Some(Self {
                node: NodeId::new(node.parse().ok()?),
                address: address.to_owned(),
                digest,
            })
        };
        let entries = answer.split(' ').find_map(|it| it.strip_prefix(WORD))?;
        Some(entries.split(',').filter_map(entry).take(PENDING).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u8) -> PublicKey {
        PublicKey::new([number; 32])
    }

    fn node(trusted: &[u8], has_reached: bool) -> Waiting {
        let trusted = trusted.iter().copied().map(key).collect();
        let council = Some("e.test:7105".to_owned());
        Waiting { proved: 0, node: NodeId::new(5), key: key(5), trusted, council, has_reached }
    }

    fn can_join(node: &Waiting, council: &str) -> bool {
        let seat = Seat::new(node.node, [5; 32], ["10.0.0.5:7005", council]).unwrap();
        node.can_join(&seat, 0, &[1, 2, 3, 4].map(key))
    }

    #[test]
    fn a_node_joins_only_if_it_reaches_a_member_and_believes_any_quorum() {
        assert!(can_join(&node(&[1, 2, 3, 9], true), "e.test:7105"));
        assert!(!can_join(&node(&[1, 8, 9, 4], true), "e.test:7105"));
        assert!(!can_join(&node(&[1, 2, 3, 4], false), "e.test:7105"));
    }

    #[test]
    fn a_node_joins_only_at_its_address_for_pbft() {
        let node = node(&[1, 2, 3, 4], true);
        assert!(can_join(&node, "10.0.0.5:7105"));
        assert!(!can_join(&node, "e.test:7109"));
        assert!(!can_join(&node, "f.test:7105"));
    }
}
