//! The command line: its commands and options, with the help that `--help` prints.

mod data;
mod environment;
mod lease;

pub(crate) use data::{Data, DataOptions};
pub(crate) use lease::{Job, Lease};

use crate::supervised::Supervised;
use crate::trial;
use crate::verdict::{self, Failure};
use clap::{Args, CommandFactory as _, Parser, Subcommand, ValueEnum, value_parser};
use quorate::data::Text;
use quorate::lease::Name;
use quorate_host::config::LEASE_DRIFTS;
use quorate_host::service::rules::Policy;
use quorate_host::tls::{Identity, Role};
use quorate_std::ask::Asker;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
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

/// When a node agrees to raise the rules number of its group.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct RulesOption {
    /// Keep the group's rules number, so that every node can return to the older program [default: raise it once all members
    /// know newer rules].
    #[arg(long)]
    keep_rules: bool,
    /// Raise the rules number once a quorum knows newer rules, although other members are silent. Where members may lie, more
    /// nodes need this flag than may lie.
    #[arg(long, conflicts_with = "keep_rules")]
    force_rules: bool,
}

impl RulesOption {
    pub(crate) const fn policy(self) -> Policy {
        match (self.keep_rules, self.force_rules) {
            (true, _) => Policy::Keep,
            (_, true) => Policy::Force,
            _ => Policy::Raise,
        }
    }
}

/// The operator's word about a data folder that is a copy.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct CopyOption {
    /// Use a data folder that was copied or put back as files, because the node has not run since the copy was made; give it for one
    /// start [default: wait until every other member has accepted the node; refuse if members may lie].
    #[arg(long)]
    pub(crate) accept_copy: bool,
}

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
    /// Remove a node from its group, and wait until it has left; its process then ends by itself.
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
        /// The node's configuration file, in TOML; the node's data folder must be empty or missing.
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
        /// folder such as backups/, which gets a file for each group of the cluster.
        file: PathBuf,
        #[command(flatten)]
        group: Group,
        /// Where nodes may lie, use this instead of --nodes: the configuration file of any node. The backup then has signatures.
        #[arg(long, value_name = "FILE", requires = "key", conflicts_with = "nodes")]
        council: Option<PathBuf>,
        /// With --council: the private key file of a client, made by `quorate council key`.
        #[arg(long, value_name = "FILE", requires = "council")]
        key: Option<PathBuf>,
    },
    /// Begin a new group from a backup, on one node with an empty data folder; other nodes join it afterwards.
    Restore {
        /// The file that `quorate backup` has written, of at most 1 GiB, or a pipe; - for standard input. For a node with
        /// [groups], also a folder with files named *.backup.
        file: PathBuf,
        /// The configuration file of the node.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        /// For a node with [groups]: let the groups begin empty of which the folder has no backup.
        #[arg(long)]
        accept_missing: bool,
        #[command(flatten)]
        signatures: Signatures,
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
    /// Add and remove the nodes of a cluster whose nodes may lie, and move its replicas.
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
    /// Write the configuration files, keys and certificates of a new group, and print the commands that start it.
    Init(crate::init::Options),
    /// Make the certificates with which the members and clients of a group find and trust each other over TLS.
    Keys {
        /// The folder for the files. If it has authority.pem and authority.key, also of your own making, that authority signs the
        /// new certificates; otherwise it gets one. Each of the two has at most 1 MiB.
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
        /// How long the certificates are valid, unless their authority ends before.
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
        /// The command [default: the program itself].
        #[arg(value_name = "COMMAND")]
        command: Vec<String>,
    },
    /// Start a group on this machine, kill its leader again and again, and check that no lease was lost.
    Demo {
        /// How many times to kill the leader; with --bft, a member that does not lie.
        #[arg(long, value_name = "N", default_value = "20", value_parser = count)]
        kills: u32,
        /// Run a Byzantine group instead: four members, one of which sends contradictory messages.
        #[arg(long, conflicts_with = "runtime")]
        bft: bool,
        /// With --bft: measure how many requests a second so many clients get answered, instead of killing members.
        #[arg(long, value_name = "N", value_parser = count, requires = "bft", conflicts_with = "kills")]
        clients: Option<u32>,
        /// Run a group in which Raft orders normal commands and PBFT the migrations of leases; one of the four
        /// nodes lies.
        #[arg(long, conflicts_with_all = ["runtime", "bft"])]
        hybrid: bool,
        /// Split the network between the nodes instead of killing them, and change data on all sides: they must merge.
        #[arg(long, conflicts_with_all = ["kills", "bft", "hybrid"])]
        partition: bool,
        /// Run so many groups in three processes instead, and measure them. With --hybrid: in five processes, one of which lies.
        #[arg(long, value_name = "N", value_parser = count)]
        #[arg(conflicts_with_all = ["kills", "bft", "partition", "runtime"])]
        groups: Option<u32>,
        /// Run 300 groups on nodes that join, leave, die and are cut off instead, and show how the replicas follow.
        #[arg(long, conflicts_with_all = ["kills", "bft", "hybrid", "partition", "runtime", "groups"])]
        cluster: bool,
        #[command(flatten)]
        runtime: RuntimeOption,
    },
    /// Kill the processes of a group on this machine at random moments, and check what its clients have seen.
    Torture {
        /// How many times to kill.
        #[arg(long, value_name = "N", default_value = "100", value_parser = count)]
        cycles: u32,
        /// Which nodes to kill, and when; the group itself does not repeat a run [default: a random number].
        #[arg(long, value_name = "N", value_parser = number)]
        seed: Option<u64>,
        /// Give each node a network namespace of its own, with cables that are cut or narrow: Linux, with `ip` and `tc`
        /// [default: all nodes on loopback, with relays between them].
        #[arg(long)]
        namespaces: bool,
        /// Set by the program when it runs itself inside its own network.
        #[arg(long, hide = true, requires = "namespaces")]
        entered: bool,
        #[command(flatten)]
        runtime: RuntimeOption,
    },
    /// Run a member of a Byzantine group (PBFT), which works although some members lie.
    #[command(subcommand, arg_required_else_help = false)]
    Council(crate::council::Council),
    /// Check the proof that a member of a Byzantine group lies.
    #[command(subcommand, arg_required_else_help = false)]
    Evidence(crate::council::evidence::Evidence),
    /// Test groups in a simulator that injects faults, and replay recorded nodes.
    #[command(subcommand, arg_required_else_help = false)]
    Sim(crate::sim::Sim),
}

