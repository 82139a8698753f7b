//! A client of a Byzantine group. It sends a request to all members, and accepts a result when enough members
//! reply the same.

use super::StartError;
use super::cluster::{Connections, InGroup, OneGroup};
use crate::client::event_loop::EventLoop;
use quorate::client::broadcast::{Answer, Kind};
use quorate::codec::Codec;
use quorate::id::{ClientId, GroupId};
use quorate::state_machine::{Position, StateMachine};
use quorate_host::__private::Value;
use quorate_host::__private::client::{Signers, Timeout, Unanswered, Unsigned};
use quorate_host::client::hybrid_cluster::Client as ClusterClient;
use quorate_host::client::signed::Caller;
use quorate_host::config::council::Config;
use quorate_host::config::hybrid_cluster;
use quorate_host::group::council::{Answered, Asked, Permit};
use quorate_host::group::hybrid::{Certified, Rules};
use quorate_host::service::Service;
use quorate_host::signing::{Keys, nonce};
use quorate_host::storage::council::OpenError;
use quorate_host::tls::Identity;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Why a request has no answer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Failure {
    /// Not enough members gave the same answer in time. The request may have taken effect, or may still do
    /// so.
    Unknown,
    /// The request is too large or would be misread, or the answer cannot be decoded.
    Meaningless,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown => f.write_str(
                "not enough members gave the same answer in time; the request may have taken effect",
            ),
            Self::Meaningless => write!(
                f,
                "the request is too large, or it or the answer cannot be decoded; a signed request may have {} bytes, whatever \
                 `max_command_bytes` is, and an answer 16 MiB",
                quorate_host::signing::MOST_COMMAND
            ),
        }
    }
}

impl std::error::Error for Failure {}

/// An answer, with the position in the log at which the group executed the request.
pub type PositionedAnswer<S> =
    (Position, Answered<<S as StateMachine>::Response, <S as Service>::Answer>);

/// The former name of [`PositionedAnswer`].
#[deprecated(note = "renamed to `PositionedAnswer`")]
pub type Said<S> = PositionedAnswer<S>;

/// A client, connected to all members that can be reached.
pub struct Client {
    way: Way,
    client: ClientId,
    may_command: Result<(), String>,
    /// The addresses of the members, and how the client connects.
    peers: (Vec<String>, GroupId, Option<Identity>),
}

enum Way {
    Council { signers: Signers, event_loop: EventLoop, timeout: Duration },
    Cluster(Box<dyn OneGroup>),
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client({})", self.client)
    }
}

impl Client {
    /// Connects to the group in `config`, whose own node and data folder do not matter here.
    ///
    /// `first` is the first sequence number. It should be above all that this client ID has used before, in
    /// this process or an earlier one; the time in microseconds is. If the members know a higher number, the
    /// client counts on from there. So several programs can use one key, also at the same time. A request
    /// without an answer fails after `timeout`.
    ///
    /// # Errors
    /// [`StartError`] if a key in `config` is invalid.
    pub fn new(
        config: &Config,
        keys: Keys,
        client: ClientId,
        first: u64,
        timeout: Duration,
    ) -> Result<Self, StartError> {
        Self::secured(config, None, keys, client, first, timeout)
    }

