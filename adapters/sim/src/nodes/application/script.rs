//! The commands and faults of a run. Each step has its own time, and each fault ends by itself, so any step can be left out.

use super::effect::excerpt;
use super::subject::Subject;
use crate::choices::Choices;
use crate::nodes::Kind;
use quorate_host::client::guarantee::Guarantee;
use quorate_host::service::application::Class;

/// How many steps a seed has, and a fuzzer's input at most.
const STEPS: usize = 200;
/// The longest pause between two steps, and the longest fault, in milliseconds.
const PAUSE: u64 = 160;
const LONGEST: u64 = 7_000;

/// A run.
#[derive(Clone, Debug)]
pub struct Script {
    /// Chooses the delays, and what the liar does.
    pub seed: u64,
    /// The kind of the nodes.
    pub kind: Kind,
    /// How many nodes there are.
    pub nodes: usize,
    /// The place of the node that lies.
    pub liar: Option<usize>,
    /// In the order of their times.
    pub steps: Vec<Step>,
}

/// Something that happens to a node.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    /// When, in milliseconds since the group was founded.
    pub at: u64,
    /// The place of the node.
    pub node: usize,
    /// What happens.
    pub action: Action,
}

/// What happens.
#[derive(Clone, Copy, Debug)]
pub enum Action {
    /// A client sends the command at this place in the user's list, the way that its class names.
    Command(usize),
    /// A client sends it without a signature, whatever its class.
    Unsigned(usize),
    /// A client sends a query.
    Query(usize, Guarantee),
    /// A fault that lasts so many milliseconds.
    Fault(Trouble, u64),
}

/// A [`Script`] in which nodes may also change their version. The released types are open, and so cannot grow.
#[derive(Clone, Debug)]
pub(super) struct Schedule {
    pub seed: u64,
    pub kind: Kind,
    pub nodes: usize,
    pub liar: Option<usize>,
    pub steps: Vec<Timed>,
}

/// A [`Step`] of a schedule.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timed {
    pub at: u64,
    pub node: usize,
    pub event: Event,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    Action(Action),
    /// The node stops, and starts with the new version.
    Upgrade,
    /// The same with the old version, unless the group may have raised its own.
    GoBack,
}

impl From<Script> for Schedule {
    fn from(Script { seed, kind, nodes, liar, steps }: Script) -> Self {
        let timed = |Step { at, node, action }| Timed { at, node, event: Event::Action(action) };
        Self { seed, kind, nodes, liar, steps: steps.into_iter().map(timed).collect() }
    }
}

/// A fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "`TROUBLES` describes each")]
pub enum Trouble {
    CutOff,
    Split,
    Kill,
    LosePower,
    Stop,
    Freeze,
    Outage,
    HangDisk,
    FillDisk,
    FailSync,
    SetClock,
    Reset,
}

/// Each fault with its weight and its words.
const TROUBLES: [(Trouble, usize, &str); 12] = [
    (Trouble::CutOff, 4, "{node} is cut off for {span}"),
    (Trouble::Split, 4, "{node} and {next} reach only each other for {span}"),
    (Trouble::Kill, 2, "{node} is killed, and starts after {span}"),
    (Trouble::LosePower, 3, "{node} loses power for {span}"),
    (Trouble::Stop, 1, "{node} is asked to stop, and starts after {span}"),
    (Trouble::Freeze, 1, "{node} takes no step for {span}"),
    (Trouble::Outage, 1, "all nodes lose power for {span}"),
    (Trouble::HangDisk, 1, "the disk of {node} hangs for {span}"),
    (Trouble::FillDisk, 1, "the disk of {node} is full for {span}"),
    (Trouble::FailSync, 1, "syncs of {node} fail for {span}"),
    (Trouble::SetClock, 1, "the clock of {node} is set wrong by up to 100 ms"),
    (Trouble::Reset, 1, "a connection is reset"),
];

fn seconds(millis: u64) -> String {
    format!("{}.{:02} s", millis / 1_000, millis % 1_000 / 10)
}

