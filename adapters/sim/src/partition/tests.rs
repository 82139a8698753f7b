use super::*;
use crate::choices::Choices;
use crate::swarm::oracle::Verdict;
use oracle::{Answer, Attempt, Oracle};
use quorate::crdt::Actor;
use quorate::data::{Command, Data};
use quorate::group::Degraded;
use quorate::id::{EntryId, Index, Slot, Term};
use quorate::{Position, StateMachine, hlc::Stamp};

const ALONE: Answer = Answer::Alone { at: 0 };

/// The guarantee that was violated.
fn violated(verdict: Verdict) -> &'static str {
    verdict.err().map_or("none", |it| it.oracle)
}

fn apply(state: &mut Data, index: u64, command: &Command) {
    let entry = EntryId::new(Term::new(1), Index::new(index));
    state.apply(Position { entry, stamp: Stamp::at_millis(index) }, command);
}

/// The next request whose command is as wanted, accepted once and answered.
fn answered(oracle: &mut Oracle, is_meant: fn(&Command) -> bool) -> usize {
    let mut rng = Choices::new(1);
    loop {
        let request = oracle.invent(&mut rng);
        if is_meant(oracle.command(request)) {
            oracle.tried(request, Attempt::Alone { at: 0, boot: 1 }, true);
            oracle.answered(request, ALONE);
            return request;
        }
    }
}

/// Three members, each alone and without a quorum, and one client at each.
fn alone() -> Result<Site, Violation> {
    split(&[0, 1, 2])
}

/// A group that has been split into these sides, none of which has a quorum.
fn split(sides: &[u64]) -> Result<Site, Violation> {
    let mut site = Site::new(1, sides.len(), false);
    for at in 0..sides.len() {
        site.start(at);
        site.clients.add(at);
    }
    site.run(500_000)?;
    site.sides = sides.to_vec();
    site.run(1_500_000)?;
    Ok(site)
}

#[test]
fn a_change_travels_only_once_it_is_durable() -> Verdict {
    let mut site = split(&[0, 0, 1, 1, 2])?;
    site.delays.disk = 1_000_000;
    let actor = Actor::new(Slot::new(0), Index::ZERO);
    let knows = |site: &Site, at: usize| {
        let document = site.all[at].process.as_ref().and_then(|it| it.degraded.document());
        document.is_some_and(|it| it.seen().of(actor) > Stamp::ZERO)
    };
    for _ in 0..100 {
        if knows(&site, 0) {
            break;
        }
        site.call(0, true)?;
        site.run(1_000)?;
    }
    site.run(400_000)?;
    assert!(site.all[0].disk.document.is_none() && !knows(&site, 1), "the disk is slow");
    site.run(6_000_000)?;
    assert!(site.all[0].disk.document.is_some() && knows(&site, 1), "both members have it");
    Ok(())
}

#[test]
fn a_lost_change_and_a_repeated_one_violate_p1() {
    let mut oracle = Oracle::default();
    let request = answered(&mut oracle, |it| matches!(it, Command::Add { .. }));
    let (mut state, command) = (Data::default(), oracle.command(request).clone());
    assert_eq!(violated(oracle.finish(&state)), "P1");
    apply(&mut state, 1, &command);
    assert_eq!(violated(oracle.finish(&state)), "none");
    apply(&mut state, 2, &command);
    assert_eq!(violated(oracle.finish(&state)), "P1");
}

#[test]
fn two_states_at_one_index_violate_p2() {
    let (mut oracle, mut state) = (Oracle::default(), Data::default());
    assert_eq!(violated(oracle.applied(0, Index::new(1), &state)), "none");
    let request = answered(&mut oracle, |it| matches!(it, Command::Add { .. }));
    apply(&mut state, 1, oracle.command(request));
    assert_eq!(violated(oracle.applied(1, Index::new(1), &state)), "P2");
}

#[test]
fn an_element_that_comes_back_violates_p3() {
    let (mut oracle, mut state) = (Oracle::default(), Data::default());
    let removal = answered(&mut oracle, |it| matches!(it, Command::Remove { .. }));
    let Command::Remove { name, element } = oracle.command(removal).clone() else { return };
    assert_eq!(violated(oracle.finish(&state)), "none");
    let insertion = Command::Insert { name, element };
    let request = (0..removal).find(|it| *oracle.command(*it) == insertion).expect("it was first");
    oracle.tried(request, Attempt::Log, true);
    apply(&mut state, 1, &insertion);
    assert_eq!(violated(oracle.finish(&state)), "P3");
}

#[test]
fn a_member_that_forgets_its_changes_violates_p4() -> Verdict {
    let mut site = alone()?;
    while site.all[0].process.as_ref().is_some_and(|it| it.degraded.state().is_none()) {
        site.call(0, true)?;
        site.run(10_000)?;
    }
    let process = site.all[0].process.as_mut().expect("it runs");
    assert_eq!(violated(site.oracle.reads(0, process)), "none");
    let request = answered(&mut site.oracle, |it| matches!(it, Command::Insert { .. }));
    assert_eq!(violated(site.oracle.reads(0, process)), "P4", "it lacks request {request}");
    let actor = Actor::new(Slot::new(0), Index::ZERO);
    process.degraded = Degraded::new(member::config(), actor);
    assert_eq!(violated(site.oracle.stepped(0, site.now, process)), "P4", "it goes back");
    Ok(())
}

#[test]
fn too_much_traffic_and_no_end_violate_p5() -> Verdict {
    let mut oracle = Oracle::default();
    assert_eq!(violated(oracle.merged(3)), "none");
    oracle.sent(10_000_000);
    assert_eq!(violated(oracle.merged(3)), "P5");
    let mut site = alone()?;
    for at in 0..2 {
        site.crash(at);
        site.all[at].tenure = Tenure::Lost;
    }
    assert_eq!(violated(require_merge(&mut site)), "P5", "two of three members never come back");
    Ok(())
}

#[test]
fn changes_with_a_quorum_or_beyond_the_limits_violate_p6() -> Verdict {
    let mut site = alone()?;
    let (now, request) =
        (site.now, answered(&mut site.oracle, |it| matches!(it, Command::Add { .. })));
    let command = site.oracle.command(request).clone();
    assert_eq!(violated(site.oracle.accepts(0, now, &command)), "none");
    assert_eq!(violated(site.oracle.accepts(0, now - 1_500_000, &command)), "P6", "too early");
    assert_eq!(violated(site.oracle.accepts(0, now + 4_000_000, &command)), "P6", "too late");
    let many = (0..1_000).map(|_| site.oracle.accepts(0, now, &command));
    assert!(many.map(violated).any(|it| it == "P6"), "too many");
    assert_eq!(violated(Oracle::refuses(0, Ok(()))), "P6");
    Ok(())
}

#[test]
fn some_seeds_are_clean_and_reach_every_situation() {
    let mut marks = Marks::default();
    for seed in 0..60 {
        let report = run(seed, false);
        assert!(report.violation.is_none(), "seed {seed}: {:?}", report.violation);
        marks.add(&report.marks);
    }
    assert!(marks.lines().starts_with("marks       16 hit of 16"), "{}", marks.lines());
}
