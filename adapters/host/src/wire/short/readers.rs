//! How members agree on the short form.

use crate::sorted::SortedMap;
use quorate::id::{Members, Slot};
use quorate::time::{Instant, Span};

/// The members that read the short form.
///
/// When a member connects, the node asks it with a fresh number, and only the answer to that number counts. So an answer that
/// was on its way when the member started anew, perhaps with another program, changes nothing. A question can be lost, if the
/// connection to the member is not open yet. Then the node asks again when the member asks. Both questions can be lost,
/// so the node also [repeats](Self::heard) its question a few times. Other programs ignore questions and answers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Readers {
    others: Members,
    /// Whether this node's host reads it.
    and_me: bool,
    /// The last question to each member.
    asked: SortedMap<Slot, Question>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Question {
    number: u64,
    /// When it was last sent.
    sent: Instant,
    repetitions: u32,
}

/// How often a question is repeated at most, and the pause before each repetition.
const REPETITIONS: u32 = 5;
const PAUSE: Span = Span::millis(500);

/// Asks whether the receiver reads the short form. A number follows.
const QUESTION: &[u8] = b"short form?";
/// Says that the sender reads the short form. The number of the question follows.
const ANSWER: &[u8] = b"short form!";

/// Whether these bytes are a question or an answer.
pub(crate) fn is_meant(bytes: &[u8]) -> bool {
    bytes.starts_with(QUESTION) || bytes.starts_with(ANSWER)
}

impl Readers {
    pub(crate) const NONE: Self =
        Self { others: Members::NONE, and_me: false, asked: SortedMap::new() };

    /// For groups that version 0.1 did not have: every member reads the short form.
    pub(crate) const ALL: Self =
        Self { others: Members::first(Members::MOST), and_me: true, asked: SortedMap::new() };

    /// Records that this node's host reads the short form.
    pub(crate) const fn add_me(&mut self) {
        self.and_me = true;
    }

    /// What to send to a member that has connected: it may have started anew, with another program.
    pub(crate) fn met(&mut self, member: Slot, now: Instant) -> Option<Vec<u8>> {
        self.others = self.others.without(member);
        let last = self.asked.get(&member).map_or(0, |it| it.number);
        let number = now.as_micros().max(last.saturating_add(1));
        self.asked.insert(member, Question { number, sent: now, repetitions: 0 });
        self.question(member)
    }

    /// What to send to a member from which a message has arrived: the question again, if the member has not answered it.
    pub(crate) fn heard(&mut self, member: Slot, now: Instant) -> Option<Vec<u8>> {
        let asked = self.asked.get_mut(&member).filter(|_| !self.others.contains(member))?;
        if asked.repetitions >= REPETITIONS || now < asked.sent.after(PAUSE) {
            return None;
        }
        (asked.sent, asked.repetitions) = (now, asked.repetitions + 1);
        self.question(member)
    }

    fn question(&self, member: Slot) -> Option<Vec<u8>> {
        let number = self.asked.get(&member).filter(|_| self.and_me)?.number;
        Some([QUESTION, &number.to_le_bytes()].concat())
    }

    /// Takes a question or an answer, and returns what to send to its sender.
    pub(crate) fn hear(&mut self, from: Slot, bytes: &[u8]) -> Vec<Vec<u8>> {
        let asked = self.asked.get(&from).map(|it| it.number.to_le_bytes());
        if asked.is_some_and(|number| bytes.strip_prefix(ANSWER) == Some(&number)) {
            self.others = self.others.with(from);
        }
        let Some(number) = bytes.strip_prefix(QUESTION).filter(|_| self.and_me) else {
            return Vec::new();
        };
        let question = self.question(from).filter(|_| !self.others.contains(from));
        std::iter::once([ANSWER, number].concat()).chain(question).collect()
    }

    /// Whether all of these members read the short form.
    pub(crate) fn include(&self, members: Members) -> bool {
        members.minus(self.others).is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_agree_on_the_short_form_although_a_question_is_lost() {
        let (one, two, now) = (Slot::new(1), Slot::new(2), Instant::ORIGIN);
        let (mut mine, mut theirs) = (Readers::NONE, Readers::NONE);
        assert!(mine.met(two, now).is_none(), "its host does not read it");
        assert!(mine.include(Members::NONE) && !mine.include(Members::only(two)));
        mine.add_me();
        theirs.add_me();
        let lost = mine.met(two, now);
        assert!(lost.is_some_and(|bytes| is_meant(&bytes)) && !is_meant(b"something else"));
        let mut to_me = vec![theirs.met(one, now).unwrap()];
        for _ in 0..3 {
            let answers: Vec<_> = to_me.iter().flat_map(|it| mine.hear(two, it)).collect();
            to_me = answers.iter().flat_map(|it| theirs.hear(one, it)).collect();
        }
        assert!(to_me.is_empty(), "nothing more to say");
        assert!(mine.include(Members::only(two)) && theirs.include(Members::only(one)));
        assert!(!mine.include(Members::only(two).with(one)));
    }

    #[test]
    fn a_question_is_repeated_a_few_times_and_not_after_its_answer() {
        let (one, two, start) = (Slot::new(1), Slot::new(2), Instant::ORIGIN);
        let (mut mine, mut theirs) = (Readers::NONE, Readers::NONE);
        mine.add_me();
        theirs.add_me();
        let repeated = |mine: &mut Readers| -> Vec<u64> {
            let at = |millis| start.after(Span::millis(millis));
            (0..10_000).filter(|millis| mine.heard(two, at(*millis)).is_some()).collect()
        };
        let _lost = mine.met(two, start);
        assert_eq!(repeated(&mut mine), [500, 1_000, 1_500, 2_000, 2_500]);
        let _lost = mine.met(two, start);
        let again = mine.heard(two, start.after(PAUSE)).unwrap();
        theirs.hear(one, &again).iter().for_each(|it| drop(mine.hear(two, it)));
        assert!(mine.include(Members::only(two)));
        assert!(repeated(&mut mine).is_empty());
    }

    #[test]
    fn an_answer_from_before_a_restart_does_not_count() {
        let (one, two, now) = (Slot::new(1), Slot::new(2), Instant::ORIGIN);
        let (mut mine, mut theirs) = (Readers::NONE, Readers::NONE);
        mine.add_me();
        theirs.add_me();
        let late = theirs.hear(one, &mine.met(two, now).unwrap());
        let question = mine.met(two, now).unwrap();
        late.iter().for_each(|it| drop(mine.hear(two, it)));
        assert!(!mine.include(Members::only(two)), "it may have started with another program");
        theirs.hear(one, &question).iter().for_each(|it| drop(mine.hear(two, it)));
        assert!(mine.include(Members::only(two)));
        let _ = mine.met(two, now);
        assert!(!mine.include(Members::only(two)));
    }
}
