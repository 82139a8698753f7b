#![allow(clippy::disallowed_types, reason = "their order is what is tested")]

use super::Canonical;
use crate::service::round_trip::encode_sorted;
use postcard::{from_bytes, to_stdvec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::Mutex;

type Shelves = HashMap<u8, u8>;
type Tags = HashSet<u8>;
type Column = Vec<u8>;

/// Encodes the iterator that a function makes, as `serialize_with` does.
struct Seq<F>(F);

impl<F: Fn() -> I, I: IntoIterator<Item: Serialize>> Serialize for Seq<F> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(self.0())
    }
}

struct Map<F>(F);

impl<F: Fn() -> I, I: Iterator<Item = (u8, u8)>> Serialize for Map<F> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(self.0())
    }
}

/// Declares types with their content, what they write, and how they read that.
macro_rules! types {
    ($($name:ident($it:ident: $of:ty) => $written:expr, $read:pat_param = $form:ty => $content:expr;)*) => {$(
        #[derive(PartialEq, Debug)]
        struct $name($of);

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                let $it = &self.0;
                $written.serialize(to)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                <$form>::deserialize(from).map(|$read| Self($content))
            }
        }
    )*};
}

fn shelves<M: FromIterator<(u8, u8)>>(count: u8) -> M {
    (0..count).map(|it| (it, 199 - it)).collect()
}

fn zipped<M: FromIterator<(u8, u8)>>(keys: Column, values: Column) -> M {
    keys.into_iter().zip(values).collect()
}

fn swapped(map: &Shelves) -> impl Iterator<Item = (u8, u8)> {
    map.iter().map(|(key, value)| (*value, *key))
}

/// All closures of one function have the same name.
fn column(map: &Shelves, is_key: bool) -> impl Serialize {
    Seq(move || map.iter().map(move |(key, value)| if is_key { key } else { value }))
}

/// Each value has new hash collections, whose order is random. Two items are sorted by chance in half of them.
#[track_caller]
fn comes_back<T: Serialize + DeserializeOwned + PartialEq + Debug>(make: impl Fn(u8) -> T) {
    for value in [0, 1, 2, 3, 40].repeat(30).into_iter().map(make) {
        assert_eq!(from_bytes::<T>(&encode_sorted(&value).unwrap()).unwrap(), value);
    }
}

#[track_caller]
fn is_sorted<T: Serialize + DeserializeOwned + PartialEq + Debug>(make: impl Fn(u8) -> T) {
    let bytes = encode_sorted(&make(40)).unwrap();
    assert_eq!(to_stdvec(&Canonical(make(40))).unwrap(), bytes);
    comes_back(make);
}

#[test]
fn equal_values_have_equal_bytes() {
    #[derive(PartialEq, Debug, Serialize, Deserialize)]
    enum Tree {
        Leaf { set: Option<Tags> },
        Fork(HashMap<u8, Self>),
    }
    let leaf = |it| (it, Tree::Leaf { set: Some((0..it).collect()) });
    is_sorted(|count| vec![Tree::Fork((0..count).map(leaf).collect())]);
}

types! {
    Pairs(it: Shelves) => Seq(|| it.iter()), all = Shelves => all;
    Owned(it: Shelves) => Seq(|| it.clone()), all = Shelves => all;
    Zipped(it: Shelves) => Seq(|| it.keys().zip(it.values())), all = Shelves => all;
    Swapped(it: Shelves) => Map(|| swapped(it)), all = Shelves => swapped(&all).collect();
    Keys(it: Shelves) => Seq(|| it.keys()), all = Column => all.iter().map(|it| (*it, 199 - it)).collect();
    Values(it: Shelves) => Seq(|| it.values().map(Clone::clone as fn(&u8) -> u8)), all = Column => all.iter().map(|it| (199 - it, *it)).collect();
    Filtered(it: Tags) => Seq(|| it.iter().copied().filter(|it| *it < 99)), all = Tags => all;
    Union(it: Tags) => Seq(|| it.union(it)), all = Tags => all;
    Nested(it: HashMap<u8, Box<Pairs>>) => Seq(|| it.iter()), all = HashMap<u8, Box<Pairs>> => all;
}

#[test]
fn iterators_of_hash_collections_are_sorted() {
    is_sorted(|it| Pairs(shelves(it)));
    is_sorted(|it| Owned(shelves(it)));
    is_sorted(|it| Zipped(shelves(it)));
    is_sorted(|it| Swapped(shelves(it)));
    is_sorted(|it| (Filtered((0..it).collect()), Union((0..it).collect())));
    is_sorted(|it| Nested((0..it.min(9)).map(|it| (it, Box::new(Pairs(shelves(it))))).collect()));
}

