//! Each member has a wall clock of its own, which may show anything.

use super::*;
use quorate::__private::sandbox::{Link, Note, Setting};
use quorate::lease::{self, Name, Response, Table};
use quorate::member::{Output, client};
use quorate::{Event, Machine};

type Class = fn(lease::Command) -> Request<lease::Command>;
type Mixed = Hybrid<Table, TestKeys>;

trait Leasing: Mode<State = Table, Keys: SandboxKeys> {}
impl<M: Mode<State = Table, Keys: SandboxKeys>> Leasing for M {}

const HOUR: i64 = 3_600_000_000;
const YEAR: i64 = 365 * 24 * HOUR;
const RIGHT: Setting = Setting::Ahead(0);
const WILD: [Setting; 4] =
    [Setting::Ahead(YEAR), Setting::In1970, Setting::Absent, Setting::Drifting(-83_333)];

/// Runs a test for Raft, and for both classes of commands in a hybrid group.
macro_rules! in_each_mode {
    ($test:ident) => {
        $test::<Raft<Table>>(&mut leases(), Request::Normal);
        $test::<Mixed>(&mut leases(), Request::Normal);
        $test::<Mixed>(&mut leases(), Request::Critical);
    };
}

/// Each election and each epoch would add a grace period.
fn table() -> Table {
    Table::new(lease::Config { grace: Span::ZERO, ..lease::Config::default() }, SMALL)
}

fn leases<M: Leasing>() -> Sandbox<M> {
    let mut group = Sandbox::new(&Sandbox::<M>::config(4), table(), 1).unwrap();
    group.run(Span::secs(5));
    group
}

fn set(group: &mut Sandbox<impl Leasing>, at: usize, setting: Setting) {
    group.hosts[at].clock.set(setting, group.now);
}

fn set_all(group: &mut Sandbox<impl Leasing>, setting: Setting) {
    (0..4).for_each(|at| set(group, at, setting));
}

fn reboot(group: &mut Sandbox<impl Leasing>, at: usize) {
    group.crash(at);
    group.run(Span::secs(1));
    group.start(at).unwrap();
    group.run(Span::secs(2));
}

fn is_granted(group: &mut Sandbox<impl Leasing>, class: Class, holder: &str) -> bool {
    let scope = Name::new("door").unwrap();
    let holder = Name::new(holder).unwrap();
    let command = lease::Command::Acquire { scope, holder, duration: Span::secs(60) };
    let outcome = group.ask(0, &class(command)).unwrap();
    assert!(matches!(outcome, Outcome::Done(_)), "{outcome:?}");
    matches!(outcome, Outcome::Done(Response::Granted { .. }))
}

/// Ann gets a lease of 60 s and dies. After the trouble, Bob gets it when that time is over, and within 63 s.
#[track_caller]
fn assert_lease_lasts<M: Leasing>(
    group: &mut Sandbox<M>,
    class: Class,
    trouble: impl Fn(&mut Sandbox<M>),
) {
    let sent = group.now.mono;
    assert!(is_granted(group, class, "ann"));
    trouble(group);
    group.run(Span::secs(59).minus(group.now.mono.since(sent)));
    while !is_granted(group, class, "bob") {
        assert!(group.now.mono.since(sent) < Span::secs(63), "the lease goes on");
        group.run(Span::millis(100));
    }
    assert!(group.now.mono.since(sent) > Span::secs(60), "the lease has ended early");
}

/// How far the last timestamp is from the true time.
fn error(group: &Sandbox<impl Leasing>) -> Span {
    let stamp = group.members().map(|it| it.applied().stamp).max().unwrap();
    Span::millis(stamp.millis().abs_diff(group.now.wall.unwrap().as_millis()))
}

#[test]
fn a_lease_lasts_its_time_with_wild_wall_clocks() {
    fn test<M: Leasing>(group: &mut Sandbox<M>, class: Class) {
        assert_lease_lasts(group, class, |group| {
            for turn in 0..8 {
                (0..4).for_each(|at| set(group, at, WILD[(at + turn) % 4]));
                group.run(Span::secs(7));
            }
        });
    }
    in_each_mode!(test);
}

#[test]
fn a_lease_lasts_its_time_while_each_leader_reboots_with_a_wrong_clock() {
    fn test<M: Leasing>(group: &mut Sandbox<M>, class: Class) {
        assert_lease_lasts(group, class, |group| {
            for setting in WILD {
                group.run(Span::secs(10));
                let at = leader(group);
                set(group, at, setting);
                reboot(group, at);
            }
        });
    }
    in_each_mode!(test);
}

#[test]
fn members_that_boot_before_their_clocks_are_set_give_no_lease_twice() {
    fn test<M: Leasing>(group: &mut Sandbox<M>, class: Class) {
        group.run(Span::secs(30));
        for at in 0..4 {
            set(group, at, Setting::Ahead(-12_000_000));
            reboot(group, at);
        }
        assert_lease_lasts(group, class, |group| {
            set_all(group, RIGHT);
            group.run(Span::millis(100));
            reboot(group, leader(group));
        });
    }
    in_each_mode!(test);
}

