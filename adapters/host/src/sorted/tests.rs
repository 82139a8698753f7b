//! The same changes must have the same results as in the standard library.

use super::{SortedMap, SortedSet};
use quorate::rng::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, RandomState};
use std::ops::Bound;

type Pair = (SortedMap<u64, u64>, BTreeMap<u64, u64>);

/// Makes one random change in both maps. While they grow, most changes are insertions.
fn change((ours, plain): &mut Pair, rng: &mut Rng, key: u64, grows: bool) {
    let value = rng.draw() % 100;
    match rng.draw() % if grows { 1_000 } else { 4_000 } {
        0 => {
            let (mut seen, mut expected) = (Vec::new(), Vec::new());
            ours.retain(|key, it| (seen.push(*key), *it >= value).1);
            plain.retain(|key, it| (expected.push(*key), *it >= value).1);
            assert_eq!(seen, expected);
        }
        1 => {
            let (upper, expected) = (ours.split_off(&key), plain.split_off(&key));
            assert!(upper.iter().eq(&expected) && ours.iter().eq(&*plain));
            assert_eq!((upper.len(), ours.len()), (expected.len(), plain.len()));
            if value < 50 {
                (*ours, *plain) = (upper, expected);
            }
        }
        2..500 => assert_eq!(ours.insert(key, value), plain.insert(key, value)),
        500..900 => assert_eq!(
            ours.entry(key).and_modify(|it| *it /= 2).or_insert(value),
            plain.entry(key).and_modify(|it| *it /= 2).or_insert(value)
        ),
        _ if value < 30 => assert_eq!(ours.pop_first(), plain.pop_first()),
        _ => assert_eq!(ours.remove_entry(&key), plain.remove_entry(&key)),
    }
}

fn compare_range((ours, plain): &Pair, rng: &mut Rng, start: u64) {
    let end = start + 1 + rng.draw() % 100;
    let mut bound = |key| [Bound::Included(key), Bound::Excluded(key)][rng.draw() as usize % 2];
    let keys = (bound(start), bound(end));
    let (mut ours, mut plain) = (ours.range(keys), plain.range(keys));
    for _ in 0..110 {
        match rng.draw() % 2 {
            0 => assert_eq!(ours.next(), plain.next()),
            _ => assert_eq!(ours.next_back(), plain.next_back()),
        }
    }
}

#[test]
fn a_map_does_what_the_standard_one_does() {
    for seed in 0..12 {
        let (mut rng, mut maps) = (Rng::new(seed), Pair::default());
        for step in 0..6_000 {
            let key = match seed % 4 {
                0 => step,
                1 => 6_000 - step,
                2 => rng.draw() % 80,
                _ => rng.draw() % 3_000,
            };
            change(&mut maps, &mut rng, key, step % 3_000 < 2_000);
            let (ours, plain) = &maps;
            assert_eq!((ours.len(), ours.get(&(key / 2))), (plain.len(), plain.get(&(key / 2))));
            assert_eq!(ours.first_key_value(), plain.first_key_value());
            assert_eq!(ours.last_key_value(), plain.last_key_value());
            if step % 50 == 0 {
                compare_range(&maps, &mut rng, key.saturating_sub(40));
                assert!(ours.range(key..).eq(plain.range(key..)));
                assert!(ours.range(..key).rev().eq(plain.range(..key).rev()));
            }
        }
        let (mut ours, mut plain) = maps;
        assert!(ours.iter_mut().eq(&mut plain) && ours.into_iter().eq(plain));
    }
}

#[test]
fn equal_contents_are_equal_however_the_runs_were_cut() {
    let pairs = || (0..200_u32).map(|it| (it, it.to_string()));
    let (rising, falling) = (SortedMap::from_iter(pairs()), SortedMap::from_iter(pairs().rev()));
    let (plain, hasher) = (BTreeMap::from_iter(pairs()), RandomState::new());
    assert_eq!(rising, falling);
    assert_ne!(rising, SortedMap::from_iter(pairs().skip(1)));
    assert_eq!(hasher.hash_one(&rising), hasher.hash_one(&falling));
    assert_eq!(format!("{falling:?}"), format!("{plain:?}"));
}

#[test]
fn a_set_does_what_the_standard_one_does() {
    let (mut ours, mut plain) = (SortedSet::from([9, 2, 5, 2]), BTreeSet::from([9, 2, 5, 2]));
    assert_eq!([ours.insert(5), ours.insert(7)], [plain.insert(5), plain.insert(7)]);
    assert_eq!([ours.remove(&9), ours.remove(&9)], [plain.remove(&9), plain.remove(&9)]);
    assert_eq!((ours.first(), ours.last()), (plain.first(), plain.last()));
    assert_eq!(format!("{ours:?}"), format!("{plain:?}"));
}

#[cfg(feature = "node")]
#[test]
fn the_encodings_are_those_of_the_standard_types() {
    type Ours = (SortedMap<u32, String>, SortedSet<u32>);
    let pairs = || (0..200_u32).map(|it| (it * 7 % 200, it.to_string()));
    let ours: Ours = (pairs().collect(), pairs().map(|it| it.0).collect());
    let plain = (BTreeMap::from_iter(pairs()), BTreeSet::from_iter(pairs().map(|it| it.0)));
    let (bytes, text) =
        (postcard::to_stdvec(&plain).unwrap(), serde_json::to_string(&plain).unwrap());
    assert_eq!(postcard::to_stdvec(&ours).unwrap(), bytes);
    assert_eq!(serde_json::to_string(&ours).unwrap(), text);
    assert_eq!(postcard::from_bytes::<Ours>(&bytes).unwrap(), ours);
    assert_eq!(serde_json::from_str::<Ours>(&text).unwrap(), ours);
}
