//! One job on a database.

use super::Body;
use super::receiver::{Arrived, INCOMING};
use crate::service::application::Response;
use crate::service::database::{Database, Error, OnDisk};
use crate::storage::database::spool::{Progress, Scanner, Spool};
use crate::storage::database::{Head, Kept, NotInstalled, Worker};
use crate::wire::protocol::ReplyBody;
use quorate::id::Index;
use quorate::replica::Outcome;
use std::collections::VecDeque;
use std::sync::Arc;

/// What the next job on the database does, in this order.
pub(super) struct Task<D: Database> {
    pub(super) install: Option<Arrived>,
    pub(super) entries: Vec<Kept<D>>,
    pub(super) syncs: bool,
    /// Whether clients may wait for the entries.
    pub(super) answers: bool,
    pub(super) views: bool,
    pub(super) exports: bool,
}

/// What that job has made.
pub(super) struct Worked<D: Database> {
    pub(super) worker: Worker<D>,
    /// If it had a file to install: whether it has, or why not.
    pub(super) installed: Option<Result<(), String>>,
    pub(super) outcomes: VecDeque<(Index, Body<D>)>,
    pub(super) view: Option<Arc<D::View>>,
    pub(super) head: Option<Head>,
    pub(super) due: Option<(quorate::hlc::Stamp, D::Command)>,
}

impl<D: Database> Task<D> {
    pub(super) const NONE: Self = Self {
        install: None,
        entries: Vec::new(),
        syncs: false,
        answers: false,
        views: false,
        exports: false,
    };

    pub(super) fn run(
        self,
        mut worker: Worker<D>,
        spool: &Spool,
        progress: &Progress,
    ) -> Result<Box<Worked<D>>, Error> {
        let installed = match self.install.map(|it| install(&mut worker, it, spool, progress)) {
            Some(Err(NotInstalled::Database(why))) => return Err(why),
            Some(Err(NotInstalled::File(why))) => Some(Err(why)),
            other => other.map(|_| Ok(())),
        };
        let mut outcomes = VecDeque::new();
        if self.syncs || !self.entries.is_empty() {
            worker.apply(self.entries, self.syncs, |index, outcome| {
                outcomes.extend(self.answers.then(|| (index, body::<D>(outcome))))
            })?;
        }
        let view = (self.views || self.exports).then(|| worker.view()).transpose()?.map(Arc::new);
        let head = self.exports.then(|| worker.head()).transpose()?;
        Ok(Box::new(Worked { due: worker.due()?, worker, installed, outcomes, view, head }))
    }
}

fn install<D: Database>(
    worker: &mut Worker<D>,
    it: Arrived,
    spool: &Spool,
    progress: &Progress,
) -> Result<(), NotInstalled> {
    let mut files = spool().map_err(|it| NotInstalled::File(it.to_string()))?;
    let from = Scanner { files: &mut *files, file: INCOMING, range: 0..it.length, progress };
    let installed =
        if it.is_state { worker.install_state(from) } else { worker.install_entries(from) };
    files.remove(INCOMING);
    installed
}

fn body<D: Database>(outcome: Outcome<'_, Response<OnDisk<D>>>) -> Body<D> {
    match outcome {
        Outcome::Opened => ReplyBody::Opened,
        Outcome::Done(response) => ReplyBody::Done(response.clone()),
        Outcome::Superseded => ReplyBody::Superseded,
        Outcome::NoSession => ReplyBody::NoSession,
    }
}
