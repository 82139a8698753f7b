//! What travels or is stored has `Codec`, serde and `Arbitrary`, and a fuzzer can make the input of every machine.

use arbitrary::{Arbitrary, Unstructured};
use quorate::codec::{Codec, decode_all};
use quorate::group::{self, degraded};
use quorate::id::{Digest, Members, Slot};
use quorate::membership::{detector, gossip, roster};
use quorate::time::{Instant, Now, Wall};
use quorate::{Machine, client, council, crdt, data, lease, node, pbft, raft, reconcile, replica};
use serde::de::{DeserializeOwned, IntoDeserializer, value};
use std::{any::type_name, fmt::Debug};

const SAMPLES: usize = 200;

/// Every other sample comes from small bytes, with which more fields are valid together.
fn samples<T: for<'a> Arbitrary<'a>>() -> Vec<T> {
    let mut rng = quorate::rng::Rng::new(1);
    let sample = |nth| {
        let bytes: Vec<_> = (0..2_048).map(|_| rng.below([256, 2][nth % 2]) as u8).collect();
        Unstructured::new(&bytes).arbitrary().ok()
    };
    let all: Vec<T> = (0..SAMPLES).filter_map(sample).collect();
    assert!(all.len() > SAMPLES / 2, "{}", type_name::<T>());
    all
}

fn encoded(value: &impl Codec) -> Vec<u8> {
    let mut bytes = Vec::new();
    value.encode(&mut bytes).unwrap();
    bytes
}

/// Checks what each sample decodes to.
fn travels<T>(is_right: fn(&T, Option<T>) -> bool)
where
    T: Codec + serde::Serialize + DeserializeOwned + for<'a> Arbitrary<'a> + Debug,
{
    for value in samples::<T>() {
        let bytes = encoded(&value);
        assert!(is_right(&value, decode_all(&bytes).ok()), "{}: {value:?}", type_name::<T>());
        assert!(decode_all::<T>(&bytes[..bytes.len() - 1]).is_err(), "{value:?}");
    }
}

#[test]
fn what_travels_has_the_three_traits_and_comes_back() {
    macro_rules! check {
        ($is_right:expr; $($type:ty,)+) => { $(travels::<$type>($is_right);)+ };
    }
    check! { |value, back| back.as_ref() == Some(value);
        raft::Snapshot, replica::Entry<u64>, replica::Request<u64>, roster::Command,
        pbft::Message, pbft::ViewChange, pbft::Stable, pbft::Write, pbft::Evidence, pbft::Scope,
        council::Request<u64>, detector::Message, gossip::Message, gossip::Updates,
        reconcile::Message<u8, u8>, crdt::Delta<u8, u8>, crdt::Part<u8, u8>, crdt::Wanted,
        crdt::VersionVector, crdt::Value<u8>, data::Command, data::Response,
        group::Fetch, group::Segment, group::Decree<u64>, group::Checkpoint, group::HeldBack,
        group::Opening<u64>, group::Answer, client::What, client::Reply<u64>,
        client::broadcast::Kind, client::broadcast::Answer<u64>,
        lease::Command, lease::Response, lease::Lease, lease::Fence,
        lease::custody::Command, lease::custody::Response, [u16; 3],
    }
    // An arbitrary configuration may be incoherent, and is then malformed.
    check! { |value, back| back.map_or_else(|| format!("{value:?}").contains("Configuration"), |it| it == *value);
        raft::Message, raft::Write, replica::Header, replica::Packet<u64>,
    }
    // Before rules 3 the history is not stored.
    travels::<crdt::Document<u8, u8>>(|value, back| {
        back.is_some_and(|it| (it.digest(), encoded(&it)) == (value.digest(), encoded(value)))
    });
}

#[test]
fn serde_validates_a_part_as_the_codec_does() {
    type Message = reconcile::Message<u8, u8>;
    fn read<'a>(from: impl IntoDeserializer<'a, value::Error>) -> Option<Message> {
        serde::Deserialize::deserialize(from.into_deserializer()).ok()
    }
    for message in samples::<Message>() {
        let bytes = encoded(&message);
        assert_eq!(read(&bytes[..bytes.len() - 1]), None);
        assert_eq!(read(&bytes[..]).as_ref(), Some(&message));
        assert_eq!(read(bytes), Some(message));
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Length;

impl group::HashFunction for Length {
    type Hasher = Vec<u8>;
    fn finish(bytes: Vec<u8>) -> Digest {
        Digest::new([bytes.len() as u8; 32])
    }
}

#[test]
fn an_owned_input_lends_all_that_it_has() {
    macro_rules! check {
        ($($type:ty,)+) => {$(
            for owned in samples::<$type>() {
                let plain = |it: String| it.replace(['(', ')', '{', '}', ' '], "");
                let lent = format!("{:?}", owned.input());
                // The owned form of a new view is a pair.
                let lent = lent.replace("NewView { view:", "").replace("changes: [", "[");
                assert_eq!(plain(lent), plain(format!("{owned:?}")));
            }
        )+};
    }
    check! {
        replica::OwnedInput<u64>, replica::witness::OwnedInput, replica::detached::OwnedInput<u64>,
        pbft::OwnedInput, council::OwnedInput<u64>, group::OwnedInput<u64, Length>,
        detector::OwnedInput, gossip::OwnedInput, reconcile::OwnedInput<u8, u8>,
        node::OwnedInput<u64>, client::OwnedInput<u64, u64>,
    }
    // These borrow nothing.
    samples::<(raft::Input, client::broadcast::Input<u64, u64>, lease::holder::Input)>();
}

#[test]
fn arbitrary_inputs_change_documents() {
    let at = |secs: u64| Now::both(Instant::from_micros(secs * 1_000_000), Wall::from_micros(1));
    let (me, members) = (Slot::new(0), Members::first(32));
    let mut reconciler =
        reconcile::Reconciler::new(Default::default(), members, Default::default()).durable();
    for owned in samples::<reconcile::OwnedInput<u8, u8>>() {
        let _ = reconciler.step_vec(at(0), owned.input());
    }
    assert_ne!(reconciler.document().seen(), &crdt::VersionVector::new());

    let (raft, (clock, roster)) = (raft::Config::lan(me, members, 1), Default::default());
    let replica =
        replica::Replica::new(replica::Config { raft, clock, roster }, data::Data::default())
            .unwrap();
    let mut alone =
        group::Degraded::new(Default::default(), crdt::Actor::new(me, quorate::id::Index::ZERO));
    for (owned, nth) in samples::<degraded::OwnedInput<_, _, _>>().iter().zip(0..) {
        let _ = alone.step_vec(at(nth / 10), owned.input(degraded::Present::of(&replica)));
    }
    assert!(alone.diverged() > 0);
}
