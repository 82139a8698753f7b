//! Members without a quorum.

use super::*;
use quorate::__private::sandbox::{Fuse, Note};
use quorate::group::{Mergeable, degraded};
use quorate::member::client::Refusal;
use quorate::member::{Config, Output};
use quorate::{Event, Machine};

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

/// Lets the second client ask only this member.
fn ask_only<M: ShopMode>(group: &mut Sandbox<M>, at: usize) {
    let config = group.config.clone();
    group.config = config.clone().with_contacts([Sandbox::<M>::node(at as u64 + 1)]);
    group.users[1] = group.new_user(1).unwrap();
    group.config = config;
}

/// Whether a member applies a command without a quorum.
fn takes(group: &mut Sandbox<impl ShopMode>, at: usize, command: Command) -> bool {
    ask_only(group, at);
    matches!(group.ask(1, &Request::Anyway(command)), Ok(Outcome::Unmerged(_)))
}

fn files(group: &Sandbox<impl ShopMode>) -> Vec<[Vec<u8>; 2]> {
    group.hosts.iter().map(|it| it.disk.read()).collect()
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
    ask_only(group, at);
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

/// The log is as short as it may be. A part has more pieces than an epoch has entries.
fn with_short_epochs(snapshot: usize) -> Sandbox<Full> {
    let config = Sandbox::<Full>::config(4)
        .with_limits(Limits { entries: 56, runs: 16, sessions: 8, snapshot, ..SMALL })
        .with_frame_size(384)
        .with_election_timeout(Span::secs(1));
    scattered::<Hybrid<Shop, TestKeys>>(&config, Shop::default())
}

/// A round trip takes 400 ms.
#[test]
fn merges_that_are_longer_than_an_epoch_end() {
    let group = &mut with_short_epochs(SMALL.snapshot);
    assert_eq!([2, 3].map(|at| like_at(group, at, 15, 40)), [15; 2]);
    group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(100));
    heal(group);
    group.run_until(Span::secs(300), |it| member(it, 0).state().figures()[2] == 30);
    assert_eq!(member(group, 0).state().figures()[2], 30);
}

/// Runs beside clients that use up each epoch, until the log has merged a change. One client keeps changing the document.
fn merges_beside_busy_clients(group: &mut Sandbox<Full>, longest: Span) -> bool {
    group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(20));
    heal(group);
    group.users[1] = group.new_user(1).unwrap();
    let commands = [Command::Like("ann".into()), Command::Stock(1), Command::Stock(1)];
    let likes = |it: &Sandbox<Full>| member(it, 0).state().figures()[2];
    let before = likes(group) + 1;
    let has_merged = |it: &Sandbox<Full>| likes(it) > before;
    let end = group.now.mono.after(longest);
    while group.now.mono < end && !has_merged(group) {
        for (user, command) in commands.iter().enumerate() {
            if group.users[user].client.deadline().is_none() {
                begin(group, user, &Request::Normal(command.clone()));
            }
        }
        group.advance(end);
    }
    has_merged(group)
}

/// Another member than the leader opens each epoch.
#[test]
fn a_merge_outlasts_the_epochs_that_busy_clients_use_up() {
    let group = &mut with_short_epochs(SMALL.snapshot);
    assert_eq!(like_at(group, 3, 15, 40), 15);
    assert!(merges_beside_busy_clients(group, Span::secs(30)));
}

/// The leader has changes that do not fit, and an epoch is shorter than its turn.
#[test]
fn the_turn_passes_to_the_next_member_although_epochs_end() {
    let group = &mut with_short_epochs(4 << 10);
    assert_eq!(like_at(group, 3, 1, 1), 1);
    (0..3).for_each(|at| assert!(like_at(group, at, 40, 40) < 40));
    (0..3).for_each(|at| group.hosts[at].sides = 1);
    group.run(Span::secs(20));
    // A leader merges its own changes first.
    let merged = leader(group);
    for _ in 0..10 {
        if leader(group) == merged {
            group.crash(merged);
            group.start(merged).unwrap();
            group.run(Span::secs(10));
        }
    }
    assert_ne!(leader(group), merged);
    assert!(merges_beside_busy_clients(group, Span::secs(30)));
}

