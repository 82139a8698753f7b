//! Requests and replies that share a signature.

use super::*;
use crate::signing::shared;
use quorate::id::{ClientId, EntryId};
use quorate::rules::RulesNumber;
use quorate::state_machine::Position;

/// The clients below this number have one key. The client with it has another.
const STRANGER: u64 = 300;

fn verifier(group: &Group, rules: RulesNumber) -> Verifier {
    let key = |id| keys(if id < STRANGER { 9 } else { 10 }).public();
    let listed = |roll: Roll, id| roll.with_client(ClientId::new(id), key(id)).unwrap();
    let verifier =
        Verifier::new((0..=STRANGER).fold(group.roll.clone(), listed), group.scope, &group.config);
    verifier.follow_rules(Some(rules));
    verifier
}

fn requests(scope: &Scope, clients: impl Iterator<Item = u64>) -> Vec<Request> {
    let all = Vec::from_iter(clients.map(|id| (scope, ClientId::new(id), id + 1, &b"command"[..])));
    Request::sign_together(&keys(9), &all).unwrap()
}

#[test]
fn any_number_of_requests_costs_one_check() {
    let group = Group::of(4);
    for count in [1, 2, 3, 7, 64, 255, shared::MOST as u64] {
        let (verifier, all) =
            (verifier(&group, RulesNumber::NEWEST), requests(&group.scope, 0..count));
        assert!(all.iter().all(|it| shared::split(&it.command).0 == b"command"
            && it.command.len() <= 7 + shared::LONGEST));
        assert_eq!(verifier.requests(all).iter().flatten().count() as u64, count);
        assert_eq!(verifier.checks().made, 1);
    }
}

// Otherwise a lying member could give a request a second name.
#[test]
fn no_bit_of_a_request_can_change_although_its_root_is_known() {
    let group = Group::of(4);
    let (verifier, all) = (verifier(&group, RulesNumber::NEWEST), requests(&group.scope, 0..5));
    for request in [&all[0], &all[4]] {
        assert!(verifier.request(request.clone(), true).is_ok());
        let refuses = |command: &[u8]| {
            verifier
                .request(
                    Request { command: list(command.iter().copied()), ..request.clone() },
                    true,
                )
                .is_err()
        };
        for bit in 0..8 * request.command.len() {
            let mut command = request.command.to_vec();
            command[bit / 8] ^= 1 << (bit % 8);
            assert!(refuses(&command), "bit {bit}");
        }
        assert!((0..request.command.len()).all(|length| refuses(&request.command[..length])));
        for other in [
            Request { sequence: 99, ..request.clone() },
            Request { client: all[1].client, ..request.clone() },
        ] {
            assert!(verifier.request(other, true).is_err());
        }
    }
}

#[test]
fn a_known_root_proves_nothing_for_another_key_or_group() {
    let group = Group::of(4);
    let verifier = verifier(&group, RulesNumber::NEWEST);
    let verdicts = verifier.requests(requests(&group.scope, [0, STRANGER].into_iter()));
    assert!(matches!(verdicts[..], [Ok(_), Err(Rejected::Forged(_))]));
    let foreign = Scope { group: GroupId::new(8), ..group.scope };
    assert!(verifier.requests(requests(&foreign, 0..2)).iter().all(Result::is_err));
}

#[test]
fn below_rules_6_a_member_accepts_what_older_programs_accept() {
    let group = Group::of(4);
    let (verifier, all) =
        (verifier(&group, RulesNumber::new(5).unwrap()), requests(&group.scope, 0..2));
    // The path of this one means nothing.
    let single = Request::sign(&keys(9), &group.scope, all[0].client, 1, &all[0].command).unwrap();
    let verdicts =
        |it: &Verifier| [&all[0], &single].map(|request| it.request(request.clone(), true).err());
    assert_eq!(verdicts(&verifier), [Some(Rejected::Unwanted), None]);
    verifier.follow_rules(Some(RulesNumber::NEWEST));
    assert_eq!(verdicts(&verifier), [None, None]);
}

#[test]
fn replies_share_a_signature_only_if_their_clients_read_that() {
    let (group, at) = (Group::of(4), Position { entry: EntryId::ZERO, stamp: Stamp::ZERO });
    let answer = |id| Unsigned {
        client: ClientId::new(id),
        sequence: 1,
        at,
        result: vec![id as u8],
        may_share: id > 0,
    };
    let replies = group.signers[1].replies((0..=shared::MOST as u64 + 1).map(answer).collect());
    assert!(replies.iter().all(|it| it.content() == [it.client.number() as u8]
        && (it.result.len() > 1) == (it.client.number() > 0)));
    let verifier = group.verifier();
    assert_eq!(verifier.replies(replies.clone()).iter().flatten().count(), shared::MOST + 2);
    assert_eq!(verifier.checks().made, 3);
    let real = || replies[1].clone();
    for forged in [
        Reply { from: slot(2), ..real() },
        Reply { is_stale: true, ..real() },
        Reply { result: replies[2].result.clone(), ..real() },
    ] {
        assert!(verifier.reply(forged, true).is_err());
    }
}
