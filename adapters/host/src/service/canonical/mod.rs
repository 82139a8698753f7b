//! Encodes each `HashMap` and `HashSet` in one order. Where members may lie, they compare the bytes of states, responses and answers.
//!
//! Only the name of its type tells such a collection, or an iterator over one, from those whose order has a meaning (`order.rs`). Lists
//! that may be columns of one collection stay as they are, because sorting would part their rows. All other values keep their bytes.

mod order;

use order::{List, Lists, Size, Unordered};
use serde::ser::{self, Serialize, Serializer};
use std::any::type_name;
use std::cell::LazyCell;

/// A value that is encoded in this way.
#[derive(Debug)]
pub struct Canonical<T>(pub T);

impl<T: Serialize> Serialize for Canonical<T> {
    #[inline]
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let lists = LazyCell::new(|| Lists::of(&self.0));
        self.0.serialize(Sorting(to, &|list| lists.has_partner_of(list)))
    }
}

/// Whether the whole value has a list whose items may belong to those of this one.
type HasPartner<'a> = &'a dyn Fn(&List) -> bool;

/// A part of a [`Canonical`] value.
struct Part<'a, T>(T, HasPartner<'a>);

impl<T: Serialize> Serialize for Part<'_, T> {
    #[inline]
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(Sorting(to, self.1))
    }
}

/// A serializer, or one of its helpers.
struct Sorting<'a, S>(S, HasPartner<'a>);

#[inline]
fn is_hash_collection<I>() -> bool {
    let name = type_name::<I>();
    name.starts_with("&std::collections::hash") || name.starts_with("&hashbrown::")
}

#[inline]
fn may_sort(iterator: Name, size: Size, has_partner: HasPartner<'_>) -> bool {
    Unordered::of(iterator).is_some_and(|source| !has_partner(&List { source, iterator, size }))
}

fn sorted<T, K: Serialize>(all: impl IntoIterator<Item = T>, key: fn(&T) -> &K) -> Vec<T> {
    let mut all = Vec::from_iter(all);
    all.sort_by_cached_key(|it| postcard::to_stdvec(key(it)).ok());
    all
}

type Name = &'static str;

macro_rules! plain {
    ($($name:ident($($argument:ident: $of:ty),*))*) => {$(
        #[inline]
        fn $name(self, $($argument: $of),*) -> Result<S::Ok, S::Error> {
            self.0.$name($($argument),*)
        }
    )*};
}

macro_rules! wrapping {
    ($($name:ident($($argument:ident: $of:ty),*))*) => {$(
        #[inline]
        fn $name<T: Serialize + ?Sized>(self, $($argument: $of,)* it: &T) -> Result<S::Ok, S::Error> {
            self.0.$name($($argument,)* &Part(it, self.1))
        }
    )*};
}

macro_rules! compound {
    ($($kind:ident: $name:ident($($argument:ident: $of:ty),*))*) => {$(
        type $kind = Sorting<'a, S::$kind>;

        #[inline]
        fn $name(self, $($argument: $of),*) -> Result<Self::$kind, S::Error> {
            self.0.$name($($argument),*).map(|it| Sorting(it, self.1))
        }
    )*};
}

impl<'a, S: Serializer> Serializer for Sorting<'a, S> {
    type Ok = S::Ok;
    type Error = S::Error;

    plain! {
        serialize_i8(it: i8) serialize_i16(it: i16) serialize_i32(it: i32) serialize_i64(it: i64) serialize_i128(it: i128)
        serialize_u8(it: u8) serialize_u16(it: u16) serialize_u32(it: u32) serialize_u64(it: u64) serialize_u128(it: u128)
        serialize_bool(it: bool) serialize_char(it: char) serialize_f32(it: f32) serialize_f64(it: f64)
        serialize_str(it: &str) serialize_bytes(it: &[u8]) serialize_none() serialize_unit()
        serialize_unit_struct(name: Name) serialize_unit_variant(name: Name, nth: u32, variant: Name)
    }
    wrapping! {
        serialize_some() serialize_newtype_struct(name: Name) serialize_newtype_variant(name: Name, nth: u32, variant: Name)
    }
    compound! {
        SerializeSeq: serialize_seq(length: Option<usize>)
        SerializeMap: serialize_map(length: Option<usize>)
        SerializeTuple: serialize_tuple(length: usize)
        SerializeStruct: serialize_struct(name: Name, length: usize)
        SerializeTupleStruct: serialize_tuple_struct(name: Name, length: usize)
        SerializeTupleVariant: serialize_tuple_variant(name: Name, nth: u32, variant: Name, length: usize)
        SerializeStructVariant: serialize_struct_variant(name: Name, nth: u32, variant: Name, length: usize)
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, all: I) -> Result<S::Ok, S::Error> {
        let all = all.into_iter().map(|it| Part(it, self.1));
        if is_hash_collection::<I>()
            || may_sort(type_name::<I::IntoIter>(), all.size_hint(), self.1)
        {
            self.0.collect_seq(sorted(all, |it| it))
        } else {
            self.0.collect_seq(all)
        }
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
        self,
        all: I,
    ) -> Result<S::Ok, S::Error> {
        let all = all.into_iter().map(|(key, value)| (Part(key, self.1), Part(value, self.1)));
        if Unordered::of(type_name::<I::IntoIter>()).is_some() {
            self.0.collect_map(sorted(all, |it| &it.0))
        } else {
            self.0.collect_map(all)
        }
    }

