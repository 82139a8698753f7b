//! Collections with a fixed capacity. An element that does not fit is returned to the caller, and
//! the collection is unchanged.
//!
//! [`List`] uses a `Vec` (feature `alloc`; it grows on demand) or inline storage (feature
//! `heapless`). [`Ring`] and [`Map`] build on it; [`Tree`] is a map for many keys. The capacity is the same with both, so tests on a
//! workstation also hold for a board. Only this folder and [`limits`] depend on which backend is in
//! use.
//!
//! [`limits`]: crate::limits

// `arbitrary` needs `std`, so no firmware has it. The exception lets `--all-features` build.
#[cfg(all(feature = "inline-only", feature = "alloc", not(feature = "arbitrary")))]
compile_error!(
    "quorate has the features `inline-only` and `alloc`; `cargo tree -e features -i quorate` shows \
     which dependency needs `default-features = false`"
);

mod bytes;
mod list;
mod map;
mod packed;
#[cfg(all(feature = "alloc", target_has_atomic = "ptr"))]
mod pages;
mod request_queue;
mod ring;
mod scratch;
mod shared;
mod tree;
#[cfg(feature = "alloc")]
mod unhashed;

pub(crate) use bytes::SharedBytes;
pub use list::List;
pub use map::Map;
pub(crate) use packed::PackedSet;
#[cfg(all(feature = "alloc", target_has_atomic = "ptr"))]
pub(crate) use pages::Pages;
pub(crate) use request_queue::RequestQueue;
pub use ring::Ring;
pub(crate) use scratch::Scratch;
pub(crate) use shared::Shared;
#[cfg(feature = "alloc")]
pub(crate) use shared::share_in_place_of;
#[cfg(not(all(feature = "alloc", target_has_atomic = "ptr")))]
pub(crate) use tree::Tree as Pages;
pub use tree::Tree;
#[cfg(feature = "alloc")]
pub(crate) use unhashed::Unhashed;

/// Without an allocator, gives `work` a stack frame of its own. So its inline collections take no stack during the caller's other calls.
#[cfg_attr(feature = "alloc", inline(always))]
#[cfg_attr(not(feature = "alloc"), inline(never))]
pub(crate) fn apart<R>(work: impl FnOnce() -> R) -> R {
    work()
}

/// The name of the backend in use: `"alloc"` or `"heapless"`.
#[cfg(feature = "alloc")]
pub const BACKEND: &str = "alloc";
/// The name of the backend in use: `"alloc"` or `"heapless"`.
#[cfg(not(feature = "alloc"))]
pub const BACKEND: &str = "heapless";
