//! Whole members over bytes.

mod backups;
mod batches;
mod chain;
mod changes;
mod clients;
mod clocks;
mod explicit_founding;
mod files;
mod founding;
mod fuzz;
mod hybrid;
mod hybrid_log;
mod large;
mod late_clients;
mod leases;
mod links;
mod load;
mod lone_requests;
mod long_merges;
mod merging;
mod newcomers;
mod outcomes;
mod pool;
mod proposals;
mod queries;
mod raft;
mod repetitions;
mod replacements;
mod reports;
mod settings;
mod shared_memory;
mod shop;
mod streams;
mod transfers;
mod upgrades;
mod wan;
mod world;

use quorate::__private::sandbox::{CLIENTS, Faults, Sandbox, SandboxKeys, TestKeys};
use quorate::limits::{Limits, SERVER};
use quorate::member::client::{Outcome, Request};
use quorate::member::{Hybrid, Member, Merging, Mode, Raft, Status};
use quorate::time::Span;
use shop::{Command, Shop};

type Plain = Raft<Shop>;
type Full = Merging<Hybrid<Shop, TestKeys>>;

const OPERATOR: usize = CLIENTS - 1;
/// With these, snapshots and images are frequent.
const SMALL: Limits = Limits { entries: 256, runs: 32, batch: 8, ..SERVER };
const LOSSY: Faults = Faults { lost: 50, doubled: 100, late: 30 };

trait ShopMode: Mode<State = Shop, Keys: SandboxKeys> {}
impl<M: Mode<State = Shop, Keys: SandboxKeys>> ShopMode for M {}

/// A group whose members have applied an entry.
fn founded<M: ShopMode>(founders: u64, seed: u64) -> Sandbox<M> {
    let mut group = Sandbox::<M>::new(
        &Sandbox::<M>::config(founders).with_limits(SMALL),
        Shop::default(),
        seed,
    )
    .unwrap();
    assert_eq!(stock(&mut group, 0), Outcome::Done(0));
    group.run(Span::secs(1));
    group
}

fn stock(group: &mut Sandbox<impl ShopMode>, count: u64) -> Outcome<u64> {
    group.ask(0, &Request::Normal(Command::Stock(count))).unwrap()
}

fn member<M: Mode>(group: &Sandbox<M>, at: usize) -> &Member<M> {
    group.hosts[at].member.as_ref().unwrap()
}

/// The place of the host that leads.
fn leader(group: &Sandbox<impl Mode>) -> usize {
    group
        .hosts
        .iter()
        .position(|host| host.member.as_ref().is_some_and(|it| it.leader() == Some(host.node)))
        .unwrap()
}

fn restart_all(group: &mut Sandbox<impl Mode<Keys: SandboxKeys>>) {
    for at in 0..group.hosts.len() {
        group.crash(at);
        group.start(at).unwrap();
    }
}

/// Asserts that so many members come to run with this stock, owner and number of likes.
#[track_caller]
fn assert_reaches<M: ShopMode>(group: &mut Sandbox<M>, count: usize, figures: [u64; 3]) {
    let all = |it: &Sandbox<M>| {
        Vec::from_iter(it.members().map(|it| (it.status(), it.state().figures())))
    };
    let is_there = |it: &Sandbox<M>| {
        all(it).iter().filter(|it| **it == (Status::Running, figures)).count() == count
    };
    assert!(group.run_until(Span::secs(60), is_there), "{:?} and not {figures:?}", all(group));
}

/// A group that has just been started.
fn started(config: &quorate::member::Config, seed: u64) -> Sandbox<Full> {
    Sandbox::new(config, Shop::default(), seed).unwrap()
}

/// Sends a request, and does not wait for its end.
fn begin(group: &mut Sandbox<impl ShopMode>, user: usize, request: &Request<Command>) {
    group.step_user(user, quorate::member::client::Input::Ask(request)).unwrap();
}
