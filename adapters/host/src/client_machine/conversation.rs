//! A line on which one caller asks one node, one question after the other.

use super::dial::{Ending, Target};
use super::lines::{Event, LineId};
use super::port::{Handle, Port};
use super::promise::{Promise, promise};
use super::steps::Steps;
use super::{Agent, Io};
use crate::wire::frame::{self, Kind};
use quorate::time::Instant;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::mem;

/// The body of a frame. It is empty when the line has opened.
type Heard = Result<Vec<u8>, Ending>;

/// The line ends when this is dropped.
#[derive(Debug)]
pub(super) struct Conversation(Handle);

impl Conversation {
    pub(super) async fn open(port: &Port, target: Target, steps: Steps) -> Result<Self, Ending> {
        let (listener, opened) = promise();
        let it = Self(port.start(move |io| {
            let line = io.lines.open(io.now.mono, io.party(0), target, steps);
            Talking {
                line,
                is_open: false,
                heard: VecDeque::new(),
                listener: Some(listener),
                until: None,
            }
        }));
        opened.await.unwrap_or(Err(GONE)).map(|_| it)
    }

    /// Sends frames, and waits until then for the next one of this kind.
    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        frames: Vec<u8>,
        kind: Kind,
        until: Instant,
    ) -> Result<T, Ending> {
        let (listener, heard) = promise();
        self.0.call(move |it: &mut Talking, io| {
            io.lines.send(it.line, &frames);
            if it.heard.is_empty() {
                io.lines.expect(it.line, Some(kind));
            }
            it.listener = Some(listener);
            it.until = Some(until);
        });
        frame::decode(&heard.await.unwrap_or(Err(GONE))?).map_err(Ending::Lost)
    }
}

/// What a caller hears if its machine has ended.
const GONE: Ending = Ending::Lost(frame::Error::Closed);

struct Talking {
    line: LineId,
    is_open: bool,
    /// The line reads nothing while this has something, so it has few frames.
    heard: VecDeque<Heard>,
    listener: Option<Promise<Heard>>,
    until: Option<Instant>,
}

impl Agent for Talking {
    fn hear(&mut self, io: &mut Io, _: usize, line: LineId, event: Event<'_>) {
        match event {
            Event::Ready if !mem::replace(&mut self.is_open, true) => {
                self.heard.push_back(Ok(Vec::new()))
            }
            Event::Frame(body) => {
                io.lines.expect(line, None);
                self.heard.push_back(Ok(body.to_vec()));
            }
            Event::Ended(ending) => self.heard.push_back(Err(mem::replace(ending, GONE))),
            Event::Ready | Event::Reply(_) => {}
        }
    }

    fn settle(&mut self, io: &mut Io) {
        let Some(listener) = self.listener.take() else { return };
        match self.heard.pop_front() {
            Some(heard) => listener.keep(heard),
            None if self.until.is_some_and(|at| io.is_due(at)) => {
                listener.keep(Err(Ending::Silent))
            }
            None => self.listener = Some(listener),
        }
    }
}
