//! **A change ends no group** (dissertation 4.2.2). If all messages in flight are lost, and the members reach each other from then on,
//! a voter becomes the leader and commits its log.

use super::envelopes;
use super::member::{Member, Move};
use crate::explore::Broken;
use std::collections::VecDeque;

/// How often each member's timer fires. The first time may only tell it of a higher term, and a member that leaves may lead before it.
const ROUNDS: usize = 3;

pub(super) fn check(mut members: Vec<Member>) -> Result<(), Broken> {
    for at in 0..members.len() {
        if members[at].machine().leads() {
            settle(&mut members, at, Move::Silence)?;
        }
    }
    for at in (0..members.len()).cycle().take(ROUNDS * members.len()) {
        let leader = members.iter().position(|it| it.machine().leads());
        match leader {
            Some(leader) => settle(&mut members, leader, Move::Beat)?,
            None => settle(&mut members, at, Move::Ring)?,
        }
        if members.iter().any(serves) {
            return Ok(());
        }
    }
    let how = "no voter is elected, although all members reach each other".to_owned();
    Err(Broken { law: "electability", how })
}

fn serves(member: &Member) -> bool {
    let raft = member.machine();
    let is_voter = raft.configuration().electorate().contains(raft.config().me);
    raft.leads() && is_voter && raft.commit() == raft.log().last().index
}

/// Takes a step. Then finishes all writes and delivers all messages, until none is left.
fn settle(members: &mut [Member], at: usize, first: Move) -> Result<(), Broken> {
    let mut waiting = VecDeque::from([(at, first)]);
    while let Some((at, happens)) = waiting.pop_front().or_else(|| write_of(members)) {
        if let Some((next, outputs)) = members[at].after(happens)? {
            let sent = envelopes(next.machine().config().me, &outputs);
            waiting.extend(sent.map(|it| (it.to.position(), Move::Hear(it))));
            members[at] = next;
        }
    }
    Ok(())
}

fn write_of(members: &[Member]) -> Option<(usize, Move)> {
    let at = members.iter().position(|it| it.pending() > 0)?;
    Some((at, Move::Persist(members[at].pending())))
}
