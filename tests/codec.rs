//! What every implementation of `Codec` must do: decode what it has encoded, refuse every proper prefix of an
//! encoding, and accept only one encoding for each value.

use quickcheck::{Arbitrary, Gen, QuickCheck, Testable};
use quorate::bounded::List;
use quorate::codec::{Codec, Malformed, decode_all};
use std::fmt::Debug;

/// The most elements in a random collection.
const MOST: usize = 8;
/// Large enough for every random value.
type Bytes = List<u8, { 64 << 10 }>;

fn encoded<T: Codec>(value: &T) -> Bytes {
    let mut bytes = Bytes::new();
    value.encode(&mut bytes).expect("it fits");
    bytes
}

/// Whether the bytes are malformed, or begin with the only encoding of a value.
fn is_canonical<T: Codec>(bytes: &[u8]) -> bool {
    let mut rest = bytes;
    match T::decode(&mut rest) {
        Ok(value) => encoded(&value)[..] == bytes[..bytes.len() - rest.len()],
        Err(Malformed) => true,
    }
}

fn check(property: impl Testable) {
    QuickCheck::new().rng(Gen::new(MOST)).tests(500).quickcheck(property);
}

fn keeps_the_contract<T: Codec + Arbitrary + PartialEq + Debug>() {
    fn round_trip<T: Codec + PartialEq>(value: T, behind: u8) -> bool {
        let mut bytes = encoded(&value);
        let whole = decode_all::<T>(&bytes).as_ref() == Ok(&value);
        bytes.push(behind).unwrap();
        let mut rest = &bytes[..];
        let front = T::decode(&mut rest);
        whole && front == Ok(value) && rest == [behind] && decode_all::<T>(&bytes).is_err()
    }
    fn prefixes<T: Codec>(value: T) -> bool {
        let bytes = encoded(&value);
        (0..bytes.len()).all(|length| T::decode(&mut &bytes[..length]).is_err())
    }
    fn single_encoding<T: Codec>(value: T, at: usize, byte: u8, other: Vec<u8>) -> bool {
        let mut bytes = encoded(&value).to_vec();
        let length = bytes.len().max(1);
        bytes.get_mut(at % length).into_iter().for_each(|it| *it = byte);
        is_canonical::<T>(&bytes) && is_canonical::<T>(&other)
    }
    check(round_trip as fn(T, u8) -> bool);
    check(prefixes as fn(T) -> bool);
    check(single_encoding as fn(T, usize, u8, Vec<u8>) -> bool);
}

#[test]
fn numbers_tuples_and_options_keep_the_contract() {
    keeps_the_contract::<(u8, u16, u32, u64, u128)>();
    keeps_the_contract::<(i8, i16, i32, i64, i128)>();
    keeps_the_contract::<bool>();
    keeps_the_contract::<(Option<bool>, Result<u8, (bool,)>)>();
    keeps_the_contract::<(u8, u8, u8, u8, u8, u8, u8, (bool, ()))>();
}

#[cfg(feature = "alloc")]
mod collections {
    use super::*;
    use quorate::codec::{NoRoom, Sink};
    use std::collections::{BTreeMap, BTreeSet};

    #[test]
    fn strings_lists_and_arrays_keep_the_contract() {
        keeps_the_contract::<String>();
        keeps_the_contract::<Vec<u8>>();
        keeps_the_contract::<Vec<(String, Option<i64>)>>();
        keeps_the_contract::<([u8; 3], [bool; 2], [String; 2])>();
    }

    #[test]
    fn maps_and_sets_keep_the_contract() {
        keeps_the_contract::<BTreeMap<u8, bool>>();
        keeps_the_contract::<BTreeMap<String, BTreeMap<u8, Vec<u8>>>>();
        keeps_the_contract::<BTreeSet<u8>>();
        keeps_the_contract::<BTreeSet<(bool, String)>>();
    }

    #[test]
    fn a_set_with_elements_out_of_order_is_malformed() {
        let of = |keys: &[u8]| decode_all(&[&[2, 0, 0, 0], keys].concat());
        assert_eq!(of(&[1, 2]), Ok(BTreeSet::from([1_u8, 2])));
        assert_eq!(of(&[2, 1]), Err(Malformed));
        assert_eq!(of(&[1, 1]), Err(Malformed));
    }

    /// A type whose encoding is empty, against the rules.
    #[derive(PartialEq, Debug)]
    struct Empty(u64);

    impl Codec for Empty {
        fn encode<S: Sink + ?Sized>(&self, _: &mut S) -> Result<(), NoRoom> {
            Ok(())
        }
        fn decode(_: &mut &[u8]) -> Result<Self, Malformed> {
            Ok(Self(0))
        }
    }

    #[test]
    fn a_length_without_elements_allocates_nothing() {
        // Memory for all elements would be 64 TiB.
        type Large = [u64; 2_048];
        let bytes = [0xff; 8];
        assert_eq!(decode_all::<Vec<Large>>(&bytes), Err(Malformed));
        assert_eq!(Large::decode_each(u32::MAX as usize, &mut &bytes[..]), Err(Malformed));
        assert_eq!(decode_all::<Vec<Empty>>(&[0, 0, 1, 0]), Err(Malformed));
        assert_eq!(decode_all::<String>(&bytes), Err(Malformed));
        assert_eq!(decode_all::<BTreeMap<Large, Large>>(&bytes), Err(Malformed));
    }
}

#[test]
fn the_length_of_a_bounded_list_has_one_encoding() {
    let decoded =
        |head: &[u8], count| decode_all::<List<u8, 256>>(&[head, &vec![7; count]].concat());
    for (head, count) in
        [(&[0][..], 0), (&[254], 254), (&[255, 255, 0, 0, 0], 255), (&[255, 0, 1, 0, 0], 256)]
    {
        let list = decoded(head, count).unwrap();
        assert_eq!(list[..], vec![7; count]);
        assert_eq!(encoded(&list)[..], [head, &list].concat());
    }
    assert_eq!(decoded(&[255, 0, 0, 0, 0], 0), Err(Malformed));
    assert_eq!(decoded(&[255, 254, 0, 0, 0], 254), Err(Malformed));
    assert_eq!(decoded(&[255, 1, 1, 0, 0], 257), Err(Malformed), "beyond the capacity");
    assert_eq!(decoded(&[255; 5], 0), Err(Malformed));
    assert_eq!(decoded(&[3], 2), Err(Malformed));
}

#[test]
fn a_declared_encoding_has_the_numbers_and_the_order_of_its_declaration() {
    #[derive(PartialEq, Debug)]
    struct Pair<T>(T, [u8; 2]);
    quorate::impl_codec!(struct Pair<T>(first, second));
    #[derive(PartialEq, Debug)]
    enum Command {
        Clear,
        Set(Pair<u16>),
        Move { sink: u8, bytes: bool },
    }
    quorate::impl_codec!(enum Command { 255 => Clear, 0 => Set(pair), 7 => Move { bytes, sink } });

    let all =
        [Command::Clear, Command::Set(Pair(1, [2, 3])), Command::Move { sink: 9, bytes: true }];
    let bytes = [255, 0, 1, 0, 2, 3, 7, 1, 9];
    assert_eq!(encoded(&all)[..], bytes);
    assert_eq!(decode_all(&bytes), Ok(all));
    for wrong in [&[][..], &[1], &[0, 1, 0, 2], &[7, 2, 9]] {
        assert_eq!(decode_all::<Command>(wrong), Err(Malformed));
    }
}
