//! Plays a [`Schedule`] with whole servers. Then the faults end, and all nodes must reach one state.

use super::failure::{Finding, Mistake, Totals};
use super::guests::Wish;
use super::script::{Action, Event, Schedule, Timed, Trouble};
use super::subject::Subject;
use super::watched::{Samples, Watched, What, subject, watching};
use crate::nodes::coverage::ServerMark;
use crate::nodes::deployment::Deployment;
use crate::nodes::faults::Fault;
use crate::nodes::files::{File, Flags};
use crate::nodes::platform::Computer;
use crate::swarm::oracle::{Verdict, Violation};
use crate::swarm::run::caught;
use quorate::time::Now;
use quorate_host::config::settings::Settings;
use quorate_host::server::{Builder, Listener, Server};
use quorate_host::service::application::{Command, Hosted, MERGEABLE_BYTES};
use std::rc::Rc;

/// In microseconds, as are the next: how often clients look at their requests.
const TICK: u64 = 20_000;
/// How often nodes that do not run are started.
const RESTART: u64 = 200_000;
/// How long a new group has before the first step, and how long a group has after the last.
const SETTLING: u64 = 1_500_000;
/// How often a probe is sent.
const PROBE: u64 = 500_000;
/// How many signed requests are still sent once the faults have ended.
const QUEUED: usize = 8;

/// If the environment has this variable, each run prints what its nodes log.
const STORY: &str = "QUORATE_STORY";

/// What a run has shown.
pub(super) struct Played {
    pub(super) finding: Option<Finding>,
    /// The steps in words.
    pub(super) told: Vec<String>,
    pub(super) samples: Samples,
    pub(super) totals: Totals,
}

/// Runs a script. The totals go on from these.
pub(super) fn play(subject: &Rc<Subject>, script: &Schedule, totals: Totals) -> Played {
    let mut deployment = deployment_for(subject, script);
    deployment.guests.totals = totals;
    let (verdict, mut notes) = watching(subject, || {
        let verdict = caught(|| {
            deployment.found(script)?;
            deployment.follow(subject, script)?;
            deployment.converge(script.steps.len() as u32)
        });
        // After a panic, the last commands have no place yet.
        let _ = deployment.compare_replicas(deployment.stepping);
        verdict
    });
    print!("{}", deployment.world.event_log.take().unwrap_or_default());
    let of_group = verdict.err().map(|Violation { oracle, what }| match oracle {
        "Q4" => Finding::new(Mistake::Panic, what),
        _ => Finding::new(Mistake::Group, format!("{oracle}: {what}")),
    });
    let step = notes.last;
    let finding = notes.finding.take().or(of_group).map(|it| Finding { step, ..it });
    let mut totals = deployment.guests.totals;
    totals.runs += 1;
    totals.new_commands += notes.new_commands;
    totals.restored += notes.restored;
    totals.lies += deployment.marks.count_of(ServerMark::Lied);
    let told = script.told(subject, |step| deployment.replicas.outcome(step));
    Played { finding, told, samples: notes.samples, totals }
}

pub(super) fn deployment_for(subject: &Subject, script: &Schedule) -> Deployment {
    let mut deployment =
        Deployment::new(script.seed, script.kind, std::env::var_os(STORY).is_some());
    (deployment.has_application, deployment.opener) = (true, open);
    if subject.upgrade.is_some() {
        deployment.programs = super::Programs::old(script.nodes);
    }
    // On a narrow connection, a long command or merge would take longer than an election timeout.
    let longest = subject.commands.iter().map(Vec::len).max().unwrap_or(0);
    deployment.settings.window = (2 * MERGEABLE_BYTES).max(16 * longest);
    let settings = &mut deployment.settings;
    (settings.nodes, settings.replicas, settings.used) =
        (script.nodes as u8, script.nodes as u8, 1);
    let settings = *settings;
    deployment.world.log(|| format!("{settings:?}"));
    deployment
}

/// Recovers a node, as a program does with [`Builder::application`].
fn open(
    file: &File,
    computer: &Computer,
    now: Now,
    flags: Flags<'_>,
) -> Result<(Server, Vec<Listener>), String> {
    open_with(Settings::default(), file, computer, now, flags)
}

pub(super) fn open_with(
    settings: Settings,
    file: &File,
    computer: &Computer,
    now: Now,
    flags: Flags<'_>,
) -> Result<(Server, Vec<Listener>), String> {
    let builder = Builder::<Hosted<Watched>, _>::application(file.with(settings, flags));
    flags.applied_to(builder, computer).open_on(computer, now).map_err(|error| error.to_string())
}

impl Deployment {
    /// Creates the group, and lets it choose a leader.
    pub(super) fn found(&mut self, script: &Schedule) -> Verdict {
        self.add_group(0, script.nodes as u64);
        self.add_signers::<Hosted<Watched>>(0);
        script.liar.into_iter().for_each(|it| self.make_liar_with::<Command<Watched>>(it));
        self.start_all()?;
        self.create_groups()?;
        self.pass(self.world.now + SETTLING)
    }

    fn start_all(&mut self) -> Verdict {
        let largest = self.nodes.iter().map(|it| it.data.size()).max().unwrap_or(0);
        self.guests.totals.largest_folder = self.guests.totals.largest_folder.max(largest);
        (0..self.nodes.len()).try_for_each(|at| self.start(at))
    }

    /// Lets nodes and clients work until then.
    pub(super) fn pass(&mut self, until: u64) -> Verdict {
        while self.world.now < until {
            let before = self.world.now;
            self.run(TICK.min(until - before))?;
            if self.world.now / RESTART > before / RESTART {
                self.start_all()?;
            }
            self.change_directory();
            self.serve_guests()?;
        }
        Ok(())
    }

