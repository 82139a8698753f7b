//! What the operator and the clients of a cluster do.

use super::peers::{acquire, open_and};
use super::{Computer, Of, World};
use quorate::id::{GroupId, NodeId};
use quorate::lease::Response;
use quorate_host::group::cluster::HAS_MOVED;
use quorate_host::group::cluster::directory::{self, Command, DIRECTORY};
use quorate_host::wire::diagnostics::{FIGURES, named_in, request_under};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Member, Reply, ReplyBody, Request};

impl World {
    pub(crate) fn live(&self) -> Vec<u8> {
        self.nodes.iter().filter(|it| it.1.stopped.is_none()).map(|it| *it.0).collect()
    }

    /// Lets time pass, and starts each node again that asks for it, as `quorate serve` does.
    pub(crate) fn serve(&mut self, kind: Of, millis: u64) {
        for _ in 0..millis / 100 {
            self.pass(100);
            self.renew(kind);
        }
    }

    pub(crate) fn renew(&mut self, kind: Of) {
        let asks = |it: &super::Node| matches!(&it.stopped, Some(Err(why)) if why.0 == HAS_MOVED);
        for id in Vec::from_iter(self.nodes.iter().filter(|it| asks(it.1)).map(|it| *it.0)) {
            let log = std::mem::take(&mut self[id].log);
            self.restart(kind, id);
            self[id].log = log;
        }
    }

    /// Cuts the power of a node, and starts it again.
    pub(crate) fn restart(&mut self, kind: Of, id: u8) {
        let computer = self.crash(id);
        self.start(kind, id, computer);
    }

    /// What the leader of the directory replies to a new session and to this command.
    pub(crate) fn submit_to_directory(
        &mut self,
        command: Command,
    ) -> [ReplyBody<directory::Response, ()>; 2] {
        let end = self.client(7_000 + u16::from(self.leader()));
        end.put(&open_and(DIRECTORY, self.millis(), command).concat());
        self.pass(1_000);
        [(); 2].map(|()| end.take::<Reply<_, _>>(Kind::Reply, DIRECTORY).body)
    }

    /// Lets the leader of the directory do this.
    #[track_caller]
    pub(crate) fn direct(&mut self, command: Command) {
        let both = self.submit_to_directory(command);
        assert!(
            both.iter().any(|it| matches!(it, ReplyBody::Done(directory::Response::Done { .. }))),
            "{both:?}"
        );
    }

    #[track_caller]
    pub(crate) fn create(&mut self, first: u64, last: u64) {
        self.direct(Command::Create { first: GroupId::new(first), last: GroupId::new(last) });
    }

    /// A node that is down gets an empty disk, is replaced, and has time to catch up.
    #[track_caller]
    pub(crate) fn replace_lost(&mut self, kind: Of, id: u8, disk: u8) {
        self.start(kind, id, Computer::new(disk));
        self.serve(kind, 3_000);
        self.direct(Command::Replace(NodeId::new(id.into())));
        self.serve(kind, 5_000);
    }

    /// What the leader of a group answers to a new client that wants the lease with this number. `None` if no node leads.
    pub(crate) fn acquire_in(&mut self, group: u64, number: u64) -> Option<Response> {
        let group = GroupId::new(group);
        self.live().into_iter().find_map(|id| {
            let end = self.client(7_000 + u16::from(id));
            end.put(&open_and(group, self.millis(), acquire(number)).concat());
            self.pass(50);
            std::iter::from_fn(|| end.frame()).find_map(|it| {
                match frame::value_of::<Reply<Response, ()>>(&it, Kind::Reply, group).unwrap().body
                {
                    ReplyBody::Done(response) => Some(response),
                    _ => None,
                }
            })
        })
    }

    /// What a node answers to one of the questions that have a number of their own.
    pub(crate) fn ask_node(&mut self, id: u8, number: u64) -> Option<String> {
        let end = self.client(7_000 + u16::from(id));
        end.put(&request_under(number, DIRECTORY).unwrap());
        self.pass(2);
        named_in(end.take::<Reply<(), ()>>(Kind::Reply, DIRECTORY).body)
    }

    /// What a node answers to a request about a group. `None` if it does not at once.
    pub(crate) fn admin(
        &mut self,
        id: u8,
        group: u64,
        ask: Ask<(), ()>,
    ) -> Option<ReplyBody<(), ()>> {
        let (end, group) = (self.client(7_000 + u16::from(id)), GroupId::new(group));
        end.send(Kind::Request, group, &Request { number: 1, ask });
        self.pass(2);
        Some(frame::value_of::<Reply<(), ()>>(&end.frame()?, Kind::Reply, group).unwrap().body)
    }

    /// The members of a group, as a node knows them that leads it.
    pub(crate) fn members_in(&mut self, group: u64) -> Option<Vec<Member>> {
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
    pub(crate) fn dismiss(&mut self, id: u8) -> Option<ReplyBody<(), ()>> {
        self.admin(self.leader(), 0, Ask::Leave { node: NodeId::new(id.into()) })
    }

    /// One of the figures of a node.
    pub(crate) fn figure_of(&mut self, id: u8, name: &str) -> u64 {
        let all = self.ask_node(id, FIGURES).unwrap();
        all.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(' ')?.parse().ok()).unwrap()
    }

    /// How many groups a node leads, without the directory.
    pub(crate) fn leads(&mut self, id: u8) -> u64 {
        self.figure_of(id, "groups_led") - u64::from(self.leader() == id)
    }
}
