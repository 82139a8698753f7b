//! Administrative requests to a group: the status of a node, the list of members, joining and leaving.

use super::Failure;
use super::event_loop::EventLoop;
use quorate::id::{GroupId, NodeId, Slot};
use quorate_host::__private::client::{self, Steps};
use quorate_host::client::admin::{self, AdminRequest, left_in, members_in};
use quorate_host::client::backup::{Download, copy_export};
use quorate_host::client::join::{Joining, NotJoined};
use quorate_host::client::session::{request, status_in};
use quorate_host::config::ServerConfig;
use quorate_host::start::certified::Refusal;
use quorate_host::storage::backup::Backup;
use quorate_host::tls::Identity;
use quorate_host::wire::introduction::Description;
use quorate_host::wire::protocol::{Ask, Member, ReplyBody, Status};
use quorate_host::wire::{diagnostics, frame};
use std::time::Duration;

/// Asks the nodes of a group about themselves, and about the group.
#[derive(Clone, Debug, Default)]
pub struct Asker {
    identity: Option<Identity>,
    longest: Duration,
}

impl Asker {
    /// Reaches the nodes over TLS, and shows them this identity. Without one, the connections are plain.
    #[must_use]
    pub const fn new(identity: Option<Identity>) -> Self {
        Self { identity, longest: Duration::ZERO }
    }

    /// Lets the timeout of a question count for each of its steps, and gives all of them together this time, if it is longer.
    #[must_use]
    pub const fn patient(mut self, longest: Duration) -> Self {
        self.longest = longest;
        self
    }

    /// Gives some work a machine of its own, and waits for it.
    pub(crate) fn wait<T>(&self, work: impl AsyncFnOnce(client::Asker) -> T) -> T {
        let event_loop = EventLoop::own(self.identity.clone());
        event_loop.wait(work(self.on(&event_loop)))
    }

    fn on(&self, event_loop: &EventLoop) -> client::Asker {
        client::Asker { longest: self.longest, ..client::Asker::new(event_loop.port()) }
    }

    fn ask(
        &self,
        address: &str,
        group: GroupId,
        timeout: Duration,
        frame: Result<Vec<u8>, frame::Error>,
    ) -> Result<ReplyBody<(), ()>, Failure> {
        self.wait(async |it| it.ask(address, group, timeout, frame).await)
    }

    /// The identity.
    #[must_use]
    pub const fn identity(&self) -> Option<&Identity> {
        self.identity.as_ref()
    }

