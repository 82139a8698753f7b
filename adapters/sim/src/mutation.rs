//! Changes a message as a liar might. It sees the message only through serde, so it covers every field of every type.

use crate::choices::Choices;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::mem::discriminant;

/// How many changes are tried until one leaves a well-formed message.
const TRIES: usize = 8;
/// The most items that a list grows by.
const LONGEST: u64 = 300;

/// The message with one to three changes, or none if no change was well-formed. Parts of `other` may replace its own.
pub(crate) fn mutated<T: Serialize + DeserializeOwned>(
    message: &T,
    other: &T,
    rng: &mut Choices,
) -> Option<T> {
    let (tree, other) = (serde_json::to_value(message).ok()?, serde_json::to_value(other).ok()?);
    (0..TRIES).find_map(|_| T::deserialize(changed(tree.clone(), &other, rng)).ok())
}

/// As `mutated`, from a seed. It stays because it was released.
pub fn mutated_by_seed<T: Serialize + DeserializeOwned>(
    message: &T,
    other: &T,
    seed: u64,
) -> Option<T> {
    mutated(message, other, &mut Choices::new(seed))
}

fn changed(mut tree: Value, other: &Value, rng: &mut Choices) -> Value {
    for _ in 0..=rng.below(3) {
        let path = any_path(&tree, rng);
        let Some(part) = tree.pointer_mut(&path) else { continue };
        if let Some(theirs) = other.pointer(&path).filter(|_| rng.below(4) == 0) {
            *part = theirs.clone();
        } else if let Some((old, new)) = change(part, rng).filter(|_| rng.below(4) > 0) {
            // Equal numbers often belong together, such as a count and the length of its list.
            replace_all(&mut tree, old, new);
        }
    }
    tree
}

/// The path of a part. Each step down is drawn by itself, so that the bytes of a digest weigh no more than a number.
fn any_path(mut tree: &Value, rng: &mut Choices) -> String {
    let mut path = String::new();
    loop {
        let next = match tree {
            Value::Array(items) if is_record(items) || rng.below(2) == 0 => {
                let nth = rng.below(items.len().max(1) as u64) as usize;
                items.get(nth).map(|it| (nth.to_string(), it))
            }
            Value::Object(fields) if fields.len() == 1 || rng.below(8) > 0 => {
                let nth = rng.below(fields.len().max(1) as u64) as usize;
                fields.iter().nth(nth).map(|(name, it)| (name.clone(), it))
            }
            _ => None,
        };
        let Some((step, part)) = next else { return path };
        (path, tree) = (format!("{path}/{step}"), part);
    }
}

/// Whether these are the fields of a tuple, as far as can be seen: the items of a list are all of one kind.
fn is_record(items: &[Value]) -> bool {
    items.windows(2).any(|it| discriminant(&it[0]) != discriminant(&it[1]))
}

/// Changes a part. Returns its number or its length, before and after.
fn change(part: &mut Value, rng: &mut Choices) -> Option<(u64, u64)> {
    match part {
        Value::Bool(it) => *it = !*it,
        Value::Number(number) => {
            let old = number.as_u64()?;
            let new = other_number(old, rng);
            *part = new.into();
            return Some((old, new));
        }
        Value::Array(items) => {
            let old = items.len() as u64;
            resize(items, rng);
            return Some((old, items.len() as u64));
        }
        _ => *part = Value::Null,
    }
    None
}

fn other_number(old: u64, rng: &mut Choices) -> u64 {
    let bit = 1 << rng.below(64);
    match rng.below(10) {
        0..3 => old.wrapping_add(1),
        3 => old.wrapping_sub(1),
        4 => old.wrapping_add(rng.below(LONGEST)),
        5 => old.wrapping_sub(rng.below(LONGEST)),
        6 => old ^ bit,
        7 => old.wrapping_add(bit),
        8 => old | u64::from(u32::MAX),
        _ => [0, 1, u8::MAX.into(), u32::MAX.into(), u64::MAX][rng.below(5) as usize],
    }
}

/// Cuts a list short, or continues it with copies of its last item in which one number rises.
fn resize(items: &mut Vec<Value>, rng: &mut Choices) {
    let Some(last) = items.last().filter(|_| rng.below(2) == 0).cloned() else {
        return items.truncate(rng.below(items.len().max(1) as u64) as usize);
    };
    let path = any_path(&last, rng);
    let more = [1, 1 + rng.below(8), 1 + rng.below(LONGEST), LONGEST][rng.below(4) as usize];
    for nth in 1..=more {
        let mut item = last.clone();
        if let Some(part) = item.pointer_mut(&path)
            && let Some(number) = part.as_u64()
        {
            *part = number.wrapping_add(nth).into();
        }
        items.push(item);
    }
}

fn replace_all(tree: &mut Value, old: u64, new: u64) {
    match tree {
        Value::Array(items) => items.iter_mut().for_each(|it| replace_all(it, old, new)),
        Value::Object(fields) => fields.values_mut().for_each(|it| replace_all(it, old, new)),
        _ if tree.as_u64() == Some(old) => *tree = new.into(),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_field_changes_and_a_count_can_follow_its_list() {
        type Message = (u8, bool, Option<u64>, u32, Vec<u64>);
        let (message, mut rng): (Message, _) =
            ((9, false, Some(5), 2, vec![70, 71]), Choices::new(1));
        let all: Vec<_> =
            (0..10_000).filter_map(|_| mutated(&message, &message, &mut rng)).collect();
        let occurs = |is_meant: fn(&Message) -> bool| all.iter().any(is_meant);
        assert!(
            occurs(|it| it.0 == u8::MAX)
                && occurs(|it| it.1)
                && occurs(|it| it.2 == Some(u64::MAX))
        );
        assert!(occurs(|it| it.3 as usize != it.4.len()) && occurs(|it| it.4.is_empty()));
        assert!(occurs(|it| it.3 > 100
            && it.3 as usize == it.4.len()
            && it.4.is_sorted_by(|a, b| a < b)));
    }
}
