//! The oracle of backups: a group that has healed gives a backup, and a new group begins with it although its founders crash.

use super::super::{Backup, Faults, Fuse, Sandbox, SandboxKeys};
use super::{Finding, Note, Schedule};
use crate::id::NodeId;
use crate::member::{Config, Input, Member, Mode, Output};
use crate::time::Span;
use alloc::{format, string::ToString, vec::Vec};

/// How often the operator gives the act, and a founder crashes during it.
const ACTS: usize = 64;
const CRASHES: usize = 4;

impl<M: Mode<Keys: SandboxKeys>> Schedule<'_, M> {
    /// The configuration with the voters that this member knows as its contacts.
    pub(super) fn config_of(&self, member: &Member<M>) -> Config {
        let voters = member.voters().map(|it| Sandbox::<M>::node(it.number()));
        self.group.config.clone().with_contacts(voters)
    }

    pub(super) fn require_restore(&mut self) -> Result<(), Finding> {
        let is_fit = |it: &super::Host<M>| {
            self.is_correct_member(it.node) && !it.hangs && it.member.is_some()
        };
        let Some(at) = self.group.hosts.iter().position(is_fit) else { return Ok(()) };
        self.group.hosts.iter_mut().for_each(|it| it.told.retain(|it| *it != Output::Backup(true)));
        self.require("no backup is prepared", &|it| {
            let _ = it.group.step(at, Input::Backup);
            Ok(it.group.hosts.get(at).is_some_and(|it| it.told.contains(&Output::Backup(true))))
        })?;
        let Some(host) = self.group.hosts.get(at) else { return Ok(()) };
        let Some(member) = &host.member else { return Ok(()) };
        (self.group.select_release)(host.release);
        let mut bytes = Vec::new();
        member.backup(&mut bytes).map_err(|it| ("M6", format!("no backup is written: {it}")))?;
        let floor = self.group.rng.below(1 << 52);
        let backup = Backup::new(&bytes, &self.config_of(member), floor);
        let config = Sandbox::<M>::successor(&self.group.config);
        let restored = Sandbox::<M>::restored(
            &config,
            self.group.state.clone(),
            &backup,
            self.group.rng.draw(),
        );
        Self::found_anew(
            restored.map_err(|it| ("M6", format!("no backup is restored: {it}")))?,
            floor,
        )?;
        self.note(NodeId::ZERO, &Note::Did("groups restored from a backup"))
    }

    fn found_anew(mut group: Sandbox<M>, floor: u64) -> Result<(), Finding> {
        let timeout = group.config.timeout;
        let Some(first) = group.members().next().map(|it| it.applied().entry) else {
            return Ok(());
        };
        let has_gone_on = |it: &Sandbox<M>| it.members().all(|it| it.applied().entry > first);
        for act in 0..ACTS {
            let at = group.rng.below(group.hosts.len() as u64).try_into().unwrap_or(0);
            let crashes = act < CRASHES;
            group.faults = if crashes {
                Faults { lost: 50, doubled: 100, late: 30 }
            } else {
                Faults::default()
            };
            let fuse = Fuse::After(group.rng.draw().to_le_bytes()[0] % 16);
            group
                .hosts
                .iter_mut()
                .skip(at)
                .take(crashes.into())
                .for_each(|it| it.fuse = Some(fuse));
            let _ = group.step(0, Input::Found);
            if crashes {
                let time = Span::micros(group.rng.below(timeout.as_micros()));
                group.run(time);
                group.crash(at);
                group.hosts.iter_mut().for_each(|it| it.fuse = None);
                group.start(at).map_err(|it| ("M6", it.to_string()))?;
            } else if group.run_until(timeout.times(20), has_gone_on)
                && first.index.number() > floor
            {
                return Ok(());
            }
        }
        Err(("M6", "a restored group applies no entry above its floor".to_string()))
    }
}
