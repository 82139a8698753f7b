//! The evidence files in a member's data folder.

use super::platform::{Platform, read_file, replace_file};
use crate::disk::{Disk, Error};
use crate::logging::{Level, Line};
use crate::signing::Verifier;
use crate::signing::evidence::{Evidence, MOST, MemberKeys};
use quorate::id::Members;
use std::path::Path;

/// The name of the folder in the data folder. It is created with the first file.
const NAME: &str = "evidence";
/// How many files there are about one member. One is enough to replace it, so a liar cannot fill the disk.
const FOR_EACH: usize = 8;

/// Writes down the proof of a lie, once. Returns the line that says where the file is.
pub(crate) fn keep(
    platform: &impl Platform,
    data: &Path,
    evidence: &Evidence,
    liar: &str,
) -> Option<Line> {
    let text = match write(platform, data, evidence).transpose()? {
        Ok(name) => {
            format!("the evidence against {liar} is in {}", data.join(NAME).join(name).display())
        }
        Err(error) => format!("the evidence against {liar} cannot be written: {error}"),
    };
    Some(Line::new(Level::Warn, text))
}

/// Writes a file, and returns its name. `None` if there is one about this lie, or enough about this member.
pub(crate) fn write(
    platform: &impl Platform,
    data: &Path,
    evidence: &Evidence,
) -> Result<Option<String>, Error> {
    let disk = platform.open(&data.join(NAME))?;
    let (mut name, names, key) = (evidence.file_name(), disk.list()?, evidence.key.to_string());
    // The slot may have had other owners.
    let is_of_other = |name: &str| read(&disk, name).is_some_and(|it| it.key != evidence.key);
    if names.contains(&name) && is_of_other(&name) {
        name = name.replace(".json", &format!("-{key:.8}.json"));
    }
    let about = format!("member{}-", evidence.by());
    let known = names
        .iter()
        .filter(|it| it.starts_with(&about) && it.ends_with(".json") && !is_of_other(it));
    if names.contains(&name) || known.count() >= FOR_EACH {
        return Ok(None);
    }
    replace_file(&disk, (&name, "unfinished"), evidence.to_json().as_bytes())?;
    Ok(Some(name))
}

/// The members that the files convict, by their present keys.
pub(crate) fn accused(platform: &impl Platform, data: &Path, verifier: &Verifier) -> Members {
    let folder = data.join(NAME);
    let disk = platform.has(&folder).unwrap_or(false).then(|| platform.open(&folder));
    let Some(Ok(disk)) = disk else { return Members::NONE };
    let keys = MemberKeys::new(verifier.scope().group, verifier.roll().clone());
    let names = disk.list().into_iter().flatten().take(FOR_EACH.saturating_mul(Members::MOST));
    names
        .filter_map(|it| read(&disk, &it))
        .filter(|it| it.check(&keys).is_ok())
        .map(|it| it.by())
        .collect()
}

fn read(disk: &impl Disk, name: &str) -> Option<Evidence> {
    Evidence::read(&String::from_utf8(read_file(disk, name, MOST as u64).ok()?).ok()?).ok()
}
