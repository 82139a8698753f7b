//! How a member starts.

use super::disk::Disk;
use super::driver::{Driver, Message};
use super::errands::Errands;
use super::followers::Followers;
use super::proposals::Proposals;
use super::{Handle, SendMode, SendState};
use crate::calls::Callee;
use crate::host::{Clock, Host, Options, is_hybrid, patience, random};
use crate::{Error, Event, Runtime, Storage, Transport};
use quorate::group::Mergeable;
use quorate::id::NodeId;
use quorate::member::{Config, Hybrid, Keys, Member, Merging, Raft, Start};
use std::fmt;
use std::sync::Arc;

/// Starts a member. The call says what its storage must hold, so no script founds a second group by accident:
///
/// | call | the storage | when |
/// |---|---|---|
/// | [`found`](Self::found) | is empty | once in the life of the group, at each founder |
/// | [`join`](Self::join) | is empty | at the first start of any later node |
/// | [`open`](Self::open) | has the member's files | at every other start |
/// | [`restore`](Self::restore) | is empty | at each founder of a new group that begins with a backup |
///
/// Each reads the files on the calling thread, and returns without waiting for other members.
///
/// ```no_run
/// use quorate_member::quorate::{id::{GroupId, NodeId}, lease::Table, member::{Config, Node}};
/// use quorate_member::{Builder, Files, Tcp};
///
/// let nodes = [1, 2, 3].map(NodeId::new);
/// let config = Config::new(GroupId::new(7), nodes.map(Node::new)).for_streams();
/// let tcp = Tcp::new(nodes.map(|id| (id, format!("db-{id}.internal:7000"))));
/// let state = Table::new(Default::default(), Default::default());
/// let member = Builder::raft(&config, nodes[0], state).open(Files::open("data")?, tcp)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[must_use]
pub struct Builder<M: SendMode> {
    config: Config,
    node: NodeId,
    start: Start<M::State, M::Keys>,
    options: Options,
}

#[derive(Clone, Copy, PartialEq)]
enum Beginning {
    Found,
    Join,
    Open,
}

fn start_of<S>(config: &Config, node: NodeId, state: S) -> Start<S> {
    let config = config.clone().with_explicit_founding().with_applied_commands();
    Start::new(&config, node, state, random())
}

impl<S: SendState> Builder<Raft<S>> {
    /// A member with [`Raft`] alone. `state` is the state before the first command, the same at all members and at each start.
    pub fn raft(config: &Config, node: NodeId, state: S) -> Self {
        let start = start_of(config, node, state);
        Self { config: config.clone(), node, start, options: Options::default() }
    }
}

impl<S: SendState, K: Keys> Builder<Hybrid<S, K>>
where
    Hybrid<S, K>: SendMode<State = S, Keys = K>,
{
    /// A [`Hybrid`] member with this private key.
    pub fn hybrid(config: &Config, node: NodeId, state: S, keys: K) -> Self {
        let start = start_of(config, node, state).with_keys(keys);
        Self { config: config.clone(), node, start, options: Options::default() }
    }
}

impl<M: SendMode> Builder<M> {
    /// The same member, which also takes changes without a quorum, and [merges](Merging) them later.
    pub fn merging(self) -> Builder<Merging<M>>
    where
        M::State: Mergeable,
        Merging<M>: SendMode<State = M::State, Keys = M::Keys>,
    {
        Builder { config: self.config, node: self.node, start: self.start, options: self.options }
    }

    /// Runs the member on this runtime, and not on threads of its own.
    pub fn on(mut self, runtime: Runtime) -> Self {
        self.options.runtime = runtime;
        self
    }

