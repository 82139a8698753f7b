//! How the groups of a node follow its [map](super::map): the node opens the replicas that it should have, and closes the others.

use super::Io;
use super::driver::Driver;
use super::map::Update;
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::storage::shared_log::{Image, Task};
use crate::wire::protocol::ReplyBody;
use quorate::id::{GroupId, NodeId, Slot};

impl<S: Service> Driver<S> {
    /// Takes an update that begins at or before the version of this node's map.
    pub(super) fn take_update(&mut self, update: Update, io: &mut impl Io) {
        let theirs = &update.changed.membership;
        if self.view.membership().is_some_and(|it| it.identity != theirs.identity) {
            return;
        }
        self.view.adopt(theirs);
        let map = self.view.stored.map.as_mut().filter(|it| it.version < update.changed.version);
        let Some(map) = map.filter(|_| self.view.gone.is_none()) else { return };
        let is_first = map.version == 0;
        let mut touched = map.update(update);
        self.view.is_stored = false;
        touched.extend(self.groups.keys().filter(|_| is_first));
        self.follow_map(touched, io);
    }

    /// Follows a membership that has come with a handshake, and stores the view.
    pub(crate) fn follow_view(&mut self, io: &mut impl Io) {
        if !self.view.is_stored {
            self.follow_map(Vec::new(), io);
        }
    }

    /// Compares these groups with the map. If the nodes have changed, it compares all.
    fn follow_map(&mut self, mut groups: Vec<GroupId>, io: &mut impl Io) {
        if self.follow_nodes(io) {
            groups.extend(self.groups.keys());
        }
        groups.sort_unstable();
        groups.dedup();
        groups.retain(|_| self.view.map().is_some());
        let is_outdated = |group: &GroupId| {
            let own = self.placement(*group).and_then(|(it, nodes)| it.on(self.view.me, nodes));
            self.groups.get(group).is_some_and(|it| Some(it.since) != own.map(|it| it.epoch))
        };
        let outdated = Vec::from_iter(groups.iter().copied().filter(is_outdated));
        // One record, so that no crash leaves a map beside the log of another member, or a member without its log.
        let bytes = postcard::to_stdvec(&self.view.stored).unwrap_or_default();
        io.disk(Task::View(bytes, outdated.clone()));
        self.view.is_stored = true;
        for group in outdated {
            match self.placement(group).map(|_| self.redirection(group)) {
                Some(leader) => {
                    self.close(group, || ReplyBody::NotLeader { leader: leader.clone() }, io)
                }
                None => self.close_removed(group, io),
            }
        }
        groups.into_iter().for_each(|it| self.follow_placement(it, io));
    }

    /// Returns whether nodes have come or gone, or have other data folders.
    fn follow_nodes(&mut self, io: &mut impl Io) -> bool {
        let Some(membership) = self.view.membership() else { return false };
        let present = Vec::from_iter(membership.present().map(|(node, it)| (node, it.slot)));
        let before = std::mem::replace(&mut self.present, present.clone());
        let others = self.view.others();
        let mut say = |these: &[(NodeId, Slot)], not: &[(NodeId, Slot)], what: &str| {
            for (node, _) in these.iter().filter(|it| !not.contains(it) && !before.is_empty()) {
                io.log(&Line::new(Level::Info, format!("node {node} {what}")).by(self.view.me));
            }
        };
        say(&before, &present, "is no longer part of the cluster");
        say(&present, &before, "has joined the cluster");
        self.frames.retain(|node, _| others.contains(node));
        others.iter().for_each(|node| _ = self.frames.entry(*node).or_default());
        self.silent.retain(|node| others.contains(node));
        self.floors.iter_mut().for_each(|it| it.follow(&others));
        present != before
    }

    /// Opens a group that this node should have, or tells an open one its members.
    fn follow_placement(&mut self, group: GroupId, io: &mut impl Io) {
        let Some((placement, nodes)) =
            self.view.map().and_then(|it| Some((it.groups.get(&group)?, &it.membership)))
        else {
            return;
        };
        let Some(own) = placement.on(self.view.me, nodes) else { return };
        let (since, epoch) = (own.epoch, placement.epoch);
        let outcome = match self.groups.contains_key(&group) {
            true => {
                self.node.assign_slots(group, &placement.slots(nodes)).map_err(|it| it.to_string())
            }
            false => {
                let opened = self.settings.open_placed(
                    &mut self.node,
                    (group, placement, nodes),
                    Image::default(),
                );
                opened.map(|()| self.add_group(group, since)).map_err(|it| it.to_string())
            }
        };
        if let Err(why) = outcome {
            io.log(
                &Line::new(Level::Error, format!("group {group} cannot be opened: {why}"))
                    .by(self.view.me),
            );
        }
        self.groups.entry(group).and_modify(|it| it.epoch = Some(epoch));
        self.changing.insert(group);
        self.owe(group, quorate::time::Span::ZERO);
    }
}
