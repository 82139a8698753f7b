//! CRC-32C, the checksum of every record, file and frame.

use crc_fast::{CrcAlgorithm, Digest};

/// The checksum of these bytes.
// Not inlined: `crc_fast` would be compiled again for every processor family in every crate that calls this.
#[inline(never)]
pub(crate) fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// The checksum of the bytes whose checksum is `before`, followed by these.
#[inline(never)]
pub(crate) fn crc32c_append(before: u32, bytes: &[u8]) -> u32 {
    // A checksum is the inverted state of its digest.
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!before));
    digest.update(bytes);
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The definition, bit by bit (RFC 3720, section 12.1).
    fn defined(before: u32, bytes: &[u8]) -> u32 {
        let shift = |sum: u32, _| (sum >> 1) ^ ((sum & 1) * 0x82f6_3b78);
        !bytes.iter().fold(!before, |sum, byte| (0..8).fold(sum ^ u32::from(*byte), shift))
    }

    // Folders on disk and the frames of other nodes depend on this.
    #[test]
    fn the_checksums_are_those_of_the_definition() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
        let bytes = Vec::from_iter((0..70_000_u32).map(|it| (it % 251) as u8));
        for length in (0..600).chain([4_096, 65_537]) {
            let bytes = &bytes[length % 8..][..length];
            assert_eq!(crc32c(bytes), defined(0, bytes));
            for before in [0, 0x1234_5678, u32::MAX] {
                assert_eq!(crc32c_append(before, bytes), defined(before, bytes));
            }
        }
    }
}
