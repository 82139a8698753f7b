//! Processes on loopback that end with the program.

use std::fs;
use std::io;
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// Some processes. They are killed when this is dropped.
#[derive(Default)]
pub(crate) struct Processes(Vec<Child>);

impl Processes {
    pub(crate) fn spawn(&mut self, command: &mut Command) -> io::Result<()> {
        self.0.push(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?);
        Ok(())
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = u32> {
        self.0.iter().map(Child::id)
    }

    /// The processor time that has been used so far. Zero outside Linux.
    pub(crate) fn busy(&self) -> Busy {
        Busy { each: self.ids().map(time_of).collect(), own: own_time().unwrap_or_default() }
    }

    /// Kills all but the process that was started at this place.
    pub(crate) fn keep_only(&mut self, place: usize) {
        let kept = self.0.swap_remove(place);
        *self = Self(vec![kept]);
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for child in &mut self.0 {
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}

/// The processor time of some processes, and of this one, which runs the clients.
#[derive(Default)]
pub(crate) struct Busy {
    each: Vec<Duration>,
    pub(crate) own: Duration,
}

impl Busy {
    /// Adds what was used between two readings.
    pub(crate) fn add(&mut self, before: &Self, after: &Self) {
        self.each.resize(after.each.len(), Duration::ZERO);
        for (sum, (before, after)) in self.each.iter_mut().zip(before.each.iter().zip(&after.each))
        {
            *sum += after.saturating_sub(*before);
        }
        self.own += after.own.saturating_sub(before.own);
    }

    pub(crate) fn of_all(&self) -> Duration {
        self.each.iter().sum()
    }

    pub(crate) fn of_busiest(&self) -> Duration {
        self.each.iter().max().copied().unwrap_or_default()
    }
}

/// The time of the present threads of a process.
fn time_of(process: u32) -> Duration {
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let texts = threads.flat_map(|it| fs::read_to_string(it.path().join("schedstat")));
    Duration::from_nanos(texts.filter_map(|it| it.split(' ').next()?.parse::<u64>().ok()).sum())
}

/// It is exact to 10 ms only. But it includes threads that have ended, and does not take longer with thousands of them.
fn own_time() -> Option<Duration> {
    let text = fs::read_to_string("/proc/self/stat").ok()?;
    let user_and_system = text.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
    let ticks: Option<u64> = user_and_system.map(|it| it.parse::<u64>().ok()).sum();
    Some(Duration::from_millis(10 * ticks?))
}

/// Free ports. All listeners stay open until the last port is chosen, so that the ports differ.
pub(crate) fn free_ports<const COUNT: usize>() -> io::Result<[u16; COUNT]> {
    let held = [(); COUNT].map(|()| TcpListener::bind("127.0.0.1:0"));
    let mut ports = [0; COUNT];
    for (port, listener) in ports.iter_mut().zip(held) {
        *port = listener?.local_addr()?.port();
    }
    Ok(ports)
}
