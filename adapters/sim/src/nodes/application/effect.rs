//! Applies a command to several copies of a state, and names the reason if their effects differ.

use super::failure::{Finding, Mistake};
use super::subject::{State, Subject};
use quorate::Position;
use quorate_host::sorted::SortedSet;

/// How often a command is repeated to name a mistake. Two orders of a `HashMap` are missed once in 2^31 times.
const REPEATS: usize = 32;
/// How many characters of two values a report shows before their first difference, and in all.
const SHOWN: (usize, usize) = (100, 200);

/// A command at its position. Without one, only the state and its answers are compared.
pub(super) type Cause<'a> = Option<(Position, &'a [u8])>;

/// All that can be seen of a state after a command.
pub(super) struct Effect {
    pub(super) state: Box<dyn State>,
    /// The response, the state, which invariants hold, and the answer to each query.
    parts: Vec<Vec<u8>>,
}

impl Effect {
    pub(super) fn of(
        subject: &Subject,
        mut state: Box<dyn State>,
        cause: Cause<'_>,
    ) -> Result<Self, Finding> {
        let response =
            cause.map_or(Ok(Vec::new()), |(at, command)| state.apply(subject.former, at, command));
        let holds = subject.invariants.iter().map(|it| u8::from(it.1(&*state))).collect();
        let answers = subject.queries.iter().map(|it| state.answer(it));
        let parts = [response, state.encode(), Ok(holds)].into_iter().chain(answers);
        let parts = parts.collect::<Result<_, _>>().map_err(Finding::of_encoding)?;
        Ok(Self { state, parts })
    }

    /// The same after the state has gone through a snapshot.
    pub(super) fn of_restored(
        subject: &Subject,
        state: &dyn State,
        cause: Cause<'_>,
    ) -> Result<Self, Finding> {
        Self::of(subject, subject.restored(state).map_err(Finding::of_encoding)?, cause)
    }

    pub(super) fn response(&self) -> &[u8] {
        &self.parts[0]
    }

    pub(super) fn encoding(&self) -> &[u8] {
        &self.parts[1]
    }

    pub(super) fn size(&self) -> usize {
        self.parts.iter().map(Vec::len).sum()
    }

    /// Requires that another effect of this cause on the state `before` equals this one.
    pub(super) fn equals(
        &self,
        other: &Self,
        (subject, before, cause): (&Subject, &dyn State, Cause<'_>),
    ) -> Result<(), Finding> {
        let Some(part) = self.parts.iter().zip(&other.parts).position(|it| it.0 != it.1) else {
            return Ok(());
        };
        let mistake = diagnose(subject, before, cause)?;
        let [(name, one), (_, two)] = [self, other].map(|it| it.show(subject, part));
        let after = cause.map(|it| format!(" after {}", (subject.show_command)(it.1)));
        let nodes = match mistake {
            Mistake::Snapshot => "A node that has restored a snapshot and one that has not",
            _ => "Two nodes with the same log",
        };
        let what = format!("{nodes} differ in {name}{}:", after.unwrap_or_default());
        Err(Finding::new(mistake, what + &beside(&one, &two)))
    }

    /// The name of a part, and its value.
    fn show(&self, subject: &Subject, part: usize) -> (String, String) {
        match part {
            0 => ("the response".to_owned(), (subject.show_response)(self.response())),
            1 => ("the state".to_owned(), self.state.show(None)),
            2 => {
                let broken =
                    subject.broken_by(&*self.state).map(|it| format!("\"{it}\" is broken"));
                ("the invariants".to_owned(), broken.unwrap_or_else(|| "all hold".to_owned()))
            }
            _ => {
                let query = &subject.queries[part - 3];
                let name = format!("the answer to the query {}", (subject.show_query)(query));
                (name, self.state.show(Some(query)))
            }
        }
    }
}

/// Two values in a line each, from shortly before their first difference.
pub(super) fn beside(one: &str, other: &str) -> String {
    let equal = one.chars().zip(other.chars()).take_while(|it| it.0 == it.1).count();
    let line = |text| format!("\n  {}", excerpt(text, equal.saturating_sub(SHOWN.0)));
    line(one) + &line(other)
}

/// As much of a text as a report shows, from this character on.
pub(super) fn excerpt(text: &str, from: usize) -> String {
    let dots = |is_cut| if is_cut { "…" } else { "" };
    let shown = String::from_iter(text.chars().skip(from).take(SHOWN.1));
    format!("{}{shown}{}", dots(from > 0), dots(text.chars().nth(from + SHOWN.1).is_some()))
}

/// Why a cause has had two effects on a state.
fn diagnose(subject: &Subject, before: &dyn State, cause: Cause<'_>) -> Result<Mistake, Finding> {
    let of_copy = || Effect::of(subject, before.copy(), cause).map(|it| it.parts.concat());
    // A copy is first and last, so the copies see every tick of a clock that the restored states see.
    let (mut copies, mut restored) = (vec![of_copy()?], Vec::new());
    for _ in 0..REPEATS {
        restored.push(Effect::of_restored(subject, before, cause)?.parts.concat());
        copies.push(of_copy()?);
    }
    let is_constant = |all: &[Vec<u8>]| all.iter().all(|it| *it == all[0]);
    Ok(match (is_constant(&copies), is_constant(&restored)) {
        (false, _) => varying(copies),
        // A copy of a `HashMap` keeps its order, and a decoded one gets another.
        (true, false) => Mistake::HashOrder,
        (true, true) if copies[0] != restored[0] => Mistake::Snapshot,
        (true, true) => Mistake::WallClock,
    })
}

/// Why repetitions have these different results. A clock does not return to a value, and does not only reorder bytes.
fn varying(mut results: Vec<Vec<u8>>) -> Mistake {
    results.dedup();
    let returns = SortedSet::from_iter(&results).len() < results.len();
    results.iter_mut().for_each(|it| it.sort_unstable());
    let reorders = results.iter().all(|it| *it == results[0]);
    if returns || reorders { Mistake::HashOrder } else { Mistake::WallClock }
}

/// Why two first states differ.
pub(super) fn of_defaults(subject: &Subject, one: &dyn State, other: &dyn State) -> Finding {
    let all = Vec::from_iter((0..REPEATS).map(|_| (subject.begin)().encode().unwrap_or_default()));
    let varies = all.iter().any(|it| *it != all[0]);
    let what = "Two nodes differ in the state that `Default` gives them:".to_owned();
    let mistake = if varies { varying(all) } else { Mistake::WallClock };
    Finding::new(mistake, what + &beside(&one.show(None), &other.show(None)))
}

/// Whether equal states have several encodings.
pub(super) fn is_unordered(subject: &Subject, state: &dyn State) -> bool {
    let encodings = (0..REPEATS).map(|_| subject.restored(state).and_then(|it| it.encode()));
    SortedSet::from_iter(encodings).len() > 1
}
