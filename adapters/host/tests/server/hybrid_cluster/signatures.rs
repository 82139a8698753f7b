//! A busy node signs the words of all its groups together.

use super::annex::{backup, nodes_with, restore_first};
use super::batches::increment;
use super::life::node;
use super::{plan, start_lying};
use quorate::__private::certificates::Path;
use quorate::data;
use quorate::hlc::Stamp;
use quorate::id::{Digest, GroupId, Index, Slot};
use quorate::pbft::{self, Checkpoint, Message};
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate_host::__private::among_liars::Source;
use quorate_host::__private::sign_under_one_root;
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::Client;
use quorate_host::group::council;
use quorate_host::group::hybrid::Packet;
use quorate_host::server::Liar;
use quorate_host::service::either::Extended;
use quorate_host::signing::evidence::{Evidence, MemberKeys};
use quorate_host::signing::{Accusation, Rejected, Roll, Signature, Signer, Verifier};
use quorate_host::sorted::SortedMap;
use quorate_kit::keys;
use quorate_kit::simulated::hybrid_cluster::{Response, WITHIN, group};
use quorate_kit::simulated::programs::Both;
use quorate_kit::simulated::{ANN, BOB, Line, Wires, World};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

const NEWEST: u64 = RulesNumber::NEWEST.number() as u64;

struct Load {
    world: World,
    client: Client<Both>,
    wires: Wires,
    counts: SortedMap<GroupId, i64>,
}

impl Load {
    /// Node 1 has this liar.
    fn new(nodes: u8, groups: u64, mut liar: Option<Liar>) -> Self {
        let mut world = World::new(plan(nodes, nodes));
        (1..=nodes).for_each(|id| start_lying(&mut world, id, liar.take()));
        world
            .operate(1, |it| it.create(group(1), group(groups)).and_then(|_| it.await_all()))
            .unwrap();
        world.pass(3_000);
        assert_eq!(world.figure_in(1, 0, "rules "), NEWEST);
        let counts = (1..=groups).map(|it| (group(it), 0)).collect();
        Self { client: world.signing_client(ANN, 1), wires: Wires::default(), world, counts }
    }

    /// Keeps one command under way in each group, until each has counted to this number.
    fn count_to(&mut self, last: i64) {
        self.count_with(last, |_| {});
    }

    /// The same, with something that happens before the first requests are sent.
    fn count_with(&mut self, last: i64, meanwhile: impl FnOnce(&mut Self)) {
        let mut meanwhile = Some(meanwhile);
        let request = || SignedRequest::<Response>::critical::<Both>(increment()).unwrap();
        let (mut idle, mut asked) = (Vec::from_iter(self.counts.keys().copied()), SortedMap::new());
        while !(idle.is_empty() && asked.is_empty()) {
            let now = self.world.now();
            for group in idle.drain(..) {
                asked.insert(
                    self.client.ask(now, group, (request().kind, request().asked), WITHIN),
                    group,
                );
            }
            meanwhile.take().into_iter().for_each(|it| it(self));
            let line = &mut Line(&mut self.world, &mut self.wires);
            self.client.wait(line, now.mono.after(Span::millis(10)));
            for (ticket, outcome) in self.client.take_ended() {
                let group = asked.remove(&ticket).unwrap();
                let count = self.counts.get_mut(&group).unwrap();
                *count += 1;
                assert_eq!(
                    outcome.and_then(request().read),
                    Ok(Extended::Second(data::Response::Count(*count)))
                );
                idle.extend((*count < last).then_some(group));
            }
        }
    }

    fn signatures(&mut self) -> [u64; 2] {
        ["signatures_made", "signatures_checked"]
            .map(|name| (1..=5).map(|id| self.world.figure_in(id, 0, name)).sum())
    }
}

#[test]
fn a_critical_command_among_many_takes_at_most_twelve_signatures_and_checks() {
    const GROUPS: u64 = 48;
    let mut load = Load::new(5, GROUPS, None);
    let began = load.world.millis();
    load.count_to(1);
    let took = load.world.millis() - began;
    assert!(took < 500, "{took} ms: primaries wait for reports that rules 6 do not have");
    // Meanwhile the groups raise their rules.
    load.world.pass(6_500);
    let before = load.signatures();
    load.count_to(5);
    let after = load.signatures();
    let [made, checked] = [0, 1].map(|it| (after[it] - before[it]) as f64 / (4 * GROUPS) as f64);
    assert!(made > 0.5 && made + checked <= 12.0, "{made} made, {checked} checked");
}

