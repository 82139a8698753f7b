//! A Raft group is lost some changes after its backup. The operator restores the backup, and merges what the former nodes have taken
//! without a quorum.

use crate::nodes::coverage::ServerMark;
use crate::nodes::deployment::{Deployment, self_name};
use crate::nodes::files::GROUP;
use crate::nodes::node::Damage;
use crate::nodes::platform::Computer;
use crate::nodes::state::{self, Request};
use crate::swarm::oracle::{Verdict, Violation, ensure};
use quorate::__private::sandbox::Exception;
use quorate::data::{self, Text};
use quorate::lease::Name;
use quorate_host::__private::merge_commands;
use quorate_host::service::data::{Answer, Query};
use quorate_host::service::either::Extended::Second;
use quorate_host::wire::degraded;
use quorate_host::wire::protocol::{Ask, ReplyBody};

/// The names of the texts. No client deletes one.
const NAMES: [&str; 2] = ["motto", "title"];

fn name(text: &str) -> Name {
    Name::new(text).expect("a short name")
}

impl Deployment {
    pub(super) fn restore_and_merge(&mut self) -> Verdict {
        // The backup has all that the usual clients have done, so that their histories go on.
        self.require_progress()?;
        self.console.is_quiet = true;
        let until = self.world.now + self.settings.patience();
        self.wait(until, &|it| it.callers.all.iter().all(|it| it.process.is_idle()))?;
        NAMES.into_iter().try_for_each(|it| self.write_text(it, None).map(drop))?;
        let backup = self.newest_backup(&self.members());
        // The leases that are renewed from now on are lost with the log.
        self.lease_exception = Some(Exception::WritesAfterBackup);
        let alone = self.any_member();
        for _ in 0..self.world.rng.below(5) {
            let (name, at) = (self.world.rng.pick(NAMES), self.world.rng.pick([None, Some(alone)]));
            self.write_text(name, at)?;
            self.calm()?;
            self.sleep(10 * self.settings.election)?;
        }
        let last = self.write_text("last", Some(alone))?;

        let all = self.members();
        all.iter().for_each(|at| self.stop(*at, true));
        let former = Vec::from_iter(all.iter().map(|at| (*at, self.computer(*at))));
        for at in &all {
            (self.nodes[*at].data, self.nodes[*at].damage) =
                (Default::default(), Some(Damage::New));
        }
        let first = self.any_member();
        self.restore_on(first, &backup)?;
        self.nodes[first].damage = None;
        all.iter()
            .try_for_each(|at| self.insist("joining the restored group", &|it| it.add(*at)))?;
        self.await_whole()?;

        former.iter().try_for_each(|(at, computer)| self.merge(*at, computer))?;
        for it in NAMES {
            ensure(!self.read_text(it)?.is_empty(), "N8", || {
                format!("a merge has deleted the text {it}")
            })?;
        }
        let texts = self.read_text("last")?;
        ensure(last.is_none_or(|it| texts.contains(&it)), "N8", || {
            format!("a merge has brought {texts:?}")
        })?;
        self.sleep(self.settings.longest_lease())?;
        self.lease_exception = None;
        self.console.is_quiet = false;
        Ok(())
    }

    /// Writes a new text with a quorum, or at a node that is cut off. Returns it if it was taken.
    pub(in crate::nodes) fn write_text(
        &mut self,
        to: &str,
        alone: Option<usize>,
    ) -> Result<Option<Text>, Violation> {
        let text = Text::new(&self.world.queue.number().to_string()).expect("a short text");
        let command = Second(data::Command::Write { name: name(to), text: text.clone() });
        let Some(at) = alone else { return Ok(self.submit(GROUP, &command)?.ok().map(|_| text)) };
        self.world.splits.isolated.insert(self.nodes[at].address.ip());
        let requests = self.session_with(&command, true);
        for _ in 0..40 {
            self.sleep(self.settings.pace().max(200_000))?;
            let Some(reply) = self.call((at, GROUP), &requests)? else { continue };
            if matches!(reply.body, ReplyBody::Done(_)) && degraded::age_in(reply.number).is_some()
            {
                self.marks.note(ServerMark::ChangedAlone);
                return Ok(Some(text));
            }
        }
        Ok(None)
    }

    pub(in crate::nodes) fn read_text(&mut self, of: &str) -> Result<Vec<Text>, Violation> {
        let request = Request { number: 1, ask: Ask::Query(Second(Query::One { name: name(of) })) };
        Ok(match self.call_group(GROUP, &[request])?.body {
            ReplyBody::Answer(Second(Answer::Entry(entry))) => entry.texts,
            _ => Vec::new(),
        })
    }

    /// `quorate data merge`, with the former data folder of a node.
    fn merge(&mut self, at: usize, former: &Computer) -> Verdict {
        let failed = |why| Violation {
            oracle: "N8",
            what: format!("{} is not merged: {why}", self_name(at)),
        };
        let present = self.newest_backup(&self.members());
        let config = self.nodes[at].file.of_raft().expect("only Raft nodes are restored");
        let commands = merge_commands(former, config, &present, state::empty());
        for command in commands.map_err(|it| failed(it.to_string()))? {
            self.submit(GROUP, &command)?.map_err(failed)?;
            self.marks.note(ServerMark::Merged);
        }
        Ok(())
    }
}
