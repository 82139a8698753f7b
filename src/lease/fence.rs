//! Fencing tokens, and the check at the resource that a lease protects.

use crate::id::Index;
use core::fmt;

/// A fencing token. It identifies one grant by the log position of the entry that granted the
/// lease. Every later grant has a higher token, whichever scope of the table it is for.
///
/// ```
/// # use quorate::{id::Index, lease::{Fence, Token}};
/// let (earlier, later) = (Token::new(Index::new(4)), Token::new(Index::new(9)));
/// let mut resource = Fence::new();
/// assert!(resource.admit(later).is_ok() && resource.admit(earlier).is_err());
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Token(Index);

impl Token {
    /// Lower than every token of a grant.
    pub const ZERO: Self = Self(Index::ZERO);

    /// The token of the lease that the entry at `index` granted.
    #[must_use]
    pub const fn new(index: Index) -> Self {
        Self(index)
    }

    /// The log position of the entry that granted the lease.
    #[must_use]
    pub const fn index(self) -> Index {
        self.0
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

crate::impl_codec!(struct Token(index));

/// Protects a resource from former lease holders: it rejects every token that is lower than one it
/// has seen.
///
/// A holder whose process was paused may act after its lease has expired, whatever its clock showed
/// before. Only the resource can detect this, by comparing tokens. Use one fence for each scope.
/// Check it in the same critical section (or transaction) as the change to the resource, and store
/// it together with the resource.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Fence {
    highest: Token,
}

impl Fence {
    /// Creates a fence that has admitted no token yet.
    #[must_use]
    pub const fn new() -> Self {
        Self { highest: Token::ZERO }
    }

    /// The highest token admitted so far.
    #[must_use]
    pub const fn highest(&self) -> Token {
        self.highest
    }

    /// Admits a token unless a higher one was admitted before.
    ///
    /// # Errors
    /// [`StaleToken`] if a higher token was admitted before. Then the fence is unchanged.
    pub fn admit(&mut self, token: Token) -> Result<(), StaleToken> {
        if token < self.highest {
            return Err(StaleToken { presented: token, highest: self.highest });
        }
        self.highest = token;
        Ok(())
    }
}

crate::impl_codec!(struct Fence { highest });

/// The token's lease has ended, and a later holder has used the resource. Stop using it, and
/// acquire the lease again.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct StaleToken {
    /// The token that was refused.
    pub presented: Token,
    /// The highest token that was admitted.
    pub highest: Token,
}

impl fmt::Display for StaleToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "token {} is stale: {} has been admitted", self.presented, self.highest)
    }
}

impl core::error::Error for StaleToken {}

const _: () = assert!(size_of::<Fence>() <= 16);
