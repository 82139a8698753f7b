//! A group with all three modes within the limits of a board. CI also runs this without the feature `alloc`.

use quorate::data::{Command, Data, Response};
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::lease::Name;
use quorate::limits::{BOARD, Limits};
use quorate::member::client::{self, Outcome, Request};
use quorate::member::{Client, Config, Hybrid, Input, Keys, Member, Merging, Node, Output, Start};
use quorate::time::{Instant, Now, Wall};
use quorate::{Machine, Outbox, codec::digest, group::OPERATOR, rules::RulesNumber};

/// Anybody can forge these proofs. They have `MORE` bytes more than those of Ed25519.
struct Forgeable<const MORE: usize>(u8);
type Toy = Forgeable<0>;

const fn toy(id: u8) -> Toy {
    Forgeable(id)
}

impl<const MORE: usize> Keys for Forgeable<MORE> {
    type Proof = ([[u8; 32]; 2], [u8; MORE]);
    type Hasher = Vec<u8>;

    fn update(hasher: &mut Vec<u8>, bytes: &[u8]) {
        hasher.extend(bytes);
    }
    fn finish(hasher: Vec<u8>) -> [u8; 32] {
        digest(&hasher).to_le_bytes().repeat(4).try_into().unwrap()
    }
    fn public(&self) -> [u8; 32] {
        [self.0; 32]
    }
    fn sign(&self, hash: &[u8; 32]) -> Self::Proof {
        ([self.public(), *hash], [0; MORE])
    }
    fn verify(&self, key: &[u8; 32], hash: &[u8; 32], proof: &Self::Proof) -> bool {
        proof.0 == [*key, *hash]
    }
}

/// Performs each output at once.
struct Each<F>(F);

impl<O, F: FnMut(O)> Outbox<O> for Each<F> {
    fn is_empty(&self) -> bool {
        true
    }
    fn room(&self) -> usize {
        usize::MAX
    }
    fn push(&mut self, output: O) {
        self.0(output);
    }
}

/// Node `n` has the place `n`.
struct Group {
    config: Config,
    members: Vec<Member<Merging<Hybrid<Data, Toy>>>>,
    files: Vec<[Vec<u8>; 2]>,
    outputs: Vec<(usize, Output)>,
    client: Client<Data, Toy>,
    /// So many of the first members reach no other.
    cut_off: usize,
    /// What the client sends to a member reaches the one whose place differs in these bits.
    detour: usize,
    micros: u64,
}

impl Group {
    fn now(&self) -> Now {
        Now::both(Instant::from_micros(self.micros), Wall::from_micros(self.micros + (1 << 50)))
    }

    fn start(&mut self) {
        let start = |(id, [first, second]): (u8, &[Vec<u8>; 2])| {
            let start = Start::new(
                &self.config,
                NodeId::new(id.into()),
                Data::with_rules(RulesNumber::NEWEST),
                self.micros + u64::from(id),
            );
            Member::recover(self.now(), start.with_keys(toy(id)), [first, second]).unwrap()
        };
        (self.members, self.outputs) = ((0..).zip(&self.files).map(start).collect(), Vec::new());
    }

    fn step(&mut self, at: usize, input: Input<'_>) {
        let now = self.now();
        self.members[at].step(now, input, &mut Each(|it| self.outputs.push((at, it)))).unwrap();
    }

    fn step_client(&mut self, input: client::Input<'_, Command>) -> Option<Outcome<Response>> {
        let mut outputs = Vec::new();
        self.client.step(self.now(), input, &mut Each(|it| outputs.push(it))).unwrap();
        for output in outputs {
            match output {
                client::Output::Send { to, ref bytes } => {
                    self.step(to.number() as usize ^ self.detour, Input::Request { from: 0, bytes })
                }
                client::Output::Done(outcome) => return Some(outcome),
                _ => {}
            }
        }
        None
    }

