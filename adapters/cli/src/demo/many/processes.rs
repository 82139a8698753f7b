//! The processes of `quorate demo --groups`, and what they cost.

use crate::demo::usage::{busy, memory};
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// How many processes there are.
pub(super) const COUNT: usize = 3;

/// Three processes with their folders. They end when this is dropped.
pub(super) struct Processes {
    folder: PathBuf,
    pub(super) addresses: Vec<String>,
    children: Vec<Option<Child>>,
}

impl Processes {
    pub(super) fn start(folder: &Path) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        let ports = (0..COUNT).map(|_| TcpListener::bind("127.0.0.1:0"));
        let ports = ports.collect::<io::Result<Vec<_>>>()?;
        let addresses = ports.iter().map(|port| Ok(port.local_addr()?.to_string()));
        let addresses = addresses.collect::<io::Result<Vec<_>>>()?;
        drop(ports);
        let children = (0..COUNT).map(|_| None).collect();
        let mut processes = Self { folder: folder.to_path_buf(), addresses, children };
        for node in 0..COUNT {
            fs::write(processes.config_of(node), processes.configuration(node))?;
            processes.spawn(node)?;
        }
        Ok(processes)
    }

    fn config_of(&self, node: usize) -> PathBuf {
        self.folder.join(format!("node{}.toml", node + 1))
    }

    fn configuration(&self, node: usize) -> String {
        let (id, address) = (node + 1, &self.addresses[node]);
        let mut text =
            format!("[groups]\n\n[node]\nid = {id}\nlisten = \"{address}\"\ndata = \"data{id}\"\n");
        for (other, address) in self.addresses.iter().enumerate() {
            let _ = write!(text, "\n[[member]]\nid = {}\naddress = \"{address}\"\n", other + 1);
        }
        text
    }

    pub(super) fn spawn(&mut self, node: usize) -> io::Result<()> {
        let log = self.folder.join(format!("node{}.log", node + 1));
        let log = File::options().create(true).append(true).open(log)?;
        let child = Command::new(std::env::current_exe()?)
            .args(["serve", "--config"])
            .arg(self.config_of(node))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()?;
        self.children[node] = Some(child);
        Ok(())
    }

    /// Kills a process with SIGKILL.
    pub(super) fn kill(&mut self, node: usize) -> io::Result<()> {
        let Some(mut child) = self.children[node].take() else { return Ok(()) };
        child.kill()?;
        child.wait().map(|_| ())
    }

    /// The processor time that each running process has used. `None` where the system does not tell.
    pub(super) fn busy(&self) -> Option<Vec<Duration>> {
        self.children.iter().flatten().map(|child| busy(child.id())).collect()
    }

    /// The memory of each running process, in bytes. `None` where the system does not tell.
    pub(super) fn memory(&self) -> Option<Vec<u64>> {
        self.children.iter().flatten().map(|child| memory(child.id())).collect()
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        (0..COUNT).for_each(|node| drop(self.kill(node)));
        let _ = fs::remove_dir_all(&self.folder);
    }
}
