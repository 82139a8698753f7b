//! Leases while civil clocks are set, are wrong, or are missing. A lease must last as long as monotonic clocks
//! say.

use quorate::id::{ClientId, Slot};
use quorate::lease::{Command, Config, Name, Response, Table};
use quorate::limits::BOARD;
use quorate::replica::{Outcome, Replica, Request};
use quorate::time::Span;
use quorate_sim::cluster::Cluster;
use quorate_sim::raft::Setup as RaftSetup;
use quorate_sim::replica::{Ask, Setup};

const CLIENT: ClientId = ClientId::new(7);
const HOUR: i64 = 3_600_000_000;
const DURATION: Span = Span::secs(10);

/// Three members with a lease table, and the number of the client's last command.
struct Group {
    members: Cluster<Replica<Table>>,
    sequence: u64,
}

impl Group {
    /// A group whose civil clocks are this many microseconds ahead, or missing.
    fn new(ahead: [Option<i64>; 3]) -> Self {
        let (clock, roster) = Default::default();
        let state = Table::new(Config::default(), BOARD);
        let setup = Setup { raft: RaftSetup { seed: 1, ..RaftSetup::of(3) }, clock, roster, state };
        let mut group = Self { members: Cluster::new(3, setup), sequence: 0 };
        group.set(ahead);
        group.members.pass(Span::millis(1_000));
        group.ask(Request::Open { client: CLIENT });
        group
    }

    fn set(&mut self, ahead: [Option<i64>; 3]) {
        for (node, ahead) in self.members.nodes.iter_mut().zip(ahead) {
            node.wall_ahead_micros = ahead;
        }
    }

    fn leader(&self) -> u8 {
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

    fn acquire(&mut self, holder: &str) -> Response {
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

fn is_held(response: Response) -> bool {
    matches!(response, Response::Held { .. })
}

fn is_granted(response: Response) -> bool {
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

// A computer may correct its civil clock by slewing it, and its monotonic clock not at all.
#[test]
fn timestamps_follow_a_civil_clock_that_gains_a_little_at_a_time() {
    let mut group = Group::new([Some(0); 3]);
    assert!(is_granted(group.acquire("ann")));
    for fifth in 1..=5 {
        group.set([Some(200_000 * fifth); 3]);
        group.members.pass(Span::millis(1_000));
    }
    let leader = group.leader();
    let now = group.members.now_of(Slot::new(leader));
    assert_eq!(group.members.machine(leader).held_back(now), Span::ZERO);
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
