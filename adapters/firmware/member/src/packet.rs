//! What travels in an Ethernet frame. The switch uses the same file.
//!
//! The switch lets each port send only under its own address. A network that cannot ensure that needs authenticated frames.

use crate::plant::FRAME;
use quorate::bounded::List;
use quorate::codec::{Codec, NoRoom};

/// The address of the workstation: the client, and the source of the time. That of a board is the id of its node.
pub const STATION: u8 = 0xfe;
/// How a locally administered address begins, and the EtherType for experiments.
const LOCAL: [u8; 5] = [2, 0, 0, 0, 0];
const TYPE: [u8; 2] = [0x88, 0xb5];

pub type Frame = List<u8, { FRAME + 32 }>;

#[derive(Clone, Copy)]
pub struct Packet<'a> {
    pub to: u8,
    pub from: u8,
    pub kind: Kind,
    /// The bytes of a member or a client.
    pub bytes: &'a [u8],
}

#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    Frame,
    Request,
    Answer,
    /// A board's monotonic time; and the same with the wall clock, in microseconds.
    NeedTime(u64),
    Time(u64, u64),
    /// A report repeats the number of its question.
    NeedReport(u64),
    Report(u64, Report),
    /// Only for the timer of an emulated chip: the microseconds since its start; and that it has handled so many frames, and sleeps.
    Pulse(u64),
    Asleep {
        frames: u32,
        until: u64,
        /// Since the start: signatures checked and made, pages erased, and bytes written.
        work: [u32; 4],
    },
    /// The workstation asks a board to found the group.
    Found,
    /// The workstation asks a board with Raft alone to replace a member by a new node.
    Replace {
        old: u8,
        new: u8,
    },
}

/// What a board says about itself.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub struct Report {
    pub is_running: bool,
    pub has_lost_files: bool,
    pub is_degraded: bool,
    pub leader: Option<u64>,
    pub primary: Option<u64>,
    /// A bit for each node of which it has had two signed statements that contradict each other.
    pub liars: u32,
    /// A bit for each node that votes.
    pub voters: u32,
    /// Whether it has found its wall clock far from the group's time.
    pub has_wrong_clock: bool,
    /// The frames for which its queue had no room.
    pub dropped: u32,
    pub parts: i64,
    pub pressure: u32,
    /// Bytes and pages of flash since the start.
    pub written: u32,
    pub erased: u32,
    /// Bytes of memory.
    pub statics: u32,
    pub stack: u32,
    pub program: u32,
}

quorate::impl_codec!(enum Kind {
    0 => Frame, 1 => Request, 2 => Answer, 3 => NeedTime(asked), 4 => Time(asked, wall), 5 => NeedReport(number), 6 => Report(number, it),
    7 => Pulse(micros), 8 => Asleep { frames, until, work }, 9 => Found, 10 => Replace { old, new },
});
quorate::impl_codec!(struct Report {
    is_running, has_lost_files, is_degraded, leader, primary, liars, voters, has_wrong_clock, dropped, parts, pressure, written,
    erased, statics, stack, program
});

impl<'a> Packet<'a> {
    pub fn encode(&self, frame: &mut Frame) -> Result<(), NoRoom> {
        ([(LOCAL, self.to), (LOCAL, self.from)], TYPE, self.kind, self.bytes.len() as u16)
            .encode(frame)?;
        frame.extend(self.bytes).map_err(|_| NoRoom)
    }

    pub fn decode(mut frame: &'a [u8]) -> Option<Self> {
        type Head = ([([u8; 5], u8); 2], [u8; 2], Kind, u16);
        let Ok(([(LOCAL, to), (LOCAL, from)], TYPE, kind, length)) = Head::decode(&mut frame)
        else {
            return None;
        };
        Some(Self { to, from, kind, bytes: frame.get(..length.into())? })
    }
}
