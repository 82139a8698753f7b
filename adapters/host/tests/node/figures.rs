//! What a leader says about its followers and its commands, a follower about its clock, and a member without a quorum about the age of its state.

use quorate::id::{ClientId, GroupId, NodeId, Slot};
use quorate::lease::{Response, Table};
use quorate::replica;
use quorate::time::{Instant, Now, Wall};
use quorate_host::config::Config;
use quorate_host::group::raft::driver::{Driver, Event, Io};
use quorate_host::service::lease::{Answer, Query, table};
use quorate_host::storage::store::{self, Store, Task};
use quorate_host::wire::address_book::Book;
use quorate_host::wire::degraded::{accepting, age_in};
use quorate_host::wire::diagnostics;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

/// How much time passes in one step of the group.
const STEP: u64 = 10_000;

/// Collects the effects of a driver.
#[derive(Default)]
struct Effects {
    tasks: Vec<Task>,
    sent: Vec<(Slot, Arc<[u8]>)>,
    replies: Vec<ReplyBody<Response, Answer>>,
    /// The number of the last reply.
    number: u64,
}

impl Io for Effects {
    fn send(&mut self, to: Slot, frame: &Arc<[u8]>) {
        self.sent.push((to, Arc::clone(frame)));
    }
    fn reply(&mut self, _: u64, frame: Vec<u8>) {
        let read = frame::read(&mut &frame[..], &mut Vec::new(), Kind::Reply, GroupId::new(1));
        let reply: Reply<Response, Answer> = read.expect("a reply is a frame");
        self.number = reply.number;
        self.replies.push(reply.body);
    }
    fn disk(&mut self, task: Task) {
        self.tasks.push(task);
    }
    fn leader(&mut self, _: Option<NodeId>) {}
    fn members(&mut self, _: &Book) {}
}

struct Member {
    driver: Driver<Table>,
    store: Store,
    effects: Effects,
    /// How far its civil clock is ahead, in microseconds.
    ahead: u64,
}

/// Three members. Their disks need one step, and messages arrive in the next one.
struct Group {
    members: Vec<Member>,
    micros: u64,
    cut_off: Option<usize>,
}

impl Group {
    fn start(folder: &Path) -> Self {
        let member = |id| format!("[[member]]\nid = {id}\naddress = \"127.0.0.1:{id}\"\n");
        let members: String = (1..=3).map(member).collect();
        let open = |id| {
            let text = format!(
                "[node]\nid = {id}\nlisten = \"127.0.0.1:{id}\"\ndata = \"data/{id}\"\n{members}"
            );
            let config = Config::parse("node.toml", &text, folder).expect("a valid configuration");
            let (replica, store) = store::open(&config, table(), at(1, 0)).expect("a new folder");
            let driver = Driver::new(&config, replica, store.book().clone());
            Member { driver, store, effects: Effects::default(), ahead: 0 }
        };
        Self { members: (1..=3).map(open).collect(), micros: 1, cut_off: None }
    }

    fn take(&mut self, who: usize, events: Vec<Event<Table>>) {
        let Member { driver, effects, ahead, .. } = &mut self.members[who];
        driver.take(at(self.micros, *ahead), events.into_iter(), effects);
    }

    fn pass(&mut self) {
        self.micros += STEP;
        for who in 0..3 {
            let Member { store, effects, .. } = &mut self.members[who];
            let done = store.perform(effects.tasks.drain(..)).expect("the disk works");
            let sent = std::mem::take(&mut effects.sent);
            let done = done.into_iter().map(Event::Disk);
            self.take(who, done.chain([Event::Tick]).collect());
            let is_there = |to: &Slot| ![Some(who), Some(to.position())].contains(&self.cut_off);
            let arrive: Vec<_> = sent.into_iter().filter(|(to, _)| is_there(to)).collect();
            for (to, frame) in arrive {
                let group = GroupId::new(1);
                let message = frame::read(&mut &frame[..], &mut Vec::new(), Kind::Member, group);
                let from = Slot::new(u8::try_from(who).unwrap());
                self.take(to.position(), vec![Event::Member(from, message.expect("a frame"))]);
            }
        }
    }

    /// Lets a second pass, and more if no member leads then.
    fn leader(&mut self) -> usize {
        for _ in 0..1_000 {
            (0..100).for_each(|_| self.pass());
            let leads = |member: &Member| member.driver.replica().raft().leads();
            if let Some(leader) = self.members.iter().position(leads) {
                return leader;
            }
        }
        panic!("no member leads");
    }

    /// Opens a session for a client, which is a command.
    fn submit(&mut self, who: usize, client: u64) {
        let ask = Ask::Submit(replica::Request::Open { client: ClientId::new(client) });
        self.take(who, vec![Event::Request(1, Request { number: 1, ask })]);
    }

