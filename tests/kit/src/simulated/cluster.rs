//! What the operator and the clients of a cluster do.

use super::peers::{acquire, figure_named, open_and};
use super::{Computer, World};
use crate::Kind;
use quorate::id::{GroupId, NodeId};
use quorate::lease::Response;
use quorate_host::group::cluster::directory::{self, Command, DIRECTORY};
use quorate_host::wire::diagnostics::{FIGURES, named_in, request_under};
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_host::wire::protocol::{Ask, Member, Reply, ReplyBody, Request};

impl World {
    /// What the leader of the directory replies to a new session and to this command.
    pub fn submit_to_directory(
        &mut self,
        command: Command,
    ) -> [ReplyBody<directory::Response, ()>; 2] {
        let end = self.client(self.leader());
        end.put(&open_and(DIRECTORY, self.millis(), command).concat());
        self.pass(1_000);
        [(); 2].map(|()| end.take::<Reply<_, _>>(Frame::Reply, DIRECTORY).body)
    }

    /// Lets the leader of the directory do this.
    #[track_caller]
    pub fn direct(&mut self, command: Command) {
        let both = self.submit_to_directory(command);
        assert!(
            both.iter().any(|it| matches!(it, ReplyBody::Done(directory::Response::Done { .. }))),
            "{both:?}"
        );
    }

    /// Lets the operator of either kind of cluster create the groups with these numbers.
    #[track_caller]
    pub fn create(&mut self, first: u64, last: u64) {
        let count = last - first + 1;
        let [first, last] = [first, last].map(GroupId::new);
        if self.plan.kind == Kind::HybridCluster {
            assert_eq!(self.operate(1, |it| it.create(first, last)), Ok(count as u32));
        } else {
            self.direct(Command::Create { first, last });
        }
    }

    /// A node that is down gets an empty disk, is replaced, and has time to catch up.
    #[track_caller]
    pub fn replace_lost(&mut self, id: u8, disk: u8) {
        self.start_on(id, Computer::new(disk));
        self.serve(3_000);
        self.direct(Command::Replace(NodeId::new(id.into())));
        self.serve(5_000);
    }

    /// What the leader of a group answers to a new client that wants the lease with this number. `None` if no node leads.
    pub fn acquire_in(&mut self, group: u64, number: u64) -> Option<Response> {
        let group = GroupId::new(group);
        self.live().into_iter().find_map(|id| {
            let end = self.client(id);
            end.put(&open_and(group, self.millis(), acquire(number)).concat());
            self.pass(50);
            std::iter::from_fn(|| end.frame()).find_map(|it| {
                match frame::value_of::<Reply<Response, ()>>(&it, Frame::Reply, group).unwrap().body
                {
                    ReplyBody::Done(response) => Some(response),
                    _ => None,
                }
            })
        })
    }

    /// What a node answers to one of the questions that have a number of their own.
    pub fn ask_node(&mut self, id: u8, number: u64) -> Option<String> {
        let end = self.client(id);
        end.put(&request_under(number, DIRECTORY).unwrap());
        self.pass(2);
        named_in(end.take::<Reply<(), ()>>(Frame::Reply, DIRECTORY).body)
    }

    /// What a node answers to a request about a group. `None` if it does not at once.
    pub fn admin(&mut self, id: u8, group: u64, ask: Ask<(), ()>) -> Option<ReplyBody<(), ()>> {
        let end = self.client(id);
        let group = GroupId::new(group);
        end.send(Frame::Request, group, &Request { number: 1, ask });
        self.pass(2);
        Some(frame::value_of::<Reply<(), ()>>(&end.frame()?, Frame::Reply, group).unwrap().body)
    }

    /// The members of a group, as a node knows them that leads it.
    pub fn members_in(&mut self, group: u64) -> Option<Vec<Member>> {
        self.live().into_iter().find_map(|id| match self.admin(id, group, Ask::Members)? {
            ReplyBody::Members(all)
                if all.iter().any(|it| it.node == u64::from(id) && it.role == "leader") =>
            {
                Some(all)
            }
            _ => None,
        })
    }

    /// Tells the leader of the directory that a node must leave.
    pub fn dismiss(&mut self, id: u8) -> Option<ReplyBody<(), ()>> {
        self.admin(self.leader(), 0, Ask::Leave { node: NodeId::new(id.into()) })
    }

    /// One of the figures of a node.
    pub fn figure_of(&mut self, id: u8, name: &str) -> u64 {
        figure_named(&self.ask_node(id, FIGURES).unwrap(), name).unwrap()
    }

    /// How many groups a node leads, without the directory.
    pub fn leads(&mut self, id: u8) -> u64 {
        self.figure_of(id, "groups_led") - u64::from(self.leader() == id)
    }
}
