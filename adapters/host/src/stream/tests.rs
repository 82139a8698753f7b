//! The limits of a stream that only its socket sees, or that a server would need long to reach.

use super::*;
use crate::server::io::{Bytes, Lane};
use std::io::IoSlice;

const MIB: usize = 1 << 20;
const ADDRESS: ([u8; 4], u16) = ([127, 0, 0, 1], 7_001);

/// Notes what each call has offered.
#[derive(Default)]
struct Watched {
    incoming: io::Cursor<Vec<u8>>,
    is_stuck: bool,
    /// The room of each read, and the lengths of the frames of each write.
    reads: Vec<usize>,
    writes: Vec<Vec<usize>>,
}

impl Read for Watched {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        self.reads.push(to.len());
        Some(self.incoming.read(to)?).filter(|it| *it > 0).ok_or(ErrorKind::WouldBlock.into())
    }
}

impl Write for Watched {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, frames: &[IoSlice<'_>]) -> io::Result<usize> {
        if self.is_stuck {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.writes.push(frames.iter().map(|it| it.len()).collect());
        Ok(frames.iter().map(|it| it.len()).sum())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn connecting() -> (Stream, Watched) {
    let dial = Dial { connection: ConnectionId::new(7), address: ADDRESS.into(), tls: None };
    (Stream::dialed(dial), Watched::default())
}

fn open() -> (Stream, Watched) {
    let (mut stream, mut socket) = connecting();
    stream.connected(Ok(ADDRESS.into()), &mut Vec::new());
    stream.obey(Order(Told::Expect(Kind::Member, None)));
    exchange(&mut stream, &mut socket);
    (stream, socket)
}

fn send(stream: &mut Stream, length: usize, lane: Lane) {
    stream.obey(Order(Told::Send(Bytes::Own(vec![0; length]), lane)));
}

/// Returns the reports.
fn exchange(stream: &mut Stream, socket: &mut Watched) -> Vec<Report> {
    let mut inputs = Vec::new();
    while stream.exchange(socket, &mut inputs) {}
    let report = |it: Input| if let Happened::Stream(_, it) = it.0 { Some(it) } else { None };
    inputs.into_iter().filter_map(report).collect()
}

#[test]
fn signed_replies_are_full_beyond_8_mib_and_dropped_beyond_16() {
    let (mut stream, mut socket) = open();
    socket.is_stuck = true;
    for (length, expected) in [(8 * MIB, false), (1, true)] {
        send(&mut stream, length, Lane::Signed);
        let reports = exchange(&mut stream, &mut socket);
        assert!(matches!(reports[..], [Report::Stuck { is_full, .. }] if is_full == expected));
    }
    [8 * MIB, 8 * MIB - 1, 1].into_iter().for_each(|it| send(&mut stream, it, Lane::Signed));
    socket.is_stuck = false;
    assert!(matches!(exchange(&mut stream, &mut socket)[..], [Report::Drained]));
    assert_eq!(socket.writes.concat(), [8 * MIB, 1, 8 * MIB - 1]);
}

#[test]
fn one_write_takes_64_frames() {
    let (mut stream, mut socket) = open();
    (0..65).for_each(|_| send(&mut stream, 20, Lane::Message));
    exchange(&mut stream, &mut socket);
    assert_eq!(Vec::from_iter(socket.writes.iter().map(Vec::len)), [64, 1]);
}

#[test]
fn the_buffer_grows_from_2_to_128_kib_and_one_of_more_than_4_mib_is_freed() {
    let (mut stream, mut socket) = open();
    assert_eq!(socket.reads, [2 << 10]);
    for (length, count, room) in
        [(1_000, 1_000, 128 << 10), (3 * MIB, 1, 4 * MIB), (5 * MIB, 1, 2 << 10)]
    {
        let mut bytes = Vec::new();
        frame::begin(&mut bytes);
        bytes.extend(vec![0; length]);
        frame::finish(Kind::Member, GroupId::ZERO, &mut bytes).unwrap();
        socket.incoming = io::Cursor::new(bytes.repeat(count));
        exchange(&mut stream, &mut socket);
        assert_eq!(socket.reads.last(), Some(&room), "{length}");
    }
}

#[test]
fn no_frame_leaves_before_it_is_known_whether_the_connection_has_tls() {
    let (mut stream, mut socket) = connecting();
    stream.connected(Ok(ADDRESS.into()), &mut Vec::new());
    send(&mut stream, 20, Lane::Reply);
    assert!(matches!(exchange(&mut stream, &mut socket)[..], [Report::Ended(_), Report::Gone]));
    assert!(socket.writes.is_empty() && stream.is_over());
}

#[test]
fn a_connection_that_was_given_up_does_not_open_late() {
    for order in [Told::Abort, Told::Close] {
        let ((mut stream, mut socket), mut inputs) = (connecting(), Vec::new());
        stream.obey(Order(order));
        stream.connected(Ok(ADDRESS.into()), &mut inputs);
        assert!(inputs.is_empty());
        assert!(matches!(exchange(&mut stream, &mut socket)[..], [Report::Gone]));
    }
}