    /// Gives this function each event. The loop and the connections call it, so it must not block.
    pub fn with_events(mut self, listener: impl Fn(&Event<'_>) + Send + Sync + 'static) -> Self {
        self.options.listener = Some(Box::new(listener));
        self
    }

    /// Lets a hybrid member use a transport that does not [authenticate](Transport::authenticates). Unless something else keeps each node
    /// from claiming to be another one, the group then tolerates no Byzantine member.
    pub const fn trusting_the_network(mut self) -> Self {
        self.options.trusts_network = true;
        self
    }

    /// Founds the group. It begins once all founders have made this call. Let an operator ask for it, and put it into no start script:
    /// founders that have all lost their files would found a second group.
    ///
    /// # Errors
    /// [`Error::NotEmpty`], [`Error::NoFounder`], and as [`open`](Self::open).
    pub fn found(
        self,
        storage: impl Storage,
        transport: impl Transport,
    ) -> Result<Handle<M>, Error> {
        self.begin(Beginning::Found, Box::new(storage), Box::new(transport))
    }

    /// Joins the group that the [contacts](Config::with_contacts) run. With Raft alone they admit the node. A hybrid group admits it when its
    /// [operator](crate::ClientBuilder::as_operator) adds it.
    ///
    /// # Errors
    /// [`Error::NotEmpty`], [`Error::Founder`], and as [`open`](Self::open).
    pub fn join(
        self,
        storage: impl Storage,
        transport: impl Transport,
    ) -> Result<Handle<M>, Error> {
        self.begin(Beginning::Join, Box::new(storage), Box::new(transport))
    }

    /// Goes on from the member's files.
    ///
    /// # Errors
    /// [`Error::Empty`], [`Error::Unauthenticated`], [`Error::Start`], or that of the storage or the transport.
    pub fn open(
        self,
        storage: impl Storage,
        transport: impl Transport,
    ) -> Result<Handle<M>, Error> {
        self.begin(Beginning::Open, Box::new(storage), Box::new(transport))
    }

    /// Founds a new group with the state in a backup. [`Start::from_backup`] has the steps, and says what `former` and `floor` are.
    ///
    /// # Errors
    /// As [`found`](Self::found).
    pub fn restore(
        mut self,
        backup: Vec<u8>,
        former: &Config,
        floor: u64,
        storage: impl Storage,
        transport: impl Transport,
    ) -> Result<Handle<M>, Error> {
        self.start = self.start.from_backup(backup, former, floor);
        self.found(storage, transport)
    }

    /// Makes a backup from the files of a member that does not run, after the loss of the quorum. See [`Member::into_backup`].
    ///
    /// # Errors
    /// [`Error::Backup`], and as [`open`](Self::open).
    pub fn salvage(self, mut storage: impl Storage) -> Result<Vec<u8>, Error> {
        let member = recover::<M>(self.start, Clock::new(), &mut storage, Beginning::Open)?;
        let mut backup = Vec::new();
        member.into_backup(&mut backup).map_err(Error::Backup)?;
        Ok(backup)
    }

    fn begin(
        self,
        beginning: Beginning,
        mut storage: Box<dyn Storage>,
        transport: Box<dyn Transport>,
    ) -> Result<Handle<M>, Error> {
        let Self { config, node, start, options } = self;
        let is_founder = config.founders().iter().any(|it| it.id() == node);
        match beginning {
            Beginning::Found if !is_founder => return Err(Error::NoFounder(node)),
            Beginning::Join if is_founder => return Err(Error::Founder(node)),
            _ => options.check(&config, &*transport)?,
        }
        let clock = Clock::new();
        let member = recover(start, clock, &mut *storage, beginning)?;
        let host = Host::start(Some(node), clock, options, transport)?;
        let callee = Callee::new();
        let calls = Arc::clone(&callee.calls);
        let disk = Disk::start(storage, move |it| calls.push(Message::Synced(it)))?;
        let handle =
            Handle::new(callee.caller(), Arc::clone(&host.inbox.observer), is_hybrid(&config));
        let runtime = host.inbox.runtime.clone();
        let driver = Driver {
            member,
            host,
            disk,
            proposals: Proposals::new(),
            errands: Errands::new(),
            followers: Followers::new(),
            patience: patience(&config),
            must_found: beginning == Beginning::Found,
            failure: None,
            callee,
        };
        runtime.spawn("quorate-member", driver.run()).map_err(Error::thread)?;
        Ok(handle)
    }
}

fn recover<M: SendMode>(
    start: Start<M::State, M::Keys>,
    clock: Clock,
    storage: &mut dyn Storage,
    beginning: Beginning,
) -> Result<Member<M>, Error> {
    let first = storage.read(0).map_err(Error::storage)?;
    let second = storage.read(1).map_err(Error::storage)?;
    let is_empty = first.is_empty() && second.is_empty();
    match beginning {
        Beginning::Open if is_empty => Err(Error::Empty),
        Beginning::Found | Beginning::Join if !is_empty => Err(Error::NotEmpty),
        _ => Ok(Member::recover(clock.now(), start, [&first, &second])?),
    }
}

impl<M: SendMode> fmt::Debug for Builder<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder").field("node", &self.node).finish_non_exhaustive()
    }
}
