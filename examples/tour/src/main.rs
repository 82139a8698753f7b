//! A group loses its leader and keeps a lease: `cargo run -p quorate-tour`.
//!
//! This file is the story, and `group.rs` is the event loop. The time is simulated, so every run prints the same.

mod group;

use group::Group;
use quorate::lease::{Command, Name, Response};
use quorate::time::Span;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result<()> {
    let (scope, ann, bob) = (Name::new("door")?, Name::new("ann")?, Name::new("bob")?);
    let acquire = |holder| Command::Acquire { scope, holder, duration: Span::secs(10) };

    let mut group = Group::new(3)?;
    group.say("three replicas of a lease table start");
    let token = match group.commit(acquire(ann))? {
        Response::Granted { token, .. } => token,
        other => return Err(format!("ann did not get a free lease: {other:?}").into()),
    };
    group.say(format!("ann acquires `door` for 10 s, with the fencing token {token}"));

    group.crash_leader()?;
    match group.commit(acquire(bob))? {
        Response::Held { holder, .. } if holder == ann => {
            group.say("bob is refused: ann still holds `door`")
        }
        other => return Err(format!("the new leader has lost the lease: {other:?}").into()),
    }
    match group.commit(Command::Renew { scope, token })? {
        Response::Granted { .. } => group.say("ann renews the lease once, and then falls silent"),
        other => return Err(format!("ann could not renew the lease: {other:?}").into()),
    }

    group.pass(Span::secs(12))?;
    match group.commit(acquire(bob))? {
        Response::Granted { token: next, .. } if next > token => {
            group.say(format!(
                "the lease has expired; bob acquires it, with the higher token {next}"
            ));
        }
        other => return Err(format!("bob did not get an expired lease: {other:?}").into()),
    }
    println!("tour: ok");
    Ok(())
}