    /// Asks one node for its status. It answers whether it is the leader or not.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn status(
        &self,
        address: &str,
        group: GroupId,
        timeout: Duration,
    ) -> Result<Status, Failure> {
        status_in(self.ask(address, group, timeout, request(group, Ask::Status))?)
    }

    /// Asks one node what keeps it from working, such as a clock that is wrong. `None` if nothing does, or if the
    /// node is of a version that does not say.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn trouble(
        &self,
        address: &str,
        group: GroupId,
        timeout: Duration,
    ) -> Result<Option<String>, Failure> {
        self.ask(address, group, timeout, diagnostics::request(group)).map(diagnostics::named_in)
    }

    /// Asks one node for the epoch of its group, in one line. `None` if the group has none: it tolerates only crashes.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn epoch(
        &self,
        address: &str,
        group: GroupId,
        timeout: Duration,
    ) -> Result<Option<String>, Failure> {
        self.answer(address, group, timeout, diagnostics::EPOCH)
    }

    /// Asks one node under one of the numbers in `quorate_host::wire::diagnostics`. `None` if it has no answer.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn answer(
        &self,
        address: &str,
        group: GroupId,
        timeout: Duration,
        number: u64,
    ) -> Result<Option<String>, Failure> {
        let request = diagnostics::request_under(number, group);
        self.ask(address, group, timeout, request).map(diagnostics::named_in)
    }

    /// Whether something accepts connections at this address, whatever it answers.
    #[must_use]
    pub fn accepts(&self, address: &str, timeout: Duration) -> bool {
        self.wait(async |it| it.accepts(address, timeout).await)
    }

    /// Asks one node which group it belongs to, and about its run. `None` if it does not answer in time, or its
    /// program does not know the question.
    #[must_use]
    pub fn description(
        &self,
        address: &str,
        group: GroupId,
        timeout: Duration,
    ) -> Option<Description> {
        self.wait(async |it| it.inquire(address, group, it.steps(timeout).ok()?).await)
    }

    /// Asks for the list of members, as the first node that answers knows it.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn members(
        &self,
        nodes: &[String],
        group: GroupId,
        timeout: Duration,
    ) -> Result<Vec<Member>, Failure> {
        members_in(self.run(admin::members(nodes, timeout), group)?)
    }

    /// Fetches a backup: the state of the group, with everything that was acknowledged before the request. Asks one node after
    /// the other.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn backup(
        &self,
        nodes: &[String],
        group: GroupId,
        timeout: Duration,
    ) -> Result<Backup, Failure> {
        self.fetch((nodes, group), timeout, Download::default, &|_| Ok(()))
    }

    /// As [`backup`](Self::backup), with [`Download::unsigned`].
    ///
    /// # Errors
    /// [`Failure`].
    #[doc(hidden)]
    pub fn unsigned_state(
        &self,
        nodes: &[String],
        group: GroupId,
        timeout: Duration,
    ) -> Result<Backup, Failure> {
        self.fetch((nodes, group), timeout, Download::unsigned, &|_| Ok(()))
    }

    /// Copies the backup of a [`Database`](crate::Database) from one node, which need not lead. It has everything that was acknowledged
    /// before the call. Each of its parts may take `timeout`. Returns the number of bytes.
    /// [`restore_database`](quorate_host::storage::backup::restore_database) begins a new group with it.
    ///
    /// # Errors
    /// [`Failure`]. `to` has no whole backup then.
    pub fn export(
        &self,
        address: &str,
        group: GroupId,
        timeout: Duration,
        to: &mut dyn std::io::Write,
    ) -> Result<u64, Failure> {
        let event_loop = EventLoop::own(self.identity.clone());
        let asker = self.on(&event_loop);
        let steps = Steps::all_in(asker.now(), timeout);
        let copied = event_loop.wait(asker.connect(address, group, steps)).and_then(|connection| {
            copy_export(group, |it| event_loop.wait(connection.ask(Ok(it.to_vec()), timeout)), to)
        });
        copied.map_err(|it| match it.is_lasting {
            true => Failure::Refused(format!("{address} {}", it.text)),
            false => {
                Failure::NoAnswer { within: timeout, nodes: vec![(address.to_owned(), it.text)] }
            }
        })
    }

    /// Fetches the backup of a group whose members may lie, with a state of the epoch that [`certify`](crate::council::client::Client::certify) has
    /// returned, or of a later one. Asks one node after the other, until `check` accepts its answer: use a
    /// [`Trust`](quorate_host::start::certified::Trust) for that. Each node has an equal share of the timeout.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn certified_backup(
        &self,
        (nodes, group): (&[String], GroupId),
        epoch: u32,
        timeout: Duration,
        check: impl Fn(&Backup) -> Result<(), Refusal>,
    ) -> Result<Backup, Failure> {
        self.fetch((nodes, group), timeout, Download::certified, &|it| match check(it) {
            Ok(()) if it.last.term.epoch() < epoch => Err("has only an older state".to_owned()),
            checked => checked.map_err(|why| format!("has answered, but {why}")),
        })
    }

    fn fetch(
        &self,
        (nodes, group): (&[String], GroupId),
        timeout: Duration,
        begin: fn() -> Download,
        check: &dyn Fn(&Backup) -> Result<(), String>,
    ) -> Result<Backup, Failure> {
        self.wait(async |it| it.fetch(nodes, group, timeout, begin, check).await)
    }

    /// Tells the group to remove a node, and waits until the node has left.
    ///
    /// # Errors
    /// [`Failure`]. [`Failure::Unknown`] if the group took the request, but the node has not left in time.
    pub fn leave(
        &self,
        nodes: &[String],
        group: GroupId,
        timeout: Duration,
        node: NodeId,
    ) -> Result<(), Failure> {
        left_in(&self.run(admin::leave(nodes, node, timeout), group)?)
    }

    /// Hands leadership to a voter, and waits until it takes commands.
    ///
    /// # Errors
    /// [`Failure`]. [`Failure::Refused`] says why the node cannot lead.
    pub fn transfer(
        &self,
        nodes: &[String],
        group: GroupId,
        timeout: Duration,
        node: NodeId,
    ) -> Result<(), Failure> {
        let members = self.members(nodes, group, timeout)?;
        left_in(&self.run(admin::transfer(nodes, &members, node, timeout)?, group)?)
    }

    /// Founds a group or a cluster whose founders [wait for that](quorate_host::config::NodeSetup::explicit_founding). `config` is that of any
    /// founder. Call this when an operator asks for it, and never at each start. It returns once all founders have begun.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the group exists. [`Failure::NoAnswer`] if a founder is silent; a later call completes this one.
    pub fn found(&self, config: &ServerConfig, timeout: Duration) -> Result<(), Failure> {
        self.wait(async |it| it.found(config, timeout).await)
    }

    /// Joins a group: gets a slot for a node that has none yet. Then the node can be started.
    ///
    /// # Errors
    /// `NotJoined`.
    pub fn join(
        &self,
        joining: Joining,
        nodes: &[String],
        timeout: Duration,
    ) -> Result<Slot, NotJoined> {
        let answer = self.run(joining.request(nodes, timeout), joining.group())?;
        joining.settle(answer)
    }

    pub(super) fn run(
        &self,
        request: AdminRequest,
        group: GroupId,
    ) -> Result<ReplyBody<(), ()>, Failure> {
        self.wait(async |it| it.run(request, group).await)
    }
}

