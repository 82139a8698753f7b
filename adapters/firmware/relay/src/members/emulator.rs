//! One emulated board, and its cable.

use crate::packet::{Frame, Kind, Packet, STATION};
use crate::{Result, check, random};
use std::collections::VecDeque;
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::os::{fd::OwnedFd, unix::net::UnixStream};
use std::process::{Child, Command};
use std::{path::Path, time::Duration};

/// So many frames fit into the queue of the Ethernet controller.
const BURST: usize = 16;
/// The only limit in real time: a board that sends nothing for so long, and does not sleep, hangs.
const HANGS: Duration = Duration::from_secs(300);

/// It is switched off when this is dropped.
pub struct Emulator {
    process: Child,
    /// On QEMU's socket, each frame follows its length.
    cable: BufReader<UnixStream>,
    address: u8,
    began: u64,
    waiting: VecDeque<Frame>,
    delivered: u32,
    /// None while it works.
    sleeps_until: Option<u64>,
}

impl Emulator {
    /// `folder` has its flash. Unless `power` is zero, the power lasts for so many written bytes.
    pub fn start(
        program: &Path,
        folder: &Path,
        address: u8,
        power: u32,
        began: u64,
    ) -> Result<Self> {
        let (port, plug) = UnixStream::pair()?;
        port.set_read_timeout(Some(HANGS))?;
        let process = Command::new("qemu-system-arm")
            .args(["-machine", "mps2-an386", "-nic", "socket,fd=0"])
            .args(["-display", "none", "-monitor", "none", "-serial", "none"])
            .args(["-device", "loader,file=flash,addr=0x80000,force-raw=on", "-semihosting-config"])
            .arg(format!("enable=on,target=native,arg={address},arg={},arg={power}", random()))
            .arg("-kernel")
            .arg(program)
            .current_dir(folder)
            .stdin(OwnedFd::from(plug))
            .spawn()
            .map_err(|why| format!("qemu-system-arm does not start: {why}"))?;
        let (cable, waiting) = (BufReader::new(port), VecDeque::new());
        Ok(Self { process, cable, address, began, waiting, delivered: 0, sleeps_until: None })
    }

    pub fn queue(&mut self, packet: &Packet<'_>) {
        let mut frame = Frame::new();
        self.waiting.extend(packet.encode(&mut frame).map(|()| frame));
    }

    /// When it has something to do.
    pub fn due(&self) -> u64 {
        self.sleeps_until.filter(|_| self.waiting.is_empty()).unwrap_or(0)
    }

    /// Gives it the time and its frames, if it is due and has finished its start.
    pub fn wake(&mut self, now: u64) -> Result {
        if self.due() > now || self.sleeps_until.take().is_none() {
            return Ok(());
        }
        let kind = Kind::Pulse(now - self.began);
        self.queue(&Packet { to: self.address, from: STATION, kind, bytes: &[] });
        self.waiting.rotate_right(1);
        let mut bytes = Vec::new();
        for frame in self.waiting.drain(..self.waiting.len().min(BURST)) {
            bytes.extend((frame.len() as u32).to_be_bytes().iter().chain(frame.iter()));
            self.delivered += 1;
        }
        Ok(self.cable.get_ref().write_all(&bytes)?)
    }

    /// Collects its frames until it sleeps. Returns whether it still has power.
    pub fn listen(&mut self, frames: &mut Vec<Vec<u8>>) -> Result<bool> {
        let board = self.address;
        while self.sleeps_until.is_none() {
            let frame = match self.read() {
                Ok(frame) => frame,
                Err(why) if why.kind() == ErrorKind::WouldBlock => {
                    Err(format!("board {board} hangs"))?
                }
                // It ends with success only if its power fails.
                Err(_) => {
                    return check(self.process.wait()?.success(), format!("board {board} runs"))
                        .map(|()| false);
                }
            };
            match Packet::decode(&frame).filter(|it| it.from == board).map(|it| it.kind) {
                Some(Kind::Asleep { frames, until }) => {
                    self.sleeps_until =
                        (frames == self.delivered).then(|| until.saturating_add(self.began));
                }
                Some(_) => frames.push(frame),
                None => Err(format!("board {board} sends what no board should"))?,
            }
        }
        Ok(true)
    }

    fn read(&mut self) -> io::Result<Vec<u8>> {
        let mut length = [0; 4];
        self.cable.read_exact(&mut length)?;
        let mut frame = vec![0; u32::from_be_bytes(length) as usize];
        self.cable.read_exact(&mut frame).map(|()| frame)
    }
}

impl Drop for Emulator {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
