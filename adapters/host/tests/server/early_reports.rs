//! Two programs use one key in a hybrid group, so their requests can have one number.

use crate::harness::peers::{client, signed_request};
use crate::harness::{Elsewhere, End, GROUP, Of, World};
use quorate::group::Decree;
use quorate::lease::{Command, Name, Response, custody, holder};
use quorate::time::Span;
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::Decided;
use quorate_host::signing::Reply;
use quorate_host::wire::frame::Kind;

const LASTS: Span = Span::secs(10);

fn acquire(id: u8, number: u64, scope: &str, to: &[End]) {
    let [scope, holder] = [scope, &id.to_string()].map(|it| Name::new(it).unwrap());
    let command = custody::Command::Lease(Command::Acquire { scope, holder, duration: LASTS });
    let asked = Asked::<_, ()>::Command(Decree::Critical(command)).to_bytes().unwrap();
    to.iter().for_each(|it| it.put(&signed_request(Of::Hybrid, id, number, &asked)));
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

/// The first request misses the primary, and the early reports for it are slow. No member lies.
#[test]
fn early_reports_do_not_count_for_a_later_request_with_the_same_number() {
    for number in [2, 1] {
        let mut world = World::of(Of::Hybrid, 1..=4, Elsewhere::Refuses);
        world.delay_ms = 2;
        world.pass(5_000);
        let [anns, bobs] =
            [11, 12].map(|id| [1, 2, 3, 4].map(|to| world.prove_to(Of::Hybrid, to, client(id))));
        acquire(11, 1, "other", &anns[1..]);
        world.settle();
        world.jump(5_000);

        let sent_at = world.now().mono;
        acquire(11, number, "door", &anns);
        world.pass(1_000);
        assert!(anns.iter().all(is_granted));
        world.pass(8_000);
        acquire(12, 1, "door", &bobs);
        world.pass(100);
        assert!(world.now().mono < sent_at.after(holder::Config::default().usable(LASTS)));
        assert!(
            !bobs.iter().any(is_granted),
            "with the number {number}, two clients hold the lease"
        );
    }
}