#[test]
fn lists_that_only_have_the_same_length_are_sorted() {
    is_sorted(|it| (Keys(shelves(it)), Values(shelves(it)), Column::from_iter((0..it).rev())));
}

type Fixed = HashMap<u8, u8, BuildHasherDefault<DefaultHasher>>;

types! {
    KeysAndVec(it: Shelves) => (Seq(|| it.keys()), Vec::from_iter(it.values())), (k, v) = (Column, Column) => zipped(k, v);
    VecAndValues(it: Shelves) => (Vec::from_iter(it.keys()), Seq(|| it.values())), (k, v) = (Column, Column) => zipped(k, v);
    OfFixedOrder(it: Fixed) => (Seq(|| it.keys()), Vec::from_iter(it.values())), (k, v) = (Column, Column) => zipped(k, v);
    KeysAndText(it: Shelves) => (Seq(|| it.keys()), String::from_iter(it.values().map(|it| char::from(*it)))),
        (k, text) = (Column, String) => zipped(k, text.chars().map(|it| it as u8).collect());
    Indexed(it: Shelves) => (Vec::from_iter(it.keys()), Seq(|| it.values())),
        (k, v) = (Column, Column) => k.iter().enumerate().map(|(nth, key)| (*key, v[nth])).collect();
    MapAndVec(it: Shelves) => (Map(|| it.keys().map(|it| (*it, 0))), Vec::from_iter(it.values())),
        (k, v) = (Vec<(u8, u8)>, Column) => zipped(k.iter().map(|it| it.0).collect(), v);
    Favourite(it: (Tags, Option<u8>)) => (Seq(|| it.0.iter()), it.0.iter().position(|tag| Some(*tag) == it.1)),
        (all, nth) = (Column, Option<usize>) => (all.iter().copied().collect(), nth.and_then(|it| all.get(it).copied()));
}

#[test]
fn an_iterator_keeps_the_order_to_which_another_part_refers() {
    comes_back(|it| KeysAndVec(shelves(it)));
    comes_back(|it| VecAndValues(shelves(it)));
    comes_back(|it| OfFixedOrder(shelves(it)));
    comes_back(|it| KeysAndText(shelves(it)));
    comes_back(|it| Indexed(shelves(it)));
    comes_back(|it| MapAndVec(shelves(it)));
    comes_back(|it| Favourite(((0..it).collect(), it.checked_sub(1))));
    comes_back(|it| (Pairs(shelves(it)), vec![Some(KeysAndVec(shelves(it)))]));
}

types! {
    Columns(it: Shelves) => (Seq(|| it.keys()), Seq(|| it.values())), (k, v) = (Column, Column) => zipped(k, v);
    Alike(it: Shelves) => (column(it, true), column(it, false)), (k, v) = (Column, Column) => zipped(k, v);
    Transposed(it: [Shelves; 2]) => [true, false].map(|is_key| it.each_ref().map(|it| column(it, is_key))),
        [[k, l], [v, w]] = [[Column; 2]; 2] => [zipped(k, v), zipped(l, w)];
}

#[test]
fn the_columns_of_a_map_keep_their_rows() {
    comes_back(|it| Columns(shelves(it)));
    comes_back(|it| Alike(shelves(it)));
    comes_back(|it| Transposed([shelves(it), shelves(it)]));
}

types! {
    Headed(it: Tags) => Seq(|| [&200].into_iter().chain(it)), all = Column => all.into_iter().skip(1).collect();
    Ranked(it: Tags) => Seq(|| (0..99_u8).rev().zip(it)), all = Vec<(u8, u8)> => all.iter().map(|it| it.1).collect();
    Reversed(it: Vec<Tags>) => Seq(|| it.iter().rev().cloned().rev()), all = Vec<Tags> => all;
}

#[test]
fn an_order_with_a_meaning_is_kept() {
    let sets = vec![Tags::from([2]), Tags::from([1])];
    let iterators = (Headed((0..40).collect()), Ranked((0..40).collect()), Reversed(sets.clone()));
    let it =
        (iterators, sets, BTreeMap::from([(-5, 'a'), (1, 'b')]), std::net::Ipv4Addr::LOCALHOST);
    assert_eq!(encode_sorted(&it).ok(), to_stdvec(&it).ok());
}

/// serde locks a `Mutex` while it encodes the content.
#[test]
fn a_value_is_not_encoded_within_its_own_encoding() {
    #[derive(Deserialize)]
    struct Locked(Mutex<Pairs>);

    impl Serialize for Locked {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            self.0.try_lock().expect("the lock is free").serialize(to)
        }
    }
    encode_sorted(&Locked(Mutex::new(Pairs(shelves(9))))).unwrap();
}
