/* An LM3S6965, as QEMU emulates it. The last 64 KB of its flash are for the log. */
MEMORY {
    FLASH : ORIGIN = 0x00000000, LENGTH = DEFINED(_is_never_run) ? 4M : 192K
    RAM   : ORIGIN = 0x20000000, LENGTH = 64K
}
