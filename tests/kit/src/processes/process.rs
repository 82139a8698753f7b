//! A process that runs beside the test.

use crate::await_some;
use rustix::process::{Pid, kill_process};
use std::process::{Child, Command, ExitStatus};

pub use rustix::process::Signal;

/// Sends a signal to the process with this id.
pub fn signal(process: u32, signal: Signal) {
    let id = i32::try_from(process).ok().and_then(Pid::from_raw).expect("the id of a process");
    kill_process(id, signal).expect("the process exists");
}

/// A process that is killed when the value is dropped.
pub struct Process {
    pub child: Child,
}

impl Process {
    pub fn start(command: &mut Command) -> Self {
        Self { child: command.spawn().expect("the program runs") }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    pub fn signal(&self, sent: Signal) {
        signal(self.id(), sent);
    }

    /// How the process has ended. `None` if it still runs.
    pub fn ending(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child of this process")
    }

    /// Waits until the process has ended, and returns its exit code. `None` if a signal has ended it.
    #[track_caller]
    pub fn await_end(&mut self) -> Option<i32> {
        await_some("the end of a process", || self.ending()).code()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
