//! How a leader takes proposals: in their order, and each once. It keeps nothing about a proposer beside the requests themselves.

use super::{Answer, Heard, Message, Offer};
use crate::codec::{Codec, Malformed};
use crate::id::{Index, Slot};
use crate::member::Mode;
use crate::member::encoded::{Command, SharedCommand};
use crate::member::growth::Room;
use crate::member::mode::Context;
use crate::member::requests::{Caller, Unfit};
use crate::replica::{Body, Input, Request, client_behind};

/// Handles a message of another member.
#[inline(never)]
pub(in crate::member) fn hear(
    mode: &mut impl Mode,
    from: Slot,
    mut bytes: &[u8],
    cx: &mut Context<'_>,
) -> Result<(), Malformed> {
    let offer = match Message::decode(&mut bytes)? {
        Message::Offer(it) if client_behind(it.session).is_none() => it,
        Message::Offer(_) => return Err(Malformed),
        Message::Answer(answer) => {
            cx.waiting.heard.clear();
            // A board that makes no proposals has no room.
            let _ = cx.waiting.heard.push(Heard { leader: from, answer });
            return Ok(());
        }
    };
    let Some(expected) = next_expected(mode, offer, cx) else { return Ok(()) };
    if expected < offer.first {
        let answer = Answer { session: offer.session, next: expected, has_gap: true };
        mode.send_for_proposals(from, encoding!(Message::Answer(answer)), cx);
        return Ok(());
    }
    let mut number = offer.first;
    let longest = cx.own.config.longest_command();
    while !bytes.is_empty() {
        let command = SharedCommand::decode(&mut bytes)?;
        if command.len() > longest {
            return Err(Malformed);
        }
        if number >= expected {
            let objection = mode.replica().state().admit(&command).err();
            // A command is too new if the sender has seen a raise that this member has not applied yet.
            let must_wait =
                objection == Some(Unfit::TooNew) || cx.waiting.room_for_followers() == 0;
            if must_wait || !take(mode, (offer, number), objection.is_none().then_some(command), cx)
            {
                break;
            }
        }
        number = number.saturating_add(1);
    }
    if offer.wants_answer {
        let answer = Answer { session: offer.session, next: number.max(expected), has_gap: false };
        mode.send_for_proposals(from, encoding!(Message::Answer(answer)), cx);
    }
    #[cfg(feature = "alloc")]
    cx.hasten_commits(mode);
    Ok(())
}

/// The number of the command that this member takes next in a session. It opens the session if necessary. `None` if it takes none now.
pub(super) fn next_expected(
    mode: &mut impl Mode,
    offer: Offer,
    cx: &mut Context<'_>,
) -> Option<u64> {
    if !mode.replica().raft().leads() {
        return None;
    }
    if let Some(unopened_at) = offer.unopened_at {
        open(mode, offer, unopened_at, cx)?;
    }
    let waiting = cx.waiting.last_of(offer.session);
    let last = waiting.unwrap_or_else(|| mode.replica().last_sequence(offer.session));
    Some(last.saturating_add(1).max(offer.oldest))
}

/// Makes sure that the log opens the session exactly once. The sender has seen no opening up to `unopened_at`, and this member looks at the
/// entries after that. The request skips the queue, because another leader could open the session while it waited there.
#[cold]
fn open(
    mode: &mut impl Mode,
    offer: Offer,
    unopened_at: Index,
    cx: &mut Context<'_>,
) -> Option<()> {
    let request = Request::Open { client: offer.session };
    let log = mode.replica().raft().log();
    if unopened_at < log.start().index {
        return None;
    }
    let is_opening = |body: &Body<Command>| matches!(body, Body::Request(it) if *it == request);
    if mode.replica().entries(unopened_at.next(), log.last().index).any(|it| is_opening(&it.body)) {
        return Some(());
    }
    (mode.room() > 0).then(|| mode.feed(Input::Submit { requests: &[request] }, cx).ok())?
}

/// Lets a command wait for the log, and returns whether the state has room. The queue must have some. Without a command, the entry only uses the number.
#[inline]
pub(super) fn take(
    mode: &impl Mode,
    (offer, sequence): (Offer, u64),
    mut command: Option<SharedCommand>,
    cx: &mut Context<'_>,
) -> bool {
    let replica = mode.replica();
    if replica.is_too_large() {
        let bytes = command.as_deref().unwrap_or_default();
        match cx.room_for_normal(replica, offer.session, bytes) {
            Room::Enough => {}
            Room::Lacking if !replica.overflows() => command = None,
            Room::Lacking | Room::Unknown => return false,
        }
    }
    let command = command.map_or(Command::NOTHING, Command::Whole);
    cx.hold(Caller::PROPOSER, Request::Command { client: offer.session, sequence, command });
    true
}
