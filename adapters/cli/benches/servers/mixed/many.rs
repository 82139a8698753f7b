//! Hundreds of groups on one node: what a command costs in a hybrid cluster, beside a Raft cluster, PBFT alone and JetStream.

use super::load::Offer::Clients;
use super::load::{Call, Outcomes};
use super::nodes::{Kind, Nodes, Plan};
use super::{CROWD, HANDLE, LAN, SECOND, clients, jetstream, plain, secured, warm};
use crate::{Failed, START};
use quorate::id::GroupId;
use quorate::lease::{Custody, custody};
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::{Client, Transport};
use quorate_std::council::cluster::Connections;
use quorate_tokio::ServerConfig;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

const HEADING: &str = "nodes           load                     |   a second  each: µs  failed";

/// A slice of critical commands. A round over all groups takes about a second, and in the first one each client asks for its number.
const ROUNDS: Duration = Duration::from_secs(6);

/// The slices of one load.
#[derive(Default)]
struct Cost {
    answered: f64,
    failed: usize,
    time: Duration,
    busy: Duration,
}

impl Cost {
    async fn add(&mut self, nodes: &Nodes, load: impl Future<Output = Outcomes>) {
        let (before, it) = (nodes.busy(), load.await);
        self.busy += nodes.busy().saturating_sub(before);
        self.answered += it.latencies.len() as f64;
        (self.failed, self.time) = (self.failed + it.failed, self.time + it.time);
        // Meanwhile the groups quiesce, and leave the processors to the next load.
        tokio::time::sleep(SECOND / 2).await;
    }

    fn rate(&self) -> f64 {
        self.answered / self.time.as_secs_f64()
    }

    fn micros(&self) -> f64 {
        self.busy.as_secs_f64() * 1e6 / self.answered
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>10.0} {:>9.1} {:>7}", self.rate(), self.micros(), self.failed)
    }
}

pub(super) async fn run(
    program: &str,
    home: &Path,
    slices: u32,
    (part, groups): (&str, usize),
) -> Result<(), Failed> {
    let start = async |plan: Plan| -> Result<Nodes, Failed> {
        let nodes = Nodes::start(program, home, plan)?;
        tokio::time::sleep(SECOND).await;
        let before = nodes.memory();
        nodes.create(program, groups)?;
        tokio::time::sleep(START).await;
        let kind = if plan.kind == Kind::Cluster { "Raft" } else { "hybrid" };
        println!(
            "an idle {kind} group takes {:.1} KiB of a process",
            (nodes.memory() - before) / (groups as f64 - 2.0)
        );
        Ok(nodes)
    };
    let (raft, hybrid) = (secured(Kind::Cluster, LAN, 0), secured(Kind::HybridCluster, LAN, 1));
    println!("\n{groups} groups: {program}");
    match part {
        "normal" => normal([&start(raft).await?, &start(hybrid).await?], groups, slices).await,
        "critical" => {
            critical(
                [
                    &start(hybrid).await?,
                    &Nodes::start(program, home, plain(Kind::Council, LAN, CROWD))?,
                ],
                groups,
                slices,
            )
            .await
        }
        "jetstream" => {
            beside_jetstream(&start(Plan { count: 3, ..raft }).await?, home, groups, slices).await
        }
        _ => Err("the loads are normal, critical and jetstream".into()),
    }
}

async fn normal(both: [&Nodes; 2], groups: usize, slices: u32) -> Result<(), Failed> {
    println!("{HEADING} | the mission names 100,000 a second");
    for (load, groups, each) in [
        ("one busy group", 1, HANDLE),
        ("one client in each group", groups, 1),
        ("16 in each group", groups, 16),
        // Thousands of groups overload a small machine in the last load. This one shows whether they recover.
        ("one in each again", groups, 1),
    ] {
        let mut rows: Vec<(Call, Cost)> = Vec::new();
        for nodes in both {
            let call = warm(clients::normal_in_all(nodes, groups)?, groups * each).await?;
            Cost::default().add(nodes, call.run(Clients(groups * each), SECOND)).await;
            rows.push((call, Cost::default()));
        }
        for _ in 0..slices {
            for (nodes, (call, cost)) in both.iter().zip(&mut rows) {
                cost.add(nodes, call.run(Clients(groups * each), SECOND)).await;
            }
        }
        let (raft, hybrid) = (&rows[0].1, &rows[1].1);
        println!("Raft cluster    {load:<24} | {raft}");
        println!(
            "hybrid cluster  {load:<24} | {hybrid} | {:.2} times the processor time",
            hybrid.micros() / raft.micros()
        );
    }
    Ok(())
}

