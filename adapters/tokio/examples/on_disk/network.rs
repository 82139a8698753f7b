//! A connection that breaks after a number of bytes, and a plain copy through a socket to compare a transfer with.

use crate::Error;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

/// Passes connections on, and breaks them all while its budget of bytes is used up.
pub(crate) struct Relay(Arc<AtomicI64>);

impl Relay {
    /// Also returns its address.
    pub(crate) fn to(target: String) -> io::Result<(Self, String)> {
        let (listener, budget) = (TcpListener::bind("127.0.0.1:0")?, Arc::new(AtomicI64::new(0)));
        let (relay, address) = (Self(Arc::clone(&budget)), listener.local_addr()?.to_string());
        let pass_on = move |near: io::Result<TcpStream>| {
            let (near, far) = (near?, TcpStream::connect(&target)?);
            for (from, to) in [(near.try_clone()?, far.try_clone()?), (far, near)] {
                let budget = Arc::clone(&budget);
                thread::spawn(move || {
                    drop((
                        pump(&from, &to, &budget),
                        from.shutdown(Shutdown::Both),
                        to.shutdown(Shutdown::Both),
                    ))
                });
            }
            Ok::<_, io::Error>(())
        };
        thread::spawn(move || listener.incoming().for_each(|it| drop(pass_on(it))));
        Ok((relay, address))
    }

    pub(crate) fn allow(&self, bytes: u64) {
        self.0.store(i64::try_from(bytes).unwrap_or(i64::MAX), Relaxed);
    }

    pub(crate) fn is_cut(&self) -> bool {
        self.0.load(Relaxed) <= 0
    }
}

fn pump(mut from: &TcpStream, mut to: &TcpStream, budget: &AtomicI64) -> io::Result<()> {
    let mut bytes = vec![0; 256 << 10];
    to.set_nodelay(true)?;
    loop {
        let length = from.read(&mut bytes)?;
        if length == 0 || budget.fetch_sub(length as i64, Relaxed) <= 0 {
            return Ok(());
        }
        to.write_all(&bytes[..length])?;
    }
}

/// How long it takes to read so many bytes of a file, to send them through a socket, and to write them into another file. As a node's
/// transfer, it does not wait for a sync.
pub(crate) fn plain_copy(from: &Path, bytes: u64, to: &Path) -> Result<Duration, Error> {
    let copy = |from: &mut dyn Read, to: &mut dyn Write| {
        let mut piece = vec![0; 512 << 10];
        while let length @ 1.. = from.read(&mut piece)? {
            to.write_all(&piece[..length])?;
        }
        Ok::<_, io::Error>(())
    };
    let (listener, began) = (TcpListener::bind("127.0.0.1:0")?, Instant::now());
    let (mut source, mut socket) =
        (File::open(from)?.take(bytes), TcpStream::connect(listener.local_addr()?)?);
    let sending = thread::spawn(move || copy(&mut source, &mut socket));
    copy(&mut listener.accept()?.0, &mut File::create(to)?)?;
    sending.join().map_err(|_| "the copy has failed")??;
    Ok(began.elapsed())
}
