//! Reads frames by the names of their forms, and compares them with a `frames.txt`.
//!
//! Each line of `frames.txt` has an origin, a form, the bytes, and the value that the release has read in them.
//!
//! | origin | |
//! |---|---|
//! | `sent` | by a node or a client of the release's program |
//! | `sample` | encoded by the release's library; together these have every variant of every form |
//! | `made` | by the function `made` with the release's library |

use quorate::StateMachine;
use quorate::id::GroupId;
use quorate_host::frame::{self, HEAD, Kind};
use quorate_host::groups::wire::{NODES, read_batch};
use quorate_host::protocol::{MemberMessage, Outgoing, Reply, Request, Service};
use quorate_host::short;
use serde::de::DeserializeOwned;
use serde::ser::{Serialize, SerializeTuple, Serializer};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::error::Error;

pub type Command<S> = <S as StateMachine>::Command;
pub type Response<S> = <S as StateMachine>::Response;
pub type RequestTo<S> = Request<Command<S>, <S as Service>::Query>;
pub type ReplyOf<S> = Reply<Response<S>, <S as Service>::Answer>;

pub trait Visitor {
    /// `kind` is that of the frame. A form without one travels as bytes inside another.
    fn form<T: Serialize + DeserializeOwned>(&mut self, name: &'static str, kind: Option<Kind>);
}

/// The value in some bytes, with the names of its fields and variants, and the bytes that it is written as.
pub type Read = Result<(Value, Vec<u8>), Box<dyn Error>>;
type Reader = fn(&[u8], Option<Kind>) -> Read;

#[derive(Default)]
pub struct Forms(BTreeMap<&'static str, (Reader, Option<Kind>)>);

impl Visitor for Forms {
    fn form<T: Serialize + DeserializeOwned>(&mut self, name: &'static str, kind: Option<Kind>) {
        self.0.insert(name, (plain::<T>, kind));
    }
}

impl Forms {
    /// Adds a form that has a reader of its own.
    pub fn add(&mut self, name: &'static str, reader: Reader) {
        self.0.insert(name, (reader, None));
    }

    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.0.keys().copied()
    }

    pub fn read(&self, form: &str, bytes: &[u8]) -> Read {
        let (reader, kind) = self.0.get(form).ok_or("there is no such form")?;
        reader(bytes, *kind).map(|(value, bytes)| (compact(value), bytes))
    }
}

pub fn group_of(frame: &[u8]) -> GroupId {
    GroupId::new(u64::from_le_bytes(frame[8..HEAD].try_into().unwrap()))
}

fn plain<T: Serialize + DeserializeOwned>(bytes: &[u8], kind: Option<Kind>) -> Read {
    let value: T = match kind {
        Some(kind) => frame::value_of(bytes, kind, group_of(bytes))?,
        None => postcard::from_bytes(bytes)?,
    };
    let again = match kind {
        Some(kind) => frame::encode(kind, group_of(bytes), &value)?,
        None => postcard::to_stdvec(&value)?,
    };
    Ok((serde_json::to_value(&value)?, again))
}

/// Values one after the other, without their number.
pub struct Joined<'a, T>(pub &'a [T]);

impl<T: Serialize> Serialize for Joined<'_, T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut tuple = to.serialize_tuple(self.0.len())?;
        self.0.iter().try_for_each(|value| tuple.serialize_element(value))?;
        tuple.end()
    }
}

/// A message of Raft, in the long form or the short one.
pub fn member<S: Service>(bytes: &[u8], _: Option<Kind>) -> Read {
    let group = group_of(bytes);
    let message = MemberMessage::<Command<S>>::of_frame(bytes, group)?;
    let (header, entries, chunk) = (message.header, message.entries.iter(), &message.chunk[..]);
    if bytes[HEAD] != 100 {
        let again = frame::encode(Kind::Member, group, &Outgoing { header, entries, chunk })?;
        return Ok((json!(message), again));
    }
    let mut body = Vec::new();
    short::write(&header, || entries, &mut body).ok_or("the message has no short form")?;
    Ok((json!({ "Short": message }), frame::encode(Kind::Member, group, &Joined(&body))?))
}

pub fn batch<S: Service>(mut bytes: &[u8], _: Option<Kind>) -> Read {
    let items = read_batch::<S>(&mut bytes, &mut Vec::new())?;
    Ok((json!(items), frame::encode(Kind::Member, NODES, &Joined(&items))?))
}

/// Writes long lists of bytes in hexadecimal digits.
fn compact(value: Value) -> Value {
    match value {
        Value::Array(list) => {
            let bytes: Option<Vec<u8>> =
                list.iter().map(|it| it.as_u64()?.try_into().ok()).collect();
            match bytes.filter(|it| it.len() >= 8) {
                Some(bytes) => hex(&bytes).into(),
                None => list.into_iter().map(compact).collect(),
            }
        }
        Value::Object(map) => map.into_iter().map(|(key, it)| (key, compact(it))).collect(),
        other => other,
    }
}

pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub fn unhex(text: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
    (0..text.len()).step_by(2).map(byte).collect()
}

/// The text of a `frames.txt`.
#[derive(Clone, Copy)]
pub struct Frames(pub &'static str);

impl Frames {
    pub fn lines(self) -> impl Iterator<Item = [&'static str; 4]> {
        self.0.lines().map(|line| line.splitn(4, ' ').collect::<Vec<_>>().try_into().unwrap())
    }

    pub fn assert_read_and_written(self, forms: &Forms) {
        let mut faults = Vec::new();
        for (number, [_, form, bytes, value]) in (1..).zip(self.lines()) {
            let fault = match forms.read(form, &unhex(bytes)) {
                Err(why) => format!("is not read: {why}"),
                Ok((read, _)) if read != serde_json::from_str::<Value>(value).unwrap() => {
                    format!("is read as {read}")
                }
                Ok((_, again)) if hex(&again) != bytes => format!("is written as {}", hex(&again)),
                Ok(_) => continue,
            };
            faults.push(format!("frames.txt:{number}: {form} {fault}"));
        }
        assert!(faults.is_empty(), "{}", faults.join("\n"));
    }

    pub fn assert_made(self, made: Vec<(&'static str, Vec<u8>)>) {
        let before =
            self.lines().filter(|line| line[0] == "made").map(|line| (line[1], line[2].to_owned()));
        let now = made.into_iter().map(|(form, bytes)| (form, hex(&bytes)));
        assert_eq!(now.collect::<Vec<_>>(), before.collect::<Vec<_>>());
    }

    pub fn sent<T: DeserializeOwned>(self, form: &str, kind: Kind) -> Vec<T> {
        let frames =
            self.lines().filter(|line| line[..2] == ["sent", form]).map(|line| unhex(line[2]));
        let values: Vec<T> =
            frames.map(|it| frame::value_of(&it, kind, group_of(&it)).unwrap()).collect();
        assert!(!values.is_empty(), "no {form} was sent");
        values
    }
}
