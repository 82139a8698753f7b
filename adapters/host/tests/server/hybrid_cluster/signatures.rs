//! A busy node signs the words of all its groups together.

use super::batches::increment;
use super::rig::{ANN, Line, Response, Rig, WITHIN, Wires, group};
use crate::harness::Computer;
use crate::harness::computer::keys;
use crate::harness::files::Both;
use quorate::__private::certificates::Path;
use quorate::data;
use quorate::hlc::Stamp;
use quorate::id::{Digest, GroupId, Index, Slot};
use quorate::pbft::{self, Checkpoint, Message};
use quorate::time::Span;
use quorate_host::__private::sign_under_one_root;
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::Client;
use quorate_host::group::{council, hybrid::Packet};
use quorate_host::server::Liar;
use quorate_host::service::either::Extended;
use quorate_host::signing::evidence::{Evidence, MemberKeys};
use quorate_host::signing::{Accusation, Rejected, Roll, Signer, Verifier};
use quorate_host::sorted::SortedMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

struct Load {
    rig: Rig,
    client: Client<Both>,
    wires: Wires,
    counts: SortedMap<GroupId, i64>,
}

impl Load {
    /// Node 1 has this liar.
    fn new(nodes: u8, groups: u64, mut liar: Option<Liar>) -> Self {
        let mut rig = Rig::empty(nodes, nodes);
        (1..=nodes).for_each(|id| rig.start_as(id, Computer::new(id), liar.take()));
        rig.operate(1, |it| it.create(group(1), group(groups)).and_then(|_| it.await_all()))
            .unwrap();
        rig.world.pass(3_000);
        assert_eq!(rig.figure(1, 0, "rules "), 7);
        let counts = (1..=groups).map(|it| (group(it), 0)).collect();
        Self { client: rig.client(ANN, 1), wires: Wires::default(), rig, counts }
    }

    /// Keeps one command under way in each group, until each has counted to this number.
    fn count_to(&mut self, last: i64) {
        let request = || SignedRequest::<Response>::critical::<Both>(increment()).unwrap();
        let (mut idle, mut asked) = (Vec::from_iter(self.counts.keys().copied()), SortedMap::new());
        while !(idle.is_empty() && asked.is_empty()) {
            let now = self.rig.world.now();
            for group in idle.drain(..) {
                asked.insert(
                    self.client.ask(now, group, (request().kind, request().asked), WITHIN),
                    group,
                );
            }
            let line = &mut Line(&mut self.rig.world, &mut self.wires);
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
            .map(|name| (1..=5).map(|id| self.rig.figure(id, 0, name)).sum())
    }
}

#[test]
fn a_critical_command_among_many_takes_at_most_twelve_signatures_and_checks() {
    const GROUPS: u64 = 48;
    let mut load = Load::new(5, GROUPS, None);
    let began = load.rig.world.millis();
    load.count_to(1);
    let took = load.rig.world.millis() - began;
    assert!(took < 500, "{took} ms: primaries wait for reports that rules 6 do not have");
    // Meanwhile the groups raise their rules.
    load.rig.world.pass(6_500);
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
    let away = load.rig.world.crash(4);
    load.count_to(6);
    load.rig.start(4, away);
    let away = load.rig.world.crash(3);
    load.count_to(7);
    load.rig.start(3, away);
    (1..=4).for_each(|id| load.rig.restart(id));
    load.count_to(8);
    load.rig.add(5).unwrap();
    load.count_to(9);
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
