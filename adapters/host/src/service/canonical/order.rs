//! Tells by the name of its type whether the order of an iterator has a meaning.
//!
//! It has none if the items come from one hash collection, or from a `zip` of such, through adapters that treat each item alone. A `chain`
//! or a `flat_map` keeps an order between its parts, and a `Vec` may have been sorted.

use crate::service::outline::{self, Name, Sight, Watcher};
use crate::sorted::{SortedMap, SortedSet};
use serde::Serialize;

/// The `size_hint` of an iterator.
pub(super) type Size = (usize, Option<usize>);

/// An iterator in the order of a hash collection.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Unordered {
    /// The type of the keys, and that of the values if the collection is a map.
    key: Name,
    value: Option<Name>,
    /// Whether an item may be only a part of an entry.
    is_partial: bool,
}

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

impl Unordered {
    /// `None` if the order of the iterator with this type may have a meaning.
    #[inline]
    pub(super) fn of(name: Name) -> Option<Self> {
        if name.starts_with("core::slice::") { None } else { Self::parse(name) }
    }

    fn parse(name: Name) -> Option<Self> {
        let (path, arguments) = name.trim_start_matches("&mut ").split_once('<')?;
        let (module, iterator) = path.rsplit_once("::")?;
        let mut types = types(arguments);
        if let Some(kind) =
            module.strip_prefix("std::collections::hash::").or(module.strip_prefix("hashbrown::"))
        {
            let key = types.next()?;
            let value = types.next().filter(|_| kind == "map");
            let is_partial = iterator.contains("Keys") || iterator.contains("Values");
            return Some(Self { key, value, is_partial });
        }
        if !module.starts_with("core::iter::adapters::") && module != "alloc::boxed" {
            return None;
        }
        let source = Self::parse(types.next()?)?;
        match iterator {
            "Box" | "Cloned" | "Copied" | "Filter" | "Fuse" | "Inspect" | "Peekable" => {
                Some(source)
            }
            "Map" | "FilterMap" => Some(Self { is_partial: true, ..source }),
            "Zip" => Self::parse(types.next()?).map(|_| Self { is_partial: true, ..source }),
            _ => None,
        }
    }

    const fn has_whole_entries_of_a_map(self) -> bool {
        self.value.is_some() && !self.is_partial
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct List {
    pub(super) source: Unordered,
    pub(super) iterator: Name,
    pub(super) size: Size,
}

impl List {
    /// Whether both may be columns of one collection, such as its keys and its values. Their items then belong together by their places.
    fn may_pair_with(&self, other: &Self) -> bool {
        let own = self.source;
        let its = other.source;
        self.iterator != other.iterator
            && self.size == other.size
            && own.key == its.key
            && own.value == its.value
            && (own.is_partial || its.is_partial)
            && !own.has_whole_entries_of_a_map()
            && !its.has_whole_entries_of_a_map()
    }
}

/// The lists in a value that are in the order of a hash collection.
#[derive(Default)]
pub(super) struct Lists(SortedMap<Size, SortedSet<List>>);

impl Lists {
    pub(super) fn of(value: &impl Serialize) -> Self {
        let mut lists = Self::default();
        // The encoding fails at the same part.
        let _ = outline::show(value, &mut lists, ());
        lists
    }

    pub(super) fn has_partner_of(&self, list: &List) -> bool {
        self.0.get(&list.size).is_some_and(|all| all.iter().any(|it| it.may_pair_with(list)))
    }
}

impl Watcher for Lists {
    type Place = ();

    #[inline]
    fn see(&mut self, (): (), sight: Sight) {
        if let Sight::Iterator { name, size } = sight
            && let Some(source) = Unordered::of(name)
        {
            self.0.entry(size).or_default().insert(List { source, iterator: name, size });
        }
    }
}
