//! A group with all three modes within the limits of a board. CI also runs this without the feature `alloc`.

use quorate::__private::sandbox::{CLIENTS, Disk, Note, Sandbox, SandboxKeys, TestKeys};
use quorate::data::{Command, Data, Response, Text};
use quorate::id::NodeId;
use quorate::lease::Name;
use quorate::limits::{BOARD, Limits};
use quorate::member::client::{Outcome, Refusal, Request};
use quorate::member::{Hybrid, Keys, Member, Merging, Output};
use quorate::{Event, rules::RulesNumber, time::Span};

type Full = Merging<Hybrid<Data, TestKeys>>;
type Group = Sandbox<Full>;

fn founded() -> Group {
    let config = Group::config(4).with_limits(Limits { members: 5, ..BOARD });
    Group::new(&config, Data::with_rules(RulesNumber::NEWEST), 1).unwrap()
}

fn member(group: &Group, at: usize) -> &Member<Full> {
    group.hosts[at].member.as_ref().unwrap()
}

fn restart_all(group: &mut Group) {
    (0..group.hosts.len()).for_each(|at| group.start(at).unwrap());
}

/// So many of the first members reach no other.
fn cut_off(group: &mut Group, count: usize) {
    for (at, host) in group.hosts.iter_mut().enumerate() {
        host.sides = if at < count { 2 << at } else { 1 };
    }
}

fn files(group: &Group) -> Vec<[Vec<u8>; 2]> {
    group.hosts.iter().map(|it| it.disk.read()).collect()
}

fn add(group: &mut Group, class: fn(Command) -> Request<Command>) -> Outcome<Response> {
    group.ask(0, &class(Command::Add { name: Name::new("n").unwrap(), amount: 1 })).unwrap()
}

/// Without the optimiser, each move of a member takes its size of the stack.
fn on_a_large_stack(test: fn()) {
    std::thread::Builder::new().stack_size(64 << 20).spawn(test).unwrap().join().unwrap();
}

#[test]
fn a_group_orders_restarts_and_merges_within_the_limits_of_a_board() {
    on_a_large_stack(|| {
        let group = &mut founded();
        for nth in 1..=60 {
            // The first primary misses a view change, and more entries than a log has.
            cut_off(group, (5..50).contains(&nth).into());
            let class = if nth % 3 == 0 { Request::Critical } else { Request::Normal };
            assert_eq!(add(group, class), Outcome::Done(Response::Count(nth)));
        }
        for (alone, count) in [(4, None), (0, Some(62))] {
            restart_all(group);
            cut_off(group, alone);
            group.run(Span::secs(5));
            match (add(group, Request::Anyway), count) {
                (Outcome::Unmerged(_), None) => {}
                (outcome, count) => {
                    assert_eq!(Some(outcome), count.map(Response::Count).map(Outcome::Done));
                }
            }
        }
        group.run(Span::millis(500));
        assert!(group.members().all(|it| it.state() == member(group, 0).state()));
    });
}

#[test]
fn an_idle_group_writes_nothing() {
    on_a_large_stack(|| {
        let group = &mut founded();
        assert_eq!(
            [Request::Normal, Request::Critical].map(|it| add(group, it)),
            [1, 2].map(|it| Outcome::Done(Response::Count(it)))
        );
        // The turn of the primary ends a minute after its first command.
        group.run(Span::secs(65));
        let before = files(group);
        // Longer than two turns of a primary.
        group.run(Span::secs(130));
        assert!(before == files(group));
    });
}

#[test]
fn a_node_joins_and_restarts() {
    on_a_large_stack(|| {
        let group = &mut founded();
        let node = NodeId::new(5);
        group.add_host(node, Disk::default()).unwrap();
        add(group, Request::Critical);
        let request = Request::Add(node, TestKeys::of(5).unwrap().public());
        assert_eq!(group.ask(CLIENTS - 1, &request), Ok(Outcome::Changed));
        for count in [2, 3] {
            group.run(Span::secs(2));
            cut_off(group, 1); // So each quorum needs the new member.
            assert_eq!(add(group, Request::Critical), Outcome::Done(Response::Count(count)));
            restart_all(group);
        }
    });
}

