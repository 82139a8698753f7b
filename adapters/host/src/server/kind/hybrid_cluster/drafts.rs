//! Signs and sends what the members have left to their node in a turn.

use super::HybridClusterNode;
use crate::group::council;
use crate::group::hybrid::Packet;
use crate::group::hybrid::served::Said;
use crate::group::hybrid_cluster::directory::DIRECTORY;
use crate::server::Io;
use crate::signing::Draft;
use std::sync::Arc;

/// With these rules of the directory, all nodes read signatures with paths.
const RULES: u8 = 7;

impl HybridClusterNode {
    pub(super) fn follow_rules(&mut self) {
        if self.groups.member(DIRECTORY).is_some_and(|it| it.rules().rules.number() >= RULES) {
            self.out.own.roots.allow_paths();
            self.groups.gate.widen();
        }
    }

    /// This is no job: it makes one signature for up to 32 drafts, and a job would delay all of them by a turn.
    pub(super) fn send_drafts(&mut self, io: &mut Io) {
        let mut all = std::mem::take(&mut self.out.drafts);
        Draft::sign_all(&mut all, &self.out.own.keys, &self.out.own.roots);
        let packet = |to, it| Said::Packet(to, (Packet::<()>::Council(it).to_bytes(), false));
        for ((group, generation), draft) in all {
            let said = match draft.1 {
                Draft::Message(to, it, payload) => {
                    packet(to, council::Packet::Message(it, payload))
                }
                Draft::Request(to, it) => {
                    let member = self.groups.get_mut(group).and_then(|it| it.member_in(generation));
                    member.into_iter().for_each(|member| member.hear_own(io.now, it.clone()));
                    packet(to, council::Packet::Request(Box::new(it)))
                }
                Draft::Reply(it) => Said::Reply(Arc::new(it)),
            };
            if let Some(replica) = self.groups.get(group) {
                replica.say(io, &mut self.out, generation, said);
            }
        }
    }
}
