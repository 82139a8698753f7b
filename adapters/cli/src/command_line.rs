//! The command line: its commands and options, with the help that `--help` prints.

mod environment;

use crate::arguments::{
    ClientRole, CopyOption, Data, Floor, Group, Lease, Recovery, RulesOption, RuntimeOption,
    Signatures, address, duration, file_name, identity, number,
};
#[cfg(feature = "demos")]
use crate::arguments::{Demo, Torture};
use crate::supervised::Supervised;
use crate::verdict::{self, Failure};
use clap::{CommandFactory as _, Parser, Subcommand, value_parser};
use quorate_host::tls::Identity;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// Distributed leases with fencing tokens, kept by a replicated group of nodes.
///
/// Results go to standard output, progress and errors to standard error. The exit code is 0 on success,
/// 1 if a check failed or the request was refused, 2 if the command line or the configuration is wrong,
/// 3 if there was no answer within --timeout, and 4 if `quorate status` finds no leader. With --json, an error is a JSON
/// object too.
///
/// The environment variables QUORATE_NODES and QUORATE_IDENTITY stand for --nodes and --identity.
#[derive(Parser, Debug)]
#[command(name = "quorate", version)]
#[command(arg_required_else_help = false)]
pub(crate) struct CommandLine {
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Explains the table of `quorate members`.
const MEMBERS_COLUMNS: &str = "\
Columns:
  INCARNATION  rises each time the node has lost its data and was replaced
  SLOT         the number of the node's place in the group
  ROLE         leader, voter, learner (receives the log, but does not vote), or none (not yet a
               member, or no longer)
  LEAVING      whether the node is being removed";

/// Explains the table of `quorate status`.
const STATUS_COLUMNS: &str = "\
Columns:
  TERM, LEADER     the newest election that the node knows, and the node that won it
  FIRST, LAST      the first and the last entry in the node's log
  DURABLE          the last entry on the node's disk
  COMMIT, APPLIED  the last entry that the node knows to be committed, and the last that it has applied
  LAG              how many committed entries the node has not applied yet";

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Run a node until it gets SIGTERM or SIGINT, or has left its group.
    Serve {
        /// The node's configuration file, in TOML [default: a group of one for trying things, on 127.0.0.1:7001 with HTTP on
        /// 127.0.0.1:8001, whose files are in ./quorate-trial].
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        /// Record the node's inputs in this file, up to 1 GiB, for `quorate sim replay` [default: no
        /// recording].
        #[arg(long, value_name = "FILE")]
        record: Option<PathBuf>,
        #[command(flatten)]
        runtime: RuntimeOption,
        /// Join an existing group or cluster through any of these nodes, as HOST:PORT, separated by commas; needed
        /// only for the node's first start.
        #[arg(long, value_name = "A,B,C", value_delimiter = ',', value_parser = address, requires = "config")]
        join: Vec<String>,
        /// With --join: how long to wait until the group admits the node, such as 500ms, 10s or 2m.
        #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration, requires = "join")]
        timeout: Duration,
        /// Also answer HTTP on this address, as HOST:PORT: leases and data in JSON, metrics, health and a status page. With
        /// [tls] in the configuration file this is HTTPS, and clients need certificates.
        #[arg(long, value_name = "HOST:PORT", value_parser = address)]
        http: Option<String>,
        /// Write each line of the log as a JSON object.
        #[arg(long)]
        json_log: bool,
        #[command(flatten)]
        rules: RulesOption,
        #[command(flatten)]
        copy: CopyOption,
        #[command(flatten)]
        supervised: Supervised,
        /// For demonstrations: begin to lie after so many packets.
        #[arg(long, value_name = "N", hide = true)]
        lie_after: Option<u32>,
    },
    /// Add, remove and replace nodes, with the same words for every kind of group and cluster.
    #[command(subcommand, arg_required_else_help = false)]
    Node(crate::node::NodeCommand),
    /// Remove a node from its group, and wait until it has left; its process then exits by itself.
    Leave {
        /// The node's id, as in its configuration file.
        #[arg(value_parser = number)]
        node: u64,
        #[command(flatten)]
        group: Group,
    },
    /// Hand leadership to a voter, and wait until it leads.
    Transfer {
        /// The node's id, as in its configuration file.
        #[arg(value_parser = number)]
        node: u64,
        #[command(flatten)]
        group: Group,
    },
    /// List the members of a group with their addresses and roles.
    #[command(after_help = MEMBERS_COLUMNS)]
    Members {
        #[command(flatten)]
        group: Group,
        /// Print one JSON object a line for each member, instead of a table.
        #[arg(long)]
        json: bool,
    },
    /// Register a node that lost its data as a new member in place of the old one; afterwards start it
    /// with `quorate serve`.
    Replace {
        /// The node's configuration file, in TOML; the node's data directory must be empty or missing.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// Other nodes of the group, as HOST:PORT, separated by commas.
        #[arg(long, value_name = "A,B,C", required = true, value_delimiter = ',', value_parser = address)]
        join: Vec<String>,
        /// How long to wait until the group admits the node, such as 500ms, 10s or 2m.
        #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
        timeout: Duration,
    },
    /// Save the state of a running group in one file.
    Backup {
        /// The file, a named pipe or a device; - for standard output. An older file of this name is replaced. With --group 0, a
        /// directory such as backups/, which gets a file for each group of the cluster.
        file: PathBuf,
        #[command(flatten)]
        group: Group,
        /// Where nodes may be Byzantine, use this instead of --nodes: the configuration file of any node. The backup then has signatures.
        #[arg(long, value_name = "FILE", requires = "key", conflicts_with = "nodes")]
        council: Option<PathBuf>,
        /// With --council: the private key file of a client, made by `quorate council key`.
        #[arg(long, value_name = "FILE", requires = "council")]
        key: Option<PathBuf>,
    },
    /// Begin a new group from a backup, on one node with an empty data directory; other nodes join it afterwards.
    Restore {
        /// The file that `quorate backup` has written, of at most 1 GiB, or a pipe; - for standard input. For a node with
        /// [groups], also a directory with files named *.backup.
        file: PathBuf,
        /// The configuration file of the node.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// For a node with [groups]: let the groups begin empty of which the directory has no backup.
        #[arg(long)]
        accept_missing: bool,
        #[command(flatten)]
        signatures: Signatures,
        #[command(flatten)]
        floor: Floor,
    },
    /// Begin a new group with the data of one stopped node, after most members have lost theirs for good. What only the
    /// others had is lost, and no former member can come back.
    Recover {
        /// The configuration file of the node.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        #[command(flatten)]
        recovery: Recovery,
    },
    /// Run a command under a lease; acquire, renew, release, show and watch leases.
    #[command(subcommand, arg_required_else_help = false)]
    Lease(Lease),
    /// Counters, texts and sets under names. They can be changed without a quorum, and merge afterwards.
    #[command(subcommand, arg_required_else_help = false)]
    Data(Data),
    /// Create, remove and list groups on nodes that have many.
    #[command(subcommand, arg_required_else_help = false)]
    Group(crate::groups::GroupCommand),
    /// Add and remove the nodes of a cluster whose nodes may be Byzantine, and move its replicas.
    #[command(subcommand, arg_required_else_help = false)]
    Cluster(crate::cluster::ClusterCommand),
    /// Show the role, term and log positions of each member. One address is enough.
    #[command(after_help = STATUS_COLUMNS)]
    Status {
        #[command(flatten)]
        group: Group,
        /// Print one JSON object a line for each node, instead of a table.
        #[arg(long)]
        json: bool,
    },
    /// Show the status of each member again and again, until you press q.
    Top {
        #[command(flatten)]
        group: Group,
        /// How long to wait in between, such as 500ms or 2s.
        #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = duration)]
        every: Duration,
    },
    /// Write the configuration files, keys and certificates of a new group or cluster, and print the commands that start it.
    Init(crate::init::Options),
    /// Found a new group or cluster, once: its founders run with `explicit_founding` and empty data directories, and wait for this.
    Found {
        /// The configuration file of any founder.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// A certificate with the role administer, and its key [default: that of the node].
        #[arg(long, value_name = "FILE", value_parser = identity)]
        identity: Option<Identity>,
        /// How long to wait for all founders, such as 500ms, 10s or 2m.
        #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
        timeout: Duration,
    },
    /// Make the certificates with which the members and clients of a group find and trust each other over TLS.
    Keys {
        /// The directory for the files. If it has authority.pem and authority.key, also of your own making, that CA signs the
        /// new certificates; otherwise it gets one. Each of the two has at most 1 MiB.
        #[arg(value_name = "DIR")]
        folder: PathBuf,
        /// Make a certificate for each of these nodes, by their ids.
        #[arg(long, value_name = "1,2,3", value_delimiter = ',', value_parser = number)]
        nodes: Vec<u64>,
        /// Further host names or IP addresses of these nodes, for HTTPS. They always have `localhost`.
        #[arg(long, value_name = "A,B", value_delimiter = ',', requires = "nodes")]
        hosts: Vec<String>,
        /// Make a certificate for a client of this name.
        #[arg(long, value_name = "NAME", value_parser = file_name)]
        client: Option<String>,
        /// What the client may do: read; also change leases and data; or also change members and take backups.
        #[arg(long, value_enum, default_value_t = ClientRole::Lease, requires = "client")]
        role: ClientRole,
        /// The group's id, as in its nodes' configuration files. Nodes with [groups] need 0, which gives a client its role in all
        /// their groups.
        #[arg(long = "group", value_name = "N", default_value = "1", value_parser = number)]
        number: u64,
        /// How long the certificates are valid, unless their CA expires before.
        #[arg(long, value_name = "N", default_value = "3650", value_parser = value_parser!(u32).range(1..=36_500))]
        days: u32,
    },
    /// Check a node's configuration file, its certificate and its key without starting the node.
    Check {
        /// The file of any kind of node, in TOML.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// For a member that `quorate council serve` runs: its certificate, which its file does not name.
        #[arg(long, value_name = "FILE", value_parser = identity)]
        identity: Option<Identity>,
    },
    /// Print a script that completes `quorate` commands in a shell.
    Completions {
        /// The shell.
        #[arg(value_enum)]
        shell: clap_complete::Shell,
    },
    /// Print the manual page of `quorate` or of one of its commands: quorate man lease acquire | man -l -
    Man {
        /// The command [default: `quorate` itself].
        #[arg(value_name = "COMMAND")]
        command: Vec<String>,
    },
    /// Start a group on this machine, kill its leader again and again, and check that no lease was lost.
    #[cfg(feature = "demos")]
    Demo(Demo),
    /// Kill the processes of a group on this machine at random moments, and check what its clients have seen.
    #[cfg(feature = "demos")]
    Torture(Torture),
    /// Run a member of a PBFT group, which tolerates Byzantine members.
    #[command(subcommand, arg_required_else_help = false)]
    Council(crate::council::Council),
    /// Check the proof that a member is Byzantine.
    #[command(subcommand, arg_required_else_help = false)]
    Evidence(crate::council::evidence::Evidence),
    /// Test groups in a simulator that injects faults, and replay recorded nodes.
    #[command(subcommand, arg_required_else_help = false)]
    #[cfg(feature = "sim")]
    Sim(crate::sim::Sim),
}

