//! A stream of any length in blocks with checksums: an exported state, or entries that have left the log.
//!
//! | bytes | content |
//! |---|---|
//! | 8 | `QUORDAT1`, once |
//! | 4 | the length of the block's content, little-endian. Zero ends the stream |
//! | 4 | CRC-32C of the block's number in 8 bytes and its content, little-endian |
//! | | the content |

use crate::disk::checksum::{crc32c, crc32c_append};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, ErrorKind, Read, Write};

const MAGIC: &[u8; 8] = b"QUORDAT1";
const HEAD: usize = 8;
/// The most content in a block.
const BLOCK: usize = 256 << 10;

fn checksum(number: u64, content: &[u8]) -> [u8; 4] {
    crc32c_append(crc32c(&number.to_le_bytes()), content).to_le_bytes()
}

fn damaged(what: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, what)
}

pub(crate) struct Writer<W> {
    to: W,
    /// The next block, with room for its head.
    block: Vec<u8>,
    number: u64,
}

impl<W: Write> Writer<W> {
    pub(crate) fn new(mut to: W) -> io::Result<Self> {
        to.write_all(MAGIC).map(|()| Self { to, block: vec![0; HEAD], number: 0 })
    }

    /// Writes a value with its length.
    pub(crate) fn put(&mut self, value: &impl Serialize) -> io::Result<()> {
        let bytes = postcard::to_stdvec(value).map_err(io::Error::other)?;
        self.write_all(&(bytes.len() as u64).to_le_bytes())?;
        self.write_all(&bytes)
    }

    fn end_block(&mut self) -> io::Result<()> {
        let (head, content) = self.block.split_at_mut(HEAD);
        head[..4].copy_from_slice(&(content.len() as u32).to_le_bytes());
        head[4..].copy_from_slice(&checksum(self.number, content));
        self.to.write_all(&self.block)?;
        self.block.truncate(HEAD);
        self.number += 1;
        Ok(())
    }

    pub(crate) fn finish(mut self) -> io::Result<()> {
        if self.block.len() > HEAD {
            self.end_block()?;
        }
        self.end_block()?;
        self.to.flush()
    }
}

impl<W: Write> Write for Writer<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.block.len() == HEAD + BLOCK {
            self.end_block()?;
        }
        let taken = bytes.len().min(HEAD + BLOCK - self.block.len());
        self.block.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Gives no byte of a block whose checksum is wrong, and ends only at the last block.
pub(crate) struct Reader<R> {
    from: R,
    block: io::Cursor<Vec<u8>>,
    number: u64,
    has_ended: bool,
    /// The first error. Every later call returns it again, because its caller may have ignored it.
    failure: Option<String>,
}

impl<R: Read> Reader<R> {
    pub(crate) fn new(from: R) -> Self {
        Self { from, block: io::Cursor::default(), number: 0, has_ended: false, failure: None }
    }

    /// Why the stream could not be read, if that has happened.
    pub(crate) fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    fn next_block(&mut self) -> io::Result<()> {
        let (mut head, block) = ([0; HEAD], self.block.get_mut());
        if self.number == 0 {
            self.from.read_exact(&mut head)?;
            if head != *MAGIC {
                return Err(damaged("it is no export of a database"));
            }
        }
        self.from.read_exact(&mut head)?;
        let [a, b, c, d, sum @ ..] = head;
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        block.resize(length.min(BLOCK), 0);
        self.from.read_exact(block)?;
        if length > BLOCK || sum != checksum(self.number, block) {
            return Err(damaged("a checksum is wrong"));
        }
        self.block.set_position(0);
        (self.number, self.has_ended) = (self.number + 1, length == 0);
        Ok(())
    }

    /// Reads what [`Writer::put`] has written. `None` at the end.
    pub(crate) fn get<T: DeserializeOwned>(&mut self) -> io::Result<Option<T>> {
        let (mut length, mut bytes) = ([0; 8], Vec::new());
        if self.read(&mut length[..1])? == 0 {
            return Ok(None);
        }
        self.read_exact(&mut length[1..])?;
        self.take(u64::from_le_bytes(length)).read_to_end(&mut bytes)?;
        postcard::from_bytes(&bytes)
            .map(Some)
            .map_err(|_| damaged("another program has written it"))
    }

    /// Checks all that is left.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        io::copy(self, &mut io::sink()).map(drop)
    }
}

impl<R: Read> Read for Reader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let is_used = self.block.position() == self.block.get_ref().len() as u64;
        if is_used && !self.has_ended && self.failure.is_none() {
            self.failure = self.next_block().err().map(|it| match it.kind() {
                ErrorKind::UnexpectedEof => "it is cut short".to_owned(),
                _ => it.to_string(),
            });
        }
        self.failure.as_deref().map_or_else(|| self.block.read(into), |why| Err(damaged(why)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(content: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut writer = Writer::new(&mut bytes).unwrap();
        writer.write_all(content).and_then(|()| writer.finish()).unwrap();
        bytes
    }

    fn read(bytes: &[u8]) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        Reader::new(bytes).read_to_end(&mut content).map(|_| content)
    }

    #[test]
    fn the_checksum_is_crc_32c() {
        assert_eq!(checksum(1, b"a"), crc_fast::crc32_iscsi(b"\x01\0\0\0\0\0\0\0a").to_le_bytes());
    }

    #[test]
    fn every_length_comes_back() {
        for length in [0, 1, BLOCK - 1, BLOCK, BLOCK + 1, 2 * BLOCK] {
            let content = Vec::from_iter((0..length).map(|it| (it % 251) as u8));
            assert_eq!(read(&written(&content)).unwrap(), content);
        }
    }

    #[test]
    fn a_stream_that_is_changed_cut_or_reordered_is_refused() {
        let bytes = written(b"a short state");
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 4;
            assert!(read(&changed).is_err() && read(&bytes[..at]).is_err(), "at {at}");
        }
        let mut bytes = written(&[vec![1; BLOCK], vec![2; BLOCK]].concat());
        bytes[MAGIC.len()..][..2 * (HEAD + BLOCK)].rotate_left(HEAD + BLOCK);
        assert!(read(&bytes).is_err());
    }
}
