//! One application in every kind of single group.

use crate::group::LONG;
use crate::shop::{Command, Label, Shop, start};
use crate::{council, hybrid, without_quorum};
use quorate_host::config::settings::Settings;
use quorate_host::signing::Keys;
use quorate_host::wire::diagnostics::FIGURES;
use quorate_tokio::application::{self, Hosted, MERGEABLE_BYTES};
use quorate_tokio::{
    Builder, Change, Failure, Group, GroupSetup, Guarantee, Mode, Node, ServerConfig,
};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Waits until the group has a quorum and this state.
async fn becomes(group: &Group<Shop>, state: (u32, i64, usize)) {
    let began = Instant::now();
    loop {
        let read = group.read(None, Guarantee::Linearizable).await;
        if read.as_ref().is_ok_and(|it| (it.answer, it.age) == (state, None)) {
            return;
        }
        assert!(began.elapsed() < LONG, "{read:?}");
        sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_that_a_node_takes_alone_survive_its_restart_and_are_merged_once() {
    let folder = tempfile::tempdir().unwrap();
    let files = without_quorum::files(folder.path()).0;
    let start = |nth: usize| start(ServerConfig::load(files[nth].as_ref()).unwrap());
    let nodes = [start(0).await, start(1).await, start(2).await];
    let group = nodes[0].group().within(LONG);
    assert_eq!(group.propose(Command::Deliver(5)).await, Ok(5), "Raft orders all commands here");
    assert_eq!(group.propose(Command::Visit(1)).await, Ok(5));
    assert!(matches!(group.read(None, Guarantee::Signed).await, Err(Failure::Refused(_))));
    let [first, second, third] = nodes;
    second.shutdown().await.unwrap();
    third.shutdown().await.unwrap();

    // A node that still leads puts the command into its log, and then its outcome is unknown.
    let mut changes = group.changes();
    while changes.next().await.unwrap() != Change::Mode(Mode::WithoutQuorum) {}
    group.propose(Command::Visit(10)).await.unwrap();
    assert!(group.within(Duration::from_millis(200)).propose(Command::Sell).await.is_err());
    first.shutdown().await.unwrap();
    let first = start(0).await;
    let group = first.group().within(LONG);
    group.propose(Command::Visit(100)).await.unwrap();
    let read = group.read(None, Guarantee::PossiblyStale).await.unwrap();
    assert!(read.answer == (5, 111, 0) && read.age.is_some(), "{read:?}");

    // The fields that merge reach their limit.
    let long = |nth: usize| Command::Wish(format!("{nth:>15000}"));
    let fitting = MERGEABLE_BYTES.div_ceil(15_000);
    for nth in 0..fitting {
        group.propose(long(nth)).await.unwrap();
    }
    let refused = group.propose(long(fitting)).await.unwrap_err().to_string();
    assert!(refused.contains(&MERGEABLE_BYTES.to_string()), "{refused}");

    let nodes = [first, start(1).await, start(2).await];
    becomes(&group, (5, 111, fitting)).await;
    group.propose(long(fitting)).await.unwrap();
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_builder_for_raft_alone_keeps_the_data_folder_and_refuses_other_kinds() {
    let folder = tempfile::tempdir().unwrap();
    let setup = GroupSetup::new().member(1, crate::ports::free_addresses(1)[0].to_string());
    let builders = [Builder::<Hosted<Shop>>::application, Builder::raft_application];
    for (stock, build) in (1..).zip(builders) {
        let config = setup.node(1, folder.path().join("raft")).build().unwrap();
        let node = Node::run(build(config)).await.unwrap();
        assert_eq!(node.group().within(LONG).propose(Command::Deliver(1)).await, Ok(stock));
        node.shutdown().await.unwrap();
    }
    let data = folder.path().join("cluster");
    let config = setup.many_groups().node(1, &data).build().unwrap();
    let refusal = Node::run(Builder::<Hosted<Shop>>::raft_application(config)).await.unwrap_err();
    assert!(refusal.to_string().ends_with("use `Builder::application`"), "{refusal}");
    assert!(!data.exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_by_lease_is_answered_only_with_the_setting() {
    let folder = tempfile::tempdir().unwrap();
    let files = without_quorum::files(folder.path()).0;
    for drift in [None, Some(200_000)] {
        let mut nodes = Vec::new();
        for file in &files {
            let (config, mut settings) =
                quorate_host::config::settings::load(file.as_ref()).unwrap();
            settings.read_lease_drift_ppm = drift;
            nodes.push(start(ServerConfig::Raft(config, settings)).await);
        }
        for node in &nodes {
            let group = node.group().within(LONG);
            let stock = group.propose(Command::Deliver(1)).await.unwrap();
            match (group.read(None, Guarantee::Lease).await, drift) {
                (Ok(read), Some(_)) => assert_eq!((read.answer.0, read.age), (stock, None)),
                (Err(Failure::Refused(why)), None) => assert!(why.contains("read_lease_drift_ppm")),
                other => panic!("{other:?}"),
            }
            group.read(None, Guarantee::Linearizable).await.unwrap();
        }
        for node in nodes {
            node.shutdown().await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hybrid_group_applies_a_critical_command_only_if_pbft_has_ordered_it() {
    let (folder, mut nodes) = (tempfile::tempdir().unwrap(), Vec::new());
    for config in hybrid::configs(folder.path()) {
        nodes.push(start(ServerConfig::Hybrid(Box::new(config), Settings::default())).await);
    }
    let unsigned = nodes[0].group().within(LONG);
    let refused = unsigned.propose(Command::Deliver(1)).await.unwrap_err().to_string();
    assert!(refused.contains("signed_by"), "{refused}");
    let forged = application::Command::Own(Command::Deliver(100));
    let forged = nodes[0].handle().within(LONG).propose(forged).await.unwrap().own();
    assert!(forged.unwrap_err().contains("has arrived as a normal one"));

    let group =
        unsigned.signed_by(Keys::load_or_create(&folder.path().join("client")).unwrap()).unwrap();
    assert_eq!(group.propose(Command::Deliver(5)).await, Ok(5));
    assert_eq!(group.read(None, Guarantee::Signed).await.unwrap().answer, (5, 0, 0));
    assert_eq!(group.propose(Command::Sell).await, Ok(4));

    for node in nodes.split_off(2) {
        node.shutdown().await.unwrap();
    }
    while unsigned.read(None, Guarantee::PossiblyStale).await.unwrap().age.is_none() {}
    group.propose(Command::Visit(3)).await.unwrap();
    for config in hybrid_again(folder.path()) {
        nodes.push(start(config).await);
    }
    becomes(&group, (4, 3, 0)).await;
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

/// The files of the nodes that were stopped.
fn hybrid_again(folder: &std::path::Path) -> [ServerConfig; 2] {
    [3, 4].map(|id| ServerConfig::load(&folder.join(format!("{id}.toml"))).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_council_and_its_client_need_no_file() {
    let (folder, mut nodes) = (tempfile::tempdir().unwrap(), Vec::new());
    let keys = |seed| Keys::from_seed(&[seed; 32]);
    let mut setup = GroupSetup::new().client(1, keys(9).public());
    for (slot, address) in (0..).zip(crate::ports::free_addresses(4)) {
        setup = setup.council_member(slot, address.to_string(), keys(slot).public());
    }
    for slot in 0..4_u8 {
        let node = setup.node(slot.into(), folder.path().join(slot.to_string()));
        nodes.push(start(node.keys(keys(slot)).build().unwrap()).await);
    }
    let group = Group::<Shop>::connect(&setup, None).unwrap().signed_by(keys(9)).unwrap();
    assert_eq!(group.propose(Command::Deliver(5)).await, Ok(5));
    becomes(&group, (5, 0, 0)).await;
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_council_orders_commands_of_every_class() {
    let (folder, mut nodes) = (tempfile::tempdir().unwrap(), Vec::new());
    for config in council::configs(folder.path()) {
        nodes.push(start(ServerConfig::Council(config, Settings::default())).await);
    }
    let keys = Keys::load_or_create(&folder.path().join("client")).unwrap();
    let group = nodes[0].group().signed_by(keys).unwrap();
    for command in [Command::Deliver(5), Command::Sell, Command::Visit(2)] {
        group.propose(command).await.unwrap();
    }
    becomes(&group, (4, 2, 0)).await;
    // The key has three IDs, so five of these wait for one.
    let visits = [(); 8].map(|()| {
        let group = group.clone();
        tokio::spawn(async move { group.propose(Command::Visit(1)).await })
    });
    for visit in visits {
        visit.await.unwrap().unwrap();
    }
    becomes(&group, (4, 10, 0)).await;
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_handle_signs_for_many_hybrid_groups() {
    let (folder, keys) =
        (tempfile::tempdir().unwrap(), |who: u64| Keys::from_seed(&[who as u8; 32]));
    let (ports, [one, two]) =
        (crate::ports::free_addresses(8), [1, 2].map(quorate_tokio::GroupId::new));
    let setup =
        GroupSetup::new().many_groups().client(7, keys(7).public()).operator(keys(8).public());
    let setup = (1..).zip(ports.chunks(2)).fold(setup, |all, (id, it)| {
        all.signing_member(id, it[0].to_string(), it[1].to_string(), keys(id).public())
    });
    let mut nodes = Vec::new();
    for id in 1..=4 {
        nodes.push(
            start(
                setup.node(id, folder.path().join(id.to_string())).keys(keys(id)).build().unwrap(),
            )
            .await,
        );
    }
    let operator = quorate_std::Group::<Shop>::connect(&setup, None)
        .unwrap()
        .within(LONG)
        .signed_by(keys(8))
        .unwrap();
    let creating = tokio::task::spawn_blocking(move || operator.operate(|it| it.create(one, two)));
    assert_eq!(creating.await.unwrap(), Ok(2));

    let first = nodes[0].group().within(LONG).signed_by(keys(7)).unwrap();
    let second = first.beside(two).unwrap();
    assert_eq!(
        tokio::join!(first.propose(Command::Deliver(3)), second.propose(Command::Deliver(5))),
        (Ok(3), Ok(5))
    );
    assert_eq!(second.propose(Command::Sell).await, Ok(4));
    becomes(&first, (3, 0, 0)).await;
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hash_map_in_a_command_loses_nothing_and_an_unreadable_command_is_refused() {
    let (folder, mut nodes) = (tempfile::tempdir().unwrap(), Vec::new());
    for config in hybrid::configs(folder.path()) {
        nodes.push(start(ServerConfig::Hybrid(Box::new(config), Settings::default())).await);
    }
    let keys = Keys::load_or_create(&folder.path().join("client")).unwrap();
    let group = nodes[0].group().within(LONG).signed_by(keys).unwrap();
    assert_eq!(
        group.propose(Command::ReturnAll((0..20).map(|it| (it, 1)).collect())).await,
        Ok(20)
    );
    assert_eq!(group.propose(Command::Deliver(100)).await, Ok(120));
    for is_critical in [false, true] {
        let refusal = group.propose(Command::Attach(is_critical, Label::Number(1))).await;
        assert!(
            matches!(&refusal, Err(Failure::Refused(it)) if it.contains("serde cannot decode")),
            "{refusal:?}"
        );
    }
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

/// Makes rounds of 20 deliveries at once, and checks each response. There are no batches until the group has raised its rules. Returns the stock.
async fn until_epochs_are_shared(
    node: &str,
    deliver: impl Fn(u32) -> tokio::task::JoinHandle<Result<u32, Failure>>,
) -> u32 {
    let epochs = async || {
        let all = quorate_tokio::answer(node, quorate_tokio::GroupId::new(1), LONG, FIGURES)
            .await
            .unwrap();
        all.lines().find_map(|it| it.strip_prefix("epochs_opened ")?.parse::<u32>().ok()).unwrap()
    };
    let (began, mut stock) = (Instant::now(), 0);
    loop {
        let (before, mut responses) = (epochs().await, Vec::new());
        for (task, count) in Vec::from_iter((1..=20).map(|it| (deliver(it), it))) {
            responses.push((task.await.unwrap().unwrap(), count));
        }
        responses.sort_unstable();
        for (response, count) in responses {
            stock += count;
            assert_eq!(response, stock);
        }
        if epochs().await - before <= 8 {
            return stock;
        }
        assert!(began.elapsed() < 3 * LONG, "the commands share no epochs");
    }
}

/// It runs on one thread, so that the handle sends nothing before the future is dropped.
#[tokio::test]
async fn tasks_of_one_signed_handle_get_their_own_responses_and_share_epochs() {
    let (folder, mut nodes) = (tempfile::tempdir().unwrap(), Vec::new());
    let configs = hybrid::configs(folder.path());
    let address = configs[0].node.node.listen.clone();
    for config in configs {
        nodes.push(start(ServerConfig::Hybrid(Box::new(config), Settings::default())).await);
    }
    let keys = Keys::load_or_create(&folder.path().join("client")).unwrap();
    let group = nodes[0].group().within(LONG).signed_by(keys).unwrap();
    let stock = until_epochs_are_shared(&address, |count| {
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
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

/// It stands here because the responses of this shop tell its critical commands apart.
#[tokio::test(flavor = "multi_thread")]
async fn threads_of_one_signed_handle_get_their_own_responses_and_share_epochs() {
    let (folder, keys) =
        (tempfile::tempdir().unwrap(), |who: u64| Keys::from_seed(&[who as u8; 32]));
    let (ports, mut nodes) = (crate::ports::free_addresses(8), Vec::new());
    let setup = (1..).zip(ports.chunks(2)).fold(
        GroupSetup::new().client(7, keys(7).public()),
        |all, (id, it)| {
            all.signing_member(id, it[0].to_string(), it[1].to_string(), keys(id).public())
        },
    );
    for id in 1..=4 {
        let node = setup.node(id, folder.path().join(id.to_string()));
        nodes.push(start(node.keys(keys(id)).build().unwrap()).await);
    }
    let group = quorate_std::Group::<Shop>::connect(&setup, None)
        .unwrap()
        .within(LONG)
        .signed_by(keys(7))
        .unwrap();
    until_epochs_are_shared(&ports[0].to_string(), |count| {
        let group = group.clone();
        tokio::task::spawn_blocking(move || group.propose(Command::Deliver(count)))
    })
    .await;
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}
