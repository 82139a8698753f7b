//! Runs the program and collects its output.

use std::io::Read;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The limit for everything that is normally quick, on a busy machine.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
/// The limit for one process. No test needs half of it.
const LONGEST: Duration = Duration::from_secs(300);

/// The exit code and the output of a run of the program.
#[derive(Debug)]
pub(crate) struct Ran {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

/// The program with these arguments, which are separated by spaces.
pub(crate) fn command(arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(arguments.split(' ')).stdin(Stdio::null());
    command.env_remove("QUORATE_NODES").env_remove("QUORATE_IDENTITY");
    command
}

/// The program with these arguments, in a process that may open so many files.
pub(crate) fn command_with_files(files: usize, arguments: &str) -> Command {
    let mut command = Command::new("sh");
    let limited = format!("ulimit -n {files}; exec \"$0\" \"$@\"");
    command.args(["-c", &limited, env!("CARGO_BIN_EXE_quorate")]);
    command.args(arguments.split(' ')).stdin(Stdio::null());
    command
}

/// Runs the program to its end.
pub(crate) fn quorate(arguments: &str) -> Ran {
    Ran::of(&mut command(arguments))
}

impl Ran {
    /// Runs a command to its end.
    pub(crate) fn of(command: &mut Command) -> Self {
        let piped = command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = piped.spawn().expect("the program runs");
        let (out, err) = (read_all(child.stdout.take()), read_all(child.stderr.take()));
        let ended = end_of(&mut child);
        let text = |reading: JoinHandle<Vec<u8>>| {
            String::from_utf8(reading.join().expect("a pipe")).expect("the program prints UTF-8")
        };
        let code = ended.and_then(|status| status.code());
        let ran = Self { code, out: text(out), err: text(err) };
        assert!(ended.is_some(), "it ran for {LONGEST:?} and was killed: {command:?} {ran:?}");
        assert!(!ran.err.contains("panicked"), "{ran:?}");
        ran
    }

    /// The standard output of a command that succeeded.
    pub(crate) fn done(self) -> String {
        assert_eq!((self.code, self.err.as_str()), (Some(0), ""), "{self:?}");
        self.out
    }

    /// The error line of a command that failed with this exit code and printed nothing else.
    pub(crate) fn failed(self, code: i32) -> String {
        assert_eq!((self.code, self.out.as_str()), (Some(code), ""), "{self:?}");
        let line = self.err.strip_suffix('\n').expect("a whole line");
        assert!(!line.contains('\n'), "one line: {line}");
        assert!(line.contains([';', ':']), "it says what to do: {line}");
        line.strip_prefix("quorate: ").expect("the line begins with the program's name").to_owned()
    }
}

/// Reads a pipe to its end in a thread.
fn read_all(pipe: Option<impl Read + Send + 'static>) -> JoinHandle<Vec<u8>> {
    let mut pipe = pipe.expect("it is piped");
    thread::spawn(move || {
        let mut bytes = Vec::new();
        pipe.read_to_end(&mut bytes).expect("a pipe");
        bytes
    })
}

/// Waits for a process to end. Returns none if it took too long and was killed.
pub(crate) fn end_of(child: &mut Child) -> Option<ExitStatus> {
    let began = Instant::now();
    while began.elapsed() < LONGEST {
        if let Some(status) = child.try_wait().expect("a child") {
            return Some(status);
        }
        pause(began, Duration::from_millis(2));
    }
    child.kill().and_then(|()| child.wait()).expect("a child");
    None
}

/// Calls `look` until it returns something.
pub(crate) fn await_some<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let began = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(began.elapsed() < PATIENCE, "waited in vain for {what}");
        pause(began, Duration::from_millis(20));
    }
}

/// Sleeps between two looks, and longer in a long wait, because a look often starts a process.
fn pause(began: Instant, least: Duration) {
    thread::sleep((began.elapsed() / 4).clamp(least, 12 * least));
}
