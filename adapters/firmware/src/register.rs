//! The registers of a chip. Its driver includes this file privately, and passes only their addresses.

pub(crate) fn read(register: usize) -> u32 {
    // SAFETY: a register of the chip.
    unsafe { core::ptr::with_exposed_provenance::<u32>(register).read_volatile() }
}

pub(crate) fn write(register: usize, value: u32) {
    // SAFETY: a register of the chip.
    unsafe { core::ptr::with_exposed_provenance_mut::<u32>(register).write_volatile(value) }
}
