//! The table `[consensus_group]` of a TOML file.

use crate::Error;
use crate::host::is_hybrid;
use quorate::group::degraded;
use quorate::member::Config;
use quorate::time::Span;
use std::ops::RangeInclusive;
use toml::{Table, Value};

const TABLE: &str = "consensus_group";
const KEYS: &str =
    "replication_factor, heartbeat_timeout_ms, bft_threshold and max_divergence_duration_ms";

/// Applies the table `[consensus_group]` of a TOML file to a group. The other tables are yours. Each key is optional.
///
/// | key | effect |
/// |---|---|
/// | `replication_factor` | It must be the number of founders, because every member votes. |
/// | `heartbeat_timeout_ms`, or `election_timeout_ms` | [`Config::with_election_timeout`] |
/// | `bft_threshold = "lease_migration"` | The group must be a hybrid one. A [`Custody`](quorate::lease::Custody) takes migrations only as critical commands. |
/// | `max_divergence_duration_ms` | For how long a member that [merges](crate::Builder::merging) takes changes without a quorum. It replaces [`Config::with_degraded`]. |
///
/// ```
/// # use quorate_member::quorate::{id::{GroupId, NodeId}, member::{Config, Node}, time::Span};
/// let config = Config::new(GroupId::new(7), [1, 2, 3].map(|id| Node::new(NodeId::new(id))));
/// let file = "[consensus_group]\nreplication_factor = 3\nheartbeat_timeout_ms = 1000";
/// assert_eq!(quorate_member::configure(config, file)?.election_timeout(), Span::secs(1));
/// # Ok::<(), quorate_member::Error>(())
/// ```
///
/// # Errors
/// [`Error::Setting`] for a file that is no TOML or lacks the table, for an unknown key, and for a value that does not suit the group.
pub fn configure(config: Config, file: impl AsRef<[u8]>) -> Result<Config, Error> {
    let text = str::from_utf8(file.as_ref()).ok().filter(|it| !it.contains('\0'));
    let text = text.ok_or_else(|| mistake("the file is not UTF-8; save it with that encoding"))?;
    let all: Table = text.trim_start_matches('\u{feff}').parse().map_err(mistake)?;
    let table = all.get(TABLE).and_then(Value::as_table);
    let table = table.ok_or_else(|| {
        mistake("the file has no table [consensus_group]; add that line above its keys")
    })?;
    if table.contains_key("heartbeat_timeout_ms") && table.contains_key("election_timeout_ms") {
        return Err(mistake(
            "`heartbeat_timeout_ms` and `election_timeout_ms` are the same setting; remove one",
        ));
    }
    table.iter().try_fold(config, |config, (key, value)| {
        apply(config, key, value).map_err(|why| mistake(format_args!("`{key}` in [{TABLE}] {why}")))
    })
}

fn mistake(text: impl ToString) -> Error {
    Error::Setting(text.to_string())
}

fn number(value: &Value, range: RangeInclusive<u64>) -> Result<u64, String> {
    let number = value.as_integer().and_then(|it| u64::try_from(it).ok());
    number.filter(|it| range.contains(it)).ok_or_else(|| {
        format!("must be a whole number from {} to {}, without quotes", range.start(), range.end())
    })
}

fn apply(config: Config, key: &str, value: &Value) -> Result<Config, String> {
    let founders = config.founders().len() as u64;
    match key {
        "replication_factor" if number(value, 1..=32)? == founders => Ok(config),
        "replication_factor" => Err(format!("must be {founders}, the number of founders")),
        "heartbeat_timeout_ms" | "election_timeout_ms" => {
            Ok(config.with_election_timeout(Span::millis(number(value, 10..=60_000)?)))
        }
        "bft_threshold" if value.as_str() != Some("lease_migration") => {
            Err("has only the value \"lease_migration\"".to_owned())
        }
        "bft_threshold" if is_hybrid(&config) => Ok(config),
        "bft_threshold" => {
            Err("needs a hybrid group; give each founder a key, or remove it".to_owned())
        }
        "max_divergence_duration_ms" => {
            let mut degraded = degraded::Config::new();
            degraded.longest = Span::millis(number(value, 1..=u32::MAX.into())?);
            Ok(config.with_degraded(degraded))
        }
        _ => Err(format!("is unknown; the keys are {KEYS}")),
    }
}
