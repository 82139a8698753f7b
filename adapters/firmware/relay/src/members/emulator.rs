//! One emulated board, and its cable.

use crate::packet::{Frame, Kind, Packet, STATION};
use crate::{Result, check, random};
use std::collections::VecDeque;
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::os::{fd::OwnedFd, unix::net::UnixStream};
use std::process::{Child, Command};
use std::{path::Path, time::Duration};

/// So many frames are on the cable at a time. QEMU's Ethernet controller would drop more before the board has seen them.
const BURST: usize = 8;
/// The microseconds that a real chip may need to check a signature, make one, erase a page, and write a byte.
const COSTS: [u64; 4] = [25_000, 15_000, 85_000, 10];
/// The only limit in real time: a board that sends nothing for so long, and does not sleep, hangs.
const HANGS: Duration = Duration::from_secs(300);

/// It is switched off when this is dropped.
pub struct Emulator {
    process: Child,
    /// On QEMU's socket, each frame follows its length.
    cable: BufReader<UnixStream>,
    address: u8,
    began: u64,
    /// The frames that have arrived during its work. A real chip would have put them into its queue then, and this one does so afterwards.
    waiting: VecDeque<Frame>,
    delivered: u32,
    /// None while it works.
    sleeps_until: Option<u64>,
    /// What its work has cost so far, when a real chip would have ended it, and the frames that leave then.
    spent: u64,
    busy_until: u64,
    sent: Vec<Vec<u8>>,
}

fn frame_of(packet: &Packet<'_>) -> Option<Frame> {
    let mut frame = Frame::new();
    packet.encode(&mut frame).ok().map(|()| frame)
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
        let (delivered, sleeps_until, spent, busy_until, sent) = Default::default();
        Ok(Self {
            process,
            cable,
            address,
            began,
            waiting,
            delivered,
            sleeps_until,
            spent,
            busy_until,
            sent,
        })
    }

    pub fn queue(&mut self, packet: &Packet<'_>) {
        self.waiting.extend(frame_of(packet));
    }

    /// When it has something to do.
    pub fn due(&self) -> u64 {
        let is_idle = self.waiting.is_empty() && self.sent.is_empty();
        self.sleeps_until.filter(|_| is_idle).unwrap_or(0).max(self.busy_until)
    }

    /// Gives it the frames that have arrived and then the time, if it is due and has finished its start.
    pub fn wake(&mut self, now: u64) -> Result {
        if self.due() > now || !self.sent.is_empty() || self.sleeps_until.is_none() {
            return Ok(());
        }
        let kind = Kind::Pulse(now - self.began);
        self.queue(&Packet { to: self.address, from: STATION, kind, bytes: &[] });
        while self.waiting.len() > BURST {
            self.deliver()?;
            // Before the pulse it does no work, so it sends nothing and keeps its power.
            self.listen(now, &mut Vec::new())?;
        }
        self.deliver()
    }

    fn deliver(&mut self) -> Result {
        self.sleeps_until = None;
        let mut bytes = Vec::new();
        for frame in self.waiting.drain(..self.waiting.len().min(BURST)) {
            bytes.extend((frame.len() as u32).to_be_bytes().iter().chain(frame.iter()));
            self.delivered += 1;
        }
        Ok(self.cable.get_ref().write_all(&bytes)?)
    }

    /// Waits until it sleeps, and collects the frames of work that has ended by now. Returns whether it still has power.
    pub fn listen(&mut self, now: u64, frames: &mut Vec<Vec<u8>>) -> Result<bool> {
        let board = self.address;
        while self.sleeps_until.is_none() {
            let frame = match self.read() {
                Ok(frame) => frame,
                Err(why) if why.kind() == ErrorKind::WouldBlock => {
                    Err(format!("board {board} hangs"))?
                }
                // It ends with success only if its power fails.
                Err(_) => {
                    frames.append(&mut self.sent);
                    return check(self.process.wait()?.success(), format!("board {board} runs"))
                        .map(|()| false);
                }
            };
            match Packet::decode(&frame).filter(|it| it.from == board).map(|it| it.kind) {
                Some(Kind::Asleep { frames, until, work }) => {
                    let spent =
                        work.iter().zip(COSTS).map(|(it, cost)| u64::from(*it) * cost).sum();
                    self.busy_until = self.busy_until.max(now) + spent - self.spent;
                    self.spent = spent;
                    self.sleeps_until =
                        (frames == self.delivered).then(|| until.saturating_add(self.began));
                }
                Some(_) => self.sent.push(frame),
                None => Err(format!("board {board} sends what no board should"))?,
            }
        }
        if self.busy_until <= now {
            frames.append(&mut self.sent);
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
