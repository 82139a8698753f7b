//! A hybrid group of five with any number of clients, which share a key. Its packets take 1 ms.

use super::computer::keys;
use super::files::{SHARED, both, hybrid_file, parse_hybrid};
use super::peers::acquire;
use super::{Computer, Elsewhere, End, GROUP, World};
use quorate::group::Decree;
use quorate::id::{ClientId, Slot};
use quorate::lease::custody::Command;
use quorate::pbft::Scope;
use quorate_host::client::links::SHARERS;
use quorate_host::config::settings::Settings;
use quorate_host::group::council::Asked;
use quorate_host::server::Builder;
use quorate_host::signing::{Hello, Request, Speaker};
use quorate_host::wire::frame::Kind;

pub(crate) const FIVE: [u8; 5] = [1, 2, 3, 4, 5];

pub(crate) struct Five {
    pub(crate) world: World,
    scope: Scope,
    /// A connection to each member, for each `SHARERS` clients.
    ends: Vec<[End; 5]>,
    sequence: u64,
}

const fn id(nth: usize) -> ClientId {
    ClientId::new(100 + nth as u64)
}

impl Five {
    pub(crate) fn with_clients(count: usize) -> Self {
        let (mut world, key) = (World::new(Elsewhere::Refuses), keys(SHARED).public());
        let tables = Vec::from_iter(
            (0..count).map(|it| format!("[[client]]\nid = {}\nkey = '{key}'\n", id(it).number())),
        )
        .concat();
        let configs = FIVE.map(|it| parse_hybrid(&(hybrid_file(it, 5) + &tables)));
        let scope = configs[0].council.scope(&configs[0].council.roll().unwrap());
        world.delay_ms = 1;
        for (node, config) in (1..).zip(configs) {
            let computer = Computer::new(node);
            let opened = Builder::hybrid(config, Settings::default(), both())
                .open_on(&computer, world.now());
            world.add(node, opened.unwrap(), computer);
        }
        world.pass(5_000);
        let mut prove = |first, node: u8| {
            let end = world.connect(7_100 + u16::from(node));
            let (who, nonce) = (Speaker::Client(id(first)), end.take(Kind::Hello, GROUP));
            end.send(
                Kind::Hello,
                GROUP,
                &Hello::sign(&keys(SHARED), &scope, who, Slot::new(node - 1), nonce),
            );
            world.settle();
            end
        };
        let ends =
            (0..count).step_by(SHARERS).map(|first| FIVE.map(|node| prove(first, node))).collect();
        Self { world, scope, ends, sequence: 0 }
    }

    /// Each of these clients sends a critical command, once.
    pub(crate) fn send_critical(&mut self, clients: std::ops::Range<usize>) {
        let asked = Asked::<_, ()>::Command(Decree::Critical(Command::Lease(acquire(1))));
        let (asked, keys) = (asked.to_bytes().unwrap(), keys(SHARED));
        self.sequence += 1;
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

impl World {
    /// The sum of a figure of the first group on five nodes.
    pub(crate) fn of_five(&mut self, figure: &str) -> u64 {
        let of = |id| {
            let end = self.client(7_000 + u16::from(id));
            self.figure(&end, figure)
        };
        FIVE.map(of).iter().sum()
    }
}
