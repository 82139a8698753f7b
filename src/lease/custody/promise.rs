//! What a critical command has promised about a lease. A lying leader can forge normal commands, so these must not undo it.

use super::{Custody, Progress};
use crate::hlc::Stamp;
use crate::id::ClientId;
use crate::lease::{Command, Lease, Name, Response, Token};
use crate::rules::RulesNumber;
use crate::state_machine::Position;

/// The promise about one lease. It ends with the lease.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Promise {
    pub(super) token: Token,
    /// Before this time only a critical command of the holder frees the lease.
    until: Stamp,
    /// The client whose critical commands have obtained the promise. None if several or none have.
    client: Option<ClientId>,
    /// A migration has granted the lease, and no critical command of the new holder has obtained it since.
    is_claimable: bool,
}

impl Custody {
    /// Executes a command of the lease table, unless it would break a promise. A critical one makes a promise.
    pub(super) fn keep_promise(
        &mut self,
        client: Option<ClientId>,
        at: Position,
        command: Command,
    ) -> Response {
        use Command::{Acquire, Release, Renew};
        let (Acquire { scope, .. } | Renew { scope, .. } | Release { scope, .. }) = command else {
            return self.execute_lease(at, command);
        };
        if let Some(&lease) = self.table.lease(&scope).filter(|_| self.rules >= RulesNumber::SECOND)
        {
            let Lease { holder, token, expires_at, .. } = lease;
            let (now, speaks_for, promise) =
                (self.table.now(), self.speaks_for(client), self.promises.get(&scope));
            let is_holder = speaks_for == Some(holder)
                || (client.is_some() && client == promise.and_then(|it| it.client));
            let is_claim = matches!(command, Acquire { holder: it, .. } if it == holder)
                && promise.is_some_and(|it| it.is_claimable)
                && lease.is_live(now);
            let is_refused = if command == (Release { scope, token }) {
                promise.is_some_and(|it| now < it.until) && !(at.is_certified() && is_holder)
            } else {
                // A lying leader can tell a client that another holder's token is its own.
                let is_foreign = speaks_for.is_some() && !is_holder;
                at.is_certified() && is_foreign && (is_claim || command == Renew { scope, token })
            };
            if is_refused {
                return Response::Held { holder, token, expires_at };
            }
            if is_claim && at.is_certified() && self.migrations.get(&scope).is_none() {
                // An earlier claim may be forged, so it does not count.
                let _ = self.migrations.insert(scope, Progress::Unclaimed);
            }
        }
        let response = self.execute_lease(at, command);
        let lease = self.table.lease(&scope).copied();
        if self.promises.get(&scope).is_some_and(|it| Some(it.token) != lease.map(|it| it.token)) {
            self.promises.remove(&scope);
        }
        if let (Response::Granted { .. }, Some(lease), true) = (response, lease, at.is_certified())
        {
            self.promise_lease(scope, &lease, client);
        }
        response
    }

    /// A client's critical command has obtained a lease. If another client relies on the same promise, neither may release it
    /// without speaking for the holder.
    fn promise_lease(&mut self, scope: Name, lease: &Lease, client: Option<ClientId>) {
        let is_shared =
            |it: &Promise| !it.is_claimable && it.client != client && self.table.now() < it.until;
        let client = client.filter(|_| !self.promises.get(&scope).is_some_and(is_shared));
        let (token, until) = (lease.token, self.table.free_at(lease.expires_at));
        self.promise(scope, Promise { token, until, client, is_claimable: false });
    }

    /// A migration has granted a lease.
    pub(super) fn promise_migration(&mut self, scope: Name, token: Token, expires_at: Stamp) {
        let until = self.table.free_at(expires_at);
        self.promise(scope, Promise { token, until, client: None, is_claimable: true });
    }

    fn promise(&mut self, scope: Name, promise: Promise) {
        if self.rules >= RulesNumber::SECOND {
            // There are never more promises than leases, so there is room.
            let _ = self.promises.insert(scope, promise);
        }
    }
}

crate::impl_codec!(struct Promise { token, until, client, is_claimable });
