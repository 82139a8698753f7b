//! The figures of the node, in the format of OpenMetrics.

use crate::exposition;
use crate::gateway::Gateway;
use crate::health::readiness;
use crate::node::figures;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::{Registry, Unit};
use quorate_host::wire::protocol::Status;
use quorate_tokio::__private::call;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

/// How long the node has to answer.
const PATIENCE: Duration = Duration::from_secs(2);

pub(crate) async fn show(State(gateway): State<Gateway>, request: HeaderMap) -> Response {
    answer(&request, gateway.health.metrics.get(look(&gateway)).await)
}

async fn look(gateway: &Gateway) -> Node {
    let is_ready = readiness(gateway).await.is_ok();
    let mut status = gateway.asker.status(&gateway.node, gateway.group, PATIENCE).await;
    if status.as_ref().is_ok_and(|it| it.leader.is_none()) {
        // The group may be between two epochs.
        let probe = Arc::clone(&gateway.probe);
        status = call(move || probe.status()).await.or(status);
    }
    let mut figures = match status {
        Ok(_) => figures(&gateway.asker, &gateway.node, gateway.group).await,
        Err(_) => BTreeMap::new(),
    };
    let mut counters = gateway.health.counters.lock().unwrap_or_else(PoisonError::into_inner);
    counters.follow(&mut figures, counted_in);
    Node { is_up: status.is_ok(), is_ready, status: status.ok(), figures }
}

pub(crate) fn answer(request: &HeaderMap, node: Node) -> Response {
    match text_of(node) {
        Ok(text) => exposition::answer(request, text),
        Err(_) => StatusCode::INTERNAL_SERVER_ERROR.into_response(),
    }
}

fn text_of(node: Node) -> Result<String, fmt::Error> {
    let mut registry = Registry::with_prefix("quorate");
    registry.register_collector(Box::new(node));
    let mut text = String::new();
    encode(&mut text, &registry).map(|()| text)
}

/// What the node has answered. Without an answer only `up` and `ready` are shown, as zero.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) is_up: bool,
    pub(crate) is_ready: bool,
    /// `None` also for a member of a Byzantine group, which has figures instead.
    pub(crate) status: Option<Status>,
    pub(crate) figures: BTreeMap<String, u64>,
}

impl Collector for Node {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut gauge = |name: &str, help: &str, value: u64| {
            let gauge = ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX));
            let of = encoder.encode_descriptor(name, help, None, gauge.metric_type())?;
            gauge.encode(of)
        };
        gauge("up", "Whether the node answers", u64::from(self.is_up))?;
        if let Some(expiry) = quorate_host::tls::earliest_expiry() {
            let help = "When the certificate of the node ends, or its authority";
            gauge("certificate_expiry_timestamp_seconds", help, expiry.timestamp())?;
        }
        gauge("ready", "Whether /readyz answers 200", u64::from(self.is_up && self.is_ready))?;
        // A node of a cluster may have no replica of the directory.
        if let Some(status) = self.status.as_ref().filter(|it| it.role != "none") {
            gauge("term", "The newest term that the node knows", status.term)?;
            gauge(
                "has_leader",
                "Whether the node knows a leader",
                u64::from(status.leader.is_some()),
            )?;
            gauge("is_leader", "Whether the node leads", u64::from(status.role == "leader"))?;
            gauge("log_last", "The last entry of the log", status.last)?;
            gauge("log_durable", "The last entry on the disk", status.durable)?;
            gauge(
                "log_committed",
                "The last entry that the node knows to be committed",
                status.commit,
            )?;
            gauge("log_applied", "The last entry that the node has applied", status.applied)?;
        }
        show_histograms(&self.figures, &mut encoder)?;
        show_families(&self.figures, &mut encoder)?;
        let rest = self.figures.iter().filter(|(name, _)| {
            histogram_of(name).is_none() && !FAMILIES.iter().any(|it| name.starts_with(it.front))
        });
        for (name, value) in rest {
            let (name, kind) = match name.strip_suffix("_ms") {
                Some(name) => (name, Kind::Millis),
                None if is_gauge(name) => (&**name, Kind::Gauge),
                None => (&**name, Kind::Counter),
            };
            let of =
                encoder.encode_descriptor(name, help(name), kind.unit(), kind.metric_type())?;
            kind.encode(*value, of)?;
        }
        Ok(())
    }
}

