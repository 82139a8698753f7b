//! Checks everything that arrives. Only checked messages reach the machine.

mod certificates;
mod claims;
mod keys;

use super::Accusation;
use super::cache::SignatureCache;
use super::former_keys::Former;
use super::hash::{signed_bytes, statement_digest};
use super::hello::{Hello, Speaker};
use super::keys::PublicKey;
use super::roll::Roll;
use super::roots::{Paths, Roots};
use super::validity::{Claim, proves};
use super::wire::{Reply, Request, Signed};
use super::{Checked, Rejected};
use crate::sorted::SortedMap;
use ed25519_zebra::VerificationKey;
use quorate::__private::certificates::{Attest as _, try_each_statement};
use quorate::id::{ClientId, Digest, Slot};
use quorate::pbft::statement::CLIENT;
use quorate::pbft::{Checkpoint, Config, Message, Scope};
use quorate::rules::RulesNumber;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock};

/// How much work a [`Verifier`](super::Verifier) had.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Checks {
    /// How many signatures were checked.
    pub made: u64,
    /// How many signatures were known to be valid already.
    pub spared: u64,
}

/// The part of a packet whose signature is checked in a batch with others.
#[derive(Clone, Copy)]
pub(crate) enum Single<'a> {
    Message(&'a Signed<Message>),
    Request(&'a Request),
    /// The packet has none.
    Other,
}

/// Whether that signature is valid, with the message if it is one.
pub(crate) type Verdict = Result<Option<Checked<Signed<Message>>>, Rejected>;

/// Checks signatures, on any thread. It remembers the valid ones, up to a limit.
///
/// The caller says for each message whether the machine wants it, and unwanted messages cost nothing. Then
/// the structure of the message is checked, then the sender's own signature, and the certificates in it last.
/// So only a member can make a host check certificates. If one of them is wrong, the sender is to blame,
/// because correct members send only what they have checked.
#[derive(Debug)]
pub struct Verifier {
    roll: Roll,
    scope: Scope,
    floor: Checkpoint,
    slots: usize,
    known: Mutex<SignatureCache>,
    pub(crate) roots: Arc<Roots>,
    pub(crate) paths: Paths,
    /// The keys from before replacements of members, which still count in certificates.
    former: RwLock<Vec<Former>>,
    /// The keys of clients that count instead of those in the roll. None locks a client out.
    replaced: RwLock<SortedMap<ClientId, Option<Arc<VerificationKey>>>>,
    /// The keys of clients that other members have in their rolls. Their requests are valid here, but they cannot connect.
    foreign: RwLock<SortedMap<ClientId, VerificationKey>>,
    /// Whether requests with a [shared](super::shared) signature are valid.
    takes_shared: AtomicBool,
    made: AtomicU64,
    spared: AtomicU64,
    /// How many messages were refused for each reason in [`REFUSED`].
    refused: [AtomicU64; REFUSED.len()],
    /// Whether a request could not be decoded since the member has last looked.
    pub(crate) has_unread: AtomicBool,
}

/// The rules number at which the programs of all members know [shared](super::shared) signatures. Before, a client could stop the group with a request
/// that only some of them accept.
const SHARED_FROM: u8 = 6;

/// The names of the counters of refused messages.
const REFUSED: [&str; 3] =
    ["refused_messages_forged", "refused_messages_no_such_signer", "refused_messages_unsound"];

impl Verifier {
    /// A verifier for a member with this configuration. The configuration and the key list must name the same
    /// members. Otherwise everything is rejected with [`Rejected::NoSuchSigner`].
    #[must_use]
    pub fn new(roll: Roll, scope: Scope, config: &Config) -> Self {
        Self {
            roll,
            scope,
            floor: config.floor,
            slots: config.slots as usize,
            known: Mutex::default(),
            roots: Arc::default(),
            paths: Paths::Never,
            former: RwLock::default(),
            replaced: RwLock::default(),
            foreign: RwLock::default(),
            takes_shared: AtomicBool::new(false),
            made: AtomicU64::new(0),
            spared: AtomicU64::new(0),
            refused: Default::default(),
            has_unread: AtomicBool::new(false),
        }
    }

    /// How many signatures were checked, and how many were known already.
    #[must_use]
    pub fn checks(&self) -> Checks {
        let [made, spared] = [&self.made, &self.spared].map(|it| it.load(Ordering::Relaxed));
        Checks { made, spared }
    }

    /// Takes the rules number of the state. Each request that was valid stays so.
    pub(crate) fn follow_rules(&self, rules: Option<RulesNumber>) {
        if rules.is_some_and(|it| it.number() >= SHARED_FROM) {
            self.takes_shared.store(true, Ordering::Relaxed);
        }
    }

    pub(crate) fn takes_shared(&self) -> bool {
        self.takes_shared.load(Ordering::Relaxed)
    }

    /// Whether the signature of a message may have a path (K12).
    pub(crate) fn takes_paths(&self) -> bool {
        match self.paths {
            Paths::Never => false,
            Paths::WithNode => self.roots.allows_paths(),
            Paths::Always => true,
        }
    }

    /// Counts a message that was refused.
    pub(crate) fn note_refused(&self, why: Rejected) {
        let [forged, no_such_signer, unsound] = &self.refused;
        let counter = match why {
            Rejected::Forged(_) => forged,
            Rejected::NoSuchSigner => no_such_signer,
            Rejected::Unsound => unsound,
            // It may be valid.
            _ => return,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    /// How many messages were refused, by reason.
    pub(crate) fn refused(&self) -> impl Iterator<Item = (&'static str, u64)> + use<> {
        REFUSED.into_iter().zip(self.refused.each_ref().map(|it| it.load(Ordering::Relaxed)))
    }

    /// The public keys of the members and clients.
    pub(crate) const fn roll(&self) -> &Roll {
        &self.roll
    }

    /// What all signatures are bound to.
    pub(crate) const fn scope(&self) -> &Scope {
        &self.scope
    }

    /// Each member with its key, in the order of the slots.
    pub(crate) fn member_keys(&self) -> Vec<(Slot, PublicKey)> {
        self.roll.member_keys()
    }

    /// Checks a message.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn message(
        &self,
        message: Signed<Message>,
        wants: bool,
    ) -> Result<Checked<Signed<Message>>, Rejected> {
        wanted(wants)?;
        self.member(&message.what.into(), message.from, &message.signature)?;
        Ok(Checked::attest(message))
    }

    /// Whether a member has signed a message in this scope, with the key that it has now.
    pub(crate) fn was_signed_in(&self, scope: &Scope, message: &Signed<Message>) -> bool {
        let Signed { from, what, signature } = *message;
        let bytes = signed_bytes(&what.into(), scope, from);
        self.roll.member(from).is_some_and(|key| proves(key, &bytes, &signature))
    }

    /// Checks messages that the machine wants, in batches. Each result is the same as that of a single check.
    #[must_use]
    pub fn messages(
        &self,
        messages: Vec<Signed<Message>>,
    ) -> Vec<Result<Checked<Signed<Message>>, Rejected>> {
        self.each(messages, |it| self.claim_of(&it.what.into(), it.from, &it.signature))
    }

    /// Checks a client's request.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn request(&self, request: Request, wants: bool) -> Result<Checked<Request>, Rejected> {
        wanted(wants)?;
        self.are_right(&[self.claim_of_client(&request)])?;
        Ok(Checked::attest(request))
    }

    /// Checks requests that the machine wants, in batches. Each result is the same as that of a single check.
    #[must_use]
    pub fn requests(&self, requests: Vec<Request>) -> Vec<Result<Checked<Request>, Rejected>> {
        self.each(requests, |it| self.claim_of_client(it))
    }

    /// The same, for requests that stay where they are.
    pub(crate) fn verdicts_on<'a>(
        &self,
        requests: impl Iterator<Item = &'a Request>,
    ) -> Vec<Result<(), Rejected>> {
        self.verdicts(&Vec::from_iter(requests.map(|it| self.claim_of_client(it)))).collect()
    }

    /// The digest by which the machine identifies a request. It covers client, sequence number and command,
    /// but not the signature.
    #[must_use]
    pub fn name_of(&self, request: &Request) -> Digest {
        statement_digest(&request.statement(), &self.scope, CLIENT)
    }

    /// Checks the answer of one member, for the client. The client must not believe a single answer: `f + 1`
    /// members must give the same one.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn reply(&self, reply: Reply, wants: bool) -> Result<Checked<Reply>, Rejected> {
        wanted(wants)?;
        self.are_right(&[self.claim_of_reply(&reply)])?;
        Ok(Checked::attest(reply))
    }

    /// Checks answers in batches. Each result is the same as that of a single check.
    pub(crate) fn replies(&self, replies: Vec<Reply>) -> Vec<Result<Checked<Reply>, Rejected>> {
        self.each(replies, |it| self.claim_of_reply(it))
    }

    /// Checks which peer speaks on a connection. `to` is this member, and `nonce` the number that it sent to
    /// the peer.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn hello(&self, hello: &Hello, to: Slot, nonce: u64) -> Result<Speaker, Rejected> {
        let key = match hello.who {
            Speaker::Member(slot) => self.roll.member(slot).copied(),
            Speaker::Client(client) => self.client_key(client),
        };
        let (key, from) = (key.ok_or(Rejected::NoSuchSigner)?, hello.who.slot());
        let bytes = signed_bytes(&hello.statement(to, nonce), &self.scope, from);
        let (signature, name, former) = (hello.signature, None, Vec::new());
        let claim = Claim { from, key, bytes, signature, name, former };
        self.are_right(&[Ok(Some(claim))])?;
        Ok(hello.who)
    }

    /// Checks that a member has signed two messages that contradict each other. The sender of the accusation
    /// need not be trusted.
    ///
    /// # Errors
    /// [`Rejected`], if the accusation proves nothing.
    pub fn accusation(&self, it: Accusation, wants: bool) -> Result<Checked<Accusation>, Rejected> {
        wanted(wants)?;
        if !it.is_sound() {
            return Err(Rejected::Unsound);
        }
        try_each_statement(&it, self, |said, signature| self.member(said, it.by(), signature))?;
        Ok(Checked::attest(it))
    }
}

const fn wanted(wants: bool) -> Result<(), Rejected> {
    if wants { Ok(()) } else { Err(Rejected::Unwanted) }
}