#[test]
fn a_dead_member_is_replaced_without_a_free_slot_and_with_the_shortest_commands() {
    on_a_large_stack(|| {
        let config = Group::config(4).with_limits(Limits { members: 4, batch_bytes: 176, ..BOARD });
        assert_eq!(config.longest_command(), 48);
        let group = &mut Group::new(&config, Data::with_rules(RulesNumber::NEWEST), 1).unwrap();
        group.run(Span::secs(5));
        cut_off(group, 1);
        let [old, new] = [1, 5].map(NodeId::new);
        group.add_host(new, Disk::default()).unwrap();
        let request = Request::Replace { old, new, key: TestKeys::of(5).unwrap().public() };
        assert_eq!(group.ask(CLIENTS - 1, &request), Ok(Outcome::Changed));
        group.run(Span::secs(5));
        cut_off(group, 2); // So each quorum needs the successor.
        assert_eq!(add(group, Request::Critical), Outcome::Done(Response::Count(1)));
    });
}

#[test]
fn a_group_says_that_its_state_is_too_large_and_lets_it_shrink() {
    on_a_large_stack(|| {
        let config = Group::config(4).with_limits(Limits { members: 5, snapshot: 640, ..BOARD });
        let group = &mut Group::new(&config, Data::with_rules(RulesNumber::NEWEST), 1).unwrap();
        let name = |nth: u8| Name::new(&nth.to_string()).unwrap();
        let text = Text::new(&"x".repeat(40)).unwrap();
        let write = |nth| Request::Normal(Command::Write { name: name(nth), text: text.clone() });
        let done = Ok(Outcome::Done(Response::Done));
        assert_eq!(group.ask(0, &write(0)), done);
        group.notes = Some(Vec::new());
        let taken = (1..12).find(|nth| group.ask(0, &write(*nth)) != done).unwrap();
        let is_report = |it: &Note<_>| {
            matches!(it, Note::Output(Output::Event(Event::StateTooLarge { limit: 640 })))
        };
        assert!(group.notes.take().unwrap().iter().any(|it| is_report(&it.1)));
        assert_eq!(group.ask(0, &write(taken)), Ok(Outcome::Refused(Refusal::StateTooLarge)));
        for nth in 0..taken {
            assert_eq!(group.ask(0, &Request::Normal(Command::Delete { name: name(nth) })), done);
        }
        assert_eq!(group.ask(0, &write(taken)), done);
    });
}

#[cfg(not(feature = "alloc"))]
mod without_an_allocator {
    use super::*;
    use quorate::__private::sandbox::{Fuse, Tamper};
    use quorate::codec::{Codec, Malformed, NoRoom, Sink};
    use quorate::crdt::Actor;
    use quorate::group::Segment;
    use quorate::hlc::Stamp;
    use quorate::id::{ClientId, Index, Slot};
    use quorate::limits::ACTORS;
    use quorate::member::{Bytes, Input, Raft, Start};
    use quorate::rules::Policy;
    use quorate::{Position, StateMachine};
    use std::cell::Cell;

