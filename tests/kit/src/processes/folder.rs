//! A folder in which a test runs commands, as a user does in a shell.

use super::{Process, Program, Ran};
use crate::await_some;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// A folder that is deleted when the value is dropped. Names are relative to it. A test that fails prints the logs in it.
pub struct Folder {
    program: Program,
    root: TempDir,
}

impl Folder {
    pub fn new(program: Program) -> Self {
        Self { program, root: TempDir::new().expect("a temporary folder") }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    #[track_caller]
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect(name)
    }

    /// Replaces a file in one step. Only its owner can read it.
    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path("next"), text).expect("room for a file");
        self.set_mode("next", 0o600);
        fs::rename(self.path("next"), self.path(name)).expect(name);
    }

    pub fn mode(&self, name: &str) -> u32 {
        fs::metadata(self.path(name)).expect(name).permissions().mode() & 0o777
    }

    pub fn set_mode(&self, name: &str, mode: u32) {
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(mode)).expect(name);
    }

    /// Runs the program to its end.
    #[track_caller]
    pub fn run(&self, arguments: &str) -> Ran {
        Ran::of(self.program.command(arguments).current_dir(&self.root))
    }

    /// Starts the program, which writes its standard error to a new file with the name `log`.
    #[must_use]
    pub fn start(&self, arguments: &str, log: &str) -> Process {
        self.start_command(self.program.command(arguments), log)
    }

    pub(super) fn start_command(&self, mut command: Command, log: &str) -> Process {
        let log = File::create(self.path(log)).expect("room for a log");
        Process::start(command.current_dir(&self.root).stdout(Stdio::null()).stderr(log))
    }

    /// A shell that runs this script, and ends at the first command that fails.
    pub fn script(&self, script: &str) -> Command {
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).current_dir(&self.root);
        shell
    }

    /// The output of a script that must succeed.
    #[track_caller]
    pub fn shell(&self, script: &str) -> String {
        let ran = Ran::of(&mut self.script(script));
        assert_eq!(ran.code, Some(0), "{script}: {ran:?}");
        ran.out
    }

    /// Waits until a file has a whole line with this text, and returns the first such line.
    #[track_caller]
    pub fn await_line(&self, name: &str, text: &str) -> String {
        await_some(&format!("`{text}` in {name}"), || {
            let all = self.read(name);
            let (whole, _) = all.rsplit_once('\n')?;
            whole.lines().find(|line| line.contains(text)).map(str::to_owned)
        })
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        let files = fs::read_dir(&self.root).into_iter().flatten().flatten().map(|it| it.path());
        for log in files.filter(|it| it.extension().is_some_and(|it| it == "log")) {
            eprintln!("{}:\n{}", log.display(), fs::read_to_string(&log).unwrap_or_default());
        }
    }
}
