//! An upgrade with a new field, a new command and a changed rule: a right one passes, and each mistake is named.

use quorate::Position;
use quorate_host::service::application::{Application, Class, Counter, Former};
use quorate_sim::Simulation;
use quorate_sim::nodes::Kind;
use quorate_sim::nodes::application::Mistake;
use serde::{Deserialize, Serialize};
use std::cell::Cell;

thread_local! {
    static PLANTED: Cell<Option<Mistake>> = const { Cell::new(None) };
    /// How many commands both versions have applied.
    static APPLIED: Cell<u64> = const { Cell::new(0) };
}

fn has(mistake: Mistake) -> bool {
    PLANTED.get() == Some(mistake)
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct First {
    stock: u32,
    visits: Counter,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum FirstCommand {
    Deliver(u32),
    Sell(u32),
    Visit,
}

impl Application for First {
    type Command = FirstCommand;
    type Response = u32;
    type Query = ();
    type Answer = u32;

    fn apply(&mut self, at: Position, command: &FirstCommand) -> u32 {
        APPLIED.set(APPLIED.get() + 1);
        match *command {
            FirstCommand::Deliver(count) => self.stock = self.stock.saturating_add(count),
            FirstCommand::Sell(count) => self.stock = self.stock.saturating_sub(count),
            FirstCommand::Visit => self.visits.add(at, 1),
        }
        self.stock
    }

    fn answer(&self, (): &()) -> u32 {
        self.stock
    }

    fn class(command: &FirstCommand) -> Class {
        match command {
            FirstCommand::Deliver(_) => Class::Critical,
            FirstCommand::Sell(_) => Class::Normal,
            FirstCommand::Visit => Class::Mergeable,
        }
    }

    fn merge(&mut self, other: &Self) {
        self.visits.merge(&other.visits);
    }
}

/// It counts refunds, and sells at most five items at once.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Second {
    refunds: u32,
    stock: u32,
    visits: Counter,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Command {
    Deliver(u32),
    Sell(u32),
    Visit,
    Refund,
    Recall,
}

impl Application for Second {
    type Command = Command;
    type Response = u32;
    type Query = ();
    type Answer = u32;

    fn apply(&mut self, at: Position, command: &Command) -> u32 {
        APPLIED.set(APPLIED.get() + 1);
        match *command {
            Command::Deliver(count) => self.stock = self.stock.saturating_add(count),
            Command::Sell(count) => self.stock = self.stock.saturating_sub(count.min(5)),
            Command::Visit => self.visits.add(at, 1),
            Command::Refund => self.refunds += 1,
            Command::Recall => self.stock /= 2,
        }
        self.stock
    }

    fn answer(&self, (): &()) -> u32 {
        self.stock
    }

    fn class(command: &Command) -> Class {
        match command {
            Command::Deliver(_) | Command::Recall => Class::Critical,
            Command::Sell(_) | Command::Refund => Class::Normal,
            Command::Visit => Class::Mergeable,
        }
    }

    fn merge(&mut self, other: &Self) {
        self.visits.merge(&other.visits);
    }

    fn version() -> u32 {
        2
    }

    fn version_needed_by(command: &Command) -> u32 {
        match command {
            Command::Refund if has(Mistake::NewCommand) => 1,
            Command::Refund | Command::Recall => 2,
            _ => 1,
        }
    }

    fn former_state(_: u32) -> Option<Former<Self>> {
        let write = |it: &Self| {
            let visits =
                if has(Mistake::FormerState) { Counter::default() } else { it.visits.clone() };
            First { stock: it.stock, visits }
        };
        (!has(Mistake::Shape)).then(|| {
            Former::new(|First { stock, visits }| Self { refunds: 0, stock, visits }, write)
        })
    }

    fn apply_former(&mut self, _: u32, at: Position, command: &Command) -> u32 {
        match *command {
            Command::Sell(count) if !has(Mistake::ChangedRule) => {
                self.stock = self.stock.saturating_sub(count);
                self.stock
            }
            _ => self.apply(at, command),
        }
    }
}

fn rehearsal(planted: Option<Mistake>) -> Simulation<Second> {
    use Command::{Deliver, Recall, Refund, Sell, Visit};
    PLANTED.set(planted);
    Simulation::new([Deliver(9), Sell(1), Sell(6), Visit, Refund, Recall], [()])
        .upgrade_from::<First>()
}

#[test]
fn a_right_upgrade_passes_on_every_kind() {
    let (mut gone_back, mut new_commands) = (0, 0);
    for &kind in Kind::ALL {
        let totals = rehearsal(None).only(kind).run(super::seeds()).unwrap();
        println!("{kind}: {totals:?}");
        super::assert_reached(totals.gone_back > 0 && totals.new_commands > 0, &totals);
        gone_back += totals.gone_back;
        new_commands += totals.new_commands;
    }
    assert!(gone_back > 0 && new_commands > 0);
}

/// The work that a report may take. The simulator needs less than a minute of a processor for it.
const MOST_APPLIED: u64 = 20_000;

#[test]
fn each_mistake_of_an_upgrade_is_named_within_a_minute() {
    for (mistake, words) in [
        (Mistake::ChangedRule, "Sell(6)"),
        (Mistake::NewCommand, "Refund"),
        (Mistake::FormerState, "visits"),
        (Mistake::Shape, "`State.refunds`"),
    ] {
        APPLIED.set(0);
        let failure = rehearsal(Some(mistake)).run(0..10).unwrap_err();
        println!("{failure}\n({} commands applied)", APPLIED.get());
        assert!(failure.mistake == mistake && failure.what.contains(words));
        assert!(APPLIED.get() < MOST_APPLIED, "{}", APPLIED.get());
    }
}
