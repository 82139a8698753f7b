//! Real nodes of a group that tolerates lying members, and changes of its members.

use super::liar;
use crate::ports::free_addresses;
use quorate::group::{Answer, Decree, OPERATOR};
use quorate::id::{ClientId, Members};
use quorate::lease::Table;
use quorate_host::config::council::Config as Council;
use quorate_host::config::hybrid::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::Stopped;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{
    Decided, Generation, MEMBERS_CHANGED, Present, Rules, Search, present_council,
};
use quorate_host::service::lease::table;
use quorate_host::signing::Keys;
use quorate_host::start::hybrid::enter;
use quorate_host::wire::diagnostics;
use quorate_std::council::client::Client as Critical;
use quorate_std::hybrid::Node;
use quorate_std::node::Stop;
use quorate_std::{GroupId, ask};
use std::fmt::Write as _;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};
use tempfile::TempDir;

pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
pub(crate) const GROUP: GroupId = GroupId::new(9);
/// The client of critical commands.
pub(crate) const CLIENT: ClientId = ClientId::new(1);

/// The folder and the addresses of all nodes that there will be.
pub(crate) struct Site {
    folder: TempDir,
    /// First those for clients of normal commands, then those of the council.
    addresses: Vec<SocketAddr>,
}

impl Site {
    /// Founds a group of four nodes, which then stop. `most` is the highest number of a node.
    pub(crate) fn found(most: usize) -> Self {
        let addresses = free_addresses(2 * most);
        let site = Self { folder: tempfile::tempdir().unwrap(), addresses };
        // The first start writes down who has founded the group.
        for config in site.configs(4) {
            let node =
                Node::start(&config, Settings::default(), table(), None, Box::new(|_| {})).unwrap();
            node.stop();
            node.wait().unwrap();
        }
        site
    }

    /// The configurations of the first `count` nodes, each of which lists all of them.
    pub(crate) fn configs(&self, count: usize) -> Vec<Config> {
        let folder = self.folder.path();
        let operator = Keys::load_or_create(&self.operator()).unwrap().public();
        let client = Keys::load_or_create(&self.client()).unwrap().public();
        let mut group = format!(
            "[consensus_group]\nid = 9\ntolerates = \"byzantine\"\noperator = \"{operator}\"\n\
             request_timeout_ms = 500\n\
             [[client]]\nid = {CLIENT}\nkey = \"{client}\"\n"
        );
        let councils = &self.addresses[self.addresses.len() / 2..];
        for (id, (address, council)) in (1..=count).zip(self.addresses.iter().zip(councils)) {
            fs::create_dir_all(folder.join(format!("{id}/council"))).unwrap();
            let key =
                Keys::load_or_create(&folder.join(format!("{id}/council/key"))).unwrap().public();
            let member =
                format!("address = \"{address}\"\ncouncil = \"{council}\"\nkey = \"{key}\"");
            writeln!(group, "[[member]]\nid = {id}\n{member}").unwrap();
        }
        let node = |(id, address): (usize, &SocketAddr)| {
            let text = format!("[node]\nid = {id}\nlisten = \"{address}\"\ndata = \"{id}\"\n");
            let path = folder.join(format!("{id}.toml"));
            fs::write(&path, text + &group).unwrap();
            Config::load(&path).unwrap().expect("it tolerates liars")
        };
        (1..=count).zip(&self.addresses).map(node).collect()
    }

    /// The key that may change the members.
    pub(crate) fn operator(&self) -> PathBuf {
        self.folder.path().join("operator")
    }

    /// The key of the client of critical commands.
    pub(crate) fn client(&self) -> PathBuf {
        self.folder.path().join("client")
    }
}

/// A node that is started again whenever the members have changed.
pub(crate) struct Running {
    /// Stops the node. None once it must not start again.
    stop: Arc<Mutex<Option<Stop>>>,
    thread: JoinHandle<()>,
}

impl Running {
    pub(crate) fn start(config: Config) -> Self {
        Self::start_as(config, false)
    }

    /// Starts a node that lies to the others.
    pub(crate) fn start_liar(config: Config) -> Self {
        Self::start_as(config, true)
    }

    fn start_as(config: Config, lies: bool) -> Self {
        let start = move || {
            let id = config.node.node.id;
            let logger = Box::new(move |line: &str| println!("{id}: {line}"));
            let rewriter = lies.then(|| liar::rewriter(&config));
            Node::start(&config, Settings::default(), table(), rewriter, logger).unwrap()
        };
        let mut node = start();
        let stop = Arc::new(Mutex::new(Some(node.stopper())));
        let shared = Arc::clone(&stop);
        let thread = thread::spawn(move || {
            while let Err(Stopped(why)) = node.wait() {
                assert_eq!(why, MEMBERS_CHANGED);
                let mut stop = shared.lock().unwrap();
                if stop.is_none() {
                    return;
                }
                node = start();
                *stop = Some(node.stopper());
            }
        });
        Self { stop, thread }
    }

    pub(crate) fn end(self) {
        self.stop.lock().unwrap().take().unwrap().stop();
        self.thread.join().unwrap();
    }
}

pub(crate) fn wait_for<T>(find: impl Fn() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(began.elapsed() < PATIENCE, "it takes too long");
        thread::sleep(Duration::from_millis(100));
    }
}

/// The council as it is now, from what the nodes answer.
pub(crate) fn present(config: &Config) -> Option<Council> {
    let answers = config.node.members.iter().filter_map(|it| {
        let answer = ask::answer(&it.address, GROUP, PATIENCE, diagnostics::GENERATION);
        Present::read(&answer.ok().flatten()?)
    });
    present_council(config, &answers.collect::<Vec<_>>())
}

/// A client of critical commands. It is connected to the present members.
pub(crate) fn connect(
    config: &Config,
    key: &Path,
    client: ClientId,
    patience: Duration,
) -> Critical {
    // After a change the nodes start again.
    let council = wait_for(|| present(config));
    let keys = Keys::load_or_create(key).unwrap();
    // Above all numbers that earlier clients have used.
    let first = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_micros() as u64;
    Critical::new(&council, keys, client, first, patience).unwrap()
}

/// Asks the group to change its members.
pub(crate) fn change(config: &Config, site: &Site, members: Members) -> Answer {
    let mut client = connect(config, &site.operator(), OPERATOR, PATIENCE);
    let asked = Asked::<_, ()>::Command(Decree::Change { members });
    match client.ask::<Rules<Table>>(&asked).unwrap().1 {
        Answered::Done(Decided::Said(answer)) => answer,
        other => panic!("{other:?}"),
    }
}

/// The generation to which a node belongs, as the node at `from` says it. `spoil` can change each answer.
pub(crate) fn find(
    config: &Config,
    from: &str,
    spoil: impl Fn(u64, String) -> String,
) -> Option<Generation> {
    let mut search = Search::new(config, None).among(vec![from.to_owned()]);
    loop {
        let (address, number) = search.next();
        let answer = ask::answer(address, GROUP, PATIENCE, number).ok().flatten();
        let answer = answer.map(|it| spoil(number, it));
        let found = search.hear::<Table>(config, answer);
        if found.is_some() || !search.is_fetching() {
            return found;
        }
    }
}

/// Starts a new node once the node at `from` says that it belongs to the group.
pub(crate) fn join(config: &Config, from: &str) -> Running {
    enter(config, &wait_for(|| find(config, from, |_, it| it))).unwrap();
    Running::start(config.clone())
}