    /// Connects as [`new`](Self::new) does, over TLS if there is an identity.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn secured(
        config: &Config,
        identity: Option<&Identity>,
        keys: Keys,
        client: ClientId,
        first: u64,
        timeout: Duration,
    ) -> Result<Self, StartError> {
        let wrong = |error| StartError::Open(OpenError::Roll(error));
        let group = config.group;
        // Without randomness, two programs that use one key could send requests with one name.
        let seed = nonce().unwrap_or(first);
        let caller = Caller::new(config, Arc::new(keys), client, first, timeout.into(), seed);
        let event_loop = EventLoop::common(identity.cloned());
        let signers =
            Signers::of_council(&event_loop.port(), config, vec![caller.map_err(wrong)?], 1);
        Ok(Self {
            way: Way::Council { signers, event_loop, timeout },
            client,
            may_command: Permit::check_commands(identity, group, client),
            peers: (
                config.members.iter().map(|it| it.address.clone()).collect(),
                group,
                identity.cloned(),
            ),
        })
    }

    /// A client of one group of a cluster whose nodes may lie. Its groups have the state `S`.
    #[doc(hidden)]
    #[must_use]
    pub fn in_cluster<S: Service<Command: Codec>>(
        (config, identity): (&hybrid_cluster::Config, Option<&Identity>),
        client: ClusterClient<S>,
        group: GroupId,
        timeout: Duration,
    ) -> Self {
        let addresses =
            config.directory.council.members.iter().map(|it| it.address.clone()).collect();
        let (id, may_command, connections) =
            (client.id(), client.may_command(group), Connections::new(identity.cloned()));
        let way =
            Way::Cluster(Box::new(InGroup { client, connections, group, timeout, failure: None }));
        Self { way, client: id, may_command, peers: (addresses, GroupId::ZERO, identity.cloned()) }
    }

    /// Why the last request to a cluster has failed.
    #[doc(hidden)]
    #[must_use]
    pub fn cause(&self) -> Option<&quorate_host::client::session::Failure> {
        if let Way::Cluster(it) = &self.way { it.failure() } else { None }
    }

    /// After a request without an answer: how this client and a member disagree about TLS, if they do.
    #[must_use]
    pub fn tls_mismatch(&self) -> Option<String> {
        let (addresses, group, identity) = &self.peers;
        crate::tls_mismatch(addresses, *group, identity.as_ref())
    }

    /// After a request without an answer: a [mismatch of TLS](Self::tls_mismatch), or else the step that fails for each member
    /// that cannot be reached.
    #[must_use]
    pub fn why_silent(&self) -> Option<String> {
        let (addresses, group, identity) = &self.peers;
        crate::client::mismatch::why_silent(addresses, *group, identity.as_ref())
    }

    /// Checks that the role in the client's certificate allows commands. The members do not answer them otherwise.
    ///
    /// # Errors
    /// Which role is needed, in one line.
    pub fn may_command(&self) -> Result<(), String> {
        self.may_command.clone()
    }

    /// Sends a request, and waits for the answer.
    ///
    /// # Errors
    /// [`Failure`].
    pub fn ask<S: Service>(
        &mut self,
        asked: &Asked<S::Command, S::Query>,
    ) -> Result<PositionedAnswer<S>, Failure> {
        let (kind, value) = match asked {
            Asked::Command(it) => (Kind::Command, Value::<S>::Command(it)),
            Asked::Read(it) => (Kind::Read, Value::Query(it)),
            Asked::StaleRead(it) => (Kind::StaleRead, Value::Query(it)),
        };
        check(value)?;
        let Answer { at, answer } = self.send::<S>(kind, asked.to_bytes())?;
        Ok((at, Answered::from_bytes(&answer).ok_or(Failure::Meaningless)?))
    }

    /// Reads the state of a group with Raft and PBFT as it was when the last epoch began, in one round trip. The answer is signed by
    /// `f + 1` members. It may be old: it says how old.
    ///
    /// # Errors
    /// [`Failure`]. Members of version 0.1.0 do not answer.
    pub fn read_certified<S: Service<Command: Codec>>(
        &mut self,
        query: &S::Query,
    ) -> Result<Certified<S::Answer>, Failure> {
        self.read_from::<S>(query, 0)
    }

    /// As [`read_certified`](Self::read_certified), but the answer shows every command that has stayed and was answered before
    /// the call. The read ends the present epoch, as a critical command does.
    ///
    /// # Errors
    /// As [`read_certified`](Self::read_certified).
    pub fn read_newest<S: Service<Command: Codec>>(
        &mut self,
        query: &S::Query,
    ) -> Result<Certified<S::Answer>, Failure> {
        let (_, Answered::Read(present)) = self.ask::<Rules<S>>(&Asked::Read(()))? else {
            return Err(Failure::Meaningless);
        };
        self.read_from::<S>(query, present.number.saturating_add(1))
    }

    /// Lets the group certify a state that shows every command that has stayed and was answered before the call. Returns its epoch. The members
    /// then give it as a [backup](crate::ask::Asker::certified_backup).
    ///
    /// # Errors
    /// [`Failure`]. Members of an older version do not answer.
    pub fn certify<S: Service<Command: Codec>>(&mut self) -> Result<u32, Failure> {
        let (_, Answered::Read(present)) = self.ask::<Rules<S>>(&Asked::Read(()))? else {
            return Err(Failure::Meaningless);
        };
        let earliest = present.number.saturating_add(1);
        self.send::<Rules<S>>(Kind::StaleRead, Certified::request_for_backup(earliest))
            .map(|_| earliest)
    }

    /// Sends the next requests to another group, if this is the client of a cluster.
    #[doc(hidden)]
    pub fn turn_to(&mut self, group: GroupId) {
        if let Way::Cluster(it) = &mut self.way {
            it.turn_to(group);
        }
    }

    fn read_from<S: Service<Command: Codec>>(
        &mut self,
        query: &S::Query,
        earliest: u32,
    ) -> Result<Certified<S::Answer>, Failure> {
        check(Value::<S>::Query(query))?;
        let asked = Certified::<S::Answer>::request(query, earliest);
        let Answer { at, answer } = self.send::<Rules<S>>(Kind::StaleRead, asked)?;
        Certified::of(at, &answer).ok_or(Failure::Meaningless)
    }

    fn send<S: Service>(
        &mut self,
        kind: Kind,
        asked: Option<Vec<u8>>,
    ) -> Result<Answer<Vec<u8>>, Failure> {
        let asked = asked.ok_or(Failure::Meaningless)?;
        match &mut self.way {
            Way::Cluster(it) => it.ask(kind, asked).ok_or(Failure::Unknown),
            Way::Council { signers, event_loop, timeout } => {
                let request =
                    Unsigned { kind, asked, timeout: Timeout::FromTurn(*timeout), waits: true };
                event_loop.wait(signers.ask::<S>(request)).map_err(|why| match why {
                    Unanswered::TooLong => Failure::Meaningless,
                    _ => Failure::Unknown,
                })
            }
        }
    }
}

/// Refuses a request that the members would misread. A [`Failure`] has no text, so the log says why.
fn check<S: Service>(value: Value<'_, S>) -> Result<(), Failure> {
    value.check().map_err(|why| {
        quorate_host::logging::tell(format_args!("a request is refused, because {why}"));
        Failure::Meaningless
    })
}