/// Parses the command line. None if it asked for help or the version, which this function prints.
///
/// # Errors
/// [`Failure::Usage`] with one line that says what is wrong.
pub(crate) fn read(
    arguments: impl IntoIterator<Item = OsString>,
) -> Result<Option<CommandLine>, Failure> {
    let arguments = crate::addresses::tidy(arguments);
    let dash = crate::addresses::long_dash(&arguments);
    if arguments.iter().take_while(|it| *it != "--").any(|it| it == "--json") {
        verdict::write_errors_as_json();
    }
    match CommandLine::command().try_get_matches_from(&arguments) {
        Ok(matches) => environment::complete(arguments, &matches).map(Some),
        Err(error) if error.use_stderr() && dash.is_some() => {
            Err(Failure::Usage(dash.unwrap_or_default()))
        }
        Err(error) if error.use_stderr() => Err(Failure::Usage(
            left_out(&arguments).unwrap_or_else(|| one_line(&error.to_string())),
        )),
        Err(help) => crate::output::show(help.to_string().trim_end()).map(|()| None),
    }
}

/// The error message, if the arguments name a command that this build of the program lacks.
fn left_out(arguments: &[OsString]) -> Option<String> {
    let command = arguments.iter().skip(1).find(|it| *it != "help")?.to_str()?;
    let feature = match command {
        "sim" if !cfg!(feature = "sim") => "sim",
        "demo" | "torture" if !cfg!(feature = "demos") => "demos",
        _ => return None,
    };
    Some(format!(
        "this program was built without `quorate {command}`; install it again with --features {feature}"
    ))
}

