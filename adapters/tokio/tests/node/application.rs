//! One application in every kind of single group.

use crate::clients::{figure, group_of, handle_of, on_tokio, raft, until};
use quorate_kit::shop::{Command, Shop, Summary, Untagged};
use quorate_kit::sockets::{Nodes, clerk, operator, with_clerk};
use quorate_kit::{Kind, PATIENCE, Plan};
use quorate_tokio::application::{self, Hosted, MERGEABLE_BYTES};
use quorate_tokio::{Builder, Change, Failure, Group, GroupId, Guarantee, Mode, Node};
use std::time::{Duration, Instant};
use tokio::task::{JoinHandle, spawn_blocking};

fn state(stock: i64, visits: i64) -> Summary {
    Summary { stock, visits, ..Summary::default() }
}

/// Waits until the group has a quorum and this state.
async fn becomes(group: &Group<Shop>, state: Summary) {
    until(&format!("{state:?}"), async || {
        let read = group.read(None, Guarantee::Linearizable).await;
        read.is_ok_and(|it| it.answer == state && it.age.is_none())
    })
    .await;
}

fn signing(kind: Kind) -> Nodes {
    on_tokio(Plan::of(kind).with(with_clerk)).started()
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_that_a_node_takes_alone_survive_its_restart_and_are_merged_once() {
    let mut nodes = on_tokio(raft(3)).started();
    let group = group_of(&nodes, 1);
    assert_eq!(group.propose(Command::Deliver(5)).await, Ok(5), "Raft orders all commands here");
    assert_eq!(group.propose(Command::Visit(1)).await, Ok(5));
    assert!(matches!(group.read(None, Guarantee::Signed).await, Err(Failure::Refused(_))));
    nodes.await_agreement();
    nodes.stop(2);
    nodes.stop(3);

    // A node that still leads puts the command into its log, and then its outcome is unknown.
    let mut changes = group.changes();
    while changes.next().await.unwrap() != Change::Mode(Mode::WithoutQuorum) {}
    group.propose(Command::Visit(10)).await.unwrap();
    assert!(group.within(Duration::from_millis(200)).propose(Command::Sell(1)).await.is_err());
    nodes.restart(1);
    let group = group_of(&nodes, 1);
    group.propose(Command::Visit(100)).await.unwrap();
    let read = group.read(None, Guarantee::PossiblyStale).await.unwrap();
    assert!(read.answer == state(5, 111) && read.age.is_some(), "{read:?}");

    // The fields that merge reach their limit.
    let long = |nth: usize| Command::Wish(format!("{nth:>15000}"));
    let fitting = MERGEABLE_BYTES.div_ceil(15_000);
    for nth in 0..fitting {
        group.propose(long(nth)).await.unwrap();
    }
    let refused = group.propose(long(fitting)).await.unwrap_err().to_string();
    assert!(refused.contains(&MERGEABLE_BYTES.to_string()), "{refused}");

    nodes.start_all([2, 3]);
    becomes(&group, Summary { wishes: fitting, ..state(5, 111) }).await;
    group.propose(long(fitting)).await.unwrap();
    nodes.stop_all();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_builder_for_raft_alone_keeps_the_data_folder_and_refuses_other_kinds() {
    let single = Nodes::new(raft(1));
    let builders = [Builder::<Hosted<Shop>>::application, Builder::raft_application];
    for (stock, build) in (1..).zip(builders) {
        let node = Node::run(build(single.config(1))).await.unwrap();
        assert_eq!(node.group().within(PATIENCE).propose(Command::Deliver(1)).await, Ok(stock));
        node.shutdown().await.unwrap();
    }
    let cluster = Nodes::new(Plan::of(Kind::Cluster).founders(1));
    let builder = Builder::<Hosted<Shop>>::raft_application(cluster.config(1));
    let refusal = Node::run(builder).await.unwrap_err();
    assert!(refusal.to_string().ends_with("use `Builder::application`"), "{refusal}");
    assert!(!cluster.folder(1).exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_by_lease_is_answered_only_with_the_setting() {
    let mut nodes = on_tokio(raft(3));
    for drift in [None, Some(200_000)] {
        if let Some(drift) = drift {
            nodes.plan = raft(3).with(move |group| group.read_lease_drift_ppm(drift));
        }
        nodes.start_all(1..=3);
        for id in 1..=3 {
            let group = group_of(&nodes, id);
            let stock = group.propose(Command::Deliver(1)).await.unwrap();
            match (group.read(None, Guarantee::Lease).await, drift) {
                (Ok(read), Some(_)) => assert_eq!((read.answer.stock, read.age), (stock, None)),
                (Err(Failure::Refused(why)), None) => assert!(why.contains("read_lease_drift_ppm")),
                other => panic!("{other:?}"),
            }
            group.read(None, Guarantee::Linearizable).await.unwrap();
        }
        nodes.stop_all();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hybrid_group_applies_a_critical_command_only_if_pbft_has_ordered_it() {
    let mut nodes = signing(Kind::Hybrid);
    let unsigned = group_of(&nodes, 1);
    let refused = unsigned.propose(Command::Deliver(1)).await.unwrap_err().to_string();
    assert!(refused.contains("signed_by"), "{refused}");
    let forged = application::Command::Own(Command::Deliver(100));
    let forged = handle_of(&nodes, 1).propose(forged).await.unwrap().own();
    assert!(forged.unwrap_err().contains("has arrived as a normal one"));

    let group = unsigned.signed_by(clerk()).unwrap();
    assert_eq!(group.propose(Command::Deliver(5)).await, Ok(5));
    // Two members have answered. The other two could still sign the state of the former epoch.
    nodes.await_agreement();
    assert_eq!(group.read(None, Guarantee::Signed).await.unwrap().answer, state(5, 0));
    assert_eq!(group.propose(Command::Sell(1)).await, Ok(4));

    nodes.stop(3);
    nodes.stop(4);
    until("an answer without a quorum", async || {
        unsigned.read(None, Guarantee::PossiblyStale).await.unwrap().age.is_some()
    })
    .await;
    group.propose(Command::Visit(3)).await.unwrap();
    nodes.start_all([3, 4]);
    becomes(&group, state(4, 3)).await;
    nodes.stop_all();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_council_and_its_client_need_no_file() {
    let mut nodes = signing(Kind::Council);
    let group = Group::<Shop>::connect(&nodes.setup(), None).unwrap().within(PATIENCE);
    let group = group.signed_by(clerk()).unwrap();
    assert_eq!(group.propose(Command::Deliver(5)).await, Ok(5));
    becomes(&group, state(5, 0)).await;
    nodes.stop_all();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_council_orders_commands_of_every_class() {
    let mut nodes = on_tokio(crate::council::with_three_ids()).started();
    let group = group_of(&nodes, 1).signed_by(clerk()).unwrap();
    for command in [Command::Deliver(5), Command::Sell(1), Command::Visit(2)] {
        group.propose(command).await.unwrap();
    }
    becomes(&group, state(4, 2)).await;
    // The key has three IDs, so five of these wait for one.
    let visits = [(); 8].map(|()| {
        let group = group.clone();
        tokio::spawn(async move { group.propose(Command::Visit(1)).await })
    });
    for visit in visits {
        visit.await.unwrap().unwrap();
    }
    becomes(&group, state(4, 10)).await;
    nodes.stop_all();
}

fn on_threads(nodes: &Nodes) -> quorate_std::Group<Shop> {
    quorate_std::Group::connect(&nodes.setup(), None).unwrap().within(PATIENCE)
}

#[tokio::test(flavor = "multi_thread")]
async fn one_handle_signs_for_many_hybrid_groups() {
    let mut nodes = signing(Kind::HybridCluster);
    let two = GroupId::new(2);
    let operator = on_threads(&nodes).signed_by(operator()).unwrap();
    assert_eq!(operator.operate(|it| it.create(GroupId::new(1), two)), Ok(2));

    let first = group_of(&nodes, 1).signed_by(clerk()).unwrap();
    let second = first.beside(two).unwrap();
    assert_eq!(
        tokio::join!(first.propose(Command::Deliver(3)), second.propose(Command::Deliver(5))),
        (Ok(3), Ok(5))
    );
    assert_eq!(second.propose(Command::Sell(1)).await, Ok(4));
    becomes(&first, state(3, 0)).await;
    nodes.stop_all();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hash_map_in_a_command_loses_nothing_and_an_unreadable_command_is_refused() {
    let mut nodes = signing(Kind::Hybrid);
    let group = group_of(&nodes, 1).signed_by(clerk()).unwrap();
    assert_eq!(
        group.propose(Command::ReturnAll((0..20).map(|it| (it, 1)).collect())).await,
        Ok(20)
    );
    assert_eq!(group.propose(Command::Deliver(100)).await, Ok(120));
    for is_critical in [false, true] {
        let refusal = group.propose(Command::Attach(is_critical, Untagged::Number(1))).await;
        assert!(
            matches!(&refusal, Err(Failure::Refused(it)) if it.contains("serde cannot decode")),
            "{refusal:?}"
        );
    }
    nodes.stop_all();
}

/// Makes rounds of 20 deliveries at once, and checks each response. There are no batches until the group has raised its rules. Returns the stock.
async fn until_epochs_are_shared(
    nodes: &Nodes,
    deliver: &dyn Fn(i64) -> JoinHandle<Result<i64, Failure>>,
) -> i64 {
    let began = Instant::now();
    let mut stock = 0;
    loop {
        let before = figure(nodes, 1, "epochs_opened").await;
        let mut responses = Vec::new();
        for (task, count) in Vec::from_iter((1..=20).map(|it| (deliver(it), it))) {
            responses.push((task.await.unwrap().unwrap(), count));
        }
        responses.sort_unstable();
        for (response, count) in responses {
            stock += count;
            assert_eq!(response, stock);
        }
        if figure(nodes, 1, "epochs_opened").await - before <= 8 {
            return stock;
        }
        assert!(began.elapsed() < 2 * PATIENCE, "the commands share no epochs");
    }
}

/// It runs on one thread, so that the handle sends nothing before the future is dropped.
#[tokio::test]
async fn tasks_of_one_signed_handle_get_their_own_responses_and_share_epochs() {
    let mut nodes = signing(Kind::Hybrid);
    let group = group_of(&nodes, 1).signed_by(clerk()).unwrap();
    let stock = until_epochs_are_shared(&nodes, &|count| {
        let group = group.clone();
        tokio::spawn(async move { group.propose(Command::Deliver(count)).await })
    })
    .await;

    // A future that is dropped while its command waits has no effect.
    tokio::select! {
        biased;
        _ = group.propose(Command::Deliver(100)) => unreachable!(),
        () = std::future::ready(()) => {}
    }
    assert_eq!(group.propose(Command::Deliver(1)).await, Ok(stock + 1));
    nodes.stop_all();
}

#[tokio::test(flavor = "multi_thread")]
async fn threads_of_one_signed_handle_get_their_own_responses_and_share_epochs() {
    let mut nodes = signing(Kind::Hybrid);
    let group = on_threads(&nodes).signed_by(clerk()).unwrap();
    until_epochs_are_shared(&nodes, &|count| {
        let group = group.clone();
        spawn_blocking(move || group.propose(Command::Deliver(count)))
    })
    .await;
    nodes.stop_all();
}