/// The counter or the histogram that shows a figure. `None` also for a figure of a later version, which may be a gauge.
fn counted_in(figure: &str) -> Option<&str> {
    let is_counter = match FAMILIES.iter().find(|it| figure.starts_with(it.front)) {
        Some(family) => matches!(family.kind, Kind::Counter),
        None => !is_gauge(figure) && HELP.iter().any(|it| it.0 == figure),
    };
    histogram_of(figure).map(|it| it.0).or(is_counter.then_some(figure))
}

/// Whether a figure can fall.
fn is_gauge(name: &str) -> bool {
    GAUGES.contains(&name)
        || ["application_", "log_", "council_", "state_", "database_", "groups", "nodes"]
            .iter()
            .any(|it| name.starts_with(it))
}

const GAUGES: &[&str] = &[
    "connections",
    "connections_limit",
    "data_bytes",
    "data_limit_bytes",
    "degraded",
    "degraded_overdue",
    "leads_directory",
    "replicas",
    "replication_factor",
    "has_primary",
    "is_joining",
    "is_primary",
    "lag",
    "leases",
    "leases_limit",
    "primary",
    "requests_waiting",
    "rules",
    "rules_known",
    "snapshot_running",
    "transfer_active",
    "transfer_kept_bytes",
    "transfer_state_bytes",
    "unmerged_bytes",
    "view",
];

/// What a figure means. A node of a later version may have figures that are unknown here.
fn help(name: &str) -> &'static str {
    HELP.iter().find(|it| it.0 == name).map_or("A figure of a later version", |it| it.1)
}