    fn is_human_readable(&self) -> bool {
        self.0.is_human_readable()
    }
}

macro_rules! parts {
    ($($kind:ident: $($name:ident($($key:ident)?)),*;)*) => {$(
        impl<S: ser::$kind> ser::$kind for Sorting<'_, S> {
            type Ok = S::Ok;
            type Error = S::Error;

            $(#[inline]
            fn $name<T: Serialize + ?Sized>(&mut self, $($key: Name,)? it: &T) -> Result<(), S::Error> {
                self.0.$name($($key,)? &Part(it, self.1))
            })*

            #[inline]
            fn end(self) -> Result<S::Ok, S::Error> {
                self.0.end()
            }
        }
    )*};
}

parts! {
    SerializeSeq: serialize_element();
    SerializeMap: serialize_key(), serialize_value();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeStruct: serialize_field(name);
    SerializeStructVariant: serialize_field(name);
}

#[cfg(test)]
#[allow(clippy::disallowed_types, reason = "their order is what is tested")]
mod tests {
    use super::*;
    use postcard::to_stdvec;
    use std::collections::{BTreeMap, HashMap, HashSet};

    #[derive(serde::Serialize)]
    enum Tree {
        Leaf { set: Option<HashSet<u8>> },
        Fork(HashMap<u8, Self>),
    }

    #[test]
    fn equal_values_have_equal_bytes() {
        let leaf = |it| (it, Tree::Leaf { set: Some((0..50).collect()) });
        let bytes =
            || to_stdvec(&Canonical(vec![Tree::Fork((0..50).map(leaf).collect())])).unwrap();
        assert_eq!(bytes(), bytes());
    }

    /// Encodes what a function makes of a value, as `serialize_with` does.
    struct With<'a, T, I>(&'a T, fn(&'a T) -> I);

    impl<T, I: IntoIterator<Item: Serialize>> Serialize for With<'_, T, I> {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.collect_seq(self.1(self.0))
        }
    }

    struct Swapped<'a>(&'a Shelves);

    impl Serialize for Swapped<'_> {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.collect_map(self.0.iter().map(|(key, value)| (value, key)))
        }
    }

    type Shelves = HashMap<(u8, u8), u8>;

    fn shelves() -> Shelves {
        (0..50).map(|it| ((it, it), 99 - it)).collect()
    }

    fn bytes(value: impl Serialize) -> Vec<u8> {
        to_stdvec(&Canonical(value)).unwrap()
    }

    #[test]
    fn iterators_of_hash_collections_are_sorted() {
        let all = || {
            let map = &shelves();
            let sets = &[0..40, 20..60].map(HashSet::<u8>::from_iter);
            [
                bytes(With(map, HashMap::iter)),
                bytes(With(map, HashMap::keys)),
                bytes(With(map, HashMap::values)),
                bytes(With(map, Clone::clone)),
                bytes(With(map, |it| it.clone().into_values())),
                bytes(With(map, |it| it.keys().zip(it.values()))),
                bytes(With(map, |it| it.values().copied().filter(|it| *it > 60).map(u64::from))),
                bytes(With(map, |it| it.values().map(Clone::clone as fn(&u8) -> u8))),
                bytes((With(map, HashMap::iter), With(map, HashMap::values), map)),
                bytes(Swapped(map)),
                bytes((With(&sets[0], HashSet::iter), With(&sets[1], |it| it.iter().copied()))),
                bytes(With(sets, |[one, other]| one.union(other))),
                bytes(With(sets, |[one, other]| one.difference(other))),
            ]
        };
        assert_eq!(all(), all());
    }

    #[test]
    fn an_iterator_whose_order_may_have_a_meaning_is_not_sorted() {
        let map = &shelves();
        let maps = &vec![HashMap::from([(2, 2)]), HashMap::from([(1, 1)])];
        let all = (
            With(maps, |it| it.iter().map(HashMap::len).zip([9, 8])),
            With(maps, |it| it.iter().rev().cloned().rev()),
            With(map, |it| [&200].into_iter().chain(it.values())),
            With(map, |it| Vec::from_iter(it.values())),
            With(map, |it| (0..50).rev().zip(it.values())),
        );
        assert_eq!(Ok(bytes(&all)), to_stdvec(&all));
    }

    #[test]
    fn the_columns_of_a_map_keep_their_rows() {
        let map = &shelves();
        for columns in [
            bytes((With(map, HashMap::keys), With(map, HashMap::values))),
            bytes((With(map, HashMap::keys), With(map, |it| it.iter().map(|it| it.1)))),
        ] {
            let (keys, values): (Vec<_>, Vec<_>) = postcard::from_bytes(&columns).unwrap();
            assert_eq!(&keys.into_iter().zip(values).collect::<Shelves>(), map);
        }
    }

    #[test]
    fn an_order_with_a_meaning_is_kept() {
        let sets = vec![HashSet::from([2]), HashSet::from([1])];
        let it =
            (sets, BTreeMap::from([(-5, 'a'), (1, 'b')]), std::net::Ipv4Addr::LOCALHOST, "text");
        assert_eq!(to_stdvec(&Canonical(&it)), to_stdvec(&it));
    }
}
