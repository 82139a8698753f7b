//! The form of a small file: a value, and its checksum.

use crate::disk::checksum::crc32c;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    // Encoding into memory cannot fail. An empty file counts as lost.
    let mut bytes = postcard::to_stdvec(value).unwrap_or_default();
    let sum = crc32c(&bytes);
    bytes.extend_from_slice(&sum.to_le_bytes());
    bytes
}

/// The value, if the file is whole.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (value, sum) = bytes.split_last_chunk()?;
    let is_whole = crc32c(value) == u32::from_le_bytes(*sum);
    is_whole.then(|| postcard::from_bytes(value).ok())?
}
