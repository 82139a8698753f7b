//! The longest command of an application, on real sockets and disks.

use crate::group::LONG;
use crate::ports::free_addresses;
use crate::shop::{self, Command, Shop};
use quorate_host::service::MAX_COMMAND_BYTES as MIB;
use quorate_tokio::{Failure, Group, GroupSetup, Guarantee};
use std::time::Duration;
use tokio::task::JoinSet;

fn refusal<T: std::fmt::Debug>(outcome: Result<T, Failure>) -> String {
    let Err(Failure::Refused(why)) = outcome else { panic!("{outcome:?}") };
    why
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_one_mebibyte_commit_and_each_refusal_names_its_limit() {
    let (folder, addresses) = (tempfile::tempdir().unwrap(), free_addresses(3));
    let setup = GroupSetup::new().election_timeout(Duration::from_secs(1));
    let setup = (1..).zip(&addresses).fold(setup, |it, (id, at)| it.member(id, at.to_string()));
    let start = async |setup: &GroupSetup, id: u64| {
        let config = setup.node(id, folder.path().join(id.to_string())).build().unwrap();
        shop::start(config).await
    };
    let nodes = [start(&setup, 1).await, start(&setup, 2).await];
    let third = start(&setup, 3).await;
    let group = Group::<Shop>::connect(&setup, None).unwrap().within(3 * LONG);
    // The variant of a command takes one byte, and the length of its text three.
    let text = |size: usize| "x".repeat(size - 4);
    let mut all = JoinSet::new();
    for _ in 0..10 {
        let group = group.clone();
        all.spawn(async move { group.propose(Command::Return(text(MIB))).await });
    }
    assert_eq!(all.join_all().await.into_iter().map(Result::unwrap).max(), Some(10));
    assert_eq!(group.propose(Command::Measure(text(MIB))).await, Ok(MIB as u32 - 4));
    let why = refusal(group.propose(Command::Return(text(MIB + 1))).await);
    assert!(why.contains("has 1048577 bytes, and `max_command_bytes` allows 1048576"), "{why}");
    let why = refusal(group.read(Some(text(16_001)), Guarantee::Linearizable).await);
    assert!(why.contains("one with a query may have 16000"), "{why}");

    for node in nodes {
        node.shutdown().await.unwrap();
    }
    while !group.read(None, Guarantee::PossiblyStale).await.is_ok_and(|it| it.age.is_some()) {}
    assert_eq!(group.propose(Command::Measure(text(262_144))).await, Ok(262_140));
    let why = group.propose(Command::Measure(text(262_145))).await.unwrap_err().to_string();
    assert!(why.contains("without a quorum a command may have 262144 bytes"), "{why}");
    third.shutdown().await.unwrap();

    let lower = setup.max_command_bytes(20_000);
    let nodes = [start(&lower, 1).await, start(&lower, 2).await, start(&lower, 3).await];
    assert_eq!(group.read(None, Guarantee::Linearizable).await.unwrap().answer.0, 10);
    assert_eq!(group.propose(Command::Measure(text(20_000))).await, Ok(19_996));
    let why = refusal(group.propose(Command::Return(text(20_001))).await);
    assert!(why.contains("`max_command_bytes` allows 20000"), "{why}");
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}