    /// A command sets the number of its bytes. All clones have the same.
    #[derive(Clone)]
    struct Shared(&'static Cell<usize>);

    impl StateMachine for Shared {
        type Command = u32;
        type Response = u32;

        fn apply(&mut self, _: Position, length: &u32) -> u32 {
            self.0.replace(*length as usize) as u32
        }

        fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
            sink.put(&vec![7; self.0.get()])
        }

        fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
            self.0.set(bytes.len());
            Ok(())
        }
    }

    #[test]
    fn a_trial_on_a_clone_that_shares_memory_is_undone() {
        on_a_large_stack(|| {
            let config =
                Sandbox::<Raft<Shared>>::config(1).with_limits(Limits { snapshot: 640, ..BOARD });
            let state = Shared(Box::leak(Box::default()));
            let mut group = Sandbox::<Raft<Shared>>::new(&config, state, 1).unwrap();
            let mut resize = |length| group.ask(0, &Request::Normal(length)).unwrap();
            assert_eq!(resize(700), Outcome::Done(0));
            assert_eq!(resize(800), Outcome::Refused(Refusal::StateTooLarge));
            assert_eq!(resize(10), Outcome::Done(700));
        });
    }

    #[test]
    fn a_command_that_no_clone_can_undo_is_not_reported_as_refused() {
        on_a_large_stack(|| {
            let state = Shared(Box::leak(Box::default()));
            let config = Sandbox::<Raft<Shared>>::config(1).with_limits(BOARD);
            let mut group = Sandbox::<Raft<Shared>>::new(&config, state, 1).unwrap();
            group.run(Span::secs(2));
            let mut resize = |length| group.ask(0, &Request::Normal(length)).unwrap();
            let above_the_ceiling = BOARD.snapshot as u32 / 8 * 7;
            assert_eq!(resize(above_the_ceiling), Outcome::Done(0));
            assert_eq!(resize(10), Outcome::Done(above_the_ceiling));
        });
    }

    /// A command sets the number of its bytes. With [`TICKING`] bytes, a command that changes nothing is always due.
    #[derive(Clone)]
    struct Blob(u32);

    /// States of so many bytes fit no snapshot.
    const OVERFLOWING: u32 = BOARD.snapshot as u32 + 1;
    const TICKING: u32 = OVERFLOWING + 1;

    impl StateMachine for Blob {
        type Command = u32;
        type Response = ();

        fn apply(&mut self, _: Position, length: &u32) {
            self.0 = *length;
        }

        fn due(&self) -> Option<(Stamp, u32)> {
            (self.0 == TICKING).then_some((Stamp::ZERO, TICKING))
        }

        fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
            sink.put(&vec![7; self.0 as usize])
        }

        fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
            self.0 = bytes.len() as u32;
            Ok(())
        }
    }

    type Blobs = Sandbox<Raft<Blob>>;

    /// A group with a log of so many entries, after these commands. It keeps its first rules, so it has no ceiling.
    fn resized(entries: usize, lengths: impl IntoIterator<Item = u32>) -> Blobs {
        let config = Blobs::config(3).with_limits(Limits { entries, ..BOARD });
        let mut group = Blobs::new(&config.with_upgrades(Policy::Keep), Blob(0), 1).unwrap();
        for length in lengths {
            assert_eq!(group.ask(0, &Request::Normal(length)), Ok(Outcome::Done(())));
            group.run(Span::millis(100));
        }
        group
    }

    /// A new client needs two entries: one for its session, and one for its command.
    fn is_emptied_by_a_new_client(group: &mut Blobs) -> bool {
        group.ask(1, &Request::Normal(0)) == Ok(Outcome::Done(()))
    }

    #[test]
    fn due_commands_leave_room_to_shrink_a_state_that_fits_no_snapshot() {
        on_a_large_stack(|| {
            let group = &mut resized(BOARD.entries, [TICKING]);
            group.run(Span::secs(30));
            assert!(is_emptied_by_a_new_client(group));
        });
    }

    /// The state overflows at each place of the log. At the last places, that command itself leaves no room.
    #[test]
    fn a_node_that_joins_leaves_room_to_shrink_a_state_that_fits_no_snapshot() {
        on_a_large_stack(|| {
            let large = std::iter::repeat(OVERFLOWING / 2);
            let overflowed = |before| resized(16, large.clone().take(before).chain([OVERFLOWING]));
            let has_room = |before: &usize| is_emptied_by_a_new_client(&mut overflowed(*before));
            let places = Vec::from_iter((4..12).filter(has_room));
            assert!(places.len() >= 5, "{places:?}");
            for before in places {
                let group = &mut overflowed(before);
                group.add_host(NodeId::new(4), Disk::default()).unwrap();
                group.run(Span::secs(5));
                assert!(is_emptied_by_a_new_client(group), "after {before} commands");
                group.run(Span::secs(5));
                assert!(group.members().all(|it| it.voters().count() == 4));
            }
        });
    }

    #[test]
    fn a_hybrid_group_changes_its_members_only_once_its_state_fits_a_snapshot() {
        on_a_large_stack(|| {
            type Boards = Sandbox<Hybrid<Blob, TestKeys>>;
            let config = Boards::config(4).with_limits(Limits { members: 5, ..BOARD });
            let without_a_ceiling = config.clone().with_upgrades(Policy::Keep);
            let group = &mut Boards::new(&without_a_ceiling, Blob(0), 1).unwrap();
            group.run(Span::secs(2));
            assert_eq!(group.ask(0, &Request::Normal(OVERFLOWING)), Ok(Outcome::Done(())));
            group.config = config;
            (0..4).for_each(|at| group.start(at).unwrap());
            group.run(Span::secs(2));
            let new = NodeId::new(5);
            let key = TestKeys::of(5).unwrap().public();
            let replace = Request::Replace { old: NodeId::new(1), new, key };
            group.add_host(new, Disk::default()).unwrap();
            for _ in 0..5 {
                let outcome = group.ask(CLIENTS - 1, &replace);
                assert_eq!(outcome, Ok(Outcome::Refused(Refusal::StateTooLarge)));
            }
            assert_eq!(group.ask(1, &Request::Normal(0)), Ok(Outcome::Done(())));
            group.run(Span::secs(1));
            assert_eq!(group.ask(CLIENTS - 1, &replace), Ok(Outcome::Changed));
        });
    }

    /// Its proofs have `MORE` bytes more than those of Ed25519.
    struct Longer<const MORE: usize>(TestKeys);

    impl<const MORE: usize> Keys for Longer<MORE> {
        type Proof = ([[u8; 8]; 8], [u8; MORE]);
        type Hasher = <TestKeys as Keys>::Hasher;

        fn update(hasher: &mut Self::Hasher, bytes: &[u8]) {
            TestKeys::update(hasher, bytes);
        }
        fn finish(hasher: Self::Hasher) -> [u8; 32] {
            TestKeys::finish(hasher)
        }
        fn public(&self) -> [u8; 32] {
            self.0.public()
        }
        fn sign(&self, hash: &[u8; 32]) -> Self::Proof {
            (self.0.sign(hash).map(u64::to_le_bytes), [0; MORE])
        }
        fn verify(&self, key: &[u8; 32], hash: &[u8; 32], proof: &Self::Proof) -> bool {
            self.0.verify(key, hash, &proof.0.map(u64::from_le_bytes))
        }
    }

    /// Why a member does not start with these proofs, and with these clients beside the ids 1 and 2.
    fn refusal<const MORE: usize>(clients: &[u64]) -> Option<String> {
        let group = founded();
        let add = |config: quorate::member::Config, id: &u64| {
            config.with_client(ClientId::new(*id), [7; 32])
        };
        let config = clients.iter().fold(group.config.clone(), add);
        let keys = Longer::<MORE>(TestKeys::of(1).unwrap());
        let start = Start::new(&config, NodeId::new(1), Data::default(), 1).with_keys(keys);
        let place = &mut std::mem::MaybeUninit::<Member<Merging<Hybrid<_, _>>>>::uninit();
        Member::recover_in(place, group.now, start, [&[], &[]]).err().map(|it| it.to_string())
    }

    #[test]
    fn a_proof_or_a_client_beyond_the_capacities_is_refused() {
        on_a_large_stack(|| {
            assert_eq!(refusal::<0>(&[]), None);
            assert!(refusal::<0>(&[3]).unwrap().starts_with("give each client an id"));
            assert_eq!(
                refusal::<1>(&[]).unwrap(),
                "build the program with QUORATE_PROOF=65 or more"
            );
        });
    }

    /// Each member alone fills its document with names of this length. Together they are too many.
    fn merge_four_full_sides(length: usize) {
        let name = |side: u64, nth: usize| Name::new(&format!("{side}{nth:0length$}")).unwrap();
        let group = &mut founded();
        let mut taken = Vec::new();
        add(group, Request::Normal);
        cut_off(group, 4);
        group.run(Span::secs(4));
        for side in 1..=4 {
            ask_only(group, side);
            taken.extend((0..40).map(|nth| name(side, nth)).filter(|&name| {
                let write = Command::Write { name, text: Text::new("x").unwrap() };
                group.ask(1, &Request::Anyway(write)) == Ok(Outcome::Unmerged(Response::Done))
            }));
        }
        cut_off(group, 0);
        let rests = (0..12).any(|_| {
            let before = files(group);
            group.run(Span::secs(5));
            before == files(group)
        });
        assert!(rests, "the members write without end");
        assert!(group.members().any(|it| it.unmerged().is_some()));
        assert_eq!(add(group, Request::Normal), Outcome::Done(Response::Count(2)));

        // With room, every change arrives.
        for _ in 0..6 {
            taken.retain(|&name| {
                member(group, 0).state().text(name).is_none()
                    || group.ask(0, &Request::Normal(Command::Delete { name }))
                        != Ok(Outcome::Done(Response::Done))
            });
            group.run(Span::secs(if taken.is_empty() { 0 } else { 8 }));
        }
        assert_eq!(taken, []);
    }

    #[test]
    fn a_merge_beyond_the_snapshot_does_not_stop_the_group() {
        on_a_large_stack(|| merge_four_full_sides(40));
    }

    #[test]
    fn a_merge_beyond_the_document_does_not_wear_out_the_flash() {
        on_a_large_stack(|| merge_four_full_sides(2));
    }

    /// Lets one client ask only this member.
    fn ask_only(group: &mut Group, side: u64) {
        let config = group.config.clone();
        group.config = config.clone().with_contacts([Group::node(side)]);
        group.users[1] = group.new_user(1).unwrap();
        group.config = config;
    }

    /// A counter has a value for each member and for the log, so these counters would have more values than a document can hold.
    #[test]
    fn each_addition_that_a_member_has_confirmed_is_merged() {
        on_a_large_stack(|| {
            let names = (0..=quorate::limits::VALUES / 5).map(|it| Name::new(&format!("{it}")));
            let names = Vec::from_iter(names.map(Result::unwrap));
            let add = |name: &Name| Request::Anyway(Command::Add { name: *name, amount: 1 });
            let group = &mut founded();
            for name in &names {
                assert_eq!(group.ask(0, &add(name)), Ok(Outcome::Done(Response::Count(1))));
            }
            group.run(Span::secs(1));
            cut_off(group, 4);
            group.run(Span::secs(4));
            let mut confirmed = names.len() as i64;
            for side in 1..=4 {
                ask_only(group, side);
                for name in &names {
                    let outcome = group.ask(1, &add(name));
                    confirmed += i64::from(outcome == Ok(Outcome::Unmerged(Response::Count(2))));
                }
                let again = group.ask(1, &add(&names[0]));
                assert_eq!(again, Ok(Outcome::Unmerged(Response::Count(3))), "it needs no room");
                confirmed += 1;
            }
            cut_off(group, 0);
            let sum = |it: &Group| -> i64 {
                names.iter().map(|name| member(it, 0).state().count(*name)).sum()
            };
            group.run_until(Span::secs(20), |it| sum(it) == confirmed);
            assert_eq!(sum(group), confirmed);
        });
    }

    /// Members fill their documents alone. Afterwards clients fill the group's, and leave sessions and removals in the state.
    #[test]
    fn parts_that_wait_leave_room_for_later_commands() {
        on_a_large_stack(|| {
            let write = |side: u64, nth: u64| {
                let name = Name::new(&format!("{side}{nth:030}")).unwrap();
                Command::Write { name, text: Text::new("x").unwrap() }
            };
            let limits = Limits { members: 5, snapshot: 2_400, ..BOARD };
            let state = Data::with_rules(RulesNumber::NEWEST);
            let group = &mut Group::new(&Group::config(4).with_limits(limits), state, 1).unwrap();
            add(group, Request::Normal);
            cut_off(group, 4);
            group.run(Span::secs(4));
            for side in 1..=4 {
                ask_only(group, side);
                (0..20).for_each(|nth| _ = group.ask(1, &Request::Anyway(write(side, nth))));
            }
            cut_off(group, 0);
            group.run(Span::secs(15));
            for nth in 0..120 {
                group.users[0] = group.new_user(0).unwrap();
                let outcome = group.ask(0, &Request::Normal(write(9, nth % 20)));
                assert!(matches!(outcome, Ok(Outcome::Done(_))), "{nth}: {outcome:?}");
            }
        });
    }

    /// Four members whose document has six free actors: for the log, for the founders, and for one successor.
    fn with_room_for_one_successor() -> Group {
        let mut state = Data::with_rules(RulesNumber::NEWEST);
        for slot in (8..).take(ACTORS - 6) {
            let actor = Actor::new(Slot::new(slot), Index::ZERO);
            let name = Name::new("t").unwrap();
            let write = Command::Write { name, text: Text::new("x").unwrap() };
            state.apply(actor.position(Stamp::at_millis(slot.into())), &write);
        }
        let config = Group::config(4).with_limits(Limits { members: 4, ..BOARD });
        let mut group = Group::new(&config, state, 1).unwrap();
        add(&mut group, Request::Normal);
        group
    }

    /// Cuts all members off, and asks each of these nodes to add one. Returns how many have confirmed that.
    fn add_alone(group: &mut Group, nodes: &[u64]) -> i64 {
        let add = Command::Add { name: Name::new("n").unwrap(), amount: 1 };
        let mut confirmed = 0;
        cut_off(group, group.hosts.len());
        group.run(Span::secs(4));
        for &node in nodes {
            ask_only(group, node);
            let outcome = group.ask(1, &Request::Anyway(add.clone())).unwrap();
            confirmed += i64::from(matches!(outcome, Outcome::Unmerged(Response::Count(_))));
        }
        cut_off(group, 0);
        group.run(Span::secs(10));
        confirmed
    }

    /// Starts a new node, and lets the operator ask that it replaces an old one.
    fn begin_replacing(group: &mut Group, old: u64, new: u64) {
        let key = TestKeys::of(new).unwrap().public();
        let old = NodeId::new(old);
        let new = NodeId::new(new);
        let voters = Vec::from_iter(member(group, 3).voters().map(|it| Group::node(it.number())));
        group.config = group.config.clone().with_contacts(voters);
        group.users[CLIENTS - 1] = group.new_user(CLIENTS - 1).unwrap();
        group.add_host(new, Disk::default()).unwrap();
        let request = Request::Replace { old, new, key };
        group.step_user(CLIENTS - 1, quorate::member::client::Input::Ask(&request)).unwrap();
    }

    fn replace(group: &mut Group, old: u64, new: u64) {
        begin_replacing(group, old, new);
        group.run(Span::secs(5));
        assert_eq!(group.users[CLIENTS - 1].outcome, Some(Outcome::Changed));
    }

    fn count(group: &Group) -> i64 {
        member(group, 3).state().count(Name::new("n").unwrap())
    }

    #[test]
    fn one_successor_takes_the_last_actor() {
        on_a_large_stack(|| {
            let group = &mut with_room_for_one_successor();
            assert_eq!(add_alone(group, &[1, 2, 3, 4]), 4);
            replace(group, 1, 5);
            assert_eq!(add_alone(group, &[5]), 1);
            replace(group, 2, 6);
            assert_eq!(add_alone(group, &[5, 6]), 1);
            assert_eq!(count(group), 7);
        });
    }

    #[test]
    fn two_successors_do_not_both_confirm_changes_for_the_last_actor() {
        on_a_large_stack(|| {
            let group = &mut with_room_for_one_successor();
            assert_eq!(add_alone(group, &[1, 2, 3, 4]), 4);
            replace(group, 1, 5);
            replace(group, 2, 6);
            let confirmed = add_alone(group, &[5, 6]);
            assert_eq!(count(group), 5 + confirmed);
        });
    }

    /// Sends the entries of the newest opening with another timestamp, if a member fetches them.
    struct FalseOpenings;

    impl Tamper for FalseOpenings {
        fn hear(&mut self, _: Input<'_>) -> Vec<Output> {
            Vec::new()
        }

        fn replace(&mut self, output: Output) -> Vec<Output> {
            let head = 34;
            let Output::Send { to, bytes } = &output else { return vec![output] };
            // The frame is no fragment, and its topic is a segment.
            let Some(mut rest) = bytes[head - 1..].strip_prefix(&[0, 2]) else {
                return vec![output];
            };
            let segment = Segment::decode(&mut rest).unwrap();
            if !segment.term.is_certified() || segment.term.epoch() != segment.epoch {
                return vec![output];
            }
            let mut lie = Bytes::new();
            lie.put(&bytes[..bytes.len() - rest.len()]).unwrap();
            (u64::decode(&mut rest).unwrap() - 1).encode(&mut lie).unwrap();
            lie.put(rest).unwrap();
            vec![Output::Send { to: *to, bytes: lie }]
        }
    }

    /// The successor appends the false entries, drops them, and appends the true ones, all in one step.
    #[test]
    fn a_successor_that_was_sent_a_false_opening_starts_from_its_files() {
        on_a_large_stack(|| {
            let is_misled = |it: &(usize, Note<_>)| {
                matches!(it, (4, Note::Output(Output::Event(Event::Misled { .. }))))
            };
            let mut misled = 0;
            for liar in 1..4 {
                let config = Group::config(4).with_limits(Limits { members: 4, ..BOARD });
                let state = Data::with_rules(RulesNumber::NEWEST);
                let group = &mut Group::new(&config, state, 1).unwrap();
                add(group, Request::Normal);
                group.hosts[liar].liar = Some(Box::new(FalseOpenings));
                group.notes = Some(Vec::new());
                begin_replacing(group, 1, 5);
                let was_misled = |it: &Group| it.notes.iter().flatten().any(is_misled);
                misled += usize::from(group.run_until(Span::secs(1), was_misled));
                assert_eq!(group.start(4), Ok(()), "liar {liar}");
            }
            assert!(misled > 0);
        });
    }

    /// The state takes nine frames.
    #[test]
    fn a_member_fetches_a_state_while_frames_are_lost() {
        on_a_large_stack(|| {
            type Boards = Sandbox<Hybrid<Blob, TestKeys>>;
            let config =
                Boards::config(4).with_limits(Limits { members: 4, ..BOARD }).with_frame_size(384);
            let mut group = Boards::new(&config, Blob(0), 1).unwrap();
            group.hosts[3].sides = 2;
            for _ in 0..2 * BOARD.entries {
                assert_eq!(group.ask(0, &Request::Normal(2_800)), Ok(Outcome::Done(())));
            }
            group.hosts[3].sides = 1;
            group.faults.lost = 300;
            let is_level = |it: &Boards| it.members().all(|it| it.state().0 == 2_800);
            assert!(group.run_until(Span::secs(30), is_level));
        });
    }

    /// The kinds of the records in the image with which a file begins.
    fn image_of(mut file: &[u8]) -> Vec<u8> {
        let head = 0x51;
        let seal = 0xa5;
        let mut records = Vec::new();
        while let Some(([kind, length @ ..], rest)) = file.split_first_chunk::<5>() {
            // The seal after the head only switches the checksum.
            if *kind == seal && records.last() != Some(&head) {
                break;
            }
            records.push(*kind);
            file = &rest[u32::from_le_bytes(*length) as usize..];
        }
        records
    }

    /// A file grows to three times its image. So an image with obsolete payloads needs a larger flash than the member did before.
    #[test]
    fn the_image_of_a_start_has_no_payloads_from_below_the_stable_checkpoint() {
        on_a_large_stack(|| {
            let council_image = 20;
            let payload = 22;
            let group = &mut founded();
            let mut most = 0;
            for commands in 1..=8 {
                (0..commands).for_each(|_| _ = add(group, Request::Critical));
                group.run(Span::secs(2));
                group.start(1).unwrap();
                group.run(Span::millis(100));
                let image = image_of(&group.hosts[1].disk.read().concat());
                assert!(image.contains(&council_image));
                most = most.max(image.iter().filter(|it| **it == payload).count());
            }
            assert!(most <= 4, "an image has {most} payloads, and the window has 4 positions");
        });
    }

    /// The council's log has differences of states, and several checkpoints after its image. A member that was cut off fetches a state.
    #[test]
    fn a_power_failure_in_any_step_loses_no_critical_command() {
        on_a_large_stack(|| {
            let group = &mut founded();
            for nth in 1..=120 {
                let at = usize::try_from(group.rng.below(4)).unwrap();
                if nth % 10 < 3 {
                    cut_off(group, 1);
                } else {
                    cut_off(group, 0);
                    let outputs = u8::try_from(group.rng.below(120)).unwrap();
                    group.hosts[at].fuse = Some(Fuse::After(outputs));
                }
                assert_eq!(add(group, Request::Critical), Outcome::Done(Response::Count(nth)));
                group.hosts[at].fuse = None;
                for other in (0..4).filter(|it| *it == at || nth % 17 == 0) {
                    group.crash(other);
                    group.start(other).unwrap();
                }
            }
        });
    }

    /// The runs of `quorate sim run --machine member --faults limits`. In seed 509 two commands wait between two epochs.
    #[test]
    fn seeds_with_a_full_state_keep_the_guarantees() {
        on_a_large_stack(|| {
            let limits = quorate::__private::sandbox::Families::named("limits").unwrap();
            for seed in (0..quorate_sim::__private::few_or_all(0, 100)).chain([509]) {
                let report = quorate_sim::__private::run_member_with(limits, seed, None, false);
                assert_eq!(report.violation, None, "seed {seed}");
            }
        });
    }

    /// The runs of `quorate sim run --machine member`.
    #[test]
    fn a_seed_of_each_mode_keeps_the_guarantees() {
        on_a_large_stack(|| {
            for seed in 0..quorate_sim::__private::few_or_all(8, 200) {
                let report = quorate_sim::member::run(seed, None, false);
                assert_eq!(report.violation, None, "seed {seed}");
            }
        });
    }
}
