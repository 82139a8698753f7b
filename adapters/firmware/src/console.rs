//! Arm's semihosting: text for the program that started the emulator, arguments, files, and the end of the program.

use core::arch::asm;
use core::fmt::{self, Write};

/// Operations of the host.
const OPEN: u32 = 1;
const WRITE_BYTE: u32 = 3;
const WRITE_TEXT: u32 = 4;
const WRITE: u32 = 5;
const READ: u32 = 6;
const SEEK: u32 = 0xa;
const ARGUMENTS: u32 = 0x15;
const EXIT: u32 = 0x18;
/// Reasons to exit.
const FINISHED: u32 = 0x2_0026;
const FAILED: u32 = 0x2_0023;
/// What an operation returns that has failed.
const ERROR: u32 = u32::MAX;

fn call(operation: u32, argument: u32) -> u32 {
    let result;
    // SAFETY: the emulator reads the argument and what that points to. It writes only to buffers that were passed as `&mut`.
    unsafe {
        asm!("bkpt 0xab", inlateout("r0") operation => result, in("r1") argument, options(nostack));
    }
    result
}

/// Some operations write their results into the arguments.
fn call_with<const N: usize>(operation: u32, mut arguments: [u32; N]) -> u32 {
    call(operation, (&raw mut arguments).expose_provenance() as u32)
}

fn address(bytes: &[u8]) -> u32 {
    bytes.as_ptr().expose_provenance() as u32
}

/// Text for the program that started the emulator. A short text arrives in one piece.
pub struct Console;

impl Write for Console {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let mut line = [0; 128];
        match line.get_mut(..text.len()).filter(|_| !text.contains('\0')) {
            Some(room) if text.len() < 128 => {
                room.copy_from_slice(text.as_bytes());
                call(WRITE_TEXT, address(&line));
            }
            _ => text.bytes().for_each(|byte| {
                call(WRITE_BYTE, (&raw const byte).expose_provenance() as u32);
            }),
        }
        Ok(())
    }
}

/// Prints a line.
#[macro_export]
macro_rules! say {
    ($($text:tt)*) => {{
        use core::fmt::Write as _;
        let _ = writeln!($crate::console::Console, $($text)*);
    }};
}

pub fn exit(is_good: bool) -> ! {
    call(EXIT, if is_good { FINISHED } else { FAILED });
    loop {
        core::hint::spin_loop();
    }
}

/// The numbers in the command line of the emulator. They stand for what a real board reads from its jumpers.
pub fn jumpers<T: core::str::FromStr + Copy + Default, const N: usize>() -> [T; N] {
    let (mut text, mut numbers) = ([0_u8; 64], [T::default(); N]);
    let pointer = text.as_mut_ptr().expose_provenance() as u32;
    if call_with(ARGUMENTS, [pointer, text.len() as u32]) != ERROR {
        let text = core::str::from_utf8(&text).unwrap_or("");
        let given = text.split([' ', '\0']).filter_map(|word| word.parse().ok());
        numbers.iter_mut().zip(given).for_each(|(to, number)| *to = number);
    }
    numbers
}

/// A file beside the emulator.
#[derive(Clone, Copy)]
pub struct File(u32);

impl File {
    /// Modes of C's `fopen`, by their number.
    pub const UPDATE: u32 = 3;
    pub const CREATE: u32 = 7;

    /// Opens a file. The name ends with a zero.
    pub fn open(name: &[u8], mode: u32) -> Option<Self> {
        let length = name.len().saturating_sub(1) as u32;
        let handle = call_with(OPEN, [address(name), mode, length]);
        (handle != ERROR).then_some(Self(handle))
    }

    /// Writes all bytes. Returns whether that succeeded.
    pub fn write(self, bytes: &[u8]) -> bool {
        bytes.is_empty() || call_with(WRITE, [self.0, address(bytes), bytes.len() as u32]) == 0
    }

    /// Reads as many bytes as there are, and returns their number.
    pub fn read(self, bytes: &mut [u8]) -> usize {
        let pointer = bytes.as_mut_ptr().expose_provenance() as u32;
        let missing = call_with(READ, [self.0, pointer, bytes.len() as u32]) as usize;
        bytes.len().saturating_sub(missing)
    }

    pub fn seek(self, position: u32) -> bool {
        call_with(SEEK, [self.0, position]) == 0
    }
}

#[panic_handler]
fn panic(info: &core::panic::PanicInfo<'_>) -> ! {
    say!("{info}");
    exit(false)
}
