use super::coverage::Marks;
use super::oracle::{Oracle, Shown, Taker};
use super::reconcilers::Replicas;
use super::run;
use super::settings::Settings;
use super::site::Site;
use super::traced::Made;
use super::workload::{forged_merge, name, text};
use crate::__private::{few_or_all, is_thorough};
use crate::choices::Choices;
use crate::swarm::oracle::{Verdict, Violation};
use quorate::__private::sandbox::Disk;
use quorate::crdt::{Actor, Error};
use quorate::data::{Command, Data, Response};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::{Index, NodeId};
use quorate::member::client::{Outcome, Refusal};

/// The guarantee that was violated.
fn violated(verdict: Verdict) -> &'static str {
    verdict.err().map_or("none", |it| it.oracle)
}

fn add(amount: i64) -> Command {
    Command::Add { name: name("a"), amount }
}

fn write(value: &str) -> Command {
    Command::Write { name: name("a"), text: text(value) }
}

fn insert() -> Command {
    Command::Insert { name: name("a"), element: text("e") }
}

fn remove() -> Command {
    Command::Remove { name: name("a"), element: text("e") }
}

fn delete() -> Command {
    Command::Delete { name: name("a") }
}

const fn taker(at: usize) -> Taker {
    Taker::Alone { at, boot: 1 }
}

/// An oracle, and the states of two members.
struct Pair(Oracle, [Data; 2]);

impl Pair {
    fn new() -> Self {
        Self(Oracle::new(Settings::PLAIN), [(); 2].map(|()| Settings::PLAIN.first_state()))
    }

    /// A member answers a command. Its time is also the number of the request.
    fn answers(&mut self, at: usize, millis: u64, command: &Command) -> Verdict {
        self.pretends(at, millis, command, command)
    }

    /// A member answers one command, and has applied another.
    fn pretends(&mut self, at: usize, millis: u64, asked: &Command, applied: &Command) -> Verdict {
        let made = Made {
            command: asked.clone(),
            ..Made::alone(&mut self.1[at], at as u64, millis, applied)
        };
        self.0.made(millis, taker(at), &made, millis)?;
        self.0.ended(millis, Outcome::Unmerged(made.response))
    }

    /// Both get the changes of the other.
    fn merge(&mut self) -> Verdict {
        for at in 0..2 {
            let other = self.1[1 - at].document().clone();
            self.1[at].document_mut().catch_up(&other).expect("there is room");
        }
        self.0.finish(0, &self.1[0])
    }
}

/// A group that has been split into these sides, none of which has a quorum.
fn split(sides: &[u64]) -> Result<Site, Violation> {
    let mut site = Site::new(Settings::PLAIN, Choices::new(1), sides.len(), false);
    site.found()?;
    sides.iter().enumerate().for_each(|(at, side)| site.set_side(at, *side));
    site.run(1_500_000)?;
    Ok(site)
}

fn actor(site: &Site, at: usize) -> Actor {
    site.seats[at].last.actor.expect("it has a log")
}

#[test]
fn a_change_travels_only_once_it_is_durable() -> Verdict {
    let mut site = split(&[0, 0, 1, 1, 2])?;
    site.seats[0].hangs_until = site.now() + 1_000_000;
    let knows = |site: &Site, at: usize| {
        let copy = site.member(at).and_then(|it| it.unmerged());
        copy.is_some_and(|it| it.document().seen().of(actor(site, 0)) > Stamp::ZERO)
    };
    site.call(0)?;
    site.run(400_000)?;
    assert!(knows(&site, 0), "the member has taken the change");
    assert!(site.stored(0)?.is_none() && !knows(&site, 1), "the disk is slow");
    site.run(6_000_000)?;
    assert!(site.stored(0)?.is_some() && knows(&site, 1), "both members have it");
    Ok(())
}

#[test]
fn a_lost_change_violates_p1_unless_all_its_disks_are_lost() -> Verdict {
    let mut pair = Pair::new();
    pair.answers(1, 1, &add(1))?;
    assert_eq!(violated(pair.0.finish(0, &pair.1[0])), "P1");
    pair.0.disk_lost(&[pair.1[1].document().seen().clone()]);
    assert_eq!(violated(pair.0.finish(0, &pair.1[0])), "P1", "another disk has it");
    pair.0.disk_lost(&[]);
    pair.0.finish(0, &pair.1[0])
}

