//! The iterators. They define no `fold` of their own, so that all loops over one type of map share `next`.

use std::iter::Flatten;
use std::{slice, vec};

/// The number of a run, and a position in it.
pub(super) type Place = (usize, usize);

/// The pairs from one place up to another.
#[derive(Debug)]
pub struct Iter<'a, K, V> {
    pub(super) runs: &'a [Vec<(K, V)>],
    pub(super) from: Place,
    pub(super) to: Place,
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        while self.from < self.to {
            if let Some((key, value)) = self.runs[self.from.0].get(self.from.1) {
                self.from.1 += 1;
                return Some((key, value));
            }
            self.from = (self.from.0 + 1, 0);
        }
        None
    }

    fn last(mut self) -> Option<Self::Item> {
        self.next_back()
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        while self.from < self.to {
            if self.to.1 > 0 {
                self.to.1 -= 1;
                let (key, value) = &self.runs[self.to.0][self.to.1];
                return Some((key, value));
            }
            self.to = (self.to.0 - 1, self.runs[self.to.0 - 1].len());
        }
        None
    }
}

/// Defines an iterator that turns each item of another one into one of its own.
macro_rules! mapped {
    ($name:ident $(<$life:lifetime>)?, $inner:ty, $item:ty, |$from:pat_param| $to:expr) => {
        #[derive(Debug)]
        pub struct $name<$($life,)? K, V>(pub(super) $inner);

        impl<$($life,)? K, V> Iterator for $name<$($life,)? K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                let $from = self.0.next()?;
                Some($to)
            }

            fn last(mut self) -> Option<$item> {
                self.next_back()
            }
        }

        impl<$($life,)? K, V> DoubleEndedIterator for $name<$($life,)? K, V> {
            fn next_back(&mut self) -> Option<$item> {
                let $from = self.0.next_back()?;
                Some($to)
            }
        }
    };
}

type Borrowed<'a, K, V> = Flatten<slice::IterMut<'a, Vec<(K, V)>>>;
type Owned<K, V> = Flatten<vec::IntoIter<Vec<(K, V)>>>;

mapped!(Keys<'a>, Iter<'a, K, V>, &'a K, |(key, _)| key);
mapped!(Values<'a>, Iter<'a, K, V>, &'a V, |(_, value)| value);
mapped!(IterMut<'a>, Borrowed<'a, K, V>, (&'a K, &'a mut V), |(key, value)| (&*key, value));
mapped!(ValuesMut<'a>, Borrowed<'a, K, V>, &'a mut V, |(_, value)| value);
mapped!(IntoIter, Owned<K, V>, (K, V), |pair| pair);
mapped!(IntoKeys, Owned<K, V>, K, |(key, _)| key);
mapped!(IntoValues, Owned<K, V>, V, |(_, value)| value);

impl<K, V> Clone for Keys<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K, V> Clone for Values<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}
