//! The application that simulated servers run: the user's own, with checks around each call.
//!
//! `Default`, `Deserialize` and `class` have no value through which they could find the user's type. So the [`Subject`] and the
//! [`Notes`] of a run belong to its thread, on which all its servers and jobs run.

use super::effect::{self, Cause, Effect, beside, excerpt};
use super::failure::{Finding, Mistake};
use super::subject::{State, Subject};
use super::upgrade;
use crate::swarm::hash::fold;
use crate::swarm::run::caught;
use quorate::Position;
use quorate_host::service::application::{Application, Class, Counter, Former, laws};
use quorate_host::sorted::{SortedMap, SortedSet};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use std::cell::RefCell;
use std::rc::Rc;

/// A run keeps no more samples once they have so many bytes. Each counts for at least a thousand.
const SAMPLED: usize = 1 << 20;

thread_local! {
    static SUBJECT: RefCell<Option<Rc<Subject>>> = const { RefCell::new(None) };
    static NOTES: RefCell<Notes> = RefCell::default();
}

/// What the states of a run have noticed.
#[derive(Default)]
pub(super) struct Notes {
    /// The first mistake.
    pub(super) finding: Option<Finding>,
    /// The commands that were applied since the runtime last took these.
    pub(super) applied: Vec<Applied>,
    /// The step whose command was applied last.
    pub(super) last: Option<u32>,
    pub(super) restored: u64,
    pub(super) new_commands: u64,
    pub(super) samples: Samples,
}

/// A command that a node has applied.
pub(super) struct Applied {
    pub(super) step: u32,
    pub(super) at: Position,
    pub(super) class: Class,
    /// A hash of the state after it.
    pub(super) state: u64,
    /// After a probe: the steps in the state whose commands were applied without a quorum.
    pub(super) merged: Option<SortedSet<u32>>,
}

/// Commands with their effects, to be applied again when the wall clock shows another time.
#[derive(Default)]
pub(super) struct Samples {
    first: Option<Box<dyn State>>,
    /// By a hash of the state, the position and the command.
    all: SortedMap<u64, Sample>,
    bytes: usize,
}

struct Sample {
    before: Box<dyn State>,
    step: u32,
    cause: Option<(Position, Vec<u8>)>,
    effect: Effect,
}

impl Samples {
    /// Requires that a state which `Default` has made equals the first such one.
    fn begins(&mut self, subject: &Subject, state: &dyn State) -> Result<(), Finding> {
        let first = self.first.get_or_insert_with(|| state.copy());
        let is_equal = first.encode() == state.encode();
        if is_equal { Ok(()) } else { Err(effect::of_defaults(subject, &**first, state)) }
    }

    /// Requires that each command has the same effect now.
    pub(super) fn repeat(&mut self, subject: &Subject) -> Result<(), Finding> {
        self.begins(subject, &*(subject.begin)())?;
        self.all.values().try_for_each(|Sample { before, step, cause, effect }| {
            let cause = cause.as_ref().map(|(at, command)| (*at, &command[..]));
            Effect::of(subject, before.copy(), cause)
                .and_then(|it| effect.equals(&it, (subject, &**before, cause)))
                .map_err(|it| Finding { step: Some(*step), ..it })
        })
    }
}

/// Makes a call with states of this subject. Returns what they have noticed. The call must catch its panics.
pub(super) fn watching<T>(subject: &Rc<Subject>, call: impl FnOnce() -> T) -> (T, Notes) {
    SUBJECT.set(Some(Rc::clone(subject)));
    let result = call();
    SUBJECT.set(None);
    (result, NOTES.take())
}

pub(super) fn notes<T>(with: impl FnOnce(&mut Notes) -> T) -> T {
    NOTES.with_borrow_mut(with)
}

pub(super) fn subject() -> Rc<Subject> {
    SUBJECT.with_borrow(Clone::clone).expect("servers run only within `watching`")
}

/// The version of the subject that the present node runs.
fn program() -> Rc<Subject> {
    let subject = subject();
    subject
        .upgrade
        .as_ref()
        .filter(|_| upgrade::runs_old())
        .map(|it| Rc::clone(&it.old))
        .unwrap_or(subject)
}