/// Keeps so many critical commands under way in each group for a time, and waits for the last ones.
fn keep_busy(
    (client, to): &mut (Client<Custody>, Connections),
    [groups, each]: [usize; 2],
    length: Duration,
) -> Outcomes {
    let command = custody::Command::Lease(clients::acquire().expect("the name is valid"));
    let (begin, mut under_way, mut all) = (Instant::now(), BTreeMap::new(), Outcomes::default());
    let mut free =
        Vec::from_iter((0..groups * each).map(|it| GroupId::new(1 + (it / each) as u64)));
    while !(free.is_empty() && under_way.is_empty()) {
        let now = Transport::<Custody>::now(to);
        for group in free.drain(..) {
            let it = SignedRequest::critical::<Custody>(command).expect("the command is short");
            under_way.insert(
                client.ask(now, group, (it.kind, it.asked), (30 * SECOND).into()),
                (group, it.read, Instant::now()),
            );
        }
        client.wait(to, now.mono.after(SECOND.into()));
        for (ticket, outcome) in client.take_ended() {
            let (group, read, sent) = under_way.remove(&ticket).expect("a request ends once");
            match outcome.and_then(read) {
                Ok(_) => all.latencies.push(sent.elapsed()),
                Err(_) => all.failed += 1,
            }
            free.extend((begin.elapsed() < length).then_some(group));
        }
    }
    Outcomes { time: begin.elapsed(), ..all }
}

/// The processor time of one signature check on this machine, in microseconds.
fn single_check() -> f64 {
    let key = ed25519_zebra::SigningKey::from([7; 32]);
    let (public, signature) = (key.verification_key(), key.sign(&[0; 64]));
    let timed = |_| {
        let begin = Instant::now();
        public.verify(&signature, &[0; 64]).expect("it is valid");
        begin.elapsed()
    };
    let mut all = Vec::from_iter((0..1_000).map(timed));
    all.select_nth_unstable(500).1.as_secs_f64() * 1e6
}

async fn critical([nodes, council]: [&Nodes; 2], groups: usize, slices: u32) -> Result<(), Failed> {
    let ServerConfig::HybridCluster(config, _) = nodes.config()? else {
        return Err("no hybrid cluster".into());
    };
    let client = &mut (
        Client::new(&config, nodes.identity()?, nodes.client_keys(1)?, 1)?,
        Connections::new(nodes.identity()?),
    );
    // After its first critical command each group raises its rules, ten groups a second.
    keep_busy(client, [groups, 1], Duration::ZERO);
    tokio::time::sleep(START + SECOND * groups as u32 / 9).await;
    keep_busy(client, [groups, 2], SECOND);
    let call = warm(clients::critical(council)?, CROWD).await?;
    let signatures = || {
        nodes
            .counts_in(GroupId::ZERO, ["signatures_made", "signatures_checked"])
            .map(|it| it.into_iter().flatten().sum::<u64>())
    };
    let ([mut one, mut many, mut alone], mut signed) = (<[Cost; 3]>::default(), 0);
    for _ in 0..slices {
        let before = signatures()?;
        one.add(nodes, async { keep_busy(client, [groups, 1], ROUNDS) }).await;
        signed += signatures()? - before;
        many.add(nodes, async { keep_busy(client, [groups, 32], ROUNDS) }).await;
        // After a pause each signer first asks for its number.
        call.run(Clients(CROWD), SECOND).await;
        alone.add(council, call.run(Clients(CROWD), 2 * SECOND)).await;
    }
    println!("{HEADING} | the mission names 10,000 a second");
    println!("PBFT alone      1,024 clients, no TLS    | {alone}");
    println!(
        "hybrid cluster  32 in each group         | {many} | {:.2} times the rate",
        many.rate() / alone.rate()
    );
    let (signed, checks) = (signed as f64 / one.answered, one.micros() / single_check());
    println!(
        "hybrid cluster  one in each group        | {one} | {signed:.1} signatures made and checked, the time of {checks:.0} checks"
    );
    Ok(())
}

async fn beside_jetstream(
    nodes: &Nodes,
    home: &Path,
    groups: usize,
    slices: u32,
) -> Result<(), Failed> {
    let peer = jetstream::Servers::start(home, groups)?;
    println!("{HEADING}");
    for each in [1, 16] {
        let (call, mut ours, mut theirs) = (
            warm(clients::normal_in_all(nodes, groups)?, groups * each).await?,
            Cost::default(),
            0.0,
        );
        for _ in 0..slices {
            ours.add(nodes, call.run(Clients(groups * each), 2 * SECOND)).await;
            theirs += peer.rate(each, 2)? / f64::from(slices);
        }
        println!("JetStream       {each:>2} in each, no TLS       | {theirs:>10.0}");
        println!(
            "Raft cluster    {each:>2} in each group         | {ours} | {:.2} times the rate",
            ours.rate() / theirs
        );
    }
    Ok(())
}
