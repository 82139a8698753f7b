//! Wrong dates in a council that has not got rules 8.

use super::{agreed, plan};
use quorate::StateMachine;
use quorate::lease::custody::{self, Custody};
use quorate::lease::{Command, Name, Response};
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::service::lease;
use quorate_host::service::rules::Policy;
use quorate_kit::drivers::Council;

const YEAR: Span = Span::secs(365 * 86_400);

fn keeping_rules() -> Council<Custody> {
    let mut council = Council::new(plan(), || lease::custody([]).unwrap());
    council.settings.iter_mut().for_each(|it| it.rules = Policy::Keep);
    council.start_all();
    council.settle();
    council
}

/// Asks for the one lease, for 20 s. `None` if the group gives no answer within 10 s.
fn is_granted(council: &mut Council<Custody>, holder: &str) -> Option<bool> {
    let scope = Name::new("scope").unwrap();
    let holder = Name::new(holder).unwrap();
    let acquire = Command::Acquire { scope, holder, duration: Span::secs(20) };
    let request = council.request(&Asked::Command(custody::Command::Lease(acquire)));
    council.replies.clear();
    council.submit(&request);
    let answer = (0..100).find_map(|_| {
        council.pass(Span::millis(100));
        agreed::<custody::Response>(request.sequence, &council.replies)
    });
    let is_grant = |it| matches!(it, custody::Response::Lease(Response::Granted { .. }));
    answer.map(|it| matches!(it, Answered::Done(response) if is_grant(response)))
}

#[test]
fn the_raise_lets_a_group_go_on_whose_date_was_ahead() {
    let mut council = keeping_rules();
    council.set_forward = YEAR;
    assert_eq!(is_granted(&mut council, "ann"), Some(true));
    council.set_forward = Span::ZERO;
    council.settings.iter_mut().for_each(|it| it.rules = Policy::Raise);
    council.restart_all();
    council.pass(Span::secs(10));
    assert_eq!(council.member(0).council().state().rules_number(), Some(RulesNumber::NEWEST));
    assert_eq!(is_granted(&mut council, "bob"), Some(false));
    council.pass(Span::secs(25));
    assert_eq!(is_granted(&mut council, "bob"), Some(true));
}
