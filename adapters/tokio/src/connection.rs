//! The task of one connection: it moves bytes between a socket and a stream.

use quorate_host::server::{ConnectionId, Input, Order};
use quorate_host::stream::Stream;
use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::mem;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::mpsc::{Sender, UnboundedReceiver};
use tokio::task::yield_now;

/// A stream, and its ways to the server. The orders need no limit here: the stream takes them at once, and has its own.
pub(crate) struct Connection {
    pub(crate) stream: Stream,
    pub(crate) orders: UnboundedReceiver<Order>,
    pub(crate) inputs: Vec<Input>,
    /// For the inputs of clients, and for those of members.
    pub(crate) server: [Sender<Vec<Input>>; 2],
}

/// A socket that fails with `WouldBlock` where tokio would wait, and then wakes the task.
struct Polled<'a, 'b>(&'a mut TcpStream, &'a mut Context<'b>);

fn now<T>(poll: Poll<io::Result<T>>) -> io::Result<T> {
    if let Poll::Ready(result) = poll { result } else { Err(ErrorKind::WouldBlock.into()) }
}

impl Read for Polled<'_, '_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let mut to = ReadBuf::new(to);
        now(Pin::new(&mut *self.0).poll_read(self.1, &mut to)).map(|()| to.filled().len())
    }
}

impl Write for Polled<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        now(Pin::new(&mut *self.0).poll_write(self.1, bytes))
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        now(Pin::new(&mut *self.0).poll_write_vectored(self.1, slices))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Connection {
    /// Serves the connection until it is over. Without a socket, it first connects to `address`.
    pub(crate) async fn serve(
        mut self,
        tcp: Result<TcpStream, std::net::SocketAddr>,
    ) -> ConnectionId {
        let mut tcp = match tcp {
            Ok(tcp) => Some(tcp).inspect(|it| self.stream.configure(it)),
            Err(address) => self.connect(address).await,
        };
        let mut orders = Vec::new();
        loop {
            let has_more = poll_fn(|context| {
                while let Poll::Ready(1..) =
                    self.orders.poll_recv_many(context, &mut orders, usize::MAX)
                {
                    orders.drain(..).for_each(|it| self.stream.obey(it));
                }
                let has_more = match &mut tcp {
                    Some(tcp) => self.stream.exchange(&mut Polled(tcp, context), &mut self.inputs),
                    None => self.stream.exchange(&mut io::empty(), &mut self.inputs),
                };
                if has_more || !self.inputs.is_empty() {
                    Poll::Ready(has_more)
                } else {
                    Poll::Pending
                }
            });
            let has_more = has_more.await;
            let server = &self.server[usize::from(self.stream.is_of_member())];
            let is_heard =
                self.inputs.is_empty() || server.send(mem::take(&mut self.inputs)).await.is_ok();
            if !is_heard || self.stream.is_over() {
                return self.stream.id();
            }
            if has_more {
                yield_now().await;
            }
        }
    }

    /// Connects, unless the server gives up first.
    async fn connect(&mut self, address: std::net::SocketAddr) -> Option<TcpStream> {
        let mut connecting = pin!(TcpStream::connect(address));
        let tcp = poll_fn(|context| {
            while let Poll::Ready(Some(order)) = self.orders.poll_recv(context) {
                self.stream.obey(order);
            }
            if self.stream.is_connecting() {
                connecting.as_mut().poll(context).map(Some)
            } else {
                Poll::Ready(None)
            }
        });
        let (tcp, local) = match tcp.await? {
            Ok(tcp) => {
                self.stream.configure(&tcp);
                let local = tcp.local_addr();
                (Some(tcp), local)
            }
            Err(error) => (None, Err(error)),
        };
        self.stream.connected(local, &mut self.inputs);
        tcp
    }
}
