#![allow(clippy::disallowed_types, reason = "they decode in another order")]

use super::*;
use crate::client::group::SignedRequest;
use crate::client::session::{Asking, Next, Work};
use crate::service::application::laws::{self, without_quorum};
use crate::service::application::shape::tests::{Rare, rare};
use crate::service::application::{Application, Class, Command, Hosted, Response};
use crate::service::codec::Serde;
use crate::service::queries::reply_to;
use crate::wire::protocol::ReplyBody;
use quorate::codec::{Codec as _, decode_all};
use quorate::hlc::Stamp;
use quorate::id::{EntryId, GroupId, Index, Term};
use quorate::time::{Instant, Now};
use quorate::{Position, StateMachine as _};
use serde::{Deserialize, Deserializer};
use std::collections::{BTreeMap, BinaryHeap, HashMap};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
enum Till {
    #[default]
    Open,
    #[serde(skip)]
    Local,
    #[serde(alias = "Sale")]
    Sell(i64),
    Refund(i64),
    Count(i64),
}

#[track_caller]
fn is_refused<T: Serialize + DeserializeOwned>(value: &T, words: &str) {
    let outcome = encode(value);
    assert!(outcome.as_ref().is_err_and(|it| it.contains(words)), "{outcome:?}");
}

#[track_caller]
fn keeps_its_bytes<T: Serialize + DeserializeOwned>(value: &T) {
    assert_eq!(encode(value), Ok(postcard::to_stdvec(value).unwrap()));
}

#[test]
fn a_variant_after_a_skipped_one_is_refused() {
    keeps_its_bytes(&Till::Open);
    is_refused(&Till::Sell(3), "`Till::Sell` is written with a number that is read as `Refund`");
    is_refused(&Till::Refund(3), "to the end of `Till`");
    is_refused(
        &Till::Count(3),
        "`Till::Count` is written with a number that is read as no variant",
    );
    is_refused(&Till::Local, "Till::Local cannot be serialized");
    is_refused(&vec![(1, Some(BTreeMap::from([(Till::Sell(3), ())])))], "`Till::Sell`");
}

#[test]
fn no_depth_and_no_length_hides_a_variant() {
    #[derive(Serialize, Deserialize)]
    enum Chain {
        Link(Box<Self>),
        End(Vec<Till>),
    }
    let tills = [vec![Till::Open; 5_000], vec![Till::Sell(3)]].concat();
    let chain = (0..100).fold(Chain::End(tills), |it, _| Chain::Link(Box::new(it)));
    is_refused(&chain, "`Till::Sell`");
}

/// The bytes of each of these values can be decoded.
#[test]
fn a_field_that_only_one_direction_has_is_refused() {
    #[derive(Serialize, Deserialize)]
    struct Sometimes {
        #[serde(skip_serializing_if = "Option::is_none")]
        limit: Option<u8>,
        kind: u8,
        rest: Vec<u8>,
    }
    #[derive(Serialize, Deserialize)]
    struct Unnamed(#[serde(skip_serializing_if = "Option::is_none")] Option<u8>, u8, Vec<u8>);
    #[derive(Serialize, Deserialize)]
    struct Unwritten {
        #[serde(skip_serializing, rename = "secret")]
        _secret: u8,
        rest: Vec<u8>,
    }
    #[derive(Serialize, Deserialize)]
    struct Crossed {
        #[serde(skip_serializing, rename = "paid")]
        _paid: u8,
        #[serde(skip_deserializing)]
        owed: u8,
    }
    keeps_its_bytes(&Sometimes { limit: Some(2), kind: 7, rest: Vec::new() });
    is_refused(&Sometimes { limit: None, kind: 1, rest: vec![7, 0] }, "`Sometimes.limit` is left");
    is_refused(&Unnamed(None, 1, vec![7, 0]), "of `Unnamed` is read, and not written");
    is_refused(&Unwritten { _secret: 0, rest: vec![2, 7, 8] }, "`secret` of `Unwritten` is read");
    is_refused(&Crossed { _paid: 0, owed: 5 }, "`Crossed.owed` is written");
}

fn trimmed<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    String::deserialize(from).map(|it| it.trim().to_owned())
}

#[test]
fn what_is_read_where_it_was_written_keeps_its_bytes() {
    #[derive(Serialize, Deserialize)]
    enum Order {
        #[serde(rename(serialize = "out", deserialize = "in"))]
        Renamed(f64, HashMap<u8, u8>, BinaryHeap<u8>),
        Named {
            #[serde(skip)]
            _cache: u8,
            #[serde(deserialize_with = "trimmed", alias = "title")]
            name: String,
            at: (Stamp, BTreeMap<u8, Option<()>>),
        },
        #[serde(skip)]
        _Local,
    }
    let map = (0..50).map(|it| (it, it)).collect();
    keeps_its_bytes(&Order::Renamed(f64::NAN, map, (0..50).collect()));
    let at = (Stamp::ZERO, BTreeMap::from([(1, Some(()))]));
    keeps_its_bytes(&Order::Named { _cache: 1, name: " tea ".to_owned(), at });
}

#[test]
fn a_trimmed_text_is_not_refused_for_what_stands_beside_it() {
    #[derive(Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct Guest {
        #[serde(deserialize_with = "trimmed")]
        last_name: String,
    }
    #[derive(Serialize, Deserialize)]
    struct Line(Rare, #[serde(deserialize_with = "trimmed")] String);
    keeps_its_bytes(&Guest { last_name: " Lee".to_owned() });
    keeps_its_bytes(&Line(rare(), " tea".to_owned()));
}

