//! Checks everything that arrives. Only checked messages reach the machine.

use super::accusation::Accusation;
use super::checked::{Checked, Checks, Rejected};
use super::former::{Former, FormerKeys};
use super::hash::{signed_bytes, statement_digest};
use super::hello::{Hello, Speaker};
use super::keys::PublicKey;
use super::known::{Known, name_of};
use super::roll::{Roll, RollError, usable};
use super::shared::{self, Path};
use super::validity::{self, BATCH, Claim};
use super::wire::{
    Certificate, Proofs, Reply, Request, Signature, Signed, SignedNewView, SignedPrepared,
    SignedStable, SignedViewChange,
};
use ed25519_zebra::VerificationKey;
use quorate::id::{ClientId, Digest, Index, Members, Slot, View};
use quorate::pbft::statement::CLIENT;
use quorate::pbft::{
    Checkpoint, Config, Message, Phase, Scope, Stable, Statement, ViewChange, Vote, is_quorum,
};
use quorate::rules::{RAISER, RulesNumber};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};

/// A signature to check. `None` if it is known to be valid.
type Open = Result<Option<Claim>, Rejected>;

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
    known: Mutex<Known>,
    /// The keys from before replacements of members, which still count in certificates.
    former: RwLock<Vec<Former>>,
    /// The keys of clients that count instead of those in the roll. None locks a client out.
    replaced: RwLock<BTreeMap<ClientId, Option<VerificationKey>>>,
    /// The keys of clients that other members have in their rolls. Their requests are valid here, but they cannot connect.
    foreign: RwLock<BTreeMap<ClientId, VerificationKey>>,
    /// Whether requests with a [shared] signature are valid.
    takes_shared: AtomicBool,
    made: AtomicU64,
    spared: AtomicU64,
    /// How many messages were refused for each reason in [`REFUSED`].
    refused: [AtomicU64; REFUSED.len()],
}

