//! The capacities that `limits` computes hold the longest values that liars can make.

use super::{council::Subject, messages::Topic, recovery::check_log};
use crate::bounded::List;
use crate::certificates::{Certificate, Proofs, SignedNewView};
use crate::codec::{Codec, Count};
use crate::council::{self, member::SHORT_WINDOW};
use crate::group::{
    Answer, COMMANDS, Charter, Critical, Decree, Notes, Point, Report, Seat, client_of,
};
use crate::id::{ClientId, Digest, Members, NodeId, Slot};
use crate::limits::{
    COMMAND, COUNCIL_STATE, DECREE, GATHERED, Limits, MESSAGE, MOST, PROOF, REQUESTS,
};
use crate::member::frames::{Fragments, Head};
use crate::member::{ConfigError, NoKeys, config::FIRST_RULES, encoded::Command, keys::HashOf};
use crate::{Position, StateMachine, pbft, quorum};
use core::iter::{repeat, repeat_n};

fn zero<T: Codec>() -> T {
    T::decode(&mut &[0; 256][..]).unwrap()
}

fn full<T: Clone, const N: usize>(it: T) -> List<T, N> {
    List::first_of(repeat(it))
}

#[test]
fn the_longest_report_and_the_largest_state_fit() {
    let point = |index| Point {
        entry: crate::id::EntryId::new(zero(), crate::id::Index::new(index)),
        ..Point::ORIGIN
    };
    let report =
        Report { points: List::first_of((0..).map(point)), state: Some(Digest::NULL), ..zero() };
    let notes =
        Notes { request: Some((ClientId::new(1), 0)), leader: Some(zero()), known: 1, ..zero() };
    let report = Decree::ReportForRequests { report, notes, further: full(zero()) };
    assert!((DECREE - 8..=DECREE).contains(&Count::of(&report)));

    let (members, at) = (Members::first(MOST.members), Position { entry: zero(), stamp: zero() });
    let command = Command::Whole(full::<_, COMMAND>(0));
    let critical = Decree::Critical(command.clone()).named(0).unwrap();
    let mut charter = Charter::<_, HashOf<NoKeys>>::with_rules(members, &MOST, FIRST_RULES);
    for answer in repeat_n(Answer::Accepted, REQUESTS).chain([Answer::Full]) {
        assert_eq!(charter.apply_request((ClientId::new(1), 0), at, &critical), answer);
    }
    let reporters = Members::first(quorum::correct(MOST.members) - 1);
    reporters.iter().for_each(|it| _ = charter.apply_for(client_of(it), at, &report));
    assert_eq!(charter.reported(), reporters);
    let pbft = pbft::Config::lan(Slot::new(0), members, 1);
    let config = council::Config { pbft, clock: crate::hlc::Config::default(), epoch: 0, depth: 1 };
    let mut state = Count(0);
    council::Council::new(config, charter).unwrap().snapshot(&mut state).unwrap();

    let opening = COMMANDS * Count::of(&Critical { client: zero(), sequence: 0, command });
    let answer = Count::of(&([0_u64; 2], at.entry, at.stamp, Some(Answer::Noted)));
    let answers = MOST.sessions * answer;
    let (seats, change, appointment, numbers) =
        (MOST.members * Count::of(&zero::<Seat>()), 4, 13, 12);
    let pending = 4 + crate::group::PENDING * (Count::of(&zero::<Seat>()) + 9 + 4);
    let version = 4;
    let unlisted = 16;
    let long_blocks = 4;
    let raise = answer + Count::of(&Command::Raise(zero()));
    let of_rules_8 = raise + version + pending + unlisted + long_blocks;
    let bytes = state.0 + opening + answers + seats + change + appointment + numbers + of_rules_8;
    assert!(bytes <= COUNCIL_STATE && COUNCIL_STATE < bytes + 512, "{bytes} of {COUNCIL_STATE}");
}

#[test]
fn the_longest_new_view_of_a_correct_primary_fits_into_a_message() {
    let (signature, window) = ([0_u8; PROOF], SHORT_WINDOW as usize);
    let stable = Certificate { signatures: full(signature) };
    let proofs = Proofs { claims: List::first_of(repeat_n(stable.clone(), window)), stable };
    let change = pbft::ViewChange { claims: List::first_of(repeat_n(zero(), window)), ..zero() };
    let quorum = crate::quorum::byzantine(MOST.members);
    let it = SignedNewView {
        from: zero(),
        view: zero(),
        changes: List::first_of(repeat_n((zero(), change), quorum)),
        proofs: List::first_of(repeat_n((signature, proofs), quorum)),
        signature,
    };
    let bytes = Count::of(&(Topic::Council(0, Subject::NewView), it));
    assert!(bytes <= GATHERED && GATHERED < bytes + 512, "{bytes} of {GATHERED}");
}

#[test]
fn all_other_members_can_send_the_longest_message_at_once() {
    let bytes: std::vec::Vec<u8> = (0..251).cycle().take(MESSAGE + 1).collect();
    let (mut fragments, mut whole) = (<Fragments>::new(), 0);
    let mut send = |message: &[u8]| {
        let pieces = encoding!((); |sink| message.chunks(13).try_for_each(|it| sink.put(it)));
        zero::<Head>().frames((384, 1), pieces, &mut |frame| {
            let rest = &mut &*frame;
            let fragment = Head::decode(rest).unwrap().fragment.unwrap();
            let all = (1..MOST.members as u64)
                .filter_map(|it| fragments.take(NodeId::new(it), fragment, rest));
            whole = all.filter(|it| **it == *message).count().saturating_add(whole);
        })
    };
    assert_eq!([send(bytes.get(..GATHERED).unwrap()), send(&bytes)], [Some(()), None]);
    assert_eq!(whole, MOST.members - 1);
}

#[test]
fn a_log_that_is_too_short_names_its_variable() {
    let check = |entries| check_log(entries, &Limits { entries, ..MOST });
    assert_eq!(check(56), Ok(()));
    assert_eq!(check(55), Err(ConfigError::Capacity { variable: "QUORATE_ENTRIES", least: 56 }));
}