#[test]
fn an_answer_that_differs_from_what_was_applied_violates_p1() -> Verdict {
    let mut pair = Pair::new();
    pair.answers(0, 1, &add(1))?;
    assert_eq!(violated(pair.0.ended(1, Outcome::Unmerged(Response::Count(2)))), "P1");
    assert_eq!(violated(pair.0.ended(1, Outcome::Done(Response::Count(1)))), "P1", "no log has it");
    assert_eq!(violated(Oracle::remembers(0, Outcome::Unknown)), "P1");
    assert_eq!(violated(pair.answers(0, 1, &add(1))), "P1", "it applies the request twice");
    let nothing = Made { dot: None, ..Made::alone(&mut pair.1[1], 1, 3, &insert()) };
    assert_eq!(violated(pair.0.made(3, taker(1), &nothing, 3)), "P1", "it does nothing");
    Ok(())
}

#[test]
fn a_refused_request_that_takes_effect_violates_p1() -> Verdict {
    let mut pair = Pair::new();
    let refused = Outcome::Refused(Refusal::NoQuorum);
    pair.answers(0, 1, &add(1))?;
    assert_eq!(violated(pair.0.ended(1, refused)), "P1", "before the refusal");
    pair.0.ended(2, refused)?;
    assert_eq!(violated(pair.answers(0, 2, &add(1))), "P1", "after the refusal");
    Ok(())
}

#[test]
fn an_answer_for_a_change_that_a_crash_has_undone_violates_p1() -> Verdict {
    let mut pair = Pair::new();
    let made = Made::alone(&mut pair.1[0], 0, 1, &add(1));
    pair.0.made(1, taker(0), &made, 1)?;
    pair.0.has_stored(1, Some(pair.1[0].document().seen()))?;
    assert_eq!(violated(pair.0.has_stored(1, None)), "P1", "a crash would undo it");
    pair.0.crashed(Actor::of(made.at), None);
    assert_eq!(violated(pair.0.ended(1, Outcome::Unmerged(made.response))), "P1");
    Ok(())
}

#[test]
fn two_states_at_one_index_violate_p2() -> Verdict {
    let mut pair = Pair::new();
    pair.answers(1, 1, &add(1))?;
    pair.0.applied(0, Index::new(1), &pair.1[0])?;
    assert_eq!(violated(pair.0.applied(1, Index::new(1), &pair.1[1])), "P2");
    Ok(())
}

#[test]
fn a_deletion_removes_what_its_author_has_seen() -> Verdict {
    let mut pair = Pair::new();
    [add(100), insert(), write("old")]
        .iter()
        .zip(1..)
        .try_for_each(|it| pair.answers(0, it.1, it.0))?;
    pair.merge()?;
    pair.answers(1, 9, &delete())?;
    [add(1), insert()].iter().zip(4..).try_for_each(|it| pair.answers(0, it.1, it.0))?;
    pair.merge()?;
    let (state, name) = (&pair.1[0], name("a"));
    assert_eq!((state.count(name), state.text(name), state.elements(name).count()), (1, None, 1));
    Ok(())
}

#[test]
fn what_the_model_does_not_show_violates_p3() -> Verdict {
    let elsewhere = Command::Delete { name: name("b") };
    let cases = [
        (insert(), remove(), elsewhere.clone(), "an element comes back"),
        (add(1), delete(), elsewhere.clone(), "a counter comes back"),
        (write("old"), write("new"), elsewhere, "a text is old"),
        (write("old"), write("new"), delete(), "a text is missing"),
        (add(1), add(2), add(4), "an addition counts twice"),
    ];
    for (first, asked, applied, what) in cases {
        let mut pair = Pair::new();
        pair.answers(0, 1, &first)?;
        pair.0.shows(0, &pair.1[0])?;
        let verdict = pair.pretends(0, 2, &asked, &applied);
        assert_eq!(violated(verdict.and_then(|()| pair.0.shows(0, &pair.1[0]))), "P3", "{what}");
    }
    let mut pair = Pair::new();
    pair.answers(0, 1, &add(i64::MAX))?;
    assert_eq!(violated(pair.pretends(0, 2, &add(1), &add(0))), "P3", "a counter saturates");
    Ok(())
}

