//! Bytes from which the tracer makes the elements of a tuple that lie before the one that it asks for.
//!
//! serde decodes a tuple in order, and needs a value of each element. A type that checks its content takes only some values.

use super::probe::Seen;

/// Most types take zeros. The others are for numbers that cannot be zero, and for UUIDs.
pub(super) const FILLERS: [&[u8]; 3] = [&[0; 128], &[1; 128], &[16; 128]];

const TEXTS: &[&str] = &[
    "2001-02-03",
    "2001-02-03T04:05:06Z",
    "2001-02-03T04:05:06",
    "2001-02-03T04:05:06+00:00[UTC]",
    "2001-02-03 04:05:06",
    "2001-02",
    "03.02.2001",
    "03/02/2001",
    "04:05:06",
    "04:05",
    "Mon",
    "January",
    "UTC",
    "1s",
    "PT1S",
    "* * * * *",
    "https://example.org/",
    "http://example.org/",
    "name@example.org",
    "example.org",
    "example.org:80",
    "192.0.2.1",
    "192.0.2.1:80",
    "192.0.2.0/24",
    "::1",
    "00:00:5e:00:53:01",
    "00000000-0000-4000-8000-000000000000",
    "+12025550100",
    "1.0",
    "1.00",
    "1.0.0",
    "EUR",
    "1.00 EUR",
    "DE",
    "en",
    "en-US",
    "text/plain",
    "/a",
    "a-1",
    "A-1",
    "a:1",
    "a=1",
    "#000000",
    "0x01",
    "{}",
];

/// The longest text of one repeated character, as for a code or a hash.
const LONGEST: u8 = 64;

const NUMBERS: [u64; 14] =
    [2, 3, 5, 10, 24, 50, 100, 200, 1_000, 2_001, 4_002, 10_000, 1_000_000, 1_000_000_000];

fn encoded(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).unwrap_or_default()
}

/// Encodings of usual values for a type that asks for this.
pub(super) fn usual(seen: Seen) -> Vec<Vec<u8>> {
    let repeated = |character| (1..=LONGEST).map(move |it| encoded(&vec![character; it.into()]));
    match seen {
        Seen::Plain("a string" | "char") | Seen::Bytes => {
            let texts = TEXTS.iter().map(encoded);
            texts.chain(b"1aA".iter().copied().flat_map(repeated)).collect()
        }
        Seen::Plain("f32") => vec![encoded(&1.0_f32), encoded(&0.5_f32)],
        Seen::Plain("f64") => vec![encoded(&1.0_f64), encoded(&0.5_f64)],
        Seen::Plain(_) => NUMBERS.iter().map(encoded).collect(),
        // A range may need an end above its start.
        _ => vec![(1..128).collect()],
    }
}

/// Encodings of lists that repeat one item.
pub(super) fn lists_of(item: &[u8]) -> Vec<Vec<u8>> {
    (1..=LONGEST).map(|it| [&[it], &item.repeat(it.into())[..]].concat()).collect()
}

/// The encoding of a variant.
pub(super) fn variant(number: usize, content: &[u8]) -> Vec<u8> {
    [&encoded(&number), content].concat()
}
