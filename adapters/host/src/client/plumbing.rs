//! Methods and variants of public types that only our own crates use. These items are in `__private`, so no release freezes them.

#![allow(missing_docs, clippy::missing_errors_doc, reason = "each calls the item of its name")]

use super::group::{Router, SignedRequest};
use super::hybrid_cluster::{Transport, operator::Operator};
use super::session::Failure;
use super::signed::Caller;
use crate::group::cluster::directory;
use crate::group::council::Monitor;
use crate::service::Service;
use crate::service::application::{Application, Command};
use quorate::codec::Codec;
use quorate::id::NodeId;
use quorate::rules::RulesNumber;

#[must_use]
pub const fn force_replace(node: NodeId) -> directory::Command {
    directory::Command::ForceReplace(node)
}

#[must_use]
pub const fn raise_version<A: Application>(rules: RulesNumber, to: u32) -> Command<A> {
    Command::RaiseVersion(rules, to)
}

pub trait RouterExt {
    #[must_use]
    fn watching(self, monitor: Monitor) -> Self;
    fn keyed<A: Application>(&self, command: A::Command) -> Result<Command<A>, Failure>;
}

impl RouterExt for Router {
    fn watching(self, monitor: Monitor) -> Self {
        Self::watching(self, monitor)
    }

    fn keyed<A: Application>(&self, command: A::Command) -> Result<Command<A>, Failure> {
        Self::keyed::<A>(self, command)
    }
}

pub trait SignedRequestExt: Sized {
    fn certify(send: impl Fn(Self) -> Result<u32, Failure>) -> Result<u32, Failure>;
}

impl SignedRequestExt for SignedRequest<u32> {
    fn certify(send: impl Fn(Self) -> Result<u32, Failure>) -> Result<u32, Failure> {
        Self::certify(send)
    }
}

pub trait CallerExt {
    #[must_use]
    fn checking<S: Service>(self) -> Self;
}

impl CallerExt for Caller {
    fn checking<S: Service>(self) -> Self {
        Self::checking(self, S::IS_APPLICATION.0)
    }
}

pub trait OperatorExt {
    fn has_readdressed(&self) -> bool;
}

impl<S: Service<Command: Codec>, T: Transport<S>> OperatorExt for Operator<'_, S, T> {
    fn has_readdressed(&self) -> bool {
        Self::has_readdressed(self)
    }
}