const HELP: &[(&str, &str)] = &[
    ("clock_ahead", "How far the clock of the node is ahead of the group's time"),
    ("clock_behind", "How far the clock of the node is behind the group's time"),
    ("connections", "The open connections of members and clients"),
    ("connections_limit", "The most connections that the node can have"),
    ("council_accused", "The members of the council that this one has proved to lie"),
    ("council_committed", "The last position that the member of the council knows to be committed"),
    ("council_has_primary", "Whether a view has begun for the member of the council"),
    ("council_primary", "The node that is the primary of the council"),
    ("council_waiting", "The requests to the council that wait to be executed"),
    ("council_view", "The view that the member of the council is in or wants to enter"),
    ("data_bytes", "The size of the counters, texts and sets"),
    ("data_limit_bytes", "The size beyond which the group refuses to let them grow"),
    ("database_backlog", "The committed entries that the database has not applied"),
    ("database_unsynced", "The entries that the database has applied since its last sync"),
    ("degraded", "Whether the node works without a quorum"),
    (
        "degraded_overdue",
        "Whether it has done so for max_divergence_duration_ms, and takes no more changes",
    ),
    ("elections_started", "How often the node has asked for votes"),
    ("elections_won", "How often the node has become the leader"),
    ("epochs_left", "How often the node has left an epoch"),
    ("epochs_opened", "How often the node has begun an epoch"),
    ("equivocations", "How often a member has signed two statements that contradict each other"),
    ("groups", "The groups of the cluster, without the directory"),
    ("groups_apply_lag", "The most committed entries that a replica of the node has not applied"),
    (
        "groups_stalled",
        "The groups of the node that have had no leader for 5 s, although a quorum runs",
    ),
    ("groups_stopped", "The replicas of the node that have stopped, as after a panic"),
    ("groups_under_replicated", "The groups of the cluster that lack a replica"),
    ("groups_without_quorum", "The groups of the cluster of which too few voters run"),
    ("groups_changing", "The groups whose members this node changes as their leader"),
    ("groups_idle", "The groups of the node that are quiesced"),
    ("groups_unmerged", "The groups that lack changes which the node has taken without a quorum"),
    ("groups_with_liar", "The groups of the node in which a member is proved to lie"),
    ("groups_led", "The groups that the node leads, the directory included"),
    ("groups_moving", "The groups of the cluster whose replicas are moving"),
    ("groups_without_leader", "The groups of the node for which it knows no leader"),
    ("leads_directory", "Whether the node leads the directory of its cluster"),
    ("nodes_leaving", "The nodes of the cluster that are giving up their replicas"),
    ("replicas", "The groups that the node has, without the directory"),
    ("replication_factor", "How many nodes of the cluster should have each group"),
    ("has_primary", "Whether a view has begun for the member"),
    ("is_joining", "Whether the member has an empty log and waits for the others"),
    ("is_primary", "Whether the member is the primary"),
    ("lag", "The positions that the group has committed and the member has not executed"),
    ("leader_changes", "How often the node has seen another leader"),
    ("leases", "The leases that are held"),
    ("leases_limit", "The most leases that the group can hold"),
    ("log_applied", "The last position that the member has executed"),
    ("log_committed", "The last position that the member knows to be committed"),
    ("log_stable", "The position of the member's stable checkpoint"),
    ("logs_lost", "How often a follower has lost entries that it had acknowledged"),
    ("misled", "How often a lying leader has told the node that entries were committed"),
    ("nodes", "The nodes of the cluster"),
    ("nodes_accused", "The nodes of the cluster that are proved to lie"),
    ("nodes_silent", "The other nodes of the cluster that do not answer"),
    ("other_events", "Events without a counter of their own"),
    ("overslept", "How often the node was suspended"),
    ("pre_votes_started", "How often the node has asked whether it would win an election"),
    ("primary", "The slot of the member that proposes in the view"),
    ("reads_by_lease", "How many reads the node has answered by its lease as the leader"),
    ("reads_without_lease", "How many reads that asked for the lease have waited for a quorum"),
    ("requests_waiting", "The requests of clients that wait to be executed"),
    ("roster_changes", "How often a node has joined, moved or left"),
    ("application_version", "The version of the application that the group has"),
    ("application_version_known", "The highest version to which the node agrees"),
    ("rules", "The rules number of the state"),
    ("rules_known", "The highest rules number to which the node agrees"),
    ("sessions_evicted", "How often a client's session has made room for another"),
    ("signatures_checked", "How many signatures the member has checked"),
    ("signatures_made", "How many signatures the member has made"),
    ("snapshots_installed", "How often a snapshot of another node has replaced the log"),
    ("snapshots_taken", "How often a snapshot has replaced the entries that it covers"),
    ("snapshot_running", "Whether another thread encodes or saves a snapshot"),
    ("state_bytes", "The size of the last snapshot"),
    ("state_limit_bytes", "The most bytes that the state may have"),
    ("state_too_large", "Whether the state is larger than that, so that the group refuses writes"),
    ("transfer_active", "Whether the node fetches what its database lacks from another one"),
    (
        "transfer_kept_bytes",
        "The size of the files that the node keeps for other nodes and for backups",
    ),
    ("transfer_received_bytes", "How much the node has fetched for its database"),
    ("transfer_resumed", "How often a transfer has gone on after a pause"),
    ("transfer_sent_bytes", "How much the node has sent of its database and of earlier entries"),
    ("transfer_state", "How long the last whole state has taken to arrive"),
    ("transfer_state_bytes", "The size of that state"),
    ("stops", "How often the node has stopped for good"),
    ("terms_adopted", "How often the node has adopted a higher term"),
    ("timestamps_too_early", "How often an entry had a timestamp ahead of the node's time"),
    ("truncations", "How often entries of another leader have replaced entries of the log"),
    (
        "unmerged_bytes",
        "The changes that the node has taken without a quorum since its start, and that the group lacks",
    ),
    ("view", "The view that the member is in or wants to enter"),
    ("views_entered", "How often the member of the council has entered a view"),
    ("votes_resent", "How often the member of the council has sent a vote again"),
];

/// How a figure is shown.
#[derive(Clone, Copy)]
enum Kind {
    Counter,
    Gauge,
    /// A gauge in milliseconds, which is shown in seconds.
    Millis,
}

impl Kind {
    const fn metric_type(self) -> MetricType {
        match self {
            Self::Counter => MetricType::Counter,
            Self::Gauge | Self::Millis => MetricType::Gauge,
        }
    }

