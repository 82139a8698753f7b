//! Runs a command to its end, and collects its output.

use super::{Signal, signal};
use crate::PATIENCE;
use serde_json::Value;
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

/// After this time a command is killed. A command whose timeout is [`PATIENCE`] ends earlier, and says what it has waited for.
const LONGEST: Duration = PATIENCE.saturating_mul(3);

/// The `quorate` program. Only the test programs of its own package know where Cargo has put it.
#[derive(Clone, Copy, Debug)]
pub struct Program {
    pub path: &'static str,
}

impl Program {
    pub const fn at(path: &'static str) -> Self {
        Self { path }
    }

    /// The program with these arguments, which are separated by spaces.
    pub fn command(self, arguments: &str) -> Command {
        with_arguments(Command::new(self.path), arguments)
    }

    /// The same in a process that may open so many files.
    pub(super) fn command_with_files(self, files: usize, arguments: &str) -> Command {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("ulimit -n {files}; exec \"$0\" \"$@\""), self.path]);
        with_arguments(shell, arguments)
    }
}

fn with_arguments(mut command: Command, arguments: &str) -> Command {
    command.args(arguments.split_whitespace()).stdin(Stdio::null());
    command.env_remove("QUORATE_NODES").env_remove("QUORATE_IDENTITY");
    command
}

/// The exit code and the output of a command.
#[derive(Debug)]
pub struct Ran {
    pub code: Option<i32>,
    pub out: String,
    pub err: String,
}

impl Ran {
    /// Runs a command to its end.
    #[track_caller]
    pub fn of(command: &mut Command) -> Self {
        let piped = command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = piped.spawn().expect("the program runs");
        let id = child.id();
        let (sender, ended) = channel();
        thread::spawn(move || sender.send(child.wait_with_output()));
        let Ok(output) = ended.recv_timeout(LONGEST) else {
            signal(id, Signal::KILL);
            let output = ended.recv_timeout(PATIENCE);
            panic!("it ran for {LONGEST:?} and was killed: {command:?} {output:?}");
        };
        let output = output.expect("a child of this process");
        let text = |bytes| String::from_utf8(bytes).expect("the program prints UTF-8");
        let ran =
            Self { code: output.status.code(), out: text(output.stdout), err: text(output.stderr) };
        assert!(!ran.err.contains("panicked"), "{ran:?}");
        ran
    }

    /// The standard output of a command that succeeded.
    #[track_caller]
    pub fn done(self) -> String {
        assert_eq!((self.code, self.err.as_str()), (Some(0), ""), "{self:?}");
        self.out
    }

    /// The error line of a command that failed with this exit code and printed nothing else.
    #[track_caller]
    pub fn failed(self, code: i32) -> String {
        assert_eq!((self.code, self.out.as_str()), (Some(code), ""), "{self:?}");
        let line = self.err.strip_suffix('\n').expect("a whole line");
        assert!(!line.contains('\n'), "one line: {line}");
        assert!(line.contains([';', ':']), "it says what to do: {line}");
        line.strip_prefix("quorate: ").expect("the line begins with the program's name").to_owned()
    }

    /// The objects that a command with `--json` has printed, whatever its exit code.
    pub fn rows(&self) -> Vec<Value> {
        let row = |line| serde_json::from_str(line).unwrap_or_else(|why| panic!("{why}: {self:?}"));
        self.out.lines().map(row).collect()
    }
}
