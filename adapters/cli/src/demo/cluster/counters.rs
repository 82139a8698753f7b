//! One client for each group, which adds one to a counter again and again. All of them share one connection to each node.

use quorate::data::Command;
use quorate::id::GroupId;
use quorate::lease::{Name, Table};
use quorate_host::group::cluster::directory::Directory;
use quorate_host::service::data::{Answer, Beside, Query};
use quorate_host::service::either::Extended;
use quorate_std::{Client, Failure};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::{self, JoinHandle};

/// Each thread takes its groups in turn.
const THREADS: u64 = 30;

pub(super) struct Counters {
    /// Each returns how many of its groups have a wrong counter.
    threads: Vec<JoinHandle<Result<usize, Failure>>>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    answered: AtomicU64,
    must_end: AtomicBool,
}

impl Counters {
    /// Counts in the groups from 1 to `count`.
    pub(super) fn start(directory: &mut Client<Directory>, count: u64) -> Result<Self, String> {
        let name = Name::new("demo").map_err(|it| it.to_string())?;
        let (shared, mut threads) = (Arc::new(Shared::default()), Vec::new());
        for first in 1..=THREADS {
            let clients = (first..=count)
                .step_by(THREADS as usize)
                .map(|it| directory.beside(GroupId::new(it)));
            let (clients, shared) = (
                clients.collect::<Result<_, _>>().map_err(|it| it.to_string())?,
                Arc::clone(&shared),
            );
            let thread = thread::Builder::new().spawn(move || add(clients, name, &shared));
            threads.push(thread.map_err(|it| format!("cannot start a thread: {it}"))?);
        }
        Ok(Self { threads, shared })
    }

    pub(super) fn answered(&self) -> u64 {
        self.shared.answered.load(Ordering::Relaxed)
    }

    /// Returns how many commands were answered, and in how many groups the counter is not the number of its commands.
    pub(super) fn finish(mut self) -> Result<(u64, usize), String> {
        self.shared.must_end.store(true, Ordering::Relaxed);
        let mut wrong = 0;
        for thread in self.threads.drain(..) {
            wrong += thread
                .join()
                .map_err(|_| "a client has failed".to_owned())?
                .map_err(|it| it.to_string())?;
        }
        Ok((self.answered(), wrong))
    }
}

fn add(
    mut clients: Vec<Client<Beside<Table>>>,
    name: Name,
    shared: &Shared,
) -> Result<usize, Failure> {
    let mut rounds = 0;
    while rounds == 0 || !shared.must_end.load(Ordering::Relaxed) {
        for client in &mut clients {
            client.command(Extended::Second(Command::Add { name, amount: 1 }))?;
            shared.answered.fetch_add(1, Ordering::Relaxed);
        }
        rounds += 1;
    }
    clients.iter_mut().try_fold(0, |wrong, client| {
        let answer = client.query(Extended::Second(Query::One { name }))?;
        Ok(wrong
            + usize::from(
                !matches!(answer, Extended::Second(Answer::Entry(it)) if it.count == rounds),
            ))
    })
}
