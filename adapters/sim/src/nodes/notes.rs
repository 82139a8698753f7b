//! The clients with keys add notes: as commands of a council, or as critical commands of a hybrid group. No liar can touch these.

use super::Kind;
use super::coverage::ServerMark;
use super::deployment::Deployment;
use super::signers::{Purpose, SIGNED, Signed};
use super::state::{AnyCommand, AnyResponse, Command, Found, Notes, Query, Response};
use crate::swarm::oracle::{Verdict, Violation, ensure};
use quorate::client::broadcast;
use quorate::group::Decree;
use quorate::id::GroupId;
use quorate_host::group::council::{self, Answered};
use quorate_host::group::hybrid::Decided;
use quorate_host::service::either::Extended::First;
use quorate_host::sorted::{SortedMap, SortedSet};

/// A request that is under way.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asked {
    group: GroupId,
    /// The note that it adds, or none if it reads.
    note: Option<u64>,
    /// How many notes the group had at least when it began.
    before: u64,
}

/// What the clients have learned of the notes.
#[derive(Default)]
pub(super) struct Notebook {
    /// How many notes were sent. That is also the last note.
    sent: u64,
    /// What the notes of each group have added up to, by their count, and the last of them if its client was answered.
    seen: SortedMap<GroupId, SortedMap<u64, (Notes, Option<u64>)>>,
    /// The clients that were answered since the faults have ended, and by which group.
    pub(super) answered: SortedSet<(usize, GroupId)>,
}

impl Notebook {
    fn of(&mut self, group: GroupId) -> &mut SortedMap<u64, (Notes, Option<u64>)> {
        self.seen.entry(group).or_insert_with(|| SortedMap::from([(0, (Notes::default(), None))]))
    }

    /// Checks an answer against all earlier ones.
    fn check(&mut self, notes: Notes, Asked { group, note, before }: Asked) -> Verdict {
        let (count, least, sent) = (notes.count, before + u64::from(note.is_some()), self.sent);
        ensure((least..=sent).contains(&count), "N7", || {
            format!("there are {count} notes; {least} were answered, and {sent} were sent")
        })?;
        let seen = self.of(group);
        let known = seen.entry(count).or_insert((notes, None));
        ensure(known.0 == notes && (note.is_none() || known.1.is_none()), "N7", || {
            format!("note {note:?} is answered with {notes:?}, after {known:?}")
        })?;
        known.1 = known.1.or(note);
        for count in [count, count + 1] {
            let before = count.checked_sub(1).and_then(|it| seen.get(&it));
            if let (Some(before), Some((notes, Some(note)))) = (before, seen.get(&count)) {
                ensure(before.0.and(*note) == *notes, "N7", || {
                    format!("{notes:?} does not follow from {before:?} and note {note}")
                })?;
            }
        }
        Ok(())
    }
}

/// The bytes of a signed command. In a hybrid group it is a critical one.
pub(super) fn signed(kind: Kind, command: AnyCommand) -> Option<Vec<u8>> {
    match kind {
        Kind::Council => council::Asked::<_, ()>::Command(command).to_bytes(),
        _ => council::Asked::<_, ()>::Command(Decree::Critical(command)).to_bytes(),
    }
}

/// The response in the answer to such a command.
pub(super) fn decided(kind: Kind, answer: &[u8]) -> Option<AnyResponse> {
    if kind == Kind::Council {
        return match Answered::<AnyResponse, ()>::from_bytes(answer)? {
            Answered::Done(response) => Some(response),
            _ => None,
        };
    }
    match Answered::<Decided<AnyResponse>, ()>::from_bytes(answer)? {
        Answered::Done(Decided::Done(response)) => Some(response),
        _ => None,
    }
}

impl Deployment {
    /// A group that has not answered this client since the faults have ended.
    pub(super) fn silent_group(&self, signer: usize) -> Option<GroupId> {
        let is_silent = |it: &GroupId| !self.notebook.answered.contains(&(signer, *it));
        self.settings.groups().filter(|_| self.settings.kind.is_signed()).find(is_silent)
    }

    /// Lets idle clients begin a request. Each costs many signatures, and a critical command ends an epoch, so they are rare.
    pub(super) fn sign_at_random(&mut self, is_eager: bool) -> Verdict {
        let is_council = self.settings.kind == Kind::Council;
        for signer in 0..SIGNED as usize {
            if !self.signers.is_idle(signer) {
                continue;
            }
            let needed = self.silent_group(signer).filter(|_| is_eager);
            let one_in = match self.life {
                _ if is_council => 24,
                None => 144,
                // The operator's commands end enough epochs.
                Some(_) => 144 + 20 * self.settings.request / self.settings.pace(),
            };
            match (needed, self.world.rng.below(one_in)) {
                (Some(group), _) => self.send_note(signer, group)?,
                (None, 0) => {
                    let group = self.any_group();
                    self.send_note(signer, group)?;
                }
                (None, 1) if self.settings.kind == Kind::HybridCluster => self.contend(signer)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn send_note(&mut self, signer: usize, group: GroupId) -> Verdict {
        let is_council = self.settings.kind == Kind::Council;
        let reads = is_council && self.world.rng.below(4) == 0;
        self.notebook.sent += u64::from(!reads);
        let note = self.notebook.sent;
        let bytes = match reads {
            true => council::Asked::<(), _>::Read(Query::Notes).to_bytes(),
            false => signed(self.settings.kind, First(Command::Note(note))),
        };
        let kind = if reads { broadcast::Kind::Read } else { broadcast::Kind::Command };
        let before = self.notebook.of(group).last_key_value().map_or(0, |it| *it.0);
        let asked = Asked { group, note: (!reads).then_some(note), before };
        self.ask_signed((signer, Purpose::Note(asked)), group, (kind, bytes)).map(drop)
    }

    pub(super) fn noted(&mut self, signer: usize, asked: Asked, answer: Signed) -> Verdict {
        let Some(done) = answer else {
            self.world.log(|| format!("signed client {signer} gives up {asked:?}"));
            return Ok(());
        };
        let answer = match self.settings.kind {
            Kind::Council => Answered::<AnyResponse, Found>::from_bytes(&done.answer),
            kind => decided(kind, &done.answer).map(Answered::Done),
        };
        self.world.log(|| format!("signed client {signer} receives {answer:?} to {asked:?}"));
        let (Some(Answered::Done(First(Response::Noted(notes))))
        | Some(Answered::Read(Found::Notes(notes)))) = answer
        else {
            let what = format!("signed client {signer} receives {:?}", done.answer);
            return Err(Violation { oracle: "N7", what });
        };
        self.marks.note(ServerMark::Signed);
        self.notebook.answered.insert((signer, asked.group));
        self.notebook.check(notes, asked)
    }
}
