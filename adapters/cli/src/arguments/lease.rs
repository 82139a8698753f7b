//! The commands of `quorate lease`.

use super::{Group, LeaseGroup, drift, duration, identity, number};
use crate::names::Given;
use clap::{Args, Subcommand};
use quorate::limits::LEASES;
use quorate_host::client::lease::Cursor;
use quorate_host::tls::Identity;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// Explains what `quorate lease run` gives to its command, and how it ends.
const RUN_DETAILS: &str = "\
Environment of the command:
  QUORATE_TOKEN   the fencing token
  QUORATE_LEASE   the name of the lease
  QUORATE_HOLDER  the name of the holder

Exit code:
  that of the command, or 128 plus the number of the signal that ended it
  69        with --no-wait: the lease is held, and the command was not started
  75        the lease was lost, and the command was ended
  126, 127  the command cannot be run, or was not found
  1, 2, 3   as for other commands, if the lease was not acquired";

fn wait(text: &str) -> Result<Duration, String> {
    duration(text).map_err(|advice| format!("{advice}; to try once, give --no-wait"))
}

/// The arguments of `quorate lease run`.
#[derive(Args, Debug)]
pub(crate) struct Job {
    /// The name of the lease, at most 255 bytes.
    #[arg(value_parser = Given::parse)]
    pub(crate) scope: Given,
    /// The name of the holder, at most 255 bytes [default: HOST:PID:RANDOM].
    #[arg(long, value_name = "NAME", value_parser = Given::parse)]
    pub(crate) holder: Option<Given>,
    /// How long the lease lasts from each renewal. If this computer fails, the next holder waits that long.
    #[arg(long = "for", value_name = "DURATION", default_value = "10s", value_parser = duration)]
    pub(crate) duration: Duration,
    /// How long the command has between SIGTERM and SIGKILL [default: a fifth of --for, at most 10s].
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) grace: Option<Duration>,
    /// Give up if the lease was not acquired within this time [default: wait without a limit].
    #[arg(long, value_name = "DURATION", value_parser = wait)]
    pub(crate) wait: Option<Duration>,
    /// Try once, and exit with 69 if the lease is held.
    #[arg(long, conflicts_with = "wait")]
    pub(crate) no_wait: bool,
    /// How much the clock of this computer may lose, in parts per million. `chrony` slows the clock by up to 83333, unless it is
    /// configured otherwise.
    #[arg(long, value_name = "PPM", default_value = "1000", value_parser = drift)]
    pub(crate) clock_drift: u32,
    #[command(flatten)]
    pub(crate) group: LeaseGroup,
    /// The program and its arguments.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Lease {
    /// Wait for a lease, and run a command while renewing it. The command is ended before the lease can run out.
    #[command(after_help = RUN_DETAILS)]
    Run(Job),
    /// Only for `lease run`: be the guardian of its command.
    #[command(hide = true)]
    Guardian {
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
    /// Only for the guardian with this process id: become its command.
    #[command(hide = true)]
    Exec {
        guardian: i32,
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
    /// Acquire a lease and print its fencing token; refused while the lease is held, also to its holder.
    Acquire {
        /// The name of the lease, at most 255 bytes.
        #[arg(value_parser = Given::parse)]
        scope: Given,
        /// The name of the holder, at most 255 bytes.
        #[arg(long, value_name = "NAME", value_parser = Given::parse)]
        holder: Given,
        /// How long the lease lasts unless it is renewed, from 100ms to 24h, such as 10s or 2m.
        #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
        duration: Duration,
        /// Wait until the lease is free, for at most this time if one is given [default: do not wait].
        #[arg(long, value_name = "DURATION", value_parser = duration)]
        wait: Option<Option<Duration>>,
        /// How much the clock of this computer may lose, in parts per million. The printed time is that much
        /// shorter. `chrony` slows the clock by up to 83333, unless it is configured otherwise.
        #[arg(long, value_name = "PPM", default_value = "1000", value_parser = drift)]
        clock_drift: u32,
        #[command(flatten)]
        group: LeaseGroup,
        /// Print one JSON object instead of a sentence.
        #[arg(long)]
        json: bool,
    },
    /// Renew a lease: from now on it lasts for its whole duration again.
    Renew {
        /// The name of the lease.
        #[arg(value_parser = Given::parse)]
        scope: Given,
        /// The fencing token that `quorate lease acquire` printed.
        #[arg(long, value_name = "N", value_parser = number)]
        token: u64,
        /// How much the clock of this computer may lose, in parts per million. The printed time is that much
        /// shorter. `chrony` slows the clock by up to 83333, unless it is configured otherwise.
        #[arg(long, value_name = "PPM", default_value = "1000", value_parser = drift)]
        clock_drift: u32,
        #[command(flatten)]
        group: LeaseGroup,
        /// Print one JSON object instead of a sentence.
        #[arg(long)]
        json: bool,
    },
    /// Release a lease, so that it can be acquired again at once.
    Release {
        /// The name of the lease.
        #[arg(value_parser = Given::parse)]
        scope: Given,
        /// The fencing token that `quorate lease acquire` printed.
        #[arg(long, value_name = "N", value_parser = number)]
        token: u64,
        #[command(flatten)]
        group: LeaseGroup,
        /// Print one JSON object instead of a sentence.
        #[arg(long)]
        json: bool,
    },
    /// Move a lease to another holder, in a group that tolerates Byzantine members. The present holder must have
    /// stopped using it. If the key is another client's, the lease moves when it has run out.
    Migrate {
        /// The name of the lease.
        #[arg(value_parser = Given::parse)]
        scope: Given,
        /// The token of the lease that moves. Without it, a request that arrives late moves whatever lease the holder has then.
        #[arg(long)]
        token: Option<u64>,
        /// The new holder, at most 255 bytes. It can use the lease once it has acquired it.
        #[arg(long, value_name = "NAME", value_parser = Given::parse)]
        to: Given,
        /// How long the lease lasts from then on unless it is renewed, such as 10s or 2m.
        #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
        duration: Duration,
        /// The configuration file of any member.
        #[arg(long, value_name = "FILE")]
        council: PathBuf,
        /// The group, if the file is that of a cluster.
        #[arg(long, value_name = "N", default_value = "1", value_parser = super::number)]
        group: u64,
        /// The private key file of a client, made by `quorate council key`.
        #[arg(long, value_name = "FILE")]
        key: PathBuf,
        /// Reach the nodes over TLS: a PEM file with your certificate and its key [default: no TLS].
        #[arg(long, value_name = "FILE", value_parser = identity)]
        identity: Option<Identity>,
        /// How long to wait for an answer, such as 500ms, 10s or 2m.
        #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
        timeout: Duration,
        /// Print one JSON object instead of a sentence.
        #[arg(long)]
        json: bool,
    },
    /// Show who holds a lease. The exit code is 1 if it is not held.
    Get {
        /// The name of the lease.
        #[arg(value_parser = Given::parse)]
        scope: Given,
        #[command(flatten)]
        group: LeaseGroup,
        /// Print one JSON object instead of a sentence.
        #[arg(long)]
        json: bool,
    },
    /// List the leases that are held. A name or holder of more than 47 bytes is shown as its first 24 bytes and a hash.
    List {
        /// List only leases whose name begins with this text. Of a shortened name, only the first 24 bytes are compared
        /// [default: all].
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        prefix: String,
        /// With --council, in a group with `tolerates = "byzantine"`: list the leases as they were when the last epoch began. That
        /// takes one round trip, and does not end the epoch.
        #[arg(long, requires = "council", conflicts_with = "nodes")]
        certified: bool,
        /// Accept an old answer from a node that has no quorum. It says how old it is, and gives no client the right to use a lease.
        #[arg(long, conflicts_with = "council")]
        without_quorum: bool,
        #[command(flatten)]
        group: LeaseGroup,
        /// Print one JSON object a line for each lease, instead of a table.
        #[arg(long)]
        json: bool,
    },
    /// Set how many leases the group may hold, at most 1048576. All nodes must have a version that knows this command.
    Limit {
        /// The number of leases.
        #[arg(value_name = "N", value_parser = clap::value_parser!(u32).range(1..=LEASES as i64))]
        leases: u32,
        #[command(flatten)]
        group: Group,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Print each change of a lease: granted, renewed, released or expired.
    Watch {
        /// Print only changes after this log index, or after the `cursor` of a change that --json printed; 0 starts
        /// with the group's first change, or with the next one if the group has forgotten changes.
        #[arg(long, value_name = "CURSOR", default_value = "0")]
        after: Cursor,
        /// Exit after this many changes, and the other changes of the same log entry [default: run until interrupted].
        #[arg(long, value_name = "N", value_parser = number)]
        for_events: Option<u64>,
        #[command(flatten)]
        group: LeaseGroup,
        /// Print one JSON object a line for each change.
        #[arg(long)]
        json: bool,
    },
}
