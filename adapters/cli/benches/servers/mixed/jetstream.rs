//! Three processes of `nats-server` with JetStream. It acknowledges a message once a quorum has written it, without an fsync.

use crate::Failed;
use crate::processes::{Processes, free_ports};
use std::path::Path;
use std::process::{Command, Stdio};
use tempfile::TempDir;

const MISSING: &str = "install Debian's nats-server, libnats-dev and gcc";

pub(super) struct Servers {
    _processes: Processes,
    folder: TempDir,
    /// The first arguments of the client.
    words: [String; 2],
}

impl Servers {
    /// Creates so many streams, each in files and with three replicas.
    pub(super) fn start(home: &Path, streams: usize) -> Result<Self, Failed> {
        let (folder, ports, mut processes) =
            (tempfile::tempdir_in(home)?, free_ports::<6>()?, Processes::default());
        std::fs::write(folder.path().join("client.c"), include_str!("jetstream.c"))?;
        let built = Command::new("cc")
            .args(["-O2", "client.c", "-lnats", "-o", "client"])
            .current_dir(&folder)
            .status();
        built.ok().filter(|it| it.success()).ok_or(MISSING)?;
        let urls = ports.map(|it| format!("nats://127.0.0.1:{it}"));
        for (port, route) in ports.iter().zip(&urls[3..]) {
            let words = format!(
                "-js -sd {port} -n n{port} -a 127.0.0.1 -p {port} --cluster_name all --cluster {route} --routes {}",
                urls[3..].join(",")
            );
            processes
                .spawn(
                    Command::new("nats-server")
                        .args(words.split(' '))
                        .current_dir(&folder)
                        .stderr(Stdio::null()),
                )
                .map_err(|_| MISSING)?;
        }
        std::thread::sleep(crate::START);
        let it = Self {
            _processes: processes,
            folder,
            words: [urls[..3].join(","), streams.to_string()],
        };
        it.rate(1, 1).map(|_| it)
    }

    /// Acknowledged messages a second, with so many under way in each stream.
    pub(super) fn rate(&self, each: usize, seconds: usize) -> Result<f64, Failed> {
        let mut client = Command::new(self.folder.path().join("client"));
        let said = client
            .args(&self.words)
            .args([each, seconds].map(|it| it.to_string()))
            .stderr(Stdio::inherit())
            .output()?;
        Ok(String::from_utf8(said.stdout)?
            .trim()
            .parse()
            .map_err(|_| "the client of JetStream has failed")?)
    }
}
