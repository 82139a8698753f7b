//! One application and one database, which act as another release on each node.
#![allow(clippy::disallowed_types, reason = "their order must raise no alarm")]

use quorate::Position;
use quorate::hlc::Stamp;
use quorate_host::service::application::{Application, Class, Counter, Former};
use quorate_host::service::database::{Commit, Database, Error, Note};
use quorate_kit::simulated::CURRENT;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{Read, Write};
use std::sync::{Arc, Mutex};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Flaw {
    None,
    /// At a risky order.
    Panics,
    PanicsInDue,
    OtherResponse,
    OtherState,
    /// It knows refunds, whatever its version.
    Undeclared,
}

/// A version, and what is wrong with it.
pub(super) type Program = (u32, Flaw);

thread_local! {
    pub(super) static PROGRAMS: RefCell<BTreeMap<u8, Program>> = RefCell::default();
    /// The node, the entry and the response of each command that was applied.
    pub(super) static APPLIED: RefCell<Vec<(u8, u64, u64)>> = RefCell::default();
}

fn program() -> Program {
    PROGRAMS.with_borrow(|it| it.get(&CURRENT.get()).copied()).unwrap_or((3, Flaw::None))
}

/// Version 1 cannot decode this.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct New;

impl<'de> Deserialize<'de> for New {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        let is_known = program().0 > 1 || program().1 == Flaw::Undeclared;
        is_known.then_some(Self).ok_or_else(|| de::Error::custom("unknown variant"))
    }
}

/// The response is the total.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Order {
    Nothing,
    /// Adds the version.
    Add,
    /// These two add 1, and merge.
    Visit,
    Risky,
    /// Fills collections without an order.
    Tag,
    /// Makes the next one due in three seconds, which is critical and adds 100.
    Arm,
    Ring,
    /// Adds 1,000 to the new field.
    Refund(New),
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct First {
    stock: u64,
    visits: Counter,
    tags: HashMap<u8, HashSet<u8>>,
    alarm: Option<u64>,
    hidden: u64,
}

/// Version 1 lacks the second field.
#[derive(Clone, Default)]
pub(super) struct Shop(First, u64);

impl Serialize for Shop {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        if program().0 == 1 { self.0.serialize(to) } else { (self.1, &self.0).serialize(to) }
    }
}

impl<'de> Deserialize<'de> for Shop {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        if program().0 == 1 {
            First::deserialize(from).map(|it| Self(it, 0))
        } else {
            Deserialize::deserialize(from).map(|(refunds, it)| Self(it, refunds))
        }
    }
}

impl Application for Shop {
    type Command = Order;
    type Response = u64;
    /// Whether it panics.
    type Query = bool;
    type Answer = u64;

    fn apply(&mut self, at: Position, order: &Order) -> u64 {
        self.apply_former(program().0, at, order)
    }

    fn apply_former(&mut self, version: u32, at: Position, order: &Order) -> u64 {
        let (it, flaw) = (&mut self.0, program().1);
        match order {
            Order::Nothing => {}
            Order::Add => it.stock += u64::from(version),
            Order::Visit | Order::Risky => it.visits.add(at, 1),
            Order::Tag => it.tags.extend((0..8).map(|it| (it, (0..8).collect()))),
            Order::Arm => it.alarm = Some(at.stamp.millis() + 3_000),
            Order::Ring => it.stock += it.alarm.take().map_or(0, |_| 100),
            Order::Refund(_) if flaw == Flaw::Undeclared => it.stock += 1_000,
            Order::Refund(_) if version == 1 => unreachable!("version 1 has no refunds"),
            Order::Refund(_) => self.1 += 1_000,
        }
        match (order, flaw) {
            (Order::Risky, Flaw::Panics) => panic!("out of stock"),
            (Order::Risky, Flaw::OtherResponse) => return 0,
            (Order::Risky, Flaw::OtherState) => it.hidden += 1,
            _ => {}
        }
        let total = self.answer(&false);
        APPLIED.with_borrow_mut(|it| it.push((CURRENT.get(), at.entry.index.number(), total)));
        total
    }

    fn answer(&self, panics: &bool) -> u64 {
        assert!(!panics, "no such shelf");
        self.0.stock + self.0.visits.get().unsigned_abs() + self.1
    }

