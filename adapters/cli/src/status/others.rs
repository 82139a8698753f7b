//! The members whose addresses were not given.

use super::{NoStatus, Row};
use crate::arguments::Group;
use quorate::id::{GroupId, Members};
use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs as _};

/// What a node that was given has said about its group. It is kept while none of them answers.
#[derive(Default)]
pub(super) struct Others {
    /// The address of each member: [`Members::MOST`] at most.
    members: BTreeMap<u64, String>,
    identity: Option<String>,
}

impl Others {
    /// Asks the node for the members that knows most of the log.
    pub(super) fn learn(&mut self, group: &Group, given: &[Row]) {
        let known = given.iter().filter_map(|row| Some((row.status.as_ref().ok()?.commit, row)));
        let Some((_, row)) = known.max_by_key(|(commit, _)| *commit) else { return };
        let (node, number) = (std::slice::from_ref(&row.address), GroupId::new(group.number));
        let Ok(mut members) = group.asker().members(node, number, group.timeout) else { return };
        members.retain(|it| !(it.leaves && it.role == "none"));
        members.truncate(Members::MOST);
        // Of two incarnations of a node, the later one counts.
        members.sort_by_key(|it| it.life);
        self.members = members.into_iter().map(|it| (it.node, it.address)).collect();
        self.identity.clone_from(&row.identity);
    }

    /// Asks the members that have no row yet.
    pub(super) fn ask(&self, group: &Group, given: &[Row]) -> Vec<Row> {
        let has_answered =
            |node| given.iter().any(|row| row.status.as_ref().is_ok_and(|it| it.node == node));
        let mut missing: Vec<_> = self.members.iter().filter(|it| !has_answered(*it.0)).collect();
        let silent: Vec<_> = given.iter().filter(|row| row.status.is_err()).collect();
        // If as many addresses are silent as members are missing, they may be these members behind forwarded ports.
        let may_have_rows = silent.len() >= missing.len() && given.len() >= self.members.len();
        missing.retain(|(_, address)| !silent.iter().any(|row| is_same(&row.address, address)));
        let addresses: Vec<_> = missing.iter().map(|(_, address)| (*address).clone()).collect();
        let rows = super::ask(group, &addresses).into_iter().zip(missing);
        let rows = rows.map(|(row, (node, _))| self.checked(row, *node));
        rows.filter(|row| row.status.is_ok() || !may_have_rows).collect()
    }

    /// The row of a member. Another node that answers at its address does not speak for it.
    fn checked(&self, row: Row, member: u64) -> Row {
        let is_foreign =
            row.identity.is_some() && self.identity.is_some() && row.identity != self.identity;
        let why = match &row.status {
            Ok(it) if is_foreign => {
                format!("is node {} of another group with the same number", it.node)
            }
            Ok(it) if it.node != member => format!("is the address of node {} now", it.node),
            _ => return Row { member: Some(member), ..row },
        };
        let (status, figures) = (Err(NoStatus::Refused(why)), BTreeMap::new());
        Row { member: Some(member), status, figures, census: None, ..row }
    }
}

/// Whether two addresses lead to one socket.
fn is_same(one: &str, other: &str) -> bool {
    let sockets =
        |it: &str| it.to_socket_addrs().into_iter().flatten().collect::<Vec<SocketAddr>>();
    one == other || {
        let others = sockets(other);
        sockets(one).iter().any(|it| others.contains(it))
    }
}
