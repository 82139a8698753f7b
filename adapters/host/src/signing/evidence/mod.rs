//! Evidence files: the proof that a member lies, for somebody who has only the file and the public keys.
//!
//! A correct member makes at most one statement of each [`Kind`] about one place: a position, a view, or a position in a
//! view. An evidence file has two different statements about one place, signed by one member. It is a JSON object:
//!
//! | field | |
//! |---|---|
//! | `format`, `version` | `"quorate evidence"` and 1, or 2 if a statement has a `path`. A later version has another number |
//! | `group`, `member`, `key` | the group's number, the member's slot, and its public key in hexadecimal digits |
//! | `statement` | the kind: `prepare`, `commit`, `checkpoint`, `view-change` or `new-view` |
//! | `view`, `position` | the place. A checkpoint has no view; a view-change and a new-view message have no position |
//! | `statements` | the two statements: `signed` has the signed bytes, and `signature` the Ed25519 signature, in hexadecimal digits |
//!
//! A statement with a `path` is a leaf of a Merkle tree, and `signature` signs `quorate root 1`, a zero byte and the root. `path` has one
//! byte of sides, and then 32 bytes for each sibling, from the leaf upwards. Bit `n` of the sides is set if sibling `n` is the left child.
//! A leaf is BLAKE3's `derive_key` of `signed` in the context `quorate 2026-12-28 shared signature leaf`. A parent is that of both children
//! in the context `quorate 2026-12-28 shared signature parent`. Only statements contradict each other, and never their paths.
//!
//! [`quorate::pbft::statement`] defines the signed bytes. They contain everything that the other fields say, and a file whose
//! fields differ from them proves nothing.

pub(crate) mod member_keys;
mod statement;

pub use member_keys::MemberKeys;
pub use statement::Kind;

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::legacy::exports::evidence::EvidenceFolder;

use super::Accusation;
use super::hash::signed_bytes;
use super::keys::PublicKey;
use super::validity::proves;
use super::verifier::Verifier;
use super::wire::Signature;
use crate::text::{hex, unhex};
use quorate::__private::certificates::{Name as _, Path};
use quorate::id::Slot;
use quorate::pbft::Statement as Said;
use serde::{Deserialize, Serialize};
use statement::{Place, Statement};
use std::fmt;

const FORMAT: &str = "quorate evidence";
const VERSION: u32 = 2;

/// The most bytes in an evidence file. The longest messages of the largest group fit.
pub const MOST: usize = 4 << 20;

/// Why a file proves nothing, in one line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NotProved(pub String);

impl fmt::Display for NotProved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NotProved {}

/// The beginning of every version of the format.
#[derive(Deserialize)]
struct Head {
    format: String,
    version: u32,
}

/// The whole file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    format: String,
    version: u32,
    group: u64,
    member: u8,
    key: String,
    statement: Kind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    view: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    position: Option<u64>,
    statements: [SignedBytes; 2],
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SignedBytes {
    signed: String,
    signature: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    path: Option<String>,
}

/// Two statements of one member that contradict each other. Whether the member has signed them, only
/// [`check`](Self::check) says.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Evidence {
    place: Place,
    pub(crate) key: PublicKey,
    statements: [(Vec<u8>, Signature); 2],
}

impl Evidence {
    /// The evidence in an accusation, with the keys and the scope of this verifier. `None` if they do not fit it: a member
    /// was replaced meanwhile.
    #[must_use]
    pub fn of(accusation: &Accusation, verifier: &Verifier) -> Option<Self> {
        let (scope, by) = (verifier.scope(), accusation.by());
        let signed = |said: &Said<'_>, signature| (signed_bytes(said, scope, by), signature);
        let statements = match accusation {
            Accusation::Messages(first, second) => {
                [first, second].map(|it| signed(&it.what.into(), it.signature))
            }
            Accusation::ViewChanges(first, second) => {
                [first, second].map(|it| signed(&Said::ViewChange(&it.what), it.signature))
            }
            Accusation::NewViews(first, second) => [first, second].map(|it| {
                let changes = super::hash::InScope(scope).names_of(&it.what.changes);
                signed(&Said::NewView { view: it.what.view, changes: &changes }, it.signature)
            }),
        };
        let keys = MemberKeys::new(scope.group, verifier.roll().clone());
        let evidence = Self::contradicting(verifier.roll().key_of(by)?, statements).ok()?;
        evidence.check(&keys).is_ok().then_some(evidence)
    }

    fn contradicting(
        key: PublicKey,
        statements: [(Vec<u8>, Signature); 2],
    ) -> Result<Self, NotProved> {
        let no = |what: &str| NotProved(what.to_owned());
        let [first, second] = statements.each_ref().map(|(bytes, _)| Statement::read(bytes));
        let Some((first, second)) = first.zip(second) else {
            return Err(no("its signed bytes are no statements that a member makes only once"));
        };
        if first.place != second.place {
            return Err(no("its two statements are about different things, so both can be true"));
        }
        if first.content == second.content {
            return Err(no(
                "its two statements are the same, so they do not contradict each other",
            ));
        }
        Ok(Self { place: first.place, key, statements })
    }

