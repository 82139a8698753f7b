//! Leases while civil clocks are set, are wrong, or are missing. A lease must last as long as monotonic clocks
//! say.

use quorate::id::{ClientId, Slot};
use quorate::lease::{Command, Config, Name, Response, Table};
use quorate::limits::BOARD;
use quorate::raft::Message;
use quorate::replica::{Header, Outcome, Replica, Request};
use quorate::time::Span;
use quorate_sim::cluster::{Cluster, Stimulus};
use quorate_sim::raft::Setup as RaftSetup;
use quorate_sim::replica::{Ask, Packet, Setup};

const CLIENT: ClientId = ClientId::new(7);
pub(super) const HOUR: i64 = 3_600_000_000;
const DURATION: Span = Span::secs(10);

/// Three members with a lease table, and the number of the client's last command.
pub(super) struct Group {
    pub(super) members: Cluster<Replica<Table>>,
    sequence: u64,
}

impl Group {
    /// A group whose civil clocks are this many microseconds ahead, or missing.
    pub(super) fn new(ahead: [Option<i64>; 3]) -> Self {
        let (clock, roster) = Default::default();
        let state = Table::new(Config::default(), BOARD);
        let setup = Setup { raft: RaftSetup { seed: 1, ..RaftSetup::of(3) }, clock, roster, state };
        let mut group = Self { members: Cluster::new(3, setup), sequence: 0 };
        group.set(ahead);
        group.members.pass(Span::millis(1_000));
        group.ask(Request::Open { client: CLIENT });
        group
    }

    pub(super) fn set(&mut self, ahead: [Option<i64>; 3]) {
        for (node, ahead) in self.members.nodes.iter_mut().zip(ahead) {
            node.wall_ahead_micros = ahead;
        }
    }

    pub(super) fn leader(&self) -> u8 {
        let living = self.members.living().into_iter().map(Slot::number);
        let leads = |slot: &u8| self.members.machine(*slot).raft().leads();
        let term = |slot: &u8| self.members.machine(*slot).raft().term();
        living.filter(leads).max_by_key(term).expect("a leader")
    }

    fn ask(&mut self, request: Request<Command>) {
        self.members.ask(self.leader(), Ask::Submit(vec![request])).expect("it leads");
        self.members.settle();
    }

