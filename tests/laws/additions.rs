//! `Data` applies most additions in place. That must give what joining their deltas gives, or the snapshots of replicas with different
//! programs would differ.

use quorate::codec::decode_all;
use quorate::crdt::{Actor, Wanted};
use quorate::data::{Command, Data, Place, Response, Text};
use quorate::group::Mergeable;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Slot, Term};
use quorate::lease::Name;
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};

fn snapshot(data: &Data) -> Vec<u8> {
    let mut bytes = Vec::new();
    data.snapshot(&mut bytes).unwrap();
    bytes
}

/// Applies an addition as every release does.
fn add_by_join(data: &mut Data, at: Position, name: Name, amount: i64) -> Response {
    // The place of a counter is its name and a zero.
    let place: Place = decode_all(&crate::crdt::encode(&(name, 0_u8))).unwrap();
    let document = data.document_mut();
    let delta = document.add(document.dot_at(at), &place, amount);
    match delta.and_then(|it| document.join(&it)) {
        Ok(_) => Response::Count(document.count(&place)),
        Err(error) => Response::Refused(error),
    }
}

/// The first replica is the log. The other is a member without a quorum.
fn position(replica: usize, millis: u8) -> Position {
    let stamp = Stamp::at_millis(millis.into());
    match replica {
        0 => Position { entry: EntryId::new(Term::new(1), Index::new(1)), stamp },
        _ => Actor::new(Slot::new(1), Index::ZERO).position(stamp),
    }
}

/// Joins at most so many parts of what a replica lacks. So a transfer may stay unfinished.
fn send(from: &Data, to: &mut Data, parts: u8) {
    let mut wanted: Wanted = to.document().wanted();
    for _ in 0..parts {
        let Some(part) = from.document().missing(&wanted, 60) else { return };
        let _ = to.document_mut().join(&part.delta);
        wanted.advance(&part);
    }
}

fn compare(choices: &[u8]) {
    let is_old = choices.first().is_some_and(|it| it % 4 == 0);
    let rules = if is_old { RulesNumber::FIRST } else { RulesNumber::NEWEST };
    let mut replicas = [(); 2].map(|()| Data::with_rules(rules));
    for choice in choices.chunks_exact(4).take(300) {
        let replica = usize::from(choice[1] % 4 == 0);
        let at = position(replica, choice[2]);
        let name = Name::new(["a", "b", "c"][usize::from(choice[1] % 3)]).unwrap();
        let other = replicas[1 - replica].clone();
        let data = &mut replicas[replica];
        match choice[0] % 32 {
            0 | 1 => _ = data.apply(at, &Command::Delete { name }),
            2 => _ = data.apply(at, &Command::Write { name, text: Text::new("t").unwrap() }),
            3 => _ = data.apply(at, &Command::SetLimit { bytes: choice[3].into() }),
            4 => _ = data.apply(at, &Command::RaiseRules { to: RulesNumber::NEWEST }),
            5 => data.group_begins(Index::ZERO),
            6 => data.document_mut().set_history(usize::from(choice[3] % 8)),
            7 | 8 => send(&other, data, choice[3] % 8),
            kind => {
                let small = i64::from(choice[3].cast_signed());
                let amount = if kind == 9 { small << 56 } else { small };
                let mut joined = data.clone();
                let response = add_by_join(&mut joined, at, name, amount);
                assert_eq!(data.apply(at, &Command::Add { name, amount }), response);
                assert_eq!(*data, joined);
                assert_eq!(snapshot(data), snapshot(&joined));
            }
        }
    }
}

#[test]
fn an_addition_in_place_gives_what_its_delta_gives() {
    crate::check(|choices| compare(&choices));
}
