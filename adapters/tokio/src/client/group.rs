//! The handle of an [`Application`]: it sends each command the way that the state machine names.

use crate::client::council;
use crate::client::critical::{CRITICAL_WITHIN, CriticalHandle};
use crate::client::handle::{Handle, WITHIN};
use quorate::time::Span;
use quorate_host::client::NoAnswer;
use quorate_host::client::guarantee::{Guarantee, Read};
use quorate_host::client::members::MemberChange;
use quorate_host::client::session::Failure;
use quorate_host::clock::Clock;
use quorate_host::config::GroupSetup;
use quorate_host::server::Contact;
use quorate_host::service::application::{Application, Class, Command, Hosted};
use quorate_host::signing::Keys;
use quorate_host::tls::Identity;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

const NO_KEYS: &str = "this request must be signed, because members of the group may lie; call `signed_by` with the key of a client";
const NO_LIARS: &str = "the group tolerates only crashes, so its members sign nothing; found it with `tolerates = \"byzantine\"`";

/// Sends the commands and queries of an [`Application`] to its group. Clones share the connections.
///
/// The caller may drop a future at any time. The request then takes effect at most once.
pub struct Group<A: Application> {
    pub(super) contact: Contact,
    pub(super) normal: Handle<Hosted<A>>,
    signed: Option<Signed<A>>,
    pub(super) operator: Option<Arc<Keys>>,
    pub(super) within: Option<Duration>,
}

#[derive(Clone)]
enum Signed<A: Application> {
    Hybrid(CriticalHandle<Hosted<A>>),
    Council(council::Client<Hosted<A>>),
}

impl<A: Application> Clone for Group<A> {
    fn clone(&self) -> Self {
        let Self { contact, normal, signed, operator, within } = self;
        Self {
            contact: contact.clone(),
            normal: normal.clone(),
            signed: signed.clone(),
            operator: operator.clone(),
            within: *within,
        }
    }
}

impl<A: Application> fmt::Debug for Group<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Group").field("nodes", &self.contact.nodes).finish_non_exhaustive()
    }
}

fn refused(why: &str) -> Failure {
    Failure::Refused(why.to_owned())
}

fn failure(why: NoAnswer) -> Failure {
    match why {
        NoAnswer::Unknown { within } => Failure::Unknown { within },
        other => Failure::Refused(other.to_string()),
    }
}

impl<A: Application> Group<A> {
    pub(crate) const fn new(contact: Contact, normal: Handle<Hosted<A>>) -> Self {
        Self { contact, normal, signed: None, operator: None, within: None }
    }

    /// A handle for a program that runs no node; a node has [its own](crate::Node::group). With an identity the connections use TLS.
    /// This function sends nothing.
    ///
    /// # Errors
    /// [`Failure::Refused`] if no group can have this setup.
    pub fn connect(group: &GroupSetup, identity: Option<Identity>) -> Result<Self, Failure> {
        let contact = Contact::of_group(group, identity).map_err(|it| Failure::Refused(it.0))?;
        let (identity, known) = (contact.identity.clone(), contact.known.clone());
        let normal = Handle::sharing(&contact.nodes, contact.group, WITHIN, identity, known)?;
        Ok(Self::new(contact, normal))
    }

    /// A clone that signs with the key of a client. Where members may lie, critical commands and signed reads need one.
    /// With the key of a hybrid group's operator, the clone can change the members. Call this twice for both keys.
    ///
    /// # Errors
    /// [`Failure::Refused`] if no client of the group has this key, or if the group tolerates only crashes.
    pub fn signed_by(&self, keys: Keys) -> Result<Self, Failure> {
        let identity = self.contact.identity.as_ref();
        let signed = match (&self.contact.hybrid, &self.contact.council) {
            (Some(it), _) => {
                let (key, keys, mut next) = (keys.public(), Arc::new(keys), self.clone());
                let is_operator = MemberChange::is_operator(it, &key);
                if is_operator {
                    next.operator = Some(Arc::clone(&keys));
                }
                if !is_operator || it.client_with(&key).is_some() {
                    let handle = CriticalHandle::sharing(it, identity, keys, CRITICAL_WITHIN)?;
                    next.signed = Some(Signed::Hybrid(handle));
                }
                return Ok(next);
            }
            (_, Some(it)) => {
                Signed::Council(council::Client::multiplexed(it, identity, keys, CRITICAL_WITHIN)?)
            }
            _ => return Err(refused(NO_LIARS)),
        };
        Ok(Self { signed: Some(signed), ..self.clone() })
    }

    /// A clone whose calls have this timeout. Without one, a signed request has 30 s, and every other 10 s.
    #[must_use]
    pub fn within(&self, timeout: Duration) -> Self {
        Self { normal: self.normal.within(timeout), within: Some(timeout), ..self.clone() }
    }

    /// Sends a command, and returns the response. The [class](Application::class) of the command says which way it takes.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn propose(&self, command: A::Command) -> Result<A::Response, Failure> {
        let (class, command) = (A::class(&command), Command::Own(command));
        let is_signed = self.contact.council.is_some()
            || self.contact.hybrid.is_some() && class == Class::Critical;
        let response = match class {
            _ if is_signed => match self.signed()? {
                Signed::Hybrid(it) => self.in_time(it.propose(command)).await?,
                Signed::Council(it) => {
                    self.in_time(async { it.propose(command).await.map_err(failure) }).await?
                }
            },
            Class::Mergeable => self.normal.propose_anyway(command).await?.0,
            _ => self.normal.propose(command).await?,
        };
        response.own().map_err(Failure::Refused)
    }

    /// Sends a query, and returns an answer with this guarantee.
    ///
    /// # Errors
    /// [`Failure`].
    pub async fn read(
        &self,
        query: A::Query,
        guarantee: Guarantee,
    ) -> Result<Read<A::Answer>, Failure> {
        if guarantee == Guarantee::Lease {
            return match self.contact.council {
                Some(_) => Err(refused(quorate_host::wire::read_lease::AMONG_LIARS)),
                None => self.normal.read_by_lease(query).await.map(|it| Read::new(it, None)),
            };
        }
        if self.contact.council.is_none() && guarantee != Guarantee::Signed {
            return if guarantee == Guarantee::PossiblyStale {
                self.normal.read_anyway(query).await.map(|(answer, age)| Read::new(answer, age))
            } else {
                self.normal.read(query).await.map(|answer| Read::new(answer, None))
            };
        }
        match self.signed()? {
            Signed::Hybrid(it) => {
                let read = self.in_time(it.read_certified(query)).await?;
                let now = Clock::default().now().wall.map_or(u64::MAX, |it| it.as_millis());
                Ok(Read::new(
                    read.answer,
                    Some(Span::millis(now.saturating_sub(read.at.stamp.millis()))),
                ))
            }
            // PBFT orders the query, which gives every guarantee.
            Signed::Council(it) => {
                let answer = self.in_time(async { it.query(query).await.map_err(failure) }).await?;
                Ok(Read::new(answer, None))
            }
        }
    }

    fn signed(&self) -> Result<&Signed<A>, Failure> {
        let has_liars = self.contact.hybrid.is_some() || self.contact.council.is_some();
        self.signed.as_ref().ok_or_else(|| refused(if has_liars { NO_KEYS } else { NO_LIARS }))
    }

    async fn in_time<T>(
        &self,
        request: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let Some(within) = self.within else { return request.await };
        timeout(within, request).await.unwrap_or(Err(Failure::Unknown { within }))
    }
}