fn order(group: &mut Sandbox<impl ShopMode>, command: Command) {
    let outcome = group.ask(0, &Request::Normal(command));
    assert!(matches!(outcome, Ok(Outcome::Done(_))), "{outcome:?}");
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
        let waits =
            |note: &Note<Shop>| matches!(note, Note::Output(Output::Event(Event::MergeWaits)));
        assert_eq!(notes.iter().filter(|it| it.0 == at && waits(&it.1)).count(), 1);
    }

    let mut merged = 0;
    for _ in 0..4 {
        let document = member(group, 0).state().document();
        let names = Vec::from_iter(document.places(&String::new()).map(|it| it.0.clone()));
        merged += names.len();
        names.into_iter().for_each(|it| order(group, Command::Unlike(it)));
        group.run(Span::secs(10));
    }
    assert_eq!(merged, 20, "with room, every change arrives");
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

/// No client can remove the sessions, and the records of removals.
#[test]
fn changes_up_to_the_limit_are_merged_although_the_group_has_gone_on() {
    let group = &mut with_long_likes::<Plain>(1, degraded::Config::new());
    cut_off(group, 1);
    let taken = like_at(group, 0, 20, 400) + like_at(group, 0, 60, 1);
    assert_eq!(like_at(group, 0, 1, 1), 0);
    for _ in 0..40 {
        group.users[0] = group.new_user(0).unwrap();
        order(group, Command::Like(long(0)));
    }
    heal(group);
    assert_reaches(group, 4, [0, 0, 1 + taken]);
}

/// A like of 800 bytes.
fn long(nth: u64) -> String {
    format!("{nth:800}")
}

/// Puts the first members on another side, and waits until they are degraded.
fn cut_off<M: ShopMode>(group: &mut Sandbox<Merging<M>>, count: usize) {
    (0..count).for_each(|at| group.hosts[at].sides = 2);
    let are_degraded = |it: &Sandbox<Merging<M>>| (0..count).all(|at| member(it, at).is_degraded());
    assert!(group.run_until(Span::secs(60), are_degraded));
}

/// Four members whose snapshot may have 16 KiB, with so many long likes.
fn with_long_likes<M: ShopMode>(count: u64, bounds: degraded::Config) -> Sandbox<Merging<M>> {
    let limits = Limits { snapshot: 16 << 10, sessions: 8, ..SMALL };
    let config = Sandbox::<Merging<M>>::config(4).with_limits(limits).with_degraded(bounds);
    let mut group = Sandbox::new(&config, Shop::default(), 1).unwrap();
    (0..count).for_each(|it| order(&mut group, Command::Like(long(it))));
    group.run(Span::secs(1));
    group
}

fn merges_removals_near_the_limit<M: ShopMode>() {
    let group = &mut with_long_likes::<M>(15, degraded::Config::new());
    cut_off(group, 2);
    assert_eq!(like_at(group, 0, 1, 1), 0);
    assert!(takes(group, 0, Command::Unlike(long(0))));
    group.run(Span::secs(1));
    let passed_on = member(group, 1).unmerged().map(Shop::figures);
    heal(group);
    assert_reaches(group, 4, [0, 0, 14]);
    assert_eq!(passed_on, Some([0, 0, 14]));
}

#[test]
fn a_state_without_room_for_new_values_takes_a_merge_of_removals() {
    merges_removals_near_the_limit::<Plain>();
    merges_removals_near_the_limit::<Hybrid<Shop, TestKeys>>();
}

fn goes_on_refusing<M: ShopMode>() {
    let mut bounds = degraded::Config::new();
    bounds.longest = Span::secs(5);
    let group = &mut with_long_likes::<M>(1, bounds);
    cut_off(group, 2);
    group.run(Span::secs(6));
    for _ in 0..3 {
        assert!(!takes(group, 0, Command::Like("late".into())));
        // A refusal does not wait for the disk.
        group.run(Span::millis(10));
        restart(group, 0);
    }
    heal(group);
    let is_normal = |it: &Member<Merging<M>>| it.unmerged().is_none() && !it.is_degraded();
    assert!(group.run_until(Span::secs(30), |it| it.members().all(is_normal)));
    group.run(Span::secs(1));
    cut_off(group, 1);
    restart(group, 0);
    assert!(takes(group, 0, Command::Like("anew".into())), "a quorum renews the time");
}

