//! The forms of everything that travels, by the names that `frames.txt` has for them.

use quorate::StateMachine;
use quorate::codec::{Codec, decode_all};
use quorate::data::{Place, Text};
use quorate::group::Decree;
use quorate::id::{ClientId, GroupId, Slot};
use quorate::lease::{self, Custody, Table};
use quorate::reconcile;
use quorate::time::Span;
use quorate_host::backup::Download;
use quorate_host::council::{self, Answered, Asked, StatusQuestion};
use quorate_host::data::Beside;
use quorate_host::degraded::request::{accepting, answered};
use quorate_host::frame::{self, HEAD, Kind};
use quorate_host::groups::state::CommandOf;
use quorate_host::groups::wire::{Item, NODES, read_batch};
use quorate_host::groups::{directory, known};
use quorate_host::hybrid::{self, Decided, Epoch, Generation};
use quorate_host::introduction::{Answer, FirstFrame};
use quorate_host::protocol::{Hello, MemberMessage, Outgoing, Reply, Request, Service, Welcome};
use quorate_host::signing::{self, Keys};
use quorate_host::{lease as leases, short, trouble};
use serde::de::DeserializeOwned;
use serde::ser::{Serialize, SerializeTuple, Serializer};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;

/// What `quorate serve` replicates in a Raft group, and in a hybrid one.
pub type Plain = Beside<Table>;
pub type Hybrid = Beside<Custody>;

type Command<S> = <S as StateMachine>::Command;
type Response<S> = <S as StateMachine>::Response;
type RequestTo<S> = Request<Command<S>, <S as Service>::Query>;
type ReplyOf<S> = Reply<Response<S>, <S as Service>::Answer>;

pub trait Visitor {
    /// `kind` is that of the frame. A form without one travels as bytes inside another.
    fn form<T: Serialize + DeserializeOwned>(&mut self, name: &'static str, kind: Option<Kind>);
}

/// Visits every form that serde reads.
pub fn each(to: &mut impl Visitor) {
    let [hello, member, request, reply] =
        [Kind::Hello, Kind::Member, Kind::Request, Kind::Reply].map(Some);
    to.form::<FirstFrame>("first", hello);
    to.form::<Hello>("hello", hello);
    to.form::<Welcome>("welcome", hello);
    to.form::<Answer>("answer", hello);
    to.form::<MemberMessage<Command<Plain>>>("member", member);
    to.form::<RequestTo<Plain>>("table-request", request);
    to.form::<ReplyOf<Plain>>("table-reply", reply);

    to.form::<u64>("nonce", hello);
    to.form::<signing::Hello>("signed-hello", hello);
    to.form::<council::Packet>("council-packet", member);
    to.form::<signing::Request>("council-request", request);
    to.form::<signing::Reply>("council-reply", reply);
    to.form::<Asked<lease::Command, leases::Query>>("council-asked", None);
    to.form::<Answered<lease::Response, leases::Answer>>("council-answered", None);

    to.form::<RequestTo<Hybrid>>("custody-request", request);
    to.form::<ReplyOf<Hybrid>>("custody-reply", reply);
    to.form::<hybrid::Packet<Command<Hybrid>>>("hybrid-packet", member);
    to.form::<signing::Request>("hybrid-request", request);
    to.form::<signing::Reply>("hybrid-reply", reply);
    to.form::<Asked<Decree<Command<Hybrid>>, ()>>("hybrid-asked", None);
    to.form::<Answered<Decided<Response<Hybrid>>, Epoch>>("hybrid-answered", None);
    to.form::<Generation>("generation", None);

    to.form::<known::Hello>("node-hello", hello);
    to.form::<known::Answer>("node-answer", hello);
    to.form::<Item<CommandOf<Plain>>>("batch", member);
    to.form::<RequestTo<directory::Directory>>("directory-request", request);
    to.form::<ReplyOf<directory::Directory>>("directory-reply", reply);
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
    pub fn all() -> Self {
        let mut forms = Self::default();
        each(&mut forms);
        // Nodes have functions of their own for these.
        forms.0.insert("member", (member, None));
        forms.0.insert("batch", (batch, None));
        forms.0.insert("backup-part", (backup_part, None));
        forms.0.insert("exchange", (exchange, None));
        forms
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
struct Joined<'a, T>(&'a [T]);

impl<T: Serialize> Serialize for Joined<'_, T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut tuple = to.serialize_tuple(self.0.len())?;
        self.0.iter().try_for_each(|value| tuple.serialize_element(value))?;
        tuple.end()
    }
}

