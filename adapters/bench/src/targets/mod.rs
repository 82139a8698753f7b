//! The targets: what each one measures, and with which peers it is compared.
//!
//! Each figure is for one commit, unless its metric says otherwise. The last measured figures of the peers
//! are recorded here, for runs that do not measure the peers.

mod member;

use crate::child::{self, Cost, Counter, Error};
use crate::ours::gossip::{self, Simulated};
use crate::row::{Better, Row};

/// The state of a benchmark run.
#[derive(Debug)]
pub(crate) struct Bench {
    /// Whether the peers are measured. Times are measured only with them.
    pub(crate) with_peers: bool,
    pub(crate) counter: Counter,
}

type Rows = Result<Vec<Row>, Error>;

/// A target: its name on the command line and in rows, its title for readers, and the function that measures it.
pub(crate) struct Target {
    pub(crate) id: &'static str,
    pub(crate) title: &'static str,
    pub(crate) measure: fn(&mut Bench) -> Rows,
}

/// All targets, in the order in which they are measured.
pub(crate) const ALL: [Target; 16] = [
    Target {
        id: "member",
        title: "proposals of whole members, with frames and files",
        measure: member::rows,
    },
    Target { id: "commit", title: "commits of replicas, one at a time", measure: one_at_a_time },
    Target { id: "batch", title: "commits of replicas, in batches", measure: in_batches },
    Target { id: "hybrid", title: "normal commands where members may lie", measure: among_liars },
    Target {
        id: "throughput",
        title: "commits per second on one processor core",
        measure: per_second,
    },
    Target { id: "scaling", title: "commits with long logs and large batches", measure: flatness },
    Target { id: "allocations", title: "heap allocations of a commit", measure: allocations },
    Target { id: "memory", title: "memory of an idle follower", measure: idle_bytes },
    Target { id: "idle", title: "work of an idle group", measure: idle_work },
    Target { id: "clock", title: "hybrid logical clock", measure: clock },
    Target {
        id: "gossip",
        title: "gossip among 64 nodes: a probe, a crash, and the traffic",
        measure: discovery,
    },
    Target { id: "merge", title: "sets that merge", measure: merges },
    Target { id: "groups", title: "many groups on one node", measure: many_groups },
    Target { id: "pbft", title: "work of a Byzantine commit", measure: byzantine_work },
    Target {
        id: "signatures",
        title: "signatures of a Byzantine commit",
        measure: byzantine_signatures,
    },
    Target { id: "election", title: "leader election", measure: election },
];

/// The names that targets had in earlier releases. Scripts and recorded files may still have them.
const FORMER: [(&str, &str); 15] = [
    ("T1", "commit"),
    ("T2", "batch"),
    ("T3", "throughput"),
    ("T4", "scaling"),
    ("T5", "allocations"),
    ("T6", "memory"),
    ("T7", "idle"),
    ("T8", "pbft"),
    ("T9", "signatures"),
    ("T10", "clock"),
    ("T12", "gossip"),
    ("T18", "groups"),
    ("T19", "election"),
    ("T20", "hybrid"),
    ("T21", "merge"),
];

/// The target with this name, or with this former name.
pub(crate) fn find(name: &str) -> Option<&'static Target> {
    let id = FORMER.iter().find(|(former, _)| *former == name).map_or(name, |(_, id)| id);
    ALL.iter().find(|target| target.id == id)
}

/// OmniPaxos with commands that need no allocation, and messages that need no queue.
const TUNED: &str = "omnipaxos, tuned, no wire";

const INSTRUCTIONS: &str = "instructions per commit";

/// A peer's figure: the load that measures it, and the recorded value.
struct Theirs {
    name: &'static str,
    load: &'static str,
    units: u64,
    recorded: f64,
}

const fn theirs(name: &'static str, load: &'static str, units: u64, recorded: f64) -> Theirs {
    Theirs { name, load, units, recorded }
}

impl Bench {
    fn peer(&mut self, cost: Cost, peer: &Theirs) -> Result<Option<(String, f64)>, Error> {
        Ok(Some(if self.with_peers {
            (peer.name.to_owned(), self.counter.cost(cost, peer.load, peer.units)?)
        } else {
            recorded(peer.name, peer.recorded)
        }))
    }

