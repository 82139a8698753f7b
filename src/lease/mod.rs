//! Leases: the exclusive right to a scope (a named resource) for a limited time.
//!
//! [`Table`] is the replicated state machine, [`Holder`] runs at the client, and [`Fence`] protects
//! the resource itself. Each grant has a [`Token`], a fencing token: the log position of the entry
//! that granted the lease. It rises with every grant.
//!
//! [`Custody`] is a lease table for groups that tolerate lying members. A client can move a lease of such a
//! table to another holder.
//!
//! # Why two holders never overlap
//!
//! Timestamps come from the members' steady clocks, which count monotonic time. No timestamp is decided before the steady clock of a
//! correct member has reached it. `src/steady/mod.rs` has the rule and its proof, which uses no value of a wall clock.
//!
//! Let `m` be the clock's [`max_offset`](crate::hlc::Config::max_offset).
//!
//! 1. An entry grants or renews a lease for the duration `d`. A correct member that has the entry is ahead of its timestamp by at most
//!    `2m`, plus the time since the holder sent its request.
//! 2. The scope can be granted again when the timestamp of a later entry is `d + guard` higher. So at least `d + guard - 2m` have
//!    passed since the request, minus a millisecond because timestamps are rounded down.
//! 3. The holder stops using the lease `d - margin` after it *sent* the request, minus the time
//!    that its monotonic clock may lose against the steady clocks.
//!
//! So `guard + margin >= 2m + 1 ms` is enough, and [`holder::Config::beside`] computes the margin.
//! A stale or slow leader changes nothing, because only the stamps of committed entries count. The
//! grace period after a change of leaders only makes a lease longer in the table, and the holder
//! does not rely on it.
//!
//! A [`Council`](crate::council::Council) of a [`Table`] needs [`with_steady_clock`](crate::council::Council::with_steady_clock). Without
//! that it follows its wall clocks, and its leases end early if the clocks of a quorum are set forward.
//!
//! A holder whose process is paused between its check of the time and its use of the resource is not covered. To be safe then too,
//! let the resource check the token with a [`Fence`].
//!
//! ```
//! use quorate::hlc::Stamp;
//! use quorate::id::{EntryId, Index, Term};
//! use quorate::lease::{Command, Config, Name, Response, Table};
//! use quorate::limits::BOARD;
//! use quorate::time::Span;
//! use quorate::{Position, StateMachine};
//!
//! let mut table = Table::new(Config::default(), BOARD);
//! let at = |index, millis| Position {
//!     entry: EntryId::new(Term::new(1), Index::new(index)),
//!     stamp: Stamp::at_millis(millis),
//! };
//! let (scope, ann, bob) = (Name::new("door")?, Name::new("ann")?, Name::new("bob")?);
//! let duration = Span::secs(10);
//!
//! let granted = table.apply(at(1, 1_000), &Command::Acquire { scope, holder: ann, duration });
//! let Response::Granted { token, .. } = granted else { panic!("the scope was free") };
//! let refused = table.apply(at(2, 2_000), &Command::Acquire { scope, holder: bob, duration });
//! assert!(matches!(refused, Response::Held { holder, .. } if holder == ann));
//! assert_eq!(table.apply(at(3, 3_000), &Command::Release { scope, token }), Response::Released);
//! # Ok::<(), quorate::lease::BadName>(())
//! ```

mod command;
pub mod custody;
mod deadlines;
mod events;
mod fence;
pub mod holder;
mod name;
mod table;

pub use command::{Command, Response};
pub use custody::Custody;
pub use events::{Change, Compacted, Event};
pub use fence::{Fence, StaleToken, Token};
pub use holder::Holder;
pub use name::{BadName, Name};
pub use table::{Config, Lease, Table};
