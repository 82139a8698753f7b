//! Fetches what a state lacks from one other member, file by file: first its whole state if that is needed, and then later entries.
//!
//! Two databases export different bytes for one state. So the receiver stays with its sender, also if that no longer leads.

use super::pull::Pull;
use super::wire::Message;
use super::{Done, Orders};
use crate::disk;
use crate::logging::Level;
use crate::service::database::Database;
use crate::storage::database::spool::{Files, Spool};
use quorate::__private::pace::{Retry, Window};
use quorate::id::{Index, Slot};
use quorate::time::{Instant, Span};

/// The number of the one file that is received. Those that are sent have higher ones.
pub(super) const INCOMING: u64 = 0;
/// How long an answer may take at first, and after several have not come.
const LEAST_WAIT: Span = Span::millis(500);
const LONGEST_WAIT: Span = Span::secs(4);
/// For how long the sender must be silent, while another member leads, before all is fetched anew from that one.
const SILENCE: Span = Span::secs(10);
/// For how long the node must follow the log before the sender is told so. The leader may have compacted its log once more meanwhile.
const FOLLOWING: Span = Span::secs(2);
/// The pause after a failure.
const PAUSE: Span = Span::secs(5);

/// A file that has arrived whole.
#[derive(Clone, Copy)]
pub(super) struct Arrived {
    pub(super) is_state: bool,
    pub(super) length: u64,
}

enum Stage {
    Asks,
    Pulls(Pull),
    /// The file with this number.
    Installs(u64),
}

struct Transfer {
    from: Slot,
    stage: Stage,
    takes_ranges: bool,
    /// The window with which the next file begins.
    window: Window,
    /// When to ask again, and how long the answer may take then.
    again_at: Instant,
    retry: Retry,
    /// Since when the sender is silent while another member leads.
    silent_since: Instant,
    /// Since when the state lacks nothing.
    lacked_at: Instant,
}

/// The result of a job that has written this file up to this length.
pub(super) struct Written(u64, u64, Result<Box<dyn Files>, disk::Error>);

pub(super) struct Receiver {
    spool: Spool,
    /// The group's election timeout.
    timeout: Span,
    transfer: Option<Transfer>,
    /// The chunks that wait for the disk, with their offsets.
    chunks: Vec<(u64, Vec<u8>)>,
    files: Option<Box<dyn Files>>,
    is_writing: bool,
    /// Whether the folder has chunks that no installation will remove.
    has_part: bool,
    /// The bytes of all chunks, and how often a file went on after a pause.
    pub(super) bytes: u64,
    pub(super) resumed: u64,
    /// When the sender has last sent something, or waited only because of its rate.
    pub(super) advanced_at: Instant,
    /// The bytes of the last whole state, and how long they have taken to arrive.
    pub(super) last_state: (u64, Span),
}

impl Receiver {
    pub(super) const fn new(spool: Spool, timeout: Span) -> Self {
        Self {
            spool,
            timeout,
            transfer: None,
            chunks: Vec::new(),
            files: None,
            is_writing: false,
            has_part: false,
            bytes: 0,
            resumed: 0,
            advanced_at: Instant::ORIGIN,
            last_state: (0, Span::ZERO),
        }
    }

    pub(super) const fn is_active(&self) -> bool {
        self.transfer.is_some()
    }

    /// Takes a message. The state ends at `applied`.
    pub(super) fn hear(
        &mut self,
        now: Instant,
        (from, applied): (Slot, Index),
        message: Message,
        bytes: &[u8],
    ) {
        let Some(it) = self.transfer.as_mut().filter(|it| it.from == from) else { return };
        match (message, &mut it.stage) {
            (Message::TakesRanges, _) => return it.takes_ranges = true,
            (Message::Offer { after, file, is_state, chunk }, Stage::Asks) if after == applied => {
                let window = it.takes_ranges.then_some(it.window);
                it.stage = Stage::Pulls(Pull::new(now, file, is_state, chunk, window));
            }
            (Message::Gone(file), Stage::Pulls(pull)) if file == pull.file && !pull.is_whole => {
                it.stage = Stage::Asks;
                it.takes_ranges = false;
                self.chunks.clear();
            }
            (Message::Wait | Message::Paced, _) => {
                self.advanced_at = if message == Message::Paced { now } else { self.advanced_at };
                it.silent_since = now;
                return it.retry.end_back_off();
            }
            (_, Stage::Pulls(pull)) => {
                let offset = pull.arrived;
                let has_paused = offset > 0 && it.retry.has_backed_off();
                let Some(news) = pull.take(message, bytes) else { return };
                let round_trip = pull.measure(now, news.len(), self.timeout);
                round_trip.into_iter().for_each(|sample| it.retry.measure(sample));
                self.resumed += u64::from(has_paused);
                self.bytes += news.len() as u64;
                self.chunks.push((offset, news.to_vec()));
            }
            _ => return,
        }
        self.advanced_at = now;
        it.silent_since = now;
        it.retry.end_back_off();
        it.again_at = now.after(it.retry.wait());
    }

    pub(super) fn written<D: Database>(
        &mut self,
        now: Instant,
        Written(file, count, files): Written,
        orders: &mut Orders<D>,
    ) {
        self.is_writing = false;
        match (files, self.transfer.as_mut().map(|it| &mut it.stage)) {
            (Ok(files), stage) => {
                self.files = Some(files);
                if let Some(Stage::Pulls(pull)) = stage
                    && pull.file == file
                {
                    pull.written = count.min(pull.arrived);
                }
            }
            (Err(error), _) => self.ended(now, Some(error.to_string()), orders),
        }
    }

