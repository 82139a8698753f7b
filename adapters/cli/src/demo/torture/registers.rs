//! Clients that use texts and leases as registers, and record their operations.
//!
//! A lease is a register whose value is its holder. No two requests name the same holder, and no lease runs out during a piece. So
//! a grant is a compare and set from the empty text, and a release is one to the empty text. A refusal that names the holder is a read.

use super::history::{Call, End, History, Operation};
use crate::demo::caller::{Caller, Way};
use crate::demo::clients::name;
use crate::threads::boxed;
use quorate::data::Text;
use quorate::id::GroupId;
use quorate::lease::{Command, Name, Response, Token};
use quorate::rng::Rng;
use quorate::time::Span;
use quorate_host::service::lease::{Answer, Query};
use quorate_std::Failure;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// How many texts and leases each group has. More of them make each history shorter.
const TEXTS: u64 = 8;
const LEASES: u64 = 4;
/// How many reads, and how many changes, each team must make in a piece.
const LEAST: u64 = 40;
const LEAST_CRITICAL: u64 = 10;
/// The longest duration that the nodes grant.
const FOR: Span = Span::secs(24 * 3_600);
/// Each critical command ends an epoch. Slow nodes answer no normal command while one follows the other. So after each turn, a
/// critical client waits for so many normal answers of its group, but no longer than this.
const ROOM: (u64, Duration) = (20, Duration::from_secs(3));

/// Clients that reach one group in the same way.
pub(super) struct Team {
    pub(super) group: GroupId,
    pub(super) way: Way,
    pub(super) callers: Vec<Caller>,
}

/// How many operations of a team have taken effect.
#[derive(Default)]
struct Progress {
    /// How many of each sort a piece must have.
    least: u64,
    reads: AtomicU64,
    changes: AtomicU64,
}

impl Progress {
    fn counts(&self) -> [u64; 2] {
        [&self.reads, &self.changes].map(|it| it.load(Ordering::SeqCst))
    }

    /// Waits as [`ROOM`] says.
    fn leave_room(&self, stop: &AtomicBool) {
        let sum = || self.counts().iter().sum::<u64>();
        let (enough, began) = (sum() + ROOM.0, Instant::now());
        while sum() < enough && began.elapsed() < ROOM.1 && !stop.load(Ordering::SeqCst) {
            thread::sleep(Duration::from_millis(10));
        }
    }
}

/// The running clients.
pub(super) struct Registers {
    stop: Arc<AtomicBool>,
    /// That of each team.
    progress: Vec<Arc<Progress>>,
    /// A client is locked while it runs.
    clients: Vec<Arc<Mutex<One>>>,
    threads: Vec<JoinHandle<()>>,
}

fn lock(one: &Mutex<One>) -> MutexGuard<'_, One> {
    one.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Registers {
    /// Starts the clients. Times count from `start`. No two pieces of a run may have the same number. A critical
    /// team follows the normal team of its group.
    pub(super) fn start(start: Instant, teams: Vec<Team>, piece: u32, seed: u64) -> Self {
        let stride = teams.iter().map(|team| team.callers.len() as u64).sum();
        let (stop, mut rng) = (Arc::new(AtomicBool::new(false)), Rng::new(seed));
        let mut all = Self { stop, progress: Vec::new(), clients: Vec::new(), threads: Vec::new() };
        for Team { group, way, callers } in teams {
            let least = if way == Way::Critical { LEAST_CRITICAL } else { LEAST };
            let progress = Arc::new(Progress { least, ..Progress::default() });
            for caller in callers {
                let one = Arc::new(Mutex::new(One {
                    caller,
                    way,
                    start,
                    prefix: format!("{piece}/{group}"),
                    process: all.clients.len() as u64,
                    stride,
                    rng: Rng::new(rng.draw()),
                    history: History::default(),
                    progress: Arc::clone(&progress),
                }));
                all.clients.push(Arc::clone(&one));
                let stop = Arc::clone(&all.stop);
                let normal = all.progress.last().filter(|_| way == Way::Critical).cloned();
                all.threads.push(thread::spawn(boxed(move || {
                    let mut one = lock(&one);
                    while !stop.load(Ordering::SeqCst) {
                        one.take_turn();
                        normal.iter().for_each(|it| it.leave_room(&stop));
                    }
                })));
            }
            all.progress.push(progress);
        }
        all
    }

    /// For each team: how many reads were answered, and how many changes.
    pub(super) fn answered(&self) -> Vec<[u64; 2]> {
        self.progress.iter().map(|it| it.counts()).collect()
    }

    /// Whether every team has read and changed enough for a check.
    pub(super) fn have_enough(&self) -> bool {
        self.progress.iter().all(|it| it.counts().iter().all(|count| *count >= it.least))
    }

    /// Waits until the clients have ended their present turns.
    pub(super) fn stop(&mut self) -> Result<(), String> {
        self.stop.store(true, Ordering::SeqCst);
        let panicked = self.threads.drain(..).filter_map(|thread| thread.join().err()).count();
        if panicked == 0 { Ok(()) } else { Err("a client has panicked".to_owned()) }
    }

    /// Lets one stopped client of each group read every register, so that the history also shows what the last faults have cost.
    pub(super) fn read_all(&self) {
        let mut last = String::new();
        for mut one in self.clients.iter().map(|it| lock(it)) {
            if one.prefix != last {
                last.clone_from(&one.prefix);
                one.read_all();
            }
        }
    }

    /// Moves what the stopped clients have recorded into `history`.
    pub(super) fn hand_over(self, history: &mut History) {
        self.clients.iter().for_each(|one| history.append(&mut lock(one).history));
    }
}

