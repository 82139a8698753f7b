//! Four members of PBFT replace a silent primary: `cargo run --example view_change`.
//!
//! No member lies here, and no message is lost. A real host signs, verifies and stores as the module `pbft` says.

use quorate::pbft::*;
use quorate::{Machine, hlc::Stamp, id::*, time::*};
use std::collections::VecDeque;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let member = |slot| Pbft::new(Config::lan(Slot::new(slot), Members::first(4), 1));
    let mut group = [member(0)?, member(1)?, member(2)?, member(3)?];
    let alive = Members::first(4).without(group[0].primary());
    let (digest, mut new_view, mut committed) = (Digest::new([7; 32]), None, Members::NONE);

    println!("a client sends a request to all members, and the primary is silent");
    let mut inputs = VecDeque::from([(alive, OwnedInput::Request(digest))]);
    for millis in (0..5_000).step_by(10) {
        let now =
            Now::both(Instant::from_micros(millis * 1_000), Wall::from_micros(millis * 1_000));
        inputs.push_back((alive, OwnedInput::Tick));
        while let Some((receivers, input)) = inputs.pop_front() {
            for me in receivers.shared(alive).iter() {
                let (member, myself) = (&mut group[me.position()], Members::NONE.with(me));
                let tell = |what: &str| println!("{millis} ms: member {} {what}", me.number());
                for output in member.step_vec(now, input.input())? {
                    match output {
                        // A host with a disk writes and syncs first.
                        Output::Persist { receipt, .. } => {
                            inputs.push_back((myself, OwnedInput::Persisted(receipt)))
                        }
                        Output::Send { to, message } => {
                            let message = Verified::attest(me, message);
                            inputs.push_back((to, OwnedInput::Message { message, is_here: true }));
                        }
                        Output::Left { next } => tell(&format!("asks for view {}", next.number())),
                        Output::SendViewChange { to } => {
                            let change = member.view_change().ok_or("it has left no view")?;
                            let change = Verified::attest(me, change.clone());
                            inputs
                                .push_back((to, OwnedInput::ViewChange { change, is_here: true }));
                        }
                        Output::Entered { view, primary } if primary == me => {
                            tell("is the new primary, and proposes the request");
                            let changes = member.chosen().cloned().collect();
                            new_view =
                                Some(OwnedInput::NewView(Verified::attest(me, (view, changes))));
                            let value = Value { digest, stamp: Stamp::at_millis(millis) };
                            inputs.push_back((myself, OwnedInput::Propose(value)));
                        }
                        Output::SendNewView { to } => {
                            inputs.push_back((to, new_view.clone().ok_or("no view has begun")?))
                        }
                        Output::Committed { index, value } => {
                            tell("commits it");
                            assert_eq!((index, value.digest), (Index::new(1), digest));
                            committed = committed.with(me);
                            inputs.push_back((myself, OwnedInput::Executed(vec![digest])));
                        }
                        _ => {}
                    }
                }
            }
        }
    }
    assert_eq!(committed, alive);
    assert!(group[1..].iter().all(|it| it.is_active() && it.view() == View::new(1)));
    println!("view_change: ok");
    Ok(())
}
