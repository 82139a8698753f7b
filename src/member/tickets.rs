//! A member handles each attempt of a client at most once. Otherwise it could refuse one copy and apply another, or a late copy could open
//! a session again that the group has forgotten.
//!
//! The member remembers the last attempt of each client, for as many as it has room and until it restarts. An attempt carries a *ticket*
//! that the client has got from this member. That shows whether the member may have forgotten a copy of it.

use super::requests::Attempt;
use crate::bounded::Map;
use crate::limits::MOST;

/// The member's run, and a number that rises.
pub(super) type Ticket = (u64, u64);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    First,
    /// A copy of the client's last attempt.
    Repeated,
    /// A later attempt has come first.
    Overtaken,
    /// The member cannot tell.
    Forgotten,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Remembered {
    attempt: u64,
    ticket: u64,
    /// The last ticket that any client had got when this one was last heard.
    heard_at: u64,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Tickets {
    run: u64,
    issued: u64,
    /// The highest ticket of a client that was forgotten.
    floor: u64,
    clients: Map<u64, Remembered, { MOST.sessions }>,
}

impl Tickets {
    pub(super) const fn new(run: u64) -> Self {
        Self { run, issued: 0, floor: 0, clients: Map::new() }
    }

    pub(super) const fn issue(&mut self) -> Ticket {
        self.issued = self.issued.saturating_add(1);
        (self.run, self.issued)
    }

    pub(super) fn admit(
        &mut self,
        Attempt { client, number }: Attempt,
        (run, ticket): Ticket,
    ) -> Admission {
        if run != self.run || ticket > self.issued {
            return Admission::Forgotten;
        }
        let heard_at = self.issued;
        let known = match self.clients.get_mut(&client) {
            Some(it) => Some(it),
            None if ticket <= self.floor => return Admission::Forgotten,
            None => self.remember(client),
        };
        match known {
            Some(it) if number > it.attempt => {
                *it = Remembered { attempt: number, ticket: ticket.max(it.ticket), heard_at };
                Admission::First
            }
            Some(it) if number == it.attempt => Admission::Repeated,
            _ => Admission::Overtaken,
        }
    }

    /// Makes a place for a new client. A full table forgets the one that was silent for longest.
    #[cold]
    fn remember(&mut self, client: u64) -> Option<&mut Remembered> {
        if self.clients.is_full() {
            let oldest = self.clients.iter().min_by_key(|it| it.1.heard_at).map(|it| *it.0);
            let forgotten = oldest.and_then(|it| self.clients.remove(&it));
            self.floor = self.floor.max(forgotten.map_or(0, |it| it.ticket));
        }
        self.clients.or_insert(client, Remembered::default())
    }
}

#[test]
fn no_attempt_is_first_twice_although_its_client_is_forgotten() {
    let (mut tickets, first) = (Tickets::new(1), |client| Attempt { client, number: 1 });
    let oldest = tickets.issue();
    assert!(
        [(); 2].map(|()| tickets.admit(first(0), oldest))
            == [Admission::First, Admission::Repeated]
    );
    for client in 1..=MOST.sessions as u64 {
        let ticket = tickets.issue();
        assert!(tickets.admit(first(client), ticket) == Admission::First);
    }
    let mut restarted = Tickets::new(2);
    restarted.issue();
    assert!(
        [tickets, restarted].map(|mut it| it.admit(first(0), oldest)) == [Admission::Forgotten; 2]
    );
}
