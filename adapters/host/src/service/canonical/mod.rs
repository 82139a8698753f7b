//! Encodes each `HashMap` and `HashSet` in one order. Where members may lie, they compare the bytes of states, responses and answers.
//!
//! Only the name of its type tells such a collection, or an iterator over one, from those whose order has a meaning (`order.rs`). Another
//! part of the value may refer to the order of an iterator, and then no iterator is sorted (`trial.rs`). All other values keep their bytes.

mod order;
#[cfg(test)]
mod tests;
mod trial;

use order::{is_hash_collection, is_hash_iterator};
use serde::de::DeserializeOwned;
use serde::ser::{self, Serialize, Serializer};
use std::any::type_name;
use trial::Trial;

/// A value that is encoded in this way.
#[derive(Debug)]
pub(crate) struct Canonical<T>(pub(crate) T);

impl<T: Serialize + DeserializeOwned> Serialize for Canonical<T> {
    #[inline]
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        canonical(&self.0).serialize(to)
    }
}

/// As `Canonical`, for a borrowed value.
#[inline]
pub fn canonical<T: Serialize + DeserializeOwned>(value: &T) -> impl Serialize {
    Part(value, if trial::may_sort(value) { Plan::SortAll } else { Plan::SortCollections })
}

/// What becomes of the items of hash collections and their iterators.
#[derive(Clone, Copy)]
enum Plan<'a> {
    SortAll,
    /// Iterators keep their order.
    SortCollections,
    /// Nothing is sorted, and some iterators lose their items.
    Try(&'a Trial),
}

impl Plan<'_> {
    /// The items of an `I`, which is a hash collection or an iterator over one.
    fn arrange<I: IntoIterator, T, K: Serialize>(
        self,
        items: impl Iterator<Item = T>,
        key: fn(&T) -> &K,
    ) -> Vec<T> {
        let mut items = Vec::from_iter(items);
        match (self, is_hash_collection::<I>()) {
            (Self::SortAll, _) | (Self::SortCollections, true) => {
                items.sort_by_cached_key(|it| postcard::to_stdvec(key(it)).ok());
            }
            (Self::Try(trial), false) if trial.empties(type_name::<I::IntoIter>(), items.len()) => {
                items.clear();
            }
            _ => {}
        }
        items
    }
}

/// A part of a [`Canonical`] value.
struct Part<'a, T>(T, Plan<'a>);

impl<T: Serialize> Serialize for Part<'_, T> {
    #[inline]
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(Sorting(to, self.1))
    }
}

/// A serializer, or one of its helpers.
struct Sorting<'a, S>(S, Plan<'a>);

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
        if is_hash_iterator::<I::IntoIter>() {
            self.0.collect_seq(self.1.arrange::<I, _, _>(all, |it| it))
        } else {
            self.0.collect_seq(all)
        }
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
        self,
        all: I,
    ) -> Result<S::Ok, S::Error> {
        let all = all.into_iter().map(|(key, value)| (Part(key, self.1), Part(value, self.1)));
        if is_hash_iterator::<I::IntoIter>() {
            self.0.collect_map(self.1.arrange::<I, _, _>(all, |it| &it.0))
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
