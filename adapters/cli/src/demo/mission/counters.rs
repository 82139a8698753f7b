//! One counter in each group, which clients on both sides of the split change without a quorum.

use super::cluster::{Cluster, SIDES};
use super::{PATIENCE, words};
use crate::council::State;
use quorate::data::Command;
use quorate::id::GroupId;
use quorate::lease::Name;
use quorate_host::service::data::{Answer, Query};
use quorate_host::service::either::Extended;
use quorate_std::Client;
use std::thread;
use std::time::{Duration, Instant};

/// Each thread takes its groups in turn.
const THREADS: usize = 8;
/// What a client on each side adds.
const AMOUNTS: [i64; 2] = [1, 1_000];

type Clients = Vec<(GroupId, Client<State>)>;

/// The clients on each side. Those of one side share one connection to each of its nodes.
pub(super) struct Counters([Clients; 2]);

fn counter() -> Name {
    Name::new("visits").expect("the demo's names are short enough")
}

/// Does the work for each client, on several threads.
fn for_each(
    clients: &mut Clients,
    work: impl Fn(&mut Client<State>) -> Result<(), String> + Sync,
) -> Result<(), String> {
    let (share, work) = (clients.len().div_ceil(THREADS), &work);
    let in_turn = |some: &mut [(GroupId, _)]| {
        some.iter_mut()
            .try_for_each(|(group, it)| work(it).map_err(|why| format!("group {group}: {why}")))
    };
    thread::scope(|scope| {
        let threads = Vec::from_iter(
            clients.chunks_mut(share).map(|some| scope.spawn(move || in_turn(some))),
        );
        threads
            .into_iter()
            .try_for_each(|it| it.join().map_err(|_| "a client has failed".to_owned())?)
    })
}

impl Counters {
    pub(super) fn new(cluster: &Cluster, groups: &[GroupId]) -> Result<Self, String> {
        let of_side = |side: &[u64]| {
            let first = Client::<State>::new(&cluster.addresses(side), GroupId::new(1), PATIENCE)
                .map_err(words)?;
            let mut first = first.with_identity(cluster.nodes.identity.clone());
            groups
                .iter()
                .map(|group| Ok((*group, first.beside(*group).map_err(words)?)))
                .collect::<Result<Clients, String>>()
        };
        Ok(Self([of_side(&SIDES[0])?, of_side(&SIDES[1])?]))
    }

    /// Adds to each counter on both sides. Returns the number of changes.
    pub(super) fn add_without_quorum(&mut self) -> Result<usize, String> {
        // A node first waits for an election.
        thread::sleep(Duration::from_secs(3));
        for (clients, amount) in self.0.iter_mut().zip(AMOUNTS) {
            for_each(clients, |client| {
                match client
                    .command_anyway(Extended::Second(Command::Add { name: counter(), amount }))
                {
                    Ok((_, Some(_))) => Ok(()),
                    Ok((_, None)) => {
                        Err("a side without a quorum has committed a change".to_owned())
                    }
                    Err(failure) => Err(words(failure)),
                }
            })?;
        }
        Ok(self.0.iter().map(Vec::len).sum())
    }

    /// Waits until a linearizable read shows both changes in each group.
    pub(super) fn await_merge(&mut self) -> Result<(), String> {
        let (began, sum) = (Instant::now(), AMOUNTS.iter().sum::<i64>());
        for_each(&mut self.0[0], |client| {
            loop {
                match client
                    .query(Extended::Second(Query::One { name: counter() }))
                    .map_err(words)?
                {
                    Extended::Second(Answer::Entry(it)) if it.count == sum => return Ok(()),
                    other if began.elapsed() > PATIENCE => {
                        return Err(format!("the counter is not {sum}: {other:?}"));
                    }
                    _ => thread::sleep(Duration::from_millis(100)),
                }
            }
        })
    }
}
