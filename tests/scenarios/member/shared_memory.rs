//! A state whose clones share their memory, as one that other threads read.

use super::*;
use quorate::codec::{Malformed, NoRoom, Sink};
use quorate::member::client::Refusal;
use quorate::{Position, StateMachine};
use std::cell::RefCell;
use std::rc::Rc;

/// A command sets the number of its bytes.
#[derive(Clone, Default)]
struct Shared(Rc<RefCell<Vec<u8>>>);

impl StateMachine for Shared {
    type Command = u32;
    type Response = u32;

    fn apply(&mut self, _: Position, length: &u32) -> u32 {
        let before = self.0.replace(vec![7; *length as usize]);
        before.len() as u32
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(&self.0.borrow())
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.0.replace(bytes.to_vec());
        Ok(())
    }
}

#[test]
fn a_trial_on_a_clone_leaves_the_state_as_it_was() {
    let limits = Limits { snapshot: 4_096, sessions: 8, ..SMALL };
    let config = Sandbox::<Raft<Shared>>::config(1).with_limits(limits);
    let mut group = Sandbox::<Raft<Shared>>::new(&config, Shared::default(), 1).unwrap();
    let mut resize = |length| group.ask(0, &Request::Normal(length)).unwrap();
    for _ in 0..10 {
        assert!(matches!(resize(5_000), Outcome::Done(_)));
    }
    assert_eq!(resize(6_000), Outcome::Refused(Refusal::StateTooLarge));
    assert_eq!(resize(10), Outcome::Done(5_000));
    assert_eq!(resize(20), Outcome::Done(10));
}
