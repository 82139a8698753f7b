//! What earlier releases had in modules that still exist. Each of those modules has one line that exports its part.

pub(crate) mod evidence {
    pub use crate::legacy::evidence::EvidenceFolder;
}

pub(crate) mod introduction {
    pub use crate::legacy::old_hello::OldHello;
}

pub(crate) mod observer {
    pub use crate::legacy::link_log::LinkLog;
}

pub(crate) mod server {
    pub use crate::group::raft::record::{Ends, FirstAnswer, NoLink, Received, linked};
    pub use crate::legacy::context::*;
    pub use crate::wire::socket::{SILENCE, break_when_cut};
}

pub(crate) mod signing {
    pub use crate::legacy::pool::Pool;
}