    fn pass_5_ms(&mut self) -> Option<Outcome<Response>> {
        self.micros += 5_000;
        (0..self.members.len()).for_each(|at| self.step(at, Input::Tick));
        let mut outcome = self.step_client(client::Input::Tick);
        for (at, output) in std::mem::take(&mut self.outputs) {
            let from = NodeId::new(at as u64);
            match output {
                Output::Send { to, ref bytes } if at.min(to.number() as usize) >= self.cut_off => {
                    self.step(to.number() as usize, Input::Frame { from, bytes })
                }
                Output::Answer { ref bytes, .. } => {
                    let from = NodeId::new((at ^ self.detour) as u64);
                    outcome = outcome.or(self.step_client(client::Input::Answer { from, bytes }))
                }
                Output::Erase { file } => self.files[at][file].clear(),
                Output::Append { file, bytes } => self.files[at][file].extend_from_slice(&bytes),
                Output::Sync(receipt) => self.step(at, Input::Synced(receipt)),
                _ => {}
            }
        }
        outcome
    }

    fn add(&mut self, class: fn(Command) -> Request<Command>) -> Outcome<Response> {
        self.ask(&class(Command::Add { name: Name::new("n").unwrap(), amount: 1 }))
    }

    fn ask(&mut self, request: &Request<Command>) -> Outcome<Response> {
        self.step_client(client::Input::Ask(request));
        (0..3_000).find_map(|_| self.pass_5_ms()).expect("a request ends within 10 s")
    }
}

fn founded(nodes: usize) -> Group {
    let (id, founders) = (
        ClientId::new(1),
        (0..4).map(|id| Node::new(NodeId::new(id.into())).with_key(toy(id).public())),
    );
    let config = Config::new(GroupId::new(1), founders)
        .with_limits(Limits { members: 5, ..BOARD })
        .with_operator(toy(8).public())
        .with_client(id, toy(9).public());
    let client = Client::new(&config, 1).unwrap().with_keys(id, toy(9)).unwrap();
    let files = vec![Default::default(); nodes];
    let (members, outputs, cut_off, detour, micros) = Default::default();
    let mut group = Group { config, members, files, outputs, client, cut_off, detour, micros };
    group.start();
    group
}

fn run() {
    let mut group = founded(4);
    for nth in 1..=60 {
        // The first primary misses a view change, and more entries than a log has.
        group.cut_off = (5..50).contains(&nth).into();
        assert_eq!(
            group.add(if nth % 3 == 0 { Request::Critical } else { Request::Normal }),
            Outcome::Done(Response::Count(nth))
        );
    }
    for (cut_off, count) in [(4, None), (0, Some(62))] {
        group.start();
        group.cut_off = cut_off;
        (0..1_000).for_each(|_| _ = group.pass_5_ms());
        match (group.add(Request::Anyway), count) {
            (Outcome::Unmerged(_), None) => {}
            (outcome, count) => {
                assert_eq!(Some(outcome), count.map(Response::Count).map(Outcome::Done))
            }
        }
    }
    (0..100).for_each(|_| _ = group.pass_5_ms());
    assert!(group.members.iter().all(|it| it.state() == group.members[0].state()));
}

/// Without the optimiser, each move of a member takes its size of the stack.
fn on_a_large_stack(test: fn()) {
    std::thread::Builder::new().stack_size(64 << 20).spawn(test).unwrap().join().unwrap();
}

#[test]
fn a_group_orders_restarts_and_merges_within_the_limits_of_a_board() {
    on_a_large_stack(run);
}

#[test]
fn an_idle_group_writes_nothing() {
    on_a_large_stack(|| {
        let mut group = founded(4);
        assert_eq!(
            [Request::Normal, Request::Critical].map(|it| group.add(it)),
            [1, 2].map(|it| Outcome::Done(Response::Count(it)))
        );
        // The turn of the primary ends a minute after its first command.
        (0..13_000).for_each(|_| _ = group.pass_5_ms());
        let files = group.files.clone();
        // Longer than two turns of a primary.
        (0..26_000).for_each(|_| _ = group.pass_5_ms());
        assert!(files == group.files);
    });
}

