//! Processes on loopback that end with the program.

use std::io;
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};

/// Some processes. They are killed when this is dropped.
#[derive(Default)]
pub(crate) struct Processes(Vec<Child>);

impl Processes {
    pub(crate) fn spawn(&mut self, command: &mut Command) -> io::Result<()> {
        self.0.push(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?);
        Ok(())
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = u32> {
        self.0.iter().map(Child::id)
    }

    /// Kills all but the process that was started at this place.
    pub(crate) fn keep_only(&mut self, place: usize) {
        let kept = self.0.swap_remove(place);
        *self = Self(vec![kept]);
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for child in &mut self.0 {
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}

/// Free ports. All listeners stay open until the last port is chosen, so that the ports differ.
pub(crate) fn free_ports<const COUNT: usize>() -> io::Result<[u16; COUNT]> {
    let held = [(); COUNT].map(|()| TcpListener::bind("127.0.0.1:0"));
    let mut ports = [0; COUNT];
    for (port, listener) in ports.iter_mut().zip(held) {
        *port = listener?.local_addr()?.port();
    }
    Ok(ports)
}
