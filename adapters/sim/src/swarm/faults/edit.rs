//! Requests to change the configuration.

use quorate::id::Members;
use quorate::raft::{Change, Configuration, Unchangeable};

/// A requested change. The result depends on the current configuration of the member that receives
/// the request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Edit {
    /// One change in one step.
    Simple(Change),
    /// Enter a joint configuration. The first value tells whether it is left automatically.
    Joint(bool, [Option<Change>; 3]),
    /// Leave the joint configuration.
    Leave,
    /// Make exactly these members the voters, and remove all others. In most cases, one step cannot
    /// reach that configuration.
    Jump(Members),
}

impl Edit {
    /// The configuration that results from the change.
    ///
    /// # Errors
    /// The reason why the current configuration does not permit the change.
    pub fn of(self, now: &Configuration) -> Result<Configuration, Unchangeable> {
        match self {
            Self::Simple(change) => now.simple(&[change]),
            Self::Joint(leaves_by_itself, changes) => {
                let changes: Vec<_> = changes.into_iter().flatten().collect();
                now.enter_joint(leaves_by_itself, &changes)
            }
            Self::Leave => now.leave_joint(),
            Self::Jump(voters) => Ok(Configuration::of(voters)),
        }
    }
}
