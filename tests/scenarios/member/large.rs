//! Large states: the length of the log, snapshots that are written over several steps, and those that the host encodes.

use super::*;
use quorate::__private::sandbox::{Fuse, Note, Processor, Tamper};
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::id::Term;
use quorate::member::client::Refusal;
use quorate::member::{Bytes, Config, Input, Output};
use quorate::rules::Policy;
use quorate::{Event, Position, Refused, StateMachine};

/// A sum, and so many bytes beside it. A command above one adds to both.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Padded {
    sum: u64,
    size: usize,
}

impl StateMachine for Padded {
    type Command = u64;
    type Response = u64;

    fn apply(&mut self, _: Position, command: &u64) -> u64 {
        self.sum += command;
        self.size += usize::try_from(command.saturating_sub(1)).unwrap();
        self.sum
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.sum.encode(sink)?;
        sink.put(&vec![7; self.size])
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        self.sum = u64::decode(&mut bytes)?;
        self.size = bytes.len();
        Ok(())
    }
}

trait PaddedMode: Mode<State = Padded, Keys: SandboxKeys> {}
impl<M: Mode<State = Padded, Keys: SandboxKeys>> PaddedMode for M {}

type Crashing = Raft<Padded>;
type Lying = Hybrid<Padded, TestKeys>;

const SHORT: Limits = Limits { entries: 96, runs: 32, batch: 4, ..SERVER };
/// A state of this size has the longest log, and a snapshot of 16 slices.
const SIZE: usize = 4_000;

fn scaled<M: PaddedMode>(founders: u64) -> Config {
    Sandbox::<M>::scaled_down(Sandbox::<M>::config(founders).with_limits(SHORT))
}

/// A group that has had the time to raise its rules.
fn running<M: PaddedMode>(config: &Config, size: usize, seed: u64) -> Sandbox<M> {
    let mut group = Sandbox::new(config, Padded { sum: 0, size }, seed).unwrap();
    assert_eq!(group.ask(0, &Request::Normal(0)), Ok(Outcome::Done(0)));
    group.run(Span::secs(2));
    group.notes = Some(Vec::new());
    group
}

/// Adds one so many times, and returns the sum.
fn add(group: &mut Sandbox<impl PaddedMode>, count: u64) -> u64 {
    (0..count).fold(0, |_, _| match group.ask(0, &Request::Normal(1)) {
        Ok(Outcome::Done(sum)) => sum,
        other => panic!("{other:?}"),
    })
}

/// The last entries of the snapshots at which a host's log has begun.
fn compactions(group: &Sandbox<impl PaddedMode>, at: usize) -> Vec<u64> {
    let boundary = |note: &Note<_>| match note {
        Note::Output(Output::Event(Event::Compacted { boundary })) => Some(boundary.index.number()),
        _ => None,
    };
    group.notes.iter().flatten().filter(|it| it.0 == at).filter_map(|it| boundary(&it.1)).collect()
}

fn lengths(group: &Sandbox<impl Mode>, at: usize) -> [usize; 2] {
    group.hosts[at].disk.read().map(|it| it.len())
}

/// Adds until the member has begun its other file, and returns the sum.
fn add_until_draft(group: &mut Sandbox<Crashing>, at: usize) -> u64 {
    (0..1_000)
        .find_map(|_| {
            let sum = add(group, 1);
            lengths(group, at).iter().all(|it| *it > 0).then_some(sum)
        })
        .unwrap()
}

#[track_caller]
fn assert_all_have(group: &mut Sandbox<impl PaddedMode>, sum: u64) {
    let sums = |it: &Sandbox<_>| Vec::from_iter(it.members().map(sum_of));
    let wanted = vec![sum; group.hosts.len()];
    assert!(group.run_until(Span::secs(30), |it| sums(it) == wanted), "{:?}", sums(group));
}

fn sum_of(member: &Member<impl PaddedMode>) -> u64 {
    member.state().sum
}

/// The most entries between two snapshots of one member.
fn longest_interval<M: PaddedMode>(policy: Policy, size: usize) -> u64 {
    let group = &mut running::<M>(&scaled::<M>(4).with_upgrades(policy), size, 1);
    let sum = add(group, 700);
    restart_all(group);
    assert_all_have(group, sum);
    compactions(group, 0).windows(2).map(|it| it[1] - it[0]).max().unwrap()
}

#[test]
fn the_log_grows_with_the_state_from_rules_8_on_and_up_to_its_limit() {
    let entries = SHORT.entries as u64;
    for longest_interval in [longest_interval::<Crashing>, longest_interval::<Lying>] {
        assert!(longest_interval(Policy::Keep, SIZE) <= entries);
        assert!(longest_interval(Policy::Raise, 0) <= entries);
        assert!((entries + 1..=4 * entries).contains(&longest_interval(Policy::Raise, SIZE)));
    }
}

