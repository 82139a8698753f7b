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
fn a_date_that_was_ahead_stops_neither_the_group_nor_its_leases() {
    for (ahead, restarts) in [(YEAR, false), (YEAR, true), (YEAR.times(7_000), false)] {
        let mut council = keeping_rules();
        council.set_forward = ahead;
        assert_eq!(is_granted(&mut council, "ann"), Some(true), "{ahead:?}");
        council.set_forward = Span::ZERO;
        if restarts {
            council.restart_all();
        }
        assert_eq!(is_granted(&mut council, "bob"), Some(false), "{ahead:?} {restarts}");
        council.pass(Span::secs(25));
        assert_eq!(is_granted(&mut council, "bob"), Some(true), "{ahead:?} {restarts}");
        assert_eq!(council.member(0).council().state().rules_number(), Some(RulesNumber::FIRST));
    }
}
