//! The threads that check signatures.

use crate::client::links::{PACKETS, Reservation};
use crate::config::council::Config;
use crate::group::council::{Heard, Packet, check};
use crate::legacy::pool::Pool;
use crate::service::Service;
use crate::signing::{Rejected, Speaker, Verifier};
use quorate::id::Slot;
use quorate::quorum;
use std::io;
use std::sync::Arc;

/// The pool of threads that check signatures. It takes packets of the senders in turn.
pub type Checking = Pool<Speaker, (Packet, Reservation)>;

/// A packet with a valid signature, with its sender and its part of the quota.
pub type Valid<S> = (Slot, Heard<S>, Reservation);

/// Starts the threads that check signatures. They pass the valid packets of each batch to `checked`, which may block.
///
/// # Errors
/// The operating system could not start a thread.
pub fn checking<S: Service>(
    config: &Config,
    verifier: Arc<Verifier>,
    checked: impl Fn(Vec<Valid<S>>) + Send + Sync + 'static,
) -> io::Result<Checking> {
    // A sender occupies one thread at most. So one thread is free even if all faulty members keep one
    // busy.
    let checkers = quorum::liars(config.members.len()).saturating_add(1);
    let is_small = |job: &(Packet, Reservation)| job.0.is_small();
    Pool::new(checkers, PACKETS, is_small, move |waited: Vec<(Speaker, _)>| {
        let (mut senders, mut packets, mut forgers) = (Vec::new(), Vec::new(), Vec::new());
        for (who, (packet, reservation)) in waited {
            senders.push((who, reservation));
            packets.push(packet);
        }
        // The small packets are passed on before a large one is checked, which may take long.
        let small = packets.iter().take_while(|it| it.is_small()).count();
        let mut results = senders.into_iter().zip(check::<S>(&verifier, packets));
        for count in [small, usize::MAX] {
            let mut valid = Vec::new();
            for ((who, reservation), heard) in results.by_ref().take(count) {
                match heard {
                    Ok(heard) => valid.push((who.slot(), heard, reservation)),
                    Err(Rejected::Forged(_)) => forgers.push(who),
                    Err(_) => {}
                }
            }
            if !valid.is_empty() {
                checked(valid);
            }
        }
        forgers
    })
}
