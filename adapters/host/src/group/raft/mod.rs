//! A member of a group that tolerates crashes.

pub mod driver;
#[doc(hidden)]
pub mod record;
