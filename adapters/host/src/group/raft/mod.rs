//! A member of a group that tolerates crashes.

pub mod driver;
#[doc(hidden)]
pub mod record;

pub(crate) mod member;
pub(crate) mod outputs;