/// The parser's error message on one line, with the usage at the end.
fn one_line(message: &str) -> String {
    let is_error = |line: &&str| !line.starts_with("Usage:") && !line.starts_with("For more");
    let words: Vec<_> =
        message.lines().take_while(is_error).flat_map(str::split_whitespace).collect();
    let line = words.join(" ");
    let line = line.strip_prefix("error: ").unwrap_or(&line).replace(" tip: ", "; ");
    let usage = message.lines().find_map(|line| line.strip_prefix("Usage: "));
    match usage {
        Some(usage) => format!("{line}; usage: {usage}"),
        None => format!("{line}; see quorate --help"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error message of a wrong command line.
    fn error(line: &str) -> String {
        let arguments = line.split_whitespace().map(OsString::from);
        let error = read(arguments).expect_err("a wrong command line").to_string();
        assert!(!error.contains('\n'), "one line: {error}");
        error
    }

    #[test]
    fn clap_accepts_the_definition_of_the_command_line() {
        <CommandLine as clap::CommandFactory>::command().debug_assert();
    }

    #[test]
    fn an_error_is_one_line_and_says_what_to_do() {
        let acquire = "quorate lease acquire db --holder a --nodes h:1";
        assert!(error(acquire).contains("--for <DURATION>"), "{}", error(acquire));
        let line = error(&format!("{acquire} --for 10"));
        assert!(line.contains("'10'") && line.contains("write a number and a unit"), "{line}");
        let line = error("quorate status --nodes h:1,h");
        assert!(line.contains("`h` has no port; write HOST:PORT"), "{line}");
        for wrong in ["quorate", "quorate lease", "quorate frobnicate", "quorate serve --conf x"] {
            assert!(error(wrong).contains(';'), "{}", error(wrong));
        }
    }
}
