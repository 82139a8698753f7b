//! Reads bytes as `data/layout.txt` describes them. It uses nothing of the library, so it stays the reader of the release.

use crate::data::{from_hex, recorded};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::LazyLock;

/// A struct, or one variant of an enum.
struct Form {
    name: &'static str,
    tag: Option<u8>,
    items: Vec<&'static str>,
}

static RULES: LazyLock<BTreeMap<&str, Vec<Form>>> = LazyLock::new(|| {
    let mut rules = BTreeMap::<_, Vec<_>>::new();
    let lines = recorded("layout.txt").leak().lines();
    for line in lines.filter(|it| !it.is_empty() && !it.starts_with('#')) {
        let (left, right) = line.split_once('=').unwrap();
        let mut left = left.split_whitespace();
        let name = left.next().unwrap();
        let tag = left.next().map(|it| it.parse().unwrap());
        let items = right.split_whitespace().map(|it| it.rsplit(':').next().unwrap()).collect();
        rules.entry(rule_of(name)).or_default().push(Form { name, tag, items });
    }
    rules
});

/// The `Raft` of `Raft.Vote`.
pub fn rule_of(name: &str) -> &str {
    name.split('.').next().unwrap()
}

/// The names of all variants, such as `Raft.Vote`.
pub fn variants() -> impl Iterator<Item = &'static str> {
    RULES.values().flatten().filter(|it| it.tag.is_some()).map(|it| it.name)
}

/// Where a struct, a variant or a number is.
#[derive(Clone, Debug)]
pub struct Place {
    pub name: &'static str,
    pub range: Range<usize>,
}

#[derive(PartialEq, Debug)]
pub enum Unreadable {
    /// The enum has no variant with this tag.
    Tag { rule: &'static str, tag: u8 },
    /// The bytes at this offset are no such item.
    Item { item: &'static str, at: usize },
}

/// The places in the bytes, each before those within it. The first is that of `rule`.
pub fn read(rule: &'static str, bytes: &[u8]) -> Result<Vec<Place>, Unreadable> {
    let mut reader = Reader { bytes, at: 0, places: Vec::new() };
    reader.item(rule)?;
    Ok(reader.places)
}

struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
    places: Vec<Place>,
}

impl<'a> Reader<'a> {
    fn item(&mut self, item: &'static str) -> Result<(), Unreadable> {
        if let Some(hex) = item.strip_prefix('=') {
            let found = self.take(item, hex.len() / 2)?;
            return self.require(item, found == from_hex(hex));
        }
        if let Some(inner) = item.strip_prefix('?') {
            let count = self.number(item, 1)?;
            self.require(item, count <= 1)?;
            return self.repeat(inner, count);
        }
        if let Some(inner) = item.strip_prefix("..") {
            return self.all(inner);
        }
        if let Some(inner) = item.strip_prefix('#') {
            return self.enclosed(inner);
        }
        if let Some((form, inner)) = item.split_once('*') {
            let count = self.count(item, form)?;
            return self.repeat(inner, count);
        }
        match RULES.get(item) {
            Some(forms) => self.form(item, forms),
            None => self.primitive(item),
        }
    }

    fn form(&mut self, rule: &'static str, forms: &[Form]) -> Result<(), Unreadable> {
        let start = self.at;
        let mut form = &forms[0];
        if form.tag.is_some() {
            let tag = self.take(rule, 1)?[0];
            let variant = forms.iter().find(|it| it.tag == Some(tag));
            form = variant.ok_or(Unreadable::Tag { rule, tag })?;
        }
        let nth = self.places.len();
        self.places.push(Place { name: form.name, range: start..start });
        form.items.iter().try_for_each(|it| self.item(it))?;
        self.places[nth].range.end = self.at;
        Ok(())
    }

    fn primitive(&mut self, item: &'static str) -> Result<(), Unreadable> {
        let start = self.at;
        match item {
            "end" => return self.require(item, self.at == self.bytes.len()),
            "body" if self.places.iter().any(|it| it.name == "Raft.Chunk") => {
                return self.all("u8");
            }
            "body" => return self.all("Entry"),
            "dot" => return self.dot(),
            "u8" => return self.take(item, 1).map(drop),
            "bool" => {
                let value = self.number(item, 1)?;
                self.require(item, value <= 1)?;
            }
            "u32" | "members" => _ = self.take(item, 4)?,
            "u64" => _ = self.take(item, 8)?,
            length => _ = self.take(item, length.parse().expect(item))?,
        }
        self.places.push(Place { name: item, range: start..self.at });
        Ok(())
    }

    fn count(&mut self, item: &'static str, form: &str) -> Result<u64, Unreadable> {
        match form {
            "" => match self.number(item, 1)? {
                255 => self.number(item, 4),
                short => Ok(short),
            },
            "v" => self.varint(),
            "m" => Ok(self.number(item, 4)?.count_ones().into()),
            width => self.number(item, width.parse().expect(item)),
        }
    }

    fn repeat(&mut self, item: &'static str, count: u64) -> Result<(), Unreadable> {
        (0..count).try_for_each(|_| self.item(item))
    }

    fn all(&mut self, item: &'static str) -> Result<(), Unreadable> {
        if item == "u8" {
            self.at = self.bytes.len();
        }
        while self.at < self.bytes.len() {
            self.item(item)?;
        }
        Ok(())
    }

    fn enclosed(&mut self, item: &'static str) -> Result<(), Unreadable> {
        let length = self.count(item, "")? as usize;
        let end = self.at + length;
        self.item(item)?;
        self.require(item, self.at == end)
    }

    fn dot(&mut self) -> Result<(), Unreadable> {
        if self.varint()? == 1 {
            self.varint()?;
            self.varint()?;
        }
        Ok(())
    }

    fn varint(&mut self) -> Result<u64, Unreadable> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.number("varint", 1)?;
            number |= (byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(Unreadable::Item { item: "varint", at: self.at })
    }

    fn number(&mut self, item: &'static str, width: usize) -> Result<u64, Unreadable> {
        Ok(little_endian(self.take(item, width)?))
    }

    fn take(&mut self, item: &'static str, length: usize) -> Result<&'a [u8], Unreadable> {
        self.require(item, length <= self.bytes.len() - self.at)?;
        self.at += length;
        Ok(&self.bytes[self.at - length..self.at])
    }

    fn require(&self, item: &'static str, holds: bool) -> Result<(), Unreadable> {
        if holds { Ok(()) } else { Err(Unreadable::Item { item, at: self.at }) }
    }
}

pub fn little_endian(bytes: &[u8]) -> u64 {
    bytes.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte))
}
