//! How a lease passes from one holder to another.

use super::{Custody, Response};
use crate::hlc::Stamp;
use crate::id::{ClientId, Index};
use crate::lease::{self, Change, Lease, Name, Token};
use crate::state_machine::Position;
use crate::time::Span;

/// A migration that waits until the present lease of its scope has run out.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct Migration {
    /// The scope.
    pub scope: Name,
    /// The new holder.
    pub to: Name,
    /// The duration of the new lease.
    pub duration: Span,
    /// When the lease passes, at the latest. Grace periods after changes of leaders can postpone it.
    pub free_at: Stamp,
}

/// A migration that is not finished. The table has a lease of its scope.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Progress {
    /// The present lease has not run out.
    Waiting { to: Name, duration: Span },
    /// The lease belongs to the new holder, which has not claimed it.
    Unclaimed,
}

impl Progress {
    /// Whether a migration can be in this state while its scope has this lease.
    pub(super) fn is_possible(&self, lease: &Lease) -> bool {
        match self {
            Self::Waiting { duration, .. } => {
                *duration > Span::ZERO && *duration == Span::millis(duration.as_millis())
            }
            Self::Unclaimed => lease.renewed_at == lease.granted_at,
        }
    }
}

crate::impl_codec!(enum Progress { 0 => Waiting { to, duration }, 1 => Unclaimed });

impl Custody {
    /// The migrations that wait until the present lease has run out, in the order of their scopes.
    pub fn waiting(&self) -> impl Iterator<Item = Migration> {
        self.migrations.iter().filter_map(|(scope, progress)| {
            let Progress::Waiting { to, duration } = *progress else { return None };
            let free_at = self.table.free_at(self.table.lease(scope)?.expires_at);
            Some(Migration { scope: *scope, to, duration, free_at })
        })
    }

    /// The leases that a migration has granted and that their holders have not claimed, in the order of their
    /// scopes. They may have expired without being removed yet.
    pub fn unclaimed(&self) -> impl Iterator<Item = (&Name, &Lease)> {
        let unclaimed = self.migrations.iter().filter(|(_, it)| **it == Progress::Unclaimed);
        unclaimed.filter_map(|(scope, _)| Some((scope, self.table.lease(scope)?)))
    }

    /// Executes a migration, if it is critical, its client is listed, and the scope has the lease that it names.
    pub(super) fn try_migration(
        &mut self,
        client: Option<ClientId>,
        at: Position,
        (scope, token): (Name, Option<Token>),
        to: Name,
        duration: Span,
    ) -> Response {
        if !at.is_certified() {
            return Response::NotCertified;
        }
        let Some(speaks_for) = self.speaks_for(client) else { return Response::NotListed };
        let duration = match self.table.allowed(duration) {
            Ok(duration) => duration,
            Err(refusal) => return Response::Lease(refusal),
        };
        self.end_if_free(at.entry.index, scope);
        let is_meant = |it: &Lease| {
            Some(it.token) == token || (it.holder == to && it.is_live(self.table.now()))
        };
        if token.is_some() && !self.table.lease(&scope).is_some_and(is_meant) {
            return Response::Lease(lease::Response::NotHeld);
        }
        // A lease that the request does not name stays as it is, also if it waits to migrate.
        match self.table.lease(&scope).filter(|it| token.is_some_and(|token| token != it.token)) {
            Some(&Lease { token, duration, expires_at, .. }) => {
                Response::Migrated { token, duration, expires_at }
            }
            None => self.migrate(at.entry.index, speaks_for, scope, to, duration),
        }
    }

    /// Executes a migration that a client of the holder `speaks_for` has requested.
    fn migrate(
        &mut self,
        index: Index,
        speaks_for: Name,
        scope: Name,
        to: Name,
        duration: Span,
    ) -> Response {
        let Some(lease) = self.table.lease(&scope).copied() else {
            return self.grant(index, scope, to, duration);
        };
        let Lease { holder, token, expires_at, .. } = lease;
        let (is_live, free_at) = (lease.is_live(self.table.now()), self.table.free_at(expires_at));
        // If this entry has just granted the lease, it cannot grant it again with a higher token.
        let is_by_holder = speaks_for == holder && token.index() < index;
        match self.migrations.get(&scope).copied() {
            Some(Progress::Waiting { to: other, .. }) if other != to => {
                return Response::Reserved { to: other, free_at };
            }
            Some(Progress::Waiting { .. }) => {}
            _ if is_live && holder == to => {
                return Response::Migrated { token, duration: lease.duration, expires_at };
            }
            _ if is_by_holder => {}
            Some(Progress::Unclaimed) if is_live => {
                return Response::Reserved { to: holder, free_at };
            }
            _ => {
                let _ = self.migrations.insert(scope, Progress::Waiting { to, duration });
            }
        }
        if is_by_holder {
            self.table.end(index, scope, Change::Released);
            self.promises.remove(&scope);
            self.grant(index, scope, to, duration)
        } else {
            Response::Waiting { free_at }
        }
    }

    /// Ends the lease of a scope if the guard time after it has passed. If a migration waits for that, grants
    /// the scope to its new holder, and returns true.
    pub(super) fn end_if_free(&mut self, index: Index, scope: Name) -> bool {
        let now = self.table.now();
        if self.table.lease(&scope).is_none_or(|it| now < self.table.free_at(it.expires_at)) {
            return false;
        }
        self.table.end(index, scope, Change::Expired);
        self.promises.remove(&scope);
        let Some(Progress::Waiting { to, duration }) = self.migrations.remove(&scope) else {
            return false;
        };
        self.grant(index, scope, to, duration);
        true
    }

    /// Grants a scope that has no lease to the new holder of a migration.
    pub(super) fn grant(
        &mut self,
        index: Index,
        scope: Name,
        to: Name,
        duration: Span,
    ) -> Response {
        match self.table.grant(index, scope, to, duration) {
            lease::Response::Granted { token, duration, expires_at } => {
                let _ = self.migrations.insert(scope, Progress::Unclaimed);
                self.promise_migration(scope, token, expires_at);
                Response::Migrated { token, duration, expires_at }
            }
            refusal => Response::Lease(refusal),
        }
    }
}
