//! The socket between the runner and the guardian, with one message in each line of JSON.
//!
//! It is the guardian's standard input. So the runner first sends its own standard input through it, for the command.

use super::timing::{Deadlines, SHORT_TICK};
use crate::threads::boxed;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io::{self, BufRead as _, BufReader, IoSlice, IoSliceMut, Write as _};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::thread;

/// A message to the guardian.
#[derive(Serialize, Deserialize)]
pub(super) enum Order {
    /// The lease was granted or renewed.
    Deadlines(Deadlines),
    /// Forward the signal with this number.
    Signal(i32),
    /// The terminal has sent the signal with this number to the runner's process group.
    Key(i32),
    /// The lease is lost.
    End,
}

/// A message to the runner. After each but the first, no process of the command is left.
#[derive(Serialize, Deserialize)]
pub(super) enum Report {
    /// The command runs, with this process id.
    Started(i32),
    /// The command has ended with this exit code while the lease was held.
    Ended { code: i32, has_left_processes: bool },
    /// The guardian has ended the command.
    Lost,
    /// The guardian could not start the command.
    Failed(String),
}

/// One end of the socket.
pub(super) struct Link(UnixStream);

impl Link {
    /// The runner's end, and the standard input for the guardian.
    pub(super) fn to_guardian() -> io::Result<(Self, UnixStream)> {
        let (ours, theirs) = UnixStream::pair()?;
        // A guardian that does not read must not hold the runner up.
        ours.set_write_timeout(Some(SHORT_TICK))?;
        let input = io::stdin();
        let files = [input.as_fd()];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        control.push(SendAncillaryMessage::ScmRights(&files));
        sendmsg(&ours, &[IoSlice::new(&[0])], &mut control, SendFlags::empty())?;
        Ok((Self(ours), theirs))
    }

    /// The guardian's end, and the standard input for the command.
    pub(super) fn to_runner() -> io::Result<(Self, OwnedFd)> {
        let ours = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        recvmsg(&ours, &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::empty())?;
        let input = control.drain().find_map(|message| match message {
            RecvAncillaryMessage::ScmRights(mut files) => files.next(),
            _ => None,
        });
        let input = input.ok_or(io::ErrorKind::UnexpectedEof)?;
        fcntl_setfd(&input, FdFlags::CLOEXEC)?;
        Ok((Self(ours), input))
    }

    pub(super) fn send(&self, message: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_vec(message)?;
        line.push(b'\n');
        (&self.0).write_all(&line)
    }

    /// Starts a thread that passes on each message, and then none, when the other process has ended.
    pub(super) fn on_messages<T: DeserializeOwned>(
        &self,
        hear: impl Fn(Option<T>) + Send + 'static,
    ) -> io::Result<()> {
        let lines = BufReader::new(self.0.try_clone()?).lines();
        let work = move || {
            let messages = lines.map_while(|line| serde_json::from_str(&line.ok()?).ok());
            messages.for_each(|message| hear(Some(message)));
            hear(None);
        };
        thread::Builder::new().name("link".to_owned()).spawn(boxed(work)).map(drop)
    }
}
