//! A client that acquires leases while the members change, and what the nodes know of them.

use super::changes::{GROUP, connect};
use crate::clients::{acquire, name, until};
use quorate::group::Decree;
use quorate::lease::{Name, Response, Table, Token};
use quorate_host::clock::Clock;
use quorate_host::config::hybrid::Config;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Rules};
use quorate_host::group::raft::driver::Driver;
use quorate_host::hybrid::Member;
use quorate_host::server::ServerContext;
use quorate_host::service::lease::table;
use quorate_host::start::hybrid::{Opened, open};
use quorate_host::work::{Wires, Work};
use quorate_kit::sockets::{CLERK, clerk};
use quorate_std::Client;
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// How long the client waits for an answer. After that it connects again, because the members may have changed.
const BRIEFLY: Duration = Duration::from_secs(3);

fn holder() -> Name {
    name("ann")
}

/// The token of the lease that the client has.
fn token_in(response: Response) -> Token {
    match response {
        Response::Granted { token, .. } => token,
        // An earlier command has taken effect.
        Response::Held { holder: by, token, .. } if by == holder() => token,
        other => panic!("{other:?}"),
    }
}

/// The leases that were granted, with their tokens.
type Granted = Arc<Mutex<Vec<(Name, Token)>>>;

/// A thread that acquires leases with new names.
pub(crate) struct Load {
    granted: Granted,
    /// Dropped when the thread must end.
    is_wanted: Arc<()>,
    thread: JoinHandle<()>,
}

impl Load {
    pub(crate) fn start(config: Config) -> Self {
        let granted = Granted::default();
        let all = Arc::clone(&granted);
        let is_wanted = Arc::new(());
        let wanted = Arc::downgrade(&is_wanted);
        let nodes: Vec<_> = config.node.members.iter().map(|it| it.address.clone()).collect();
        let mut normal = Client::<Table>::new(&nodes, GROUP, BRIEFLY).unwrap();
        let thread = thread::spawn(move || {
            let mut critical = connect(&config, clerk(), CLERK, BRIEFLY);
            for nth in 0.. {
                let scope = format!("load{nth}");
                // A lying leader can lose this command, so the client makes certain of it with a critical one.
                let _ = normal.command(acquire(&scope, "ann"));
                let asked = Asked::<_, ()>::Command(Decree::Critical(acquire(&scope, "ann")));
                let token = loop {
                    if wanted.strong_count() == 0 {
                        return;
                    }
                    match critical.ask::<Rules<Table>>(&asked) {
                        Ok((_, Answered::Done(Decided::Done(response)))) => {
                            break token_in(response);
                        }
                        Ok(other) => panic!("{other:?}"),
                        Err(_) => critical = connect(&config, clerk(), CLERK, BRIEFLY),
                    }
                };
                all.lock().unwrap().push((name(&scope), token));
            }
        });
        Self { granted, is_wanted, thread }
    }

    /// Waits until more leases are granted.
    pub(crate) fn wait(&self) {
        let count = || self.granted.lock().unwrap().len();
        let before = count();
        until("more leases", || count() > before + 1);
    }

    /// Stops the thread. Returns the leases that were granted.
    pub(crate) fn end(self) -> Vec<(Name, Token)> {
        drop(self.is_wanted);
        self.thread.join().unwrap();
        Arc::into_inner(self.granted).unwrap().into_inner().unwrap()
    }
}

/// Checks that a node that has stopped has these leases on its disk, up to the beginning of the newest epoch.
pub(crate) fn check_leases(config: &Config, leases: &[(Name, Token)]) {
    let now = Clock::default().now();
    let Opened { core, book, council, config, .. } = open(config, table(), now).unwrap();
    let wires = Wires {
        tasks: Box::new(|_| true),
        link: Box::new(|_| None),
        house: ServerContext::new(GROUP, book.clone()),
    };
    let node = Work::new(Driver::new(&config.node, core, book), wires);
    let mut member = Member::<Table>::new(GROUP, council.0, node);
    member.wake(now, &mut Vec::new());
    let state = member.group().replica().state();
    for (scope, token) in leases {
        let lease = state.lease(scope).map(|it| (it.holder, it.token));
        assert_eq!(lease, Some((holder(), *token)), "{scope:?} at node {}", config.node.node.id);
    }
}
