//! The forms of everything that travels, by the names that `frames.txt` has for them.

use crate::shared::forms::{
    Command, Forms, Read, ReplyOf, RequestTo, Response, Visitor, batch, group_of, member,
};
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
use quorate_host::frame::{self, Kind};
use quorate_host::groups::state::CommandOf;
use quorate_host::groups::wire::Item;
use quorate_host::groups::{directory, known};
use quorate_host::hybrid::{self, Decided, Epoch, Generation};
use quorate_host::introduction::{Answer, FirstFrame};
use quorate_host::protocol::{Hello, MemberMessage, Reply, Welcome};
use quorate_host::signing::{self, Keys};
use quorate_host::{lease as leases, trouble};
use serde_json::json;
use std::path::Path;

/// What `quorate serve` replicates in a Raft group, and in a hybrid one.
pub type Plain = Beside<Table>;
pub type Hybrid = Beside<Custody>;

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

pub fn all() -> Forms {
    let mut forms = Forms::default();
    each(&mut forms);
    // Nodes have functions of their own for these.
    forms.add("member", member::<Plain>);
    forms.add("batch", batch::<Plain>);
    forms.add("backup-part", backup_part);
    forms.add("exchange", exchange);
    forms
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
