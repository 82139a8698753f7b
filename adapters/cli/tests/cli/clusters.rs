//! Nodes with many groups in real processes: TLS, HTTP and backups.

use crate::groups::cluster;
use crate::http::{await_ready, get, request, with_http};
use crate::program::quorate;
use crate::timely::{timely, until_timely};
use crate::without_quorum::anyway;
use quorate::id::GroupId;
use quorate::lease::{Command, Name, Response, Table};
use quorate::time::Span;
use quorate_kit::processes::Group;
use quorate_kit::{PATIENCE, Runtime, await_some};
use quorate_std::Client;
use std::fs;

#[test]
fn a_role_counts_in_its_group_or_with_group_0_in_all() {
    let mut group = cluster(3, Runtime::Tokio);
    for whom in [
        "--nodes 1,2,3 --client all --role administer --group 0",
        "--client user --group 0",
        "--client seven --group 7",
    ] {
        group.run(&format!("keys keys {whom}")).done();
    }
    // One node after the other, while the groups go on.
    for plain in [true, false] {
        for node in 1..=3 {
            group.edit(node, |file| {
                let identity = format!("keys/node-{node}.group-0.pem");
                file.table("tls").set("identity", identity).set("plain", plain);
            });
            group.restart(node);
            if plain {
                group.ask("data add visits 1").done();
            }
        }
    }
    let check = group.run_on(1, "check").done();
    assert!(check.contains("show certificates"), "{check}");
    let ask = |who: &str, what: &str| group.ask(&format!("{what} --identity keys/{who}.pem"));
    ask("all", "group create 7").done();
    assert!(ask("user", "data show visits").done().contains('3'));
    ask("seven", "lease acquire db --holder ann --for 1h --group 7").done();
    assert!(ask("user", "lease list --group 7").done().contains("ann"));
    assert!(ask("user", "group remove 7").err.contains("the role `administer` in group 0"));
    assert!(ask("seven", "backup - --group 7").err.contains("the role `administer` in group 7"));
    for identity in ["--identity keys/seven.pem", ""] {
        let ran = group.ask(&format!("lease list --timeout 1s {identity}"));
        assert_ne!(ran.code, Some(0), "{ran:?}");
    }
}

#[test]
fn clients_of_a_hundred_groups_share_one_connection_to_each_node() {
    let mut group = cluster(3, Runtime::Threads);
    group.ask("group create 1-100").done();
    let nodes = [1, 2, 3].map(|node| group.address(node));
    let ask_all = |clients: &mut [Client<Table>], scope: Name, holder: &str| {
        let holder = Name::new(holder).unwrap();
        let command = Command::Acquire { scope, holder, duration: Span::secs(3_600) };
        std::thread::scope(|all| {
            let asked = Vec::from_iter(
                clients.iter_mut().map(|it| all.spawn(move || it.command(command).unwrap())),
            );
            asked
                .into_iter()
                .map(|it| it.join().unwrap())
                .filter(|it| matches!(it, Response::Granted { .. }))
                .count()
        })
    };
    let port = format!(":{:04X} 01", nodes[0].rsplit(':').next().unwrap().parse::<u16>().unwrap());
    let mut scopes = (1..).map(|attempt| Name::new(&format!("db{attempt}")).unwrap());
    let (mut clients, scope) = until_timely(|| {
        let scope = scopes.next()?;
        let mut first = Client::<Table>::new(&nodes, GroupId::new(1), PATIENCE).unwrap();
        let mut clients =
            Vec::from_iter((1..=100).map(|it| first.beside::<Table>(GroupId::new(it)).unwrap()));
        assert_eq!(ask_all(&mut clients, scope, "ann"), 100);
        // A client that gives up on a slow node takes a new connection, which later ones share.
        let open = fs::read_to_string("/proc/net/tcp").map_or(1, |it| it.matches(&port).count());
        timely((1..20).contains(&open), &format!("{open} connections"))?;
        Some((clients, scope))
    });
    group.kill(1);
    assert_eq!(ask_all(&mut clients, scope, "bob"), 0);
}

