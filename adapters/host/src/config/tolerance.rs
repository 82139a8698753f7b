//! Whether a node's group tolerates lying members. `tolerates` says so. Without that key a new group does if its file has
//! `bft_threshold` and the keys of the members, and a data folder stays of the kind that it was founded as.

use super::hybrid::NODE;
use super::values::word;
use super::{File, Wrong, wrong};
use crate::disk::folder::IDENTITY;
use quorate::quorum;
use std::path::Path;
use toml::Spanned;

/// What a group tolerates. All but the first are reasons why that is only crashes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Tolerance {
    Liars,
    /// The file has `tolerates = "crash"`, or does not ask for more.
    Crashes,
    /// The file has `bft_threshold`, but not `council` and `key` of each member.
    LacksKeys,
    /// The file has `bft_threshold`, but fewer than four members.
    TooFew,
    /// The file has all that is needed, but the data folder was founded without.
    FoundedOtherwise,
}

/// Whether a data folder belongs to a node that tolerates only crashes.
pub(super) fn is_plain(data: &Path) -> bool {
    data.join(IDENTITY).exists()
}

impl Tolerance {
    /// That of the node with this file and this data folder.
    pub(crate) fn of(file: &File, data: &Path) -> Result<Self, Wrong> {
        let Some(group) = file.consensus_group.as_ref().map(Spanned::get_ref) else {
            return Ok(Self::Crashes);
        };
        if let Some(threshold) = &group.bft_threshold
            && word(threshold.get_ref()) != "lease_migration"
        {
            let what = format!(
                "unknown bft_threshold `{}`; write \"lease_migration\": PBFT then orders the migrations of leases",
                threshold.get_ref()
            );
            return Err(wrong(threshold, what));
        }
        match &group.tolerates {
            Some(tolerates) => match word(tolerates.get_ref()).as_str() {
                "crash" => Ok(Self::Crashes),
                "byzantine" => Ok(Self::Liars),
                other => {
                    let what = format!("unknown `{other}`; write \"crash\" or \"byzantine\"");
                    Err(wrong(tolerates, what))
                }
            },
            None if group.bft_threshold.is_some() => Ok(Self::with_threshold(file, data)),
            None => Ok(Self::Crashes),
        }
    }

    fn with_threshold(file: &File, data: &Path) -> Self {
        let members: Vec<_> =
            file.member.iter().map(Spanned::get_ref).filter(|it| !it.removed).collect();
        let is_plain = is_plain(data);
        if !is_plain && data.join(NODE).join(IDENTITY).exists() {
            // What the file lacks is an error then.
            Self::Liars
        } else if members.is_empty()
            || members.iter().any(|it| it.council.is_none() || it.key.is_none())
        {
            Self::LacksKeys
        } else if quorum::liars(members.len()) == 0 {
            Self::TooFew
        } else if is_plain {
            Self::FoundedOtherwise
        } else {
            Self::Liars
        }
    }
}
