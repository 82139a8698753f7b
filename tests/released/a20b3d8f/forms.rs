//! The forms that the release has added, by the names that `frames.txt` has for them.

use crate::a5e9f02::forms as earlier;
use crate::leases::Leases;
use crate::shared::forms::{Command, Forms, Read, ReplyOf, RequestTo, Response, Visitor, member};
use crate::shared::shop::{HostedShop, Order, Shop};
use quorate::codec::{Codec, decode_all};
use quorate::id::GroupId;
use quorate_host::client::backup::{Download, copy_export};
use quorate_host::client::members::NewMember;
use quorate_host::council::{Answered, Asked};
use quorate_host::frame::Kind;
use quorate_host::group::hybrid_cluster::directory::{self, Directory};
use quorate_host::group::hybrid_cluster::wire::{FromNode, ToNode};
use quorate_host::protocol::ReplyBody;
use quorate_host::wire::read_lease;
use quorate_host::{lease, trouble};
use serde_json::json;

/// Visits every new form that serde reads.
pub fn each(to: &mut impl Visitor) {
    let [request, reply] = [Kind::Request, Kind::Reply].map(Some);
    to.form::<Asked<Command<Leases>, lease::Query>>("leases-asked", None);
    to.form::<Answered<Response<Leases>, lease::Answer>>("leases-answered", None);

    to.form::<(GroupId, ToNode)>("hybrid-many-request", request);
    to.form::<(GroupId, FromNode)>("hybrid-many-reply", reply);
    to.form::<Asked<Command<Directory>, directory::Query>>("hybrid-directory-asked", None);
    to.form::<Answered<Response<Directory>, directory::Answer>>("hybrid-directory-answered", None);

    to.form::<RequestTo<HostedShop>>("shop-request", request);
    to.form::<ReplyOf<HostedShop>>("shop-reply", reply);
    to.form::<Shop>("shop", None);
    to.form::<NewMember>("new-member", None);
}

/// The forms of both releases.
pub fn all() -> Forms {
    let mut forms = earlier::all();
    each(&mut forms);
    forms.add("shop-member", member::<HostedShop>);
    forms.add("shop-critical", critical);
    forms
}

pub fn encoded(value: &impl Codec) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.encode(&mut bytes).unwrap();
    bytes
}

/// The command of an application as a hybrid group signs and stores it.
fn critical(bytes: &[u8], _: Option<Kind>) -> Read {
    let command: Command<HostedShop> = decode_all(bytes).map_err(|_| "it is malformed")?;
    Ok((json!(command), encoded(&command)))
}

/// Bytes whose meaning is in a number, from the functions that make them, with their forms.
pub fn made() -> Vec<(&'static str, Vec<u8>)> {
    let group = GroupId::new(1);
    let ask = |number| ("table-request", trouble::request_under(number, group).unwrap());
    let mut made = Vec::from(
        [trouble::UNUSED, trouble::READY, trouble::IDENTITY, read_lease::marked(7)].map(ask),
    );
    made.extend(
        [Download::certified(), Download::unsigned()]
            .map(|it| ("table-request", it.request(group).unwrap())),
    );
    let refuse = |request: &[u8]| {
        made.push(("table-request", request.to_vec()));
        Ok(ReplyBody::Unknown)
    };
    assert!(copy_export(group, refuse, &mut Vec::new()).is_err());
    made.push(("shop-critical", encoded(&Command::<HostedShop>::Own(Order::Deliver(300)))));
    made
}
