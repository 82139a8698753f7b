//! The laws of an application: the library's fields keep them, and each usual mistake is named.

#![expect(clippy::disallowed_types, reason = "a `HashMap` is one of the mistakes")]

use quorate::Position;
use quorate_host::service::application::laws::{Broken, Law, check, without_quorum};
use quorate_host::service::application::{Application, Class, Counter, Register, Set};
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::collections::HashMap;

#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    Sums,
    Overwrites,
    SellsAlone,
    Resets,
    Hashes,
    RefundsAlone,
}

thread_local! {
    /// The mistake of all shops on this thread. A parameter of the type would compile the laws again for each mistake.
    static PLANTED: Cell<Option<Mistake>> = const { Cell::new(None) };
}

fn has(mistake: Mistake) -> bool {
    PLANTED.get() == Some(mistake)
}

/// Nodes sort a `HashMap`, but not what hides one.
fn in_any_order<S: serde::Serializer>(all: &HashMap<u8, u8>, to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(Vec::from_iter(all))
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Shop {
    sold: u32,
    #[serde(serialize_with = "in_any_order")]
    prices: HashMap<u8, u8>,
    visits: Counter,
    sign: Register<String>,
    wishes: Set<u8>,
    /// A type of the user's own.
    record: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Command {
    Sell,
    Visit(i64),
    Write(String),
    Wish(u8),
    Forget(u8),
    Queue(u32),
}

impl Application for Shop {
    type Command = Command;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, at: Position, command: &Command) {
        match command {
            Command::Sell if has(Mistake::Resets) => self.visits = Counter::default(),
            Command::Sell if has(Mistake::Hashes) => self.prices.extend((0..9).zip(0..)),
            Command::Sell => self.sold += 1,
            Command::Visit(_) if has(Mistake::RefundsAlone) && self.sold > 0 => self.sold -= 1,
            Command::Visit(count) => self.visits.add(at, *count),
            Command::Write(text) => self.sign.set(at, text.clone()),
            Command::Wish(item) => self.wishes.insert(at, *item),
            Command::Forget(item) => drop(self.wishes.remove(item)),
            Command::Queue(length) => self.record = self.record.max(*length),
        }
    }

    fn answer(&self, (): &()) {}

    fn class(command: &Command) -> Class {
        match command {
            Command::Sell if !has(Mistake::SellsAlone) => Class::Normal,
            _ => Class::Mergeable,
        }
    }

    fn merge(&mut self, other: &Self) {
        self.visits.merge(&other.visits);
        self.sign.merge(&other.sign);
        self.wishes.merge(&other.wishes);
        self.record = match PLANTED.get() {
            Some(Mistake::Sums) => self.record + other.record,
            Some(Mistake::Overwrites) => other.record,
            _ => self.record.max(other.record),
        };
    }
}

fn commands() -> Vec<Command> {
    use Command::{Forget, Queue, Sell, Visit, Wish, Write};
    let texts = ["open", "closed"].map(|it| Write(it.to_owned()));
    [Sell, Visit(1), Visit(-3), Wish(1), Wish(2), Forget(1), Queue(3), Queue(5)]
        .into_iter()
        .chain(texts)
        .collect()
}

fn check_with(mistake: Option<Mistake>, commands: &[Command]) -> Result<(), Broken> {
    PLANTED.set(mistake);
    check::<Shop>(commands)
}

#[test]
fn counters_registers_sets_and_a_maximum_keep_all_laws() {
    check_with(None, &commands()).unwrap();
    check_with(None, &[Command::Wish(1), Command::Forget(1)]).unwrap();
    check_with(None, &[]).unwrap();
}

#[test]
fn each_mistake_is_named_with_a_short_run() {
    let found = [
        (Mistake::Sums, Law::Idempotent, "Queue"),
        (Mistake::Overwrites, Law::Monotonic, "Queue"),
        (Mistake::SellsAlone, Law::Mergeable, "Sell"),
        (Mistake::RefundsAlone, Law::Mergeable, "Visit"),
        (Mistake::Resets, Law::Monotonic, "Sell"),
        (Mistake::Hashes, Law::Encoding, "Sell"),
    ];
    for (mistake, law, command) in found {
        let broken = check_with(Some(mistake), &commands()).unwrap_err();
        assert!(broken.law == law && broken.steps.len() <= 6, "{law:?}: {broken}");
        assert!(broken.steps.last().unwrap().contains(command), "{broken}");
    }
}

#[test]
fn an_element_stays_if_it_is_inserted_while_another_node_removes_it() {
    let mut here = Set::default();
    here.insert(without_quorum(1, 50), 7);
    let mut there = here.clone();
    here.insert(without_quorum(1, 0), 7);
    assert!(there.remove(&7));
    there.merge(&here);
    assert!(there.contains(&7) && there.remove(&7));
    here.merge(&there);
    assert_eq!(here.iter().len(), 0);
}

#[test]
fn a_counter_beyond_64_bits_loses_nothing() {
    let mut counter = Counter::default();
    [i64::MAX, i64::MAX].into_iter().for_each(|it| counter.add(without_quorum(1, 0), it));
    assert_eq!(counter.get(), i64::MAX);
    counter.add(without_quorum(2, 0), i64::MIN);
    assert_eq!(counter.get(), i64::MAX - 1);
}
