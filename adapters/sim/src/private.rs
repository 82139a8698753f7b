//! What Quorate's own tests share: the length of their searches, and the parts of a simulated node. This is no public API.

#[cfg(feature = "__member")]
pub use crate::member::run::run_with as run_member_with;
#[cfg(feature = "swarm")]
pub use crate::nodes::{
    client_loop::ClientLoop, data_folder::DataFolder, event_loop::EventLoop, run::run_nodes_with,
};

/// Whether `QUORATE_THOROUGH` is set, as it is in `.ci/run all`. Only a thorough search must reach every situation.
#[must_use]
pub fn is_thorough() -> bool {
    std::env::var_os("QUORATE_THOROUGH").is_some()
}

/// The number of seeds or cases of a search: a few by default, and all in a [thorough](is_thorough) run.
#[must_use]
pub fn few_or_all<T>(few: T, all: T) -> T {
    if is_thorough() { all } else { few }
}