#[test]
fn a_variant_behind_a_private_format_is_named() {
    is_refused(&(rare(), Till::Sell(3)), "`Till::Sell`");
}

#[test]
fn a_type_that_needs_names_or_tags_is_refused() {
    #[derive(Serialize, Deserialize)]
    struct Inner {
        count: u8,
    }
    #[derive(Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        inner: Inner,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Count(u8),
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Tagged {
        Open,
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind", content = "content")]
    enum Adjacent {
        Count(u8),
    }
    is_refused(&Some(Flat { inner: Inner { count: 0 } }), "`flatten`");
    is_refused(&vec![Untagged::Count(0)], "`untagged`");
    is_refused(&(1, Box::new(Tagged::Open)), "`tag`");
    is_refused(&BTreeMap::from([(1, Adjacent::Count(0))]), "`tag`");
}

#[test]
fn no_conversion_and_no_fallback_hides_a_skipped_variant() {
    #[derive(Clone, Serialize, Deserialize)]
    #[serde(from = "Till", into = "Till")]
    struct Converted(Till);

    impl From<Till> for Converted {
        fn from(it: Till) -> Self {
            Self(it)
        }
    }

    impl From<Converted> for Till {
        fn from(it: Converted) -> Self {
            it.0
        }
    }

    #[derive(Serialize, Deserialize)]
    enum Door {
        #[serde(skip)]
        _Unread,
        Locked,
        #[serde(other)]
        Unknown,
    }
    is_refused(&Converted(Till::Sell(3)), "`Till::Sell`");
    is_refused(&Door::Locked, "`Door::Locked` is written with a number that is read as `Unknown`");
    keeps_its_bytes(&Door::Unknown);
}

#[test]
fn a_field_that_is_written_in_another_form_is_refused() {
    fn unsigned<S: serde::Serializer>(it: &i64, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u64(it.unsigned_abs())
    }
    #[derive(Serialize, Deserialize)]
    struct Price(#[serde(serialize_with = "unsigned")] i64, u8);
    is_refused(&Price(100, 0), "is read as i64");
}

/// Keeps its last command, and responds and answers with it.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Last(Till);

impl Application for Last {
    type Command = Till;
    type Response = Till;
    type Query = Till;
    type Answer = Till;

    fn apply(&mut self, _: Position, command: &Till) -> Till {
        self.0 = *command;
        self.0
    }

    fn answer(&self, _: &Till) -> Till {
        self.0
    }

    fn class(_: &Till) -> Class {
        Class::Mergeable
    }

    fn due(&self) -> Option<(Stamp, Till)> {
        Some((Stamp::ZERO, self.0))
    }

    fn merge(&mut self, other: &Self) {
        self.0 = self.0.max(other.0);
    }
}

const SELL: Command<Last> = Command::Own(Till::Sell(3));

#[track_caller]
fn names_the_variant<T>(outcome: Result<T, impl ToString>) {
    let why = outcome.err().map(|it| it.to_string());
    assert!(why.as_ref().is_some_and(|it| it.contains("`Till::")), "{why:?}");
}

#[test]
fn no_request_of_an_application_is_misread() {
    let nodes = ["node:7000".to_owned()];
    let mut session =
        Asking::<Hosted<Last>>::new(&nodes, GroupId::new(1), Duration::from_secs(1)).unwrap();
    for work in [Work::Command(SELL), Work::Query(Till::Sell(3))] {
        let now = Now { mono: Instant::ORIGIN, wall: None };
        let Next::Done(outcome) = session.begin(now, &work) else { panic!("it is sent") };
        names_the_variant(outcome);
    }
    names_the_variant(SignedRequest::critical::<Hosted<Last>>(SELL));
    names_the_variant(SignedRequest::query::<Hosted<Last>>(Till::Sell(3)));

    let arrived = postcard::from_bytes(&postcard::to_stdvec(&SELL).unwrap()).unwrap();
    names_the_variant(Value::<Hosted<Last>>::Arrived(&arrived).check());
    names_the_variant(laws::check::<Last>(&[Till::Sell(3)]));
    assert!(Serde(Till::Sell(3)).encode(&mut Vec::new()).is_err());
}

#[test]
fn nothing_that_a_state_gives_is_misread() {
    let mut state = Hosted::<Last>::default();
    assert!(state.due().is_some());
    assert_eq!(state.apply(without_quorum(1, 1), &SELL), Response::Unreadable);

    let at = Position { entry: EntryId::new(Term::new(1), Index::new(1)), stamp: Stamp::ZERO };
    let mut stored = Vec::new();
    state.apply(at, &SELL).encode(&mut stored).unwrap();
    assert!(matches!(decode_all::<Response<Last>>(&stored), Ok(Response::Lost)));

    let reply = reply_to::<_, ()>(&state, &Till::Open);
    assert!(matches!(&reply, ReplyBody::Rejected(it) if it.contains("`Till::Sell`")), "{reply:?}");

    assert!(state.due().is_none() && state.due().is_none());
    assert!(state.snapshot(&mut stored).is_err());
    names_the_variant(Value::State(&state).check());
}
