//! An [`Application`] without its type. Commands, queries and responses are their encodings.
//!
//! This is all the code that is compiled for a user's type. The servers around it are compiled once, in this crate.

use super::upgrade::Upgrade;
use quorate::Position;
use quorate_host::__private::{canonical, encode_sorted};
use quorate_host::service::application::laws::{self, Broken};
use quorate_host::service::application::{Application, Class};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::fmt::Debug;
use std::rc::Rc;

/// The bytes of a value, or why it has none.
pub(super) type Encoded = Result<Vec<u8>, String>;
/// A named condition on every state.
pub(super) type Invariant = (String, Rc<dyn Fn(&dyn State) -> bool>);

/// The state of an application.
pub(super) trait State: Any + Send {
    fn copy(&self) -> Box<dyn State>;
    fn encode(&self) -> Encoded;
    /// The response. Bytes that are no command have no effect and an empty response; only a liar sends them.
    fn apply(&mut self, former: Option<u32>, at: Position, command: &[u8]) -> Encoded;
    fn answer(&self, query: &[u8]) -> Encoded;
    fn merge(&mut self, other: &dyn State);
    /// The state for a report, or its answer to a query.
    fn show(&self, query: Option<&[u8]>) -> String;
}

pub(super) struct Own<A>(pub(super) A);

pub(super) fn decoded<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::take_from_bytes(bytes).ok().filter(|it| it.1.is_empty()).map(|it| it.0)
}

fn json(value: &impl Serialize) -> String {
    // JSON has no maps whose keys are tuples or structs.
    serde_json::to_string(value)
        .unwrap_or_else(|_| format!("{:02x?}", postcard::to_stdvec(value).unwrap_or_default()))
}

fn debug<T: DeserializeOwned + Debug>(bytes: &[u8]) -> String {
    decoded::<T>(bytes).map_or_else(|| format!("{bytes:02x?}"), |it| format!("{it:?}"))
}

/// The user's state in a state that [`Subject::of`] has made for the same type.
pub(super) fn own<A: Application>(state: &dyn State) -> Option<&A> {
    (state as &dyn Any).downcast_ref::<Own<A>>().map(|it| &it.0)
}

impl<A: Application> State for Own<A> {
    fn copy(&self) -> Box<dyn State> {
        Box::new(Self(self.0.clone()))
    }

    fn encode(&self) -> Encoded {
        postcard::to_stdvec(&canonical(&self.0))
            .map_err(|it| format!("the state is not encoded: {it}"))
    }

    fn apply(&mut self, former: Option<u32>, at: Position, command: &[u8]) -> Encoded {
        decoded(command).map_or(Ok(Vec::new()), |it| match former {
            Some(version) => encode_sorted(&self.0.apply_former(version, at, &it)),
            None => encode_sorted(&self.0.apply(at, &it)),
        })
    }

    fn answer(&self, query: &[u8]) -> Encoded {
        decoded(query).map_or(Ok(Vec::new()), |it| encode_sorted(&self.0.answer(&it)))
    }

    fn merge(&mut self, other: &dyn State) {
        own(other).into_iter().for_each(|it| self.0.merge(it));
    }

    fn show(&self, query: Option<&[u8]>) -> String {
        query.and_then(decoded).map_or_else(|| json(&self.0), |it| json(&self.0.answer(&it)))
    }
}

/// What is tested.
#[derive(Clone)]
pub(super) struct Subject {
    pub(super) name: &'static str,
    pub(super) commands: Vec<Vec<u8>>,
    pub(super) queries: Vec<Vec<u8>>,
    /// Why one of the user's commands or queries is not among these.
    pub(super) flaw: Option<String>,
    pub(super) invariants: Vec<Invariant>,
    pub(super) upgrade: Option<Rc<Upgrade>>,
    /// The earlier version by whose rules commands are applied.
    pub(super) former: Option<u32>,
    pub(super) begin: fn() -> Box<dyn State>,
    pub(super) decode: fn(&[u8]) -> Option<Box<dyn State>>,
    pub(super) class: fn(&[u8]) -> Class,
    pub(super) laws: fn(&[Vec<u8>]) -> Result<(), Broken>,
    pub(super) show_command: fn(&[u8]) -> String,
    pub(super) show_response: fn(&[u8]) -> String,
    pub(super) show_query: fn(&[u8]) -> String,
}

impl Subject {
    pub(super) fn of<A: Application>(commands: &[A::Command], queries: &[A::Query]) -> Self {
        let mut flaw = None;
        let mut sound = |it: Encoded| it.map_err(|why| flaw = Some(why)).ok();
        Self {
            name: std::any::type_name::<A>(),
            commands: commands.iter().map(encode_sorted).filter_map(&mut sound).collect(),
            queries: queries.iter().map(encode_sorted).filter_map(&mut sound).collect(),
            flaw,
            invariants: Vec::new(),
            upgrade: None,
            former: None,
            begin: || Box::new(Own(A::default())),
            decode: |bytes| Some(Box::new(Own::<A>(decoded(bytes)?))),
            class: |bytes| decoded(bytes).map_or(Class::Normal, |it| A::class(&it)),
            laws: |all| laws::check::<A>(&Vec::from_iter(all.iter().filter_map(|it| decoded(it)))),
            show_command: debug::<A::Command>,
            show_response: debug::<A::Response>,
            show_query: |it| decoded::<A::Query>(it).map(|it| json(&it)).unwrap_or_default(),
        }
    }

    /// The state that a snapshot of this one brings back.
    pub(super) fn restored(&self, state: &dyn State) -> Result<Box<dyn State>, String> {
        (self.decode)(&state.encode()?).ok_or_else(|| "the state is not decoded again".to_owned())
    }

    /// Whether the group refuses a command until it has raised its version.
    pub(super) fn is_new(&self, command: &[u8]) -> bool {
        self.upgrade.as_ref().is_some_and(|it| (it.is_new)(command))
    }

    /// The name of an invariant that a state breaks.
    pub(super) fn broken_by(&self, state: &dyn State) -> Option<&str> {
        self.invariants.iter().find(|it| !it.1(state)).map(|it| it.0.as_str())
    }
}
