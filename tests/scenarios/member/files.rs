//! What a member makes of its files and its configuration.

use super::*;
use quorate::id::NodeId;
use quorate::member::{ConfigError, RecoverError, Start};

fn recover<M: Mode<State = Shop, Keys = quorate::member::NoKeys>>(
    group: &Sandbox<Plain>,
    id: u64,
    files: &[Vec<u8>; 2],
) -> Option<RecoverError> {
    Member::<M>::recover(
        group.now,
        Start::new(&group.config, NodeId::new(id), Shop::default(), 1),
        [&files[0], &files[1]],
    )
    .err()
}

#[test]
fn a_changed_byte_is_refused_if_a_later_record_says_that_it_was_durable() {
    let group = &mut founded::<Plain>(1, 1);
    let durable = group.hosts[0].disk.durable[0].len();
    stock(group, 1);
    let files = &group.hosts[0].disk.durable;
    assert!(0 < durable && durable < files[0].len());
    for at in 0..files[0].len() {
        let mut changed = files.clone();
        changed[0][at] ^= 4;
        assert_eq!(
            recover::<Plain>(group, 1, &changed),
            (at < durable).then_some(RecoverError::Damaged),
            "{at}"
        );
    }
}

#[test]
fn the_files_of_others_are_refused() {
    let group = &mut founded::<Plain>(3, 2);
    let [own, other] = [0, 1].map(|at| group.hosts[at].disk.durable.clone());
    assert_eq!(recover::<Plain>(group, 1, &own), None);
    assert_eq!(recover::<Plain>(group, 1, &other), Some(RecoverError::OtherNode(NodeId::new(2))));
    assert_eq!(
        recover::<Plain>(group, 1, &[own[0].clone(), other[0].clone()]),
        Some(RecoverError::Damaged)
    );
    assert_eq!(
        recover::<Plain>(group, 1, &[b"a letter".to_vec(), Vec::new()]),
        Some(RecoverError::Damaged)
    );
    assert_eq!(recover::<Merging<Plain>>(group, 1, &own), Some(RecoverError::OtherConfig));
    group.config = group.config.clone().with_limits(SERVER);
    assert_eq!(recover::<Plain>(group, 1, &own), Some(RecoverError::OtherConfig));
}

#[test]
fn the_files_do_not_grow_with_the_number_of_commands() {
    let group = &mut founded::<Plain>(1, 3);
    for nth in 1..=5_000 {
        assert_eq!(stock(group, 1), Outcome::Done(nth));
        assert!(group.hosts[0].disk.durable.iter().all(|it| it.len() < 100_000));
    }
    restart_all(group);
    assert_reaches(group, 1, [5_000, 0, 0]);
}

#[test]
fn settings_that_cannot_work_are_refused() {
    let config = Sandbox::<Full>::config;
    for (config, why) in [
        (config(0), ConfigError::Nodes),
        (config(33), ConfigError::Nodes),
        (config(3), ConfigError::Hybrid(quorate::group::ConfigError::TooFewMembers)),
        (config(4).with_frame_size(383), ConfigError::FrameSize),
        (config(4).with_election_timeout(Span::millis(9)), ConfigError::Timeout),
        (config(4).with_limits(Limits { batch: 0, ..SERVER }), ConfigError::Limits),
        (config(4).with_client(quorate::id::ClientId::ZERO, [1; 32]), ConfigError::Clients),
        (Sandbox::<Plain>::config(4), ConfigError::Keys),
    ] {
        assert_eq!(Sandbox::<Full>::new(&config, Shop::default(), 1).err(), Some(why.into()));
    }
    assert_eq!(
        Sandbox::<Plain>::new(&config(4), Shop::default(), 1).err(),
        Some(ConfigError::Unused.into())
    );
}

#[test]
fn a_member_is_plain_data() {
    fn is_plain<T: Clone + Eq + std::hash::Hash + std::fmt::Debug + Send>(
        one: &T,
        other: &T,
    ) -> bool {
        one == other
    }
    let [one, other] = [(); 2].map(|()| founded::<Full>(4, 4));
    assert!(is_plain(member(&one, 0), member(&other, 0)));
}

/// `format-1` has files with an image, a snapshot and later records. Never write them anew.
fn open_format_1<M: ShopMode>(name: &str, founders: usize, figures: [u64; 3]) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/member/format-1");
    let group = &mut founded::<M>(founders as u64, 1);
    group.flights.clear();
    for at in 0..founders {
        group.crash(at);
        group.hosts[at].disk.durable =
            [Vec::new(), std::fs::read(format!("{folder}/{name}-{at}")).unwrap()];
        group.start(at).unwrap();
    }
    assert_reaches(group, founders, figures);
}

#[test]
fn the_files_of_the_first_release_open() {
    open_format_1::<Plain>("raft", 1, [5, 0, 1]);
    open_format_1::<Full>("merging-hybrid", 4, [5, 7, 1]);
}