#[test]
fn each_group_has_its_path_and_the_node_its_health_and_metrics() {
    let mut group = cluster(3, Runtime::Threads);
    group.ask("group create 2-20").done();
    let http = with_http(&mut group, 1, "");
    await_ready(http, 200, "");
    // More groups than the gateway keeps connections for.
    for number in 1..=20 {
        let body = format!(r#"{{"holder": "holder{number}", "duration_ms": 600000}}"#);
        let put = format!("PUT /v1/groups/{number}/leases/a/b");
        let answer = request(http, &put, &body).unwrap().text;
        assert!(answer.contains("\"token\""), "{answer}");
    }
    let get = |path| get(http, path).unwrap();
    assert!(get("/v1/groups/2/leases?prefix=a").text.contains("\"holder2\""));
    assert!(get("/v1/leases/a/b").text.contains("\"holder1\""));
    assert!(group.ask("lease get a/b --group 19").done().contains("holder19"));
    assert!(get("/v1/groups").text.ends_with(r#"[{"first":1,"last":20}]"#));
    assert!(get("/v1/groups/21/leases").text.contains("quorate group create 21"));
    assert_eq!(
        [get("/v1/groups/2/other").code, get("/other").code, get("/").code],
        [404, 404, 200]
    );
    let metrics = get("/metrics").text;
    assert!(
        metrics.contains("quorate_groups 20\n") && !metrics.contains("later version"),
        "{metrics}"
    );

    // No file can be written under the name of a folder.
    let probe = group.folder(1).join("probe");
    await_some("a free name", || fs::create_dir(&probe).ok());
    await_ready(http, 503, "takes no write");
    fs::remove_dir(probe).unwrap();
    [2, 3].into_iter().for_each(|node| group.kill(node));
    await_ready(http, 503, "no quorum");
    assert_eq!(get("/livez").code, 200);
}

#[test]
fn the_backup_of_one_group_is_restored_as_a_single_group() {
    let mut group = cluster(1, Runtime::Threads);
    group.ask("group create 2").done();
    group.ask("lease acquire other --holder bob --for 1h").done();
    group.ask("lease acquire db --holder ann --for 1h --group 2").done();
    let file = group.config(1).with_extension("backup").display().to_string();
    group.ask(&format!("backup {file} --group 2")).done();
    assert!(group.ask(&format!("backup {file} --group 0")).err.contains("each group"));
    group.lose_disk(1);
    group.edit(1, |file| file.remove("groups"));
    group.run_on(1, &format!("restore {file}")).done();
    group.start(1);
    let leases = group.ask("lease list").done();
    assert!(leases.contains("ann") && !leases.contains("bob"), "{leases}");
}

#[test]
fn a_hundred_handles_share_their_connections_and_outlast_a_node() {
    let mut group = cluster(3, Runtime::Tokio);
    group.ask("group create 1-100").done();
    let nodes = Vec::from_iter((1..=3).map(|it| group.address(it)));
    let first = quorate_tokio::Handle::<Table>::new(&nodes, GroupId::new(1), PATIENCE).unwrap();
    let handles =
        Vec::from_iter((1..=100).map(|it| first.beside::<Table>(GroupId::new(it)).unwrap()));
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let acquire = |holder: &str| {
        let (scope, holder) = (Name::new("db").unwrap(), Name::new(holder).unwrap());
        let command = Command::Acquire { scope, holder, duration: Span::secs(600) };
        let ask = |it: quorate_tokio::Handle<Table>| {
            runtime.spawn(async move { it.propose(command).await })
        };
        let asked = Vec::from_iter(handles.iter().cloned().map(ask));
        let responses = asked.into_iter().map(|it| runtime.block_on(it).unwrap().unwrap());
        responses.filter(|it| matches!(it, Response::Granted { .. })).count()
    };
    assert_eq!(acquire("ann"), 100);
    // Each connection has one task. A session that has waited for too long opens another one.
    await_some("few connections", || {
        (1..30).contains(&runtime.metrics().num_alive_tasks()).then_some(())
    });
    group.kill(1);
    assert_eq!(acquire("bob"), 0);
}

#[test]
fn a_node_that_has_left_its_cluster_hands_in_its_changes() {
    let mut group = cluster(3, Runtime::Threads);
    group.ask("group create 2").done();
    for number in [1, 2] {
        group.ask(&format!("data add visits 1 --group {number}")).done();
        await_some("the entry on node 1", || {
            let rows = group.ask_at(&[1], &format!("status --json --group {number}")).rows();
            (rows.len() == 3 && rows.iter().all(|it| it["applied"] == rows[0]["last"]))
                .then_some(())
        });
    }
    [2, 3].into_iter().for_each(|node| group.kill(node));
    for number in [1, 2] {
        await_some("an answer without a quorum", || {
            let ran = group.ask(&format!("data show visits --group {number} --without-quorum"));
            ran.err.contains("has no quorum").then_some(())
        });
        anyway(&group, &format!("data add visits 7 --group {number}"));
    }
    assert_eq!(group.stop(1), Some(0));
    assert!(
        group.log(1).contains("may lack (groups: 2, the first is group 1)"),
        "{}",
        group.log(1)
    );
    [2, 3].into_iter().for_each(|node| group.start(node));
    for step in ["group replicas 2", "leave 1 --group 0"] {
        group.ask_without(1, step).done();
    }
    group.start(1);
    assert_eq!(group.await_end(1), Some(0));
    for number in [1, 2] {
        let count = group.ask_without(1, &format!("data show visits --group {number}")).done();
        assert_eq!(count, "count: 8\n", "{}", group.log(1));
    }
    let again =
        group.ask_without(1, &format!("data merge --config {}", group.config(1).display())).done();
    assert!(again.contains("group 2: the group has all changes of the node already"), "{again}");
}

/// Lets the nodes 2 and 3 join node 1 with empty folders, and waits until they vote in these groups.
fn grow_again(group: &mut Group, numbers: &[u64]) {
    for node in [2, 3] {
        let _ = fs::remove_dir_all(group.folder(node));
        group.start_joining(node, &[1]);
    }
    for number in numbers {
        await_some("three voters", || {
            let members = group.ask(&format!("members --group {number}")).out;
            (members.lines().filter(|it| it.contains("voter") || it.contains("leader")).count()
                == 3)
                .then_some(())
        });
    }
}

/// Acquires a lease in the group with this number.
fn token(group: &Group, name: &str, number: u64) -> u64 {
    let acquire = format!("lease acquire {name} --holder ann --for 1h --group {number} --json");
    let granted = serde_json::from_str::<serde_json::Value>(&group.ask(&acquire).done());
    granted.unwrap()["token"].as_u64().unwrap()
}

#[test]
fn a_cluster_is_recovered_from_one_node_and_restored_from_backups() {
    let mut group = cluster(3, Runtime::Threads);
    group.ask("group create 2-3").done();
    group.ask("group remove 3").done();
    group.kill(3);
    let first = token(&group, "db", 2);
    group.ask("data add visits 1").done();
    group.kill(2);
    await_some("no quorum", || {
        group.ask("data show visits --without-quorum").err.contains("has no quorum").then_some(())
    });
    anyway(&group, "data add visits 7");
    assert!(group.run_on(2, "recover").err.contains("still runs"));
    group.kill(1);

    // Node 3 lacks the lease, and must not replace the later state.
    let saved = group.folder(1).with_file_name("saved");
    let into = format!("recover --into {}", saved.display());
    for node in [3, 1, 3] {
        group.run_on(node, &into).done();
    }
    group.run_on(1, "recover").done();
    group.start(1);
    grow_again(&mut group, &[0, 1, 2]);
    group.kill(1);
    await_some("the merged change", || {
        (group.ask_without(1, "data show visits").out == "count: 8\n").then_some(())
    });
    assert!(group.ask("lease list --group 2").done().contains("ann"));
    assert!(group.ask("group create 3").err.contains("was removed"));
    let second = token(&group, "door", 2);
    [2, 3].into_iter().for_each(|node| group.kill(node));

    for node in [1, 2] {
        fs::remove_dir_all(group.folder(node)).unwrap();
        group.run_on(node, &format!("restore {}", saved.display())).done();
    }
    group.start(1);
    let third = token(&group, "door", 2);
    assert!(first < second && second < third, "{first} {second} {third}");
    group.start(2);
    group.await_line(2, "runs in another cluster");
    let rival = "lease acquire door --holder bob --for 1h --group 2 --timeout 1s";
    assert_ne!(group.ask_at(&[2], rival).code, Some(0));
    group.kill(2);
    grow_again(&mut group, &[2]);
    assert_eq!(group.ask("lease list --group 2").done().matches("ann").count(), 2);
}

#[test]
fn all_groups_of_a_cluster_are_saved_in_one_folder() {
    let mut group = cluster(3, Runtime::Threads);
    group.ask("group create 2-5").done();
    group.ask("group create 9").done();
    group.ask("group remove 9").done();
    group.ask("lease acquire db --holder ann --for 1h --group 4").done();
    let saved = group.folder(1).with_file_name("saved");
    let save = format!("backup {}/ --group 0", saved.display());
    group.ask(&save).done();
    group.ask("group remove 3").done();
    group.kill(1);
    let said = group.ask(&save).done();
    assert!(said.ends_with(": 4\n"), "{said}");
    // These have no backup.
    group.ask("group create 6").done();
    let lost = [5, 6].map(|it| token(&group, "db", it));
    [2, 3].into_iter().for_each(|node| group.kill(node));

    fs::remove_dir_all(group.folder(1)).unwrap();
    let restore = format!("restore {} --config {}", saved.display(), group.config(1).display());
    fs::copy(saved.join("group-4.backup"), saved.join("old.backup")).unwrap();
    assert!(quorate(&restore).err.contains("are both of group 4"));
    for name in ["old.backup", "group-5.backup"] {
        fs::remove_file(saved.join(name)).unwrap();
    }
    assert!(quorate(&restore).err.contains("has no backup of group 5"));
    let said = quorate(&format!("{restore} --accept-missing")).done();
    assert!(said.contains("group 3 was removed"), "{said}");
    group.start(1);
    assert_eq!(group.ask("group list").done(), "1-2\n4-5\n");
    assert!(group.ask("lease list --group 4").done().contains("ann"));
    assert!(group.ask("group create 3").err.contains("was removed"));
    assert!(group.ask("group create 9").err.contains("was removed"), "before the first backup");
    assert!(group.ask(&save).err.contains("may be of another cluster"));

    // No token is given twice, also by a group that is founded later on several nodes.
    grow_again(&mut group, &[0, 5]);
    group.ask("group create 6-7").done();
    assert!([5, 6].map(|it| token(&group, "db", it)).iter().zip(lost).all(|it| *it.0 > it.1));
    group.kill_all();
    group.start(1);
    [2, 3].into_iter().for_each(|node| group.start_joining(node, &[1]));
    assert!(group.ask("lease list --group 6").done().contains("ann"));
    assert!(token(&group, "db", 7) > lost[1]);
}
