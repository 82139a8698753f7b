//! Where the oracles ask for less. Each such place names an [`Exception`].

use super::deployment::Deployment;
use quorate::__private::sandbox::Exception;

impl Deployment {
    /// Why normal commands may be lost or forged in this run.
    pub(super) fn normal_exception(&self) -> Option<Exception> {
        self.liar.as_ref().map(|_| Exception::ByzantineLeader)
    }

    /// Why the histories of the registers need not be linearizable. Of two restored groups, one gives way with what it has answered.
    pub(super) fn history_exception(&self) -> Option<Exception> {
        let fork = self.restores.have_forked().then_some(Exception::RecoveryBesideQuorum);
        self.normal_exception().or(fork)
    }

    /// Why replicas may stay behind.
    pub(super) fn lag_exception(&self) -> Option<Exception> {
        self.has_liar().then_some(Exception::ByzantineLeader)
    }

    /// Whether N1 holds for the leases of normal commands. A database measures no time, so it promises no leases.
    pub(super) fn judges_normal_leases(&self) -> bool {
        let exception = self.history_exception().or(self.lease_exception);
        exception.is_none() && self.databases.is_none()
    }
}
