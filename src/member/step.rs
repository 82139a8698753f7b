//! A step of a member.

use super::buffers::Spare;
use super::early::{Early, Order};
use super::founding::{self, Founding};
use super::frames::{Fragment, Head};
use super::journal::Journal;
use super::mode::{Context, Own, Run};
use super::proposals::Proposals;
use super::serve::serve;
use super::{Input, Member, Mode, Output, Status, Stop, ceiling, effects};
use crate::codec::{Codec, Malformed};
use crate::event::{Event, Ignored, SteppedDown};
use crate::id::NodeId;
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::raft::DISK_PATIENCE;
use crate::replica;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now};

impl<M: Mode> Machine for Member<M> {
    type Input<'a> = Input<'a>;
    type Output = Output;

    fn step<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        self.take_step(now, input, &mut |it| {
            if out.perform(&it) {
                return it.into_spare();
            }
            out.push(it);
            Spare::default()
        })
    }

    fn deadline(&self) -> Option<Instant> {
        match self.status {
            Status::Starting if self.journal.is_syncing() => self.founding.deadline(),
            Status::Starting => Some(self.now),
            Status::Waiting if self.journal.is_closing() => None,
            Status::Waiting if !self.founding.has_begun() => self.founding.deadline(),
            Status::Waiting | Status::Running => {
                #[cfg(feature = "alloc")]
                if self.background.is_due() {
                    return Some(self.now);
                }
                let gives_up_at = disk_deadline(&self.mode, &self.journal, &self.own);
                #[cfg(feature = "alloc")]
                let gives_up_at =
                    gives_up_at.into_iter().chain(self.waiting.backup.map(|it| it.repeat_at));
                self.mode
                    .deadline()
                    .into_iter()
                    .chain(gives_up_at)
                    .chain(self.early.deadline())
                    .chain(self.waiting.deadline())
                    .chain(self.proposals.deadline(&self.own))
                    .chain(self.founding.deadline())
                    .min()
            }
            Status::Left | Status::Stopped(_) => None,
        }
    }

    fn max_outputs(&self) -> usize {
        usize::MAX
    }
}

