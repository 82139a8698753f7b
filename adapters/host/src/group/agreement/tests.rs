//! Tests of the agreement on a rules number.

use super::*;

const NEWEST: RulesNumber = RulesNumber::NEWEST;

/// Member 0 of four, of which three are a quorum.
struct Member(Agreement, Instant);

impl Member {
    fn new(policy: Policy) -> Self {
        Self(Agreement::new(Slot::new(0), policy), Instant::ORIGIN)
    }

    fn settle(&mut self, rules: RulesNumber) -> Vec<Message> {
        let (members, timeout) = (Members::first(4), Span::secs(1));
        let group = Group { rules: rules.into(), members, voters: members, quorum: 3, timeout };
        self.0.settle(self.1, group, &|_| None).0
    }

    /// Begins the next round, and returns its number.
    fn ask(&mut self) -> u64 {
        self.1 = self.1.after(Span::secs(1));
        let [Message::Question { round }] = self.settle(RulesNumber::FIRST)[..] else {
            panic!("a round begins with one question");
        };
        round
    }

    fn hear(&mut self, from: u8, message: Message) -> Option<Message> {
        let message = Message::from_bytes(&message.to_bytes()).unwrap();
        self.0.hear(self.1, Slot::new(from), message, &|_, _| true)
    }

    /// Takes answers, and returns whether the member decrees.
    fn decrees_after(&mut self, round: u64, answers: &[(u8, u8)]) -> bool {
        for &(from, knows) in answers {
            self.hear(from, Message::Answer { round, knows, version: 1 });
        }
        let decree = Message::Decree { to: NEWEST.number(), signature: None, version: 1 };
        self.settle(RulesNumber::FIRST).contains(&decree)
    }

    fn held_by(&self) -> Vec<String> {
        let figures = self.0.standing(RulesNumber::FIRST.into()).figures(&|it| it.number().into());
        let held = figures.iter().filter_map(|it| it.0.strip_prefix("rules_held_by_"));
        held.map(str::to_owned).collect()
    }
}

#[test]
fn a_member_decrees_only_when_all_have_answered_twice_in_a_row() {
    let (mut member, new) = (Member::new(Policy::Raise), NEWEST.number());
    let first = member.ask();
    assert!(!member.decrees_after(first, &[(1, new), (2, new)]), "3 is silent");
    let second = member.ask();
    assert_eq!(member.held_by(), ["3"]);
    assert!(!member.decrees_after(second, &[(2, new), (3, new)]), "1 may have gone back");
    assert!(!member.decrees_after(first, &[(1, new)]), "the answer is late");
    assert!(!member.decrees_after(second, &[(1, 1)]), "1 keeps its rules");
    assert!(member.0.take_raise(1).is_none());
    let third = member.ask();
    assert_eq!(member.held_by(), ["1"]);
    let all = [(1, new), (2, u8::MAX), (3, new)];
    assert!(!member.decrees_after(third, &all), "1 has said so only once");
    let fourth = member.ask();
    assert!(member.decrees_after(fourth, &all));
    assert_eq!(member.0.take_raise(1).map(|it| it.0.rules), Some(NEWEST));
    assert!(member.0.take_raise(1).is_none(), "once in a round");
    assert!(member.settle(NEWEST).is_empty() && member.0.is_settled(NEWEST.into()));
    assert_eq!((member.0.deadline(), member.held_by()), (None, vec![]));
}

#[test]
fn a_member_that_keeps_its_rules_says_so_and_raises_nothing() {
    let mut member = Member::new(Policy::Keep);
    assert!(member.settle(RulesNumber::FIRST).is_empty());
    let answer = member.hear(1, Message::Question { round: 7 });
    assert_eq!(answer, Some(Message::Answer { round: 7, knows: 1, version: 1 }));
    member.hear(1, Message::Decree { to: NEWEST.number(), signature: None, version: 1 });
    assert!(member.0.take_raise(1).is_none());
    assert_eq!(member.held_by(), ["0"]);
}

#[test]
fn a_forced_decree_needs_a_quorum_that_knows_the_rules() {
    let (mut member, new) = (Member::new(Policy::Force), NEWEST.number());
    let round = member.ask();
    assert!(!member.decrees_after(round, &[(1, new), (2, new), (3, new), (9, new)]));
    let round = member.ask();
    assert!(!member.decrees_after(round, &[(1, new), (2, 1), (9, new)]));
    assert!(member.decrees_after(round, &[(3, new)]));
}

#[test]
fn only_valid_and_fresh_decrees_of_members_count() {
    let mut member = Member::new(Policy::Raise);
    let decree = |to| Message::Decree { to, signature: None, version: 1 };
    member.ask();
    member.hear(1, decree(NEWEST.number()));
    member.hear(2, decree(NEWEST.number() + 1));
    member.hear(9, decree(NEWEST.number()));
    member.0.hear(member.1, Slot::new(3), decree(NEWEST.number()), &|_, _| false);
    member.hear(3, decree(NEWEST.number()));
    member.settle(RulesNumber::FIRST);
    assert!(member.0.take_raise(2).is_none(), "only that of 1 counts");
    member.ask();
    member.hear(2, decree(NEWEST.number()));
    let signers = vec![(Slot::new(1), None), (Slot::new(2), None)];
    assert_eq!(member.0.take_raise(2), Some((NEWEST.into(), signers)));
    member.ask();
    assert!(member.0.take_raise(2).is_none(), "that of 1 is too old");
}
