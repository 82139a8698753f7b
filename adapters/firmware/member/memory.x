/* The memory of an nRF52840. QEMU's mps2-an386 has more at the same addresses. The member's files follow the program. */
MEMORY {
    FLASH : ORIGIN = 0x00000000, LENGTH = 512K
    RAM   : ORIGIN = 0x20000000, LENGTH = 256K
}
_files = ORIGIN(FLASH) + LENGTH(FLASH);

/* Each program says with `memory!` how much of the RAM it has, and how much of that is for the stack. */
_stack_start = ORIGIN(RAM) + _ram_size;
ASSERT(_ram_size <= LENGTH(RAM) && __sheap + _stack_size <= _stack_start, "the statics and the stack do not fit: lower the limits");
