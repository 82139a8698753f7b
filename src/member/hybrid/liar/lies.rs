//! What a liar says in the place of a true message.

use super::forger::{Forger, Proof, encoded, slot_of};
use crate::bounded::List;
use crate::certificates::{Sign, Signed, SignedNewView, SignedViewChange};
use crate::codec::{Codec, decode_all};
use crate::council::member::SignedRequest;
use crate::group::{Decree, Notes, Report};
use crate::hlc::Stamp;
use crate::id::{Digest, EntryId, NodeId, Slot, Term};
use crate::member::encoded::{Command, SharedCommand};
use crate::member::hybrid::council::Subject;
use crate::member::hybrid::ends::End;
use crate::member::hybrid::messages::Topic;
use crate::member::log::decode_entries;
use crate::member::requests::SignedDecree;
use crate::pbft::Message;
use crate::replica::{Body, Entry, Header, Request};
use crate::rng::Rng;
use crate::steady::Word;
use crate::time::{Span, Wall};
use alloc::vec::Vec;

/// Draws a number below a bound.
type Below<'a> = &'a mut dyn FnMut(u64) -> u64;

fn place(below: Below<'_>, count: usize) -> usize {
    below(count as u64).try_into().unwrap_or(0)
}

pub(super) fn pick<'a, T>(rng: &mut Rng, all: &'a [T]) -> Option<&'a T> {
    all.get(place(&mut |it| rng.below(it), all.len()))
}

/// Changes a byte, or sets a number to one of its limits. Most numbers are near the beginning.
pub(super) fn garble(bytes: &mut [u8], rng: &mut Rng) {
    let reach = bytes.len().min(32 << rng.below(8));
    let at = place(&mut |it| rng.below(it), reach);
    let [how, any, ..] = rng.draw().to_le_bytes();
    match (how % 8, bytes.get_mut(at..).unwrap_or_default()) {
        (0..3, [it, ..]) => *it = it.wrapping_add(1),
        (3, [it, ..]) => *it = it.wrapping_sub(1),
        (4 | 5, [it, ..]) => *it = any,
        (how, rest) => rest
            .iter_mut()
            .take(4 << (any % 2))
            .for_each(|it| *it = if how == 6 { 0 } else { u8::MAX }),
    }
}

/// A number below 64 for the kind of a message.
pub(super) fn topic_of(message: &[u8]) -> Option<u8> {
    match Topic::decode(&mut &*message).ok()? {
        Topic::Council(_, subject) => encoded(&subject).first().map(|it| it | 32),
        _ => message.first().copied(),
    }
}

/// Whether a run has so few such messages that each should be false.
pub(super) fn is_rare(mut message: &[u8]) -> bool {
    matches!(
        Topic::decode(&mut message),
        Ok(Topic::End | Topic::OlderEnds | Topic::Testimony(..) | Topic::Chunk(..))
    )
}

/// Reports a log that is cut off, or one that ends in an entry that no member has. All liars invent the same entry, so that one liar too
/// many has the support of `f + 1`. `None` if there is nothing to continue.
pub fn false_points(report: &mut Report, below: Below<'_>) -> Option<()> {
    match below(4) {
        0 => report.points.truncate(place(below, report.points.len().saturating_add(1))),
        1 => report.state = Some(Digest::new([6; 32])),
        _ => {
            let mut forged = *report.points.first()?;
            let term = Term::new(Term::of_epoch(report.epoch).number().saturating_add(1_000_000));
            forged.entry = EntryId::new(term, forged.entry.index.next());
            (forged.stamp, forged.digest) = (forged.stamp.plus(1), Digest::new([7; 32]));
            report.points.truncate(1);
            let _ = report.points.push(forged);
        }
    }
    Some(())
}

/// Names any leader, also one that is no member, and claims any knowledge of the queue.
pub fn false_notes(notes: &mut Notes, below: Below<'_>) {
    notes.leader = [0, 1, 2, 3, 4, 40].get(place(below, 6)).copied().map(Slot::new);
    notes.unfit = (0..8).filter(|_| below(2) == 0).map(Slot::new).collect();
    notes.closing = Span::micros(*[0, 1].get(place(below, 3)).unwrap_or(&u64::MAX));
    notes.known = *[0, notes.known].get(place(below, 3)).unwrap_or(&u32::MAX);
}

/// A time in microseconds that is a little or far from the true one, in either direction.
pub fn false_time(micros: u64, below: Below<'_>) -> u64 {
    let by = *[400_000, 5_000_000, 86_400_000_000].get(place(below, 4)).unwrap_or(&u64::MAX);
    if below(2) == 0 { micros.saturating_add(by) } else { micros.saturating_sub(by) }
}

/// The same entries with timestamps that are dated back, or rushed.
fn misdate(entries: &mut [Entry<Command>], rng: &mut Rng) {
    let Some(first) = entries.first().map(|it| it.stamp.time().as_micros()) else { return };
    let mut stamp = Stamp::at_millis(false_time(first, &mut |it| rng.below(it)) / 1_000);
    for entry in entries {
        stamp = stamp.plus(1);
        entry.stamp = stamp;
    }
}

