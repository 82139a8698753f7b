//! A folder with the backups of a cluster: a file for each group, and the [inventory](Inventory).

use super::Error;
use crate::disk::access::create_like;
use crate::sorted::SortedMap;
use crate::start::anew::Remains;
use crate::storage::backup::Backup;
use crate::storage::backup::inventory::Inventory;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

const INVENTORY: &str = "cluster.json";

pub(super) fn file_of(folder: &Path, group: u64) -> PathBuf {
    folder.join(format!("group-{group}.backup"))
}

pub(super) fn not_written(folder: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::Refused(format!("cannot write to {}: {error}", folder.display()))
}

fn files(folder: &Path) -> Result<Vec<PathBuf>, Error> {
    let all = fs::read_dir(folder).and_then(|all| all.map(|it| Ok(it?.path())).collect());
    let mut all: Vec<_> =
        all.map_err(|error| Error::Usage(format!("cannot read {}: {error}", folder.display())))?;
    all.retain(|it| it.extension().is_some_and(|it| it.eq_ignore_ascii_case("backup")));
    all.sort();
    Ok(all)
}

pub(super) fn inventory(folder: &Path) -> Result<Option<Inventory>, Error> {
    let file = folder.join(INVENTORY);
    match fs::read(&file).and_then(|it| Ok(serde_json::from_slice(&it)?)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| {
            Error::Usage(format!(
                "cannot read {}: {error}; without this file, nobody notices a missing backup",
                file.display()
            ))
        }),
    }
}

/// Writes the inventory, which `merge` combines with the one that is there. Only the states of one cluster can be compared, so this
/// refuses a folder with other backups.
pub(super) fn begin(
    folder: &Path,
    new: Inventory,
    merge: fn(Inventory, &Inventory) -> Inventory,
) -> Result<(), Error> {
    fs::create_dir_all(folder).map_err(not_written(folder))?;
    let merged = match inventory(folder)? {
        Some(known) if known.identity == new.identity => merge(new, &known),
        None if files(folder)?.is_empty() => new,
        _ => {
            let folder = folder.display();
            return Err(Error::Usage(format!(
                "{folder} has backups that may be of another cluster; give an empty folder"
            )));
        }
    };
    replace(&folder.join(INVENTORY), |file| {
        let text = serde_json::to_string(&merged).map_err(io::Error::from);
        text.and_then(|it| writeln!(file, "{it}")).map_err(not_written(folder))
    })
}

/// Writes a file. One of this name is replaced only once the new one is whole, and on the disk.
pub(super) fn replace(
    path: &Path,
    write: impl FnOnce(&mut File) -> Result<(), Error>,
) -> Result<(), Error> {
    if fs::metadata(path).is_ok_and(|it| !it.is_file()) {
        return Err(Error::Usage(format!(
            "{} is no plain file; give the name of one",
            path.display()
        )));
    }
    let path = &fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    let mut part = path.as_os_str().to_owned();
    part.push(".part");
    let folder = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file =
        create_like(part.as_ref(), fs::metadata(path).ok(), 0o666).map_err(not_written(path))?;
    let written = write(&mut file).and_then(|()| {
        let moved = file.sync_all().and_then(|()| fs::rename(&part, path));
        moved.and_then(|()| File::open(folder)?.sync_all()).map_err(not_written(path))
    });
    written.inspect_err(|_| drop(fs::remove_file(&part)))
}

/// Reads the file of one backup.
pub fn load(file: &Path) -> Result<Backup, Error> {
    Backup::load(file).map_err(|error| Error::Usage(format!("{} {error}", file.display())))
}

fn save(folder: &Path, backup: &Backup) -> Result<(), Error> {
    backup.save(&file_of(folder, backup.group)).map_err(not_written(folder))
}

/// Saves the states of one node that are later than those in the folder, as an election would judge that. Returns how many these are.
pub fn collect(folder: &Path, remains: &Remains) -> Result<usize, Error> {
    begin(folder, remains.inventory().clone(), Inventory::and)?;
    let mut count = 0;
    for backup in remains.backups() {
        let file = file_of(folder, backup.group);
        if !file.exists() || backup.last > load(&file)?.last {
            save(folder, backup)?;
            count += 1;
        }
    }
    Ok(count)
}

/// Reads all backups, except those of groups that were removed. `notes` gets a line for each of those.
pub fn read(folder: &Path, notes: &mut Vec<String>) -> Result<Remains, Error> {
    let (files, inventory) = (files(folder)?, inventory(folder)?);
    if files.is_empty() && inventory.is_none() {
        return Err(Error::Usage(format!(
            "{} has no file named *.backup; give a folder with backups",
            folder.display()
        )));
    }
    let (mut remains, mut seen) = (Remains::of(inventory.unwrap_or_default()), SortedMap::new());
    for file in &files {
        let (backup, name) = (load(file)?, file.display());
        let group = backup.group;
        if remains.inventory().was_removed(group) {
            notes.push(format!("{name} is left out, because group {group} was removed"));
        } else if let Some(other) = seen.insert(group, file) {
            return Err(Error::Usage(format!(
                "{} and {name} are both of group {group}; take one of them out",
                other.display()
            )));
        }
        remains.add(backup);
    }
    Ok(remains)
}
