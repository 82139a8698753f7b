//! The options of `quorate demo`.

use super::{RuntimeOption, count};
use clap::Args;

#[derive(Args, Debug)]
pub(crate) struct Demo {
    /// How many times to kill the leader; with --bft, a correct member.
    #[arg(long, value_name = "N", default_value = "20", value_parser = count)]
    pub(crate) kills: u32,
    /// Run a PBFT group instead: four members, one of which sends contradictory messages.
    #[arg(long, conflicts_with = "runtime")]
    pub(crate) bft: bool,
    /// With --bft: measure how many requests a second so many clients get answered, instead of killing members.
    #[arg(long, value_name = "N", value_parser = count, requires = "bft", conflicts_with = "kills")]
    pub(crate) clients: Option<u32>,
    /// Run a group in which Raft orders normal commands and PBFT the migrations of leases; one of the four
    /// nodes is Byzantine.
    #[arg(long, conflicts_with_all = ["runtime", "bft"])]
    pub(crate) hybrid: bool,
    /// Split the network between the nodes instead of killing them, and change data on all sides: they must merge.
    #[arg(long, conflicts_with_all = ["kills", "bft", "hybrid"])]
    pub(crate) partition: bool,
    /// Run so many groups in three processes instead, and measure them. With --hybrid: in five processes, one of which is Byzantine.
    #[arg(long, value_name = "N", value_parser = count)]
    #[arg(conflicts_with_all = ["kills", "bft", "partition", "runtime"])]
    pub(crate) groups: Option<u32>,
    /// Run 300 groups on nodes that join, leave, die and are cut off instead, and show how the replicas follow.
    #[arg(long, conflicts_with_all = ["kills", "bft", "hybrid", "partition", "runtime", "groups"])]
    pub(crate) cluster: bool,
    #[command(flatten)]
    pub(crate) runtime: RuntimeOption,
}
