//! A whole member of a group as one machine, with bytes in and bytes out. It keeps every safety rule itself.
//!
//! | type | the group |
//! |---|---|
//! | `Member<Raft<S>>` | orders commands with [Raft], and tolerates crashes |
//! | `Member<Hybrid<S, K>>` | also orders critical commands with PBFT, and [tolerates liars](Hybrid) there |
//! | `Member<Merging<Raft<S>>>`, `Member<Merging<Hybrid<S, K>>>` | also takes changes without a quorum, and [merges](Merging) them later |
//!
//! `S` is your [`State`], and `K` has your [`Keys`]. A [`Client`] sends commands and [queries](client#queries).
//! After the loss of a quorum, a new group begins with a [backup](Member::backup).
//!
//! # What a host does
//!
//! | duty | what is lost otherwise |
//! |---|---|
//! | Keep two files. Perform [`Output::Erase`] and [`Output::Append`] in their order, and give both files to [`Member::recover`]. | The member stops, or loses answered commands. |
//! | Confirm an [`Output::Sync`] only after an fsync of both files. If a write or an fsync fails, drop the member. | Answered commands, after a power failure. |
//! | Run one member at a time on these files. | Both runs vote, and overwrite each other's records. |
//! | Say truly which node has sent a frame or an answer, and drop damaged ones. Where anybody may lie, that needs authenticated channels, such as TLS. | Everything: one liar could speak for all members. |
//! | Give [`Input::Tick`] when the [deadline](Machine::deadline) has passed. Give a monotonic clock, and the wall clock if there is one. | Progress. |
//! | Use [`Config::with_explicit_founding`], and give [`Input::Found`] only once in the life of the group. | Founders that have all lost their files can found a second group. |
//! | Give each start of a member or a client a new random number. | A late frame or an erased disk goes unnoticed. |
//!
//! Frames, requests and answers may be lost, doubled, reordered and late. The host decides which nodes and clients it lets in.
//!
//! ```
//! use quorate::id::{GroupId, NodeId};
//! use quorate::lease::{Command, Name, Response, Table};
//! use quorate::member::client::{self, Outcome, Request};
//! use quorate::member::{Client, Config, Input, Member, Node, Output, Raft, Start};
//! use quorate::{Machine, time::{Now, Span}};
//!
//! let (me, mut now) = (NodeId::new(1), Now::mono(0));
//! let config = Config::new(GroupId::new(7), [Node::new(me)]).with_explicit_founding(); // A group of one.
//! let (state, random) = (Table::new(Default::default(), Default::default()), [0x5eed, 0xc11e]);
//! let mut files = [Vec::new(), Vec::new()];
//! let start = Start::new(&config, me, state, random[0]);
//! let mut member = Member::<Raft<_>>::recover(now, start, [&files[0], &files[1]])?;
//! let mut client = Client::<Table>::new(&config, random[1])?;
//! let mut outputs = member.step_vec(now, Input::Found)?; // Once in the life of the group, when the operator asks for it.
//!
//! let (scope, holder) = (Name::new("door")?, Name::new("ann")?);
//! let request = Request::Normal(Command::Acquire { scope, holder, duration: Span::secs(10) });
//! let (mut sent, mut sync) = (client.step_vec(now, client::Input::Ask(&request))?, None);
//! let outcome = loop {
//!     now.mono = now.mono.after(Span::millis(1)); // Your program keeps the time.
//!     sent.extend(client.step_vec(now, client::Input::Tick)?);
//!     outputs.extend(match sent.pop() {
//!         Some(client::Output::Done(outcome)) => break outcome,
//!         Some(client::Output::Send { bytes, .. }) => member.step_vec(now, Input::Request { from: 0, bytes: &bytes })?,
//!         _ => member.step_vec(now, sync.take().map_or(Input::Tick, Input::Synced))?,
//!     });
//!     for output in outputs.drain(..) {
//!         match output {
//!             Output::Erase { file } => files[file].clear(),
//!             Output::Append { file, bytes } => files[file].extend_from_slice(&bytes),
//!             Output::Sync(receipt) => sync = Some(receipt), // After an fsync of both files.
//!             Output::Answer { bytes, .. } => sent.extend(client.step_vec(now, client::Input::Answer { from: me, bytes: &bytes })?),
//!             Output::Founded(outcome) => outcome?,
//!             _ => {} // With more members, `Output::Send` has their frames.
//!         }
//!     }
//! };
//! assert!(matches!(outcome, Outcome::Done(Response::Granted { .. })));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! `examples/udp.rs` is a host with sockets and files. `examples/tour` has all three modes.

