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
//! 5. A [durable](Reconciler::durable) replica sends a part only when its own changes in that part are on the disk.
//! 6. Questions are short, and parts are long. A replica repeats a part only for a repeated question. If none of the last parts has
//!    arrived before the peer asked again, the link may be slow. The replica then repeats a part only when it is overdue by the times that
//!    this peer has needed for earlier ones. It waits for at most four intervals.
//! 7. A repeated part is half as long, and so is the part after it.
//!
//! A document with [rules](crate::rules) 1 or 2 speaks as version 0.1.0 does. It joins each part at once, and a whole document begins
//! anew whenever its sender forgets a removal.
//!
//! # What the host must do
//!
//! | duty | otherwise |
//! |---|---|
//! | Use [`Reconciler::durable`] and sync before [`Input::Stored`], or sync after each [change](Reconciler::change), before the next step. | A restart deletes data at all replicas. |
//! | Give each replica its own [actor](crate::crdt::Actor), and a new one if its disk is erased or older. | The same. |
//! | Authenticate each sender. | Anybody can write and delete. |
//! | Tick at the [deadline](crate::Machine::deadline), which each step can move. | The replica learns nothing new. |
//!
//! `examples/reconcile.rs` heals a partition.

mod durability;
mod exchange;
#[cfg(feature = "alloc")]
mod owned;

pub use exchange::{Config, Exchange, Message, Output};
#[cfg(feature = "alloc")]
pub use owned::OwnedInput;

use crate::codec::Codec;
use crate::crdt::{Delta, Document, Error};
use crate::id::{Members, Slot};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::time::{Instant, Now};
use core::fmt::Debug;
use core::hash::Hash;
use durability::{Disk, Holding};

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
    /// The [`Output::Store`] with this number is durable. Refused if there was none.
    Stored(u64),
}

/// A replica of a document that exchanges it with others.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Reconciler<K: Ord, T> {
    document: Document<K, T>,
    exchange: Exchange,
    disk: Option<Disk<K, T>>,
}

impl<K: Part, T: Part> Reconciler<K, T> {
    /// A replica that exchanges this document with these peers. Make it [`durable`](Self::durable) if it ever restarts.
    #[must_use]
    pub fn new(config: Config, peers: Members, document: Document<K, T>) -> Self {
        let mut exchange = Exchange::new(config);
        exchange.set_peers(peers);
        Self { document, exchange, disk: None }
    }

    /// The same replica, which says when to store the document, and holds its changes back until they are stored. So a restart from
    /// the stored document loses only changes that no peer has.
    ///
    /// Without `alloc` one peer's part waits for the disk, and the other peers ask again.
    ///
    /// ```
    /// # use quorate::{Machine, bounded::List, crdt::Document, id::Members, reconcile::*, time::*};
    /// # let now = Now::both(Instant::ORIGIN, Wall::from_micros(0));
    /// # let (peers, document) = (Members::NONE, Document::<u8, u8>::default());
    /// let mut replica = Reconciler::new(Config::new(), peers, document).durable();
    /// let mut out = List::<_, 70>::new();
    /// replica.step(now, Input::Tick, &mut out)?;
    /// let Some(Output::Store { number, .. }) = out.pop() else { unreachable!() };
    /// // Write `replica.document()`, and sync.
    /// replica.step(now, Input::Stored(number), &mut out)?;
    /// # Ok::<(), quorate::Refused>(())
    /// ```
    #[must_use]
    pub fn durable(mut self) -> Self {
        self.disk.get_or_insert_with(Disk::new);
        self
    }

    /// The document.
    #[must_use]
    pub const fn document(&self) -> &Document<K, T> {
        &self.document
    }

    /// Changes the document. The next step of a [durable](Self::durable) replica is then due, and outputs [`Output::Store`].
    ///
    /// **Any other host must store the document, and sync, before the next step.** If a replica restarts without a change that it has
    /// sent, its next change makes that one look removed, and all replicas delete its data.
    ///
    /// # Errors
    /// As [`Document::join`].
    pub fn change(&mut self, delta: &Delta<K, T>) -> Result<bool, Error> {
        let is_new = self.document.join(delta)?;
        if is_new && let Some(disk) = &mut self.disk {
            disk.note_change();
        }
        Ok(is_new)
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
        match input {
            Input::Tick => {}
            Input::Message { from, message } => {
                let out = &mut Holding { disk: self.disk.as_mut(), out };
                self.exchange.receive(now.mono, &mut self.document, from, message, out);
            }
            Input::Stored(number) => {
                self.disk.as_mut().ok_or(Refused::Meaningless)?.confirm(number)?;
            }
        }
        if let Some(disk) = &mut self.disk {
            disk.settle(out);
        }
        self.exchange.ask(now.mono, &self.document, out);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        let must_write = self.disk.as_ref().is_some_and(Disk::must_write);
        if must_write { Some(Instant::ORIGIN) } else { self.exchange.deadline() }
    }

    fn max_outputs(&self) -> usize {
        // A write, and a part for each peer.
        if self.disk.is_some() { Exchange::MOST.saturating_mul(2) } else { Exchange::MOST }
    }
}
