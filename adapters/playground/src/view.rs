//! The state of the group as one list of numbers. `page/live.js` reads them in the same order.

use crate::group::{
    Broken, Content, EPOCH, Flight, Group, Link, MEMBERS, PEOPLE, SCOPES, STRANGER, name,
};
use quorate::Machine;
use quorate::id::{Index, Slot};
use quorate::lease::{Command, Name};
use quorate::raft::Message;
use quorate::replica::{Body, Request};

/// How many of a member's newest entries the page shows.
const SHOWN: u64 = 28;

/// Replaces the list by the present state. News is written once.
pub fn write(group: &mut Group, list: &mut Vec<f64>) {
    list.clear();
    let mut put = |numbers: &[u64]| list.extend(numbers.iter().map(|number| *number as f64));
    let broken = match group.broken {
        None => [0; 4],
        Some(Broken::Leaders(one, other, term)) => [1, one as u64, other as u64, term.number()],
        Some(Broken::States(one, other, at)) => [2, one as u64, other as u64, at.number()],
        Some(Broken::Holders(one, other)) => [3, one as u64, other as u64, 0],
    };
    put(&[0, group.now]);
    put(&broken);
    for member in &group.members {
        put(&[u64::from(member.is_slow), u64::from(member.lies)]);
        let Some(machine) = &member.machine else {
            put(&[0; 9]);
            continue;
        };
        let raft = machine.raft();
        let role = match raft.role() {
            "follower" => 1,
            "canvasser" => 2,
            "candidate" => 3,
            "leader" => 4,
            _ => 5,
        };
        let known = |slot: Option<Slot>| slot.map_or(0, |slot| u64::from(slot.number()) + 1);
        let (start, last) = (raft.log().start().index.number(), raft.log().last().index.number());
        let first = start.max(last.saturating_sub(SHOWN));
        put(&[role, raft.term().number(), known(raft.vote()), known(raft.leader())]);
        put(&[raft.commit().number(), machine.applied().entry.index.number(), first]);
        let timer = raft.deadline().map_or(0, |at| at.as_micros().saturating_sub(group.now));
        put(&[timer, last - first]);
        let shown = machine.entries(Index::new(first + 1), Index::new(last));
        for (entry, at) in shown.into_iter().zip(first + 1..) {
            let term = raft.log().term_at(Index::new(at)).map_or(0, |term| term.number());
            put(&[term, kind_of_entry(&entry.body)]);
        }
    }
    for one in 0..MEMBERS {
        for other in one + 1..MEMBERS {
            let Link { is_cut, is_slow } = group.links[one][other];
            put(&[u64::from(is_cut) + 2 * u64::from(is_slow)]);
        }
    }
    let machines = group.members.iter().filter_map(|member| member.machine.as_ref());
    let newest = machines.max_by_key(|machine| machine.applied().entry.index);
    for scope in SCOPES {
        let lease = newest.and_then(|machine| machine.state().lease(&name(scope)));
        put(&lease.map_or([0; 4], |lease| {
            let now = (EPOCH + group.now) / 1_000;
            let left = lease.expires_at.millis().saturating_sub(now);
            let (token, lasts) = (lease.token.index().number(), lease.duration.as_millis());
            [number_of(&lease.holder), token, left, lasts]
        }));
    }
    let now = group.time().mono;
    for person in &group.people {
        put(&person
            .holds(now)
            .map_or([0; 2], |(scope, token, _)| [scope as u64 + 1, token.index().number()]));
    }
    put(&[group.flights.len() as u64]);
    for Flight { number, from, to, sent, arrives, content } in &group.flights {
        put(&[*number, *from as u64, *to as u64, *sent, *arrives, kind_of_message(content)]);
    }
    put(&[group.news.len() as u64]);
    for (at, news, lane, one, other) in group.news.drain(..) {
        put(&[at, news as u64, lane as u64, one, other]);
    }
    if let Some(length) = list.first().map(|_| list.len()) {
        list[0] = length as f64;
    }
}

/// The number of a client, counted from one, and after them the stranger.
fn number_of(holder: &Name) -> u64 {
    let place = PEOPLE.iter().chain(&[STRANGER]).position(|it| name(it) == *holder);
    place.map_or(0, |place| place as u64 + 1)
}

fn kind_of_entry(body: &Body<Command>) -> u64 {
    match body {
        Body::Barrier => 0,
        Body::Request(Request::Open { .. }) => 1,
        Body::Request(Request::Command { command, .. }) | Body::Due(command) => match command {
            Command::Acquire { .. } => 2,
            Command::Renew { .. } => 3,
            Command::Release { .. } => 4,
            Command::Expire => 5,
        },
        Body::Change | Body::Roster(_) => 6,
    }
}

fn kind_of_message(content: &Content) -> u64 {
    let Content::Raft(packet) = content else {
        return if matches!(content, Content::Ask { .. }) { 6 } else { 7 };
    };
    match packet.header.message {
        Message::Append { count: 0, .. } | Message::Rest { .. } => 0,
        Message::Append { .. } | Message::Configure { .. } => 1,
        Message::PreVote { .. } | Message::Vote { .. } | Message::Campaign { .. } => 3,
        Message::PreVoteReply { granted, .. } | Message::VoteReply { granted, .. } => {
            if granted {
                4
            } else {
                5
            }
        }
        Message::Chunk { .. } => 8,
        // It tells the time, and refuses nothing.
        Message::Conflict { term, .. } if term.number() == 0 => 2,
        Message::Conflict { .. } | Message::Stale { .. } => 5,
        _ => 2,
    }
}
