//! How other parts of the process learn the status of a running member.

use super::MemberStatus;
use std::fmt;
use std::sync::Arc;

/// Takes the status that was asked for.
pub type TakeStatus = Box<dyn FnOnce(MemberStatus) + Send>;

/// Asks a running member for its status, from any thread. Clones ask the same member.
#[derive(Clone)]
pub struct Monitor(Arc<dyn Fn(TakeStatus) -> bool + Send + Sync>);

impl fmt::Debug for Monitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Monitor")
    }
}

impl Monitor {
    /// A monitor that passes questions on to the member. `ask` returns `false` once the member has ended.
    #[must_use]
    pub fn new(ask: impl Fn(TakeStatus) -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(ask))
    }

    /// Asks for the status, which the thread of the member passes to `take`. Returns `false` if the member has ended. A member
    /// that ends before it answers drops `take`.
    pub fn ask(&self, take: impl FnOnce(MemberStatus) + Send + 'static) -> bool {
        (self.0)(Box::new(take))
    }
}
