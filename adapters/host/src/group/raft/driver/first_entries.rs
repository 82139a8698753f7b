//! Lets the core compare the first entries of a founder with those of its leader.

use super::{Core, Driver, Io};
use crate::service::Service;
use quorate::__private::gate::{Compared, Fit};
use quorate::id::{Members, Slot};
use quorate::replica::{Entry, Header};

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Makes the driver compare, until the node applies an entry.
    pub(crate) fn compare_first_entries(&mut self) {
        self.compared = Some(Compared::new(self.core.replica().raft().term()));
    }

    /// Whether the replica may take this message. If only an earlier entry can tell, asks the leader for that.
    #[cold]
    pub(super) fn fits(
        &mut self,
        from: Slot,
        header: &Header,
        sent: &[Entry<S::Command>],
        io: &mut impl Io,
    ) -> bool {
        let Some(compared) = &mut self.compared else { return true };
        let fit = compared.fit(self.core.replica(), &self.book.members, (from, header), sent);
        match fit {
Fit::Settled => self.compared = None,
Fit::Same | Fit::StillDiffers => {}
Fit::Ask(question) => self.send(Members::only(from), &question, io),
Fit::Differs(of) => io.warn(&format!(
                    "two leaders have written term {}, because a founder has lost its data; this node has other entries than the \
                     present leader, and does not follow it; stop this node, and run `quorate replace` with an empty data folder",
                    of.number()
                )),
}
        fit.may_take()
    }
}
