//! Changes of the members, and nodes that start again after each.

use super::liar;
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
use quorate_kit::sockets::{Nodes, Running, operator};
use quorate_kit::{PATIENCE, await_some};
use quorate_std::council::client::Client as Critical;
use quorate_std::hybrid::Node;
use quorate_std::node::Stop;
use quorate_std::{GroupId, ask};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, SystemTime};

pub(crate) const GROUP: GroupId = GroupId::new(9);

/// A node of an earlier release, which its program must start again whenever the members have changed.
struct Restarting {
    /// Stops the node. None once it must not start again.
    stop: Arc<Mutex<Option<Stop>>>,
    thread: JoinHandle<()>,
}

impl Restarting {
    fn start(config: Config, lies: bool) -> Self {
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
}

impl Running for Restarting {
    fn stop(self: Box<Self>) -> Result<(), Stopped> {
        if let Ok(mut stop) = self.stop.lock() {
            stop.take().unwrap().stop();
        }
        self.wait()
    }

    fn wait(self: Box<Self>) -> Result<(), Stopped> {
        self.thread.join().map_err(|_| Stopped("the node could not start again".to_owned()))
    }
}

pub(crate) fn start(nodes: &mut Nodes, id: u8) {
    nodes.adopt(id, Restarting::start(nodes.hybrid_config(id), false));
}

/// Starts a node that lies to the others.
pub(crate) fn start_liar(nodes: &mut Nodes, id: u8) {
    nodes.adopt(id, Restarting::start(nodes.hybrid_config(id), true));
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
    keys: Keys,
    client: ClientId,
    patience: Duration,
) -> Critical {
    // After a change the nodes start again.
    let council = await_some("the present members", || present(config));
    // Above all numbers that earlier clients have used.
    let first = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_micros() as u64;
    Critical::new(&council, keys, client, first, patience).unwrap()
}

/// Asks the group to change its members.
pub(crate) fn change(config: &Config, members: Members) -> Answer {
    let mut client = connect(config, operator(), OPERATOR, PATIENCE);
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

/// Starts a new node once the node `from` says that it belongs to the group.
pub(crate) fn join(nodes: &mut Nodes, id: u8, from: u8) {
    let config = nodes.hybrid_config(id);
    let found = await_some("the generation", || find(&config, &nodes.address(from), |_, it| it));
    enter(&config, &found).unwrap();
    start(nodes, id);
}
