//! A board: an emulator with a serial line and a folder that stands for its flash.

use crate::cable::Cable;
use crate::line::{Message, Receiver};
use crate::relay::Event;
use quorate::codec::Codec;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::Sender;
use std::thread;

/// An emulated board that runs. It is switched off when this is dropped.
pub struct Board {
    emulator: Child,
    pub cable: Cable,
    /// Whether its line is cut.
    pub is_cut: bool,
}

impl Board {
    /// Switches a board on. `run` names this run of the board in its events.
    pub fn start(
        program: &Path,
        folder: &PathBuf,
        (slot, members): (usize, usize),
        run: u64,
        events: &Sender<(usize, u64, Event)>,
    ) -> io::Result<Self> {
        std::fs::create_dir_all(folder)?;
        let jumpers = format!("enable=on,target=native,arg=board,arg={slot},arg={members}");
        let mut emulator = Command::new("qemu-system-arm")
            .args([
                "-cpu",
                "cortex-m3",
                "-machine",
                "lm3s6965evb",
                "-display",
                "none",
                "-monitor",
                "none",
            ])
            .args(["-chardev", "stdio,id=line,signal=off", "-serial", "chardev:line"])
            .args(["-semihosting-config", &jumpers, "-kernel"])
            .arg(program)
            .current_dir(folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        let none = || io::Error::other("the emulator has no pipes");
        let mut to = emulator.stdin.take().ok_or_else(none)?;
        let mut from = emulator.stdout.take().ok_or_else(none)?;
        let text = emulator.stderr.take().ok_or_else(none)?;
        let (cable, frames) = Cable::new();
        thread::spawn(move || {
            frames.iter().all(|it| to.write_all(&it).and_then(|()| to.flush()).is_ok())
        });
        let messages = events.clone();
        thread::spawn(move || {
            let (mut receiver, mut bytes) = (Receiver::new(), [0; 4_096]);
            while let Ok(length @ 1..) = from.read(&mut bytes) {
                for byte in &bytes[..length] {
                    let Some(mut rest) = receiver.take(*byte) else { continue };
                    let Ok(message) = Message::decode(&mut rest) else { continue };
                    let _ = messages.send((slot, run, Event::Message(message, rest.to_vec())));
                }
            }
        });
        let lines = events.clone();
        thread::spawn(move || {
            for line in BufReader::new(text).lines().map_while(Result::ok) {
                let _ = lines.send((slot, run, Event::Said(line)));
            }
        });
        Ok(Self { emulator, cable, is_cut: false })
    }
}

impl Drop for Board {
    fn drop(&mut self) {
        let _ = self.emulator.kill();
        let _ = self.emulator.wait();
    }
}
