//! Macros that define coverage counters: how often each situation occurred. A counter of 0 over many runs means that the simulator
//! does not test that situation.

/// Defines an enum of situations, each with the words that describe it.
macro_rules! situations {
    ($(#[$meta:meta])* $vis:vis enum $name:ident { $($variant:ident = $words:literal,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        $vis enum $name { $(#[doc = $words] $variant,)* }

        impl $name {
            /// All of them.
            $vis const ALL: &[Self] = &[$(Self::$variant,)*];
            const WORDS: &[&str] = &[$($words,)*];
        }
    };
}

/// Defines `Marks`, with a counter for each situation of one enum, and then for each of a second one.
macro_rules! counters {
    ($mark:ident $(, $more:ident)?) => {
        /// How often each situation occurred.
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub struct Marks(Vec<u64>);

        impl Default for Marks {
            fn default() -> Self {
                Self(vec![0; $mark::ALL.len() $(+ $more::ALL.len())?])
            }
        }

        impl Marks {
            /// Counts a situation.
            pub fn hit(&mut self, mark: $mark) {
                self.0[mark as usize] += 1;
            }

            /// How often a situation occurred.
            pub fn count(&self, mark: $mark) -> u64 {
                self.0[mark as usize]
            }

            /// Adds the counts of another run.
            pub fn add(&mut self, other: &Self) {
                self.0.iter_mut().zip(&other.0).for_each(|(count, more)| *count += more);
            }
        }
    };
}

pub(crate) use {counters, situations};