#[test]
fn a_member_without_changes_that_has_refused_one_goes_on_refusing_after_a_restart() {
    goes_on_refusing::<Plain>();
    goes_on_refusing::<Hybrid<Shop, TestKeys>>();
}

#[test]
fn a_change_that_a_full_document_refuses_is_no_reason_to_write_it_again() {
    let group = &mut with_long_likes::<Plain>(15, degraded::Config::new());
    cut_off(group, 1);
    assert_eq!(like_at(group, 0, 1, 1), 0);
    let length = |it: &Sandbox<Merging<Plain>>| files(it)[0].concat().len();
    let before = length(group);
    assert_eq!(like_at(group, 0, 3, 1), 0);
    assert!(length(group).abs_diff(before) < 800, "{} bytes after {before}", length(group));
}

/// The second member keeps a copy, because the first keeps saying that it has changes.
#[test]
fn a_merge_renews_the_bounds_although_the_changes_of_another_member_wait() {
    let mut bounds = degraded::Config::new();
    bounds.bytes = 6_000;
    let group = &mut with_long_likes::<Plain>(0, bounds);
    cut_off(group, 1);
    assert_eq!(like_at(group, 0, 7, 800), 7);
    (0..8).for_each(|it| order(group, Command::Like(long(it))));
    for outage in 0..3 {
        heal(group);
        group.run(Span::secs(10));
        assert_eq!(member(group, 1).state().figures()[2], 8 + outage.min(1));
        cut_off(group, 2);
        for _ in 0..5 {
            assert!(takes(group, 1, Command::Like(long(9))), "in outage {outage}");
        }
    }
}

/// Each round cuts the power of another member after some more of its outputs.
fn survives_power_cuts<M: ShopMode>() {
    let config = Sandbox::<Merging<M>>::config(4).with_limits(SMALL).with_frame_size(384);
    let group = &mut scattered::<M>(&config, Shop::default());
    assert_eq!([0, 1, 2].map(|at| like_at(group, at, 20, 40)), [20; 3]);
    restart_all(group);
    heal(group);
    for round in 0..20 {
        let at = group.rng.below(4) as usize;
        group.hosts[at].fuse = Some(Fuse::After(7 * round));
        group.run_until(Span::secs(2), |it| it.hosts[at].member.is_none());
        group.hosts[at].fuse = None;
        group.crash(at);
        group.start(at).unwrap();
        assert!(group.members().all(|it| it.state().figures()[2] % 20 == 0), "a merge is whole");
    }
    assert_reaches(group, 4, [0, 0, 60]);
    let document = member(group, 0).state().document();
    assert!(document.places(&String::new()).all(|it| document.count(it.0) == 1));
}

#[test]
fn merges_of_three_members_survive_power_cuts_at_any_output() {
    survives_power_cuts::<Plain>();
    survives_power_cuts::<Hybrid<Shop, TestKeys>>();
}

/// The former leader and a follower reach each other, and restart in turn.
fn keeps_the_time_in_a_pair<M: ShopMode>() {
    let mut bounds = degraded::Config::new();
    bounds.longest = Span::secs(5);
    let group = &mut with_long_likes::<M>(1, bounds);
    let pair = [leader(group), (leader(group) + 1) % 4];
    pair.iter().for_each(|at| group.hosts[*at].sides = 2);
    assert!(group.run_until(Span::secs(60), |it| it.members().all(Member::is_degraded)));
    for round in 0..6 {
        let taken = pair.map(|at| u8::from(takes(group, at, Command::Like("ann".into()))));
        assert!(round > 0 || taken == [1; 2]);
        assert!(round < 4 || taken == [0; 2], "{round}: {taken:?}");
        group.run(Span::secs(1));
        restart(group, pair[round % 2]);
    }
}

#[test]
fn restarts_beside_another_member_without_a_quorum_renew_no_time() {
    keeps_the_time_in_a_pair::<Plain>();
    keeps_the_time_in_a_pair::<Hybrid<Shop, TestKeys>>();
}