    fn unit(self) -> Option<&'static Unit> {
        matches!(self, Self::Millis).then_some(&Unit::Seconds)
    }

    fn encode(self, value: u64, of: MetricEncoder<'_>) -> fmt::Result {
        match self {
            Self::Counter => ConstCounter::new(value).encode(of),
            Self::Gauge => ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX)).encode(of),
            Self::Millis => ConstGauge::new(Duration::from_millis(value).as_secs_f64()).encode(of),
        }
    }
}

/// Figures whose names begin alike, which are shown as one metric. A label has the rest of the name.
struct Family {
    front: &'static str,
    name: &'static str,
    help: &'static str,
    label: &'static str,
    kind: Kind,
}

const FAMILIES: [Family; 14] = [
    Family {
        front: "application_version_held_by_",
        name: "application_version_held_by",
        help: "The members that did not agree to a higher version when this one last asked",
        label: "member",
        kind: Kind::Gauge,
    },
    Family {
        front: "mismatch_group_",
        name: "mismatch_group",
        help: "The first group in which the replica of a member differs from that of this one",
        label: "member",
        kind: Kind::Gauge,
    },
    Family {
        front: "mismatch_first_entry_",
        name: "mismatch_first_entry",
        help: "The first entry that may have made them differ",
        label: "member",
        kind: Kind::Gauge,
    },
    Family {
        front: "mismatch_last_entry_",
        name: "mismatch_last_entry",
        help: "The last entry that may have made them differ",
        label: "member",
        kind: Kind::Gauge,
    },
    Family {
        front: "without_quorum_group_",
        name: "group_without_quorum",
        help: "The first 16 groups of which too few voters run",
        label: "group",
        kind: Kind::Gauge,
    },
    Family {
        front: "rules_held_by_",
        name: "rules_held_by",
        help: "The members that did not agree to a higher rules number when this one last asked",
        label: "member",
        kind: Kind::Gauge,
    },
    Family {
        front: "accused_member_",
        name: "accused",
        help: "The members that this one has proved to lie",
        label: "member",
        kind: Kind::Gauge,
    },
    Family {
        front: "refused_messages_",
        name: "refused_messages",
        help: "Messages with a wrong signature or content",
        label: "reason",
        kind: Kind::Counter,
    },
    Family {
        front: "ignored_",
        name: "ignored",
        help: "Messages that the node has ignored",
        label: "reason",
        kind: Kind::Counter,
    },
    Family {
        front: "refused_connections_",
        name: "refused_connections",
        help: "Connections that the node has refused or closed",
        label: "reason",
        kind: Kind::Counter,
    },
    Family {
        front: "step_downs_",
        name: "step_downs",
        help: "How often the node has stopped leading",
        label: "reason",
        kind: Kind::Counter,
    },
    Family {
        front: "views_left_",
        name: "views_left",
        help: "How often the member of the council has left a view",
        label: "reason",
        kind: Kind::Counter,
    },
    Family {
        front: "lag_node_",
        name: "follower_lag",
        help: "The entries that a follower has not acknowledged, as its leader knows",
        label: "node",
        kind: Kind::Gauge,
    },
    Family {
        front: "silent_ms_node_",
        name: "follower_silent",
        help: "For how long the leader has not heard a follower",
        label: "node",
        kind: Kind::Millis,
    },
];

fn show_families(
    figures: &BTreeMap<String, u64>,
    encoder: &mut DescriptorEncoder<'_>,
) -> fmt::Result {
    for Family { front, name, help, label, kind } in &FAMILIES {
        let mut members = figures
            .iter()
            .filter_map(|(name, value)| Some((name.strip_prefix(front)?, *value)))
            .peekable();
        if members.peek().is_none() {
            continue;
        }
        let mut family = encoder.encode_descriptor(name, help, kind.unit(), kind.metric_type())?;
        for (rest, value) in members {
            kind.encode(value, family.encode_family(&[(*label, rest)])?)?;
        }
    }
    Ok(())
}

/// The name of the histogram that a figure belongs to, and which part of it the figure is.
fn histogram_of(figure: &str) -> Option<(&str, &str)> {
    let (name, part) = figure.split_once("_us_")?;
    (part == "sum" || part == "count" || part.starts_with("le_")).then_some((name, part))
}

