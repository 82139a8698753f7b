//! The signed requests of one client to all groups of a cluster whose nodes may lie, without sockets.
//!
//! The client believes the members of the directory only by [proofs](KnownMembers), and the members of each other group only by what
//! `f + 1` members of the directory have signed. A runtime keeps one connection to each [`Endpoint`], sends the frames of
//! [`take_frames`](Client::take_frames), and passes on what arrives.

mod directory;
mod lane;
pub mod operator;
pub(crate) mod plan;

use super::members::KnownMembers;
use super::session::Failure;
use crate::config::hybrid_cluster::{CLERK, Config, may_connect};
use crate::group::council::Permit;
use crate::group::hybrid::Rules;
use crate::group::hybrid_cluster::directory::{DIRECTORY, Directory};
use crate::group::hybrid_cluster::wire::{FromNode, Standing, ToNode};
use crate::service::Service;
use crate::signing::{Hello, Keys, MOST_COMMAND, PublicKey, Roots, Speaker};
use crate::sorted::{SortedMap, SortedSet};
use crate::tls::Identity;
use crate::wire::frame;
use directory::{Reading, Round};
use lane::{Lane, Waiting};
use quorate::client::broadcast::{Answer, Kind};
use quorate::codec::Codec;
use quorate::group::OPERATOR;
use quorate::id::{ClientId, GroupId};
use quorate::rng::Rng;
use quorate::time::{Instant, Now, Span};
use std::marker::PhantomData;
use std::sync::Arc;

/// How many requests for one group may wait. A client has one batch under way in each group.
const QUEUED: usize = 1_024;

/// The signed port of a node.
#[doc(hidden)]
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Endpoint {
    /// As `HOST:PORT`.
    pub address: String,
    key: PublicKey,
}

/// Names a request of a [`Client`].
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Ticket(u64);

/// What `f + 1` members have answered.
#[doc(hidden)]
pub type Outcome = Result<Answer<Vec<u8>>, Failure>;

/// Moves the bytes of a client for a caller that waits.
#[doc(hidden)]
pub trait Transport<S> {
    /// The time.
    fn now(&self) -> Now;
    /// Sends the client's frames. Waits until something arrives, but not beyond this time, and passes it on.
    fn exchange(&mut self, client: &mut Client<S>, until: Instant);
}

/// A client of all groups, whose states are an `S`.
#[doc(hidden)]
pub struct Client<S> {
    config: Config,
    identity: Option<Identity>,
    keys: Arc<Keys>,
    roots: Arc<Roots>,
    id: ClientId,
    rng: Rng,
    nodes: KnownMembers,
    /// The question to one node about the members of the directory, and when the next round of them may begin.
    round: Option<Round>,
    round_at: Instant,
    directory: Option<Directory>,
    reading: Reading,
    lanes: SortedMap<(GroupId, ClientId), Lane>,
    /// Those that have a request.
    busy: SortedSet<(GroupId, ClientId)>,
    /// Those whose request is signed when the frames are taken.
    unsigned: SortedSet<(GroupId, ClientId)>,
    /// Those that [gather](Lane::gathers), and the time of the last command.
    gathering: Option<(Vec<(GroupId, ClientId)>, Now)>,
    tickets: u64,
    frames: SortedMap<Endpoint, Vec<u8>>,
    ended: SortedMap<Ticket, Outcome>,
    /// What nodes have said to [`ask_standing`](Self::ask_standing), and to the last question of the operator.
    standings: SortedMap<(GroupId, PublicKey), Option<Standing>>,
    question: Option<(PublicKey, u64, Option<Option<String>>)>,
    state: PhantomData<fn() -> S>,
}

impl<S> std::fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Client({})", self.id)
    }
}

impl<S: Service<Command: Codec>> Client<S> {
    /// The client of the file that has this key. `seed` must differ for each start.
    ///
    /// # Errors
    /// [`Failure::Refused`] if no client has the key.
    pub fn new(
        config: &Config,
        identity: Option<Identity>,
        keys: Keys,
        seed: u64,
    ) -> Result<Self, Failure> {
        let key = keys.public();
        let has_key = |it: &&crate::config::council::Client| {
            may_connect(ClientId::new(it.id)) && it.key.parse().ok() == Some(key)
        };
        let id = config
            .directory
            .council
            .clients
            .iter()
            .find(has_key)
            .ok_or_else(|| super::group::unlisted(&key))?
            .id;
        let (lanes, busy, frames, ended, standings) = Default::default();
        Ok(Self {
            config: config.clone(),
            identity,
            keys: Arc::new(keys),
            roots: Arc::default(),
            id: ClientId::new(id),
            rng: Rng::new(seed),
            nodes: KnownMembers::new(config.directory.clone()),
            round: None,
            round_at: Instant::ORIGIN,
            directory: None,
            reading: Reading::default(),
            lanes,
            busy,
            unsigned: SortedSet::new(),
            gathering: None,
            tickets: 0,
            frames,
            ended,
            standings,
            question: None,
            state: PhantomData,
        })
    }