#[test]
fn certificates_with_shared_signatures_serve_view_changes_restarts_and_moves() {
    let mut load = Load::new(4, 12, None);
    load.count_to(2);
    load.world.kill(4);
    load.count_to(6);
    load.world.start(4);
    load.world.kill(3);
    load.count_to(7);
    load.world.start(3);
    load.world.restart_each(1..=4);
    load.count_to(8);
    load.world.add_node(5).unwrap();
    load.count_to(9);
}

/// Something happens while node 1 waits for a job that has signed its drafts. Each command must take effect once.
fn with_a_late_job(meanwhile: fn(&mut World)) {
    let mut load = Load::new(4, 16, None);
    load.count_to(1);
    load.world.pass(3_000);
    load.count_with(3, |Load { world, client, wires, .. }| {
        wires.pump(world, client);
        world[1].holds = str::is_empty;
        let is_signing = (0..50).any(|_| {
            world.pass(1);
            wires.pump(world, client);
            let node = &mut world[1];
            let others = node.held.extract_if(.., |it| format!("{it:?}") != "Input(Signed)");
            node.event_loop.inputs.extend(others);
            !node.held.is_empty()
        });
        assert!(is_signing, "no job signs");
        world[1].holds = |_| false;
        meanwhile(world);
    });
    (1..=3).for_each(|id| assert_eq!(load.world.figure_in(id, 0, "nodes_accused"), 0));
}

#[test]
fn a_node_whose_signing_job_returns_late_completes_a_quorum() {
    with_a_late_job(|world| {
        world.kill(4);
        world.pass(3_000);
        world[1].release();
    });
}

#[test]
fn a_node_stops_once_its_signing_job_has_returned() {
    with_a_late_job(|world| {
        world.stop(1);
        world.pass(1_000);
        assert_eq!(world[1].stopped, None);
        world[1].release();
        world.pass(20);
        assert_eq!(world[1].stopped, Some(Ok(())));
        world.restart(1);
    });
}

#[test]
fn a_signing_job_may_outlast_a_move() {
    with_a_late_job(|world| {
        assert!(world.add_node(5).unwrap() > 0);
        world[1].release();
    });
}

#[test]
fn a_node_with_wrong_paths_stops_no_group() {
    let forged = Arc::new(AtomicU64::new(0));
    let count = Arc::clone(&forged);
    let liar: Liar = Box::new(move |config, to, bytes| {
        if let Some(Packet::<()>::Council(council::Packet::Message(mut it, payload))) =
            Packet::from_bytes(bytes)
            && let Some(path) = Path::of(&it.signature)
        {
            assert_ne!(config.node.group.id, 0);
            count.fetch_add(1, Ordering::Relaxed);
            it.signature = Path { sides: path.sides ^ 1, ..path }.to(&it.signature).unwrap();
            return vec![(
                to,
                Packet::<()>::Council(council::Packet::Message(it, payload)).to_bytes(),
            )];
        }
        vec![(to, bytes.to_vec())]
    });
    Load::new(4, 12, Some(liar)).count_to(3);
    assert!(forged.load(Ordering::Relaxed) > 0);
}

