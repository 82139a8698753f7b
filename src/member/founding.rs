//! A member's part in the [explicit founding](crate::membership::founding), in every mode. Until the member has begun, its mode gets no
//! frame and no time.

use super::config::slot_among;
use super::frames::Head;
use super::mode::{Context, Own};
use super::records::{Kind, Records};
use super::{Output, RecoverError, Status, Stop};
use crate::codec::{Malformed, decode_all};
use crate::id::NodeId;
use crate::machine::Refused;
use crate::membership::founding::{Act, NotFounded, Order, Report, Round, Stage};
use crate::time::Instant;

/// After how many election timeouts an act gives up, and how often it repeats its orders within one.
const PATIENCE: u64 = 20;
const REPETITIONS: u64 = 4;

/// Takes the place of the number of the modes in the head of a frame about the founding.
const FOUNDING: u8 = 0x40;

#[derive(Clone, Copy)]
enum Message {
    /// `origin` is the sender's [mark](super::backup::Origin::mark).
    Order {
        act: u64,
        order: Order,
        origin: u64,
    },
    Report {
        act: u64,
        round: Round,
        stage: Stage,
    },
    /// The founder has another origin, and obeys no order of this act.
    OtherOrigin {
        act: u64,
    },
}

crate::impl_codec!(enum Message {
    0 => Order { act, order, origin },
    1 => Report { act, round, stage },
    2 => OtherOrigin { act },
});

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Pending {
    act: Act,
    /// Tells its answers from those of earlier acts.
    number: u64,
    repeat_at: Instant,
    until: Instant,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Founding {
    stage: Stage,
    /// The seal of the record of that stage.
    seal: u64,
    /// Whether another founder has begun without this one's files.
    is_left_out: bool,
    pending: Option<Pending>,
}

fn is_founder(own: &Own, node: NodeId) -> bool {
    slot_among(&own.config.founders, node).is_some()
}

/// A founder with a backup waits also if its host has dropped the option since.
fn waits_for_act(own: &Own) -> bool {
    (own.config.founds_explicitly || own.origin.mark() != 0) && is_founder(own, own.node)
}

/// What the head of a frame about the founding has in the place of [`Own::group`].
pub(super) const fn group_of(own: &Own) -> (u64, u8) {
    (own.group.0, own.group.1 ^ FOUNDING)
}

fn send(to: NodeId, message: Message, cx: &mut Context<'_>) {
    let head = Head { group: group_of(cx.own), run: cx.own.run, fragment: None };
    cx.send_with(head, to, encoding!(message));
}

impl Founding {
    pub(super) const BEGUN: Self =
        Self { stage: Stage::Begun, seal: 0, is_left_out: false, pending: None };

    /// Files from before the option have no record of the stage. They have begun if their log has an entry.
    pub(super) fn recover(
        &mut self,
        own: &Own,
        records: Records<'_>,
        has_entry: bool,
    ) -> Result<(), RecoverError> {
        if waits_for_act(own) {
            let otherwise = if has_entry { Stage::Begun } else { Stage::Blank };
            self.stage = records.last(Kind::Founding)?.unwrap_or(otherwise);
        }
        Ok(())
    }

    pub(super) fn image(&self, cx: &mut Context<'_>) {
        if waits_for_act(cx.own) {
            cx.record(Kind::Founding, encoding!(self.stage));
        }
    }

    #[inline]
    pub(super) const fn has_begun(&self) -> bool {
        matches!(self.stage, Stage::Begun)
    }

    /// The status of a member that has not begun.
    pub(super) const fn status(&self) -> Status {
        if self.is_left_out { Status::Stopped(Stop::FoundedWithout) } else { Status::Waiting }
    }

    #[inline]
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.pending.as_ref().map(|it| it.repeat_at)
    }

    /// Begins an act.
    #[cold]
    pub(super) fn found(&mut self, cx: &mut Context<'_>) -> Result<(), Refused> {
        if self.pending.is_some() {
            return Err(Refused::Meaningless);
        }
        let now = cx.now.mono;
        let act = Act::new(cx.own.config.founders.iter().map(|it| it.id));
        self.pending = act.filter(|_| waits_for_act(cx.own)).map(|act| Pending {
            act,
            number: cx.own.run.number.wrapping_add(now.as_micros()),
            repeat_at: now,
            until: now.after(cx.own.config.timeout.times(PATIENCE)),
        });
        if self.pending.is_none() {
            cx.output(Output::Founded(Err(NotFounded::NotExplicit)));
        }
        Ok(())
    }

    /// Another node runs its mode. If that is a founder, every founder was prepared.
    #[cold]
    pub(super) fn note_begun(&mut self, node: NodeId, cx: &mut Context<'_>) {
        match self.stage {
            _ if !is_founder(cx.own, node) => {}
            Stage::Blank => self.is_left_out = true,
            Stage::Prepared | Stage::Begun => self.advance(Stage::Begun, cx),
        }
    }

    fn advance(&mut self, stage: Stage, cx: &mut Context<'_>) {
        if stage != self.stage {
            self.stage = stage;
            self.seal = cx.record(Kind::Founding, encoding!(stage));
        }
    }

    /// Takes an order. Returns the stage to report, once that is durable.
    fn obey(&mut self, order: Order, cx: &mut Context<'_>) -> Option<Stage> {
        self.advance(Report { stage: self.stage, run: cx.own.run.number }.obey(order), cx);
        cx.journal.is_durable(self.seal).then_some(self.stage)
    }

    /// Handles a frame about the founding, from this run of a node.
    #[cold]
    pub(super) fn hear(
        &mut self,
        from: NodeId,
        run: u64,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        match decode_all(bytes)? {
            _ if !is_founder(cx.own, from) => return Err(Malformed),
            Message::Order { act, origin, .. } if origin != cx.own.origin.mark() => {
                send(from, Message::OtherOrigin { act }, cx);
            }
            Message::OtherOrigin { act } => {
                if self.pending.as_ref().is_some_and(|it| it.number == act) {
                    self.end(Err(NotFounded::OtherBackup(from)), cx);
                }
            }
            Message::Order { act, order, .. } => {
                if let Some(stage) = self.obey(order, cx) {
                    send(from, Message::Report { act, round: order.round, stage }, cx);
                }
            }
            Message::Report { act, round, stage } => {
                if self.pending.as_ref().is_some_and(|it| it.number == act) {
                    self.count(from, round, Report { stage, run }, cx);
                }
            }
        }
        Ok(())
    }

    fn count(&mut self, from: NodeId, round: Round, report: Report, cx: &mut Context<'_>) {
        let Some(pending) = &mut self.pending else { return };
        let before = pending.act.round();
        if let Some(outcome) = pending.act.hear(from, round, report) {
            self.end(outcome, cx);
        } else if pending.act.round() != before {
            pending.repeat_at = cx.now.mono;
        }
    }

    fn end(&mut self, outcome: Result<(), NotFounded>, cx: &mut Context<'_>) {
        if self.pending.take().is_some() {
            cx.output(Output::Founded(outcome));
        }
    }

    /// Ends the act of a member that stops.
    pub(super) fn give_up(&mut self, cx: &mut Context<'_>) {
        let why =
            if self.has_begun() { NotFounded::Exists } else { NotFounded::LostDisk(cx.own.node) };
        self.end(Err(why), cx);
    }

    /// Sends the orders that are due.
    #[inline]
    pub(super) fn settle(&mut self, cx: &mut Context<'_>) {
        while cx.is_due(self.deadline()) {
            self.send_orders(cx);
        }
    }

    #[cold]
    fn send_orders(&mut self, cx: &mut Context<'_>) {
        let Some(pending) = &mut self.pending else { return };
        if pending.until <= cx.now.mono {
            let why = pending.act.give_up();
            return self.end(Err(why), cx);
        }
        pending.repeat_at =
            cx.now.mono.after(cx.own.config.timeout.divided(REPETITIONS)).min(pending.until);
        if !cx.journal.is_open() {
            return;
        }
        let me = cx.own.node;
        for (to, order) in pending.act.orders().filter(|it| it.0 != me) {
            send(
                to,
                Message::Order { act: pending.number, order, origin: cx.own.origin.mark() },
                cx,
            );
        }
        let own_order = pending.act.orders().find(|it| it.0 == me);
        if let Some((_, order)) = own_order
            && let Some(stage) = self.obey(order, cx)
        {
            self.count(me, order.round, Report { stage, run: cx.own.run.number }, cx);
        }
    }
}
