//! Members without a quorum.

use super::*;
use quorate::member::client::Refusal;

fn survives_restarts_and_is_merged<M: ShopMode>() {
    let group = &mut founded::<Merging<M>>(4, 1);
    assert_eq!([stock(group, 5), stock(group, 0)], [Outcome::Done(5); 2]);
    (0..4).for_each(|at| group.hosts[at].sides = 1 << at);
    // The longest command. Its merge is longer.
    let like = |nth: u64| Request::Anyway(Command::Like(format!("{nth:907}")));
    for round in 0..3 {
        group.run(Span::secs(5));
        (0..10).for_each(|it| {
            assert_eq!(group.ask(0, &like(10 * round + it)), Ok(Outcome::Unmerged(5)))
        });
        assert_eq!(
            group.ask(0, &Request::Anyway(Command::Stock(1))),
            Ok(Outcome::Refused(Refusal::NoQuorum))
        );
        restart_all(group);
    }
    group.faults = LOSSY;
    (0..4).for_each(|at| group.hosts[at].sides = 1);
    assert_reaches(group, 4, [5, 0, 30]);
    assert!(group.run_until(Span::secs(10), |it| it.members().all(|it| it.unmerged().is_none())));
}

#[test]
fn a_change_without_a_quorum_survives_restarts_and_is_merged() {
    survives_restarts_and_is_merged::<Plain>();
    survives_restarts_and_is_merged::<Hybrid<Shop, TestKeys>>();
}
