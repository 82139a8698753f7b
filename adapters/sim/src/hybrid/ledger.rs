//! The state machine of the simulated groups: the list of all commands that took effect, and one lease that they compete for.
//!
//! A command is a number, so that every change of it is a command too. A critical one acquires the lease for its client, or renews
//! it. Every fourth normal command releases the lease of the present holder.

use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::hlc::Stamp;
use quorate::id::ClientId;
use quorate::lease::custody::{self, Custody};
use quorate::lease::{Command, Config, Name, Response};
use quorate::limits::BOARD;
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate::{Position, StateMachine};

/// Critical commands have this number and higher ones.
pub(super) const CRITICAL: u64 = 1 << 40;
/// Commands that a liar has invented have this number and higher ones.
pub(super) const FORGED: u64 = 1 << 50;
/// The command with which a leader removes the lease when it has run out.
const EXPIRE: u64 = 0;
/// The normal command that makes the state larger than a snapshot may be, until the next critical one.
pub(super) const INFLATE: u64 = 1 << 30 | 1;
/// The most bytes of a snapshot.
pub(super) const LARGEST: usize = 1 << 20;
/// How long the lease lasts.
pub(super) const LEASE: Span = Span::secs(1);

/// A command that took effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Applied {
    pub(super) command: u64,
    /// Whether PBFT had ordered it.
    pub(super) is_certified: bool,
    pub(super) stamp: Stamp,
}

#[derive(Clone, Debug)]
pub(super) struct Ledger {
    pub(super) commands: Vec<Applied>,
    custody: Custody,
    is_inflated: bool,
}

impl Ledger {
    pub(super) fn new(rules: RulesNumber) -> Self {
        let custody = Custody::with_rules(custody::Config::new(Config::default()), BOARD, rules);
        Self { commands: Vec::new(), custody, is_inflated: false }
    }

    /// How often a client's command took effect. A lying leader can copy a critical command, which then is a normal one.
    pub(super) fn count(&self, command: u64) -> usize {
        let is_meant =
            |it: &&Applied| it.command == command && it.is_certified == (command >= CRITICAL);
        self.commands.iter().filter(is_meant).count()
    }

    fn lease_command(&self, client: ClientId, at: Position, command: u64) -> Option<Command> {
        let (scope, holder) =
            (Name::new("door").ok()?, Name::new(&client.number().to_string()).ok()?);
        let lease = self.custody.table().lease(&scope);
        match lease {
            _ if command == EXPIRE => Some(Command::Expire),
            _ if !at.is_certified() => lease
                .filter(|_| command.is_multiple_of(4))
                .map(|it| Command::Release { scope, token: it.token }),
            Some(it) if it.holder == holder && it.is_live(at.stamp) => {
                Some(Command::Renew { scope, token: it.token })
            }
            _ => Some(Command::Acquire { scope, holder, duration: LEASE }),
        }
    }
}

/// Replicas remember different changes of the lease.
impl PartialEq for Ledger {
    fn eq(&self, other: &Self) -> bool {
        let leases =
            |it: &Self| it.custody.table().list("", None).map(|it| *it.1).collect::<Vec<_>>();
        self.commands == other.commands && leases(self) == leases(other)
    }
}

impl StateMachine for Ledger {
    type Command = u64;
    /// How many commands took effect, and whether this one has granted or renewed the lease.
    type Response = (u64, bool);

    const MEASURES_TIME: bool = true;

    fn rules_number(&self) -> Option<RulesNumber> {
        self.custody.rules_number()
    }

    fn apply(&mut self, at: Position, command: &u64) -> (u64, bool) {
        self.apply_for(ClientId::ZERO, at, command)
    }

    fn apply_for(&mut self, client: ClientId, at: Position, command: &u64) -> (u64, bool) {
        self.commands.push(Applied {
            command: *command,
            is_certified: at.is_certified(),
            stamp: at.stamp,
        });
        self.is_inflated = (self.is_inflated || *command == INFLATE) && !at.is_certified();
        let command = self.lease_command(client, at, *command).map(custody::Command::Lease);
        let response = command.map(|it| self.custody.apply_for(client, at, &it));
        let is_granted =
            matches!(response, Some(custody::Response::Lease(Response::Granted { .. })));
        (self.commands.len() as u64, is_granted)
    }

    fn leader_changed(&mut self, at: Position) {
        self.custody.leader_changed(at);
    }

    fn due(&self) -> Option<(Stamp, u64)> {
        self.custody.due().map(|(at, _)| (at, EXPIRE))
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        if self.is_inflated {
            sink.put(&vec![0; LARGEST])?;
        }
        let commands = self.commands.iter().map(|it| ((it.command, it.is_certified), it.stamp));
        commands.collect::<Vec<_>>().encode(sink)?;
        self.custody.snapshot(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let commands: Vec<_> = Vec::decode(&mut bytes)?;
        self.custody.restore(bytes)?;
        self.is_inflated = false;
        let applied = |((command, is_certified), stamp)| Applied { command, is_certified, stamp };
        self.commands = commands.into_iter().map(applied).collect();
        Ok(())
    }
}
