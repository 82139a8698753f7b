//! Where a member's two files are.

use crate::nor::{Cells, Nor};
use quorate::member::{Input, Output};
use quorate_flash::Files;

pub trait Disk {
    /// The content of both files, at a start.
    fn open(&mut self) -> [Vec<u8>; 2];

    fn perform(&mut self, output: &Output);

    /// What tells the member that a sync has ended.
    fn done(&mut self) -> Option<Input<'static>>;
}

pub struct Memory {
    files: [Vec<u8>; 2],
    synced: Option<Input<'static>>,
}

impl Memory {
    pub fn with(files: [Vec<u8>; 2]) -> Box<dyn Disk> {
        Box::new(Self { files, synced: None })
    }
}

impl Disk for Memory {
    fn open(&mut self) -> [Vec<u8>; 2] {
        self.files.clone()
    }

    fn perform(&mut self, output: &Output) {
        match output {
            Output::Erase { file } => self.files[*file].clear(),
            Output::Append { file, bytes } => self.files[*file].extend_from_slice(bytes),
            Output::Sync(receipt) => self.synced = Some(Input::Synced(*receipt)),
            _ => {}
        }
    }

    fn done(&mut self) -> Option<Input<'static>> {
        self.synced.take()
    }
}

pub struct Chip<const WORD: usize, const SECTOR: usize> {
    cells: Cells,
    files: Option<Files<Nor<WORD, SECTOR>>>,
}

impl<const WORD: usize, const SECTOR: usize> Chip<WORD, SECTOR> {
    pub fn with(cells: Cells) -> Box<dyn Disk> {
        Box::new(Self { cells, files: None })
    }
}

impl<const WORD: usize, const SECTOR: usize> Disk for Chip<WORD, SECTOR> {
    fn open(&mut self) -> [Vec<u8>; 2] {
        let files = self.files.insert(Files::open(Nor(self.cells.clone()), ..).unwrap());
        let region = self.cells.0.borrow();
        let mapped = files.contents(&region).unwrap().map(<[u8]>::to_vec);
        let mut buffer = vec![0; region.len()];
        assert!(files.read(&mut buffer).unwrap() == mapped, "the driver reads other files");
        mapped
    }

    fn perform(&mut self, output: &Output) {
        self.files.as_mut().unwrap().perform(output).unwrap();
    }

    fn done(&mut self) -> Option<Input<'static>> {
        self.files.as_mut()?.done()
    }
}