    fn figures(&mut self, who: usize) -> BTreeMap<String, u64> {
        let request = Request { number: diagnostics::FIGURES, ask: Ask::Status };
        self.take(who, vec![Event::Request(1, request)]);
        let Some(ReplyBody::Busy(text)) = self.members[who].effects.replies.pop() else {
            panic!("it has figures")
        };
        let read = |line: &str| {
            let (name, value) = line.split_once(' ').expect("a name and a value");
            (name.to_owned(), value.parse().expect("a number"))
        };
        text.lines().map(read).collect()
    }
}

fn at(micros: u64, ahead: u64) -> Now {
    let wall = Wall::from_micros(1_790_000_000_000_000 + micros + ahead);
    Now::both(Instant::from_micros(micros), wall)
}

#[test]
fn a_leader_says_how_long_commands_wait_and_which_member_is_behind() {
    let folder = tempfile::tempdir().unwrap();
    let mut group = Group::start(folder.path());
    let leader = group.leader();
    let (late, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let of = |what: &str, who: usize| format!("{what}_node_{}", who + 1);
    let before = group.figures(leader);
    assert_eq!((before["commit_us_count"], before[&of("lag", late)]), (0, 0), "{before:?}");

    group.cut_off = Some(late);
    for client in 1..=5 {
        group.submit(leader, client);
        (0..10).for_each(|_| group.pass());
    }
    let figures = group.figures(leader);
    assert_eq!((figures[&of("lag", late)], figures[&of("lag", other)]), (5, 0), "{figures:?}");
    let silent = |who| figures[&of("silent_ms", who)];
    assert!((500..700).contains(&silent(late)) && silent(other) < 200, "{figures:?}");
    assert_eq!(figures["commit_us_count"], 5, "{figures:?}");
    let mean = figures["commit_us_sum"] / 5;
    assert!((STEP..=5 * STEP).contains(&mean), "{figures:?}");
    assert_eq!((figures["commit_us_le_5000"], figures["commit_us_le_100000"]), (0, 5));

    let follower = group.figures(other);
    assert!(!follower.keys().any(|name| name.contains("_node_")), "{follower:?}");
}

#[test]
fn a_follower_says_how_far_its_clock_differs_from_the_groups_time() {
    let folder = tempfile::tempdir().unwrap();
    let mut group = Group::start(folder.path());
    let leader = group.leader();
    let follower = (leader + 1) % 3;
    let mut clocks = |ahead: [u64; 2]| {
        (group.members[leader].ahead, group.members[follower].ahead) = (ahead[0], ahead[1]);
        group.submit(leader, 1);
        (0..10).for_each(|_| group.pass());
        let figures = group.figures(follower);
        [figures["clock_ahead_ms"], figures["clock_behind_ms"]]
    };
    let [ahead, behind] = clocks([0, 0]);
    assert!(ahead <= 20 && behind == 0, "{ahead} {behind}");
    let [ahead, behind] = clocks([0, 300_000]);
    assert!((300..=320).contains(&ahead) && behind == 0, "{ahead} {behind}");
    let [ahead, behind] = clocks([400_000, 0]);
    assert!(ahead == 0 && (380..=400).contains(&behind), "{ahead} {behind}");
}

#[test]
fn the_age_of_a_state_is_not_understated_also_if_old_messages_arrive_late() {
    for (is_leader, delay) in [(true, 0), (false, 0), (false, 10_000_000)] {
        let folder = tempfile::tempdir().unwrap();
        let mut group = Group::start(folder.path());
        let leader = group.leader();
        (0..1_000).for_each(|_| group.pass());
        let (who, cut_at) = (if is_leader { leader } else { (leader + 1) % 3 }, group.micros);
        if delay > 0 {
            // The member's process stands still, and then reads what its leader had sent before.
            group.submit(leader, 7);
            group.micros += delay;
            let sent = group.members[leader].effects.sent.clone();
            let (_, frame) = sent.iter().find(|it| it.0.position() == who).expect("an append");
            let message =
                frame::read(&mut &frame[..], &mut Vec::new(), Kind::Member, GroupId::new(1));
            let from = Slot::new(u8::try_from(leader).unwrap());
            group.take(who, vec![Event::Member(from, message.unwrap())]);
        }
        group.cut_off = Some(who);
        (0..300).for_each(|_| group.pass());
        let ask = Ask::Query(Query::List { prefix: String::new() });
        group.take(who, vec![Event::Request(1, Request { number: accepting(1), ask })]);
        let age = age_in(group.members[who].effects.number).expect("an old answer").as_micros();
        let least = group.micros - cut_at;
        assert!((least..least + 500_000).contains(&age), "{age}, at least {least}");
    }
}
