//! The addresses of the nodes of a new group.

use super::{Options, Tolerates};
use crate::verdict::Failure;
use quorate::id::Members;
use quorate_host::config::{address, cluster};
use quorate_host::sorted::SortedSet;
use std::fmt;
use std::net::IpAddr;

/// How far a node's port for the council is above its first one.
const COUNCIL: u16 = 100;
/// How far the HTTP port in the printed commands is above a node's first one.
const HTTP: u16 = 1_000;
/// The fewest members that tolerate a liar.
const FEWEST_WITH_LIAR: usize = 4;

/// Where others reach a port of a node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Address {
    /// An IPv6 address has its brackets.
    host: String,
    port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl Address {
    /// Parses an address on the command line. Its host goes into files, certificates and printed commands as it is.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let text = address(text)?;
        let split = text.rsplit_once(':').and_then(|(host, port)| {
            Some(Self { host: host.to_owned(), port: port.parse().ok()? })
        });
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
        let is_reachable = |it: &Self| match it.ip() {
            Some(ip) => !ip.is_unspecified(),
            None => it.host.chars().all(is_plain) && !it.host.starts_with('-'),
        };
        let advice = "write the host name or the IP address at which others reach the node";
        split.filter(is_reachable).ok_or_else(|| advice.to_owned())
    }

    /// The host as a certificate names it.
    pub(super) fn host(&self) -> &str {
        self.host.trim_matches(['[', ']'])
    }

    fn ip(&self) -> Option<IpAddr> {
        self.host().parse().ok()
    }

    /// What a node listens on. On its own machine a host name often stands for loopback, which others do not reach.
    pub(super) fn listen(&self) -> Self {
        let is_own = self.ip().is_some() || self.host == "localhost";
        if is_own { self.clone() } else { Self { host: "0.0.0.0".to_owned(), port: self.port } }
    }

    fn above(&self, ports: u16) -> Option<Self> {
        Some(Self { host: self.host.clone(), port: self.port.checked_add(ports)? })
    }
}

/// A node of the new group.
pub(super) struct Place {
    pub(super) id: u64,
    pub(super) address: Address,
    /// Only in a group that tolerates liars.
    pub(super) council: Option<Address>,
    /// `None` if there is no such port, or another node has it.
    pub(super) http: Option<Address>,
}

pub(super) fn of(options: &Options) -> Result<Vec<Place>, Failure> {
    let has_council = options.tolerates == Tolerates::Byzantine;
    let given = Some(options.addresses.len()).filter(|count| *count > 0);
    let usual = if has_council || options.pbft { FEWEST_WITH_LIAR } else { 3 };
    let count = options.nodes.or(given).unwrap_or(usual);
    let usage = |line: String| Err(Failure::Usage(line));
    if let Some(given) = given.filter(|given| *given != count) {
        return usage(format!(
            "--nodes is {count}, but --addresses has {given}; leave out --nodes"
        ));
    }
    let fewest = if has_council || options.pbft { FEWEST_WITH_LIAR } else { 1 };
    // Further nodes join such a cluster.
    let most = if options.cluster && !has_council { cluster::NODES } else { Members::MOST };
    if !(fewest..=most).contains(&count) {
        return usage(format!("such a group cannot have {count} nodes; give {fewest} to {most}"));
    }
    let too_high =
        || Failure::Usage("a node would need a port above 65535; give lower ports".into());
    let first = Address { host: "127.0.0.1".to_owned(), port: options.port };
    let mut places = Vec::new();
    for place in (0..=u16::MAX).take(count) {
        let address = options.addresses.get(usize::from(place)).cloned();
        let address = address.or_else(|| first.above(place)).ok_or_else(too_high)?;
        let council = has_council.then(|| address.above(COUNCIL).ok_or_else(too_high));
        let (id, http) = (u64::from(place) + 1, address.above(HTTP));
        places.push(Place { id, address, council: council.transpose()?, http });
    }
    let mut taken = SortedSet::new();
    for address in places.iter().flat_map(|it| it.council.iter().chain([&it.address])) {
        if !taken.insert(address.clone()) {
            let also = if has_council { ", and leave the port 100 above it free" } else { "" };
            return usage(format!("two nodes would listen on {address}; give each its own{also}"));
        }
    }
    for place in &mut places {
        place.http.take_if(|it| taken.contains(it));
    }
    Ok(places)
}
