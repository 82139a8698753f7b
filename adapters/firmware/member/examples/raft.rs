//! A board with Raft alone.
#![no_std]
#![no_main]

quorate_board::memory!(ram: 64, stack: 24);

#[cortex_m_rt::entry]
fn main() -> ! {
    quorate_board::run_raft(quorate_board::chip::ethernet::send)
}
