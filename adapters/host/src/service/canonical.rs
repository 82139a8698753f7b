//! Encodes each `HashMap` and `HashSet` in one order. Where members may lie, they compare the bytes of states, responses and answers.
//!
//! Only the name of its type tells such a collection from one whose order has a meaning. All other values keep their bytes.

use serde::ser::{self, Serialize, Serializer};

/// A value that is encoded in this way.
#[derive(Debug)]
pub struct Canonical<T>(pub T);

impl<T: Serialize> Serialize for Canonical<T> {
    #[inline]
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(Sorting(to))
    }
}

/// A serializer, or one of its helpers.
struct Sorting<S>(S);

#[inline]
fn has_no_order<I>() -> bool {
    let name = std::any::type_name::<I>();
    name.starts_with("&std::collections::hash") || name.starts_with("&hashbrown::")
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
            self.0.$name($($argument,)* &Canonical(it))
        }
    )*};
}

macro_rules! compound {
    ($($kind:ident: $name:ident($($argument:ident: $of:ty),*))*) => {$(
        type $kind = Sorting<S::$kind>;

        #[inline]
        fn $name(self, $($argument: $of),*) -> Result<Self::$kind, S::Error> {
            self.0.$name($($argument),*).map(Sorting)
        }
    )*};
}

impl<S: Serializer> Serializer for Sorting<S> {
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
        let all = all.into_iter().map(Canonical);
        if has_no_order::<I>() {
            self.0.collect_seq(sorted(all, |it| it))
        } else {
            self.0.collect_seq(all)
        }
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
        self,
        all: I,
    ) -> Result<S::Ok, S::Error> {
        let all = all.into_iter().map(|(key, value)| (Canonical(key), Canonical(value)));
        if has_no_order::<I>() {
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
        impl<S: ser::$kind> ser::$kind for Sorting<S> {
            type Ok = S::Ok;
            type Error = S::Error;

            $(#[inline]
            fn $name<T: Serialize + ?Sized>(&mut self, $($key: Name,)? it: &T) -> Result<(), S::Error> {
                self.0.$name($($key,)? &Canonical(it))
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

    #[test]
    fn an_order_with_a_meaning_is_kept() {
        let sets = vec![HashSet::from([2]), HashSet::from([1])];
        let it =
            (sets, BTreeMap::from([(-5, 'a'), (1, 'b')]), std::net::Ipv4Addr::LOCALHOST, "text");
        assert_eq!(to_stdvec(&Canonical(&it)), to_stdvec(&it));
    }
}