    /// The file has been installed, or has failed for this reason.
    pub(super) fn ended<D: Database>(
        &mut self,
        now: Instant,
        failure: Option<String>,
        orders: &mut Orders<D>,
    ) {
        let Some(it) = &mut self.transfer else { return };
        if let (Some(_), Stage::Installs(file)) = (&failure, &it.stage) {
            // The sender's file may be the damaged one.
            orders.send(it.from, Message::Damaged(*file));
        }
        let again_at = if failure.is_some() { now.after(PAUSE) } else { now };
        (it.stage, it.again_at, it.silent_since, it.lacked_at, self.chunks) =
            (Stage::Asks, again_at, again_at, now, Vec::new());
        if let Some(why) = failure {
            orders.log(
                Level::Warn,
                format!("cannot take the state of another node, and tries again: {why}"),
            );
        }
    }

    /// Begins, changes or ends the transfer.
    fn choose<D: Database>(
        &mut self,
        now: Instant,
        (lacks, leader): (bool, Option<Slot>),
        may_fetch: bool,
        orders: &mut Orders<D>,
    ) {
        if let Some(it) =
            self.transfer.as_mut().filter(|it| !matches!(it.stage, Stage::Installs(_)))
        {
            if lacks || leader.is_none() {
                it.lacked_at = now;
            }
            if !lacks || leader.is_none_or(|leader| leader == it.from) {
                it.silent_since = it.silent_since.max(now);
            }
            if now.since(it.lacked_at) >= FOLLOWING || now.since(it.silent_since) >= SILENCE {
                orders.send(it.from, Message::Done);
                (self.transfer, self.chunks) = (None, Vec::new());
            }
        }
        if let Some(from) = leader.filter(|_| lacks && may_fetch && self.transfer.is_none()) {
            self.transfer = Some(Transfer {
                from,
                stage: Stage::Asks,
                takes_ranges: false,
                window: Window::NEW,
                again_at: now,
                retry: Retry::between(LEAST_WAIT, LONGEST_WAIT),
                silent_since: now,
                lacked_at: now,
            });
        }
    }

    /// Removes the part of a file whose transfer has ended. If that fails, the next transfer or the next start does it.
    fn discard<D: Database>(&mut self, orders: &mut Orders<D>) {
        let pulls = self.transfer.as_ref().is_some_and(|it| matches!(it.stage, Stage::Pulls(_)));
        if self.has_part && !pulls && !self.is_writing {
            let (spool, files) = (Spool::clone(&self.spool), self.files.take());
            (self.is_writing, self.has_part) = (true, false);
            orders.run(move || {
                files.or_else(|| spool().ok()).iter_mut().for_each(|it| it.remove(INCOMING));
                Done::Discarded
            });
        }
    }

    pub(super) const fn discarded(&mut self) {
        self.is_writing = false;
    }

    /// Does what is due. The state `lacks` entries that the leader's log no longer has, and may ask for those after `applied`.
    /// It asks for nothing unless it `may_fetch`. Returns a file to install.
    pub(super) fn advance<D: Database>(
        &mut self,
        now: Instant,
        (applied, lacks, leader): (Option<Index>, bool, Option<Slot>),
        may_fetch: bool,
        orders: &mut Orders<D>,
    ) -> Option<Arrived> {
        self.choose(now, (lacks, leader), may_fetch, orders);
        self.discard(orders);
        let it = self.transfer.as_mut()?;
        let is_late = now >= it.again_at;
        if is_late {
            it.again_at = now.after(it.retry.wait());
        }
        let pull = match &mut it.stage {
            Stage::Asks if is_late && lacks && may_fetch => {
                return (orders.send(it.from, Message::Want(applied?)), None).1;
            }
            Stage::Asks | Stage::Installs(_) => return None,
            Stage::Pulls(pull) => pull,
        };
        if may_fetch {
            if is_late && let Some(probe) = pull.probe() {
                orders.send(it.from, probe);
                pull.for_earlier_release().into_iter().for_each(|next| orders.send(it.from, next));
                it.retry.repeat(now);
            }
            std::iter::from_fn(|| pull.next(now)).for_each(|next| orders.send(it.from, next));
        }
        if self.is_writing {
            return None;
        }
        if pull.is_whole && self.chunks.is_empty() {
            let length = pull.arrived;
            let is_state = pull.is_state;
            let (took, what) =
                (now.since(pull.began), if is_state { "the state" } else { "earlier entries" });
            self.last_state = if is_state { (length, took) } else { self.last_state };
            orders.log(
                Level::Info,
                format!(
                    "has received {what} of another node: {} KiB in {}",
                    length >> 10,
                    crate::observer::readable(took)
                ),
            );
            it.window = pull.window_for_next();
            (it.stage, self.files, self.has_part) = (Stage::Installs(pull.file), None, false);
            return Some(Arrived { is_state, length });
        }
        if !self.chunks.is_empty() {
            let (spool, files, chunks) =
                (Spool::clone(&self.spool), self.files.take(), std::mem::take(&mut self.chunks));
            let (file, count) = (pull.file, pull.arrived);
            (self.is_writing, self.has_part) = (true, true);
            orders.run(move || {
                let written = files.map_or_else(|| spool(), Ok).and_then(|mut files| {
                    chunks
                        .iter()
                        .try_for_each(|(offset, bytes)| files.write(INCOMING, *offset, bytes))
                        .map(|()| files)
                });
                Done::Written(Written(file, count, written))
            });
        }
        None
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.transfer.as_ref().map(|it| it.again_at)
    }
}
