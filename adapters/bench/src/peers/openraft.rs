//! openraft 0.10.2 on a current-thread runtime. The log is a vector, nodes call each other directly instead
//! of over a network, log lines are compiled out, and there are no heartbeats under load.

use crate::load::Measured;
use futures_util::{Stream, TryStreamExt as _};
use openraft::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{
    BasicNode, Config, EntryPayload, LogState, OptionalSend, Raft, RaftLogReader,
    RaftNetworkFactory, RaftNetworkV2, RaftSnapshotBuilder, Snapshot, SnapshotMeta, SnapshotPolicy,
    StoredMembership,
};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::future::Future;
use std::ops::{Bound, RangeBounds};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

openraft::declare_raft_types!(pub(crate) Types: D = String, R = ());

/// 64 bytes. openraft needs a command that it can display.
const COMMAND: &str = "7777777777777777777777777777777777777777777777777777777777777777";

type Id = u64;
type Stored<T> = std::io::Result<T>;
type Called<T> = Result<T, RPCError<Types>>;

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Held>>);

#[derive(Default)]
struct Held {
    first: u64,
    entries: Vec<EntryOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    vote: Option<VoteOf<Types>>,
}

impl Log {
    fn held<T>(&self, act: impl FnOnce(&mut Held) -> T) -> T {
        act(&mut self.0.lock().expect("no thread panics with the lock"))
    }
}

impl RaftLogReader<Types> for Log {
    async fn read_vote(&mut self) -> Stored<Option<VoteOf<Types>>> {
        Ok(self.held(|log| log.vote))
    }

    async fn try_get_log_entries<B: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: B,
    ) -> Stored<Vec<EntryOf<Types>>> {
        Ok(self.held(|log| {
            let end = log.first + log.entries.len() as u64;
            let from = match range.start_bound() {
                Bound::Included(at) => *at,
                Bound::Excluded(at) => *at + 1,
                Bound::Unbounded => 0,
            };
            let to = match range.end_bound() {
                Bound::Included(at) => *at + 1,
                Bound::Excluded(at) => *at,
                Bound::Unbounded => end,
            };
            let place =
                |at: u64| usize::try_from(at.clamp(log.first, end) - log.first).unwrap_or(0);
            log.entries.get(place(from)..place(to)).unwrap_or_default().to_vec()
        }))
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        Ok(self.held(|log| LogState {
            last_purged_log_id: log.purged,
            last_log_id: log.entries.last().map(|entry| entry.log_id).or(log.purged),
        }))
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> Stored<()> {
        self.held(|log| log.vote = Some(*vote));
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> Stored<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.held(|log| log.entries.extend(entries));
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> Stored<()> {
        self.held(|log| {
            log.entries.truncate(
                usize::try_from(last.map_or(0, |it| it.index + 1 - log.first)).unwrap_or(0),
            );
        });
        Ok(())
    }

    async fn purge(&mut self, up_to: LogIdOf<Types>) -> Stored<()> {
        self.held(|log| {
            log.entries.drain(..usize::try_from(up_to.index + 1 - log.first).unwrap_or(0));
            (log.first, log.purged) = (up_to.index + 1, Some(up_to));
        });
        Ok(())
    }
}

#[derive(Clone, Default)]
struct Counter {
    last: Option<LogIdOf<Types>>,
    membership: StoredMembershipOf<Types>,
    count: Arc<AtomicU64>,
}

impl RaftSnapshotBuilder<Types> for Counter {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> Stored<SnapshotOf<Types, ()>> {
        let meta =
            SnapshotMeta { last_log_id: self.last, last_membership: self.membership.clone() };
        Ok(Snapshot { meta, snapshot: () })
    }
}

impl RaftStateMachine<Types> for Counter {
    type SnapshotData = ();

    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> Stored<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        Ok((self.last, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Stored<()>
    where
        S: Stream<Item = Stored<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.last = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Normal(_) => {
                    self.count.fetch_add(1, Relaxed);
                }
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership);
                }
                EntryPayload::Blank => {}
            }
            responder.into_iter().for_each(|it| it.send(()));
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<Types>, (): ()) -> Stored<()> {
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<SnapshotOf<Types, ()>>> {
        Ok(None)
    }
}

