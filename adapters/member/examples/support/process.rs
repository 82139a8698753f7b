//! This program once more, as a node. It answers each line of its input with one line, and ends with its input.

use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};

pub(crate) struct Process {
    pub(crate) child: Child,
    pub(crate) line: Line,
}

#[derive(Clone)]
pub(crate) struct Line(Arc<Mutex<Pipes>>);

struct Pipes {
    input: ChildStdin,
    output: BufReader<ChildStdout>,
}

impl Process {
    pub(crate) fn start(arguments: &[&str]) -> io::Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("node").args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn()?;
        let input = child.stdin.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let output = BufReader::new(child.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?);
        Ok(Self { child, line: Line(Arc::new(Mutex::new(Pipes { input, output }))) })
    }
}

/// As `kill -9`.
impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

impl Line {
    pub(crate) fn ask(&self, question: &str) -> io::Result<String> {
        let mut pipes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        pipes.input.write_all(format!("{question}\n").as_bytes())?;
        let mut answer = String::new();
        pipes.output.read_line(&mut answer)?;
        let whole = answer.strip_suffix('\n').map(str::to_owned);
        whole.ok_or_else(|| io::Error::other("the node's process has ended"))
    }
}
