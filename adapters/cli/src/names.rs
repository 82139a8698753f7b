//! Names as the user has written them. The group stores a long one [shortened](quorate_host::service::names::fit).

use crate::output::{plain, tell};
use quorate::lease::Name;
use quorate_host::service::names::{KEPT, fit};
use serde::{Serialize, Serializer};
use std::fmt;

/// The name of a lease or of a holder. Output repeats the text, and requests contain the name.
#[derive(Clone, Debug)]
pub(crate) struct Given {
    pub(crate) text: String,
    pub(crate) name: Name,
}

impl Given {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        Ok(Self { text: text.to_owned(), name: fit(text).map_err(|error| error.to_string())? })
    }
}

impl From<Name> for Given {
    fn from(name: Name) -> Self {
        Self { text: name.as_str().to_owned(), name }
    }
}

impl fmt::Display for Given {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&plain(&self.text))
    }
}

impl Serialize for Given {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

/// The value of `--prefix`. It may be longer than the part that a shortened name keeps.
pub(crate) struct Prefix(pub(crate) String);

impl Prefix {
    /// The prefix to ask the group for: as much as a shortened name keeps.
    pub(crate) fn kept(&self) -> String {
        (0..=KEPT).rev().find_map(|length| self.0.get(..length)).unwrap_or_default().to_owned()
    }

    /// Of the group's answer, keeps the names that begin with the prefix, and the shortened ones that may. Tells the user of these.
    pub(crate) fn select<T>(&self, mut listed: Vec<T>, name: impl Fn(&T) -> Name) -> Vec<T> {
        let (shortened, whole) = (format!("{}~", self.kept()), fit(&self.0).ok());
        let is_certain = |it: &T| name(it).as_str().starts_with(&self.0) || Some(name(it)) == whole;
        listed.retain(|it| is_certain(it) || name(it).as_str().starts_with(&shortened));
        if !listed.iter().all(is_certain) {
            tell(&format!(
                "a name of more than {} bytes keeps only its first {KEPT}, so those listed as {}... may not have the whole prefix",
                Name::LONGEST,
                plain(&shortened)
            ));
        }
        listed
    }
}
