//! Signs and sends what the members have left to their node in a turn.

use super::HybridClusterNode;
use super::outlet::Drafted;
use crate::group::council;
use crate::group::hybrid::Packet;
use crate::group::hybrid::served::Said;
use crate::group::hybrid_cluster::directory::DIRECTORY;
use crate::server::Io;
use crate::server::io::Happened;
use crate::signing::Draft;
use std::sync::Arc;

/// With these rules of the directory, all nodes read signatures with paths.
const RULES: u8 = 7;

/// So many drafts are signed at once, because a job would delay a lone command by more than it takes.
const FEW: usize = 8;
/// So many wait for the job before theirs. More are signed at once.
const WAITING: usize = 4_096;

/// The result of a job.
pub(super) struct SignedDrafts(pub(super) Vec<Drafted>);

impl HybridClusterNode {
    pub(super) fn follow_rules(&mut self) {
        if self.groups.member(DIRECTORY).is_some_and(|it| it.rules().rules.number() >= RULES) {
            self.out.own.roots.allow_paths();
            self.groups.gate.widen();
        }
    }

    /// One job signs at a time, so that the drafts keep their order.
    pub(super) fn sign_drafts(&mut self, io: &mut Io) {
        if self.is_signing && self.out.drafts.len() <= WAITING {
            return;
        }
        let (mut all, own) = (std::mem::take(&mut self.out.drafts), &self.out.own);
        if self.is_signing || all.len() <= FEW {
            Draft::sign_all(&mut all, &own.keys, &own.roots);
            return self.send_signed(io, all);
        }
        let (keys, roots) = (own.keys.clone(), Arc::clone(&own.roots));
        self.is_signing = true;
        io.run(move || {
            Draft::sign_all(&mut all, &keys, &roots);
            Happened::Signed(Box::new(SignedDrafts(all)))
        });
    }

    pub(super) fn send_signed(&mut self, io: &mut Io, all: Vec<Drafted>) {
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
