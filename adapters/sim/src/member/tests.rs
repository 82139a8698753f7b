//! The runs reach what matters, and each oracle notices its violation.

use super::ledger::{Command, Ledger, Padding, Response};
use super::oracle::Oracle;
use super::{Marks, run};
use quorate::__private::sandbox::{Families, Family, Note, Watch};
use quorate::id::NodeId;
use quorate::member::client::{Outcome, Refusal, Request};
use quorate::member::{Bytes, Output, RecoverError, Status, Stop};
use quorate::time::{Instant, Span};
use quorate::{Position, StateMachine};

const NODE: NodeId = NodeId::new(1);

#[test]
fn a_few_seeds_keep_the_guarantees_and_reach_what_matters() {
    let mut marks = Marks::default();
    for seed in 0..16 {
        let report = run(seed, None, false);
        assert_eq!(report.violation, None, "seed {seed}");
        marks.add(&report.marks);
    }
    let needed = "view changes,evidence,states fetched,fragments,images,generations,twins,misled,reads,without a quorum,two outputs,that left,proposals done,applied commands,transfers of";
    needed.split(',').for_each(|it| assert!(marks.lines().contains(it), "{it}"));
    assert_eq!(run(3, None, false).hash, run(3, None, true).hash);
}

#[test]
fn one_liar_too_many_deceives_a_client_and_stalls_a_group() {
    for names in [&["M2", "M3"][..], &["M9"]] {
        assert!(
            (0..60)
                .filter_map(|it| run(it, Some(2), false).violation)
                .any(|it| names.contains(&it.0)),
            "{names:?}"
        );
    }
}

fn ledger(list: &[(u64, bool)], count: i64) -> Ledger {
    let mut it = Ledger::new(0);
    list.iter().for_each(|&(number, is_critical)| _ = it.list(number, is_critical));
    let at =
        Position { entry: quorate::id::EntryId::ZERO, stamp: quorate::hlc::Stamp::at_millis(1) };
    it.document.join(&it.document.add(it.document.dot_at(at), &1, count).unwrap()).unwrap();
    it
}

/// The first guarantee that these notes violate, or the states after them.
fn violated(notes: &[Note<Ledger>], states: &[Ledger]) -> Option<&'static str> {
    let (mut oracle, mut watch) = (Oracle::default(), Watch::default());
    let noted = notes
        .iter()
        .try_for_each(|it| oracle.note(Instant::ORIGIN, NODE, it).and(watch.note(NODE, it)));
    let applied =
        states.iter().try_for_each(|it| oracle.applied(NODE, it).and(oracle.is_complete(it)));
    noted.and(applied).err().map(|it| it.0)
}

#[test]
fn a_command_that_is_doubled_refused_forged_lost_or_moved_is_noticed() {
    for lies in [false, true] {
        let kind = if lies { Request::Critical } else { Request::Normal };
        let ask = |user, number| Note::Asked(user, kind(Command::List(number, Padding(0))));
        for (outcome, lists, name) in [
            (Outcome::Done(Response::Number(0)), &[&[1, 2][..]][..], None),
            (Outcome::Done(Response::Number(0)), &[&[1, 1]], Some("M1")),
            (Outcome::Refused(Refusal::Unavailable), &[&[1]], Some("M2")),
            (Outcome::Unknown, &[&[3]], Some("M2")),
            (Outcome::Done(Response::Number(0)), &[&[]], Some("M3")),
            (Outcome::Done(Response::Number(0)), &[&[2, 1]], Some("M3")),
            (Outcome::Unknown, &[&[1], &[2]], Some("M3")),
        ] {
            let notes = [
                if lies { Note::Lies } else { Note::Stepped },
                ask(0, 1),
                ask(1, 2),
                Note::Ended(0, outcome),
            ];
            let states =
                lists.iter().map(|it| ledger(&Vec::from_iter(it.iter().map(|it| (*it, lies))), 0));
            assert_eq!(violated(&notes, &Vec::from_iter(states)), name, "{lists:?}");
        }
    }
}

#[test]
fn a_change_that_is_not_merged_exactly_once_is_noticed() {
    let notes = [
        Note::Asked(0, Request::Anyway(Command::Count(1))),
        Note::Ended(0, Outcome::Unmerged(Response::Number(1))),
    ];
    assert_eq!(
        [0, 1, 2].map(|it| violated(&notes, &[ledger(&[], it)])),
        [Some("M5"), None, Some("M1")]
    );
}

