//! How a Raft group admits a node.

use super::{Computer, FOLDER, GROUP, Parts as _, Watched, World, address, config_of};
use crate::Kind;
use quorate_host::client::admin::Next;
use quorate_host::client::join::Joining;
use quorate_host::config::Config;
use quorate_host::disk::folder::Identity;
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use std::path::Path;
use std::time::Duration;

type AskLeader = fn(&mut World, Ask<(), ()>) -> ReplyBody<(), ()>;

impl Computer {
    /// Opens the data folder for a node that joins with this configuration.
    pub fn joining(&self, config: &Config) -> Joining<Watched> {
        let data = Path::new(FOLDER);
        let identity = Identity { group: GROUP.number(), node: config.node.id };
        let folder = self.data_folder(data, identity).unwrap();
        let log = |_: &_| Ok(self.open(&data.join("log")).unwrap());
        Joining::open_on(config, folder, log).unwrap().expect("the node is no member")
    }
}

impl World {
    /// Sends a request to the leader, and returns the reply as soon as it has arrived.
    #[track_caller]
    pub fn ask_leader(&mut self, ask: Ask<(), ()>) -> ReplyBody<(), ()> {
        let end = self.client(self.leader());
        end.send(Frame::Request, GROUP, &Request { number: 9, ask });
        for _ in 0..500 {
            self.pass(10);
            if let Some(frame) = end.frame() {
                return frame::value_of::<Reply<(), ()>>(&frame, Frame::Reply, GROUP).unwrap().body;
            }
        }
        panic!("the leader does not reply");
    }

    /// Gives the data folder on this computer a seat in the group. The node does not run yet.
    pub fn admit(&mut self, id: u8, computer: &Computer) {
        let config = config_of(Kind::Raft.founders(0), id).into_raft();
        self.complete_join(computer.joining(&config), Self::ask_leader);
    }

    /// Repeats the request of a node that joins until it has a seat.
    pub fn complete_join(&mut self, joining: Joining<Watched>, ask_leader: AskLeader) {
        let mut request = joining.request(&[address(self.leader())], Duration::from_secs(9));
        let began = self.millis();
        let answer = loop {
            match request.next(Duration::from_millis(self.millis() - began)) {
                Next::Ask { ask, .. } => request.hear(Ok(ask_leader(self, ask))),
                Next::Wait(_) => self.pass(50),
                Next::Done(outcome) => break outcome.unwrap(),
            }
        };
        joining.settle(answer).unwrap();
    }
}