impl<M: Mode> Member<M> {
    fn take_step(
        &mut self,
        now: Now,
        input: Input<'_>,
        out: &mut dyn FnMut(Output) -> Spare,
    ) -> Result<(), Refused> {
        let Self {
            mode,
            own,
            founding,
            journal,
            tickets,
            early,
            waiting,
            proposals,
            buffers,
            status,
            ..
        } = self;
        let cx = &mut Context {
            now: Now { mono: now.mono.max(self.now), ..now },
            own,
            journal,
            waiting,
            buffers,
            out,
            has_halted: false,
            order: Order::MustTake,
        };
        if cx.journal.is_closing() {
            return await_last_sync(mode, status, input, cx);
        }
        let held = cx.waiting.held_count();
        match (input, *status) {
            (_, Status::Left | Status::Stopped(_)) => return Err(Refused::Stopped),
            (Input::Synced(receipt), _) => {
                if let Some(written) = cx.confirm(receipt).filter(|_| cx.journal.is_open()) {
                    mode.synced(&written, cx);
                }
            }
            (Input::Read(number), Status::Running) => cx.read(mode, number)?,
            (Input::Remove(node), Status::Running) => mode.remove(node, None)?,
            (Input::Replace { old, new }, Status::Running) => mode.remove(old, Some(new))?,
            (Input::Transfer(to), Status::Running) => cx.begin_transfer(mode, to)?,
            (Input::Read(_) | Input::Remove(_) | Input::Replace { .. } | Input::Transfer(_), _) => {
                return Err(Refused::NotLeader { leader: None });
            }
            #[cfg(feature = "alloc")]
            (Input::Backup, status) => cx.begin_backup(mode, status)?,
            (Input::Found, _) => founding.found(cx)?,
            // The senders repeat what arrives too early.
            (Input::Tick, _) | (_, Status::Starting) => {}
            (Input::Frame { from, bytes }, _) => {
                if receive(mode, founding, early, (from, bytes), cx).is_err() {
                    cx.event(Event::Unheeded { from, why: Ignored::Malformed });
                }
            }
            (Input::Request { from, bytes }, _) => {
                if serve(mode, *status, tickets, (from, bytes), cx).is_err() {
                    cx.event(Event::Ignored { from: crate::pbft::CLIENT, why: Ignored::Malformed });
                }
            }
        }
        if early.deadline().is_some() && mode.why_unusable().is_none() {
            early.release(mode, cx);
        }
        self.now = cx.now.mono;
        founding.settle(cx);
        if cx.journal.is_open() && mode.why_unusable().is_none() {
            let only_waits =
                matches!(input, Input::Request { .. }) && cx.waiting.held_count() > held;
            settle(mode, founding, proposals, only_waits, cx);
            #[cfg(feature = "alloc")]
            self.background.follow(mode, cx);
        }
        // The replica's log may be ahead of such a state, and what the step has concluded from both is wrong. So it ends like a crash.
        let unusable = mode.why_unusable().or(cx.waiting.trials.why_unusable());
        let is_usable = unusable.is_none();
        cx.follow_transfer(mode, is_usable);
        #[cfg(feature = "alloc")]
        cx.follow_backup(mode, is_usable);
        proposals.follow(mode, is_usable, cx);
        effects::report(mode, is_usable, cx);
        ceiling::report(mode.state_mut(), cx);
        if unusable.is_some() {
            cx.give_up();
            founding.give_up(cx);
            cx.has_halted = true;
        }
        if cx.journal.is_closing() {
            *status = Status::Waiting;
            (cx.out)(Output::Status(*status));
            return Ok(());
        }
        cx.follow_rules(mode.replica().state().rules_number());
        #[cfg(feature = "alloc")]
        if cx.prepare_image(mode.replica()) {
            cx.end_draft(|cx| write_image(mode, founding, cx));
        }
        cx.finish(|cx| write_image(mode, founding, cx));
        if !matches!(*status, Status::Running) || cx.has_halted || !runs(mode, founding) {
            report_status(mode, founding, status, unusable, cx);
        }
        Ok(())
    }
}

fn write_image(mode: &mut impl Mode, founding: &Founding, cx: &mut Context<'_>) {
    founding.image(cx);
    mode.image(cx);
}

/// Does what is due or has become possible. A request that `only_waits` for its submission has changed nothing in the mode.
#[inline(always)]
fn settle(
    mode: &mut impl Mode,
    founding: &Founding,
    proposals: &mut Proposals,
    only_waits: bool,
    cx: &mut Context<'_>,
) {
    if cx.is_due(disk_deadline(mode, cx.journal, cx.own)) {
        step_down(mode, cx);
    }
    if founding.has_begun() && !only_waits {
        mode.settle(cx);
    }
    proposals.send(mode, cx);
    if cx.submit(mode) && founding.has_begun() {
        mode.settle(cx);
    }
    #[cfg(feature = "alloc")]
    cx.tell_commits(mode);
    cx.watch_wall_clock(mode);
}

#[inline]
fn runs(mode: &impl Mode, founding: &Founding) -> bool {
    founding.has_begun() && matches!(mode.status(), Status::Running) && !mode.is_outdated()
}

/// Tells the host if the step has changed the status.
#[inline(never)]
fn report_status(
    mode: &impl Mode,
    founding: &mut Founding,
    status: &mut Status,
    unusable: Option<Stop>,
    cx: &mut Context<'_>,
) {
    let present = match mode.status() {
        _ if !founding.has_begun() => founding.status(),
        Status::Running if mode.is_outdated() => Status::Waiting,
        other => other,
    };
    if cx.has_halted {
        *status = Status::Stopped(unusable.unwrap_or(Stop::NoRoom));
        (cx.out)(Output::Status(*status));
    } else if cx.journal.is_open() && *status != present {
        *status = present;
        if present != Status::Running {
            cx.give_up();
        }
        if matches!(present, Status::Left | Status::Stopped(_)) {
            founding.give_up(cx);
        }
        cx.output(Output::Status(*status));
    }
}

