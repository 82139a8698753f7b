//! Sends frames on a connection without waiting, and usually without waking a thread.
//!
//! The connection belongs to a thread that may wait for the peer. While that thread has nothing to write, it lends the connection
//! to the sender, which writes as much as the socket takes at once. The first frame that does not fit ends the loan: its rest and
//! all later frames go to the thread, so they keep their order.

use crate::client::stream::Stream;
use crate::workers::lock;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The longest frame that a sender writes itself. Copying and encrypting a longer one costs more than waking the thread.
const AT_ONCE: usize = 32 << 10;

/// The sender's end.
pub(crate) struct Outlet<F> {
    lent: Lent,
    frames: SyncSender<(F, usize)>,
    bytes: fn(&F) -> &[u8],
}

/// The thread's end: the frames that wait, each with the number of its bytes that are written.
pub(crate) struct Backlog<F> {
    lent: Lent,
    frames: Receiver<(F, usize)>,
}

type Lent = Arc<Mutex<Option<Arc<Stream>>>>;

/// Both ends, with room for `most` frames that wait.
pub(crate) fn outlet<F>(most: usize, bytes: fn(&F) -> &[u8]) -> (Outlet<F>, Backlog<F>) {
    let (lent, (sender, frames)) = (Lent::default(), sync_channel(most.max(1)));
    (Outlet { lent: Arc::clone(&lent), frames: sender, bytes }, Backlog { lent, frames })
}

impl<F> Outlet<F> {
    /// Sends a frame. Returns `false` if the frame was dropped, because too many wait or the thread has ended.
    pub(crate) fn send(&self, frame: F) -> bool {
        let (mut lent, bytes) = (lock(&self.lent), (self.bytes)(&frame));
        let stream = lent.as_ref().filter(|_| bytes.len() <= AT_ONCE);
        let Err(written) = stream.map_or(Err(0), |stream| stream.write_now(bytes)) else {
            return true;
        };
        // No frame waits during a loan, so there is room for one that was begun.
        *lent = None;
        self.frames.try_send((frame, written)).is_ok()
    }
}

impl<F> Backlog<F> {
    /// Waits at most `longest` for a frame, and lends the connection meanwhile. Returns the frame, and how many of its bytes the
    /// connection has taken. The caller must write the others, and flush.
    pub(crate) fn next(
        &self,
        stream: Option<&Arc<Stream>>,
        longest: Duration,
    ) -> Result<(F, usize), RecvTimeoutError> {
        let mut lent = lock(&self.lent);
        let waiting = self.frames.try_recv();
        *lent = stream.filter(|_| waiting.is_err()).cloned();
        drop(lent);
        let next = waiting.or_else(|_| self.frames.recv_timeout(longest));
        *lock(&self.lent) = None;
        next
    }

    /// A frame that waits behind the one that [`next`](Self::next) has returned. None of its bytes is written.
    pub(crate) fn behind(&self) -> Option<F> {
        self.frames.try_recv().ok().map(|(frame, _)| frame)
    }

    /// Waits at most `longest` for a frame, and drops all that wait. Call this before a new connection is used, because the
    /// first frame may have begun on the old one. Returns `false` if the sender is gone.
    pub(crate) fn discard(&self, longest: Duration) -> bool {
        let is_gone =
            matches!(self.frames.recv_timeout(longest), Err(RecvTimeoutError::Disconnected));
        self.frames.try_iter().for_each(drop);
        !is_gone
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::id::GroupId;
    use quorate_host::tls::rustls::ServerConnection;
    use quorate_host::tls::{Identity, any_node};
    use std::io::{Read as _, Write as _};
    use std::net::{TcpListener, TcpStream};
    use std::{fs, thread};

    const PATIENCE: Duration = Duration::from_secs(20);
    const GROUP: GroupId = GroupId::new(1);

    fn connected(identity: Option<&Identity>) -> (Arc<Stream>, Stream) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let far = listener.accept().unwrap().0;
        far.set_read_timeout(Some(PATIENCE)).unwrap();
        thread::scope(|scope| {
            let far = scope.spawn(|| match identity {
                Some(it) => {
                    Stream::shake(far.into(), ServerConnection::new(it.server()).unwrap().into())
                        .unwrap()
                }
                None => Stream::plain(far),
            });
            (
                Arc::new(Stream::connect(near, identity, any_node(GROUP)).unwrap()),
                far.join().unwrap(),
            )
        })
    }

    /// Sends to a peer that reads nothing until the socket is full and `more` frames wait.
    fn fill_and_read(identity: Option<&Identity>, more: usize) {
        let (near, far) = connected(identity);
        let (outlet, backlog) = outlet::<Vec<u8>>(more + 1, |frame| frame);
        // Lent as by the thread, which starts only when all is sent.
        *lock(&outlet.lent) = Some(Arc::clone(&near));
        let mut sent = Vec::new();
        let mut send = || {
            let frame: Vec<_> = (sent.len()..).take(9_973).map(|at| (at % 251) as u8).collect();
            sent.extend_from_slice(&frame);
            assert!(outlet.send(frame));
        };
        let mut at_once = 0;
        while lock(&outlet.lent).is_some() {
            send();
            at_once += 1;
        }
        assert_eq!(at_once > 1, cfg!(target_os = "linux"));
        (0..more).for_each(|_| send());
        assert!(!outlet.send(vec![0]), "too many wait");
        let writing = thread::spawn(move || {
            while let Ok((frame, written)) = backlog.next(Some(&near), PATIENCE) {
                (&*near).write_all(&frame[written..]).and_then(|()| (&*near).flush()).unwrap();
            }
        });
        let mut read = vec![0; sent.len()];
        (&far).read_exact(&mut read).unwrap();
        assert!(read == sent, "bytes are lost, repeated or out of order");
        drop(outlet);
        writing.join().unwrap();
    }

    #[test]
    fn frames_for_a_full_socket_arrive_whole_and_in_order() {
        let folder = tempfile::tempdir().unwrap();
        let made =
            rcgen::generate_simple_self_signed([any_node(GROUP).to_str().into_owned()]).unwrap();
        let file = folder.path().join("node.pem");
        fs::write(&file, made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
        let identity = Identity::load(&file, Some(&file)).unwrap();
        for more in [0, 50] {
            fill_and_read(None, more);
            fill_and_read(Some(&identity), more);
        }
    }
}
