//! The request that raises the [rules number](crate::service::rules) of a council. It has no client's signature: it is valid if
//! `f + 1` members have signed it.
//!
//! The request's client is [`RAISER`], and its sequence number is the rules number. Its bytes are the command, the members'
//! signatures in the order of their slots, and these slots as four bytes. A decoder of the command ignores what follows it.

use super::hash::command_digest;
use super::wire::{Request, Signature};
use super::{Rejected, Signer, Verifier};
use quorate::__private::certificates::Sign;
use quorate::bounded::List;
use quorate::id::{Members, Slot};
use quorate::pbft::Statement;
use quorate::quorum;
use quorate::rules::RAISER;

/// What each member signs.
fn statement(sequence: u64, command: &[u8]) -> Statement<'static> {
    Statement::Request { client: RAISER, sequence, command: command_digest(command) }
}

impl Signer {
    /// Signs this member's decree.
    pub(crate) fn decree(&self, sequence: u64, command: &[u8]) -> Signature {
        self.sign(&statement(sequence, command))
    }
}

impl Request {
    /// The request that these decrees make. They are in the order of their slots. `None` if it is too long.
    pub(crate) fn decreed(
        sequence: u64,
        command: &[u8],
        decrees: &[(Slot, Signature)],
    ) -> Option<Self> {
        let mut bytes = List::new();
        bytes.extend(command).ok()?;
        for (_, signature) in decrees {
            let (r, s) = signature.halves();
            bytes.extend(r).and(bytes.extend(s)).ok()?;
        }
        let signers: Members = decrees.iter().map(|it| it.0).collect();
        bytes.extend(&signers.bits().to_le_bytes()).ok()?;
        let signature = Signature::from_bytes(&[0; 64]);
        Some(Self { client: RAISER, sequence, command: bytes, signature })
    }
}

impl Verifier {
    /// Checks the decree of one member.
    pub(crate) fn decree(
        &self,
        sequence: u64,
        command: &[u8],
        (from, signature): (Slot, Signature),
    ) -> Result<(), Rejected> {
        self.member(&statement(sequence, command), from, &signature)
    }

    /// Checks that a request contains the decrees of `f + 1` members.
    pub(super) fn decrees(&self, request: &Request) -> Result<(), Rejected> {
        let (rest, signers) = request.command.split_last_chunk().ok_or(Rejected::Unsound)?;
        let signers = Members::from_bits(u32::from_le_bytes(*signers));
        if signers.len() != quorum::liars(self.roll().members().len()).saturating_add(1) {
            return Err(Rejected::Unsound);
        }
        let length = rest.len().checked_sub(signers.len().saturating_mul(64));
        let parts = length.and_then(|it| rest.split_at_checked(it));
        let (command, signatures) = parts.ok_or(Rejected::Unsound)?;
        let signatures = signatures.as_chunks().0.iter().map(Signature::from_bytes);
        signers.iter().zip(signatures).try_for_each(|it| self.decree(request.sequence, command, it))
    }
}
