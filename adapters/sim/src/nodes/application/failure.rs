//! What a [`Simulation`](super::Simulation) reports.

use crate::nodes::Kind;
use std::fmt;

/// What is wrong with an application.
///
/// ```
/// # use quorate_sim::nodes::application::Mistake;
/// assert!(Mistake::WallClock.advice().contains("at.stamp"));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Mistake {
    /// A result depends on the order of a `HashMap` or `HashSet`, or on a random number.
    HashOrder,
    /// A result depends on the wall clock, or on something else outside of the state.
    WallClock,
    /// A field is left out of the snapshot.
    Snapshot,
    /// A command is wrongly called mergeable.
    NotMergeable,
    /// `merge` is not idempotent.
    NotIdempotent,
    /// `merge` breaks another [law](quorate_host::service::application::laws::Law).
    Merge,
    /// A value cannot be encoded, or decoded again.
    Encoding,
    /// A command breaks one of your invariants.
    Invariant,
    /// The code panics.
    Panic,
    /// The group breaks one of its own promises, or refuses a command.
    Group,
    /// Before the raise, the new version applies a command otherwise than the old one.
    ChangedRule,
    /// Before the raise, the group takes a command that the old version lacks.
    NewCommand,
    /// A state changes on its way between the versions.
    FormerState,
    /// Fields or variants have other places or types than in the old version.
    Shape,
}

impl Mistake {
    /// What to do about it.
    #[must_use]
    pub const fn advice(self) -> &'static str {
        match self {
            Self::HashOrder => {
                "Use `BTreeMap` and `BTreeSet` in the state, in responses and answers, and inside `apply`. Let the client draw a \
                 random number, and put it into the command."
            }
            Self::WallClock => {
                "Use `at.stamp` in the place of `SystemTime::now` and `Instant::now`. Put everything else that `apply` needs into \
                 the state or the command."
            }
            Self::Snapshot => {
                "Let serde encode every field that a response, an answer or an invariant depends on. Look for `#[serde(skip)]`, \
                 and for a `Serialize` that is written by hand."
            }
            Self::NotMergeable => {
                "Let `class` call the command normal, or let `merge` take over the field that it changes. A mergeable command may \
                 change only such fields, and must keep every invariant when several nodes apply it without knowing of each other."
            }
            Self::NotIdempotent => {
                "Nodes merge a state more than once, so `merge` must not add or append. Take a maximum or a union, or use \
                 `Counter`, `Register` or `Set`."
            }
            Self::Merge => {
                "Nodes merge states in any order. Take a maximum or a union, or use `Counter`, `Register` or `Set`."
            }
            Self::Encoding => {
                "The encoding has no field names. Remove serde's `flatten`, `untagged`, `tag`, `skip_serializing` and \
                 `skip_serializing_if`, and put each variant with `skip` last."
            }
            Self::Invariant => "Let `apply` refuse such a command, with a response that says so.",
            Self::Panic => {
                "Every node applies a committed command, so a panic stops the group. Let `apply` return a response that says \
                 what is wrong."
            }
            Self::ChangedRule => {
                "Count `version` up, and let `apply_former` do what the old version did. No command may change its `class`."
            }
            Self::NewCommand => {
                "Count `version` up, and let `version_needed_by` return it for this command."
            }
            Self::FormerState => {
                "Let both functions of `former_state` keep every field of the old version."
            }
            Self::Shape => {
                "The encoding has no names. Add variants only at the end, and declare the old fields in `former_state`."
            }
            Self::Group => {
                "If the text names no limit that your commands exceed, this may be a fault of Quorate. Report it with this text."
            }
        }
    }
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::HashOrder => {
                "a result depends on the order of a `HashMap`, or on a random number"
            }
            Self::WallClock => {
                "a result depends on the wall clock, or on something else outside of the state"
            }
            Self::Snapshot => "a field is left out of the snapshot",
            Self::NotMergeable => "a command is wrongly called mergeable",
            Self::NotIdempotent => "`merge` is not idempotent",
            Self::Merge => "`merge` breaks a law",
            Self::Encoding => "a value does not survive its encoding",
            Self::Invariant => "an invariant is broken",
            Self::Panic => "the code panics",
            Self::Group => "the group does not work",
            Self::ChangedRule => "a rule has changed, and `apply_former` does not keep the old one",
            Self::NewCommand => "a new command is missing in `version_needed_by`",
            Self::FormerState => "`former_state` loses a part of the state",
            Self::Shape => "a type has changed its encoding",
        })
    }
}