/// Keeps the first mistake.
fn noted<T>(checked: Result<T, Finding>) -> Option<T> {
    checked.map_err(|finding| notes(|it| _ = it.finding.get_or_insert(finding))).ok()
}

/// The same for a call that may panic. A server would catch that, and go on.
fn guarded<T>(doing: impl Fn() -> String, call: impl FnOnce() -> Result<T, Finding>) -> Option<T> {
    let mut result = None;
    let verdict = caught(|| {
        result = noted(call());
        Ok(())
    });
    noted(verdict.map_err(|it| Finding::new(Mistake::Panic, format!("{}; {}", doing(), it.what))));
    result
}

/// What a client wants to be applied.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::nodes) struct Order {
    /// The step of the script. No two orders have the same.
    pub(super) step: u32,
    pub(super) what: What,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum What {
    /// A command of the user.
    Own(Vec<u8>),
    /// Changes nothing. The simulator sees the state of each node that applies it.
    Probe { is_critical: bool },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Default,
    /// One state was merged into the default. The host does that to get the fields that merge, and these need keep no invariant.
    Part,
    Decoded,
    Changed,
}

/// The state of a simulated node.
pub(in crate::nodes) struct Watched {
    own: Box<dyn State>,
    origin: Origin,
    /// The steps whose commands were applied without a quorum, and their number. The set shows a change that is lost. The counter
    /// falls behind if a node makes a change without its earlier ones, which would spoil the user's counters too.
    merged: (SortedSet<u32>, Counter),
}

impl Clone for Watched {
    fn clone(&self) -> Self {
        Self { own: self.own.copy(), origin: self.origin, merged: self.merged.clone() }
    }
}

impl Default for Watched {
    fn default() -> Self {
        let subject = program();
        let own = (subject.begin)();
        if !upgrade::runs_old() {
            noted(notes(|it| it.samples.begins(&subject, &*own)));
        }
        Self { own, origin: Origin::Default, merged: Default::default() }
    }
}

impl Serialize for Watched {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let own = noted(self.own.encode().map_err(Finding::of_encoding));
        (own.ok_or_else(|| ser::Error::custom("no encoding"))?, &self.merged).serialize(to)
    }
}

impl<'de> Deserialize<'de> for Watched {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let (own, merged): (Vec<u8>, _) = Deserialize::deserialize(from)?;
        let own = (program().decode)(&own).ok_or_else(|| de::Error::custom("no state"))?;
        Ok(Self { own, origin: Origin::Decoded, merged })
    }
}

/// The state of a node with the new version, in the form of the old one.
#[derive(Serialize, Deserialize)]
struct Earlier(Vec<u8>, (SortedSet<u32>, Counter));

impl Earlier {
    fn of(state: &Watched) -> Self {
        let own = subject().upgrade.as_ref().and_then(|it| noted(it.written(&*state.own)));
        Self(own.unwrap_or_default(), state.merged.clone())
    }

    /// The bytes of each correct node are checked when it applies a command. A liar's get no further here than at an old node.
    fn read(self) -> Watched {
        let own = subject().upgrade.as_ref().and_then(|it| it.read(&self.0).ok());
        own.map_or_else(Watched::default, |own| Watched {
            own,
            origin: Origin::Decoded,
            merged: self.1,
        })
    }
}

impl Watched {
    /// Applies a command to a copy and to a restored snapshot, and compares them with each other and with other nodes.
    fn effect(&self, subject: &Subject, step: u32, cause: Cause<'_>) -> Result<Effect, Finding> {
        let (before, case) = (&*self.own, (subject, &*self.own, cause));
        let effect = Effect::of(subject, before.copy(), cause)?;
        let restored = Effect::of_restored(subject, before, cause)?;
        effect.equals(&restored, case)?;
        // Samples are repeated by the rules of the new version.
        if upgrade::runs_old() || subject.former.is_some() {
            return Ok(effect);
        }
        notes(|Notes { samples, .. }| {
            let key = fold(0, &(before.encode(), cause));
            if let Some(sample) = samples.all.get(&key) {
                return sample.effect.equals(&effect, case);
            }
            if samples.bytes < SAMPLED {
                samples.bytes += restored.size().max(1_000);
                let (before, cause) = (before.copy(), cause.map(|it| (it.0, it.1.to_vec())));
                samples.all.insert(key, Sample { before, step, cause, effect: restored });
            }
            Ok(())
        })?;
        Ok(effect)
    }

