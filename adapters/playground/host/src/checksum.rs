//! CRC-32C by a table. The crate that `quorate-host` uses for it would add 700 KB of tables to the WebAssembly.

use crc::{CRC_32_ISCSI, Crc, Table};

static CRC: Crc<u32, Table<16>> = Crc::<u32, Table<16>>::new(&CRC_32_ISCSI);

/// The checksum of these bytes.
pub(crate) fn crc32c(bytes: &[u8]) -> u32 {
    CRC.checksum(bytes)
}

/// The checksum of the bytes whose checksum is `before`, followed by these.
pub(crate) fn crc32c_append(before: u32, bytes: &[u8]) -> u32 {
    // A checksum is the inverted state of its digest, and `crc` reverses the bits of an initial value.
    let mut digest = CRC.digest_with_initial((!before).reverse_bits());
    digest.update(bytes);
    digest.finalize()
}