#[test]
fn a_date_that_was_a_year_ahead_stops_no_group() {
    fn test<M: Leasing>(group: &mut Sandbox<M>, class: Class) {
        set_all(group, Setting::Ahead(YEAR));
        group.run(Span::secs(2));
        group.ask(0, &class(lease::Command::Expire)).unwrap();
        assert!(error(group) > Span::secs(86_400));
        set_all(group, RIGHT);
        restart_all(group);
        group.run(Span::secs(3));
        assert_lease_lasts(group, class, |_| {});
    }
    in_each_mode!(test);
}

#[test]
fn timestamps_return_to_the_wall_clocks_after_an_outage() {
    fn test<M: Leasing>(group: &mut Sandbox<M>, class: Class) {
        group.ask(0, &Request::Normal(lease::Command::Expire)).unwrap();
        (0..4).for_each(|at| group.crash(at));
        group.run(Span::secs(3_600));
        restart_all(group);
        group.ask(0, &Request::Normal(lease::Command::Expire)).unwrap();
        assert!(is_granted(group, class, "ann"));
        assert!(error(group) < Span::secs(1), "{:?}", error(group));
    }
    in_each_mode!(test);
}

#[test]
fn one_wrong_clock_moves_no_timestamp_and_its_member_says_so() {
    fn test<M: Leasing>(group: &mut Sandbox<M>, class: Class) {
        let wrong = leader(group);
        group.notes = Some(Vec::new());
        set(group, wrong, Setting::Ahead(HOUR));
        group.run(Span::secs(20));
        assert!(is_granted(group, class, "ann"));
        assert!(error(group) < Span::secs(1), "{:?}", error(group));
        let notes = group.notes.take().unwrap();
        let is_report = |it: &Note<_>| {
            matches!(it, Note::Output(Output::Event(Event::WallClockDiffers { .. })))
        };
        assert_eq!(
            Vec::from_iter(notes.iter().filter(|it| is_report(&it.1)).map(|it| it.0)),
            [wrong]
        );
    }
    in_each_mode!(test);
}

#[test]
fn frequent_critical_commands_make_no_lease_longer() {
    for latency in [Span::ZERO, Span::millis(75)] {
        let config = Sandbox::<Mixed>::config(4).with_election_timeout(Span::secs(1));
        let group = &mut Sandbox::<Mixed>::new(&config, table(), 1).unwrap();
        group.hosts.iter_mut().for_each(|it| it.link = Link { latency, ..Link::IDEAL });
        group.run(Span::secs(10));
        assert!(is_granted(group, Request::Critical, "ann"));
        let granted = group.now.mono;
        while group.members().any(|it| !it.state().is_empty()) {
            assert!(group.now.mono.since(granted) < Span::secs(63), "with {latency:?}");
            group.ask(0, &Request::Critical(lease::Command::Expire)).unwrap();
        }
        assert!(group.now.mono.since(granted) > Span::secs(59), "with {latency:?}");
    }
}

/// Right clocks, clocks that NTP barely keeps, one wrong clock, and only wrong ones.
const WALLS: [[Setting; 4]; 4] = [
    [RIGHT; 4],
    [
        Setting::Ahead(-120_000),
        Setting::Ahead(120_000),
        Setting::Ahead(120_000),
        Setting::Ahead(-120_000),
    ],
    [Setting::Ahead(YEAR), RIGHT, RIGHT, RIGHT],
    WILD,
];

/// How often the leader changes in 50 s under load, beside a lease. After a minute any leader of a hybrid group hands over.
fn changes_on_a_wan<M: Leasing>(walls: [Setting; 4], class: Class, seed: u64) -> usize {
    let config = Sandbox::<M>::config(4).with_election_timeout(Span::secs(1));
    let group = &mut Sandbox::<M>::new(&config, table(), seed).unwrap();
    group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(75));
    group.jitter = Span::millis(20);
    group.run(Span::secs(5));
    assert!(is_granted(group, class, "ann"));
    let first = leader(group);
    (0..4).for_each(|at| set(group, (first + at) % 4, walls[at]));
    let (mut last, mut changes) = (group.node_at(first), 0);
    for _ in 0..2_500 {
        for (user, class) in [(0, class), (1, Request::Normal), (2, Request::Normal)] {
            if group.users[user].client.deadline().is_none() {
                let request = class(lease::Command::Expire);
                group.step_user(user, client::Input::Ask(&request)).unwrap();
            }
        }
        group.run(Span::millis(20));
        let leads = |at: &usize| member(group, *at).leader() == Some(group.node_at(*at));
        let leader = (0..4).find(leads).map_or(last, |at| group.node_at(at));
        changes += usize::from(std::mem::replace(&mut last, leader) != leader);
    }
    changes
}

