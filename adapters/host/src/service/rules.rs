//! How the members of a group raise its [rules number](quorate::rules) during an upgrade.
//!
//! 1. While its program knows newer rules than the state has, a member asks all others which rules they know. A member
//!    that does not answer counts as one that knows rules 1.
//! 2. A member that has heard from all in two rounds in a row sends a *decree* with the highest number that all know.
//! 3. In a Raft group the leader appends the command that raises the number, once it has a decree. Where members may lie, the
//!    command is a request that is valid only with the signed decrees of `f + 1` members. One of them is correct, so no
//!    liar can put anything into a log that a correct member cannot read.
//!
//! A node with many groups raises the number of the directory in this way. The leader of each group then raises that of its
//! group to the same.
//!
//! The [version](super::application::Application::version) of an application rises with the same questions, decrees and command.
//!
//! A node begins every log with rules 1, whatever number its state machine was made with. The number then comes from the
//! log and the snapshots alone, so it is the same on all members.
//!
//! Until the raise, everything that travels in the log or is stored has the form that the older program reads.
//!
//! **Rejected designs**
//!
//! - *Decrees about the rules number as separate requests to the council.* One liar could put its decree into the order while a correct
//!   member still runs a program that cannot read it.

use super::Service;
use super::sealed::SEALED;
use quorate::StateMachine;
use quorate::replica::Request;
use quorate::rules::{RAISER, RulesNumber};

/// When a node agrees to raise the rules number of its group. After the raise, older programs refuse the data folders.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum Policy {
    /// Once the programs of all members know the newer rules.
    #[default]
    Raise,
    /// Never, so that every node can return to an older program.
    Keep,
    /// Once the programs of a quorum know the newer rules, for a group in which a member stays silent. A member with an
    /// older program cannot follow the log from then on. Where members may lie, `f + 1` members need this policy.
    Force,
}

/// Why a node refuses a client's command that [is reserved](is_reserved).
pub(crate) const NOT_FOR_CLIENTS: &str =
    "only the members raise the rules number; they do so when all their programs know newer rules";

/// Why a node refuses a client's command that [is too new](is_too_new).
pub(crate) const TOO_NEW: &str = "the command needs newer rules than the group has; `quorate status` shows which member holds them back";

/// Whether a member's program may be unable to read a command.
#[inline]
pub(crate) fn is_too_new<S: StateMachine>(state: &S, command: &S::Command) -> bool {
    S::rules_needed_by(command) > state.rules_number().unwrap_or_default()
}

/// The state with which a node begins a log.
pub(crate) fn at_first<S: StateMachine>(mut state: S) -> S {
    state.set_rules_number(RulesNumber::FIRST);
    state
}

/// Whether a command would raise the number, or use up the sequence number with which a leader raises it.
pub(crate) fn is_reserved<S: StateMachine>(request: &Request<S::Command>) -> bool {
    let Request::Command { client, command, .. } = request else { return false };
    *client == RAISER || S::rules_raised_by(command).is_some()
}

/// A rules number, and a version of the application.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Edition {
    pub(crate) version: u32,
    pub(crate) rules: RulesNumber,
}

impl From<RulesNumber> for Edition {
    fn from(rules: RulesNumber) -> Self {
        Self { version: 1, rules }
    }
}

impl Default for Edition {
    fn default() -> Self {
        RulesNumber::FIRST.into()
    }
}

impl Edition {
    pub(crate) fn of(state: &impl StateMachine) -> Self {
        Self { version: state.group_version(), rules: state.rules_number().unwrap_or_default() }
    }

    /// The higher of both rules numbers, and of both versions.
    pub(crate) fn join(self, other: Self) -> Self {
        Self { version: self.version.max(other.version), rules: self.rules.max(other.rules) }
    }

    /// Whether this has a higher rules number or a higher version.
    pub(crate) fn exceeds(self, other: Self) -> bool {
        self.join(other) != other
    }

    /// The command that raises a group to this.
    pub(crate) fn command<S: Service>(self) -> Option<S::Command> {
        if self.version > 1 {
            S::raise_version(self.rules, self.version, SEALED)
        } else {
            S::raise_rules(self.rules)
        }
    }

    /// The sequence number of that command. It rises with either part.
    pub(crate) fn sequence(self) -> u64 {
        u64::from(self.version.saturating_sub(1)) << 8 | u64::from(self.rules.number())
    }

    /// The requests with which the leader of a Raft group submits it. All leaders use the same session and sequence number, so the
    /// command takes effect once.
    pub(crate) fn requests<C>(self, command: C) -> [Request<C>; 2] {
        let (client, sequence) = (RAISER, self.sequence());
        [Request::Open { client }, Request::Command { client, sequence, command }]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::data::{Command, Data};
    use quorate::id::ClientId;

    #[test]
    fn a_client_may_use_neither_the_command_nor_the_session_of_the_raise() {
        let (raise, other) =
            (Command::RaiseRules { to: RulesNumber::NEWEST }, Command::Resize { room: 1 });
        let ann = ClientId::new(7);
        let is_reserved =
            [(ann, raise), (RAISER, other.clone()), (ann, other)].map(|(client, command)| {
                is_reserved::<Data>(&Request::Command { client, sequence: 9, command })
            });
        assert_eq!(is_reserved, [true, true, false]);
    }

    #[test]
    fn a_node_begins_its_log_with_rules_1_whatever_its_state_was_made_with() {
        let state = at_first(Data::with_rules(RulesNumber::NEWEST));
        assert_eq!(state.rules_number(), Some(RulesNumber::FIRST));
    }
}