#[test]
fn a_read_behind_an_answer_or_another_read_is_noticed() {
    for shown in [
        Note::Ended(0, Outcome::Done(Response::Number(0))),
        Note::Read(1, ledger(&[(1, false)], 0)),
    ] {
        let asked = Note::Asked(0, Request::Normal(Command::List(1, Padding(0))));
        let mut notes =
            [asked, Note::Reading(1), shown, Note::Reading(2), Note::Read(2, Ledger::new(0))];
        assert_eq!(violated(&notes, &[]), Some("M4"));
        notes.swap(2, 3);
        assert_eq!(violated(&notes, &[]), None);
    }
}

#[test]
fn proposals_that_end_twice_early_or_out_of_their_order_are_noticed() {
    let both = ledger(&[(1, false), (2, false)], 0);
    let done = |number, place| {
        Note::Concluded(number, Outcome::Done(Response::Number(place)), both.clone())
    };
    let early = Note::Concluded(1, Outcome::Done(Response::Number(0)), Ledger::new(0));
    for (ends, name) in [
        (vec![done(1, 0), done(2, 1)], None),
        (vec![done(1, 0), done(1, 0)], Some("M12")),
        (vec![done(2, 1)], Some("M12")),
        (vec![done(1, 1), done(2, 0)], Some("M12")),
        (vec![early], Some("M12")),
    ] {
        let proposals = [1, 2].map(|it| Note::Proposed(Ok(it), Command::List(it, Padding(0))));
        assert_eq!(violated(&[&proposals[..], &ends].concat(), &[]), name, "{ends:?}");
    }
}

#[test]
fn a_report_that_skips_repeats_or_swaps_commands_is_noticed() {
    for (numbers, name) in [
        (&[1, 2][..], None),
        (&[2], Some("M13")),
        (&[1, 1, 2], Some("M13")),
        (&[2, 1], Some("M13")),
    ] {
        let commands = numbers.iter().map(|it| Command::List(*it, Padding(0))).collect();
        let report = Note::Reported(Some(commands), ledger(&[(1, false), (2, false)], 0));
        assert_eq!(violated(&[Note::Reported(None, Ledger::new(0)), report], &[]), name);
    }
}

#[test]
fn a_correct_member_that_stops_is_accused_or_spins_is_noticed() {
    for (note, name) in [
        (Note::Started(Err(RecoverError::Damaged)), "M6"),
        (Note::Output(Output::Status(Status::Stopped(Stop::LostDisk))), "M6"),
        (Note::Output(Output::Status(Status::Left)), "M6"),
        (
            Note::Output(Output::Evidence {
                by: NODE,
                statement: Bytes::new(),
                proof: Bytes::new(),
            }),
            "M7",
        ),
        (Note::Ticked { is_due: true }, "M8"),
    ] {
        assert_eq!(violated(&vec![note; 20], &[]), Some(name));
    }
}

#[test]
fn a_second_holder_of_the_lease_is_noticed() {
    // Each counts 989 ms from its request. The second one is answered after so many.
    for (millis, name) in [(988, Some("M10")), (989, None)] {
        let mut oracle = Oracle::default();
        let mut acquire = |user: usize, now| {
            let command = Command::Acquire { holder: user as u8, millis: 1_000 };
            oracle.note(now, NODE, &Note::Asked(user, Request::Normal(command)))?;
            oracle.note(now, NODE, &Note::Ended(user, Outcome::Done(Response::Number(1))))
        };
        assert_eq!(acquire(0, Instant::ORIGIN), Ok(()));
        let second = acquire(1, Instant::ORIGIN.after(Span::millis(millis)));
        assert_eq!(second.err().map(|it| it.0), name);
    }
}

#[test]
fn a_member_that_goes_on_with_a_failed_state_is_noticed() {
    let mut state = Ledger::new(0);
    super::ledger::select_release(1);
    let at = Position { entry: quorate::id::EntryId::ZERO, stamp: quorate::hlc::Stamp::ZERO };
    state.apply(at, &Command::ListRisky(1));
    assert_eq!(violated(&[], &[state]), Some("M3"));
}

#[test]
fn a_member_may_stop_only_until_it_has_the_second_release() {
    let stop = Note::Output(Output::Status(Status::Stopped(Stop::NoRoom)));
    assert_eq!(violated(&[Note::Release(1), stop.clone()], &[]), None);
    assert_eq!(violated(&[Note::Release(1), Note::Release(2), stop], &[]), Some("M6"));
}

/// In 3317 a member alone blames a correct leader for lost time. In 891 a follower's disk hangs while it receives a snapshot.
#[test]
fn members_catch_up_in_two_rare_situations() {
    let families = Families::NONE.with(Family::WallClocks);
    for seed in [891, 3_317] {
        assert_eq!(run::run_with(families, seed, None, false).violation, None, "seed {seed}");
    }
}
