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
use quorate::client::{self, broadcast};
use quorate::codec::{Codec, Malformed, NoRoom, Sink};
use quorate::council::Council;
use quorate::crdt::{Delta, Document};
use quorate::data::{Data, Place, Text};
use quorate::group::{Degraded, Group, HashFunction, Mergeable};
use quorate::id::{Digest, Members, Slot};
use quorate::lease::{self, Command, Holder, Response, Table};
use quorate::limits::BOARD;
use quorate::member::{self, Hybrid, Keys, Member, Merging, Mode};
use quorate::membership::{Detector, gossip::Gossip};
use quorate::raft::{self, Raft, Snapshot, Write};
use quorate::replica::detached::{Commands, Detached};
use quorate::replica::{Config, Entry, Header, Input, Output, Replica, Witness};
use quorate::{
    Event, Machine, Outbox, Position, StateMachine, hlc, node::Node, pbft::Pbft,
    reconcile::Reconciler, time::Now,
};
use quorate_flash::{Files, Flash};

#[panic_handler]
fn panic(_: &PanicInfo<'_>) -> ! {
    unsafe extern "C" {
        fn a_panic_is_reachable() -> !;
    }
    // SAFETY: no program is linked that contains this call.
    unsafe { a_panic_is_reachable() }
}

// All machines together need more flash than the board has. See `memory.x`.
core::arch::global_asm!(".global _is_never_run", ".set _is_never_run, 1");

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

/// A value of which nothing is known.
fn any<T>() -> T {
    loop {
        if let Some(it) = black_box(None) {
            return it;
        }
    }
}

/// A state, an outbox, keys and a hash function of which nothing is known.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Any;

impl<O> Outbox<O> for Any {
    fn is_empty(&self) -> bool {
        any()
    }
    fn room(&self) -> usize {
        any()
    }
    fn push(&mut self, output: O) {
        black_box(output);
    }
    fn event(&mut self, event: Event) {
        black_box(event);
    }
}

impl StateMachine for Any {
    type Command = u8;
    type Response = u8;
    const MEASURES_TIME: bool = true;
    fn apply(&mut self, at: Position, command: &u8) -> u8 {
        black_box((at, command));
        any()
    }
    fn due(&self) -> Option<(hlc::Stamp, u8)> {
        any()
    }
    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        sink.put(any())
    }
    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        black_box(bytes);
        any()
    }
}

impl Mergeable for Any {
    type Place = Place;
    type Data = Text;
    fn document(&self) -> &Document<Place, Text> {
        any()
    }
    fn document_mut(&mut self) -> &mut Document<Place, Text> {
        any()
    }
    fn may_diverge(_: &u8) -> bool {
        any()
    }
    fn merge(part: Delta<Place, Text>) -> u8 {
        black_box(part);
        any()
    }
}

impl Keys for Any {
    type Proof = [u8; 64];
    type Hasher = ();
    fn update((): &mut (), bytes: &[u8]) {
        black_box(bytes);
    }
    fn finish((): ()) -> [u8; 32] {
        any()
    }
    fn public(&self) -> [u8; 32] {
        any()
    }
    fn sign(&self, hash: &[u8; 32]) -> [u8; 64] {
        black_box(hash);
        any()
    }
    fn verify(&self, key: &[u8; 32], hash: &[u8; 32], proof: &[u8; 64]) -> bool {
        black_box((key, hash, proof));
        any()
    }
}

impl Sink for Any {
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        black_box(bytes);
        any()
    }
}

impl HashFunction for Any {
    type Hasher = Self;
    fn finish(_: Self) -> Digest {
        any()
    }
}

/// Gives a machine in any state any input.
fn step<M: Machine>(made: Option<M>) {
    black_box(made);
    let it: &mut M = any();
    black_box((it.step(now(), any(), &mut Any).is_ok(), it.deadline(), it.max_outputs()));
}

/// A member also starts from any files.
fn member<M: Mode>() {
    black_box(Member::<M>::recover_in(any(), now(), any(), any()).is_ok());
    step::<Member<M>>(None);
}

/// The files of a member open any flash, and perform any output in any state.
fn files() {
    black_box(Files::open(AnyFlash, any::<core::ops::Range<u32>>()).ok());
    let it: &mut Files<AnyFlash> = any();
    black_box(it.contents(any()).ok());
    black_box(it.read(any()).ok());
    black_box((it.perform(any()).is_ok(), it.done()));
}

/// Every other type that implements [`Machine`]. `.ci/steps` counts them in the source.
fn machines() {
    step::<Raft>(Raft::new(any()).ok());
    step::<Witness>(Witness::new(any()).ok());
    step::<Detached<Commands<u8>>>(Detached::new(any(), any()).ok());
    step::<Node<Table>>(Node::new(any()).ok());
    step::<Pbft>(Pbft::new(any()).ok());
    step::<Council<Table>>(Council::new(any(), any()).ok());
    step::<Group<Any, Any>>(Group::new(any()).ok());
    step::<Degraded<Data>>(Some(Degraded::new(any(), any())));
    step::<Reconciler<Place, Text>>(Some(Reconciler::new(any(), any(), any())));
    step::<Detector>(Detector::new(any()).ok());
    step::<Gossip>(Some(Gossip::new(any())));
    step::<Holder>(Some(Holder::new(any())));
    step::<client::Client<Command, Response>>(client::Client::new(any()).ok());
    step::<broadcast::Client<Command, Response>>(Some(broadcast::Client::new(any())));
    step::<member::Client<Data, Any>>(
        member::Client::new(any(), any()).and_then(|it| it.with_keys(any(), Any)).ok(),
    );
    black_box((Data::restore(any(), any()).is_ok(), Data::snapshot(any(), &mut Any).is_ok()));
    // These contain the modes without merging, the gate, and a council with a charter.
    member::<Merging<member::Raft<Any>>>();
    member::<Merging<Hybrid<Any, Any>>>();
}

#[cortex_m_rt::entry]
fn main() -> ! {
    // In an entry function, these are references.
    static mut REPLICA: Option<Replica<Table>> = None;
    static mut OUTPUTS: List<Output, 128> = List::new();
    static mut BYTES: Bytes = List::new();
    replica(REPLICA, OUTPUTS, BYTES);
    machines();
    files();
    loop {
        core::hint::spin_loop();
    }
}
