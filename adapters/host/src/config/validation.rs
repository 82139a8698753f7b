//! Checks the values in the tables of a file, and makes a [`Config`] of them.

use super::address;
use super::error::{Wrong, wrong};
use super::schema::{File, GroupTable, LeaseTable, MemberTable, NodeTable};
use super::values::{self, word};
use super::{
    Config, EVICTIONS_MS, GroupConfig, LAN_MS, LEASE_DRIFTS, Member, NodeConfig, TIMEOUTS_MS,
    WAN_MS, command_bytes, read_lease,
};
use crate::disk::folder::StateLimits;
use quorate::id::Members;
use quorate::limits::SERVER;
use std::ops::Range;
use std::path::Path;
use toml::Spanned;

/// The value of `clock_drift_ppm` unless the file says otherwise.
const LEASE_DRIFT: u32 = 1_000;

pub(super) fn read(file: &File, folder: &Path) -> Result<Config, Wrong> {
    read_drift(file.lease.as_ref())?;
    read_lease::read(file)?;
    command_bytes::read(file)?;
    let members = read_members(file)?;
    let node = read_node(&file.node, &members, folder)?;
    // A group of a cluster may be on fewer nodes than its founders.
    let voters = if file.groups.is_some() { 1 } else { members.len() };
    let group = read_group(file.consensus_group.as_ref(), members.len(), voters)?;
    Ok(Config { node, members, group })
}

pub(super) fn read_state_limits(file: &File) -> Result<StateLimits, Wrong> {
    let Some(group) = file.consensus_group.as_ref().map(Spanned::get_ref) else {
        return Ok(StateLimits::default());
    };
    let read = |key: &str, value: &Option<Spanned<u32>>, most: usize| {
        let Some(value) = value else { return Ok(None) };
        let given = *value.get_ref();
        if given == 0 || given as usize > most {
            return Err(wrong(value, format!("{key} is {given}; give one from 1 to {most}")));
        }
        if group.tolerates.as_ref().is_some_and(|it| word(it.get_ref()) != "crash") {
            let what =
                format!("{key} has no meaning in a group that tolerates lying members; remove it");
            return Err(wrong(value, what));
        }
        Ok(Some(given))
    };
    Ok(StateLimits {
        sessions: read("sessions", &group.sessions, SERVER.sessions)?,
        leases: read("leases", &group.leases, SERVER.leases)?,
    })
}

fn read_members(file: &File) -> Result<Vec<Member>, Wrong> {
    let mut members: Vec<Member> = Vec::new();
    for table in &file.member {
        let MemberTable { id, address, .. } = table.get_ref();
        if members.len() == Members::MOST {
            let what = format!("more than {} members; remove this one", Members::MOST);
            return Err(wrong(table, what));
        }
        let number = read_id(id)?;
        if members.iter().any(|other| other.id == number) {
            let what = format!("a second member has id {number}; give each member its own");
            return Err(wrong(id, what));
        }
        let address_text = read_address(address)?;
        // Where nodes may lie, a successor has a new id, and its file lists the node that it replaces.
        let own =
            Some(*file.node.get_ref().id.get_ref()).filter(|_| table.get_ref().council.is_some());
        let is_rival = |it: &Member| it.address == address_text && own != Some(it.id.max(number));
        if members.iter().any(is_rival) {
            let what = format!("a second member is at {address_text}; give each its own address");
            return Err(wrong(address, what));
        }
        members.push(Member { id: number, address: address_text });
    }
    Ok(members)
}

fn read_node(
    table: &Spanned<NodeTable>,
    members: &[Member],
    folder: &Path,
) -> Result<NodeConfig, Wrong> {
    let NodeTable { id, listen, advertise, data, .. } = table.get_ref();
    let number = read_id(id)?;
    if !members.is_empty() && !members.iter().any(|member| member.id == number) {
        let what = format!("node {number} is not among the members; add a [[member]] for it");
        return Err(wrong(id, what));
    }
    let data = values::data_folder(data.get_ref(), folder).map_err(|what| wrong(data, what))?;
    table.get_ref().council_listen.as_ref().map(read_address).transpose()?;
    let advertise = advertise.as_ref().map(read_address).transpose()?;
    Ok(NodeConfig { id: number, listen: read_address(listen)?, advertise, data })
}

