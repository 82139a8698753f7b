//! The rules number where members lie.

mod council;
mod group;

use quorate::hlc::Stamp;
use quorate::id::Index;
use quorate::lease::custody::Command;
use quorate::lease::{self, Name};
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate_kit::drivers::TODAY;

const NEW: u8 = RulesNumber::NEWEST.number();
const RAISE: Command = Command::RaiseRules { to: RulesNumber::NEWEST };

/// A command that programs with rules 1 cannot read.
fn too_new() -> Command {
    let scope = Name::new("door").unwrap();
    let token = lease::Token::new(Index::new(1));
    Command::MigrateHeld { scope, token, to: scope, duration: Span::secs(1) }
}

fn acquire(scope: u64) -> Command {
    let scope = Name::new(&format!("s{scope}")).unwrap();
    let holder = Name::new("ann").unwrap();
    Command::Lease(lease::Command::Acquire { scope, holder, duration: Span::secs(600) })
}

fn stamp_at(millis: u64) -> Stamp {
    Stamp::at_millis(TODAY / 1_000 + millis)
}
