//! Proves that no input makes a machine panic: if the compiler leaves a panic in this program, the linker fails, because the panic
//! handler calls a function that does not exist. `black_box` hides each value, so every variant of the inputs counts.
//!
//! The program is only built. It has no purpose when it runs.
#![no_std]
#![no_main]

use core::hint::black_box;
use core::panic::PanicInfo;
use embedded_storage::nor_flash::{ErrorType, NorFlash, NorFlashErrorKind, ReadNorFlash};
use quorate::bounded::List;
use quorate::client::{self, Client};
use quorate::codec::{Codec, Sink};
use quorate::id::{ClientId, Members, Slot};
use quorate::lease::{self, Command, Holder, Response, Table};
use quorate::limits::BOARD;
use quorate::pbft::{self, Pbft};
use quorate::raft::{self, Snapshot, Write};
use quorate::replica::{Config, Entry, Header, Input, Output, Replica};
use quorate::time::{Now, Span};
use quorate::{Machine, hlc};
use quorate_flash::Flash;

#[panic_handler]
fn panic(_: &PanicInfo<'_>) -> ! {
    unsafe extern "C" {
        fn a_panic_is_reachable() -> !;
    }
    // SAFETY: no program is linked that contains this call.
    unsafe { a_panic_is_reachable() }
}

type Bytes = List<u8, 2_048>;

/// A flash of which nothing is known.
struct AnyFlash;

impl ErrorType for AnyFlash {
    type Error = NorFlashErrorKind;
}

impl ReadNorFlash for AnyFlash {
    const READ_SIZE: usize = 1;
    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), NorFlashErrorKind> {
        black_box((offset, bytes));
        black_box(Ok(()))
    }
    fn capacity(&self) -> usize {
        black_box(65_536)
    }
}

impl NorFlash for AnyFlash {
    const WRITE_SIZE: usize = 4;
    const ERASE_SIZE: usize = 4_096;
    fn erase(&mut self, from: u32, to: u32) -> Result<(), NorFlashErrorKind> {
        black_box((from, to));
        black_box(Ok(()))
    }
    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), NorFlashErrorKind> {
        black_box((offset, bytes));
        black_box(Ok(()))
    }
}

fn now() -> Now {
    black_box(Now::mono(0))
}

/// A replica continues from any flash, and writes to it.
fn flash(member: &mut Replica<Table>, out: &List<Output, 128>) {
    let Ok(mut flash) = Flash::open(AnyFlash, black_box(0..65_536)) else { return };
    black_box((flash.boot(), flash.erases(), flash.resume(member).is_ok()));
    black_box(flash.record_incarnation(black_box(flash.incarnation()), member).is_ok());
    while flash.perform(out, member).is_ok() {
        black_box(flash.done::<Command>());
    }
}

/// What a board does with a replica: it restarts it from its flash, gives it any input, and encodes what it returns.
fn replica(place: &mut Option<Replica<Table>>, out: &mut List<Output, 128>, bytes: &mut Bytes) {
    let raft = raft::Config::lan(Slot::new(0), Members::first(3), 1);
    let raft = black_box(raft::Config { limits: BOARD, ..raft });
    let config = Config { raft, clock: hlc::Config::default(), roster: Default::default() };
    let table = Table::new(lease::Config::default(), BOARD);
    let Ok(member) = Replica::new_in(place, config, table) else { return };
    flash(member, out);
    let mut flash: &[u8] = black_box(&[1, 2, 3]);
    if let Ok(snapshot) = Snapshot::decode(&mut flash) {
        black_box(member.resume(snapshot, flash).is_ok());
    }
    while let Ok(write) = Write::decode(&mut flash) {
        let Ok(entry) = Entry::<Command>::decode(&mut flash) else { break };
        black_box(member.replay(&write, core::slice::from_ref(&entry)).is_ok());
    }
    black_box(Header::decode(&mut flash).is_ok());
    loop {
        black_box(member.step(now(), black_box(Input::Tick), out).is_ok());
        for output in out.iter() {
            encode(member, output, bytes);
        }
        black_box(&*bytes);
        bytes.truncate(0);
        if black_box(member.deadline()).is_none() {
            break;
        }
    }
}

fn encode(member: &Replica<Table>, output: &Output, bytes: &mut Bytes) {
    match output {
        Output::Persist { write, .. } => {
            let (first, last) = write.entries().unwrap_or_default();
            member.entries(first, last).for_each(|entry| _ = entry.encode(bytes));
            member.image().for_each(|write| _ = write.encode(bytes));
        }
        Output::Send { header, .. } => {
            _ = header.encode(bytes);
            member.entries_of(header).for_each(|entry| _ = entry.encode(bytes));
            _ = bytes.put(member.chunk_of(header));
        }
        Output::Store { snapshot } => _ = bytes.put(member.bytes_of(snapshot)),
        _ => {}
    }
}

fn pbft(place: &mut Option<Pbft>, out: &mut List<pbft::Output, 128>) {
    let config = black_box(pbft::Config::lan(Slot::new(0), Members::first(4), 1));
    let Ok(member) = Pbft::new(config) else { return };
    let member = place.insert(member);
    while member.deadline().is_some() {
        black_box(member.step(now(), black_box(pbft::Input::Tick), out).is_ok());
        black_box(&*out);
    }
}

/// A client, and the holder of a lease.
fn client(
    out: &mut List<client::Output<Response>, 16>,
    lease: &mut List<lease::holder::Output, 16>,
) {
    let config = client::Config {
        client: ClientId::new(1),
        nodes: 3,
        seed: 1,
        attempt: Span::secs(1),
        give_up: Span::secs(9),
        backoff: Span::millis(10),
    };
    let Ok(mut client) = Client::<Command, Response>::new(black_box(config)) else { return };
    let mut holder = Holder::new(black_box(lease::holder::Config::default()));
    while client.deadline().is_some() || holder.deadline().is_some() {
        black_box(client.step(now(), black_box(client::Input::Tick), out).is_ok());
        black_box(holder.step(now(), black_box(lease::holder::Input::Tick), lease).is_ok());
        black_box((&*out, &*lease));
    }
}

#[cortex_m_rt::entry]
fn main() -> ! {
    // In an entry function, these are references.
    static mut REPLICA: Option<Replica<Table>> = None;
    static mut OUTPUTS: List<Output, 128> = List::new();
    static mut BYTES: Bytes = List::new();
    replica(REPLICA, OUTPUTS, BYTES);
    pbft(&mut None, &mut List::new()); // These would not fit beside the replica.
    client(&mut List::new(), &mut List::new());
    loop {
        core::hint::spin_loop();
    }
}
