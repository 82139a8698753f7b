//! Errors of the operating system that pass by themselves, for example when too many files are open.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

/// For how long a call that fails for a passing reason is repeated.
const PATIENCE: Duration = Duration::from_secs(10);
/// The pause before it is repeated.
pub const PAUSE: Duration = Duration::from_millis(20);

/// The numbers of the errors "too many open files", in the system and in the process. All Unix systems use them.
const TOO_MANY_FILES: [i32; 2] = [23, 24];
/// The number of the error "no buffer space available".
const NO_BUFFERS: i32 =
    if cfg!(any(target_os = "linux", target_os = "android")) { 105 } else { 55 };

/// Whether a call that failed with this error, and so has done nothing, may succeed a moment later: it was interrupted,
/// or the process or the system has too many open files or too little memory.
#[must_use]
pub fn is_passing(error: &io::Error) -> bool {
    use io::ErrorKind::{Interrupted, OutOfMemory, WouldBlock};
    let number = error.raw_os_error();
    matches!(error.kind(), Interrupted | OutOfMemory | WouldBlock) && number.is_some()
        || number.is_some_and(|it| it == NO_BUFFERS || TOO_MANY_FILES.contains(&it))
}

/// Repeats a call that opens something while it fails for a passing reason, for ten seconds at most.
pub(crate) fn repeat<T>(mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let began = Instant::now();
    loop {
        match open() {
            Err(error) if is_passing(&error) && began.elapsed() < PATIENCE => thread::sleep(PAUSE),
            done => return done,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_passing_error_is_repeated() {
        let fail = |errors: &[i32]| {
            let mut left = errors.iter();
            let mut calls = 0;
            let done = repeat(|| {
                calls += 1;
                left.next().map_or(Ok(()), |number| Err(io::Error::from_raw_os_error(*number)))
            });
            (calls, done.map_err(|error| error.raw_os_error()))
        };
        // EMFILE, ENFILE, EINTR, ENOMEM.
        assert_eq!(fail(&[24, 23, 4, 12]), (5, Ok(())));
        // EIO, ENOSPC.
        assert_eq!(fail(&[24, 5, 24]), (2, Err(Some(5))));
        assert_eq!(fail(&[28]), (1, Err(Some(28))));
    }
}
