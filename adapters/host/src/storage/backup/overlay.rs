//! A disk that reads a folder and keeps every change in memory. Opening a log writes to it, so this is how a log is only read.

use crate::disk::{Disk, Error};
use crate::sorted::SortedMap;
use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// A folder as it would be after the changes.
#[derive(Debug)]
pub(crate) struct Overlay {
    path: PathBuf,
    files: RefCell<SortedMap<String, Rc<RefCell<Content>>>>,
}

/// A file as it would be after the changes.
#[derive(Debug, Default)]
pub(crate) struct Content {
    path: PathBuf,
    /// How many bytes are in the file at that path. Zeros follow them.
    stored: u64,
    length: u64,
    /// The writes with their offsets, in order: those of opening one log.
    writes: Vec<(u64, Vec<u8>)>,
}

impl Overlay {
    /// Lists a folder. One that does not exist is empty.
    pub(crate) fn of(path: &Path) -> Result<Self, Error> {
        let mut files = SortedMap::new();
        let mut list = || {
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                // Names that are not Unicode are not ours, and neither are links that lead nowhere.
                let (Ok(name), Ok(file)) =
                    (entry.file_name().into_string(), entry.path().metadata())
                else {
                    continue;
                };
                let (path, length) = (entry.path(), file.len());
                files.insert(
                    name,
                    Rc::new(Content { path, stored: length, length, writes: Vec::new() }.into()),
                );
            }
            io::Result::Ok(())
        };
        match list() {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(Error::new("list", path.display().to_string(), error))
            }
            _ => Ok(Self { path: path.to_owned(), files: files.into() }),
        }
    }

    fn missing(&self, name: &str) -> Error {
        Error::Missing { file: self.path.join(name).display().to_string() }
    }
}

impl Content {
    fn read(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        let end = offset.saturating_add(into.len() as u64);
        if end > self.length {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        // The place in `into` of an offset in the file.
        let place = |at: u64| (at.clamp(offset, end) - offset) as usize;
        let (stored, zeros) = into.split_at_mut(place(self.stored));
        if !stored.is_empty() {
            File::open(&self.path)?.read_exact_at(stored, offset)?;
        }
        zeros.fill(0);
        for (at, bytes) in &self.writes {
            let before = usize::try_from(offset.saturating_sub(*at)).unwrap_or(usize::MAX);
            let pairs = into.iter_mut().skip(place(*at)).zip(bytes.iter().skip(before));
            pairs.for_each(|(to, byte)| *to = *byte);
        }
        Ok(())
    }
}

impl Disk for Overlay {
    type File = Rc<RefCell<Content>>;

    fn list(&self) -> Result<Vec<String>, Error> {
        Ok(self.files.borrow().keys().cloned().collect())
    }

    fn create(&self, name: &str, length: u64) -> Result<Self::File, Error> {
        let content = Content { path: self.path.join(name), length, ..Content::default() };
        self.files.borrow_mut().insert(name.to_owned(), Rc::new(content.into()));
        self.open(name)
    }

    fn open(&self, name: &str) -> Result<Self::File, Error> {
        self.files.borrow().get(name).cloned().ok_or_else(|| self.missing(name))
    }

    fn length(&self, file: &Self::File) -> Result<u64, Error> {
        Ok(file.borrow().length)
    }

    fn read_at(&self, file: &Self::File, offset: u64, into: &mut [u8]) -> Result<(), Error> {
        let file = file.borrow();
        file.read(offset, into)
            .map_err(|error| Error::new("read", file.path.display().to_string(), error))
    }

    fn write_at(&self, file: &Self::File, offset: u64, bytes: &[u8]) -> Result<(), Error> {
        let mut file = file.borrow_mut();
        file.length = file.length.max(offset.saturating_add(bytes.len() as u64));
        file.writes.push((offset, bytes.to_vec()));
        Ok(())
    }

    fn sync(&self, _: &Self::File) -> Result<(), Error> {
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let mut files = self.files.borrow_mut();
        let file = files.remove(from).ok_or_else(|| self.missing(from))?;
        files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, name: &str) -> Result<(), Error> {
        self.files.borrow_mut().remove(name).map(drop).ok_or_else(|| self.missing(name))
    }

    fn sync_folder(&self) -> Result<(), Error> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_read_back_and_do_not_reach_the_folder() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("a"), "abcdef").unwrap();
        let disk = Overlay::of(folder.path()).unwrap();
        disk.rename("a", "b").unwrap();
        let file = disk.open("b").unwrap();
        for (offset, bytes) in [(1, "XY"), (8, "Z"), (2, "Q")] {
            disk.write_at(&file, offset, bytes.as_bytes()).unwrap();
        }
        let whole = b"aXQdef\0\0Z";
        for (from, to) in (0..=9).flat_map(|from| (from..=9).map(move |to| (from, to))) {
            let mut read = vec![1; to - from];
            disk.read_at(&file, from as u64, &mut read).unwrap();
            assert_eq!(read, whole[from..to]);
        }
        disk.read_at(&file, 9, &mut [0]).unwrap_err();
        assert_eq!(disk.list().unwrap(), ["b"]);
        assert_eq!(fs::read(folder.path().join("a")).unwrap(), b"abcdef");
    }
}