/// Another vote or checkpoint. A proposal gets other requests that clients have signed.
fn false_vote(mut bytes: &[u8], rng: &mut Rng) -> Option<Vec<u8>> {
    let mut it = Signed::<Message, Proof>::decode(&mut bytes).ok()?;
    match &mut it.what {
        Message::Vote(vote) if rng.below(3) == 0 => vote.value.stamp = vote.value.stamp.plus(1),
        Message::Vote(vote) => vote.value.digest = Digest::new([7; 32]),
        Message::Checkpoint(checkpoint) => checkpoint.state = Digest::new([6; 32]),
        Message::Status(_) => return None,
    }
    let all: Vec<_> = SignedDecree::<Proof>::decode_all(bytes).collect();
    let others = (0..=rng.below(3)).filter_map(|_| pick(rng, &all)).flat_map(encoded);
    Some(encoded(&it).into_iter().chain(others).collect())
}

fn false_report(bytes: &[u8], rng: &mut Rng) -> Option<Vec<u8>> {
    let it: SignedDecree<Proof> = decode_all(bytes).ok()?;
    let mut decree: Decree<Command> = decode_all(&it.decree).ok()?;
    let (Decree::AnnotatedReport { report, notes }
    | Decree::ReportForRequests { report, notes, .. }
    | Decree::ReportWithNewcomers { report, notes, .. }) = &mut decree
    else {
        return None;
    };
    match rng.below(4) {
        0 => false_notes(notes, &mut |it| rng.below(it)),
        1 => report.time = Stamp::at_millis(rng.draw() >> 22),
        _ => false_points(report, &mut |it| rng.below(it))?,
    }
    Some(encoded(&SignedDecree { decree: List::copy_of(&encoded(&decree))?, ..it }))
}

impl Forger {
    /// A message that is well-formed and false. It is not signed yet.
    pub(super) fn falsify(&self, to: NodeId, mut bytes: &[u8], rng: &mut Rng) -> Option<Vec<u8>> {
        let topic = Topic::decode(&mut bytes).ok()?;
        if let Topic::Log(header) = topic
            && let Some(word) = header.word()
        {
            let time = false_time(word.time.as_micros(), &mut |it| rng.below(it));
            let word = Word { time: Wall::from_micros(time), ..word };
            return Some(encoded(&Topic::Log(Header::of_word(word))));
        }
        let rest = match topic {
            Topic::Log(_) if rng.below(2) == 0 => {
                let mut entries = decode_entries(bytes).ok()?;
                misdate(&mut entries, rng);
                entries.iter().flat_map(encoded).collect()
            }
            Topic::Log(_) | Topic::Segment(_) => {
                let mut entries = decode_entries(bytes).ok()?;
                entries.iter_mut().for_each(|it| match &mut it.body {
                    Body::Request(Request::Command { command: Command::Whole(it), .. }) => {
                        let mut bytes = it.to_vec();
                        garble(&mut bytes, rng);
                        if let Some(other) = SharedCommand::copy_of(&bytes) {
                            *it = other;
                        }
                    }
                    other => *other = Body::Barrier,
                });
                entries.iter().flat_map(encoded).collect()
            }
            Topic::Council(_, Subject::Message) => false_vote(bytes, rng)?,
            Topic::Council(_, Subject::Request) => false_report(bytes, rng)?,
            Topic::Council(_, Subject::ViewChange) => {
                let mut it: SignedViewChange<Proof> = decode_all(bytes).ok()?;
                it.change.what.claims.clear();
                it.proofs.claims.clear();
                encoded(&it)
            }
            Topic::Council(_, Subject::NewView) => {
                let mut it: SignedNewView<Proof> = decode_all(bytes).ok()?;
                for (change, proofs) in
                    it.changes.iter_mut().zip(it.proofs.iter_mut()).filter(|_| rng.below(2) == 0)
                {
                    change.1.claims.clear();
                    proofs.1.claims.clear();
                }
                encoded(&it)
            }
            // It claims that a new member has signed something, or hides that an erased one has.
            Topic::Testimony(..) => {
                let what = Message::Checkpoint(self.ring.bounds.floor);
                let it = Some(Signed {
                    from: slot_of(to)?,
                    what,
                    signature: self.ring.sign(&what.into()),
                });
                encoded(&(it.filter(|_| rng.below(2) == 0), None::<()>))
            }
            Topic::End | Topic::OlderEnds => {
                let mut it: End<Proof> = decode_all(bytes).ok()?;
                if rng.below(2) == 0 {
                    garble(&mut it.state, rng);
                } else {
                    // The true end, with fewer signatures.
                    let signers = &mut it.proof.stable.signers;
                    *signers = signers.without(signers.iter().last()?);
                    it.proof.certificate.signatures.pop();
                }
                encoded(&it)
            }
            _ => bytes.iter().rev().copied().collect(),
        };
        Some([encoded(&topic), rest].concat())
    }
}
