//! The tables and keys that a configuration file may have.

use super::error::{Wrong, refused};
use super::{hybrid_cluster, kind, values};
use serde::Deserialize;
use std::path::PathBuf;
use toml::Spanned;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct File {
    pub(super) node: Spanned<NodeTable>,
    #[serde(default)]
    pub(crate) member: Vec<Spanned<MemberTable>>,
    /// The clients of critical commands.
    #[serde(default)]
    pub(crate) client: Vec<Spanned<ClientTable>>,
    pub(crate) consensus_group: Option<Spanned<GroupTable>>,
    pub(super) lease: Option<LeaseTable>,
    pub(super) tls: Option<TlsTable>,
    /// For a node with many groups: see [`crate::config::cluster`].
    pub(crate) groups: Option<Spanned<GroupsTable>>,
}

impl File {
    /// Whether the file has a table `[tls]`.
    pub(crate) const fn has_tls(&self) -> bool {
        self.tls.is_some()
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct GroupsTable {
    #[serde(default, deserialize_with = "values::optional")]
    pub(crate) election_timeout_ms: Option<Spanned<u64>>,
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) max_command_bytes: Option<Spanned<usize>>,
    /// [`parse_file`] moves these two into `[consensus_group]`.
    pub(super) tolerates: Option<Spanned<String>>,
    pub(super) operator: Option<Spanned<String>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeTable {
    #[serde(deserialize_with = "values::placed")]
    pub(super) id: Spanned<u64>,
    pub(super) listen: Spanned<String>,
    pub(super) council_listen: Option<Spanned<String>>,
    pub(super) advertise: Option<Spanned<String>>,
    pub(super) zone: Option<Spanned<String>>,
    pub(super) data: Spanned<PathBuf>,
    #[serde(default)]
    pub(super) needs_all_founders: bool,
    #[serde(default)]
    pub(super) explicit_founding: bool,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MemberTable {
    #[serde(deserialize_with = "values::placed")]
    pub(crate) id: Spanned<u64>,
    pub(super) address: Spanned<String>,
    /// Where the members of a Byzantine-tolerant group and its clients of critical commands connect, and the member's
    /// public key.
    pub(crate) council: Option<Spanned<String>>,
    pub(crate) key: Option<Spanned<String>>,
    /// Whether the member has left such a group. Its table keeps its place.
    #[serde(default)]
    pub(crate) removed: bool,
    /// The zone of a node in a cluster that tolerates lying members.
    pub(super) zone: Option<Spanned<String>>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ClientTable {
    #[serde(deserialize_with = "values::placed")]
    pub(crate) id: Spanned<u64>,
    pub(crate) key: Spanned<String>,
    /// The holder of leases for which the client speaks.
    pub(crate) holder: Option<Spanned<String>>,
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct GroupTable {
    pub(crate) tolerates: Option<Spanned<String>>,
    pub(crate) bft_threshold: Option<Spanned<String>>,
    #[serde(default, deserialize_with = "values::optional")]
    pub(crate) request_timeout_ms: Option<Spanned<u64>>,
    /// The public key that may change the members.
    pub(crate) operator: Option<Spanned<String>>,
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) id: Option<Spanned<u64>>,
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) replication_factor: Option<Spanned<usize>>,
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) election_timeout_ms: Option<Spanned<u64>>,
    /// The older name of `election_timeout_ms`.
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) heartbeat_timeout_ms: Option<Spanned<u64>>,
    pub(super) preset: Option<Spanned<String>>,
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) evict_after_ms: Option<Spanned<u64>>,
    /// For how long a node takes changes without a quorum.
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) max_divergence_duration_ms: Option<Spanned<u64>>,
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) read_lease_drift_ppm: Option<Spanned<u32>>,
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) max_command_bytes: Option<Spanned<usize>>,
    /// How much the state may hold.
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) sessions: Option<Spanned<u32>>,
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) leases: Option<Spanned<u32>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TlsTable {
    pub(super) identity: Spanned<PathBuf>,
    pub(super) authority: Option<Spanned<PathBuf>>,
    #[serde(default)]
    pub(super) plain: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct LeaseTable {
    #[serde(default, deserialize_with = "values::optional")]
    pub(super) clock_drift_ppm: Option<Spanned<u32>>,
}

pub(crate) fn parse_file(text: &str) -> Result<File, Wrong> {
    let file = toml::from_str(text).map_err(|error| match refused(text, &error) {
        wrong if kind::names_a_slot(text) => Wrong { what: kind::OF_COUNCIL.to_owned(), ..wrong },
        wrong => wrong,
    });
    file.and_then(hybrid_cluster::with_shared_keys)
}