    fn class(order: &Order) -> Class {
        match order {
            Order::Visit | Order::Risky => Class::Mergeable,
            Order::Ring => Class::Critical,
            _ => Class::Normal,
        }
    }

    fn merge(&mut self, other: &Self) {
        self.0.visits.merge(&other.0.visits);
    }

    fn version() -> u32 {
        program().0
    }

    fn version_needed_by(order: &Order) -> u32 {
        1 + u32::from(matches!(order, Order::Refund(_)) && program().1 != Flaw::Undeclared)
    }

    fn former_state(version: u32) -> Option<Former<Self>> {
        (version == 1 && program().0 > 1).then(|| Former::new(|it| Self(it, 0), |it| it.0.clone()))
    }

    fn due(&self) -> Option<(Stamp, Order)> {
        assert!(program().1 != Flaw::PanicsInDue || self.0.visits.get() == 0, "out of stock");
        self.0.alarm.map(|it| (Stamp::at_millis(it), Order::Ring))
    }
}

/// A shop, and how often its tables were upgraded.
type Tables = (Shop, u32);
type Notes = BTreeMap<Vec<u8>, Vec<u8>>;

/// What it has, and what it has after a crash.
#[derive(Default)]
pub(super) struct Store((Tables, Notes), Arc<Mutex<(Tables, Notes)>>);

impl Store {
    pub(super) fn reopen(&self) -> Self {
        Self(self.1.lock().unwrap().clone(), Arc::clone(&self.1))
    }
}

impl Database for Store {
    type Command = Order;
    type Response = u64;
    type Query = bool;
    type Answer = u64;
    type Transaction = Tables;
    type View = Tables;

    fn begin(&mut self) -> Result<Tables, Error> {
        self.view()
    }

    fn apply(it: &mut Tables, at: Position, order: &Order) -> Result<u64, Error> {
        Self::apply_former(it, program().0, at, order)
    }

    fn apply_former(
        it: &mut Tables,
        version: u32,
        at: Position,
        order: &Order,
    ) -> Result<u64, Error> {
        assert_eq!(it.1 + 1, version);
        Ok(it.0.apply_former(version, at, order))
    }

    fn commit(&mut self, tables: Tables, commit: Commit) -> Result<(), Error> {
        self.0.0 = tables;
        self.0.1.retain(|key, _| !commit.removed.contains(key));
        self.0.1.extend(commit.notes);
        if commit.is_durable {
            *self.1.lock().unwrap() = self.0.clone();
        }
        Ok(())
    }

    fn notes(&mut self) -> Result<Vec<Note>, Error> {
        Ok(self.0.1.clone().into_iter().collect())
    }

    fn view(&mut self) -> Result<Tables, Error> {
        Ok(self.0.0.clone())
    }

    fn answer(it: &Tables, panics: &bool) -> Result<u64, Error> {
        Ok(it.0.answer(panics))
    }

    fn export((it, _): &Tables, to: &mut dyn Write) -> Result<(), Error> {
        Ok(to.write_all(&postcard::to_stdvec(&(&it.0, it.1))?)?)
    }

    fn import(it: &mut Tables, from: &mut dyn Read) -> Result<(), Error> {
        Self::import_former(it, program().0, from)
    }

    fn import_former(it: &mut Tables, version: u32, from: &mut dyn Read) -> Result<(), Error> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        ((it.0.0, it.0.1), it.1) = (postcard::from_bytes(&bytes)?, version - 1);
        Ok(())
    }

    fn version() -> u32 {
        program().0
    }

    fn version_needed_by(order: &Order) -> u32 {
        Shop::version_needed_by(order)
    }

    fn upgrade(it: &mut Tables, to: u32) -> Result<(), Error> {
        it.1 += 1;
        assert_eq!(it.1 + 1, to);
        Ok(())
    }

    fn due(&mut self) -> Result<Option<(Stamp, Order)>, Error> {
        Ok(self.0.0.0.due())
    }

    fn digest(it: &mut Tables) -> Result<Option<u64>, Error> {
        Ok(Some(it.0.answer(&false) << 8 | it.0.0.hidden))
    }
}
