//! The clients with keys. They add notes: as commands of a council, or as critical commands of a hybrid group. No liar can touch these.

use super::Kind;
use super::application::Watched;
use super::coverage::ServerMark;
use super::deployment::Deployment;
use super::files::GROUP;
use super::lines::Who;
use super::platform::keys_of;
use super::state::{AnyCommand, AnyResponse, Command, Found, Notes, Query, Response, State};
use crate::swarm::oracle::{Verdict, Violation, ensure};
use crate::world::Clocks;
use quorate::client::broadcast::{self, Outcome};
use quorate::group::Decree;
use quorate::id::{ClientId, Slot};
use quorate::time::Span;
use quorate_host::client::signed::{Call, Caller};
use quorate_host::config::council::Config;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Rules};
use quorate_host::service::application::Hosted;
use quorate_host::service::either::Extended::First;
use quorate_host::signing::{Hello, Reply};
use quorate_host::sorted::{SortedMap, SortedSet};
use std::sync::Arc;

/// How many clients have keys, and the number before those of their keys.
pub(super) const SIGNED: u64 = 2;
pub(super) const CLIENT_KEYS: u64 = 100;
/// How long a client waits for an answer.
const GIVE_UP: Span = Span::secs(20);
const CLOCKS: Clocks = Clocks::starting_at(1);

struct Signer {
    caller: Caller,
    /// The note that it adds, or none if it reads. And how many notes there were at least when it began.
    asked: Option<(Option<u64>, u64)>,
}

/// All clients with keys, and what they have learned.
pub(super) struct Signers {
    all: Vec<Signer>,
    pub(super) tick_at: u64,
    /// How many notes were sent. That is also the last note.
    sent: u64,
    /// What the notes have added up to, by their count, and the last of them if its client was answered.
    seen: SortedMap<u64, (Notes, Option<u64>)>,
    /// Since the faults have ended: the clients that were answered, and the nodes that have executed a request.
    pub(super) answered: SortedSet<usize>,
    pub(super) executing: SortedSet<usize>,
}

impl Default for Signers {
    fn default() -> Self {
        let (answered, executing) = Default::default();
        let seen = SortedMap::from([(0, (Notes::default(), None))]);
        Self { all: Vec::new(), tick_at: u64::MAX, sent: 0, seen, answered, executing }
    }
}

impl Signers {
    pub(super) fn add(&mut self, config: &Config, seed: u64) {
        let id = self.all.len() as u64 + 1;
        let keys = Arc::new(keys_of(CLIENT_KEYS + id));
        let caller = Caller::new(config, keys, ClientId::new(id), 0, GIVE_UP, seed);
        self.all.push(Signer { caller: caller.expect("the keys are sound"), asked: None });
    }

    pub(super) fn hello(&self, signer: usize, at: usize, nonce: u64) -> Hello {
        self.all[signer].caller.greeter()(Slot::new(at as u8), nonce)
    }

    /// A client that was not answered since the faults have ended.
    pub(super) fn unanswered(&self) -> Option<usize> {
        (0..self.all.len()).find(|it| !self.answered.contains(it))
    }

    /// Checks an answer against all earlier ones.
    fn check(&mut self, notes: Notes, (note, before): (Option<u64>, u64)) -> Verdict {
        let (count, least) = (notes.count, before + u64::from(note.is_some()));
        ensure((least..=self.sent).contains(&count), "N7", || {
            format!("there are {count} notes; {least} were answered, and {} were sent", self.sent)
        })?;
        let known = self.seen.entry(count).or_insert((notes, None));
        ensure(known.0 == notes && (note.is_none() || known.1.is_none()), "N7", || {
            format!("note {note:?} is answered with {notes:?}, after {known:?}")
        })?;
        known.1 = known.1.or(note);
        for count in [count, count + 1] {
            let before = count.checked_sub(1).and_then(|it| self.seen.get(&it));
            if let (Some(before), Some((notes, Some(note)))) = (before, self.seen.get(&count)) {
                ensure(before.0.and(*note) == *notes, "N7", || {
                    format!("{notes:?} does not follow from {before:?} and note {note}")
                })?;
            }
        }
        Ok(())
    }
}

