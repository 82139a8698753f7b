//! Commands that a user runs against a group.
//!
//! They run in the folder of the group. Each gets the timeout [`PATIENCE`] and, if the nodes demand TLS, the certificate
//! `keys/admin.pem`, unless its arguments have these options.

use super::{Group, Ran};
use crate::{Kind, PATIENCE, await_some};
use quorate::id::GroupId;
use quorate_host::tls::Identity;
use quorate_host::wire::protocol::Status;
use quorate_std::ask::Asker;
use serde_json::Value;

const ADMIN: &str = "keys/admin.pem";

/// The arguments with the timeout [`PATIENCE`], unless they have one.
pub fn patiently(arguments: &str) -> String {
    with_default(arguments, "--timeout", &format!("{}s", PATIENCE.as_secs()))
}

fn with_default(arguments: &str, option: &str, value: &str) -> String {
    match arguments.split(' ').any(|it| it == option) {
        true => arguments.to_owned(),
        false => format!("{arguments} {option} {value}"),
    }
}

impl Group {
    /// Runs the program with exactly these arguments.
    #[track_caller]
    pub fn run(&self, arguments: &str) -> Ran {
        self.files.run(arguments)
    }

    /// Runs a command that works on the files of a node, such as `recover`. It gets only `--config`.
    #[track_caller]
    pub fn run_on(&self, node: u8, arguments: &str) -> Ran {
        self.run(&format!("{arguments} --config {}", self.config(node).display()))
    }

    /// Runs a command of a client that knows all nodes. The client of a council signs it.
    #[track_caller]
    pub fn ask(&self, arguments: &str) -> Ran {
        match self.launch.kind {
            Kind::Council if arguments.starts_with("status") => {
                self.signed(&format!("council {arguments}"), "--config", "keys/admin.key")
            }
            Kind::Council => self.decide(arguments),
            _ => self.ask_at(&self.ids(), arguments),
        }
    }

    /// Runs a command of a client that knows these nodes.
    #[track_caller]
    pub fn ask_at(&self, nodes: &[u8], arguments: &str) -> Ran {
        self.as_client(&format!("{arguments} --nodes {}", self.listed(nodes)))
    }

    /// Runs a command of a client that knows all nodes except this one.
    #[track_caller]
    pub fn ask_without(&self, node: u8, arguments: &str) -> Ran {
        self.ask_at(&self.others(node), arguments)
    }

    /// Runs a command that PBFT orders. The client 1 signs it, unless the arguments have `--key`.
    #[track_caller]
    pub fn decide(&self, arguments: &str) -> Ran {
        self.signed(arguments, "--council", "keys/admin.key")
    }

    /// Runs a command that the operator signs, such as `node add`.
    #[track_caller]
    pub fn operate(&self, arguments: &str) -> Ran {
        self.signed(arguments, "--config", "keys/operator.key")
    }

    /// The command learns the members from the file that `file_option` names. By default that is the file of the first node.
    #[track_caller]
    fn signed(&self, arguments: &str, file_option: &str, key: &str) -> Ran {
        let file = format!("node{}.toml", self.launch.first);
        self.as_client(&with_default(&with_default(arguments, file_option, &file), "--key", key))
    }

    #[track_caller]
    fn as_client(&self, arguments: &str) -> Ran {
        let arguments = patiently(arguments);
        match self.launch.is_secured {
            true => self.run(&with_default(&arguments, "--identity", ADMIN)),
            false => self.run(&arguments),
        }
    }

    /// The objects that `status --json` prints, in the order of the nodes.
    pub fn status(&self) -> Vec<Value> {
        // The command waits for a paused node until its timeout.
        let has_paused = self.ids().into_iter().any(|node| self.is_paused(node));
        let timeout = if has_paused { "--timeout 2s" } else { "" };
        self.ask(&format!("status --json {timeout}")).rows()
    }

    /// What a node says about the group 1, if it answers. A council has no such answer.
    ///
    /// This takes one connection. The command `status` takes a process and about ten connections for each node.
    pub fn status_of(&self, node: u8) -> Option<Status> {
        if self.is_paused(node) {
            return None;
        }
        let load = || Identity::load(&self.files.path(ADMIN), None).expect("a certificate");
        let asker = Asker::new(self.launch.is_secured.then(load));
        asker.status(&self.address(node), GroupId::new(1), PATIENCE).ok()
    }

    /// Waits until a node leads the group 1, or is the primary of a council. Another node may lead at any later time.
    #[track_caller]
    pub fn leader(&self) -> u8 {
        let leads = |node: &u8| self.status_of(*node).is_some_and(|it| it.role == "leader");
        await_some("a leader", || match self.launch.kind {
            Kind::Council => self.primary(),
            _ => self.ids().into_iter().find(leads),
        })
    }

    fn primary(&self) -> Option<u8> {
        let mut rows = self.ids().into_iter().zip(self.status());
        rows.find(|(_, row)| row["primary"] == row["member"]).map(|(node, _)| node)
    }
}
