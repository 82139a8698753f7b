//! Sends signed requests: the [broadcasting client](crate::client::broadcast) with signatures, and with numbers that it learns from the members.
//!
//! A client that `f + 1` members have called crowded asks for room before it signs a command, until `f + 1` have some. One of them is correct,
//! so liars neither hold a client back nor let it in. After half of its time it gives up, because the command needs the other half.
//! A member that offers room only later, or never, counts as crowded too.
//! A command that the charter has refused as [full](crate::group::Answer::Full) has no effect, so the client asks for room and signs it again.

mod queries;

use super::chain::Chain;
use super::{Context, Outcome, Output, Own, Refusal};
use crate::bounded::{List, Map};
use crate::client::broadcast::{self, Answer, Input, Kind};
use crate::codec::{Codec, decode_all};
use crate::group::{Decree, OPERATOR};
use crate::hlc::Stamp;
use crate::id::{ClientId, Digest, EntryId, Members, NodeId, Slot};
use crate::limits::{IS_INLINE, MOST};
use crate::machine::Machine;
use crate::member::buffers::bytes_of;
use crate::member::config::slot_among;
use crate::member::encoded::{Command, SharedCommand};
use crate::member::paths::{read_path, root_of};
use crate::member::requests::{
    Ask, Attempt, BETWEEN_KNOCKS, DECREE, Reply, SignedDecree, Verdict, WITH_ROOM, identity,
    name_of_answer,
};
use crate::member::{Bytes, Keys, PublicKey};
use crate::quorum;
use crate::rng::Rng;
use crate::state_machine::Position;
use crate::time::{Instant, Span};

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Signing<R, K> {
    pub(super) id: ClientId,
    pub(super) keys: K,
    pub(super) chain: Chain,
    identity: Digest,
    attempt: Attempt,
    /// The highest number that this client has used or learned, and whether the next one is probably free.
    last: u64,
    is_numbered: bool,
    decree: List<u8, DECREE>,
    /// Why members have refused the request, while the client withdraws it.
    refusal: Option<Refusal>,
    /// Whether a council with lower rules does not allow the request.
    pub(super) needs_rules_8: bool,
    gives_up_at: Instant,
    /// The members that have said that too many clients wait, since this one has last begun to ask for room.
    crowded: Members,
    machine: broadcast::Client<(), Result<Verdict<R>, Refusal>>,
    round: Option<Round>,
}

/// The request, or a question that comes before it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Round {
    name: Digest,
    frame: Bytes,
    awaits: Awaits,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Awaits {
    /// The client's last number, which these members have told.
    Number(Map<Slot, u64, { MOST.members }>),
    /// Room for the command, which these members have.
    Room(Members),
    Verdict,
    /// The answer to a query.
    Answer,
}

fn config(own: &Own, resend: Span, give_up: Span) -> broadcast::Config {
    // Clients that have begun together must not repeat together.
    let spread = Rng::new(own.number).below(resend.divided(4).as_micros());
    let resend = resend.plus(Span::micros(spread));
    let members = Members::first(own.config.contacts.len());
    broadcast::Config { members, first: 0, resend, give_up }
}

/// The verdict in a reply, if `key` has signed it for the request with this name.
fn verdict_in<R: Codec, K: Keys>(
    keys: &K,
    key: &PublicKey,
    request: Digest,
    reply: Reply,
    mut rest: &[u8],
) -> Option<Verdict<R>> {
    let proof = Codec::decode(&mut rest).ok()?;
    let path = match reply {
        Reply::Signed => None,
        Reply::Shared if !IS_INLINE => Some(read_path(&mut rest).ok()?),
        _ => return None,
    };
    let name = name_of_answer::<K>(request, &|sink| sink.put(rest));
    let signed = path.map_or(name, |it| root_of::<K>(name, it));
    keys.verify(key, signed.bytes(), &proof).then(|| decode_all(rest).ok())?
}