/// How a node is recovered.
#[derive(Args, Debug)]
pub(crate) struct Recovery {
    /// Only show what the node has, to compare several that are left; this changes no byte.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// For a node with [groups]: only write a backup of each group into this folder, unless that has a later one.
    #[arg(long, value_name = "FOLDER", conflicts_with = "dry_run")]
    pub(crate) into: Option<PathBuf>,
    /// For a node with [groups]: let the groups begin empty of which the node has nothing.
    #[arg(long, conflicts_with_all = ["dry_run", "into"])]
    pub(crate) accept_missing: bool,
}

/// What a client may do.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ClientRole {
    Read,
    Lease,
    Administer,
}

impl From<ClientRole> for Role {
    fn from(role: ClientRole) -> Self {
        match role {
            ClientRole::Read => Self::Read,
            ClientRole::Lease => Self::Lease,
            ClientRole::Administer => Self::Administer,
        }
    }
}

/// Parses a name that becomes a part of a file's name.
fn file_name(text: &str) -> Result<String, String> {
    let is_plain = |it: char| it.is_alphanumeric() || "-_.".contains(it);
    let is_name = text.chars().all(is_plain) && text.len() <= 64 && !text.starts_with('.');
    let name = (is_name && !text.is_empty()).then(|| text.to_owned());
    name.ok_or_else(|| "use at most 64 letters, digits, hyphens, dots and underscores".to_owned())
}

/// The option that chooses what a node runs on.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct RuntimeOption {
    /// What a node runs on; a group can have nodes of both kinds.
    #[arg(long, value_enum, default_value_t = Runtime::Std)]
    pub(crate) runtime: Runtime,
}

/// What a node runs on.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Runtime {
    /// Threads.
    Std,
    /// Tasks of the tokio runtime.
    Tokio,
}

impl Runtime {
    /// The runtime's name on the command line.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Std => "std",
            Self::Tokio => "tokio",
        }
    }
}

/// The options of a restore where nodes may lie. It runs on every founder.
#[derive(Args, Clone, Debug)]
pub(crate) struct Signatures {
    /// Where nodes may lie: the configuration file of a former node, whose keys must prove the backup. Restore every founder then.
    #[arg(long, value_name = "FILE")]
    pub(crate) trust: Option<PathBuf>,
    /// With --trust, on each founder but the first: the position that the first has printed.
    #[arg(long, value_name = "N", requires = "trust", value_parser = number)]
    pub(crate) at: Option<u64>,
}

/// The options of commands that ask a group.
#[derive(Args, Clone, Debug)]
pub(crate) struct Group {
    /// The group's nodes, as HOST:PORT, separated by commas; or set QUORATE_NODES.
    #[arg(long, value_name = "A,B,C", default_value = trial::NODE, value_delimiter = ',', value_parser = address)]
    pub(crate) nodes: Vec<String>,
    /// The group's id, as in its nodes' configuration files.
    #[arg(long = "group", value_name = "N", default_value = "1", value_parser = number)]
    pub(crate) number: u64,
    /// How long to wait for an answer, such as 500ms, 10s or 2m.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// Reach the nodes over TLS: a PEM file with your certificate and its key, made by `quorate keys`. The authority's certificate
    /// is `authority.pem` beside it [default: no TLS].
    #[arg(long, value_name = "FILE", value_parser = identity)]
    pub(crate) identity: Option<Identity>,
}

impl Group {
    /// Asks the nodes, over TLS if there is an identity.
    pub(crate) fn asker(&self) -> Asker {
        Asker::new(self.identity.clone())
    }
}

