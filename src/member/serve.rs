//! Decides what becomes of a client's request.

use super::encoded::{Command, SharedCommand};
use super::mode::Context;
use super::requests::{Ask, Caller, Reply, Unfit, WITH_END, WITH_MEMBERS, WITH_QUERY, WITH_ROOM};
use super::tickets::{Admission, Tickets};
use super::{Mode, Status};
use crate::codec::{Codec, Malformed, decode_all};
use crate::replica::Request;

/// Handles a client's request.
#[cfg_attr(not(feature = "alloc"), inline(never))]
pub(super) fn serve(
    mode: &mut impl Mode,
    status: Status,
    tickets: &mut Tickets,
    (address, mut bytes): (u64, &[u8]),
    cx: &mut Context<'_>,
) -> Result<(), Malformed> {
    let (group, attempt, ask): (u64, _, Ask) = Codec::decode(&mut bytes)?;
    let from = Caller { address, attempt };
    let admission = ask.ticket().map(|it| tickets.admit(attempt, it));
    let is_new = admission == Some(Admission::First) && !matches!(ask, Ask::Open(..));
    let objection = is_new.then(|| mode.replica().state().admit(bytes).err()).flatten();
    let is_short = bytes.len() <= cx.own.config.longest_command();
    match (ask, admission, is_short, objection) {
        _ if group != cx.own.fingerprint => cx.reply(from, Reply::Foreign),
        (Ask::Ticket, ..) if bytes.first() == Some(&WITH_QUERY) => {
            cx.take_query(mode, status, from, bytes.get(1..).unwrap_or_default())?;
        }
        (Ask::Ticket, ..) if bytes.first() == Some(&WITH_END) => {
            let (_, need): (u8, _) = decode_all(bytes)?;
            mode.serve_end(from, need, cx);
        }
        (Ask::Ticket, ..) if bytes == WITH_ROOM && !mode.invite(from, cx) => {}
        (Ask::Ticket, ..) => {
            let reply = Reply::Ticket { ticket: tickets.issue(), is_degraded: mode.is_degraded() };
            match mode.member_list(cx.own).filter(|_| bytes == WITH_MEMBERS) {
                Some(list) => _ = cx.answer(from, encoding!(reply, list)),
                None => cx.reply(from, reply),
            }
        }
        (Ask::Signed, ..) => mode.take_signed(from, bytes, cx),
        (.., false, _) => cx.reply(from, Reply::Rejected),
        (_, Some(Admission::Forgotten), ..) => cx.reply(from, Reply::Unknown),
        (.., Some(Unfit::TooNew)) => refuse_as_too_new(mode, from, ask, cx),
        (Ask::Unmerged(_), Some(it @ (Admission::First | Admission::Repeated)), ..) => {
            mode.take_unmerged(from, bytes, it == Admission::Repeated, cx);
        }
        (_, Some(Admission::First), ..) if cx.refuses_for_size(mode, (from, ask), bytes) => {}
        (Ask::Open(_, client), Some(Admission::First), ..) => {
            cx.hold(from, Request::Open { client });
        }
        (Ask::Command(_, client, sequence), Some(Admission::First), ..) => {
            // A later release might read invalid bytes as a command, after the client was told that they have no effect.
            let valid = SharedCommand::copy_of(bytes).filter(|_| objection.is_none());
            let command = valid.map_or(Command::NOTHING, Command::Whole);
            cx.hold(from, Request::Command { client, sequence, command });
        }
        // The first copy, or a later attempt, gets the answer.
        _ => {}
    }
    Ok(())
}

/// Answers a command that needs a higher version. Only a member that could have taken it has the last word, because any other one may
/// have an older state.
fn refuse_as_too_new(mode: &impl Mode, to: Caller, ask: Ask, cx: &mut Context<'_>) {
    let replica = mode.replica();
    if matches!(ask, Ask::Unmerged(_))
        || (replica.leads_and_is_current() && !mode.expects_version())
    {
        cx.answer(to, encoding!(Reply::Rejected, Unfit::TooNew));
    } else if replica.raft().leads() {
        cx.reply(to, Reply::Busy);
    } else {
        cx.reply(to, Reply::NotLeader(replica.raft().leader().and_then(|it| mode.node_at(it))));
    }
}