    fn apply_checked(
        &mut self,
        subject: &Subject,
        step: u32,
        cause: Cause<'_>,
    ) -> Result<Effect, Finding> {
        match std::mem::replace(&mut self.origin, Origin::Changed) {
            Origin::Part => self.check_merged(subject)?,
            Origin::Decoded => notes(|it| it.restored += 1),
            Origin::Default | Origin::Changed => {}
        }
        let effect = self.effect(subject, step, cause)?;
        let after = &*effect.state;

        if let Some(cause) = cause.filter(|it| (subject.class)(it.1) == Class::Mergeable) {
            check_mergeable(subject, &*self.own, cause)?;
        }
        if let Some(name) = subject.broken_by(after) {
            let command = cause.map(|it| excerpt(&(subject.show_command)(it.1), 0));
            let when = command.map_or("at first".to_owned(), |it| format!("after {it}"));
            let what =
                format!("\"{name}\" does not hold {when}:\n  {}", excerpt(&after.show(None), 0));
            return Err(Finding::new(Mistake::Invariant, what));
        }
        self.own = after.copy();
        Ok(effect)
    }

    fn apply_as(&mut self, program: &Subject, at: Position, order: &Order) -> Vec<u8> {
        let (subject, step) = (subject(), order.step);
        let cause =
            if let What::Own(command) = &order.what { Some((at, &command[..])) } else { None };
        let applied = Applied { step, at, class: Self::class(order), state: 0, merged: None };
        notes(|it| {
            it.applied.push(applied);
            if cause.is_some() && it.finding.is_none() {
                it.last = Some(step);
            }
        });
        let is_early = upgrade::runs_old() || program.former.is_some();
        // Without a new version there is no raise, so the two programs must always agree.
        let upgrade = subject.upgrade.as_ref().filter(|it| is_early || it.former.is_none());
        let before = upgrade.map(|it| (it, self.own.copy()));
        let doing = || {
            cause.map_or("A node answers a query".to_owned(), |it| {
                format!("A node applies {}", (subject.show_command)(it.1))
            })
        };
        let effect = guarded(doing, || self.apply_checked(program, step, cause));
        let former = before.and_then(|(it, before)| {
            guarded(doing, || {
                it.compare(&subject, before, cause).and_then(|()| it.written(&*self.own))
            })
        });
        if at.is_aside() {
            self.merged.0.insert(step);
            self.merged.1.add(at, 1);
        }
        let state =
            fold(0, &(former.as_deref().or(effect.as_ref().map(Effect::encoding)), &self.merged.0));
        notes(|it| {
            it.new_commands += u64::from(cause.is_some_and(|it| subject.is_new(it.1)));
            if let Some(applied) = it.applied.last_mut() {
                (applied.state, applied.merged) =
                    (state, (cause.is_none() && !is_early).then(|| self.merged.0.clone()));
            }
        });
        effect.map(|it| it.response().to_vec()).unwrap_or_default()
    }

    /// Requires that a merge has kept the invariants.
    fn check_merged(&self, subject: &Subject) -> Result<(), Finding> {
        let Some(name) = subject.broken_by(&*self.own) else { return Ok(()) };
        let state = excerpt(&self.own.show(None), 0);
        let what = format!(
            "\"{name}\" does not hold after a node has merged changes that others took without a quorum:\n  {state}"
        );
        Err(Finding::new(Mistake::NotMergeable, what))
    }
}