/// A member reports its stop once its last records are durable, because the host may then end at once.
#[cold]
fn await_last_sync(
    mode: &mut impl Mode,
    status: &mut Status,
    input: Input<'_>,
    cx: &mut Context<'_>,
) -> Result<(), Refused> {
    match input {
        Input::Synced(receipt) => cx.confirm_last(receipt),
        Input::Read(_) | Input::Remove(_) | Input::Replace { .. } | Input::Transfer(_) => {
            return Err(Refused::NotLeader { leader: None });
        }
        #[cfg(feature = "alloc")]
        Input::Backup => return Err(Refused::Stopped),
        Input::Found => return Err(Refused::Stopped),
        Input::Tick | Input::Frame { .. } | Input::Request { .. } => {}
    }
    mode.state_mut().effects.end_reports();
    if !cx.journal.is_closing() {
        *status = Status::Stopped(mode.why_unusable().unwrap_or(Stop::StateFailed));
        cx.output(Output::Status(*status));
    }
    Ok(())
}

/// When a leader gives up on the sync that is under way. Raft watches only its own writes, and requests wait behind any sync. So without
/// this, a leader whose disk hangs at another record would send heartbeats for ever, and take no command.
fn disk_deadline(mode: &impl Mode, journal: &Journal, own: &Own) -> Option<Instant> {
    let since = journal.syncs_since().filter(|_| mode.replica().raft().leads())?;
    Some(since.after(own.config.timeout.times(DISK_PATIENCE)))
}

/// Ends the leadership, and names the disk as the reason.
#[inline(never)]
fn step_down(mode: &mut impl Mode, cx: &mut Context<'_>) {
    let out = &mut |it| match it {
        Output::Event(Event::SteppedDown { term, why: SteppedDown::Asked }) => {
            (cx.out)(Output::Event(Event::SteppedDown { term, why: SteppedDown::DiskSilent }))
        }
        other => (cx.out)(other),
    };
    let inner =
        &mut Context { journal: cx.journal, waiting: cx.waiting, buffers: cx.buffers, out, ..*cx };
    let _ = mode.feed(replica::Input::StepDown, inner);
    cx.has_halted = inner.has_halted;
}

/// Handles a frame.
fn receive(
    mode: &mut impl Mode,
    founding: &mut Founding,
    early: &mut Early,
    (from, mut bytes): (NodeId, &[u8]),
    cx: &mut Context<'_>,
) -> Result<(), Malformed> {
    let head = Head::decode(&mut bytes)?;
    match head.fragment {
        None if head.group == founding::group_of(cx.own) => {
            founding.hear(from, head.run.number, bytes, cx)?;
        }
        _ if head.group != cx.own.group => cx.output(Output::Foreign(from)),
        _ if from == cx.own.node || bytes.len() > cx.own.config.frame => return Err(Malformed),
        _ if !founding.has_begun() => founding.note_begun(from, cx),
        None => early.hear(mode, (from, head.run), bytes, cx)?,
        Some(fragment) => receive_fragment(mode, (from, head.run), (fragment, bytes), cx)?,
    }
    Ok(())
}

#[inline(never)]
fn receive_fragment(
    mode: &mut impl Mode,
    from: (NodeId, Run),
    (fragment, bytes): (Fragment, &[u8]),
    cx: &mut Context<'_>,
) -> Result<(), Malformed> {
    if let Some(message) = &mode.gather(from.0, fragment, bytes) {
        mode.hear(from, message, cx)?;
    }
    Ok(())
}
