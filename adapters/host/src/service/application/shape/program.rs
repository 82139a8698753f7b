//! What a program tells its data folder and its clients about its types, and which other programs fit.

use super::{Examples, Shape};
use crate::service::Service;
use crate::service::application::Application;
use crate::service::sealed::SEALED;
use crate::sorted::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};
use std::any::TypeId;
use std::cell::RefCell;
use std::rc::Rc;

/// How many parts of a type a data folder keeps, and how many a client is told.
pub(super) const STORED: usize = 1 << 14;
const TOLD: usize = 256;
/// Of how many versions a data folder keeps the shape of the state.
const VERSIONS: usize = 64;
/// The most bytes of an interface that a client reads.
const LONGEST: usize = 64 << 10;

const UNRELATED: &str = "no variant of `Command` has the same name there (a renamed one can keep it as `#[serde(alias)]`)";

fn is_unnamed(kind: &str) -> bool {
    matches!(kind, "unnamed application" | "unnamed database")
}

/// What a data folder keeps of the last program that has opened it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Stored {
    kind: String,
    pub(crate) version: u32,
    command: Shape,
    response: Shape,
    /// For each version in whose form the folder may have a state.
    states: Vec<(u32, Shape)>,
    /// The [examples](super::examples) without which the shapes would have gaps. The file has them after the other fields.
    #[serde(skip)]
    pub(crate) examples: Vec<Vec<u8>>,
}

impl Stored {
    pub(super) fn has_gap(&self) -> bool {
        let states = self.states.iter().map(|it| &it.1);
        states.chain([&self.command, &self.response]).any(Shape::has_gap)
    }
}

/// The stored types of an application.
#[derive(Clone, Copy)]
pub(crate) struct Program {
    kind: &'static str,
    version: u32,
    command: fn(usize, &mut Examples) -> Shape,
    response: fn(usize, &mut Examples) -> Shape,
    /// Takes a version.
    state: fn(u32, &mut Examples) -> Shape,
}

fn state_of<A: Application>(version: u32, examples: &mut Examples) -> Shape {
    match (version < A::version()).then(|| A::former_state(version)).flatten() {
        _ if A::IS_DETACHED => Shape::default(),
        Some(former) => (former.shape)(STORED, examples),
        None => Shape::with::<A>(STORED, examples),
    }
}

impl Program {
    pub(crate) fn of<A: Application>() -> Self {
        Self {
            kind: A::KIND,
            version: A::version(),
            command: Shape::with::<A::Command>,
            response: Shape::with::<A::Response>,
            state: state_of::<A>,
        }
    }

    /// What a folder keeps from now on, or why this program would misread it.
    pub(crate) fn after(self, stored: Option<&Stored>) -> Result<Stored, String> {
        let own = self.traced(stored, Vec::new());
        stored.map_or(Ok(()), |it| self.check(&own, it))?;
        Ok(own)
    }

    /// The shapes of this program, with the versions and the examples of a folder, and with further examples.
    pub(super) fn traced(self, stored: Option<&Stored>, further: Vec<Vec<u8>>) -> Stored {
        let kept = stored.iter().flat_map(|it| &it.examples).cloned();
        let mut examples = Examples::new(kept.chain(further).collect());
        let earlier = stored.iter().flat_map(|it| &it.states).map(|it| it.0);
        let all: SortedSet<_> =
            earlier.filter(|it| *it < self.version).chain([1, self.version]).collect();
        let versions = all.iter().skip(all.len().saturating_sub(VERSIONS));
        Stored {
            kind: self.kind.to_owned(),
            version: self.version,
            command: (self.command)(STORED, &mut examples),
            response: (self.response)(STORED, &mut examples),
            states: versions.map(|it| (*it, (self.state)(*it, &mut examples))).collect(),
            examples: Vec::from_iter(examples.used),
        }
    }

    fn check(self, own: &Stored, stored: &Stored) -> Result<(), String> {
        let Stored { kind, version, command, response, .. } = own;
        // An application may get its name with any release.
        let has_no_name = is_unnamed(&stored.kind) || is_unnamed(kind) && *version < stored.version;
        if *kind != stored.kind && !has_no_name {
            return Err(format!(
                "it belongs to the application {:?}, and this program is {kind:?}; give each its own folder",
                stored.kind
            ));
        }
        if has_no_name && command.is_unrelated(&stored.command) {
            return Err(format!("{UNRELATED}; give each application its own folder"));
        }
        let is_later = *version > stored.version;
        command.fits(&stored.command, "Command", is_later)
            .and_then(|()| response.fits(&stored.response, "Response", is_later))
            .map_err(|why| format!("{why}; if it is the same application, undo that change, and add a variant at the end instead"))?;
        let mut examples = Examples::new(stored.examples.clone());
        stored.states.iter().filter(|it| it.0 <= *version).try_for_each(|(of, shape)| {
            let advice = if of == version { "undo that change, or count `version` up and " } else { "" };
            (self.state)(*of, &mut examples).fits(shape, "State", is_later).map_err(|why| {
                format!("{why}; {advice}let `former_state({of})` name a type with the fields of version {of}")
            })
        })
    }
}