impl Schedule {
    /// The script that these choices make. Of two seeds in a row with one kind, the second has a liar if the kind tolerates one.
    pub(super) fn draw(subject: &Subject, seed: u64, kind: Kind, mut rng: Choices) -> Self {
        let nodes = if kind.is_signed() { 4 } else { rng.pick([3, 3, 5]) };
        let lies = kind.is_signed() && seed / Kind::ALL.len() as u64 % 2 == 1;
        let liar = lies.then(|| rng.below(nodes as u64) as usize);
        // Some states are reached only while some commands stay away.
        let allowed = if rng.below(2) == 0 { u64::MAX } else { rng.draw() | rng.draw() };
        let all = 0..subject.commands.len();
        let some = Vec::from_iter(all.clone().filter(|it| allowed >> (it % 64) & 1 == 1));
        let commands = if some.is_empty() { all.collect() } else { some };
        // Each critical command ends an epoch, and Raft rests meanwhile. So in most runs they are rare.
        let rarity = if kind.is_hybrid() { rng.pick([1, 8, 8, 24]) } else { 1 };
        let is_critical = |it: usize| (subject.class)(&subject.commands[it]) == Class::Critical;
        let usual = Vec::from_iter(commands.iter().copied().filter(|it| !is_critical(*it)));
        let troubles = Vec::from_iter(TROUBLES.iter().flat_map(|it| vec![it.0; it.1]));
        let (faults, mut steps, mut at) = (1 + rng.below(4), Vec::new(), 0);
        while steps.len() < STEPS && !rng.is_spent() {
            let mut below = |bound: usize| rng.below(bound as u64);
            at += below(PAUSE as usize);
            let (node, choice) = (below(nodes) as usize, below(64));
            let list = if choice == 8 || usual.is_empty() || below(rarity) == 0 {
                &commands
            } else {
                &usual
            };
            let command = list.get(below(list.len()) as usize);
            let action = match (choice, command) {
                _ if choice < faults => {
                    let trouble = troubles[below(troubles.len()) as usize];
                    let span = below(LONGEST as usize);
                    // A node takes changes only after two seconds without a quorum.
                    let is_of_network = matches!(trouble, Trouble::CutOff | Trouble::Split);
                    Action::Fault(trouble, if is_of_network { 2_000 + span } else { span / 3 })
                }
                (8, Some(command)) if kind.is_hybrid() => Action::Unsigned(*command),
                (..56, Some(command)) => Action::Command(*command),
                _ => {
                    let all =
                        [Guarantee::Linearizable, Guarantee::PossiblyStale, Guarantee::Signed];
                    let guarantee = all[below(2 + usize::from(kind.is_signed())) as usize];
                    Action::Query(below(subject.queries.len()) as usize, guarantee)
                }
            };
            steps.push(Timed { at, node, event: Event::Action(action) });
        }
        if subject.upgrade.is_some() {
            let first = rng.below(nodes as u64) as usize;
            let mut all =
                Vec::from_iter((0..nodes).map(|it| ((first + it) % nodes, Event::Upgrade)));
            let before = 1 + rng.below(nodes as u64 - 1) as usize;
            all.splice(before..before, [(first, Event::GoBack), (first, Event::Upgrade)]);
            // Members leave a new signed command unanswered until the raise, and its client sends nothing else meanwhile.
            let waits = |it: usize| {
                subject.is_new(&subject.commands[it])
                    && (kind == Kind::Council || kind.is_hybrid() && is_critical(it))
            };
            steps.retain(|step| {
                step.at > at / 3
                    || !matches!(step.event, Event::Action(Action::Command(it)) if waits(it))
            });
            // The second half of the run is for the raise and the new version.
            let pause = at / 2 / all.len() as u64 + 1;
            for ((node, event), nth) in all.into_iter().zip(1..) {
                steps.push(Timed { at: nth * pause - rng.below(pause) / 2, node, event });
            }
            steps.sort_by_key(|it| it.at);
        }
        Self { seed, kind, nodes, liar, steps }
    }

    /// One line for each step. `outcome` says what has become of the command of a step.
    pub(super) fn told(&self, subject: &Subject, outcome: impl Fn(u32) -> String) -> Vec<String> {
        let name = |node: usize| format!("node {}", node % self.nodes + 1);
        let command = |it: usize| excerpt(&(subject.show_command)(&subject.commands[it]), 0);
        let steps = self.steps.iter().zip(0..).map(|(&Timed { at, node, event }, step)| {
            let what = match event {
                Event::Action(Action::Command(it)) => format!("{}: {}", command(it), outcome(step)),
                Event::Action(Action::Unsigned(it)) => {
                    format!("{}, unsigned: {}", command(it), outcome(step))
                }
                Event::Action(Action::Query(it, guarantee)) => {
                    let query = subject.queries.get(it).map(|it| (subject.show_query)(it));
                    format!("the query {}, {guarantee:?}", query.unwrap_or_default())
                }
                Event::Upgrade => format!("{} gets the new version", name(node)),
                Event::GoBack => format!("{} goes back to the old version", name(node)),
                Event::Action(Action::Fault(trouble, span)) => TROUBLES[trouble as usize]
                    .2
                    .replace("{node}", &name(node))
                    .replace("{next}", &name(node + 1))
                    .replace("{span}", &seconds(span)),
            };
            format!("{:>7}  {what}", seconds(at))
        });
        let liar = self.liar.map(|it| format!("{:>7}  {} lies", seconds(0), name(it)));
        liar.into_iter().chain(steps).collect()
    }
}
