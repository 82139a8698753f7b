//! The four modes behind one type, so that the tests are compiled once.

use crate::keys::Key;
use crate::shop::Shop;
use quorate::id::NodeId;
use quorate::member::{Config, Hybrid, Input, Keys, Member, Merging, Node, Output, Raft};
use quorate::member::{RecoverError, Start, Status};
use quorate::time::{Instant, Now};
use quorate::{Machine, Outbox};

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Mode {
    Raft,
    Hybrid,
    MergingRaft,
    MergingHybrid,
}

impl Mode {
    pub const ALL: [Self; 4] = [Self::Raft, Self::Hybrid, Self::MergingRaft, Self::MergingHybrid];

    pub fn name(self) -> &'static str {
        ["raft", "hybrid", "merging-raft", "merging-hybrid"][self as usize]
    }

    pub fn is_hybrid(self) -> bool {
        matches!(self, Self::Hybrid | Self::MergingHybrid)
    }

    pub fn merges(self) -> bool {
        matches!(self, Self::MergingRaft | Self::MergingHybrid)
    }

    pub fn node(self, id: u64) -> Node {
        let node = Node::new(NodeId::new(id));
        if self.is_hybrid() { node.with_key(Key(id as u8).public()) } else { node }
    }

    pub fn recover(
        self,
        now: Now,
        config: &Config,
        node: u64,
        random: u64,
        files: [&[u8]; 2],
    ) -> Result<AnyMember, RecoverError> {
        let start = Start::new(config, NodeId::new(node), Shop::new(), random);
        let key = Key(node as u8);
        Ok(match self {
            Self::Raft => AnyMember::Raft(Member::recover(now, start, files)?.into()),
            Self::MergingRaft => AnyMember::MergingRaft(Member::recover(now, start, files)?.into()),
            Self::Hybrid => {
                AnyMember::Hybrid(Member::recover(now, start.with_keys(key), files)?.into())
            }
            Self::MergingHybrid => {
                AnyMember::MergingHybrid(Member::recover(now, start.with_keys(key), files)?.into())
            }
        })
    }
}

pub enum AnyMember {
    Raft(Box<Member<Raft<Shop>>>),
    Hybrid(Box<Member<Hybrid<Shop, Key>>>),
    MergingRaft(Box<Member<Merging<Raft<Shop>>>>),
    MergingHybrid(Box<Member<Merging<Hybrid<Shop, Key>>>>),
}

/// Evaluates an expression for the member. After `merging`, that is done only if it merges.
macro_rules! with_member {
    ($any:expr, |$it:ident| $body:expr) => {
        match $any {
            AnyMember::Raft($it) => $body,
            AnyMember::Hybrid($it) => $body,
            AnyMember::MergingRaft($it) => $body,
            AnyMember::MergingHybrid($it) => $body,
        }
    };
    (merging $any:expr, |$it:ident| $body:expr) => {
        match $any {
            AnyMember::MergingRaft($it) => $body,
            AnyMember::MergingHybrid($it) => $body,
            _ => Default::default(),
        }
    };
}

impl AnyMember {
    /// A step that is refused has no outputs.
    pub fn step(&mut self, now: Now, input: Input<'_>) -> Vec<Output> {
        let mut outputs = Outputs(Vec::new());
        let _ = with_member!(self, |it| it.step(now, input, &mut outputs));
        outputs.0
    }

    pub fn deadline(&self) -> Option<Instant> {
        with_member!(self, |it| it.deadline())
    }

    pub fn status(&self) -> Status {
        with_member!(self, |it| it.status())
    }

    pub fn state(&self) -> &Shop {
        with_member!(self, |it| it.state())
    }

    pub fn leader(&self) -> Option<u64> {
        with_member!(self, |it| it.leader()).map(NodeId::number)
    }

    pub fn primary(&self) -> Option<u64> {
        with_member!(self, |it| it.primary()).map(NodeId::number)
    }

    pub fn voters(&self) -> Vec<u64> {
        let mut voters: Vec<_> = with_member!(self, |it| it.voters().map(NodeId::number).collect());
        voters.sort();
        voters
    }

    pub fn is_degraded(&self) -> bool {
        with_member!(merging self, |it| it.is_degraded())
    }

    /// All visits, if the member knows some that the log lacks.
    pub fn unmerged_visits(&self) -> Option<i64> {
        with_member!(merging self, |it| it.unmerged().map(Shop::all_visits))
    }

    pub fn orphaned_visits(&self, door: u8) -> Option<i64> {
        with_member!(merging self, |it| it.orphans().map(|it| it.count(&door)))
    }
}

/// Without the feature `alloc`, a vector is no outbox.
pub struct Outputs<O>(pub Vec<O>);

impl<O> Outbox<O> for Outputs<O> {
    fn is_empty(&self) -> bool {
        true
    }

    fn room(&self) -> usize {
        usize::MAX
    }

    fn push(&mut self, output: O) {
        self.0.push(output);
    }
}