    fn command(&mut self, command: Command) -> Response {
        self.sequence += 1;
        self.ask(Request::Command { client: CLIENT, sequence: self.sequence, command });
        match self.members.machine(self.leader()).outcome(CLIENT, self.sequence) {
            Outcome::Done(response) => *response,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn acquire(&mut self, holder: &str) -> Response {
        let (scope, holder) = (Name::new("door").unwrap(), Name::new(holder).unwrap());
        self.command(Command::Acquire { scope, holder, duration: DURATION })
    }

    /// Makes this member the leader.
    fn lead(&mut self, slot: u8) {
        for _ in 0..50 {
            if self.leader() == slot {
                return;
            }
            self.members.ask(self.leader(), Ask::StepDown).unwrap();
            self.members.pass(Span::millis(400));
        }
        panic!("member {slot} never leads");
    }

    /// The difference between the last timestamp and the civil time of a right clock, in seconds.
    fn behind(&self) -> u64 {
        let wall = self.members.now().wall.expect("it has one").as_millis();
        wall.saturating_sub(self.members.machine(self.leader()).clock().last().millis()) / 1_000
    }
}

pub(super) fn is_held(response: Response) -> bool {
    matches!(response, Response::Held { .. })
}

pub(super) fn is_granted(response: Response) -> bool {
    matches!(response, Response::Granted { .. })
}

// etcd#6700: leases ended when somebody set the clock.
#[test]
fn a_lease_lasts_its_time_although_all_civil_clocks_are_set_forward() {
    let mut group = Group::new([Some(0); 3]);
    assert!(is_granted(group.acquire("ann")));
    group.set([Some(HOUR); 3]);
    group.members.pass(Span::millis(9_500));
    assert!(is_held(group.acquire("bob")), "half a second is left");
    group.members.pass(Span::millis(1_100));
    assert!(is_granted(group.acquire("bob")), "the lease and the guard time are over");
}

#[test]
fn the_next_leader_goes_on_from_the_time_of_the_last_one() {
    let mut group = Group::new([Some(0); 3]);
    assert!(is_granted(group.acquire("ann")));
    group.set([Some(HOUR); 3]);
    group.members.pass(Span::millis(100));
    group.lead((group.leader() + 1) % 3);
    assert!(is_held(group.acquire("bob")));
}

#[test]
fn a_member_that_restarts_takes_the_groups_time_from_new_entries() {
    let mut group = Group::new([Some(0); 3]);
    assert!(is_granted(group.acquire("ann")));
    group.set([Some(HOUR); 3]);
    let other = (group.leader() + 1) % 3;
    group.members.restart(other);
    group.members.pass(Span::millis(100));
    assert!(is_held(group.acquire("bob")));
    group.lead(other);
    assert!(is_held(group.acquire("bob")));
}

#[test]
fn timestamps_go_to_civil_time_once_no_lease_is_held() {
    let mut group = Group::new([Some(0); 3]);
    let Response::Granted { token, .. } = group.acquire("ann") else { panic!("it is free") };
    group.set([Some(HOUR); 3]);
    group.members.pass(Span::millis(100));
    let leader = group.leader();
    let held_back = |group: &Group| {
        let now = group.members.now_of(Slot::new(leader));
        group.members.machine(leader).held_back(now).as_millis() / 1_000
    };
    assert_eq!(held_back(&group), 3_599, "and a bit");
    group.command(Command::Release { scope: Name::new("door").unwrap(), token });
    assert_eq!(held_back(&group), 0);
    group.set([Some(0); 3]);
}

#[test]
fn many_small_steps_of_the_wall_clocks_do_not_add_up() {
    let mut group = Group::new([Some(0); 3]);
    assert!(is_granted(group.acquire("ann")));
    for fifth in 1..=5 {
        group.set([Some(200_000 * fifth); 3]);
        group.members.pass(Span::millis(1_000));
    }
    let leader = group.leader();
    let now = group.members.now_of(Slot::new(leader));
    assert!(group.members.machine(leader).held_back(now) > Span::millis(750));
}

// A clock that is set right after its member has started must not leave that member behind the others.
#[test]
fn a_member_whose_clock_is_set_right_leads_with_the_groups_time() {
    let mut group = Group::new([Some(0); 3]);
    let late = (group.leader() + 1) % 3;
    let mut clocks = [Some(0); 3];
    clocks[usize::from(late)] = Some(-HOUR);
    group.set(clocks);
    group.members.restart(late);
    group.members.pass(Span::millis(100));
    assert!(is_granted(group.acquire("ann")));
    group.set([Some(0); 3]);
    group.lead(late);
    assert!(is_held(group.acquire("bob")));
    assert_eq!(group.behind(), 0);
}

// A member without a civil clock begins at zero, so its timestamps are decades behind.
#[test]
fn a_lease_from_a_leader_without_a_clock_is_not_granted_again_by_one_that_has_a_clock() {
    let mut group = Group::new([Some(0), None, None]);
    for first in [1, 2] {
        group.lead(first);
        assert!(is_granted(group.acquire("ann")), "{:?}", group.acquire("ann"));
        group.lead(0);
        assert!(is_held(group.acquire("bob")));
        group.members.pass(Span::millis(20_000));
    }
}

/// From just above the guard time to a day, in microseconds.
const STEPS: [i64; 7] = [600_000, 2_000_000, 8_000_000, 11_000_000, 60_000_000, HOUR, 24 * HOUR];

/// Ann gets a lease, and then `trouble` sets the clocks by each step. Her lease must last its time, and end within twice that.
#[track_caller]
fn assert_lease_lasts(trouble: impl Fn(&mut Group, i64)) {
    for step in STEPS {
        let mut group = Group::new([Some(0); 3]);
        let asked = group.members.now().mono;
        assert!(is_granted(group.acquire("ann")));
        trouble(&mut group, step);
        while !is_granted(group.acquire("bob")) {
            group.members.pass(Span::millis(100));
            assert!(
                group.members.now().mono.since(asked) < DURATION.times(2),
                "after a step of {step} µs"
            );
        }
        assert!(group.members.now().mono.since(asked) >= DURATION, "after a step of {step} µs");
    }
}

/// Lets this member campaign at once, as in a leadership transfer.
fn transfer(group: &mut Group, to: u8) {
    let (from, raft) = (Slot::new(group.leader()), group.members.machine(group.leader()).raft());
    let message = Message::Campaign { term: raft.term(), last: raft.log().last() };
    let packet = Packet {
        header: Header { message, early: false, bare: false },
        entries: Vec::new(),
        chunk: Vec::new(),
    };
    group.members.step(Slot::new(to), Stimulus::Packet(from, packet)).unwrap();
    group.members.pass(Span::millis(200));
    assert_eq!(group.leader(), to);
}

#[test]
fn a_member_that_restarts_after_a_step_leads_with_the_groups_time() {
    for has_new_entry in [false, true] {
        assert_lease_lasts(|group, step| {
            let other = (group.leader() + 1) % 3;
            group.set([Some(step); 3]);
            group.members.pass(Span::millis(200));
            group.members.restart(other);
            group.members.pass(Span::millis(400));
            assert!(!has_new_entry || is_held(group.acquire("bob")));
            transfer(group, other);
        });
    }
}

#[test]
fn a_member_that_was_down_during_a_step_is_told_by_entries_or_by_a_snapshot() {
    for entries in [0, 3 * BOARD.entries] {
        assert_lease_lasts(|group, step| {
            let other = (group.leader() + 1) % 3;
            group.members.crash(Slot::new(other), 0);
            group.set([Some(step); 3]);
            group.members.pass(Span::millis(200));
            (0..entries).for_each(|_| assert!(is_held(group.acquire("bob"))));
            group.members.start(Slot::new(other));
            group.members.pass(Span::millis(1_000));
            transfer(group, other);
        });
    }
}

#[test]
fn a_group_whose_members_all_restart_after_a_step_goes_on_from_its_log() {
    assert_lease_lasts(|group, step| {
        group.set([Some(step); 3]);
        group.members.pass(Span::millis(200));
        (0..3).for_each(|it| group.members.restart(it));
        group.members.pass(Span::millis(1_000));
    });
}

#[test]
fn a_voter_tells_a_candidate_of_a_step_that_no_leader_has_seen() {
    assert_lease_lasts(|group, step| {
        let [leader, voter, third] = [0, 1, 2].map(|it| Slot::new((group.leader() + it) % 3));
        // The voter lacks an entry, so only the former leader can win.
        group.members.crash(voter, 0);
        assert!(is_held(group.acquire("bob")));
        group.members.crash(leader, 0);
        group.members.crash(third, 0);
        group.members.start(voter);
        group.members.pass(Span::millis(500));
        group.set([Some(step); 3]);
        group.members.start(leader);
        group.members.pass(Span::millis(1_500));
        assert_eq!(group.leader(), leader.number());
    });
}

#[test]
fn a_lease_has_its_rest_after_an_outage_and_the_time_then_returns() {
    let mut group = Group::new([Some(0); 3]);
    assert!(is_granted(group.acquire("ann")));
    (0..3).for_each(|it| group.members.crash(Slot::new(it), 0));
    group.members.pass(Span::secs(3_600));
    (0..3).for_each(|it| group.members.start(Slot::new(it)));
    group.members.pass(Span::millis(1_000));
    assert!(is_held(group.acquire("bob")));
    group.members.pass(DURATION);
    assert!(is_granted(group.acquire("bob")));
    assert_eq!(group.behind(), 0);
}

#[test]
fn timestamps_follow_the_wall_clocks_of_the_majority() {
    for wrong in [None, Some(HOUR), Some(-HOUR)] {
        for at in 0..3 {
            let mut clocks = [Some(0); 3];
            clocks[at] = wrong;
            let mut group = Group::new(clocks);
            assert!(is_granted(group.acquire("ann")));
            let right = group.members.now().wall.expect("it has one").as_millis();
            let stamp = group.members.machine(group.leader()).clock().last();
            assert!(stamp.millis().abs_diff(right) <= 250, "{clocks:?}");
        }
    }
}