/// One client.
struct One {
    caller: Caller,
    way: Way,
    start: Instant,
    /// What the names of its registers begin with: the piece and the group.
    prefix: String,
    /// Its number in the history. After an operation without an outcome it goes on under a number that is `stride` higher.
    process: u64,
    stride: u64,
    rng: Rng,
    history: History,
    progress: Arc<Progress>,
}

/// The holder of a lease, with its token.
type Holding = (Name, Token);

fn end_of(failure: &Failure) -> End {
    if matches!(failure, Failure::Unknown { .. }) { End::Unknown } else { End::Failed }
}

impl One {
    fn text(&self, number: u64) -> Name {
        name(&format!("{}/text/{number}", self.prefix))
    }

    fn lease(&self, number: u64) -> Name {
        name(&format!("{}/lease/{number}", self.prefix))
    }

    fn take_turn(&mut self) {
        let (text, lease) = (self.rng.below(TEXTS), self.rng.below(LEASES));
        match (self.way, self.rng.below(5)) {
            (Way::Normal, 0 | 1) => self.write(self.text(text)),
            (Way::Normal, 2 | 3) => self.read(self.text(text)),
            _ => self.contend(self.lease(lease)),
        }
    }

    fn read_all(&mut self) {
        if self.way == Way::Normal {
            (0..TEXTS).for_each(|number| self.read(self.text(number)));
        }
        (0..LEASES).for_each(|number| self.show(self.lease(number)));
    }

    fn write(&mut self, key: Name) {
        let value = self.rng.draw().to_string();
        let Ok(text) = Text::new(&value) else { return };
        let began = self.start.elapsed();
        let end = self.caller.write(key, text).map_or_else(|it| end_of(&it), |()| End::Done(None));
        self.record(began, key, Call::Write(value), end);
    }

    fn read(&mut self, key: Name) {
        let began = self.start.elapsed();
        let (value, end) = match self.caller.read(key) {
            Ok(value) => (value, End::Done(None)),
            Err(failure) => (String::new(), end_of(&failure)),
        };
        self.record(began, key, Call::Read(value), end);
    }

    /// Asks for a lease, may read it, and releases it. The lease of another holder is released too, because that may not know of its
    /// grant. A hybrid group refuses this if another client's critical command has obtained the lease.
    fn contend(&mut self, scope: Name) {
        let holder = name(&self.rng.draw().to_string());
        let Some(found) = self.acquire(scope, holder) else { return };
        if self.way == Way::Critical || self.rng.below(2) == 0 {
            self.show(scope);
        }
        if found.0 == holder || self.rng.below(2) == 0 {
            self.release(scope, found);
        }
    }

    /// Returns who has the lease then.
    fn acquire(&mut self, scope: Name, holder: Name) -> Option<Holding> {
        let began = self.start.elapsed();
        let (end, found) =
            match self.caller.command(Command::Acquire { scope, holder, duration: FOR }) {
                Ok(Response::Granted { token, .. }) => {
                    (End::Done(Some(token)), Some((holder, token)))
                }
                Ok(Response::Held { holder, token, .. }) => {
                    self.saw(began, scope, Some((holder, token)));
                    return Some((holder, token));
                }
                Ok(_) => (End::Failed, None),
                Err(failure) => (end_of(&failure), None),
            };
        self.record(began, scope, Call::Cas(String::new(), holder.to_string()), end);
        found
    }

    fn release(&mut self, scope: Name, (holder, token): Holding) {
        let began = self.start.elapsed();
        let end = match self.caller.command(Command::Release { scope, token }) {
            Ok(Response::Released) => End::Done(None),
            Ok(Response::NotHeld) => End::Mismatch,
            Ok(Response::Held { holder, token, .. }) => {
                return self.saw(began, scope, Some((holder, token)));
            }
            Ok(_) => End::Failed,
            Err(failure) => end_of(&failure),
        };
        self.record(began, scope, Call::Cas(holder.to_string(), String::new()), end);
    }

    fn show(&mut self, scope: Name) {
        let began = self.start.elapsed();
        let end = match self.caller.query(Query::One { scope }) {
            Ok(Answer::Lease(lease)) => {
                return self.saw(began, scope, lease.map(|it| (it.holder, it.token)));
            }
            Ok(_) => End::Failed,
            Err(failure) => end_of(&failure),
        };
        self.record(began, scope, Call::Read(String::new()), end);
    }

    /// Records an answer that says who has a lease.
    fn saw(&mut self, began: Duration, scope: Name, found: Option<Holding>) {
        let holder = found.map_or_else(String::new, |it| it.0.to_string());
        self.record(began, scope, Call::Read(holder), End::Done(found.map(|it| it.1)));
    }

    /// Records an operation that has just ended.
    fn record(&mut self, began: Duration, key: Name, call: Call, end: End) {
        let Self { process, way, .. } = *self;
        let times = [began, self.start.elapsed()];
        match (end, &call) {
            (End::Done(_), Call::Read(_)) => _ = self.progress.reads.fetch_add(1, Ordering::SeqCst),
            (End::Done(_), _) => _ = self.progress.changes.fetch_add(1, Ordering::SeqCst),
            (End::Unknown, _) => self.process += self.stride,
            _ => {}
        }
        self.history.record(Operation { process, way, key: key.as_str(), call, end, times });
    }
}