#[test]
fn an_earlier_text_that_counts_violates_p3() -> Verdict {
    let mut pair = Pair::new();
    pair.answers(0, 10, &write("later"))?;
    let made = Made::alone(&mut pair.1[1], 1, 20, &write("earlier"));
    pair.0.made(1, taker(1), &made, 5)?;
    assert_eq!(violated(pair.merge()), "P3");
    Ok(())
}

#[test]
fn a_member_that_hides_its_changes_violates_p4() -> Verdict {
    let mut site = split(&[0, 1, 2])?;
    for _ in 0..3 {
        site.call(0)?;
        site.run(10_000)?;
    }
    let me = actor(&site, 0);
    let now = site.now();
    let [first, other] = [0, 1].map(|at| site.sandbox.hosts[at].member.as_ref().expect("it runs"));
    site.oracle.stepped(0, me, now, Shown::by(first))?;
    let verdict = site.oracle.stepped(1, me, now, Shown::by(other));
    assert_eq!(violated(verdict), "P4", "it lacks its change");
    let without_copy = Shown { state: &first.state().data, ..Shown::by(first) };
    let verdict = site.oracle.stepped(0, Actor::LOG, now, without_copy);
    assert_eq!(violated(verdict), "P4", "it goes back");
    Ok(())
}

#[test]
fn too_much_traffic_and_no_end_violate_p5() -> Verdict {
    let mut oracle = Oracle::new(Settings::PLAIN);
    oracle.merged(3)?;
    oracle.sent(10_000_000);
    assert_eq!(violated(oracle.merged(3)), "P5");
    let mut site = split(&[0, 1, 2])?;
    assert!(site.lose_disk(0)?);
    site.crash(1)?;
    site.sandbox.hosts[1].node = NodeId::new(9);
    site.sandbox.hosts[1].disk = Disk::default();
    assert_eq!(violated(site.require_merge()), "P5", "two of three members never come back");
    let mut replicas = Replicas::new(Choices::new(1), false, None);
    replicas.world.network.lost = 1_000;
    assert_eq!(replicas.run().0.violation.map(|it| it.oracle), Some("P5"), "no message arrives");
    Ok(())
}

#[test]
fn changes_with_a_quorum_or_beyond_the_limits_violate_p6() -> Verdict {
    let mut site = split(&[0, 1, 2])?;
    let now = site.now();
    let command = add(1);
    site.oracle.accepts(0, now, &command, 20)?;
    assert_eq!(violated(site.oracle.accepts(0, now - 1_500_000, &command, 20)), "P6", "too early");
    assert_eq!(violated(site.oracle.accepts(0, now + 4_000_000, &command, 20)), "P6", "too late");
    let many = (0..1_000).map(|_| site.oracle.accepts(0, now, &command, 20));
    assert!(many.map(violated).any(|it| it == "P6"), "too many");
    let merge = forged_merge(Settings::PLAIN, Actor::LOG, Stamp::at_millis(1));
    site.oracle.accepts(1, now, &command, 20)?;
    assert_eq!(violated(site.oracle.accepts(1, now, &merge, 20)), "P6", "it needs a quorum");
    Ok(())
}

#[test]
fn a_refusal_without_need_violates_p7() {
    let refuses = |room, command: Command, why| {
        let made = Made::alone(&mut Settings::PLAIN.first_state(), 0, 1, &command);
        let made = Made { response: Response::Refused(why), dot: None, ..made };
        let mut oracle = Oracle::new(Settings { room, ..Settings::PLAIN });
        violated(oracle.made(1, taker(0), &made, 1))
    };
    assert_eq!(refuses(Some(1), insert(), Error::Full), "none");
    assert_eq!(refuses(None, insert(), Error::Full), "P7", "there is room");
    assert_eq!(refuses(Some(1), delete(), Error::Full), "P7", "it makes room");
    assert_eq!(refuses(Some(1), insert(), Error::UsedDot), "P7", "the timestamps are used up");
    assert_eq!(refuses(None, add(1), Error::Overflow), "P7", "the counter is small");
}

#[test]
fn some_seeds_are_clean_and_reach_every_situation() {
    let mut marks = Marks::default();
    for seed in 0..few_or_all(6, 60) {
        let report = run(seed, false);
        assert!(report.violation.is_none(), "seed {seed}: {:?}", report.violation);
        marks.add(&report.marks);
    }
    assert!(!marks.lines().contains(" 0  ") || !is_thorough(), "{}", marks.lines());
}
