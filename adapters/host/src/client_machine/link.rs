//! The line of a signed client to one member. What it sends may be lost: the client repeats what matters.

use super::Io;
use super::dial::{Ending, Target};
use super::lines::{Event, LineId, Readiness};
use super::steps::Steps;
use crate::client::links::{PATIENCE, PAUSE};
use crate::wire::connect::{backoff, link_patience};
use crate::wire::frame;
use quorate::time::Instant;
use serde::de::DeserializeOwned;
use std::mem;

/// How many bytes may wait for a line that is not ready.
const WAITING: usize = 32 << 20;

/// It connects when it has something to send.
pub(super) struct Link {
    target: Target,
    /// The part of its agent.
    part: usize,
    line: Option<LineId>,
    /// Set while it connects. An attempt that fails after this time has taken too long.
    late_at: Option<Instant>,
    waiting: Vec<u8>,
    /// How many attempts in a row have taken too long.
    timeouts: usize,
    /// Since when attempts have failed, and until when the link drops all frames because of that.
    failing_since: Option<Instant>,
    rests_until: Instant,
}

impl Link {
    pub(super) const fn new(target: Target, part: usize) -> Self {
        Self {
            target,
            part,
            line: None,
            late_at: None,
            waiting: Vec::new(),
            timeouts: 0,
            failing_since: None,
            rests_until: Instant::ORIGIN,
        }
    }

    pub(super) fn has(&self, line: LineId) -> bool {
        self.line == Some(line)
    }

    pub(super) fn send(&mut self, io: &mut Io, frames: &[u8]) {
        let now = io.now.mono;
        if now < self.rests_until {
            return;
        }
        let line = *self.line.get_or_insert_with(|| {
            let each = link_patience(PATIENCE.into(), self.timeouts, 1);
            self.late_at = Some(now.after(each));
            io.lines.open(now, io.party(self.part), self.target.clone(), Steps::of(now, each))
        });
        if matches!(io.lines.readiness(line), Readiness::Ready(_)) {
            io.lines.send(line, frames);
        } else if self.waiting.len() + frames.len() <= WAITING {
            self.waiting.extend_from_slice(frames);
        }
    }

    /// Takes an event of its line. Returns what the member has sent.
    pub(super) fn hear<T: DeserializeOwned>(&mut self, io: &mut Io, event: Event<'_>) -> Option<T> {
        let line = self.line?;
        match event {
            Event::Ready => {
                self.late_at = None;
                self.timeouts = 0;
                self.failing_since = None;
                io.lines.send(line, &mem::take(&mut self.waiting));
            }
            Event::Ended(_) => self.lose(io.now.mono),
            Event::Frame(body) => {
                let end = |error| io.lines.end(line, Ending::Lost(error));
                return frame::decode(body).map_err(end).ok();
            }
            Event::Reply(_) => {}
        }
        None
    }

    fn lose(&mut self, now: Instant) {
        self.line = None;
        self.waiting = Vec::new();
        let Some(late_at) = self.late_at.take() else { return };
        self.timeouts += usize::from(now >= late_at);
        let failing = now.since(*self.failing_since.get_or_insert(now));
        self.rests_until = now.after(backoff(failing).max(PAUSE.into()));
    }

    pub(super) fn close(self, io: &mut Io) {
        self.line.into_iter().for_each(|it| io.lines.leave(it, io.party(self.part)));
    }
}
