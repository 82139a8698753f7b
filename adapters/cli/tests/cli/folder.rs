//! A folder in which a test runs commands and nodes, as a user does in a shell.

use crate::program::{Ran, await_some, command};
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// The nodes are killed when the value is dropped.
pub(crate) struct Folder {
    folder: TempDir,
    nodes: Vec<Child>,
}

impl Folder {
    pub(crate) fn new() -> Self {
        Self { folder: TempDir::new().unwrap(), nodes: Vec::new() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Replaces a file in one step. Only its owner can read it.
    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.path("next"), text).unwrap();
        self.set_mode("next", 0o600);
        fs::rename(self.path("next"), self.path(name)).unwrap();
    }

    pub(crate) fn mode(&self, name: &str) -> u32 {
        fs::metadata(self.path(name)).unwrap().permissions().mode() & 0o777
    }

    pub(crate) fn set_mode(&self, name: &str, mode: u32) {
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(mode)).unwrap();
    }

    pub(crate) fn run(&self, arguments: &str) -> Ran {
        Ran::of(command(arguments).current_dir(&self.folder))
    }

    /// The output of a script that must succeed.
    pub(crate) fn shell(&self, script: &str) -> String {
        let ran = Ran::of(Command::new("sh").args(["-ec", script]).current_dir(&self.folder));
        assert_eq!(ran.code, Some(0), "{script}: {ran:?}");
        ran.out
    }

    /// Starts a node, and waits until it listens.
    pub(crate) fn start(&mut self, arguments: &str, log: &str) {
        self.spawn(arguments, log);
        self.await_line(log, " listens on ");
    }

    pub(crate) fn spawn(&mut self, arguments: &str, log: &str) {
        let mut node = command(arguments);
        node.current_dir(&self.folder).stdout(Stdio::null());
        self.nodes.push(node.stderr(File::create(self.path(log)).unwrap()).spawn().unwrap());
    }

    /// Kills the node that was started last.
    pub(crate) fn kill_last(&mut self) {
        let mut node = self.nodes.pop().unwrap();
        node.kill().and_then(|()| node.wait()).unwrap();
    }

    pub(crate) fn await_line(&self, log: &str, text: &str) {
        await_some(&format!("`{text}` in {log}"), || self.read(log).contains(text).then_some(()));
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let _ = node.kill().and_then(|()| node.wait());
        }
    }
}
