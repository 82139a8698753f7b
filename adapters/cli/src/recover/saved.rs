//! A folder with the backups of a cluster: a file for each group, and the [inventory](Inventory).

use super::read_backup;
use crate::output::show;
use crate::verdict::{Failure, Verdict};
use quorate_host::sorted::SortedMap;
use quorate_host::start::anew::Remains;
use quorate_host::storage::backup::Backup;
use quorate_host::storage::backup::inventory::Inventory;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

const INVENTORY: &str = "cluster.json";

fn file_of(folder: &Path, backup: &Backup) -> PathBuf {
    folder.join(format!("group-{}.backup", backup.group))
}

fn not_written(folder: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::Refused(format!("cannot write to {}: {error}", folder.display()))
}

fn files(folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let all = fs::read_dir(folder).and_then(|all| all.map(|it| Ok(it?.path())).collect());
    let mut all: Vec<_> =
        all.map_err(|error| Failure::Usage(format!("cannot read {}: {error}", folder.display())))?;
    all.retain(|it| it.extension().is_some_and(|it| it.eq_ignore_ascii_case("backup")));
    all.sort();
    Ok(all)
}

fn inventory(folder: &Path) -> Result<Option<Inventory>, Failure> {
    let file = folder.join(INVENTORY);
    match fs::read(&file).and_then(|it| Ok(serde_json::from_slice(&it)?)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(|error| {
            Failure::Usage(format!(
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
) -> Verdict {
    fs::create_dir_all(folder).map_err(not_written(folder))?;
    let merged = match inventory(folder)? {
        Some(known) if known.identity == new.identity => merge(new, &known),
        None if files(folder)?.is_empty() => new,
        _ => {
            let folder = folder.display();
            return Err(Failure::Usage(format!(
                "{folder} has backups that may be of another cluster; give an empty folder"
            )));
        }
    };
    let part = folder.join(INVENTORY).with_extension("part");
    let write = || {
        let mut file = File::create(&part)?;
        writeln!(file, "{}", serde_json::to_string(&merged)?)?;
        file.sync_all()?;
        fs::rename(&part, folder.join(INVENTORY))?;
        File::open(folder)?.sync_all()
    };
    write().map_err(not_written(folder))
}

pub(super) fn save(folder: &Path, backup: &Backup) -> Verdict {
    backup.save(&file_of(folder, backup)).map_err(not_written(folder))
}

/// Saves the states of one node that are later than those in the folder, as an election would judge that. Returns how many these are.
pub(super) fn collect(folder: &Path, remains: &Remains) -> Result<usize, Failure> {
    begin(folder, remains.inventory().clone(), Inventory::and)?;
    let mut count = 0;
    for backup in remains.backups() {
        let file = file_of(folder, backup);
        if !file.exists() || backup.last > read_backup(&file)?.last {
            save(folder, backup)?;
            count += 1;
        }
    }
    Ok(count)
}

/// Reads all backups, except those of groups that were removed.
pub(super) fn read(folder: &Path) -> Result<Remains, Failure> {
    let (files, inventory) = (files(folder)?, inventory(folder)?);
    if files.is_empty() && inventory.is_none() {
        return Err(Failure::Usage(format!(
            "{} has no file named *.backup; give a folder with backups",
            folder.display()
        )));
    }
    let (mut remains, mut seen) = (Remains::of(inventory.unwrap_or_default()), SortedMap::new());
    for file in &files {
        let (backup, name) = (read_backup(file)?, file.display());
        let group = backup.group;
        if remains.inventory().was_removed(group) {
            show(&format!("{name} is left out, because group {group} was removed"))?;
        } else if let Some(other) = seen.insert(group, file) {
            return Err(Failure::Usage(format!(
                "{} and {name} are both of group {group}; take one of them out",
                other.display()
            )));
        }
        remains.add(backup);
    }
    Ok(remains)
}
