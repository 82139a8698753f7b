//! The places of a server for connections and requests. No crowd keeps a new client from asking `/livez`: some connections never
//! have another request, and a connection without a request gives its place to a new one. If all are busy, the next that is
//! answered gives its place.

use crate::peer::Peer;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, timeout};

/// How long a connection stays open for its next request, also while the server is full or ends.
pub(crate) const FRESH: Duration = Duration::from_millis(250);
/// How often a full server looks for a connection to close.
const LOOK: Duration = Duration::from_millis(10);

/// The places for requests under way.
#[derive(Clone, Debug)]
pub(crate) struct Requests {
    pub(crate) free: Arc<Semaphore>,
    pub(crate) most: usize,
    /// Set while a new connection waits for the place of a busy one.
    pub(crate) is_awaited: Arc<AtomicBool>,
}

pub(crate) struct Room {
    connections: usize,
    places: Arc<Semaphore>,
    requests: Requests,
    /// The open connections, and as many closed ones at most.
    peers: Vec<Weak<Peer>>,
    /// Since when the server ends. Each connection has a receiver.
    ending: watch::Sender<Option<Instant>>,
}

impl Room {
    pub(crate) fn new(connections: usize) -> Self {
        let connections = connections.clamp(1, Semaphore::MAX_PERMITS);
        let most = (connections - connections.div_ceil(8)).max(1);
        Self {
            connections,
            places: Arc::new(Semaphore::new(connections)),
            requests: Requests {
                free: Arc::new(Semaphore::new(most)),
                most,
                is_awaited: Arc::default(),
            },
            peers: Vec::new(),
            ending: watch::Sender::new(None),
        }
    }

    /// Gives a connection a place. If none is free, the connection that has been without a request for the longest is closed.
    pub(crate) async fn admit(&mut self, stream: TcpStream) -> Arc<Peer> {
        loop {
            if self.places.available_permits() == 0 {
                let open = self.peers.iter().filter_map(Weak::upgrade);
                let idle = open.filter_map(|peer| Some((peer.idle_since()?, peer)));
                match idle.min_by_key(|(since, _)| *since) {
                    Some((_, peer)) => peer.displace(),
                    None => self.requests.is_awaited.store(true, Ordering::Relaxed),
                }
            }
            if let Ok(Ok(place)) = timeout(LOOK, Arc::clone(&self.places).acquire_owned()).await {
                self.requests.is_awaited.store(false, Ordering::Relaxed);
                return self.seat(stream, place);
            }
        }
    }

    /// Gives a connection a place, if one is free.
    pub(crate) fn try_admit(&mut self, stream: TcpStream) -> Option<Arc<Peer>> {
        let place = Arc::clone(&self.places).try_acquire_owned().ok()?;
        Some(self.seat(stream, place))
    }

    fn seat(&mut self, stream: TcpStream, place: OwnedSemaphorePermit) -> Arc<Peer> {
        if self.peers.len() / 2 >= self.connections - self.places.available_permits() {
            self.peers.retain(|peer| peer.strong_count() > 0);
        }
        let peer = Peer::new(stream, place, self.requests.clone(), self.ending.subscribe());
        let peer = Arc::new(peer);
        self.peers.push(Arc::downgrade(&peer));
        peer
    }

    /// Tells all connections that the server ends, and waits until they are closed.
    pub(crate) async fn end(self) {
        self.ending.send_replace(Some(Instant::now()));
        self.ending.closed().await;
    }
}
