//! The members and the leader of an application's group change while it runs.

use crate::group::LONG;
use crate::ports::free_addresses;
use crate::shop::{Command, Shop, start};
use crate::{council, without_quorum};
use quorate_host::config::settings::Settings;
use quorate_host::signing::Keys;
use quorate_host::tls::{Identity, name_in};
use quorate_tokio::{
    Change, Changes, Failure, Group, GroupId, Guarantee, Mode, NewMember, Node, NodeId,
    ServerConfig,
};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// Each of these adds one to the stock.
const CRITICAL: Command = Command::Deliver(1);
const NORMAL: Command = Command::Return(String::new());

fn keys(folder: &Path, file: &str) -> Keys {
    Keys::open(&folder.join(file)).unwrap()
}

/// Five hybrid nodes with certificates. Only the file of the fifth lists that one.
fn with_tls(folder: &Path) -> Vec<ServerConfig> {
    let (addresses, mut params) = (free_addresses(10), CertificateParams::default());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "authority");
    let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
    fs::write(folder.join("authority.pem"), issuer.pem()).unwrap();
    let [operator, client] = ["operator", "client"].map(|it| keys(folder, it).public());
    let member = |id: usize| {
        fs::create_dir_all(folder.join(format!("{id}/council"))).unwrap();
        let (address, council) = (addresses[id - 1], addresses[id + 4]);
        let key = keys(folder, &format!("{id}/council/key")).public();
        format!(
            "[[member]]\nid = {id}\naddress = '{address}'\ncouncil = '{council}'\nkey = '{key}'\n"
        )
    };
    let config = |id: usize| {
        let (listen, members) = (addresses[id - 1], String::from_iter((1..=id.max(4)).map(member)));
        let text = format!(
            "[node]\nid = {id}\nlisten = '{listen}'\ndata = '{id}'\n[consensus_group]\ntolerates = 'byzantine'\n\
             operator = '{operator}'\n[[client]]\nid = 7\nkey = '{client}'\n{members}"
        );
        let config = quorate_host::config::hybrid::Config::parse("node.toml", &text, folder);
        let names = [&format!("node-{id}"), "node"].map(|it| name_in(GroupId::new(1), it));
        let (key, file) = (KeyPair::generate().unwrap(), folder.join(format!("{id}.pem")));
        let certificate = CertificateParams::new(names).unwrap().signed_by(&key, &issuer).unwrap();
        fs::write(&file, certificate.pem() + &key.serialize_pem()).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        let mut settings = Settings::default();
        settings.identity = Some(Identity::load(&file, None).unwrap());
        ServerConfig::Hybrid(Box::new(config.unwrap().unwrap()), settings)
    };
    (1..=5).map(config).collect()
}

async fn sees(changes: &mut Changes, wanted: Change) {
    let seeing = async { while changes.next().await.unwrap() != wanted {} };
    timeout(LONG, seeing).await.unwrap_or_else(|_| panic!("{wanted:?} is not among {changes:?}"));
}

async fn has_members(group: &Group<Shop>, changes: &mut Changes, ids: &[u64]) {
    sees(changes, Change::Members(ids.iter().map(|it| NodeId::new(*it)).collect())).await;
    let members = group.members().await.unwrap();
    assert_eq!(
        Vec::from_iter(members.iter().filter(|it| it.role != "none").map(|it| it.node)),
        ids
    );
}

