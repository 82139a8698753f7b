//! Tasks, timers and sockets of tokio.

use super::{Accepted, Boxed, Condition, Executor, Listener, Socket};
use crate::limits::SILENCE;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::timeout;

impl Executor for Handle {
    fn spawn(&self, _: &str, task: Boxed<'static, ()>) -> io::Result<()> {
        drop(Self::spawn(self, task));
        Ok(())
    }

    fn wait<'a>(&self, longest: Duration, condition: Condition<'a>) -> Boxed<'a, ()> {
        Box::pin(async move {
            let is_ready = poll_fn(|cx| Poll::Ready(condition(cx).is_ready())).await;
            if is_ready || longest.is_zero() {
                // A loop that always has work would keep its thread from the other tasks.
                tokio::task::yield_now().await;
            } else {
                let _ = timeout(longest, poll_fn(condition)).await;
            }
        })
    }

    fn resolve<'a>(&self, address: &'a str) -> Boxed<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async move { Ok(lookup_host(address).await?.collect()) })
    }

    fn connect(&self, to: SocketAddr) -> Boxed<'static, io::Result<Box<dyn Socket>>> {
        Box::pin(async move { socket(timeout(SILENCE, TcpStream::connect(to)).await??) })
    }

    fn listen(&self, port: std::net::TcpListener) -> io::Result<Box<dyn Listener>> {
        let _context = self.enter();
        port.set_nonblocking(true)?;
        Ok(Box::new(TcpListener::from_std(port)?))
    }
}

impl Listener for TcpListener {
    fn accept(&self) -> Boxed<'_, io::Result<Accepted>> {
        Box::pin(async {
            let (stream, from) = Self::accept(self).await?;
            Ok(Accepted { socket: socket(stream)?, from })
        })
    }
}

struct Stream {
    stream: TcpStream,
    /// It has no permits, so a wait for one ends when it is closed.
    open: Semaphore,
}

fn socket(stream: TcpStream) -> io::Result<Box<dyn Socket>> {
    stream.set_nodelay(true)?;
    Ok(Box::new(Stream { stream, open: Semaphore::new(0) }))
}

impl Stream {
    async fn when_ready(
        &self,
        interest: Interest,
        mut call: impl FnMut() -> io::Result<usize>,
    ) -> io::Result<usize> {
        // A peer that never pauses would keep this thread too.
        tokio::task::coop::consume_budget().await;
        while !self.open.is_closed() {
            match call() {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                other => return other,
            }
            let mut ready = pin!(self.stream.ready(interest));
            let mut shut = pin!(self.open.acquire());
            let either = poll_fn(|cx| match ready.as_mut().poll(cx) {
                Poll::Pending => shut.as_mut().poll(cx).map(|_| Ok(())),
                Poll::Ready(result) => Poll::Ready(result.map(drop)),
            });
            timeout(SILENCE, either).await.map_err(|_| io::ErrorKind::TimedOut)??;
        }
        Err(io::ErrorKind::ConnectionAborted.into())
    }
}

impl Socket for Stream {
    fn read<'a>(&'a self, into: &'a mut [u8]) -> Boxed<'a, io::Result<usize>> {
        Box::pin(self.when_ready(Interest::READABLE, || self.stream.try_read(into)))
    }

    fn write<'a>(&'a self, bytes: &'a [u8]) -> Boxed<'a, io::Result<usize>> {
        Box::pin(self.when_ready(Interest::WRITABLE, || self.stream.try_write(bytes)))
    }

    fn shut(&self) {
        self.open.close();
    }
}
