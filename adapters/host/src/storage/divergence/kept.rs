//! Documents with changes that the group can no longer merge. Each stays in a file of the data folder until the operator removes it.
//!
//! A group tells 128 nodes apart that have ever taken changes. Beyond that it stops counting the older half of those that were replaced.
//! It keeps their data, and can no longer merge their changes. A member that still has some logs how many, and stores its document in
//! `kept-1` to `kept-16`. `data merge` fails until the operator removes that file.

use crate::disk::{self, Disk as _};
use crate::storage::platform::{Platform, replace_file};
use quorate::codec::{Codec, decode_all};
use std::collections::VecDeque;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The most such files. Only forged merges fill them all, and those must not fill the disk.
const MOST: usize = 16;

/// Why the group cannot merge changes, after how many values they have written.
pub(crate) fn words(values: usize) -> String {
    format!(
        "the group may lack changes of nodes that were replaced long ago ({values} value{} written), and no longer tells which of \
         theirs it has; check the data that they wrote, and make missing changes again",
        if values == 1 { "" } else { "s" }
    )
}

/// The names of the files that there may be beside the folder `aside`.
fn names() -> impl Iterator<Item = String> {
    (1..=MOST).map(|number| format!("kept-{number}"))
}

/// The documents beside the folder `aside`, each with its file.
pub(crate) fn read<D: Codec>(aside: &Path) -> Result<Vec<(PathBuf, D)>, disk::Error> {
    let read = |path: PathBuf| {
        let decode = |it: Vec<u8>| decode_all(&it).map_err(|_| io::ErrorKind::InvalidData.into());
        match fs::read(&path).and_then(decode) {
            Ok(document) => Ok((path, document)),
            Err(error) => Err(disk::Error::new("read", path.display().to_string(), error)),
        }
    };
    names().map(|it| aside.with_file_name(it)).filter(|it| it.exists()).map(read).collect()
}

/// Stores the documents beside the folder `aside`, and says where. Those that cannot be stored stay in the queue.
pub(super) fn store(
    platform: &impl Platform,
    aside: &Path,
    queue: &mut VecDeque<(usize, Vec<u8>)>,
    lines: &mut Vec<String>,
) -> Result<(), disk::Error> {
    while let Some((values, document)) = queue.front() {
        let line = store_one(platform, aside, *values, document);
        lines.push(line.inspect_err(|_| queue.truncate(MOST))?);
        queue.pop_front();
    }
    Ok(())
}

/// Stores one document. Returns the line for the log.
pub(crate) fn store_one(
    platform: &impl Platform,
    aside: &Path,
    values: usize,
    document: &[u8],
) -> Result<String, disk::Error> {
    let (words, first) = (words(values), aside.with_file_name("kept-1"));
    Ok(match write(platform, aside, document)? {
        Some(path) => format!("{words}; the document with them stays in {}", path.display()),
        None => format!(
            "{words}; they are not kept, because {MOST} files like {} exist",
            first.display()
        ),
    })
}

/// Writes a document into the first free file, if there is one.
fn write(
    platform: &impl Platform,
    aside: &Path,
    bytes: &[u8],
) -> Result<Option<PathBuf>, disk::Error> {
    let disk = platform.open(aside.parent().unwrap_or(aside))?;
    let taken = disk.list()?;
    let Some(name) = names().find(|it| !taken.contains(it)) else { return Ok(None) };
    replace_file(&disk, (&name, "kept.new"), bytes)?;
    Ok(Some(aside.with_file_name(name)))
}
