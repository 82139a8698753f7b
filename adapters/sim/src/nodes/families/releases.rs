//! The family `releases`: one founder keeps the first rules for a while, as one with an older program would. The runs of an application
//! have two real releases.

use crate::nodes::deployment::{Deployment, self_name};
use crate::nodes::files::GROUP;
use crate::swarm::oracle::{Verdict, ensure};

/// For how many election timeouts it does so.
const KEPT_FOR: u64 = 40;

impl Deployment {
    /// Chooses that founder. Call this before any node starts.
    pub(in crate::nodes) fn choose_keeper(&mut self) {
        let at = self.any_first_member();
        self.keeper = Some(at).filter(|it| !self.nodes[*it].lies);
    }

    /// N12. The others have had the time to raise the rules without it. Then it gets the usual flags.
    pub(in crate::nodes) fn upgrade_keeper(&mut self) -> Verdict {
        let Some(at) = self.keeper else { return Ok(()) };
        self.sleep(KEPT_FOR * self.settings.election)?;
        let highest = self.rules_said_by(&self.first_members(), GROUP)?.into_iter().max();
        ensure(highest.is_none_or(|it| it == 1), "N12", || {
            format!("{} keeps the first rules, and a node has {highest:?}", self_name(at))
        })?;
        self.keeper = None;
        self.stop(at, false);
        self.start(at)
    }
}