/// A mistake, as a run has met it.
#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) mistake: Mistake,
    pub(super) what: String,
    /// The step whose command was applied last.
    pub(super) step: Option<u32>,
}

impl Finding {
    pub(super) fn new(mistake: Mistake, what: impl Into<String>) -> Self {
        Self { mistake, what: what.into(), step: None }
    }

    /// For a value that cannot be encoded or decoded.
    pub(super) fn of_encoding(why: String) -> Self {
        Self::new(Mistake::Encoding, why)
    }
}

/// A failed simulation. It prints as a report, also with `{:?}`, so `unwrap` shows it.
///
/// ```
/// # use quorate_sim::nodes::application::{Failure, Mistake};
/// fn is_of_one_sale(failure: &Failure) -> bool {
///     failure.mistake == Mistake::Invariant && failure.steps.len() == 1
/// }
/// ```
#[derive(Clone)]
#[non_exhaustive]
pub struct Failure {
    /// The type of the application.
    pub application: &'static str,
    /// What is wrong with it.
    pub mistake: Mistake,
    /// What the simulator has seen.
    pub what: String,
    /// The seed, and the kind of the nodes. `None` if the mistake was found without servers.
    pub run: Option<(u64, Kind)>,
    /// The commands and faults of a short run with this mistake, one line for each.
    pub steps: Vec<String>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { application, mistake, what, run, steps } = self;
        writeln!(f, "`{application}` has failed in the simulator: {mistake}.\n\n{what}\n")?;
        match run {
            Some((seed, kind)) => {
                writeln!(f, "Seed {seed}, nodes of the kind `{kind}`, shortened:")?
            }
            None if steps.is_empty() => {}
            None => writeln!(f, "A short run without servers:")?,
        }
        steps.iter().try_for_each(|step| writeln!(f, "  {step}"))?;
        if run.is_some() && steps.is_empty() {
            writeln!(f, "  the nodes start")?;
        }
        write!(f, "\n{}", mistake.advice())
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}

/// What has happened in the runs of a simulation. A zero shows what they have not tested.
///
/// ```
/// # use quorate_sim::nodes::application::Totals;
/// fn has_used_all_modes(totals: &Totals) -> bool {
///     totals.by_raft > 0 && totals.by_pbft > 0 && totals.without_quorum > 0
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Totals {
    /// Runs.
    pub runs: u64,
    /// Commands that Raft has ordered, and that were answered.
    pub by_raft: u64,
    /// The same for PBFT.
    pub by_pbft: u64,
    /// Commands that a node has answered without a quorum. Each was merged in the end.
    pub without_quorum: u64,
    /// Critical commands that were sent as normal ones, and refused.
    pub not_certified: u64,
    /// Queries that were answered.
    pub reads: u64,
    /// States that nodes have restored from a snapshot, and gone on with.
    pub restored: u64,
    /// Faults of nodes, disks, clocks and the network.
    pub faults: u64,
    /// Packets that a liar has changed, delayed or invented.
    pub lies: u64,
    /// The most bytes that a data folder has had.
    pub largest_folder: u64,
    /// How often a node has gone back to the old version during an upgrade.
    pub gone_back: u64,
    /// How often a node has applied a command that only the new version has.
    pub new_commands: u64,
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { runs, by_raft, by_pbft, without_quorum, reads, restored, faults, lies, .. } =
            self;
        write!(
            f,
            "{runs} runs: {by_raft} commands by Raft, {by_pbft} by PBFT, {without_quorum} without a quorum; {reads} reads, \
             {restored} restored snapshots, {faults} faults, {lies} lies"
        )
    }
}
