//! A member of a group that tolerates crashes.

pub(crate) mod database;
pub mod driver;
pub(crate) mod freezing;
pub(crate) mod jobs;
#[doc(hidden)]
pub mod record;

pub(crate) mod member;
pub(crate) mod outputs;
