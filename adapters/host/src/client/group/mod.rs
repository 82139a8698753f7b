//! What the handle of an [`Application`] decides, on every runtime. A runtime's `Group` only waits and moves bytes.
//!
//! A [`Router`] says which way a command or a read takes. A [`Procedure`] has the steps of a request about the members.

mod contact;
pub(crate) mod directory;
mod procedure;
mod request;

pub use contact::Contact;
pub use procedure::{Next, Procedure};
pub use request::SignedRequest;

use super::guarantee::{Guarantee, Read};
use super::hybrid_cluster::Client;
use super::members::MemberChange;
use super::session::Failure;
use super::signed::Caller;
use super::{NoAnswer, identities};
use crate::clock::Clock;
use crate::config::{GroupSetup, council, hybrid};
use crate::group::council::{Monitor, Permit};
use crate::group::raft::driver::age::Freshness;
use crate::service::application::{Application, Class, Command, Hosted, Response};
use crate::signing::{Keys, PublicKey, nonce};
use crate::tls::Identity;
use crate::wire::read_lease::AMONG_LIARS;
use quorate::id::{ClientId, GroupId};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

/// The usual timeout of a request. It is long enough for several elections.
pub const WITHIN: Duration = Duration::from_secs(10);
/// That of a signed request. It is long enough for several changes of PBFT's primary, each of which may take twice as long as the one
/// before.
pub const SIGNED_WITHIN: Duration = Duration::from_secs(30);
/// How many reads of one kind a handle and its clones have under way, and how many changes that need no quorum.
pub const SESSIONS: usize = 16;

const NO_KEYS: &str = "this request must be signed, because members of the group may lie; call `signed_by` with the key of a client";
const NO_SESSION: &str = "a signed command has no session that could remember a key; put an id into the command, let `apply` ignore \
    an id that it has seen, and use `propose`";
const NO_LIARS: &str = "the group tolerates only crashes, so its members sign nothing; found it with `tolerates = \"byzantine\"`";

/// The group of a handle, its keys and its timeout.
#[derive(Clone, Debug)]
pub struct Router {
    contact: Arc<Contact>,
    /// The key of a client, and the IDs under which the handle uses it. There is at least one.
    client: Option<(Arc<Keys>, Arc<[ClientId]>)>,
    operator: Option<Arc<Keys>>,
    within: Option<Duration>,
    /// Asks the handle's own node, if that is a member of a council. It only sends a question, so a handle stays unwind safe.
    pub(super) monitor: Option<Arc<AssertUnwindSafe<Monitor>>>,
}

/// How a runtime sends a command. It passes the response of a session to [`response`].
pub enum CommandWay<A: Application> {
    /// In a session, to Raft's leader.
    Quorum(Command<A>),
    /// The same, but a node without a quorum may take it.
    Anyway(Command<A>),
    /// To the council.
    Signed(SignedRequest<A::Response>),
}

/// How a runtime sends a query.
pub enum ReadWay<A: Application> {
    /// To Raft's leader.
    Quorum(A::Query),
    /// The same, but the leader may answer by its lease.
    Lease(A::Query),
    /// The same, but a node without a quorum may answer it.
    Anyway(A::Query),
    /// To the council.
    Signed(SignedRequest<Read<A::Answer>>),
}

fn refused<T>(why: &str) -> Result<T, Failure> {
    Err(Failure::Refused(why.to_owned()))
}

/// Differs for each client, so that two programs with one key send no requests with one name.
fn seed() -> u64 {
    nonce().unwrap_or_else(|| Clock::default().now().wall.map_or(0, |it| it.as_micros()))
}

impl Router {
    /// For the handle of a node.
    #[must_use]
    pub fn new(contact: Contact) -> Self {
        Self {
            contact: Arc::new(contact),
            client: None,
            operator: None,
            within: None,
            monitor: None,
        }
    }

    /// The same, with the monitor of that node.
    #[must_use]
    pub(crate) fn watching(self, monitor: Monitor) -> Self {
        let monitor = self.contact.council.is_some().then(|| Arc::new(AssertUnwindSafe(monitor)));
        Self { monitor, ..self }
    }

    /// For a program that runs no node.
    ///
    /// # Errors
    /// [`Failure::Refused`] if no group can have this setup.
    pub fn connect(group: &GroupSetup, identity: Option<Identity>) -> Result<Self, Failure> {
        Contact::of_group(group, identity).map(Self::new).map_err(|it| Failure::Refused(it.0))
    }

    /// For another group of the same cluster.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the nodes have a single group, or for the directory.
    pub fn beside(&self, group: GroupId) -> Result<Self, Failure> {
        if !self.contact.is_cluster {
            return refused(
                "these nodes have a single group; found a cluster with `GroupSetup::many_groups`",
            );
        }
        if group == GroupId::ZERO {
            return refused(
                "group 0 is the directory, which runs no application; give a number from 1 on",
            );
        }
        let contact = Contact {
            group,
            known: super::session::KnownGroup::default(),
            ..self.contact().clone()
        };
        Ok(Self { contact: Arc::new(contact), ..self.clone() })
    }

