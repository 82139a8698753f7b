//! The connections that this process opens: one to each member, with a task that sends on it.

use crate::accept::within;
use crate::secure::Stream;
use crate::stream::{read, write_hello, write_steadily};
use crate::task::boxed;
use quorate::id::{GroupId, Members, Slot};
use quorate_host::client::links::{Links, PATIENCE, PAUSE, Waiting, join};
use quorate_host::config::council::Config;
use quorate_host::council::runtime::LinkHealth;
use quorate_host::signing::{Hello, Reply};
use quorate_host::stream::break_when_cut;
use quorate_host::tls::{Identity, any_member};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::inbox::Inbox;
use std::sync::Arc;
use std::{io, iter};
use tokio::net::{TcpStream, lookup_host};
use tokio::select;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Makes the signed hello that answers the nonce of a member.
pub(crate) type Greet = Arc<dyn Fn(Slot, u64) -> Hello + Send + Sync>;

/// Who opens the connections, and what becomes of what the links learn.
#[derive(Clone)]
pub(crate) enum Owner {
    /// A member. The others send nothing on these connections. The channel takes lines for the log.
    Member(mpsc::Sender<String>),
    /// A client, which has no log. The channel takes the replies of the members, at most so many together: a member
    /// that floods the client must not get longer turns than the others.
    Client(mpsc::Sender<Vec<Reply>>, usize),
}

/// Starts a task for each of these members. Returns their queues. The tasks end when either is dropped.
pub(crate) fn start(
    config: &Config,
    identity: Option<&Identity>,
    to: Members,
    greet: &Greet,
    owner: &Owner,
) -> (Links, JoinSet<()>) {
    let kind = match owner {
        Owner::Member(_) => Kind::Member,
        Owner::Client(..) => Kind::Request,
    };
    let (mut links, mut sending) = (Links::new(kind, config.group), JoinSet::new());
    for to in to.iter() {
        let Some(address) = config.address(to).map(str::to_owned) else { continue };
        // The quota of the queue limits how many frames wait.
        let (frames, waiting) = mpsc::unbounded_channel();
        let health = LinkHealth::new(to, address.clone());
        let (group, greet, owner) = (config.group, Arc::clone(greet), owner.clone());
        let (identity, stream, inbox) = (identity.cloned(), None, Inbox::default());
        let link = Link { address, group, identity, to, greet, owner, stream, inbox, health };
        sending.spawn(boxed(link.run(waiting)));
        links.add(to, Box::new(move |frame| frames.send(frame).is_ok()));
    }
    (links, sending)
}

/// The link to one member.
struct Link {
    address: String,
    group: GroupId,
    identity: Option<Identity>,
    to: Slot,
    greet: Greet,
    owner: Owner,
    stream: Option<Stream>,
    /// What has arrived on the connection and is not decoded yet.
    inbox: Inbox,
    health: LinkHealth,
}

impl Link {
    /// Sends frames until the queue is dropped, whether the member can be reached or not.
    async fn run(mut self, mut waiting: mpsc::UnboundedReceiver<Waiting>) {
        loop {
            let is_reached = match self.next(&mut waiting).await {
                Next::Frame(first) => {
                    let (frame, _reservations) = join(first, || waiting.try_recv().ok());
                    // If the member has restarted, the old connection is closed. Then the frame goes over a new one.
                    let was_open = self.stream.is_some();
                    self.write(&frame).await || (was_open && self.write(&frame).await)
                }
                Next::Refused => false,
                Next::End => return,
            };
            if !is_reached {
                // The frames that waited meanwhile are outdated.
                sleep(PAUSE).await;
                while waiting.try_recv().is_ok() {}
            }
        }
    }

    /// Waits for the next frame. Meanwhile receives what the member sends, and notices when it closes the connection.
    async fn next(&mut self, waiting: &mut mpsc::UnboundedReceiver<Waiting>) -> Next {
        loop {
            let Some(stream) = &mut self.stream else {
                return waiting.recv().await.map_or(Next::End, Next::Frame);
            };
            let reply = select! {
                frame = waiting.recv() => return frame.map_or(Next::End, Next::Frame),
                reply = read::<Reply>(stream, &mut self.inbox, Kind::Reply, self.group) => reply,
            };
            match (&self.owner, reply) {
                (Owner::Client(replies, most), Ok(reply)) => {
                    // The next read reports an invalid frame.
                    let more = || self.inbox.take(Kind::Reply, self.group).ok().flatten();
                    let arrived = iter::once(reply).chain(iter::from_fn(more)).take(*most);
                    // A member answers only in its own name.
                    let arrived = arrived.filter(|it| it.from == self.to).collect();
                    if replies.send(arrived).await.is_err() {
                        return Next::End;
                    }
                }
                (Owner::Client(..), Err(_)) => self.stream = None,
                (Owner::Member(log), _) => {
                    self.stream = None;
                    self.health.lasted();
                    if self.health.is_new() {
                        if let Some(line) = self.health.refused() {
                            let _ = log.send(line).await;
                        }
                        return Next::Refused;
                    }
                }
            }
        }
    }

    async fn write(&mut self, frame: &[u8]) -> bool {
        if self.stream.is_none() {
            match self.connect().await {
                Ok(stream) => {
                    self.health.opened();
                    self.stream = Some(stream);
                }
                Err(error) => {
                    let line = self.health.failed(&error);
                    if let (Owner::Member(log), Some(line)) = (&self.owner, line) {
                        let _ = log.send(line).await;
                    }
                }
            }
        }
        let Some(stream) = &mut self.stream else { return false };
        if write_steadily(stream, frame, PATIENCE).await.is_err() {
            self.stream = None;
        } else if let (Owner::Member(log), Some(line)) = (&self.owner, self.health.sent()) {
            let _ = log.send(line).await;
        }
        self.stream.is_some()
    }

    /// Opens a connection, and proves who connects.
    async fn connect(&mut self) -> Result<Stream, frame::Error> {
        let mut last = io::Error::from(io::ErrorKind::AddrNotAvailable).into();
        let found = async { Ok(lookup_host(&self.address).await?.collect::<Vec<_>>()) };
        for address in within(PATIENCE, found).await? {
            let open = || within(PATIENCE, async move { Ok(TcpStream::connect(address).await?) });
            match open().await {
                Ok(stream) => {
                    let identity = self.identity.clone();
                    return match self.greet(stream, identity.as_ref()).await {
                        // The other member may have no TLS yet.
                        Err(_) if identity.as_ref().is_some_and(Identity::allows_plain) => {
                            self.greet(open().await?, None).await
                        }
                        greeted => greeted,
                    };
                }
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    async fn greet(
        &mut self,
        stream: TcpStream,
        identity: Option<&Identity>,
    ) -> Result<Stream, frame::Error> {
        stream.set_nodelay(true)?;
        break_when_cut(&stream);
        let name = any_member(identity, self.group);
        let secured = Stream::connect(stream, identity, name);
        let mut stream = within(PATIENCE, async { Ok(secured.await?) }).await?;
        self.inbox = Inbox::default();
        let nonce = read(&mut stream, &mut self.inbox, Kind::Hello, self.group);
        let hello = (self.greet)(self.to, within(PATIENCE, nonce).await?);
        within(PATIENCE, write_hello(&mut stream, self.group, &hello)).await?;
        Ok(stream)
    }
}

/// What a link does next.
enum Next {
    /// Send a frame.
    Frame(Waiting),
    /// Pause, because the member has refused the connection.
    Refused,
    /// End.
    End,
}
