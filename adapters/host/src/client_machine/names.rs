//! What the clients of a process know of names. [`Lookup`] decides.
//!
//! All machines share this, so the answer that is too late for one caller serves the next, and a hung name server takes one thread for each
//! name. It is the only state outside a machine. Addresses that are numbers never get here.

use crate::clock::Clock;
use crate::server::Job;
use crate::server::io::Happened;
use crate::sorted::SortedMap;
use crate::wire::connect::Lookup;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

/// The most names that are remembered, and so the most jobs that look one up.
const MOST: usize = 256;

static NAMES: Mutex<SortedMap<String, Lookup>> = Mutex::new(SortedMap::new());
static CLOCK: LazyLock<Clock> = LazyLock::new(Clock::default);

fn names() -> MutexGuard<'static, SortedMap<String, Lookup>> {
    NAMES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reads an address that needs no look-up.
pub(super) type Numeric = fn(&str) -> Option<SocketAddr>;

/// What an address stands for at present.
#[derive(Default)]
pub(super) struct Found {
    pub(super) addresses: Vec<SocketAddr>,
    /// Whether a look-up may bring more.
    pub(super) is_looking: bool,
    pub(super) failure: Option<String>,
}

pub(super) fn found(address: &str, numeric: Numeric) -> Found {
    if let Some(number) = numeric(address) {
        return Found { addresses: vec![number], ..Found::default() };
    }
    names().get(address).map_or_else(Found::default, |it| Found {
        addresses: it.addresses(CLOCK.mono()),
        is_looking: it.is_running(),
        failure: it.failure().map(str::to_owned),
    })
}

/// The job that looks a name up, if that is due.
pub(super) fn look_up(address: &str, numeric: Numeric) -> Option<Job> {
    if numeric(address).is_some() {
        return None;
    }
    let mut all = names();
    if all.len() >= MOST && !all.contains_key(address) {
        let idle = all.iter().find(|it| !it.1.is_running())?.0.clone();
        all.remove(&idle);
    }
    if !all.entry(address.to_owned()).or_default().begin(CLOCK.mono()) {
        return None;
    }
    drop(all);
    let answer = Err("the process could start no thread for its look-up".to_owned());
    let running = Running { name: address.to_owned(), answer };
    Some(Job::new(move || running.run()))
}

/// A look-up that has begun. It also ends if its job is dropped, or no other one could ever begin.
struct Running {
    name: String,
    answer: Result<Vec<SocketAddr>, String>,
}

impl Running {
    fn run(mut self) -> Happened {
        self.answer =
            self.name.to_socket_addrs().map(Iterator::collect).map_err(|it| it.to_string());
        Happened::Nothing
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let answer = std::mem::replace(&mut self.answer, Ok(Vec::new()));
        names().entry(self.name.clone()).or_default().end(CLOCK.mono(), answer);
    }
}

/// See [`Lookup::pass_over`].
pub(super) fn pass_over(address: &str) {
    if address.parse::<SocketAddr>().is_err() {
        names().get_mut(address).into_iter().for_each(Lookup::pass_over);
    }
}