#[test]
fn a_lie_under_a_root_convinces_a_third_party_and_a_second_path_is_no_lie() {
    let members = [0, 1, 2, 3].map(|it| (Slot::new(it), keys(it).public()));
    let (roll, me) = (Roll::new(&members).unwrap(), Slot::new(0));
    let (scope, config) = (roll.scope(group(1), 1, 0), pbft::Config::lan(me, roll.members(), 0));
    let signer = Signer::new(keys(0), &roll, scope, me).unwrap();
    let verifier = Verifier::new(roll, scope, &config);
    let state =
        |of| Checkpoint { index: Index::new(1), state: Digest::new([of; 32]), stamp: Stamp::ZERO };
    let all = sign_under_one_root(&signer, &[1, 2, 1].map(state).map(Message::Checkpoint));
    assert_eq!(
        verifier.message(all[0], true),
        Err(Rejected::Unwanted),
        "a single group takes no paths"
    );

    let evidence = |other| Evidence::of(&Accusation::Messages(all[0], other), &verifier);
    assert_eq!(evidence(all[2]), None);
    let tables = members
        .map(|(slot, key)| format!("[[member]]\nslot = {slot}\naddress = 'h:1'\nkey = '{key}'\n"));
    let known = MemberKeys::parse(&tables.concat()).unwrap();
    let check = |file: &str| Evidence::read(file).and_then(|it| it.check(&known));
    let file = evidence(all[1]).unwrap().to_json();
    assert_eq!(check(&file), Ok(()));
    for sides in ["03", "05", "0100"] {
        assert!(check(&file.replace(r#"path": "01"#, &format!(r#"path": "{sides}"#))).is_err());
    }
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|it| it == part)
}

const MARK: [u8; 32] = *b"quorate: a path follows this one";

/// Otherwise a liar could write a plain signature so that only programs with rules 7 read it.
#[test]
fn a_signature_has_one_encoding() {
    let (r, s) = ([1_u8; 32], [2_u8; 32]);
    let read = |parts: &[&[u8]]| postcard::from_bytes::<Signature>(&parts.concat()).ok();
    let plain = read(&[&r, &s]).unwrap();
    assert_eq!(serde_json::to_value(plain).unwrap(), serde_json::json!({ "r": r, "s": s }));
    let with_path = read(&[&MARK, &s, &r, &[1, 1], &[3; 32]]).unwrap();
    for it in [plain, with_path, read(&[&MARK, &s, &MARK, &[0, 0]]).unwrap()] {
        assert_eq!(read(&[&postcard::to_stdvec(&it).unwrap()]), Some(it));
        assert_eq!(serde_json::from_value(serde_json::to_value(it).unwrap()).ok(), Some(it));
    }
    assert_eq!(read(&[&MARK, &s, &r, &[2, 1], &[3; 32]]), None);
    assert_eq!(read(&[&MARK, &s, &r, &[0, 6], &[3; 6 * 32]]), None);
    assert_eq!(read(&[&MARK, &s, &r, &[0, 0]]), None, "an empty path");
    let unmarked = serde_json::json!({ "r": s, "s": s, "path": (r, 0, [r]) });
    assert!(serde_json::from_value::<Signature>(unmarked).is_err());
}

#[test]
fn k13_no_blank_leaves_a_node_and_a_restart_changes_no_view_change() {
    let said = Arc::new(Mutex::new((SortedMap::new(), 0)));
    let watch = || -> Option<Liar> {
        let said = Arc::clone(&said);
        Some(Box::new(move |config, to, bytes| {
            let signatures = match Packet::<()>::from_bytes(bytes) {
                Some(Packet::Council(council::Packet::Message(it, _))) => vec![it.signature],
                Some(Packet::Council(council::Packet::Stable(it))) => {
                    it.certificate.signatures.to_vec()
                }
                Some(Packet::Council(council::Packet::ViewChange(it))) => {
                    let (mut said, place) =
                        (said.lock().unwrap(), (config.node.group.id, it.change.what.view));
                    assert_eq!(
                        *said.0.entry(place).or_insert_with(|| it.change.clone()),
                        it.change
                    );
                    said.1 += u32::from(contains(bytes, &MARK));
                    let proofs = it.proofs.claims.iter().chain([&it.proofs.stable]);
                    proofs.flat_map(|it| it.signatures.to_vec()).collect()
                }
                _ => Vec::new(),
            };
            assert!(!signatures.contains(&Signature::from_bytes(&[0; 64])));
            vec![(to, bytes.to_vec())]
        }))
    };
    let mut load = Load::new(4, 4, watch());
    load.count_to(2);
    load.world.kill(4);
    load.count_with(3, |Load { world, client, wires, .. }| {
        for _ in 0..10_000 {
            if said.lock().unwrap().1 > 0 {
                break;
            }
            wires.pump(world, client);
            world.pass(1);
        }
        assert!(said.lock().unwrap().1 > 0, "no view-change message has a path");
        world.kill(1);
        start_lying(world, 1, watch());
    });
    (1..=3).for_each(|id| assert_eq!(load.world.figure_in(id, 0, "nodes_accused"), 0));
}

#[test]
fn shared_requests_whose_replies_are_lost_take_effect_once_across_a_move() {
    let mut load = Load::new(4, 4, None);
    load.count_to(2);
    load.count_with(4, |Load { world, client, wires, .. }| {
        let frames = client.take_frames();
        let is_shared = |it: &[u8]| it[0] > 0 && it.ends_with(b"\xffshared\xff");
        assert!(frames.values().any(|it| it.windows(9).any(is_shared)));
        wires.put(world, frames);
        world.pass(200);
        assert!(world.add_node(5).unwrap() > 0);
        *wires = Wires::default();
    });
}

/// Gives each message of this node in these groups a valid path.
fn with_paths(id: u8, groups: &'static [u64]) -> Option<Liar> {
    Some(Box::new(move |config, to, bytes| match Packet::<()>::from_bytes(bytes) {
        Some(Packet::Council(council::Packet::Message(it, payload)))
            if groups.contains(&config.node.group.id) =>
        {
            let roll = config.council.roll().unwrap();
            let signer =
                Signer::new(keys(id), &roll, config.council.scope(&roll), it.from).unwrap();
            let it = sign_under_one_root(&signer, &[it.what; 2])[0];
            vec![(to, Packet::<()>::Council(council::Packet::Message(it, payload)).to_bytes())]
        }
        _ => vec![(to, bytes.to_vec())],
    }))
}

#[test]
fn a_backup_with_paths_restores_its_group_and_that_of_the_directory_has_none() {
    let mut world = World::new(plan(7, 4));
    for id in 1..=7 {
        start_lying(&mut world, id, with_paths(id, if id == 2 { &[0, 1] } else { &[1] }));
    }
    world.pass(3_000);
    world.operate(1, |it| it.create(group(1), group(1))).unwrap();
    assert!(world.acquires(ANN, 1));
    assert!(!contains(&backup(&mut world, 1, 0).state, &MARK));
    world.restart(2);
    let nodes = nodes_with(&world, 1);
    let saved = backup(&mut world, nodes[0], 1);
    assert!(contains(&saved.state, &MARK));
    nodes[2..].iter().for_each(|id| drop(world.kill(*id)));
    restore_first(&mut world, Source::Backup(&saved, None), &[node(nodes[2]), node(nodes[3])])
        .unwrap();
    assert!(!world.acquires(BOB, 1));
}

#[test]
fn k12_a_node_that_has_missed_rules_7_catches_up_and_completes_a_quorum() {
    let mut world = World::new(plan(4, 4));
    let is_deaf = Arc::new(AtomicBool::new(false));
    for id in 1..=4 {
        let is_deaf = Arc::clone(&is_deaf);
        let lossy: Liar = Box::new(move |config, to, bytes| {
            use council::Packet::{Message, NewView, Stable, ViewChange};
            let is_lost = config.node.group.id == 0
                && is_deaf.load(Ordering::Relaxed)
                && matches!(
                    Packet::<()>::from_bytes(bytes),
                    Some(Packet::Council(Message(..) | Stable(_) | ViewChange(_) | NewView(_)))
                );
            vec![(if is_lost { to.without(Slot::new(3)) } else { to }, bytes.to_vec())]
        });
        start_lying(&mut world, id, Some(lossy));
    }
    world.operate(1, |it| it.create(group(1), group(4))).unwrap();
    is_deaf.store(true, Ordering::Relaxed);
    world.pass(3_000);
    let counts = (1..=4).map(|it| (group(it), 0)).collect();
    let mut load =
        Load { client: world.signing_client(ANN, 1), wires: Wires::default(), world, counts };
    load.count_to(2);
    assert_eq!([1, 4].map(|id| load.world.figure_in(id, 0, "rules ")), [NEWEST, 6]);
    load.world.kill(3);
    is_deaf.store(false, Ordering::Relaxed);
    load.count_to(3);
}
