//! Keeps an item of a public trait private to this crate.
//!
//! For a variant of a public enum, `#[non_exhaustive]` does that: other crates then cannot construct it.

/// No other crate can name or make this type. So none can call or override a method that takes it, or read a constant that has it.
#[derive(Clone, Copy, Debug)]
pub struct Sealed<T = ()>(pub(crate) T);

pub(crate) const SEALED: Sealed = Sealed(());
