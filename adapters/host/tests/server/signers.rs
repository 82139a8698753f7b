//! Any number of clients of a hybrid group, which share a key.

use quorate::group::Decree;
use quorate::id::ClientId;
use quorate::lease::custody::Command;
use quorate::pbft::Scope;
use quorate_host::client::links::SHARERS;
use quorate_host::group::council::Asked;
use quorate_host::signing::{Request, Speaker};
use quorate_host::wire::frame::Kind;
use quorate_kit::Kind::Hybrid;
use quorate_kit::keys;
use quorate_kit::simulated::peers::{acquire, scope_of};
use quorate_kit::simulated::{End, GROUP, SHARED, World, programs};

pub(crate) struct Signers {
    scope: Scope,
    /// A connection to each member, for each `SHARERS` clients.
    ends: Vec<[End; 5]>,
    sequence: u64,
}

const fn id(nth: usize) -> ClientId {
    ClientId::new(100 + nth as u64)
}

/// A hybrid group of five whose packets take 1 ms, and so many clients that are connected to it.
pub(crate) fn five_with(count: usize) -> (World, Signers) {
    let key = keys(SHARED).public();
    let plan = Hybrid
        .founders(5)
        .with(move |group| (0..count).fold(group, |it, nth| it.client(id(nth).number(), key)));
    let mut world = World::new(plan).with_program(programs::without_merging);
    world.delay_ms = 1;
    world.start_founders();
    world.pass(5_000);
    let scope = scope_of(world.config(1));
    let connect = |first| {
        [1, 2, 3, 4, 5].map(|node| world.prove_in(&scope, node, Speaker::Client(id(first))))
    };
    let ends = (0..count).step_by(SHARERS).map(connect).collect();
    (world, Signers { scope, ends, sequence: 0 })
}

impl Signers {
    /// Each of these clients sends a critical command, once.
    pub(crate) fn send_critical(&mut self, clients: std::ops::Range<usize>) {
        self.sequence += 1;
        self.repeat_critical(clients);
    }

    /// Each of these clients sends the last command again.
    pub(crate) fn repeat_critical(&self, clients: std::ops::Range<usize>) {
        let asked = Asked::<_, ()>::Command(Decree::Critical(Command::Lease(acquire(1))));
        let asked = asked.to_bytes().unwrap();
        let keys = keys(SHARED);
        for nth in clients {
            let request =
                Request::sign(&keys, &self.scope, id(nth), self.sequence, &asked).unwrap();
            self.ends[nth / SHARERS].iter().for_each(|it| it.send(Kind::Request, GROUP, &request));
        }
    }

    /// How many replies all members have sent since the last call.
    pub(crate) fn replies(&self) -> usize {
        self.ends.iter().flatten().map(End::count).sum()
    }
}