/// A message of Raft, in the long form or the short one.
fn member(bytes: &[u8], _: Option<Kind>) -> Read {
    let group = group_of(bytes);
    let message = MemberMessage::<Command<Plain>>::of_frame(bytes, group)?;
    let (header, entries, chunk) = (message.header, message.entries.iter(), &message.chunk[..]);
    if bytes[HEAD] != 100 {
        let again = frame::encode(Kind::Member, group, &Outgoing { header, entries, chunk })?;
        return Ok((json!(message), again));
    }
    let mut body = Vec::new();
    short::write(&header, || entries, &mut body).ok_or("the message has no short form")?;
    Ok((json!({ "Short": message }), frame::encode(Kind::Member, group, &Joined(&body))?))
}

fn batch(mut bytes: &[u8], _: Option<Kind>) -> Read {
    let items = read_batch::<Plain>(&mut bytes, &mut Vec::new())?;
    Ok((json!(items), frame::encode(Kind::Member, NODES, &Joined(&items))?))
}

/// A backup that fits into one part.
fn backup_part(bytes: &[u8], _: Option<Kind>) -> Read {
    let reply: Reply<(), _> = frame::value_of(bytes, Kind::Reply, group_of(bytes))?;
    let again = frame::encode(Kind::Reply, group_of(bytes), &reply)?;
    let backup = Download::default().hear(reply.body).map_err(|why| format!("{why:?}"))?;
    let backup = backup.ok_or("the backup is not complete")?;
    Ok((json!({ "kind": backup.kind, "last": backup.last, "state": backup.state }), again))
}

/// What nodes without a quorum send each other, in the place of a snapshot's bytes.
fn exchange(bytes: &[u8], _: Option<Kind>) -> Read {
    let message: reconcile::Message<Place, Text> =
        decode_all(bytes).map_err(|_| "it is malformed")?;
    let mut again = Vec::new();
    message.encode(&mut again).unwrap();
    let value = match message {
        reconcile::Message::Ask { digest, .. } => json!({ "Ask": digest }),
        reconcile::Message::Part(_) => json!("Part"),
        _ => return Err("the message is of a new kind".into()),
    };
    Ok((value, again))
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

pub fn council_config() -> council::config::Config {
    let text = include_str!("folders/council/0.toml");
    council::config::Config::parse(text, Path::new("")).unwrap()
}

/// Frames whose meaning is in a number or a signature, from the functions that make them, with their forms.
pub fn made() -> Vec<(&'static str, Vec<u8>)> {
    let group = GroupId::new(1);
    let numbers = [
        trouble::NUMBER,
        trouble::EPOCH,
        trouble::GENERATION,
        trouble::DEGRADED,
        trouble::FIGURES,
        trouble::COUNCIL,
        accepting(7),
        answered(accepting(7), Span::millis(1_500)),
    ];
    let ask = |number| ("table-request", trouble::request_under(number, group).unwrap());
    let mut made = Vec::from(numbers.map(ask));
    made.push(("table-request", Download::default().request(group).unwrap()));
    let (keys, client) = (Keys::from_seed(&[13; 32]), ClientId::new(3));
    let question = StatusQuestion::new(&council_config(), keys, client).unwrap();
    let hello = frame::encode(Kind::Hello, group, &question.hello(Slot::new(2), 1 << 60));
    made.push(("signed-hello", hello.unwrap()));
    let request = frame::encode(Kind::Request, group, question.request());
    made.push(("council-request", request.unwrap()));
    made
}
