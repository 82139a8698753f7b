//! Documents with changes that the group can no longer merge. Each stays in a file of the data folder until the operator removes it.

use crate::disk;
use crate::logging::tell;
use quorate::codec::{Codec, decode_all};
use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Write};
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

/// The files that there may be beside the folder `aside`.
fn files(aside: &Path) -> impl Iterator<Item = PathBuf> {
    (1..=MOST).map(|number| aside.with_file_name(format!("kept-{number}")))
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
    files(aside).filter(|it| it.exists()).map(read).collect()
}

/// Stores the documents beside the folder `aside`, and logs where. Those that cannot be stored stay in the queue.
pub(crate) fn store(
    aside: &Path,
    queue: &mut VecDeque<(usize, Vec<u8>)>,
) -> Result<(), disk::Error> {
    while let Some((values, document)) = queue.front() {
        let (words, first) = (words(*values), aside.with_file_name("kept-1"));
        if let Some(path) = files(aside).find(|it| !it.exists()) {
            if let Err(error) = write(&path, document) {
                queue.truncate(MOST);
                return Err(disk::Error::new("write", path.display().to_string(), error));
            }
            tell(format_args!("{words}; the document with them stays in {}", path.display()));
        } else {
            let first = first.display();
            tell(format_args!(
                "{words}; they are not kept, because {MOST} files like {first} exist"
            ));
        }
        queue.pop_front();
    }
    Ok(())
}

fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let draft = path.with_file_name("kept.new");
    let mut file = File::create(&draft)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&draft, path)?;
    path.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}