/// Finds the node for a call.
#[derive(Clone, Default)]
struct Router {
    nodes: Arc<RwLock<BTreeMap<Id, Raft<Types, Counter>>>>,
    calls: Arc<AtomicU64>,
}

/// A connection to one node.
struct Line(Router, Id);

impl Line {
    fn node(&self) -> Raft<Types, Counter> {
        self.0.calls.fetch_add(1, Relaxed);
        self.0.nodes.read().expect("no thread panics with the lock")[&self.1].clone()
    }
}

impl RaftNetworkFactory<Types> for Router {
    type Network = Line;

    async fn new_client(&mut self, to: Id, _: &BasicNode) -> Line {
        Line(self.clone(), to)
    }
}

impl RaftNetworkV2<Types> for Line {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Called<AppendResult<Types>> {
        Ok(self.node().append_entries(request).await.expect("no node stops"))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Called<VoteResponse<Types>> {
        Ok(self.node().vote(request).await.expect("no node stops"))
    }

    async fn full_snapshot(
        &mut self,
        _: VoteOf<Types>,
        _: SnapshotOf<Types, ()>,
        _: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        unreachable!("no node needs a snapshot")
    }
}

/// Commits `count` entries and applies them on every node. Each client sends one entry at a time.
pub(crate) fn commit(nodes: usize, clients: u64, count: u64) -> Measured {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    runtime.expect("has a runtime").block_on(async {
        let (router, nodes, counts) = group(nodes as u64).await;
        let before = router.calls.load(Relaxed);
        let next = Arc::new(AtomicU64::new(0));
        let client = |_| {
            let (leader, next) = (nodes[0].clone(), next.clone());
            tokio::spawn(async move {
                while next.fetch_add(1, Relaxed) < count {
                    leader.client_write(COMMAND.to_owned()).await.expect("leads");
                }
            })
        };
        for client in (0..clients).map(client).collect::<Vec<_>>() {
            client.await.expect("is done");
        }
        // Followers learn the last commit index with the next message, which does not come here. So up to a
        // batch of entries may be missing.
        let is_applied = |it: &Arc<AtomicU64>| it.load(Relaxed) + 4_096 >= count;
        while !counts.iter().all(is_applied) {
            tokio::task::yield_now().await;
        }
        Measured { messages: 2 * (router.calls.load(Relaxed) - before), bytes: 0 }
    })
}

async fn group(count: u64) -> (Router, Vec<Raft<Types, Counter>>, Vec<Arc<AtomicU64>>) {
    let config = Config {
        snapshot_policy: SnapshotPolicy::Never,
        max_payload_entries: 4_096,
        heartbeat_interval: 60_000,
        election_timeout_min: 300_000,
        election_timeout_max: 400_000,
        ..Config::default()
    };
    let config = Arc::new(config.validate().expect("the configuration is sound"));
    let (router, mut nodes, mut counts) = (Router::default(), Vec::new(), Vec::new());
    for id in 0..count {
        let state = Counter::default();
        counts.push(state.count.clone());
        let node = Raft::new(id, config.clone(), router.clone(), Log::default(), state).await;
        let node = node.expect("starts");
        router.nodes.write().expect("no thread panics with the lock").insert(id, node.clone());
        nodes.push(node);
    }
    let members: BTreeMap<Id, BasicNode> =
        (0..count).map(|id| (id, BasicNode::default())).collect();
    nodes[0].initialize(members).await.expect("is new");
    let patience = Some(Duration::from_secs(20));
    nodes[0].wait(patience).current_leader(0, "elected").await.expect("is elected");
    // A leader refuses commands until a quorum has answered it.
    nodes[0].wait(None).applied_index_at_least(Some(1), "commits").await.expect("commits");
    (router, nodes, counts)
}
