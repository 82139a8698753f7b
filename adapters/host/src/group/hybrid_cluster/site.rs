//! A group of a cluster as a hybrid group: its configuration follows from the directory and from the file.

use super::annex::Life;
use super::directory::{Directory, Node, Placement};
use crate::config::{hybrid, hybrid_cluster};
use crate::group::hybrid::certified_backup::{Signers, checked};
use crate::group::hybrid::council_of;
use crate::service::Service;
use crate::signing::words::Names;
use crate::storage::backup::Backup;
use quorate::codec::Codec;
use quorate::id::{GroupId, Members, Slot};

/// One group, with all its seats.
#[derive(Clone, Debug)]
pub(crate) struct Site {
    /// It lists every seat as a member.
    pub(crate) config: hybrid::Config,
    pub(crate) placement: Placement,
    /// The id of the node at each slot.
    pub(crate) names: Names,
    /// Its entry in [`Directory::blanks`].
    pub(crate) blank: Option<Vec<u8>>,
    /// How it was restored, if it was, and its first state while the directory has that.
    pub(crate) life: Option<Life>,
    pub(crate) state: Option<Vec<u8>>,
}

/// The addresses of a node. Those in the file count first, because an address may work only on some machines.
pub(crate) fn addresses<'a>(
    file: &'a hybrid_cluster::Config,
    directory: &Directory,
    node: &'a Node,
) -> [&'a str; 2] {
    let (file, key) = (&file.directory, node.key.to_string());
    let council = file.council.members.iter().find(|it| it.key.eq_ignore_ascii_case(&key));
    let own = file.node.members.iter().find(|it| it.id == node.id.number()).zip(council);
    let [first, second] = node.addresses.each_ref().map(String::as_str);
    own.map_or([first, second], |(own, council)| {
        [
            directory.unless_left(node, &own.address, first),
            directory.unless_left(node, &council.address, second),
        ]
    })
}

impl Site {
    /// That of the member at `me`. `None` if the directory lacks the group.
    pub(crate) fn of(
        file: &hybrid_cluster::Config,
        directory: &Directory,
        group: GroupId,
        me: Slot,
    ) -> Option<Self> {
        let placement = directory.groups.get(&group)?.clone();
        let nodes =
            placement.seats.iter().map(|it| directory.nodes.get(it)).collect::<Option<Vec<_>>>()?;
        let mut config = file.of_group(
            group,
            nodes.iter().map(|it| (addresses(file, directory, it), it.key)),
            me,
        );
        directory.give_clients(&mut config);
        Some(Self {
            config,
            life: directory.annex.lives.get(&group).cloned(),
            state: directory.annex.states.get(&group).cloned(),
            blank: directory.blanks.get(&placement.founders).cloned(),
            placement,
            names: Names(nodes.iter().map(|it| it.id.number()).collect()),
        })
    }

    /// The configuration with these members of this generation.
    pub(crate) fn with(&self, generation: u32, members: Members) -> hybrid::Config {
        let mut config = self.config.clone();
        // This fails only for a slot without a seat, and a placement has none.
        config.council = council_of(&config, generation, members).unwrap_or(config.council);
        config
    }

    /// The members of the first generation (K5).
    pub(crate) const fn founders(&self) -> Members {
        Members::first(self.placement.founders as usize)
    }

    /// The configuration whose keys prove a generation (K2). Each move changes one member, so `f + 1` of the present ones have signed
    /// both the present generation and the next one. The keys of former members count no longer.
    pub(crate) fn trusted(&self) -> hybrid::Config {
        self.with(self.placement.generation, self.placement.members)
    }

    /// As [`checked`], for a backup of the present life. The same nodes may have signed states of an earlier one.
    pub(crate) fn checked<S: Service<Command: Codec>>(
        &self,
        backup: &Backup,
    ) -> Result<Backup, String> {
        let backup = checked::<S>(backup, Signers::Only(&self.trusted()))?;
        if self.life.as_ref().is_some_and(|it| backup.last.index < it.at) {
            return Err("is from before the group was restored; take a new one".to_owned());
        }
        Ok(backup)
    }

    /// The configuration for a search: only the seats that have a replica have an address.
    pub(crate) fn asked(&self) -> hybrid::Config {
        let mut config = self.trusted();
        for (_, seat) in (0..)
            .zip(&mut config.node.members)
            .filter(|it| !self.placement.seated().contains(Slot::new(it.0)))
        {
            seat.address.clear();
        }
        config
    }

    /// The node that has a replica at this address.
    pub(crate) fn node_with(&self, address: &str) -> Option<Slot> {
        let has_it = |it: &Slot| {
            self.config.node.members.get(it.position()).is_some_and(|it| it.address == address)
        };
        self.placement.node_at(self.placement.seated().iter().find(has_it)?)
    }

    /// The last generation that the directory has planned.
    pub(crate) fn newest(&self) -> u32 {
        self.placement.generation.saturating_add(self.placement.next.is_some().into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signing::Keys;
    use quorate::id::NodeId;
    use std::path::Path;

    /// Nodes that have left may all lie by now.
    #[test]
    fn k2_only_the_keys_of_the_present_members_prove_a_generation() {
        let key = |id: u8| Keys::from_seed(&[id; 32]).public();
        let member = |id: u8| {
            format!(
                "[[member]]\nid = {id}\naddress = 'a:{id}'\ncouncil = 'b:{id}'\nkey = '{}'\n",
                key(id)
            )
        };
        let text = format!(
            "[node]\nid = 1\nlisten = '127.0.0.1:1'\ndata = 'data'\n[groups]\noperator = '{}'\ntolerates = 'byzantine'\n{}",
            key(0),
            (1..=4).map(member).collect::<String>()
        );
        let file = hybrid_cluster::Config::parse("node.toml", &text, Path::new("/nowhere"))
            .unwrap()
            .unwrap();
        let node = |id: u8| Node {
            id: NodeId::new(id.into()),
            key: key(id),
            addresses: ["a", "b"].map(|it| format!("{it}:{id}")),
            zone: String::new(),
        };
        let (seats, members) =
            (Vec::from_iter((0..6).map(Slot::new)), Members::first(6).minus(Members::first(2)));
        let directory = Directory {
            nodes: seats.iter().copied().zip((1..).map(node)).collect(),
            groups: [(
                GroupId::new(1),
                Placement { seats, founders: 4, generation: 2, members, next: None },
            )]
            .into(),
            ..Directory::default()
        };
        let trusted = Site::of(&file, &directory, GroupId::new(1), Slot::new(5))
            .unwrap()
            .trusted()
            .council
            .members;
        assert_eq!(
            Vec::from_iter(trusted.into_iter().map(|it| it.key)),
            [3, 4, 5, 6].map(|it| key(it).to_string())
        );
    }
}