/// A new member may first have to catch up, and on a busy machine another one may be elected at any time.
async fn hands_over(group: &Group<Shop>, to: u64) {
    let (to, began) = (NodeId::new(to), Instant::now());
    loop {
        let (outcome, mut changes) = (group.transfer_leadership(to).await, group.changes());
        let seeing = timeout(Duration::from_secs(1), sees(&mut changes, Change::Leader(Some(to))));
        if seeing.await.is_ok() && outcome.is_ok() {
            return;
        }
        assert!(began.elapsed() < LONG, "{outcome:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fifth_node_joins_a_hybrid_group_with_tls_and_a_founder_leaves_under_load() {
    let (folder, mut nodes) = (tempfile::tempdir().unwrap(), Vec::new());
    let mut configs = with_tls(folder.path());
    let fifth = configs.pop().unwrap();
    for config in configs {
        nodes.push(start(config).await);
    }
    let group = nodes[0].group().within(LONG).signed_by(keys(folder.path(), "client")).unwrap();
    let (mut changes, new) = (group.changes(), NewMember::of(&fifth).unwrap());
    has_members(&group, &mut changes, &[1, 2, 3, 4]).await;
    let refused = group.add_member(new.clone()).await.unwrap_err().to_string();
    assert!(refused.contains("only its operator"), "{refused}");
    let group = group.signed_by(keys(folder.path(), "operator")).unwrap();
    nodes.push(Node::join(fifth, &nodes[2].address().to_string()).await.unwrap());
    let early = nodes[4].group().within(LONG).signed_by(keys(folder.path(), "client")).unwrap();

    let is_over = AtomicBool::new(false);
    let load = async {
        let mut count = 0;
        while !is_over.load(Ordering::Relaxed) {
            count += 1;
            assert_eq!(group.propose(CRITICAL).await, Ok(count));
        }
        count
    };
    let changing = async {
        group.add_member(new).await.unwrap();
        has_members(&group, &mut changes, &[1, 2, 3, 4, 5]).await;
        group.remove_member(NodeId::new(2)).await.unwrap();
        nodes.remove(1).shutdown().await.unwrap();
        has_members(&group, &mut changes, &[1, 3, 4, 5]).await;
        is_over.store(true, Ordering::Relaxed);
    };
    let (count, ()) = tokio::join!(load, changing);

    // Every quorum needs the fifth node now. Its handle is older than its membership.
    assert_eq!(early.propose(CRITICAL).await, Ok(count + 1));
    nodes.remove(1).shutdown().await.unwrap();
    for to in [4, 5] {
        hands_over(&group, to).await;
    }
    assert_eq!(group.propose(NORMAL).await, Ok(count + 2));
    assert_eq!(early.read(None, Guarantee::Linearizable).await.unwrap().answer.0, count + 2);
    assert_eq!(group.propose(CRITICAL).await, Ok(count + 3));
    assert_eq!(group.read(None, Guarantee::Signed).await.unwrap().answer.0, count + 3);

    nodes.remove(1).shutdown().await.unwrap();
    sees(&mut changes, Change::Mode(Mode::WithoutQuorum)).await;
    for node in nodes {
        node.shutdown().await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_calls_change_a_raft_group() {
    let (folder, mut nodes) = (tempfile::tempdir().unwrap(), Vec::new());
    for file in without_quorum::files(folder.path()).0 {
        nodes.push(start(ServerConfig::load(file.as_ref()).unwrap()).await);
    }
    let group = nodes[0].group().within(LONG);
    let mut changes = group.changes();
    assert_eq!(group.propose(CRITICAL).await, Ok(1));
    let file = folder.path().join("4.toml");
    fs::write(&file, format!("[node]\nid = 4\nlisten = '{}'\ndata = '4'", free_addresses(1)[0]))
        .unwrap();
    let fourth = ServerConfig::load(&file).unwrap();
    group.add_member(NewMember::of(&fourth).unwrap()).await.unwrap();
    nodes.push(Node::join(fourth, &nodes[1].address().to_string()).await.unwrap());
    has_members(&group, &mut changes, &[1, 2, 3, 4]).await;
    group.remove_member(NodeId::new(2)).await.unwrap();
    nodes.remove(1).ended().await.unwrap();
    has_members(&group, &mut changes, &[1, 3, 4]).await;
    for to in [3, 4] {
        hands_over(&group, to).await;
    }
    assert_eq!(nodes[2].group().within(LONG).propose(NORMAL).await, Ok(2));

    for node in nodes.split_off(1) {
        node.shutdown().await.unwrap();
    }
    sees(&mut changes, Change::Mode(Mode::WithoutQuorum)).await;
    let mut changes = group.within(Duration::from_millis(200)).changes();
    nodes.remove(0).shutdown().await.unwrap();
    assert!(matches!(changes.next().await, Err(Failure::NoAnswer { .. })));
}

#[tokio::test]
async fn a_council_refuses_and_says_what_to_do() {
    let folder = tempfile::tempdir().unwrap();
    let config =
        ServerConfig::Council(council::configs(folder.path()).remove(0), Settings::default());
    assert!(NewMember::of(&config).is_err());
    let node = start(config).await;
    let (group, one) = (node.group(), NodeId::new(1));
    let all = [
        group.members().await.map(drop),
        group.remove_member(one).await,
        group.transfer_leadership(one).await,
        group.changes().next().await.map(drop),
    ];
    for outcome in all {
        assert!(
            matches!(outcome, Err(Failure::Refused(why)) if why.contains("found the group with"))
        );
    }
    node.shutdown().await.unwrap();
}
