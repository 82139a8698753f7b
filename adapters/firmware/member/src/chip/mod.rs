//! QEMU's `mps2-an386`, a Cortex-M4. On a real board a HAL such as `embassy-nrf` takes the place of this module.
#![allow(unsafe_code, reason = "registers, interrupts and mapped flash")]

pub mod ethernet;
#[path = "../../../src/register.rs"]
mod register;
mod timer;

use crate::keys::{CHECKED, SIGNED};
use crate::packet::{Kind, Packet, STATION};
use crate::plant::REGION;
use core::sync::atomic::Ordering::Relaxed;
use cortex_m_rt::{ExceptionFrame, exception};
use embassy_executor::{InterruptExecutor, SendSpawner};
use quorate_firmware::{console, flash, stack};

/// Tells the linker how many KB of RAM the program has, and how many of them the statics must leave for the stack.
#[macro_export]
macro_rules! memory {
    (ram: $ram:literal, stack: $stack:literal) => {
        core::arch::global_asm!(
            ".global _ram_size, _stack_size; _ram_size = {}; _stack_size = {}",
            const $ram << 10,
            const $stack << 10,
        );
    };
}

/// With the words and pages of an nRF52840.
pub type Flash = flash::Flash<REGION, 4_096>;

/// The register that lets interrupts through, and their numbers. All have one priority, so none interrupts the task.
const INTERRUPTS: usize = 0xe000_e100;
const TASKS: i16 = 9;
const ETHERNET: i16 = 13;

static EXECUTOR: InterruptExecutor = InterruptExecutor::new();

#[derive(Clone, Copy)]
struct Tasks;

// SAFETY: the interrupt of the second timer, which is off.
unsafe impl cortex_m::interrupt::InterruptNumber for Tasks {
    fn number(self) -> u16 {
        TASKS as u16
    }
}

#[exception]
unsafe fn DefaultHandler(number: i16) {
    match number {
        ETHERNET => ethernet::interrupt(),
        // SAFETY: the executor's own interrupt, which it lets through once it has started.
        TASKS => unsafe { EXECUTOR.on_interrupt() },
        _ => {}
    }
}

#[exception]
unsafe fn HardFault(frame: &ExceptionFrame) -> ! {
    panic!("a fault at {:#x}; the stack may be too small", frame.pc())
}

/// What a real board reads from its settings and from its generator of random numbers.
#[derive(Clone, Copy)]
pub struct Identity {
    pub address: u8,
    pub random: u64,
}

/// Starts the chip and its tasks, and sleeps between interrupts.
pub fn run(spawn: impl FnOnce(SendSpawner, Identity)) -> ! {
    stack::fill();
    let [address, random, power]: [u64; 3] = console::jumpers();
    flash::POWER_LASTS.store(power as u32, Relaxed);
    ethernet::start();
    register::write(INTERRUPTS, 1 << ETHERNET);
    spawn(EXECUTOR.start(Tasks), Identity { address: address as u8, random });
    loop {
        cortex_m::interrupt::free(|_| {
            let work =
                [&CHECKED, &SIGNED, &flash::ERASED, &flash::WRITTEN].map(|it| it.load(Relaxed));
            let kind = Kind::Asleep {
                frames: ethernet::RECEIVED.load(Relaxed),
                until: if ethernet::has_frames() { 0 } else { timer::wake() },
                work,
            };
            ethernet::send(&Packet { to: STATION, from: address as u8, kind, bytes: &[] });
            cortex_m::asm::wfi();
        });
    }
}

/// The region of the files, where the processor sees it.
pub fn mapped_flash() -> &'static [u8] {
    unsafe extern "C" {
        /// The emulator loads it at the start, and it never changes. On a real chip the reference must end before the first write.
        safe static _files: [u8; REGION];
    }
    &_files
}