/// The rules number at which the programs of all members know [shared] signatures. Before, a client could stop the group with a request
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
            former: RwLock::default(),
            replaced: RwLock::default(),
            foreign: RwLock::default(),
            takes_shared: AtomicBool::new(false),
            made: AtomicU64::new(0),
            spared: AtomicU64::new(0),
            refused: Default::default(),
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

    /// Counts a message that was refused.
    pub(crate) fn note_refused(&self, why: Rejected) {
        let [forged, no_such_signer, unsound] = &self.refused;
        let counter = match why {
            Rejected::Forged(_) => forged,
            Rejected::NoSuchSigner => no_such_signer,
            Rejected::Unsound => unsound,
            // It may be valid.
            Rejected::Unwanted => return,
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

    /// Whether both clients are listed, with the same key.
    pub(crate) fn have_same_key(&self, one: ClientId, other: ClientId) -> bool {
        let keys = self.client_key(one).zip(self.client_key(other));
        keys.is_some_and(|(one, other)| one.as_ref() == other.as_ref())
    }

    fn client_key(&self, client: ClientId) -> Option<VerificationKey> {
        let replaced = self.replaced.read().unwrap_or_else(PoisonError::into_inner);
        replaced.get(&client).copied().unwrap_or_else(|| self.roll.client(client).copied())
    }

    /// From now on the requests of these clients are valid with these keys, unless a client has another key here.
    /// Otherwise this member would vote against a request that others wait for.
    pub(crate) fn accept_foreign_clients(&self, keys: impl Iterator<Item = (ClientId, PublicKey)>) {
        let keys = keys.filter(|it| self.roll.client(it.0).is_none());
        let keys = keys.filter_map(|(client, key)| Some((client, usable(key).ok()?))).collect();
        *self.foreign.write().unwrap_or_else(PoisonError::into_inner) = keys;
    }

    /// From now on these clients have these keys, or none. A weak key counts as none. Returns the clients for which that is new.
    pub(crate) fn replace_client_keys(
        &self,
        keys: &[(ClientId, Option<PublicKey>)],
    ) -> Vec<ClientId> {
        let mut changed = Vec::new();
        for &(client, key) in keys {
            let mut replaced = self.replaced.write().unwrap_or_else(PoisonError::into_inner);
            if replaced.get(&client).map(|it| it.map(|it| PublicKey::new(it.into()))) != Some(key) {
                replaced.insert(client, key.and_then(|it| usable(it).ok()));
                self.known().forget(Speaker::Client(client));
                changed.push(client);
            }
        }
        changed
    }

    /// Each member with its key, in the order of the slots.
    pub(crate) fn member_keys(&self) -> Vec<(Slot, PublicKey)> {
        self.roll.member_keys()
    }

    /// The keys from before replacements of members, which still count in certificates.
    #[must_use]
    pub fn former_keys(&self) -> Vec<FormerKeys> {
        self.former().iter().map(|it| it.keys.clone()).collect()
    }

    /// From now on, former keys count in certificates.
    ///
    /// # Errors
    /// [`RollError`] if a key is invalid.
    pub fn accept_former_keys(&self, keys: FormerKeys) -> Result<(), RollError> {
        let former = Former::new(keys, &self.scope)?;
        let mut all = self.former.write().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| it.keys.members != former.keys.members);
        all.push(former);
        Ok(())
    }

    /// Forgets the former keys that count only up to a stable checkpoint.
    pub(crate) fn forget_former_keys(&self, stable: Index) {
        let mut all = self.former.write().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| stable < it.keys.until);
    }

    fn former(&self) -> std::sync::RwLockReadGuard<'_, Vec<Former>> {
        self.former.read().unwrap_or_else(PoisonError::into_inner)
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
        Ok(Checked(message))
    }

    /// Whether a member has signed a message in this scope, with the key that it has now.
    pub(crate) fn was_signed_in(&self, scope: &Scope, message: &Signed<Message>) -> bool {
        let Signed { from, what, signature } = *message;
        let bytes = signed_bytes(&what.into(), scope, from);
        self.roll.member(from).is_some_and(|key| {
            Claim { from, key: *key, bytes, signature, name: None, former: Vec::new() }.is_valid()
        })
    }

    /// Checks messages that the machine wants, in batches. Each result is the same as that of a single check.
    #[must_use]
    pub fn messages(
        &self,
        messages: Vec<Signed<Message>>,
    ) -> Vec<Result<Checked<Signed<Message>>, Rejected>> {
        self.each(messages, |it| self.claim_of(&it.what.into(), it.from, &it.signature))
    }

    /// Checks a view-change message and its certificates.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn view_change(
        &self,
        it: SignedViewChange,
        wants: bool,
    ) -> Result<Checked<SignedViewChange>, Rejected> {
        wanted(wants)?;
        let Signed { from, what, signature } = &it.change;
        self.is_sound(what, &it.proofs)?;
        self.member(&Statement::ViewChange(what), *from, signature)?;
        self.proofs(what, &it.proofs)?;
        Ok(Checked(it))
    }

    /// Checks a new-view message, which only the primary of its view may send.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn new_view(
        &self,
        it: SignedNewView,
        wants: bool,
    ) -> Result<Checked<SignedNewView>, Rejected> {
        wanted(wants)?;
        if self.primary_of(it.view) != Some(it.from) {
            return Err(Rejected::Unsound);
        }
        let mut senders = Members::NONE;
        for ((from, change), (_, proofs)) in it.changes.iter().zip(it.proofs.iter()) {
            let is_second = senders.contains(*from);
            senders = senders.with(*from);
            if is_second || change.view != it.view {
                return Err(Rejected::Unsound);
            }
            self.is_sound(change, proofs)?;
        }
        if it.proofs.len() != it.changes.len() {
            return Err(Rejected::Unsound);
        }
        self.are_enough(senders)?;
        let named = named(&it.changes, &self.scope);
        let statement = Statement::NewView { view: it.view, changes: &named };
        let mut own = self.claim_of(&statement, it.from, &it.signature);
        if let Ok(Some(own)) = &mut own {
            // The digests of the view-change messages depend on the keys too.
            let former = self.former();
            let signed = former.iter().filter_map(|former| {
                let named = super::verifier::named(&it.changes, &former.scope);
                former.member(&Statement::NewView { view: it.view, changes: &named }, it.from)
            });
            own.former = signed.collect();
        }
        self.are_right(&[own])?;
        for ((from, change), (signature, proofs)) in it.changes.iter().zip(it.proofs.iter()) {
            self.are_right(&[self.certified(&Statement::ViewChange(change), *from, signature)])?;
            self.proofs(change, proofs)?;
        }
        Ok(Checked(it))
    }

    /// Checks the proof of a checkpoint. The checkpoint with which the group began needs none.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn stable(&self, it: SignedStable, wants: bool) -> Result<Checked<SignedStable>, Rejected> {
        wanted(wants)?;
        self.is_proved(&it.stable, &it.certificate)?;
        let said = Statement::Checkpoint(it.stable.checkpoint);
        self.certificate(&said, it.stable.signers, &it.certificate)?;
        Ok(Checked(it))
    }

    /// Checks the certificate of a prepared value that this member has read from its disk.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn prepared(&self, it: SignedPrepared) -> Result<Checked<SignedPrepared>, Rejected> {
        self.are_enough(it.prepared.signers)?;
        let said = Statement::Vote(it.prepared.vote());
        self.certificate(&said, it.prepared.signers, &it.certificate)?;
        Ok(Checked(it))
    }

    /// Checks a client's request.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn request(&self, request: Request, wants: bool) -> Result<Checked<Request>, Rejected> {
        wanted(wants)?;
        self.are_right(&[self.claim_of_client(&request)])?;
        Ok(Checked(request))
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
        Ok(Checked(reply))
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
        match &it {
            Accusation::Messages(first, second) => {
                for said in [first, second] {
                    self.member(&said.what.into(), said.from, &said.signature)?;
                }
            }
            Accusation::ViewChanges(first, second) => {
                for said in [first, second] {
                    self.member(&Statement::ViewChange(&said.what), said.from, &said.signature)?;
                }
            }
            Accusation::NewViews(first, second) => {
                for said in [first, second] {
                    let changes = named(&said.what.changes, &self.scope);
                    let statement = Statement::NewView { view: said.what.view, changes: &changes };
                    self.member(&statement, said.from, &said.signature)?;
                }
            }
        }
        Ok(Checked(it))
    }

    /// The primary of a view, by the same rule as in the machine: the members take turns.
    pub(super) fn primary_of(&self, view: View) -> Option<Slot> {
        let members = self.roll.members();
        let turn = view.number().checked_rem(members.len() as u64)?;
        members.iter().nth(usize::try_from(turn).ok()?)
    }

    fn is_sound(&self, change: &ViewChange, proofs: &Proofs) -> Result<(), Rejected> {
        let is_sound = change.is_sound(self.roll.members(), &self.floor, self.slots)
            && proofs.claims.len() == change.claims.len();
        if !is_sound {
            return Err(Rejected::Unsound);
        }
        self.is_proved(&change.stable, &proofs.stable)?;
        let mut claims = change.claims.iter().zip(proofs.claims.iter());
        claims.try_for_each(|(claim, proof)| self.names_signers(claim.signers, proof))
    }

    fn is_proved(&self, stable: &Stable, proof: &Certificate) -> Result<(), Rejected> {
        if !stable.is_sound(self.roll.members(), &self.floor) {
            return Err(Rejected::Unsound);
        }
        self.names_signers(stable.signers, proof)
    }

    /// Checks that the signers are members, with one signature for each.
    fn names_signers(&self, signers: Members, proof: &Certificate) -> Result<(), Rejected> {
        if !signers.minus(self.roll.members()).is_empty() {
            Err(Rejected::NoSuchSigner)
        } else if proof.signatures.len() != signers.len() {
            Err(Rejected::Unsound)
        } else {
            Ok(())
        }
    }

    fn are_enough(&self, senders: Members) -> Result<(), Rejected> {
        let members = self.roll.members();
        if !senders.minus(members).is_empty() {
            Err(Rejected::NoSuchSigner)
        } else if !is_quorum(senders, members) {
            Err(Rejected::Unsound)
        } else {
            Ok(())
        }
    }

    fn proofs(&self, change: &ViewChange, proofs: &Proofs) -> Result<(), Rejected> {
        let stable = Statement::Checkpoint(change.stable.checkpoint);
        let mut claims = self.claims(&stable, change.stable.signers, &proofs.stable)?;
        for (claim, proof) in change.claims.iter().zip(proofs.claims.iter()) {
            claims.extend(self.claims(&Statement::Vote(claim.vote()), claim.signers, proof)?);
        }
        self.are_right(&claims)
    }

    fn certificate(
        &self,
        said: &Statement<'_>,
        signers: Members,
        proof: &Certificate,
    ) -> Result<(), Rejected> {
        self.are_right(&self.claims(said, signers, proof)?)
    }

    fn claims(
        &self,
        statement: &Statement<'_>,
        signers: Members,
        proof: &Certificate,
    ) -> Result<Vec<Open>, Rejected> {
        let signed = proof.of(signers).ok_or(Rejected::Unsound)?;
        Ok(signed.map(|(signer, it)| self.certified(statement, signer, &it)).collect())
    }

    /// Checks the signature of a member.
    pub(super) fn member(
        &self,
        statement: &Statement<'_>,
        from: Slot,
        signature: &Signature,
    ) -> Result<(), Rejected> {
        self.are_right(&[self.claim_of(statement, from, signature)])
    }

    fn claim_of(&self, said: &Statement<'_>, from: Slot, signature: &Signature) -> Open {
        let key = *self.roll.member(from).ok_or(Rejected::NoSuchSigner)?;
        let bytes = signed_bytes(said, &self.scope, from);
        let name = is_repeated(said).then(|| (Speaker::Member(from), name_of(&bytes, signature)));
        if name.is_some_and(|name| self.is_known(name)) {
            return Ok(None);
        }
        Ok(Some(Claim { from, key, bytes, signature: *signature, name, former: Vec::new() }))
    }

    /// A signature in a certificate, which may be one of a former key.
    fn certified(&self, said: &Statement<'_>, from: Slot, signature: &Signature) -> Open {
        let mut claim = self.claim_of(said, from, signature)?;
        if let Some(claim) = &mut claim {
            claim.former = self.former().iter().filter_map(|it| it.member(said, from)).collect();
        }
        Ok(claim)
    }

    fn claim_of_client(&self, request: &Request) -> Open {
        if request.client == RAISER {
            return self.decrees(request).map(|()| None);
        }
        let foreign = || {
            self.foreign
                .read()
                .unwrap_or_else(PoisonError::into_inner)
                .get(&request.client)
                .copied()
        };
        let key = self.client_key(request.client).or_else(foreign).ok_or(Rejected::NoSuchSigner)?;
        if let (content, Some(path)) = shared::split(&request.command) {
            let said = request.statement_with(content);
            let is_in = |scope: &Scope| {
                self.is_shared(&key, &signed_bytes(&said, scope, CLIENT), path, &request.signature)
            };
            if is_in(&self.scope) || self.former().iter().any(|it| is_in(&it.scope)) {
                return wanted(self.takes_shared()).map(|()| None);
            }
        }
        let said = request.statement();
        let bytes = signed_bytes(&said, &self.scope, CLIENT);
        let name = (Speaker::Client(request.client), name_of(&bytes, &request.signature));
        if self.is_known(name) {
            return Ok(None);
        }
        // The client has sent the request before a member was replaced.
        let former = self.former();
        let former =
            former.iter().map(|it| (key, signed_bytes(&said, &it.scope, CLIENT))).collect();
        let (signature, name) = (request.signature, Some(name));
        Ok(Some(Claim { from: CLIENT, key, bytes, signature, name, former }))
    }

    fn claim_of_reply(&self, reply: &Reply) -> Open {
        if let ((content, Some(path)), Some(key)) =
            (shared::split(&reply.result), self.roll.member(reply.from))
            && self.is_shared(
                key,
                &signed_bytes(&reply.statement_with(content), &self.scope, reply.from),
                path,
                &reply.signature,
            )
        {
            return Ok(None);
        }
        self.claim_of(&reply.statement(), reply.from, &reply.signature)
    }

    /// Whether the signature is one of the root to which this path leads. It is checked at once, so that the other leaves find it known.
    fn is_shared(
        &self,
        key: &VerificationKey,
        leaf: &[u8],
        path: Path<'_>,
        signature: &Signature,
    ) -> bool {
        if path.is_empty() {
            return false;
        }
        let bytes = path.signed_bytes(leaf);
        let name = name_of(&[key.as_ref(), &bytes].concat(), signature);
        let is_known = self.known().contains_root(&name);
        let counter = if is_known { &self.spared } else { &self.made };
        counter.fetch_add(1, Ordering::Relaxed);
        let is_new = !is_known && validity::is_valid(key, &bytes, signature);
        if is_new {
            self.known().insert_root(name);
        }
        is_known || is_new
    }

    /// Whether this signature was checked before and is valid.
    fn is_known(&self, (signer, name): (Speaker, Digest)) -> bool {
        let is_known = self.known().contains(signer, &name);
        self.spared.fetch_add(is_known.into(), Ordering::Relaxed);
        is_known
    }

    fn each<T>(
        &self,
        items: Vec<T>,
        claim_of: impl Fn(&T) -> Open,
    ) -> Vec<Result<Checked<T>, Rejected>> {
        let claims: Vec<_> = items.iter().map(claim_of).collect();
        let verdicts = self.verdicts(&claims);
        items.into_iter().zip(verdicts).map(|(it, verdict)| verdict.map(|()| Checked(it))).collect()
    }

    /// Stops after the first batch that contains an invalid signature.
    fn are_right(&self, claims: &[Open]) -> Result<(), Rejected> {
        self.verdicts(claims).collect()
    }

    /// Checks signatures in batches. If a batch contains an invalid signature, checks each one alone. So a
    /// lying member can make the signatures of others cost at most a third more than without batches.
    fn verdicts<'a>(
        &'a self,
        claims: &'a [Open],
    ) -> impl Iterator<Item = Result<(), Rejected>> + 'a {
        claims.chunks(BATCH).flat_map(move |some| {
            let are_valid = validity::are_valid(&Vec::from_iter(some.iter().flatten().flatten()));
            some.iter().map(move |claim| self.verdict(claim, are_valid))
        })
    }

    /// The same for messages and requests of any councils, each with the verifier of its own. A valid message is returned.
    pub(crate) fn verdicts_across<'a>(
        all: impl Iterator<Item = (&'a Self, Single<'a>)>,
    ) -> Vec<Verdict> {
        let all = Vec::from_iter(all.map(|(verifier, single)| match single {
            Single::Message(it) => {
                (verifier, Some(it), verifier.claim_of(&it.what.into(), it.from, &it.signature))
            }
            Single::Request(it) => (verifier, None, verifier.claim_of_client(it)),
            Single::Other => (verifier, None, Ok(None)),
        }));
        let verdicts = all.chunks(BATCH).flat_map(|some| {
            let are_valid = validity::are_valid(&Vec::from_iter(
                some.iter().flat_map(|it| it.2.iter().flatten()),
            ));
            some.iter().map(move |(verifier, message, claim)| {
                verifier.verdict(claim, are_valid).map(|()| message.map(|it| Checked(*it)))
            })
        });
        verdicts.collect()
    }

    fn verdict(&self, claim: &Open, is_batch_valid: bool) -> Result<(), Rejected> {
        let Some(it) = claim.as_ref().map_err(|rejected| *rejected)? else { return Ok(()) };
        self.made.fetch_add(1, Ordering::Relaxed);
        if is_batch_valid || it.is_valid() {
            it.name.into_iter().for_each(|(by, name)| self.known().insert(by, name));
            return Ok(());
        }
        // Not remembered, because the signature counts only in certificates.
        if it.was_valid() { Ok(()) } else { Err(Rejected::Forged(it.from)) }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        // The cache is consistent after every call, so it can be used even if a thread has panicked.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether other messages may contain this one again, so that it is worth remembering.
const fn is_repeated(statement: &Statement<'_>) -> bool {
    matches!(
        statement,
        Statement::Vote(Vote { phase: Phase::Prepare, .. })
            | Statement::Checkpoint(_)
            | Statement::ViewChange(_)
    )
}

/// The part of a new-view message that its primary signs: the digests of the view-change messages, with their
/// senders.
pub(super) fn named(changes: &[(Slot, ViewChange)], scope: &Scope) -> Vec<(Slot, Digest)> {
    let name = |(from, change): &(Slot, ViewChange)| {
        (*from, statement_digest(&Statement::ViewChange(change), scope, *from))
    };
    changes.iter().map(name).collect()
}

const fn wanted(wants: bool) -> Result<(), Rejected> {
    if wants { Ok(()) } else { Err(Rejected::Unwanted) }
}
