//! What a host gives a member of a group.

#[cfg(doc)]
use super::Output;
use super::{Charter, Fetch, HeldBack, Segment};
use crate::id::{ClientId, Members, NodeId, Slot};
use crate::replica::{self, Entry};

/// What a host gives a group.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Input<'a, C, H> {
    /// The deadline has passed. Early and late ticks do no harm.
    Tick,
    /// An input for the replica. [`replica::Input::Tick`] is the same as [`Input::Tick`].
    Replica(replica::Input<'a, C>),
    /// The charter, as the council has it now. Give it after every step of the council that executed something, and
    /// once after a restart.
    Charter(&'a Charter<C, H>),
    /// Does nothing, because it does not say which request has arrived. Give [`Input::Request`].
    #[doc(hidden)]
    Critical,
    /// Another member lacks entries.
    Fetch {
        /// The member.
        from: Slot,
        /// What it lacks.
        request: Fetch,
    },
    /// The entries that this member lacked, or some of them.
    Segment {
        /// The member that sent them.
        from: Slot,
        /// Which they are.
        segment: Segment,
        /// The entries.
        entries: &'a [Entry<C>],
    },
    /// The state that [`Output::State`] asked for. The group checks its digest.
    State(&'a [u8]),
    /// A client's critical request has arrived, its signature is valid, and the council has not executed it. With rules 7 the member
    /// leaves the epoch without waiting until the council has ordered the request, which saves three message delays if the
    /// request is [named](super::Decree::named). It does wait in an epoch whose opening has no command, except in the first one.
    Request {
        /// The client.
        client: ClientId,
        /// The number that the client gave the request, or its [name](Charter::name_of).
        sequence: u64,
    },
    /// A reader waits until everything that is committed is certified. The member wishes the present epoch to end.
    Wish,
    /// A backup waits for a certified state of this epoch or a later one. The member wishes epochs to end until there is one. Give this to
    /// all members, because one alone ends no epoch. An epoch beyond the next one counts as the next one.
    Certify {
        /// The epoch.
        epoch: u32,
    },
    /// Another member [holds the group's time back](super::Group::held_back), or has output [`Output::HeldBack`].
    HeldBack {
        /// The member.
        from: Slot,
        /// What it says.
        word: HeldBack,
    },
    /// All members that the council has [proved to lie](crate::pbft::Pbft::accused). This member wants none of them as its leader.
    Accused(Members),
    /// This [pending](Charter::pending) node has just proved that it runs, with the key that the charter lists for it. The member forgets
    /// this at each opening, so give it whenever the node repeats its proof and the member [awaits](super::Group::awaits) it.
    Newcomer(NodeId),
}