impl Deployment {
    /// Lets idle clients begin a request. Each costs many signatures, and a critical command ends an epoch, so they are rare.
    pub(super) fn sign_at_random(&mut self, is_eager: bool) -> Verdict {
        let is_council = self.settings.kind == Kind::Council;
        for signer in 0..self.signers.all.len() {
            let is_needed = is_eager && !self.signers.answered.contains(&signer);
            let begins = is_needed || self.world.rng.below(if is_council { 24 } else { 144 }) == 0;
            if !begins || self.signers.all[signer].asked.is_some() {
                continue;
            }
            let reads = is_council && self.world.rng.below(4) == 0;
            self.signers.sent += u64::from(!reads);
            let note = self.signers.sent;
            let command: AnyCommand = First(Command::Note(note));
            let bytes = match (reads, is_council) {
                (true, _) => Asked::<(), _>::Read(Query::Notes).to_bytes(),
                (_, true) => Asked::<_, ()>::Command(command).to_bytes(),
                _ => Asked::<_, ()>::Command(Decree::Critical(command)).to_bytes(),
            };
            let kind = if reads { broadcast::Kind::Read } else { broadcast::Kind::Command };
            let before = self.signers.seen.last_key_value().map_or(0, |it| *it.0);
            self.signers.all[signer].asked = Some(((!reads).then_some(note), before));
            self.ask_signed(signer, kind, &bytes.unwrap_or_default())?;
        }
        Ok(())
    }

    /// Lets a client begin a request. Returns whether it has.
    pub(super) fn ask_signed(
        &mut self,
        signer: usize,
        kind: broadcast::Kind,
        bytes: &[u8],
    ) -> Result<bool, Violation> {
        let (caller, mut calls) = (&mut self.signers.all[signer].caller, Vec::new());
        let has_begun = caller.ask(CLOCKS.show(self.world.now), kind, bytes, &mut calls);
        self.perform_calls(signer, calls).map(|()| has_begun)
    }

    pub(super) fn tick_signers(&mut self) -> Verdict {
        let now = CLOCKS.show(self.world.now);
        for signer in 0..self.signers.all.len() {
            let (caller, mut calls) = (&mut self.signers.all[signer].caller, Vec::new());
            if caller.deadline().is_some_and(|it| it <= now.mono) {
                caller.tick(now, &mut calls);
            }
            self.perform_calls(signer, calls)?;
        }
        Ok(())
    }

    pub(super) fn signed_reply(&mut self, signer: usize, at: usize, reply: Reply) -> Verdict {
        self.signers.executing.extend((!reply.is_stale).then_some(at));
        let (caller, mut calls) = (&mut self.signers.all[signer].caller, Vec::new());
        let hear = match (self.has_application, self.settings.kind) {
            (false, Kind::Council) => Caller::hear::<State>,
            (false, _) => Caller::hear::<Rules<State>>,
            (true, Kind::Council) => Caller::hear::<Hosted<Watched>>,
            (true, _) => Caller::hear::<Rules<Hosted<Watched>>>,
        };
        hear(caller, CLOCKS.show(self.world.now), reply, &mut calls);
        self.perform_calls(signer, calls)
    }

    fn perform_calls(&mut self, signer: usize, calls: Vec<Call>) -> Verdict {
        self.world.events += 1;
        let deadlines = self.signers.all.iter().filter_map(|it| it.caller.deadline());
        let next = deadlines.min().and_then(|it| CLOCKS.when(it, self.world.now));
        self.signers.tick_at = next.unwrap_or(u64::MAX).max(self.world.now + 1);
        for call in calls {
            match call {
                Call::Send(to, request) => to.iter().for_each(|slot| {
                    self.ask(Who::Signer(signer), slot.position(), GROUP, &*request);
                }),
                Call::Done(outcome) if self.has_application => {
                    self.guest_is_answered(signer, outcome)?
                }
                Call::Done(outcome) => self.finish_signed(signer, outcome)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn finish_signed(&mut self, signer: usize, outcome: Outcome<Vec<u8>>) -> Verdict {
        let asked = self.signers.all[signer].asked.take();
        let (Some(asked), Outcome::Done(done)) = (asked, outcome) else {
            self.world.log(|| format!("signed client {signer} gives up {asked:?}"));
            return Ok(());
        };
        let answer = match self.settings.kind {
            Kind::Council => Answered::<AnyResponse, Found>::from_bytes(&done.answer),
            _ => match Answered::<Decided<AnyResponse>, ()>::from_bytes(&done.answer) {
                Some(Answered::Done(Decided::Done(response))) => Some(Answered::Done(response)),
                _ => None,
            },
        };
        self.world.log(|| format!("signed client {signer} receives {answer:?} to {asked:?}"));
        let (Some(Answered::Done(First(Response::Noted(notes))))
        | Some(Answered::Read(Found::Notes(notes)))) = answer
        else {
            let what = format!("signed client {signer} receives {:?}", done.answer);
            return Err(Violation { oracle: "N7", what });
        };
        self.marks.note(ServerMark::Signed);
        self.signers.answered.insert(signer);
        self.signers.check(notes, asked)
    }
}
