//! What the node remembers of the others, shared by the threads that connect and accept.

use super::disk::Work;
use quorate::id::NodeId;
use quorate_host::group::cluster::known::{Known, Life, Meaning, Refusal};
use std::sync::mpsc::{Sender, sync_channel};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// What is remembered, and the way to the disk.
pub(super) struct Memory {
    /// This node, and all nodes.
    me: NodeId,
    nodes: Vec<NodeId>,
    known: Mutex<Known>,
    /// Whether there is something that is not on its way to the disk yet.
    is_ahead: Mutex<bool>,
    /// Held by the one thread that records another node. The event loop never waits for it.
    recording: Mutex<()>,
    tasks: Mutex<Sender<Work>>,
}

fn lock<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Memory {
    pub(super) fn new(me: NodeId, nodes: Vec<NodeId>, known: Known, tasks: Sender<Work>) -> Self {
        let (known, tasks) = (Mutex::new(known), Mutex::new(tasks));
        Self { me, nodes, known, is_ahead: Mutex::new(false), recording: Mutex::new(()), tasks }
    }

    /// Checks another node, and returns when it is recorded durably. `None` if the node has ended.
    pub(super) fn meet(&self, node: NodeId, life: Life) -> Option<Result<(), Refusal>> {
        let _recording = lock(&self.recording);
        let mut known = lock(&self.known);
        match known.meet(&self.nodes, node, life) {
            Err(refusal) => return Some(Err(refusal)),
            Ok(false) => return Some(Ok(())),
            Ok(true) => {}
        }
        let (done, durable) = sync_channel(1);
        lock(&self.tasks).send(Work::Known(known.encode(), Some(done))).ok()?;
        drop(known);
        durable.recv().ok().map(Ok)
    }

    /// Changes what is remembered. It becomes durable before whatever is written afterwards.
    pub(super) fn change(&self, change: impl FnOnce(&mut Known)) {
        let mut known = lock(&self.known);
        change(&mut known);
        let _ = lock(&self.tasks).send(Work::Known(known.encode(), None));
    }

    /// What it means that another node has refused this one. What must be remembered of it is on its way to the disk.
    pub(super) fn refused_by(&self, refusal: &Refusal) -> Meaning {
        let meaning = lock(&self.known).refused_by(&self.nodes, self.me, refusal);
        match &meaning {
            Meaning::Over(why) => self.change(|known| known.refused = Some(why.clone())),
            Meaning::Moved => self.change(|_| {}),
            _ => {}
        }
        meaning
    }

    /// Takes into account that nodes were replaced. Returns why this node must end, if it is among them.
    pub(super) fn replaced(&self, nodes: &[NodeId]) -> Option<String> {
        let meaning = self.refused_by(&Refusal::OtherSlot(nodes.to_vec()));
        self.change(|known| known.replaced = nodes.to_vec());
        match meaning {
            Meaning::Over(why) => Some(why),
            _ => None,
        }
    }

    /// Takes into account how much log another node has.
    pub(super) fn hear(&self, node: NodeId, life: Life, last: u64) {
        if lock(&self.known).hear(node, life, last) {
            *lock(&self.is_ahead) = true;
        }
    }

    /// Writes down what was [heard](Self::hear), and returns whether there was anything. To be called from time to time.
    pub(super) fn save(&self) -> bool {
        let is_ahead = std::mem::take(&mut *lock(&self.is_ahead));
        if is_ahead {
            self.change(|_| {});
        }
        is_ahead
    }

    /// What is remembered.
    pub(super) fn known(&self) -> MutexGuard<'_, Known> {
        lock(&self.known)
    }
}
