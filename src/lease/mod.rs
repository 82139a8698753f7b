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
//! Let `m` be the clock's [`max_offset`](crate::hlc::Config::max_offset). The civil clocks of any
//! two members differ by at most `m`, and a quorum accepts stamps that are at most `m` ahead.
//!
//! 1. An entry grants or renews a lease for the duration `d`. Its leader gave it a stamp that is
//!    not below the leader's civil clock, after the holder had sent its request.
//! 2. The scope can be granted again when the stamp of a later entry is `d + guard` higher. A
//!    member that acknowledged this entry saw the stamp at most `m` ahead of its own clock, which
//!    is at most `m` ahead of the first leader's clock. So at least `d + guard - 2m` have passed on
//!    the first leader's clock, minus a millisecond because stamps are rounded down to
//!    milliseconds.
//! 3. The holder stops using the lease `d - margin` after it *sent* the request, minus the time
//!    that its monotonic clock may lose against the civil clocks.
//!
//! So `guard + margin >= 2m + 1 ms` is enough, and [`holder::Config::beside`] computes the margin.
//! A stale or slow leader changes nothing, because only the stamps of committed entries count. The
//! grace period after a change of leaders only makes a lease longer in the table, and the holder
//! does not rely on it.
//!
//! In a [`Council`](crate::council::Council) the primary may lie, so the members check both ends. A grant's stamp is at most `m` before
//! its request was sent, by the clock of one correct member. A later stamp is committed only when the clock of a correct member has
//! reached it. These two clocks differ by at most `m`, so the sum is again `2m`.
//!
//! In a group with Raft, if civil clocks are set forward, even all at once, stamps do not follow while a lease is held
//! ([`StateMachine::MEASURES_TIME`](crate::StateMachine::MEASURES_TIME)). They gain at most one part
//! in 4000 on the monotonic clocks, which is part of the drift that holders assume. A council
//! follows its civil clocks, so its leases end early if the clocks of a quorum are set forward.
//!
//! Three cases are not covered. The first is a leader whose clock is off by more than `m`. (A leader
//! without a clock takes the time from the stamps that it has received, and these must not be off
//! by more than `m` either.) The second is a leader that started after its civil clock was set
//! forward, and that neither its log nor a vote has told so. The third is a holder whose process is paused between
//! its check of the time and its use of the resource. To be safe in all cases, let the resource
//! check the token with a [`Fence`].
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
