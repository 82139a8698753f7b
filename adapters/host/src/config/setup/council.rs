//! A group with PBFT alone in code. It fills the tables of a [council's file](crate::config::council).

use super::{GroupSetup, NodeSetup, given, millis};
use crate::config::council::{self, ClientTable, File, Group, MemberTable, Node};
use crate::config::{GroupTable, Wrong};
use crate::signing::PublicKey;
use std::path::Path;
use std::time::Duration;
use toml::Spanned;

const OTHER_SETTINGS: &str = "a group with PBFT alone has only `council_member`, `client`, `id`, `request_timeout`, `primary_turn`, \
    `depth` and `window`, and its nodes have no `advertise`; leave the others out, or add all members with `signing_member`";

/// What only a group with PBFT alone has.
#[derive(Clone, PartialEq, Debug, Default)]
pub(super) struct Council {
    /// The slot, the address and the key of each member.
    pub(super) members: Vec<(u8, String, PublicKey)>,
    turn: Option<Duration>,
    depth: Option<u32>,
    window: Option<u32>,
}

impl GroupSetup {
    /// Adds a member of a group with PBFT alone, which needs at least four. PBFT orders all its commands and queries, and its members
    /// never change. `slot` is from 0 to 31, and is the number to give to [`node`](Self::node). The node needs [`NodeSetup::keys`].
    ///
    /// ```
    /// # use quorate_host::{config::GroupSetup, signing::Keys};
    /// # let keys = |seed| Keys::from_seed(&[seed; 32]);
    /// let mut group = GroupSetup::new().client(1, keys(9).public());
    /// for slot in 0..4 {
    ///     group = group.council_member(slot, format!("10.0.1.1{slot}:7100"), keys(slot).public());
    /// }
    /// let config = group.node(2, "/var/lib/shop").keys(keys(2)).build()?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn council_member(mut self, slot: u8, address: impl Into<String>, key: PublicKey) -> Self {
        self.council.members.push((slot, address.into(), key));
        self
    }

    /// For how long one primary leads a group with PBFT alone. Zero means without end. The default is 60 request timeouts.
    pub const fn primary_turn(mut self, turn: Duration) -> Self {
        self.council.turn = Some(turn);
        self
    }

    /// How many positions the primary of a group with PBFT alone orders at the same time. The default is 8.
    pub const fn depth(mut self, positions: u32) -> Self {
        self.council.depth = Some(positions);
        self
    }

    /// How many positions a member of a group with PBFT alone holds above its stable checkpoint. The default is 256.
    pub const fn window(mut self, positions: u32) -> Self {
        self.council.window = Some(positions);
        self
    }
}

impl NodeSetup {
    /// The node's configuration, if its group has PBFT alone.
    pub(super) fn in_council(&self) -> Result<Option<council::Config>, Wrong> {
        let GroupSetup { group, members, clients, has_many, council } = &self.group;
        if *council == Council::default() {
            return Ok(None);
        }
        let mut rest = group.clone();
        let (id, timeout) = (rest.id.take(), rest.request_timeout_ms.take());
        let has_others = rest != GroupTable::default() || *has_many || !members.is_empty();
        if has_others || self.advertise.is_some() || clients.iter().any(|it| it.holder.is_some()) {
            return Err(Wrong::at_start(OTHER_SETTINGS));
        }
        let own = council.members.iter().find(|it| u64::from(it.0) == self.id);
        let (slot, address, _) = own.ok_or_else(|| {
            Wrong::at_start("no member has this slot; add the node with `council_member`")
        })?;
        let listen =
            self.council_listen.as_ref().or(self.listen.as_ref()).unwrap_or(address).clone();
        let member = |(slot, address, key): &(u8, String, PublicKey)| {
            given(MemberTable {
                slot: *slot,
                address: given(address.clone()),
                key: key.to_string(),
            })
        };
        let client = |it: &crate::config::ClientTable| {
            given(ClientTable { id: *it.id.get_ref(), key: it.key.get_ref().clone() })
        };
        let usual = Group::default();
        let file = File {
            node: Node { slot: given(*slot), listen, data: given(self.data.clone()) },
            group: Group {
                id: id.map_or(usual.id, Spanned::into_inner),
                request_timeout_ms: timeout.map_or(usual.request_timeout_ms, Spanned::into_inner),
                primary_turn_ms: council.turn.map(millis),
                depth: council.depth.unwrap_or(usual.depth),
                window: council.window.unwrap_or(usual.window),
            },
            member: council.members.iter().map(member).collect(),
            client: clients.iter().map(client).collect(),
        };
        council::of_tables(&file, Path::new("")).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ServerConfig;
    use crate::signing::Keys;

    fn key(seed: u8) -> Keys {
        Keys::from_seed(&[seed; 32])
    }

    fn of(count: u8) -> GroupSetup {
        let add = |it: GroupSetup, n| it.council_member(n, format!("h{n}:7100"), key(n).public());
        (0..count).fold(GroupSetup::new(), add)
    }

    #[test]
    fn code_and_a_file_with_the_same_keys_give_the_same_configuration() {
        let mut text = format!(
            "[node]\nslot = 1\nlisten = '0.0.0.0:7100'\ndata = 'data'\n[group]\nid = 9\nrequest_timeout_ms = 300\n\
             primary_turn_ms = 0\ndepth = 2\nwindow = 16\n[[client]]\nid = 7\nkey = '{}'\n",
            key(7).public()
        );
        text.extend((0..4).map(|n| {
            format!("[[member]]\nslot = {n}\naddress = 'h{n}:7100'\nkey = '{}'\n", key(n).public())
        }));
        let of_file = council::Config::parse(&text, Path::new("")).unwrap();
        let group = of(4).id(9).request_timeout(Duration::from_millis(300));
        let group = group.primary_turn(Duration::ZERO).depth(2).window(16);
        let node = group.client(7, key(7).public()).node(1, "data").listen("0.0.0.0:7100");
        let ServerConfig::Council(of_code, _) = node.keys(key(1)).build().unwrap() else {
            panic!()
        };
        assert_eq!(format!("{of_code:?}"), format!("{of_file:?}"));
    }

    #[test]
    fn a_mistake_is_refused_with_what_to_do() {
        for (group, id, expected) in [
            (of(3), 1, "at least four"),
            (of(4), 4, "no member has this slot"),
            (of(4), 2, "give `keys` the private key"),
            (of(4).operator(key(8).public()), 1, "leave the others out"),
            (of(4).holder(7, key(7).public(), "ann"), 1, "leave the others out"),
            (GroupSetup::new().member(1, "h:7000").depth(2), 1, "leave the others out"),
        ] {
            let refusal = group.node(id, "data").keys(key(1)).build().unwrap_err().to_string();
            assert!(refusal.contains(expected), "{refusal}");
        }
    }
}
