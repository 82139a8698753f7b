//! Two versions of an application in one group: which node runs which, and whether they agree until the raise.

use super::effect::{Cause, beside, excerpt};
use super::failure::{Finding, Mistake};
use super::subject::{Own, State, Subject, decoded, own};
use super::watched::same;
use crate::nodes::deployment::Deployment;
use quorate_host::__private::{check_upgrade, read_former, write_former};
use quorate_host::service::application::{Application, Former};
use quorate_host::sorted::SortedSet;
use std::cell::Cell;
use std::rc::Rc;

thread_local! {
    static RUNS_OLD: Cell<bool> = const { Cell::new(false) };
}

/// Whether the node whose code runs now has the old version.
pub(super) fn runs_old() -> bool {
    RUNS_OLD.get()
}

/// The nodes with the old version.
#[derive(Default)]
pub(in crate::nodes) struct Programs {
    /// Those that get it at their next start, and those that got it at their last.
    installed: SortedSet<usize>,
    running: SortedSet<usize>,
    /// Those that never had the new one.
    untouched: SortedSet<usize>,
}

impl Programs {
    pub(super) fn old(nodes: usize) -> Self {
        let all = || (0..nodes).collect();
        Self { installed: all(), running: all(), untouched: all() }
    }

    /// A node starts the program that is installed.
    pub(in crate::nodes) fn start(&mut self, at: usize) {
        self.running.remove(&at);
        self.running.extend(self.installed.contains(&at).then_some(at));
        self.enter(at);
    }

    /// The code of a node is about to run.
    pub(in crate::nodes) fn enter(&self, at: usize) {
        RUNS_OLD.set(self.running.contains(&at));
    }
}

impl Deployment {
    pub(super) fn upgrade(&mut self, at: usize) {
        self.programs.untouched.remove(&at);
        if self.programs.installed.remove(&at) {
            self.ask_to_stop(at);
        }
    }

    pub(super) fn go_back(&mut self, at: usize) {
        // A liar may claim to have the new version.
        let is_held_back = self.programs.untouched.iter().any(|it| !self.nodes[*it].lies);
        if is_held_back && self.programs.installed.insert(at) {
            self.guests.totals.gone_back += u64::from(!self.programs.running.contains(&at));
            self.ask_to_stop(at);
        }
    }
}

/// The old version of a subject, and what the new one declares about it.
pub(super) struct Upgrade {
    pub(super) old: Rc<Subject>,
    /// The old version, if the new one is higher.
    pub(super) former: Option<u32>,
    /// Why a node would refuse its data folder.
    pub(super) shapes: Result<(), String>,
    /// Whether a command is declared to be new, and whether the old version decodes it.
    pub(super) is_new: fn(&[u8]) -> bool,
    is_known: fn(&[u8]) -> bool,
    read: fn(&[u8]) -> Option<Box<dyn State>>,
    write: fn(&dyn State) -> Option<Vec<u8>>,
}

fn former_state<Old: Application, New: Application>() -> Option<Former<New>> {
    New::former_state(Old::version()).filter(|_| Old::version() < New::version())
}

fn lost(what: &str) -> Finding {
    Finding::new(Mistake::FormerState, what)
}

impl Upgrade {
    pub(super) fn of<Old: Application, New: Application>() -> Self {
        Self {
            old: Rc::new(Subject::of::<Old>(&[], &[])),
            former: Some(Old::version()).filter(|it| *it < New::version()),
            shapes: check_upgrade::<Old, New>(),
            is_new: |it| decoded(it).is_some_and(|it| New::version_needed_by(&it) > Old::version()),
            is_known: |it| {
                decoded::<Old::Command>(it).is_some() || decoded::<New::Command>(it).is_none()
            },
            read: |bytes| {
                let state = former_state::<Old, New>()
                    .map_or_else(|| decoded(bytes), |it| read_former(&it, bytes));
                Some(Box::new(Own::<New>(state?)))
            },
            write: |state| match former_state::<Old, New>().zip(own(state)) {
                Some((former, state)) => write_former(&former, state),
                None => state.encode().ok(),
            },
        }
    }

    /// What the new version makes of a stored state of the old one.
    pub(super) fn read(&self, bytes: &[u8]) -> Result<Box<dyn State>, Finding> {
        (self.read)(bytes)
            .ok_or_else(|| lost("The new version cannot decode a state of the old one."))
    }

    /// A state of either version, as it is stored until the raise.
    pub(super) fn written(&self, state: &dyn State) -> Result<Vec<u8>, Finding> {
        (self.write)(state)
            .ok_or_else(|| lost("A state cannot be encoded in the form of the old version."))
    }

    fn read_by_old(&self, bytes: &[u8]) -> Result<Box<dyn State>, Finding> {
        (self.old.decode)(bytes)
            .ok_or_else(|| lost("The old version cannot decode a state that was stored for it."))
    }

    /// Requires that a state of the old version survives an upgrade and the way back.
    fn check_way_back(&self, old: &dyn State) -> Result<(), Finding> {
        let back = self.read_by_old(&self.written(&*self.read(&self.written(old)?)?)?)?;
        same(&self.old, old, &*back, Mistake::FormerState, || {
            "A state of the old version, before and after the new one has read and stored it:"
                .to_owned()
        })
    }

    /// Requires that both versions do the same to the state of the present node.
    pub(super) fn compare(
        &self,
        subject: &Subject,
        before: Box<dyn State>,
        cause: Cause<'_>,
    ) -> Result<(), Finding> {
        let stored = self.written(&*before)?;
        let mut old = self.read_by_old(&stored)?;
        let mut new = if runs_old() { self.read(&stored)? } else { before };
        self.check_way_back(&*old)?;
        let first = self.read_by_old(&self.written(&*(subject.begin)())?)?;
        same(&self.old, &*(self.old.begin)(), &*first, Mistake::ChangedRule, || {
            "Each log is replayed from the `Default`, in which the old and the new version differ:"
                .to_owned()
        })?;
        let Some((at, command)) = cause else { return Ok(()) };
        let name = excerpt(&(subject.show_command)(command), 0);
        if !(self.is_known)(command) {
            let what = format!(
                "The group takes {name} before it has raised its version, and the old one cannot decode that."
            );
            return Err(Finding::new(Mistake::NewCommand, what));
        }
        let differ = |part| {
            format!("Before the raise, the old and the new version differ in the {part} {name}:")
        };
        let classes = [&*self.old, subject].map(|it| format!("{:?}", (it.class)(command)));
        if classes[0] != classes[1] {
            return Err(Finding::new(
                Mistake::ChangedRule,
                differ("class of") + &beside(&classes[0], &classes[1]),
            ));
        }
        let was = old.apply(None, at, command).map_err(Finding::of_encoding)?;
        let is = new.apply(self.former, at, command).map_err(Finding::of_encoding)?;
        if was != is {
            let both = beside(&(self.old.show_response)(&was), &(subject.show_response)(&is));
            return Err(Finding::new(Mistake::ChangedRule, differ("response to") + &both));
        }
        self.check_way_back(&*old)?;
        let stored = self.written(&*new)?;
        same(&self.old, &*old, &*self.read_by_old(&stored)?, Mistake::ChangedRule, || {
            differ("state after")
        })
    }
}
