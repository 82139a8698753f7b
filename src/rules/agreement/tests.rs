//! Tests of the agreement on a rules number.

use super::*;

const NEWEST: RulesNumber = RulesNumber::NEWEST;

type Message = super::Message<()>;

const fn numbers(rules: u8) -> Numbers {
    Numbers { version: 1, rules, state_limit: 0, ceiling: NO_CEILING }
}

const fn decree(rules: u8) -> Message {
    Message::Decree { to: numbers(rules), proof: () }
}

/// Member 0 of four, of which three are a quorum.
struct Member(Agreement<()>, Instant);

impl Member {
    fn new(policy: Policy) -> Self {
        Self(Agreement::new(Slot::new(0), policy), Instant::ORIGIN)
    }

    fn settle(&mut self, rules: RulesNumber) -> List<Message, 2> {
        let members = Members::first(4);
        let round = Span::secs(1);
        let group = Group { edition: rules.into(), members, voters: members, quorum: 3, round };
        self.0.settle(self.1, group, &|_| ()).messages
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
        self.0.hear(self.1, Slot::new(from), message, &|_, ()| true)
    }

    /// Takes answers, and returns whether the member decrees.
    fn decrees_after(&mut self, round: u64, answers: &[(u8, u8)]) -> bool {
        for &(from, knows) in answers {
            self.hear(from, Message::Answer { round, knows: numbers(knows) });
        }
        self.settle(RulesNumber::FIRST).contains(&decree(NEWEST.number()))
    }

    fn held_by(&self) -> Members {
        self.0.standing(RulesNumber::FIRST.into()).held_by.rules
    }
}

#[test]
fn a_member_decrees_only_when_all_have_answered_twice_in_a_row() {
    let (mut member, new) = (Member::new(Policy::Raise), NEWEST.number());
    let first = member.ask();
    assert!(!member.decrees_after(first, &[(1, new), (2, new)]), "3 is silent");
    let second = member.ask();
    assert_eq!(member.held_by(), Members::only(Slot::new(3)));
    assert!(!member.decrees_after(second, &[(2, new), (3, new)]), "1 may have gone back");
    assert!(!member.decrees_after(first, &[(1, new)]), "the answer is late");
    assert!(!member.decrees_after(second, &[(1, 1)]), "1 keeps its rules");
    assert!(member.0.take_raise(1).is_none());
    let third = member.ask();
    assert_eq!(member.held_by(), Members::only(Slot::new(1)));
    let all = [(1, new), (2, u8::MAX), (3, new)];
    assert!(!member.decrees_after(third, &all), "1 has said so only once");
    let fourth = member.ask();
    assert!(member.decrees_after(fourth, &all));
    assert_eq!(member.0.take_raise(1).map(|it| it.to.rules), Some(NEWEST));
    assert!(member.0.take_raise(1).is_none(), "once in a round");
    assert!(member.settle(NEWEST).is_empty() && member.0.is_settled(NEWEST.into()));
    assert_eq!((member.0.deadline(), member.held_by()), (None, Members::NONE));
}

#[test]
fn a_member_that_keeps_its_rules_says_so_and_raises_nothing() {
    let mut member = Member::new(Policy::Keep);
    assert!(member.settle(RulesNumber::FIRST).is_empty());
    let answer = member.hear(1, Message::Question { round: 7 });
    assert_eq!(answer, Some(Message::Answer { round: 7, knows: numbers(1) }));
    member.hear(1, decree(NEWEST.number()));
    assert!(member.0.take_raise(1).is_none());
    assert_eq!(member.held_by(), Members::only(Slot::new(0)));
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
    member.ask();
    member.hear(1, decree(NEWEST.number()));
    member.hear(2, decree(NEWEST.number() + 1));
    member.hear(9, decree(NEWEST.number()));
    member.0.hear(member.1, Slot::new(3), decree(NEWEST.number()), &|_, ()| false);
    member.hear(3, decree(NEWEST.number()));
    member.settle(RulesNumber::FIRST);
    assert!(member.0.take_raise(2).is_none(), "only that of 1 counts");
    member.ask();
    member.hear(2, decree(NEWEST.number()));
    let raise = member.0.take_raise(2).unwrap();
    assert_eq!(raise.to, NEWEST.into());
    assert!(raise.proofs.iter().map(|it| it.0.number()).eq([1, 2]));
    member.ask();
    assert!(member.0.take_raise(2).is_none(), "that of 1 is too old");
}

#[test]
fn rounds_grow_until_a_distant_member_answers_in_time() {
    let mut member = Member::new(Policy::Raise);
    let knows = numbers(NEWEST.number());
    let first = member.ask();
    let mut lengths = [0; 6];
    for length in &mut lengths {
        member.hear(3, Message::Answer { round: first - 1, knows });
        member.1 = member.0.deadline().unwrap();
        member.settle(RulesNumber::FIRST);
        *length = member.0.deadline().unwrap().since(member.1).as_millis();
    }
    assert_eq!(lengths, [2_000, 4_000, 8_000, 16_000, 16_000, 16_000]);
}

/// The ceiling that a member with room for 4,000 bytes decrees after these answers.
fn ceiling_after(choose: fn(Agreement<()>) -> Agreement<()>, answers: [u32; 3]) -> u32 {
    let mut member = Member::new(Policy::Raise);
    member.0 = choose(member.0.with_ceiling(4_000));
    for _ in 0..2 {
        let round = member.ask();
        for (from, ceiling) in (1..).zip(answers) {
            let knows = Numbers { ceiling, ..numbers(NEWEST.number()) };
            member.hear(from, Message::Answer { round, knows });
        }
    }
    let [Message::Decree { to, .. }] = member.settle(RulesNumber::FIRST)[..] else {
        panic!("all have answered twice");
    };
    assert!(member.settle(NEWEST).is_empty(), "a ceiling is no reason for a raise");
    assert_eq!(member.0.deadline(), None);
    to.ceiling
}

#[test]
fn the_ceiling_is_that_of_the_smallest_snapshot() {
    assert_eq!(ceiling_after(|it| it, [NO_CEILING; 3]), 4_000);
    assert_eq!(ceiling_after(|it| it, [NO_CEILING, 3_000, 8_000]), 3_000);
}

#[test]
fn a_liar_can_neither_lower_nor_lift_the_ceiling() {
    assert_eq!(ceiling_after(Agreement::among_liars, [4_000, 4_000, 0]), 4_000);
    assert_eq!(ceiling_after(Agreement::among_liars, [4_000, 4_000, NO_CEILING]), 4_000);
}