/// Writes these values one after the other, and then what follows the semicolon.
macro_rules! encoding {
    ($($value:expr),* $(; |$sink:ident| $rest:expr)?) => {
        &|sink: &mut crate::member::buffers::Target<'_>| -> Result<(), crate::codec::NoRoom> {
            use crate::codec::Codec as _;
            $($value.encode(sink)?;)*
            $(let $sink = sink; $rest?;)?
            Ok(())
        }
    };
}

mod answers;
#[cfg(feature = "alloc")]
mod background;
mod backup;
mod buffers;
mod ceiling;
pub mod client;
#[cfg(feature = "alloc")]
mod commits;
mod config;
mod early;
mod effects;
mod encoded;
mod entries;
mod founding;
mod frames;
#[cfg(feature = "alloc")]
pub mod fuzz;
mod growth;
mod hybrid;
mod inspect;
mod interface;
mod journal;
mod keys;
mod log;
mod merging;
mod mode;
mod paths;
mod proposals;
mod queries;
mod raft;
mod reads;
mod records;
mod requests;
#[cfg(any(feature = "alloc", feature = "__simulator"))]
pub(crate) mod sandbox;
mod serve;
mod start;
mod step;
mod sum;
mod tickets;
mod transfer;
mod waiting;
mod wall_clock;

pub use crate::membership::founding::NotFounded;
#[cfg(feature = "alloc")]
pub use background::{Frozen, Snapshot};
pub use backup::BackupError;
pub use client::Client;
pub use config::{Config, ConfigError, Node};
pub use encoded::State;
pub use hybrid::Hybrid;
pub use interface::{Bytes, Input, Output, Receipt, RecoverError, Status, Stop};
pub use keys::{Keys, NoKeys, PublicKey};
pub use merging::Merging;
pub use mode::Mode;
pub use raft::Raft;
pub use start::Start;

#[cfg(doc)]
use crate::Machine;
use crate::id::{EntryId, NodeId};
use crate::time::{Instant, Now};
use core::mem::MaybeUninit;
use founding::Founding;
use journal::Journal;
use mode::Own;
use records::{Found, Records};
use tickets::Tickets;
use waiting::Waiting;

/// A member of a group. The [module's page](self) has a whole loop.
///
/// A step may store a whole state, so its outbox must have unlimited [room](crate::Outbox::room): a `Vec`, or your own type that performs
/// each output at once and reports `usize::MAX`.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Member<M> {
    mode: M,
    own: Own,
    now: Instant,
    founding: Founding,
    journal: Journal,
    tickets: Tickets,
    early: early::Early,
    waiting: Waiting,
    proposals: proposals::Proposals,
    #[cfg(feature = "alloc")]
    background: background::Background,
    buffers: buffers::Buffers,
    /// What the host was told last.
    status: Status,
}

impl<M: Mode> Member<M> {
    /// Starts a member from the whole content of its two files. Both are empty at the first start.
    ///
    /// # Errors
    /// [`RecoverError`]. The files are unchanged.
    pub fn recover(
        now: Now,
        start: Start<M::State, M::Keys>,
        files: [&[u8]; 2],
    ) -> Result<Self, RecoverError> {
        #[cfg(feature = "alloc")]
        if let Some(source) = start.backup {
            return Self::restore(now, Start { backup: None, ..start }, &source, files);
        }
        let (own, found) =
            Self::open((start.config, start.node, start.random), &start.state, files)?;
        let seed = Self::prepare(now, &own, start.keys, found.records)?;
        let mut member = Self::assemble(now, (own, &found), seed, start.state);
        member.read(now, found.records)?;
        Ok(member)
    }

