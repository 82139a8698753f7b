//! The Ethernet switch between the boards, and the workstation on it.
//!
//! It keeps the time of all, in which a board's work takes as long as a model says. So a busy computer makes a run longer, and causes no timeout.

use crate::packet::{Kind, Packet, Report, STATION};
use crate::plant::{BOARDS, Command, Plant, REGION};
use crate::{Result, emulator::Emulator};
use quorate::member::client::{Input, Outcome, Output, Request};
use quorate::member::{Client, Keys};
use quorate::{Machine, id::NodeId, time::Now};
use std::path::{Path, PathBuf};
use std::{collections::BTreeMap, fs};

/// Times are in microseconds.
pub const SECOND: u64 = 1_000_000;
/// The longest wait for anything, and how long a frame travels.
pub const PATIENCE: u64 = 120 * SECOND;
const LATENCY: u64 = 1_000;
/// The wall clock at the start.
const EPOCH: u64 = 1_800_000_000 * SECOND;

#[derive(Default)]
pub struct Switch {
    /// The boards' usual program, and the folder of their flashes.
    program: PathBuf,
    folder: PathBuf,
    boards: BTreeMap<u8, Emulator>,
    pub now: u64,
    /// These boards reach only each other and the workstation.
    pub cut_off: Vec<u8>,
    /// Whether no board reaches another one.
    pub are_all_cut: bool,
    /// The workstation tells this board that the year is 1970.
    pub in_1970: Option<u8>,
    /// The number of the present question, and the answers to it.
    question: u64,
    reports: BTreeMap<u8, Report>,
    /// The report with the deepest stack, of a board with the usual program.
    pub deepest: Option<Report>,
    /// The most frames for which one board had no room between two starts.
    pub dropped: u32,
    /// Bits for the boards that run another program, and for those that any board has accused.
    unusual: u32,
    pub accused: u32,
}

impl Switch {
    /// Starts all boards with erased flash.
    pub fn new(program: &Path, folder: PathBuf) -> Result<Self> {
        let mut it = Self { program: program.into(), folder, ..Self::default() };
        (0..BOARDS).try_for_each(|board| it.erase(board)).map(|()| it)
    }

    /// Starts a board with erased flash.
    pub fn erase(&mut self, board: u8) -> Result {
        self.switch_off(board);
        let folder = self.folder.join(board.to_string());
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("flash"), vec![0xff; REGION])?;
        self.start(board, None, None)
    }

    pub fn switch_off(&mut self, board: u8) {
        self.boards.remove(&board);
    }

    pub fn running(&self) -> Vec<u8> {
        self.boards.keys().copied().collect()
    }

    pub fn is_on(&self, board: u8) -> bool {
        self.boards.contains_key(&board)
    }

    /// Starts a board anew, perhaps with another program, or with power that lasts for so many written bytes.
    pub fn start(&mut self, board: u8, program: Option<&Path>, power: Option<u32>) -> Result {
        self.switch_off(board);
        self.unusual = self.unusual & !(1 << board) | u32::from(program.is_some()) << board;
        let (program, folder) =
            (program.unwrap_or(&self.program), self.folder.join(board.to_string()));
        let emulator = Emulator::start(program, &folder, board, power.unwrap_or(0), self.now)?;
        self.boards.insert(board, emulator);
        Ok(())
    }

    fn deliver(&mut self, packet: &Packet<'_>) {
        self.boards.entry(packet.to).and_modify(|it| it.queue(packet));
    }

    pub fn send(&mut self, to: u8, kind: Kind, bytes: &[u8]) {
        self.deliver(&Packet { to, from: STATION, kind, bytes });
    }

    /// Lets time pass until a board is due, or until `latest`, and lets the boards work. Returns their answers for the client.
    fn turn(&mut self, latest: u64) -> Result<Vec<(NodeId, Vec<u8>)>> {
        self.now =
            self.boards.values().map(Emulator::due).fold(latest, u64::min).max(self.now + LATENCY);
        self.boards.values_mut().try_for_each(|it| it.wake(self.now))?;
        let (mut frames, mut answers) = (Vec::new(), Vec::new());
        for board in self.running() {
            if let Some(it) = self.boards.get_mut(&board)
                && !it.listen(self.now, &mut frames)?
            {
                self.switch_off(board);
            }
        }
        for packet @ Packet { to, from, kind, bytes } in
            frames.iter().filter_map(|it| Packet::decode(it))
        {
            match (to, kind) {
                (STATION, Kind::Answer) => answers.push((NodeId::new(from.into()), bytes.into())),
                (STATION, Kind::NeedTime(asked)) => {
                    let began = if self.in_1970 == Some(from) { 0 } else { EPOCH };
                    self.send(from, Kind::Time(asked, began + self.now), &[])
                }
                (STATION, Kind::Report(number, it)) if number == self.question => {
                    self.reports.insert(from, it);
                    self.accused |= it.liars;
                    self.dropped = self.dropped.max(it.dropped);
                    if self.unusual >> from & 1 == 0
                        && self.deepest.is_none_or(|most| most.stack < it.stack)
                    {
                        self.deepest = Some(it);
                    }
                }
                _ if self.are_all_cut => {}
                _ if self.cut_off.contains(&from) == self.cut_off.contains(&to) => {
                    self.deliver(&packet)
                }
                _ => {}
            }
        }
        Ok(answers)
    }

    pub fn pass(&mut self, micros: u64) -> Result {
        let end = self.now + micros;
        while self.now < end {
            self.turn(end)?;
        }
        Ok(())
    }

    /// Waits until all boards that are on have sent new reports, of which something holds.
    pub fn until(&mut self, what: &str, holds: impl Fn(&[Report]) -> bool) -> Result<Vec<Report>> {
        let end = self.now + PATIENCE;
        while self.now < end {
            self.question += 1;
            self.reports.clear();
            for board in self.running() {
                self.send(board, Kind::NeedReport(self.question), &[]);
            }
            self.pass(SECOND / 5)?;
            // A busy board answers late, or has dropped the question.
            let again = end.min(self.now + 2 * SECOND);
            while self.now < again && self.reports.len() < self.boards.len() {
                self.turn(again)?;
            }
            let all: Option<Vec<_>> =
                self.boards.keys().map(|it| self.reports.get(it).copied()).collect();
            if let Some(all) = all.filter(|it| holds(it)) {
                return Ok(all);
            }
        }
        Err(format!("expected that {what}: {:?}", self.reports).into())
    }

    /// Waits for the outcome of a request. It is unknown if a board loses its power meanwhile.
    pub fn ask(
        &mut self,
        client: &mut Client<Plant, impl Keys>,
        request: &Request<Command>,
    ) -> Result<Outcome<bool>> {
        let boards = self.boards.len();
        let mut outputs = client.step_vec(Now::mono(self.now), Input::Ask(request))?;
        loop {
            for output in outputs {
                match output {
                    Output::Send { to, bytes } => {
                        self.send(to.number() as u8, Kind::Request, &bytes)
                    }
                    Output::Done(outcome) => return Ok(outcome),
                    _ => {}
                }
            }
            if self.boards.len() < boards {
                return Ok(Outcome::Unknown);
            }
            let answers = self.turn(client.deadline().map_or(0, |it| it.as_micros()))?;
            outputs = client.step_vec(Now::mono(self.now), Input::Tick)?;
            for (from, ref bytes) in answers {
                outputs
                    .extend(client.step_vec(Now::mono(self.now), Input::Answer { from, bytes })?);
            }
        }
    }
}
