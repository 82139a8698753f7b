//! The commands of `quorate data`.

use super::{Group, name, short_text, size};
use clap::{Args, Subcommand};
use quorate::data::Text;
use quorate::lease::Name;
use std::path::PathBuf;

#[derive(Subcommand, Debug)]
pub(crate) enum Data {
    /// Show the counter, the text and the set of a name.
    Show {
        /// The name, at most 255 bytes.
        #[arg(value_parser = name)]
        name: Name,
        #[command(flatten)]
        options: DataOptions,
    },
    /// List the names that have something. A name of more than 47 bytes is shown as its first 24 bytes and a hash.
    List {
        /// List only names that begin with this text. Of a shortened name, only the first 24 bytes are compared [default: all].
        #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
        prefix: String,
        #[command(flatten)]
        options: DataOptions,
    },
    /// Add to the counter of a name, and print it.
    Add {
        /// The name, at most 255 bytes.
        #[arg(value_parser = name)]
        name: Name,
        /// How much to add. May be negative.
        #[arg(allow_negative_numbers = true)]
        amount: i64,
        #[command(flatten)]
        options: DataOptions,
    },
    /// Replace the text of a name.
    Write {
        /// The name, at most 255 bytes.
        #[arg(value_parser = name)]
        name: Name,
        /// The text, at most 1,024 bytes.
        #[arg(value_parser = short_text)]
        text: Text,
        #[command(flatten)]
        options: DataOptions,
    },
    /// Add an element to the set of a name.
    Insert {
        /// The name, at most 255 bytes.
        #[arg(value_parser = name)]
        name: Name,
        /// The element, at most 1,024 bytes.
        #[arg(value_parser = short_text)]
        element: Text,
        #[command(flatten)]
        options: DataOptions,
    },
    /// Remove an element from the set of a name. It stays if somebody adds it at the same time at a node that cannot be
    /// reached.
    Remove {
        /// The name, at most 255 bytes.
        #[arg(value_parser = name)]
        name: Name,
        /// The element.
        #[arg(value_parser = short_text)]
        element: Text,
        #[command(flatten)]
        options: DataOptions,
    },
    /// Remove the counter, the text and the set of a name.
    Delete {
        /// The name, at most 255 bytes.
        #[arg(value_parser = name)]
        name: Name,
        #[command(flatten)]
        options: DataOptions,
    },
    /// Set how large the data of the group may become. A group with an old feature version refuses.
    Limit {
        /// The size, at most 32MiB: a number of bytes, or one with KiB or MiB.
        #[arg(value_name = "SIZE", value_parser = size)]
        bytes: u32,
        #[command(flatten)]
        group: Group,
        /// Print JSON.
        #[arg(long)]
        json: bool,
    },
    /// Merge the changes that a node has taken without a quorum, after it was removed or its group was recovered. The node must not run.
    Merge {
        /// The node's configuration file.
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
        #[command(flatten)]
        group: Group,
    },
}

/// The options of `quorate data`.
#[derive(Args, Clone, Debug)]
pub(crate) struct DataOptions {
    #[command(flatten)]
    pub(crate) group: Group,
    /// Accept an old answer from a node that has no quorum, or a change that the group merges later.
    #[arg(long)]
    pub(crate) without_quorum: bool,
    /// Print JSON.
    #[arg(long)]
    pub(crate) json: bool,
}