#[test]
fn a_hybrid_group_takes_one_checkpoint_for_each_lengthened_log() {
    let group = &mut running::<Lying>(&scaled::<Lying>(4), SIZE, 2);
    add(group, 300);
    group.notes = Some(Vec::new());
    add(group, 800);
    let all = compactions(group, 0);
    assert!(all.len() > 2 && all.windows(2).all(|it| it[1] - it[0] > 150), "{all:?}");
    assert!((1..4).all(|at| compactions(group, at).starts_with(&all[..all.len() - 1])));
}

#[test]
fn a_follower_with_a_short_log_lets_a_restarted_leader_with_a_long_one_commit() {
    let group = &mut running::<Crashing>(&scaled::<Crashing>(3), SIZE, 3);
    group.crash(2);
    let sum = add(group, 220);
    assert_eq!(compactions(group, 0).len(), 1);
    (0..2).for_each(|at| group.crash(at));
    [0, 2].into_iter().for_each(|at| group.start(at).unwrap());
    assert_eq!(add(group, 1), sum + 1);
}

#[test]
fn a_large_snapshot_is_written_once_and_in_slices_of_1_mib() {
    let size = 9 << 20;
    let config = Sandbox::<Crashing>::config(1).with_limits(SMALL);
    let group = &mut running::<Crashing>(&config, size, 4);
    let sum = add_until_draft(group, 0);
    let mut seen = Vec::new();
    while compactions(group, 0).is_empty() {
        seen.push(lengths(group, 0).into_iter().max().unwrap());
        group.advance(group.now.mono.after(Span::millis(1)));
    }
    seen.dedup();
    assert!(seen.iter().any(|it| it >> 20 == 7), "{seen:?}");
    assert!(lengths(group, 0).iter().sum::<usize>() < size + 4_096);
    restart_all(group);
    assert_eq!(add(group, 1), sum + 1);
    assert_eq!(member(group, 0).state().size, size);
}

#[test]
fn a_member_loses_nothing_if_it_ends_at_any_output_of_a_draft() {
    for outputs in 0..110 {
        let group = &mut running::<Crashing>(&scaled::<Crashing>(1), SIZE, outputs.into());
        add(group, 100);
        let mut sum = add_until_draft(group, 0);
        group.hosts[0].fuse = Some(Fuse::After(outputs));
        while let Ok(Outcome::Done(it)) = group.ask(0, &Request::Normal(1)) {
            sum = it;
        }
        group.hosts[0].fuse = None;
        if outputs % 2 == 0 {
            group.crash(0);
        }
        group.start(0).unwrap();
        assert!((sum + 1..=sum + 2).contains(&add(group, 1)), "{outputs}");
    }
}

/// Appends zeros to both files at each sync.
struct Padding;

impl Tamper for Padding {
    fn hear(&mut self, _: Input<'_>) -> Vec<Output> {
        Vec::new()
    }

    fn replace(&mut self, output: Output) -> Vec<Output> {
        let mut bytes = Bytes::new();
        bytes.extend(&[0; 3]).unwrap();
        let zeros = |file| Output::Append { file, bytes: bytes.clone() };
        match output {
            Output::Sync(_) => vec![zeros(0), zeros(1), output],
            _ => vec![output],
        }
    }
}

#[test]
fn a_host_may_append_zeros_at_each_sync_of_a_draft() {
    for policy in [Policy::Keep, Policy::Raise] {
        let config = scaled::<Crashing>(1).with_upgrades(policy);
        let group = &mut running::<Crashing>(&config, SIZE, 10);
        group.hosts[0].liar = Some(Box::new(Padding));
        let sum = add(group, 90);
        group.run(Span::secs(1));
        assert_eq!(compactions(group, 0).len(), 1);
        restart_all(group);
        assert_eq!(add(group, 1), sum + 1);
    }
}

/// Cuts a follower off until the others have compacted past its log.
fn leave_behind(group: &mut Sandbox<Crashing>, at: usize) -> u64 {
    group.hosts[at].sides = 0;
    let sum = add(group, 450);
    group.hosts[at].sides = 1;
    sum
}