impl<R: Codec + Clone + Eq + 'static, K: Keys> Signing<R, K> {
    pub(super) fn new(own: &Own, (id, keys): (ClientId, K)) -> Self {
        let identity = identity::<K>(&own.config);
        let number = if IS_INLINE { 0 } else { Attempt::READS_PATHS };
        let attempt = Attempt { client: !own.number, number };
        Self {
            id,
            keys,
            chain: Chain::new(own),
            identity,
            attempt,
            last: 0,
            is_numbered: false,
            decree: List::new(),
            refusal: None,
            needs_rules_8: false,
            gives_up_at: Instant::ORIGIN,
            crowded: Members::NONE,
            machine: broadcast::Client::new(config(own, own.config.timeout, own.timeout)),
            round: None,
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.round.as_ref().and(self.machine.deadline())
    }

    pub(super) fn ask(&mut self, command: &[u8], cx: &mut Context<'_, R>) {
        let command = SharedCommand::copy_of(command).map_or(Command::NOTHING, Command::Whole);
        let decree = Decree::Critical(command);
        self.decree = bytes_of(DECREE, encoding!(decree)).unwrap_or_default();
        self.refusal = None;
        self.needs_rules_8 = false;
        self.gives_up_at = cx.now.mono.after(cx.own.timeout);
        self.begin(cx);
    }

    /// Uses the number of the request for one without effect. A liar may keep a refused request, and have it ordered after an upgrade. So
    /// the refusal holds only once the number is used.
    fn withdraw(&mut self, refusal: Refusal, cx: &mut Context<'_, R>) {
        let nothing = Decree::<Command>::Wish { epoch: 0 };
        self.decree = bytes_of(DECREE, encoding!(nothing)).unwrap_or_default();
        self.refusal = Some(refusal);
        self.last = self.last.saturating_sub(1);
        self.begin(cx);
    }

    /// Handles what `f + 1` members have said alike.
    fn conclude(&mut self, answer: Result<Verdict<R>, Refusal>, cx: &mut Context<'_, R>) {
        match (answer, self.refusal) {
            (Ok(Verdict::Said(_)), Some(refusal)) | (Err(refusal), None) => {
                self.end(Outcome::Refused(refusal), cx);
            }
            // The request itself may have used the number.
            (_, Some(_)) => self.end(Outcome::Unknown, cx),
            (Ok(Verdict::Void), None) => {
                self.is_numbered = false;
                self.begin(cx);
            }
            (Ok(Verdict::Said(crate::group::Answer::NotAllowed)), None) if self.needs_rules_8 => {
                self.end(Outcome::Refused(Refusal::TooNew), cx);
            }
            (Ok(Verdict::Said(crate::group::Answer::Full)), None)
                if self.id != OPERATOR && self.time_for_room(cx) > Span::ZERO =>
            {
                self.crowded = Members::first(cx.own.config.contacts.len());
                self.begin(cx);
            }
            (Ok(Verdict::Unfit(why)), None) => self.withdraw(why.refusal(), cx),
            (Ok(verdict), None) => self.end(verdict.outcome(Outcome::Done), cx),
        }
    }

    fn begin(&mut self, cx: &mut Context<'_, R>) {
        if self.must_ask_for_room(cx.own) {
            self.crowded = Members::NONE;
            self.attempt.number = self.attempt.number.saturating_add(1);
            let frame = cx.frame(self.attempt, Ask::Ticket, &|sink| sink.put(WITH_ROOM));
            let frame = frame.unwrap_or_default();
            let awaits = Awaits::Room(Members::NONE);
            return self.broadcast(Round { name: Digest::NULL, frame, awaits }, cx);
        }
        self.sign(cx);
    }

    fn must_ask_for_room(&self, own: &Own) -> bool {
        let is_crowded = self.crowded.len() > quorum::liars(own.config.contacts.len());
        is_crowded && self.refusal.is_none() && self.id != OPERATOR
    }

    fn time_for_room(&self, cx: &Context<'_, R>) -> Span {
        self.gives_up_at.since(cx.now.mono).minus(cx.own.timeout.divided(2))
    }

    fn sign(&mut self, cx: &mut Context<'_, R>) {
        self.attempt.number = self.attempt.number.saturating_add(1);
        self.last = self.last.saturating_add(self.is_numbered.into());
        let decree = if self.is_numbered { self.decree.clone() } else { List::new() };
        let (name, signed) = SignedDecree {
            client: self.id,
            sequence: self.last,
            salt: self.attempt,
            decree,
            proof: (),
        }
        .sign(&self.keys, self.identity);
        let Some(frame) = cx.frame(self.attempt, Ask::Signed, encoding!(signed)) else {
            return self
                .end(Outcome::Refused(Refusal::Council(crate::group::Answer::TooLarge)), cx);
        };
        let awaits = if self.is_numbered { Awaits::Verdict } else { Awaits::Number(Map::new()) };
        self.broadcast(Round { name, frame, awaits }, cx);
    }

    /// Sends what is under way to the new contacts. It keeps its number and its name, so it takes effect at most once.
    pub(super) fn follow_contacts(&mut self, cx: &mut Context<'_, R>) {
        self.crowded = Members::NONE;
        let Some(round) = self.round.take() else { return };
        let awaits = match round.awaits {
            Awaits::Number(_) => Awaits::Number(Map::new()),
            Awaits::Room(_) => Awaits::Room(Members::NONE),
            other @ (Awaits::Verdict | Awaits::Answer) => other,
        };
        self.broadcast(Round { awaits, ..round }, cx);
    }

    fn broadcast(&mut self, round: Round, cx: &mut Context<'_, R>) {
        let left = self.gives_up_at.since(cx.now.mono);
        let timeout = cx.own.config.timeout;
        self.machine.renew(match round.awaits {
            Awaits::Room(_) => {
                config(cx.own, timeout.times(BETWEEN_KNOCKS), self.time_for_room(cx))
            }
            Awaits::Number(_) | Awaits::Verdict | Awaits::Answer => config(cx.own, timeout, left),
        });
        self.round = Some(round);
        self.step(Input::Ask { work: (), kind: Kind::Command }, cx);
    }

    fn step(&mut self, input: Input<(), Result<Verdict<R>, Refusal>>, cx: &mut Context<'_, R>) {
        let (Some(round), mut outputs) = (&mut self.round, List::<_, 1>::new()) else { return };
        // The machine is renewed for each request.
        let _ = self.machine.step(cx.now, input, &mut outputs);
        match outputs.pop() {
            Some(broadcast::Output::Send { to, .. }) => {
                let to = match &round.awaits {
                    Awaits::Room(given) => to.minus(*given),
                    Awaits::Number(_) | Awaits::Verdict | Awaits::Answer => to,
                };
                for node in to.iter().filter_map(|it| cx.own.config.contacts.get(it.position())) {
                    (cx.out)(Output::Send { to: node.id, bytes: round.frame.clone() });
                }
            }
            Some(broadcast::Output::Done(broadcast::Outcome::Done(it))) if round.is_query() => {
                self.end(queries::outcome_of(it.answer), cx);
            }
            Some(broadcast::Output::Done(broadcast::Outcome::Done(it))) => {
                self.conclude(it.answer, cx);
            }
            Some(broadcast::Output::Done(broadcast::Outcome::Unknown)) => {
                if round.awaits == Awaits::Verdict {
                    self.is_numbered = false;
                    self.end(Outcome::Unknown, cx);
                } else {
                    if let Awaits::Room(given) = round.awaits {
                        self.crowded = Members::first(cx.own.config.contacts.len()).minus(given);
                    }
                    self.end(Outcome::Refused(Refusal::Unavailable), cx);
                }
            }
            None => {}
        }
    }

    fn end(&mut self, outcome: Outcome<R>, cx: &mut Context<'_, R>) {
        self.round = None;
        (cx.out)(Output::Done(outcome));
    }

    pub(super) fn hear(
        &mut self,
        (node, attempt): (NodeId, Attempt),
        reply: Reply,
        rest: &[u8],
        cx: &mut Context<'_, R>,
    ) {
        let contacts = &cx.own.config.contacts;
        let Some((round, from)) =
            self.round.as_mut().filter(|_| attempt == self.attempt).zip(slot_among(contacts, node))
        else {
            return;
        };
        let key = contacts.get(from.position()).and_then(|it| it.key);
        let verdict = key.and_then(|key| verdict_in(&self.keys, &key, round.name, reply, rest));
        let answer = match (reply, verdict, &mut round.awaits) {
            (Reply::Crowded, _, awaits) => {
                self.crowded = self.crowded.with(from);
                if matches!(awaits, Awaits::Number(_)) && self.must_ask_for_room(cx.own) {
                    self.begin(cx);
                }
                return;
            }
            (Reply::Ticket { .. } | Reply::Room, _, Awaits::Room(given)) => {
                *given = given.with(from);
                if matches!(reply, Reply::Room) {
                    // The client has stood in that member's line.
                    self.crowded = self.crowded.with(from);
                }
                if given.len() > quorum::liars(contacts.len()) {
                    // The command follows the question for the number at once.
                    self.crowded = if self.is_numbered { self.crowded } else { Members::NONE };
                    self.sign(cx);
                }
                return;
            }
            // These have no signature, so they end only a question or a query.
            (Reply::Foreign, _, Awaits::Number(_) | Awaits::Answer) => Err(Refusal::OtherConfig),
            (Reply::Ticket { .. }, _, Awaits::Answer) => Err(Refusal::TooNew),
            (Reply::Rejected, _, Awaits::Answer) => Err(Refusal::NoQuery),
            (Reply::Rejected, _, Awaits::Number(_)) => Err(Refusal::UnknownKey),
            (_, Some(Verdict::Last(number)), Awaits::Number(numbers)) => {
                let _ = numbers.insert(from, number);
                self.adopt_number(quorum::correct(contacts.len()), cx);
                return;
            }
            (_, Some(verdict), Awaits::Verdict | Awaits::Answer) => Ok(verdict),
            _ => return,
        };
        // The signature names the request, so the answer needs no position.
        let at = Position { entry: EntryId::ZERO, stamp: Stamp::ZERO };
        self.step(Input::Reply { from, sequence: 1, answer: Answer { at, answer } }, cx);
    }

    /// Ends the question and sends the request, if so many members have answered.
    fn adopt_number(&mut self, least: usize, cx: &mut Context<'_, R>) {
        let Some(Round { awaits: Awaits::Number(numbers), .. }) = &self.round else { return };
        if numbers.len() < least {
            return;
        }
        // The highest number that a correct member has reached, so no liar uses the numbers up.
        let liars = quorum::liars(cx.own.config.contacts.len());
        let is_supported =
            |number: &&u64| numbers.values().filter(|it| it >= number).count() > liars;
        self.last = numbers.values().filter(is_supported).fold(self.last, |last, it| last.max(*it));
        self.is_numbered = true;
        self.begin(cx);
    }

    pub(super) fn settle(&mut self, cx: &mut Context<'_, R>) {
        if self.deadline().is_some_and(|at| at <= cx.now.mono) {
            if self.id == OPERATOR && cx.now.mono < self.gives_up_at {
                // One contact may have been removed, by the very request that is repeated. A number that is too low only makes it void.
                self.adopt_number(
                    quorum::correct(cx.own.config.contacts.len()).saturating_sub(1),
                    cx,
                );
            }
            self.step(Input::Tick, cx);
        }
    }
}
