//! The commands of `quorate lease`.

use super::{Group, LeaseGroup, drift, duration, identity, name, number};
use clap::Subcommand;
use quorate::lease::Name;
use quorate::limits::LEASES;
use quorate_host::tls::Identity;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Subcommand, Debug)]
pub(crate) enum Lease {
    /// Acquire a lease and print its fencing token; refused while the lease is held.
    Acquire {
        /// The name of the lease, at most 47 bytes.
        #[arg(value_parser = name)]
        scope: Name,
        /// The name of the holder, at most 47 bytes.
        #[arg(long, value_name = "NAME", value_parser = name)]
        holder: Name,
        /// How long the lease lasts unless it is renewed, from 100ms to 24h, such as 10s or 2m.
        #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
        duration: Duration,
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
        #[arg(value_parser = name)]
        scope: Name,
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
        #[arg(value_parser = name)]
        scope: Name,
        /// The fencing token that `quorate lease acquire` printed.
        #[arg(long, value_name = "N", value_parser = number)]
        token: u64,
        #[command(flatten)]
        group: LeaseGroup,
        /// Print one JSON object instead of a sentence.
        #[arg(long)]
        json: bool,
    },
    /// Move a lease to another holder, in a group that tolerates lying members. The present holder must have
    /// stopped using it. If the key is another client's, the lease moves when it has run out.
    Migrate {
        /// The name of the lease.
        #[arg(value_parser = name)]
        scope: Name,
        /// The token of the lease that moves. Without it, a request that arrives late moves whatever lease the holder has then.
        #[arg(long)]
        token: Option<u64>,
        /// The new holder. It can use the lease once it has acquired it.
        #[arg(long, value_name = "NAME", value_parser = name)]
        to: Name,
        /// How long the lease lasts from then on unless it is renewed, such as 10s or 2m.
        #[arg(long = "for", value_name = "DURATION", value_parser = duration)]
        duration: Duration,
        /// The configuration file of any member.
        #[arg(long, value_name = "FILE")]
        council: PathBuf,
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
    /// List the leases that are held.
    List {
        /// List only leases whose name begins with this text [default: all].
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
        /// Print only changes after this log index; 0 starts with the oldest change that the group still
        /// has.
        #[arg(long, value_name = "N", default_value = "0", value_parser = number)]
        after: u64,
        /// Exit after this many changes [default: run until interrupted].
        #[arg(long, value_name = "N", value_parser = number)]
        for_events: Option<u64>,
        #[command(flatten)]
        group: LeaseGroup,
        /// Print one JSON object a line for each change.
        #[arg(long)]
        json: bool,
    },
}