/// Requires that two states have the same encoding.
pub(super) fn same(
    subject: &Subject,
    one: &dyn State,
    other: &dyn State,
    mistake: Mistake,
    what: impl FnOnce() -> String,
) -> Result<(), Finding> {
    if one.encode() == other.encode() {
        return Ok(());
    }
    let mistake = if effect::is_unordered(subject, one) { Mistake::HashOrder } else { mistake };
    Err(Finding::new(mistake, what() + &beside(&one.show(None), &other.show(None))))
}

/// Requires that a merge takes over all that a command would change in this state without a quorum.
fn check_mergeable(
    subject: &Subject,
    before: &dyn State,
    (at, command): (Position, &[u8]),
) -> Result<(), Finding> {
    let at = if at.is_aside() { at } else { laws::without_quorum(0, at.stamp.millis()) };
    let (mut after, mut part, mut merged) = (before.copy(), (subject.begin)(), before.copy());
    after.apply(subject.former, at, command).map_err(Finding::of_encoding)?;
    part.merge(&*after);
    merged.merge(&*part);
    // A `merge` that adds would pass for a command that changes too much.
    check_idempotent(subject, &*after, &*part)?;
    same(subject, &*after, &*merged, Mistake::NotMergeable, || {
        let command = excerpt(&(subject.show_command)(command), 0);
        format!(
            "A node that applies {command} without a quorum, and one that merges the change, differ in the state:"
        )
    })
}

/// Requires that a merge does not change a state that contains the other one.
fn check_idempotent(
    subject: &Subject,
    state: &dyn State,
    other: &dyn State,
) -> Result<(), Finding> {
    let mut again = state.copy();
    again.merge(other);
    same(subject, state, &*again, Mistake::NotIdempotent, || {
        "A state before and after it merges changes that it has already:".to_owned()
    })
}

impl Application for Watched {
    type Command = Order;
    type Response = Vec<u8>;
    /// One of the user's, if there are any.
    type Query = Option<Vec<u8>>;
    type Answer = Vec<u8>;

    fn apply(&mut self, at: Position, order: &Order) -> Vec<u8> {
        self.apply_as(&program(), at, order)
    }

    /// The simulated versions are 1 and 2, whatever the user's are.
    fn version() -> u32 {
        1 + u32::from(program().upgrade.as_ref().is_some_and(|it| it.former.is_some()))
    }

    /// An old node refuses a new command too, because it cannot decode it.
    fn version_needed_by(order: &Order) -> u32 {
        1 + u32::from(matches!(&order.what, What::Own(it) if subject().is_new(it)))
    }

    fn former_state(_: u32) -> Option<Former<Self>> {
        (Self::version() > 1).then(|| Former::new(Earlier::read, Earlier::of))
    }

    fn apply_former(&mut self, _: u32, at: Position, order: &Order) -> Vec<u8> {
        let subject = subject();
        let former = subject.upgrade.as_ref().and_then(|it| it.former);
        self.apply_as(&Subject { former, ..(*subject).clone() }, at, order)
    }

    fn answer(&self, query: &Option<Vec<u8>>) -> Vec<u8> {
        let doing = || "A node answers a query".to_owned();
        let answer = |it| guarded(doing, || self.own.answer(it).map_err(Finding::of_encoding));
        query.as_deref().and_then(answer).unwrap_or_default()
    }

    fn class(order: &Order) -> Class {
        match &order.what {
            What::Own(command) => (subject().class)(command),
            What::Probe { is_critical: true } => Class::Critical,
            What::Probe { .. } => Class::Normal,
        }
    }

    fn merge(&mut self, other: &Self) {
        let subject = program();
        guarded(
            || "A node merges two states".to_owned(),
            || {
                self.own.merge(&*other.own);
                check_idempotent(&subject, &*self.own, &*other.own)
            },
        );
        self.merged.0.extend(&other.merged.0);
        self.merged.1.merge(&other.merged.1);
        let (changes, counted) = (self.merged.0.len() as i64, self.merged.1.get());
        if changes != counted {
            let what =
                format!("A counter has counted {counted} of {changes} changes without a quorum.");
            noted::<()>(Err(Finding::new(Mistake::Group, what)));
        }
        if self.origin == Origin::Default {
            self.origin = Origin::Part;
        } else {
            noted(self.check_merged(&subject));
        }
    }
}
