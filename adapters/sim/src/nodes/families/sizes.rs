//! Texts that make the state large, and the family `limits`: the state and the data reach their limits, and a merge goes beyond it.

use crate::nodes::Kind;
use crate::nodes::deployment::Deployment;
use crate::nodes::files::GROUP;
use crate::nodes::notes::signed;
use crate::nodes::signers::Purpose;
use crate::nodes::state::AnyCommand;
use crate::swarm::oracle::{Verdict, Violation, ensure};
use quorate::__private::sandbox::Family;
use quorate::client::broadcast;
use quorate::data::{Command, Text};
use quorate::lease::Name;
use quorate::limits::{DOCUMENT, TEXT};
use quorate_host::service::either::Extended::Second;

/// How many texts are written at once, and the most such batches. A council takes one text at a time.
const BATCH: u64 = 16;
const MOST_BATCHES: u64 = 96;

/// The limit of the state in such a run. The data of [`Deployment::reach_limit`] fit it.
pub(in crate::nodes) const LOW_LIMIT: usize = 160 << 10;

/// In how many election timeouts each node has applied the texts that fill the state.
const CATCH_UP: u64 = 50;

/// Each takes two entries, and a log has 256.
const IDLE_DELETIONS: u64 = 130;

fn name_of_text(nth: u64) -> Name {
    Name::new(&format!("text {nth}")).expect("a short name")
}

/// The command that writes a text of the greatest length.
fn long_text(nth: u64) -> AnyCommand {
    let name = name_of_text(nth);
    let text = Text::new(&format!("{nth:0TEXT$}")).expect("it just fits");
    Second(Command::Write { name, text })
}

impl Deployment {
    /// The most bytes of texts that a run can afford.
    pub(super) fn most_texts(&self) -> u64 {
        let batch = if self.settings.kind == Kind::Council { 1 } else { BATCH };
        MOST_BATCHES * batch * TEXT as u64
    }

    /// Sends texts of about so many bytes to the first group, which may refuse them.
    pub(super) fn write_texts(&mut self, bytes: u64) -> Verdict {
        let texts = bytes.div_ceil(TEXT as u64);
        self.with_wide_links(&|it| {
            if it.settings.kind == Kind::Council {
                return (0..texts).try_for_each(|nth| it.sign_and_wait(long_text(nth)));
            }
            for first in (0..texts).step_by(BATCH as usize) {
                let mut requests = Vec::new();
                for nth in first..texts.min(first + BATCH) {
                    requests.extend(it.session_with(&long_text(nth), false));
                }
                requests.iter_mut().zip(1..).for_each(|(it, number)| it.number = number);
                it.call_group(GROUP, &requests)?;
            }
            Ok(())
        })
    }

    /// Sends a signed command, and waits until its client is idle again.
    fn sign_and_wait(&mut self, command: AnyCommand) -> Verdict {
        let until = self.world.now + self.settings.patience();
        self.wait(until, &|it| it.signers.is_idle(0))?;
        let request = (broadcast::Kind::Command, signed(self.settings.kind, command));
        self.ask_signed((0, Purpose::Filler), GROUP, request)?;
        self.wait(until, &|it| it.signers.is_idle(0)).map(drop)
    }

    fn set_limit(&mut self, bytes: u64) -> Verdict {
        let command = Second(Command::SetLimit { bytes: bytes as u32 });
        if self.settings.kind == Kind::Council {
            return self.sign_and_wait(command);
        }
        let response = self.submit(GROUP, &command)?;
        self.world.log(|| format!("a limit of {bytes} bytes is answered with {response:?}"));
        Ok(())
    }

    /// A council has no such limit, and a run with slow links needs a larger state.
    pub(in crate::nodes) fn has_low_limit(&self) -> bool {
        self.has(Family::Limits)
            && !self.has(Family::SlowLinks)
            && self.settings.kind != Kind::Council
    }

    /// N13. The group gets long texts until it refuses one, and then all are deleted. Meanwhile a node may be down, which then needs a snapshot.
    pub(super) fn pass_limit_of_state(&mut self) -> Verdict {
        if !self.has_low_limit() || self.normal_exception().is_some() {
            return Ok(());
        }
        self.fall_quiet()?;
        let spare = self.spare_node()?;
        spare.into_iter().for_each(|at| self.stop(at, true));
        let mut texts = 0;
        while !self.is_refused_for_size(&long_text(texts))? {
            texts += 1;
            ensure(texts as usize * TEXT < 2 * LOW_LIMIT, "N13", || {
                format!("the group has taken {texts} long texts, which is twice its limit")
            })?;
        }
        self.world.log(|| format!("the state is above its limit after {texts} texts"));
        if self.settings.kind.is_hybrid() {
            // Only the node that is asked decides, and one that lags has not seen the size yet.
            self.sleep(CATCH_UP * self.settings.election)?;
            self.sign_and_wait(long_text(texts))?;
            let is_refused = self.read_text(&format!("text {texts}"))?.is_empty();
            ensure(is_refused, "N13", || {
                "the group takes a long critical command above its limit".to_owned()
            })?;
        }
        self.end_episode()?;
        self.fall_quiet()?;
        // The first deletions find nothing. They are more than the log holds, so it must be compacted above the limit.
        for nth in (0..texts + IDLE_DELETIONS).rev() {
            self.insist_on_room(&Second(Command::Delete { name: name_of_text(nth) }))?;
        }
        self.insist_on_room(&long_text(0))?;
        self.end_episode()
    }

    fn insist_on_room(&mut self, command: &AnyCommand) -> Verdict {
        let until = self.world.now + self.settings.patience();
        while self.is_refused_for_size(command)? {
            ensure(self.world.now < until, "N13", || {
                format!("the group refuses {:.60} for good", format!("{command:?}"))
            })?;
            self.sleep(self.settings.pace())?;
        }
        Ok(())
    }

    fn is_refused_for_size(&mut self, command: &AnyCommand) -> Result<bool, Violation> {
        Ok(self.submit(GROUP, command)?.is_err_and(|it| it.contains("larger than its limit")))
    }

    /// The group fills its data up to a low limit, while a node without a quorum may take a change. The merge must bring that change.
    pub(super) fn reach_limit(&mut self) -> Verdict {
        self.fall_quiet()?;
        let limit = self.world.rng.scaled(2 << 10, 64 << 10);
        self.set_limit(limit)?;
        let spare = self.spare_node()?;
        let may_merge = self.settings.merges && self.normal_exception().is_none();
        let mut taken = None;
        if let Some(at) = spare.filter(|_| may_merge) {
            taken = self.write_text("beyond", Some(at))?;
        }
        self.write_texts(2 * limit)?;
        self.world
            .log(|| format!("the data are at their limit; taken without a quorum: {taken:?}"));
        self.end_episode()?;
        let until = self.world.now + self.settings.patience();
        while let Some(text) = &taken
            && !self.read_text("beyond")?.contains(text)
        {
            ensure(self.world.now < until, "N8", || {
                format!("the text {text:?} was answered, and is not merged into full data")
            })?;
            self.sleep(self.settings.election)?;
        }
        self.set_limit(DOCUMENT as u64 / 2)
    }
}