    /// How the group is reached.
    #[must_use]
    pub fn contact(&self) -> &Contact {
        &self.contact
    }

    /// A clone whose requests have this timeout.
    #[must_use]
    pub fn within(&self, timeout: Duration) -> Self {
        Self { within: Some(timeout), ..self.clone() }
    }

    /// The timeout that [`within`](Self::within) has given.
    #[must_use]
    pub const fn own_timeout(&self) -> Option<Duration> {
        self.within
    }

    /// The timeout of a request that is not signed.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.within.unwrap_or(WITHIN)
    }

    /// The timeout of a signed request.
    #[must_use]
    pub fn signed_timeout(&self) -> Duration {
        self.within.unwrap_or(SIGNED_WITHIN)
    }

    /// A clone with this key. Also returns whether the key is that of a client: then the runtime needs new connections to the council.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the group does not list the key, or tolerates only crashes.
    pub fn signed_by(&self, keys: Keys) -> Result<(Self, bool), Failure> {
        let (key, keys, mut next) = (keys.public(), Arc::new(keys), self.clone());
        let (ids, is_operator) = match (self.hybrid(), &self.contact.council) {
            (Some(it), _) => {
                (Vec::from_iter(it.client_with(&key)), MemberChange::is_operator(it, &key))
            }
            (_, Some(it)) => (identities(it, &key), false),
            _ => return refused(NO_LIARS),
        };
        let is_client = !ids.is_empty();
        if is_operator {
            next.operator = Some(Arc::clone(&keys));
        }
        if is_client {
            next.client = Some((keys, ids.into()));
        }
        if is_client || is_operator { Ok((next, is_client)) } else { Err(unlisted(&key)) }
    }

    /// The configuration of the council that takes signed requests.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the group tolerates only crashes.
    pub fn council(&self) -> Result<&council::Config, Failure> {
        let of_hybrid = self.hybrid().map(|it| &it.council);
        of_hybrid.or(self.contact.council.as_ref()).map_or_else(|| refused(NO_LIARS), Ok)
    }

    /// The file of a group with Raft and PBFT, or of the directory of many.
    fn hybrid(&self) -> Option<&hybrid::Config> {
        let of_cluster = self.contact.hybrid_cluster.as_ref().map(|it| &it.directory);
        self.contact.hybrid.as_ref().or(of_cluster)
    }

    /// The client that signs for all groups, if the nodes have many and the handle has the key of a client.
    ///
    /// # Errors
    /// [`Failure::Refused`] if only the operator has the key.
    pub fn cluster_client<A: Application>(&self) -> Result<Option<Client<Hosted<A>>>, Failure> {
        let both = self.contact.hybrid_cluster.as_ref().zip(self.client.as_ref());
        let identity = self.contact.identity.clone();
        both.map(|(config, (keys, _))| Client::new(config, identity, (**keys).clone(), seed()))
            .transpose()
    }

    /// The client with which the operator changes such a cluster.
    ///
    /// # Errors
    /// [`Failure::Refused`] for another kind of node, or if the handle lacks the operator's key.
    pub fn cluster_operator<A: Application>(&self) -> Result<Client<Hosted<A>>, Failure> {
        match (&self.contact.hybrid_cluster, &self.operator) {
            (Some(config), Some(keys)) => {
                Client::of_operator(config, self.contact.identity.clone(), (**keys).clone(), seed())
            }
            (Some(_), None) => refused(procedure::NO_OPERATOR),
            (None, _) => refused(
                "only a cluster whose nodes may lie has an operator; found one with `many_groups` and `signing_member`",
            ),
        }
    }

    /// The failure of a signed request, if the handle has no key of a client.
    #[must_use]
    pub fn unsigned(&self) -> Failure {
        self.council().err().unwrap_or_else(|| Failure::Refused(NO_KEYS.to_owned()))
    }

    /// How many signed requests can be under way: one for each ID of the client.
    #[must_use]
    pub fn callers(&self) -> usize {
        self.client.as_ref().map_or(0, |(_, ids)| ids.len())
    }

    /// One of the [`callers`](Self::callers).
    ///
    /// # Errors
    /// [`Failure::Refused`] if there is no such one, or if a key in the configuration is invalid.
    pub fn caller(&self, nth: usize) -> Result<Caller, Failure> {
        let (keys, id) = self.client(nth)?;
        let caller = Caller::start(self.council()?, Arc::clone(keys), id, SIGNED_WITHIN.into());
        let caller = caller.map_err(|it| Failure::Refused(it.to_string()))?.checking(true);
        Ok(if self.contact.hybrid.is_some() { caller.of_changing_members() } else { caller })
    }

    /// The first so many of them.
    pub(crate) fn first_callers(&self, most: usize) -> Result<Vec<Caller>, Failure> {
        let first = self.caller(0)?;
        let ids = self.client.iter().flat_map(|(_, ids)| ids.iter().take(most));
        Ok(ids.map(|id| first.another(*id)).collect())
    }

    fn client(&self, nth: usize) -> Result<(&Arc<Keys>, ClientId), Failure> {
        let client = self.client.as_ref().and_then(|(keys, ids)| Some((keys, *ids.get(nth)?)));
        client.ok_or_else(|| self.unsigned())
    }

    /// Refuses what the members would drop without an answer.
    fn may_command(&self, client: ClientId) -> Result<(), Failure> {
        let identity = self.contact.identity.as_ref();
        let checked = match self.contact.hybrid_cluster {
            Some(_) => Permit::check_in_cluster(identity, self.contact.group, client),
            None => Permit::check_commands(identity, self.council()?.group, client),
        };
        checked.map_err(Failure::Refused)
    }

    /// The way of a command, which follows from its [class](Application::class) and the kind of the group.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the handle lacks a key or a role for that way, or if the command is too large.
    pub fn command<A: Application>(&self, command: A::Command) -> Result<CommandWay<A>, Failure> {
        let (class, command) = (A::class(&command), Command::<A>::Own(command));
        let request = match class {
            _ if self.contact.council.is_some() => SignedRequest::ordered::<Hosted<A>>(command)?,
            Class::Critical if self.hybrid().is_some() => {
                SignedRequest::critical::<Hosted<A>>(command)?
            }
            Class::Mergeable => return Ok(CommandWay::Anyway(command)),
            Class::Critical | Class::Normal => return Ok(CommandWay::Quorum(command)),
        };
        self.may_command(self.client(0)?.1)?;
        Ok(CommandWay::Signed(request.and_then(response)))
    }

    /// A command that is sent under a key, in a session and so to Raft's leader.
    ///
    /// # Errors
    /// [`Failure::Refused`] if it must be signed.
    pub(crate) fn keyed<A: Application>(&self, command: A::Command) -> Result<Command<A>, Failure> {
        match self.command::<A>(command)? {
            CommandWay::Quorum(it) | CommandWay::Anyway(it) => Ok(it),
            CommandWay::Signed(_) => refused(NO_SESSION),
        }
    }

    /// The way of a query that gives this guarantee.
    ///
    /// # Errors
    /// [`Failure::Refused`] if the group has no such way, if the handle lacks a key for it, or if the query is too large.
    pub fn read<A: Application>(
        &self,
        query: A::Query,
        guarantee: Guarantee,
    ) -> Result<ReadWay<A>, Failure> {
        let request = match guarantee {
            Guarantee::Lease if self.council().is_ok() => return refused(AMONG_LIARS),
            Guarantee::Lease => return Ok(ReadWay::Lease(query)),
            // PBFT orders the query, which gives every other guarantee.
            _ if self.contact.council.is_some() => {
                SignedRequest::query::<Hosted<A>>(query)?.and_then(|it| Ok(Read::new(it, None)))
            }
            Guarantee::Linearizable => return Ok(ReadWay::Quorum(query)),
            Guarantee::PossiblyStale => return Ok(ReadWay::Anyway(query)),
            Guarantee::Signed => {
                SignedRequest::certified_for::<Hosted<A>>(&query, 0)?.and_then(|read| {
                    let age = Freshness::Written(read.at.stamp).age(Clock::default().now());
                    Ok(Read::new(read.answer, Some(age)))
                })
            }
        };
        self.client(0).map(|_| ReadWay::Signed(request))
    }
}

