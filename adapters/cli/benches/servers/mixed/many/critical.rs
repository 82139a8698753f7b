//! The rows of critical commands.

use super::cost::{Cost, conclude};
use super::{HYBRID, Run};
use crate::mixed::load::Offer::Clients;
use crate::mixed::load::Outcomes;
use crate::mixed::nodes::{Kind, Nodes};
use crate::mixed::{CROWD, LAN, SECOND, clients, plain, warm};
use crate::{Failed, START};
use quorate::id::GroupId;
use quorate::lease::{Custody, custody};
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::{Client, Transport};
use quorate_std::council::cluster::Connections;
use quorate_tokio::ServerConfig;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A slice of critical commands. A round over all groups takes about a second, and in the first one each client asks for its number.
const ROUNDS: Duration = Duration::from_secs(6);

/// Keeps so many critical commands under way in each group for a time, and waits for the last ones.
fn keep_busy(
    (client, to): &mut (Client<Custody>, Connections),
    [groups, each]: [usize; 2],
    length: Duration,
) -> Outcomes {
    let command = custody::Command::Lease(clients::acquire().expect("the name is valid"));
    let begin = Instant::now();
    let mut under_way = BTreeMap::new();
    let mut all = Outcomes::default();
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

pub(super) async fn run(run: Run<'_>, groups: usize) -> Result<(), Failed> {
    let nodes = &run.start_weighed(HYBRID, groups).await?;
    let council = &Nodes::start(run.program, run.home, plain(Kind::Council, LAN, CROWD))?;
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
    let mut one = Cost::default();
    let mut many = Cost::default();
    let mut alone = Cost::default();
    let mut signed = 0;
    for _ in 0..run.slices {
        let before = signatures()?;
        one.add(nodes, async { keep_busy(client, [groups, 1], ROUNDS) }).await;
        signed += signatures()? - before;
        many.add(nodes, async { keep_busy(client, [groups, 32], ROUNDS) }).await;
        // After a pause each signer first asks for its number.
        call.run(Clients(CROWD), SECOND).await;
        alone.add(council, call.run(Clients(CROWD), 2 * SECOND)).await;
    }
    alone.print(council, "1,024 clients, no TLS");
    many.print(nodes, &format!("{groups} x 32, critical"));
    conclude("rate, of PBFT alone", many.rate() / alone.rate(), "at least 0.5");
    conclude("µs at the busiest node", many.of_busiest(), "at most 100");
    one.print(nodes, &format!("{groups} x 1, critical"));
    conclude("signatures made and checked", signed as f64 / one.answered as f64, "at most 12");
    Ok(())
}
