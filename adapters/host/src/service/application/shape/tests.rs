use super::*;
use crate::service::application::{Application, Former};
use quorate::Position;
use quorate::lease::Table;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::marker::PhantomData;
use std::num::NonZeroU8;
use std::time::Duration;

macro_rules! types {
    ($($it:item)*) => { $(#[derive(Clone, Debug, Serialize, Deserialize)] $it)* };
}

types! {
    struct Item { stock: i64, sold: i64 }
    struct Swapped { sold: i64, stock: i64 }
    struct Renamed { left: i64, #[serde(alias = "gone", alias = "taken")] sold: i64 }
    struct Unsigned { stock: i64, sold: u64 }
    struct Short { stock: i64 }
    struct Endless(Box<Endless>);
    enum Order { Deliver(i64), Sell(i64) }
    enum Appended { #[serde(alias = "Bring")] Deliver { count: i64 }, Sell(i64), Refund(i64) }
    enum Inserted { Deliver(i64), Refund(i64), Sell(i64) }
    enum Other { Add(i64), Set(i64) }
    enum Tree<T> { Fork(Box<Tree<T>>, u8), Json(Value), Leaf { json: Value, all: BTreeMap<String, (NonZeroU8, Option<T>)> } }
}

fn compared<Old: DeserializeOwned, New: DeserializeOwned>() -> Result<(), String> {
    Shape::of::<New>(99).fits(&Shape::of::<Old>(99), "It", true)
}

#[track_caller]
fn names(refusal: Result<(), String>, words: &str) {
    assert!(refusal.as_ref().is_err_and(|it| it.contains(words)), "{refusal:?}");
}

#[test]
fn a_change_of_the_encoding_is_named() {
    names(compared::<Item, Swapped>(), "`It.sold` has place 1 in this program, and place 2 there");
    names(compared::<Item, Unsigned>(), "`It.sold` is u64 in this program, and i64 there");
    names(compared::<Short, Item>(), "only this program has `It.sold`");
    names(compared::<Item, Short>(), "lacks `It.sold`");
    names(compared::<Appended, Order>(), "lacks `It.Refund`");
    names(compared::<Tree<Order>, Tree<Inserted>>(), "`It.Leaf.all.1.1.Sell` has place 3");
    names(compared::<(Tree<u8>, u8), (Tree<i8>, u8)>(), "is i8");
}

#[test]
fn what_keeps_the_encoding_or_cannot_be_traced_fits() {
    compared::<Item, Renamed>().unwrap();
    compared::<Tree<Order>, Tree<Appended>>().unwrap();
    compared::<BTreeMap<i64, Short>, Vec<Item>>().unwrap();
    compared::<Duration, (u64, u32)>().unwrap();
    compared::<Value, Item>().unwrap();
    compared::<Item, Endless>().unwrap();
    Shape::of::<Tree<u8>>(3).fits(&Shape::of::<Tree<i8>>(99), "It", true).unwrap();
}

/// A text that is checked when it is decoded, as dates and addresses are.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Checked<const SEPARATOR: char, const PARTS: usize>(String);

impl<const SEPARATOR: char, const PARTS: usize> TryFrom<String> for Checked<SEPARATOR, PARTS> {
    type Error = &'static str;

    fn try_from(it: String) -> Result<Self, Self::Error> {
        if it.split(SEPARATOR).count() == PARTS { Ok(Self(it)) } else { Err("another form") }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "Vec<u8>")]
struct Id<const LENGTH: usize>(Vec<u8>);

impl<const LENGTH: usize> TryFrom<Vec<u8>> for Id<LENGTH> {
    type Error = &'static str;

    fn try_from(it: Vec<u8>) -> Result<Self, Self::Error> {
        if it.len() == LENGTH { Ok(Self(it)) } else { Err("another length") }
    }
}

type Date = Checked<'-', 3>;
type Mail = Checked<'@', 2>;
/// The tracer finds no value of it.
pub(crate) type Rare = Checked<'|', 2>;

pub(crate) fn rare() -> Rare {
    Checked("a|b".to_owned())
}

types! {
    struct Guest { id: Id<20>, mail: Mail, visits: NonZeroU8 }
    enum Stay { Both(Box<Stay>, Box<Stay>), Secret(Rare), Night { from: Date, guest: (Guest, bool) } }
    struct Row<T>(Date, Mail, T);
    enum Booking<A, B, C> { Book(Date, A), Pay(Id<16>, bool, B), Extend(Stay, [Date; 2], (Mail, C)) }
    struct Named<T> { rare: Rare, amount: T }
}

#[test]
fn a_type_that_checks_its_content_hides_nothing_behind_it() {
    type Old = Booking<u64, u64, u64>;
    names(compared::<Old, Booking<i64, u64, u64>>(), "`It.Book.1` is i64");
    names(compared::<Old, Booking<u64, i64, u64>>(), "`It.Pay.2` is i64");
    names(compared::<Old, Booking<u64, u64, i64>>(), "`It.Extend.2.1` is i64");
    names(compared::<(String, u64), (String, i64)>(), "`It.1` is i64");
    names(compared::<Row<u64>, Row<i64>>(), "`It.2` is i64");
    names(compared::<BTreeMap<Rare, Row<u64>>, BTreeMap<Rare, Row<i64>>>(), "`It.1.2` is i64");
    names(compared::<Named<u64>, Named<i64>>(), "`It.amount` is i64");
}

types! {
    struct Sealed { rare: Rare, rest: Vec<u8> }
    enum Sale<A, B> { Unused(Checked<'%', 2>, u8), Sell(u8, Sealed, A, Option<(Checked<'^', 2>, B)>) }
}

#[test]
fn a_private_format_hides_nothing_once_a_value_has_it() {
    fn shape<A: DeserializeOwned, B: DeserializeOwned>(examples: &mut Examples) -> Shape {
        Shape::with::<Sale<A, B>>(99, examples)
    }
    let sealed = Sealed { rare: rare(), rest: vec![7; 5_000] };
    let value = Sale::Sell(9, sealed, 100_u64, Some((Checked("a^b".to_owned()), 100_u64)));
    let mut examples = Examples::of(&value);
    let old = shape::<u64, u64>(&mut examples);

    let mut kept = Examples::new(Vec::from_iter(examples.used));
    assert_eq!(kept.offered, [b"\x03a^b", b"\x03a|b"]);
    assert_eq!(shape::<u64, u64>(&mut kept), old);
    names(shape::<i64, u64>(&mut kept).fits(&old, "It", true), "`It.Sell.2` is i64");
    names(shape::<u64, i64>(&mut kept).fits(&old, "It", true), "`It.Sell.3.1` is i64");
}

/// Released programs see nothing behind a date.
#[test]
fn the_shapes_of_released_programs_fit_in_both_directions() {
    let part = |form| Part { names: Vec::new(), form };
    let fields = Form::Fields(vec![part(1), part(2), part(2)]);
    let released = Shape(vec![fields, Form::Plain("a string".to_owned()), Form::Unknown]);
    let own = Shape::of::<Row<u64>>(99);
    own.fits(&released, "It", true).unwrap();
    released.fits(&own, "It", true).unwrap();
}

/// A version with the state and the answer `S`, the command `C`, and the former state `F`.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct App<const VERSION: u32, S, C, F = S>(
    Option<S>,
    #[serde(skip)] PhantomData<(C, F)>,
);

impl<const VERSION: u32, S, C, F> Default for App<VERSION, S, C, F> {
    fn default() -> Self {
        Self(None, PhantomData)
    }
}

pub(crate) trait Data:
    Clone + Debug + Serialize + DeserializeOwned + Send + 'static
{
}
impl<T: Clone + Debug + Serialize + DeserializeOwned + Send + 'static> Data for T {}

impl<const VERSION: u32, S: Data, C: Data, F: Data> Application for App<VERSION, S, C, F> {
    type Command = C;
    type Response = ();
    type Query = ();
    type Answer = Option<S>;

    fn apply(&mut self, _: Position, _: &C) {}

    fn answer(&self, (): &()) -> Option<S> {
        None
    }

    fn version() -> u32 {
        VERSION
    }

    fn former_state(_: u32) -> Option<Former<Self>> {
        Some(Former::new(|_: Option<F>| Self::default(), |_| None))
    }
}

type First = App<1, Short, Order>;
type Second = App<2, Item, Appended, Short>;

#[test]
fn a_folder_takes_other_versions_that_read_it_rightly() {
    check_upgrade::<First, Second>().unwrap();
    check_upgrade::<Second, First>().unwrap();
    names(check_upgrade::<First, App<1, Item, Order>>(), "count `version` up");
    names(check_upgrade::<First, App<2, Item, Order>>(), "`State.sold`; let `former_state(1)`");
    names(check_upgrade::<First, App<2, Short, Inserted>>(), "`Command.Sell`");
    names(check_upgrade::<First, App<1, Short, Other>>(), "its own folder");
}

#[test]
fn a_client_is_refused_only_what_would_be_misread() {
    let refused = |own: &[u8], told: &[u8]| {
        [true, false].map(|it| Interface::compare(own, told).of(it).is_some())
    };
    let (first, leases) = (Interface::of::<First>(), Interface::of_service::<Table>());
    for (other, wanted) in [
        (Interface::of::<App<2, Short, Appended>>(), [false, false]),
        (Interface::of::<Second>(), [false, true]),
        (Interface::of::<App<1, Short, Other>>(), [true, true]),
        (Interface::of::<App<1, Short, i64>>(), [true, true]),
    ] {
        assert_eq!([refused(&first, &other), refused(&other, &first)], [wanted; 2]);
    }
    assert_eq!([refused(&first, &leases), refused(&leases, &first)], [[true, true], [true, false]]);
    assert_eq!(refused(&first, &[]), [false; 2], "an earlier release");
}
