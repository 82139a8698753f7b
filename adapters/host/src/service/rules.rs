//! How servers raise the [rules number](quorate::rules) of a group during an upgrade. The members ask each other which rules their programs
//! know, and raise the number through the log as their [`Policy`] allows.
//!
//! A node with many groups raises the number of the directory in this way. The leader of each group then raises that of its
//! group to the same.
//!
//! The [version](super::application::Application::version) of an application rises with the same questions and the same command.
//!
//! A node begins every log with rules 1, whatever number its state machine was made with. The number then comes from the
//! log and the snapshots alone, so it is the same on all members.

use super::Service;
use super::sealed::SEALED;
use quorate::StateMachine;
use quorate::replica::Request;
use quorate::rules::{RAISER, RulesNumber};

pub(crate) use quorate::__private::agreement::Edition;
pub use quorate::rules::Policy;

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

/// The command that raises a group to an edition.
pub(crate) fn raise_command<S: Service>(to: Edition) -> Option<S::Command> {
    if to.version > 1 {
        S::raise_version(to.rules, to.version, SEALED)
    } else {
        S::raise_rules(to.rules)
    }
}

/// The requests with which the leader of a Raft group submits that command. All leaders use the same session and sequence number, so the
/// command takes effect once.
pub(crate) fn raise_requests<C>(to: Edition, command: C) -> [Request<C>; 2] {
    let sequence = to.sequence();
    [Request::Open { client: RAISER }, Request::Command { client: RAISER, sequence, command }]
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
