//! What travels on connections, and its form in bytes.

pub mod address_book;
pub(crate) mod bytes;
pub(crate) mod census;
pub(crate) mod connect;
pub mod degraded;
pub mod diagnostics;
pub(crate) mod founding;
pub mod frame;
pub(crate) mod generation;
pub mod inbox;
pub mod introduction;
pub mod protocol;
#[doc(hidden)]
pub mod read_lease;
pub(crate) mod report;
pub mod short;
pub mod socket;
pub(crate) mod state_limits;
pub(crate) mod transfer;
