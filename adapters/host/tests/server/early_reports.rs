//! An early report counts only for the requests that its member knew (C16).

use quorate::group::Decree;
use quorate::lease::{Command, Name, Response, custody, holder};
use quorate::time::Span;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::Decided;
use quorate_host::signing::Reply;
use quorate_host::wire::frame::Kind;
use quorate_kit::Kind::Hybrid;
use quorate_kit::simulated::peers::{client, signed_request};
use quorate_kit::simulated::{Elsewhere, End, GROUP, World};

const LASTS: Span = Span::secs(10);

fn acquire(id: u8, number: u64, scope: &str, to: &[End]) {
    let [scope, holder] = [scope, &id.to_string()].map(|it| Name::new(it).unwrap());
    let command = custody::Command::Lease(Command::Acquire { scope, holder, duration: LASTS });
    let asked = Asked::<_, ()>::Command(Decree::Critical(command)).to_bytes().unwrap();
    to.iter().for_each(|it| it.put(&signed_request(Hybrid, id, number, &asked)));
}

fn is_granted(end: &End) -> bool {
    let reply: Reply = end.take(Kind::Reply, GROUP);
    match Answered::<_, ()>::from_bytes(&reply.result) {
        Some(Answered::Done(Decided::Done(custody::Response::Lease(it)))) => {
            matches!(it, Response::Granted { .. })
        }
        other => panic!("{other:?}"),
    }
}

/// A request of the client `first` reaches the backups, and their early reports take 5 s. Then Ann asks for the lease.
/// No member lies.
fn assert_lease_lasts((first, reaches_primary): (u8, bool), anns_number: u64) {
    let mut world = World::of(Hybrid, 1..=4, Elsewhere::Refuses);
    world.delay_ms = 2;
    world.pass(5_000);
    let [firsts, anns, bobs] =
        [first, 11, 12].map(|id| [1, 2, 3, 4].map(|to| world.prove_to(to, client(id))));
    acquire(first, 1, "other", &firsts[1..]);
    world.settle();
    world.jump(5_000);
    if reaches_primary {
        acquire(first, 1, "other", &firsts[..1]);
    }

    let sent_at = world.now().mono;
    acquire(11, anns_number, "door", &anns);
    world.pass(1_000);
    assert!(anns.iter().all(is_granted));
    world.pass(8_000);
    acquire(12, 1, "door", &bobs);
    world.pass(100);
    assert!(world.now().mono < sent_at.after(holder::Config::default().usable(LASTS)));
    assert!(
        !bobs.iter().any(is_granted),
        "with the number {anns_number}, two clients hold the lease"
    );
}

/// Two programs use Ann's key. The request of the first misses the primary.
#[test]
fn not_for_a_later_request_with_the_same_number() {
    [2, 1].into_iter().for_each(|number| assert_lease_lasts((11, false), number));
}

#[test]
fn not_for_a_later_request_that_is_ordered_before_them() {
    assert_lease_lasts((13, true), 1);
}