    /// Reads an evidence file.
    ///
    /// # Errors
    /// [`NotProved`], if the file is damaged, or its two statements do not contradict each other.
    pub fn read(text: &str) -> Result<Self, NotProved> {
        let damaged = |error: serde_json::Error| {
            NotProved(if error.is_eof() {
                format!("it is cut off: {error}")
            } else {
                format!("it is no evidence file: {error}")
            })
        };
        if text.len() > MOST {
            return Err(NotProved("it is longer than any evidence file".to_owned()));
        }
        let Head { format, version } = serde_json::from_str(text).map_err(damaged)?;
        if format != FORMAT {
            return Err(NotProved(format!("it is no evidence file: its format is {format:?}")));
        }
        if !(1..=VERSION).contains(&version) {
            let why = format!(
                "it has version {version} of the format, and this program reads 1 and {VERSION}"
            );
            return Err(NotProved(why));
        }
        let file: File = serde_json::from_str(text).map_err(damaged)?;
        let no_hex = || NotProved("one of its fields has no hexadecimal digits".to_owned());
        let bytes = |it: &SignedBytes| {
            let mut signature =
                Signature::from_bytes(unhex(&it.signature)?.as_slice().try_into().ok()?);
            if let Some(path) = &it.path {
                let path = unhex(path)?;
                let (&sides, siblings) = path.split_first()?;
                signature = Path { siblings: siblings.as_chunks().0, sides }.to(&signature)?;
            }
            Some((unhex(&it.signed)?, signature))
        };
        let [first, second] = &file.statements;
        let statements = bytes(first).zip(bytes(second)).ok_or_else(no_hex)?;
        let key = file.key.parse().map_err(|_| no_hex())?;
        let evidence = Self::contradicting(key, statements.into())?;
        // Otherwise a person who reads the file could take it for a proof of something else.
        if evidence.file() != file {
            return Err(NotProved(format!(
                "its fields differ from the signed bytes, which say that {}",
                evidence.claim()
            )));
        }
        Ok(evidence)
    }

    fn file(&self) -> File {
        let Place { scope, from, kind, view, position } = self.place;
        let statements = self.statements.each_ref().map(|(bytes, signature)| {
            let (r, s) = signature.halves();
            let path =
                Path::of(signature).map(|it| hex(&[it.sides]) + &hex(it.siblings.as_flattened()));
            SignedBytes { signed: hex(bytes), signature: hex(r) + &hex(s), path }
        });
        File {
            format: FORMAT.to_owned(),
            version: if statements.iter().any(|it| it.path.is_some()) { VERSION } else { 1 },
            group: scope.group.number(),
            member: from.number(),
            key: self.key.to_string(),
            statement: kind,
            view,
            position,
            statements,
        }
    }

    /// The content of the evidence file.
    #[must_use]
    pub fn to_json(&self) -> String {
        // Cannot fail, because every field can be written.
        serde_json::to_string_pretty(&self.file()).unwrap_or_default() + "\n"
    }

    /// Checks that the member with this key has signed both statements, and that it is a member of the group whose keys these
    /// are. It does not matter where the evidence comes from.
    ///
    /// # Errors
    /// [`NotProved`].
    pub fn check(&self, keys: &MemberKeys) -> Result<(), NotProved> {
        let (from, group) = (self.place.from, self.place.scope.group);
        if !keys.is_of(group) {
            return Err(NotProved(format!(
                "it is about group {group}, and the keys are those of group {}",
                keys.group()
            )));
        }
        let Some(key) = keys.slot_of(self).and_then(|it| keys.roll().member(it)) else {
            return Err(NotProved(format!("the group has no member {from}")));
        };
        if PublicKey::new((*key).into()) != self.key {
            return Err(NotProved(format!(
                "member {from} has another key than the accused; if it was replaced, use a file from before"
            )));
        }
        for ((bytes, signature), which) in self.statements.iter().zip(["first", "second"]) {
            if !proves(key, bytes, signature) {
                return Err(NotProved(format!(
                    "member {from} has not signed the {which} statement: the signature is wrong"
                )));
            }
        }
        Ok(())
    }

    /// The accused member.
    #[must_use]
    pub const fn by(&self) -> Slot {
        self.place.from
    }

    /// What the member did, if the evidence is right, in a sentence that begins with the member.
    #[must_use]
    pub fn claim(&self) -> String {
        let Place { scope, from, kind, view, position } = self.place;
        let (view, position) = (view.unwrap_or(0), position.unwrap_or(0));
        let what = match kind {
            Kind::Prepare => format!("voted for two values at position {position} in view {view}"),
            Kind::Commit => {
                format!("called two values prepared at position {position} in view {view}")
            }
            Kind::Checkpoint => format!("signed two states at position {position}"),
            Kind::ViewChange => format!("sent two view-change messages for view {view}"),
            Kind::NewView => format!("began view {view} with two new-view messages"),
        };
        format!("member {from} of group {} {what}", scope.group)
    }

    /// A name for the file: the same for each proof of one lie.
    pub(crate) fn file_name(&self) -> String {
        let Place { from, kind, view, position, .. } = self.place;
        let kind = match kind {
            Kind::Prepare => "prepare",
            Kind::Commit => "commit",
            Kind::Checkpoint => "checkpoint",
            Kind::ViewChange => "view-change",
            Kind::NewView => "new-view",
        };
        let part = |name: &str, number: Option<u64>| {
            number.map_or_else(String::new, |number| format!("-{name}{number}"))
        };
        format!("member{from}-{kind}{}{}.json", part("view", view), part("position", position))
    }
}

#[cfg(test)]
mod tests;
