//! Makes the text of a `frames.txt` from recorded frames, and from samples of every variant.

use super::forms::{self, Forms, Frames, hex, unhex};
use crate::a5e9f02::forms::Plain;
use quorate::id::GroupId;
use quorate_host::frame::{self, Kind};
use quorate_host::groups::wire::NODES;
use quorate_host::protocol::MemberMessage;
use serde::Serialize;
use serde::de::value::Error;
use serde::de::{self, DeserializeOwned, DeserializeSeed, IntoDeserializer, Visitor};
use serde_json::Value;
use std::any::type_name;
use std::collections::BTreeSet;

/// `recorded` has a form and a frame in each line. Frames are left out if those of `earlier` releases have all their fields and variants.
pub fn text(
    forms: &Forms,
    earlier: &[Frames],
    recorded: &str,
    sampler: &Sampler,
    made: Vec<(&'static str, Vec<u8>)>,
) -> String {
    let line = |origin: &str, form: &str, bytes: &[u8]| {
        let (value, again) = forms.read(form, bytes).unwrap_or_else(|why| panic!("{form}: {why}"));
        assert_eq!(again, bytes, "{form}");
        (format!("{origin} {form} {} {value}\n", hex(bytes)), value)
    };

    // Of the frames that were sent, the shortest ones that have something new.
    let sent = recorded.lines().map(|line| line.split_once(' ').unwrap());
    let mut sent: Vec<_> = sent.map(|(form, bytes)| (form, unhex(bytes))).collect();
    // The others have private forms, or private parts.
    sent.retain(|(form, bytes)| {
        forms.read(form, bytes).is_ok_and(|it| it.1 == *bytes) || {
            eprintln!("left out: {form}");
            false
        }
    });
    let exchanges: Vec<_> =
        sent.iter().filter(|it| it.0 == "member").filter_map(|it| exchange_in(&it.1)).collect();
    sent.extend(
        exchanges
            .into_iter()
            .filter(|it| forms.read("exchange", it).is_ok())
            .map(|bytes| ("exchange", bytes)),
    );
    sent.sort_by_key(|(form, bytes)| (*form, bytes.len()));
    let (mut all, mut known) = (String::new(), BTreeSet::new());
    for [_, form, _, value] in earlier.iter().flat_map(|it| it.lines()) {
        add_shape(&serde_json::from_str(value).unwrap(), form.to_owned(), &mut known);
    }
    let sent = sent.iter().map(|(form, bytes)| ("sent", *form, bytes));
    let samples = sampler.samples.iter().map(|(form, bytes)| ("sample", *form, bytes));
    // Only a sample has numbers of the whole width, so no frame that was sent takes its place.
    let mut known = [known.clone(), known];
    for (origin, form, bytes) in sent.chain(samples) {
        let ((line, value), known) =
            (line(origin, form, bytes), &mut known[usize::from(origin == "sample")]);
        let before = known.len();
        add_shape(&value, form.to_owned(), known);
        if known.len() > before {
            all += &line;
        }
    }

    // Only a real node makes some variants, such as a merge.
    let is_in_a_frame = |name: &str| {
        let quoted = format!("\"{name}\"");
        earlier.iter().map(|it| it.0).chain([&*all]).any(|it| it.contains(&quoted))
    };
    let mut missing = sampler.declared.clone();
    missing.retain(|(choice, name)| !sampler.taken.contains(choice) && !is_in_a_frame(name));
    assert!(missing.is_empty(), "no frame has these variants: {missing:#?}");

    for (form, bytes) in made {
        all += &line("made", form, &bytes).0;
    }
    all
}

/// The bytes in a message that is not for the replica, unless they ask about the short form.
fn exchange_in(frame: &[u8]) -> Option<Vec<u8>> {
    type Message = MemberMessage<<Plain as quorate::StateMachine>::Command>;
    let Message { header, chunk, .. } = Message::of_frame(frame, forms::group_of(frame)).unwrap();
    let is_beside = header == Message::empty().header && !chunk.is_empty();
    (is_beside && !chunk.starts_with(b"short form")).then_some(chunk)
}

/// Collects the paths to all fields and variants of a value.
fn add_shape(value: &Value, path: String, to: &mut BTreeSet<String>) {
    match value {
        Value::Object(map) => {
            // A key that is a number is no field.
            map.iter().for_each(|(key, it)| {
                add_shape(it, format!("{path}/{}", key.trim_matches(char::is_numeric)), to)
            });
        }
        Value::Array(list) => list.iter().for_each(|it| add_shape(it, format!("{path}/"), to)),
        Value::String(name) if name.starts_with(char::is_uppercase) => {
            to.insert(format!("{path}/{name}"));
        }
        // The question about the short form, and its answer.
        Value::String(bytes) if bytes.starts_with(&hex(b"short form")) => {
            to.insert(format!("{path}/{}", &bytes[..22]));
        }
        // The path to a shared signature ends with its depth and a mark.
        Value::String(bytes) if bytes.ends_with(&hex(b"\xffshared\xff")) => {
            to.insert(format!("{path}/{}", &bytes[bytes.len() - 18..]));
        }
        other => {
            to.insert(format!("{path}/{}", other.is_null()));
        }
    }
}

/// An enum or an option, by the type that reads it, and the number of a variant.
type Choice = (&'static str, u32);

/// Makes values by telling serde that it reads random ones, and keeps those with a variant that none had before.
#[derive(Default)]
pub struct Sampler {
    random: u64,
    /// The variants in the value that is being made.
    choices: Vec<Choice>,
    taken: BTreeSet<Choice>,
    declared: BTreeSet<(Choice, &'static str)>,
    samples: Vec<(&'static str, Vec<u8>)>,
}

impl Sampler {
    fn next(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.random ^ self.random >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed ^ mixed >> 31
    }

    fn below(&mut self, bound: usize) -> u32 {
        (self.next() % bound as u64) as u32
    }
}

impl forms::Visitor for Sampler {
    fn form<T: Serialize + DeserializeOwned>(&mut self, name: &'static str, kind: Option<Kind>) {
        let group = if name == "batch" { NODES } else { GroupId::new(0x0807_0605_0403_0201) };
        for _ in 0..10_000 {
            self.choices = vec![(name, 0)];
            let Ok(value) = T::deserialize(&mut *self) else { continue };
            if self.choices.iter().any(|choice| !self.taken.contains(choice)) {
                self.taken.extend(&self.choices);
                let bytes = match kind {
                    Some(kind) => frame::encode(kind, group, &value).unwrap(),
                    None => postcard::to_stdvec(&value).unwrap(),
                };
                self.samples.push((name, bytes));
            }
        }
    }
}

/// Numbers use their whole width, so that a narrower type cannot read them.
macro_rules! numbers {
    ($($read:ident $visit:ident)*) => {$(
        fn $read<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
            visitor.$visit(self.next() as _)
        }
    )*};
}

impl<'de> de::Deserializer<'de> for &mut Sampler {
    type Error = Error;

    numbers! {
        deserialize_u8 visit_u8 deserialize_u16 visit_u16 deserialize_u32 visit_u32
        deserialize_u64 visit_u64 deserialize_i64 visit_i64 deserialize_i128 visit_i128
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i32 f32 f64 char byte_buf unit_struct identifier ignored_any
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        panic!("teach the sampler to make a {}", type_name::<V::Value>())
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bool(self.below(2) == 1)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_str(&format!("text-{}", self.below(1_000)))
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    /// Eight, as a timestamp has.
    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_bytes(&self.next().to_le_bytes())
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let number = self.below(2);
        self.choices.push((type_name::<V>(), number));
        if number == 0 { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_tuple(1, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(Parts(self, 1))
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, left: usize, to: V) -> Result<V::Value, Error> {
        to.visit_seq(Parts(self, left))
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_tuple(fields.len(), visitor)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let reader = type_name::<V>();
        let number = if reader.contains("__Visitor") {
            self.declared.extend((0..).zip(variants).map(|(at, name)| ((reader, at), *name)));
            self.below(variants.len())
        } else {
            // A reader that serde has not derived has numbers of its own, such as 100 for `Extended::Second`.
            [self.below(8), self.below(8), 100, self.below(256)][self.below(4) as usize]
        };
        self.choices.push((reader, number));
        visitor.visit_enum(Variant(self, number))
    }
}

/// So many more values.
struct Parts<'a>(&'a mut Sampler, usize);

impl<'de> de::SeqAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, Error> {
        let Some(left) = self.1.checked_sub(1) else { return Ok(None) };
        self.1 = left;
        seed.deserialize(&mut *self.0).map(Some)
    }
}

impl<'de> de::MapAccess<'de> for Parts<'_> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        seed.deserialize(&mut *self.0)
    }
}

/// The variant with this number.
struct Variant<'a>(&'a mut Sampler, u32);

impl<'de> de::EnumAccess<'de> for Variant<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Self), Error> {
        Ok((seed.deserialize(IntoDeserializer::<Error>::into_deserializer(self.1))?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.0)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Parts(self.0, length))
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(Parts(self.0, fields.len()))
    }
}