#[test]
fn round_trips_of_300_ms_replace_no_leader_of_raft() {
    let changes = WALLS.map(|it| changes_on_a_wan::<Raft<Table>>(it, Request::Normal, 1));
    assert_eq!(changes, [0; 4]);
}

#[test]
fn round_trips_of_300_ms_replace_no_leader_of_a_hybrid_group() {
    let changes = WALLS.map(|it| changes_on_a_wan::<Mixed>(it, Request::Normal, 1));
    assert_eq!(changes, [0; 4]);
}

#[test]
fn round_trips_of_300_ms_replace_no_leader_beside_critical_commands() {
    for seed in 3..=4 {
        let changes = WALLS.map(|it| changes_on_a_wan::<Mixed>(it, Request::Critical, seed));
        assert_eq!(changes, [0; 4], "seed {seed}");
    }
}

#[test]
fn round_trips_of_300_ms_replace_no_leader_whose_followers_repeat_their_reports() {
    let seeds = [6, 90];
    let changes = seeds.map(|it| changes_on_a_wan::<Mixed>(WALLS[2], Request::Critical, it));
    assert_eq!(changes, [0; 2]);
}

#[test]
fn an_idle_group_writes_nothing_whatever_the_wall_clocks_show() {
    fn test<M: Leasing>(group: &mut Sandbox<M>, class: Class) {
        group.ask(0, &class(lease::Command::Expire)).unwrap();
        // The council's primary ends its turn.
        group.run(Span::secs(70));
        for walls in [WALLS[2], WILD, [Setting::Ahead(HOUR); 4], [Setting::In1970; 4]] {
            let disks =
                |it: &Sandbox<M>| Vec::from_iter(it.hosts.iter().map(|it| it.disk.durable.clone()));
            let before = disks(group);
            (0..4).for_each(|at| set(group, at, walls[at]));
            group.run(Span::secs(30));
            assert!(before == disks(group), "{walls:?}");
        }
    }
    in_each_mode!(test);
}

#[test]
fn timestamps_return_after_an_outage_although_the_leader_has_booted_in_1970() {
    fn test<M: Leasing>(group: &mut Sandbox<M>, class: Class) {
        assert!(is_granted(group, class, "ann"));
        (0..4).for_each(|at| group.crash(at));
        group.run(Span::secs(3_600));
        restart_all(group);
        group.run(Span::secs(5));
        set(group, leader(group), Setting::In1970);
        group.run(Span::secs(90));
        assert!(group.members().all(|it| it.state().is_empty()));
        assert!(is_granted(group, class, "bob"));
        assert!(error(group) < Span::secs(1), "{:?}", error(group));
    }
    in_each_mode!(test);
}

#[test]
fn timestamps_follow_the_majority_once_ntp_has_set_all_clocks_but_the_leaders() {
    fn test<M: Leasing>(group: &mut Sandbox<M>, class: Class) {
        // The leader's clock stays where all were, and is now an hour behind.
        let wrong = leader(group);
        (0..4).filter(|at| *at != wrong).for_each(|at| set(group, at, Setting::Ahead(HOUR)));
        group.run(Span::secs(30));
        assert!(is_granted(group, class, "ann"));
        assert!(error(group) > Span::secs(3_599), "{:?}", error(group));
    }
    in_each_mode!(test);
}

#[test]
fn a_group_goes_on_after_all_have_rebooted_with_wrong_clocks() {
    fn test<M: Leasing>(group: &mut Sandbox<M>, class: Class) {
        assert!(is_granted(group, class, "ann"));
        for setting in WILD {
            (0..4).for_each(|at| group.crash(at));
            set_all(group, setting);
            (1..4).for_each(|at| group.start(at).unwrap());
            group.run(Span::secs(4));
            assert!(!is_granted(group, class, "bob"), "{setting:?}");
        }
    }
    in_each_mode!(test);
}

#[test]
fn critical_and_normal_commands_on_a_wan_make_no_lease_longer() {
    let seconds = [WALLS[0], WILD].map(|walls| {
        let config = Sandbox::<Mixed>::config(4).with_election_timeout(Span::secs(1));
        let group = &mut Sandbox::<Mixed>::new(&config, table(), 1).unwrap();
        group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(75));
        group.jitter = Span::millis(20);
        group.run(Span::secs(5));
        assert!(is_granted(group, Request::Critical, "ann"));
        let (granted, first) = (group.now.mono, leader(group));
        (0..4).for_each(|at| set(group, (first + at) % 4, walls[at]));
        while group.members().all(|it| !it.state().is_empty()) {
            let classes: [Class; 3] = [Request::Critical, Request::Normal, Request::Normal];
            for (user, class) in classes.into_iter().enumerate() {
                if group.users[user].client.deadline().is_none() {
                    let request = class(lease::Command::Expire);
                    group.step_user(user, client::Input::Ask(&request)).unwrap();
                }
            }
            group.run(Span::millis(20));
        }
        group.now.mono.since(granted).as_millis()
    });
    assert!(seconds.iter().all(|it| (59_000..63_000).contains(it)), "{seconds:?}");
}