    /// Measures ours, and compares it with a peer.
    fn beside(
        &mut self,
        (id, shape): (&'static str, &str),
        (load, units): (&str, u64),
        peer: &Theirs,
    ) -> Result<Row, Error> {
        let ours = self.counter.cost(Cost::Instructions, load, units)?;
        let peer = self.peer(Cost::Instructions, peer)?;
        Ok(Row::new(id, shape, INSTRUCTIONS, ours).beside(peer))
    }
}

/// The recorded figure of a peer that is not measured in this run.
fn recorded(name: &str, figure: f64) -> (String, f64) {
    (format!("{name} (recorded)"), figure)
}

/// Quorate makes a snapshot and compacts its log every 32,768 entries; raft-rs and OmniPaxos compact theirs
/// every 16,384. So a load of a multiple of this contains its share of that work.
const PERIOD: u64 = 32_768;

fn one_at_a_time(bench: &mut Bench) -> Rows {
    let (shape, ours) = (("commit", "n3 b1 d1 wire"), ("ours wire 3 1 1", PERIOD));
    let raft = theirs("raft-rs 0.7.0", "raft-rs plain-wire 3 1 1", 16_384, 43_707.0);
    let best = theirs("raft-rs, its best", "raft-rs multi-wire 3 1 1", 16_384, 43_704.0);
    let omni = theirs("omnipaxos 0.2.4, no wire", "omnipaxos 3 1 1", 32_768, 8_825.0);
    let open = theirs("openraft 0.10.2, no wire", "openraft 3 1", 4_096, 219_205.0);
    let core = ("ours core 3 1 1", PERIOD);
    let raft_core = theirs("raft-rs 0.7.0", "raft-rs plain 3 1 1", 16_384, 24_820.0);
    let core_row =
        |bench: &mut Bench| bench.beside(("commit", "n3 b1 d1 core, no wire"), core, &raft_core);
    let sailing = Some(recorded("sailing 95e417f", 15_954.0));
    // The storage of OmniPaxos is memory. In these rows ours says so too, and so needs no step for each write.
    let mut in_memory = |shape, load| bench.beside(("commit", shape), (load, PERIOD), &omni);
    let in_memory = [
        in_memory("n3 b1 d1 wire, memory", "ours wire+durable 3 1 1")?,
        in_memory("the same, commits deferred", "ours wire+durable+defers 3 1 1")?,
        in_memory("n3 b1 d1 sessions, memory", "ours replica+durable 3 1 1")?,
        in_memory("n3 b1 d1 no sessions, memory", "ours log+durable 3 1 1")?,
    ];
    let mut rows = vec![
        bench.beside(shape, ours, &raft)?,
        bench.beside(shape, ours, &best)?,
        bench.beside(shape, ours, &omni)?,
        bench.beside(shape, ours, &open)?,
        core_row(bench)?,
        core_row(bench)?.beside(sailing),
        traffic(("commit", "n3 b1 d1 wire"), "ours wire 3 1 1", false)?,
        traffic(("commit", "n3 b1 d1 wire"), "ours wire 3 1 1", true)?,
    ];
    rows.extend(in_memory);
    let mut cost = |load| bench.counter.cost(Cost::Instructions, load, PERIOD);
    let percent =
        100.0 * 3.0 * (cost("ours apply hosted")? - cost("ours apply bare")?) / cost(ours.0)?;
    rows.push(Row::new("commit", "n3 b1 d1 wire", "percent for comparing replicas", percent));
    let tuned = theirs(TUNED, "omnipaxos-tuned 3 1 1", 32_768, 6_639.0);
    for (shape, load) in [
        ("n3 b1 d1 wire, memory", "ours wire+durable 3 1 1"),
        ("n3 b1 d1 no sessions, memory", "ours log+durable 3 1 1"),
    ] {
        rows.push(bench.beside(("commit", shape), (load, PERIOD), &tuned)?);
    }
    Ok(rows)
}

fn in_batches(bench: &mut Bench) -> Rows {
    let (shape, ours) = (("batch", "n3 b64 d16 wire"), ("ours wire 3 64 16", 2 * PERIOD));
    let best = theirs("raft-rs, its best", "raft-rs multi-wire 3 64 16", 32_768, 6_877.0);
    let raft = theirs("raft-rs 0.7.0", "raft-rs plain-wire 3 64 16", 32_768, 27_000.0);
    let omni = theirs("omnipaxos 0.2.4, no wire", "omnipaxos 3 64 16", 65_536, 3_112.0);
    let open = theirs("openraft 0.10.2, no wire", "openraft 3 64", 16_384, 10_127.0);
    let core = ("ours core 3 64 16", 4 * PERIOD);
    let raft_core = theirs("raft-rs, its best", "raft-rs multi 3 64 16", 32_768, 2_755.0);
    let sailing = Some(recorded("sailing 95e417f, d64", 3_522.0));
    // While a batch is in progress, the requests of 64 clients wait. The host then submits them together.
    let waiting = bench.counter.cost(Cost::Instructions, "ours core 3 64 1", 4 * PERIOD)?;
    let tuned = theirs(TUNED, "omnipaxos-tuned 3 64 16", 65_536, 446.4);
    let same_work = ("ours log+durable 3 64 16", 2 * PERIOD);
    let single = bench.counter.cost(Cost::Instructions, "ours wire-one 3 64 16", 2 * PERIOD)?;
    Ok(vec![
        bench.beside(shape, ours, &best)?,
        bench.beside(shape, ours, &raft)?,
        bench.beside(shape, ours, &omni)?,
        bench.beside(shape, ours, &tuned)?,
        bench.beside(("batch", "n3 b64 d16 no sessions, memory"), same_work, &tuned)?,
        bench.beside(shape, ours, &open)?,
        bench.beside(("batch", "n3 b64 d16 core, no wire"), core, &raft_core)?,
        Row::new("batch", "n3 b64 d16 wire, one session", INSTRUCTIONS, single),
        Row::new("batch", "n3 b64 d1 core, no wire", INSTRUCTIONS, waiting).beside(sailing),
        traffic(("batch", "n3 b64 d16 wire"), "ours wire 3 64 16", false)?,
        traffic(("batch", "n3 b64 d16 wire"), "ours wire 3 64 16", true)?,
    ])
}

/// Normal commands in a group whose members may lie, beside the same commands where they only crash. Both loads end before
/// the log is compacted.
fn among_liars(bench: &mut Bench) -> Rows {
    let loads = [("n4 b1 d1 wire", "4 1 1"), ("n4 b64 d1 wire", "4 64 1")];
    let rows = loads.map(|(shape, words)| {
        let plain = bench.counter.cost(Cost::Instructions, &format!("ours wire {words}"), 8_192)?;
        let strict = format!("ours wire-liars {words}");
        let strict = bench.counter.cost(Cost::Instructions, &strict, 8_192)?;
        let plain = Some(("members that only crash".to_owned(), plain));
        Ok(Row::new("hybrid", shape, INSTRUCTIONS, strict).beside(plain))
    });
    rows.into_iter().collect()
}

/// The messages per commit of ours, or the bytes of their frames.
fn traffic((id, shape): (&'static str, &str), load: &str, bytes: bool) -> Result<Row, Error> {
    let units = 64_000;
    let (once, _) = child::once(load, units)?;
    let (twice, _) = child::once(load, 2 * units)?;
    Ok(if bytes {
        let each = (twice.bytes - once.bytes) as f64 / units as f64;
        Row::new(id, shape, "bytes per commit", each)
    } else {
        let each = (twice.messages - once.messages) as f64 / units as f64;
        Row::new(id, shape, "messages per commit", each)
    })
}

fn per_second(bench: &mut Bench) -> Rows {
    if !bench.with_peers {
        return Ok(Vec::new()); // Recorded times of another machine cannot be compared.
    }
    let mut rows = Vec::new();
    for (nodes, batch, depth) in
        [(3, 1, 1), (3, 64, 16), (5, 1, 1), (5, 64, 16), (7, 1, 1), (7, 64, 16)]
    {
        let words = format!("{nodes} {batch} {depth}");
        // Each peer beside the load of ours that does the same work. Only raft-rs encodes its messages. OmniPaxos and openraft
        // keep no client sessions, and their storage is memory.
        for (ours, name, theirs, share) in [
            ("log+durable", TUNED, format!("omnipaxos-tuned {words}"), 1),
            ("wire", "raft-rs 0.7.0, its best, wire", format!("raft-rs multi-wire {words}"), 4),
            ("log+durable", "openraft 0.10.2, no wire", format!("openraft {nodes} {batch}"), 16),
        ] {
            let units = if batch == 1 { 200_000 } else { 1_000_000 } / share;
            let (ours, theirs) = medians(&format!("ours {ours} {words}"), &theirs, units)?;
            let shape = format!("n{nodes} b{batch} d{depth}, the same work");
            let peer = Some((name.to_owned(), theirs));
            let mut row = Row::new("throughput", shape, "commits per second", ours).beside(peer);
            (row.better, row.is_gate) = (Better::More, false);
            rows.push(row);
        }
    }
    Ok(rows)
}

/// The median units per second of seven runs of each load. The runs alternate, after one of each that is not
/// counted.
fn medians(ours: &str, theirs: &str, units: u64) -> Result<(f64, f64), Error> {
    let (mut our_runs, mut their_runs) = (Vec::new(), Vec::new());
    for _ in 0..8 {
        for (runs, load) in [(&mut our_runs, ours), (&mut their_runs, theirs)] {
            let (_, taken) = child::once(load, units)?;
            runs.push(units as f64 / taken.as_secs_f64());
        }
    }
    let median = |mut runs: Vec<f64>| {
        runs.remove(0);
        runs.sort_by(f64::total_cmp);
        runs[runs.len() / 2]
    };
    Ok((median(our_runs), median(their_runs)))
}

fn flatness(bench: &mut Bench) -> Rows {
    let mut rows = Vec::new();
    // Measured between two snapshots. Their cost depends on the state machine, and is part of `commit` and `batch`.
    for (what, load, lengths) in [
        ("core, no wire", "core", &[1_000, 10_000, 100_000, 1_000_000, 10_000_000][..]),
        ("wire", "wire", &[1_000, 10_000, 100_000, 1_000_000][..]),
    ] {
        for length in lengths {
            let words = format!("ours {load} 3 1 1 after {length}");
            let ours = bench.counter.cost(Cost::Instructions, &words, 1_000)?;
            let shape = format!("n3 b1 d1 {what}, at {length}");
            rows.push(Row::new("scaling", shape, INSTRUCTIONS, ours));
        }
    }
    for batch in [1_u64, 16, 64, 256] {
        let words = format!("ours core 3 {batch} 1");
        let each = bench.counter.cost(Cost::Instructions, &words, 16_384 * batch)?;
        let ours = each * batch as f64;
        let shape = format!("n3 b{batch} d1 core, no wire");
        rows.push(Row::new("scaling", shape, "instructions per batch", ours));
    }
    Ok(rows)
}

fn allocations(bench: &mut Bench) -> Rows {
    const METRIC: &str = "allocations per commit";
    // Measured between two snapshots, which have their own row below.
    let mut count = |words: &str| bench.counter.cost(Cost::Allocations, words, 4_096);
    let mut rows = Vec::new();
    for (shape, load) in [("b1 d1", "3 1 1"), ("b64 d16", "3 64 16")] {
        for (what, kind) in [("core", "core"), ("replica, no wire", "replica"), ("wire", "wire")] {
            // After the first snapshot all buffers have their final size.
            let ours = count(&format!("ours {kind} {load} after 36000"))?;
            rows.push(Row::new("allocations", format!("n3 {shape} {what}"), METRIC, ours));
        }
    }
    let snapshots = bench.counter.cost(Cost::Allocations, "ours wire 3 1 1 after 36000", PERIOD)?;
    rows.push(Row::new("allocations", "n3 b1 d1 wire, with snapshots", METRIC, snapshots));
    let raft = theirs("raft-rs 0.7.0", "raft-rs plain-wire 3 1 1", 8_192, 31.0);
    let omni = theirs("omnipaxos 0.2.4, no wire", "omnipaxos 3 1 1", 8_192, 27.0);
    for peer in [raft, omni] {
        let ours = bench.counter.cost(Cost::Allocations, "ours wire 3 1 1 after 36000", 4_096)?;
        let peer = bench.peer(Cost::Allocations, &peer)?;
        rows.push(Row::new("allocations", "n3 b1 d1 wire", METRIC, ours).beside(peer));
    }
    Ok(rows)
}

fn idle_bytes(bench: &mut Bench) -> Rows {
    const METRIC: &str = "bytes, heap and inline";
    let raft = theirs("raft-rs 0.7.0", "raft-rs hold", 1_000, 2_100.0);
    let peer = bench.peer(Cost::BytesHeld, &raft)?;
    let mut held = |words: &str| bench.counter.cost(Cost::BytesHeld, words, 1_000);
    let (core, replica) = (held("ours hold-core")?, held("ours hold-replica")?);
    let core = Row::new("memory", "idle follower of 3, core", METRIC, core);
    let replica = Row::new("memory", "idle follower of 3, empty log", METRIC, replica);
    Ok(vec![core.beside(peer.clone()), replica.beside(peer)])
}

fn idle_work(bench: &mut Bench) -> Rows {
    const METRIC: &str = "instructions per group tick";
    let raft = theirs("raft-rs 0.7.0", "raft-rs idle", 4_000, 4_346.0);
    let peer = bench.peer(Cost::Instructions, &raft)?;
    let ours = bench.counter.cost(Cost::Instructions, "ours idle", 16_000)?;
    let row = Row::new("idle", "n3, heartbeat every 2 ticks, core", METRIC, ours).beside(peer);
    let steps = child::once("ours quiesced", 16_000)?.0.messages as f64;
    let quiesced = Row::new("idle", "n3, quiesced, core", "steps in 16,000 ticks", steps);
    Ok(vec![row, quiesced])
}

fn clock(bench: &mut Bench) -> Rows {
    let mut rows = Vec::new();
    for (what, ours, peer) in [
        ("stamp", "ours stamp", theirs("uhlc 0.9", "uhlc stamp", 50_000, 162.0)),
        ("update", "ours update", theirs("uhlc 0.9", "uhlc update", 50_000, 176.0)),
    ] {
        let peer = bench.peer(Cost::Instructions, &peer)?;
        let ours = bench.counter.cost(Cost::Instructions, ours, 50_000)?;
        let shape = format!("{what}, theirs reads the time");
        rows.push(Row::new("clock", shape, "instructions", ours).beside(peer));
    }
    Ok(rows)
}

/// The figures of foca are from links of 1 ms without loss, with its simple configuration and encoded probes
/// of 7 bytes. Ours are from links that lose one packet in twenty and are sometimes slow.
fn discovery(bench: &mut Bench) -> Rows {
    const RUNS: u64 = 201;
    let foca = |figure: f64| Some(recorded("foca 2.0.0", figure));
    let answer = bench.counter.cost(Cost::Instructions, "ours answer", 10_000)?;
    let Simulated { all_know, quiet, messages, wrong } = gossip::simulate(RUNS);
    let row = |what: &str, metric, ours| {
        let shape = format!("n64, 5 % loss, {what}");
        Row::new("gossip", shape, metric, ours)
    };
    let runs = format!("{RUNS} runs");
    Ok(vec![
        Row::new("gossip", "n64, no news, no wire", "instructions per probe", answer)
            .beside(foca(1_383.0)),
        row("a crash", "seconds until all know", all_know).beside(foca(10.8)),
        row("a crash", "messages until all know", messages).beside(foca(946.0)),
        row("no faults", "messages per node and second", quiet).beside(foca(1.35)),
        row(&runs, "live nodes declared dead", wrong as f64),
    ])
}

/// A replica with a set of 10,000 elements receives the changes of another one. crdts sends its whole set.
fn merges(bench: &mut Bench) -> Rows {
    let mut rows = Vec::new();
    for (changes, units, their_bytes, their_work) in
        [(10, 8, 59_797.0, 31.75e6), (1_000, 4, 60_007.0, 31.43e6), (10_000, 2, 63_624.0, 28.13e6)]
    {
        let is_measured =
            cfg!(feature = "crdts") && (bench.with_peers || cfg!(not(feature = "peers")));
        let bytes = |library: &str| -> Result<f64, Error> {
            let words = format!("{library} merge {changes}");
            Ok(child::once(&words, units)?.0.bytes as f64 / units as f64)
        };
        // Without the work of the changes themselves.
        let mut work = |library: &str| -> Result<f64, Error> {
            let mut cost = |what: &str| {
                let words = format!("{library} {what} {changes}");
                bench.counter.cost(Cost::Instructions, &words, units)
            };
            Ok(cost("merge")? - cost("change")?)
        };
        let (our_bytes, our_work) = (bytes("ours")?, work("ours")?);
        let theirs = if is_measured {
            [
                ("crdts 7.3.2".to_owned(), bytes("crdts")?),
                ("crdts 7.3.2".to_owned(), work("crdts")?),
            ]
        } else {
            [recorded("crdts 7.3.2", their_bytes), recorded("crdts 7.3.2", their_work)]
        };
        let figures = [("bytes sent", our_bytes), ("instructions", our_work)];
        for ((metric, ours), theirs) in figures.into_iter().zip(theirs) {
            let row =
                Row::new("merge", format!("10,000 elements, {changes} changes"), metric, ours);
            rows.push(row.beside(Some(theirs)));
        }
    }
    Ok(rows)
}

/// How many instructions a processor core is assumed to execute in a second.
const CORE: f64 = 3e9;

fn many_groups(bench: &mut Bench) -> Rows {
    const SECONDS: u64 = 60;
    let held = bench.counter.whole(Cost::BytesHeld, "ours hold-node", 10_000)?;
    // The load runs three nodes. A third of its instructions counts for one node, event loop included.
    let work = bench.counter.cost(Cost::Instructions, "ours quiesced-nodes", SECONDS)? / 3.0;
    let index = child::once("ours fairness", 200_000)?.0.messages as f64 / 1e6;
    let idle = "10,000 idle groups, a node of three";
    let mut fair = Row::new("groups", "500 busy groups, unequal work", "Jain's index", index);
    fair.better = Better::More;
    Ok(vec![
        Row::new("groups", idle, "bytes, heap and inline", held),
        Row::new("groups", idle, "percent of a core", 100.0 * work / CORE),
        fair,
    ])
}

fn election(bench: &mut Bench) -> Rows {
    let (units, load) = (1_000, "ours elect");
    let raft = theirs("raft-rs 0.7.0", "raft-rs elect", units, 50_242.0);
    let peer = bench.peer(Cost::Instructions, &raft)?;
    let ours = bench.counter.cost(Cost::Instructions, load, units)?;
    let shape = "n3, pre-vote, core, no wire";
    let messages = |words: &str| -> Result<f64, Error> {
        let (once, twice) = (child::once(words, units)?.0, child::once(words, 2 * units)?.0);
        Ok((twice.messages - once.messages) as f64 / units as f64)
    };
    let their_messages = match bench.with_peers {
        true => (raft.name.to_owned(), messages(raft.load)?),
        false => recorded(raft.name, 16.0),
    };
    let applied = "messages until all applied";
    let count = Row::new("election", shape, applied, messages(load)?).beside(Some(their_messages));
    let ours = Row::new("election", shape, "instructions per election", ours).beside(peer.clone());
    let in_memory = bench.counter.cost(Cost::Instructions, "ours elect+durable", units)?;
    let in_memory =
        Row::new("election", "the same, memory", "instructions per election", in_memory);
    Ok(vec![ours, in_memory.beside(peer), count])
}

/// How many positions the Byzantine loads commit: enough to contain their share of checkpoints.
///
/// malachite commits one height after the other, so ours are compared with one position in progress. Both run
/// four members in one thread, and every write is durable at once. The recorded figures of malachite are from
/// core-consensus 0.5.0, without the hashing of its host.
const SLOTS: u64 = 1_280;

fn byzantine_work(bench: &mut Bench) -> Rows {
    let peer = theirs("malachite 0.5.0", "malachite null", SLOTS, 505_630.0);
    let shape = ("pbft", "n4 d1, null signatures, core");
    let mut row = bench.beside(shape, ("ours pbft 1", SLOTS), &peer)?;
    row.metric = "instructions per commit";
    Ok(vec![row])
}

fn byzantine_signatures(bench: &mut Bench) -> Rows {
    let peer = "malachite 0.5.0";
    let checks = |load: &str| Ok(child::once(load, SLOTS)?.0.messages as f64 / SLOTS as f64);
    let theirs = if bench.with_peers {
        (peer.to_owned(), checks("malachite null")?)
    } else {
        recorded(peer, 48.0)
    };
    let mut rows = Vec::new();
    for depth in [1, 16] {
        let [null, signed] = ["pbft", "pbft-signed"].map(|load| format!("ours {load} {depth}"));
        let shape = format!("n4 d{depth}, all members");
        let row = Row::new("signatures", shape, "signatures checked per commit", checks(&null)?);
        rows.push(row.beside(Some(theirs.clone())));
        if !bench.with_peers {
            continue; // Recorded times of another machine cannot be compared.
        }
        let shape = format!("n4 d{depth}, ed25519, one thread");
        let (ours, theirs) = medians(&signed, "malachite signed", SLOTS)?;
        let rate = Row::new("signatures", shape.clone(), "commits per second", ours);
        let rate = rate.beside(Some((format!("{peer}, d1"), theirs)));
        let (without, with) = (child::once(&null, SLOTS)?.1, child::once(&signed, SLOTS)?.1);
        let share = 100.0 * (1.0 - without.as_secs_f64() / with.as_secs_f64());
        let share = Row::new("signatures", shape, "percent in signature code", share);
        rows.extend([rate, share].map(|row| Row { better: Better::More, is_gate: false, ..row }));
    }
    Ok(rows)
}
