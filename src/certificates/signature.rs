//! The proof of our servers.

/// An Ed25519 signature.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Signature {
    r: [u8; 32],
    s: [u8; 32],
}

impl Signature {
    /// The signature with these bytes.
    #[must_use]
    pub fn from_bytes(bytes: &[u8; 64]) -> Self {
        let mut signature = Self { r: [0; 32], s: [0; 32] };
        let halves = signature.r.iter_mut().chain(&mut signature.s);
        halves.zip(bytes).for_each(|(to, from)| *to = *from);
        signature
    }

    /// Its two halves.
    #[must_use]
    pub const fn halves(&self) -> (&[u8; 32], &[u8; 32]) {
        (&self.r, &self.s)
    }
}