/// The application's response to a command.
///
/// # Errors
/// [`Failure::Refused`] if the node has not passed the command to the application, or [`Failure::ResponseLost`].
pub fn response<A: Application>(response: Response<A>) -> Result<A::Response, Failure> {
    match response {
        Response::Lost => Err(Failure::ResponseLost),
        other => other.own().map_err(Failure::Refused),
    }
}

/// The failure of a key that is no client's.
#[must_use]
pub fn unlisted(key: &PublicKey) -> Failure {
    Failure::Refused(format!(
        "no client has the public key {key}; add a [[client]] with it to every member's configuration"
    ))
}

/// The failure of a request that has waited `within` this time behind so many others.
#[must_use]
pub fn crowded(nodes: &[String], within: Duration, others: usize) -> Failure {
    let why = format!("was not asked, because {others} other requests were under way");
    Failure::NoAnswer { within, nodes: nodes.iter().map(|it| (it.clone(), why.clone())).collect() }
}

/// Names the timeout of a whole call in the failure of a step that had only the rest of it.
#[must_use]
pub fn of_call(failure: Failure, within: Duration) -> Failure {
    match failure {
        Failure::NoAnswer { nodes, .. } => Failure::NoAnswer { within, nodes },
        Failure::Unknown { .. } => Failure::Unknown { within },
        refused => refused,
    }
}

/// The failure of a signed request.
#[must_use]
pub fn unanswered(why: NoAnswer) -> Failure {
    match why {
        NoAnswer::Unknown { within } => Failure::Unknown { within },
        other => Failure::Refused(other.to_string()),
    }
}