#[test]
fn a_node_joins_and_restarts() {
    on_a_large_stack(|| {
        let mut group = founded(5);
        group.add(Request::Critical);
        let operator = Client::new(&group.config, 2).unwrap().with_keys(OPERATOR, toy(8)).unwrap();
        let client = std::mem::replace(&mut group.client, operator);
        assert_eq!(group.ask(&Request::Add(NodeId::new(4), toy(4).public())), Outcome::Changed);
        group.client = client;
        for count in [2, 3] {
            (0..400).for_each(|_| _ = group.pass_5_ms());
            group.cut_off = 1; // So each quorum needs the new member.
            assert_eq!(group.add(Request::Critical), Outcome::Done(Response::Count(count)));
            group.start();
        }
    });
}

#[test]
#[cfg(not(feature = "alloc"))]
fn a_proof_or_a_client_beyond_the_capacities_is_refused() {
    fn refusal<const MORE: usize>(client: u64) -> Option<String> {
        let group = founded(0);
        let config = group.config.clone().with_client(ClientId::new(client), toy(7).public());
        let start =
            Start::new(&config, NodeId::new(0), Data::default(), 1).with_keys(Forgeable::<MORE>(0));
        let place = &mut std::mem::MaybeUninit::<Member<Merging<Hybrid<_, _>>>>::uninit();
        Member::recover_in(place, group.now(), start, [&[], &[]]).err().map(|it| it.to_string())
    }
    on_a_large_stack(|| {
        assert_eq!(refusal::<0>(2), None);
        assert!(refusal::<0>(3).unwrap().starts_with("give each client an id"));
        assert_eq!(refusal::<1>(2).unwrap(), "build the program with QUORATE_PROOF=65 or more");
    });
}

/// Each member alone fills its document with names of this length. Together they are too many.
#[cfg(not(feature = "alloc"))]
fn merge_four_full_sides(length: usize) {
    let name = |side: usize, nth: usize| Name::new(&format!("{side}{nth:0length$}")).unwrap();
    let wait = |group: &mut Group, secs| (0..200 * secs).for_each(|_| _ = group.pass_5_ms());
    let (mut group, mut taken) = (founded(4), Vec::new());
    group.add(Request::Normal);
    group.cut_off = 4;
    wait(&mut group, 4);
    for side in 0..4 {
        group.detour = side;
        taken.extend((0..40).map(|nth| name(side, nth)).filter(|&name| {
            let write = Command::Write { name, text: quorate::data::Text::new("x").unwrap() };
            group.ask(&Request::Anyway(write)) == Outcome::Unmerged(Response::Done)
        }));
    }
    (group.cut_off, group.detour) = (0, 0);
    let rests = (0..12).any(|_| {
        let files = group.files.clone();
        wait(&mut group, 5);
        files == group.files
    });
    assert!(rests, "the members write without end");
    assert!(group.members.iter().any(|it| it.unmerged().is_some()));
    assert_eq!(group.add(Request::Normal), Outcome::Done(Response::Count(2)));

    // With room, every change arrives.
    for _ in 0..6 {
        taken.retain(|&name| {
            group.members[0].state().text(name).is_none()
                || group.ask(&Request::Normal(Command::Delete { name }))
                    != Outcome::Done(Response::Done)
        });
        wait(&mut group, if taken.is_empty() { 0 } else { 8 });
    }
    assert_eq!(taken, []);
}

#[test]
#[cfg(not(feature = "alloc"))]
fn a_merge_beyond_the_snapshot_does_not_stop_the_group() {
    on_a_large_stack(|| merge_four_full_sides(40));
}

#[test]
#[cfg(not(feature = "alloc"))]
fn a_merge_beyond_the_document_does_not_wear_out_the_flash() {
    on_a_large_stack(|| merge_four_full_sides(2));
}
