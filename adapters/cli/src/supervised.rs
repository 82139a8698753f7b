//! `--supervised`: the exit code of a node tells its supervisor whether to start it again.

use crate::log;
use crate::verdict::{Failure, conclude, conclude_with};
use clap::Args;
use quorate_host::group::Stopped;
use quorate_host::start::lasting::Lasting;
use std::process::ExitCode;

/// The exit code of a node that is refused for good: `EX_CONFIG` of `sysexits.h`.
const FOR_GOOD: u8 = 78;

#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct Supervised {
    /// Exit with 78 if only an operator can help the node, and with 1 after an error that may pass by itself [default: the exit
    /// codes of all other commands].
    #[arg(long)]
    supervised: bool,
}

/// Why a node did not start or has ended, and whether that [lasts](Lasting).
pub(crate) struct Ended {
    pub(crate) failure: Failure,
    pub(crate) lasts: bool,
}

impl Ended {
    /// `failure` is how `error` is told.
    pub(crate) fn by(error: &impl Lasting, failure: Failure) -> Self {
        Self { failure, lasts: error.lasts() }
    }

    /// Logs why a node has stopped.
    pub(crate) fn logged(stopped: Stopped) -> Self {
        let lasts = stopped.lasts();
        log::ended(stopped);
        Self { lasts, failure: Failure::Logged }
    }
}

impl From<Failure> for Ended {
    /// A wrong configuration lasts.
    fn from(failure: Failure) -> Self {
        Self { lasts: matches!(failure, Failure::Usage(_)), failure }
    }
}

impl Supervised {
    /// Prints the error message, if there is one, and returns the exit code.
    pub(crate) fn conclude(self, outcome: Result<(), Ended>) -> ExitCode {
        match outcome {
            Err(Ended { failure, lasts }) if self.supervised => {
                conclude_with(&failure, if lasts { FOR_GOOD } else { 1 })
            }
            outcome => conclude(outcome.map_err(|it| it.failure)),
        }
    }
}
