//! Members without a quorum.

use super::*;
use quorate::__private::sandbox::Note;
use quorate::Event;
use quorate::group::degraded;
use quorate::member::client::Refusal;
use quorate::member::{Config, Output};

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

/// A group whose members have applied a command, and then reach no other.
fn scattered<M: ShopMode>(config: &Config, shop: Shop) -> Sandbox<Merging<M>> {
    let mut group = Sandbox::<Merging<M>>::new(config, shop, 1).unwrap();
    assert_eq!(stock(&mut group, 0), Outcome::Done(0));
    group.run(Span::secs(2));
    (0..4).for_each(|at| group.hosts[at].sides = 1 << at);
    assert!(group.run_until(Span::secs(60), |it| it.members().all(Member::is_degraded)));
    group
}

fn heal(group: &mut Sandbox<impl ShopMode>) {
    group.hosts.iter_mut().for_each(|it| it.sides = 1);
}

/// Asks a member without a quorum for so many new likes of this length. Returns how many it has taken.
fn like_at<M: ShopMode>(
    group: &mut Sandbox<Merging<M>>,
    at: usize,
    count: u64,
    length: usize,
) -> u64 {
    let likes = |group: &Sandbox<Merging<M>>| {
        let member = member(group, at);
        member.unmerged().unwrap_or(member.state()).figures()[2]
    };
    let config = group.config.clone();
    group.config = config.clone().with_contacts([Sandbox::<Merging<M>>::node(at as u64 + 1)]);
    group.users[1] = group.new_user(1).unwrap();
    group.config = config;
    let before = likes(group);
    for nth in before..before + count {
        group.ask(1, &Request::Anyway(Command::Like(format!("{at}{nth:length$}")))).unwrap();
    }
    likes(group) - before
}

fn restart<M: ShopMode>(group: &mut Sandbox<Merging<M>>, at: usize) {
    group.crash(at);
    group.start(at).unwrap();
    assert!(group.run_until(Span::secs(60), |it| member(it, at).is_degraded()));
}

fn keeps_the_bounds<M: ShopMode>() {
    let mut bounds = degraded::Config::new();
    bounds.bytes = 3_000;
    let config = Sandbox::<Merging<M>>::config(4).with_limits(SMALL).with_degraded(bounds);
    let group = &mut scattered::<M>(&config, Shop::default());

    assert_eq!(like_at(group, 0, 6, 300), 6);
    assert_eq!(like_at(group, 1, 1, 1), 1);
    restart(group, 0);
    assert_eq!(like_at(group, 0, 6, 300), 4, "the bytes before the restart count");

    // The time counts also while the member takes no change.
    group.run(Span::secs(10));
    restart(group, 1);
    assert_eq!(like_at(group, 1, 1, 1), 1);
    group.run(Span::secs(20));
    restart(group, 1);
    assert_eq!(like_at(group, 1, 1, 1), 0, "the time before the restarts counts");

    heal(group);
    assert_reaches(group, 4, [0, 0, 12]);
    group.run(Span::secs(2));
    (0..4).for_each(|at| group.hosts[at].sides = 1 << at);
    for at in [0, 1] {
        restart(group, at);
        assert_eq!(like_at(group, at, 1, 300), 1, "the merge renews both bounds");
    }
}

#[test]
fn a_restart_renews_neither_the_time_nor_the_bytes_without_a_quorum() {
    keeps_the_bounds::<Plain>();
    keeps_the_bounds::<Hybrid<Shop, TestKeys>>();
}

/// The log is as short as it may be, and a round trip takes 400 ms. A part has more pieces than an epoch has entries.
#[test]
fn merges_that_are_longer_than_an_epoch_end() {
    let config = Sandbox::<Full>::config(4)
        .with_limits(Limits { entries: 56, runs: 16, ..SMALL })
        .with_frame_size(384)
        .with_election_timeout(Span::secs(1));
    let group = &mut scattered::<Hybrid<Shop, TestKeys>>(&config, Shop::default());
    assert_eq!([2, 3].map(|at| like_at(group, at, 15, 40)), [15; 2]);
    group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(100));
    heal(group);
    group.run_until(Span::secs(300), |it| member(it, 0).state().figures()[2] == 30);
    assert_eq!(member(group, 0).state().figures()[2], 30);
}

/// A snapshot may have 16 KiB, and the document a quarter of that. Each of four members fills the document alone.
fn holds_merges_back<M: ShopMode>() {
    let limits = Limits { snapshot: 16 << 10, sessions: 8, entries: 128, runs: 16, ..SMALL };
    let config = Sandbox::<Merging<M>>::config(4).with_limits(limits);
    let group = &mut scattered::<M>(&config, Shop::with_limit(4 << 10));
    assert_eq!([0, 1, 2, 3].map(|at| like_at(group, at, 6, 800)), [5; 4]);
    group.notes = Some(Vec::new());
    heal(group);
    group.run(Span::secs(10));
    let notes = group.notes.take().unwrap();

    let files = |it: &Sandbox<Merging<M>>| Vec::from_iter(it.hosts.iter().map(|it| it.disk.read()));
    let before = files(group);
    group.run(Span::secs(20));
    assert!(before == files(group), "the members go on writing");
    (1..=200).for_each(|it| assert_eq!(stock(group, 1), Outcome::Done(it)));
    restart_all(group);
    group.run(Span::secs(2));
    assert_eq!(stock(group, 1), Outcome::Done(201));

    assert!(member(group, 0).state().figures()[2] >= 5, "what fits is merged");
    let has_more = |at: &usize| {
        let member = member(group, *at);
        member.unmerged().is_some_and(|it| it.figures()[2] > member.state().figures()[2])
    };
    let holders = Vec::from_iter((0..4).filter(has_more));
    assert!(!holders.is_empty());
    for at in holders {
        let is_report = |note: &Note<Shop>| {
            matches!(note, Note::Output(Output::Event(Event::StateTooLarge { .. })))
        };
        assert!(notes.iter().any(|it| it.0 == at && is_report(&it.1)), "{at} has said nothing");
    }
}

#[test]
fn merges_beyond_the_snapshot_wait_and_are_reported() {
    holds_merges_back::<Plain>();
    holds_merges_back::<Hybrid<Shop, TestKeys>>();
}

/// The limit of the document is far above that of the snapshot.
#[test]
fn a_member_takes_no_change_that_it_knows_not_to_fit_the_snapshot() {
    let limits = Limits { snapshot: 16 << 10, sessions: 8, ..SMALL };
    let config = Sandbox::<Merging<Plain>>::config(4).with_limits(limits);
    let group = &mut scattered::<Plain>(&config, Shop::default());
    let taken = like_at(group, 0, 30, 800);
    assert!((8..20).contains(&taken), "{taken}");
    heal(group);
    assert_reaches(group, 4, [0, 0, taken]);
}
