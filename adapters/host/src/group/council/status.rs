//! What a member says about itself, for operators.
//!
//! A client sends a signed request with a fixed command, and each member answers for itself. So the answer does not depend on
//! a quorum, and a lying member can answer anything. Members of the first release do not answer.

use super::member::Member;
use crate::config::council::Config;
use crate::group::agreement;
use crate::observer::health::Readiness;
use crate::service::Service;
use crate::service::sealed::SEALED;
use crate::signing::{Hello, Keys, Reply, Request, RollError, Speaker, Verifier};
use crate::text::{hex, unhex};
use quorate::id::{ClientId, Digest, Slot};
use quorate::pbft::Scope;
use quorate::time::Now;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// The command in the request for a member's status. No command or query of a service is encoded like this.
pub(crate) const QUESTION: &[u8] = b"\xffquorate: status";

/// Whether a request asks for the status of the member that receives it.
pub(super) fn is_question(request: &Request) -> bool {
    request.sequence == 0 && *request.command == *QUESTION
}

/// The status of a member: figures with names, so that later versions can add some.
///
/// | figure | |
/// |---|---|
/// | `view`, `primary` | the view that the member is in or wants to enter, and the slot of its primary |
/// | `has_primary`, `is_primary` | 1 if the view has begun for the member, and if it is the primary then |
/// | `log_committed`, `log_applied` | the last position that the member knows to be committed, and the last that it has executed |
/// | `log_stable` | the position of its stable checkpoint |
/// | `lag` | how many positions the group has committed, as far as the member knows, that it has not executed |
/// | `requests_waiting` | the requests of clients that wait to be executed |
/// | `is_joining` | 1 if its log is empty, and it waits for the others before it takes part |
/// | `accused_member_2` | 1 if the member has proof that member 2 lies |
/// | `refused_messages_forged`, … | the messages that it has refused because of their signatures or their content |
/// | `ignored_…` | the messages that were valid and of no use |
/// | `views_entered`, `views_left_…` | how often it has entered a view, and left one for this reason |
/// | `rules`, `rules_known`, `rules_held_by_2` | the [rules number](crate::service::rules), as for every node |
/// | `clock_ahead_ms`, `clock_behind_ms` | how far its wall clock differs from the group's time, as for every node |
/// | `time_ms` | only for a client: the group's time, as the member knows it |
/// | `sync_us_…` | how long its writes wait until they are durable, as for every node |
///
/// The state machine adds figures of its own, such as `leases` and `leases_limit`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MemberStatus(BTreeMap<String, u64>, Readiness);

impl MemberStatus {
    /// All figures by name.
    #[must_use]
    pub const fn figures(&self) -> &BTreeMap<String, u64> {
        &self.0
    }

    /// A figure, or zero if the member has none of this name.
    #[must_use]
    pub fn figure(&self, name: &str) -> u64 {
        self.0.get(name).copied().unwrap_or(0)
    }

    /// The figures that operators need most.
    #[must_use]
    pub fn summary(&self) -> MemberSummary {
        let accused = |name: &String| name.strip_prefix(ACCUSED)?.parse().ok();
        MemberSummary {
            view: self.figure("view"),
            primary: Some(self.figure("primary")).filter(|_| self.figure("has_primary") == 1),
            commit: self.figure("log_committed"),
            applied: self.figure("log_applied"),
            stable: self.figure("log_stable"),
            lag: self.figure("lag"),
            waiting: self.figure("requests_waiting"),
            is_joining: self.figure("is_joining") == 1,
            accuses: self.0.keys().filter_map(accused).collect(),
        }
    }

    /// What [`Member::check`] has found about the disk and the quorum. Every other status knows of no obstacle.
    #[must_use]
    pub const fn readiness(&self) -> &Readiness {
        &self.1
    }

    pub(super) fn checked(self, readiness: Readiness) -> Self {
        Self(self.0, readiness)
    }

    /// Reads figures, one in each line. Others than numbers are left out.
    fn read(text: &str) -> Self {
        let figure = |line: &str| {
            let (name, value) = line.split_once(' ')?;
            Some((name.to_owned(), value.parse().ok()?))
        };
        Self(text.lines().filter_map(figure).collect(), Readiness::Ready)
    }
}

/// The figures of a member that operators need most, under the names that programs get.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[non_exhaustive]
pub struct MemberSummary {
    /// The view that the member is in or wants to enter.
    pub view: u64,
    /// The slot of the member that proposes in that view. `None` while the member waits for the view.
    pub primary: Option<u64>,
    /// The last position that the member knows to be committed.
    pub commit: u64,
    /// The last position that it has executed.
    pub applied: u64,
    /// The position of its stable checkpoint.
    pub stable: u64,
    /// How many positions the group has committed that it has not executed.
    pub lag: u64,
    /// The requests that wait to be executed.
    pub waiting: u64,
    /// Whether its log is empty, and it waits for the others before it takes part.
    pub is_joining: bool,
    /// The members that it has proved to lie.
    pub accuses: Vec<u64>,
}

impl fmt::Display for MemberStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|(name, value)| writeln!(f, "{name} {value}"))
    }
}

