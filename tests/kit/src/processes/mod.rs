//! Runs a group as processes of the `quorate` program, and runs the program's commands.
//!
//! ```ignore
//! const PROGRAM: Program = Program::at(env!("CARGO_BIN_EXE_quorate"));
//!
//! let mut group = Launch::new(PROGRAM, Kind::Raft).set("evict_after_ms", 2_000).start();
//! group.kill(group.leader());
//! group.ask("lease acquire db --holder ann --for 1h").done();
//! ```

mod commands;
mod configs;
mod file;
mod folder;
mod group;
mod launch;
mod process;
mod program;

pub use commands::patiently;
pub use file::{NodeFile, Table};
pub use folder::Folder;
pub use group::Group;
pub use launch::Launch;
pub use process::{Process, Signal, signal};
pub use program::{Program, Ran};
