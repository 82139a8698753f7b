//! Who may connect, and how much each peer may send.

use crate::client::links::{PACKETS, Quota};
use crate::config::council::Config;
use crate::signing::{Hello, Speaker, Verifier};
use crate::sorted::SortedMap;
use quorate::id::{ClientId, GroupId, Slot};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How many bytes from one member may wait for their check and their handling. The largest frame fits.
const FROM_MEMBER: usize = 32 << 20;
/// How many bytes from one client may wait. It sends one request at a time.
const FROM_CLIENT: usize = 64 << 10;
/// How many requests from one client may wait. It is small because an answer can be much work.
const REQUESTS: usize = 4;
/// How many bytes of replies may wait for a client. A longer reply waits alone.
const REPLIES: usize = 1 << 20;
/// How often a peer that is refused is reported. Anybody can claim to be a member.
const REPORTED: Duration = Duration::from_secs(60);

/// The quota for the replies that wait for one client ID on one connection.
#[must_use]
pub fn quota_for_replies() -> Quota {
    Quota::new(REPLIES, PACKETS)
}

/// What all connections share: who may connect, and how much each peer may send.
pub struct Access {
    me: Slot,
    group: GroupId,
    verifier: Arc<Verifier>,
    /// The quota of each member and client for packets that wait. A new connection does not reset it.
    quotas: SortedMap<Speaker, Quota>,
    /// The same for the clients that the group lists and the file does not.
    added: Mutex<SortedMap<ClientId, Quota>>,
    /// When the log last said that a peer was refused.
    reported: Mutex<SortedMap<Speaker, Instant>>,
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Access(member {} of group {})", self.me, self.group)
    }
}

impl Access {
    /// The access to the member in `config`.
    #[must_use]
    pub fn new(config: &Config, verifier: Arc<Verifier>) -> Self {
        let others = config.machine(0).members.without(config.me);
        let members =
            others.iter().map(|it| (Speaker::Member(it), Quota::new(FROM_MEMBER, PACKETS)));
        let clients = config.clients.iter().map(|it| Speaker::Client(ClientId::new(it.id)));
        let clients = clients.map(|it| (it, Quota::new(FROM_CLIENT, REQUESTS)));
        let quotas = members.chain(clients).collect();
        Self {
            me: config.me,
            group: config.group,
            verifier,
            quotas,
            added: Mutex::default(),
            reported: Mutex::default(),
        }
    }

    /// The group whose frames are accepted.
    #[must_use]
    pub const fn group(&self) -> GroupId {
        self.group
    }

    /// Checks the answer of a peer to the nonce that this member has sent. Returns who the peer is, and its quota for
    /// packets that wait.
    ///
    /// # Errors
    /// The proof fails; close the connection. If the peer may be a member whose file is wrong, the error contains a line
    /// for the log.
    pub fn identify(&self, hello: &Hello, nonce: u64) -> Result<(Speaker, Quota), Option<String>> {
        match self.verifier.hello(hello, self.me, nonce) {
            Ok(who) => self.quota_of(who).map(|quota| (who, quota)).ok_or(None),
            Err(_) => Err(self.explain(hello, nonce)),
        }
    }

    /// Whether the log is to say now that a listed peer was refused.
    fn is_due(&self, who: Speaker) -> bool {
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = self.quotas.contains_key(&who)
            && reported.get(&who).is_none_or(|at| at.elapsed() >= REPORTED);
        if is_due {
            reported.insert(who, Instant::now());
        }
        is_due
    }

    /// The quota of `client`, if its requests may use a connection that `proved` has opened. They may if both IDs have the same
    /// key, because the peer could then prove either.
    #[must_use]
    pub fn quota_for(&self, proved: ClientId, client: ClientId) -> Option<Quota> {
        self.verifier
            .have_same_key(proved, client)
            .then(|| self.quota_of(Speaker::Client(client)))?
    }

    /// The quota of a peer that has a key.
    fn quota_of(&self, who: Speaker) -> Option<Quota> {
        match (self.quotas.get(&who), who) {
            (None, Speaker::Client(client)) => {
                let mut added = self.added.lock().unwrap_or_else(PoisonError::into_inner);
                Some(
                    added
                        .entry(client)
                        .or_insert_with(|| Quota::new(FROM_CLIENT, REQUESTS))
                        .clone(),
                )
            }
            (quota, _) => quota.cloned(),
        }
    }

    /// As [`quota_for`](Self::quota_for), for the clients in the file.
    #[deprecated(note = "knows no client that the operator has added; use `quota_for`")]
    #[doc(hidden)]
    #[must_use]
    pub fn share(&self, proved: ClientId, client: ClientId) -> Option<&Quota> {
        let quota = self.quotas.get(&Speaker::Client(client));
        quota.filter(|_| self.verifier.have_same_key(proved, client))
    }

    /// Why the proof of a member fails.
    fn explain(&self, hello: &Hello, nonce: u64) -> Option<String> {
        let Speaker::Member(from) = hello.who else { return None };
        if !self.is_due(hello.who) {
            return None;
        }
        let members = self.quotas.keys().filter_map(|it| match it {
            Speaker::Member(slot) => Some(*slot),
            Speaker::Client(_) => None,
        });
        let taken_for =
            members.into_iter().find(|it| self.verifier.hello(hello, *it, nonce).is_ok());
        Some(match taken_for {
            Some(other) => format!(
                "member {from} takes this member for member {other}; correct the address of member {other} in the \
                 file of member {from}"
            ),
            None => format!(
                "a connection in the name of member {from} has a wrong signature; if it is that member, compare the \
                 keys of all members in its file with those in this member's file"
            ),
        })
    }
}
