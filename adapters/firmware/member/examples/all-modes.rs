//! A board with Raft, PBFT and changes without a quorum.
#![no_std]
#![no_main]

quorate_board::memory!(ram: 256, stack: 48);

#[cortex_m_rt::entry]
fn main() -> ! {
    quorate_board::run_all_modes(quorate_board::chip::ethernet::send)
}
