//! Founders that lie.

use super::super::{Liar, SandboxKeys, Tamper};
use super::{Finding, Note, Schedule};
use crate::member::Mode;
use alloc::boxed::Box;
use alloc::vec::Vec;

impl<M: Mode<Keys: SandboxKeys>> Schedule<'_, M> {
    /// The same group, in which so many founders lie. Half of them run twice.
    ///
    /// # Errors
    /// A violated guarantee.
    pub fn with_liars(mut self, count: usize) -> Result<Self, Finding> {
        let founders: Vec<_> = self.operator.members.iter().copied().collect();
        // The first founders are the first primaries.
        let first = self.group.rng.below(3).try_into().unwrap_or(0);
        for &node in founders.iter().cycle().skip(first).take(count.min(founders.len())) {
            self.note(node, &Note::Lies)?;
            if self.group.rng.below(2) == 0 {
                self.add_host(node)?;
                self.note(node, &Note::Did("twins"))?;
            }
            for host in self.group.hosts.iter_mut().filter(|it| it.node == node) {
                let liar = Liar::new(&self.group.config, node, self.group.rng.draw());
                host.liar = liar.map(|it| Box::new(it) as Box<dyn Tamper>);
            }
        }
        Ok(self)
    }
}
