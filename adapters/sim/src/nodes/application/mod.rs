//! Runs your [`Application`] in whole servers of every kind, with crashes, partitions, faulty disks and a liar.
//!
//! [`Simulation`] has an example. A [`Failure`] names the [`Mistake`], and lists the few commands and faults that show it.

mod delays;
mod effect;
mod failure;
mod guests;
mod play;
mod replicas;
#[doc(hidden)]
pub mod script;
mod shorten;
mod subject;
mod upgrade;
mod watched;

pub use failure::{Failure, Mistake, Totals};
pub(super) use guests::Guests;
pub(super) use replicas::Replicas;
pub(super) use upgrade::Programs;
pub(super) use watched::Watched;

use super::Kind;
use crate::choices::Choices;
use crate::steering::Input;
use crate::swarm::panic_hook::Quiet;
use crate::swarm::run::caught;
use failure::Finding;
use quorate_host::service::application::Application;
use quorate_host::service::application::laws::Law;
use script::{Schedule, Script};
use shorten::shorten;
use std::collections::VecDeque;
use std::fmt;
use std::marker::PhantomData;
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};
use subject::Subject;
use watched::Samples;

/// After this time a wall clock shows another second.
const LATER: Duration = Duration::from_millis(1_010);
/// The most runs whose commands wait to be applied again.
const WAITING: usize = 64;
/// How many runs come before the laws of `merge`. These could take the order of a `HashMap` for a mistake of `merge`.
const BEFORE_LAWS: u64 = 8;

/// A test of an application. Clients send your commands and queries in any order, while nodes crash, are cut off and lie.
///
/// ```
/// # use quorate::Position;
/// # use quorate_host::service::application::Application;
/// # use serde::{Deserialize, Serialize};
/// use quorate_sim::Simulation;
///
/// #[derive(Clone, Default, Serialize, Deserialize)]
/// struct Stock(i64);
///
/// impl Application for Stock {
///     type Command = i64;
///     type Response = ();
///     type Query = ();
///     type Answer = i64;
///
///     fn apply(&mut self, _: Position, change: &i64) {
///         self.0 = self.0.saturating_add(*change).max(0);
///     }
///     fn answer(&self, (): &()) -> i64 {
///         self.0
///     }
/// }
///
/// let simulation = Simulation::<Stock>::new([5, -1, -3], [()]).invariant("no debt", |stock| stock.0 >= 0);
/// let totals = simulation.run(0..2).unwrap();
/// assert!(totals.by_raft > 0);
/// ```
pub struct Simulation<A> {
    plan: Plan,
    application: PhantomData<fn() -> A>,
}

/// The part of a simulation that does not depend on the type.
struct Plan {
    subject: Rc<Subject>,
    kind: Option<Kind>,
}

impl<A> fmt::Debug for Simulation<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Simulation({})", self.plan.subject.name)
    }
}

impl<A: Application> Simulation<A> {
    /// A simulation with these commands and queries. Clients draw from both lists, so a command that stands there twice is sent
    /// twice as often.
    ///
    /// The simulator compares states by their encoding, their responses, and their answers to all these queries. So give queries that
    /// show the whole state.
    #[must_use]
    pub fn new(
        commands: impl IntoIterator<Item = A::Command>,
        queries: impl IntoIterator<Item = A::Query>,
    ) -> Self {
        let subject = Subject::of::<A>(&Vec::from_iter(commands), &Vec::from_iter(queries));
        Self { plan: Plan { subject: Rc::new(subject), kind: None }, application: PhantomData }
    }

    /// Requires this of every state of every node: after each command, with or without a quorum, and after each merge.
    #[must_use]
    pub fn invariant(mut self, name: &str, holds: impl Fn(&A) -> bool + 'static) -> Self {
        let holds = move |state: &dyn subject::State| subject::own(state).is_some_and(&holds);
        Rc::make_mut(&mut self.plan.subject).invariants.push((name.to_owned(), Rc::new(holds)));
        self
    }

    /// Rehearses the upgrade from an earlier [version](Application::version). All nodes begin with `Old`, and get this application one
    /// after the other, under the same faults. One goes back for a while. In the end the group must have raised its version.
    ///
    /// Clients send the commands that `Old` lacks before the raise too.
    ///
    /// ```
    /// # use quorate_host::service::application::Application;
    /// fn rehearse<Old: Application, New: Application<Query = ()>>(commands: Vec<New::Command>) {
    ///     quorate_sim::Simulation::<New>::new(commands, [()]).upgrade_from::<Old>().run(0..10).unwrap();
    /// }
    /// ```
    #[must_use]
    pub fn upgrade_from<Old: Application>(mut self) -> Self {
        Rc::make_mut(&mut self.plan.subject).upgrade =
            Some(Rc::new(upgrade::Upgrade::of::<Old, A>()));
        self
    }

    /// Runs only nodes of this kind. Otherwise seeds take the five kinds in turn.
    #[must_use]
    pub const fn only(mut self, kind: Kind) -> Self {
        self.plan.kind = Some(kind);
        self
    }

    /// Runs these seeds. Any ten in a row have every kind of node, with a liar and without. The call takes at least a second, because
    /// it applies commands again when the wall clock shows another one.
    ///
    /// # Errors
    /// The first [`Failure`]. The search for a short run takes up to 20 seconds.
    pub fn run(&self, seeds: Range<u64>) -> Result<Totals, Box<Failure>> {
        self.plan.run(&mut seeds.map(|seed| self.plan.script(seed, Choices::new(seed))))
    }