#[test]
fn a_snapshot_of_the_leader_replaces_a_draft() {
    for crashes_after in (0..60).step_by(6) {
        let group = &mut running::<Crashing>(&scaled::<Crashing>(3), SIZE, crashes_after);
        let at = (leader(group) + 1) % 3;
        add_until_draft(group, at);
        group.hosts[at].hangs = true;
        let sum = leave_behind(group, at);
        group.run(Span::secs(2));
        group.hosts[at].hangs = false;
        group.run(Span::millis(crashes_after));
        group.crash(at);
        group.start(at).unwrap();
        assert_all_have(group, sum);
    }
}

/// Three members whose hosts encode snapshots, and give none back.
fn with_stuck_encoders(seed: u64) -> Sandbox<Crashing> {
    stuck(running::<Crashing>(&scaled::<Crashing>(3), SIZE, seed))
}

/// Lets each host take a clone, and keep it.
fn stuck<M: PaddedMode>(mut group: Sandbox<M>) -> Sandbox<M> {
    for host in &mut group.hosts {
        host.encoder.time = Some(Span::millis(5));
        host.encoder.stuck = 100;
    }
    let has_all = (0..1_000).any(|_| {
        add(&mut group, 1);
        group.hosts.iter().all(|it| it.encoder.clones > 0)
    });
    assert!(has_all);
    group
}

#[test]
fn commands_go_on_while_the_host_encodes_and_the_snapshot_has_none_of_them() {
    let group = &mut with_stuck_encoders(5);
    let frozen_at = member(group, 0).applied().entry.index.number();
    let sum = add(group, 8);
    assert!(compactions(group, 0).is_empty());
    group.hosts.iter_mut().for_each(|it| it.encoder.mend());
    group.run(Span::millis(200));
    assert!(matches!(compactions(group, 0)[..], [at] if at <= frozen_at));
    restart_all(group);
    assert_all_have(group, sum);
}

#[test]
fn a_member_encodes_the_snapshot_that_its_host_never_gives_back() {
    let group = &mut with_stuck_encoders(6);
    group.run(Span::millis(150).times(60));
    assert!(compactions(group, 0).is_empty());
    group.run(Span::millis(150).times(8));
    assert!((0..3).all(|at| compactions(group, at).len() == 1));
    // The late results change nothing.
    group.hosts.iter_mut().for_each(|it| it.encoder.mend());
    let sum = add(group, 10);
    assert_all_have(group, sum);
    assert!((0..3).all(|at| compactions(group, at).len() == 1));
}

#[test]
fn a_snapshot_of_the_leader_overtakes_the_one_that_the_host_encodes() {
    let group = &mut with_stuck_encoders(7);
    let at = (leader(group) + 1) % 3;
    (0..3).filter(|it| *it != at).for_each(|it| group.hosts[it].encoder.mend());
    let sum = leave_behind(group, at);
    assert_all_have(group, sum);
    group.hosts[at].encoder.mend();
    group.run(Span::millis(200));
    restart_all(group);
    assert_all_have(group, sum);
}

#[test]
fn a_member_measures_the_state_itself_and_ignores_the_late_size_from_its_host() {
    let limits = Limits { snapshot: 16_000, sessions: 16, ..SHORT };
    let group = &mut running::<Crashing>(&scaled::<Crashing>(1).with_limits(limits), SIZE, 11);
    add(group, 60);
    group.run(Span::secs(1));
    group.hosts[0].encoder.time = Some(Span::millis(5));
    group.hosts[0].encoder.stuck = 100;
    while group.hosts[0].encoder.clones == 0 {
        add(group, 1);
    }
    assert!(matches!(group.ask(0, &Request::Normal(20_000)), Ok(Outcome::Done(_))));
    group.run(Span::millis(150).times(68));
    let refused = Ok(Outcome::Refused(Refusal::StateTooLarge));
    assert_eq!(group.ask(0, &Request::Normal(2)), refused);
    group.hosts[0].encoder.mend();
    group.run(Span::millis(200));
    assert_eq!(group.ask(0, &Request::Normal(2)), refused);
}

#[test]
fn normal_commands_go_on_while_the_hosts_encode_a_checkpoint_and_critical_ones_wait() {
    let group = &mut stuck(running::<Lying>(&scaled::<Lying>(4), SIZE, 12));
    let frozen_at = member(group, 0).applied().entry.index.number();
    group.step_user(1, quorate::member::client::Input::Ask(&Request::Critical(1))).unwrap();
    group.run(Span::secs(1));
    let sum = add(group, 8);
    assert_all_have(group, sum);
    assert!(compactions(group, 0).is_empty());
    group.hosts.iter_mut().for_each(|it| it.encoder.mend());
    assert_all_have(group, sum + 1);
    assert!((0..4).all(|at| matches!(compactions(group, at)[..], [it] if it <= frozen_at)));
    restart_all(group);
    assert_all_have(group, sum + 1);
}