    /// The same for the operator, even if a client has its key too.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the key is not the operator's.
    pub fn of_operator(
        config: &Config,
        identity: Option<Identity>,
        keys: Keys,
        seed: u64,
    ) -> Result<Self, Failure> {
        if !super::members::MemberChange::is_operator(&config.directory, &keys.public()) {
            let key = keys.public();
            return Err(Failure::Refused(format!(
                "only the operator changes this cluster, and the file's `operator` is not {key}; give that key"
            )));
        }
        Self::new(config, identity, keys, seed).map(|it| Self { id: OPERATOR, ..it })
    }

    /// Its ID.
    #[must_use]
    pub const fn id(&self) -> ClientId {
        self.id
    }

    /// Signs the hello with which this client connects to a node.
    pub fn greeter(&self, to: &Endpoint) -> impl Fn(u64) -> Hello + Send + Sync + use<S> {
        let (keys, who, to) = (Arc::clone(&self.keys), Speaker::Client(self.id), to.key);
        move |nonce| Hello::sign_for_node(&keys, who, &to, nonce)
    }

    /// Checks that the role in the client's certificate allows commands in a group. The nodes do not answer them otherwise.
    ///
    /// # Errors
    /// Which role is needed, in one line.
    pub fn may_command(&self, group: GroupId) -> Result<(), String> {
        Permit::check_in_cluster(self.identity.as_ref(), group, self.id)
    }

    /// Begins a request with the bytes of an [`Asked`](crate::group::council::Asked), which ends `within` this time.
    pub fn ask(
        &mut self,
        now: Now,
        group: GroupId,
        (kind, asked): (Kind, Vec<u8>),
        within: Span,
    ) -> Ticket {
        self.ask_as(now, (group, self.id), (kind, asked), within)
    }

    fn ask_as(
        &mut self,
        now: Now,
        key: (GroupId, ClientId),
        (kind, asked): (Kind, Vec<u8>),
        within: Span,
    ) -> Ticket {
        self.tickets += 1;
        let (ticket, forbidden) =
            (Ticket(self.tickets), self.may_command(key.0).err().filter(|_| kind == Kind::Command));
        let lane = self.lanes.entry(key).or_default();
        let refusal = match forbidden {
            _ if asked.len() > MOST_COMMAND => Some(super::NoAnswer::TooLong.to_string()),
            _ if lane.queue.len() >= QUEUED => {
                Some(format!("{QUEUED} requests for group {} wait already; try again later", key.0))
            }
            forbidden => forbidden,
        };
        match refusal {
            Some(why) => drop(self.ended.insert(ticket, Err(Failure::Refused(why)))),
            None => {
                if kind == Kind::Command && key.0 != DIRECTORY && !lane.is_busy() {
                    let mut keys = self.gathering.take().map(|it| it.0).unwrap_or_default();
                    keys.push(key);
                    (lane.gathers, self.gathering) = (true, Some((keys, now)));
                }
                lane.queue.push_back(Waiting { ticket, kind, asked, since: now.mono, within });
                self.busy.insert(key);
                self.go_on(now, key);
                self.follow_directory(now);
            }
        }
        ticket
    }

    /// Takes a frame of a node.
    pub fn hear(&mut self, now: Now, from: &Endpoint, (group, what): (GroupId, FromNode)) {
        match what {
            FromNode::Reply(reply) => {
                let key = (group, reply.client);
                match self.lanes.get_mut(&key) {
                    Some(lane) if group == DIRECTORY => {
                        lane.hear::<Rules<Directory>>(now, from, *reply)
                    }
                    Some(lane) => lane.hear::<Rules<S>>(now, from, *reply),
                    None => return,
                }
                self.go_on(now, key);
            }
            FromNode::Answer(number, answer) => match &mut self.question {
                Some((key, asked, heard @ None)) if (*key, *asked) == (from.key, number) => {
                    *heard = Some(answer)
                }
                _ => self.hear_of_nodes(now, from, number, answer),
            },
            FromNode::Standing(standing) => {
                self.standings.entry((group, from.key)).and_modify(|it| *it = Some(standing));
                if let Some(lane) =
                    self.lanes.get_mut(&(group, self.id)).filter(|_| group != DIRECTORY)
                {
                    lane.said.insert(from.key, standing.generation);
                    self.reading.is_wanted |=
                        self.directory.as_ref().is_some_and(|it| it.version < standing.version)
                            && lane.is_busy();
                    self.go_on(now, (group, self.id));
                }
            }
        }
        self.follow_directory(now);
    }

