//! Each task has a thread, and blocks it.

use super::{Accepted, Boxed, Condition, Executor, Listener, Socket};
use crate::limits::SILENCE;
use std::future::poll_fn;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs};
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

pub(super) struct Threads;

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

pub(crate) fn block_on<F: Future>(future: F) -> F::Output {
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut future = pin!(future);
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => thread::park(),
        }
    }
}

impl Executor for Threads {
    fn spawn(&self, name: &str, task: Boxed<'static, ()>) -> io::Result<()> {
        thread::Builder::new().name(name.to_owned()).spawn(|| block_on(task)).map(drop)
    }

    fn wait<'a>(&self, longest: Duration, condition: Condition<'a>) -> Boxed<'a, ()> {
        let began = Instant::now();
        Box::pin(poll_fn(move |cx| {
            while condition(cx).is_pending()
                && let Some(left) = longest.checked_sub(began.elapsed())
            {
                thread::park_timeout(left);
            }
            Poll::Ready(())
        }))
    }

    fn resolve<'a>(&self, address: &'a str) -> Boxed<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async move { Ok(address.to_socket_addrs()?.collect()) })
    }

    fn connect(&self, to: SocketAddr) -> Boxed<'static, io::Result<Box<dyn Socket>>> {
        Box::pin(async move { socket(TcpStream::connect_timeout(&to, SILENCE)?) })
    }

    fn listen(&self, port: TcpListener) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(port))
    }
}

fn socket(stream: TcpStream) -> io::Result<Box<dyn Socket>> {
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(SILENCE))?;
    stream.set_write_timeout(Some(SILENCE))?;
    Ok(Box::new(stream))
}

impl Listener for TcpListener {
    fn accept(&self) -> Boxed<'_, io::Result<Accepted>> {
        Box::pin(async {
            let (stream, from) = Self::accept(self)?;
            Ok(Accepted { socket: socket(stream)?, from })
        })
    }
}

/// With a timeout, Linux interrupts a call when the process continues after a pause. It reports the timeout itself as `WouldBlock`.
fn patiently(mut call: impl FnMut() -> io::Result<usize>) -> io::Result<usize> {
    loop {
        return match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                Err(io::ErrorKind::TimedOut.into())
            }
            other => other,
        };
    }
}

impl Socket for TcpStream {
    fn read<'a>(&'a self, into: &'a mut [u8]) -> Boxed<'a, io::Result<usize>> {
        Box::pin(async move { patiently(|| Read::read(&mut &*self, into)) })
    }

    fn write<'a>(&'a self, bytes: &'a [u8]) -> Boxed<'a, io::Result<usize>> {
        Box::pin(async move { patiently(|| Write::write(&mut &*self, bytes)) })
    }

    fn shut(&self) {
        // It fails only if the connection has ended already.
        let _ = self.shutdown(Shutdown::Both);
    }
}