/// Whether the application `New` takes a data folder of `Old`.
///
/// # Errors
/// Why it would misread the folder, and what to do.
pub fn check_upgrade<Old: Application, New: Application>() -> Result<(), String> {
    Program::of::<New>().after(Some(&Program::of::<Old>().after(None)?)).map(drop)
}

/// What a node tells its clients about its service.
#[derive(Serialize, Deserialize)]
pub(crate) struct Interface {
    kind: String,
    /// Of an application: the command, the response, the query and the answer.
    shapes: Option<[Shape; 4]>,
}

/// Why a client must send no commands to a node, and why no queries.
#[derive(Default, PartialEq, Eq, Debug)]
pub(crate) struct Misfit {
    commands: Option<String>,
    queries: Option<String>,
}

impl Misfit {
    pub(crate) const fn is_none(&self) -> bool {
        self.commands.is_none() && self.queries.is_none()
    }

    /// Words that follow the name of the node.
    pub(crate) fn of(&self, is_command: bool) -> Option<&str> {
        if is_command { self.commands.as_deref() } else { self.queries.as_deref() }
    }
}

impl Interface {
    /// The encoded interface of an application.
    pub(crate) fn of<A: Application>() -> Rc<[u8]> {
        thread_local! {
            /// Each session asks every few seconds. There is one entry for each application in the program.
            static TRACED: RefCell<SortedMap<TypeId, Rc<[u8]>>> = RefCell::default();
        }
        let trace = || {
            let all = [
                Shape::of::<A::Command>,
                Shape::of::<A::Response>,
                Shape::of::<A::Query>,
                Shape::of::<A::Answer>,
            ];
            Self::encoded(A::KIND, Some(all.map(|of| of(TOLD))))
        };
        let known = TRACED.try_with(|all| {
            Rc::clone(all.borrow_mut().entry(TypeId::of::<A>()).or_insert_with(trace))
        });
        known.unwrap_or_else(|_| trace())
    }

    /// The same for any service.
    pub(crate) fn of_service<S: Service>() -> Rc<[u8]> {
        S::interface(SEALED).unwrap_or_else(|| Self::encoded(S::KIND, None))
    }

    fn encoded(kind: &str, shapes: Option<[Shape; 4]>) -> Rc<[u8]> {
        postcard::to_stdvec(&Self { kind: kind.to_owned(), shapes }).unwrap_or_default().into()
    }

    /// Compares a client's interface with what a node has told. An earlier release tells nothing, and is used.
    pub(crate) fn compare(own: &[u8], told: &[u8]) -> Misfit {
        if own == told || told.len() > LONGEST {
            return Misfit::default();
        }
        let [Ok(own), Ok(told)] = [own, told].map(postcard::from_bytes::<Self>) else {
            return Misfit::default();
        };
        let advice = "correct the addresses, or use the same types as the nodes";
        let other =
            Some(format!("runs {:?}, and this is a client of {:?}; {advice}", told.kind, own.kind));
        let words = |why: String| format!("runs an application with other types: {why}; {advice}");
        let has_no_name = is_unnamed(&own.kind) || is_unnamed(&told.kind);
        let of_both = match (&own.shapes, &told.shapes) {
            (None, None) => None,
            (Some(a), Some(b)) if has_no_name && a[0].is_unrelated(&b[0]) => {
                Some(words(UNRELATED.to_owned()))
            }
            (Some(a), Some(b)) if has_no_name || own.kind == told.kind => {
                let differs = |nth: usize, name| a[nth].fits(&b[nth], name, false).err().map(words);
                // No version may change these two, so it is another application.
                let commands = differs(0, "Command").or_else(|| differs(1, "Response"));
                let queries = commands
                    .clone()
                    .or_else(|| differs(2, "Query"))
                    .or_else(|| differs(3, "Answer"));
                return Misfit { commands, queries };
            }
            // A service of the user's own may wrap an application.
            _ if own.kind == told.kind || own.kind == "unnamed" || told.kind == "unnamed" => None,
            // Programs for operators read from any node, to see whether it has a quorum.
            (None, Some(_)) => return Misfit { commands: other, queries: None },
            (Some(_), _) => other,
        };
        Misfit { commands: of_both.clone(), queries: of_both }
    }
}