    /// Makes one run whose commands and faults these bytes choose. It is the whole body of a target for cargo-fuzz:
    /// `fuzz_target!(|bytes: &[u8]| simulation().fuzz(bytes));`
    ///
    /// It does not wait for the wall clock, and leaves the laws of `merge` to [`run`](Self::run).
    ///
    /// # Panics
    /// With the report of a [`Failure`].
    pub fn fuzz(&self, bytes: &[u8]) {
        if let Err(failure) = self.plan.fuzz(bytes) {
            panic!("{failure}");
        }
    }

    /// Runs a script that is written by hand, for the tests of this crate.
    #[doc(hidden)]
    pub fn play(&self, script: Script) -> Result<Totals, Box<Failure>> {
        self.plan.run(&mut std::iter::once(script.into()))
    }

    /// The message delays of each kind of request, for the tests of this crate.
    #[doc(hidden)]
    pub fn delays(&self) -> Result<Vec<(&'static str, u64, u64)>, String> {
        delays::count(&self.plan.subject)
    }
}

/// What the commands of a run show when they are applied again.
fn repeated(subject: &Subject, samples: &mut Samples) -> Option<Finding> {
    let mut finding = None;
    let verdict = caught(|| {
        finding = samples.repeat(subject).err();
        Ok(())
    });
    finding.or(verdict.err().map(|it| Finding::new(Mistake::Panic, it.what)))
}

impl Plan {
    fn script(&self, seed: u64, choices: Choices) -> Schedule {
        Schedule::draw(&self.subject, seed, self.kind.unwrap_or(Kind::of(seed)), choices)
    }

    /// A failure that needs no servers.
    fn failure(&self, mistake: Mistake, what: String, steps: Vec<String>) -> Box<Failure> {
        Box::new(Failure { application: self.subject.name, mistake, what, run: None, steps })
    }

    fn check_lists(&self) -> Result<(), Box<Failure>> {
        if let Some(Err(why)) = self.subject.upgrade.as_ref().map(|it| &it.shapes) {
            let what = format!("The new program refuses the data folder of the old one: {why}.");
            return Err(self.failure(Mistake::Shape, what, Vec::new()));
        }
        let flaw = self.subject.flaw.clone();
        flaw.map_or(Ok(()), |why| Err(self.failure(Mistake::Encoding, why, Vec::new())))
    }

    fn fuzz(&self, bytes: &[u8]) -> Result<(), Box<Failure>> {
        let _quiet = Quiet::begin();
        self.check_lists()?;
        let (seed, choices) = Input { bytes, ..Input::default() }.split();
        let script = self.script(seed, choices);
        let played = play::play(&self.subject, &script, Totals::default());
        let Some(finding) = played.finding else { return Ok(()) };
        Err(Box::new(shorten(&self.subject, script, (finding, played.told))))
    }

    fn run(&self, scripts: &mut dyn Iterator<Item = Schedule>) -> Result<Totals, Box<Failure>> {
        let _quiet = Quiet::begin();
        self.check_lists()?;
        let (subject, mut totals) = (&self.subject, Totals::default());
        let mut waiting = VecDeque::<(Instant, Schedule, play::Played)>::new();
        let repeat = |(due, script, mut played): (Instant, Schedule, play::Played)| {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            let finding = repeated(subject, &mut played.samples);
            finding.map_or(Ok(()), |it| Err(Box::new(shorten(subject, script, (it, played.told)))))
        };
        for script in scripts {
            let played = play::play(subject, &script, totals);
            totals = played.totals;
            // A wrong `merge` may be the reason why a run breaks an invariant.
            let mistake = played.finding.as_ref().map(|it| it.mistake);
            if mistake.map_or(totals.runs == BEFORE_LAWS, |it| it == Mistake::Invariant) {
                self.check_laws()?;
            }
            if let Some(finding) = played.finding {
                return Err(Box::new(shorten(subject, script, (finding, played.told))));
            }
            waiting.push_back((Instant::now() + LATER, script, played));
            while waiting.len() > WAITING
                || waiting.front().is_some_and(|it| it.0 <= Instant::now())
            {
                waiting.pop_front().map_or(Ok(()), repeat)?;
            }
        }
        waiting.into_iter().try_for_each(repeat)?;
        if totals.runs < BEFORE_LAWS {
            self.check_laws()?;
        }
        Ok(totals)
    }

    fn check_laws(&self) -> Result<(), Box<Failure>> {
        let mut broken = None;
        let checked = caught(|| {
            broken = (self.subject.laws)(&self.subject.commands).err();
            Ok(())
        });
        checked.map_err(|it| {
            self.failure(Mistake::Panic, format!("In `laws::check`; {}", it.what), Vec::new())
        })?;
        let Some(mut broken) = broken else { return Ok(()) };
        let mistake = match broken.law {
            Law::Encoding => Mistake::HashOrder,
            Law::Idempotent => Mistake::NotIdempotent,
            Law::Mergeable => Mistake::NotMergeable,
            _ => Mistake::Merge,
        };
        let steps = std::mem::take(&mut broken.steps);
        Err(self.failure(mistake, broken.to_string(), steps))
    }
}
