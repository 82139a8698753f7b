//! The forms of commands and responses for serde. Those of the lease table have the same form as without custody, so
//! clients of a plain table can use the leases.

use super::{Command, Response};
use crate::hlc::Stamp;
use crate::id::ClientId;
use crate::lease::{self, Name, Token};
use crate::rules::RulesNumber;
use crate::time::Span;
use serde::{Deserialize, Serialize};

/// A command. The first variants are those of [`lease::Command`], in the same order.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Command")]
pub(super) enum FlatCommand {
    Acquire { scope: Name, holder: Name, duration: Span },
    Renew { scope: Name, token: Token },
    Release { scope: Name, token: Token },
    Expire,
    Migrate { scope: Name, to: Name, duration: Span },
    RaiseRules { to: RulesNumber },
    MigrateHeld { scope: Name, token: Token, to: Name, duration: Span },
    List { client: ClientId, holder: Option<Name> },
}

impl From<Command> for FlatCommand {
    fn from(command: Command) -> Self {
        use lease::Command as Of;
        match command {
            Command::Lease(Of::Acquire { scope, holder, duration }) => {
                Self::Acquire { scope, holder, duration }
            }
            Command::Lease(Of::Renew { scope, token }) => Self::Renew { scope, token },
            Command::Lease(Of::Release { scope, token }) => Self::Release { scope, token },
            Command::Lease(Of::Expire) => Self::Expire,
            Command::Migrate { scope, to, duration } => Self::Migrate { scope, to, duration },
            Command::RaiseRules { to } => Self::RaiseRules { to },
            Command::List { client, holder } => Self::List { client, holder },
            Command::MigrateHeld { scope, token, to, duration } => {
                Self::MigrateHeld { scope, token, to, duration }
            }
        }
    }
}

impl From<FlatCommand> for Command {
    fn from(command: FlatCommand) -> Self {
        use lease::Command as Of;
        Self::Lease(match command {
            FlatCommand::Acquire { scope, holder, duration } => {
                Of::Acquire { scope, holder, duration }
            }
            FlatCommand::Renew { scope, token } => Of::Renew { scope, token },
            FlatCommand::Release { scope, token } => Of::Release { scope, token },
            FlatCommand::Expire => Of::Expire,
            FlatCommand::Migrate { scope, to, duration } => {
                return Self::Migrate { scope, to, duration };
            }
            FlatCommand::RaiseRules { to } => return Self::RaiseRules { to },
            FlatCommand::List { client, holder } => return Self::List { client, holder },
            FlatCommand::MigrateHeld { scope, token, to, duration } => {
                return Self::MigrateHeld { scope, token, to, duration };
            }
        })
    }
}

/// A response. The first variants are those of [`lease::Response`], in the same order.
#[derive(Serialize, Deserialize)]
#[serde(rename = "Response")]
pub(super) enum FlatResponse {
    Granted { token: Token, duration: Span, expires_at: Stamp },
    Released,
    Swept { count: u32 },
    Held { holder: Name, token: Token, expires_at: Stamp },
    Expired { free_at: Stamp },
    NotHeld,
    Full,
    BadDuration { least: Span, most: Span },
    Migrated { token: Token, duration: Span, expires_at: Stamp },
    Waiting { free_at: Stamp },
    Reserved { to: Name, free_at: Stamp },
    NotCertified,
    NotListed,
    RulesRaised,
    Listed,
}

impl From<Response> for FlatResponse {
    fn from(response: Response) -> Self {
        use lease::Response as Of;
        match response {
            Response::Lease(Of::Granted { token, duration, expires_at }) => {
                Self::Granted { token, duration, expires_at }
            }
            Response::Lease(Of::Released) => Self::Released,
            Response::Lease(Of::Swept { count }) => Self::Swept { count },
            Response::Lease(Of::Held { holder, token, expires_at }) => {
                Self::Held { holder, token, expires_at }
            }
            Response::Lease(Of::Expired { free_at }) => Self::Expired { free_at },
            Response::Lease(Of::NotHeld) => Self::NotHeld,
            Response::Lease(Of::Full) => Self::Full,
            Response::Lease(Of::BadDuration { least, most }) => Self::BadDuration { least, most },
            Response::Migrated { token, duration, expires_at } => {
                Self::Migrated { token, duration, expires_at }
            }
            Response::Waiting { free_at } => Self::Waiting { free_at },
            Response::Reserved { to, free_at } => Self::Reserved { to, free_at },
            Response::NotCertified => Self::NotCertified,
            Response::NotListed => Self::NotListed,
            Response::RulesRaised => Self::RulesRaised,
            Response::Listed => Self::Listed,
        }
    }
}

impl From<FlatResponse> for Response {
    fn from(response: FlatResponse) -> Self {
        use lease::Response as Of;
        Self::Lease(match response {
            FlatResponse::Granted { token, duration, expires_at } => {
                Of::Granted { token, duration, expires_at }
            }
            FlatResponse::Released => Of::Released,
            FlatResponse::Swept { count } => Of::Swept { count },
            FlatResponse::Held { holder, token, expires_at } => {
                Of::Held { holder, token, expires_at }
            }
            FlatResponse::Expired { free_at } => Of::Expired { free_at },
            FlatResponse::NotHeld => Of::NotHeld,
            FlatResponse::Full => Of::Full,
            FlatResponse::BadDuration { least, most } => Of::BadDuration { least, most },
            FlatResponse::Migrated { token, duration, expires_at } => {
                return Self::Migrated { token, duration, expires_at };
            }
            FlatResponse::Waiting { free_at } => return Self::Waiting { free_at },
            FlatResponse::Reserved { to, free_at } => return Self::Reserved { to, free_at },
            FlatResponse::NotCertified => return Self::NotCertified,
            FlatResponse::NotListed => return Self::NotListed,
            FlatResponse::RulesRaised => return Self::RulesRaised,
            FlatResponse::Listed => return Self::Listed,
        })
    }
}