    /// Takes each step at its time, and ends each fault at its time.
    fn follow(&mut self, subject: &Subject, script: &Schedule) -> Verdict {
        let mut events = Vec::new();
        for (it, step) in script.steps.iter().zip(0..) {
            events.push((it.at, step, false));
            if let Event::Action(Action::Fault(_, span)) = it.event {
                events.push((it.at + span, step, true));
            }
        }
        events.sort_unstable();
        let (began, last) = (self.world.now, script.steps.last().map_or(0, |it| it.at * 1_000));
        // Faults that last longer than that test nothing more.
        for (at, step, ends) in events.into_iter().filter(|it| it.0 * 1_000 < last + 3 * SETTLING) {
            self.pass(began + at * 1_000)?;
            let Timed { node, event, .. } = script.steps[step as usize];
            let own = |it: usize| What::Own(subject.commands[it].clone());
            match event {
                Event::Action(Action::Command(it)) => {
                    self.wish(step, node, Wish::Command(own(it)))?
                }
                Event::Action(Action::Unsigned(it)) => {
                    self.wish(step, node, Wish::Unsigned(own(it)))?
                }
                Event::Action(Action::Query(it, guarantee)) => {
                    self.wish(
                        step,
                        node,
                        Wish::Query(subject.queries.get(it).cloned(), guarantee),
                    )?;
                }
                Event::Upgrade => self.upgrade(node),
                Event::GoBack => self.go_back(node),
                Event::Action(Action::Fault(trouble, _)) if ends => self.end_trouble(trouble, node),
                Event::Action(Action::Fault(trouble, span)) => {
                    self.trouble(trouble, node, span * 1_000)?
                }
            }
        }
        let is_parted =
            !self.world.splits.isolated.is_empty() || !self.world.splits.sides.is_empty();
        self.pass(began + last + if is_parted { 3 * SETTLING } else { SETTLING / 3 })
    }

    fn trouble(&mut self, trouble: Trouble, at: usize, span: u64) -> Verdict {
        self.guests.totals.faults += 1;
        let fault = match trouble {
            Trouble::Split => {
                let both = [at, (at + 1) % self.nodes.len()];
                self.world.splits.separate(both.map(|it| self.nodes[it].address.ip()));
                return Ok(());
            }
            Trouble::Outage => {
                let mut all = 0..self.nodes.len();
                return all.try_for_each(|at| self.leave(Fault::LosePower, at, span));
            }
            Trouble::Kill => return self.leave(Fault::Kill, at, span),
            Trouble::LosePower => return self.leave(Fault::LosePower, at, span),
            Trouble::Stop => return self.leave(Fault::AskToStop, at, span),
            Trouble::CutOff => Fault::CutOff,
            Trouble::Freeze => Fault::Freeze,
            Trouble::HangDisk => Fault::HangDisk,
            Trouble::FillDisk => Fault::FillDisk,
            Trouble::FailSync => Fault::FailSync,
            Trouble::SetClock => Fault::SetClock,
            Trouble::Reset => Fault::Reset,
        };
        self.fault_for(fault, at, span)
    }

    /// A node ends, and is not started for so long.
    fn leave(&mut self, fault: Fault, at: usize, span: u64) -> Verdict {
        self.nodes[at].absent_until = self.world.now + span;
        self.fault_for(fault, at, span)
    }

    fn end_trouble(&mut self, trouble: Trouble, at: usize) {
        let node = &self.nodes[at];
        match trouble {
            Trouble::CutOff => drop(self.world.splits.isolated.remove(&node.address.ip())),
            Trouble::Split if self.world.splits.sides.contains_key(&node.address.ip()) => {
                self.world.splits.sides.clear()
            }
            Trouble::FillDisk | Trouble::FailSync => node.data.mend(),
            _ => {}
        }
    }

    /// Ends the faults. Sends probes, numbered from `step` on, until each correct node has applied one with all answered changes.
    fn converge(&mut self, mut step: u32) -> Verdict {
        self.end_faults();
        (0..self.nodes.len()).for_each(|at| self.upgrade(at));
        self.guests.keep_queued(QUEUED);
        // Only the end of an epoch removes what a lying leader has told some members.
        let (limit, is_critical) = (self.world.now + self.settings.patience(), self.liar.is_some());
        while let Some(violation) = self.unconverged() {
            if self.world.now >= limit {
                return Err(violation);
            }
            if self.guests.are_idle() {
                let node = step as usize % self.nodes.len();
                self.wish(step, node, Wish::Command(What::Probe { is_critical }))?;
                step += 1;
            }
            self.pass(self.world.now + PROBE)?;
        }
        Ok(())
    }

    fn unconverged(&self) -> Option<Violation> {
        (0..self.nodes.len()).filter(|it| !self.nodes[*it].lies).find_map(|at| {
            let Some(merged) = self.replicas.probed.get(&at) else {
                let ended = self.nodes[at].ended.iter().map(|why| format!("; it has ended: {why}"));
                let how = if subject().upgrade.is_some() { " by the new version" } else { "" };
                let what = format!("node {} applies no command{how} after the faults", at + 1);
                return Some(Violation { oracle: "N6", what: what + &ended.collect::<String>() });
            };
            let lost = self.guests.promised.difference(merged).next()?;
            let what = format!(
                "node {} lacks a change that was answered: {}",
                at + 1,
                self.replicas.outcome(*lost)
            );
            Some(Violation { oracle: "N8", what })
        })
    }
}
