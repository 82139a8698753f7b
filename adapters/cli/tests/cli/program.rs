//! The program under test.

use quorate_kit::await_some;
use quorate_kit::processes::{Folder, Program, Ran};
use std::fs::File;
use std::process::Command;

pub(crate) const PROGRAM: Program = Program::at(env!("CARGO_BIN_EXE_quorate"));

/// The program with these arguments, which are separated by spaces.
pub(crate) fn command(arguments: &str) -> Command {
    PROGRAM.command(arguments)
}

/// Runs the program to its end.
#[track_caller]
pub(crate) fn quorate(arguments: &str) -> Ran {
    Ran::of(&mut command(arguments))
}

/// Runs the program to its end, with this text as its standard input.
pub(crate) fn with_input(arguments: &str, text: &str) -> Ran {
    let folder = Folder::new(PROGRAM);
    folder.write("input", text);
    Ran::of(command(arguments).stdin(File::open(folder.path("input")).unwrap()))
}

/// Repeats a command until it succeeds. A group refuses some commands for a while, such as during an election.
#[track_caller]
pub(crate) fn await_success(what: &str, run: impl Fn() -> Ran) -> Ran {
    await_some(what, || Some(run()).filter(|ran| ran.code == Some(0)))
}