const ACCUSED: &str = "accused_member_";

/// The counters of events that a member of a council has.
const COUNTERS: [&str; 7] = [
    "ignored_",
    "views_",
    "equivocations",
    "overslept",
    "timestamps_too_early",
    "stops",
    "other_events",
];

/// Begins the line with the interface of an application. It is no number, so earlier releases leave it out.
const INTERFACE: &str = "interface x";

impl<S: Service> Member<S> {
    /// The status as a client gets it.
    pub(super) fn status_text(&self, now: Now) -> String {
        let interface = S::interface(SEALED).map(|it| format!("{INTERFACE}{}\n", hex(&it)));
        let mut status = self.status_at(now);
        status.0.insert("time_ms".to_owned(), self.council().time(now).millis());
        status.to_string() + &interface.unwrap_or_default()
    }

    /// The status with the figures about the wall clock.
    pub(super) fn status_at(&self, now: Now) -> MemberStatus {
        let mut status = self.status();
        status.0.extend(self.clock_figures(now).map(|(name, value)| (name.to_owned(), value)));
        status
    }

    /// What the member says about itself.
    #[must_use]
    pub fn status(&self) -> MemberStatus {
        let (council, pbft) = (self.council(), self.council().pbft());
        let (executed, committed) = (council.executed(), pbft.committed());
        let own = [
            ("view", pbft.view().number()),
            ("primary", pbft.primary().number().into()),
            ("has_primary", pbft.is_active().into()),
            ("is_primary", pbft.leads().into()),
            ("log_committed", committed.number()),
            ("log_applied", executed.number()),
            ("log_stable", pbft.stable().checkpoint.index.number()),
            ("lag", pbft.known_committed().above(executed)),
            ("requests_waiting", council.waiting() as u64),
            ("is_joining", self.is_joining().into()),
        ];
        let counters =
            self.counters().filter(|(name, _)| COUNTERS.iter().any(|it| name.starts_with(it)));
        let named =
            own.into_iter().chain(self.costs()).chain(self.verifier().refused()).chain(counters);
        let named = named.chain(council.state().figures());
        let mut figures: BTreeMap<_, _> =
            named.map(|(name, value)| (name.to_owned(), value)).collect();
        figures.extend(self.accused().iter().map(|slot| (format!("{ACCUSED}{slot}"), 1)));
        figures.extend(
            self.rules()
                .into_iter()
                .flat_map(|it| agreement::figures(it, &|slot| slot.number().into())),
        );
        figures.extend(self.comparison.figures(self.verifier().scope().group));
        figures.extend(self.syncs().figures("sync"));
        MemberStatus(figures, Readiness::Ready)
    }
}

/// A client's question for the status of members, without its connection.
pub struct StatusQuestion {
    keys: Keys,
    scope: Scope,
    client: ClientId,
    verifier: Verifier,
    request: Request,
    name: Digest,
}

impl fmt::Debug for StatusQuestion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StatusQuestion(client {})", self.client)
    }
}

impl StatusQuestion {
    /// The question of a client of the group in `config`.
    ///
    /// # Errors
    /// [`RollError`] if a key in `config` is invalid.
    pub fn new(config: &Config, keys: Keys, client: ClientId) -> Result<Self, RollError> {
        let roll = config.roll()?;
        let scope = config.scope(&roll);
        let verifier = Verifier::new(roll, scope, &config.machine(0));
        // The question is short enough.
        let request =
            Request::sign(&keys, &scope, client, 0, QUESTION).ok_or(RollError::NotAKey)?;
        let name = verifier.name_of(&request);
        Ok(Self { keys, scope, client, verifier, request, name })
    }

    /// Answers the nonce of a member.
    #[must_use]
    pub fn hello(&self, to: Slot, nonce: u64) -> Hello {
        Hello::sign(&self.keys, &self.scope, Speaker::Client(self.client), to, nonce)
    }

    /// The request to send.
    #[must_use]
    pub const fn request(&self) -> &Request {
        &self.request
    }

    /// Reads the answer of a member. `None` if it is not signed by this member, or answers something else.
    #[must_use]
    pub fn read(&self, from: Slot, reply: Reply) -> Option<MemberStatus> {
        let reply = self.verifier.reply(reply, true).ok().filter(|it| it.from == from)?;
        in_result(&reply.result, self.name)
    }
}

/// The status in a member's result, if that answers the question with this name.
pub(crate) fn in_result(result: &[u8], question: Digest) -> Option<MemberStatus> {
    let (text, name) = postcard::take_from_bytes::<&str>(result).ok()?;
    (name == question.bytes()).then(|| MemberStatus::read(text))
}

/// The interface in such a result. It is empty if the member tells none.
pub(crate) fn interface_in(result: &[u8], question: Digest) -> Option<Vec<u8>> {
    let (text, _) =
        postcard::take_from_bytes::<&str>(result).ok().filter(|it| it.1 == question.bytes())?;
    Some(text.lines().find_map(|it| unhex(it.strip_prefix(INTERFACE)?)).unwrap_or_default())
}