fn read_group(
    table: Option<&Spanned<GroupTable>>,
    members: usize,
    voters: usize,
) -> Result<GroupConfig, Wrong> {
    let founders = u32::try_from(members).ok().filter(|founders| *founders > 0);
    let default = GroupConfig {
        id: 1,
        replication_factor: founders,
        heartbeat_timeout_ms: founders.map(|_| LAN_MS),
        evict_after_ms: None,
    };
    let Some(table) = table else { return Ok(default) };
    let GroupTable { id, replication_factor, evict_after_ms, .. } = table.get_ref();
    let id = id.as_ref().map_or(Ok(default.id), read_id)?;
    let (least, most) = (voters.max(1), Members::MOST);
    let replication_factor = match replication_factor {
        Some(factor) if !(least..=most).contains(factor.get_ref()) => {
            let what = format!(
                "replication_factor is {}; give one from {least}, for all founders vote, to {most}",
                factor.get_ref()
            );
            return Err(wrong(factor, what));
        }
        Some(factor) => u32::try_from(*factor.get_ref()).ok(),
        None => default.replication_factor,
    };
    let election_timeout = read_election_timeout(table.get_ref())?;
    let heartbeat_timeout_ms = election_timeout.or(default.heartbeat_timeout_ms);
    let evict_after_ms = evict_after_ms.as_ref().map(read_eviction).transpose()?;
    Ok(GroupConfig { id, replication_factor, heartbeat_timeout_ms, evict_after_ms })
}

/// The election timeout in milliseconds, from its key, from the key's older name, or from the preset.
pub(super) fn read_election_timeout(table: &GroupTable) -> Result<Option<u64>, Wrong> {
    let GroupTable { election_timeout_ms: new, heartbeat_timeout_ms: old, preset, .. } = table;
    if let (Some(new), Some(old)) = (new, old)
        && new.get_ref() != old.get_ref()
    {
        let what = format!(
            "election_timeout_ms is {}, but its older name heartbeat_timeout_ms, which still works, is {}; \
             remove heartbeat_timeout_ms",
            new.get_ref(),
            old.get_ref()
        );
        return Err(wrong(old, what));
    }
    match (new.as_ref().or(old.as_ref()), preset) {
        (Some(_), Some(preset)) => {
            let what = "preset and election_timeout_ms (or its older name heartbeat_timeout_ms) are both given; \
                        keep one of them";
            Err(wrong(preset, what))
        }
        (Some(timeout), None) => read_timeout(timeout).map(Some),
        (None, Some(preset)) => read_preset(preset).map(Some),
        (None, None) => Ok(None),
    }
}

pub(super) fn read_drift(table: Option<&LeaseTable>) -> Result<u32, Wrong> {
    match table.and_then(|table| table.clock_drift_ppm.as_ref()) {
        Some(drift) if !LEASE_DRIFTS.contains(drift.get_ref()) => {
            let most = LEASE_DRIFTS.end.saturating_sub(1);
            let what = format!("clock_drift_ppm is {}; give one from 0 to {most}", drift.get_ref());
            Err(wrong(drift, what))
        }
        Some(drift) => Ok(*drift.get_ref()),
        None => Ok(LEASE_DRIFT),
    }
}

fn read_id(id: &Spanned<u64>) -> Result<u64, Wrong> {
    match *id.get_ref() {
        0 => Err(wrong(id, "an id is 0; ids start at 1")),
        number => Ok(number),
    }
}

pub(crate) fn read_address(text: &Spanned<String>) -> Result<String, Wrong> {
    address(text.get_ref()).map_err(|what| wrong(text, what))
}

pub(crate) fn read_timeout(timeout: &Spanned<u64>) -> Result<u64, Wrong> {
    read_millis(timeout, "an election timeout", TIMEOUTS_MS)
}

fn read_eviction(silence: &Spanned<u64>) -> Result<u64, Wrong> {
    read_millis(silence, "an evict_after_ms", EVICTIONS_MS)
}

fn read_millis(value: &Spanned<u64>, name: &str, allowed: Range<u64>) -> Result<u64, Wrong> {
    let millis = *value.get_ref();
    if allowed.contains(&millis) {
        return Ok(millis);
    }
    let (least, most) = (allowed.start, allowed.end.saturating_sub(1));
    Err(wrong(value, format!("{name} of {millis} ms; give one from {least} to {most}")))
}

fn read_preset(preset: &Spanned<String>) -> Result<u64, Wrong> {
    match word(preset.get_ref()).as_str() {
        "lan" => Ok(LAN_MS),
        "wan" => Ok(WAN_MS),
        other => Err(wrong(preset, format!("unknown preset `{other}`; write \"lan\" or \"wan\""))),
    }
}