#[test]
fn a_hybrid_member_encodes_the_next_checkpoint_if_its_host_never_gives_one_back() {
    let group = &mut stuck(running::<Lying>(&scaled::<Lying>(4), SIZE, 13));
    group.run(Span::millis(150).times(60));
    assert!(compactions(group, 0).is_empty());
    group.run(Span::millis(150).times(12));
    assert!((0..4).all(|at| compactions(group, at).len() == 1));
    // The late results change nothing.
    group.hosts.iter_mut().for_each(|it| it.encoder.mend());
    let sum = add(group, 10);
    restart_all(group);
    assert_all_have(group, sum);
    assert!((0..4).all(|at| compactions(group, at).len() == 1));
}

/// The elections and changes of the view while five members take six snapshots. Encoding one takes up to 1 s, and writing one 800 ms.
fn elections_with_slow_snapshots<M: PaddedMode>(seed: u64) -> usize {
    let group = &mut running::<M>(&scaled::<M>(5), 400_000, seed);
    for host in &mut group.hosts {
        host.processor = Processor { byte: Span::micros(2), ..Processor::IDEAL };
        host.encoder.time = Some(Span::secs(1));
    }
    while compactions(group, 0).len() < 6 {
        add(group, 20);
    }
    elections(group)
}

fn elections(group: &Sandbox<impl PaddedMode>) -> usize {
    let is_election = |note: &Note<_>| match note {
        // Each opening gives its leader the first term of the epoch.
        Note::Output(Output::Event(Event::Campaigning { term })) => {
            Term::of_epoch(term.epoch()).next() != Some(*term)
        }
        Note::Output(Output::Event(Event::ViewLeft { .. })) => true,
        _ => false,
    };
    group.notes.iter().flatten().filter(|it| is_election(&it.1)).count()
}

#[test]
fn snapshots_that_take_many_election_timeouts_cause_no_election() {
    for seed in 0..3 {
        assert_eq!(elections_with_slow_snapshots::<Crashing>(seed), 0, "{seed}");
        assert_eq!(elections_with_slow_snapshots::<Lying>(seed), 0, "{seed}");
    }
}

#[test]
fn a_leader_stays_if_it_is_the_first_to_store_a_checkpoint() {
    let group = &mut stuck(running::<Lying>(&scaled::<Lying>(4), SIZE, 14));
    group.run(Span::millis(100));
    let at = leader(group);
    group.hosts[at].encoder.mend();
    group.run(Span::secs(2));
    assert_eq!(leader(group), at);
    assert_eq!(elections(group), 0);
}

#[test]
fn a_hybrid_group_loses_nothing_if_all_end_during_a_checkpoint_or_the_image_after_it() {
    let mut drafts = 0;
    for millis in (0..240).step_by(15) {
        let group = &mut running::<Lying>(&scaled::<Lying>(4), 40_000, millis);
        for host in &mut group.hosts {
            host.encoder.time = Some(Span::millis(5));
            host.sync_time = Span::millis(5);
        }
        let mut sum = 0;
        while group.hosts[0].encoder.clones < 3 {
            sum = add(group, 1);
        }
        group.run(Span::millis(millis));
        drafts += usize::from(lengths(group, 0).iter().all(|it| *it > 0));
        restart_all(group);
        assert_all_have(group, sum);
        assert_eq!(group.ask(0, &Request::Critical(1)), Ok(Outcome::Done(sum + 1)));
    }
    assert!(drafts > 0);
}

#[test]
fn a_member_refuses_the_snapshot_of_an_earlier_start() {
    let group = &mut running::<Crashing>(&scaled::<Crashing>(1), SIZE, 8);
    let frozen = (0..100).find_map(|_| {
        add(group, 1);
        group.hosts[0].member.as_mut()?.freeze()
    });
    let snapshot = std::thread::spawn(|| frozen.unwrap().encode()).join().unwrap();
    group.start(0).unwrap();
    group.step(0, Input::Tick).unwrap();
    assert_eq!(group.hosts[0].member.as_mut().unwrap().adopt(snapshot), Err(Refused::Meaningless));
}

#[test]
fn the_files_have_the_first_format_until_rules_8() {
    for (policy, format) in [(Policy::Keep, 1), (Policy::Raise, 2)] {
        let group = &mut running::<Crashing>(&scaled::<Crashing>(1).with_upgrades(policy), SIZE, 9);
        add(group, 60);
        group.run(Span::secs(1));
        // The head follows its kind and its length.
        assert_eq!(group.hosts[0].disk.read().concat()[5], format);
    }
}