/// The options of commands that ask a group for leases: a Raft group by its nodes, or a Byzantine one by a
/// configuration file and a key.
#[derive(Args, Clone, Debug)]
pub(crate) struct LeaseGroup {
    /// The group's nodes, as HOST:PORT, separated by commas; or set QUORATE_NODES.
    #[arg(long, value_name = "A,B,C", default_value = trial::NODE, value_delimiter = ',', value_parser = address)]
    pub(crate) nodes: Vec<String>,
    /// The group's id, as in its nodes' configuration files. With --council, only a cluster needs it.
    #[arg(long = "group", value_name = "N", default_value = "1", value_parser = number)]
    pub(crate) number: u64,
    /// Use a Byzantine group instead of --nodes: the configuration file of any of its members. In a group with
    /// `tolerates = "byzantine"`, PBFT then orders the command or the read, and the members sign the answer; with --nodes, Raft does.
    #[arg(long, value_name = "FILE", requires = "key", conflicts_with = "nodes")]
    pub(crate) council: Option<PathBuf>,
    /// With --council: the private key file of a client of that group, made by `quorate council key`.
    #[arg(long, value_name = "FILE", requires = "council")]
    pub(crate) key: Option<PathBuf>,
    /// How long to wait for an answer, such as 500ms, 10s or 2m.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
    pub(crate) timeout: Duration,
    /// Reach the nodes over TLS: a PEM file with your certificate and its key, made by `quorate keys`. The authority's certificate
    /// is `authority.pem` beside it [default: no TLS].
    #[arg(long, value_name = "FILE", value_parser = identity)]
    pub(crate) identity: Option<Identity>,
}

/// Reads a file with a certificate and its key.
pub(crate) fn identity(file: &str) -> Result<Identity, String> {
    Identity::load(Path::new(file), None).map_err(|error| error.to_string())
}

/// Parses the size of the data.
fn size(text: &str) -> Result<u32, String> {
    let with = |(name, unit)| Some((text.strip_suffix(name)?, unit));
    let (digits, unit) =
        [("KiB", 1 << 10), ("MiB", 1 << 20)].into_iter().find_map(with).unwrap_or((text, 1));
    let bytes = digits.parse::<u32>().ok().and_then(|it| it.checked_mul(unit));
    let most = quorate::limits::LARGEST_DOCUMENT;
    bytes.filter(|it| (1..=most).contains(&(*it as usize))).ok_or_else(|| {
        format!("write a size from 1 to {}MiB, such as 65536, 512KiB or 8MiB", most >> 20)
    })
}

/// Parses a duration: a whole number and its unit.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let advice = "write a number and a unit, such as 500ms, 10s, 2m or 1h";
    let split = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (digits, unit) = text.split_at(split);
    let millis = match unit {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => return Err(advice.to_owned()),
    };
    let number: u64 = digits.parse().map_err(|_| advice)?;
    let millis = number.checked_mul(millis).filter(|millis| *millis <= LONGEST_MS);
    let millis = millis.ok_or("write at most 8760h, a year")?;
    if millis == 0 {
        return Err("write a duration above zero".to_owned());
    }
    Ok(Duration::from_millis(millis))
}

/// The longest duration, a year. A longer one is taken for a mistake.
const LONGEST_MS: u64 = 8_760 * 3_600_000;

pub(crate) fn number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| "write a whole number".to_owned())
}

fn count(text: &str) -> Result<u32, String> {
    text.parse().map_err(|_| "write a whole number".to_owned())
}

fn drift(text: &str) -> Result<u32, String> {
    let is_possible = |drift: &u32| LEASE_DRIFTS.contains(drift);
    let drift = text.parse().ok().filter(is_possible);
    drift.ok_or_else(|| "write a whole number from 0 to 500000".to_owned())
}

pub(crate) fn name(text: &str) -> Result<Name, String> {
    quorate_host::service::names::fit(text).map_err(|error| error.to_string())
}

fn short_text(text: &str) -> Result<Text, String> {
    Text::new(text).map_err(|error| error.to_string())
}

pub(crate) fn address(text: &str) -> Result<String, String> {
    quorate_host::config::check_address(text).map(|()| text.to_owned())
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
        Err(error) if error.use_stderr() => Err(Failure::Usage(one_line(&error.to_string()))),
        Err(help) => crate::output::show(help.to_string().trim_end()).map(|()| None),
    }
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
    fn a_duration_needs_a_unit_and_is_at_most_a_year() {
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("10s"), Ok(Duration::from_secs(10)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        assert_eq!(duration("8760h"), Ok(Duration::from_secs(31_536_000)));
        let bad = ["", "s", "10", "10 s", "-1s", "1.5s", "10d", "0s", "8761h", "é", "1sm"];
        assert!(bad.iter().all(|text| duration(text).is_err()));
        assert!(duration("99999999999999999999s").is_err());
        assert!(duration("18446744073709551615h").is_err());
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
