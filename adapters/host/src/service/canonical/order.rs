//! Tells by the name of its type whether the order of an iterator has a meaning.
//!
//! It has none if the items come from one hash collection, or from a `zip` of such, through adapters that treat each item alone. A `chain`
//! or a `flat_map` keeps an order between its parts, and a `Vec` may have been sorted.

use super::Name;
use std::any::type_name;

/// The generic arguments that are types. `all` ends with the closing bracket.
fn types(all: Name) -> impl Iterator<Item = Name> {
    let mut depth = 0_usize;
    let mut last = ' ';
    let is_end = move |it: char| {
        let is_arrow = std::mem::replace(&mut last, it) == '-';
        let is_outermost = depth == 0;
        match it {
            '<' | '(' | '[' => depth += 1,
            '>' | ')' | ']' if !is_arrow => depth = depth.saturating_sub(1),
            _ => {}
        }
        is_outermost && it == ','
    };
    let all = all.strip_suffix('>').unwrap_or(all);
    all.split(is_end).map(str::trim).filter(|it| !it.starts_with('\''))
}

/// Whether this is a reference to a whole hash collection, as which serde encodes one.
#[inline]
pub(super) fn is_hash_collection<I>() -> bool {
    let name = type_name::<I>();
    name.starts_with("&std::collections::hash") || name.starts_with("&hashbrown::")
}

/// Whether this iterator has the order of a hash collection.
#[inline]
pub(super) fn is_hash_iterator<I>() -> bool {
    let name = type_name::<I>();
    !name.starts_with("core::slice::") && has_hash_order(name)
}

fn has_hash_order(name: Name) -> bool {
    let Some((path, arguments)) = name.trim_start_matches("&mut ").split_once('<') else {
        return false;
    };
    if path.starts_with("std::collections::hash::") || path.starts_with("hashbrown::") {
        return true;
    }
    if !path.starts_with("core::iter::adapters::") && path != "alloc::boxed::Box" {
        return false;
    }
    let sources = match path.rsplit("::").next() {
        Some("Box" | "Cloned" | "Copied" | "Fuse" | "Peekable") => 1,
        Some("Filter" | "FilterMap" | "Inspect" | "Map") => 1,
        Some("Zip") => 2,
        _ => return false,
    };
    types(arguments).take(sources).all(has_hash_order)
}
