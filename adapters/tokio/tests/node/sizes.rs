//! The longest command of an application, on real sockets and disks.

use crate::clients::{on_tokio, raft, until};
use quorate_host::service::MAX_COMMAND_BYTES as MIB;
use quorate_kit::PATIENCE;
use quorate_kit::shop::{Command, Shop};
use quorate_tokio::{Failure, Group, Guarantee};
use std::time::Duration;
use tokio::task::JoinSet;

fn refusal<T: std::fmt::Debug>(outcome: Result<T, Failure>) -> String {
    let Err(Failure::Refused(why)) = outcome else { panic!("{outcome:?}") };
    why
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_one_mebibyte_commit_and_each_refusal_names_its_limit() {
    let plan = raft(3).with(|group| group.election_timeout(Duration::from_secs(1)));
    let mut nodes = on_tokio(plan.clone()).started();
    let group = Group::<Shop>::connect(&nodes.setup(), None).unwrap().within(2 * PATIENCE);
    // The variant of a command takes one byte, and the length of its text three.
    let text = |size: usize| "x".repeat(size - 4);
    let mut all = JoinSet::new();
    for _ in 0..10 {
        let group = group.clone();
        all.spawn(async move { group.propose(Command::Return(text(MIB))).await });
    }
    assert_eq!(all.join_all().await.into_iter().map(Result::unwrap).max(), Some(10));
    assert_eq!(group.propose(Command::Measure(text(MIB))).await, Ok(MIB as i64 - 4));
    let why = refusal(group.propose(Command::Return(text(MIB + 1))).await);
    assert!(why.contains("has 1048577 bytes, and `max_command_bytes` allows 1048576"), "{why}");
    let why = refusal(group.read(Some(text(16_001)), Guarantee::Linearizable).await);
    assert!(why.contains("one with a query may have 16000"), "{why}");

    nodes.stop(1);
    nodes.stop(2);
    until("an answer without a quorum", async || {
        group.read(None, Guarantee::PossiblyStale).await.is_ok_and(|it| it.age.is_some())
    })
    .await;
    assert_eq!(group.propose(Command::Measure(text(262_144))).await, Ok(262_140));
    let why = group.propose(Command::Measure(text(262_145))).await.unwrap_err().to_string();
    assert!(why.contains("without a quorum a command may have 262144 bytes"), "{why}");
    nodes.stop(3);

    nodes.plan = plan.with(|group| group.max_command_bytes(20_000));
    nodes.start_all(1..=3);
    assert_eq!(group.read(None, Guarantee::Linearizable).await.unwrap().answer.stock, 10);
    assert_eq!(group.propose(Command::Measure(text(20_000))).await, Ok(19_996));
    let why = refusal(group.propose(Command::Return(text(20_001))).await);
    assert!(why.contains("`max_command_bytes` allows 20000"), "{why}");
    nodes.stop_all();
}
