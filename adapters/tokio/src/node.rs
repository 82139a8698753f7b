//! A running node of any kind.

use crate::client::blocking::{JOBS, reserve_threads};
use crate::client::critical::CriticalHandle;
use crate::client::handle::Handle;
use crate::event_loop::EventLoop;
use crate::task::boxed;
use quorate::codec::Codec;
use quorate_host::client::group::{SIGNED_WITHIN, WITHIN};
use quorate_host::client::session::Failure;
use quorate_host::clock::Clock;
use quorate_host::group::Stopped;
use quorate_host::group::council::Monitor;
use quorate_host::server::{Builder, Contact, Input};
use quorate_host::service::Service;
use quorate_host::signing::Keys;
use quorate_host::start::StartError;
use std::io;
use std::net::SocketAddr;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot, watch};

/// A running node. Dropping it shuts the node down in the background.
///
/// ```
/// # use quorate_tokio::{Application, Builder, Group, Node, ServerConfig};
/// async fn serve<A: Application>(config: ServerConfig) -> Result<(), Box<dyn std::error::Error>> {
///     let node = Node::run(Builder::application(config)).await?;
///     let group: Group<A> = node.group(); // For the tasks of your service.
///     Ok(node.ended().await?)
/// }
/// ```
#[derive(Debug)]
pub struct Node<S: Service> {
    address: SocketAddr,
    handle: Handle<S>,
    pub(crate) contact: Contact,
    /// How the node has ended. None while it runs.
    ended: watch::Receiver<Option<Result<(), Stopped>>>,
    stay: Stay,
    kill: oneshot::Sender<()>,
}

/// Asks the node to stop when it is dropped.
#[derive(Debug)]
struct Stay(mpsc::UnboundedSender<Input>);

impl Drop for Stay {
    fn drop(&mut self) {
        let _ = self.0.send(Input::stop());
    }
}

impl<S: Service> Node<S> {
    /// Starts a node of any kind.
    ///
    /// # Errors
    /// [`StartError`].
    pub async fn run(builder: Builder<S>) -> Result<Self, StartError> {
        let clock = Clock::default();
        reserve_threads().map_err(StartError::Threads)?;
        let opening = JOBS.spawn(move || builder.open(clock.now()));
        let (server, wanted) = opening.await.map_err(StartError::Threads)??;
        let (mut listeners, mut address) = (Vec::new(), None);
        for listener in wanted {
            let failed =
                |error| StartError::Listen { address: listener.address().to_owned(), error };
            let socket = TcpListener::bind(listener.address()).await.map_err(failed)?;
            address = address.or(Some(socket.local_addr().map_err(failed)?));
            quorate_host::__private::widen_backlog(&socket);
            listeners.push((listener, socket));
        }
        let contact = server.contact().clone();
        let handle = Handle::sharing(
            &contact.nodes,
            contact.group,
            WITHIN,
            contact.identity.clone(),
            contact.known.clone(),
        );
        let handle = handle.map_err(|error| StartError::Threads(io::Error::other(error)))?;
        let (event_loop, (end, ended)) =
            (EventLoop::new(server, listeners, clock), watch::channel(None));
        let (stay, (kill, killed)) = (Stay(event_loop.mailbox()), oneshot::channel());
        let address = address.unwrap_or(([0, 0, 0, 0], 0).into());
        let running = async move { drop(end.send_replace(Some(event_loop.run(killed).await))) };
        tokio::spawn(boxed(running));
        Ok(Self { address, handle, contact, ended, stay, kill })
    }

    /// The address on which the node listens.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// A client of the lease table, or of another [`Service`]. An application has [`group`](Self::group) instead.
    ///
    /// It sends a request to this node first. With many groups it is for group 1. A council takes only
    /// signed requests: see [`council`](crate::council).
    #[must_use]
    pub fn handle(&self) -> Handle<S> {
        self.handle.clone()
    }

    /// A handle for critical commands of the client whose keys these are. Call this on a tokio runtime.
    ///
    /// # Errors
    /// As [`CriticalHandle::new`], and if the node's group has not both Raft and PBFT.
    pub fn critical(&self, keys: Keys) -> Result<CriticalHandle<S>, Failure>
    where
        S::Command: Codec,
    {
        let why = "only a group with `tolerates = \"byzantine\"` has critical commands";
        let config =
            self.contact.hybrid.as_ref().ok_or_else(|| Failure::Refused(why.to_owned()))?;
        CriticalHandle::secured(config, self.contact.identity.as_ref(), keys, SIGNED_WITHIN)
    }

    /// A handle that asks a council's member for its status. No other kind of node answers it.
    #[must_use]
    pub fn monitor(&self) -> Monitor {
        let mailbox = self.stay.0.clone();
        Monitor::new(move |take| mailbox.send(Input::status(take)).is_ok())
    }

    /// Waits until the node ends by itself, because it has left its group.
    ///
    /// # Errors
    /// [`Stopped`] if the node ended because of an error, such as a failed disk.
    pub async fn ended(&self) -> Result<(), Stopped> {
        outcome(self.ended.clone()).await
    }

    /// Stops the node. A leader first hands leadership over, for which it takes four election timeouts at most.
    /// Pending writes are completed, and clients get the replies that wait. Then the port and the data folder
    /// are free.
    ///
    /// # Errors
    /// [`Stopped`] if the node had already ended because of an error.
    pub async fn shutdown(self) -> Result<(), Stopped> {
        let ended = self.ended.clone();
        drop(self);
        outcome(ended).await
    }

    /// Ends the node as a crash of its process would, for tests: it sends nothing more, and hands no leadership over. This returns
    /// when the disk has finished the write that it has begun. Then the port and the data folder are free.
    ///
    /// # Errors
    /// As [`shutdown`](Self::shutdown).
    pub async fn kill(self) -> Result<(), Stopped> {
        let _ = self.kill.send(());
        outcome(self.ended).await
    }
}

async fn outcome(mut ended: watch::Receiver<Option<Result<(), Stopped>>>) -> Result<(), Stopped> {
    let panicked = || Err(Stopped("the node has panicked".to_owned()));
    let outcome = ended.wait_for(Option::is_some).await;
    outcome.map_or_else(|_| panicked(), |outcome| outcome.clone().unwrap_or_else(panicked))
}