/// [`Asker::status`], without TLS.
///
/// # Errors
/// The same.
pub fn status(address: &str, group: GroupId, timeout: Duration) -> Result<Status, Failure> {
    Asker::default().status(address, group, timeout)
}

/// [`Asker::trouble`], without TLS.
///
/// # Errors
/// The same.
pub fn trouble(
    address: &str,
    group: GroupId,
    timeout: Duration,
) -> Result<Option<String>, Failure> {
    Asker::default().trouble(address, group, timeout)
}

/// [`Asker::epoch`], without TLS.
///
/// # Errors
/// The same.
pub fn epoch(address: &str, group: GroupId, timeout: Duration) -> Result<Option<String>, Failure> {
    Asker::default().epoch(address, group, timeout)
}

/// [`Asker::answer`], without TLS.
///
/// # Errors
/// The same.
pub fn answer(
    address: &str,
    group: GroupId,
    timeout: Duration,
    number: u64,
) -> Result<Option<String>, Failure> {
    Asker::default().answer(address, group, timeout, number)
}

/// [`Asker::description`], without TLS.
#[must_use]
pub fn description(address: &str, group: GroupId, timeout: Duration) -> Option<Description> {
    Asker::default().description(address, group, timeout)
}

/// [`Asker::members`], without TLS.
///
/// # Errors
/// The same.
pub fn members(
    nodes: &[String],
    group: GroupId,
    timeout: Duration,
) -> Result<Vec<Member>, Failure> {
    Asker::default().members(nodes, group, timeout)
}

/// [`Asker::backup`], without TLS.
///
/// # Errors
/// The same.
pub fn backup(nodes: &[String], group: GroupId, timeout: Duration) -> Result<Backup, Failure> {
    Asker::default().backup(nodes, group, timeout)
}

/// [`Asker::leave`], without TLS.
///
/// # Errors
/// The same.
pub fn leave(
    nodes: &[String],
    group: GroupId,
    timeout: Duration,
    node: NodeId,
) -> Result<(), Failure> {
    Asker::default().leave(nodes, group, timeout, node)
}

/// [`Asker::join`], without TLS.
///
/// # Errors
/// The same.
pub fn join(joining: Joining, nodes: &[String], timeout: Duration) -> Result<Slot, NotJoined> {
    Asker::default().join(joining, nodes, timeout)
}

/// For `__private`.
pub(crate) mod raw {
    use super::{Asker, Backup, Download, Duration, Failure, GroupId, ReplyBody, Steps};

    /// Fetches the signed log of a hybrid replica. Nothing in it is checked.
    #[must_use]
    pub fn signed_log(
        asker: &Asker,
        address: &str,
        group: GroupId,
        within: Duration,
    ) -> Option<Backup> {
        asker.wait(async |it| {
            let steps = Steps::all_in(it.now(), within);
            it.download(Download::signed_log(), address, group, steps).await.ok()
        })
    }

    /// Sends the frame of a request to one node.
    ///
    /// # Errors
    /// The node does not answer.
    pub fn exchange(
        asker: &Asker,
        address: &str,
        group: GroupId,
        timeout: Duration,
        frame: Vec<u8>,
    ) -> Result<ReplyBody<(), ()>, Failure> {
        asker.ask(address, group, timeout, Ok(frame))
    }
}