fn show_histograms(
    figures: &BTreeMap<String, u64>,
    encoder: &mut DescriptorEncoder<'_>,
) -> fmt::Result {
    let mut histograms = BTreeMap::<&str, Histogram>::new();
    for (figure, value) in figures {
        let Some((name, part)) = histogram_of(figure) else { continue };
        let histogram = histograms.entry(name).or_default();
        match part.strip_prefix("le_").map(str::parse) {
            Some(Ok(bound)) => drop(histogram.up_to.insert(bound, *value)),
            Some(Err(_)) => {}
            None if part == "sum" => histogram.sum = *value,
            None => histogram.count = *value,
        }
    }
    for (name, histogram) in histograms {
        let help = HISTOGRAMS.iter().find(|it| it.0 == name).map_or("", |it| it.1);
        let (unit, of) = (Some(&Unit::Seconds), MetricType::Histogram);
        let mut metric = encoder.encode_descriptor(name, help, unit, of)?;
        let (sum, buckets) = (seconds(histogram.sum), histogram.buckets());
        metric.encode_histogram::<NoLabelSet>(sum, histogram.count, &buckets, None)?;
    }
    Ok(())
}

const HISTOGRAMS: [(&str, &str); 2] = [
    ("commit", "How long commands wait at the leader until they are applied"),
    ("sync", "How long writes wait until they are durable"),
];

/// Durations in microseconds.
#[derive(Default)]
struct Histogram {
    sum: u64,
    count: u64,
    /// How many durations are not longer than each bound.
    up_to: BTreeMap<u64, u64>,
}

impl Histogram {
    /// The bounds in seconds, and how many durations are between each bound and the one before.
    fn buckets(&self) -> Vec<(f64, u64)> {
        let mut before = 0;
        let bounds = self.up_to.iter().map(|(bound, count)| (seconds(*bound), *count));
        let all = bounds.chain([(f64::MAX, self.count)]);
        all.map(|(bound, count)| {
            (bound, count.saturating_sub(std::mem::replace(&mut before, count)))
        })
        .collect()
    }
}

fn seconds(micros: u64) -> f64 {
    Duration::from_micros(micros).as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `tests/alerts.sh` gives these lines to Prometheus.
    #[test]
    fn the_troubles_of_an_application_have_the_names_in_the_alerts() {
        let figures = [
            ("groups_stopped", 1),
            ("mismatch_group_2", 7),
            ("mismatch_first_entry_2", 65),
            ("mismatch_last_entry_2", 90),
        ];
        let figures = figures.map(|(name, value)| (name.to_owned(), value)).into();
        let text = text_of(Node { is_up: true, is_ready: true, status: None, figures }).unwrap();
        for line in include_str!("../tests/application.metrics").lines() {
            assert!(text.lines().any(|it| it == line), "{text}");
        }
    }

    #[test]
    fn counters_and_histograms_never_fall_and_gauges_do() {
        let names = [
            "votes_resent",
            "ignored_stale",
            "sync_us_le_100",
            "sync_us_count",
            "leases",
            "clock_ahead_ms",
        ];
        let mut counters = crate::counters::Counters::default();
        let mut show = |said: [u64; 6]| {
            let mut figures = names.map(str::to_owned).into_iter().zip(said).collect();
            counters.follow(&mut figures, counted_in);
            names.map(|it| figures[it])
        };
        assert_eq!(show([8, 5, 1, 9, 7, 7]), [8, 5, 1, 9, 7, 7]);
        assert_eq!(show([0, 4, 3, 3, 2, 2]), [8, 5, 1, 9, 2, 2]);
        assert_eq!(show([2, 5, 4, 6, 1, 1]), [10, 6, 2, 12, 1, 1]);
    }

    #[test]
    fn the_followers_of_a_leader_have_labels() {
        let figures = [("lag_node_2", 15), ("lag_node_31", 0), ("silent_ms_node_2", 120)];
        let figures = figures.map(|(name, value)| (name.to_owned(), value)).into();
        let text = text_of(Node { is_up: true, is_ready: true, status: None, figures }).unwrap();
        for line in [
            "quorate_follower_lag{node=\"2\"} 15\n",
            "quorate_follower_lag{node=\"31\"} 0\n",
            "quorate_follower_silent_seconds{node=\"2\"} 0.12\n",
        ] {
            assert!(text.contains(line), "{text}");
        }
    }
}