    /// As [`recover`](Self::recover), for a member in a `static`. In an optimised build it is made in its place, so the stack of a board
    /// need not hold it. What the place holds is never dropped.
    ///
    /// # Errors
    /// As [`recover`](Self::recover).
    #[inline(always)]
    pub fn recover_in<'a>(
        place: &'a mut MaybeUninit<Self>,
        now: Now,
        start: Start<M::State, M::Keys>,
        files: [&[u8]; 2],
    ) -> Result<&'a mut Self, RecoverError> {
        #[cfg(feature = "alloc")]
        if start.backup.is_some() {
            return Self::recover(now, start, files).map(|it| place.write(it));
        }
        let Start { config, node, state, random, keys, .. } = start;
        let opened = Self::open((config, node, random), &state, files);
        let seed = match &opened {
            Ok((own, found)) => Self::prepare(now, own, keys, found.records),
            Err(error) => Err(*error),
        };
        let (member, records) = Self::put(place, now, opened, seed, state)?;
        crate::bounded::apart(|| member.read(now, records))?;
        Ok(member)
    }

    /// Takes the errors too: a caller that might drop the state would keep another copy of it on the stack.
    #[inline(never)]
    fn put<'a, 'b>(
        place: &'a mut MaybeUninit<Self>,
        now: Now,
        opened: Result<(Own, Found<'b>), RecoverError>,
        seed: Result<M::Seed, RecoverError>,
        state: M::State,
    ) -> Result<(&'a mut Self, Records<'b>), RecoverError> {
        let (own, found) = opened?;
        let seed = seed?;
        Ok((place.write(Self::assemble(now, (own, &found), seed, state)), found.records))
    }

    #[inline(never)]
    fn prepare(
        now: Now,
        own: &Own,
        keys: Option<M::Keys>,
        records: Records<'_>,
    ) -> Result<M::Seed, RecoverError> {
        M::prepare(now, own, keys, records)
    }

    /// Checks the configuration, and that the files are those of this member.
    #[inline(never)]
    fn open<'a>(
        (config, node, random): (Config, NodeId, u64),
        state: &M::State,
        files: [&'a [u8]; 2],
    ) -> Result<(Own, Found<'a>), RecoverError> {
        config::check_backend::<M>();
        config.check()?;
        let found = records::read(files)?;
        let own = Own::new(config, (node, M::NUMBER, M::CAPACITIES), random, found.records)?;
        if own.run.starts == 1 && config::slot_among(&own.config.founders, node).is_some() {
            own.config.check_founding(growth::size_of_state(state), M::MEMBER_IN_SNAPSHOT)?;
        }
        Ok((own, found))
    }

    #[inline(always)]
    fn assemble(now: Now, (own, found): (Own, &Found<'_>), seed: M::Seed, state: M::State) -> Self {
        Self {
            mode: M::assemble(&own, seed, encoded::Encoded::new(state)),
            journal: Journal::new(&own, found),
            tickets: Tickets::new(own.run.number),
            early: early::Early::NONE,
            own,
            now: now.mono,
            founding: Founding::BEGUN,
            waiting: Waiting::default(),
            proposals: proposals::Proposals::default(),
            #[cfg(feature = "alloc")]
            background: background::Background::default(),
            buffers: buffers::Buffers::default(),
            status: Status::Starting,
        }
    }

    #[inline(always)]
    fn read(&mut self, now: Now, records: Records<'_>) -> Result<(), RecoverError> {
        self.mode.state_mut().set_ceiling(self.own.config.first_ceiling(M::MEMBER_IN_SNAPSHOT));
        #[cfg(feature = "alloc")]
        if self.own.config.is_scaled_down {
            self.mode.replica_mut().scale_down();
        }
        self.mode.recover(now, &self.own, records)?;
        let has_entry = self.mode.replica().raft().log().last() > EntryId::ZERO;
        self.founding.recover(&self.own, records, has_entry)
    }
}
