//! Makes the documents of several replicas equal.
//!
//! A replica asks each peer for what it lacks, and says what it has seen. The peer answers with one bounded part. After each
//! part the replica asks again. So a part or a request that is lost, repeated or late does no harm, and a synchronisation that
//! was cut off continues where it was: the document holds the parts back until the last one has come.
//!
//! **State:** the document; for each peer when it was last asked; which peer has sent the parts that wait.
//!
//! **Rules**
//!
//! 1. A replica asks a peer at once after a part that brought something, and otherwise once per [`Config::interval`].
//! 2. A peer that has seen the same changes must have the same digest. If not, the replica asks for the whole document, more and
//!    more rarely: a liar can make documents that never become equal.
//! 3. A peer that no longer knows what the missing changes have removed sends its whole document:
//!    [`Document::missing`].
//! 4. Any peer that has seen enough continues a transfer. Another one may begin anew only after ten intervals without a part.
//!
//! A document with [rules](crate::rules) 1 or 2 speaks as version 0.1.0 does. It joins each part at once, and a whole document begins
//! anew whenever its sender forgets a removal.

mod exchange;

pub use exchange::{Config, Exchange, Message, Output};

use crate::codec::Codec;
use crate::crdt::{Delta, Document, Error};
use crate::id::{Members, Slot};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::time::{Instant, Now};
use core::fmt::Debug;
use core::hash::Hash;

/// A place or data in a document that replicas exchange.
pub trait Part: Codec + Ord + Clone + Hash + Debug + 'static {}

impl<T: Codec + Ord + Clone + Hash + Debug + 'static> Part for T {}

/// What a host gives a reconciler.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Input<'a, K, T> {
    /// The deadline has passed. Early and late ticks do no harm.
    Tick,
    /// A message from a peer.
    Message {
        /// The peer.
        from: Slot,
        /// The message.
        message: &'a Message<K, T>,
    },
}

/// A replica of a document that exchanges it with others.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Reconciler<K: Ord, T> {
    document: Document<K, T>,
    exchange: Exchange,
}

impl<K: Part, T: Part> Reconciler<K, T> {
    /// A replica that exchanges this document with these peers.
    #[must_use]
    pub fn new(config: Config, peers: Members, document: Document<K, T>) -> Self {
        let mut exchange = Exchange::new(config);
        exchange.set_peers(peers);
        Self { document, exchange }
    }

    /// The document.
    #[must_use]
    pub const fn document(&self) -> &Document<K, T> {
        &self.document
    }

    /// Changes the document.
    ///
    /// # Errors
    /// As [`Document::join`].
    pub fn change(&mut self, delta: &Delta<K, T>) -> Result<bool, Error> {
        self.document.join(delta)
    }
}

impl<K: Part, T: Part> Machine for Reconciler<K, T> {
    type Input<'a> = Input<'a, K, T>;
    type Output = Output<K, T>;

    fn step<X: Outbox<Output<K, T>> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<'_, K, T>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        if let Input::Message { from, message } = input {
            self.exchange.receive(now.mono, &mut self.document, from, message, out);
        }
        self.exchange.ask(now.mono, &self.document, out);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.exchange.deadline()
    }

    fn max_outputs(&self) -> usize {
        Exchange::MOST
    }
}