    fn begin_gathered(&mut self) {
        let Some((keys, now)) = self.gathering.take() else { return };
        for key in keys {
            self.lanes.get_mut(&key).into_iter().for_each(|it| it.gathers = false);
            self.go_on(now, key);
        }
    }

    /// Handles the passing of time.
    pub fn tick(&mut self, now: Now) {
        self.begin_gathered();
        let is_due = |key: &&(GroupId, ClientId)| {
            self.lanes.get(key).and_then(Lane::deadline).is_some_and(|at| at <= now.mono)
        };
        for key in Vec::from_iter(self.busy.iter().filter(is_due).copied()) {
            let Some(lane) = self.lanes.get_mut(&key) else { continue };
            // Its members may have changed.
            self.reading.is_wanted |=
                lane.tick(now, self.config.directory.council.timeout) && key.0 != DIRECTORY;
            self.go_on(now, key);
        }
        self.follow_directory(now);
    }

    /// When to call [`tick`](Self::tick).
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.busy
            .iter()
            .filter_map(|it| self.lanes.get(it)?.deadline())
            .chain(self.deadline_of_directory())
            .chain(self.gathering.as_ref().map(|it| it.1.mono))
            .min()
    }

    /// The frames to send to each node. They may be lost. The new requests in them share a signature.
    pub fn take_frames(&mut self) -> SortedMap<Endpoint, Vec<u8>> {
        self.begin_gathered();
        let unsigned = std::mem::take(&mut self.unsigned).into_iter();
        let mut lanes = Vec::from_iter(unsigned.filter_map(|it| self.lanes.remove_entry(&it)));
        Lane::sign_all(&mut lanes);
        for (key, mut lane) in lanes {
            lane.sends.drain(..).for_each(|(to, what)| self.send(to, key.0, &what));
            self.lanes.insert(key, lane);
        }
        std::mem::take(&mut self.frames)
    }

    /// The requests that have ended.
    pub fn take_ended(&mut self) -> SortedMap<Ticket, Outcome> {
        std::mem::take(&mut self.ended)
    }

    /// Waits until a request has ended.
    ///
    /// # Errors
    /// The request's [`Failure`].
    pub fn finish(&mut self, transport: &mut impl Transport<S>, ticket: Ticket) -> Outcome {
        loop {
            if let Some(outcome) = self.ended.remove(&ticket) {
                return outcome;
            }
            self.wait(transport, transport.now().mono.after(Span::secs(1)));
        }
    }

    /// Waits until something arrives or is due, but not beyond this time.
    pub fn wait(&mut self, transport: &mut impl Transport<S>, until: Instant) {
        transport.exchange(self, self.deadline().map_or(until, |at| at.min(until)));
        self.tick(transport.now());
    }

    /// The address that the directory lists for a node, if the file has another. Either may be old, or work only on some machines.
    fn other_address(&self, of: &Endpoint) -> Option<Endpoint> {
        let address =
            &self.directory.as_ref()?.nodes.values().find(|it| it.key == of.key)?.addresses[1];
        (*address != of.address).then(|| Endpoint { address: address.clone(), key: of.key })
    }

    fn send(&mut self, to: Endpoint, group: GroupId, what: &ToNode) {
        self.other_address(&to).into_iter().for_each(|it| self.send_only(it, group, what));
        self.send_only(to, group, what);
    }

    fn send_only(&mut self, to: Endpoint, group: GroupId, what: &ToNode) {
        // A request that is too long was refused before.
        let _ = frame::encode(frame::Kind::Request, DIRECTORY, &(group, what))
            .map(|it| self.frames.entry(to).or_default().extend(it));
    }

    /// Lets a lane follow its members, begin its next request, and output what it has.
    fn go_on(&mut self, now: Now, key: (GroupId, ClientId)) {
        let Some(mut lane) = self.lanes.remove(&key) else { return };
        let council = match key.0 {
            DIRECTORY => Ok(Some((self.nodes.generation(), self.nodes.config().council.clone()))
                .filter(|it| lane.differs(&it.1))),
            group => self.council_of(group, &lane),
        };
        match council {
            Ok(Some(council)) => {
                lane.follow::<S>(now, council, (&self.keys, &self.roots, key.1), self.rng.draw())
            }
            Ok(None) => {}
            Err((why, until)) => lane.refuse(&why, until),
        }
        lane.advance(now);
        self.unsigned.extend(lane.has_unsigned().then_some(key));
        lane.sends.drain(..).for_each(|(to, what)| self.send(to, key.0, &what));
        self.ended.extend(lane.ended.drain(..));
        if !lane.is_busy() {
            self.busy.remove(&key);
        }
        self.lanes.insert(key, lane);
    }

    /// The number under which this client reads and changes the directory.
    fn in_directory(&self) -> (GroupId, ClientId) {
        (DIRECTORY, if self.id == OPERATOR { CLERK } else { self.id })
    }
}
